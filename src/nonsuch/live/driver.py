"""One core, run in real time: its timer, its peers, its searches and its disk.

Everything happens in one event loop, and the core handles one event at a time. Its effects go into
a queue and are carried out in order. A `Persist` at the head of the queue stops it until the record
is on disk. A busy node first reads the messages that have already come. Then a thread commits all
records in the queue, and then the effects after them are carried out. Meanwhile the core goes on
handling events; their effects wait in the queue and share the next commit. If too many effects wait
for a slow disk, the node stops reading from its peers until the commit is done.

Time is the system's monotonic clock; uvloop rounds it to milliseconds. There is one timer, for the
core's deadline. It is only set again when the deadline comes nearer. If it fires too early, it is
set for the new deadline.
"""

from __future__ import annotations

import asyncio
import functools
import math
from collections.abc import Callable, Coroutine, Iterable, Mapping
from dataclasses import replace
from itertools import filterfalse
from time import monotonic
from typing import TYPE_CHECKING

from nonsuch import node
from nonsuch.effects import EffectQueue
from nonsuch.errors import LocalError, RecordsRefused
from nonsuch.live.disk_thread import DiskThread
from nonsuch.live.tcp import Address, Listener, Network

if TYPE_CHECKING:
    # A node imports these when it needs them. Together they take a third of a small one's start.
    from nonsuch.live.delegated_searches import DelegatedSearches
    from nonsuch.live.journal import Journal
    from nonsuch.live.search_effects import Searches
    from nonsuch.live.udp import DatagramNetwork, Datagrams
    from nonsuch.search.engines.engine import Engine
    from nonsuch.tally import HashesCounted

__all__ = ["Node"]

ROUNDED_SECONDS = 0.0005
"""uvloop may call this much too early, because it counts in milliseconds."""

EFFECTS_WAITING_MAX = 2**18
"""When more effects wait for the disk, the node reads from no peer: about ten seconds of a pool at
full speed, and a hundred megabytes. The effects of what was already read come on top of that."""

GATHER_SECONDS_MAX = 0.005
"""How long a commit waits for further records while messages keep arriving: about as long as a
commit takes. A commit costs as much processor time as several messages."""

STOP_SECONDS = 2.0
"""How long the last messages may take to be sent when the node stops."""


