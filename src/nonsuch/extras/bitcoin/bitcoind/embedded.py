"""A Bitcoin node inside this process: a regtest chain that makes its own templates.

It has no connections to other nodes. It runs in the event loop, since Bitcoin Core's code judges a
block in a fifth of a millisecond.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind import templates
from nonsuch.extras.bitcoin.bitcoind.block_types import BlockEntry, ParsedBlock
from nonsuch.extras.bitcoin.bitcoind.dry_run import DryRun
from nonsuch.extras.bitcoin.bitcoind.facts import BlockAdded, BlockInvalidated, BlockRefused
from nonsuch.extras.bitcoin.bitcoind.interface import (
    ASKED_MAX,
    NodeUnusable,
    SubmitResult,
    parse_mined_block,
    reason_with_advice,
    submit_result,
)
from nonsuch.extras.bitcoin.bitcoind.mempool import Mempool
from nonsuch.extras.bitcoin.bitcoind.random_payments import ANYONE, PAYMENTS_MAX, Payer, Payment
from nonsuch.extras.bitcoin.bitcoind.regtest import VALID, Regtest
from nonsuch.extras.bitcoin.bitcoind.reject_reasons import reject_reason
from nonsuch.extras.bitcoin.bitcoind.templates import template_json
from nonsuch.extras.bitcoin.bitcoind.utxo_set import UtxoSet
from nonsuch.extras.bitcoin.block import hash_text
from nonsuch.extras.bitcoin.coinbase import MATURITY, Coinbase
from nonsuch.extras.bitcoin.difficulty import REGTEST_BITS
from nonsuch.extras.bitcoin.node_messages import MinedBlock
from nonsuch.extras.bitcoin.template import Template, read_template
from nonsuch.live.journal import CHECK_SECONDS

WRITTEN_BLOCKS = 100
"""Mined blocks that are written to the disk together, since it takes five milliseconds."""


class EmbeddedNode:
    """A regtest chain in a folder, or in memory. It is a `BitcoinNode`.

    Each template has `transactions` transactions beside the coinbase. `observe` gets facts.
    """

    chain = "regtest"

    def __init__(
        self,
        folder: Path | None = None,
        *,
        transactions: int = 0,
        observe: Callable[[object], None] = lambda _fact: None,
        clock: Callable[[], float] = time.time,
    ) -> None:
        if not 0 <= transactions <= PAYMENTS_MAX:
            raise LocalError(f"transactions must be 0 to {PAYMENTS_MAX}, not {transactions}")
        self.blocks = Regtest(folder)
        coins = UtxoSet(self.blocks)
        self.mempool = Mempool(coins, self._are_payments_valid)
        self._payer = Payer(coins, transactions)
        self._builder = templates.BlockBuilder(self.blocks)
        self._dry_run = DryRun(self.blocks)
        self._clock = clock
        self._grown = asyncio.Event()
        self._observe: Callable[[object], None] = lambda _fact: None
        for _ in range(MATURITY + 2):
            if len(self._payer.payments()) >= transactions:
                break
            self._mine_block(ANYONE)
        self.blocks.write()
        self._observe = observe

    async def template(self) -> Template:
        """The next block."""
        return read_template(await self.described())

    async def described(self, longpollid: str = "") -> bytes:
        """The same as JSON, as in the answer to `getblocktemplate`.

        With the id of a template, the node waits until there is a better one.
        """
        await self.wait_until(lambda: self.blocks.tip.hash != longpollid)
        template = template_json(self.blocks, self._next_block_txs(), int(self._clock()))
        return msgspec.json.encode(template)

    async def has_grown(self, template: Template, seconds: float) -> bool:
        """Whether the last block is no longer the parent of this template, after a wait."""
        parent = hash_text(template.parent)
        await self.wait_until(lambda: self.blocks.tip.hash != parent, seconds)
        return self.blocks.tip.hash != parent

    async def wait_until(self, condition: Callable[[], bool], seconds: float | None = None) -> None:
        """Wait for a change of the chain after which this holds, at most for `seconds`."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not condition():
                    await self._grown.wait()

    async def submit(self, block: str) -> SubmitResult:
        """Add a block in hex, and say what became of it."""
        try:
            data = bytes.fromhex(block)
            block_hash = self.blocks.parse(data).hash
        except ValueError:  # or `InvalidBlock`, which is one
            return SubmitResult("refused", "these bytes are not a block")
        try:
            answer = self.add(data)
        except LocalError as error:  # The disk is full.
            raise NodeUnusable(str(error)) from None
        return submit_result(answer, is_in_chain=await self.has(block_hash))

    async def has(self, block_hash: str) -> bool:
        """Whether a block is in the best chain."""
        entry = self.blocks.find(block_hash)
        return entry is not None and entry.is_active

    async def blocks_from(self, height: int) -> tuple[MinedBlock, ...]:
        """The blocks from this height on, at most `ASKED_MAX`."""
        end = min(height + ASKED_MAX, self.blocks.height + 1)
        return tuple(map(self._mined_block_at, range(height, end)))

    def _mined_block_at(self, height: int) -> MinedBlock:
        entry = self.blocks.at(height)
        coinbase = self.blocks.parse(self.blocks.data(entry.hash)).coinbase
        return parse_mined_block(entry.hash, height, entry.timestamp, coinbase)

    async def keep(self) -> None:
        """Keep the file of the chain at its path until cancelled, or raise `LocalError`."""
        while True:
            await asyncio.sleep(CHECK_SECONDS)
            self.blocks.check()

    async def close(self) -> None:
        """Free the chain; one in memory is lost."""
        self._dry_run.close()
        self.blocks.close()

    def add(self, data: bytes) -> str | None:
        """The answer to `submitblock`. Raises `InvalidBlock` for bytes that are not a block.

        Raises another `LocalError` if the disk is full. The block may be sent again.
        """
        self.blocks.write()  # The disk may have been full before.
        answer = self._add_block_in_memory(data)
        self.blocks.write()
        return answer

    def _add_block_in_memory(self, data: bytes) -> str | None:
        block = _add_coinbase_witness(self.blocks.parse(data))
        is_known = self.blocks.find(block.hash) is not None
        before = self.blocks.tip
        verdict = self.blocks.add(block.data)
        self._wake_long_polls(before)
        if verdict == VALID:
            self._observe(BlockAdded(self.blocks.height, block.hash))
            return None
        why = "duplicate" if is_known else "inconclusive"
        if verdict is not None:
            why = self._reject_reason(verdict, block)
        self._observe(BlockRefused(block.hash, why))
        return why

    def check_proposal(self, data: bytes) -> str | None:
        """The answer to a proposal. Raises `InvalidBlock` for bytes that are not a block."""
        block = self.blocks.parse(data)
        own = BlockEntry.of(block.header, 0, is_active=False)
        if own.parent != self.blocks.tip.hash:
            return "inconclusive-not-best-prevblk"
        if own.bits != REGTEST_BITS:
            return "bad-diffbits"
        whole = msgspec.structs.replace(block, header=templates.solve_header(block.header))
        verdict = self._dry_run.validate(whole.data)
        return None if verdict == VALID else self._reject_reason(verdict, whole)

    async def generate(self, count: int, script: bytes) -> list[str]:
        """Mine blocks that pay to this script. Returns their hashes."""
        self.blocks.write()  # The disk may have been full before.
        hashes = []
        try:
            for number in range(1, count + 1):
                hashes.append(self._mine_block(script))
                if number % WRITTEN_BLOCKS == 0:
                    self.blocks.write()
                await asyncio.sleep(0)
        finally:  # The caller may hang up, or a block may be refused.
            self.blocks.write()
        return hashes

    def build(self, payments: Sequence[Payment], script: bytes) -> bytes:
        """The next block, with these transactions. It is solved, but not added."""
        return self._builder.build(script, payments, int(self._clock()))

    def _mine_block(self, script: bytes) -> str:
        if why := self._add_block_in_memory(self.build(self._next_block_txs(), script)):
            raise LocalError(f"cannot mine another block now: {reason_with_advice(why)}")
        return self.blocks.tip.hash

    # Other branches of the chain.

    def invalidate(self, block_hash: str) -> None:
        """Go back to the chain without a block that is known. Raises `LocalError` if it is old."""
        before = self.blocks.tip
        self.blocks.invalidate(block_hash)
        self._observe(BlockInvalidated(self.blocks.height, block_hash))
        self._wake_long_polls(before)

    def reconsider(self, block_hash: str) -> None:
        """Take an invalid block back, with those before and after it."""
        before = self.blocks.tip
        self.blocks.reconsider(block_hash)
        self.blocks.write()
        self._wake_long_polls(before)

    def _wake_long_polls(self, before: BlockEntry) -> None:
        if self.blocks.tip != before:
            self._grown.set()
            self._grown = asyncio.Event()

    # Templates.

    def _next_block_txs(self) -> tuple[Payment, ...]:
        """The transactions for the next block: those that callers have sent, and our own."""
        sent = self.mempool.payments()
        return (*sent, *self._payer.payments(self.mempool.spent_outputs()))

    def _are_payments_valid(self, payments: Sequence[Payment]) -> bool:
        return self._dry_run.validate(self.build(payments, ANYONE)) == VALID

    def _reject_reason(self, verdict: str, block: ParsedBlock) -> str:
        fees = {tx.id: tx.fee for tx in self._next_block_txs()}
        return reject_reason(verdict, block, self.blocks, fees)


def _add_coinbase_witness(block: ParsedBlock) -> ParsedBlock:
    """The block with the witness of its coinbase, which Bitcoin Core adds if it is missing."""
    plain = block.coinbase
    if templates.COMMITMENT not in plain or plain[4:6] == b"\x00\x01":
        return block
    whole = Coinbase(plain, b"", 0, has_witness=True).in_block(b"")
    return msgspec.structs.replace(block, coinbase=whole)
