"""Why a block is refused, in the words of Bitcoin Core.

The consensus code inside this process only gives the class of a mistake, so this module looks for
the mistakes that programs for mining make. It never decides whether a block is valid.
"""

from __future__ import annotations

from collections.abc import Mapping

from nonsuch.extras.bitcoin.bitcoind.block_types import BlockEntry, ParsedBlock
from nonsuch.extras.bitcoin.bitcoind.regtest import Regtest
from nonsuch.extras.bitcoin.bitcoind.templates import COMMITMENT, TARGET, subsidy
from nonsuch.extras.bitcoin.bitcoind.transactions import NO_OUTPUT, read_block
from nonsuch.extras.bitcoin.block import hash_text
from nonsuch.extras.bitcoin.coinbase import SCRIPT_BYTES_MAX, height_push
from nonsuch.extras.bitcoin.difficulty import REGTEST_BITS
from nonsuch.work.puzzle import sha256d

_UNKNOWN = "rejected"
"""BIP 22: the answer without a better one."""

_CLASSES = {
    "CACHED_INVALID": "duplicate-invalid",
    "MISSING_PREV": "prev-blk-not-found",
    "INVALID_PREV": "bad-prevblk",
    "TIME_FUTURE": "time-too-new",
}

VERSION_MIN = 4
"""BIP 65: older versions are refused."""


def reject_reason(
    verdict: str, block: ParsedBlock, chain: Regtest, known_fees: Mapping[bytes, int]
) -> str:
    """The answer of `submitblock` to a block with this verdict.

    `known_fees` has the fees of transactions by their ids.
    """
    parent = chain.find(hash_text(block.header[4:36]))
    match verdict:
        case "INVALID_HEADER" if parent is not None:
            return _why_header_fails(block, parent, chain.median(parent))
        case "MUTATED":
            return _why_witness_fails(block, chain)
        case "CONSENSUS" if parent is not None:
            return _why_coinbase_fails(block, parent.height + 1, known_fees)
        case _:
            return _CLASSES.get(verdict, _UNKNOWN)


def _why_header_fails(block: ParsedBlock, parent: BlockEntry, median: int) -> str:
    own = BlockEntry.of(block.header, parent.height + 1, is_active=False)
    rank = int.from_bytes(sha256d(block.header), "little")
    if own.bits != REGTEST_BITS or not TARGET.admits(rank):
        return "high-hash"
    if own.timestamp <= median:
        return "time-too-old"
    if own.version < VERSION_MIN:
        return f"bad-version(0x{own.version % 2**32:08x})"
    return _UNKNOWN


def _why_witness_fails(block: ParsedBlock, chain: Regtest) -> str:
    if not chain.is_root_right(block.data):
        return "bad-txnmrklroot"
    return "bad-witness-merkle-match" if COMMITMENT in block.coinbase else "unexpected-witness"


def _why_coinbase_fails(block: ParsedBlock, height: int, known_fees: Mapping[bytes, int]) -> str:
    if not block.coinbase:
        return "bad-blk-length"
    coinbase, *others = read_block(block.data)
    if [txin.spent for txin in coinbase.inputs] != [NO_OUTPUT]:
        return "bad-cb-missing"
    script = coinbase.inputs[0].script
    if not 2 <= len(script) <= SCRIPT_BYTES_MAX:
        return "bad-cb-length"
    if not script.startswith(height_push(height)):
        return "bad-cb-height"
    if any(tx.id not in known_fees for tx in others):
        return _UNKNOWN
    allowed = subsidy(height) + sum(known_fees[tx.id] for tx in others)
    paid = sum(output.value for output in coinbase.outputs)
    return "bad-cb-amount" if paid > allowed else _UNKNOWN
