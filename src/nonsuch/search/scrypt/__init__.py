"""scrypt on processors: its generated code, and its scanner."""
