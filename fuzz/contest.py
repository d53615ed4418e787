"""Feed the wires of a contest lines that are almost valid.

    python -m fuzz.contest --seconds 10 --seed 1

What must hold for players' lines, for the answers that our own players read, and for NameChain: any
bytes, cut into any segments, give messages, a wait for more, or RemoteProtocolError, and never
anything else. Only `Unfinished` depends on the segments, and no hint follows the last line.
A contest answers each message of a player without an error, with a line that our own players can
read. If this does not hold, the input is printed in hex and the exit code is 1.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Iterator, Sequence
from random import Random

from fuzz.mutation import mutated_streams, run
from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.messages import Block, Hello, Unfinished
from nonsuch.extras.contest.namechain_wire import NameChainWire
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.wire import LineWire, PlayerWire
from nonsuch.node import Close, Connected, Received, Send, Started, Wire

INPUT_BYTES_MAX = 3000

PIECES = (
    *(
        b"\n",
        b"\r\n",
        b"\r",
        b"\0",
        b"\0\n",
        b"\b",
        b"\x7f",
        b"\xff\xfb\x01",
        b"\xef\xbb\xbf",
        b"{",
        b'"',
        b" ",
        b"BLOCK ",
        b"HELLO ",
    ),
    b"GET / HTTP/1.1\r\n",
    b"[" * 1500,
    b"x" * 1100,
)
"""What changes the meaning of a line: its end, keys, Telnet, marks, JSON, a web request, length."""

WIRES: Sequence[Callable[[], Wire]] = (LineWire, PlayerWire, NameChainWire)


def fuzz_one(data: bytes) -> None:
    """Assert the above for `data`: whole, byte by byte, and in halves."""
    half = len(data) // 2
    segmentations = ([data[at : at + 1] for at in range(len(data))], [data[:half], data[half:]])
    for wire in WIRES:
        whole = outcome([data], wire())
        assert all(outcome(segments, wire()) == whole for segments in segmentations)
        assert isinstance(whole, str) or wire is PlayerWire or answered(whole)


def outcome(segments: Sequence[bytes], wire: Wire) -> list[object] | str:
    """The messages, or the protocol error."""
    messages: list[object] = []
    try:
        for segment in segments:
            messages += wire.feed(segment)
        if isinstance(wire, LineWire | NameChainWire):
            messages += wire.end()
    except RemoteProtocolError as error:
        return str(error)
    waits = [each.seconds for each in messages if isinstance(each, Unfinished)]
    assert waits[-1:] in ([], [math.inf])
    return [each for each in messages if not isinstance(each, Unfinished)]


def answered(messages: Sequence[object]) -> bool:
    """A contest takes these messages, and its answers are lines."""
    core = Contest(ContestSettings(zero_bits=1, task=2), Random(1))
    core.handle(Started(), 0.0)
    core.handle(Connected(1, "192.0.2.7:4000", "contest"), 0.0)
    for now, message in enumerate(messages):
        for effect in core.handle(Received(1, message), float(now)):
            if isinstance(effect, Send):
                line = LineWire().encode(effect.message) or NameChainWire().encode(effect.message)
                assert line.endswith(b"\n"), effect
            elif isinstance(effect, Close):
                return True
        core.check_invariants()
    return True


def word(random: Random) -> str:
    return "".join(random.choices("ab1 é鉱=", k=random.choice((1, 5, 40))))


LINES: Sequence[Callable[[Random], bytes]] = (
    lambda random: f"HELLO {word(random)}\n".encode(),
    lambda random: f"BLOCK {random.randbytes(32).hex()} {word(random)} 7\r\n".encode(),
    lambda random: random.choice(
        (b"SCORE\n", b"CHAIN\n", b"WORK\n", b"help\n", b"BYE\n", b"TRQ\n")
    ),
    lambda random: PlayerWire().encode(Hello(word(random), word(random))),
    lambda random: PlayerWire().encode(Block(f"{random.randbytes(32).hex()} {word(random)} 7")),
    lambda random: (
        f'{{"work":"{random.randbytes(32).hex()}","bits":{random.randrange(99)}}}\n'.encode()
    ),
    lambda random: f'{{"ok":false,"rule":"work","why":"{random.random()}"}}\n'.encode(),
)


def inputs(seed: int) -> Iterator[bytes]:
    """Valid lines with a few mutations each, without end; the same for the same seed."""

    def message(random: Random) -> bytes:
        return random.choice(LINES)(random)

    return mutated_streams(seed, message, PIECES, INPUT_BYTES_MAX)


if __name__ == "__main__":
    sys.exit(run("the wires of a contest", fuzz_one, inputs))
