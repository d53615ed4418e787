"""GPUs: their drivers, each in a process of its own, and the writers of their code."""
