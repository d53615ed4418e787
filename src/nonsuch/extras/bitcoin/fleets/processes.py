"""A Bitcoin node, a pool and its miners as processes, for `nonsuch up`."""

from __future__ import annotations

import random

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind.regtest import import_kernel
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from nonsuch.extras.bitcoin.fleets import REPLACED_BLOCKS, BitcoinFleet, stratum_user
from nonsuch.extras.bitcoin.miner.link import Login
from nonsuch.extras.bitcoin.miner.miner import StratumMiner
from nonsuch.extras.bitcoin.plan import PLAN
from nonsuch.extras.bitcoin.scenarios.miners import BitcoinCheat
from nonsuch.extras.bitcoin.stratum import MinerWire
from nonsuch.fleets.localhost import HOST, LocalHost
from nonsuch.fleets.processes import Arguments, EmitFact, Order, Ports, ProcessFleet, at
from nonsuch.live.driver import Node
from nonsuch.live.run import answered_in_time
from nonsuch.live.tcp import Address
from nonsuch.scenarios.plans import Member, Plan

COOKIE = "node.cookie"
"""The file with the password of the Bitcoin node."""


def _create_cheat_node(order: Order, emit: EmitFact) -> Node:
    cheat = BitcoinCheat(StratumMiner(Login(stratum_user(order.name)), random.Random()))
    pool = Address(HOST, order.ports[0], lambda: MinerWire(HOST))
    return Node(cheat, dial=pool, threads=order.threads, observe=emit)


class BitcoinProcesses(BitcoinFleet, ProcessFleet):
    """Each node is a process."""

    listening = ("listening", "node served")
    members_listen = False
    liar = _create_cheat_node

    @classmethod
    def plan_on(cls, host: LocalHost) -> Plan:
        """Raises `LocalError` if there is no Bitcoin node to start: a child's message is cut."""
        try:
            import_kernel()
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
        address = self._members["pool"].address
        return f"any program on this machine that speaks Stratum can mine too: {address}"

    async def _force_reorg(self) -> int:
        address = f"http://{at(self.host.port(PLAN.source))}"
        async with answered_in_time():
            node = await RpcNode.connect(address, cookie=self.host.file(COOKIE))
            return await node.reorganise(REPLACED_BLOCKS)
