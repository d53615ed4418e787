"""The dashboard of a coordinator."""
