"""Feed the wires of Stratum v1 streams that are almost valid.

    python -m fuzz.stratum --seconds 10 --seed 1

What must hold at both ends: any bytes, cut into any segments, give messages, a wait for more, or
RemoteProtocolError, and never anything else. The result does not depend on the segments. The other
end can send every decoded message, and it arrives unchanged. If this does not hold, the input is
printed in hex and the exit code is 1.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from random import Random

import msgspec

from fuzz.mutation import mutate, run
from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin.messages import (
    Accepted,
    Answer,
    Authorize,
    Configure,
    Configured,
    GetVersion,
    Invalid,
    Notify,
    Ping,
    Reconnect,
    Refused,
    SetDifficulty,
    SetExtranonce,
    SetVersionMask,
    ShowMessage,
    Submit,
    Subscribe,
    Subscribed,
    SubscribeExtranonce,
    SuggestDifficulty,
)
from nonsuch.extras.bitcoin.stratum import MinerWire, PoolWire

INPUT_BYTES_MAX = 4096

EDGES = (*b'[]{}",:\\\n\r \t-.0123456789eEtfnu', 0x00, 0x7F, 0xC3, 0xFF)
"""JSON's own characters, and bytes that are not ASCII."""

PIECES = (
    b"[" * 200,
    b'{"a":' * 100,
    b"null",
    b'"\\ud800"',
    b"1e999",
    b"9" * 400,
    b'"result":',
    b'"error":',
    b'"method":"mining.suggest_target"',
    b'"0x"',
)

HOST = "pool.example"


class AnyPoolWire(PoolWire):
    """The end of a pool that sends all that miners understand. Nonsuch's own pool sends less."""

    __slots__ = ()

    def encode(self, message: object) -> bytes:
        """The line of a message."""
        match message:
            case SetExtranonce(extranonce1=first, extranonce2_size=size):
                return call("mining.set_extranonce", first.hex(), size)
            case SetVersionMask(version_mask=mask):
                return call("mining.set_version_mask", f"{mask:08x}")
            case ShowMessage(text=words):
                return call("client.show_message", words)
            case Reconnect(host=host, port=port, wait_seconds=seconds):
                return call("client.reconnect", host or None, port, seconds)
            case Ping(id=asked):
                return call("mining.ping", asked=asked)
            case GetVersion(id=asked):
                return call("client.get_version", asked=asked)
            case _:
                return super().encode(message)


def call(method: str, *params: object, asked: bytes = b"null") -> bytes:
    """The line of a call with the id `asked`, which is JSON."""
    line = {"id": msgspec.Raw(asked), "method": method, "params": params}
    return msgspec.json.encode(line) + b"\n"


def fuzz_one(data: bytes) -> None:
    """Assert the above for `data`: whole, byte by byte, and in halves."""
    half = len(data) // 2
    for is_pool in (False, True):
        whole = outcome([data], is_pool)
        assert outcome((data[at : at + 1] for at in range(len(data))), is_pool) == whole
        assert outcome((data[:half], data[half:]), is_pool) == whole


def outcome(segments: Iterable[bytes], is_pool: bool) -> list[object] | str:
    """The messages, or the protocol error."""
    wire = ends(is_pool)[0]
    messages: list[object] = []
    try:
        for segment in segments:
            messages += wire.feed(segment)
    except RemoteProtocolError as error:
        return str(error)
    for message in messages:
        if not isinstance(message, Invalid):
            receiver, sender = ends(is_pool)
            assert receiver.feed(sender.encode(message)) == [message]
    return messages


def ends(is_pool: bool) -> tuple[PoolWire | MinerWire, PoolWire | MinerWire]:
    """The end that receives, and the other one."""
    pool, miner = AnyPoolWire(), MinerWire(HOST)
    return (pool, miner) if is_pool else (miner, pool)


def number(random: Random) -> int:
    return random.getrandbits(random.choice((1, 8, 32)))


def difficulty(random: Random) -> float:
    return random.choice((1.0, 0.0001, 512.0, random.random() + 1e-9))


def request(random: Random) -> bytes:
    return random.choice((b"4", b"null", b'"a"', b"1.0", b"[1, {}]"))


def text(random: Random) -> str:
    return "".join(random.choices('a.+=d1"ž鉱', k=random.choice((1, 8, 64))))


def job(random: Random) -> Notify:
    branches = tuple(random.randbytes(32) for _ in range(random.randrange(4)))
    coinbase = random.randbytes(random.randrange(80))
    return Notify(
        text(random), random.randbytes(32), coinbase, coinbase, branches, 1 << 29, 1, 2, True
    )


MAKERS: list[Callable[[Random], object]] = [
    lambda random: Configure(request(random), ("version-rolling",), number(random)),
    lambda random: Subscribe(request(random), text(random), text(random)),
    lambda random: Authorize(request(random), text(random), text(random)),
    lambda random: SuggestDifficulty(request(random), difficulty(random)),
    lambda random: SubscribeExtranonce(request(random)),
    lambda random: Submit(
        request(random), text(random), "1", random.randbytes(4), number(random), number(random), 8
    ),
    lambda random: Answer(request(random), text(random)),
    lambda random: Configured(request(random), {"version-rolling": True}, number(random)),
    lambda random: Subscribed(request(random), text(random), random.randbytes(4), 4),
    lambda random: Accepted(request(random)),
    lambda random: Refused(request(random), number(random), text(random)),
    lambda random: SetDifficulty(difficulty(random)),
    job,
    lambda random: SetExtranonce(random.randbytes(4), 4),
    lambda random: SetVersionMask(number(random)),
    lambda random: ShowMessage(text(random)),
    lambda random: Reconnect(random.choice(("", HOST, "elsewhere")), 3333, number(random)),
    lambda random: Ping(request(random)),
    lambda random: GetVersion(request(random)),
]


def inputs(seed: int) -> Iterator[bytes]:
    """Valid lines of both ends with a few mutations, without end; the same for the same seed."""
    random = Random(seed)
    while True:
        said = [random.choice(MAKERS)(random) for _ in range(random.randint(1, 4))]
        lines = (AnyPoolWire().encode(each) or MinerWire(HOST).encode(each) for each in said)
        stream = bytearray(b"".join(lines))
        for _ in range(random.randrange(5)):
            mutate(stream, random, EDGES, PIECES)
        yield bytes(stream[:INPUT_BYTES_MAX])


if __name__ == "__main__":
    sys.exit(run("the wires of Stratum", fuzz_one, inputs))
