"""Stratum V2: binary and encrypted. Only `noise` and `wires` need the extra `stratum2`."""
