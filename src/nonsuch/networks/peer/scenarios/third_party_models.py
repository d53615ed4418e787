"""Models of third-party programs of the peer network, with their faults.

They were written from what these programs send and do. They share no code with our own peers: they
read and write bytes with `json`, `pickle` and Python's literals. A third-party program reads one
request with each segment, never compares clocks, keeps nothing on disk, and checks no chain.

* `PublishedPeer` speaks `text`. A miner program searches for it.
* `PublishedPicklePeer` speaks `pickle`, and mines by itself.
* `PublishedMiner` is a separate program that searches for any peer, also for one of ours.
* `PublishedClient` sends transactions to one peer.
"""

from __future__ import annotations

import ast
import functools
import hashlib
import itertools
import json
import pickle
import random
import re
from collections import deque
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import ClassVar, NamedTuple, TypedDict

from nonsuch.core import BaseCore
from nonsuch.node import Connected, Dial, Disconnected, Received, Started

SENTENCE = "The Times 03/Jan/2009 Chancellor on brink of second bailout for banks."

POOL_MAX = 5
"""A pool accepts further transactions too, and drops them."""

BEAT_SECONDS = 5.0
PICKLE_BEAT_SECONDS = 0.5
POLL_SECONDS = 1.0
"""How often a miner program asks for the last proof."""

PICKLE_MINE_SECONDS = 3.0
REDIAL_SECONDS = 1.0
"""The programs connect again without a pause, which would take too many events."""

Clock = Callable[[], float]
"""Returns Unix time, right or wrong."""


class Block(TypedDict):
    """A block as these programs keep it."""

    index: int
    timestamp: str
    transaction: Sequence[str | tuple[str, str]]
    proof: int
    previousHash: str
    currentHash: str | None


@functools.cache
def next_proof(previous: int) -> int:
    """The number that every third-party miner finds after `previous`, counting up from 0."""
    return next(number for number in itertools.count() if _proves(previous, number))


def _proves(previous: int, proof: int) -> bool:
    return _sha256(str(proof**2 - previous**2)).startswith("00")


def _sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def _whole_hash(block: Block) -> str:
    return _sha256(json.dumps(block, sort_keys=True))


def _replaced_json(text: str) -> object:
    return json.loads(text.replace("'", '"').replace("None", "null"))


class Program(NamedTuple):
    """What differs between third-party `text` programs."""

    previous_hash: str
    """What its first block names as the hash of its parent."""

    reads: Callable[[str], object]
    writes: Callable[[object], str]
    forgets: bool
    """Whether transactions of a chain that it takes leave its pool. Otherwise it mines them again.
    """


PROGRAMS = (
    Program("genesis", _replaced_json, str, forgets=False),
    Program(SENTENCE, json.loads, json.dumps, forgets=True),
    Program(SENTENCE, ast.literal_eval, str, forgets=True),
)


class _Caller(BaseCore):
    """A program that keeps connections to other peers, and has one open request on each."""

    def __init__(self, addresses: Sequence[str]) -> None:
        super().__init__()
        self._addresses = addresses
        self._calls: dict[int, str] = {}
        self._open: dict[int, str] = {}
        self._queues: dict[int, deque[str]] = {}

    def on_started(self, event: Started) -> None:
        """Connect to all."""
        for address in self._addresses:
            self._dial(address)

    def _dial(self, address: str) -> None:
        self.do(Dial(address))

    def on_connected(self, event: Connected) -> None:
        """A call is answered, or another program has called."""
        if event.dialled is not None:
            self._calls[event.peer] = event.dialled
            self._queues[event.peer] = deque()

    def on_disconnected(self, event: Disconnected) -> None:
        """Connect again."""
        address = self._calls.pop(event.peer, None) if event.peer else event.address
        if address is not None:
            self._queues.pop(event.peer, None)
            self._open.pop(event.peer, None)
            self.at(self.now + REDIAL_SECONDS, partial(self._dial, address), key=address)

    def on_received(self, event: Received) -> None:
        """Take an answer or a request."""
        assert isinstance(event.message, bytes)
        if event.peer in self._calls:
            self._answered(self._open.pop(event.peer, ""), event.message)
            self._next(event.peer)
        else:
            self.send(event.peer, self._reply(event.peer, event.message))

    def _answered(self, request: str, data: bytes) -> None:
        """A request is answered."""

    def _reply(self, peer: int, data: bytes) -> bytes:
        """The answer to a request of another program."""
        raise NotImplementedError

    def _ask(self, peer: int, request: str) -> None:
        """Send a request after the answers to all earlier ones."""
        self._queues[peer].append(request)
        self._next(peer)

    def _next(self, peer: int) -> None:
        if peer not in self._open and self._queues.get(peer):
            self._open[peer] = self._queues[peer].popleft()
            self.send(peer, self._written(self._open[peer]))

    def _written(self, request: str) -> bytes:
        return request.encode()

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self._open.keys() <= self._calls.keys()


