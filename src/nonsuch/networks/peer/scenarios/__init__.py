"""Peers in virtual time: with faults, liars, and models of third-party programs."""
