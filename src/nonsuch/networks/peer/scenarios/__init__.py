"""Peers in virtual time: with faults, liars, and models of published programs."""
