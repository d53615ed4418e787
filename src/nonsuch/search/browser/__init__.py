"""Browsers: the portions of a range that they get, and the writers of their code."""
