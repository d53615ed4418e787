"""Events of a peer and of its clients: log lines, displays and recordings are made of these."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from nonsuch import reporting
from nonsuch.chain.facts import BlockContent
from nonsuch.chain.facts import Reorganised as Reorganised
from nonsuch.chain.tree import Reorged
from nonsuch.networks.peer.block import AnyTransaction, Block

CONTENTS_MAX = 20
"""Of the blocks that join a chain at once, a peer reports the content of the last ones only."""

DESCRIBED_MAX = 25
"""Transactions of a block that its event describes: more than a dashboard shows."""


class Restored(reporting.Fact, frozen=True):
    """The peer has read its journal."""

    blocks: int
    height: int
    waiting: int
    tip: str


class NeighbourReached(reporting.Fact, frozen=True):
    """A configured neighbour is connected, after `attempts` attempts."""

    address: str
    name: str
    attempts: int


class NeighbourLost(reporting.Fact, frozen=True):
    """The connection to a neighbour is lost, or could not be made. Reported once for each loss."""

    address: str
    why: str
    name: str = ""


class NeighbourIsSelf(reporting.Fact, frozen=True):
    """The address of a configured neighbour is this peer's own, so it is not called again."""

    sentence = reporting.Sentence(" found itself at {address}, and does not connect to it again.")

    address: str
    name: str
    advice: str


class NeighbourMisnamed(reporting.Fact, frozen=True):
    """The peer at a neighbour's address has another ID, `name`, than the `configured` one."""

    sentence = reporting.Sentence(
        " found {name} at {address}, and not {configured}: {advice}.", "bad"
    )

    address: str
    name: str
    configured: str
    advice: str


class SameId(reporting.Fact, frozen=True):
    """Two peers have the same ID. `peers` says where they are."""

    sentence = reporting.Sentence(" found two peers with the ID {name}, {peers}: {advice}.", "bad")

    name: str
    peers: str
    advice: str


class ClocksDiffer(reporting.Fact, frozen=True):
    """The clock of `peer` is `seconds` ahead of others, or behind them if the number is negative.

    Peers refuse blocks that are too far ahead of their own clock.
    """

    peer: str
    seconds: int
    advice: str


class ClocksAgree(reporting.Fact, frozen=True):
    """After a `ClocksDiffer`, no clock is wrong any more."""

    sentence = reporting.Sentence(" finds no wrong clock any more.", "good")


class HealthWarning(reporting.Fact, frozen=True):
    """The peer's answers may mislead, or it cannot do its work; see `server/health.py`."""

    advice: str


class HealthRestored(reporting.Fact, frozen=True):
    """After a `HealthWarning`, all is well again."""


class PeerJoined(reporting.Fact, frozen=True):
    """Another peer has connected to this one."""

    is_frequent = True

    name: str
    address: str


class PeerDiscovered(reporting.Fact, frozen=True):
    """With `--discover`, this peer has reached an address for the first time."""

    sentence = reporting.Sentence(" discovered {name} at {address}.")

    name: str
    address: str


class PeerDropped(reporting.Fact, frozen=True):
    """This peer ended a connection, for this reason."""

    address: str
    reason: str


class TransactionAccepted(reporting.Fact, frozen=True):
    """A transaction from a client or another peer waits for a block; `waiting` is their number.

    A peer that speaks a dialect gives no `key`, and does not say what comes `from_client`.
    Under the coin rule, `payment` has its bytes in hex.
    """

    is_frequent = True

    sender: str
    content: str
    waiting: int
    peer: str
    key: str = ""
    from_client: bool = False
    payment: str = ""


class TransactionRefused(reporting.Fact, frozen=True):
    """This peer has refused a client's transaction. `content` is cut if it is too long."""

    is_frequent = True

    sender: str
    content: str
    reason: str
    peer: str


class TipMoved(reporting.Fact, frozen=True):
    """The chain ends in this block now, or at the start; `waiting` transactions are left.

    `work` is that of the whole chain; 0 in a dialect, which counts blocks. Of two tips with the
    same work, the first one stays, unless the `smaller_id_wins`.
    """

    is_frequent = True

    tip: str
    height: int
    waiting: int
    work: int = 0
    smaller_id_wins: bool = False


