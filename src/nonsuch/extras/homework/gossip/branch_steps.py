"""Which branch a miner chooses: the parents of its blocks show that.

A miner finds blocks of its own while ours travel. It may rightly stay on its own branch if that is
as long as ours. So it is wrong only if it builds on a block that it must refuse, or if it stays on
a branch that is still shorter, long after it has got ours. A miner that has overtaken our branch
is started again: frozen while our blocks are sent, and with a harder target if it takes one.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass

from nonsuch.checking import CannotTell, Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.extras.homework.gossip.mock_peers import READ_SECONDS, MockPeers, decode_block
from nonsuch.extras.homework.gossip.prepared_blocks import GENESIS
from nonsuch.extras.homework.gossip.search_steps import STRAY_BLOCKS
from nonsuch.networks.gossip.messages import ROOT, GossipBlock
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.work.target import Target

WATCH_SECONDS = 0.25
"""Least time in which a step looks for children of blocks that the miner must refuse."""


@dataclass(frozen=True)
class Choice:
    """What a step sends after the genesis block, in words and as `blocks`.

    The miner must build on the last block of `chain`, and never on a `refused` one; otherwise the
    step says `complaint`. If it only stops at refused blocks, the `following` block wakes it.
    If the choice `is_late`, its blocks wait until the miner has found one of its own.
    """

    sent: str
    complaint: str
    chain: Sequence[GossipBlock]
    blocks: Sequence[GossipBlock | bytes]
    refused: Sequence[GossipBlock] = ()
    following: GossipBlock | None = None
    is_late: bool = False


class Overtaken(CannotTell):
    """The miner was too fast in each try."""


class BranchWatch:
    """One start of the miner, and the branches of its blocks.

    `has_stopped` is true if the miner has mined only after the `following` block of the choice.
    """

    def __init__(self, peers: MockPeers, choice: Choice, wire: GossipWire) -> None:
        self._trial, self._peers, self._choice, self._wire = peers.trial, peers, choice, wire
        self._heights: dict[bytes, float] = {ROOT: -1}
        for block in (GENESIS, *choice.chain, *choice.blocks):
            if isinstance(block, GossipBlock):
                self._heights.setdefault(block.id, self._heights.get(block.parent, math.inf) + 1)
        self._tips = {choice.chain[-1].id}
        self._refused = {block.id for block in choice.refused}
        self._read = [0, 0]
        self._strays: list[bytes] = []
        self._has_followed = self._has_overtaken = self.has_stopped = False

    async def follows(self, *, is_frozen: bool) -> bool:
        """Whether the miner builds on the chain; False if it was too fast. Raises `Wrong`."""
        trial, choice = self._trial, self._choice
        blocks = [GENESIS, *choice.blocks]
        if choice.is_late:
            await self._peers.send(self._wire, [blocks.pop(0)])
            await self._await_next_block()
        await self._peers.send(self._wire, blocks, is_frozen=is_frozen)
        watched = trial.program.clock + WATCH_SECONDS * bool(choice.refused)
        await trial.wait(self._has_chosen_branch, READ_SECONDS)
        enough = len(self._strays) + STRAY_BLOCKS
        while not self._has_chosen_branch():
            if len(self._strays) >= enough:
                raise self._branch_error("", self._strays[-1])
            await self._await_next_block()
        await trial.pause(watched - trial.program.clock)
        self._has_chosen_branch()
        return self._has_followed

    async def _await_next_block(self) -> None:
        count, following = len(self._strays), self._choice.following
        try:
            await self._peers.expect(lambda: self._has_chosen_branch() or len(self._strays) > count)
        except Wrong as error:
            if error.came != "nothing":
                raise
            if following is None or self.has_stopped or not self._trial.program.is_alive:
                raise self._branch_error(f" {error}", b"nothing") from None
            self.has_stopped = True
            self._tips.add(following.id)
            self._heights[following.id] = len(self._choice.chain) + 1
            await self._peers.send(self._wire, [following])

    def _has_chosen_branch(self) -> bool:
        for index, peer in enumerate(self._peers.sockets):
            for datagram in peer.received[self._read[index] :]:
                self._judge_block(decode_block(datagram), datagram)
            self._read[index] = len(peer.received)
        return self._has_followed or self._has_overtaken

    def _judge_block(self, block: GossipBlock, datagram: bytes) -> None:
        if block.id in self._heights:
            return
        # After a lost datagram, the length of a branch is unknown.
        height = self._heights[block.id] = self._heights.get(block.parent, math.inf) + 1
        if block.parent in self._refused:
            raise self._branch_error("", datagram)
        if block.parent in self._tips:
            self._has_followed = True
        else:
            self._strays.append(datagram)
            self._has_overtaken |= height >= len(self._choice.chain)

    def _branch_error(self, more: str, came: bytes) -> Wrong:
        choice = self._choice
        sent = f"a genesis block, {choice.sent}; the chain ends with {choice.chain[-1].id.hex()}"
        return Wrong(choice.complaint + more, sent=sent, came=shown(came))


async def watch_tries(
    trial: Trial, wire: GossipWire, hash_rate: float, tries: Sequence[tuple[Choice, Target]]
) -> BranchWatch:
    """The first of these tries in which the miner builds on the chain. Raises a finding."""
    for number, (choice, target) in enumerate(tries):
        watch = BranchWatch(await MockPeers.started(trial, target, hash_rate), choice, wire)
        # A block of the miner just before a refused one would hide that the miner takes it.
        if await watch.follows(is_frozen=number > 0 or bool(choice.refused)):
            return watch
    raise Overtaken(
        "Your miner's own branch has overtaken ours each time, so the miner may rightly stay on it."
        " Give your miner a harder target, or let it take {target} as an argument."
    )
