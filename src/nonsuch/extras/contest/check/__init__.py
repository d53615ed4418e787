"""`nonsuch check contest`: the steps for a student's miner, and the contest that they play."""
