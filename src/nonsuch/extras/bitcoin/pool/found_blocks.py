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
from nonsuch.extras.bitcoin import node_messages
from nonsuch.extras.bitcoin.block import MiningJob
from nonsuch.extras.bitcoin.coinbase import MATURITY, Outputs, push_data
from nonsuch.extras.bitcoin.node_messages import BlockJudged, MinedBlock, Result
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.payout import Payee
from nonsuch.extras.bitcoin.pool.records import (
    MARK_SUBJECT,
    BlockKept,
    BlockPaid,
    BlockShared,
    OfBlocks,
    PoolMarked,
)
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.pool.statistics import BlockStatistics
from nonsuch.extras.bitcoin.template import Template
from nonsuch.node import LOCAL
from nonsuch.reporting import Fact

TIMESTAMP = slice(68, 72)
"""Where a header has its time; see `block`."""

BLOCKS_KEPT_MAX = 100
"""Found blocks kept on disk, with the node's verdicts. A refused or unsent one has up to 8 MB."""

RECHECKED = 10
"""Blocks that the pool asks about after a restart. Longer reorganisations are hardly known."""

UNKNOWN = "unknown"
"""The worker of a block that only the chain has."""

REPLACED = "a longer branch has replaced it"

_VALID = frozenset({"won", "lost"})
"""The verdicts that a reorganisation of the chain can change."""


