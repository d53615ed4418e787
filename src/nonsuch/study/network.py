"""How long a block takes from each node to every other, if each link has one fixed delay.

Nodes pass on each new block at once, so it takes the shortest way. The ways from a node are
computed when they are first needed, since most histories need those of few nodes.
"""

from __future__ import annotations

import math
from abc import ABC, abstractmethod
from array import array
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import cached_property
from heapq import heappop, heappush

from nonsuch.errors import LocalError
from nonsuch.scenarios.plans import neighbours
from nonsuch.study.block_schedule import stream
from nonsuch.support.basics.plain_numbers import takes_numbers, whole_number

NODES_MAX = 100_000

CACHED_DELAYS_MAX = 2**21
"""Delays that are kept: 16 MiB. If more are needed, the oldest are computed again."""

Links = list[list[tuple[int, float]]]
"""The neighbours of each node, and the seconds to them."""

_RowOf = Callable[[int], Sequence[float]]


class Network(ABC):
    """A network of `nodes` nodes, numbered from 0.

    The nodes in `quiet` pass nothing on: they have a strategy, which decides what they send.
    """

    def __init__(self, nodes: int, quiet: frozenset[int] = frozenset()) -> None:
        if not 1 <= nodes <= NODES_MAX:
            raise LocalError(f"a network can have 1 to {NODES_MAX:,} nodes, not {nodes}")
        self.nodes = nodes
        self.quiet = quiet
        self._rows: dict[int, Sequence[float]] = {}

    @property
    @abstractmethod
    def horizon(self) -> float:
        """After this time, a block that a node has sent is at every node that passes blocks on.

        It is infinite if these nodes do not all reach each other.
        """

    @abstractmethod
    def links(self, node: int) -> Iterable[tuple[int, float]]:
        """The neighbours of a node, and the seconds that a block takes to each."""

    @abstractmethod
    def column(self, node: int) -> Sequence[float]:
        """The seconds that a block takes from every node to this one."""

    @abstractmethod
    def with_quiet(self, nodes: Collection[int]) -> Network:
        """The same network, in which these nodes pass nothing on."""

    @abstractmethod
    def _row(self, node: int) -> Sequence[float]:
        """Compute a row."""

    def row(self, node: int) -> Sequence[float]:
        """The seconds that a block takes from this node to every node."""
        row = self._rows.get(node)
        if row is None:
            if len(self._rows) * self.nodes >= CACHED_DELAYS_MAX:
                del self._rows[next(iter(self._rows))]
            row = self._rows[node] = self._row(node)
        return row

    def row_by(self, node: int, first: Iterable[int]) -> Sequence[float]:
        """The seconds to every node if this node sends a block to these neighbours only."""
        delays = dict(self.links(node))
        best = array("d", [math.inf]) * self.nodes
        for neighbour in first:
            if neighbour not in delays:
                raise no_link_error(node, neighbour)
            delay = delays[neighbour]
            best[neighbour] = min(best[neighbour], delay)
            if neighbour not in self.quiet:
                best = array("d", map(min, best, (delay + way for way in self.row(neighbour))))
        return best

    @staticmethod
    @takes_numbers
    def complete(nodes: int, delay: float) -> Network:
        """Every node is linked to every other, with the same delay in seconds."""
        _validate_delay(delay)

        def row(node: int) -> Sequence[float]:
            delays = array("d", [delay]) * nodes
            delays[node] = 0.0
            return delays

        return _CompleteNetwork(nodes, row, delay)

    @staticmethod
    @takes_numbers
    def with_gamma(miners: int, gamma: float, delay: float) -> Network:
        """Node 0 is an attacker, which wins a race of two equal blocks at a part `gamma` of miners.

        All miners are linked to each other. Node 0 hears their blocks at once. Its answer overtakes
        the block on the way to the first `gamma * miners` miners (rounded), and is late for others.
        """
        _validate_delay(delay)
        if not 0 <= gamma <= 1:
            raise LocalError(f"gamma is {gamma}, but it must be from 0 to 1")
        soon = round(gamma * miners)
        answers = array("d", [0.0, *[delay / 2] * soon, *[delay * 1.25] * (miners - soon)])

        def row(node: int) -> Sequence[float]:
            if not node:
                return answers
            delays = array("d", [delay]) * (miners + 1)
            delays[0] = delays[node] = 0.0
            return delays

        return _CompleteNetwork(miners + 1, row, 2 * delay)

    @staticmethod
    @takes_numbers
    def random(
        seed: int,
        nodes: int,
        links: int,
        floor: float,
        mean: float,
        size: float = 0,
        bandwidth: float = math.inf,
    ) -> Network:
        """Each node has `links` random neighbours.

        The delay of a link is at least `floor` and on average `mean` seconds, and the same both
        ways. In addition, a block of `size` bytes takes `size / bandwidth` seconds on each link.
        """
        _validate_delay(floor)
        if not floor <= mean < math.inf:
            raise LocalError(f"the mean delay is {mean} s, but it must be at least {floor} s")
        if size < 0 or not bandwidth > 0:
            raise LocalError(f"{size} bytes at {bandwidth} bytes a second cannot be sent")
        rng, least, rest = stream(seed, "links"), floor + size / bandwidth, mean - floor
        adjacency: Links = [[] for _ in range(nodes)]
        for node, peers in enumerate(neighbours(nodes, rng, links)):
            for neighbour in sorted(peer for peer in peers if peer > node):
                delay = least - rest * math.log(1.0 - rng.random())
                adjacency[node].append((neighbour, delay))
                adjacency[neighbour].append((node, delay))
        return _SparseNetwork(adjacency, adjacency)

    @staticmethod
    @takes_numbers
    def from_links(nodes: int, delays: Mapping[tuple[int, int], float]) -> Network:
        """Links by their two ends, with a delay in seconds each.

        A link for which only one direction is given has the same delay in the other.
        """
        delays = {
            (whole_number(start, "a node"), whole_number(end, "a node")): float(delay)
            for (start, end), delay in delays.items()
        }
        out: Links = [[] for _ in range(nodes)]
        back: Links = [[] for _ in range(nodes)]
        for start, end in dict.fromkeys((*delays, *((b, a) for a, b in delays))):
            if start == end or not (0 <= start < nodes and 0 <= end < nodes):
                raise LocalError(f"{start} to {end} is not a link between two of {nodes} nodes")
            delay = delays[(start, end) if (start, end) in delays else (end, start)]
            _validate_delay(delay)
            out[start].append((end, delay))
            back[end].append((start, delay))
        return _SparseNetwork(out, back)

    @staticmethod
    @takes_numbers
    def from_rows(
        function: Callable[[int], Sequence[float]], nodes: int, horizon: float
    ) -> Network:
        """A network of which `function(node)` gives the seconds from a node to every node.

        It must give 0 for the node itself. A direct way must not be longer than one through other
        nodes that pass blocks on. `horizon` is the longest way to such a node.
        """
        _validate_delay(horizon)
        return _CompleteNetwork(nodes, function, horizon)


