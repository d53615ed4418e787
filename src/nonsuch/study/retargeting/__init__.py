"""Rules for the difficulty: a chain under each, its measures, and their theory."""
