"""`--dashboard`: a page for browsers that shows what one node knows of its network.

The dashboard runs in the process of its node. It gets every fact that the node logs, and asks the
node once a second for what it does not log (`nonsuch.web.node_reports`). It cannot stop nodes or
cut links, as that of `nonsuch up` can: the other nodes belong to other people. With `--control` it
can give the node work.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable, Iterator
from importlib import import_module
from itertools import takewhile
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from msgspec import structs

from nonsuch import LocalError
from nonsuch.chain.block import Block
from nonsuch.chain.facts import BlockAccepted, BlockContent
from nonsuch.chain.tree import BlockTree, Entry, branch
from nonsuch.cli.access import read_token
from nonsuch.cli.join_instructions import typed_elsewhere
from nonsuch.cli.logs import Logger
from nonsuch.cli.terminal import errors, printable
from nonsuch.live.driver import Node
from nonsuch.reporting import Fact
from nonsuch.support.text.addresses import PORT_MAX, THIS_MACHINE, HostPort, is_loopback, own_host
from nonsuch.support.text.quantities import check_bounds, parse_number
from nonsuch.web.fleet import Fleet, ProcessStarted
from nonsuch.web.observations import observed_fact
from nonsuch.web.rows import About

if TYPE_CHECKING:
    from nonsuch.cli.dashboards import DashboardServer
    from nonsuch.web.feed import Feed
    from nonsuch.web.mining import Mining

POLL_SECONDS = 1.0
"""How often the dashboard asks its node for what it does not log."""

BLOCKS_SHOWN = 100
"""Blocks of a chain that are compared each second, and with which a dashboard begins."""

FORK_DEPTH_MAX = 1_000
"""A dashboard shows more blocks if the latest fork is within this many: half of what it keeps."""

Look = Callable[[float], Iterable[object]]
"""Returns what a node knows at a time of the event loop, as facts."""

Public = Callable[[object], Iterable[object]]
"""Returns what readers without the token may know of a fact, as facts."""


FleetAt = Callable[[About, HostPort], Fleet]
"""Makes the fleet of a page. The address is where this process reaches its own node."""


MiningAt = Callable[[HostPort], "Mining | None"]
"""Makes what lets browsers mine for the pool at this address; None for other nodes."""


class DashboardServed(Fact, frozen=True):
    """Browsers can open the dashboard at this address."""

    url: str


class ControlServed(Fact, frozen=True):
    """This link has the token that the command has made. Only its owner should see it."""

    url: str


class DashboardFailed(Fact, frozen=True):
    """The node runs without the dashboard that it would have by default."""

    why: str


class Page(NamedTuple):
    """A dashboard to open. The node `reporter`, which has this role, reports what it shows.

    It listens on the node's `host`. Only this machine can reach it if it has no token, or one that
    the command has made (`link_has_token`). Everybody may read a page that `is_open`, and only the
    person with the token can change anything. With `public`, only that person sees everything.
    """

    network: str
    reporter: str
    role: str
    title: str
    host: str
    token: str
    control: bool = False
    json: bool = False
    is_open: bool = False
    public: Public | None = None
    link_has_token: bool = False


class NodeDashboard:
    """The dashboard of a node, if `--dashboard` asks for one; otherwise it does nothing.

    The node's `Service` gets `log` as its logger, and `serve` as a job. If the dashboard
    `is_optional`, the node also runs where no port is free for it.
    """

    def __init__(
        self,
        option: str | None,
        page: Page,
        log: Logger,
        *,
        look: Look = lambda _now: (),
        fleet: FleetAt = lambda about, _address: Fleet(about),
        mining: MiningAt = lambda _address: None,
        is_optional: bool = False,
    ) -> None:
        self.log: Logger = log
        self._log = log
        self._page = page
        self._look = look
        self._fleet = fleet
        self._new_browser_mining = mining
        self._is_optional = is_optional
        self._opened: tuple[Feed, DashboardServer] | None = None
        if option is not None:
            port = parse_number(option, "--dashboard") if option else None
            self._opened = _create_feeds(page), _create_server(page, port)
            self.log = self._log_and_observe

    def _log_and_observe(self, fact: object) -> None:
        self._log(fact)
        self._add_to_feed(fact)

    @property
    def counted(self) -> Logger | None:
        """What gets the counts of the node's hashes; None without a dashboard."""
        return None if self._opened is None else self._add_to_feed

    def _add_to_feed(self, fact: object) -> None:
        if self._opened is not None:
            feed, _dashboards = self._opened
            page, now = self._page, time.time()
            feed.observe(observed_fact(fact, page.reporter, now))
            if feed.public is not None and page.public is not None:
                for public in page.public(fact):
                    feed.public.observe(observed_fact(public, page.reporter, now))

    async def serve(self, node: Node) -> None:
        """Serve the dashboard until the node stops. Raises `LocalError` if no port is free."""
        try:
            await self._serve_dashboard(node)
        except LocalError as error:
            if not self._is_optional:
                raise
            self._log(DashboardFailed(str(error)))

    async def _serve_dashboard(self, node: Node) -> None:
        if self._opened is None:
            return
        feed, dashboards = self._opened
        for view in filter(None, (feed, feed.public)):
            view.describe(structs.replace(view.picture.about, join=self._command_for_joining(node)))
        host, port = node.addresses[0]
        address = HostPort(own_host(host), port)
        fleet = self._fleet(feed.picture.about, address)
        served = await dashboards.open(feed, fleet, self._new_browser_mining(address))
        try:
            if self._page.json:
                self._log(DashboardServed(served.link))
                if self._page.is_open and self._page.link_has_token:
                    self._log(ControlServed(f"{served.url}?token={self._page.token}"))
            else:
                dashboards.announce(served)
            await self._poll_node()
        finally:
            await served.close()

    def _command_for_joining(self, node: Node) -> str:
        """What people type to take part; empty if they cannot."""
        return typed_elsewhere(node.addresses)

    async def _poll_node(self) -> None:
        """Observe what the node knows whenever that has changed."""
        clock = asyncio.get_running_loop().time
        latest: dict[type, object] = {}
        while True:
            for fact in self._look(clock()):
                if latest.get(type(fact)) != fact:
                    latest[type(fact)] = fact
                    self._add_to_feed(fact)
            await asyncio.sleep(POLL_SECONDS)


