"""A network of real processes on this machine, with real sockets, disks and signals.

Each node is a child process that runs the same command as a person would. Its output is observed
line by line. Its files are in the network's folder, so that a killed node continues where it was.
With `--control`, nodes call each other through proxies, whose addresses are replaced by names
before people read them.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import time
from abc import abstractmethod
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import ClassVar, Literal, NamedTuple

import msgspec

from nonsuch import registry
from nonsuch.errors import LocalError
from nonsuch.fleets.base import ControlledFleet, Meanwhile, refusals_ignored
from nonsuch.fleets.localhost import HOST, LocalHost, hash_rate
from nonsuch.fleets.random_payments import payment
from nonsuch.live.child_processes import Child, Children
from nonsuch.live.driver import Node
from nonsuch.protocols.tokens import OFFER_VARIABLE, TOKEN_VARIABLE
from nonsuch.reporting import Fact
from nonsuch.scenarios.plans import Member, MemberFactory, Plan
from nonsuch.support.subprocesses.interpreters import command_of
from nonsuch.support.system.processes import describe_exit
from nonsuch.support.system.timers import timeout
from nonsuch.support.text.program_name import program
from nonsuch.tally import COUNT_VARIABLE, STORED_VARIABLE, HashesCounted
from nonsuch.web.observations import LINE, Observation, event_name, observed_line
from nonsuch.web.rows import About

__all__ = ["Arguments", "Demonstrated", "Order", "Ports", "ProcessFleet", "at"]

LIAR = command_of("nonsuch.fleets.liar")

NODES_MAX = 64
"""Largest number of nodes. Each process takes some fifty megabytes."""

SPARE_MEMBERS = 4
"""Members that may be added later to a network of datagrams, where each must know all others."""

LISTENING_SECONDS = 30.0
"""How long a node's start, or a transaction, is delayed until the nodes that it needs listen."""

END_SECONDS = 1.2
"""How long nodes may take to end after Ctrl-C. Then they are killed, which loses no data."""

ERROR_PREFIX = "nonsuch: "
"""The beginning of a line with which a command says why it fails."""

LAST_LINE_CHARACTERS_MAX = 200
"""Characters to show of a node's last output."""

_ADDRESS_FIELDS = ("address", "agent", "peer", "why")
"""Fields that may contain another node's address."""

Arguments = tuple[str, ...]
Ports = Sequence[int]
"""The ports at which a member reaches the nodes that it calls."""

EmitFact = Callable[[object], None]


def at(port: int) -> str:
    """The address of a port on this machine."""
    return f"{HOST}:{port}"


class Order(msgspec.Struct, frozen=True):
    """What a lying member knows: its `port`, the `ports` that it calls, and the `target` in digits.

    The order is part of a command line, which other users of the machine can read. So it holds no
    token, only the name of the environment variable that has it.
    """

    network: str
    name: str
    port: int
    ports: tuple[int, ...]
    threads: int
    rate: float
    target: str
    token_variable: str


class Demonstrated(Fact, frozen=True):
    """A line that `nonsuch up --demo` prints."""

    text: str


class NodeProcess(NamedTuple):
    """The command lines of a member: an honest one, and one that lies if the role has it."""

    member: Member
    child: Child
    lying: Child | None = None


