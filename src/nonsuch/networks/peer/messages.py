"""The messages between peers and their clients: one small frozen record each.

    dialler → listener   Hello
    listener → dialler   Welcome · Refused
    peer ↔ peer          Heartbeat · AskHeaders · Headers · AskBlocks · Blocks · AnnounceBlock
                         CompactBlock · AskTransactions · Transactions · Addresses
    client → peer        SubmitTransaction · AskTemplate · OfferProof · AskChain · AskStatus · Stop
                         SubmitPayment · AskAccount · AskPayment · AskTransaction · Generate
    peer → client        Verdict · Template · Reward · Chain · Status · Stopped
                         Account · PaymentStatus · Generated

A connection begins with `Hello`; nothing is answered before it. Peers are equal: each sends its
state in heartbeats, and a peer that lacks something asks for it. A client's requests are answered
in their order, each once.

Ids, headers and work are bytes, big-endian; a block is its header's bytes and its transactions.
This file limits the size of each field. A message that was decoded is well formed, but may be a
lie.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from nonsuch.networks.peer.block import (
    FORM_TRANSACTIONS_MAX,
    HEADER_BYTES,
    ID_BYTES,
    AnyTransaction,
    Block,
    BlockForm,
    HeaderBytes,
    PaymentBytes,
)

PROTOCOL = "nonsuch-peer"
VERSION = 1

RULE, COIN_RULE = "committed", "coin"
"""The rules that peers with this wire follow."""

HEADERS_MAX = 2000
"""Headers in one message, as in Bitcoin. They take 180 KB."""

BLOCKS_MAX = 64
"""Blocks in one message. Under the committed rule they take at most 110 KB."""

BLOCKS_BYTES_MAX = 260_000
"""Their bytes, which must fit a frame. One block of the coin rule may have nearly as many."""

LATEST_PAYMENTS_MAX = 20
"""Payments that the answer about an account lists."""

LOCATOR_MAX = 33
"""Ids in one locator: those of the tree, and the last block of the previous answer."""

TRANSACTIONS_MAX = 256
"""Transactions in one message. They take 115 KB if all have the greatest length."""

KNOWN_MAX = 20_000
"""Transactions that one request can name; a mempool holds 5000 by default."""

HELD_NUMBERS_MAX = 1024
"""Held payments whose cancellations one request can ask for. Their short numbers take 8 KB."""

ADDRESSES_MAX = 32
"""Addresses in one message: enough for a class, and a quarter of those that a peer keeps."""

SHORT_KEY_BYTES = 8
"""Bytes of a key that identify a transaction in the mempool."""

CHAIN_BLOCKS_MAX = BLOCKS_MAX

NODE_BYTES = 16
"""Bytes of a random id by which a peer notices a connection to itself."""

REASON_MAX = 512

TEXT_MAX = 128
"""Characters of a name or a text in a message."""

_WORK_BYTES = 32
STATUS_BYTES_MAX = 4096

Id = Annotated[bytes, Meta(min_length=ID_BYTES, max_length=ID_BYTES)]
Name = Annotated[str, Meta(max_length=TEXT_MAX)]
Reason = Annotated[str, Meta(max_length=REASON_MAX)]
Text = Annotated[str, Meta(max_length=TEXT_MAX)]
Number = Annotated[int, Meta(ge=0)]
TransactionState = Literal["unknown", "waiting", "confirmed", "dropped", "replaced"]


class _Message(msgspec.Struct, frozen=True, array_like=True):
    """An array: a tag, then the fields. Later versions append fields."""


# How a connection begins.


class Hello(_Message, frozen=True, tag="hello"):
    """The first message, from the end that has connected.

    A peer names its `network`, by the id of its genesis block, and a random `node` id that it chose
    when it started. A client has neither.
    """

    role: Literal["peer", "client"]
    network: Annotated[bytes, Meta(max_length=ID_BYTES)] = b""
    node: Annotated[bytes, Meta(max_length=NODE_BYTES)] = b""
    name: Name = ""
    rule: Name = RULE
    protocol: Name = PROTOCOL
    version: int = VERSION


class Welcome(_Message, frozen=True, tag="welcome"):
    """The listener accepts the connection."""

    node: Annotated[bytes, Meta(max_length=NODE_BYTES)]
    name: Name = ""


class Parameters(msgspec.Struct, frozen=True, array_like=True):
    """The parameters of a chain. The last three count only with `coins`.

    `retarget` is any plain word, because a later version may have further rules.
    """

    network: Name
    target: Id
    coins: bool
    block_seconds: Annotated[int, Meta(ge=1)]
    retarget: Annotated[str, Meta(pattern=r"\A[a-z][a-z0-9]{0,15}\Z")]
    reward: Annotated[int, Meta(ge=1)]


class Refused(_Message, frozen=True, tag="refused"):
    """The connection ends, for this reason. A refused peer also gets the chain's `parameters`.

    A client that sends requests too fast also gets this instead of a `Template`, `Chain` or
    `Status`. Its connection then stays open.
    """

    reason: Reason
    parameters: Parameters | None = None


# Peer ↔ peer.


class Heartbeat(_Message, frozen=True, tag="beat"):
    """My best chain, a digest of the keys in my mempool, and my clock.

    The clock is in Unix seconds; 0 means that it is not known. I listen at `address`; the
    host 0.0.0.0 or :: means the one that you see. A peer that `discovers` wants `Addresses`,
    and one that `takes_compact` can read `CompactBlock`.
    """

    height: Number
    work: Annotated[bytes, Meta(max_length=_WORK_BYTES)]
    tip: Id
    waiting: Number
    digest: Id
    clock: Number = 0
    address: Text = ""
    discovers: bool = False
    takes_compact: bool = False


class Addresses(_Message, frozen=True, tag="addresses"):
    """Other peers listen at these addresses, each `IP:PORT`."""

    addresses: Annotated[tuple[Text, ...], Meta(max_length=ADDRESSES_MAX)]


class AskHeaders(_Message, frozen=True, tag="headers?"):
    """Send me the headers after the first of these blocks that you have."""

    locator: Annotated[tuple[Id, ...], Meta(max_length=LOCATOR_MAX)]


class Headers(_Message, frozen=True, tag="headers"):
    """Headers of my best chain, in order. If there are fewer than the limit, there are no more."""

    headers: Annotated[tuple[HeaderBytes, ...], Meta(max_length=HEADERS_MAX)]


class AskBlocks(_Message, frozen=True, tag="blocks?"):
    """Send me these blocks."""

    ids: Annotated[tuple[Id, ...], Meta(max_length=BLOCKS_MAX)]


class Blocks(_Message, frozen=True, tag="blocks"):
    """Those of the requested blocks that I have, in the order of the request, as many as fit."""

    blocks: Annotated[tuple[BlockForm, ...], Meta(max_length=BLOCKS_MAX)]


class AnnounceBlock(_Message, frozen=True, tag="block"):
    """A new block of my best chain."""

    block: BlockForm


class CompactBlock(_Message, frozen=True, tag="compact"):
    """A new long block: its header, its coinbase, and the short keys of its payments, joined.

    The receiver takes the payments from its mempool, as in BIP 152.
    """

    header: HeaderBytes
    coinbase: PaymentBytes
    keys: Annotated[bytes, Meta(max_length=(FORM_TRANSACTIONS_MAX - 1) * SHORT_KEY_BYTES)]

    @classmethod
    def of(cls, block: Block) -> CompactBlock:
        """The announcement of a block of the coin rule."""
        coinbase = block.transactions[0]
        assert isinstance(coinbase, bytes)
        return cls(block.header_data, coinbase, join_short_keys(block.keys[1:]))


class AskTransactions(_Message, frozen=True, tag="transactions?"):
    """Send me your mempool, except the transactions whose short keys are joined here.

    First send the cancellations of the payments that I hold: `held` joins their short numbers.
    """

    known: Annotated[bytes, Meta(max_length=KNOWN_MAX * SHORT_KEY_BYTES)]
    held: Annotated[bytes, Meta(max_length=HELD_NUMBERS_MAX * SHORT_KEY_BYTES)] = b""


class Transactions(_Message, frozen=True, tag="transactions"):
    """Transactions from my mempool."""

    transactions: Annotated[tuple[AnyTransaction, ...], Meta(max_length=TRANSACTIONS_MAX)]


# Client → peer.


class SubmitTransaction(_Message, frozen=True, tag="tx"):
    """Put this transaction into a block.

    `timestamp` is in Unix microseconds. A client that may have to repeat the request sets it: a
    repeated transaction is accepted again, but enters the chain once. With 0, the peer sets it.
    """

    sender: Text
    content: Text
    timestamp: Number = 0


class AskTemplate(_Message, frozen=True, tag="gp"):
    """Send me the block to search for, and the last proof."""


class OfferProof(_Message, frozen=True, tag="up"):
    """This nonce solves the template with this number."""

    template: Number
    nonce: Number


class Generate(_Message, frozen=True, tag="generate"):
    """Mine up to `count` blocks now. A request that repeats a `token` only gets the same answer."""

    count: Number
    token: Id


class AskChain(_Message, frozen=True, tag="pb"):
    """Send me blocks of the best chain from height `start` on; the genesis has height 0."""

    start: Number
    count: Number


class AskStatus(_Message, frozen=True, tag="hb"):
    """Send me your statistics."""


class Stop(_Message, frozen=True, tag="cc"):
    """Stop. Only a client on the peer's own machine may ask for this."""


