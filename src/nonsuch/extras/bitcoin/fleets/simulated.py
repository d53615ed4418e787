"""A Bitcoin node, a pool and its miners in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

from collections.abc import Callable

from nonsuch.core import BaseCore
from nonsuch.extras.bitcoin.difficulty import DIFFICULTY_MIN, HASHES, REGTEST_BITS
from nonsuch.extras.bitcoin.fleets import REPLACED_BLOCKS, BitcoinFleet, stratum_user
from nonsuch.extras.bitcoin.miner.link import Login
from nonsuch.extras.bitcoin.miner.miner import StratumMiner
from nonsuch.extras.bitcoin.plan import PLAN
from nonsuch.extras.bitcoin.pool.pool import StratumPool
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.scenarios.miners import BitcoinCheat
from nonsuch.extras.bitcoin.scenarios.node import Follower, SimulatedNode
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member
from nonsuch.sim.world import World

ANSWER_SECONDS_MAX = 0.1

DIFFICULTY_SPREAD = 100.0
"""The slowest miner may have a difficulty that is this much lower than that of an average one."""

LOOKS = 10.0
"""How often a simulated pool reports its statistics in a real second, at most."""


class BitcoinSimulation(BitcoinFleet, SimulatedFleet):
    """Each node is a simulated machine. The Bitcoin `node` is that of the scenarios."""

    settings_classes = (PoolSettings,)
    fixed_settings = ("chain",)
    delay_seconds_max = 14.0  # A round trip must be shorter than a miner's `ANSWER_SECONDS`.

    def reduce_messages(self, factor: float) -> str:
        """See `SimulatedFleet`."""
        self.changed_settings.stretch(factor, "share_seconds", "idle_seconds")
        return f"a miner needs {factor:g} times as long for a share"

    def prepare(self) -> None:
        """See `SimulatedFleet`."""
        source, both = PLAN.source, {PLAN.source, PLAN.hub}
        self.node = _FleetNode(self.world, lambda: source in self.running and not self._cut & both)

    def local(self, member: Member) -> Callable[[object], object] | None:
        """See `SimulatedFleet`."""
        return (lambda message: self._follower.send(message)) if member.role == "pool" else None

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        if member.role == "node":
            return BaseCore()  # Its machine can be killed and frozen, but the pool asks `node`.
        if member.role == "miner":
            honest = StratumMiner(Login(stratum_user(member.name)), self.world.new_rng())
            return BitcoinCheat(honest) if member.name in self.liars else honest
        pool = StratumPool(self.changed_settings.apply(self._pool_settings()), self.world.new_rng())
        self._follower: Follower = Follower(self.node, member.name, pool)
        seconds = max(1.0, self._speed / LOOKS)
        self.keep_reporting(member.name, pool, seconds, lambda now: [pool.statistics(now)])
        return pool

    def _pool_settings(self) -> PoolSettings:
        share_seconds = self.changed_settings.seconds("share_seconds")
        difficulty = max(DIFFICULTY_MIN, self.hashes / self.nodes * share_seconds / HASHES)
        return PoolSettings(
            chain="regtest",
            difficulty=difficulty,
            difficulty_min=max(DIFFICULTY_MIN, difficulty / DIFFICULTY_SPREAD),
            block_seconds=self.interval,
        )

    async def _force_reorg(self) -> int:
        return self.node.reorganise(REPLACED_BLOCKS)


class _FleetNode(SimulatedNode):
    """A node that answers while its machine runs and the pool can reach it."""

    def __init__(self, world: World, is_reached: Callable[[], bool]) -> None:
        self._is_reached = is_reached
        super().__init__(world, REGTEST_BITS, ANSWER_SECONDS_MAX)

    @property
    def answers(self) -> bool:
        """Whether the node can be asked now."""
        return self._is_reached()
