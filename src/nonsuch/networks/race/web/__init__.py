"""The dashboard of a race."""
