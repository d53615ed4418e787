"""The commands below `nonsuch bitcoin`."""