class SubmitPayment(_Message, frozen=True, tag="pay"):
    """Put this signed payment into a block. A repeated one is accepted again, but is paid once."""

    payment: PaymentBytes


class AskAccount(_Message, frozen=True, tag="account?"):
    """Send me the coins and the latest payments of this public key."""

    key: Id


class AskPayment(_Message, frozen=True, tag="payment?"):
    """Send me the state of the payment with this id. With its bytes, any rival can be found."""

    id: Id
    payment: PaymentBytes = b""


class AskTransaction(_Message, frozen=True, tag="tx?"):
    """The same under both rules: the id may also be the key of a plain transaction."""

    id: Id


# Peer → client.


class Verdict(_Message, frozen=True, tag="verdict"):
    """Whether a transaction is accepted: then it is on disk, and will be in the chain once."""

    accepted: bool
    reason: Reason = ""


class Template(_Message, frozen=True, tag="template"):
    """A block without its nonce, whose eight bytes follow `prefix`, big-endian.

    Its hash must meet the target that `bits` encode. A client offers a proof with this `number`; 0
    means that there is nothing to search for: for this `reason`, or else because too few
    transactions wait. `proof` is the nonce of the last block.
    """

    number: Number
    height: Number
    prefix: Annotated[bytes, Meta(max_length=HEADER_BYTES)]
    bits: Number
    proof: Number
    reason: Reason = ""


