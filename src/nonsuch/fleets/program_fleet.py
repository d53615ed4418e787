"""The fleet of `nonsuch up`, for a program in place of a person.

A program cannot look at a dashboard. So each start waits until the node works, and raises an error
if it does not.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Coroutine
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nonsuch.errors import LocalError, options_to_arguments
from nonsuch.fleets.base import NodeStatus
from nonsuch.fleets.localhost import HOST, LocalHost
from nonsuch.fleets.processes import ERROR_PREFIX, ProcessFleet
from nonsuch.live.log_handlers import log_warning
from nonsuch.protocols.tokens import random_token
from nonsuch.support.system.processes import describe_exit
from nonsuch.support.system.timers import timeout

if TYPE_CHECKING:
    from nonsuch.web.server import RunningDashboard

START_SECONDS = 120.0
"""How long a node may take until it works. The first start on a machine compiles, and a miner may
have to start a Dask cluster."""


class ProgramSetup(NamedTuple):
    """Where a fleet runs, the port of its `dashboard` if it has one, and where it records."""

    host: LocalHost
    dashboard: int | None
    recordings: Path


class ProgramFleet(ProcessFleet):
    """Call `start_all`, then `close`.

    Other threads may call `life`, `number` and `names`. A node's event in `_listening` is set when
    it works, or its start has failed.
    """

    def __init__(self, nodes: int, setup: ProgramSetup) -> None:
        host, dashboard, recordings = setup
        shown = dashboard is not None
        super().__init__(nodes, host, recordings=recordings, traffic=False, shown=shown)
        self.served: RunningDashboard | None = None
        self._dashboard = dashboard
        self._background: set[asyncio.Task[None]] = set()

    # For any thread.

    def names(self) -> list[str]:
        """The names of the miners or peers, including dead ones."""
        return [member.name for member in self.members if member.role == self.plan.role]

    def life(self, name: str) -> NodeStatus:
        """The state of a node."""
        return "dead" if self._over else self._node_states.get(name, "dead")

    def number(self, name: str) -> int | None:
        """The process number of a node; None if it is dead."""
        return None if self.life(name) == "dead" else self._children.number(name)

    # Starting.

    async def start_all(self) -> None:
        """`start`, and wait until all nodes work. Meanwhile a node that dies can be restarted."""
        await self.start()
        if self._dashboard is not None:
            await self._serve_dashboard(self._dashboard)
        for name in list(self._members):
            await self._wait_until_working(name)

    async def _serve_dashboard(self, port: int) -> None:
        from nonsuch.web.access_settings import Access  # These import a web server.
        from nonsuch.web.api import Dashboard
        from nonsuch.web.listener import listen
        from nonsuch.web.server import serve_on

        token = self.host.token
        is_made = self.host.is_owners or not token
        access = Access(HOST, token=token or random_token(), control=True, link_has_token=is_made)
        app = Dashboard(self.feed, self, access, mining=self.mining(token))
        self.served = await serve_on(app, listen(HOST, port))
        self._run_in_background(self._emit_message_counts())

    async def restart_and_wait(self, name: str) -> None:
        """Start a node again, and wait until it works."""
        await self.restart(name)
        await self._wait_until_working(name)

    async def _do_kill(self, name: str) -> None:
        self._fail_if_starting(name, "it was killed")
        await super()._do_kill(name)

    async def _wait_until_working(self, name: str) -> None:
        """Wait until a node listens, or a miner has joined. Raises `LocalError` if it cannot."""
        try:
            async with timeout(START_SECONDS):
                await self._listening[name].wait()
        except TimeoutError:
            late = "does not listen" if self._members[name].address else "has not joined the pool"
            await self.kill(name)
            self._failed_starts[name] = f"it {late} after {START_SECONDS:g} s, and was killed"
        if why := self._failed_starts.get(name):
            raise LocalError(f"{name} cannot start: {options_to_arguments(why)}")

    def _fail_if_starting(self, name: str, why: str) -> None:
        if not self._listening[name].is_set():
            self._failed_starts[name] = why
            self._listening[name].set()

    # Nodes that die.

    def _on_node_exit(self, name: str, status: int) -> None:
        was_starting, was_alive = not self._listening[name].is_set(), self.life(name) != "dead"
        words = self._last_lines.get(name, "").removeprefix(ERROR_PREFIX)
        super()._on_node_exit(name, status)
        how = describe_exit(status)
        if was_starting:
            self._failed_starts[name] = words or how
        elif was_alive:
            log_warning("%s exited unexpectedly: %s%s", name, how, words and f" ({words})")
            self._on_crash(name)

    def _on_crash(self, name: str) -> None:
        """A node that has worked has ended by itself."""

    def _run_in_background(self, work: Coroutine[None, None, None]) -> None:
        task = asyncio.ensure_future(work)
        self._background.add(task)
        task.add_done_callback(self._background.discard)

    async def close(self) -> None:
        """End all processes and the dashboard."""
        self._over = True
        for name in self._members:
            self._fail_if_starting(name, f"the {self.plan.hub or 'network'} was closed")
        for task in self._background:
            task.cancel()
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(super().close)
            await asyncio.gather(*self._background, return_exceptions=True)
            if self.served is not None:
                await self.served.close()
