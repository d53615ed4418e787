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
from nonsuch.live.journal import CHECK_SECONDS
from nonsuch.networks.bitcoin.bitcoind.blocks import Entry, ParsedBlock
from nonsuch.networks.bitcoin.bitcoind.dry_run import Rehearsal
from nonsuch.networks.bitcoin.bitcoind.facts import BlockAdded, BlockInvalidated, BlockRefused
from nonsuch.networks.bitcoin.bitcoind.interface import (
    ASKED_MAX,
    NodeUnusable,
    Verdict,
    explained,
    judged,
    mined,
)
from nonsuch.networks.bitcoin.bitcoind.mempool import Mempool
from nonsuch.networks.bitcoin.bitcoind.random_payments import ANYONE, PAYMENTS_MAX, Payment, Purse
from nonsuch.networks.bitcoin.bitcoind.regtest import VALID, Regtest
from nonsuch.networks.bitcoin.bitcoind.reject_reasons import reason
from nonsuch.networks.bitcoin.bitcoind.templates import COMMITMENT, Builder, next_block, solved
from nonsuch.networks.bitcoin.bitcoind.utxo_set import Coins
from nonsuch.networks.bitcoin.block import hash_text
from nonsuch.networks.bitcoin.coinbase import MATURITY, Coinbase
from nonsuch.networks.bitcoin.difficulty import REGTEST_BITS
from nonsuch.networks.bitcoin.node_messages import MinedBlock
from nonsuch.networks.bitcoin.template import Template, read_template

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
        coins = Coins(self.blocks)
        self.mempool = Mempool(coins, self._is_minable)
        self._purse = Purse(coins, transactions)
        self._builder = Builder(self.blocks)
        self._rehearsal = Rehearsal(self.blocks)
        self._clock = clock
        self._grown = asyncio.Event()
        self._observe: Callable[[object], None] = lambda _fact: None
        for _ in range(MATURITY + 2):
            if len(self._purse.payments()) >= transactions:
                break
            self._extend(ANYONE)
        self.blocks.write()
        self._observe = observe

    async def template(self) -> Template:
        """The next block."""
        return read_template(await self.described())

    async def described(self, longpollid: str = "") -> bytes:
        """The same as JSON, as in the answer to `getblocktemplate`.

        With the id of a template, the node waits until there is a better one.
        """
        await self.until(lambda: self.blocks.tip.hash != longpollid)
        return msgspec.json.encode(next_block(self.blocks, self._payments(), int(self._clock())))

    async def has_grown(self, template: Template, seconds: float) -> bool:
        """Whether the last block is no longer the parent of this template, after a wait."""
        parent = hash_text(template.parent)
        await self.until(lambda: self.blocks.tip.hash != parent, seconds)
        return self.blocks.tip.hash != parent

    async def until(self, is_so: Callable[[], bool], seconds: float | None = None) -> None:
        """Wait for a change of the chain after which this holds, at most for `seconds`."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while not is_so():
                    await self._grown.wait()

    async def submit(self, block: str) -> Verdict:
        """Add a block in hex, and say what became of it."""
        try:
            data = bytes.fromhex(block)
            block_hash = self.blocks.parse(data).hash
        except ValueError:  # or `InvalidBlock`, which is one
            return Verdict("refused", "these bytes are not a block")
        try:
            answer = self.add(data)
        except LocalError as error:  # The disk is full.
            raise NodeUnusable(str(error)) from None
        return judged(answer, is_in_chain=await self.has(block_hash))

    async def has(self, block_hash: str) -> bool:
        """Whether a block is in the best chain."""
        found = self.blocks.find(block_hash)
        return found is not None and found.is_active

    async def blocks_from(self, height: int) -> tuple[MinedBlock, ...]:
        """The blocks from this height on, at most `ASKED_MAX`."""
        end = min(height + ASKED_MAX, self.blocks.height + 1)
        return tuple(map(self._mined, range(height, end)))

    def _mined(self, height: int) -> MinedBlock:
        entry = self.blocks.at(height)
        coinbase = self.blocks.parse(self.blocks.data(entry.hash)).coinbase
        return mined(entry.hash, height, entry.timestamp, coinbase)

    async def keep(self) -> None:
        """Keep the file of the chain in its place until cancelled, or raise `LocalError`."""
        while True:
            await asyncio.sleep(CHECK_SECONDS)
            self.blocks.check()

    async def close(self) -> None:
        """Free the chain; one in memory is lost."""
        self._rehearsal.close()
        self.blocks.close()

    def add(self, data: bytes) -> str | None:
        """The answer to `submitblock`. Raises `InvalidBlock` for bytes that are not a block.

        Raises another `LocalError` if the disk is full. The block may be sent again.
        """
        self.blocks.write()  # The disk may have been full before.
        answer = self._add(data)
        self.blocks.write()
        return answer

    def _add(self, data: bytes) -> str | None:
        """The same, but the block is not on disk yet."""
        block = _completed(self.blocks.parse(data))
        is_known = self.blocks.find(block.hash) is not None
        before = self.blocks.tip
        verdict = self.blocks.add(block.data)
        self._tell_waiting(before)
        if verdict == VALID:
            self._observe(BlockAdded(self.blocks.height, block.hash))
            return None
        why = "duplicate" if is_known else "inconclusive"
        if verdict is not None:
            why = self._reason(verdict, block)
        self._observe(BlockRefused(block.hash, why))
        return why

    def rehearse(self, data: bytes) -> str | None:
        """The answer to a proposal. Raises `InvalidBlock` for bytes that are not a block."""
        block = self.blocks.parse(data)
        own = Entry.of(block.header, 0, is_active=False)
        if own.parent != self.blocks.tip.hash:
            return "inconclusive-not-best-prevblk"
        if own.bits != REGTEST_BITS:
            return "bad-diffbits"
        whole = msgspec.structs.replace(block, header=solved(block.header))
        verdict = self._rehearsal.judge(whole.data)
        return None if verdict == VALID else self._reason(verdict, whole)

    async def generate(self, count: int, script: bytes) -> list[str]:
        """Mine blocks that pay to this script. Returns their hashes."""
        self.blocks.write()  # The disk may have been full before.
        hashes = []
        try:
            for number in range(1, count + 1):
                hashes.append(self._extend(script))
                if number % WRITTEN_BLOCKS == 0:
                    self.blocks.write()
                await asyncio.sleep(0)
        finally:  # The caller may hang up, or a block may be refused.
            self.blocks.write()
        return hashes

    def build(self, payments: Sequence[Payment], script: bytes) -> bytes:
        """The next block, with these transactions. It is solved, but not added."""
        return self._builder.build(script, payments, int(self._clock()))

    def _extend(self, script: bytes) -> str:
        if why := self._add(self.build(self._payments(), script)):
            raise LocalError(f"cannot mine another block now: {explained(why)}")
        return self.blocks.tip.hash

    # Other branches of the chain.

    def invalidate(self, block_hash: str) -> None:
        """Go back to the chain without a block that is known. Raises `LocalError` if it is old."""
        before = self.blocks.tip
        self.blocks.invalidate(block_hash)
        self._observe(BlockInvalidated(self.blocks.height, block_hash))
        self._tell_waiting(before)

    def reconsider(self, block_hash: str) -> None:
        """Take an invalid block back, with those before and after it."""
        before = self.blocks.tip
        self.blocks.reconsider(block_hash)
        self.blocks.write()
        self._tell_waiting(before)

    def _tell_waiting(self, before: Entry) -> None:
        """End the long polls if the chain has another last block than before."""
        if self.blocks.tip != before:
            self._grown.set()
            self._grown = asyncio.Event()

    # Templates.

    def _payments(self) -> tuple[Payment, ...]:
        """The transactions for the next block: those that callers have sent, and our own."""
        sent = self.mempool.payments()
        return (*sent, *self._purse.payments(self.mempool.taken()))

    def _is_minable(self, payments: Sequence[Payment]) -> bool:
        return self._rehearsal.judge(self.build(payments, ANYONE)) == VALID

    def _reason(self, verdict: str, block: ParsedBlock) -> str:
        return reason(verdict, block, self.blocks, {each.id: each.fee for each in self._payments()})


def _completed(block: ParsedBlock) -> ParsedBlock:
    """The block with the witness of its coinbase, which Bitcoin Core adds if it is missing."""
    plain = block.coinbase
    if COMMITMENT not in plain or plain[4:6] == b"\x00\x01":
        return block
    whole = Coinbase(plain, b"", 0, has_witness=True).in_block(b"")
    return msgspec.structs.replace(block, coinbase=whole)