class Candidate(msgspec.Struct, frozen=True):
    """A header that meets the target of its block. `rank` is its hash as a number."""

    rank: int
    job: MiningJob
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

        self._best: Candidate | None = None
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

    def must_submit(self, candidate: Candidate) -> bool:
        """Whether this block must go to the node at once. None must on regtest."""
        if self._settings.is_regtest:
            return False
        if self._settings.chain != "main" and candidate.job.template.parent == self._sent_after:
            return False  # On test chains, fast devices find thousands before the node has judged.
        return all(block.hash != _format_hash(candidate.rank) for block in self._blocks.values())

    def add(self, candidate: Candidate) -> None:
        """Write a block down, and send it to the node."""
        template, block_hash = candidate.job.template, _format_hash(candidate.rank)
        self._sent_after = template.parent
        data = candidate.job.block(candidate.header, candidate.extranonces)
        block = self._new_block_record(block_hash, template.height, candidate.worker, data)
        timestamp = int.from_bytes(candidate.header[TIMESTAMP], "little")
        pays, shared = candidate.payee.address, None
        if (split := candidate.job.split) is not None:
            outputs = candidate.job.coinbase.paid
            pays = self._describe_payees(outputs)
            works = tuple(split.works.items())
            shared = BlockShared(
                self._number, outputs, works, split.room, split.parent, split.total
            )
        paid = BlockPaid(self._number, timestamp, pays, template.reward)
        self._save_and_submit(block, paid, shared)

    def _new_block_record(
        self, name: str, height: int, worker: str, data: str = "", result: Result | None = None
    ) -> BlockKept:
        """A block with the next number, and with the hash `name`."""
        self._number += 1
        # On regtest, coins have no value, so there is no report that they can be spent.
        matures_at = 0 if self._settings.is_regtest else height + MATURITY
        return BlockKept(self._number, name, height, worker, data, result, matures_at=matures_at)

    def _describe_payees(self, outputs: Outputs) -> str:
        if len(outputs) != 1:
            return f"{len(outputs)} addresses"
        return self._settings.address_of(outputs[0][1])

    def _save_and_submit(
        self, block: BlockKept, paid: BlockPaid, shared: BlockShared | None = None
    ) -> None:
        self._blocks[block.number], self._paid[block.number] = block, paid
        self.counts["found"] += 1
        self._core.keep(block.subject, block)
        if block.result is None:
            self._submit_block(block)
        self._core.keep(paid.subject, paid)
        if shared is not None:
            self._shared[block.number] = shared
            self._core.keep(shared.subject, shared)
        fields = block.hash, block.height, block.worker
        parts = self._rewards_by_address(block.number)
        self._core.emit(facts.BlockFound(*fields, paid.pays, paid.reward, parts))
        if len(self._blocks) > BLOCKS_KEPT_MAX:
            self._delete_oldest_block()

    def _rewards_by_address(self, number: int) -> dict[str, int]:
        shared = self._shared.get(number)
        outputs = () if shared is None else shared.outputs
        return {self._settings.address_of(script): value for value, script in outputs}

    def _submit_block(self, block: BlockKept) -> None:
        message = node_messages.FoundBlock(block.number, block.hash, block.height, block.data)
        self._core.send(LOCAL, message, at_once=True)

    def _delete_oldest_block(self) -> None:
        number = min(self._blocks)  # After a restart, the latest verdicts come last.
        if (paid := self._paid.pop(number, None)) is not None:
            self._core.replace(paid.subject, None)
        if (shared := self._shared.pop(number, None)) is not None:
            self._core.replace(shared.subject, None)
        self._core.replace(self._blocks.pop(number).subject, None)
        self._unanswered.discard(number)

    # On regtest.

    def offer_on_regtest(self, candidate: Candidate) -> None:
        """A block that is also an accepted share: on regtest it may become the next block."""
        if not self._settings.is_regtest or candidate.job.template.parent == self._sent_after:
            return  # The node already has a block after this one.
        if self._best is None or candidate.rank < self._best.rank:
            self._best = candidate
        if self._core.now < self._next_at:
            self._core.at(self._next_at, self._submit_best_as_block)
        else:
            self._submit_best_as_block()

    def _submit_best_as_block(self) -> None:
        best, self._best = self._best, None
        if best is not None:
            self._next_at = self._core.now + self._settings.block_seconds
            self.add(best)

    def chain_changed(self, template: Template) -> None:
        """Shares for the last block cannot become the next one.

        Look for replaced blocks, and for those whose reward can be spent now.
        """
        self._best = None
        if template.parent == self._sent_after:  # The node has dropped the block after this one.
            self._sent_after = b""
        self._height = template.height
        if self._missed_from is None:
            self._save_height()
        elif self._missed_from < template.height:
            self._core.send(LOCAL, node_messages.ChainAsked(self._missed_from))
        open_questions, self._unanswered = self._unanswered, set()
        self._recheck_previous_block(self._number + 1)
        for number in sorted(open_questions - self._unanswered):
            self._ask_if_in_chain(number)
        for block in list(self._blocks.values()):
            if 0 < block.matures_at <= template.height and block.result == "won":
                block = msgspec.structs.replace(block, matures_at=0)
                self._blocks[block.number] = block
                self._core.replace(block.subject, block)
                self._core.emit(facts.BlockMatured(block.hash, block.height, block.worker))

    # Blocks that were sent, and are not on disk.

    def _save_height(self) -> None:
        self._core.replace(MARK_SUBJECT, PoolMarked(self.mark, self._height))

    def add_missed(self, blocks: Sequence[MinedBlock]) -> None:
        """Write down those that have the pool's mark."""
        if self._missed_from is None:
            return  # The pool had asked again, because the chain grew before the first answer.
        hashes = {block.hash for block in self._blocks.values()}
        for mined in blocks:
            if mined.hash in hashes or not mined.script.endswith(push_data(self.mark)):
                continue
            block = self._new_block_record(mined.hash, mined.height, UNKNOWN, result="won")
            reward = sum(value for value, _ in mined.outputs)
            pays = self._describe_payees(mined.outputs)
            self._save_and_submit(block, BlockPaid(self._number, mined.timestamp, pays, reward))
            self._unanswered.add(block.number)  # As in `on_verdict`, the chain may have changed.
            self.counts["won"] += 1
            self.in_chain += 1
            self._core.emit(_verdict_fact(block))
        self._missed_from = None
        self._save_height()

    # What the node says.

    def on_verdict(self, verdict: BlockJudged) -> None:
        """The node has judged a block, or could not be reached."""
        block = self._blocks.get(verdict.number)
        if block is None:
            return
        if block.result is not None:
            self._on_recheck_verdict(block, verdict)
            return
        if verdict.result != "won":
            self._sent_after = b""
        if verdict.result in _VALID:  # The chain may have changed while the answer was on its way.
            self._unanswered.add(block.number)
        self._save_verdict(block, verdict)

    def _on_recheck_verdict(self, block: BlockKept, verdict: BlockJudged) -> None:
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
            self._save_verdict(block, verdict)
        elif block.result == "won":
            return
        self._recheck_previous_block(block.number)

    def _recheck_previous_block(self, number: int) -> None:
        """Ask what has become of the newest valid block before this one."""
        if older := [valid for valid in self._valid_block_numbers() if valid < number]:
            self._ask_if_in_chain(older[-1])

    def _valid_block_numbers(self) -> list[int]:
        return sorted(block.number for block in self._blocks.values() if block.result in _VALID)

    def _ask_if_in_chain(self, number: int) -> None:
        self._unanswered.add(number)
        self._core.send(LOCAL, node_messages.BlockAsked(number, self._blocks[number].hash))

    def _save_verdict(self, block: BlockKept, verdict: BlockJudged) -> None:
        self.counts[verdict.result] += 1
        self.in_chain += verdict.result == "won"
        data = "" if verdict.result in _VALID else block.data
        block = msgspec.structs.replace(block, data=data, result=verdict.result, why=verdict.why)
        self._blocks[block.number] = block
        self._core.replace(block.subject, block)
        self._core.emit(_verdict_fact(block))

    def send_again(self, *, all_open: bool = False) -> None:
        """Send the blocks that did not reach the node.

        With `all_open`, after a restart, also send those without a verdict, and ask about others
        when the node has sent a template.
        """
        results = (None, "unreached") if all_open else ("unreached",)
        if all_open:
            self._unanswered.update(self._valid_block_numbers()[-RECHECKED:])
        for block in [stored for stored in self._blocks.values() if stored.result in results]:
            # It has no verdict now, so it is not sent twice.
            self._blocks[block.number] = msgspec.structs.replace(block, result=None)
            self._submit_block(block)

    def statistics(self) -> tuple[BlockStatistics, ...]:
        """All blocks on disk, the oldest first."""
        return tuple(
            _block_statistics(block, self._paid.get(number), self._rewards_by_address(number))
            for number, block in sorted(self._blocks.items())
        )

    def check(self) -> None:
        """Assert every invariant."""
        assert len(self._blocks) <= BLOCKS_KEPT_MAX
        assert self._paid.keys() <= self._blocks.keys()
        assert self._shared.keys() <= self._blocks.keys()
        assert self._unanswered <= self._blocks.keys()
        assert all(number <= self._number for number in self._blocks)


def _block_statistics(
    block: BlockKept, paid: BlockPaid | None, parts: dict[str, int]
) -> BlockStatistics:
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


def _format_hash(rank: int) -> str:
    return f"{rank:064x}"


def _verdict_fact(block: BlockKept) -> Fact:
    fields = block.hash, block.height, block.worker
    match block.result:
        case "won":
            return facts.BlockWon(*fields)
        case "lost":
            return facts.BlockLost(*fields, block.why)
        case "refused":
            return facts.BlockRefused(*fields, block.why)
        case _:
            return facts.BlockUnsent(*fields, block.why)
