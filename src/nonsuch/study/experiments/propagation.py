"""Propagation: how fast a block spreads from its finder to all other nodes.

Each node passes a new block on at once, so a block takes the fastest way. The latencies of the
links are drawn for each network, and a block needs `size / bandwidth` more on each link. With more
links there are more fast ways, so a larger network that is all linked is faster, not slower.

Theory is exact if all nodes are linked and blocks have no size. Otherwise it is a lower bound:
fewer links and larger blocks only make ways longer.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence

from nonsuch.errors import LocalError
from nonsuch.study import theory
from nonsuch.study.block_schedule import stream
from nonsuch.study.experiment import Experiment, Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.network import Network

LINKS = 200_000
"""Ends of links in all networks of a run. So a run takes about as long for any size of network."""

LINKS_MAX = 1_000_000
"""Ends of links in one network, which needs up to 200 MB."""

SOURCES = 4
"""Blocks that are sent through each network, each from another node."""

PARTS: Mapping[str, Callable[[int], int]] = {
    "half": lambda others: math.ceil(others / 2),
    "most": lambda others: math.ceil(others * 9 / 10),
    "last": lambda others: others,
}
"""How many of the other nodes have the block at the time that a measure says."""


class Propagation(Experiment):
    """Random networks, and the shortest ways through them."""

    name = "propagation"
    question = "How fast does a block reach the other nodes?"
    parameters = (
        Parameter("nodes", "Nodes of the network", (10, 20, 50, 100, 200), least=2, most=100_000),
        Parameter("links", "Neighbours of each node; 0: all others", 0, least=0, most=1_000),
        Parameter("latency", "Mean latency of a link", 0.1, "s", least=0.000_001, most=3_600),
        Parameter("size", "Size of a block", 0.0, "bytes", least=0, most=1e12),
        Parameter("bandwidth", "Bandwidth of each link", 1e6, "bytes/s", least=1, most=1e15),
    )
    measures = (
        Measure("mean", "Mean time to another node", "s"),
        Measure("half", "Time to half of the nodes", "s"),
        Measure("most", "Time to 90 % of the nodes", "s"),
        Measure("last", "Time to the last node", "s"),
    )

    def check(self, point: Point) -> None:
        """See `Experiment`."""
        if (ends := point.count("nodes") * _links_per_node(point)) > LINKS_MAX:
            raise LocalError(
                f"{point['nodes']} nodes with {_links_per_node(point)} links each are {ends:,} ends"
                f" of links, but at most {LINKS_MAX:,} fit into memory: choose fewer --links"
            )

    def run(self, point: Point, seed: int) -> Run:
        """See `Experiment`."""
        nodes, rng = point.count("nodes"), stream(seed, "networks")
        ways: list[Sequence[float]] = []
        for _ in range(max(1, LINKS // (nodes * _links_per_node(point)))):
            network = _random_network(point, rng.getrandbits(64))
            ways += [sorted(network.row(source)) for source in range(min(nodes, SOURCES))]
        others, count = nodes - 1, len(ways)
        means = math.fsum(math.fsum(delays) for delays in ways)
        measures = {"mean": Ratio(means, count * others)}
        for name, part in PARTS.items():
            measures[name] = Ratio(math.fsum(delays[part(others)] for delays in ways), count)
        return Run(measures, count)

    def theory(self, point: Point) -> Mapping[str, Theory]:
        """See `Experiment`."""
        nodes, latency = point.count("nodes"), point.number("latency")
        sending = point.number("size") / point.number("bandwidth")
        times = {name: theory.spread(nodes, part(nodes - 1)) for name, part in PARTS.items()}
        times["mean"] = theory.spread_mean(nodes)
        if _links_per_node(point) == nodes - 1 and not sending:
            return {name: Theory(latency * time) for name, time in times.items()}
        why = "the time if all nodes are linked, and blocks are sent over one link"
        return {
            name: Theory(latency * time + sending, bound="at least", why=why)
            for name, time in times.items()
        }


def _links_per_node(point: Point) -> int:
    others = point.count("nodes") - 1
    return min(point.count("links") or others, others)


def _random_network(point: Point, seed: int) -> Network:
    latency, size, bandwidth = map(point.number, ("latency", "size", "bandwidth"))
    nodes, links = point.count("nodes"), _links_per_node(point)
    return Network.random(seed, nodes, links, 0.0, latency, size, bandwidth)
