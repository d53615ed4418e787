"""What all fleets share: the state of each node, and actions on nodes.

Each action is checked against the known state, carried out by the fleet's own `_do_…` method, and
reported. Actions run one at a time, in the order in which they were requested.

All observations, of nodes and of the fleet itself, go through `observe`: to the feed and its
picture, and to other listeners. `recordings.py` records what the feed gets.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Literal, Self

import msgspec

from nonsuch import registry
from nonsuch.errors import LocalError
from nonsuch.fleets.message_counts import REPORT_SECONDS, MessageCounter
from nonsuch.fleets.random_payments import SENDER, Payment
from nonsuch.scenarios.plans import Member, MemberFactory, Plan
from nonsuch.support.text.formatting import plural
from nonsuch.web import fleet
from nonsuch.web.fleet import Fleet, UnknownNode, Unsupported
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.rows import About

if TYPE_CHECKING:
    from nonsuch.fleets.recordings import Recordings
    from nonsuch.web.feed import Feed
    from nonsuch.web.mining import Mining

CLIENT = "client"
"""The name that people see for all clients."""

NAMES_SHOWN = 12

NodeStatus = Literal["up", "frozen", "dead"]

Meanwhile = Callable[[], Awaitable[None]]
"""Work of the caller that is done while a fleet starts."""


async def _do_nothing() -> None:
    pass


@contextmanager
def refusals_ignored() -> Iterator[None]:
    """For the fleet's own traffic, which fails while no node runs. `Unsupported` is a mistake."""
    try:
        yield
    except Unsupported as error:
        raise LocalError(f"{error}, but its plan has traffic: define `pay` and `send`") from None
    except LocalError:
        pass


