"""Feed the wires of a race streams that are almost valid.

    python -m fuzz.race --seconds 10 --seed 1

What must hold for the frames between a node and its keeper, at both ends: any bytes, cut into any
segments, give messages, a wait for more, or RemoteProtocolError, and never anything else. The
result does not depend on the segments. Decoded messages can be encoded and decoded again. For bare
text, a node's wire returns what it got. If this does not hold, the input is printed in hex and the
exit code is 1.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from random import Random

from fuzz.mutation import mutated_streams, run
from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.race.ledger import Entry
from nonsuch.networks.race.messages import (
    KEY_BYTES,
    Claim,
    End,
    Enter,
    Fragment,
    Hello,
    Join,
    Joined,
    Leave,
    LookedUp,
    Lookup,
    Lost,
    Message,
    Refused,
    Replaced,
    Welcome,
    Won,
)
from nonsuch.networks.race.wire import KeeperWire, TextWire

INPUT_BYTES_MAX = 4096

PIECES = (b"\x91" * 3000, b"\xdd\xff\xff\xff\xff", b"\x81\xa1a", b"\xed\xa0\x80")
"""Deeply nested arrays, an array longer than its data, a map, and invalid UTF-8."""


def fuzz_one(data: bytes) -> None:
    """Assert the above for `data`: whole, byte by byte, and in halves."""
    half = len(data) // 2
    segmentations = ([data[at : at + 1] for at in range(len(data))], [data[:half], data[half:]])
    for dialled in (False, True):
        whole = outcome([data], dialled)
        assert all(outcome(segments, dialled) == whole for segments in segmentations)
    for segments in segmentations:
        heard = [piece for segment in segments for piece in TextWire().feed(segment)]
        assert all(isinstance(piece, Fragment) for piece in heard)
        assert b"".join(piece.data for piece in heard if isinstance(piece, Fragment)) == data
    assert TextWire().end() == [End()]


def outcome(segments: Iterable[bytes], dialled: bool) -> list[bytes] | str:
    """The messages, encoded again, or the protocol error."""
    wire = KeeperWire(dialled=dialled)
    messages: list[object] = []
    try:
        for segment in segments:
            messages += wire.feed(segment)
    except RemoteProtocolError as error:
        return str(error)
    said = [wire.encode(message) for message in messages]
    for message, again in zip(messages, said, strict=True):
        # Compare the encoded messages, because NaN is not equal to itself.
        assert [wire.encode(each) for each in KeeperWire(dialled=True).feed(again)] == [again]
        assert isinstance(message, Message)
    return said


def number(random: Random) -> int:
    return random.getrandbits(random.choice((1, 8, 32, 62)))


def text(random: Random) -> str:
    return "".join(random.choices("a ž鉱\0", k=random.choice((1, 8, 128))))


def generation(random: Random) -> str:
    return random.choice(("", random.randbytes(32).hex()))


def key(random: Random) -> bytes:
    return random.randbytes(KEY_BYTES)


def entry(random: Random) -> Entry:
    time = "2025-02-13 19:16:07.045130"
    hashed = random.randbytes(32).hex()
    return Entry(text(random), text(random), number(random), hashed, random.random(), time, time)


MAKERS: list[Callable[[Random], Message]] = [
    lambda random: Hello(text(random), random.randint(1, 31), text(random)),
    lambda random: Welcome(text(random)),
    lambda random: Refused(text(random), random.random() < 0.5),
    lambda random: Join(number(random)),
    lambda random: Enter(number(random), generation(random), number(random), 1, text(random)),
    lambda random: Claim(number(random), generation(random), number(random), 1, entry(random)),
    lambda random: Lookup(number(random), generation(random), number(random), 1, key(random)),
    lambda random: LookedUp(key(random), number(random), text(random)),
    lambda _: Leave(),
    lambda random: Joined(number(random), generation(random), number(random)),
    lambda random: Won(number(random), generation(random), 1, key(random)),
    lambda random: Lost(number(random), generation(random), 1, key(random), text(random)),
    lambda random: Replaced(number(random), generation(random)),
]


def inputs(seed: int) -> Iterator[bytes]:
    """Valid streams with a few mutations each, without end; the same for the same seed."""
    wire = KeeperWire(dialled=True)

    def message(random: Random) -> bytes:
        return wire.encode(random.choice(MAKERS)(random))

    return mutated_streams(seed, message, PIECES, INPUT_BYTES_MAX)


if __name__ == "__main__":
    sys.exit(run("the wires of a race", fuzz_one, inputs))
