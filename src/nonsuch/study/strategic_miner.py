"""A gossip miner that follows a strategy: the same object as in the block-level engine.

The shipped miner keeps the tree of blocks and checks what it receives. The strategy decides on
which block it mines, and what it sends. This core runs in any driver.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping

from nonsuch.networks.gossip.facts import BlockAccepted, BlockMined
from nonsuch.networks.gossip.miner import Miner
from nonsuch.node import Checked, Connected, Disconnected, Effect, Emit, Event, Send
from nonsuch.study.blocks import Blocks
from nonsuch.study.network import Network, no_link_error
from nonsuch.study.strategies import Strategy, View, check_known

OTHERS = -1
"""The finder of a block of which only the content is known."""

SPREAD_SECONDS = 60.0
"""After this time, honest miners have a block that one of them has. Its parents are not sent."""


class BlockNumbers:
    """The numbers by which strategies call blocks. The first is 0, and the others follow it."""

    def __init__(self, blocks: Blocks) -> None:
        self.blocks = blocks
        self.ids: list[bytes] = []
        self._numbers: dict[bytes, int] = {}

    def begin(self, block_id: bytes) -> None:
        """Give the first block its number."""
        if not self.ids:
            self.ids.append(block_id)
            self._numbers[block_id] = 0

    def add(self, block_id: bytes, parent: bytes, finder: int, now: float) -> int:
        """The number of a block. If it is new, `finder` has found it now."""
        number = self._numbers.get(block_id)
        if number is None:
            number = self.blocks.add(finder, self._numbers[parent], now)
            self._numbers[block_id] = number
            self.ids.append(block_id)
        return number


class StrategicMiner(Checked):
    """`miner` with a strategy. It begins when the miner has a chain, with its tip as block 0.

    Without the other arguments its neighbours have their peer numbers, and it has node number 0. In
    a world where more is known, `me` is its number, and `nodes` has those of its neighbours by
    address. All miners there share a register, which also knows who has found a block.
    """

    def __init__(
        self,
        miner: Miner,
        strategy: Strategy,
        register: BlockNumbers | None = None,
        *,
        me: int = 0,
        share: float = 0.0,
        rng: random.Random | None = None,
        nodes: Mapping[str, int] | None = None,
    ) -> None:
        self.miner = miner
        self.strategy = strategy
        if register is None:
            network = Network.complete(2, SPREAD_SECONDS).with_quiet([me])
            register = BlockNumbers(Blocks(network, has_tips=False))
        self._register = register
        self._nodes = {} if nodes is None else nodes
        self._peers: dict[int, int] = {}
        self._last_sent: dict[int, int] = {}
        self._out: list[Effect] = []
        self._mines_on = -1
        self._view = View(register.blocks, me, share, rng or random.Random(0), self._send_blocks)

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Take one event; see `nonsuch.node`."""
        if isinstance(event, Connected):
            self._peers[self._nodes.get(event.address, event.peer)] = event.peer
        elif isinstance(event, Disconnected):
            self._peers = {node: peer for node, peer in self._peers.items() if peer != event.peer}
        effects = self.miner.handle(event, now)
        if self._mines_on < 0 and not self._start_strategy():
            return effects
        effects = [effect for effect in effects if not isinstance(effect, Send)]
        self._view.now = now
        for effect in tuple(effects):
            if isinstance(effect, Emit):
                self._notify_strategy(effect.fact, now)
        if self.strategy.tip != self._mines_on:
            self._mines_on = self.strategy.tip
            self._require_known_block(self._mines_on)
            effects += self.miner.mine_on(self._register.ids[self._mines_on], now)
        sent, self._out = self._out, []
        return effects + sent

    def deadline(self) -> float | None:
        """See `nonsuch.node`."""
        return self.miner.deadline()

    def check_invariants(self) -> None:
        """Assert every invariant."""
        self.miner.check_invariants()

    def _start_strategy(self) -> bool:
        tip = self.miner.tree.tip
        if tip is None:
            return False
        self._register.begin(tip.block.id)
        self.strategy.begin(self._view)
        self._mines_on = 0
        return True

    def _notify_strategy(self, fact: object, now: float) -> None:
        match fact:
            case BlockMined(block=block, parent=parent):
                ids = bytes.fromhex(block), bytes.fromhex(parent)
                self.strategy.found(self._register.add(*ids, self._view.me, now))
            case BlockAccepted(block=block, parent=parent):
                ids = bytes.fromhex(block), bytes.fromhex(parent)
                number = self._register.add(*ids, OTHERS, now)
                if self._view.finder(number) == OTHERS:
                    self._register.blocks.send(number, OTHERS, now)
                self.strategy.heard(number)
            case _:
                pass

    def _send_blocks(self, blocks: Iterable[int], to: Iterable[int] | None) -> None:
        """Carry out `View.send`."""
        register, now = self._register.blocks, self._view.now
        receivers = list(self._peers if to is None else to)
        are_shown = register.are_shown(self._view.me, receivers)
        for block in blocks:
            self._require_known_block(block)
            lacking = register.lacking(block, now)
            for node in receivers:
                alone = not register.are_passed_on(self._view.me, [node])
                self._send_to_node(node, self._unsent_ancestry(node, block) if alone else lacking)
            if are_shown:
                for missing in lacking:
                    register.send(missing, self._view.me, now)

    def _require_known_block(self, block: int) -> None:
        ids = self._register.ids
        is_known = 0 <= block < len(ids) and ids[block] in self.miner.tree
        check_known(self._view.me, block, is_known=is_known)

    def _send_to_node(self, node: int, blocks: list[int]) -> None:
        if node not in self._peers:
            raise no_link_error(self._view.me, node)
        peer, tree = self._peers[node], self.miner.tree
        entries = (tree.entry(self._register.ids[block]) for block in blocks)
        self._out += [Send(peer, entry.block.announcement) for entry in entries if entry]

    def _unsent_ancestry(self, node: int, block: int) -> list[int]:
        """A block with all its parents that a neighbour without honest neighbours was not sent."""
        common = self._view.common(block, self._last_sent.get(node, 0))
        self._last_sent[node], chain = block, []
        while block != common:
            chain.append(block)
            block = self._view.parent(block)
        return chain[::-1]
