"""A coordinator and its agents in virtual time, with faults and cheats."""
