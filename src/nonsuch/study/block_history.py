"""The beginning of one run, block by block, as the product's own miners play it.

A run has tens of thousands of blocks. Its first hundreds show how its result comes about. They are
the same blocks as in the whole run, since the finds are drawn one after the other.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.networks.gossip.facts import BlockMined, GenesisSeen, Restored
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiment import Experiment, Point, Run
from nonsuch.study.experiments.played import Played, Setup, play, shipped_miners
from nonsuch.study.seeding import seeded

NODES_MAX = 300
"""All are linked in most experiments, and each link needs memory."""

LOSSY_NODES_MAX = 30
"""If messages are lost, miners repeat their last block to each other all the time."""

REPORTS = 20_000
"""Each node reports each block. This number takes about a second to play and to draw."""

BLOCKS_MIN, BLOCKS_MAX = 60, 300


class HistoryBlock(NamedTuple):
    """A block with the seconds at which it was found, and at which its finder sent it.

    `sent` is None if the finder has kept it secret to the end.
    """

    block: str
    parent: str
    height: int
    finder: str
    found: float
    sent: float | None
    best: bool

    @property
    def was_secret(self) -> bool:
        """Whether its finder did not send it at once."""
        return self.sent is None or self.sent > self.found


class MinerFact(NamedTuple):
    """A fact that a miner has reported."""

    seconds: float
    node: str
    fact: object


class RunHistory(NamedTuple):
    """The blocks of a history, and all that the miners have reported.

    `shares` has the part of the hash rate of each node. `plotters` are nodes with a strategy of
    their own. `run` has the measures of these blocks alone.
    """

    shares: dict[str, float]
    plotters: Collection[str]
    interval: float
    blocks: Sequence[HistoryBlock]
    reports: Sequence[MinerFact]
    run: Run


def why_no_history(experiment: Experiment) -> str:
    """Why the runs of an experiment have no history to show; empty if they have."""
    if isinstance(experiment, Played):
        return ""
    return f"{experiment.name} has no history to show: its runs are computed without miners"


def play_history(experiment: Experiment, point: Point, seed: int) -> RunHistory:
    """Play the beginning of a run. Raises `LocalError` if miners cannot play it."""
    if not isinstance(experiment, Played):
        raise LocalError(why_no_history(experiment))
    with seeded(seed):
        return _simulate_history(experiment, point, seed)


def _simulate_history(experiment: Played, point: Point, seed: int) -> RunHistory:
    setup, loss = experiment.setup(point), point.number("loss")
    nodes = len(setup.weights)
    most = LOSSY_NODES_MAX if loss else NODES_MAX
    if nodes > most:
        lossy = " if messages are lost" if loss else ""
        raise LocalError(
            f"this point has {nodes:,} miners, but a history is only simulated with up to"
            f" {most}{lossy}: choose a point with fewer"
        )
    names, reports = _node_names(setup), list[MinerFact]()

    def on_fact(seconds: float, node: int, fact: object) -> None:
        if isinstance(fact, Restored):  # All nodes begin with the first block.
            fact = GenesisSeen(fact.tip)
        reports.append(MinerFact(seconds, names[node], fact))

    count = min(BLOCKS_MAX, max(BLOCKS_MIN, REPORTS // nodes))
    blocks = play(setup, seed, count, shipped_miners(setup, loss, on_fact))
    total = math.fsum(setup.weights)
    return RunHistory(
        shares={name: weight / total for name, weight in zip(names, setup.weights, strict=True)},
        plotters=[names[node] for node in setup.strategies],
        interval=setup.interval,
        blocks=_history_blocks(blocks, names, reports),
        reports=reports,
        run=experiment.measure(point, setup, blocks),
    )


def _history_blocks(
    blocks: Blocks, names: Sequence[str], reports: Sequence[MinerFact]
) -> Sequence[HistoryBlock]:
    """All blocks but the first, in the order in which they were found."""
    facts = [report.fact for report in reports]
    ids = [next(fact.block for fact in facts if isinstance(fact, GenesisSeen))]
    ids += [fact.block for fact in facts if isinstance(fact, BlockMined)]
    best = set(blocks.best())
    return [
        HistoryBlock(
            block=ids[number],
            parent=ids[blocks.parent[number]],
            height=blocks.height[number],
            finder=names[blocks.finder[number]],
            found=blocks.found[number],
            sent=None if math.isinf(blocks.sent[number]) else blocks.sent[number],
            best=number in best,
        )
        for number in range(1, len(blocks))
    ]


def _node_names(setup: Setup) -> Sequence[str]:
    if setup.names:
        return setup.names
    alone = len(setup.strategies) == 1
    attackers = {node: "attacker" if alone else f"attacker-{node}" for node in setup.strategies}
    return [attackers.get(node, f"miner-{node}") for node in range(len(setup.weights))]
