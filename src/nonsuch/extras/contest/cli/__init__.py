"""The commands of a contest, and its files: the list of students, and the marks."""
