"""The dashboard of gossip miners."""
