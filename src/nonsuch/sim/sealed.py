"""Cores in virtual time with sealed proofs: a given plan says who finds a block, and when.

A search costs nothing here: it lasts until the plan says that it has found something, and its nonce
is a new number. So the cores must accept every hash (`Target.from_work(1)`). Each link has one
fixed delay. This plays hundreds of nodes and a thousand blocks in some seconds; `world.py` has
real hashing, disks, clocks and connections instead.

Faults are optional: messages may be lost, nodes cut off from the others, and nodes down. They work
as for the datagrams of `world.py`. A node that is down does nothing until the last of its faults
ends. Then it has everything that its core had written before.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass
from heapq import heappop, heappush
from itertools import count
from typing import NamedTuple

from nonsuch import node
from nonsuch.errors import LocalError
from nonsuch.node import Core, Effect, Event, Searched
from nonsuch.support.basics.bounded_dict import BoundedDict

__all__ = ["Fault", "SealedWorld"]

COPIED_MAX = 256
"""Latest messages whose first copies are known."""

TICK_SECONDS_MIN = 1e-6
"""A timer takes at least this long, or a core whose deadline is always now would stop the time."""


class Fault(NamedTuple):
    """From `since` to `until`, these nodes are cut off from all others, or are `down`."""

    since: float
    until: float
    nodes: frozenset[int]
    down: bool = False


@dataclass(slots=True, eq=False)
class _SealedNode:
    """A node. `neighbours` has for each peer number: node, its number for us, and the delay.

    `task` is its search, and 0 if it has none. `tick_at` is when its timer fires. `outages` is the
    number of faults that keep it down now.
    """

    core: Core
    neighbours: list[tuple[int, int, float]]
    records: list[object]
    task: int = 0
    tick_at: float = math.inf
    outages: int = 0


class SealedWorld:
    """Nodes numbered from 0; `make(node)` makes a core, and `links[node]` has its neighbours.

    `records` are on the disk of every node at the start. `same(message)` names the content of a
    message: a copy that comes after another one is then not delivered, which saves most of the
    time. Use it only if copies are useless to the cores, and there are no faults. `hear` gets all
    facts that the cores emit, each with its time and node.
    """

    def __init__(
        self,
        make: Callable[[int], Core],
        links: Sequence[Iterable[tuple[int, float]]],
        *,
        records: tuple[object, ...] = (),
        same: Callable[[object], Hashable] | None = None,
        faults: Iterable[Fault] = (),
        loss: float = 0.0,
        rng: random.Random | None = None,
        hear: Callable[[float, int, object], None] | None = None,
    ) -> None:
        if not 0 <= loss < 1:
            raise LocalError(f"loss is {loss}, but this probability must be in [0, 1)")
        self.now = 0.0
        self._make_core = make
        self._content_of = same
        self._loss = loss
        self._on_fact = hear
        self._rng = rng or random.Random(0)
        self._heap: list[tuple[float, int, int, int, object]] = []
        self._order = count(1)
        self._copies: BoundedDict[Hashable, list[float]] = BoundedDict(COPIED_MAX)
        self._cuts: list[Fault] = []
        peers = [{number: peer for peer, (number, _) in enumerate(edges, 1)} for edges in links]
        self._nodes = [
            _SealedNode(
                make(number),
                [(neighbour, peers[neighbour][number], delay) for neighbour, delay in edges],
                list(records),
            )
            for number, edges in enumerate(links)
        ]
        for number in range(len(self._nodes)):
            self._start_node(number)
        self._schedule_faults(tuple(faults))

    def core(self, node: int) -> Core:
        """A node's core."""
        return self._nodes[node].core

    def find(self, node: int, at: float) -> bool:
        """Let time pass until `at`, when the search of a node succeeds. False if it is down."""
        if not 0 <= node < len(self._nodes):
            raise LocalError(f"node {node} finds a block, but is not in this network")
        self.run(at)
        if self._nodes[node].outages:
            return False
        task = self._nodes[node].task
        if not task:
            raise LocalError(f"node {node} searches nothing, so it cannot find a block")
        nonce = next(self._order)
        self._handle_event(node, Searched(task, nonce + 1, (nonce,)))
        return True

    def run(self, until: float) -> None:
        """Let time pass."""
        heap, nodes = self._heap, self._nodes
        while heap and heap[0][0] <= until:
            self.now, _, number, peer, message = heappop(heap)
            if peer > 0:
                if self._can_receive(number, peer) and not self._is_overtaken(message, number):
                    self._handle_event(number, node.Received(peer, message))
            elif isinstance(message, Fault):
                self._begin_or_end_fault(message)
            elif nodes[number].tick_at == self.now:
                nodes[number].tick_at = math.inf
                self._handle_event(number, node.Tick())
        self.now = max(self.now, until)

    def _handle_event(self, number: int, event: Event) -> None:
        host = self._nodes[number]
        if effects := host.core.handle(event, self.now):
            self._carry_out_effects(number, host, effects)
        deadline = host.core.deadline()
        if deadline is not None and deadline < host.tick_at:
            host.tick_at = max(deadline, self.now + TICK_SECONDS_MIN)
            heappush(self._heap, (host.tick_at, next(self._order), number, 0, None))

    def _carry_out_effects(self, number: int, host: _SealedNode, effects: list[Effect]) -> None:
        sends = []
        for effect in effects:
            if isinstance(effect, node.Send):
                sends.append(effect)
            elif isinstance(effect, node.Emit):
                if self._on_fact is not None:
                    self._on_fact(self.now, number, effect.fact)
            elif isinstance(effect, node.Search):
                host.task = effect.task
            elif isinstance(effect, node.Cancel):
                host.task = 0
            elif self._content_of is None and isinstance(effect, node.Persist):
                host.records.append(effect.record)
        self._send_messages(number, host, sends)

    def _send_messages(self, number: int, host: _SealedNode, sends: list[node.Send]) -> None:
        """Send those messages that are not lost, and of which no other copy comes earlier."""
        message, times = None, None
        for send in sends:
            # A node mostly sends the same message to all neighbours.
            if times is None or send.message is not message:
                message, times = send.message, self._first_arrival_times(send.message)
            neighbour, peer, delay = host.neighbours[send.peer - 1]
            at = self.now + delay
            if times is not None:
                if at >= times[neighbour]:
                    continue
                times[neighbour] = at
            elif self._is_message_lost(number, neighbour):
                continue
            heappush(self._heap, (at, next(self._order), neighbour, peer, message))

    def _first_arrival_times(self, message: object) -> list[float] | None:
        """When the first copy of a message comes to each node; None if all copies are delivered."""
        if self._content_of is None:
            return None
        content = self._content_of(message)
        times = self._copies.get(content)
        if times is None:
            times = self._copies[content] = [math.inf] * len(self._nodes)
        return times

    def _is_overtaken(self, message: object, number: int) -> bool:
        """Whether a copy that was sent later has already come."""
        if self._content_of is None:
            return False
        times = self._copies.get(self._content_of(message))
        return times is not None and times[number] < self.now

    def _is_message_lost(self, sender: int, receiver: int) -> bool:
        loss = self._loss
        return self._is_cut_off(sender, receiver) or (loss > 0 and self._rng.random() < loss)

    def _can_receive(self, number: int, peer: int) -> bool:
        """A fault may have begun while a message was on its way."""
        host = self._nodes[number]
        is_cut_off = self._cuts and self._is_cut_off(number, host.neighbours[peer - 1][0])
        return not (host.outages or is_cut_off)

    def _is_cut_off(self, sender: int, receiver: int) -> bool:
        return any((sender in cut.nodes) != (receiver in cut.nodes) for cut in self._cuts)

    # Nodes that start, and faults.

    def _start_node(self, number: int) -> None:
        host = self._nodes[number]
        self._handle_event(number, node.Started(tuple(host.records)))
        for peer, (neighbour, _, _) in enumerate(host.neighbours, 1):
            self._handle_event(number, node.Connected(peer, f"n{neighbour}"))

    def _schedule_faults(self, faults: Sequence[Fault]) -> None:
        """Beginnings come first: a node stays down if one fault begins just as another ends."""
        for fault in faults:
            self._validate_fault(fault)
            heappush(self._heap, (fault.since, next(self._order), 0, -1, fault))
        for fault in faults:
            heappush(self._heap, (fault.until, next(self._order), 0, -1, fault))

    def _validate_fault(self, fault: Fault) -> None:
        if self._content_of is not None:
            raise LocalError("copies tell nodes what they have missed: do not use `same` here")
        has_nodes = all(0 <= number < len(self._nodes) for number in fault.nodes)
        if not (has_nodes and 0 <= fault.since < fault.until):
            raise LocalError(f"{fault} does not fit this world")

    def _begin_or_end_fault(self, fault: Fault) -> None:
        begins = self.now < fault.until
        if not fault.down:
            (self._cuts.append if begins else self._cuts.remove)(fault)
            return
        for number in sorted(fault.nodes):
            host = self._nodes[number]
            host.outages += 1 if begins else -1
            host.task, host.tick_at = 0, math.inf
            if not host.outages:
                host.core = self._make_core(number)
                self._start_node(number)
