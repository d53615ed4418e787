"""The role `race` of `nonsuch check`."""