class ControlledFleet(Fleet, ABC):
    """A fleet that can be controlled. Use it in one event loop only.

    A network's own class names its `plan`, and adds the actions that only it has.

    `clock` gives the time for observations. Recordings without a given path go to `folder`.
    `coming` yields the members, of which there may be `nodes_max`. `passed` counts the messages
    between them, as far as the fleet sees them. A fleet that is not `shown` neither draws a picture
    nor records.
    """

    plan: Plan
    nodes_max: int

    with_coins = ""
    """The import path of the class that `nonsuch up --coins` takes instead, if there is one."""

    @classmethod
    def load_with_coins(cls, advice: str) -> type[Self]:
        """The subclass that `with_coins` names. Raises `LocalError` without one."""
        name = cls.plan.network
        if not cls.with_coins:
            raise LocalError(f"the network {name!r} has no coins: {advice}")
        return registry.find(name).load_class(cls.with_coins, cls)

    def __init__(
        self,
        about: About,
        clock: Callable[[], float],
        *,
        coming: MemberFactory,
        folder: Path,
        passed: MessageCounter,
        hear: Callable[[Observation], None] | None = None,
        shown: bool = True,
    ) -> None:
        super().__init__(about)
        self.kind = self.plan.title
        if about.virtual:
            self.kind = self.kind.replace("a ", "a simulated ", 1)
        self.is_shown = shown
        self._folder = folder
        self._clock = clock
        self._listener = hear
        self._acting = asyncio.Lock()
        self._member_source = coming
        self._message_counter = passed
        self._members: dict[str, Member] = {}
        self._node_states: dict[str, NodeStatus] = {}
        self.liars: set[str] = set()
        self._cut: set[str] = set()
        self._loss = 0.0
        self._over = False

    # State.

    @cached_property
    def feed(self) -> Feed:
        """The picture of the network, for browsers."""
        from nonsuch.web.feed import Feed  # A fleet that is not shown starts sooner without them.
        from nonsuch.web.picture import Picture

        return Feed(Picture(self._about), clock=self._clock)

    @cached_property
    def recordings(self) -> Recordings:
        """The recordings of the feed."""
        from nonsuch.fleets.recordings import Recordings

        def show(on: bool) -> None:
            self._update_about(recording=on)

        return Recordings(self.feed, self._folder, self._current_state_facts, self.tell, show)

    @property
    def members(self) -> list[Member]:
        """All nodes, including dead ones."""
        return list(self._members.values())

    @property
    def running(self) -> set[str]:
        """Names of the nodes that run and are not frozen."""
        return {name for name, life in self._node_states.items() if life == "up"}

    def observe(self, observation: Observation) -> None:
        """Pass on an observation."""
        if self._over:
            return  # The nodes end because the fleet ends: that is no event of the network.
        if self.is_shown:
            self.feed.observe(observation)
        if self._listener is not None:
            self._listener(observation)

    def tell(self, fact: object) -> None:
        """Report a fact about the fleet itself."""
        self.observe(observed_fact(fact, "", self._clock()))

    @property
    def remarks(self) -> list[str]:
        """Notes for the person that started the network, one on each line."""
        return []

    # Each kind of fleet implements these.

    @abstractmethod
    async def _start(self, meanwhile: Meanwhile) -> None:
        """Start all members, and await `meanwhile` once. Raises `LocalError` if that fails."""

    def _title(self, nodes: int) -> str:
        """A title for people, with the number of nodes that `add` can change."""
        return f"{self.kind[0].upper()}{self.kind[1:]}: {plural(nodes, self.plan.noun)}"

    @abstractmethod
    async def run(self) -> None:
        """Keep the network going until cancelled."""

    @abstractmethod
    async def _do_begin(self, name: str, *, lies: bool) -> None:
        """Start a node. If it still runs, end it first."""

    @abstractmethod
    async def _do_kill(self, name: str) -> None:
        """Kill a node at once."""

    @abstractmethod
    def _do_freeze(self, name: str) -> None:
        """Freeze a node."""

    @abstractmethod
    def _do_thaw(self, name: str) -> None:
        """Let a frozen node continue."""

    @abstractmethod
    def _do_isolate(self, alone: set[str]) -> None:
        """Cut each of these nodes off from all others, and restore all other links."""

    @abstractmethod
    def _do_lose(self, share: float) -> None:
        """Lose this share of messages from now on."""

    @abstractmethod
    async def _prepare(self, member: Member) -> Member:
        """Prepare what a new member needs before its first start."""

    # What a network may add.

    async def pay(self, payment: Payment) -> str:
        """Send a transaction, and return a sentence that names the nodes which took it."""
        raise self.unsupported("take transactions")

    def is_busy(self) -> bool:
        """Whether the fleet should leave out its next transaction."""
        return False

    def mining(self, token: str) -> Mining | None:
        """What lets the pages of the dashboard mine; None if they cannot."""
        return None

    def unsupported(self, what: str) -> Unsupported:
        """See `Fleet`."""
        return Unsupported(f"{self.kind} cannot {what}")

    async def start(self, meanwhile: Meanwhile = _do_nothing) -> None:
        """Start all members. Raises `LocalError` if that fails.

        The fleet awaits `meanwhile` once, if possible while it would wait for its first process.
        Actions that are requested during the start run afterwards.
        """
        async with self._acting:
            await self._start(meanwhile)

    # Actions.

    async def begin(self, member: Member) -> None:
        """Start a new node. Raises `LocalError` if that fails."""
        self._members[member.name] = member
        await self._start_node(member.name, lies=False, again=False)

    async def _start_node(self, name: str, *, lies: bool, again: bool) -> None:
        started = _started_fact(self._members[name], lies=lies, again=again)
        self.tell(msgspec.structs.replace(started, counted=self.plan.counts_hashes))
        self._node_states[name] = "up"
        (self.liars.add if lies else self.liars.discard)(name)
        try:
            await self._do_begin(name, lies=lies)
        except LocalError as error:
            self._on_node_ended(name, str(error))
            raise
        self._report_still_cut_off(name)

    def _on_node_ended(self, name: str, why: str) -> None:
        """Note that a node has ended by itself."""
        self._node_states[name] = "dead"
        self.tell(fleet.ProcessEnded(name, why))

    def _report_still_cut_off(self, name: str) -> None:
        """Report again that a node is cut off, after it was started or thawed."""
        if name in self._cut:
            self.tell(fleet.NodeCut(name))

    async def kill(self, name: str) -> str:
        """See `Fleet`."""
        async with self._acting:
            self._require_running(name)
            self._node_states[name] = "dead"
            # Report it first, since the other nodes notice at once.
            self.tell(fleet.ProcessKilled(name))
            await self._do_kill(name)
        return f"{name} was killed."

    async def freeze(self, name: str) -> str:
        """See `Fleet`."""
        async with self._acting:
            if self._require_running(name) == "frozen":
                raise LocalError(f"{name} is frozen already")
            self._do_freeze(name)
            self._node_states[name] = "frozen"
            self.tell(fleet.ProcessFrozen(name))
        return f"{name} was frozen."

    async def thaw(self, name: str) -> str:
        """See `Fleet`."""
        async with self._acting:
            if self._require_running(name) != "frozen":
                raise LocalError(f"{name} is not frozen")
            self._do_thaw(name)
            self._node_states[name] = "up"
            self.tell(fleet.ProcessThawed(name))
            self._report_still_cut_off(name)
        return f"{name} was resumed."

    async def restart(self, name: str) -> str:
        """See `Fleet`."""
        async with self._acting:
            self._node_state(name)
            await self._start_node(name, lies=False, again=True)
        return f"{name} was restarted."

    async def lie(self, name: str) -> str:
        """See `Fleet`."""
        async with self._acting:
            self._node_state(name)
            if name in self.liars:
                raise LocalError(f"{name} cheats already; restart it, and it is honest again")
            if self._members[name].role != self._about.liar:
                raise Unsupported(f"{name} cannot cheat: {self._explain_who_can_cheat()}")
            await self._start_node(name, lies=True, again=True)
            self.tell(fleet.LiesTold(name, self.plan.lie))
        return f"{name} was restarted, and cheats: {self.plan.lie}."

    def _explain_who_can_cheat(self) -> str:
        liar = self._about.liar
        return f"in {self.kind}, only nodes of the kind {liar} can" if liar else "no node here can"

    async def cut(self, name: str) -> str:
        """See `Fleet`."""
        async with self._acting:
            self._check_awake(name)
            if name in self._cut:
                raise LocalError(f"{name} is cut off already")
            self._do_isolate(self._cut | {name})
            self._cut.add(name)
            self.tell(fleet.NodeCut(name))
        return f"{name} was cut off from all others."

    async def mend(self, name: str) -> str:
        """See `Fleet`."""
        async with self._acting:
            self._node_state(name)
            if name not in self._cut:
                raise LocalError(f"{name} is not cut off")
            self._check_awake(name)
            self._do_isolate(self._cut - {name})
            self._cut.discard(name)
            self.tell(fleet.NodeMended(name))
        return f"{name} can reach the others again."

    def _next_miner_member(self, role: str) -> Member:
        if role != self.plan.role:
            raise LocalError(f"{self.kind} cannot have another {role}")
        if self._member_count(role) >= self.nodes_max:
            raise LocalError(f"the limit of {self.nodes_max:,} nodes is reached")
        if self._member_source.is_full():
            raise Unsupported(
                f"all {self._member_source.created} miners that know each other were started:"
                " start the network with a higher --nodes"
            )
        return self._member_source.next()

    def _member_count(self, role: str) -> int:
        return sum(member.role == role for member in self._members.values())

    async def add(self, role: str) -> str:
        """See `Fleet`."""
        return f"{await self._add_node(role)} was started."

    async def _add_node(self, role: str) -> str:
        async with self._acting:
            member = await self._prepare(self._next_miner_member(role))
            self._update_about(title=self._title(self._member_count(role) + 1))
            await self.begin(member)
            if self._cut:
                self._do_isolate(self._cut)
            self._update_about(full=self._member_source.is_full())
            self.tell(fleet.Asked(f"{member.name} was added."))
        return member.name

    async def lose(self, share: float) -> str:
        """See `Fleet`."""
        if not 0 <= share <= 1:
            raise LocalError(f"the share of lost messages must be between 0 and 1, not {share:g}")
        if not self.plan.datagrams:
            raise Unsupported(
                f"{self.kind} uses TCP, which sends lost data again: only a network that uses"
                " datagrams can lose messages"
            )
        async with self._acting:
            self._do_lose(share)
            self._loss = share
            self.tell(fleet.LossSet(share))
        if not share:
            return "No more messages are lost from now on."
        return f"{share:.0%} of all messages are lost from now on."

    async def heal(self) -> str:
        """See `Fleet`."""
        async with self._acting:
            if self._cut:
                self._do_isolate(set())
            if self._loss:
                self._do_lose(0.0)
            self._cut, self._loss = set(), 0.0
            self.tell(fleet.Healed())
        return "All nodes can reach each other again, and no more messages are lost."

    async def transact(self, text: str) -> str:
        """See `Fleet`."""
        return await self.pay(Payment(SENDER, text))

    def receivers(self) -> list[str]:
        """Nodes that can take a transaction. Raises `LocalError` if there is none."""
        lives = self._node_states.items()
        receivers = [name for name, life in lives if life == "up" and name != self.plan.hub]
        if not receivers:
            raise LocalError(f"no {self.plan.noun} is running: restart one")
        return receivers

    def _node_state(self, name: str) -> NodeStatus:
        if name not in self._members:
            names = list(self._members)
            more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
            listed = ", ".join(names[:NAMES_SHOWN])
            raise UnknownNode(f"there is no node {name[:80]!r}; the nodes are {listed}{more}")
        return self._node_states[name]

    def _require_running(self, name: str) -> NodeStatus:
        life = self._node_state(name)
        if life == "dead":
            raise LocalError(f"{name} is not running: restart it first")
        return life

    def _check_awake(self, name: str) -> None:
        """Raise `LocalError` if a node is dead or frozen: its links make no difference then."""
        if self._require_running(name) == "frozen":
            raise LocalError(f"{name} is frozen: resume (thaw) it first")

    async def record(self, *, on: bool) -> str:
        """See `Fleet`."""
        return self.recordings.begin() if on else await self.recordings.end()

    def recording(self) -> Path | None:
        """See `Fleet`."""
        return self.recordings.paths[-1] if self.recordings.paths else None

    # Reports.

    def _current_state_facts(self) -> Iterator[object]:
        for member in self._members.values():
            life = self._node_states[member.name]
            started = _started_fact(member, lies=member.name in self.liars)
            yield msgspec.structs.replace(started, earlier=True)
            if member.name in self._cut:
                yield fleet.NodeCut(member.name)
            if life == "dead":
                yield fleet.ProcessStopped(member.name)
            elif life == "frozen":
                yield fleet.ProcessFrozen(member.name)
        if self._loss:
            yield fleet.LossSet(self._loss)
        yield from map(fleet.ProcessReady, sorted(self.running))

    async def _emit_message_counts(self) -> None:
        """Report the messages between nodes from now on, while they are shown or recorded."""
        while True:
            fact = self._message_counter.report(self._clock())
            if fact is not None and fact.seconds > 0 and (self.feed.clients or self.feed.listener):
                self.tell(fact)
            await asyncio.sleep(REPORT_SECONDS)

    def _update_about(self, **changed: object) -> None:
        """Change these fields of the description, also for browsers."""
        self._about = msgspec.structs.replace(self._about, **changed)
        if self.is_shown:
            self.feed.describe(self._about)

    async def close(self) -> None:
        """End all nodes, and write the recording to disk."""
        self._over = True
        if self.is_shown:
            await self.recordings.close()


def _started_fact(member: Member, *, lies: bool, again: bool = False) -> fleet.ProcessStarted:
    return fleet.ProcessStarted(
        member.name,
        member.role,
        member.address,
        rate=member.rate,
        lies=lies,
        again=again,
        calls=member.calls,
    )
