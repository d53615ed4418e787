"""The committed rule, which our peers follow by default: what makes a block valid.

Peers pass each transaction on. When five wait, each peer searches a block for the first five, and
announces it. Its header has the parent's id, the Merkle root of the transactions, a time, the
target and a nonce. SHA-256 of the header is the block's id, and must not be above the fixed target.
So the proof *commits* to the block: any change costs the work of this block and of all later ones
again. The proofs of the original rule (`original.py`) commit to nothing.

Here a transaction, a header and a body are each checked alone. A header is checked before its body
is requested, and a body against its header before the block joins the tree. `committed_rule.py`
has the rules that need the chain, and says which chain wins.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from nonsuch.chain import validation
from nonsuch.networks.peer.block import (
    BLOCK_TRANSACTIONS,
    CONTENT_CHARACTERS_MAX,
    TIMESTAMP_MAX,
    VERSION,
    AnyTransaction,
    Block,
    Header,
    Transaction,
    target_of_bits,
)

# Given as code points, because `str.isprintable` depends on Python's version of Unicode, and all
# peers must agree.
_SENDER = re.compile("[a-zA-Z]{4}[0-9]{4}")
_UNPRINTABLE = re.compile("[|\x00-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff]")

WITHOUT_COINS = "this peer has no coins: use one that runs with --coins"


class WrongTransaction(validation.InvalidBlock):
    """A transaction that breaks a rule."""

    rule = "transaction"


class WrongCount(validation.InvalidBlock):
    """A block with the wrong number of transactions."""

    rule = "count"


def transaction_fault(sender: str, content: str) -> str:
    """The rule that a sender or a content breaks; empty if both are valid."""
    if not _SENDER.fullmatch(sender):
        return "a sender is four letters and four digits, such as abcd1234"
    return text_fault("content", content)


def text_fault(noun: str, text: str) -> str:
    """The rule that a transaction's content or a payment's note breaks; empty if it is valid."""
    if len(text) > CONTENT_CHARACTERS_MAX:
        return f"a {noun} has at most {CONTENT_CHARACTERS_MAX} characters"
    if _UNPRINTABLE.search(text):
        return f"a {noun} may not have a bar (|) or control characters"
    return ""


def check_transaction(transaction: AnyTransaction) -> Transaction:
    """Return it. Raises `WrongTransaction` if the sender, content or timestamp is invalid."""
    if isinstance(transaction, bytes):
        raise WrongTransaction(WITHOUT_COINS)
    if fault := transaction_fault(transaction.sender, transaction.content):
        raise WrongTransaction(fault)
    if not 0 <= transaction.timestamp <= TIMESTAMP_MAX:
        raise WrongTransaction("a timestamp must lie between the years 1970 and 9999")
    return transaction


def check_header(header: Header, bits: int) -> None:
    """Check a header: our version, our target, and a hash that meets it.

    Raises `WrongVersion`, `WrongTarget`, `InsufficientWork`.
    """
    check_version(header, VERSION)
    check_bits(header, bits)
    validation.check_work(header.rank, target_of_bits(bits))


def check_version(header: Header, version: int) -> None:
    """Raise `WrongVersion` unless the header has this version."""
    if header.version != version:
        raise validation.WrongVersion(f"the block has version {header.version}, not {version}")


def check_bits(header: Header, bits: int) -> None:
    """Raise `WrongTarget` unless the header has these target bits."""
    if header.bits != bits:
        raise validation.WrongTarget(f"the block has target bits {header.bits:08x}, not {bits:08x}")


def check_body(block: Block) -> None:
    """Check the transactions: five different valid ones that match the header's root.

    Raises `WrongCount`, `DoubleTransaction`, `WrongTransaction`, `WrongRoot`.
    """
    for transaction in block.transactions:
        check_transaction(transaction)
    check_keys(block.keys, block.root)


def check_keys(keys: Sequence[bytes], root: bytes) -> None:
    """Check the keys of a block's transactions: five different ones with this root.

    Raises `WrongCount`, `DoubleTransaction`, `WrongRoot`.
    """
    if len(keys) != BLOCK_TRANSACTIONS:
        raise WrongCount(f"the block has {len(keys)} transactions, not {BLOCK_TRANSACTIONS}")
    validation.check_unique(keys)
    validation.check_root(root, keys)
