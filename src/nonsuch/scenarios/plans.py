"""The plan of a network: its roles, links, blocks and traffic.

`nonsuch up` starts a plan as processes. `nonsuch up --sim` and `nonsuch simulate` simulate it.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from itertools import batched
from typing import NamedTuple, TypedDict

from nonsuch.node import Wire
from nonsuch.sim.connection import Wires
from nonsuch.sim.datagrams import Datagrams

ORIGIN_SECONDS = 1_700_000_000
"""The Unix time at which all simulations begin."""

NEIGHBOURS = 8
"""As many as Bitcoin's nodes connect to. A block reaches thousands of nodes in a few steps."""

PAIRING_ROUNDS = 50
"""Attempts to link the nodes that lack neighbours. After a few, only the last ones lack any."""


class Member(NamedTuple):
    """A node that exists or may be added, with its `address` and `rate` in hashes a second.

    It connects to the members in `calls`.
    """

    name: str
    role: str
    calls: tuple[str, ...] = ()
    address: str = ""
    rate: float | None = None


class Interval(NamedTuple):
    """Seconds between two events: `real` ones for processes, `virtual` ones in simulations.

    0 means never.
    """

    real: float
    virtual: float


NEVER = Interval(0.0, 0.0)


class Links(TypedDict, total=False):
    """Arguments of `World.add` for a machine's links."""

    listens: bool
    dials: Mapping[str, str]
    wires: Wires
    datagrams: Datagrams


@dataclass(frozen=True)
class Plan:
    """The network of this name, such as "a race" (its `title`).

    People call its members `noun`. Their role is `role`, and `names` has `{}` for the number of
    each. `nonsuch up` starts `nodes` of them, by default for all processors, from this `port` on.

    All members connect to the node `hub`, which itself may connect to the node `source`; in a
    `mesh` they connect to neighbours. If they send `datagrams` with this wire, all members must
    know their neighbours from the start. In a simulation, connections have these `wires` at their
    ends; without any, messages go as objects.

    `block` is the time between blocks, and `traffic` the time between jobs or transactions. `lie`
    says what a lying member does. With `doubles` members search for double SHA-256. With
    `counts_hashes` each node counts its hashes for the dashboard; a pool's page has other sources.
    """

    network: str
    title: str
    noun: str
    role: str
    names: str
    port: int
    nodes: int | None = None
    hub: str = ""
    source: str = ""
    mesh: bool = False
    datagrams: Callable[[], Wire] | None = None
    block: Interval = NEVER
    traffic: Interval = NEVER
    lie: str = ""
    doubles: bool = False
    wires: Wires | None = None
    counts_hashes: bool = True

    def __post_init__(self) -> None:
        if self.names.count("{") != 1 or "{}" not in self.names:
            raise ValueError(f"names must have {{}} once, as in 'miner-{{}}', not {self.names!r}")

    def name(self, number: int) -> str:
        """The name of the member with this number, counted from 1."""
        return self.names.format(number)

    @property
    def first(self) -> tuple[Member, ...]:
        """The members that start before all others, which need them."""
        if not self.hub:
            return ()
        if not self.source:
            return (Member(self.hub, self.hub),)
        return Member(self.source, "node"), Member(self.hub, self.hub, (self.source,))

    def links(self, calls: Iterable[str]) -> Links:
        """How a member reaches these members in a simulation. A hub need not be named."""
        dials = {name: name for name in calls}
        links: Links = {"listens": True, "dials": dials | ({"": self.hub} if self.hub else {})}
        if self.datagrams:
            links["datagrams"] = Datagrams(tuple(dials), self.datagrams)
        if self.wires is not None:
            links["wires"] = self.wires
        return links


class MemberFactory:
    """Creates the members of a network, except its hub, and chooses their links.

    `count` members are planned, and in a mesh each has `degree` neighbours. In a network of
    datagrams, they also know `spare` more that can be added. If that is None, any number can be
    added, which the others do not know.
    """

    def __init__(
        self,
        plan: Plan,
        count: int,
        rng: random.Random,
        spare: int | None = 0,
        degree: int = NEIGHBOURS,
    ) -> None:
        self.plan = plan
        self.created = 0
        self._count = count
        self._rng = rng
        self._degree = degree
        self._spare = spare if plan.datagrams else None
        self._links = neighbours(count, rng, degree) if plan.mesh else []
        for _ in range(self._spare or 0):
            self._link_new_member(count)

    @property
    def planned(self) -> list[str]:
        """The names of all planned members, and of those that the others know already."""
        planned = max(self._count, len(self._links))
        return [self.plan.name(number + 1) for number in range(planned)]

    def is_full(self) -> bool:
        """Whether no more nodes can be added."""
        return self._spare is not None and self.created == len(self._links)

    def next(self) -> Member:
        """The next member."""
        number, plan = self.created, self.plan
        if plan.mesh and number == len(self._links):
            self._link_new_member(number)
        self.created += 1
        calls: tuple[str, ...] = (plan.hub,) if plan.hub else ()
        if plan.mesh:
            peers = [peer for peer in self._links[number] if plan.datagrams or peer < number]
            calls = tuple(plan.name(peer + 1) for peer in sorted(peers))
        return Member(plan.name(number + 1), plan.role, calls)

    def _link_new_member(self, among: int) -> None:
        peers = set(self._rng.sample(range(among), min(among, self._degree)))
        for peer in peers:
            self._links[peer].add(len(self._links))
        self._links.append(peers)


def neighbours(count: int, rng: random.Random, degree: int = NEIGHBOURS) -> list[set[int]]:
    """The neighbours of each node from 0 to `count` - 1. All links are mutual.

    All nodes are connected. With up to `degree` + 1 nodes, each knows all others. Otherwise each
    has `degree` neighbours: two in a ring of all nodes, and the rest at random. A few nodes may
    have fewer, if only their neighbours still lack one.
    """
    if count <= degree + 1:
        return [set(range(count)) - {node} for node in range(count)]
    links = [set[int]() for _ in range(count)]

    def join(first: int, second: int) -> None:
        if first != second:
            links[first].add(second)
            links[second].add(first)

    ring = rng.sample(range(count), count)
    for index, node in enumerate(ring):
        join(node, ring[index - 1])
    lacking = ring
    for _ in range(PAIRING_ROUNDS):
        lacking = [node for node in lacking if len(links[node]) < degree]
        ends = [node for node in lacking for _ in range(degree - len(links[node]))]
        for first, second in batched(rng.sample(ends, len(ends) // 2 * 2), 2, strict=True):
            join(first, second)
    return links
