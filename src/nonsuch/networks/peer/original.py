"""The network's original rule, for programs that know no other: its proofs commit to nothing.

A proof is the smallest n from 1 for which SHA-256 of the decimal text of n² − previous² begins with
two zero digits. It does not depend on the block that contains it. From the genesis proof, 100, the
proofs are 5, 33, 155, 389, 227, 81, 196, 375, 301, 82, 363, 24, 387, 183, and then 100 again, on
every chain and without end. So anyone can write any history without work. A block's `current_hash`
does not help: it is a hash of joined texts, and needs no search. Our own peers use the rule in
`blockchain/consensus_rules.py`, whose proofs do commit to the block.

**Blocks.** When five transactions wait, a peer makes a block of them with the next proof. In
`pickle`, but not in `text`, equal payments differ by time (`dialects/transaction_identity.py`).

**The longest valid chain wins** (`standing`, `check_block`). Every five seconds, a peer asks its
neighbours for their whole chains (`dialects/peer.py`). Of two with the same length, the one whose
last block has the earlier timestamp wins, compared as text. If these are equal too, our peers take
the smaller last hash.

**Blocks of third-party peers** are accepted as those peers make them. They may mine a transaction
again that is already in the chain, so a chain may contain it twice; our peers never do that. In
`text` they put all waiting transactions into one block, five or more, and hardly check their form.

**Links.** A block names its parent by the parent's `current_hash`, as our blocks and those of
third-party `pickle` peers do, or by `whole_hash`, as those of third-party `text` peers do. Both are
valid in both dialects, because one chain may have blocks of several programs.

Source: COMP3221's second assignment, and programs that were written for it.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterable, Sequence

from nonsuch.chain.validation import InvalidBlock
from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS
from nonsuch.networks.peer.dialects.messages import Block, Entry, Transaction, parse_request
from nonsuch.networks.peer.dialects.pickle import PICKLE
from nonsuch.networks.peer.dialects.plain_blocks import block_as_dict
from nonsuch.networks.peer.dialects.text import TEXT
from nonsuch.work.presets import PEER_GENESIS_PROOF, PEER_TARGET, peer

GENESIS_HASHES = {
    PICKLE: "The Times 03/Jan/2009 Chancellor on brink of second bailout for banks.",
    TEXT: "genesis",
}
"""The parent's hash that our first block names in each dialect.

Third-party programs name another one there, even within a dialect.
"""

GENESIS_INDEX = 1

PROOFS_MAX = 2**16
"""Numbers that are tried for a proof. One in 256 is valid, so all of them fail with a chance of
e**-256."""

_ANY_TRANSACTION = re.compile(r"tx\|[A-Za-z0-9]+\|.*", re.DOTALL)
"""What a third-party `text` peer accepts as a transaction."""


class WrongLink(InvalidBlock):
    """A block that cannot follow the previous one."""

    rule = "link"


def proves(previous: int, proof: int) -> bool:
    """Whether a proof is valid after `previous`, both below 2**64; it need not be the smallest."""
    puzzle = peer(previous)
    return 1 <= proof < puzzle.nonce.count and PEER_TARGET.admits(puzzle.prove(proof).rank)


def next_proof(previous: int) -> int:
    """The smallest valid proof after `previous`. Raises `LocalError` if it finds none.

    It takes half a millisecond; a search of `presets.peer(previous)` from 1 finds the same.
    """
    puzzle = peer(previous)
    for proof in range(1, PROOFS_MAX):
        if PEER_TARGET.admits(puzzle.prove(proof).rank):
            return proof
    raise LocalError(f"no proof below {PROOFS_MAX} follows {previous}")


def json_hash(value: object) -> str:
    """64 hex digits: SHA-256 of a value as JSON with sorted keys."""
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


def current_hash(previous_hash: str, entries: Iterable[Entry | str], proof: int) -> str:
    """64 hex digits: SHA-256 of JSON of the parent's hash, the entries and the proof, joined.

    An entry of the mempool is written as Python prints it, a pair of transaction and timestamp.
    """
    return json_hash(previous_hash + "".join(str(entry) for entry in entries) + str(proof))


def whole_hash(block: Block) -> str:
    """64 hex digits: SHA-256 of the whole block as JSON with sorted keys."""
    return json_hash(block_as_dict(block))


def genesis(dialect: str, timestamp: str) -> Block:
    """The first block of a chain in a dialect: no transactions, and the proof 100.

    Raises `LocalError` for an unknown dialect.
    """
    if dialect not in GENESIS_HASHES:
        raise LocalError(f"unknown dialect {dialect!r}; use {' or '.join(GENESIS_HASHES)}")
    previous_hash = GENESIS_HASHES[dialect]
    return Block(
        GENESIS_INDEX,
        timestamp,
        (),
        PEER_GENESIS_PROOF,
        previous_hash,
        current_hash(previous_hash, (), PEER_GENESIS_PROOF),
    )


def is_genesis(block: Block) -> bool:
    """Whether a block may begin a chain. Its hashes say nothing: each program has its own."""
    return (block.index, block.transactions, block.proof) == (GENESIS_INDEX, (), PEER_GENESIS_PROOF)


def follows(parent: Block, block: Block) -> bool:
    """Whether a block may follow another: by index, by hash and by proof."""
    named = block.previous_hash
    return (
        block.index == parent.index + 1
        and (named == (parent.current_hash or None) or named == whole_hash(parent))
        and proves(parent.proof, block.proof)
    )


def check_block(parent: Block, block: Block, dialect: str) -> None:
    """Raise `WrongLink` if a block is invalid after this parent."""
    texts = block.transactions
    if not follows(parent, block):
        raise WrongLink(f"block {block.index} does not follow block {parent.index}")
    if block.times:
        entries = zip(texts, block.times, strict=True)
        if block.current_hash != current_hash(block.previous_hash, entries, block.proof):
            raise WrongLink(f"block {block.index} does not match its own hash")
    if len(texts) < BLOCK_TRANSACTIONS or (len(texts) > BLOCK_TRANSACTIONS and dialect != TEXT):
        raise WrongLink(f"a block needs {BLOCK_TRANSACTIONS} transactions, not {len(texts)}")
    if not all(is_transaction(text, dialect) for text in texts):
        raise WrongLink("a block contains a text that is not a transaction")


def is_transaction(text: str, dialect: str = PICKLE) -> bool:
    """Whether the blocks of a dialect may contain a text. `pickle` has the task's strict form."""
    if dialect == TEXT:
        return _ANY_TRANSACTION.fullmatch(text) is not None
    try:
        return isinstance(parse_request(text), Transaction)
    except RemoteProtocolError:
        return False


def standing(chain: Sequence[Block]) -> tuple[int, str, str]:
    """A sort key; the smallest wins: the longest chain, then the earliest last block."""
    return -len(chain), chain[-1].timestamp, chain[-1].current_hash
