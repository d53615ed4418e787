"""The check of a class: a folder of submissions, their students, and the table of marks."""
