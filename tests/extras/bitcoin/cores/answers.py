"""What a regtest node answers to `getblocktemplate`, made from a tip and some transactions."""

import json
import struct
from collections.abc import Sequence
from typing import NamedTuple

from nonsuch.extras.bitcoin.bitcoind.transactions import read_block
from nonsuch.extras.bitcoin.coinbase import compact_size
from nonsuch.extras.bitcoin.template import Template, read_template
from nonsuch.work.puzzle import sha256d

BITS = "207fffff"
GENESIS = "0f9188f13cb7b2c71f2a335e3a4fc328bf5beb436012afca590b1a11466e2206"
GENESIS_TIME = 1296688602
HALVING_BLOCKS = 150
SPACING = 600

ANYONE = b"\x00\x20" + bytes.fromhex(
    "4ae81572f06e1b88fd5ced7a1a000945432e83e1551e6f721ee9c00b8cc33260"
)
"""Pays to the witness script OP_TRUE: SHA-256 of the byte 51."""


class Transaction(NamedTuple):
    """A transaction that moves an output of `ANYONE`, with one witness: OP_TRUE."""

    plain: bytes
    data: bytes

    @classmethod
    def spending(cls, coinbase_id: bytes, value: int, script: bytes = ANYONE) -> "Transaction":
        inputs = b"\x01" + coinbase_id + bytes(4) + b"\x00" + b"\xff" * 4
        outputs = b"\x01" + struct.pack("<Q", value) + compact_size(len(script)) + script
        version, lock_time = b"\x02\x00\x00\x00", bytes(4)
        plain = version + inputs + outputs + lock_time
        return cls(plain, version + b"\x00\x01" + inputs + outputs + b"\x01\x01\x51" + lock_time)


def tree_root(leaves: Sequence[bytes]) -> bytes:
    """The Merkle root of all leaves, level by level as a node computes it."""
    level = list(leaves)
    while len(level) > 1:
        level += level[-1:] * (len(level) % 2)
        level = [sha256d(left + right) for left, right in zip(level[::2], level[1::2], strict=True)]
    return level[0]


def subsidy(height: int) -> int:
    return 50 * 10**8 >> height // HALVING_BLOCKS


def answer(
    height: int = 1, parent: str = GENESIS, spent: Sequence[Transaction] = (), /, **fields: object
) -> bytes:
    """The `result` of the answer. `fields` replace fields of it, and None leaves one out."""
    previous = range(max(0, height - 11), height)
    median = previous[len(previous) // 2]
    witnesses = tree_root([bytes(32), *(sha256d(each.data) for each in spent)])
    found = {
        "capabilities": ["proposal"],
        "version": 0x20000000,
        "rules": ["csv", "!segwit", "taproot"],
        "vbavailable": {},
        "vbrequired": 0,
        "previousblockhash": parent,
        "transactions": [
            {
                "data": each.data.hex(),
                "txid": sha256d(each.plain)[::-1].hex(),
                "hash": sha256d(each.data)[::-1].hex(),
                "depends": [],
                "fee": 0,
                "sigops": 0,
                "weight": 3 * len(each.plain) + len(each.data),
            }
            for each in spent
        ],
        "coinbaseaux": {},
        "coinbasevalue": subsidy(height),
        "longpollid": parent + "1",
        "target": "7fffff" + 58 * "0",
        "mintime": GENESIS_TIME + SPACING * median + 1,
        "mutable": ["time", "transactions", "prevblock"],
        "noncerange": "00000000ffffffff",
        "sigoplimit": 80000,
        "sizelimit": 4000000,
        "weightlimit": 4000000,
        "curtime": GENESIS_TIME + SPACING * height,
        "bits": BITS,
        "height": height,
        "default_witness_commitment": "6a24aa21a9ed" + sha256d(witnesses + bytes(32)).hex(),
    }
    kept = {key: value for key, value in (found | fields).items() if value is not None}
    return json.dumps(kept).encode()


def leaving(weight: int) -> dict[str, object]:
    """Fields of an answer whose one transaction leaves this many units of weight in the block."""
    data = Transaction.spending(bytes(32), 7).plain.hex()
    return {"transactions": [{"data": data, "txid": "ab" * 32, "weight": 4_000_000 - weight}]}


def weight_used(block: str) -> int:
    """BIP 141: the weight of a block with one further transaction, without that transaction."""
    return 4 * (80 + 1) + read_block(bytes.fromhex(block))[0].weight


def template(
    height: int = 1, parent: str = GENESIS, spent: Sequence[Transaction] = (), /, **fields: object
) -> Template:
    return read_template(answer(height, parent, spent, **fields))
