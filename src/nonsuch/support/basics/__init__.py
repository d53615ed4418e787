"""Small parts that know nothing of proof of work."""
