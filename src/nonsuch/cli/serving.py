"""How a command runs a node: its journal, connections and engine, the jobs beside it, and its end.

A command makes a core, and passes it to a `Service` with its ports, its jobs and its groups of
options (`node_options.py`). The service logs the addresses of the node, prints how others can join,
then starts the jobs, and stops at a signal.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import random
import secrets
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import AbstractContextManager, ExitStack, nullcontext, suppress
from functools import partial
from itertools import chain
from pathlib import Path
from time import monotonic
from typing import TYPE_CHECKING, NamedTuple, Protocol

from nonsuch.cli.access import parse_address
from nonsuch.cli.facts import (
    ConnectionsLimited,
    GpuOpened,
    JournalChosen,
    Listening,
    MetricsServed,
    Stopped,
)
from nonsuch.cli.join_instructions import print_invitation
from nonsuch.cli.logs import Logger, fact_logger
from nonsuch.cli.node_options import SearchOptions, WatchOptions
from nonsuch.cli.node_options import chosen_pool as chosen_pool
from nonsuch.cli.node_options import opened_engine as opened_engine
from nonsuch.cli.terminal import is_shown_live, live_line, warn
from nonsuch.errors import LocalError, RecordsRefused
from nonsuch.live.delegated_searches import DelegatedSearches
from nonsuch.live.driver import Node
from nonsuch.live.journal import Journal, JournalInUse, JournalOfOtherNode, JournalWithoutLocks
from nonsuch.live.journal.rules import GUESSED, recorded_rules, rule_options, rules_beside
from nonsuch.live.run import run
from nonsuch.live.tcp import Address, Listener, reason_of
from nonsuch.node import LOCAL, Clock, Core, Received
from nonsuch.reporting import Measured
from nonsuch.support.system.durable_files import state_folder
from nonsuch.support.system.open_files import files_advice, open_files_max
from nonsuch.support.system.quoting import join
from nonsuch.support.text.addresses import HostPort
from nonsuch.tally import COUNT_VARIABLE, STORED_VARIABLE

if TYPE_CHECKING:
    from nonsuch.cli.node_dashboard import Page
    from nonsuch.live.udp import Datagrams
    from nonsuch.search.engines.engine import Engine

NAME_CHARACTERS_MAX = 64

RULES_DIGITS = 12
"""Hexadecimal digits of the hash of its rules in the name of a journal."""

CLOCK_SECONDS = 10.0
"""Time between two `Clock` messages to a core."""

METRICS_PORT = 9400
"""The port in the documentation; `--metrics HOST` uses it too."""

SHOW_SECONDS = 0.5

GPUS_SECONDS = 0.5
"""How often a node looks whether GPUs have joined its searches."""

OTHER_FILES = 64
"""Open files that are not connections of peers: the journal, the log, the ports, readers of the
metrics, a pool above, and connections that the node accepts only to refuse them."""

MANY = 10_000
"""More connections than real pools have had. If the system allows this many, a lower number than
wanted is logged only if it is at most half of it. macOS allows this many."""

Job = Callable[[Node], Awaitable[None]]
"""Runs beside a node, from the moment that peers can connect until the node stops."""


class Service:
    """A node and the jobs beside it. If a job raises, the node and the other jobs stop.

    :param core: The core to run. `run` reads its attribute `failure`, if it has one.
    :param log: Gets each fact of the core and of the service. `nonsuch.cli.logs.fact_logger` makes
        such a function.
    :param jobs: Coroutine functions that get the `Node`. They start when peers can connect, and are
        cancelled when the node stops. The node goes on if a job returns.
    :param watching: The options of a command's parameter of the type `WatchOptions`, or of a class
        based on it (`nonsuch.cli.node_options`). The service serves the metrics and the dashboard
        that they ask for.
    :param statistics: Returns the numbers for `--metrics` at a time of the event loop.
    :param report: Returns what the node knows of an address at such a time, as `/mining.json`.
    :param page: What `--dashboard` shows.
    :param line: Returns the line that a terminal shows below the log, at such a time.
    :param started: Called with the `Node` when peers can connect, before the jobs start. By default
        the service logs `Listening` for each address.
    :param prepare: A job that ends before the service prints how others join, and starts the jobs.
    :param listeners: The TCP ports at which peers connect, each with its wire.
    :param dial: The servers that the core may dial: a mapping from the name in a `Dial` or `Link`
        to its `Address`, or one `Address`, whose name is "". With one `Address`, the node ends
        with `LocalError` if the address proves wrong before the server has ever answered.
    :param datagrams: The node's UDP port, and the peers that it reaches through this port.
    :param journal: Keeps the records of `Persist`, and returns them in `Started`; see
        `open_journal`. The service closes it. Without a journal, no record is kept.
    :param searching: The options of a parameter of the type `SearchOptions`, in place of `threads`,
        `engine` and `pool`. `run` opens and closes their engine.
    :param threads: The number of threads for searches without an `engine`; by default as many as
        `nonsuch.solve` uses.
    :param engine: Runs the searches. The caller opens and closes it; see `opened_engine`.
    :param local: Gets each message that the core sends to `LOCAL`. Without it they are dropped.
    :param pool: Has a pool do the searches, in place of threads or an engine; see `chosen_pool`.
    """

    def __init__(
        self,
        core: Core,
        log: Logger,
        *jobs: Job,
        watching: WatchOptions | None = None,
        statistics: Callable[[float], Measured] | None = None,
        report: Callable[[float, str], object] | None = None,
        page: Page | None = None,
        line: Callable[[float], str] | None = None,
        started: Callable[[Node], None] | None = None,
        prepare: Job | None = None,
        listeners: Iterable[Listener] = (),
        dial: Address | Mapping[str, Address] | None = None,
        datagrams: Datagrams | None = None,
        journal: Journal | None = None,
        searching: SearchOptions | None = None,
        threads: int | None = None,
        engine: Engine | None = None,
        local: Callable[[object], None] | None = None,
        pool: DelegatedSearches | None = None,
    ) -> None:
        self._core, self._log, self._jobs = core, log, [*jobs]
        self._started, self._prepare = started or self._log_addresses, prepare
        self._invites = False
        self._ready_node: asyncio.Queue[Node] = asyncio.Queue(1)
        self.observe = log
        """Gives a fact to the log, and to the dashboard if there is one."""
        listeners, counted = [*listeners], None
        if watching is not None and watching.metrics is not None:
            if statistics is None:
                raise LocalError("this node has no metrics: leave out --metrics")
            self._jobs.append(serve_metrics(watching.metrics, statistics, log, report))
        if page is not None:
            from nonsuch.cli import node_dashboard  # Miners start sooner without it.

            host = (datagrams or listeners[0]).host
            if dashboard := node_dashboard.open_dashboard(watching, page, host, log):
                self.observe, counted = dashboard.log, dashboard.add_to_feed
                self._jobs.insert(0, dashboard.serve)
            elif os.environ.get(STORED_VARIABLE):
                to_fleet = fact_logger(json=True, verbose=True)
                self._jobs.insert(0, lambda _: node_dashboard.poll(page.stored, to_fleet))
        if line is not None:
            self._jobs.append(display_job(line, live_line))
        self._open_engine = searching.own_engine if searching else lambda: nullcontext(engine)
        if searching is not None:
            threads, pool = searching.threads, searching.delegated
        if pool is not None:
            client = Service(
                pool.core, self.observe, started=pool.on_ready, dial=pool.dial, local=pool.on_event
            )
            self._jobs.append(client.run_beside)
        self._make_node = partial(
            Node,
            core,
            listeners=listeners,
            dial=dial,
            datagrams=datagrams,
            journal=journal,
            threads=threads,
            engine=engine,
            observe=self.observe,
            local=local,
            ready=self._on_ready,
            # The dashboard of `nonsuch up` gets the counts of the hashes before the node's own.
            counted=fact_logger(json=True) if os.environ.get(COUNT_VARIABLE) else counted,
            pool=pool,
        )

    def run(self, *, crowd: bool = False, refused: str = "") -> int:
        """Run until a signal comes or the core finishes, and return the exit code 0.

        Raises what the core, a job, the journal or a listener raises.

        :param crowd: Whether thousands of TCP peers may connect. The node then runs on uvloop, if
            that is installed. It must have no `datagrams`, and its jobs must start no processes.
        :param refused: The beginning of the `LocalError` that is raised if the core ends with a
            `failure`: the reason why another node has refused this one.
        """
        self._invites = True
        with self._open_engine() as engine:
            if engine is not None:
                self._jobs.insert(0, lambda _node: _log_gpus(engine, self._log))
            run(lambda: self._make_node(engine=engine), self._run_background_jobs, crowd=crowd)
            self._log(Stopped())
        if (why := getattr(self._core, "failure", None)) is not None:
            raise LocalError(f"{refused}: {why}")
        return 0

    async def run_beside(self, _node: Node) -> None:
        """Run as a job of another service, until that one stops."""
        await _run_concurrently(self._make_node().run(), self._run_background_jobs())

    def _log_addresses(self, node: Node) -> None:
        for host, port in node.addresses:
            self.observe(Listening(str(HostPort(host, port))))

    def _on_ready(self, node: Node) -> None:
        self._started(node)
        self._ready_node.put_nowait(node)

    async def _run_background_jobs(self) -> None:
        """Run the jobs until the node stops, even if all of them end before."""
        node = await self._ready_node.get()
        if self._prepare is not None:
            await self._prepare(node)
        if self._invites:
            print_invitation(node.addresses)
        await _run_concurrently(asyncio.Event().wait(), *(job(node) for job in self._jobs))


async def _log_gpus(engine: Engine, log: Logger) -> None:
    """GPUs that were not asked for are opened only for a long search."""
    from nonsuch.search.engines.local import ThreadEngine  # A pool starts sooner without it.

    if not isinstance(engine, ThreadEngine) or engine.gpus is None:
        return
    while (opened := engine.gpus.get(None)) is None:  # noqa: ASYNC110  # a thread opens them
        await asyncio.sleep(GPUS_SECONDS)
    for gpu in opened:
        log(GpuOpened(gpu.number, gpu.card.name, gpu.card.driver_name))


async def _run_concurrently(*works: Awaitable[object]) -> None:
    """Run all of these until one raises or this is cancelled; then stop and await the others.

    Each is cancelled only once: a second time would interrupt its cleaning up.
    """
    tasks = [asyncio.ensure_future(work) for work in works]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            if not task.cancelling():
                task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


def new_rng() -> random.Random:
    """A random generator for a core, with another sequence in each process."""
    return random.Random(secrets.randbits(64))


def origin_seconds() -> float:
    """The Unix time at which the clock of the event loop was 0."""
    return time.time() - monotonic()


async def send_time(node: Node) -> None:
    """Send a core the time, which it writes into its records: it has no clock."""
    while True:
        node.deliver((Received(LOCAL, Clock(time.time())),))
        await asyncio.sleep(CLOCK_SECONDS)


def display_job[Picture](
    draw: Callable[[float], Picture],
    shown: Callable[[], AbstractContextManager[Callable[[Picture], None]]],
) -> Job:
    """A job that shows a line or picture on standard error, and draws it again twice a second.

    `draw` gets the event loop's time. `shown` is `live_line` or `live_picture`.
    """

    async def show_all(_node: Node) -> None:
        if shown is live_line and not is_shown_live():
            return  # Each line of a pool takes statistics of all its miners.
        clock = asyncio.get_running_loop().time
        with shown() as update:
            while True:
                update(draw(clock()))
                await asyncio.sleep(SHOW_SECONDS)

    return show_all


def serve_metrics(
    option: str,
    statistics: Callable[[float], Measured],
    log: Logger,
    report: Callable[[float, str], object] | None = None,
) -> Job:
    """A job that serves metrics at the address of `--metrics`.

    `statistics` returns those of the core at a time of the event loop, and `report` what it knows
    of an address, for JSON. Raises `LocalError` if the option is not an address.
    """
    endpoint = _parse_metrics_address(option)

    async def serve(_node: Node) -> None:
        from nonsuch.web.metrics import serve_metrics  # It imports an HTTP server.

        clock = asyncio.get_running_loop().time
        try:
            about = None if report is None else lambda address: report(clock(), address)
            server = await serve_metrics(lambda: statistics(clock()), *endpoint, about)
        except OSError as error:
            raise LocalError(
                f"cannot serve metrics on {endpoint}: {reason_of(error)}; choose another port"
            ) from None
        log(MetricsServed(f"http://{HostPort(*server.address)}/metrics"))
        try:
            await asyncio.Event().wait()
        finally:
            await server.close()

    return serve


def _parse_metrics_address(option: str) -> HostPort:
    """Read `[HOST:]PORT`. A port alone is one of this machine's loopback address; 0 is any."""
    if option.strip() == "0":
        return HostPort("127.0.0.1", 0)
    return parse_address(option, "--metrics", METRICS_PORT)


