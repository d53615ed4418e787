"""A contest and its players in one process, in virtual time. Players type lines and read lines."""

from __future__ import annotations

import random
from hashlib import sha256

from nonsuch.extras.contest import controls
from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.people import Listing
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.student_matching import Person
from nonsuch.extras.contest.wire import LineWire
from nonsuch.node import LOCAL, Connected, Disconnected, Received, Started
from tests.networks.bench import Bench

UNIX = 1_800_000_000.0
GENESIS = "00000000722a3b3cabaac078bd4e15ce361312895cfef0494c9ffc75bedb82db"
"""The hash of the first block, as the README of MIT's course has it (mit-dci/mas.s62, pset02)."""

EASY = 4
"""Zero bits with which a test finds a block at once."""


def found(first: str, name: str, bits: int, start: int = 0) -> str:
    """A block with at least this many zero bits, found apart from the package's code."""
    nonce = start
    while True:
        text = f"{first} {name} {nonce}"
        if f"{int(sha256(text.encode()).hexdigest(), 16):0256b}".startswith("0" * bits):
            return text
        nonce += 1


class Room(Bench[Contest]):
    """A contest with a disk. `heard` has the lines that each connection got."""

    def __init__(
        self, *people: Person, disk=None, now=0.0, gradebook=(), former=(), reached=None, **settings
    ) -> None:
        names = {"zero_bits": EASY, "task": 2, "takes_free_names": not people, **settings}
        made = ContestSettings(**names)  # type: ignore[arg-type]
        listing = Listing(gradebook, former)
        super().__init__(Contest(made, random.Random(1), UNIX, people, listing, reached), now)
        self.wires: dict[int, LineWire] = {}
        self.heard: dict[int, list[str]] = {}
        if disk is not None:
            self.disk = disk
        self.happens(Started(self.disk.read()))

    @property
    def tip(self) -> str:
        """The hash of the last block."""
        return self.core.marks.tip.block.id.hex()

    def deliver(self, peer: int, message: object) -> None:
        data = self.wires[peer].encode(message)
        assert data, f"no line for {message}"
        self.heard[peer] += data.decode().splitlines()

    def calls(self, host: str = "10.0.0.1", wire: LineWire | None = None) -> int:
        """A student connects; the number of the connection."""
        peer = len(self.wires) + 1
        self.wires[peer] = wire or LineWire()
        self.heard[peer] = []
        self.happens(Connected(peer, f"{host}:{40_000 + peer}", self.wires[peer].name))
        return peer

    def types(self, peer: int, *lines: str) -> list[str]:
        """A student sends these lines; the lines that come back."""
        before = len(self.heard[peer])
        for message in self.wires[peer].feed("".join(f"{line}\n" for line in lines).encode()):
            self.happens(Received(peer, message))
        return self.heard[peer][before:]

    def joins(self, name: str, host: str = "10.0.0.1") -> int:
        """A student connects and says hello."""
        peer = self.calls(host)
        assert self.types(peer, f"HELLO {name}")[0].startswith("OK task")
        return peer

    def taps(self, code: str, agent: str = "browser") -> int:
        """A player that needs no programming connects. From then on it reads text, as others do."""
        peer = self.calls()
        self.types(peer, f'{{"hello": "{code}", "agent": "{agent}"}}')
        self.types(peer, "WORK")
        return peer

    def hangs_up(self, peer: int) -> None:
        """A player's program ends."""
        self.happens(Disconnected(peer, "it hung up"))

    def work(self, peer: int) -> tuple[str, int]:
        """The last work that a connection got."""
        line = next(each for each in reversed(self.heard[peer]) if each.startswith("WORK"))
        _, first, bits = line.split()
        return first, int(bits)

    def mines(self, peer: int, name: str, start: int = 0) -> str:
        """A student answers its last work; the first line that comes back."""
        text = found(*(self.work(peer)[0], name, self.work(peer)[1]), start)
        return self.types(peer, f"BLOCK {text}")[0]

    def extends(self, peer: int, name: str, first: str, count: int = 1) -> str:
        """A student adds blocks to any branch; the hash of the last one."""
        for _ in range(count):
            text = found(first, name, EASY)
            assert self.types(peer, f"BLOCK {text}")[0].startswith("OK")
            first = sha256(text.encode()).hexdigest()
        return first

    def directs(self, control: controls.Control) -> None:
        """The lecturer presses a button."""
        self.happens(Received(LOCAL, control))

    def row(self, word: str):
        """The row of a person."""
        people = self.core.statistics(self.now).people
        return next(each for each in people if each.word == word)

    def points(self) -> dict[str, float]:
        """The points of all people."""
        return {each.word: each.points for each in self.core.statistics(self.now).people}

    def restarts(self, *people: Person, **settings: object) -> Room:
        """The contest was killed, and starts again with its disk."""
        return Room(*people, disk=self.disk, now=self.now + 1, **settings)
