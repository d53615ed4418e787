"""A list of students, as course systems and lecturers write it. Begin with `class_list.py`."""
