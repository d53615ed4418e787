"""A race in virtual time, with faults and cheats."""