def is_limit_notable(connections: int, wanted: int) -> bool:
    """Whether to log that the system allows only this many of the connections wanted."""
    return connections < min(wanted, MANY) or wanted >= 2 * connections


def connections_possible(wanted: int, log: Logger) -> int:
    """The number of connections to allow: the number wanted, or what the system allows.

    The node refuses further peers with a reason. At the system's limit it could not even accept
    their connections.
    """
    files = open_files_max(wanted + OTHER_FILES)
    if files is None or files >= wanted + OTHER_FILES:
        return wanted
    connections = max(1, files - OTHER_FILES)
    if is_limit_notable(connections, wanted):
        log(ConnectionsLimited(connections, wanted, files_advice()))
    return connections


class _Records(Protocol):
    """A module with the records of a core."""

    def encode_record(self, record: object) -> bytes: ...

    def decode_record(self, data: bytes) -> object: ...


def journal_path(option: str | Path | None, *names: object) -> Path | None:
    """The file that `--journal` names; None for 'off'.

    Without the option it is a file in the user's state folder. Its name consists of `names`, which
    are different for each node of this machine.
    """
    if option == "off":
        return None
    if option is not None:
        return Path(option)
    safe = ("".join(c if c.isalnum() else "-" for c in str(name)) for name in names)
    return state_folder() / f"{'-'.join(name[:NAME_CHARACTERS_MAX] for name in safe)}.journal"


