"""The role `peer` of `nonsuch check`: a peer of COMP3221, in the dialects `text` and `pickle`."""
