"""The core of a Stratum pool: its miners, jobs, shares, blocks and payouts."""
