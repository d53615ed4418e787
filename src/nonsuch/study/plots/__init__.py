"""The plot of a study: what it shows, its axes, and its file."""
