"""Feed both ends of Stratum V2 streams that are almost valid. It needs the extra `stratum2`.

    python -m fuzz.stratum2 --seconds 10 --seed 1

A changed byte of an encrypted stream only fails at its tag. But any caller gets the keys of a
connection, so each input is also encrypted as it is, frame by frame.

What must hold: the wires give messages, a wait for more, or RemoteProtocolError, and never anything
else. The result does not depend on the segments. The cores of a pool and of a miner take each
message, keep their invariants, and send only what can be encoded. If this does not hold, the input
is printed in hex and the exit code is 1.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterable, Iterator
from random import Random

from fuzz.mutation import mutate, run
from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin.miner.link import Login
from nonsuch.extras.bitcoin.miner.miner import StratumMiner
from nonsuch.extras.bitcoin.node_messages import NewTemplate
from nonsuch.extras.bitcoin.pool.pool import StratumPool
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.scenarios.node import SimulatedNode
from nonsuch.extras.bitcoin.stratum2 import codec, noise
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.keys import PoolAddress
from nonsuch.extras.bitcoin.stratum2.wires import EitherPoolWire, EncryptedMinerWire
from nonsuch.node import LOCAL, Connected, Core, Event, Received, Send, Started, Tick, Wire
from nonsuch.sim.world import World

EDGES = (0, 1, 2, 8, 9, 0x20, 0x21, 0x7F, 0x80, 0xFF)
PIECES = (bytes(32), b"\xff" * 4, b"\0\0\xc0\x7f", b"\xff\xff\x7f\x7f")
"""A target of 0, the highest number, and as rates: not a number, and the highest."""

RANDOM = Random(1).randbytes
RESPONDER = noise.Responder(b"\1" * 32, RANDOM)
TEMPLATE = SimulatedNode(World(1), 0x207FFFFF, 0.1).template()
EASIEST = b"\xff" * 32


def begun(core: Core, *events: Event) -> Core:
    for event in (Started(), *events, Connected(1, "peer:1")):
        core.handle(event, 0.0)
    return core


def new_pool() -> Core:
    settings = PoolSettings(chain="regtest", difficulty=1e-9, difficulty_min=1e-9)
    return begun(StratumPool(settings, Random(1)), Received(LOCAL, NewTemplate(TEMPLATE)))


def new_miner() -> Core:
    return begun(StratumMiner(Login("me", rolls_versions=True), Random(1), PoolAddress("pool", 1)))


def connected(*, is_pool: bool) -> tuple[Wire, list[object], noise.Cipher]:
    """An end after the handshake, its first message, and the cipher of the other end."""
    if is_pool:
        wire, initiator = EitherPoolWire(RESPONDER), noise.Initiator(*noise.new_pair(RANDOM))
        first = wire.feed(initiator.hello)
        return wire, first, initiator.finish(wire.encode(v2.KeyShown()), b"")[1]
    miner = EncryptedMinerWire(b"", RANDOM)
    answer, _, cipher = RESPONDER.answer(miner.encode(v2.Hello()))
    return miner, miner.feed(answer), cipher


def encrypted(data: bytes, cipher: noise.Cipher) -> Iterator[bytes]:
    """Each header and each payload that these bytes seem to have."""
    while data:
        header, data = data[: codec.HEADER_BYTES], data[codec.HEADER_BYTES :]
        yield cipher.encrypt(header)
        if size := codec.payload_bytes(header):
            yield cipher.encrypt(data[:size])
            data = data[size:]


def heard(wire: Wire, segments: Iterable[bytes]) -> list[object]:
    """The messages before the first error."""
    messages: list[object] = []
    with contextlib.suppress(RemoteProtocolError):
        for segment in segments:
            messages += wire.feed(segment)
    return messages


def fuzz_one(data: bytes) -> None:
    """Assert the above for `data`."""
    heard(EitherPoolWire(RESPONDER), (data[:64], data[64:]))
    heard(EncryptedMinerWire(b"", RANDOM), (data,))
    for is_pool, core in ((True, new_pool()), (False, new_miner())):
        wire, first, cipher = connected(is_pool=is_pool)
        messages = heard(wire, encrypted(data, cipher))
        again, _, cipher = connected(is_pool=is_pool)
        single = (bytes([byte]) for piece in encrypted(data, cipher) for byte in piece)
        assert repr(heard(again, single)) == repr(messages)  # A rate may be not a number.
        for now, event in enumerate([*(Received(1, each) for each in first + messages), Tick()]):
            for effect in core.handle(event, now):
                if isinstance(effect, Send) and effect.peer != LOCAL:
                    wire.encode(effect.message)
            core.check_invariants()


def of_a_miner() -> list[v2.Message]:
    said: list[v2.Message] = [
        v2.SetupConnection(0, 2, 2, 4, "pool", 1, "fuzz"),
        v2.OpenExtended(1, "a.b+1e-9", 1.0, EASIEST, 6),
        v2.OpenStandard(2, "c", 0.0, EASIEST),
    ]
    pool = new_pool()
    effects = [
        each for message in (v2.Hello(), *said) for each in pool.handle(Received(1, message), 0)
    ]
    *_, tip = (each.message for each in effects if isinstance(each, Send))
    chosen = tip.job, 0, tip.timestamp, TEMPLATE.version
    return [
        *said,
        v2.ExtendedShare(tip.channel - 1, 1, *chosen, bytes(8)),
        v2.StandardShare(tip.channel, 1, *chosen),
        v2.UpdateChannel(tip.channel, 1e6, EASIEST),
        v2.CloseChannel(tip.channel - 1, "bye"),
    ]


OF_A_POOL = [
    v2.SetupAccepted(2, 0),
    v2.ExtendedOpened(1, 2, EASIEST, 8, b"abcd", 1),
    v2.ExtendedJob(2, 1, None, 1 << 29, True, (bytes(32),), b"head", b"tail"),
    v2.SetNewPrevHash(2, 1, bytes(32), 5, 0x207FFFFF),
    v2.SetTarget(2, b"\1" * 32),
    v2.SetExtranoncePrefix(2, b"efgh"),
    v2.ExtendedJob(1, 2, 6, 1 << 29, False, (), b"head", b"tail"),
    v2.SharesAccepted(2, 1, 1, 1),
    v2.ShareRefused(2, 2, "stale-share"),
    v2.Reconnect("", 2),
]


def inputs(seed: int) -> Iterator[bytes]:
    """What one end says, with a few mutations, without end; the same for the same seed."""
    random, sides = Random(seed), (of_a_miner(), OF_A_POOL)
    while True:
        frames = [codec.encode(each) for each in random.choice(sides)]
        for _ in range(random.randrange(4)):
            at = random.randrange(len(frames))
            header, payload = frames[at][0], bytearray(frames[at][1])
            mutate(payload, random, EDGES, PIECES)
            frames[at] = header[:3] + len(payload).to_bytes(3, "little"), bytes(payload)
        stream = bytearray(b"".join(part for frame in frames for part in frame))
        if random.random() < 0.25:
            mutate(stream, random, EDGES, PIECES)
        yield bytes(stream)


if __name__ == "__main__":
    sys.exit(run("both ends of Stratum V2", fuzz_one, inputs))
