"""The dashboard of a Stratum pool."""
