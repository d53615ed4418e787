"""A network of real processes on this machine, with real sockets, disks and signals.

Each node is a child process that runs the same command as a person would. Its output is observed
line by line. Its files are in the network's folder, so that a killed node continues where it was.
With `--control`, nodes call each other through relays; the relays' addresses are replaced by names
before people read them.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
import time
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from typing import Literal

from nonsuch.errors import LocalError
from nonsuch.fleets import clients
from nonsuch.fleets.commands import CALLERS, COOKIE, Commands, NodeProcess, liar_of, plan_of
from nonsuch.fleets.controlled import RACE_SECONDS_MAX, Controlled, Meanwhile
from nonsuch.fleets.localhost import HOST, LocalHost, hash_rate
from nonsuch.fleets.payments import Payment, payment
from nonsuch.live.children import Children
from nonsuch.live.tcp import Address
from nonsuch.networks.pool.messages import Submit
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.networks.race.messages import ACCEPTED
from nonsuch.scenarios.plans import Member, Members, Network
from nonsuch.text.program import program
from nonsuch.web.observations import LINE, Observation, observed_fact, observed_line
from nonsuch.web.rows import About

NODES_MAX = 64
"""Largest number of nodes. Each process takes some fifty megabytes."""

SPARE_MEMBERS = 4
"""Gossip miners that may be added later. Each miner must know all others when it starts."""

TASKS_MAX = 100
"""Jobs to wait for at the same time; a pool takes no more from one client."""

LISTENING_SECONDS = 30.0
"""How long a node's start, or a transaction, is delayed until the nodes that it needs listen."""

END_SECONDS = 1.2
"""How long nodes may take to end after Ctrl-C. Then they are killed, which loses no data."""

LISTENING = frozenset({"listening", "node started", "node served"})
"""The facts with which a node says that it accepts calls. The second is that of a race's node, the
third that of a Bitcoin node."""

ERROR_PREFIX = "nonsuch: "
"""The beginning of a line with which a command says why it fails."""

WORDS_MAX = 200
"""Characters to show of a node's last output."""

_NAMED = ("address", "agent", "peer", "why")
"""Fields that may contain another node's address."""


