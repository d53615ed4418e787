"""The base of all cores: effects, planned times, and connections.

`nonsuch.node` says what a core is. A `BaseCore` calls the method of an event's name, such as
`on_searched`, and returns what the core has asked for meanwhile, in this order:

    class Clock(BaseCore):
        def on_started(self, event: Started) -> None:
            self.strike()

        def strike(self) -> None:
            self.emit(Struck(self.now))
            self.at(self.now + 60.0, self.strike)

A core that other nodes connect to is a `Server`. It has a `Session` for each connection, limits
their number, and ends those that are silent or send too many errors. A core that keeps a connection
to a server is a `Caller`. Its `Link` connects again when the connection has ended. A `Server` may
have links too, one for each other server that it calls.

The parts of a large core get the core itself, and use the same methods.
"""

from __future__ import annotations

import heapq
import math
import random
from collections import Counter
from collections.abc import Callable, Hashable, Mapping
from functools import partial

import msgspec

from nonsuch import node
from nonsuch.errors import RemoteError, RemoteProtocolError
from nonsuch.reporting import Fact
from nonsuch.support.basics.token_buckets import ErrorBudget

__all__ = [
    "BaseCore",
    "Caller",
    "Link",
    "LinkLost",
    "LinkReached",
    "Server",
    "Session",
    "Unexpected",
]

FULL_REPORT_SECONDS = 10.0
"""Shortest time between two reports that the connection limit is reached."""

LATE_SECONDS = 0.001
"""If a tick is later than this, the node's own process stood still: it was frozen, or very busy."""

READING_SECONDS_MAX = 1.0
"""How long a core then reads what came meanwhile, before it takes others for silent. If the process
stood still for a shorter time, this takes as long."""

PAUSE_SECONDS_MIN = 1.0
"""If a plan is later than this, the node was paused, and that time counts against no other node."""

SLOWEST_RATE = 500.0
"""Bytes a second on the slowest line. A sender cannot see how far its long message has come, so it
waits for the answer at least as long as the message takes at this rate."""

REPLACED_MAX = 64
"""Replaced plans that may stay in the heap, beside as many as there are plans."""

_SILENCE = object()
"""In the key of a `Server`'s own plans, so that they differ from all keys of its subclass."""


class Unexpected(RemoteProtocolError):
    """A valid message that no correct peer sends now. `where` is, for example, "from a miner"."""

    def __init__(self, message: object, where: str) -> None:
        super().__init__(f"unexpected message {where}: {type(message).__name__}")


class LinkReached(Fact, frozen=True):
    """A `Link` has reached its server, after `attempts` attempts."""

    address: str
    attempts: int


class LinkLost(Fact, frozen=True):
    """A `Link` has lost its server, or cannot reach it. `address` is the `name` of the link."""

    address: str
    why: str


