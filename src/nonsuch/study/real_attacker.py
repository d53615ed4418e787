"""The miner of `nonsuch gossip --strategy`: a strategy among real miners.

In a study, all blocks follow block 0, and the *history* ends. A real chain may fork before that
block, and never ends. So the miner sometimes begins a new history: it publishes its branch if that
wins, and makes a new strategy with the public tip as block 0.

It echoes, asks for and answers with public blocks as an honest miner does.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable

import msgspec

from nonsuch import node
from nonsuch.chain.tree import Entry
from nonsuch.errors import LocalError
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import GossipBlock
from nonsuch.networks.gossip.miner import ITSELF
from nonsuch.networks.gossip.peers import Peer
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.study.blocks import Blocks
from nonsuch.study.network import Network, no_link_error
from nonsuch.study.strategic_miner import BlockNumbers, StrategicMiner
from nonsuch.study.strategies import Strategy, View
from nonsuch.support.text.user_scripts import describe_mistake

LEAD_BLOCKS_MAX = 100
"""Lead over the public chain at which the miner publishes its hidden branch. With most of the hash
rate, a selfish miner would hide it for ever."""

PRIVATE_BLOCKS_MAX = 4096
"""Blocks that a strategy may remember besides the miner's public ones: hidden and abandoned blocks,
and those of other miners that this miner has dropped."""


class RealAttacker(StrategicMiner):
    """Follows strategies from `make`, which are given `share` as their part of the hash rate.

    The miner is node 0, and its configured peers are the nodes 1, 2 and so on.
    """

    def __init__(
        self,
        settings: GossipSettings,
        make: Callable[[], Strategy],
        share: float,
        rng: random.Random,
    ) -> None:
        super().__init__(settings)
        self._make_strategy, self._share, self._rng = make, share, rng

    def handle(self, event: node.Event, now: float) -> list[node.Effect]:
        """Records go last: effects behind them wait for the disk, and would lose a race."""
        effects = super().handle(event, now)
        return sorted(effects, key=lambda effect: isinstance(effect, node.Persist))

    def on_stopping(self, event: node.Stopping) -> None:
        """Publish the hidden branch if it wins."""
        self._end_history()
        super().on_stopping(event)

    def chain_share(self) -> facts.ChainShare:
        """See `Miner`."""
        hidden = len(self._hidden_branch(self._mined_on))
        return msgspec.structs.replace(super().chain_share(), hidden=hidden)

    def _run_strategy(self) -> None:
        try:
            super()._run_strategy()
            if self.tree.tip is not None and (why := self._reason_to_begin(self.tree.tip)):
                self._end_history()
                self._begin_at(self.tree.tip, why)
        except Exception as error:  # A strategy is the user's code, and may raise anything.
            raise LocalError(f"the strategy has failed: {describe_mistake(error)}") from error

    def _reason_to_begin(self, tip: Entry[GossipBlock]) -> str:
        """Why a new history must begin; empty if the present one continues."""
        if self._mined_on is None:
            return "the miner has a chain"
        if not self._is_known(tip.block.id):
            return "the best chain no longer has its first block"
        if self._known[0].height != self._first_height:
            return "the missing beginning of the chain has come"
        if self._lead_in_blocks() >= LEAD_BLOCKS_MAX:
            return f"limit reached (a lead of {LEAD_BLOCKS_MAX} blocks)"
        if len(self._known) >= len(self.tree) + PRIVATE_BLOCKS_MAX:
            return f"limit reached ({PRIVATE_BLOCKS_MAX} blocks outside the tree)"
        return ""

    def _lead_in_blocks(self) -> int:
        """From block 0: if a missing beginning comes, only the tree corrects its heights."""
        return self._known[0].height + self._view.height(self._strategy.tip) - self.tree.height

    def _end_history(self) -> None:
        if self._mined_on is not None and self._lead_in_blocks() > 0:
            self._send_blocks([self._strategy.tip], None)

    def _begin_at(self, tip: Entry[GossipBlock], why: str) -> None:
        self._switch_to(tip)
        for entry in self._known.values():
            if entry.block.id not in self.tree:
                self._own.pop(entry.block.id, None)
        self._first_height = tip.height
        self.emit(facts.StrategyBegun(tip.height, self._share, why))
        blocks = Blocks(Network.complete(2, 0.0), has_tips=False)
        view = View(blocks, 0, self._share, self._rng, self._send_blocks)
        self._begin_history(self._make_strategy(), view, BlockNumbers(blocks, tip.block.id))

    def _send_blocks(self, blocks: Iterable[int], to: Iterable[int] | None) -> None:
        """Carry out `View.send`."""
        peers = self._propagation.repeating_peers() if to is None else self._peers_of(to)
        if to is not None and not peers:
            return
        register = self._register
        for entry in map(self._entry_of, blocks):
            for block in self._hidden_branch(entry) or [entry.block]:
                self._propagation.send_blocks(peers, [block])
                self._add_to_tree(block)
                # The ancestors of block 0 have no numbers.
                register.blocks.send(register.numbers.get(block.id, 0), 0, self._view.now)
                if to is None and (public := self.tree.entry(block.id)):
                    self._third_party.forward(public, ITSELF)

    def _peers_of(self, nodes: Iterable[int]) -> list[Peer]:
        """Nothing without any peer: the search begins before the port opens."""
        configured = (peer for peer in self._propagation.peers.values() if not peer.state.connected)
        peers = dict(enumerate(configured, 1))
        try:
            return [peers[number] for number in nodes if peers]
        except KeyError as error:
            raise no_link_error(0, *error.args) from None
