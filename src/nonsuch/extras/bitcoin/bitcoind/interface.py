"""What a pool wants from a Bitcoin node, whether the node is real or inside this process."""

from __future__ import annotations

from typing import Protocol

from msgspec import Struct

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind.transactions import read_transaction
from nonsuch.extras.bitcoin.node_messages import MinedBlock, Result
from nonsuch.extras.bitcoin.template import Template

_NOT_REFUSED = frozenset({"duplicate", "inconclusive", "duplicate-inconclusive"})
"""Answers to `submitblock` that do not say whether the block is in the best chain (BIP 22)."""


_ADVICE = {
    "time-too-new": "the block's time is over two hours ahead of the node's clock, which may have"
    " been set back: set the clock of that machine, or wait",
}
"""What people can do about a reason of a node."""


ASKED_MAX = 144
"""Blocks in which a pool looks for its own after a restart. The disk may have missed those of some
seconds, or of a day if its journal is yesterday's copy."""

NEEDED = (
    "getbestblockhash",
    "getblockchaininfo",
    "getblockheader",
    "getblocktemplate",
    "submitblock",
)
"""The methods of JSON-RPC without which a pool wins no block."""

_MISSED = "after a crash, the pool cannot recover a block that its journal lacks"

USEFUL = {
    "waitforblockheight": "the pool hears of a new block up to a second later",
    "getblockhash": _MISSED,
    "getblock": f"an audit fails, and {_MISSED}",
    "getrawtransaction": _MISSED,
    "getdeploymentinfo": "doctor cannot check whether the node leaves Bitcoin's proof of work",
}
"""The other methods that the pool, `doctor` and `audit` call, and what happens without each."""

METHODS = (*NEEDED, *USEFUL)


class NodeUnusable(LocalError):
    """A Bitcoin node does not serve a pool now. The message says what to do."""


class NodeWrong(NodeUnusable):
    """A Bitcoin node will not serve this pool until a person corrects an option or a setting."""


class SubmitResult(Struct, frozen=True):
    """What became of a block, and why if it did not win."""

    result: Result
    why: str = ""


class BitcoinNode(Protocol):
    """A node that gives templates and takes blocks. Its functions raise `NodeUnusable`."""

    @property
    def chain(self) -> str:
        """The name of the chain, one of `networks.bitcoin.address.CHAINS`."""

    async def template(self) -> Template:
        """The next block."""

    async def has_grown(self, template: Template, seconds: float) -> bool:
        """Whether the last block of the chain is no longer the parent of this template.

        If it still is, the node waits for a change, at most for `seconds`. Some nodes cannot wait,
        and answer at once.
        """

    async def submit(self, block: str) -> SubmitResult:
        """Send a block in hex, and see what becomes of it."""

    async def has(self, block_hash: str) -> bool:
        """Whether a block is in the best chain."""

    async def blocks_from(self, height: int) -> tuple[MinedBlock, ...]:
        """The blocks of the best chain from this height on, at most `ASKED_MAX`."""


def parse_mined_block(block_hash: str, height: int, timestamp: int, coinbase: bytes) -> MinedBlock:
    """A block of the chain, by its first transaction. Raises `InvalidTransaction`."""
    first = read_transaction(coinbase)
    outputs = tuple((output.value, output.script) for output in first.outputs)
    paid = tuple(output for output in outputs if output[0]) or outputs[:1]
    return MinedBlock(block_hash, height, timestamp, first.inputs[0].script, paid)


def submit_result(answer: str | None, *, is_in_chain: bool) -> SubmitResult:
    """What became of a block after this answer to `submitblock`.

    The chain decides, not the answer: nodes also say null to a block that lost the race, and refuse
    a block that they already have.
    """
    if is_in_chain:
        return SubmitResult("won")
    if answer is None or answer in _NOT_REFUSED:
        return SubmitResult("lost", "another block of this height came first")
    return SubmitResult("refused", f"the node says {reason_with_advice(answer)}")


def reason_with_advice(answer: str) -> str:
    """A node's reason for refusing a block, and what people can do about it."""
    return f"{answer} ({_ADVICE[answer]})" if answer in _ADVICE else answer
