"""A pool and its miners as processes, for `nonsuch up`."""

from __future__ import annotations

import asyncio
import os
import random
import time
from functools import cached_property
from typing import TYPE_CHECKING

from nonsuch.errors import LocalError
from nonsuch.fleets.base import CLIENT
from nonsuch.fleets.localhost import HOST
from nonsuch.fleets.processes import Arguments, EmitFact, Order, Ports, ProcessFleet, at
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.fleets import PoolFleet, lazy_liar
from nonsuch.networks.pool.messages import Hello, Submit, Withdraw
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.submitting.requests import send_request, wait_for_answer
from nonsuch.networks.pool.web.actions import Change
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.scenarios.plans import Member
from nonsuch.web.observations import observed_fact

if TYPE_CHECKING:
    from nonsuch.web.mining import Mining

SHARD_SECONDS = 1.0
"""Seconds for one shard: less than a pool's default, so that people see more of them."""

AUDIT_FRACTION = 0.05
"""Part of all shards that is audited: more than the default, so that people see some audits."""

TASKS_MAX = 100
"""Jobs to wait for at the same time: each has a connection."""


def _pool_address(port: int) -> Address:
    return Address(HOST, port, lambda: PoolWire(accepts_puzzles=True))


def _create_lying_miner(order: Order, emit: EmitFact) -> Node:
    rng, token = random.Random(), os.environ.get(order.token_variable, "")
    hello = Hello("miner", token=token, name=order.name, threads=order.threads, rate=order.rate)
    core = lazy_liar(Miner(hello, rng), rng)
    return Node(core, dial=_pool_address(order.ports[0]), threads=order.threads, observe=emit)


class PoolProcesses(PoolFleet, ProcessFleet):
    """Each node is a process."""

    members_listen = False
    has_pool = True
    uses = ("device", "token_file")
    liar = _create_lying_miner

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        if member.role == "miner":
            device = () if self.host.device is None else ("--device", self.host.device)
            return "miner", at(ports[0]), "--name", member.name, *self.threads, *device, "--verbose"
        settings = ("--shard-seconds", str(SHARD_SECONDS), "--audit", str(AUDIT_FRACTION))
        journal = self.kept("--journal", "pool.journal")
        access = () if self.host.token else ("--insecure",)
        return "pool", *self.listens(member.name), *journal, *settings, *access, "--verbose"

    async def give_work(self, seconds: float) -> None:
        """Submit one job that takes `seconds`."""
        await self.submit("the first job of this pool", int(self.total_rate * seconds))

    def work_given(self, seconds: float) -> str:
        """See `ProcessFleet`."""
        return f"a first job was submitted, which takes an estimated {seconds:.0f} s"

    def mining(self, token: str) -> Mining:
        """See `ControlledFleet`."""
        from nonsuch.networks.pool.web.browser_miners import PoolMining

        return PoolMining(_pool_address(self.host.port("pool")), token, self.observe)

    @property
    def _job_id_rng(self) -> random.Random:
        return self.host.rng

    @cached_property
    def _clients(self) -> dict[str, asyncio.Future[None]]:
        """The clients that wait for the fleet's own jobs, by the ids of the jobs."""
        return {}

    async def _submit_job(self, job: Submit) -> None:
        self._check_awake("pool")
        if len(self._clients) >= TASKS_MAX:
            raise LocalError(f"{TASKS_MAX} jobs are open: cancel one, or wait until one ends")

        def observe(fact: object) -> None:
            self.observe(observed_fact(fact, CLIENT, time.time()))

        answer = wait_for_answer(job, HOST, self.host.port("pool"), self.host.token, observe)
        task = self._clients[job.job] = asyncio.ensure_future(answer)
        task.add_done_callback(lambda _: self._clients.pop(job.job))

    async def _send_request(self, change: Change) -> Client:
        self._check_awake("pool")
        await self.wait_for(["pool"])
        client = await send_request(change, _pool_address(self.host.port("pool")), self.host.token)
        if isinstance(change, Withdraw) and client.failure is None and change.job in self._clients:
            # If that client is between two connections, it would submit the job again.
            self._clients[change.job].cancel()
        return client

    async def close(self) -> None:
        """Wait for no more answers, then end all processes."""
        self._over = True
        for task in self._clients.values():
            task.cancel()
        await asyncio.gather(*self._clients.values(), return_exceptions=True)
        await super().close()
