"""Every fault at every step of a tiny case, and fewer faults for a seed that has failed."""

from __future__ import annotations

import itertools
import random
import re
from collections.abc import Iterator, Mapping
from functools import partial

from nonsuch.scenarios.base import BaseStory, Scenario, play_run
from nonsuch.scenarios.faults import STEP_FAULTS, FaultScenario
from nonsuch.scenarios.reports import Report

PAIRS = 300
"""Pairs of faults in the sample of each case. All pairs would be some hundred thousand."""

SHRINK_RUNS_MAX = 100
"""Runs in which a seed is shrunk: enough to try each of 30 faults three times."""

ALIKE_CHARACTERS = 24
"""Two failures are the same if they begin with as many equal characters, besides numbers."""


def play_case(kind: type[FaultScenario[BaseStory]], case: str, faults: Mapping[int, str]) -> Report:
    """Run a tiny case with faults at these steps."""

    def create() -> FaultScenario[BaseStory]:
        scenario = kind(0, case=case)
        scenario.step_faults = faults
        return scenario

    return play_run(create)


def step_faults(
    kind: type[FaultScenario[BaseStory]], case: str, pairs: int = 0
) -> Iterator[dict[int, str]]:
    """No fault, then each fault at each step of the case, and then this many random pairs.

    A case that fails without a fault has no others.
    """
    yield {}
    scenario = kind(0, case=case)
    if play_run(lambda: scenario).error:
        return
    steps, rng = range(1, scenario.steps + 1), random.Random(case)
    yield from ({step: fault} for step, fault in itertools.product(steps, STEP_FAULTS))
    for _ in range(pairs):
        yield {step: rng.choice(STEP_FAULTS) for step in sorted(rng.sample(steps, 2))}


def shrink(kind: type[Scenario[BaseStory]], seed: int, failed: Report) -> Report:
    """The same failure, without each fault that it does not need."""

    def create(kept: set[int]) -> Scenario[BaseStory]:
        scenario = kind(seed)
        scenario.kept_faults = kept
        return scenario

    kept, tried = set(range(failed.drawn)), list[set[int]]()
    while len(tried) < SHRINK_RUNS_MAX:
        choices = [set(), *(kept - {number} for number in sorted(kept, reverse=True))]
        fewer = next((choice for choice in choices if choice not in tried), None)
        if fewer is None or not kept:
            break
        tried.append(fewer)
        report = play_run(partial(create, fewer))
        if _kind_of_failure(report) == _kind_of_failure(failed):
            failed, kept = report, fewer & set(range(report.drawn))
    return failed


def _kind_of_failure(report: Report) -> str:
    return re.sub(r"[\d.]+", "", report.error.partition("\n")[0])[:ALIKE_CHARACTERS]