class ProcessFleet(ControlledFleet):
    """A fleet of processes. Call `start`, then `run`, then `close`.

    A network's own class has a `plan` and the method `arguments`. In it, `threads` are the options
    for a member's threads, and `target` is a target with which all members together find a block
    as often as the plan says, both on a laptop and on a server.

    Recordings without a given path go to `recordings`. With `traffic`, jobs or transactions are
    generated. For `shown` see `ControlledFleet`.
    """

    nodes_max = NODES_MAX

    listening: ClassVar[tuple[str, ...]] = ("listening",)
    """The events with which a node says that it accepts calls."""

    members_listen: ClassVar = True
    """False if no node calls the members."""

    names_callers: ClassVar = False
    """True if the hub knows its callers only by their addresses; see `LocalHost`."""

    hub_reads: ClassVar = False
    """True if the fleet writes to the hub's standard input."""

    demo_nodes: ClassVar = 2
    cuts_links: ClassVar = False
    """For `nonsuch up --demo`: the members at the start, and whether the story cuts their links."""

    uses: ClassVar[tuple[str, ...]] = ()
    """Options of `nonsuch up` that only some networks use: "device" and "token_file"."""

    has_pool: ClassVar = False
    """True if the network has a pool, which keeps other accounts out unless an option says so."""

    liar: ClassVar[Callable[[Order, EmitFact], Node] | None] = None
    """Makes a lying member in its own process. The second argument logs a fact."""

    def __init__(
        self,
        nodes: int,
        host: LocalHost,
        *,
        recordings: Path,
        traffic: bool = True,
        hear: Callable[[Observation], None] | None = None,
        shown: bool = True,
    ) -> None:
        plan = self.plan = self.plan_on(host)
        about = About(
            plan.network,
            control=host.control,
            started=time.time(),
            liar=plan.role if type(self).liar else "",
            block_seconds=plan.block.real,
            traffic_seconds=plan.traffic.real if traffic else 0.0,
        )
        spare = SPARE_MEMBERS if host.control else 0
        coming = MemberFactory(plan, nodes, host.rng, spare)
        super().__init__(
            about,
            time.time,
            coming=coming,
            folder=recordings,
            passed=host.passed,
            hear=hear,
            shown=shown,
        )
        self._nodes = nodes
        self.host = host
        self._variables = {TOKEN_VARIABLE: host.token}  # Other users can read a command line.
        self._variables[OFFER_VARIABLE] = "1" * host.is_owners
        self._variables[STORED_VARIABLE] = "1" * shown
        self.threads = "--threads", str(host.threads)
        self.target = ""
        self.total_rate = self.rate = 0.0
        self._update_about(title=self._title(nodes))
        self._processes: dict[str, NodeProcess] = {}
        self._children = Children(self._on_output_line, self._on_node_exit, end_seconds=END_SECONDS)
        self._last_lines: dict[str, str] = {}
        self._listening: dict[str, asyncio.Event] = {}
        self._started: set[str] = set()
        self._failed_starts: dict[str, str] = {}
        self._replaced: set[str] = set()
        self._failed = asyncio.Event()

    # What a network adds, and what it may use for that.

    @abstractmethod
    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """What a person would type after `nonsuch` to start this member. The fleet adds --json."""

    @classmethod
    def plan_on(cls, host: LocalHost) -> Plan:
        """The plan for this host. Raises `LocalError` if this machine cannot run the network."""
        return cls.plan

    def kept(self, option: str, name: str) -> Arguments:
        """An option with a file in the network's folder, where a restarted node finds it."""
        return option, str(self.host.file(name))

    def listens(self, name: str) -> Arguments:
        """The options --host and --port for the node of this name."""
        return "--host", HOST, "--port", str(self.host.port(name))

    async def give_work(self, seconds: float) -> None:
        """Send a transaction every `seconds`."""
        await self.wait_for(self._members)  # Otherwise the first one would miss some nodes.
        while True:
            if not self.is_busy():
                with refusals_ignored():
                    await self.pay(payment(self.host.rng))
            await asyncio.sleep(seconds)

    def work_given(self, seconds: float) -> str:
        """A remark about the work that `give_work` generates."""
        return f"a transaction is sent every {seconds:.0f} s"

    def how_to_join(self) -> str:
        """A remark on how other programs on this machine can join; empty if none is needed."""
        if self.host.is_owners:
            return "only your own account can use this pool; --insecure lets other accounts in"
        if not self.host.token or "token_file" not in self.uses or not self.plan.hub:
            return ""
        hub, address = self.plan.hub, self._members[self.plan.hub].address
        return f"to join this {hub}, connect to {address} with the same token (--token-file)"

    # Starting and running.

    def _title(self, nodes: int) -> str:
        return f"{super()._title(nodes)} on this machine"

    async def _start(self, meanwhile: Meanwhile) -> None:
        """Raises `LocalError` also if the hub, which all others need, cannot start."""
        # The first measurement on a machine takes a while. In a thread, it does not delay signals.
        await asyncio.to_thread(hash_rate, double=self.plan.doubles)
        members = await self.first_members()
        # If no member waits for the first one, its early start would only delay `meanwhile`.
        early = 1 if members[-1].calls and not self.plan.datagrams else 0
        await self._start_members(members[:early])
        await meanwhile()
        await self._start_members(members[early:])

    async def first_members(self) -> list[Member]:
        """Choose the target, and the ports and command lines of the members at the start."""
        plan, host = self.plan, self.host
        self.total_rate, self.rate = host.hash_rates(self._nodes, double=plan.doubles)
        if plan.block.real:
            work = int(self.total_rate * plan.block.real)
            self.target = str(host.target(plan.network, work).value)
        if plan.hub:
            host.port(plan.hub)  # The first port, which others expect.
        for name in self._member_source.planned if self.members_listen else ():
            host.port(name)
        members = [*plan.first, *(self._member_source.next() for _ in range(self._nodes))]
        return [await self._prepare(member) for member in members]

    async def _start_members(self, members: Iterable[Member]) -> None:
        for member in members:
            if not self.plan.datagrams:
                await self.wait_for(member.calls)
            if self._failed.is_set():
                raise self._failure_error()
            await self.begin(member)

    async def _prepare(self, member: Member) -> Member:
        name, host, is_member = member.name, self.host, member.role == self.plan.role
        ports = tuple([await host.port_to(name, callee) for callee in member.calls])
        variables = self._variables | {COUNT_VARIABLE: "1" if self.plan.counts_hashes else ""}
        arguments = *self.arguments(member, ports), "--json"
        reads = self.hub_reads and name == self.plan.hub
        child, lying = Child(name, arguments, reads=reads, variables=variables), None
        port = host.port(name) if self.members_listen or not is_member else 0
        if is_member and self._about.liar:
            shared = host.threads, self.rate, self.target, TOKEN_VARIABLE
            order = Order(self.plan.network, name, port, ports, *shared)
            lying = Child(name, (msgspec.json.encode(order).decode(),), LIAR, variables=variables)
        member = member._replace(address=at(port) if port else "")
        self._processes[name] = NodeProcess(member, child, lying)
        self._listening[name] = asyncio.Event()
        return member

    def _forget_member(self, name: str) -> None:
        """Forget a dead member, so that another one can be added."""
        self._children.forget(name)
        self.host.forget(name)
        for by_name in (self._members, self._node_states, self._processes, self._listening):
            del by_name[name]
        for texts in (self._last_lines, self._failed_starts):
            texts.pop(name, None)
        for names in (self._started, self._cut, self.liars):
            names.discard(name)

    async def wait_for(self, names: Iterable[str]) -> None:
        """Wait until these nodes listen or have ended, but not longer than `LISTENING_SECONDS`."""
        with contextlib.suppress(TimeoutError):
            async with timeout(LISTENING_SECONDS):
                for name in tuple(names):  # Nodes may be added meanwhile.
                    if self._processes[name].member.address:
                        await self._listening[name].wait()

    async def run(self) -> None:
        """Generate jobs or transactions until cancelled.

        Raises `LocalError` if no useful node could start, or all have ended for good.
        """
        waiters = self._generate_traffic(), self._failed.wait()
        tasks: list[asyncio.Future[object]] = [asyncio.ensure_future(waiter) for waiter in waiters]
        if self.host.has_proxies:
            tasks.append(asyncio.ensure_future(self._emit_message_counts()))
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            if self._failed.is_set():
                raise self._failure_error()
            await tasks[0]
        finally:
            for task in tasks:
                task.cancel()

    async def _generate_traffic(self) -> Literal[True]:
        if self._about.traffic_seconds:
            await self.give_work(self._about.traffic_seconds)
        return await asyncio.Event().wait()

    @property
    def remarks(self) -> list[str]:
        """See `ControlledFleet`."""
        moved = [f"port {port} is taken: the next free port is used" for port in self.host.moved]
        others, name = "only commands on this machine can join", self.plan.network
        if name in registry.find(name).commands:
            others += f"; `{program()} {name}` runs a network for others"
        seconds = self._about.traffic_seconds
        work = self.work_given(seconds) if seconds else ""
        return [*moved, *filter(None, (self.how_to_join(), others, work))]

    async def close(self) -> None:
        """End all processes, then close everything else."""
        self._over = True
        await self._children.close()
        await self.host.close()
        await super().close()

    # Output of the nodes.

    def _on_output_line(self, name: str, line: str) -> None:
        observation = observed_line(line, name, time.time())
        if name in self._replaced and observation.fact == event_name(HashesCounted):
            return  # The picture already shows the next process, which would keep this rate.
        if observation.fact == LINE:  # The fleet chooses the journals, so that advice cannot help.
            line = re.sub(r"another one with --\w+ FILE", "another data folder", line)
            self._last_lines[name], observation = line, observed_line(line, name, observation.at)
        else:
            self._on_node_fact(name, observation)
        self.observe(observation)

    def _on_node_fact(self, name: str, observation: Observation) -> None:
        listens = observation.fact in self.listening
        if listens:
            self.host.proxies.open(name)
            self._listening[name].set()
        else:
            self._addresses_to_names(observation.values)
        if listens or name != self.plan.hub:
            self._started.add(name)

    def _addresses_to_names(self, values: dict[str, object]) -> None:
        for field in _ADDRESS_FIELDS:
            text = values.get(field)
            if isinstance(text, str):
                values[field] = self.host.with_names(text)

    def _mark_unreachable(self, name: str) -> None:
        """A node has ended: no other node reaches it, and nothing waits until it listens."""
        self.host.proxies.shut(name)
        self._listening[name].set()

    def _on_node_exit(self, name: str, status: int) -> None:
        self._mark_unreachable(name)
        if self._node_states[name] == "dead":
            return
        last_line = self._last_lines.pop(name, "")
        shown = last_line[:LAST_LINE_CHARACTERS_MAX]
        text = f"killed by {describe_exit(status)}" if status < 0 else describe_exit(status)
        self._on_node_ended(name, f"{text} ({shown})" if shown else text)
        if name not in self._started:
            self._failed_starts[name] = last_line.removeprefix(ERROR_PREFIX) or text
            if self._has_start_failed():
                self._failed.set()
        if self._have_all_exited():
            self._failed.set()

    def _have_all_exited(self) -> bool:
        """Whether all processes have ended, and no dashboard can start them again."""
        lives = {self._node_states.get(name) for name in self._processes}
        return lives == {"dead"} and not self._about.control

    def _has_start_failed(self) -> bool:
        """Whether the network cannot work: its hub could not start, or no other node could."""
        needed = {member.name for member in self.plan.first}
        failed = self._failed_starts.keys()
        return bool(needed & failed) or failed >= self._processes.keys() - needed

    def _failure_error(self) -> LocalError:
        if self._have_all_exited() and not self._has_start_failed():
            return LocalError("all nodes have exited; the lines above say why")
        for member in self.plan.first:
            if member.name in self._failed_starts:
                return LocalError(f"{member.name} cannot start: {self._failed_starts[member.name]}")
        name, why = next(iter(self._failed_starts.items()))
        return LocalError(f"no {self.plan.noun} can start; {name}: {why}")

    # Actions.

    async def _do_begin(self, name: str, *, lies: bool) -> None:
        process = self._processes[name]
        self.host.proxies.shut(name)
        if name in self._children.running:
            self._replaced.add(name)
            await self._children.stop(name)
        self._replaced.discard(name)
        self._listening[name].clear()
        self._last_lines.pop(name, None)
        self._failed_starts.pop(name, None)
        child = process.lying if lies else process.child
        assert child is not None, "checked by `lie`"
        try:
            await self._children.start(child)
        except BaseException:
            self._mark_unreachable(name)
            raise

    async def _do_kill(self, name: str) -> None:
        # First, or another node might reach the proxy once more, and report a second loss.
        self.host.proxies.shut(name)
        await self._children.kill(name)
        self._mark_unreachable(name)  # It may have said that it listens, which opens the proxy.

    def _do_freeze(self, name: str) -> None:
        self._children.freeze(name)

    def _do_thaw(self, name: str) -> None:
        self._children.thaw(name)

    def _do_isolate(self, alone: set[str]) -> None:
        self.host.links().isolate(alone)

    def _do_lose(self, share: float) -> None:
        self.host.links().loss = share
