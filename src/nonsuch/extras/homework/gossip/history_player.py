"""Plays a gossip history against a miner, and lets the `ModelTree` judge the parent of each block.

The miner is frozen while blocks are sent, so that few of its own blocks come between them.
"""

from __future__ import annotations

import asyncio
import itertools
import json
from collections.abc import Callable, Sequence
from random import Random

from nonsuch.checking import Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.checking.program import TICK_SECONDS
from nonsuch.checking.trial import CALM_PART, CALM_SECONDS
from nonsuch.extras.homework.gossip import histories
from nonsuch.extras.homework.gossip.histories import VALID, Arrival, Event, Grows, Plain
from nonsuch.extras.homework.gossip.mock_peers import READ_SECONDS, MockPeers, decode_block
from nonsuch.extras.homework.gossip.model import ModelTree, ParentFault
from nonsuch.extras.homework.gossip.prepared_blocks import GENESIS, block_of, branch, without_work
from nonsuch.extras.homework.gossip.prepared_tree import BRANCHES, HEIGHT_MAX, chain_of
from nonsuch.extras.homework.gossip.search_steps import QUICK, STRAY_BLOCKS
from nonsuch.networks.gossip.messages import ROOT, GossipBlock
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.search.shortcuts import first
from nonsuch.work.presets import GOSSIP_TARGET, gossip
from nonsuch.work.target import Target

BLOCK_SECONDS = 0.25
"""The time for a block of a miner that takes a target, at its measured hash rate."""

BLOCKS_SECOND_MAX, SAMPLE_BLOCKS = 16, 8
"""A miner is too fast if it finds at least `SAMPLE_BLOCKS` at a higher rate."""

PEERS = 3
"""The last one only listens."""

GROWTH = 3
"""The factor for the work of the next start, if a miner is too fast."""

UNREAD_MAX = 150
"""Datagrams that may wait for the miner. Linux's usual buffer has room for 160 or more."""

DATAGRAM_SECONDS = 0.01
"""Time for each datagram, beyond `READ_SECONDS`. A thread in Python waits 5 ms for each turn."""

FEW_BLOCKS = 6
"""The last blocks of a branch, which come twice, or of which the first is lost."""

NUDGE_PARTS = (0.03, 0.2)
"""After these parts of a wait, the other peer sends a block of a short side branch."""

WAITS_MAX = 6
"""Waits for a moment without a new block, or for a miner to stall."""

_OWN = "its own block"


class Doubt(Wrong):
    """A fault that a correct miner shows only by rare chance. It counts at the second start."""


class Outrun(Exception):
    """The miner finds blocks so fast that the history shows nothing more."""


class GossipPlayer:
    """Plays the histories of one check. It remembers if the miner was too fast for a target."""

    def __init__(self) -> None:
        self._work_min = QUICK.work

    async def play(
        self, trial: Trial, events: Sequence[Event], wire: GossipWire, hash_rate: float
    ) -> None:
        """Raises a finding. The miner has the `hash_rate`, and reads the `wire`."""
        takes_target, has_doubt = trial.fills("{target}"), False
        while True:
            work = max(self._work_min, BLOCK_SECONDS * hash_rate)
            target = (
                max(Target.from_work(int(work)), GOSSIP_TARGET) if takes_target else trial.target
            )
            try:
                peers = await MockPeers.started(trial, target, hash_rate, count=PEERS)
                address = await trial.listening(peers.port, "udp")
                return await _HistoryRun(peers, wire, address).play(events)
            except Doubt:
                if has_doubt:
                    raise
                has_doubt = True
            except Outrun:
                if not takes_target or target == GOSSIP_TARGET:
                    return None
                self._work_min = max(self._work_min, GROWTH * target.work)