class _Peer(_Caller):
    """What the peers of both dialects do. `clock` tells them the time, which may be wrong."""

    beat_seconds: ClassVar[float]

    def __init__(self, neighbours: Sequence[str], clock: Clock, rng: random.Random) -> None:
        super().__init__(neighbours)
        self._clock = clock
        self._rng = rng
        self.chain: list[Block] = []

    @property
    def _time(self) -> datetime:
        return datetime.fromtimestamp(self._clock(), UTC).replace(tzinfo=None)

    @property
    def last_proof(self) -> int:
        """The proof of the last block."""
        return self.chain[-1]["proof"]

    @property
    def contents(self) -> list[tuple[str, ...]]:
        """The transactions of each block."""
        return [
            tuple(each if isinstance(each, str) else each[0] for each in block["transaction"])
            for block in self.chain
        ]

    def on_started(self, event: Started) -> None:
        """Connect to all, and ask them for their state again and again."""
        super().on_started(event)
        self.at(self.now, self._beat)

    def _beat(self) -> None:
        # Each round takes some time. Without that, two peers could ask in step for ever.
        self.at(self.now + self.beat_seconds * self._rng.uniform(1.0, 1.2), self._beat)
        for peer in self._calls:
            if peer not in self._open:
                self._ask(peer, "hb")


class PublishedPeer(_Peer):
    """A third-party peer that speaks `text`."""

    beat_seconds = BEAT_SECONDS

    def __init__(
        self, program: Program, neighbours: Sequence[str], clock: Clock, rng: random.Random
    ) -> None:
        super().__init__(neighbours, clock, rng)
        self._program = program
        self._pool: list[str] = []
        self._proof = 0
        self._last: dict[int, str] = {}
        self._add_block(100, program.previous_hash)

    def _add_block(self, proof: int, previous_hash: str) -> None:
        transactions, self._pool = self._pool, []
        digest = _sha256(previous_hash + "".join(transactions)) if transactions else None
        self.chain.append(
            {
                "index": len(self.chain) + 1,
                "timestamp": self._time.ctime(),
                "transaction": transactions,
                "proof": proof,
                "previousHash": previous_hash,
                "currentHash": digest,
            }
        )

    def _reply(self, peer: int, data: bytes) -> bytes:
        request = data.decode()
        before, self._last[peer] = self._last.get(peer, ""), request
        answer = self._answer(request, before)
        if len(self._pool) >= POOL_MAX and _proves(self.last_proof, self._proof):
            self._add_block(self._proof, _whole_hash(self.chain[-1]))
        return answer.encode()

    def _answer(self, request: str, before: str) -> str:
        match request[:2]:
            case "tx":
                if not re.fullmatch(r"tx\|[a-zA-Z]{4}[0-9]{4}\|[^|]{0,70}", request):
                    return "Rejected"
                self._take(request)
                return "Accepted"
            case "gp":
                if before.startswith("tx"):
                    for call in self._calls:
                        self._ask(call, before)
                return str(self.last_proof)
            case "up":
                proof = int(request.split("|")[1])
                if not _proves(self.last_proof, proof):
                    return "No reward"
                self._proof = proof
                return "Reward"
            case _:
                return self._program.writes(self.chain)

    def _take(self, transaction: str) -> None:
        if len(self._pool) < POOL_MAX:
            self._pool.append(transaction)

    def _answered(self, request: str, data: bytes) -> None:
        if request != "hb":
            return
        chain = self._program.reads(data.decode())
        assert isinstance(chain, list)
        if len(chain) > len(self.chain):
            self.chain = chain
            if self._program.forgets:
                known = {text for block in chain for text in block["transaction"]}
                self._pool = [text for text in self._pool if text not in known]


