"""A GPU's driver in a process of its own. `search/gpus.py` chooses the GPUs that search."""
