"""`nonsuch check gossip`: the steps for a miner of COM-402's homework 9, and their blocks."""
