"""The command of a gossip miner."""
