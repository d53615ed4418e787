"""The roles of LiteMiner for `nonsuch check`: a pool, a miner and a client."""