class BaseCore(node.Checked):
    """A core without behaviour. `origin_seconds` is the Unix time when the driver's clock showed 0.

    `now` is the time of the present event. `counts` are the core's statistics. At `resumed_at` the
    node's latest pause has ended, such as Ctrl-Z. Time limits for other nodes begin again then.
    """

    takes_receiving = True

    def __init__(self, origin_seconds: float = 0.0) -> None:
        self.now = 0.0
        self.resumed_at = -math.inf
        self.counts: Counter[str] = Counter()
        self.origin_seconds = origin_seconds
        self.has_ended = False
        self._late_seconds = 0.0
        self._effects: list[node.Effect] = []
        self._plans: dict[Hashable, tuple[float, int, Callable[[], None]]] = {}
        self._heap: list[tuple[float, int, Hashable]] = []
        self._plan_count = 0
        self._receiving_at: dict[int, float] = {}

    def handle(self, event: node.Event, now: float) -> list[node.Effect]:
        """Take one event; see `nonsuch.node`."""
        if self.has_ended:
            return []
        if now > self.now + PAUSE_SECONDS_MIN:
            self._detect_process_pause(now)
        self.now = now
        if isinstance(event, node.Received) and event.peer != node.LOCAL:
            self.on_received(event)  # First, because most events are messages.
        elif isinstance(event, node.Receiving):
            self._receiving_at[event.peer] = now
            return []
        else:
            if isinstance(event, node.Disconnected):
                self._receiving_at.pop(event.peer, None)
            self._dispatch_event(event)
        if not self.has_ended:
            self.settle()
        effects, self._effects = self._effects, []
        return effects

    def _detect_process_pause(self, now: float) -> None:
        deadline = self.deadline()
        if deadline is not None and now > deadline + PAUSE_SECONDS_MIN:
            self.resumed_at = now

    def _dispatch_event(self, event: node.Event) -> None:
        match event:
            case node.Received():
                self._on_local_message(event.message)
            case node.Searched():
                self.on_searched(event)
            case node.Advanced():
                self.on_advanced(event)
            case node.Tick():
                self._run_due_timers()
            case node.Connected():
                self.on_connected(event)
            case node.Disconnected():
                self.on_disconnected(event)
            case node.Erred():
                self.on_erred(event)
            case node.Started():
                self.on_started(event)
            case node.Stopping():
                self.on_stopping(event)
            case _:
                pass  # `handle` has taken `Receiving`.

    def _on_local_message(self, message: object) -> None:
        if isinstance(message, node.Clock):
            self.origin_seconds = message.unix - self.now
        else:
            self.on_local(message)

    # Events. A core has a method for each event that concerns it.

    def on_started(self, event: node.Started) -> None:
        """The core begins. `event.records` are what it has persisted before."""

    def on_connected(self, event: node.Connected) -> None:
        """A connection is open."""

    def on_received(self, event: node.Received) -> None:
        """A peer has sent a message."""

    def on_local(self, message: object) -> None:
        """The node's own user, or its driver, has sent a message."""

    def on_erred(self, event: node.Erred) -> None:
        """A peer has sent invalid bytes."""

    def on_disconnected(self, event: node.Disconnected) -> None:
        """A connection has ended, or could not be made."""

    def on_searched(self, event: node.Searched) -> None:
        """A search has ended."""

    def on_advanced(self, event: node.Advanced) -> None:
        """A search has tried more nonces."""

    def on_stopping(self, event: node.Stopping) -> None:
        """The node is about to stop."""

    def settle(self) -> None:
        """Do what follows from an event, after its own method."""

    # Effects.

    def do(self, *effects: node.Effect) -> None:
        """Add effects."""
        self._effects += effects

    def send(self, peer: int, message: object, *, at_once: bool = False) -> None:
        """Send a message. If it goes `at_once`, it does not wait for the disk."""
        self._effects.append(node.Send(peer, message, at_once))

    def close(self, peer: int, why: str) -> None:
        """End a connection."""
        self._effects.append(node.Close(peer, why))

    def emit(self, fact: object) -> None:
        """Report a fact to people."""
        self._effects.append(node.Emit(fact))

    def keep(self, subject: str, record: object) -> None:
        """Write a record to disk, behind the earlier ones of its subject."""
        self._effects.append(node.Persist(subject, record))

    def replace(self, subject: str, record: object) -> None:
        """Write a record to disk, instead of all earlier ones of its subject; None removes them."""
        self._effects.append(node.Persist(subject, record, replaces=True))

    def end(self) -> None:
        """Ignore all further events."""
        self.has_ended = True

    def finish(self) -> None:
        """The work is done: the driver can stop."""
        self.end()
        self._effects.append(node.Finish())

    # Times.

    @property
    def unix(self) -> float:
        """The Unix time of the present event."""
        return self.origin_seconds + self.now

    def at(self, when: float, act: Callable[[], None], key: Hashable = None) -> None:
        """Call `act` at this time.

        This replaces the plan with the same key. Without a key, `act` itself is the key.
        """
        key = act if key is None else key
        self._plan_count += 1
        self._plans[key] = when, self._plan_count, act
        heapq.heappush(self._heap, (when, self._plan_count, key))
        if len(self._heap) > 2 * len(self._plans) + REPLACED_MAX:
            self._heap = [(when, number, key) for key, (when, number, _) in self._plans.items()]
            heapq.heapify(self._heap)

    def at_silence(self, when: float, act: Callable[[], None], key: Hashable = None) -> None:
        """Plan `act`, which takes another node for silent: plan it anew when that node is heard.

        If this process stood still, messages may wait to be read. Then `act` is called later.
        """
        key = act if key is None else key
        self.at(when, partial(self._on_silence_deadline, act, key), key)

    def _on_silence_deadline(self, act: Callable[[], None], key: Hashable) -> None:
        if self.now < self.resumed_at + READING_SECONDS_MAX:
            self.at(self.resumed_at + READING_SECONDS_MAX, act, key)
        elif self._late_seconds > LATE_SECONDS:
            self.at(self.now + min(self._late_seconds, READING_SECONDS_MAX), act, key)
        else:
            act()

    def receiving_at(self, peer: int) -> float:
        """When a part of a long message last came over this connection; `-inf` if none has."""
        return self._receiving_at.get(peer, -math.inf)

    def expect_from(
        self, peer: int, seconds: float, act: Callable[[], None], key: Hashable = None
    ) -> None:
        """Wait for a message: call `act` after `seconds` in which no part of a long one has come.

        On a slow line, the message or those before it may take any time. A hostile peer can thus
        delay `act` for ever, so no other peer's work may depend on it.
        """
        key = act if key is None else key
        self.at_silence(self.now + seconds, partial(self._on_wait, peer, seconds, act, key), key)

    def _on_wait(self, peer: int, seconds: float, act: Callable[[], None], key: Hashable) -> None:
        if (when := self.receiving_at(peer) + seconds) > self.now:
            self.at_silence(when, partial(self._on_wait, peer, seconds, act, key), key)
        else:
            act()

    def cancel(self, key: Hashable) -> None:
        """Remove a plan, if there is one."""
        self._plans.pop(key, None)

    def planned_at(self, key: Hashable) -> float:
        """The time of a plan; infinite without one."""
        plan = self._plans.get(key)
        return math.inf if plan is None else plan[0]

    def deadline(self) -> float | None:
        """The time of the first plan; None without any."""
        heap, plans = self._heap, self._plans
        while heap and not self.has_ended:
            when, number, key = heap[0]
            plan = plans.get(key)
            if plan is not None and plan[1] == number:
                return when if when < math.inf else None
            heapq.heappop(heap)  # It was replaced, or removed.
        return None

    def _run_due_timers(self) -> None:
        when = self.deadline()
        self._late_seconds = 0.0 if when is None else self.now - when
        while when is not None and when <= self.now:
            _, _, key = heapq.heappop(self._heap)
            self._plans.pop(key)[2]()
            when = self.deadline()


