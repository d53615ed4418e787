"""How commands send requests to a pool, and say why they wait."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import nullcontext
from functools import partial

from nonsuch.cli import EXIT_SIGNAL
from nonsuch.cli.access import Access
from nonsuch.cli.terminal import errors, note, warn
from nonsuch.live.driver import Node
from nonsuch.live.run import run, run_until_signal
from nonsuch.live.tcp import Address
from nonsuch.live.user_identity import own_account, own_person
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.cli.progress import job_progress
from nonsuch.networks.pool.client import Client, Wish
from nonsuch.networks.pool.liteminer import LiteMinerClientWire
from nonsuch.networks.pool.messages import JOB_VERSION, Hello, Schedule, Submit, Withdraw, target_of
from nonsuch.networks.pool.submitting.requests import check_answered
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.system.signals import endings_noted
from nonsuch.text.addresses import Place
from nonsuch.work.questions import expected_work

LOOK_SECONDS = 0.1
"""How often to check for a signal, and whether the pool still answers."""

CONNECTIONS_MAX = 8
"""Requests that are under way at once. Each has a connection of its own, so a job that the pool
refuses cannot end the connection of another."""

_SILENT = "the pool at {} does not answer; waiting"


class Asked:
    """A request to a pool: the client after its end, and what the pool has answered."""

    def __init__(
        self, core: Client, place: Place, show: Callable[[facts.Progressed | None, float], None]
    ) -> None:
        self.core = core
        self.signal = 0
        self.report = b""
        self.progress: facts.Progressed | None = None
        self.reached = False
        self._place = place
        self._show = show
        self._is_told = False

    def __call__(self, fact: object) -> None:
        """Take a fact of the client."""
        if isinstance(fact, facts.Progressed) and self.progress is None:
            self._check_priority()
        match fact:
            case facts.PoolReached():
                self.reached = True
            case facts.Progressed(finished=True):
                self.progress = fact
            case facts.Progressed():
                self.progress, self._is_told = fact, False
                self._show(fact, 0.0)
            case facts.Reported(statistics=statistics):
                self.report = statistics
            case facts.ConnectionLost(why=why, then=then):
                lost = f"the connection to the pool is lost: {why}; {then}"
                self._tell_once(lost if self.core.heard else self._missing)
            case facts.PoolRefused(reason=why):
                note(f"{why}; trying again")
            case _:
                pass

    def _check_priority(self) -> None:
        request = self.core.request
        if isinstance(request, Submit) and request.priority and self.core.job_version < JOB_VERSION:
            warn(f"the pool at {self._place} is of an earlier release, and ignores --priority")

    def left(self, text: str) -> int:
        """Print why there is no answer after a signal. Returns the exit code."""
        errors.print(f"nonsuch: {text}")
        return EXIT_SIGNAL + self.signal

    @property
    def _missing(self) -> str:
        seconds = self.core.contact_seconds
        return f"no pool at {self._place} yet; trying for {seconds:g} s"

    async def tell_silence(self, signals: Sequence[int] = ()) -> None:
        """Until there is a signal, show how long the pool has not answered, if that is unusual."""
        clock = asyncio.get_running_loop().time
        while not signals:
            await asyncio.sleep(LOOK_SECONDS)
            silent_seconds = self.core.silent_seconds(clock())
            if silent_seconds:
                self._tell_once(_SILENT.format(self._place))
                self._show(self.progress, silent_seconds)

    def _tell_once(self, text: str) -> None:
        """Print why there is no news, unless that was done since the last news."""
        if not self._is_told:
            self._is_told = True
            note(text)


def ask_pool(
    wish: Wish,
    access: Access,
    *,
    stays: bool,
    liteminer: bool = False,
    contact_seconds: float = 0.0,
    signals: list[int] | None = None,
) -> Asked:
    """Send one request to a pool, and show the progress. Raises `LocalError` if the pool refuses.

    The first connection is tried for `contact_seconds`. A caller that handles signals itself gives
    the list of `endings_noted`.
    """
    core = Client(
        _hello(access), wish, random.Random(), stays=stays, contact_seconds=contact_seconds
    )
    wire = LiteMinerClientWire if liteminer else lambda: PoolWire(accepts_puzzles=True)
    address = access.address(wire)
    noting = endings_noted() if signals is None else nullcontext(signals)
    with noting as received, job_progress(_expected_work(wish)) as show:
        asked = Asked(core, access.place, show)
        watch = partial(asked.tell_silence, received)
        run(lambda: Node(core, dial=address, observe=asked), watch, takes_signals=False)
    asked.signal = received[0] if received else 0
    check_answered(core, access.place)
    return asked


def ask_many(
    requests: Sequence[Withdraw | Schedule],
    access: Access,
    take: Callable[[str, Client], None],
    *,
    stays: bool,
) -> int:
    """Send requests, and `take` each job with its client, in order. Returns a signal, or 0."""
    hello, address = _hello(access), access.address(lambda: PoolWire(accepts_puzzles=True))

    async def ask_all() -> None:
        for start in range(0, len(requests), CONNECTIONS_MAX):
            batch = requests[start : start + CONNECTIONS_MAX]
            cores = {wish.job: Client(hello, wish, random.Random(), stays=stays) for wish in batch}
            await _run_together(cores, address, access.place, take)

    return run_until_signal(ask_all)


async def _run_together(
    cores: Mapping[str, Client], address: Address, pool: Place, take: Callable[[str, Client], None]
) -> None:
    """If this is cancelled, it still takes the clients that have ended."""
    tasks = [asyncio.create_task(Node(core, dial=address).run()) for core in cores.values()]
    watch = asyncio.create_task(_note_silence(cores.values(), pool))
    try:
        await asyncio.wait(tasks)
    finally:
        ended = [(job, task) for job, task in zip(cores, tasks, strict=True) if task.done()]
        for task in (*tasks, watch):
            task.cancel()
        await asyncio.wait([*tasks, watch])
        for job, task in ended:
            task.result()
            take(job, cores[job])


async def _note_silence(cores: Collection[Client], pool: Place) -> None:
    clock, is_silent = asyncio.get_running_loop().time, False
    while not is_silent:
        await asyncio.sleep(LOOK_SECONDS)
        is_silent = any(core.silent_seconds(clock()) for core in cores)
    note(_SILENT.format(pool))


def _hello(access: Access) -> Hello:
    return Hello("client", token=access.token, name=own_account(), person=own_person())


def _expected_work(wish: Wish) -> int | None:
    """The average number of hashes until the target is met; None without a target."""
    if not isinstance(wish, Submit) or wish.target is None:
        return None
    puzzle = wish.puzzle.puzzle()
    return expected_work(puzzle, target_of(wish.target, puzzle.origin))
