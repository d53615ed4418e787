"""The commands of a pool, its miners and its clients."""
