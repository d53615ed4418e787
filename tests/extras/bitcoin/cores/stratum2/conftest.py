"""These tests need the extra `stratum2`, which Python 3.14 does not get."""

from importlib.util import find_spec

collect_ignore_glob = [] if find_spec("coincurve") else ["test_*.py"]
