"""The next block, as a node describes it in its answer to `getblocktemplate` (BIP 22 and 23).

The node chooses the transactions and says what the block is worth. `read_template` checks the
answer as soon as it arrives: a mistake in it would otherwise cost the block that a miner finds.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from nonsuch.errors import LocalError, RemoteError
from nonsuch.extras.bitcoin.merkle import merkle_branches
from nonsuch.work.target import Target

HASH_BYTES = 32

BLOCK_BYTES_MAX = 4_000_000
"""BIP 141: a block has at most 4,000,000 units of weight, and a byte has at least one."""

BYTE_WEIGHT = 4
"""BIP 141: the units of a byte outside of the witnesses."""

TRANSACTIONS_MAX = BLOCK_BYTES_MAX // 240
"""Bitcoin Core, MIN_TRANSACTION_WEIGHT: the smallest transaction has 240 units of weight."""

SATOSHIS = 10**8
"""Satoshis of a bitcoin."""

REWARD_MAX = 21_000_000 * SATOSHIS
"""Bitcoin Core, MAX_MONEY: more satoshis never exist."""

SCRIPT_BYTES_MAX = 100
"""Longer values cannot be in a block; see `coinbase.SCRIPT_BYTES_MAX`."""

TEXT_CHARACTERS_MAX = 1000
"""The names of rules and of auxiliary values are short."""

FIELDS_MAX = 100
"""Items in the short lists of an answer; Bitcoin Core sends fewer than ten."""

KNOWN_RULES = frozenset({"segwit", "signet"})
"""Rules that change how a block is built, and that this package follows (BIP 9 marks them !)."""

OTHER_WORK = "blake2b"
"""The rule of a chain that has left Bitcoin, which Bitcoin Knots follows from release 29.5 on."""

OTHER_CHAIN = (
    "this node follows a chain with another proof of work (BLAKE2b), where miners for Bitcoin find"
    " nothing: use Bitcoin Core"
)
"""Why a pool cannot use a node with this rule, and what to do."""

TRIVIAL_CHALLENGE = "51"
"""BIP 325: the script OP_TRUE, which needs no signature."""

TIMED_CHAINS = ("test", "testnet4")
"""Chains where a block that comes late has the lowest difficulty, so that they never stand still.
Elsewhere, the time of a block does not change its `bits`."""

LATE_SECONDS = 20 * 60
"""Bitcoin Core, GetNextWorkRequired: twice the usual time between two blocks."""

RETARGET_BLOCKS = 2016
"""Each 2,016th block changes the difficulty for all, and has no such rule."""

TIMESTAMP_MAX = 2**32 - 1

_WITNESS_MARKER = b"\x00\x01"
"""BIP 144: what follows the version of a transaction that has witnesses."""

_Unsigned32 = Annotated[int, Meta(ge=0, lt=2**32)]
_Hash = Annotated[str, Meta(min_length=2 * HASH_BYTES, max_length=2 * HASH_BYTES)]
_ShortHex = Annotated[str, Meta(max_length=2 * SCRIPT_BYTES_MAX)]
_Text = Annotated[str, Meta(max_length=TEXT_CHARACTERS_MAX)]


class InvalidTemplate(RemoteError):
    """A node sent a block template that cannot be mined."""


class _Transaction(msgspec.Struct, frozen=True, gc=False):
    data: Annotated[str, Meta(min_length=20, max_length=2 * BLOCK_BYTES_MAX)]
    txid: _Hash
    weight: _Unsigned32 = 0


class _TemplateJson(msgspec.Struct, frozen=True):
    version: Annotated[int, Meta(ge=-(2**31), lt=2**32)]
    previousblockhash: _Hash
    height: Annotated[int, Meta(ge=1, lt=2**31)]
    bits: Annotated[str, Meta(min_length=8, max_length=8)]
    coinbasevalue: Annotated[int, Meta(ge=0, le=REWARD_MAX)]
    curtime: _Unsigned32
    mintime: _Unsigned32
    transactions: Annotated[list[_Transaction], Meta(max_length=TRANSACTIONS_MAX)]
    coinbaseaux: Annotated[dict[_Text, _ShortHex], Meta(max_length=FIELDS_MAX)] = {}
    default_witness_commitment: _ShortHex = ""
    rules: Annotated[list[_Text], Meta(max_length=FIELDS_MAX)] | None = None
    weightlimit: _Unsigned32 = BLOCK_BYTES_MAX
    signet_challenge: str = TRIVIAL_CHALLENGE


class Template(msgspec.Struct, frozen=True, kw_only=True):
    """The next block without its coinbase. Hashes are in the order of bytes that a block has."""

    version: int
    parent: bytes
    """The hash of the previous block."""

    height: int
    bits: int
    target: Target
    """The highest hash that makes a block; `bits` is its compact form."""

    reward: int
    """Satoshis that the coinbase pays out: the subsidy and all fees."""

    timestamp: int
    timestamp_min: int
    """The earliest time that a block may have."""

    timestamp_max: int = TIMESTAMP_MAX
    """The latest time that a block with these `bits` may have."""

    auxiliary: bytes
    """Bytes that the node wants in the coinbase's script."""

    commitment: bytes
    """The output script that commits to the witnesses (BIP 141); empty without SegWit."""

    transactions: bytes
    """All transactions but the coinbase, as a block has them."""

    transaction_count: int
    weight_left: int = BLOCK_BYTES_MAX
    """The units of weight that these transactions leave for the rest of the block."""

    branches: tuple[bytes, ...]
    """With these, a coinbase leads to the Merkle root."""