class Session(msgspec.Struct, eq=False):
    """A connection. `role` is empty until the other end has said what it is.

    The core last got a message at `heard_at`. If this node has made the connection, `link` is set,
    and the limit of connections does not apply.
    """

    number: int
    address: str
    since: float
    role: str = ""
    heard_at: float = 0.0
    errors: ErrorBudget | None = None
    link: Link | None = None


class Server[S: Session](BaseCore):
    """A core with connections that other nodes make: `connections_max` of them at once.

    Their errors are charged to `error_budget`, which fills again within an hour. The other end must
    say what it is within `hello_seconds`, and must never be silent for `silent_seconds`. If the
    core ends a connection because of a fault of the other end, `dropped` makes the fact for people,
    from the address and the reason, or None if it is no news.

    To call another server, make a `Link` with this core and the `name` of that server. The core
    dials it at the start, and again after each loss, until `unlink`. Its connections come to
    `on_connected` like all others, and `admit` sets the `link` of their sessions.
    """

    noun = "connection"
    """What the limit counts, for messages to people."""

    # Values of the class, because a subclass may make its links before it calls `__init__`.
    _kept_links: Mapping[str, Link] = {}
    _dials_links = False
    _opening: tuple[Link, node.Connected] | None = None

    def __init__(
        self,
        connections_max: int,
        error_budget: int,
        *,
        dropped: Callable[[str, str], object] | None = None,
        hello_seconds: float = math.inf,
        silent_seconds: float = math.inf,
        origin_seconds: float = 0.0,
    ) -> None:
        super().__init__(origin_seconds)
        self.sessions: dict[int, S] = {}
        self._connections_max = connections_max
        self._error_budget = error_budget
        self._dropped = dropped
        self._hello_seconds = hello_seconds
        self._silent_seconds = silent_seconds
        self._full_reported_at = -math.inf

    # What a server adds.

    def take(self, session: S, message: object) -> None:
        """Take a message. A `RemoteError` is charged to the connection."""

    def left(self, session: S, why: str) -> None:
        """A connection has ended and is no longer in `sessions`."""

    def last_word(self, reason: str, *, final: bool) -> object:
        """The message before the core ends a connection; None to say nothing.

        It is `final` if the other end need not try again.
        """
        return None

    def silence_allowed(self, session: S) -> float:
        """How long this connection may be silent, in seconds."""
        return self._silent_seconds

    # Links. Each step follows the event's own method, and is left out if that method has taken it.

    def _register_link(self, link: Link) -> None:
        self._kept_links = {**self._kept_links, link.name: link}
        if self._dials_links:
            self.at(self.now, link.dial)

    def unlink(self, link: Link, why: str) -> None:
        """End the connection of a link, and do not dial it again."""
        self._kept_links = {kept.name: kept for kept in self._kept_links.values() if kept != link}
        self.cancel(link.dial)
        link.close(why)

    def _dispatch_event(self, event: node.Event) -> None:
        match event:
            case node.Started():
                self._dial_links_at_start(event)
            case node.Connected(dialled=str(name)) if name in self._kept_links:
                self._on_link_connected(self._kept_links[name], event)
            case node.Disconnected() if self._kept_links:
                self._on_link_disconnected(event)
            case node.Stopping():
                self._kept_links = {}  # The driver ends all connections now, which is no loss.
                self.on_stopping(event)
            case _:
                super()._dispatch_event(event)

    def _dial_links_at_start(self, event: node.Started) -> None:
        self.on_started(event)
        self._dials_links = True
        for link in self._kept_links.values():
            if not (self.has_ended or link.attempts or self.planned_at(link.dial) < math.inf):
                link.dial()

    def _on_link_connected(self, link: Link, event: node.Connected) -> None:
        self._opening = link, event
        self.on_connected(event)
        self._opening = None
        link._mark_connected_once(event)

    def _on_link_disconnected(self, event: node.Disconnected) -> None:
        lost = [(link, link._losses) for link in self._kept_links.values() if link.is_of(event)]
        self.on_disconnected(event)
        for link, losses in lost:
            if link._losses == losses and link.name in self._kept_links and not self.has_ended:
                link.disconnected(event)

    # Connections.

    def admit(self, session: S) -> bool:
        """Add a connection if there is room for it, or else end it."""
        if session.link is None and self._opening is not None:
            session.link, event = self._opening
            session.link._mark_connected_once(event)
        if session.link is None and len(self.sessions) >= self._connections_max:
            is_news = self.now >= self._full_reported_at + FULL_REPORT_SECONDS
            if is_news:
                self._full_reported_at = self.now
            reason = f"{self.noun} limit reached ({self._connections_max})"
            self._close_session(session, reason, final=False, is_news=is_news)
            return False
        self.sessions[session.number] = session
        session.heard_at = self.now
        self.check_on(session)
        return True

    def look_at(self, session: S, when: float) -> None:
        """Check at this time whether a connection is silent for too long."""
        self.at_silence(when, partial(self.check_on, session), key=(_SILENCE, session.number))

    def next_look_at(self, session: S) -> float:
        """The time that `look_at` has planned; infinite without one."""
        return self.planned_at((_SILENCE, session.number))

    def check_on(self, session: S) -> None:
        """End a connection that is silent for too long, or look again when it may be."""
        if session.role:
            since = max(session.heard_at, self.receiving_at(session.number))
            allowed, fault = self.silence_allowed(session), "silent for"
        else:
            allowed, since, fault = self._hello_seconds, session.since, "no hello within"
        if self.now >= since + allowed:
            self.drop(session, f"{fault} {allowed:g} s")
        elif since + allowed < math.inf:
            self.look_at(session, since + allowed)

    def extend_hello(self, session: S) -> None:
        """Wait twice as long for the hello of a connection that needs a round trip before it."""
        self.look_at(session, session.since + 2 * self._hello_seconds)

    def greeted(self, session: S, role: str) -> None:
        """The other end has said what it is."""
        session.role = role
        self.cancel((_SILENCE, session.number))
        self.check_on(session)

    def on_received(self, event: node.Received) -> None:
        """Pass a message on to `take`."""
        session = self.sessions.get(event.peer)
        if session is None:
            return  # The core has already ended this connection.
        session.heard_at = self.now
        try:
            self.take(session, event.message)
        except RemoteError as error:
            self.charge(session, error.cost, str(error))

    def on_erred(self, event: node.Erred) -> None:
        """Charge invalid bytes."""
        if (session := self.sessions.get(event.peer)) is not None:
            self.charge(session, event.cost, event.reason)

    def on_disconnected(self, event: node.Disconnected) -> None:
        """Remove a connection that has ended."""
        if (session := self.sessions.get(event.peer)) is not None:
            self._remove_session(session, event.why)

    def charge(self, session: S, cost: int, reason: str) -> None:
        """Charge a connection for an error, and end it when its budget is spent."""
        if not cost:
            return
        self.counts["errors"] += 1
        if session.errors is None:  # Most connections never need one.
            session.errors = ErrorBudget(self._error_budget)
        if not session.errors.forgives(self.now, cost):
            self.drop(session, reason)

    def drop(self, session: S, reason: str, *, final: bool = False) -> None:
        """End a connection, send the other end the reason, and report it. Once is enough."""
        if self.sessions.get(session.number) is session:
            self._remove_session(session, reason)
            self._close_session(session, reason, final=final)

    def release(self, session: S, why: str) -> None:
        """End a connection that is not needed any more, without a report."""
        self._remove_session(session, why)
        self.close(session.number, why)

    def _remove_session(self, session: S, why: str) -> None:
        del self.sessions[session.number]
        self.cancel((_SILENCE, session.number))
        self.left(session, why)

    def _close_session(self, session: S, reason: str, *, final: bool, is_news: bool = True) -> None:
        self.counts["dropped"] += 1
        if (word := self.last_word(reason, final=final)) is not None:
            self.send(session.number, word)
        self.close(session.number, reason)
        if not self._dropped or not is_news or (session.link and session.link.told):
            return  # A server that is already reported as lost is tried again without reports.
        if (fact := self._dropped(session.address, reason)) is not None:
            self.emit(fact)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        callers = sum(session.link is None for session in self.sessions.values())
        assert callers <= self._connections_max
        assert all(session.number == number for number, session in self.sessions.items())


