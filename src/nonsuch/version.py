"""The version of the package. `python3 dev.py version X.Y.Z` sets it, and the build reads it."""

__version__ = "0.6.0"
