"""The command `nonsuch study`, and what it prints and writes."""