class _CompleteNetwork(Network):
    """All nodes are linked, and the direct way is the shortest."""

    def __init__(
        self, nodes: int, function: _RowOf, horizon: float, quiet: frozenset[int] = frozenset()
    ) -> None:
        super().__init__(nodes, quiet)
        self._function = function
        self._horizon = horizon

    @property
    def horizon(self) -> float:
        # A block that is first sent to some nodes takes two steps.
        return self._horizon * (2 if self.quiet else 1)

    def links(self, node: int) -> Iterable[tuple[int, float]]:
        ways = enumerate(self.row(node))
        return [(neighbour, way) for neighbour, way in ways if neighbour != node and way < math.inf]

    def column(self, node: int) -> Sequence[float]:
        return array("d", (self.row(sender)[node] for sender in range(self.nodes)))

    def with_quiet(self, nodes: Collection[int]) -> Network:
        return _CompleteNetwork(self.nodes, self._function, self._horizon, frozenset(nodes))

    def _row(self, node: int) -> Sequence[float]:
        return self._function(node)


class _SparseNetwork(Network):
    """Some nodes are linked. `back` has the links by their ends, `out` by their beginnings."""

    def __init__(self, out: Links, back: Links, quiet: frozenset[int] = frozenset()) -> None:
        super().__init__(len(out), quiet)
        self._out = out
        self._back = back

    @cached_property
    def horizon(self) -> float:
        """The longest way to one node and from there to another, found with two searches."""
        passing = [node for node in range(self.nodes) if node not in self.quiet]
        if not passing:
            return 0.0
        first = passing[0]
        ways = self.row(first), self.column(first)
        if any(way[node] == math.inf for way in ways for node in passing):
            return math.inf
        longest = [max(delay for delay in way if delay < math.inf) for way in ways]
        direct = [delay for node in self.quiet for _, delay in self._out[node]]
        return math.fsum((*longest, max(direct, default=0.0)))

    def links(self, node: int) -> Iterable[tuple[int, float]]:
        return self._out[node]

    def column(self, node: int) -> Sequence[float]:
        return _shortest_delays(self._back, node, self.quiet)

    def with_quiet(self, nodes: Collection[int]) -> Network:
        return _SparseNetwork(self._out, self._back, frozenset(nodes))

    def _row(self, node: int) -> Sequence[float]:
        return _shortest_delays(self._out, node, self.quiet)


def _shortest_delays(links: Links, source: int, quiet: frozenset[int]) -> Sequence[float]:
    """The shortest way from `source` to every node (Dijkstra), not through a quiet one."""
    ways = [math.inf] * len(links)
    ways[source] = 0.0
    heap = [(0.0, source)]
    while heap:
        way, node = heappop(heap)
        if way > ways[node] or (node in quiet and node != source):
            continue
        for neighbour, delay in links[node]:
            longer = way + delay
            if longer < ways[neighbour]:
                ways[neighbour] = longer
                heappush(heap, (longer, neighbour))
    return array("d", ways)


def no_link_error(node: int, receiver: int) -> LocalError:
    """What to raise if a node should send something to a node that is no neighbour."""
    return LocalError(f"node {node} has no link to node {receiver}")


def _validate_delay(seconds: float) -> None:
    if not 0 <= seconds < math.inf:
        raise LocalError(f"the delay is {seconds} s, but it must be at least 0 s and finite")
