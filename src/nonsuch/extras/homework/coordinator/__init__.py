"""The roles `agent` and `coordinator` of `nonsuch check`."""
