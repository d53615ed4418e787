"""The commands of a peer and of its client."""