def open_journal(
    option: str | Path | None,
    records: _Records,
    owner: str,
    *names: object,
    flag: str = "--journal FILE",
    rules: str = "",
) -> Journal | None:
    """Open the journal of a node of the kind `owner`; None if it has none.

    For the option and the `names` see `journal_path`. A node without names has no usual journal.
    Errors show `flag` as the way to choose another journal. A new journal gets the `rules`.
    """
    path = journal_path(option, *names) if names or option else None
    if path is None:
        return None
    advice = f"name another one with {flag}"
    try:
        return Journal(path, records.encode_record, records.decode_record, owner, advice, rules)
    except JournalInUse:
        if option is not None:
            raise
        # Only a second node with the same names finds the usual journal in use.
        raise LocalError(
            f"this {owner} is already running, and uses the journal {path}: stop it, or start"
            " another one with another port or name"
        ) from None
    except JournalWithoutLocks as error:
        if option is not None:
            raise
        raise LocalError(f"{error}, and name it in the variable XDG_STATE_HOME") from None


class ChainRules(NamedTuple):
    """The rules of a node's chain.

    `options` has all options that change them. Journals are known by this text, so a release must
    not change it. `validate` raises `RecordsRefused` for the records of a chain with other rules.
    If they are `in_genesis`, no other rules can fit the same blocks.
    """

    options: str
    validate: Callable[[Iterable[object]], object]
    in_genesis: bool = False


