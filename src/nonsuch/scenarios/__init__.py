"""Randomised tests of whole networks in virtual time. Each run is drawn from a seed."""
