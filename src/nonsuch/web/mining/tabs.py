"""The pages that mine for one pool. Each has a miner, which runs here, and a connection.

The miner lives as long as the page listens. If the page closes, or is silent for `SILENCE_SECONDS`
while it has work, the miner leaves the pool, and the pool gives its leases to others at once. The
page connects again by itself. It then has the same name, since the pool remembers its person, and
begins with new leases.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from abc import ABC, abstractmethod
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Protocol

import msgspec

from nonsuch.errors import LocalError
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address
from nonsuch.node import LOCAL, Capacity, Core, Received
from nonsuch.support.system.clock import Stopwatch
from nonsuch.web.feed import Feed, FeedClient, as_event
from nonsuch.web.fleet import TooManyClients, UnknownNode
from nonsuch.web.mining.engine import TabEngine
from nonsuch.web.mining.messages import PoolState, Report, TabState, Visit
from nonsuch.web.observations import Observation
from nonsuch.work.puzzle import Merit, Puzzle

SILENCE_SECONDS = 5.0
"""How long a page that has work may be silent. It reports every second, if the network lets it."""

IDLE_SILENCE_SECONDS = 45.0
"""The same for a page without work, which reports every ten seconds."""

STATE_SECONDS = 1.0
"""How often the page is sent the state of its miner. It also shows that this server answers."""

RETRY_SECONDS = 5.0
"""How long to wait after the pool has refused the miner, or the page has failed to search."""

TABS_MAX = 250
"""Pages that are remembered, and so pages that mine at once: some classes of thirty."""

NAME_CHARACTERS_MAX = 24
ID_BYTES = 16


class MinerCore(Core, Protocol):
    """A core that searches. `failure` is the reason if its server has refused it."""

    failure: str | None


class Tab(ABC):
    """A page that may mine, with the name that its person has chosen, or the pool.

    The pool knows the `person` again if another page of the same browser mines later.
    """

    def __init__(self, mining: Mining) -> None:
        self.id = self.person = secrets.token_urlsafe(ID_BYTES)
        self.name = self._wanted = ""
        self._slots = 1
        self._mining = mining
        self._client: FeedClient | None = None
        self._abort: Callable[[], object]
        self._miners: set[asyncio.Task[None]] = set()
        self._over: asyncio.Event
        self._timer: asyncio.TimerHandle
        self._engine: TabEngine
        self._node: Node | None = None
        self._silence: Stopwatch
        self._pool: PoolState = "connecting"
        self._why = ""
        self._best: tuple[Merit, str] | None = None

    @property
    def is_open(self) -> bool:
        """Whether the page listens, and so mines."""
        return self._client is not None

    def greet(self, visit: Visit) -> None:
        """Set the name and the number of workers for the next connection."""
        printable = "".join(char if char.isprintable() else " " for char in visit.name)
        shown = " ".join(printable.split())[:NAME_CHARACTERS_MAX].strip()
        self.name = self._wanted = shown or "device"
        self.person = visit.person or self.id
        self._slots = visit.slots

    # The page.

    def open(self, abort: Callable[[], object]) -> FeedClient:
        """The page listens: mine until it leaves. `abort` must end this connection."""
        self.close()
        self._client, self._abort = FeedClient(self._abort_connection), abort
        beside = self._mining.beside
        self._engine = TabEngine(self._slots, self._send_to_page, beside, self._keep_best_hash)
        self._silence = Stopwatch(STATE_SECONDS)
        self._set_pool_state("connecting")
        self._over = asyncio.Event()
        miner = asyncio.ensure_future(self._keep_mining(self._over, set(self._miners)))
        self._miners.add(miner)
        miner.add_done_callback(self._miners.discard)
        self._send_state_or_time_out()
        return self._client

    def leave(self, client: FeedClient) -> None:
        """This connection of the page has ended."""
        if client is self._client:
            self.close()

    def close(self) -> None:
        """End the connection and the miner. Safe to call twice."""
        if self._client is None:
            return
        self._client.close()
        self._client = None
        self._timer.cancel()
        self._over.set()
        if self._node is not None:
            self._node.stop()

    async def ended(self) -> None:
        """Wait until all its miners have left the pool."""
        if self._miners:
            await asyncio.wait(self._miners)

    def _abort_connection(self) -> None:
        """Cut the connection. A normal end would wait until the page has read everything."""
        self.close()
        self._abort()

    def on_report(self, report: Report) -> None:
        """Take a report of the page. Raises `RemoteProtocolError` if it cannot be true."""
        self._silence = Stopwatch(STATE_SECONDS)
        if report.slots != self._engine.size:
            self._engine.size = report.slots
            if self._node is not None:
                self._send_capacity(self._node)
        for progress in report.tasks:
            self._engine.on_progress(progress)

    def _send_to_page(self, message: msgspec.Struct) -> None:
        if self._client is not None:
            self._client.put(as_event(msgspec.json.encode(message)))

    def _send_state_or_time_out(self) -> None:
        """Send the page the state of its miner, unless the page has been silent for too long."""
        loop = asyncio.get_running_loop()
        silent, most = self._silence.read(), IDLE_SILENCE_SECONDS
        if self._engine.is_busy:
            silent, most = min(silent, loop.time() - self._engine.busy_since), SILENCE_SECONDS
        if silent > most:
            self._abort_connection()
            return
        self._timer = loop.call_later(STATE_SECONDS, self._send_state_or_time_out)
        self._send_to_page(self._page_state())

    def _page_state(self) -> TabState:
        best = "" if self._best is None else self._best[1]
        return TabState(name=self.name, pool=self._pool, why=self._why, best=best)

    # Its miner.

    async def _keep_mining(self, over: asyncio.Event, before: set[asyncio.Task[None]]) -> None:
        """Run miners until the connection is over. First wait for the end of those `before`."""
        if before:
            await asyncio.wait(before)
        while not over.is_set():
            self._set_pool_state("refused", await self._run_one_miner())
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(RETRY_SECONDS):
                    await over.wait()

    @abstractmethod
    def _create_miner(self, size: int) -> MinerCore:
        """A miner for this page, which has `size` workers."""

    async def _run_one_miner(self) -> str:
        """Run a miner until it cannot go on. Returns the reason."""
        core = self._create_miner(self._engine.size)
        self._node = Node(
            core,
            dial=self._mining.pool,
            engine=self._engine,
            observe=self._on_miner_fact,
            ready=self._send_capacity,
        )
        try:
            await self._node.run()
        except LocalError as error:
            return str(error)
        finally:
            self._node = None
        return core.failure or "the pool has closed the connection"

    def _send_capacity(self, node: Node) -> None:
        size = Capacity(self._engine.slots(), self._engine.workers())
        node.deliver((Received(LOCAL, size),))

    @abstractmethod
    def _on_miner_fact(self, fact: object) -> None:
        """Called for each fact of its miner."""

    def _set_pool_state(self, state: PoolState, why: str = "") -> None:
        self._pool, self._why = state, why

    def _keep_best_hash(self, puzzle: Puzzle, merit: Merit) -> None:
        # With an origin, the best hash of a job is not a low one.
        if puzzle.prefers_low and (self._best is None or merit < self._best[0]):
            self._best = merit, puzzle.prove(merit[1]).hexdigest


def _ignore_fact(_observation: Observation) -> None:
    """For a pool that reports the work of its miners itself."""


class Mining:
    """Lets the pages of a dashboard mine for the pool at `pool`. Use it in one event loop only.

    `pool` is where this process reaches the pool, and `token` is the pool's. `observe` gets the
    facts of the pages' miners; leave it out if the pool itself reports what they do. The dashboard
    sets its `feed`.
    """

    kind: type[Tab]
    """The class of its pages, which a network's own class names."""

    def __init__(
        self, pool: Address, token: str = "", observe: Callable[[Observation], None] = _ignore_fact
    ) -> None:
        self.pool = pool
        self.token = token
        self.observe = observe
        # One thread for all pages: it starts with its first use.
        self.beside = ThreadPoolExecutor(1, thread_name_prefix="nonsuch-mining")
        self.feed: Feed | None = None
        self._tabs: dict[str, Tab] = {}
        self._is_over = False

    def visit(self, visit: Visit, _host: str = "") -> Tab:
        """The page of this visit from a host, known or new.

        Raises `TooManyClients`, or `LocalError` if the dashboard is stopping.
        """
        if self._is_over:
            raise LocalError("this dashboard is stopping")
        tab = self._tabs.pop(visit.tab, None) or self._create_tab()
        self._tabs[tab.id] = tab  # The one that came last is forgotten last.
        tab.greet(visit)
        return tab

    def _create_tab(self) -> Tab:
        if len(self._tabs) >= TABS_MAX:
            closed = next((tab for tab in self._tabs.values() if not tab.is_open), None)
            if closed is None:
                raise TooManyClients(f"{TABS_MAX} devices mine here already: try later")
            del self._tabs[closed.id]
        return self.kind(self)

    def tab(self, name: str) -> Tab:
        """The page with this id. Raises `UnknownNode`."""
        tab = self._tabs.get(name)
        if tab is None:
            raise UnknownNode("this server does not know this page any more: start again")
        return tab

    async def run_beside[T](self, work: Callable[[str], T], name: str) -> T:
        """Call this in the thread of all pages, so that equal calls do not run at the same time."""
        return await asyncio.get_running_loop().run_in_executor(self.beside, work, name)

    async def close(self) -> None:
        """End all connections and miners."""
        self._is_over = True
        tabs = list(self._tabs.values())
        self._tabs.clear()
        for tab in tabs:
            tab.close()
        for tab in tabs:
            await tab.ended()
        self.beside.shutdown(cancel_futures=True)
