"""Python processes that work for this one: for engines, GPUs, studies and `simulate`."""