class _HistoryRun:
    """One start of the miner."""

    def __init__(self, peers: MockPeers, wire: GossipWire, address: tuple[str, int]) -> None:
        self._peers, self._trial, self._wire = peers, peers.trial, wire
        self._address = address
        self._peer = 1
        self._nudges = 0
        self._is_homework = peers.trial.fills("{target}")
        self._tree = ModelTree(keeps_ties=self._is_homework)
        self._names = {GENESIS.id: "the genesis block"}
        self._sent: list[GossipBlock] = []
        self._mined: list[tuple[GossipBlock, bytes]] = []
        self._read_counts = [0] * PEERS
        self._unread: list[bytes] = []
        """The blocks that were sent after the last one on which the miner has built."""
        self._in_order = {ROOT}
        """Blocks that were sent after all their ancestors, valid or not."""
        self._began = self._due = peers.trial.program.clock
        """When the miner got its first block, and when it must have read all, by its clock."""

    async def play(self, events: Sequence[Event]) -> None:
        for is_look, group in itertools.groupby(events, lambda event: event is Plain.LOOK):
            if not is_look:
                await self._send_burst([*group])
                await self._expect_longest_chain()
        await self._check_all_got_block()

    # The peers' blocks.

    async def _send_burst(self, events: Sequence[Event]) -> None:
        if self._mined and Plain.EXTENDS in events:
            await self._await_own_parent()
        ties = any(isinstance(event, Grows) and not event.lead for event in events)
        if self._mined and ties and self._is_homework:
            await self._await_quiet_moment()
        if self._trial.program.clock > self._due + READ_SECONDS:
            self._unread.clear()
        count = len(self._sent)
        with self._trial.program.frozen():
            await asyncio.sleep(TICK_SECONDS[0])  # The miner's last blocks are read meanwhile.
            self._judge_new_blocks()
            for event in events:
                await self._play_event(event)
            self._send_genesis_once()
        self._due = max(self._due, self._trial.program.clock)
        self._due += (len(self._sent) - count) * DATAGRAM_SECONDS

    async def _play_event(self, event: Event) -> None:
        # A miner of COM-402 may take the first block that comes for the genesis block.
        is_false_start = self._is_homework and event is Plain.FALSE_START
        if not (is_false_start or event is Plain.SENDER):
            self._send_genesis_once()
        match event:
            case Plain.SENDER:
                self._peer = 2
            case Plain.FALSE_START:
                lead = -max(self._tree.length, 0)
                self._send_blocks(self._grow_branch(Grows(histories.FALSE_GENESIS, lead)))
            case Grows():
                self._send_blocks(self._grow_branch(event))
            case Plain.EXTENDS:
                self._send_blocks(await self._mine_on_miners_block())
            case histories.Repeats():
                self._send_blocks(self._blocks_to_repeat(event))
            case Plain.LOOK:
                pass

    def _send_genesis_once(self) -> None:
        if GENESIS.id not in self._tree.certain:
            self._send_block(GENESIS, self._peer)

    def _blocks_to_repeat(self, event: histories.Repeats) -> list[GossipBlock]:
        if event is histories.Repeats.OLD:
            certain = [block for block in self._sent if block.id in self._tree.certain]
            return [self._sent[-1], certain[len(certain) // 2], certain[-1]]
        if event is histories.Repeats.OWN:
            return [block for block, _ in self._mined[:2]]
        return [GENESIS]

    def _grow_branch(self, event: Grows) -> list[GossipBlock]:
        """Blocks that the miner may have dropped come again."""
        count = max(max(self._tree.length, 0) + event.lead + 1, 0)
        chain = chain_of(event.branch)[: max(count - event.forged, 1)]
        forged = without_work(chain[-1].id, max(min(event.forged, count - 1), 0))
        for height, block in enumerate((*chain, *forged)):
            self._names.setdefault(block.id, _prepared_block_name(event.branch, height))
        blocks = [block for block in (*chain, *forged) if block.id not in self._in_order]
        return _in_arrival_order(blocks, event.order)

    async def _mine_on_miners_block(self) -> list[GossipBlock]:
        """The miner has built on the base, so it has certainly added the base to its tree."""
        blocks: list[GossipBlock] = []
        if (parent := self._self_mined_parent()) is not None:
            for height in range(self._tree.heights[parent] + 1, self._tree.length + 3):
                name = f"X{height}"
                puzzle = gossip(name, parent)
                proof = await asyncio.to_thread(first, puzzle, self._peers.target, threads=1)
                assert proof is not None
                blocks.append(block := block_of(name.encode(), parent, proof.nonce))
                parent, self._names[block.id] = block.id, f"block {name}"
        return blocks

    def _self_mined_parent(self) -> bytes | None:
        """The parent of the miner's last block, if it is the miner's too, and near the tip."""
        own = {block.id for block, _ in self._mined}
        parent = self._mined[-1][0].parent if own else ROOT
        is_near = self._tree.heights.get(parent, -2) >= self._tree.length - 1
        return parent if parent in own and is_near else None

    def _send_blocks(self, blocks: Sequence[GossipBlock]) -> None:
        for block in blocks[: max(UNREAD_MAX - len(self._unread), 0)]:
            self._send_block(block, self._peer)

    def _send_block(self, block: GossipBlock, peer: int) -> None:
        datagram = self._wire.encode(block.announcement)
        if peer == 2 and self._is_homework:  # As other languages write JSON.
            fields = dict(reversed(json.loads(datagram).items()))
            datagram = json.dumps(fields, separators=(",", ":")).encode()
        note = f"{self._names[block.id]}, hash {block.id.hex()[:12]}: {shown(datagram)}"
        self._peers.sockets[peer - 1].send(datagram, self._address, note)
        self._sent.append(block)
        self._unread.append(block.id)
        if block.parent in self._in_order:
            self._in_order.add(block.id)
        # COM-402 does not say clearly that a genesis block needs work.
        is_exempt = block.parent == ROOT and not self._is_homework
        self._tree.sent(block, has_work=is_exempt or self._peers.target.admits(block.rank))

    # The miner's blocks.

    async def _expect_longest_chain(self) -> None:
        """Wait for a block on a longest chain. Blocks that come soon may be of earlier searches."""
        trial, tree = self._trial, self._tree
        tip, height, count = tree.tip, tree.heights[tree.tip], len(self._mined)

        def has_followed() -> bool:
            self._judge_new_blocks()
            parents = [block.parent for block, _ in self._mined[count:]]
            high = [parent for parent in parents if tree.heights.get(parent, -1) >= height]
            is_on_own = high and self._names[high[0]] == _OWN
            if is_on_own and parents.index(high[0]) >= histories.LEAD_LONG:
                raise Outrun  # A slower miner would show whether it ever leaves its own branch.
            return bool(high)

        seconds = READ_SECONDS + max(self._due - trial.program.clock, 0)
        await self._wait_sending_blocks(has_followed, seconds)
        enough = len(self._mined) + STRAY_BLOCKS
        while not has_followed():
            if len(self._mined) >= enough:
                raise Wrong(
                    f"Your miner stays on a shorter branch. It builds on"
                    f" {self._block_name(self._mined[-1][0].parent)}, long after it has received"
                    f" {self._block_name(tip)} and all its ancestors."
                    " Follow the longest-chain rule.",
                    came=shown(self._mined[-1][1]),
                )
            await self._await_next_block()

    async def _wait_sending_blocks(self, condition: Callable[[], bool], seconds: float) -> bool:
        """After orphans, our own miner withholds its blocks until a new one fits its tree."""
        for part in NUDGE_PARTS:
            if await self._trial.wait(condition, part * seconds):
                return True
            if self._nudges < self._tree.heights[self._tree.tip] - 1:
                block, self._nudges = branch("main")[self._nudges], self._nudges + 1
                self._names[block.id] = f"block S{self._nudges}"
                self._send_block(block, 3 - self._peer)
        return bool(await self._trial.wait(condition, (1 - sum(NUDGE_PARTS)) * seconds))

    async def _await_next_block(self) -> None:
        """A miner of COM-402 may stall until its chain grows."""
        count, trial = len(self._mined), self._trial

        def has_come() -> bool:
            return self._judge_new_blocks() > count

        for _ in range(0 if self._is_homework else WAITS_MAX):
            began, used = trial.program.clock, trial.program.cpu_seconds
            if await trial.wait(has_come, CALM_SECONDS):
                return
            if trial.program.cpu_seconds - used <= CALM_PART * (trial.program.clock - began):
                self._wake_stalled_miner()
        await self._peers.expect(has_come, "Your miner sends no further block. Keep mining.")

    def _wake_stalled_miner(self) -> None:
        lead = max(self._tree.heights.values()) + 1 - self._tree.length
        blocks = min((self._grow_branch(Grows(name, lead)) for name in VALID), key=len)
        self._send_blocks(blocks)
        if self._trial.program.is_alive and not (blocks and self._tree.tip == blocks[-1].id):
            raise Outrun

    async def _await_own_parent(self) -> None:
        for _ in range(STRAY_BLOCKS):
            if self._self_mined_parent() is None:
                await self._await_next_block()

    async def _await_quiet_moment(self) -> None:
        """A miner with threads may send a block before it adds the block to its tree."""
        for _ in range(WAITS_MAX):
            count = self._judge_new_blocks()
            for _ in range(2):  # The first tick of its clock may come at once.
                await self._trial.pause(TICK_SECONDS[0] / 2)
            if self._judge_new_blocks() == count:
                self._tree.settle()
                return

    async def _check_all_got_block(self) -> None:
        if self._mined:
            block, datagram = self._mined[-1]

            def has_reached_all() -> bool:
                lists = (reversed(peer.received) for peer in self._peers.sockets)
                return all(block.id in (decode_block(data).id for data in sent) for sent in lists)

            if not await self._wait_sending_blocks(has_reached_all, READ_SECONDS):
                text = "Your block does not reach all other miners. Send each block to all."
                raise Wrong(text, came=shown(datagram))

    def _judge_new_blocks(self) -> int:
        """Judge the miner's new blocks. Returns the number of all that it has found."""
        for index, peer in enumerate(self._peers.sockets):
            for datagram in peer.received[self._read_counts[index] :]:
                if (block := decode_block(datagram)).id not in self._names:
                    self._judge_block(block, datagram)
            self._read_counts[index] = len(peer.received)
        seconds = self._trial.program.clock - self._began + TICK_SECONDS[1]
        is_fast = len(self._mined) >= max(SAMPLE_BLOCKS, BLOCKS_SECOND_MAX * seconds)
        if is_fast and self._is_homework and self._peers.target != GOSSIP_TARGET:
            raise Outrun
        return len(self._mined)

    def _judge_block(self, block: GossipBlock, datagram: bytes) -> None:
        self._mined.append((block, datagram))
        self._names[block.id] = _OWN
        if len(self._mined) > HEIGHT_MAX:
            raise Outrun
        if not self._peers.target.admits(block.rank):
            came = f"{shown(datagram)}\nhash   {block.id.hex()}\ntarget {self._peers.target}"
            text = "Your block has no proof of work. Send the data and parent that you have hashed."
            raise Wrong(text, came=came)
        if block.parent == ROOT:
            text = "Your miner makes a genesis block without the word genesis."
            raise Wrong(text, came=shown(datagram))
        if fault := self._tree.found(block):
            text = f"Your miner builds on {self._block_name(block.parent)}, which {fault.value}."
            raise (Doubt if fault is ParentFault.PASSED else Wrong)(text, came=shown(datagram))
        if block.parent in self._unread and self._names[block.parent] != _OWN:
            del self._unread[: self._unread.index(block.parent) + 1]

    def _block_name(self, block_id: bytes) -> str:
        name = self._names.get(block_id, "an unknown block")
        height = self._tree.heights.get(block_id)
        return name if height is None or name.startswith("block") else f"{name} at height {height}"


def _prepared_block_name(name: str, height: int) -> str:
    """A block that several branches share is named after the first."""
    while height < BRANCHES[name].first and BRANCHES[name].base:
        name = BRANCHES[name].base
    return f"block {name}{height}"


def _in_arrival_order(blocks: list[GossipBlock], order: Arrival) -> list[GossipBlock]:
    if order is Arrival.BACKWARD:
        blocks.reverse()
    elif order is Arrival.MIXED:
        Random(len(blocks)).shuffle(blocks)
    elif order is Arrival.GAP and blocks:
        del blocks[max(len(blocks) - FEW_BLOCKS, 0)]
    elif order is Arrival.TWICE:
        blocks[-FEW_BLOCKS:] = [block for block in blocks[-FEW_BLOCKS:] for _ in range(2)]
    return blocks
