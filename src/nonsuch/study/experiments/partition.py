"""Partitions: what is lost if two parts of a network are apart for some time.

Both parts go on and find blocks. When they reconnect, all nodes change to the longer branch, and
the blocks of the other one are lost, with all payments that only they have. The counts of both
parts are independent, so even a much smaller part sometimes has the longer branch.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from nonsuch.errors import LocalError
from nonsuch.study import theory
from nonsuch.study.block_schedule import Find, finds
from nonsuch.study.experiment import Experiment, Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.fast_engine import play
from nonsuch.study.network import Network

BLOCKS = 40_000
"""Expected blocks in a run, in all partitions together."""

PARTITIONS_MAX = 4_000
"""Partitions in a run. Very short ones have few blocks, but each has its own history."""

BLOCKS_PER_PARTITION_MAX = 1_008
"""A week of Bitcoin's. Longer partitions take too long to play."""

RARELY_LOST = 0.25
"""If a partition is expected to lose fewer blocks, each lost block is a separate event. Then they
are counted, so that runs without any have an interval too."""


class Partition(Experiment):
    """Two parts that find blocks without hearing of each other's, again and again."""

    name = "partition"
    question = "What is lost when two parts of a network reconnect?"
    parameters = (
        Parameter(
            "share",
            "Smaller part's hash rate",
            (0.1, 0.3, 0.5),
            "share",
            least=0,
            most=0.5,
            why_most="give the share of the smaller part",
        ),
        Parameter(
            "duration",
            "Time without contact",
            (3_600.0, 10_800.0, 21_600.0, 43_200.0, 86_400.0),
            "s",
            least=1,
            most=604_800,
        ),
        Parameter("interval", "Mean time between blocks", 600.0, "s", least=1, most=86_400),
    )
    measures = (
        Measure("lost", "Share of the blocks that is lost"),
        Measure("upset", "Probability that the smaller part has the longer branch"),
    )
    precision = 0.005

    def check(self, point: Point) -> None:
        """See `Experiment`."""
        if (blocks := _expected_blocks(point)) > BLOCKS_PER_PARTITION_MAX:
            raise LocalError(
                f"{blocks:,.0f} blocks are expected without contact, but at most"
                f" {BLOCKS_PER_PARTITION_MAX:,} are simulated: choose a shorter --duration"
            )

    def run(self, point: Point, seed: int) -> Run:
        """See `Experiment`."""
        duration, mined, lost, upsets = point.number("duration"), 0, 0, 0
        apart = Network.complete(2, duration)  # Nothing arrives before they reconnect.
        partitions = list(_finds_per_partition(point, seed))
        for end, plan in partitions:
            blocks = play(plan, apart)
            small, large = (blocks.height[blocks.tip(part, end)] for part in (0, 1))
            mined += len(plan)
            lost += len(plan) - len(blocks.best())
            upsets += small > large
        part = lost if theory.both_find(*_blocks_per_part(point)) < RARELY_LOST else float(lost)
        measures = {"lost": Ratio(part, mined), "upset": Ratio(upsets, len(partitions))}
        return Run(measures, mined)

    def theory(self, point: Point) -> Mapping[str, Theory]:
        """See `Experiment`."""
        small, large = _blocks_per_part(point)
        return {
            "lost": Theory(theory.both_find(small, large) / _expected_blocks(point)),
            "upset": Theory(theory.chance_longer(small, large)),
        }


def _expected_blocks(point: Point) -> float:
    return point.number("duration") / point.number("interval")


def _blocks_per_part(point: Point) -> tuple[float, float]:
    """The expected blocks of both parts without contact, the smaller part first."""
    share, blocks = point.number("share"), _expected_blocks(point)
    return share * blocks, (1 - share) * blocks


def _finds_per_partition(point: Point, seed: int) -> Iterator[tuple[float, list[Find]]]:
    """The end of each partition, and the finds of both parts in it."""
    duration, share = point.number("duration"), point.number("share")
    count = max(1, min(PARTITIONS_MAX, round(BLOCKS / _expected_blocks(point))))
    limit = 10 * BLOCKS  # Never reached: the finds end with the last partition.
    plan = finds(seed, limit, point.number("interval"), [share, 1 - share])
    find = next(plan)
    for number in range(1, count + 1):
        end, inside = number * duration, list[Find]()
        while find.seconds < end:
            inside.append(find)
            find = next(plan)
        yield end, inside