class PaymentDropped(reporting.Fact, frozen=True):
    """A payment no longer fits the chain or the mempool. The peer holds it until it fits again."""

    key: str
    content: str
    reason: str


class PaymentReturned(reporting.Fact, frozen=True):
    """A held payment is in the mempool again; `waiting` is the number of payments there."""

    key: str
    content: str
    waiting: int


class Balances(reporting.Fact, frozen=True):
    """Under the coin rule, the coins of watched and recent addresses at a new tip, by name."""

    is_frequent = True

    coins: dict[str, int]


class OnlyValidating(reporting.Fact, frozen=True):
    """A peer with coins has no address for rewards, so it does not mine."""

    sentence = reporting.Sentence(" only validates: {advice}.")

    advice: str


def reorganisation_of(change: Reorged[Block], *, in_download: bool = False) -> Reorganised:
    """The event for this change of the tip."""
    assert change.fork is not None, "all branches have the same genesis"
    left, joined, fork = len(change.disconnected), len(change.connected), change.fork.height
    return Reorganised(left, joined, fork, change.block.id.hex(), fork + joined, in_download)


def lines_of(transactions: Iterable[Iterable[str]]) -> str:
    """A line for each sender and content. Only a dialect's content can have a line feed."""
    return "\n".join(": ".join(parts).replace("\n", " ") for parts in transactions)


class _Block(reporting.Fact, frozen=True):
    """A new block."""

    block: str
    parent: str
    height: int


class BlockMined(_Block, frozen=True):
    """This peer found a block, by its own search or a client's."""

    nonce: int


class BlockAccepted(_Block, frozen=True):
    """A block of another peer is now the last of the chain."""

    peer: str


class ChainRefused(reporting.Fact, frozen=True):
    """A peer that speaks a dialect showed a longer chain that is invalid."""

    reason: str
    peer: str


class ChainFull(reporting.Fact, frozen=True):
    """The chain of a dialect has no room for another block, so the peer refuses transactions."""

    sentence = reporting.Sentence(" has a full chain, and refuses transactions.", "bad")

    height: int
    advice: str


class ProofRefused(reporting.Fact, frozen=True):
    """A miner program has offered an invalid proof, and a usual mistake explains it."""

    sentence = reporting.Sentence(" refused the proof {proof}. {reason}", "bad", cause="reason")

    proof: int
    reason: str
    peer: str


class Synchronised(reporting.Fact, frozen=True):
    """This peer has fetched the blocks that it lacked."""

    sentence = reporting.Sentence(" caught up with the others.")

    blocks: int
    height: int
    seconds: float
    peer: str


class StopAsked(reporting.Fact, frozen=True):
    """A client on this machine has asked this peer to stop."""

    peer: str


# Of a client.


class Answered(reporting.Fact, frozen=True):
    """A peer has answered with a message of this type."""

    answer: str


class PeerAwaited(reporting.Fact, frozen=True):
    """There is no answer yet. The client tries for `seconds`; None means without limit."""

    why: str
    seconds: float | None


class RequestFailed(reporting.Fact, frozen=True):
    """The client gave up without an answer."""

    why: str


def content_of(
    block: Block, height: int, line_of: Callable[[AnyTransaction], str], **own_fields: int
) -> BlockContent:
    """The fact that says what a valid block contains. Its rule gives the lines, and more fields."""
    header, described = block.header, block.transactions[:DESCRIBED_MAX]
    data, keys = "\n".join(map(line_of, described)), tuple(key.hex() for key in block.keys)
    payments = tuple(one.hex() for one in described if isinstance(one, bytes))
    fields: dict[str, int | str] = {"target": header.target_text, "bits": f"{header.bits:08x}"}
    fields |= {"root": header.root.hex(), "timestamp": header.timestamp, "version": header.version}
    fields |= {"transactions": len(keys), **own_fields}
    ids = block.id.hex(), height, block.parent.hex()
    return BlockContent(*ids, header.nonce, data, keys, fields, payments)
