"""The core of a miner for any Stratum pool."""