def open_chain_journal(
    option: str | Path | None,
    records: _Records,
    owner: str,
    *names: object,
    rules: ChainRules,
    log: Logger,
    flag: str = "--journal FILE",
) -> Journal | None:
    """Like `open_journal`, for a journal that records the rules of its chain.

    Without the option there is one journal for each set of rules. The first rules get the usual
    name, and the names of further journals end with a hash of their rules. If an earlier release
    has recorded none, the blocks decide. These may fit several rules, and each can continue them.
    """
    open_named = partial(open_journal, option, records, owner, flag=flag, rules=rules.options)
    usual = journal_path(None, *names) if names and option is None else None
    recorded = "" if usual is None else recorded_rules(usual, owner)
    if usual is not None and not (recorded and recorded.split() == rules.options.split()):
        text = f"{owner} {rules.options}\n".encode("utf-8", "surrogateescape")
        own_names = (*names, hashlib.sha256(text).hexdigest()[:RULES_DIGITS])
        own = journal_path(None, *own_names)
        assert own is not None
        may_fit = not recorded or recorded.startswith(GUESSED)
        with suppress(OSError):  # If the folder cannot be read, `open_journal` says so.
            may_fit = may_fit and not own.exists()
        if may_fit:
            with suppress(RecordsRefused, JournalOfOtherNode):
                return _continue_chain(open_named(*names), rules, is_guess=True)
        log(JournalChosen(str(own), f"{usual.name} is for other rules"))
        names = own_names
    journal = open_named(*names)
    try:
        return _continue_chain(journal, rules)
    except RecordsRefused as error:
        assert journal is not None
        made_with = join(chain(*rule_options(recorded_rules(journal.path, owner)).items()))
        why = f"its options are {made_with}; with the given ones, " if made_with else ""
        raise journal.refusal(f"{why}{error}") from None


def _continue_chain(
    journal: Journal | None, rules: ChainRules, *, is_guess: bool = False
) -> Journal | None:
    """Record the rules if the blocks fit them. If not, close it and raise `RecordsRefused`."""
    if journal is None or journal.rules.removeprefix(GUESSED) == rules.options:
        return journal
    with ExitStack() as stack:
        stack.callback(journal.close)
        rules.validate(journal.records())
        has_records = journal.kept_bytes > 0
        recorded = journal.rules or rules_beside(journal.path, journal.owner)
        differs = rule_options(recorded).items() - rule_options(rules.options).items()
        if has_records and differs and not (is_guess or rules.in_genesis):
            warn(
                f"the chain in {journal.path} was made with {recorded}; its blocks also fit"
                f" {rules.options}, and the node continues with these options"
            )
        journal.record_rules(GUESSED * (is_guess and has_records) + rules.options)
        stack.pop_all()
    return journal