class Node:
    """A core and all that it needs of this machine. `run` it once.

    Peers come in at `listeners`. `dial` has the addresses that the core may dial: one, or several
    by name. `datagrams` has the peers that are reached over UDP. The node searches on `engine`,
    which its caller opens and closes, or else on `threads` threads of its own. `observe` gets every
    fact, `local` every message to `LOCAL`, and `ready` is called once peers can connect.
    `counted` gets the counts of the hashes that the searches do; see `nonsuch.tally`. With a
    `pool`, the node does not search itself; its caller runs `pool.core` as a second node.
    """

    def __init__(
        self,
        core: node.Core,
        *,
        listeners: Iterable[Listener] = (),
        dial: Address | Mapping[str, Address] | None = None,
        datagrams: Datagrams | None = None,
        journal: Journal | None = None,
        threads: int | None = None,
        engine: Engine | None = None,
        observe: Callable[[object], None] | None = None,
        local: Callable[[object], None] | None = None,
        ready: Callable[[Node], None] | None = None,
        check: bool = False,
        counted: Callable[[HashesCounted], None] | None = None,
        pool: DelegatedSearches | None = None,
    ) -> None:
        self.core = core
        self._listeners = tuple(listeners)
        self._journal = journal
        self._observe = observe
        self._local = local
        self._ready = ready
        self._check = check
        self._counted = counted
        self._effects = EffectQueue(self._execute_effect, keeps=journal is not None)
        self._is_committing = False
        self._is_busy = False
        self._gathers_until = math.inf
        self._commit_ended = asyncio.Event()
        self._timer: asyncio.TimerHandle | None = None
        self._fires_at = math.inf
        self._ending = asyncio.Event()
        self._closed = False
        self._is_paused = False
        self._may_search = True
        self._error: BaseException | None = None
        self._loop: asyncio.AbstractEventLoop  # from `run` on
        self._disk: DiskThread  # likewise
        book = {"": replace(dial, needed=True)} if isinstance(dial, Address) else dial
        self._datagram_peers = 0 if datagrams is None else len(datagrams.peers)
        self._datagrams = None if datagrams is None else self._create_udp_network(datagrams)
        self._network = Network(
            self.deliver,
            {} if book is None else book,
            self._datagram_peers,
            fail=self._fail_with,
            own_ports=(listener.port for listener in self._listeners),
            reports_receiving=node.takes_receiving(core),
        )
        self._engine, self._threads, self._pool = engine, threads, pool
        self._searches: Searches | DelegatedSearches | None = None

    def _create_udp_network(self, datagrams: Datagrams) -> DatagramNetwork:
        from nonsuch.live.udp import DatagramNetwork

        return DatagramNetwork(self.deliver, datagrams)

    @property
    def addresses(self) -> list[tuple[str, int]]:
        """Host and port of each listener, and then of datagrams, once the node is ready."""
        datagrams = [] if self._datagrams is None else self._datagrams.addresses
        return self._network.addresses + datagrams

    async def listen(self, listener: Listener) -> None:
        """Let peers in at one more port, after `ready` was called.

        Raises `LocalError` if the port is not available; the node goes on without it.
        """
        await self._network.listen(listener)

    def stop(self) -> None:
        """End `run`, after the core has handled `Stopping`."""
        self._ending.set()

    async def persisted(self) -> None:
        """Wait until the records of all events until now are on disk, or that has failed."""
        for _ in range(2):  # The present commit, and the one for the records that wait for it.
            if self._is_committing:
                await self._commit_ended.wait()

    async def run(self) -> None:
        """Drive the core until it finishes or `stop` is called.

        Raises what a listener, the journal or the core raises; nothing is left running. A core that
        cannot continue from its records raises before any port is open.
        """
        self._loop = asyncio.get_running_loop()
        self._disk = DiskThread(self._loop)
        try:
            # The node keeps no reference to the records, to free their memory.
            self.deliver((node.Started(await self._load_records()),))
            await self._wait_for_commits()  # Peers must not see the core before it is restored.
            if self._error is None:
                await self._serve_until_stopped()
        finally:
            self._ending.set()
            await self._shut_down()
        if isinstance(self._error, RecordsRefused) and self._journal is not None:
            raise self._journal.refusal(str(self._error))
        if self._error is not None:
            raise self._error

    async def _serve_until_stopped(self) -> None:
        if self._pool is not None:  # Its client may have news before the first search.
            self._searches = self._searches or self._open_searches()
        for listener in self._listeners:
            await self._run_unless_stopped(self._network.listen(listener))
        if self._datagrams is not None:
            await self._datagrams.listen()
        if self._ready is not None and not self._ending.is_set():
            self._ready(self)
        if self._journal is not None:
            await self._run_unless_stopped(self._watch_journal_file(self._journal))
        await self._ending.wait()
        self.deliver((node.Stopping(),))
        await self._wait_for_commits()

    async def _watch_journal_file(self, journal: Journal) -> None:
        """Notice that the journal was moved or changed, also while nothing is written."""
        from nonsuch.live.journal import CHECK_SECONDS

        try:
            while True:
                await asyncio.sleep(CHECK_SECONDS)
                await self._disk.run(journal.check)
        except LocalError as error:
            self._fail_with(error)

    async def _run_unless_stopped(self, work: Coroutine[None, None, None]) -> None:
        """Do this, but no longer than until the node stops: a port may be free much later."""
        task, over = asyncio.ensure_future(work), asyncio.ensure_future(self._ending.wait())
        await asyncio.wait((task, over), return_when=asyncio.FIRST_COMPLETED)
        over.cancel()
        if task.done():
            task.result()
        else:
            task.cancel()
            await asyncio.wait((task, over))

    async def _load_records(self) -> tuple[object, ...]:
        if self._journal is None:
            return ()
        return await self._disk.run(functools.partial(self._read_journal, self._journal))

    def _read_journal(self, journal: Journal) -> tuple[object, ...]:
        """The records for `Started`. Runs in the disk's thread, while no other uses the core."""
        restore = getattr(self.core, "restore_record", None)
        if restore is None:
            return journal.read()
        try:
            for record in journal.records():
                if self._ending.is_set():
                    self._closed = True  # The core lacks records, so it must not start.
                    break
                restore(record)
        except RecordsRefused as error:
            raise journal.refusal(str(error)) from None
        return ()

    async def _wait_for_commits(self) -> None:
        while self._is_committing:
            await self._commit_ended.wait()

    async def _shut_down(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._may_search = False
        if searches := self._searches or self._pool:
            searches.close()
        if self._datagrams is not None:
            await self._datagrams.close()
        await self._network.close(STOP_SECONDS)
        await self._wait_for_commits()
        self._closed = True
        try:
            if self._journal is not None:
                await self._disk.run(self._journal.close)
        finally:
            self._disk.close()

    # Events in.

    def deliver(self, events: Iterable[node.Event]) -> None:
        """Hand events to the core, and carry out the effects.

        The node's owner may call it too, in the event loop, after `ready` was called. After the end
        of `run` it does nothing.
        """
        if self._error is not None or self._closed:
            return
        try:
            for event in events:
                # Read the clock each time: an effect may have delivered later events meanwhile.
                effects = self.core.handle(event, monotonic())
                if self._check:
                    node.check_invariants(self.core)
                self._effects.add(effects)
            self._commit_and_send(monotonic())
            if len(self._effects.waiting) > EFFECTS_WAITING_MAX and not self._is_paused:
                self._pause_reading()
            self._set_timer()
        except BaseException as error:  # noqa: BLE001  # raised again by `run`
            self._fail_with(error)

    def _deliver_search_events(self, events: Iterable[node.Event]) -> None:
        self.deliver(filterfalse(self._effects.is_cancelled, events))

    def _pause_reading(self) -> None:
        """Stop reading from peers: their own systems then limit what they send.

        The core's timer stops too, or the core would take its peers for silent. When the timer runs
        again, the core notices the pause by itself (`BaseCore.at_silence`).
        """
        self._is_paused = True
        if self._timer is not None:
            self._timer.cancel()
        self._fires_at = math.inf
        self._network.hold()
        if self._datagrams is not None:
            self._datagrams.pause_reading()

    def _resume_reading(self) -> None:
        self._is_paused = False
        self._set_timer()
        self._network.go_on()
        if self._datagrams is not None:
            self._datagrams.resume_reading()

    def _fail_with(self, error: BaseException) -> None:
        self._error = self._error or error
        self._ending.set()

    def _set_timer(self) -> None:
        """Set the timer, unless it fires before the core's deadline anyway."""
        deadline = self.core.deadline()
        is_off = self._is_paused or self._ending.is_set()
        if deadline is None or deadline >= self._fires_at or is_off:
            return
        if self._timer is not None:
            self._timer.cancel()
        self._fires_at = deadline
        # Not `call_at`: a program's own loop on Windows has another clock.
        seconds = deadline + ROUNDED_SECONDS - monotonic()
        self._timer = self._loop.call_later(seconds, self._on_timer)

    def _on_timer(self) -> None:
        self._timer, self._fires_at = None, math.inf
        deadline = self.core.deadline()
        if deadline is not None and deadline <= monotonic():
            self.deliver((node.Tick(),))
        else:
            self._set_timer()

    # Effects out.

    def _commit_and_send(self, now: float) -> None:
        """Plan a commit if effects wait for one, and send the messages."""
        if self._is_committing:
            self._is_busy = True
            if now > self._gathers_until:
                self._start_commit()
        elif self._effects.waiting:
            self._schedule_commit(now)
        self._network.flush()

    def _schedule_commit(self, now: float) -> None:
        """Start a commit at once, unless events came during the last one: more may come now too."""
        if self._is_busy:
            self._is_committing, self._is_busy = True, False
            self._gathers_until = now + GATHER_SECONDS_MAX
            self._loop.call_soon(self._commit_when_idle, 0)
        else:
            self._start_commit()

    def _commit_when_idle(self, before: int) -> None:
        """Start the commit once a whole round of the event loop has added no effect to `before`."""
        if self._gathers_until == math.inf:
            return  # It has started, because its time was over.
        count = len(self._effects.waiting)
        if count == before:
            self._start_commit()
        else:
            self._loop.call_soon(self._commit_when_idle, count)

    def _start_commit(self) -> None:
        assert self._journal is not None  # Without a journal, no effect waits.
        self._is_committing, self._gathers_until = True, math.inf
        commit = functools.partial(self._journal.commit, self._effects.begin_commit())
        self._disk.submit(commit, self._on_committed)

    def _on_committed(self, failure: BaseException | None) -> None:
        """Carry out the effects that waited for this commit, and start the next one."""
        try:
            if failure is not None:
                raise failure
            self._effects.committed()
            if self._effects.waiting:
                self._start_commit()
            else:
                self._is_committing = False
            self._network.flush()
            if self._is_paused and len(self._effects.waiting) <= EFFECTS_WAITING_MAX:
                self._resume_reading()
        except BaseException as error:  # noqa: BLE001  # raised again by `run`
            self._is_committing = False
            self._fail_with(error)
        self._commit_ended.set()  # This wakes only those that wait now.
        self._commit_ended.clear()

    def _execute_effect(self, effect: node.Effect) -> None:
        if isinstance(effect, node.Send):  # First, because most effects are messages.
            self._send_message(effect.peer, effect.message)
            return
        match effect:
            case node.Emit(fact=fact):
                if self._observe is not None:
                    self._observe(fact)
            case node.Search():
                self._start_search(effect)
            case node.Cancel(task=task) if self._searches is not None:
                self._searches.cancel(task, is_renewed=effect.is_renewed)
            case node.Close(peer=peer, why=why):
                self._network.hang_up(peer, why)
            case node.Dial(address=address):
                self._network.dial(address)
            case node.Listen(is_open=is_open):
                self._network.set_open(is_open=is_open)
            case node.Finish():
                self._ending.set()
            case _:
                pass  # Nothing to do: a `Persist` without a journal, a `Cancel` before any search.

    def _start_search(self, effect: node.Search) -> None:
        if self._searches is None and self._may_search:
            self._searches = self._open_searches()
        if self._searches is not None:
            self._searches.start(effect)

    def _open_searches(self) -> Searches | DelegatedSearches:
        from nonsuch.live.search_effects import Searches
        from nonsuch.tally import Tally

        deliver, tally = self._deliver_search_events, None
        if self._counted is not None:
            tally = Tally(monotonic, self._loop.call_later, self._counted)
        if self._pool is None:
            return Searches(self._engine, self._threads, deliver, self._fail_with, tally)
        self._pool.attach(deliver, tally)
        return self._pool

    def _send_message(self, peer: int, message: object) -> None:
        if peer > self._datagram_peers:
            self._network.send(peer, message)
        elif peer > node.LOCAL and self._datagrams is not None:
            self._datagrams.send(peer, message)
        elif peer == node.LOCAL and self._local is not None:
            self._local(message)