class Reward(_Message, frozen=True, tag="reward"):
    """Whether an offered proof made a new block."""

    accepted: bool
    reason: Reason = ""


class Generated(_Message, frozen=True, tag="generated"):
    """The ids of the new blocks. With a `reason`, the peer cannot mine another one."""

    ids: Annotated[tuple[Id, ...], Meta(max_length=BLOCKS_MAX)]
    reason: Reason = ""


class Chain(_Message, frozen=True, tag="chain"):
    """Blocks of the best chain from height `start` on; the tip is at `height`."""

    start: Number
    height: Number
    blocks: Annotated[tuple[BlockForm, ...], Meta(max_length=CHAIN_BLOCKS_MAX)]


class Status(_Message, frozen=True, tag="status"):
    """`PeerStatistics` as JSON."""

    statistics: Annotated[bytes, Meta(max_length=STATUS_BYTES_MAX)]


class Stopped(_Message, frozen=True, tag="stopped"):
    """The peer stops, unless `reason` says why it refuses to."""

    reason: Reason = ""


class PaymentStatus(_Message, frozen=True, tag="payment"):
    """A confirmed payment is in this `block`. A dropped or replaced one has a `reason`.

    It is "replaced" if the best chain has a rival: another payment with its sequence number. If it
    `is_held`, the peer tries it again by itself. `health` and `is_behind` are as in `Account`.
    """

    state: TransactionState
    payment: PaymentBytes = b""
    block: Annotated[bytes, Meta(max_length=ID_BYTES)] = b""
    height: Number = 0
    confirmations: Number = 0
    reason: Reason = ""
    rival_confirmations: Number = 0
    is_held: bool = False
    health: Reason = ""
    is_behind: bool = False

    @property
    def is_alive(self) -> bool:
        """Whether the payment is in the best chain or in the mempool."""
        return self.state in ("waiting", "confirmed")

    def is_decided(self, confirmations: int) -> bool:
        """Whether the payment or its rival has these confirmations."""
        if self.state == "replaced":
            return self.rival_confirmations >= confirmations
        return self.is_alive and self.confirmations >= confirmations


class Account(_Message, frozen=True, tag="account"):
    """A key's `balance` at this `height`, in the `network` with this genesis id.

    After its waiting payments, it has `spendable` coins and this next `sequence` number. If a
    held payment has that number, `obstacle` says so. `health` says why the answer may mislead, and
    while the peer `is_behind`, a wallet should wait.
    """

    network: Id
    height: Number
    balance: Number
    spendable: Number
    sequence: Number
    payments: Annotated[tuple[PaymentStatus, ...], Meta(max_length=LATEST_PAYMENTS_MAX)]
    obstacle: Reason = ""
    health: Reason = ""
    is_behind: bool = False


def join_short_keys(keys: Iterable[bytes]) -> bytes:
    """The beginnings of these keys, as messages have them."""
    return b"".join(key[:SHORT_KEY_BYTES] for key in keys)


def split_short_keys(joined: bytes) -> list[bytes]:
    """The short keys in a message."""
    return [joined[at : at + SHORT_KEY_BYTES] for at in range(0, len(joined), SHORT_KEY_BYTES)]


def fitting_blocks(blocks: Iterable[Block]) -> Iterator[Block]:
    """The first of these blocks, as many as fit into one message."""
    size = 0
    for block in blocks:
        size += block.size
        if size > BLOCKS_BYTES_MAX:
            return
        yield block


Lookup = AskAccount | AskPayment | AskTransaction
LookupAnswer = Account | PaymentStatus
"""The questions that a peer's rule answers, and its answers."""

WalletRequest = SubmitPayment | AskAccount | AskPayment
"""What only a peer with coins answers."""

_OfTask = SubmitTransaction | AskTemplate | OfferProof | AskChain | AskStatus | Stop
Request = _OfTask | AskTransaction | Generate | WalletRequest
"""What clients may ask."""

Answer = Verdict | Template | Reward | Chain | Status | Stopped | LookupAnswer | Generated
"""What a peer answers."""

_OfBlocks = AskHeaders | Headers | AskBlocks | Blocks | AnnounceBlock | CompactBlock
_OfTransactions = AskTransactions | Transactions
_OfPeers = Heartbeat | Addresses
Message = Hello | Welcome | Refused | _OfPeers | _OfBlocks | _OfTransactions | Request | Answer
