"""The command `nonsuch check`, for one program and for a class."""
