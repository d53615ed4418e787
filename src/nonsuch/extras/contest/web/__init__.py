"""The dashboard of a contest, and browsers that play in it."""
