"""The lecturer's list of students: how it is read, and the codes and slips that are made for it."""
