"""A Stratum pool, its node and its miners in virtual time, with faults and cheats."""