class ProcessFleet(Controlled):
    """A fleet of processes. Call `start`, then `run`, then `close`.

    Recordings without a given path go to `recordings`. With `traffic`, jobs or transactions are
    generated.
    """

    nodes_max = NODES_MAX

    def __init__(
        self,
        network: Network,
        nodes: int,
        host: LocalHost,
        *,
        recordings: Path,
        traffic: bool = True,
        hear: Callable[[Observation], None] | None = None,
    ) -> None:
        plan = plan_of(network, control=host.control)
        about = About(
            network,
            control=host.control,
            started=time.time(),
            liar=liar_of(plan),
            block_seconds=plan.block.real,
            traffic_seconds=plan.traffic.real if traffic else 0.0,
        )
        spare = SPARE_MEMBERS if host.control else 0
        coming = Members(plan, nodes, host.rng, spare)
        super().__init__(
            about, time.time, coming=coming, folder=recordings, passed=host.passed, hear=hear
        )
        self._nodes = nodes
        self._host = host
        self._tasks: set[asyncio.Future[None]] = set()
        self._describe(title=self._title(nodes))
        self._commands: Commands
        self._processes: dict[str, NodeProcess] = {}
        self._children = Children(self._hear_line, self._died, end_seconds=END_SECONDS)
        self._last_lines: dict[str, str] = {}
        self._listening: dict[str, asyncio.Event] = {}
        self._begun: set[str] = set()
        self._failed_starts: dict[str, str] = {}
        self._failed = asyncio.Event()

    def _title(self, nodes: int) -> str:
        return f"{super()._title(nodes)} on this machine"

    async def _start(self, meanwhile: Meanwhile) -> None:
        """Raises `LocalError` also if the hub, which all others need, cannot start."""
        # The first measurement on a machine takes a while. In a thread, it does not delay signals.
        await asyncio.to_thread(hash_rate, double=self.plan.doubles)
        self._commands = Commands(self.plan, self._host, self._nodes)
        if self.plan.hub is not None:
            self._host.port(self.plan.hub)  # The first port, which others expect.
        for name in self._coming.planned if self.plan.role not in CALLERS else ():
            self._host.port(name)
        members = [*self.plan.first, *(self._coming.next() for _ in range(self._nodes))]
        members = [await self._prepare(member) for member in members]
        # If no member waits for the first one, its early start would only delay `meanwhile`.
        early = 1 if members[-1].calls and not self.plan.datagrams else 0
        await self._begin_all(members[:early])
        await meanwhile()
        await self._begin_all(members[early:])

    async def _begin_all(self, members: Iterable[Member]) -> None:
        for member in members:
            if not self.plan.datagrams:
                await self._wait_for(member.calls)
            if self._failed.is_set():
                raise self._failure()
            await self.begin(member)

    async def _prepare(self, member: Member) -> Member:
        process = self._processes[member.name] = await self._commands.process(member)
        self._listening[member.name] = asyncio.Event()
        return process.member

    async def _wait_for(self, names: Iterable[str]) -> None:
        """Wait until these nodes listen or have ended, but not longer than `LISTENING_SECONDS`."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LISTENING_SECONDS):
                for name in tuple(names):  # Nodes may be added meanwhile.
                    await self._listening[name].wait()

    async def run(self) -> None:
        """Generate jobs or transactions until cancelled.

        Raises `LocalError` if no useful node could start, or all have ended for good.
        """
        tasks: list[asyncio.Future[object]] = [
            asyncio.ensure_future(each) for each in (self._work(), self._failed.wait())
        ]
        if self._host.is_relayed:
            tasks.append(asyncio.ensure_future(self._report_passed()))
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            if self._failed.is_set():
                raise self._failure()
            await tasks[0]
        finally:
            for task in tasks:
                task.cancel()

    async def _work(self) -> Literal[True]:
        if self._about.traffic_seconds:
            await self._give_work(self._about.traffic_seconds)
        return await asyncio.Event().wait()

    async def _give_work(self, seconds: float) -> None:
        """Submit one job that takes `seconds`, or send a transaction every `seconds`."""
        if self.plan.network == "pool":
            await self.submit("the first job of this pool", int(self._commands.total * seconds))
            return
        await self._wait_for(self._members)  # Otherwise the first race would have one node.
        while True:
            if not self._is_raced_for():
                with contextlib.suppress(LocalError):  # No node runs, or all are cut off.
                    await self._do_transact(payment(self._host.rng))
            await asyncio.sleep(seconds)

    @property
    def remarks(self) -> list[str]:
        """See `Controlled`."""
        taken = [f"port {port} is taken: the next free port is used" for port in self._host.moved]
        network = f"`{program()} {self.plan.network}`"
        others = f"only commands on this machine can join; {network} runs a network for others"
        return [*taken, *filter(None, (self._how_to_join, others, self._work_given))]

    @property
    def _work_given(self) -> str:
        """A sentence about the generated work, or an empty text."""
        seconds = self._about.traffic_seconds
        if not seconds:
            return ""
        if self.plan.network == "pool":
            return f"a first job of some {seconds:.0f} s was submitted"
        unless = "" if self.plan.mesh else ", unless a race is still running"
        return f"a transaction is sent every {seconds:.0f} s{unless}"

    @property
    def _how_to_join(self) -> str:
        """How other programs on this machine can join; empty if that needs no explanation."""
        hub = self.plan.hub
        if self.plan.network == "bitcoin":
            place = self._members["pool"].address
            return f"any program on this machine that speaks Stratum can mine too: {place}"
        if hub not in ("pool", "keeper") or not self._host.token:
            return ""
        address = self._members[hub].address
        return f"to join this {hub}, connect to {address} with the same token (--token-file)"

    @property
    def pool(self) -> Address | None:
        """Where other miners reach the network's pool; None if it has none.

        Raises `LocalError` if no port is free.
        """
        if self.plan.network != "pool":
            return None
        return Address(HOST, self._host.port("pool"), lambda: PoolWire(accepts_puzzles=True))

    async def close(self) -> None:
        """End all processes, then close everything else."""
        self._over = True
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        await self._children.close()
        await self._host.close()
        await super().close()

    def _spawn(self, work: Awaitable[None]) -> None:
        task = asyncio.ensure_future(work)
        if len(self._tasks) >= TASKS_MAX:
            task.cancel()
            raise LocalError(f"{TASKS_MAX} jobs are running: wait until one ends")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    # Output of the nodes.

    def _hear_line(self, name: str, line: str) -> None:
        observation = observed_line(line, name, time.time())
        if observation.fact == LINE:
            self._last_lines[name] = line
        else:
            self._hear_fact(name, observation)
        self.observe(observation)

    def _hear_fact(self, name: str, observation: Observation) -> None:
        listens = observation.fact in LISTENING
        if listens:
            self._host.relays.open(name)
            self._listening[name].set()
        else:
            self._name_addresses(observation.values)
        if listens or name != self.plan.hub:
            self._begun.add(name)

    def _name_addresses(self, values: dict[str, object]) -> None:
        for field in _NAMED:
            text = values.get(field)
            if isinstance(text, str):
                values[field] = self._host.with_names(text)

    def _let_go(self, name: str) -> None:
        """A node has ended: no other node reaches it, and nothing waits until it listens."""
        self._host.relays.shut(name)
        self._listening[name].set()

    def _died(self, name: str, status: int) -> None:
        self._let_go(name)
        if self._lives[name] == "dead":
            return
        words, text = self._last_lines.pop(name, ""), _status_text(status)
        self._ended(name, f"{text} ({words[:WORDS_MAX]})" if words else text)
        if name not in self._begun:
            self._failed_starts[name] = words[:WORDS_MAX].removeprefix(ERROR_PREFIX) or text
            if self._is_useless():
                self._failed.set()
        if self._has_ended():
            self._failed.set()

    def _has_ended(self) -> bool:
        """Whether all processes have ended, and no dashboard can start them again."""
        lives = {self._lives.get(name) for name in self._processes}
        return lives == {"dead"} and not self._about.control

    def _is_useless(self) -> bool:
        """Whether the network cannot work: its hub could not start, or no other node could."""
        needed = {member.name for member in self.plan.first}
        failed = self._failed_starts.keys()
        return bool(needed & failed) or failed >= self._processes.keys() - needed

    def _failure(self) -> LocalError:
        if self._has_ended() and not self._is_useless():
            return LocalError("all nodes have ended; the lines above say why")
        for member in self.plan.first:
            if member.name in self._failed_starts:
                return LocalError(f"{member.name} cannot start: {self._failed_starts[member.name]}")
        name, why = next(iter(self._failed_starts.items()))
        return LocalError(f"no {self.plan.noun} can start; {name}: {why}")

    # Actions.

    async def _do_begin(self, name: str, *, lies: bool) -> None:
        process = self._processes[name]
        self._host.relays.shut(name)
        if name in self._children.running:
            await self._children.stop(name)
        self._listening[name].clear()
        self._last_lines.pop(name, None)
        self._failed_starts.pop(name, None)
        child = process.lying if lies else process.child
        assert child is not None, "checked by `lie`"
        try:
            await self._children.start(child)
        except BaseException:
            self._let_go(name)
            raise

    async def _do_kill(self, name: str) -> None:
        # First, or another node might reach the relay once more, and report a second loss.
        self._host.relays.shut(name)
        await self._children.kill(name)
        self._let_go(name)  # Until its end it may have said that it listens, which opens the relay.

    def _do_freeze(self, name: str) -> None:
        self._children.freeze(name)

    def _do_thaw(self, name: str) -> None:
        self._children.thaw(name)

    def _do_isolate(self, alone: set[str]) -> None:
        self._host.links().isolate(alone)

    def _do_lose(self, share: float) -> None:
        self._host.links().loss = share

    def _do_submit(self, job: Submit) -> None:
        if "pool" not in self.running:
            raise LocalError("the pool is not running: restart it, then submit the job again")

        def observe(fact: object) -> None:
            self.observe(observed_fact(fact, "client", time.time()))

        host = self._host
        answer = clients.wait_for_answer(job, HOST, host.port("pool"), host.token, observe)
        self._spawn(answer)

    async def _do_transact(self, payment: Payment) -> str:
        """Send it to one peer, or to all nodes of a race, once they listen."""
        receivers = self._receivers()
        if self.plan.mesh:
            listening = [name for name in receivers if self._listening[name].is_set()]
            chosen = self._host.rng.choice(listening or receivers)
            await self._wait_for([chosen])
            await self._tell_peer(chosen, payment)
            return f"{chosen} took the transaction."
        await self._wait_for(receivers)
        receivers = self._receivers()
        self._host.rng.shuffle(receivers)
        self._raced_until = time.time() + RACE_SECONDS_MAX
        sent = (clients.send_text(payment.text, HOST, self._host.port(name)) for name in receivers)
        replies = await asyncio.gather(*sent, return_exceptions=True)
        took = [name for name, reply in zip(receivers, replies, strict=True) if reply == ACCEPTED]
        if not took:
            self._raced_until = 0.0
            raise LocalError(f"no node took the transaction: {replies[0]}")
        return f"{', '.join(sorted(took))} took the transaction."

    async def _do_reorganise(self, blocks: int) -> int:
        port, cookie = self._host.port(self.plan.source), self._host.file(COOKIE)
        return await clients.reorganise(HOST, port, cookie, blocks)

    async def _tell_peer(self, name: str, payment: Payment) -> None:
        try:
            await clients.submit_transaction(*payment, HOST, self._host.port(name))
        except LocalError as error:
            raise LocalError(f"{name} did not take the transaction: {error}") from None


def _status_text(status: int) -> str:
    if status < 0:
        return f"killed by {signal.Signals(-status).name}"
    return f"exit status {status}"
