"""Parts that know nothing of proof of work: texts, systems and worker processes."""
