"""A pool with jobs of several hash functions, from a thousand hashes a second down to one.

This is the scenario of the pool or that of relays, with other jobs. Some miners lack the slow
functions, and some have a low `puzzle_version`. The same must hold, but two liars may agree here:
with one or two shares in a shard, they often leave out the same. In some runs, jobs also have other
nonces than decimal ones, rank a hash by its end, or ask for the highest.

A fast function stands in for the slow ones, and only the virtual time passes. If a core computed a
slow hash itself, it would get another digest, and accuse an honest miner.
"""

from __future__ import annotations

import functools
import hashlib
from collections.abc import Callable, Sequence
from dataclasses import replace

from msgspec import structs

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import LEASES_PLAIN_MAX, Hello, Lease
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.scenarios import pool, relay
from nonsuch.node import Core, Effect, Event, Received, Send
from nonsuch.scenarios.base import Broken
from nonsuch.scenarios.cores import TamperingCore
from nonsuch.sim.world import Ranks
from nonsuch.work.nonce import Alphabet, Decimal, Hex, Mask, Raw
from nonsuch.work.presets import plain
from nonsuch.work.puzzle import Puzzle

LAST_OF = {
    "sha256": 3000,
    "md5": 3000,
    "blake2b": 3000,
    "scrypt:n=1024,r=8": 3000,
    "scrypt:n=16384,r=8": 400,
    "scrypt:n=16384,r=8,size=20": 400,
    "scrypt:n=131072,r=8": 40,
}
"""The functions, and the last nonce of their longest jobs: at most 15 seconds at the usual rate."""

ENCODINGS = (
    *(Decimal(), Decimal(3), Hex(), Hex(16, upper=True)),
    *(Alphabet("zb7", 1, 40), Mask([b"abcd", b"0123"] * 16), Raw(8, "little")),
)
"""Each has enough nonces for an endless job."""

ENCODINGS_SEEDS = 4
"""The last of this many seeds in a row draws encodings. The others share their computed hashes."""

USUAL_RATE = 1000.0
"""A machine of this hash rate needs the time for a slow hash that its function says."""

RANKS_MIN = 400
"""A job's target follows from the number of its ranks, and needs this many."""


class StandIns(Ranks):
    """Slow functions that are slow in virtual time only."""

    def digests(self, puzzle: Puzzle, nonces: Sequence[int]) -> list[bytes]:
        """See `Ranks`."""
        if not puzzle.function.is_slow:
            return puzzle.digests(nonces)
        size = puzzle.function.size
        return [hashlib.shake_128(puzzle.preimage(nonce)).digest(size) for nonce in nonces]

    def slowness(self, puzzle: Puzzle) -> float:
        """See `Ranks`."""
        function = puzzle.function
        return USUAL_RATE * function.seconds if function.cheap else 1.0


class SimpleMiner(TamperingCore):
    """A miner that knows only SHA-256, and only decimal and raw nonces."""

    def edit(self, send: Send) -> Sequence[Effect]:
        """Say so in the hello."""
        if isinstance(send.message, Hello):
            simple = {"puzzle_version": 2, "takes_express": False, "leases_max": LEASES_PLAIN_MAX}
            return [Send(send.peer, structs.replace(send.message, **simple))]
        return [send]

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Raises `Broken` if it gets a puzzle that it could not read."""
        lease = event.message if isinstance(event, Received) else None
        form = lease.puzzle if isinstance(lease, Lease) else None
        if form is not None and form.nonce not in ("decimal", "little8"):
            raise Broken(f"a miner with a low puzzle_version got a job with {form.nonce}")
        return super().handle(event, now)


@functools.cache
def _ranks_of_nonces(puzzle: Puzzle, count: int) -> list[int]:
    return [puzzle.rank(digest) for digest in HashesScenario.ranks.digests(puzzle, range(count))]


class HashesScenario(relay.RelayScenario):
    """One run."""

    network = "hashes"
    ranks = StandIns()
    cases = {}  # noqa: RUF012

    def _draw_puzzle(self, *, is_long: bool = False) -> tuple[Puzzle, Sequence[int], int]:
        rng = self.rng
        name, most = rng.choice(list(LAST_OF.items()))
        puzzle = replace(plain(b"message %d " % rng.randrange(pool.MESSAGES)), hash=name)
        if (self.seed + 1) % ENCODINGS_SEEDS == 0:
            nonce, order = rng.choice(ENCODINGS), rng.choice(["lowest", "backwards", "highest"])
            backwards, highest = order == "backwards", order == "highest"
            puzzle = replace(puzzle, nonce=nonce, backwards=backwards, highest=highest)
        last = most if is_long else rng.choice([0, 1, rng.randint(2, most), most])
        return puzzle, _ranks_of_nonces(puzzle, max(RANKS_MIN, most + 1)), last

    def _add_miners(self) -> None:
        rng, self._relays = self.rng, []
        if rng.random() < 0.5:
            pool.PoolScenario._add_miners(self)
        else:
            super()._add_miners()
        self._add_miner("complete", rng.choice(["pool", *self._relays]))

    def _miner_factory(self, name: str, rate: float) -> Callable[[], Core]:
        kind = self.rng.choice(["simple", "lacks", "complete", "complete"])
        complete = super()._miner_factory(name, rate)
        if "complete" in (name, kind) or name.startswith("liteminer"):
            return complete
        if kind == "simple":
            return lambda: SimpleMiner(complete())
        return lambda: Miner(
            Hello("miner", name=name, rate=rate),
            self.world.new_rng(),
            can_search=lambda puzzle, _nonces, _goal: not puzzle.function.cheap,
        )

    def _check_outcome(self) -> None:
        for _, audit in self.facts_of(facts.AuditPassed):
            # A liar that has connected again may also audit its own shard.
            names = {name.partition(" (")[0] for name in (audit.miner, audit.auditor)}
            self._thorough &= not names.issubset(self.cheats)
        super()._check_outcome()
