"""The groups of options that nodes have in common: for listening, searching and watching.

A command names each group that applies to its node, and passes it whole to a `Service`. A group
refuses invalid values when it is made, before the command opens a journal or a port. For storing,
one option is enough: `options.journal`.
"""

from __future__ import annotations

from collections.abc import Collection
from contextlib import AbstractContextManager, closing, nullcontext
from dataclasses import dataclass
from pathlib import Path
from types import FunctionType
from typing import TYPE_CHECKING, Annotated

from nonsuch import LocalError, registry
from nonsuch.cli import options
from nonsuch.cli.access import Access, check_exposure, check_strangers, read_token
from nonsuch.cli.logs import Logger, fact_logger
from nonsuch.cli.options import Group, flag, option
from nonsuch.live.delegated_searches import DelegatedSearches
from nonsuch.protocols.tokens import UPSTREAM_TOKEN_VARIABLE
from nonsuch.reporting import Fact
from nonsuch.support.text.addresses import PORT_MAX
from nonsuch.support.text.quantities import check_bounds, parse_number

if TYPE_CHECKING:
    from nonsuch.search.engines.engine import Engine


@dataclass
class ListenOptions(Group):
    """For a port whose protocol has no tokens. It is `about` those that connect."""

    host: options.Host = "127.0.0.1"
    insecure: Annotated[bool, flag("Access for {} on other machines", "--insecure")] = False

    def __post_init__(self) -> None:
        check_strangers(self.host, self.about, insecure=self.insecure)


@dataclass
class TokenListenOptions(Group):
    """For a port with a token and TLS. It is `about` those that --insecure lets in."""

    host: options.Host = "127.0.0.1"
    token_file: options.OwnTokenFile = None
    tls_cert: options.TlsCertificate = None
    tls_key: options.TlsKey = None
    insecure: Annotated[bool, flag("Access {} without a token", "--insecure")] = False

    def token(self, easier: str = "") -> str:
        """Read the token. Raises `LocalError`, with the advice `easier`, if the host needs one."""
        token = read_token(self.token_file)
        check_exposure(self.host, token, insecure=self.insecure, easier=easier)
        return token


def opened_engine(
    name: str | None, threads: int | None, *, insecure: bool = False, device: str | None = None
) -> AbstractContextManager[Engine]:
    """Open the engine of this name, and close it at the end."""
    from nonsuch.search.engines.factory import open_engine  # A pool starts sooner without it.

    return closing(open_engine(name, threads, insecure=insecure, device=device))


def chosen_pool(
    context: options.Context, address: str | None, *own: str
) -> DelegatedSearches | None:
    """The `--pool`, or None. With a pool, the options for a node's `own` search are errors.

    The pool never gets NONSUCH_TOKEN: that is for the node's dashboard or ledger server.
    """
    if address is None:
        return None
    options.refuse_useless(context, dict.fromkeys(own, "with --pool, the pool's miners search"))
    access = Access.found(address, what="--pool", variable=UPSTREAM_TOKEN_VARIABLE)
    network = registry.find(registry.USUAL)
    return DelegatedSearches(*network.load(network.search_client, FunctionType)(access))


@dataclass
class EngineOptions(Group):
    """For a node that always searches itself."""

    threads: options.SlotThreads = None
    engine: options.Engine = None
    device: options.Device = None
    engine_insecure: options.InsecureEngine = False

    def opened(self) -> AbstractContextManager[Engine]:
        """Open the engine, and close it at the end."""
        insecure = self.engine_insecure
        return opened_engine(self.engine, self.threads, insecure=insecure, device=self.device)


@dataclass
class SearchOptions(EngineOptions):
    """For a node that searches itself, or has a pool do that."""

    pool: Annotated[
        str | None, option("POOL", "Pool that searches for this node: address or invitation")
    ] = None

    def __post_init__(self) -> None:
        self.delegated = chosen_pool(self.context, self.pool, *EngineOptions.names())

    def own_engine(self) -> AbstractContextManager[Engine | None]:
        """Like `opened`; None if the node needs no engine."""
        return nullcontext() if self.delegated else self.opened()


@dataclass
class ListenerSearchOptions(SearchOptions):
    """The same beside `ListenOptions`, and without GPUs by default. It is `about` usual threads.

    Every network of several machines needs --insecure, so that option does not allow an
    unencrypted engine too.
    """

    threads: Annotated[int | None, options.threads(options.OF_ENGINE, usual="{}")] = None
    engine: Annotated[str | None, options.engine("threads")] = None
    device: Annotated[str | None, options.device("none; all with --engine gpu")] = None
    engine_insecure: Annotated[bool, options.insecure_engine("--engine-insecure")] = False

    def prefer_one_thread(self) -> None:
        """Search on one thread, unless the options say how many, or name another engine."""
        if self.engine is None and self.device is None:
            self.engine = "threads"  # It loads its code at once, not during the first search.
        if self.threads is None and self.engine in (None, "threads"):
            self.threads = 1

    def own_engine(self) -> AbstractContextManager[Engine | None]:
        """Without an engine, the node opens its threads at its first search."""
        if self.delegated or not (self.engine or self.device or self.engine_insecure):
            return nullcontext()
        try:
            return self.opened()
        except LocalError as error:
            raise LocalError(str(error).replace("--insecure", "--engine-insecure")) from None


@dataclass
class WatchOptions(Group):
    """For every node: its metrics and its log. It is `about` the lines of --verbose."""

    metrics: Annotated[
        str | None, option("[HOST:]PORT", "Port for Prometheus metrics; other machines need HOST")
    ] = None
    verbose: Annotated[bool, flag("Log lines for {}", "--verbose", "-v")] = False
    json: options.JsonLines = False

    def logger(self, *, json_has_all: bool = True, rare: Collection[type[Fact]] = ()) -> Logger:
        """The log. Programs get frequent facts without --verbose, unless these are too many."""
        verbose = self.verbose or (self.json and json_has_all)
        return fact_logger(json=self.json, verbose=verbose, rare=rare)


@dataclass
class DashboardOptions(WatchOptions):
    """For a node with a dashboard too, whose `Page` has the token of the node."""

    dashboard: options.Dashboard = None

    def __post_init__(self) -> None:
        self.token = ""
        self._require_dashboard("control")
        if self.dashboard:
            check_bounds(parse_number(self.dashboard, "--dashboard"), "--dashboard", 0, PORT_MAX)

    def _require_dashboard(self, name: str) -> None:
        if self.dashboard is None and options.is_typed(self.context, name):
            typed = options.flag_of(self.context, name)
            raise LocalError(f"{typed} is for the dashboard: add --dashboard")


@dataclass
class TokenDashboardOptions(DashboardOptions):
    """The same for a node without a token: its dashboard has a `token` of its own."""

    token_file: Annotated[Path | None, options.token_file("of the dashboard")] = None

    def __post_init__(self) -> None:
        super().__post_init__()
        self._require_dashboard("token_file")
        if self.dashboard is not None:
            self.token = read_token(self.token_file)


@dataclass
class HeadlessOptions(TokenDashboardOptions):
    """The same for a node that has its dashboard by default."""

    dashboard: options.Dashboard = ""
    headless: Annotated[bool, flag("No dashboard", "--headless")] = False

    def __post_init__(self) -> None:
        if self.headless:
            useless = dict.fromkeys(("dashboard", "token_file"), "--headless has no dashboard")
            options.refuse_useless(self.context, useless)
            self.dashboard = None
        super().__post_init__()