class Link:
    """The connection that a node keeps to a server. `peer` is its number; 0 if it is not usable.
    `number` is the same, until the connection has really ended.

    When it ends, another one is made, after a wait that doubles up to a maximum. A `Caller` or a
    `Server` calls `dial`, `connected` and `disconnected` for it. `name` is the address of the
    server as the driver knows it.

    The link reports once that the server is gone (`LinkLost`), and once that it is back
    (`LinkReached`), however many attempts lie between. `told` says whether the loss was reported.
    `lost` and `reached` make other facts instead. Without `reached`, an open connection is enough.
    With it, the core calls `welcomed` and `settled` when its protocol says so.
    """

    def __init__(
        self,
        core: BaseCore,
        rng: random.Random,
        *,
        reached: Callable[[str, int], object] | None = None,
        lost: Callable[[str], object] | None = None,
        name: str = "",
        backoff: node.Backoff | None = None,
    ) -> None:
        self.peer = 0
        self.address = ""
        self.attempts = self._losses = 0
        self.backoff = backoff or node.Backoff()
        self._core = core
        self._rng = rng
        self._reached = reached
        self._lost = lost or partial(LinkLost, name)
        self.name = name
        self.number = 0
        self.told = False
        self._connected_at = 0.0
        self._has_settled = self._is_welcomed = False
        if isinstance(core, Server):
            core._register_link(self)

    def dial(self) -> None:
        """Connect, now."""
        self._core.cancel(self.dial)
        self.attempts += 1
        self._core.do(node.Dial(self.name))

    def connected(self, event: node.Connected) -> None:
        """The connection is made."""
        self._core.cancel(self.dial)
        self.peer = self.number = event.peer
        self.address = event.address
        self._connected_at, self._has_settled = self._core.now, False
        if self._reached is None:
            self.welcomed()
            self.settled()

    def _mark_connected_once(self, event: node.Connected) -> None:
        if self.number != event.peer:
            self.connected(event)

    def welcomed(self) -> None:
        """The server accepts this node: report it, once for each connection."""
        if not self._is_welcomed:
            self._core.emit((self._reached or LinkReached)(self.address, self.attempts))
        self.attempts, self.told, self._is_welcomed = 0, False, True

    def settled(self) -> None:
        """The server works as it should: if the connection also lasts, the next wait is short.

        A welcome is not enough: a server may welcome all nodes, and then send invalid messages.
        """
        self._has_settled = True

    @property
    def has_lasted(self) -> bool:
        """Whether the connection is older than the longest wait for one.

        Otherwise a server that hangs up after its first correct message would be called again and
        again after the shortest wait.
        """
        return self._core.now >= self._connected_at + self.backoff.ceiling_seconds

    def expect(self, seconds: float, why: str) -> None:
        """End the connection unless this is called again within `seconds`; they may be infinite.

        They begin again with each part of a long message.
        """
        self._core.expect_from(self.peer, seconds, partial(self.close, why), key=self)

    def is_of(self, event: node.Disconnected) -> bool:
        """Whether this connection has ended, or could not be made."""
        return event.peer == self.number and (event.peer != 0 or event.address == self.name)

    def disconnected(self, event: node.Disconnected) -> None:
        """The connection has ended, or could not be made: try again later."""
        if self.number and self._has_settled and self.has_lasted:
            self.backoff.reset()
        self.peer = self.number = 0
        self.address, self._is_welcomed = "", False
        self._losses += 1
        self._core.cancel(self)
        wait_seconds = self.backoff.next_seconds(self._rng.random())
        self._core.at(self._core.now + wait_seconds, self.dial)
        self.tell_lost(event.why)

    def dial_before(self, latest: float) -> None:
        """Connect at this time at the latest, instead of after the usual wait."""
        self._core.at(min(self._core.planned_at(self.dial), latest), self.dial)

    def tell_lost(self, why: str) -> None:
        """Report once that the server does not answer."""
        if not self.told:
            self.told = True
            self._core.emit(self._lost(why))

    def send(self, message: object) -> None:
        """Send a message, if there is a connection."""
        if self.peer:
            self._core.send(self.peer, message)

    def close(self, why: str) -> None:
        """End the connection. `Disconnected` follows, and then the next attempt."""
        self._core.cancel(self)
        if self.peer:
            self._core.close(self.peer, why)
            self.peer = 0


