"""The dashboard of a pool, and browsers that mine for it."""
