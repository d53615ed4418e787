"""A pool, its relays, miners and clients in virtual time, with faults and cheats."""
