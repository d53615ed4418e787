"""The dashboard of peers."""
