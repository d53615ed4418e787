"""The commands of a race."""