class PublishedPicklePeer(_Peer):
    """A third-party peer that speaks `pickle`.

    It copies the pool of a neighbour that has more transactions, and forgets what is older than its
    last block. Of two chains of one length it takes the one whose last block has the earlier date.
    When a caller has left, it repeats the last request for ever.
    """

    beat_seconds = PICKLE_BEAT_SECONDS

    def __init__(self, neighbours: Sequence[str], clock: Clock, rng: random.Random) -> None:
        super().__init__(neighbours, clock, rng)
        self._pool: list[tuple[str, str]] = []
        self._beats = 0
        self._last: dict[int, str] = {}
        self._repeated: list[str] = []
        self._add_block(100, SENTENCE)
        self._is_new = False

    def _add_block(self, proof: int, previous_hash: str) -> None:
        joined = previous_hash + "".join(map(str, self._pool)) + str(proof)
        self.chain.append(
            {
                "index": len(self.chain) + 1,
                "timestamp": self._date,
                "transaction": self._pool,
                "proof": proof,
                "previousHash": previous_hash,
                "currentHash": _sha256(json.dumps(joined)),
            }
        )
        self._pool, self._is_new = [], True

    @property
    def _date(self) -> str:
        return self._time.strftime("%Y-%m-%d %H:%M:%S.%f")

    def on_started(self, event: Started) -> None:
        """Begin to mine."""
        super().on_started(event)
        self.at(self.now + PICKLE_MINE_SECONDS, self._mine)

    def on_disconnected(self, event: Disconnected) -> None:
        """Connect again, or repeat the last request of a caller from now on."""
        super().on_disconnected(event)
        if event.peer in self._last:
            self._repeated.append(self._last.pop(event.peer))

    def _written(self, request: str) -> bytes:
        return pickle.dumps(request, 4)

    def _mine(self) -> None:
        self.at(self.now + PICKLE_MINE_SECONDS, self._mine)
        for request in self._repeated:
            self._answer(request)
        self._use(next_proof(self.last_proof))

    def _use(self, proof: int) -> None:
        if len(self._pool) == POOL_MAX:
            self._add_block(proof, str(self.chain[-1]["currentHash"]))

    def _reply(self, peer: int, data: bytes) -> bytes:
        self._last[peer] = pickle.loads(data)
        return pickle.dumps(self._answer(self._last[peer]), 4)

    def _answer(self, request: str) -> object:
        match request[:2]:
            case "tx":
                if not re.fullmatch(r"tx\|[a-z]{4}[0-9]{4}\|[^|]{0,70}", request):
                    return "Rejected"
                if len(self._pool) < POOL_MAX:
                    self._pool.append((request, self._date))
                return "Accepted"
            case "gp":
                return self.last_proof
            case "up":
                proof = int(request.split("|")[1])
                if not _proves(self.last_proof, proof):
                    return "No Reward"
                self._use(proof)
                return "Reward"
            case "hb":
                return self._state()
            case _:
                return str(self.chain)

    def _state(self) -> object:
        self._beats += 1
        answer = self._pool, None if self._beats % 10 else self.chain, self._is_new
        if self._is_new:
            self._pool, self._is_new = [], False
        return answer

    def _answered(self, request: str, data: bytes) -> None:
        pool, chain, is_new = pickle.loads(data)
        if chain is None:
            if is_new:
                self._pool = []
            elif len(pool) > len(self._pool):
                self._pool = list(pool)
        elif len(chain) > len(self.chain) or (
            len(chain) == len(self.chain) and chain[-1]["timestamp"] < self.chain[-1]["timestamp"]
        ):
            self.chain = list(chain)
        last = str(self.chain[-1]["timestamp"])
        self._pool = [entry for entry in self._pool if entry[1] >= last]


class _User(_Caller):
    """A program that uses one peer."""

    def __init__(self, peer: str, dialect: str) -> None:
        super().__init__((peer,))
        self._dialect = dialect

    def _written(self, request: str) -> bytes:
        return pickle.dumps(request, 4) if self._dialect == "pickle" else request.encode()

    def _read(self, data: bytes) -> str:
        return str(pickle.loads(data)) if self._dialect == "pickle" else data.decode()

    def _ask_it(self, *requests: str) -> None:
        """Send requests, if the peer is there."""
        for peer in self._calls:
            for request in requests:
                self._ask(peer, request)


class PublishedMiner(_User):
    """A separate miner program: it asks `gp`, searches, and sends each proof once.

    `blank` is written around the bar. `rewards` has the time and proof of each reward.
    """

    def __init__(
        self, peer: str, dialect: str, hash_rate: float, rng: random.Random, *, blank: str = ""
    ) -> None:
        super().__init__(peer, dialect)
        self._hash_rate = hash_rate
        self._rng = rng
        self._blank = blank
        self._previous = 0
        self.rewards: list[tuple[float, int]] = []

    def on_connected(self, event: Connected) -> None:
        """Ask for the last proof soon."""
        super().on_connected(event)
        self._previous = 0
        self.at(self.now + self._rng.uniform(0, POLL_SECONDS), self._poll)

    def _poll(self) -> None:
        self._ask_it("gp")

    def _offer(self) -> None:
        self._ask_it(f"up{self._blank}|{self._blank}{next_proof(self._previous)}")

    def _answered(self, request: str, data: bytes) -> None:
        answer = self._read(data)
        if request == "gp" and int(answer) != self._previous:
            self._previous = int(answer)
            self.at(self.now + next_proof(self._previous) / self._hash_rate, self._offer)
            return
        if answer == "Reward":
            self.rewards.append((self.now, next_proof(self._previous)))
        self.at(self.now + POLL_SECONDS, self._poll)


class PublishedClient(_User):
    """A client program: it sends transactions one by one, and `gp` after each if `says_gp`.

    `accepted` has those that the peer has accepted, as far as the client knows.
    """

    def __init__(self, peer: str, dialect: str, *, says_gp: bool = False) -> None:
        super().__init__(peer, dialect)
        self._says_gp = says_gp
        self.accepted: list[str] = []

    def on_local(self, message: object) -> None:
        """Send a transaction."""
        assert isinstance(message, str)
        self._ask_it(message, *["gp"] * self._says_gp)

    def _answered(self, request: str, data: bytes) -> None:
        if request.startswith("tx") and self._read(data) == "Accepted":
            self.accepted.append(request)
