"""Checks that the simulator agrees with theory, and its two engines with each other.

Each row is a measure of an experiment at a point for which theory has an exact value. All runs have
fixed seeds, so the result does not depend on the day. `agreement` plays drawn networks with both
engines: the fast one, and the product's own miners.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from nonsuch.study import fast_engine, world_engine
from nonsuch.study.block_schedule import finds, stream
from nonsuch.study.experiment import Experiment, Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.loading import find_experiment
from nonsuch.study.network import Network
from nonsuch.study.parameter_values import Given, points_of
from nonsuch.study.runner import ANY_PRECISION, Progress, play
from nonsuch.study.runs import PointJob
from nonsuch.study.strategies import DoubleSpend, Selfish, Strategy, Stubborn
from nonsuch.study.table import Entry, entries_of

Z_MAX = 4.0
"""A right simulator is this far from theory in one of 16,000 rows."""

BLOCKS = 600
"""Blocks of a history that both engines play."""


class _Check(NamedTuple):
    """Points of an experiment. `quick` ones are also in the short form."""

    experiment: str
    values: Mapping[str, object]
    quick: bool = False


CHECKS = (
    _Check("stale", {"miners": 10, "delay": [60, 600]}, quick=True),
    _Check("stale", {"miners": [2, 100], "delay": [6, 60, 300, 600]}),
    _Check("selfish", {"attacker": 1 / 3, "gamma": [0, 1]}, quick=True),
    _Check("selfish", {"attacker": [0.25, 0.4], "gamma": [0, 0.5, 1]}),
    _Check("selfish", {"attacker": 0.45, "gamma": [0, 1], "strategy": "optimal"}),
    _Check("doublespend", {"attacker": 0.3, "confirmations": [1, 6]}, quick=True),
    _Check("doublespend", {"attacker": 0.1, "confirmations": [1, 2, 3]}),
    _Check("doublespend", {"attacker": [0.5, 0.6], "confirmations": 6, "horizon": 20}),
    _Check("propagation", {"nodes": [20]}, quick=True),
    _Check("propagation", {"nodes": [100]}),
    _Check("difficulty", {"rule": "bitcoin", "step": [0.5, 10]}, quick=True),
    _Check("difficulty", {"rule": "asert", "step": [0.1, 10]}),
    _Check("partition", {"share": 0.3, "duration": 21_600}, quick=True),
    _Check("partition", {"share": [0.1, 0.5], "duration": [3_600, 21_600]}),
    _Check("shares", {"share": 0.1}, quick=True),
    _Check("shares", {"share": [0.01, 0.3]}),
    _Check("eclipse", {"attacker": 0.2, "victim": 0.1, "confirmations": 3}),
    _Check("eclipse", {"attacker": 0.1, "victim": 0.1, "confirmations": 1}),
    _Check("depth", {"attacker": 0.33, "gamma": [0, 0.5], "depth": [1, 2, 6]}),
    _Check("pools", {"sizes": "60+30+10", "delay": 0}),
)

STRATEGIES: Mapping[str, Callable[[], Strategy] | None] = {
    "none": None,
    "selfish": Selfish,
    "stubborn": lambda: Stubborn(lead=True, fork=True, trail=1),
    "doublespend": lambda: DoubleSpend(2, give_up=6),
}


class Agreement(Experiment):
    """Plays the same finds on a drawn network with both engines, and counts the differences."""

    name = "agreement"
    question = "Do both engines simulate the same history?"
    parameters = (
        Parameter(
            "strategy", "What the first node does", tuple(STRATEGIES), choices=tuple(STRATEGIES)
        ),
    )
    measures = (Measure("differences", "Share of the blocks with another parent"),)

    def run(self, point: Point, seed: int) -> Run:
        """See `Experiment`."""
        rng = stream(seed, "agreement")
        nodes, links = rng.randint(2, 24), rng.randint(1, 6)
        floor = rng.uniform(0.001, 0.1)
        network = Network.random(seed, nodes, links, floor, floor + rng.uniform(0, 0.5))
        weights = [nodes / 3, *(rng.random() for _ in range(nodes - 1))]
        plan = list(finds(seed, BLOCKS, 1.0, weights))
        make = STRATEGIES[point.word("strategy")]
        fast, world = (
            engine(plan, network, {} if make is None else {0: make()}, seed=seed, weights=weights)
            for engine in (fast_engine.play, world_engine.play)
        )
        pairs = zip(fast.parent, world.parent, strict=True)
        differences = sum(ours != theirs for ours, theirs in pairs)
        return Run({"differences": Ratio(differences, BLOCKS)}, BLOCKS)

    def theory(self, point: Point) -> Mapping[str, Theory]:
        """See `Experiment`."""
        return {"differences": Theory(0)}


def verify(
    *,
    quick: bool = False,
    seed: int = 1,
    processes: int | None = None,
    observe: Callable[[Progress], None] = lambda _progress: None,
) -> list[Entry]:
    """Play all checks, or only the quick ones. The result has the rows that theory can judge."""
    jobs = list(_points_to_check(CHECKS, quick=quick))
    results = play(jobs, precision=ANY_PRECISION, seed=seed, processes=processes, observe=observe)
    return [entry for entry in entries_of(results) if entry.theory and entry.theory.can_judge]


def is_wrong(entry: Entry) -> bool:
    """Whether a row cannot be chance, or the simulator gave no number for it."""
    return entry.z is None or abs(entry.z) > Z_MAX


def _points_to_check(checks: Sequence[_Check], *, quick: bool) -> Iterator[PointJob]:
    agreement = Agreement()
    yield from (PointJob(agreement, point) for point in points_of(agreement, {}))
    for check in checks:
        if check.quick or not quick:
            experiment = find_experiment(check.experiment)
            values = {name: Given(value, name) for name, value in check.values.items()}
            yield from (PointJob(experiment, point) for point in points_of(experiment, values))
