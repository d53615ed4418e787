"""Blocks and transactions as Bitcoin Core describes them in JSON.

Two texts that it adds to a script are left out: `asm` and `desc`.
"""

from __future__ import annotations

from msgspec import Raw

from nonsuch.extras.bitcoin.address import format_address
from nonsuch.extras.bitcoin.bitcoind.block_types import BlockEntry
from nonsuch.extras.bitcoin.bitcoind.regtest import Regtest
from nonsuch.extras.bitcoin.bitcoind.transactions import (
    NO_OUTPUT,
    Input,
    Output,
    RawTransaction,
    read_block,
)
from nonsuch.extras.bitcoin.block import HEADER_BYTES, hash_text
from nonsuch.extras.bitcoin.coinbase import compact_size
from nonsuch.extras.bitcoin.difficulty import share_difficulty
from nonsuch.extras.bitcoin.template import format_btc
from nonsuch.work.target import Target

CHAIN = "regtest"

_WITNESS_KINDS = {
    (0, 20): "witness_v0_keyhash",
    (0, 32): "witness_v0_scripthash",
    (1, 32): "witness_v1_taproot",
}
"""Bitcoin Core's names, by the version and the size of a witness program."""


def header_json(chain: Regtest, entry: BlockEntry) -> dict[str, object]:
    """The answer to `getblockheader`."""
    height = chain.height
    fields: dict[str, object] = {
        "hash": entry.hash,
        "confirmations": height - entry.height + 1 if entry.is_active else -1,
        "height": entry.height,
        "version": entry.version,
        "versionHex": f"{entry.version % 2**32:08x}",
        "merkleroot": entry.root,
        "time": entry.timestamp,
        "mediantime": chain.median(entry),
        "nonce": entry.nonce,
        **difficulty_json(entry),
        "chainwork": chainwork_hex(entry),
        "nTx": len(read_block(chain.data(entry.hash))),
    }
    if entry.height:
        fields["previousblockhash"] = entry.parent
    if entry.is_active and entry.height < height:
        fields["nextblockhash"] = chain.at(entry.height + 1).hash
    return fields


def difficulty_json(entry: BlockEntry) -> dict[str, object]:
    """The target of a block, in three forms."""
    target = Target.from_bits(entry.bits).value
    return {
        "bits": f"{entry.bits:08x}",
        "target": f"{target:064x}",
        "difficulty": share_difficulty(target),
    }


def chainwork_hex(entry: BlockEntry) -> str:
    """The hashes that a chain took: two for each block of regtest."""
    return f"{2 * (entry.height + 1):064x}"


def block_json(chain: Regtest, entry: BlockEntry, *, is_whole: bool) -> dict[str, object]:
    """The answer to `getblock`: with all fields of the transactions, or with their ids."""
    data = chain.data(entry.hash)
    transactions = read_block(data)
    plain = HEADER_BYTES + len(compact_size(len(transactions)))
    plain += sum(tx.plain_bytes for tx in transactions)
    fields = header_json(chain, entry)
    fields |= {"strippedsize": plain, "size": len(data), "weight": 3 * plain + len(data)}
    if not is_whole:
        return fields | {"tx": [hash_text(tx.id) for tx in transactions]}
    described = [transaction_json(tx) for tx in transactions]
    # The fees are known of blocks that were once in the best chain.
    for item, fee in zip(described[1:], chain.fees(entry.hash), strict=False):
        item["fee"] = _amount_json(fee)
    for item, tx in zip(described, transactions, strict=True):
        item["hex"] = tx.data.hex()
    return fields | {"tx": described}


def transaction_json(tx: RawTransaction) -> dict[str, object]:
    """The answer to `decoderawtransaction`."""
    return {
        "txid": hash_text(tx.id),
        "hash": hash_text(tx.witness_id),
        "version": tx.version,
        "size": len(tx.data),
        "vsize": -(-tx.weight // 4),
        "weight": tx.weight,
        "locktime": tx.lock_time,
        "vin": [_input_json(txin) for txin in tx.inputs],
        "vout": [_output_json(output, index) for index, output in enumerate(tx.outputs)],
    }


def _input_json(txin: Input) -> dict[str, object]:
    fields: dict[str, object]
    if txin.spent == NO_OUTPUT:
        fields = {"coinbase": txin.script.hex()}
    else:
        parent, index = txin.spent
        fields = {"txid": hash_text(parent), "vout": index}
        fields["scriptSig"] = {"hex": txin.script.hex()}
    if txin.witness:
        fields["txinwitness"] = [item.hex() for item in txin.witness]
    return fields | {"sequence": txin.sequence}


def _output_json(output: Output, index: int) -> dict[str, object]:
    script = {"hex": output.script.hex(), "type": _script_type(output.script)}
    if address := format_address(output.script, CHAIN):
        script["address"] = address
    return {"value": _amount_json(output.value), "n": index, "scriptPubKey": script}


def _script_type(script: bytes) -> str:
    """Bitcoin Core's name for the form of a script (src/script/solver.cpp)."""
    if script.startswith(b"\x6a"):
        return "nulldata"
    if script.endswith(b"\xac") and len(script) in (35, 67) and script[0] == len(script) - 2:
        return "pubkey"
    if not format_address(script, CHAIN):
        return "nonstandard"
    if script[0] == 0x76:
        return "pubkeyhash"
    if script[0] == 0xA9:
        return "scripthash"
    return _WITNESS_KINDS.get((max(0, script[0] - 0x50), script[1]), "witness_unknown")


def _amount_json(satoshis: int) -> Raw:
    """An amount as a JSON number with eight decimal places."""
    return Raw(format_btc(satoshis).encode())
