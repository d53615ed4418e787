"""A coordinator and its agents for `nonsuch up`: as processes, and in a simulation."""
