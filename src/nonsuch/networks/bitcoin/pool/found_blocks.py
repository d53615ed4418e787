"""The blocks that miners have found, from the share to the node's verdict.

The node gets a block at once, while the disk is still writing it: an SD card may take a second, and
another miner's block could win in that time. If the node cannot be reached, the pool sends the
block again when the node answers, or after a restart. If the pool is killed before the disk has the
block, the chain may have it nevertheless. So the disk knows the height at which the pool searches,
and after a restart the pool looks for its mark in the blocks from there on.

**Reorganisations.** A longer branch can replace a block that has won, and a block that has lost can
return. So the pool asks about its newest block whenever the chain grows. If that one has won and
stays, so do all before it; otherwise the pool asks about the block before it. If the node does not
answer a question, the pool asks it again when the chain grows. After a restart it asks about
several blocks, since an answer may not have reached the disk.

**Regtest.** There every share is a valid block. The pool sends one in `block_seconds`: the share
with the lowest hash since the last block. So a miner with twice the speed finds twice as many, as
on a real chain.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

import msgspec

from nonsuch.core import BaseCore
from nonsuch.networks.bitcoin.block import Job
from nonsuch.networks.bitcoin.coinbase import MATURITY, Outputs, pushed
from nonsuch.networks.bitcoin.node_messages import (
    BlockAsked,
    BlockJudged,
    ChainAsked,
    FoundBlock,
    MinedBlock,
    Result,
)
from nonsuch.networks.bitcoin.pool import facts
from nonsuch.networks.bitcoin.pool.payout import Payee
from nonsuch.networks.bitcoin.pool.records import (
    MARK_SUBJECT,
    BlockKept,
    BlockPaid,
    BlockShared,
    OfBlocks,
    PoolMarked,
)
from nonsuch.networks.bitcoin.pool.settings import PoolSettings
from nonsuch.networks.bitcoin.pool.statistics import BlockStatistics
from nonsuch.networks.bitcoin.template import Template
from nonsuch.node import LOCAL
from nonsuch.reporting import Fact

TIMESTAMP = slice(68, 72)
"""Where a header has its time; see `block`."""

BLOCKS_KEPT_MAX = 100
"""Blocks on disk, with their verdicts. A block that was refused or not sent has up to 8 MB."""

RECHECKED = 10
"""Blocks that the pool asks about after a restart. Longer reorganisations are hardly known."""

UNKNOWN = "unknown"
"""The worker of a block that only the chain has."""

REPLACED = "a longer branch has replaced it"

_VALID = frozenset({"won", "lost"})
"""The verdicts that a reorganisation of the chain can change."""


class Find(msgspec.Struct, frozen=True):
    """A header that meets the target of its block. `rank` is its hash as a number."""

    rank: int
    job: Job
    header: bytes
    extranonces: bytes
    worker: str
    payee: Payee


class FoundBlocks:
    """The blocks of a pool, by number. `mark` stands in all of them."""

    def __init__(self, core: BaseCore, settings: PoolSettings, mark: bytes) -> None:
        self._core = core
        self._settings = settings
        self.mark = mark
        self._height = 0
        self._missed_from: int | None = None
        """Blocks from this height on may be in the chain, and not on disk."""

        self._blocks: dict[int, BlockKept] = {}
        self._paid: dict[int, BlockPaid] = {}
        self._shared: dict[int, BlockShared] = {}
        self._number = 0
        self._unanswered: set[int] = set()
        """The pool asks about these blocks when the chain grows, and about its newest one."""

        self._best: Find | None = None
        self._sent_after = b""
        self._next_at = float("-inf")
        self.counts: Counter[str] = Counter()
        """Blocks found, and verdicts of the node. A replaced block has several."""

        self.in_chain = 0
        """Blocks that were judged since the start, and are in the best chain now."""

        self._won_before: set[int] = set()
        """Blocks that had won before the start, and are still in the best chain."""

    def __len__(self) -> int:
        return len(self._blocks)

    def restore(self, record: OfBlocks) -> None:
        """Read a record from disk."""
        if isinstance(record, PoolMarked):
            self.mark, self._missed_from = record.mark, record.height
        elif isinstance(record, BlockShared):
            self._shared[record.number] = record
        elif isinstance(record, BlockPaid):
            self._paid[record.number] = record
        else:
            self._blocks[record.number] = record
            self._number = max(self._number, record.number)
            if record.result == "won":
                self._won_before.add(record.number)

    def wants(self, find: Find) -> bool:
        """Whether this block must go to the node at once. On regtest none must; see `offer`."""
        if self._settings.is_regtest:
            return False
        if self._settings.chain != "main" and find.job.template.parent == self._sent_after:
            return False  # On test chains, fast devices find thousands before the node has judged.
        return all(each.hash != _shown(find.rank) for each in self._blocks.values())

    def add(self, find: Find) -> None:
        """Write a block down, and send it to the node."""
        template = find.job.template
        self._sent_after = template.parent
        data = find.job.block(find.header, find.extranonces)
        block = self._new(_shown(find.rank), template.height, find.worker, data)
        timestamp = int.from_bytes(find.header[TIMESTAMP], "little")
        pays, shared = find.payee.address, None
        if (split := find.job.split) is not None:
            outputs = find.job.coinbase.paid
            pays = self._payees(outputs)
            works = tuple(split.works.items())
            shared = BlockShared(
                self._number, outputs, works, split.room, split.parent, split.total
            )
        self._keep(block, BlockPaid(self._number, timestamp, pays, template.reward), shared)

    def _new(
        self, name: str, height: int, worker: str, data: str = "", result: Result | None = None
    ) -> BlockKept:
        """A block with the next number, and with the hash `name`."""
        self._number += 1
        # On regtest, coins have no value, so there is no report that they can be spent.
        matures_at = 0 if self._settings.is_regtest else height + MATURITY
        return BlockKept(self._number, name, height, worker, data, result, matures_at=matures_at)

    def _payees(self, outputs: Outputs) -> str:
        """Whom these outputs pay: an address, or the number of several."""
        if len(outputs) != 1:
            return f"{len(outputs)} addresses"
        return self._settings.shown(outputs[0][1])

    def _keep(self, block: BlockKept, paid: BlockPaid, shared: BlockShared | None = None) -> None:
        """Write a new block down, and send it unless the chain has it."""
        self._blocks[block.number], self._paid[block.number] = block, paid
        self.counts["found"] += 1
        self._core.keep(block.subject, block)
        if block.result is None:
            self._send(block)
        self._core.keep(paid.subject, paid)
        if shared is not None:
            self._shared[block.number] = shared
            self._core.keep(shared.subject, shared)
        found = block.hash, block.height, block.worker
        parts = self._parts(block.number)
        self._core.emit(facts.BlockFound(*found, paid.pays, paid.reward, parts))
        if len(self._blocks) > BLOCKS_KEPT_MAX:
            self._forget_oldest()

    def _parts(self, number: int) -> dict[str, int]:
        """The satoshis of each address, if several share a block."""
        shared = self._shared.get(number)
        outputs = () if shared is None else shared.outputs
        return {self._settings.shown(script): value for value, script in outputs}

    def _send(self, block: BlockKept) -> None:
        found = FoundBlock(block.number, block.hash, block.height, block.data)
        self._core.send(LOCAL, found, at_once=True)

    def _forget_oldest(self) -> None:
        """Remove a block from disk."""
        number = min(self._blocks)  # After a restart, the latest verdicts come last.
        if (paid := self._paid.pop(number, None)) is not None:
            self._core.replace(paid.subject, None)
        if (shared := self._shared.pop(number, None)) is not None:
            self._core.replace(shared.subject, None)
        self._core.replace(self._blocks.pop(number).subject, None)
        self._unanswered.discard(number)

    # On regtest.

    def offer(self, find: Find) -> None:
        """A block that is also an accepted share: on regtest it may become the next block."""
        if not self._settings.is_regtest or find.job.template.parent == self._sent_after:
            return  # The node already has a block after this one.
        if self._best is None or find.rank < self._best.rank:
            self._best = find
        if self._core.now < self._next_at:
            self._core.at(self._next_at, self._choose)
        else:
            self._choose()

    def _choose(self) -> None:
        """Send the best share as a block."""
        find, self._best = self._best, None
        if find is not None:
            self._next_at = self._core.now + self._settings.block_seconds
            self.add(find)

    def chain_changed(self, template: Template) -> None:
        """Shares for the last block cannot become the next one.

        Look for replaced blocks, and for those whose reward can be spent now.
        """
        self._best = None
        if template.parent == self._sent_after:  # The node has dropped the block after this one.
            self._sent_after = b""
        self._height = template.height
        if self._missed_from is None:
            self._keep_height()
        elif self._missed_from < template.height:
            self._core.send(LOCAL, ChainAsked(self._missed_from))
        open_questions, self._unanswered = self._unanswered, set()
        self._ask_before(self._number + 1)
        for number in sorted(open_questions - self._unanswered):
            self._ask(number)
        for block in list(self._blocks.values()):
            if 0 < block.matures_at <= template.height and block.result == "won":
                block = msgspec.structs.replace(block, matures_at=0)
                self._blocks[block.number] = block
                self._core.replace(block.subject, block)
                self._core.emit(facts.BlockMatured(block.hash, block.height, block.worker))

    # Blocks that were sent, and are not on disk.

    def _keep_height(self) -> None:
        self._core.replace(MARK_SUBJECT, PoolMarked(self.mark, self._height))

    def add_missed(self, blocks: Sequence[MinedBlock]) -> None:
        """Write down those that have the pool's mark."""
        if self._missed_from is None:
            return  # The pool had asked again, because the chain grew before the first answer.
        known = {each.hash for each in self._blocks.values()}
        for mined in blocks:
            if mined.hash in known or not mined.script.endswith(pushed(self.mark)):
                continue
            block = self._new(mined.hash, mined.height, UNKNOWN, result="won")
            reward = sum(value for value, _ in mined.outputs)
            pays = self._payees(mined.outputs)
            self._keep(block, BlockPaid(self._number, mined.timestamp, pays, reward))
            self._unanswered.add(block.number)  # As in `judge`, the chain may have changed.
            self.counts["won"] += 1
            self.in_chain += 1
            self._core.emit(_outcome(block))
        self._missed_from = None
        self._keep_height()

    # What the node says.

    def judge(self, verdict: BlockJudged) -> None:
        """The node has judged a block, or could not be reached."""
        block = self._blocks.get(verdict.number)
        if block is None:
            return
        if block.result is not None:
            self._judge_again(block, verdict)
            return
        if verdict.result != "won":
            self._sent_after = b""
        if verdict.result in _VALID:  # The chain may have changed while the answer was on its way.
            self._unanswered.add(block.number)
        self._note(block, verdict)

    def _judge_again(self, block: BlockKept, verdict: BlockJudged) -> None:
        """The node has answered `BlockAsked`."""
        self._unanswered.discard(block.number)
        if block.result is None or not {block.result, verdict.result} <= _VALID:
            return
        if block.result != verdict.result:
            if verdict.result == "lost":
                verdict = msgspec.structs.replace(verdict, why=REPLACED)
            if block.number in self._won_before:
                self._won_before.remove(block.number)
            else:
                self.in_chain -= block.result == "won"
            self._note(block, verdict)
        elif block.result == "won":
            return
        self._ask_before(block.number)

    def _ask_before(self, number: int) -> None:
        """Ask what has become of the newest valid block before this one."""
        if older := [each for each in self._valid() if each < number]:
            self._ask(older[-1])

    def _valid(self) -> list[int]:
        """The numbers of the valid blocks, in order."""
        return sorted(each.number for each in self._blocks.values() if each.result in _VALID)

    def _ask(self, number: int) -> None:
        self._unanswered.add(number)
        self._core.send(LOCAL, BlockAsked(number, self._blocks[number].hash))

    def _note(self, block: BlockKept, verdict: BlockJudged) -> None:
        """Write a verdict down, and report it."""
        self.counts[verdict.result] += 1
        self.in_chain += verdict.result == "won"
        data = "" if verdict.result in _VALID else block.data
        block = msgspec.structs.replace(block, data=data, result=verdict.result, why=verdict.why)
        self._blocks[block.number] = block
        self._core.replace(block.subject, block)
        self._core.emit(_outcome(block))

    def send_again(self, *, all_open: bool = False) -> None:
        """Send the blocks that did not reach the node.

        With `all_open`, after a restart, also send those without a verdict, and ask about others
        when the node has told of its chain.
        """
        results = (None, "unreached") if all_open else ("unreached",)
        if all_open:
            self._unanswered.update(self._valid()[-RECHECKED:])
        for block in [each for each in self._blocks.values() if each.result in results]:
            # It has no verdict now, so it is not sent twice.
            self._blocks[block.number] = msgspec.structs.replace(block, result=None)
            self._send(block)

    def statistics(self) -> tuple[BlockStatistics, ...]:
        """All blocks on disk, the oldest first."""
        return tuple(
            _described(each, self._paid.get(number), self._parts(number))
            for number, each in sorted(self._blocks.items())
        )

    def check(self) -> None:
        """Assert every invariant."""
        assert len(self._blocks) <= BLOCKS_KEPT_MAX
        assert self._paid.keys() <= self._blocks.keys()
        assert self._shared.keys() <= self._blocks.keys()
        assert self._unanswered <= self._blocks.keys()
        assert all(number <= self._number for number in self._blocks)


def _described(block: BlockKept, paid: BlockPaid | None, parts: dict[str, int]) -> BlockStatistics:
    return BlockStatistics(
        block=block.hash,
        height=block.height,
        worker=block.worker,
        result=block.result or "",
        why=block.why,
        found_at=0 if paid is None else paid.timestamp,
        pays="" if paid is None else paid.pays,
        reward=0 if paid is None else paid.reward,
        parts=parts,
    )


def _shown(rank: int) -> str:
    """A hash as people and nodes write it."""
    return f"{rank:064x}"


def _outcome(block: BlockKept) -> Fact:
    known = block.hash, block.height, block.worker
    match block.result:
        case "won":
            return facts.BlockWon(*known)
        case "lost":
            return facts.BlockLost(*known, block.why)
        case "refused":
            return facts.BlockRefused(*known, block.why)
        case _:
            return facts.BlockUnsent(*known, block.why)
