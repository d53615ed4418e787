"""Runs of the scenarios, shared by the tests of one process."""

from __future__ import annotations

import functools

from nonsuch.scenarios.base import play_seed
from nonsuch.scenarios.every_step import play_case, step_faults

report = functools.cache(play_seed)


def assert_seeds_pass(kind, seeds):
    """Each seed passes, and each required situation occurs in one of them."""
    reports = [report(kind, seed) for seed in seeds]
    for each in reports:
        assert not each.error, each.error
    missing = set(kind.required).difference(*(each.situations for each in reports))
    assert not missing, f"no seed has these situations: {sorted(missing)}"
    return reports


def first_error(kind, seeds=range(100)):
    """The error of the first seed that fails, or an empty text. For tests that plant a bug."""
    return next(filter(None, (play_seed(kind, seed).error for seed in seeds)), "")


def first_step_error(kind, case, pairs=0):
    """The same for the faults at each step of a tiny case."""
    reports = (play_case(kind, case, faults) for faults in step_faults(kind, case, pairs))
    return next((each.error for each in reports if each.error), "")
