"""The block-level engine: it plays a plan of finds without playing every message.

What a node knows is computed when that node finds a block, and not when it hears of one; see
`blocks.py`. Only nodes with a strategy get events. So a block costs some microseconds, for any
number of nodes.

The result is exact if no message is lost, no node crashes, and each link has one fixed delay.
Everything else is refused, and needs `world_engine.py`.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from heapq import heappop, heappush
from itertools import accumulate, count
from types import MappingProxyType

from nonsuch.errors import LocalError
from nonsuch.sim.sealed import Fault
from nonsuch.study.block_schedule import Find, stream
from nonsuch.study.blocks import Blocks
from nonsuch.study.network import Network
from nonsuch.study.strategies import Strategy, View, check_known
from nonsuch.support.basics.plain_numbers import takes_numbers

_Strategies = Mapping[int, Strategy]

HONEST: Mapping[int, Strategy] = MappingProxyType({})
"""No node has a strategy."""


def check_nodes(network: Network, strategies: _Strategies, weights: Sequence[float]) -> None:
    """Raise `LocalError` if strategies or hash rates are for nodes that do not exist."""
    for node in strategies:
        if not 0 <= node < network.nodes:
            raise LocalError(f"node {node} has a strategy, but is not in this network")
    if weights and len(weights) != network.nodes:
        raise LocalError(f"there are {len(weights)} hash rates for {network.nodes} nodes")


def share_of(node: int, weights: Sequence[float], nodes: int) -> float:
    """The part of the total hash rate that a node has; without weights, all have the same."""
    if not weights:
        return 1 / nodes
    *_, total = accumulate(weights)  # Not `sum`, which rounds in another way.
    return weights[node] / total


@takes_numbers
def play(
    finds: Iterable[Find],
    network: Network,
    strategies: Mapping[int, Strategy] = HONEST,
    *,
    seed: int = 0,
    weights: Sequence[float] = (),
    faults: Iterable[Fault] = (),
    loss: float = 0.0,
) -> Blocks:
    """Simulate a history, and return its blocks.

    `strategies` are those of some nodes; all others are honest. They get random numbers from
    `seed`, and their `share` from `weights`, the hash rates that the plan was drawn with. `faults`
    and `loss` are refused: only `world_engine.play` can simulate them.
    """
    if loss or tuple(faults):
        raise LocalError(
            "this engine cannot simulate lost messages, or nodes that are down or cut off:"
            " use --engine world"
        )
    history = _StrategyEvents(network, strategies, seed, weights)
    blocks, events, receivers = history.blocks, history.events, history.receivers
    add, send, tip, order = blocks.add, blocks.send, blocks.tip, history.order
    nodes, never = network.nodes, math.inf
    for now, node in finds:
        if events and events[0][0] <= now:
            history.deliver_until(now)
        if node in strategies:
            history.on_block_found(node, now)
            continue
        if node >= nodes:
            raise LocalError(f"node {node} finds a block, but is not in this network")
        block = add(node, tip(node, now), now)
        send(block, node, now)
        for receiver, column, has_block in receivers:
            has_block.append(False)
            if column[node] < never:
                heappush(events, (now + column[node], next(order), receiver, block))
    return blocks


class _StrategyEvents:
    """A history with the events of its strategies: blocks that reach them."""

    def __init__(
        self, network: Network, strategies: _Strategies, seed: int, weights: Sequence[float]
    ) -> None:
        check_nodes(network, strategies, weights)
        self._network = network.with_quiet(strategies) if strategies else network
        self._strategies = strategies
        if self._network.horizon == math.inf:
            raise LocalError(
                "without the nodes that have a strategy, which pass nothing on, some honest nodes"
                " do not reach each other: add links, or use --engine world"
            )
        self.blocks = Blocks(self._network)
        self.events: list[tuple[float, int, int, int]] = []
        self.order = count()
        # One flag for each block: a set of their numbers would take 70 times the memory.
        self._known = {node: bytearray([True]) for node in strategies}
        self.receivers = [
            (node, self._network.column(node), has_block) for node, has_block in self._known.items()
        ]
        self._views: dict[int, View] = {}
        for node, strategy in strategies.items():
            share = share_of(node, weights, network.nodes)
            rng = stream(seed, f"strategy {node}")
            view = View(self.blocks, node, share, rng, partial(self._send_blocks, node))
            self._views[node] = view
            strategy.begin(view)

    def on_block_found(self, node: int, now: float) -> None:
        """A node with a strategy finds a block."""
        strategy = self._strategies[node]
        self._require_known_block(node, strategy.tip)
        block = self.blocks.add(node, strategy.tip, now)
        for strategist, has_block in self._known.items():
            has_block.append(strategist == node)
        self._views[node].now = now
        strategy.found(block)

    def deliver_until(self, now: float) -> None:
        """Notify the strategies of the blocks that have reached them up to now."""
        events = self.events
        while events and events[0][0] <= now:
            at, _, node, block = heappop(events)
            has_block = self._known[node]
            self._views[node].now = at
            notify = self._strategies[node].heard
            for unseen in self._unknown_ancestry(has_block, block):
                has_block[unseen] = True
                notify(unseen)

    def _require_known_block(self, node: int, block: int) -> None:
        try:
            is_known = block >= 0 and self._known[node][block] == 1
        except (IndexError, TypeError):  # A strategy is the user's code, and may name anything.
            is_known = False
        check_known(node, block, is_known=is_known)

    def _unknown_ancestry(self, has_block: bytearray, block: int) -> list[int]:
        """A block with the parents that a node does not know, first block first."""
        chain = []
        while not has_block[block]:
            chain.append(block)
            block = self.blocks.parent[block]
        return chain[::-1]

    def _send_blocks(self, sender: int, blocks: Iterable[int], to: Iterable[int] | None) -> None:
        """Carry out `View.send`."""
        now = self._views[sender].now
        receivers = None if to is None else list(to)
        row = None if receivers is None else self._network.row_by(sender, receivers)
        are_shown = self.blocks.are_shown(sender, receivers)
        delays = self._network.row(sender) if row is None else row
        for block in blocks:
            self._require_known_block(sender, block)
            if are_shown:
                for lacking in self.blocks.lacking(block, now):
                    self.blocks.send(lacking, sender, now, row)
            for node in self._strategies:
                if node != sender and now + delays[node] < math.inf:
                    heappush(self.events, (now + delays[node], next(self.order), node, block))
