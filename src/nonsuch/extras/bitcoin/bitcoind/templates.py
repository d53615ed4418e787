"""The next block of a regtest chain: as Bitcoin Core describes it, and solved.

BIP 22, 23 and 145 have the description. Every second hash is low enough for a block.
"""

from __future__ import annotations

import itertools
from collections.abc import Sequence

import msgspec

from nonsuch.extras.bitcoin.bitcoind.block_types import BlockEntry
from nonsuch.extras.bitcoin.bitcoind.random_payments import Payment
from nonsuch.extras.bitcoin.bitcoind.regtest import Regtest
from nonsuch.extras.bitcoin.block import MiningJob, hash_text
from nonsuch.extras.bitcoin.coinbase import EXTRANONCE_BYTES, Coinbase
from nonsuch.extras.bitcoin.difficulty import REGTEST_BITS
from nonsuch.extras.bitcoin.merkle import merkle_branches, merkle_root
from nonsuch.extras.bitcoin.template import SATOSHIS, read_template
from nonsuch.work.presets import bitcoin
from nonsuch.work.puzzle import sha256d
from nonsuch.work.target import Target

TARGET = Target.from_bits(REGTEST_BITS)

COMMITMENT = b"\x6a\x24\xaa\x21\xa9\xed"
"""BIP 141: how the output script begins that commits to the witnesses."""

VERSION = 0x20000000
HALVING_BLOCKS = 150
REWARD = 50 * SATOSHIS


def subsidy(height: int) -> int:
    """New satoshis of a block on regtest."""
    return REWARD >> height // HALVING_BLOCKS


def template_json(
    chain: Regtest, payments: Sequence[Payment], now: int, parent: BlockEntry | None = None
) -> dict[str, object]:
    """The result of `getblocktemplate`, for a block after the last one or after `parent`."""
    tip = parent or chain.tip
    height = tip.height + 1
    earliest = chain.median(tip) + 1
    witnesses = merkle_root(bytes(32), merkle_branches([tx.witness_id for tx in payments]))
    return {
        "capabilities": ["proposal"],
        "version": VERSION,
        "rules": ["csv", "!segwit", "taproot"],
        "vbavailable": {},
        "vbrequired": 0,
        "previousblockhash": tip.hash,
        "transactions": _transactions_json(payments),
        "coinbaseaux": {},
        "coinbasevalue": subsidy(height) + sum(tx.fee for tx in payments),
        "longpollid": tip.hash,
        "target": f"{TARGET.value:064x}",
        "mintime": earliest,
        "mutable": ["time", "transactions", "prevblock"],
        "noncerange": "00000000ffffffff",
        "sigoplimit": 80_000,
        "sizelimit": 4_000_000,
        "weightlimit": 4_000_000,
        "curtime": max(now, earliest),
        "bits": f"{REGTEST_BITS:08x}",
        "height": height,
        "default_witness_commitment": (COMMITMENT + sha256d(witnesses + bytes(32))).hex(),
    }


def _transactions_json(payments: Sequence[Payment]) -> list[dict[str, object]]:
    indexes = {tx.id: index for index, tx in enumerate(payments, 1) if tx.parents}
    return [
        {
            "data": tx.data.hex(),
            "txid": hash_text(tx.id),
            "hash": hash_text(tx.witness_id),
            "depends": sorted({indexes[txid] for txid in tx.parents if txid in indexes}),
            "fee": tx.fee,
            # BIP 22: without this field, the cost is unknown.
            **({} if tx.sigops is None else {"sigops": tx.sigops}),
            "weight": tx.weight,
        }
        for tx in payments
    ]


class BlockBuilder:
    """Makes blocks for a chain, each with another coinbase: two equal blocks would be one."""

    def __init__(self, chain: Regtest) -> None:
        self._chain = chain
        self._numbers = itertools.count()

    def build(
        self,
        script: bytes,
        payments: Sequence[Payment] = (),
        now: int = 0,
        parent: BlockEntry | None = None,
    ) -> bytes:
        """A block that pays to this script, after the last block or after `parent`."""
        described = template_json(self._chain, payments, now, parent)
        template = read_template(msgspec.json.encode(described))
        job = MiningJob(template, Coinbase.of(template, script))
        extranonces = next(self._numbers).to_bytes(EXTRANONCE_BYTES, "big")
        header = job.header(extranonces, template.timestamp, 0, template.version)
        return bytes.fromhex(job.block(solve_header(header), extranonces))


def solve_header(header: bytes) -> bytes:
    """The header with the first nonce that meets the target: one of the first few."""
    puzzle = bitcoin(header)
    nonce = next(n for n in itertools.count() if TARGET.admits(puzzle.prove(n).rank))
    return header[:-4] + nonce.to_bytes(4, "little")
