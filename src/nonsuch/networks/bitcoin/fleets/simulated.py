"""A Bitcoin node, a pool and its miners for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

import hashlib
import random
from abc import abstractmethod
from collections.abc import Callable

from nonsuch.core import BaseCore
from nonsuch.errors import LocalError
from nonsuch.fleets.controlled import Controlled
from nonsuch.fleets.localhost import HOST, LocalHost
from nonsuch.fleets.processes import Arguments, Order, Ports, ProcessFleet, Tell, at
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.live.driver import Node
from nonsuch.live.run import answered_in_time
from nonsuch.live.tcp import Address
from nonsuch.networks.bitcoin.address import shown_address
from nonsuch.networks.bitcoin.bitcoind.regtest import kernel
from nonsuch.networks.bitcoin.bitcoind.rpc import RpcNode
from nonsuch.networks.bitcoin.difficulty import DIFFICULTY_MIN, HASHES, REGTEST_BITS
from nonsuch.networks.bitcoin.miner.link import Login
from nonsuch.networks.bitcoin.miner.miner import Miner
from nonsuch.networks.bitcoin.plan import PLAN
from nonsuch.networks.bitcoin.pool.pool import Pool
from nonsuch.networks.bitcoin.pool.settings import PoolSettings
from nonsuch.networks.bitcoin.scenarios.miners import Cheat
from nonsuch.networks.bitcoin.scenarios.node import Follower, SimulatedNode
from nonsuch.networks.bitcoin.stratum import MinerWire
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member, Plan
from nonsuch.sim.world import World
from nonsuch.text.words import plural
from nonsuch.web.fleet import Asked

COOKIE = "node.cookie"
"""The file with the password of the Bitcoin node."""

REPLACED_BLOCKS = 3
"""Blocks that one reorganisation replaces."""

ANSWER_SECONDS_MAX = 0.1

DIFFICULTY_SPREAD = 100.0
"""The slowest miner may have a difficulty that is this much lower than that of an average one."""

SHARE_SECONDS = 10.0
"""Virtual time between two shares of a miner, in a network with few miners."""

IDLE_SHARES = 1000.0
"""The pool waits as long as an average miner needs for this many shares. Some are far slower."""

LOOKS = 10.0
"""How often a simulated pool reports its statistics in a real second, at most."""

KEY_HASH = b"\x00\x14"
"""How an output script begins that pays the hash of a key, which has 20 bytes (BIP 141)."""


def stratum_user(miner: str) -> str:
    """The user name of a miner at a Stratum pool: an address of its own, then its name.

    The address is one for tests. It has no key, so the reward can never be spent.
    """
    digest = hashlib.sha256(miner.encode()).digest()
    return f"{shown_address(KEY_HASH + digest[:20], 'regtest')}.{miner}"


def _liar(order: Order, tell: Tell) -> Node:
    cheat = Cheat(Miner(Login(stratum_user(order.name)), random.Random()))
    pool = Address(HOST, order.ports[0], lambda: MinerWire(HOST))
    return Node(cheat, dial=pool, threads=order.threads, observe=tell)


class _Bitcoin(Controlled):
    """A fleet whose chain can be reorganised."""

    plan = PLAN

    async def reorganise(self) -> str:
        async with self._acting:
            self._check_awake(PLAN.source)
            blocks = await self._reorganise()
            text = f"{plural(blocks, 'block')} gave way to a longer branch of {blocks + 1}."
            self.tell(Asked(f"The chain was reorganised: {text}"))
        return f"The chain was reorganised: {text}"

    @abstractmethod
    async def _reorganise(self) -> int:
        """Replace the last blocks of the chain by a longer branch. Returns how many."""


class Processes(_Bitcoin, ProcessFleet):
    """Each node is a process."""

    listening = ("listening", "node served")
    members_listen = False
    liar = _liar

    @classmethod
    def plan_on(cls, host: LocalHost) -> Plan:
        """Raises `LocalError` if there is no Bitcoin node to start: a child's message is cut."""
        try:
            kernel()
        except LocalError as error:
            raise LocalError(f"{error}; nonsuch up --sim needs no node") from None
        return PLAN

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        name, cookie = member.name, self.kept("--cookie", COOKIE)
        if member.role == "miner":
            return "bitcoin", "miner", at(ports[0]), "--user", stratum_user(name), *self.threads
        if member.role == "node":
            chain = self.kept("--data", "chain")
            return "bitcoin", "node", "--port", str(self.host.port(name)), *chain, *cookie
        node = ("--node", f"http://{at(ports[0])}", *cookie)
        settings = ("--block-seconds", str(PLAN.block.real), "--verbose")
        journal = self.kept("--journal", "pool.journal")
        return "bitcoin", "pool", *node, *self.listens(name), *journal, *settings

    def how_to_join(self) -> str:
        """See `ProcessFleet`."""
        place = self._members["pool"].address
        return f"any program on this machine that speaks Stratum can mine too: {place}"

    async def _reorganise(self) -> int:
        address = f"http://{at(self.host.port(PLAN.source))}"
        async with answered_in_time():
            node = await RpcNode.connect(address, cookie=self.host.file(COOKIE))
            return await node.reorganise(REPLACED_BLOCKS)


class Simulated(_Bitcoin, SimulatedFleet):
    """Each node is a simulated machine. The Bitcoin `node` is that of the scenarios."""

    def prepare(self) -> None:
        """See `SimulatedFleet`."""
        both = {PLAN.source, PLAN.hub}
        self.node = _Node(self.world, lambda: PLAN.source in self.running and not self._cut & both)

    def local(self, member: Member) -> Callable[[object], object] | None:
        """See `SimulatedFleet`."""
        return (lambda message: self._follower.send(message)) if member.role == "pool" else None

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        if member.role == "node":
            return BaseCore()  # Its machine can be killed and frozen, but the pool asks `node`.
        if member.role == "miner":
            honest = Miner(Login(stratum_user(member.name)), self.world.new_rng())
            return Cheat(honest) if member.name in self.liars else honest
        pool = Pool(self._settings(), self.world.new_rng())
        self._follower: Follower = Follower(self.node, member.name, pool)
        seconds = max(1.0, self._speed / LOOKS)
        self.keep_reporting(member.name, pool, seconds, lambda now: [pool.statistics(now)])
        return pool

    def _settings(self) -> PoolSettings:
        share_seconds = self.less_often(SHARE_SECONDS)
        difficulty = max(DIFFICULTY_MIN, self.hashes / self.nodes * share_seconds / HASHES)
        return PoolSettings(
            chain="regtest",
            difficulty=difficulty,
            difficulty_min=max(DIFFICULTY_MIN, difficulty / DIFFICULTY_SPREAD),
            share_seconds=share_seconds,
            block_seconds=PLAN.block.virtual,
            idle_seconds=IDLE_SHARES * share_seconds,
        )

    async def _reorganise(self) -> int:
        return self.node.reorganise(REPLACED_BLOCKS)


class _Node(SimulatedNode):
    """A node that answers while its machine runs and the pool can reach it."""

    def __init__(self, world: World, is_reached: Callable[[], bool]) -> None:
        self._is_reached = is_reached
        super().__init__(world, REGTEST_BITS, ANSWER_SECONDS_MAX)

    @property
    def answers(self) -> bool:
        """Whether the node can be asked now."""
        return self._is_reached()
