"""Gossip miners in virtual time: with faults, cheats, and models of published miners."""