class Caller(BaseCore):
    """A core that keeps one connection to a server. Its own class makes the `link`."""

    link: Link

    # What a caller adds.

    def take(self, message: object) -> None:
        """Take a message of the server. A `RemoteError` ends the connection."""

    def forget(self) -> None:
        """The connection has ended: forget what belonged to it."""

    # The connection.

    def on_started(self, event: node.Started) -> None:
        """Connect."""
        self.link.dial()

    def on_connected(self, event: node.Connected) -> None:
        """The connection is open."""
        self.link.connected(event)

    def on_received(self, event: node.Received) -> None:
        """Pass a message on to `take`, unless the core has already ended the connection."""
        if event.peer == self.link.peer:
            try:
                self.take(event.message)
            except RemoteError as error:
                self.link.close(str(error))

    def on_erred(self, event: node.Erred) -> None:
        """Try another connection: what follows invalid bytes cannot be read."""
        if event.peer == self.link.peer:
            self.link.close(event.reason)

    def on_disconnected(self, event: node.Disconnected) -> None:
        """Connect again later."""
        if self.link.is_of(event):
            self.forget()
            self.link.disconnected(event)

    def on_stopping(self, event: node.Stopping) -> None:
        """End the connection."""
        self.forget()
        self.link.close("stopped")
        self.end()
