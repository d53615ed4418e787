"""The same histories as `fast_engine.py`, played by the product's own miners, message by message.

`play` takes the same plan, network and strategies as the block-level engine, and gives the same
parent for every block. So it is the judge of that engine. It also plays what the other one cannot:
lost messages, nodes that are cut off, and crashes. It costs 20 to 70 µs for each node and block.

A gossip miner passes on at most a hundred blocks a second one by one. With more, the two engines
differ, so keep the block interval above some hundredths of a second.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable, Iterable, Mapping, Sequence

from nonsuch.errors import LocalError
from nonsuch.networks.gossip.messages import NONCE_SIZE, ROOT, Announcement, GossipBlock
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.node import Connected, Core, Effect, Event, Received, Send, Started
from nonsuch.sim.sealed import Fault, SealedWorld
from nonsuch.study.block_schedule import Find, stream
from nonsuch.study.blocks import Blocks
from nonsuch.study.fast_engine import HONEST, check_nodes, share_of
from nonsuch.study.network import Network, no_link_error
from nonsuch.study.strategic_miner import BlockNumbers, StrategicMiner
from nonsuch.study.strategies import Strategy, View
from nonsuch.work.target import Target

GENESIS = Announcement(b"genesis", ROOT, bytes(NONCE_SIZE))
"""The first block, which all miners have at the start."""

ANY_HASH = Target.from_work(1)
"""The target of all miners: sealed proofs have no work."""

NEVER_SECONDS = 1e15
"""No miner repeats its tip: without faults, all blocks arrive."""

ECHO_SECONDS = 60.0
"""With faults, miners repeat their tips, so that others learn what they have missed. Real miners do
so every second, which takes long to play."""

SETTLE_HORIZONS = 2
"""After this number of longest ways, the last block has reached all nodes, and so have the blocks
that an attacker sends as its answer."""


def play(
    finds: Iterable[Find],
    network: Network,
    strategies: Mapping[int, Strategy] = HONEST,
    *,
    seed: int = 0,
    weights: Sequence[float] = (),
    faults: Iterable[Fault] = (),
    loss: float = 0.0,
    echo_seconds: float = ECHO_SECONDS,
    hear: Callable[[float, int, object], None] | None = None,
) -> Blocks:
    """Play a history with gossip miners. The first arguments are those of `fast_engine.play`.

    `loss` is the probability that a message is lost. A node that is down finds nothing. If there
    are faults or losses, the miners repeat their tips every `echo_seconds`. `hear` gets all facts
    that the miners report, each with its time and node, until the last block has reached them.
    """
    check_nodes(network, strategies, weights)
    faults = tuple(faults)
    if any(fault.down and not fault.nodes.isdisjoint(strategies) for fault in faults):
        raise LocalError("a node with a strategy cannot be down: it would forget its plans")
    has_faults = bool(faults) or loss > 0
    network = network.with_quiet(strategies)
    register = BlockNumbers(Blocks(network, has_tips=False), GossipBlock.of(GENESIS, 1).id)

    def make(node: int) -> Core:
        pause = echo_seconds if has_faults else NEVER_SECONDS
        settings = GossipSettings(f"n{node}", ANY_HASH, echo_seconds=pause, uniform=True)
        if node not in strategies:
            return Miner(settings)
        share, rng = share_of(node, weights, network.nodes), stream(seed, f"strategy {node}")
        return _SimulatedAttacker(settings, strategies[node], register, node, share, rng)

    sealed = SealedWorld(
        make,
        [list(network.links(node)) for node in range(network.nodes)],
        records=(GENESIS,),
        same=None if has_faults else _announcement_nonce,
        faults=faults,
        loss=loss,
        rng=stream(seed, "loss"),
        hear=hear,
    )
    for now, node in finds:
        if sealed.find(node, now) and node not in strategies:
            _register_mined_block(register, sealed.core(node), node, now)
    if hear is not None and network.horizon < math.inf:
        sealed.run(sealed.now + SETTLE_HORIZONS * network.horizon)
    return register.blocks


class _SimulatedAttacker(StrategicMiner):
    """Node `me`. It sends only what its strategy sends, as in the block-level engine.

    If blocks can be lost, it also asks for those that it lacks. All miners share the `register`,
    which so knows the finder of each block.
    """

    def __init__(
        self,
        settings: GossipSettings,
        strategy: Strategy,
        register: BlockNumbers,
        me: int,
        share: float,
        rng: random.Random,
    ) -> None:
        super().__init__(settings)
        view = View(register.blocks, me, share, rng, self._send_blocks)
        self._history = strategy, view, register
        self._peers: dict[int, int] = {}
        self._last_sent: dict[int, int] = {}
        self._sends: list[Effect] = []

    def handle(self, event: Event, now: float) -> list[Effect]:
        effects = super().handle(event, now)
        if not self._must_ask_for_parents(event):
            effects = [effect for effect in effects if not isinstance(effect, Send)]
        sends, self._sends = self._sends, []
        return effects + sends

    def _must_ask_for_parents(self, event: Event) -> bool:
        """Whether it has got an orphan. Without faults, the parent is on its way."""
        if not isinstance(event, Received) or not isinstance(event.message, Announcement):
            return False
        has_faults = self._settings.echo_seconds < NEVER_SECONDS
        return has_faults and GossipBlock.of(event.message, self._work).id in self.tree.orphans

    def on_started(self, event: Started) -> None:
        super().on_started(event)
        self._begin_history(*self._history)

    def on_connected(self, event: Connected) -> None:
        super().on_connected(event)
        self._peers[int(event.address.removeprefix("n"))] = event.peer

    def _send_blocks(self, blocks: Iterable[int], to: Iterable[int] | None) -> None:
        """Carry out `View.send`."""
        register, now = self._register.blocks, self._view.now
        receivers = list(self._peers if to is None else to)
        are_shown = register.are_shown(self._view.me, receivers)
        for block in blocks:
            for hidden in self._hidden_branch(self._entry_of(block)):
                self._add_to_tree(hidden)
            lacking = register.lacking(block, now)
            for node in receivers:
                alone = not register.are_passed_on(self._view.me, [node])
                self._send_to_node(node, self._unsent_ancestry(node, block) if alone else lacking)
            if are_shown:
                for missing in lacking:
                    register.send(missing, self._view.me, now)

    def _send_to_node(self, node: int, blocks: list[int]) -> None:
        if node not in self._peers:
            raise no_link_error(self._view.me, node)
        entries = filter(None, map(self._known.get, blocks))  # It may have missed some.
        self._sends += [Send(self._peers[node], entry.block.announcement) for entry in entries]

    def _unsent_ancestry(self, node: int, block: int) -> list[int]:
        """A block with all its parents that a neighbour without honest neighbours was not sent."""
        common = self._view.common(block, self._last_sent.get(node, 0))
        self._last_sent[node], chain = block, []
        while block != common:
            chain.append(block)
            block = self._view.parent(block)
        return chain[::-1]


def _register_mined_block(register: BlockNumbers, core: Core, finder: int, now: float) -> None:
    """Note the block that an honest miner has found and sent: it is its tip."""
    assert isinstance(core, Miner)
    assert core.tree.tip is not None
    register.blocks.send(register.add(core.tree.tip.block, finder, now), finder, now)


def _announcement_nonce(message: object) -> bytes:
    """What names a block here: each has another nonce."""
    assert isinstance(message, Announcement)
    return message.p_o_w
