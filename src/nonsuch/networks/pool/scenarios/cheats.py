"""A pool's miners that lie, each in one way: an honest core whose results are changed.

The pool must believe none of them. Each is caught by a different check: a nonce outside the shard
at once, a nonce that is not a share by hashing, and missing shares by counting and by audits.

    skips        a part of each shard is not searched, and its shares are missing
    sleeps       nothing is searched, and nothing is found
    withholds    one share is left out, perhaps the best one
    replays      nothing is searched, and the shares of an earlier shard are sent again
    borrows      the nonces belong to another shard, in which other miners may have found them
    invents      some nonces are no shares
    guesses      nothing is searched, and any nonce is sent: LiteMiner's wire asks for no evidence
"""

from __future__ import annotations

import random
from collections.abc import Sequence

from nonsuch.networks.pool.messages import Refused, Result
from nonsuch.node import Checked, Core, Dial, Effect, Event, Received, Send, check_invariants
from nonsuch.scenarios.cores import TamperingCore

CHEATS = ("skips", "sleeps", "withholds", "replays", "borrows", "invents", "guesses")

SKIPPED_PART = 0.5
"""Part of each shard that the kind "skips" does not search."""

COOLDOWN_SECONDS = 30.0
"""How long a miner waits after a pool has refused it."""


class PoolCheat(TamperingCore):
    """One of `CHEATS`. It lies from its start, or after its first `honest_results`."""

    def __init__(
        self, honest: Core, kind: str, rng: random.Random, honest_results: int = 0
    ) -> None:
        super().__init__(honest)
        self._kind = kind
        self._rng = rng
        self._honest_results = honest_results
        self._previous: tuple[int, ...] = ()

    def edit(self, send: Send) -> Sequence[Effect]:
        """Change a result."""
        result = send.message
        self._honest_results -= isinstance(result, Result)
        if isinstance(result, Result) and self._honest_results < 0:
            return [Send(send.peer, self.changed(result))]
        return [send]

    def changed(self, result: Result) -> Result:
        """What it sends instead of this result."""
        return Result(result.lease, result.stop, self._falsify_nonces(result.nonces, result.stop))

    def _falsify_nonces(self, shares: tuple[int, ...], stop: int) -> tuple[int, ...]:
        match self._kind:
            case "skips":
                return tuple(nonce for nonce in shares if self._rng.random() > SKIPPED_PART)
            case "withholds":
                return shares[1:]
            case "replays":
                previous, self._previous = self._previous, self._previous or shares
                return previous or shares
            case "borrows":
                distance = max(shares, default=0) - min(shares, default=0) + 1
                return tuple(nonce + distance for nonce in shares)
            case "invents" if shares:
                invented = (self._rng.randint(shares[0], shares[-1]) for _ in range(8))
                return tuple(sorted({*shares, *invented}))
            case "guesses":
                return (stop - 1,)
            case _:
                return ()


class Cooldown(Checked):
    """A core that does not dial for a while after a pool has refused it."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._held: list[Effect] = []
        self._back_at: float | None = None

    def handle(self, event: Event, now: float) -> list[Effect]:
        """Handle an event. Dials are held back during the wait."""
        if isinstance(event, Received) and isinstance(event.message, Refused):
            self._back_at = now + COOLDOWN_SECONDS
        effects = self._core.handle(event, now)
        if self._back_at is None:
            return effects
        if now >= self._back_at:
            held, self._held, self._back_at = self._held, [], None
            return [*effects, *held]
        self._held += [effect for effect in effects if isinstance(effect, Dial)]
        return [effect for effect in effects if not isinstance(effect, Dial)]

    def deadline(self) -> float | None:
        """The core's deadline, or the end of the wait if that is earlier."""
        times = (self._core.deadline(), self._back_at)
        return min((at for at in times if at is not None), default=None)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert len(self._held) <= 1
        check_invariants(self._core)
