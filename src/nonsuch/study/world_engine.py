"""The same histories as `fast_engine.py`, played by the product's own miners, message by message.

`play` takes the same plan, network and strategies as the block-level engine, and gives the same
parent for every block. So it is the judge of that engine. It also plays what the other one cannot:
lost messages, nodes that are cut off, and crashes. It costs 20 to 70 µs for each node and block.

A gossip miner passes on at most a hundred blocks a second one by one. With more, the two engines
differ, so keep the block interval above some hundredths of a second.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping, Sequence

from nonsuch.errors import LocalError
from nonsuch.networks.gossip.messages import NONCE_SIZE, ROOT, Announcement, GossipBlock
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.node import Core
from nonsuch.sim.sealed import Fault, SealedWorld
from nonsuch.study.block_schedule import Find, stream
from nonsuch.study.blocks import Blocks
from nonsuch.study.fast_engine import HONEST, check_nodes, share_of
from nonsuch.study.network import Network
from nonsuch.study.strategic_miner import BlockNumbers, StrategicMiner
from nonsuch.study.strategies import Strategy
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
    register = BlockNumbers(Blocks(network, has_tips=False))
    names = {f"n{node}": node for node in range(network.nodes)}

    def make(node: int) -> Core:
        pause = echo_seconds if has_faults else NEVER_SECONDS
        settings = GossipSettings(f"n{node}", ANY_HASH, echo_seconds=pause, uniform=True)
        miner, strategy = Miner(settings), strategies.get(node)
        if strategy is None:
            return miner
        share, rng = share_of(node, weights, network.nodes), stream(seed, f"strategy {node}")
        return StrategicMiner(miner, strategy, register, me=node, share=share, rng=rng, nodes=names)

    register.begin(GossipBlock.of(GENESIS, 1).id)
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


def _register_mined_block(register: BlockNumbers, core: Core, finder: int, now: float) -> None:
    """Note the block that an honest miner has found and sent: it is its tip."""
    assert isinstance(core, Miner)
    assert core.tree.tip is not None
    block = core.tree.tip.block
    register.blocks.send(register.add(block.id, block.parent, finder, now), finder, now)


def _announcement_nonce(message: object) -> bytes:
    """What names a block here: each has another nonce."""
    assert isinstance(message, Announcement)
    return message.p_o_w
