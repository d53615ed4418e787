"""Models of third-party programs of the peer network, with their faults.

They were written from what these programs send and do. They share no code with our own peers: they
read and write bytes with `json`, `pickle` and Python's literals. A third-party program reads one
request with each segment, never compares clocks, keeps nothing on disk, and checks no chain.

* `ThirdPartyTextPeer` speaks `text`. A miner program searches for it.
* `ThirdPartyPicklePeer` speaks `pickle`, and mines by itself.
* `ThirdPartyMiner` is a separate program that searches for any peer, also for one of ours.
* `ThirdPartyClient` sends transactions to one peer.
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

MEMPOOL_MAX = 5
"""A mempool accepts further transactions too, and drops them."""

BEAT_SECONDS = 5.0
PICKLE_BEAT_SECONDS = 0.5
POLL_SECONDS = 1.0
"""How often a miner program asks for the last proof."""

PICKLE_MINE_SECONDS = 3.0
REDIAL_SECONDS = 1.0
"""The programs connect again without a pause, which would take too many events."""

Clock = Callable[[], float]
"""Returns Unix time, right or wrong."""


class BlockDict(TypedDict):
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
    return next(number for number in itertools.count() if _is_valid_proof(previous, number))


def _is_valid_proof(previous: int, proof: int) -> bool:
    return _sha256(str(proof**2 - previous**2)).startswith("00")


def _sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def _hash_block_json(block: BlockDict) -> str:
    return _sha256(json.dumps(block, sort_keys=True))


def _parse_repr_as_json(text: str) -> object:
    return json.loads(text.replace("'", '"').replace("None", "null"))


class Program(NamedTuple):
    """What differs between third-party `text` programs."""

    previous_hash: str
    """What its first block names as the hash of its parent."""

    reads: Callable[[str], object]
    writes: Callable[[object], str]
    forgets: bool
    """Whether transactions of a chain that it takes leave its mempool, or are mined again."""


PROGRAMS = (
    Program("genesis", _parse_repr_as_json, str, forgets=False),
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
            self._on_answer(self._open.pop(event.peer, ""), event.message)
            self._send_next_request(event.peer)
        else:
            self.send(event.peer, self._on_request(event.peer, event.message))

    def _on_answer(self, request: str, data: bytes) -> None:
        """A request is answered."""

    def _on_request(self, peer: int, data: bytes) -> bytes:
        """The answer to a request of another program."""
        raise NotImplementedError

    def _queue_request(self, peer: int, request: str) -> None:
        """Send a request after the answers to all earlier ones."""
        self._queues[peer].append(request)
        self._send_next_request(peer)

    def _send_next_request(self, peer: int) -> None:
        if peer not in self._open and self._queues.get(peer):
            self._open[peer] = self._queues[peer].popleft()
            self.send(peer, self._encode_request(self._open[peer]))

    def _encode_request(self, request: str) -> bytes:
        return request.encode()

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self._open.keys() <= self._calls.keys()


class _Peer(_Caller):
    """What the peers of both dialects do. `clock` gives them the time, which may be wrong."""

    beat_seconds: ClassVar[float]

    def __init__(self, neighbours: Sequence[str], clock: Clock, rng: random.Random) -> None:
        super().__init__(neighbours)
        self._clock = clock
        self._rng = rng
        self.chain: list[BlockDict] = []

    @property
    def _local_time(self) -> datetime:
        return datetime.fromtimestamp(self._clock(), UTC).replace(tzinfo=None)

    @property
    def last_proof(self) -> int:
        return self.chain[-1]["proof"]

    @property
    def contents(self) -> list[tuple[str, ...]]:
        """The transactions of each block."""
        return [
            tuple(entry if isinstance(entry, str) else entry[0] for entry in block["transaction"])
            for block in self.chain
        ]

    def on_started(self, event: Started) -> None:
        """Connect to all, and ask them for their state again and again."""
        super().on_started(event)
        self.at(self.now, self._send_heartbeats)

    def _send_heartbeats(self) -> None:
        # Each round takes some time. Without that, two peers could ask in step for ever.
        self.at(self.now + self.beat_seconds * self._rng.uniform(1.0, 1.2), self._send_heartbeats)
        for peer in self._calls:
            if peer not in self._open:
                self._queue_request(peer, "hb")


class ThirdPartyTextPeer(_Peer):
    """A third-party peer that speaks `text`."""

    beat_seconds = BEAT_SECONDS

    def __init__(
        self, program: Program, neighbours: Sequence[str], clock: Clock, rng: random.Random
    ) -> None:
        super().__init__(neighbours, clock, rng)
        self._program = program
        self._mempool: list[str] = []
        self._proof = 0
        self._last: dict[int, str] = {}
        self._add_block(100, program.previous_hash)

    def _add_block(self, proof: int, previous_hash: str) -> None:
        transactions, self._mempool = self._mempool, []
        digest = _sha256(previous_hash + "".join(transactions)) if transactions else None
        self.chain.append(
            {
                "index": len(self.chain) + 1,
                "timestamp": self._local_time.ctime(),
                "transaction": transactions,
                "proof": proof,
                "previousHash": previous_hash,
                "currentHash": digest,
            }
        )

    def _on_request(self, peer: int, data: bytes) -> bytes:
        request = data.decode()
        before, self._last[peer] = self._last.get(peer, ""), request
        answer = self._answer_request(request, before)
        if len(self._mempool) >= MEMPOOL_MAX and _is_valid_proof(self.last_proof, self._proof):
            self._add_block(self._proof, _hash_block_json(self.chain[-1]))
        return answer.encode()

    def _answer_request(self, request: str, before: str) -> str:
        match request[:2]:
            case "tx":
                if not re.fullmatch(r"tx\|[a-zA-Z]{4}[0-9]{4}\|[^|]{0,70}", request):
                    return "Rejected"
                self._add_to_mempool(request)
                return "Accepted"
            case "gp":
                if before.startswith("tx"):
                    for call in self._calls:
                        self._queue_request(call, before)
                return str(self.last_proof)
            case "up":
                proof = int(request.split("|")[1])
                if not _is_valid_proof(self.last_proof, proof):
                    return "No reward"
                self._proof = proof
                return "Reward"
            case _:
                return self._program.writes(self.chain)

    def _add_to_mempool(self, transaction: str) -> None:
        if len(self._mempool) < MEMPOOL_MAX:
            self._mempool.append(transaction)

    def _on_answer(self, request: str, data: bytes) -> None:
        if request != "hb":
            return
        chain = self._program.reads(data.decode())
        assert isinstance(chain, list)
        if len(chain) > len(self.chain):
            self.chain = chain
            if self._program.forgets:
                confirmed = {text for block in chain for text in block["transaction"]}
                self._mempool = [text for text in self._mempool if text not in confirmed]


class ThirdPartyPicklePeer(_Peer):
    """A third-party peer that speaks `pickle`.

    It copies the mempool of a neighbour that has more transactions, and forgets what is older than
    its last block. Of two chains of one length it takes the one whose last block has the earlier
    date. When a caller has left, it repeats the last request for ever.
    """

    beat_seconds = PICKLE_BEAT_SECONDS

    def __init__(self, neighbours: Sequence[str], clock: Clock, rng: random.Random) -> None:
        super().__init__(neighbours, clock, rng)
        self._mempool: list[tuple[str, str]] = []
        self._beats = 0
        self._last: dict[int, str] = {}
        self._repeated: list[str] = []
        self._add_block(100, SENTENCE)
        self._is_new = False

    def _add_block(self, proof: int, previous_hash: str) -> None:
        joined = previous_hash + "".join(map(str, self._mempool)) + str(proof)
        self.chain.append(
            {
                "index": len(self.chain) + 1,
                "timestamp": self._local_time_text,
                "transaction": self._mempool,
                "proof": proof,
                "previousHash": previous_hash,
                "currentHash": _sha256(json.dumps(joined)),
            }
        )
        self._mempool, self._is_new = [], True

    @property
    def _local_time_text(self) -> str:
        return self._local_time.strftime("%Y-%m-%d %H:%M:%S.%f")

    def on_started(self, event: Started) -> None:
        """Begin to mine."""
        super().on_started(event)
        self.at(self.now + PICKLE_MINE_SECONDS, self._on_mining_timer)

    def on_disconnected(self, event: Disconnected) -> None:
        """Connect again, or repeat the last request of a caller from now on."""
        super().on_disconnected(event)
        if event.peer in self._last:
            self._repeated.append(self._last.pop(event.peer))

    def _encode_request(self, request: str) -> bytes:
        return pickle.dumps(request, 4)

    def _on_mining_timer(self) -> None:
        self.at(self.now + PICKLE_MINE_SECONDS, self._on_mining_timer)
        for request in self._repeated:
            self._answer_request(request)
        self._mine_if_mempool_full(next_proof(self.last_proof))

    def _mine_if_mempool_full(self, proof: int) -> None:
        if len(self._mempool) == MEMPOOL_MAX:
            self._add_block(proof, str(self.chain[-1]["currentHash"]))

    def _on_request(self, peer: int, data: bytes) -> bytes:
        self._last[peer] = pickle.loads(data)
        return pickle.dumps(self._answer_request(self._last[peer]), 4)

    def _answer_request(self, request: str) -> object:
        match request[:2]:
            case "tx":
                if not re.fullmatch(r"tx\|[a-z]{4}[0-9]{4}\|[^|]{0,70}", request):
                    return "Rejected"
                if len(self._mempool) < MEMPOOL_MAX:
                    self._mempool.append((request, self._local_time_text))
                return "Accepted"
            case "gp":
                return self.last_proof
            case "up":
                proof = int(request.split("|")[1])
                if not _is_valid_proof(self.last_proof, proof):
                    return "No Reward"
                self._mine_if_mempool_full(proof)
                return "Reward"
            case "hb":
                return self._heartbeat_answer()
            case _:
                return str(self.chain)

    def _heartbeat_answer(self) -> object:
        self._beats += 1
        answer = self._mempool, None if self._beats % 10 else self.chain, self._is_new
        if self._is_new:
            self._mempool, self._is_new = [], False
        return answer

    def _on_answer(self, request: str, data: bytes) -> None:
        mempool, chain, is_new = pickle.loads(data)
        if chain is None:
            if is_new:
                self._mempool = []
            elif len(mempool) > len(self._mempool):
                self._mempool = list(mempool)
        elif len(chain) > len(self.chain) or (
            len(chain) == len(self.chain) and chain[-1]["timestamp"] < self.chain[-1]["timestamp"]
        ):
            self.chain = list(chain)
        last = str(self.chain[-1]["timestamp"])
        self._mempool = [entry for entry in self._mempool if entry[1] >= last]


class _PeerUser(_Caller):
    """A program that uses one peer."""

    def __init__(self, peer: str, dialect: str) -> None:
        super().__init__((peer,))
        self._dialect = dialect

    def _encode_request(self, request: str) -> bytes:
        return pickle.dumps(request, 4) if self._dialect == "pickle" else request.encode()

    def _decode_answer(self, data: bytes) -> str:
        return str(pickle.loads(data)) if self._dialect == "pickle" else data.decode()

    def _send_requests(self, *requests: str) -> None:
        for peer in self._calls:
            for request in requests:
                self._queue_request(peer, request)


class ThirdPartyMiner(_PeerUser):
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
        self.at(self.now + self._rng.uniform(0, POLL_SECONDS), self._ask_last_proof)

    def _ask_last_proof(self) -> None:
        self._send_requests("gp")

    def _offer_proof(self) -> None:
        self._send_requests(f"up{self._blank}|{self._blank}{next_proof(self._previous)}")

    def _on_answer(self, request: str, data: bytes) -> None:
        answer = self._decode_answer(data)
        if request == "gp" and int(answer) != self._previous:
            self._previous = int(answer)
            self.at(self.now + next_proof(self._previous) / self._hash_rate, self._offer_proof)
            return
        if answer == "Reward":
            self.rewards.append((self.now, next_proof(self._previous)))
        self.at(self.now + POLL_SECONDS, self._ask_last_proof)


class ThirdPartyClient(_PeerUser):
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
        self._send_requests(message, *["gp"] * self._says_gp)

    def _on_answer(self, request: str, data: bytes) -> None:
        if request.startswith("tx") and self._decode_answer(data) == "Accepted":
            self.accepted.append(request)
