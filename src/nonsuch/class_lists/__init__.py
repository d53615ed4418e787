"""A lecturer's list of students, as course systems and people write it. Begin with `reading`."""
