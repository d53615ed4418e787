"""Blocks and transactions as Bitcoin Core describes them in JSON.

Two texts that it adds to a script are left out: `asm` and `desc`.
"""

from __future__ import annotations

from msgspec import Raw

from nonsuch.networks.bitcoin.address import shown_address
from nonsuch.networks.bitcoin.bitcoind.blocks import Entry
from nonsuch.networks.bitcoin.bitcoind.regtest import Regtest
from nonsuch.networks.bitcoin.bitcoind.transactions import (
    NO_OUTPUT,
    Input,
    Output,
    Transaction,
    read_block,
)
from nonsuch.networks.bitcoin.block import HEADER_BYTES, hash_text
from nonsuch.networks.bitcoin.coinbase import compact_size
from nonsuch.networks.bitcoin.difficulty import share_difficulty
from nonsuch.networks.bitcoin.template import bitcoins
from nonsuch.work.target import Target

CHAIN = "regtest"

_WITNESS_KINDS = {
    (0, 20): "witness_v0_keyhash",
    (0, 32): "witness_v0_scripthash",
    (1, 32): "witness_v1_taproot",
}
"""Bitcoin Core's names, by the version and the size of a witness program."""


def described_header(chain: Regtest, entry: Entry) -> dict[str, object]:
    """The answer to `getblockheader`."""
    height = chain.height
    found: dict[str, object] = {
        "hash": entry.hash,
        "confirmations": height - entry.height + 1 if entry.is_active else -1,
        "height": entry.height,
        "version": entry.version,
        "versionHex": f"{entry.version % 2**32:08x}",
        "merkleroot": entry.root,
        "time": entry.timestamp,
        "mediantime": chain.median(entry),
        "nonce": entry.nonce,
        **described_difficulty(entry),
        "chainwork": described_work(entry),
        "nTx": len(read_block(chain.data(entry.hash))),
    }
    if entry.height:
        found["previousblockhash"] = entry.parent
    if entry.is_active and entry.height < height:
        found["nextblockhash"] = chain.at(entry.height + 1).hash
    return found


def described_difficulty(entry: Entry) -> dict[str, object]:
    """The target of a block, in three forms."""
    target = Target.from_bits(entry.bits).value
    return {
        "bits": f"{entry.bits:08x}",
        "target": f"{target:064x}",
        "difficulty": share_difficulty(target),
    }


def described_work(entry: Entry) -> str:
    """The hashes that a chain took: two for each block of regtest."""
    return f"{2 * (entry.height + 1):064x}"


def described_block(chain: Regtest, entry: Entry, *, is_whole: bool) -> dict[str, object]:
    """The answer to `getblock`: with all fields of the transactions, or with their ids."""
    data = chain.data(entry.hash)
    transactions = read_block(data)
    plain = HEADER_BYTES + len(compact_size(len(transactions)))
    plain += sum(each.plain_bytes for each in transactions)
    found = described_header(chain, entry)
    found |= {"strippedsize": plain, "size": len(data), "weight": 3 * plain + len(data)}
    if not is_whole:
        return found | {"tx": [hash_text(each.id) for each in transactions]}
    described = [described_transaction(each) for each in transactions]
    # The fees are known of blocks that were once in the best chain.
    for each, fee in zip(described[1:], chain.fees(entry.hash), strict=False):
        each["fee"] = _amount(fee)
    for each, moved in zip(described, transactions, strict=True):
        each["hex"] = moved.data.hex()
    return found | {"tx": described}


def described_transaction(moved: Transaction) -> dict[str, object]:
    """The answer to `decoderawtransaction`."""
    return {
        "txid": hash_text(moved.id),
        "hash": hash_text(moved.witness_id),
        "version": moved.version,
        "size": len(moved.data),
        "vsize": -(-moved.weight // 4),
        "weight": moved.weight,
        "locktime": moved.lock_time,
        "vin": [_input(each) for each in moved.inputs],
        "vout": [_output(each, place) for place, each in enumerate(moved.outputs)],
    }


def _input(given: Input) -> dict[str, object]:
    found: dict[str, object]
    if given.spent == NO_OUTPUT:
        found = {"coinbase": given.script.hex()}
    else:
        parent, index = given.spent
        found = {"txid": hash_text(parent), "vout": index}
        found["scriptSig"] = {"hex": given.script.hex()}
    if given.witness:
        found["txinwitness"] = [each.hex() for each in given.witness]
    return found | {"sequence": given.sequence}


def _output(output: Output, place: int) -> dict[str, object]:
    script = {"hex": output.script.hex(), "type": _kind(output.script)}
    if address := shown_address(output.script, CHAIN):
        script["address"] = address
    return {"value": _amount(output.value), "n": place, "scriptPubKey": script}


def _kind(script: bytes) -> str:
    """Bitcoin Core's name for the form of a script (src/script/solver.cpp)."""
    if script.startswith(b"\x6a"):
        return "nulldata"
    if script.endswith(b"\xac") and len(script) in (35, 67) and script[0] == len(script) - 2:
        return "pubkey"
    if not shown_address(script, CHAIN):
        return "nonstandard"
    if script[0] == 0x76:
        return "pubkeyhash"
    if script[0] == 0xA9:
        return "scripthash"
    return _WITNESS_KINDS.get((max(0, script[0] - 0x50), script[1]), "witness_unknown")


def _amount(satoshis: int) -> Raw:
    """An amount as a JSON number with eight decimal places."""
    return Raw(bitcoins(satoshis).encode())
