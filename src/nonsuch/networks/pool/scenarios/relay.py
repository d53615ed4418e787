"""A pool whose miners are behind relays, with faults until all jobs are answered.

This is the pool's scenario with one or two more levels. Relays crash, freeze and are cut off like
miners; some of their miners lie, and some relays lie themselves. The same must hold, with one
difference. A relay answers for its miners, so an honest relay with a lying miner may be accused,
unless it audits every shard, or that miner lies in its trial.
"""

from __future__ import annotations

from collections.abc import Callable

from nonsuch.networks.pool.messages import Hello
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.scenarios import pool
from nonsuch.networks.pool.scenarios.cheats import PoolCheat
from nonsuch.node import Core

HASH_RATE = 500.0
"""Hash rate of the relay's own machine. It searches if no miner can audit another."""


class RelayScenario(pool.PoolScenario):
    """One run. `_relays` has the names of the honest relays."""

    network = "relay"
    cases = {"lowest": (), "proofs": ("targets",), "cheat": ("cheats",)}  # noqa: RUF012

    def _add_tiny_miners(self, above: str = "relay-0") -> None:
        self._relays = [above]
        self._honest.append(above)
        self._add_node(above, self._relay_factory(above), HASH_RATE, listens=True)
        super()._add_tiny_miners(above)

    def _add_miners(self) -> None:
        rng = self.rng
        self._relays = ["relay-0", "relay-1"]
        self._honest += self._relays
        for name in self._relays:
            above = rng.choice(["pool", "pool", "relay-0"]) if name == "relay-1" else "pool"
            self._add_node(name, self._relay_factory(name), HASH_RATE, above=above, listens=True)
        for name in self._relays:
            for number in range(rng.randint(1, 3)):
                self._add_miner(f"{name}-miner-{number}", name)
        if rng.random() < 0.3:
            self._add_miner("miner", "pool")
        for name, kind in self._liars.items():
            self._add_liar(name, kind)

    def _add_miner(self, name: str, above: str) -> None:
        rate = 10 ** self.rng.uniform(2, 3.5)
        self._honest.append(name)
        self._add_node(name, self._miner_factory(name, rate), rate, above=above)

    def _add_liar(self, name: str, kind: str) -> None:
        """Add a lying miner below a relay, or a lying relay with an honest miner."""
        if self.rng.random() < 0.5:
            above = self.rng.choice(self._relays)
            self._add_node(name, self._cheat_factory(kind), 1000.0, above=above)
            return
        self._add_node(name, self._lying_relay_factory(kind), HASH_RATE, listens=True)
        self._add_miner(f"{name}-miner", name)

    def _relay_factory(self, name: str) -> Callable[[], Core]:
        hello = Hello("miner", name=name, rate=self.rng.choice([0.0, 1000.0, 10_000.0]))
        return lambda: Relay(self._settings, hello, self.world.new_rng())

    def _lying_relay_factory(self, kind: str) -> Callable[[], Core]:
        honest = self._relay_factory(kind)
        return lambda: PoolCheat(honest(), kind, self.world.new_rng(), self._honest_results)

    def _is_honest(self, name: str) -> bool:
        trusting = not self._thorough and any(map(self._may_meet_liar, self._jobs))
        return super()._is_honest(name) and not (trusting and name in self._relays)
