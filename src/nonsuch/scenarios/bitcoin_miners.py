"""Miners of a Stratum pool, honest and dishonest, and a log of what honest ones search and send.

The log shows what no pool can see: whether two miners do the same work.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence

from msgspec.structs import replace

from nonsuch.networks.bitcoin.messages import Accepted, Submit
from nonsuch.networks.bitcoin.miner import Miner
from nonsuch.node import Cancel, Effect, Event, Received, Search, Searched, Send
from nonsuch.scenarios.base import Broken
from nonsuch.scenarios.cores import Edited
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


class LoggedMiner(Edited):
    """The core of a miner, whose work is logged."""

    def __init__(self, miner: Miner, log: WorkLog) -> None:
        super().__init__(miner)
        self._miner = miner
        self._log = log
        self._parent = b""
        self._puzzles: dict[int, Puzzle] = {}
        self._blocks: dict[bytes, str] = {}

    @property
    def parent(self) -> bytes:
        """The hash of the block before the one that it searches; empty if it has no job."""
        return self._parent if self._miner.statistics(0.0).difficulty else b""

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Handle an event like the miner's core."""
        if isinstance(event, Received) and isinstance(event.message, Accepted):
            block = self._blocks.pop(event.message.id, "")
            if block:
                self._log.blocks.add(block)
        proofs: Iterator[Proof] = iter(())
        if isinstance(event, Searched) and event.task in self._puzzles:
            proofs = map(self._puzzles.pop(event.task).prove, event.nonces)
        effects = super().handle(event, now)
        for effect in effects:
            self._note(effect, proofs)
        return effects

    def _note(self, effect: Effect, proofs: Iterator[Proof]) -> None:
        """Log an effect. The shares among them are sent in the order of their proofs."""
        match effect:
            case Search(task=task, puzzle=puzzle, nonces=nonces):
                self._puzzles[task] = puzzle
                header = puzzle.versions[0].prefix  # The job's own version is the first.
                self._parent = header[4:36]
                self._log.search(self, header, nonces.start)
            case Cancel(task=task):
                self._puzzles.pop(task, None)
            case Send(message=Submit(id=request, user=user)):
                self._log.sent[user] += 1
                proof = next(proofs)
                bits = int.from_bytes(proof.puzzle.preimage(proof.nonce)[72:76], "little")
                if Target.from_bits(bits).admits(proof.rank):
                    self._blocks[request] = proof.hexdigest
                    self._log.found(proof.hexdigest, user)
            case _:
                pass


class Cheat(Edited):
    """The core of a miner whose shares get another nonce before the pool gets them.

    The pool builds a header with that nonce, and finds that its hash is not low enough.
    """

    def edit(self, send: Send) -> Sequence[Effect]:
        """Forge a share."""
        if isinstance(send.message, Submit):
            return [replace(send, message=replace(send.message, nonce=send.message.nonce ^ 1))]
        return [send]