class ChainView:
    """The latest blocks of a node, also stale ones, for its dashboard.

    A node does not log every block that joins its tree: those from its journal, and those that it
    has fetched from others. `new` reports the blocks since the last call.
    """

    def __init__(self) -> None:
        self._shown: dict[bytes, tuple[bool, bool]] = {}

    def new[B: Block](
        self, tree: BlockTree[B], content: Callable[[B, int], BlockContent] | None = None
    ) -> Iterator[object]:
        """Facts about the latest blocks that are new, or have joined or left the best chain.

        The tip is last. `content` describes a block at a height. That takes milliseconds, so the
        blocks between an old fork and the last ones get no description.
        """
        before, self._shown = self._shown, {}
        entries = dict.fromkeys(_latest_entries(tree))  # Branches may have blocks in common.
        first = min((entry.height for entry in entries), default=0)
        between = range(first + BLOCKS_SHOWN, tree.height + 1 - BLOCKS_SHOWN)
        for entry in entries:
            block, state = entry.block, (tree.on_best(entry), entry is tree.tip)
            self._shown[block.id] = is_best, is_tip = state
            if before.get(block.id) != state:
                if content is not None and entry.height not in between:
                    yield structs.replace(content(block, entry.height), best=is_best)
                yield BlockAccepted(block.id.hex(), entry.height, block.parent.hex(), best=is_tip)


def _latest_entries[B: Block](tree: BlockTree[B]) -> Iterator[Entry[B]]:
    """The entries of the last heights, and back to the fork of the newest stale branch."""
    leaves = [leaf for leaf in tree.leaves()[-BLOCKS_SHOWN:] if leaf is not tree.tip]
    first = tree.height + 1 - BLOCKS_SHOWN
    newest = branch(leaves[-1] if leaves else None, FORK_DEPTH_MAX)
    fork = next(filter(tree.on_best, newest), None)
    if fork and fork.height > tree.height - FORK_DEPTH_MAX:
        first = min(first, fork.height)
    for leaf in leaves:
        recent = branch(leaf, max(0, min(leaf.height + 1 - first, FORK_DEPTH_MAX)))
        yield from reversed([*takewhile(lambda entry: not tree.on_best(entry), recent)])
    yield from map(tree.best, range(max(first, tree.lowest), tree.height + 1))


def check_dashboard(
    option: str | None, *, control: bool = False, token_file: Path | None = None
) -> None:
    """Check the options of a dashboard. Raises `LocalError`, also if they have no effect."""
    if option is None and (control or token_file is not None):
        useless = "--control" if control else "--token-file"
        raise LocalError(f"{useless} is for the dashboard: add --dashboard")
    if option:
        check_bounds(parse_number(option, "--dashboard"), "--dashboard", 0, PORT_MAX)


def dashboard_token(option: str | None, token_file: Path | None, *, control: bool = False) -> str:
    """Check the options likewise, and read the token of a dashboard that has one of its own."""
    check_dashboard(option, control=control, token_file=token_file)
    return "" if option is None else read_token(token_file)


def _create_feeds(page: Page) -> Feed:
    now = time.time()
    about = About(
        page.network, title=page.title, control=page.control, started=now, reporter=page.reporter
    )
    feed = _new_feed(about, page.role)
    if page.public is not None:
        feed.public = _new_feed(structs.replace(about, control=False, public=True), page.role)
    return feed


def _new_feed(about: About, role: str) -> Feed:
    from nonsuch.web.feed import Feed
    from nonsuch.web.picture import Picture

    picture = Picture(about)
    picture.fold(observed_fact(ProcessStarted(about.reporter, role), "", about.started))
    return Feed(picture, clock=time.time)


def _create_server(page: Page, port: int | None) -> DashboardServer:
    from nonsuch.cli.dashboards import DashboardServer
    from nonsuch.web.access_settings import Access

    import_module("nonsuch.web.server")  # This takes a second, in which no node could answer.
    host = (
        page.host
        if (page.token and not page.link_has_token) or is_loopback(page.host)
        else THIS_MACHINE
    )
    access = Access(host, (), page.token, page.control, page.is_open, page.link_has_token)
    return DashboardServer(access, port, lambda text: errors.print(printable(text)))
