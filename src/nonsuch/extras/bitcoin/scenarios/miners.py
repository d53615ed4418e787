"""Miners of a Stratum pool, honest and dishonest, and a log of what honest ones search and send.

The log shows what no pool can see: whether two miners do the same work.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from nonsuch.extras.bitcoin.difficulty import share_difficulty
from nonsuch.extras.bitcoin.messages import Submit
from nonsuch.extras.bitcoin.miner.facts import ShareAccepted
from nonsuch.extras.bitcoin.miner.miner import StratumMiner
from nonsuch.extras.bitcoin.stratum2 import codec
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.node import Cancel, Effect, Emit, Event, Search, Searched, Send
from nonsuch.scenarios.base import Broken
from nonsuch.scenarios.cores import TamperingCore
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.target import Target


class WorkLog:
    """The work of all miners, over all their restarts.

    `sent` counts their shares by user. `blocks` has the hashes of accepted shares that are blocks.
    `found` is called with the hash of each block, and its user, when a miner sends it.
    """

    def __init__(self, found: Callable[[str, str], None] = lambda _block, _user: None) -> None:
        self.found = found
        self.sent: Counter[str] = Counter()
        self.blocks: set[str] = set()
        self._searches: dict[bytes, tuple[object, int]] = {}

    def search(self, miner: object, header: bytes, nonce: int) -> None:
        """A miner searches a header from this nonce on. Raises `Broken` if that was done before."""
        before, last = self._searches.get(header, (miner, -1))
        if before is not miner:
            raise Broken(f"two miners search the header {header.hex()}")
        if nonce <= last:
            raise Broken(f"a miner searches the header {header.hex()} twice from nonce {nonce}")
        self._searches[header] = miner, nonce


class LoggedMiner(TamperingCore):
    """The core of a miner with this `user`, whose work is logged."""

    def __init__(self, miner: StratumMiner, user: str, log: WorkLog) -> None:
        super().__init__(miner)
        self._miner = miner
        self._user = user
        self._log = log
        self._parent = b""
        self._puzzles: dict[int, Puzzle] = {}
        self._blocks: dict[float, str] = {}

    @property
    def parent(self) -> bytes:
        """The hash of the block before the one that it searches; empty if it has no job."""
        return self._parent if self._miner.statistics(0.0).difficulty else b""

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Handle an event like the miner's core."""
        proofs: Iterator[Proof] = iter(())
        if isinstance(event, Searched) and event.task in self._puzzles:
            proofs = map(self._puzzles.pop(event.task).prove, event.nonces)
        effects = super().handle(event, now)
        for effect in effects:
            self._log_effect(effect, proofs)
        return effects

    def _log_effect(self, effect: Effect, proofs: Iterator[Proof]) -> None:
        """Log an effect. The shares among them are sent in the order of their proofs."""
        match effect:
            case Search(task=task, puzzle=puzzle, nonces=nonces):
                self._puzzles[task] = puzzle
                header = puzzle.versions[0].prefix  # The job's own version is the first.
                self._parent = header[4:36]
                self._log.search(self, header, nonces.start)
            case Cancel(task=task):
                self._puzzles.pop(task, None)
            case Emit(fact=ShareAccepted(difficulty=difficulty)) if difficulty in self._blocks:
                self._log.blocks.add(self._blocks.pop(difficulty))
            case Send(message=Submit() | v2.Share()):
                self._log.sent[self._user] += 1
                proof = next(proofs)
                bits = int.from_bytes(proof.puzzle.preimage(proof.nonce)[72:76], "little")
                if Target.from_bits(bits).admits(proof.rank):
                    self._blocks[share_difficulty(proof.rank)] = proof.hexdigest
                    self._log.found(proof.hexdigest, self._user)
            case _:
                pass


class PlainWire:
    """Stratum V2 without encryption, so that a seed is the same with and without its extra.

    The handshake is one byte from each end. It arrives as the message `first`.
    """

    name = "stratum2"

    def __init__(self, first: v2.Hello | v2.KeyShown) -> None:
        self._first: v2.Message | None = first
        self._rest = b""

    def feed(self, data: bytes) -> list[object]:
        """Take received bytes; return the messages that are complete."""
        messages: list[object] = []
        if self._first is not None:
            messages.append(self._first)
            self._first, data = None, data[1:]
        data = self._rest + data
        while len(data) >= codec.HEADER_BYTES:
            header = data[: codec.HEADER_BYTES]
            stop = codec.HEADER_BYTES + codec.payload_bytes(header)
            if stop > len(data):
                break
            messages.append(codec.decode(header, data[codec.HEADER_BYTES : stop]))
            data = data[stop:]
        self._rest = data
        return messages

    def encode(self, message: object) -> bytes:
        """The bytes of a message."""
        assert isinstance(message, v2.Message)
        if isinstance(message, v2.Hello | v2.KeyShown):
            return b"\0"
        return b"".join(codec.encode(message))


PLAIN_WIRES = partial(PlainWire, v2.KeyShown()), partial(PlainWire, v2.Hello())
"""The miner's end and the pool's."""


class BitcoinCheat(TamperingCore):
    """The core of a miner whose shares get another nonce before the pool gets them.

    The pool builds a header with that nonce, and finds that its hash is not low enough.
    """

    def edit(self, send: Send) -> Sequence[Effect]:
        """Forge a share."""
        if isinstance(send.message, Submit):
            return [replace(send, message=replace(send.message, nonce=send.message.nonce ^ 1))]
        return [send]
