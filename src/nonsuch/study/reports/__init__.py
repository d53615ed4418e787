"""The results of a study as a table, as files, and as the list that `run` returns."""
