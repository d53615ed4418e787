"""Feed the peers' own wire streams that are almost valid.

    python -m fuzz.peers --seconds 10 --seed 1

What must hold at both ends: any bytes, cut into any segments, give messages, a wait for more, or
RemoteProtocolError, and never anything else. The result does not depend on the segments. Decoded
messages can be encoded and decoded again. If this does not hold, the input is printed in hex and
the exit code is 1. (`fuzz/peer.py` tests the dialects.)
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Callable, Iterable, Iterator
from random import Random

from fuzz.mutation import mutated_streams, run
from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS, HEADER_BYTES, BlockForm, Transaction
from nonsuch.networks.peer.blockchain.consensus_rules import WrongTransaction
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.payment import COINBASE, FIELDS, payment_text
from nonsuch.networks.peer.coins.payment_output import payment_fields
from nonsuch.networks.peer.messages import (
    Account,
    AnnounceBlock,
    AskAccount,
    AskBlocks,
    AskChain,
    AskHeaders,
    AskPayment,
    AskStatus,
    AskTransaction,
    AskTransactions,
    Blocks,
    Chain,
    Headers,
    Heartbeat,
    Hello,
    Message,
    OfferProof,
    PaymentStatus,
    Refused,
    Reward,
    Status,
    Stop,
    SubmitPayment,
    SubmitTransaction,
    Template,
    Transactions,
    Verdict,
    Welcome,
)
from nonsuch.networks.peer.wire import PeerWire

INPUT_BYTES_MAX = 4096

PIECES = (b"\x91" * 3000, b"\xdd\xff\xff\xff\xff", b"\x81\xa1a")
"""Deeply nested arrays, an array longer than its data, and a map."""


def fuzz_one(data: bytes) -> None:
    """Assert the above for `data`: whole, byte by byte, and in halves."""
    half = len(data) // 2
    for dialled in (False, True):
        whole = outcome([data], dialled)
        assert outcome((data[at : at + 1] for at in range(len(data))), dialled) == whole
        assert outcome((data[:half], data[half:]), dialled) == whole


def outcome(segments: Iterable[bytes], dialled: bool) -> list[bytes] | str:
    """The messages, encoded again, or the protocol error."""
    wire = PeerWire(dialled=dialled)
    messages: list[object] = []
    try:
        for segment in segments:
            messages += wire.feed(segment)
    except RemoteProtocolError as error:
        return str(error)
    said = [PeerWire(dialled=True).encode(message) for message in messages]
    for message, again in zip(messages, said, strict=True):
        assert PeerWire(dialled=True).feed(again) == [message]
        if isinstance(message, SubmitPayment | PaymentStatus):
            read_payment(message.payment)
    return said


def read_payment(data: bytes) -> None:
    """Any bytes can be shown, and no made-up payment passes the rule."""
    payment_text(data).encode()
    payment_fields(data)
    with contextlib.suppress(WrongTransaction):
        rule.check_signature(rule.read_payment(data), bytes(32))
        raise AssertionError("a random signature is valid")


def payment(random: Random) -> bytes:
    note = "ž" * random.randint(0, 70)
    return random.randbytes(FIELDS.size) + note.encode() + random.randbytes(64)


def coin_form(random: Random) -> BlockForm:
    coinbase = random.randbytes(COINBASE.size)
    return BlockForm(random.randbytes(HEADER_BYTES), (coinbase, payment(random)))


def status(random: Random) -> PaymentStatus:
    return PaymentStatus("confirmed", payment(random), random.randbytes(32), 7, 2, "a reason")


def form(random: Random) -> BlockForm:
    """A block whose fields have the right sizes."""
    count = random.randint(0, BLOCK_TRANSACTIONS)
    return BlockForm(random.randbytes(HEADER_BYTES), transactions(random, count))


def transactions(random: Random, count: int) -> tuple[Transaction, ...]:
    return tuple(Transaction("abcd1234", "ž" * random.randint(0, 70), n) for n in range(count))


def ids(random: Random, at_most: int) -> tuple[bytes, ...]:
    return tuple(random.randbytes(32) for _ in range(random.randint(0, at_most)))


MAKERS: list[Callable[[Random], Message]] = [
    lambda random: Hello(random.choice(("peer", "client")), random.randbytes(32), b"node", "name"),
    lambda random: Welcome(random.randbytes(16), "name"),
    lambda _: Refused("a reason"),
    lambda random: Heartbeat(
        3, random.randbytes(32), random.randbytes(32), 2, random.randbytes(32)
    ),
    lambda random: AskHeaders(ids(random, 5)),
    lambda random: Headers(tuple(random.randbytes(HEADER_BYTES) for _ in range(3))),
    lambda random: AskBlocks(ids(random, 5)),
    lambda random: Blocks((form(random), form(random))),
    lambda random: AnnounceBlock(form(random)),
    lambda random: AskTransactions(random.randbytes(24)),
    lambda random: Transactions(transactions(random, 3)),
    lambda _: SubmitTransaction("abcd1234", "content", 5),
    lambda random: OfferProof(1, random.getrandbits(64)),
    lambda random: AskChain(random.getrandbits(20), 9),
    lambda _: AskStatus(),
    lambda _: Stop(),
    lambda _: Verdict(True, ""),
    lambda random: Template(1, 2, random.randbytes(80), 0x1D00FFFF, 7),
    lambda _: Reward(False, "no"),
    lambda random: Chain(0, 1, (form(random),)),
    lambda _: Status(b"{}"),
    lambda random: AnnounceBlock(coin_form(random)),
    lambda random: Transactions((payment(random),)),
    lambda random: SubmitPayment(payment(random)),
    lambda random: AskAccount(random.randbytes(32)),
    lambda random: AskPayment(random.randbytes(32)),
    lambda random: AskTransaction(random.randbytes(32)),
    lambda random: Account(random.randbytes(32), 9, 50, 45, 1, (status(random),)),
    status,
]


def inputs(seed: int) -> Iterator[bytes]:
    """Valid streams with a few mutations each, without end; the same for the same seed."""
    wire = PeerWire(dialled=True)

    def message(random: Random) -> bytes:
        return wire.encode(random.choice(MAKERS)(random))

    return mutated_streams(seed, message, PIECES, INPUT_BYTES_MAX)


if __name__ == "__main__":
    sys.exit(run("the peers' own wire", fuzz_one, inputs))
