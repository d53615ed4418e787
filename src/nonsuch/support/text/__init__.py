"""Text as people type, save and read it: addresses, numbers, files and tables."""
