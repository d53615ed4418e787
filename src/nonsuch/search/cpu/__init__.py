"""Processors: the writers of their code, the choice between them, and their scanners."""
