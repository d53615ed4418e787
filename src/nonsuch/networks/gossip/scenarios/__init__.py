"""Gossip miners in virtual time: with faults, cheats, and models of third-party miners."""