def read_template(answer: bytes) -> Template:
    """The template in the `result` of a node's answer, which is JSON.

    Raises `InvalidTemplate` if no such block can be valid, and `LocalError` if this package cannot
    mine blocks of the node's network.
    """
    try:
        fields = msgspec.json.decode(answer, type=_TemplateJson)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise _bad_template(str(error)) from None
    _validate_network(fields)
    template = _build_template(fields)
    _validate_template(template, fields)
    return template


def unknown_rule_advice(rule: str) -> str:
    """What to do if blocks must follow a rule that is not one of the `KNOWN_RULES`."""
    if rule == OTHER_WORK:
        return OTHER_CHAIN
    return f"this version of Nonsuch does not know the rule {rule!r}; install a newer version"


def with_time_limits(template: Template, parent_timestamp: int) -> Template:
    """A template of one of the `TIMED_CHAINS`, with the times at which its `bits` are right.

    A miner that raises the time beyond them would find a block that all nodes refuse.
    """
    last = parent_timestamp + LATE_SECONDS
    if template.height % RETARGET_BLOCKS == 0:
        return template
    if template.timestamp <= last:
        return msgspec.structs.replace(template, timestamp_max=last)
    return msgspec.structs.replace(template, timestamp_min=max(template.timestamp_min, last + 1))


def _build_template(answer: _TemplateJson) -> Template:
    bits = int.from_bytes(_parse_hex(answer.bits, "bits"), "big")
    try:
        target = Target.from_bits(bits)
    except LocalError as error:
        raise _bad_template(str(error)) from None
    return Template(
        version=answer.version % 2**32,
        parent=_parse_hash(answer.previousblockhash, "previousblockhash"),
        height=answer.height,
        bits=bits,
        target=target,
        reward=answer.coinbasevalue,
        timestamp=answer.curtime,
        timestamp_min=answer.mintime,
        auxiliary=b"".join(_parse_hex(aux, "coinbaseaux") for aux in answer.coinbaseaux.values()),
        commitment=_witness_commitment(answer),
        transactions=b"".join(_parse_hex(tx.data, "data") for tx in answer.transactions),
        transaction_count=len(answer.transactions),
        weight_left=answer.weightlimit - sum(map(_transaction_weight, answer.transactions)),
        branches=merkle_branches([_parse_hash(tx.txid, "txid") for tx in answer.transactions]),
    )


def _transaction_weight(transaction: _Transaction) -> int:
    """BIP 145 lets a node leave the weight out. It is highest if no byte is a witness."""
    return transaction.weight or BYTE_WEIGHT * len(transaction.data) // 2


def _witness_commitment(answer: _TemplateJson) -> bytes:
    """The commitment, if blocks may have one: bcoin also sends it before SegWit is active."""
    if answer.rules is not None and not {"segwit", "!segwit"}.intersection(answer.rules):
        return b""
    return _parse_hex(answer.default_witness_commitment, "default_witness_commitment")


def _validate_network(answer: _TemplateJson) -> None:
    """Raise `LocalError` if blocks of this network need more than this package does."""
    required = {rule[1:] for rule in answer.rules or () if rule.startswith("!")}
    if unknown := sorted(required - KNOWN_RULES):
        raise LocalError(f"the node's blocks have another rule: {unknown_rule_advice(unknown[0])}")
    if answer.signet_challenge != TRIVIAL_CHALLENGE:
        raise LocalError(
            "blocks of this signet need a signature, so a pool cannot mine them; use regtest,"
            f" testnet4, or a signet with -signetchallenge={TRIVIAL_CHALLENGE}"
        )


def _validate_template(template: Template, answer: _TemplateJson) -> None:
    if template.timestamp < template.timestamp_min:
        raise _bad_template(
            f"curtime {template.timestamp} is before mintime {template.timestamp_min}"
        )
    if len(template.transactions) > BLOCK_BYTES_MAX:
        raise _bad_template(f"its transactions have {len(template.transactions)} bytes")
    marker = _WITNESS_MARKER.hex()
    if not template.commitment and any(tx.data[8:12] == marker for tx in answer.transactions):
        raise _bad_template("it has transactions with witnesses, but no default_witness_commitment")


def _parse_hash(digits: str, field: str) -> bytes:
    return _parse_hex(digits, field)[::-1]


def _parse_hex(digits: str, field: str) -> bytes:
    try:
        data = bytes.fromhex(digits)
    except ValueError:
        data = b""
    if 2 * len(data) != len(digits):  # `fromhex` also takes spaces
        raise _bad_template(f"{field} is {digits[:80]!r}, which is not hex")
    return data


def _bad_template(why: str) -> InvalidTemplate:
    return InvalidTemplate(
        f"the node sent an invalid block template: {why}; check that it is a Bitcoin node"
    )


def test_coins_note(chain: str) -> str:
    """What people must read beside an amount of this chain; empty for Bitcoin itself."""
    return "" if chain == "main" else f"the chain {chain} is for tests, and its coins have no value"


def format_reward(satoshis: int) -> str:
    """An amount without zeros at its end: `3.125 BTC`."""
    return f"{format_btc(satoshis).rstrip('0').rstrip('.')} BTC"


def format_btc(satoshis: int) -> str:
    """An amount with eight decimal places, as nodes write it."""
    return f"{satoshis // SATOSHIS}.{satoshis % SATOSHIS:08}"
