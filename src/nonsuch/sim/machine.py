"""A simulated machine: its clock, its disk, its timer, and the core that runs on it.

* **One timer.** It is set again only when the core's deadline comes nearer. If it fires too early,
  it is set for the new deadline. Timers have numbers, so that one that was replaced, or that is
  from before a crash, does nothing.
* **Commits.** All waiting records go to disk together, which takes a random time. They are written
  at a random moment in that time and acknowledged at its end. A crash before that moment loses the
  records; a crash after it keeps them. Both lose every effect that waited for the acknowledgement.
* **Steps.** A *step* is an effect that others can notice, or the beginning of a commit. The world's
  `Watcher` may crash or freeze the node before each step, also between two effects of one event.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import NamedTuple, Protocol

from nonsuch import node
from nonsuch.effects import EffectQueue
from nonsuch.sim.conditions import SECOND
from nonsuch.sim.datagrams import DatagramNetwork
from nonsuch.sim.network import Network
from nonsuch.sim.processor import Processor
from nonsuch.sim.surroundings import Surroundings

__all__ = ["Disk", "Machine", "Watcher", "Write"]


class Write(NamedTuple):
    """The step that begins a commit, which takes `seconds`."""

    records: list[node.Persist]
    seconds: float


class Watcher:
    """What a world reports of its nodes, besides their facts. This base does nothing."""

    def on_start(self, name: str) -> None:
        """A node is about to read its disk."""

    def before_step(self, name: str, step: node.Effect | Write) -> None:
        """A node is about to carry out an effect, or to write."""

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """A message leaves a node. `receiver` is empty unless it goes over a connection."""


class _Commit(NamedTuple):
    """Records on their way to disk, which they reach at `written_at`."""

    records: list[node.Persist]
    written_at: int


class Disk:
    """Records by subject, in the order in which they were persisted. Crashes keep them."""

    def __init__(self) -> None:
        self._subjects: dict[str, dict[int, object]] = {}
        self._sequence = 0

    def commit(self, effects: list[node.Persist]) -> None:
        """Write these records to the disk."""
        for effect in effects:
            records = self._subjects.setdefault(effect.subject, {})
            if effect.replaces:
                records.clear()
            if effect.record is not None:
                self._sequence += 1
                records[self._sequence] = effect.record

    def read(self) -> tuple[object, ...]:
        """All records, in the order in which they were persisted."""
        numbered = [pair for records in self._subjects.values() for pair in records.items()]
        return tuple(record for _, record in sorted(numbered, key=lambda pair: pair[0]))


class _MachineWorld(Surroundings, Protocol):
    """The world of a machine, with its networks."""

    network: Network
    datagrams: DatagramNetwork
    watcher: Watcher


class Machine:
    """A machine and its core, through all restarts. `life` counts the starts.

    `backlog` has the events that came while the node was frozen. `tick_number` is the number of the
    current timer, which fires at `tick_at`; None if no timer is set. `held` has the effects that a
    freeze has interrupted. A `delegate` is a second core in the same process, which does the
    searches: `delegated` has their numbers.
    """

    core: node.Core

    def __init__(
        self, world: _MachineWorld, name: str, factory: Callable[[], node.Core], disk: Disk | None
    ) -> None:
        self.world = world
        self.network = world.network
        self.datagrams = world.datagrams
        self.name = name
        self.factory = factory
        self.disk = disk
        self.clock_rate = 1.0
        self.clock_offset_seconds = 0.0
        self.life = 0
        self.up = False
        self.frozen = False
        self.backlog: deque[Callable[[], object]] = deque()
        self.held: deque[node.Effect] = deque()
        self.delegate: Machine | None = None
        self.delegated: set[int] = set()
        self.effects = EffectQueue(self._carry_out_effect, keeps=disk is not None)
        self.commit: _Commit | None = None
        self.tick_at: int | None = None
        self.tick_number = 0
        self.processor = Processor(world, self)
        self.local: Callable[[object], object] | None = None

    def now(self) -> float:
        """The time of this machine's clock, which never goes back and continues through crashes."""
        return self.clock_offset_seconds + self.clock_rate * (self.world.microseconds / SECOND)

    # Starting, crashing and stopping.

    def start(self) -> None:
        """Start the machine with a new core."""
        self.life += 1
        self.up = True
        self.core = self.factory()
        self.world.note(self.name, "start")
        self.network.start(self.name)
        self.datagrams.start(self.name)
        if self.delegate is not None:
            self.delegate.start()
        self.world.call_at(self.world.microseconds, partial(self._send_start_events, self.life))

    def _send_start_events(self, life: int) -> None:
        if self.life == life and self.up:
            self.world.watcher.on_start(self.name)
            self.receive(node.Started(() if self.disk is None else self.disk.read()))
            self.tell_capacity()
            self.datagrams.greet(self.name)

    def tell_capacity(self) -> None:
        """Notify the core of the number of its workers, if it has any."""
        workers = self.processor.workers
        if workers is not None:
            self.receive(node.Received(node.LOCAL, node.Capacity(len(workers), len(workers))))

    def crash(self, *, silent: bool) -> None:
        """End the core at once, with everything that was only in memory."""
        if not self.up:
            return
        self.world.note(self.name, "power cut" if silent else "crash")
        commit = self.commit
        if commit is not None and self.world.microseconds >= commit.written_at:
            self._write_to_disk(commit.records)
        self._clear_volatile_state()
        self.network.crash(self.name, silent=silent)
        if self.delegate is not None:
            self.delegate.crash(silent=silent)

    def stop_soon(self) -> None:
        """Stop the core in an orderly way, after all that is due now."""
        stop = partial(self.when_awake, partial(self._shut_down_node, self.life))
        self.world.call_at(self.world.microseconds, stop)

    def _shut_down_node(self, life: int) -> None:
        if not self.up or self.life != life:
            return
        self.handle(node.Stopping())
        if not self.network.is_up(self.name):
            return  # It has crashed at one of its last steps.
        if self.delegate is not None:
            self.delegate.stop_soon()
        # Decisions are kept, although the peers that wait for them get no answer any more.
        if self.commit is not None:
            self._write_to_disk([*self.commit.records, *self.effects.records()])
        self._clear_volatile_state()
        self.network.leave(self.name)

    def _clear_volatile_state(self) -> None:
        self.up = self.frozen = False
        self.backlog.clear()
        self.held.clear()
        self.delegated.clear()
        self.effects.clear()
        self.commit = None
        self.tick_at = None
        self.tick_number += 1
        self.processor.clear()

    def freeze(self) -> None:
        """Stop handling events and searching, until `thaw`."""
        if self.up and not self.frozen:
            self.world.note(self.name, "freeze")
            self.frozen = True
            self.processor.replan()
            if self.delegate is not None:
                self.delegate.freeze()

    def thaw(self) -> None:
        """Continue, with the events that came meanwhile."""
        if not self.frozen:
            return
        self.world.note(self.name, "thaw")
        self.frozen = False
        self.processor.replan()
        if self.delegate is not None:
            self.delegate.thaw()
        while self.held:
            self._perform(self.held.popleft())
        while self.backlog and not self.frozen:
            self.backlog.popleft()()

    def when_awake(self, action: Callable[[], object]) -> None:
        """Do this now, or after `thaw` if the node is frozen."""
        if self.frozen:
            self.backlog.append(action)
        else:
            action()

    # Events in.

    def receive(self, event: node.Event) -> None:
        """Hand an event to the core, now or after `thaw`."""
        if self.frozen:
            self.backlog.append(partial(self._receive_after_thaw, event))
        elif self.up and not self.effects.is_cancelled(event):
            self.handle(event)

    def _receive_after_thaw(self, event: node.Event) -> None:
        network = self.network
        if isinstance(event, node.Received) and network.has_hung_up(self.name, event.peer):
            return  # The core has hung up meanwhile.
        self.handle(event)

    def handle(self, event: node.Event) -> None:
        """Hand an event to the core, and carry out the effects."""
        is_partial = isinstance(event, node.Receiving)
        if is_partial and not node.takes_receiving(self.core):
            return
        world = self.world
        world.events += 1
        world.note(self.name, event)
        effects = self.core.handle(event, self.now())
        if world.checks and not is_partial:
            node.check_invariants(self.core)
        for effect in effects:
            world.note(self.name, effect)
        self.effects.add(effects)
        self._start_commit()
        if isinstance(event, node.Erred):
            # After such an error it is unknown where the next message begins.
            self.network.hang_up(self.name, event.peer, event.reason)
        self._set_timer()

    # The one timer.

    def _set_timer(self) -> None:
        """Set the timer, unless it fires before the core's deadline anyway."""
        if not self.up or (deadline := self.core.deadline()) is None:
            return
        ahead = deadline - self.now()
        assert not math.isnan(ahead), "the core's deadline is not a number"
        if ahead > node.DEADLINE_SECONDS_MAX:
            return
        world = self.world
        # At least 1 µs later, or a core whose deadline is always now would stop the time.
        when = world.microseconds + max(1, math.ceil(ahead / self.clock_rate * SECOND))
        if self.tick_at is not None and self.tick_at <= when:
            return
        if world.tick_seconds_late_max:
            when += round(world.rng.random() * world.tick_seconds_late_max * SECOND)
        self.tick_at = when
        self.tick_number += 1
        world.call_at(when, partial(self._on_timer, self.tick_number))

    def _on_timer(self, number: int) -> None:
        if number == self.tick_number:  # Otherwise another timer has replaced this one.
            self.when_awake(self._tick_if_due)

    def _tick_if_due(self) -> None:
        self.tick_at = None
        deadline = self.core.deadline()
        if deadline is not None and deadline <= self.now():
            self.handle(node.Tick())
        else:
            self._set_timer()

    # Effects out.

    def _start_commit(self) -> None:
        """Start a commit if effects wait for one and none is under way."""
        records = self.effects.begin_commit()
        if not records:
            return
        world = self.world
        seconds = world.sync_seconds_mean * (0.5 + world.rng.expovariate(2.0))
        done_at = world.microseconds + max(1, round(seconds * SECOND))
        self.commit = _Commit(records, world.rng.randint(world.microseconds + 1, done_at))
        world.call_at(done_at, partial(self._on_disk_synced, self.commit))
        world.watcher.before_step(self.name, Write(records, seconds))

    def _write_to_disk(self, records: list[node.Persist]) -> None:
        assert self.disk is not None
        self.disk.commit(records)

    def _on_disk_synced(self, commit: _Commit) -> None:
        if commit is self.commit:
            self._write_to_disk(commit.records)
            self.commit = commit._replace(records=[])
            self.when_awake(self._finish_commit)

    def _finish_commit(self) -> None:
        self.commit = None
        self.effects.committed()
        self._start_commit()

    def _carry_out_effect(self, effect: node.Effect) -> None:
        if not isinstance(effect, node.Emit | node.Persist):
            self.world.watcher.before_step(self.name, effect)
        if self.frozen:
            self.held.append(effect)
        elif self.up:
            self._perform(effect)

    def _perform(self, effect: node.Effect) -> None:
        network, name = self.network, self.name
        match effect:
            case node.Send(peer=peer, message=message):
                self._route_message(peer, message)
            case node.Emit(fact=fact):
                self.world.tell(name, fact)
            case node.Search() | node.Cancel():
                self._change_searches(effect)
            case node.Close(peer=peer, why=why):
                network.hang_up(name, peer, why)
            case node.Dial(address=address):
                network.dial(name, address)
            case node.Listen(is_open=is_open):
                network.set_open(name, is_open=is_open)
            case node.Finish():
                self.stop_soon()
            case node.Persist():
                pass  # Without a disk there is nothing to do.

    def _route_message(self, peer: int, message: object) -> None:
        self.world.watcher.on_send(self.name, self.network.name_of(self.name, peer), message)
        if peer == node.LOCAL:
            if self.local is not None:
                self.local(message)
        elif not self.datagrams.send(self.name, peer, message):
            self.network.send(self.name, peer, message)

    def _change_searches(self, effect: node.Search | node.Cancel) -> None:
        if self.delegate is not None:
            self._delegate_search(self.delegate, effect)
        elif isinstance(effect, node.Search):
            self.processor.begin(effect)
        else:
            self.processor.cancel(effect.task)

    # Searches of a second core, as in `live.delegated_searches`.

    def _delegate_search(self, delegate: Machine, effect: node.Search | node.Cancel) -> None:
        if isinstance(effect, node.Search):
            self.delegated.add(effect.task)
        elif not effect.is_renewed:
            self.delegated.discard(effect.task)
        self._call_soon(partial(delegate.receive, node.Received(node.LOCAL, effect)))

    def on_delegated_event(self, event: object) -> None:
        """Take what the delegate sends to `LOCAL`."""
        if isinstance(event, node.Advanced | node.Searched):
            self._call_soon(lambda: self.receive(event) if event.task in self.delegated else None)
        else:
            self._call_soon(partial(self.receive, node.Received(node.LOCAL, event)))

    def _call_soon(self, action: Callable[[], None]) -> None:
        """Do this after the present event, unless the process ends before."""
        life = self.life
        call = partial(self.when_awake, lambda: action() if self.life == life else None)
        self.world.call_at(self.world.microseconds, call)
