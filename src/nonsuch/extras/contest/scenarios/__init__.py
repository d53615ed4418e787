"""A contest and its players in virtual time, with faults and cheats."""
