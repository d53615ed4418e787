"""The people of the lecturer's list, and the codes and slips that are made for them."""
