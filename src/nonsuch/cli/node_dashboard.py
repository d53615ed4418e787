"""`--dashboard`: a page for browsers that shows what one node knows of its network.

The dashboard runs in the process of its node. It gets every fact that the node logs, and asks the
node once a second for what it does not log (`nonsuch.web.node_reports`). It cannot stop nodes or
cut links, as that of `nonsuch up` can: the other nodes belong to other people. With `--control` it
can give the node work.

A node of `nonsuch up` is asked in the same way, but only for what it has stored (`Page.stored`).
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from importlib import import_module
from itertools import takewhile
from typing import TYPE_CHECKING, NamedTuple

from msgspec import structs

from nonsuch import LocalError
from nonsuch.chain.block import Block
from nonsuch.chain.facts import BlockAccepted, BlockContent
from nonsuch.chain.tree import BlockTree, Entry, branch
from nonsuch.cli.join_instructions import typed_elsewhere
from nonsuch.cli.logs import Logger
from nonsuch.cli.node_options import DashboardOptions, WatchOptions
from nonsuch.cli.terminal import errors, printable
from nonsuch.live.driver import Node
from nonsuch.reporting import Fact
from nonsuch.support.text.addresses import THIS_MACHINE, HostPort, is_loopback, own_host
from nonsuch.support.text.quantities import parse_number
from nonsuch.web.fleet import Fleet, ProcessStarted
from nonsuch.web.node_reports import BlockStored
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

    It listens on the node's host. Only this machine can reach it if it has no token, or one that
    the command has made (`link_has_token`). Everybody may read a page that `is_open`, and only the
    person with the token can change anything. If it `is_optional`, the node also runs where no
    port is free for it.
    """

    network: str
    reporter: str
    role: str
    title: str
    token: str = ""
    """By default that of `TokenDashboardOptions`."""
    control: bool = False
    is_open: bool = False
    link_has_token: bool = False
    is_optional: bool = False
    stored: Callable[[], Iterable[object]] = tuple
    """Returns what the node has on its disk, as facts. `nonsuch up` gets these too."""
    look: Callable[[float], Iterable[object]] = lambda _now: ()
    """Returns what else the node knows at a time of the event loop, as facts."""
    public: Callable[[object], Iterable[object]] | None = None
    """Returns what readers without the token may know of a fact, as facts; by default all."""
    fleet: Callable[[About, HostPort], Fleet] = lambda about, _address: Fleet(about)
    """Makes what the buttons call. The address is where this process reaches its own node."""
    mining: Callable[[HostPort], Mining | None] = lambda _address: None
    """Makes what lets browsers mine for the pool at this address; None for other nodes."""
    join: Callable[[Sequence[tuple[str, int]]], str] = typed_elsewhere
    """Returns what people type to join the node at these addresses; empty if they cannot."""


def open_dashboard(
    watching: WatchOptions | None, page: Page, host: str, log: Logger
) -> NodeDashboard | None:
    """The dashboard of a node at this host, if the options ask for one."""
    if not isinstance(watching, DashboardOptions) or watching.dashboard is None:
        return None
    port = parse_number(watching.dashboard, "--dashboard") if watching.dashboard else None
    page = page._replace(token=page.token or watching.token)
    return NodeDashboard(page, _create_server(page, host, port), log, json=watching.json)


class NodeDashboard:
    """The dashboard of a node. Its `Service` uses `log` as the logger, and `serve` as a job."""

    def __init__(self, page: Page, server: DashboardServer, log: Logger, *, json: bool) -> None:
        self._page, self._server, self._log, self._json = page, server, log, json
        self._feed = _create_feeds(page)

    def log(self, fact: object) -> None:
        """Log a fact, and show it."""
        self._log(fact)
        self.add_to_feed(fact)

    def add_to_feed(self, fact: object) -> None:
        """Show a fact without a line in the log."""
        feed, page, now = self._feed, self._page, time.time()
        feed.observe(observed_fact(fact, page.reporter, now))
        if feed.public is not None and page.public is not None:
            for public in page.public(fact):
                feed.public.observe(observed_fact(public, page.reporter, now))

    async def serve(self, node: Node) -> None:
        """Serve the dashboard until the node stops. Raises `LocalError` if no port is free."""
        try:
            await self._serve_dashboard(node)
        except LocalError as error:
            if not self._page.is_optional:
                raise
            self._log(DashboardFailed(str(error)))

    async def _serve_dashboard(self, node: Node) -> None:
        feed, page = self._feed, self._page
        for view in filter(None, (feed, feed.public)):
            view.describe(structs.replace(view.picture.about, join=page.join(node.addresses)))
        host, port = node.addresses[0]
        address = HostPort(own_host(host), port)
        fleet = page.fleet(feed.picture.about, address)
        served = await self._server.open(feed, fleet, page.mining(address))
        try:
            if self._json:
                self._log(DashboardServed(served.link))
                if page.is_open and page.link_has_token:
                    self._log(ControlServed(f"{served.url}?token={page.token}"))
            else:
                self._server.announce(served)
            clock = asyncio.get_running_loop().time
            await poll(lambda: [*page.stored(), *page.look(clock())], self.add_to_feed)
        finally:
            await served.close()


async def poll(ask: Callable[[], Iterable[object]], observe: Logger) -> None:
    """Observe what a node knows whenever that has changed, until cancelled."""
    latest: dict[type, object] = {}
    while True:
        for fact in ask():
            if latest.get(type(fact)) != fact:
                latest[type(fact)] = fact
                observe(fact)
        await asyncio.sleep(POLL_SECONDS)


def at_start(facts: Iterator[object]) -> Callable[[], Iterator[object]]:
    """A `Page.stored` for a node that logs all later changes: only its first call has facts."""
    return lambda: facts


class ChainView:
    """The latest blocks of a node, also stale ones, for its dashboard.

    A node does not log every block that joins its tree: those from its journal, and those that it
    has fetched from others. `new` reports the blocks since the last call.
    """

    def __init__(self) -> None:
        self._shown: dict[bytes, tuple[bool, bool]] = {}

    def stored[B: Block](
        self, tree: BlockTree[B], content: Callable[[B, int], BlockContent]
    ) -> Iterator[object]:
        """Like the first call of `new`, but each block is marked as one from before the page."""
        if tree.height <= 0:
            return  # A new peer has the genesis too.
        for entry in dict.fromkeys(_latest_entries(tree)):
            yield BlockStored(entry.block.id.hex(), entry.height, entry.block.parent.hex())
        yield from self.new(tree, content)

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


def _create_server(page: Page, host: str, port: int | None) -> DashboardServer:
    from nonsuch.cli.dashboards import DashboardServer
    from nonsuch.web.access_settings import Access

    import_module("nonsuch.web.server")  # This takes a second, in which no node could answer.
    if not is_loopback(host) and (not page.token or page.link_has_token):
        host = THIS_MACHINE
    access = Access(host, (), page.token, page.control, page.is_open, page.link_has_token)
    return DashboardServer(access, port, lambda text: errors.print(printable(text)))
