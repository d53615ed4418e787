"""What `LocalPool` and `LocalPeers` share: a fleet in an event loop of its own, and its nodes.

The nodes run our commands and never import the user's script, so that needs no `__main__` guard.
"""

from __future__ import annotations

import contextlib
import os
import random
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError
from dataclasses import dataclass
from pathlib import Path
from typing import Generic, Literal, TypeVar

from nonsuch.errors import LocalError
from nonsuch.fleets.base import NodeStatus
from nonsuch.fleets.localhost import LocalHost
from nonsuch.fleets.program_fleet import START_SECONDS, ProgramFleet, ProgramSetup
from nonsuch.live.data_folders import kept_folder, temporary_folder
from nonsuch.search.engines.background_loop import BackgroundLoop
from nonsuch.support.basics.plain_numbers import whole_number_within
from nonsuch.support.system.interruptible_waits import result_of
from nonsuch.support.text.addresses import PORT_MAX

ProcessState = Literal["running", "frozen", "dead"]

ACTION_SECONDS = 2 * START_SECONDS
"""How long a caller waits for the fleet, whose own limits are shorter."""

_STATES: dict[NodeStatus, ProcessState] = {"up": "running", "frozen": "frozen", "dead": "dead"}


F_co = TypeVar("F_co", bound=ProgramFleet, covariant=True)


class LocalNetwork(Generic[F_co]):  # noqa: UP046 (mypy would not infer that it is covariant)
    """The owner of a fleet. Its own class calls `_start_fleet`, and sets `_is_closed`."""

    _is_closed = False

    def _start_fleet(
        self,
        stack: contextlib.ExitStack,
        make: Callable[[ProgramSetup], F_co],
        dashboard: object,
        data: object,
        *,
        threads: int,
        token: str = "",
        is_owners: bool = False,
        cuts_links: bool = False,
    ) -> None:
        """Start the fleet that `make` returns, and wait until it works. The `stack` ends it."""
        port, path, self._owner = _dashboard_port(dashboard), _data_folder_path(data), os.getpid()
        folder = stack.enter_context(temporary_folder() if path is None else kept_folder(path))
        loop = self._fleet_loop = BackgroundLoop("nonsuch-fleet")
        stack.callback(loop.close)
        control, rng = cuts_links or port is not None, random.Random()
        host = LocalHost(
            folder, 0, threads=threads, control=control, rng=rng, token=token, is_owners=is_owners
        )
        # Recordings from the dashboard never go to the temporary folder.
        recordings = Path() if path is None else folder
        fleet = self._fleet = make(ProgramSetup(host, port, recordings))
        stack.callback(lambda: _run_action(loop, fleet.close()))  # It must not keep `self` alive.
        self._run_if_open(fleet.start_all())

    @property
    def dashboard(self) -> str | None:
        """The link to the dashboard, with its token; None if it has none."""
        served = self._fleet.served
        return None if served is None or self._is_closed else served.link

    def _run_if_open[T](self, action: Coroutine[object, object, T]) -> T:
        kind, noun = type(self).__name__, self._fleet.plan.noun
        if os.getpid() != self._owner:
            action.close()
            raise LocalError(f"only the process that made a {kind} can control its {noun}s")
        if self._is_closed:
            action.close()
        else:
            with contextlib.suppress(CancelledError):
                return _run_action(self._fleet_loop, action)
        raise LocalError(f"this {kind} is closed: make a new one")


@dataclass(frozen=True, repr=False)
class LocalNode:
    """A node of a `LocalNetwork`. Each action raises `LocalError` if it does not fit the state."""

    name: str
    _network: LocalNetwork[ProgramFleet]

    @property
    def pid(self) -> int | None:
        """The id of its process; None if it is dead."""
        return self._network._fleet.number(self.name)

    @property
    def state(self) -> ProcessState:
        """One of "running", "frozen" and "dead"."""
        return _STATES[self._network._fleet.life(self.name)]

    def kill(self) -> None:
        """Kill its process, as `kill -9` does."""
        self._network._run_if_open(self._network._fleet.kill(self.name))

    def freeze(self) -> None:
        """Pause its process. Its connections stay open."""
        self._network._run_if_open(self._network._fleet.freeze(self.name))

    def thaw(self) -> None:
        """Let a frozen node continue."""
        self._network._run_if_open(self._network._fleet.thaw(self.name))

    def restart(self) -> None:
        """Give it a new process, whatever its state, and wait until that works."""
        self._network._run_if_open(self._network._fleet.restart_and_wait(self.name))

    def __repr__(self) -> str:
        """Its name, its state and its process."""
        pid = self.pid
        return f"<{type(self).__name__} {self.name}, {self.state}{f', pid {pid}' if pid else ''}>"


def _run_action[T](loop: BackgroundLoop, action: Coroutine[object, object, T]) -> T:
    """Ctrl-C ends only the wait: half of an action would leave a node in an unknown state."""
    try:
        return result_of(loop.start(action), ACTION_SECONDS)
    except TimeoutError:
        raise LocalError(
            f"the processes of this network do not react within {ACTION_SECONDS:g} s:"
            " check that the machine is not overloaded"
        ) from None


def _dashboard_port(dashboard: object) -> int | None:
    if dashboard is True:
        from nonsuch.web.access_settings import DASHBOARD_PORT

        return DASHBOARD_PORT
    if dashboard is False or dashboard is None:
        return None
    return whole_number_within(dashboard, "the port of the dashboard", 0, PORT_MAX)


def _data_folder_path(data: object) -> Path | None:
    if data is None:
        return None
    if not isinstance(data, str | os.PathLike) or not os.fspath(data):
        raise LocalError(f"data must be the path of a folder, not {data!r:.60}")
    return Path(data)
