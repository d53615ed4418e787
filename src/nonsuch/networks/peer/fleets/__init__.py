"""Peers for `nonsuch up`: as processes, and in a simulation."""
