"""Feed a coordinator streams of answers that are almost valid.

    python -m fuzz.coordinator --seconds 10 --seed 1

What must hold: any bytes are decoded as headers, and to the same headers however the bytes are cut
into segments; an incomplete header waits for its end. Whatever the headers are, the coordinator's
core raises nothing, keeps a valid chain, and disconnects agents with invalid answers. If this does
not hold, the input is printed in hex and the exit code is 1.
"""

from __future__ import annotations

import sys
import zlib
from collections.abc import Iterable, Iterator
from random import Random

from fuzz.mutation import mutate, run
from nonsuch.networks.coordinator.coordinator import Coordinator
from nonsuch.networks.coordinator.header import HEADER_BYTES, Half, Header
from nonsuch.networks.coordinator.scenarios.cheats import solve_header
from nonsuch.networks.coordinator.scenarios.coordinator import check_chain
from nonsuch.networks.coordinator.settings import CoordinatorSettings
from nonsuch.networks.coordinator.wire import HeaderWire
from nonsuch.node import Close, Connected, Disconnected, Persist, Received, Send, Started, Tick
from nonsuch.work.target import Target

EASY = Target.from_work(2)
ORIGIN_SECONDS = 1_700_000_000.0
EDGES = (0x00, 0x01, 0x03, 0x04, 0x05, 0x7F, 0x80, 0xFF)


def fuzz_one(data: bytes) -> None:
    """Assert the above for `data`: whole, byte by byte, and cut at places that depend on it."""
    random = Random(zlib.crc32(data))
    cuts = sorted(random.randint(0, len(data)) for _ in range(4))
    bounds = list(zip([0, *cuts], [*cuts, len(data)], strict=True))
    whole = headers([data])
    assert headers(data[at : at + 1] for at in range(len(data))) == whole
    assert headers(data[start:stop] for start, stop in bounds) == whole
    assert b"".join(each.data for each in whole) == data[: len(data) // HEADER_BYTES * HEADER_BYTES]
    answer_all(data)


def headers(segments: Iterable[bytes]) -> list[Header]:
    """The headers in `segments`. Any exception is a fault."""
    wire = HeaderWire()
    found: list[Header] = []
    for segment in segments:
        for message in wire.feed(segment):
            if isinstance(message, Header):
                found.append(message)
            else:
                assert message == Half()
        assert len(wire._rest) < HEADER_BYTES
    return found


def answer_all(data: bytes) -> None:
    """Send a coordinator a good answer and then this stream, and let time pass."""
    core, header = begun()
    wire, there, kept = HeaderWire(), True, list[object]()
    for message in [solve_header(header), *wire.feed(data)]:
        effects = core.handle(Received(1, message), 1.0)
        kept += (effect.record for effect in effects if isinstance(effect, Persist))
        there = there and not any(isinstance(effect, Close) for effect in effects)
        assert there or not any(isinstance(each, Send) and each.peer == 1 for each in effects)
        core.check_invariants()
    core.handle(Tick(), 100.0)
    core.handle(Disconnected(1, "over"), 101.0)
    core.check_invariants()
    ids = check_chain([record.data for record in kept if isinstance(record, Header)], EASY)
    assert ids[-1] == core.ledger.tip.hex()
    assert core.ledger.height >= 0


def begun() -> tuple[Coordinator, Header]:
    """A coordinator with two agents, always the same, and the first header of the first agent."""
    core = Coordinator(CoordinatorSettings(target=EASY), Random(1), ORIGIN_SECONDS)
    core.handle(Started(), 0.0)
    core.handle(Connected(2, "other:1"), 0.0)
    header = next(e.message for e in core.handle(Connected(1, "a:1"), 0.0) if isinstance(e, Send))
    assert isinstance(header, Header)
    return core, header


def inputs(seed: int) -> Iterator[bytes]:
    """Answers with a few mutations each, without end; the same for the same seed."""
    random = Random(seed)
    core, first = begun()
    effects = core.handle(Received(1, solve_header(first)), 1.0)
    second = next(e.message for e in effects if isinstance(e, Send) and e.peer == 1)
    assert isinstance(second, Header)
    pieces = [first, solve_header(first), second, solve_header(second), solve_header(second, 7)]
    while True:
        chosen = random.choices(pieces, k=random.randint(1, 4))
        stream = bytearray(b"".join(each.data for each in chosen))
        for _ in range(random.randrange(5)):
            mutate(stream, random, EDGES)
        yield bytes(stream)


if __name__ == "__main__":
    sys.exit(run("the coordinator's wire and core", fuzz_one, inputs))
