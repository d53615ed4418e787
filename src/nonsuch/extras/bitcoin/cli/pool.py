"""`nonsuch bitcoin pool`: a Stratum pool for real miners, in front of a Bitcoin node."""

from __future__ import annotations

import asyncio
import socket
from typing import Annotated

import msgspec

from nonsuch.cli import options, serving
from nonsuch.cli.access import server_tls
from nonsuch.cli.facts import Stopped
from nonsuch.cli.join_instructions import JoinMethod, joinable
from nonsuch.cli.logs import Logger
from nonsuch.cli.node_dashboard import Page
from nonsuch.cli.node_options import TokenDashboardOptions
from nonsuch.cli.options import option
from nonsuch.cli.serving import Job, Service, journal_path, new_rng, open_journal, origin_seconds
from nonsuch.extras.bitcoin.bitcoind.fallback import FallbackNode
from nonsuch.extras.bitcoin.bitcoind.follower import follow
from nonsuch.extras.bitcoin.bitcoind.interface import BitcoinNode
from nonsuch.extras.bitcoin.cli import node_access
from nonsuch.extras.bitcoin.cli.notifications import Commands, Notifier, Urls
from nonsuch.extras.bitcoin.cli.stratum2_key import KeyFile, StratumVersions
from nonsuch.extras.bitcoin.node_messages import ToNode
from nonsuch.extras.bitcoin.pool import records
from nonsuch.extras.bitcoin.pool.payout import own_payee
from nonsuch.extras.bitcoin.pool.pool import StratumPool
from nonsuch.extras.bitcoin.pool.settings import LEAST_DIFFICULTY, PoolSettings
from nonsuch.extras.bitcoin.pool.statistics import PoolStatistics
from nonsuch.extras.bitcoin.share_hash import generated_hash
from nonsuch.live.child_processes import has_parent
from nonsuch.live.driver import Node
from nonsuch.live.journal import Journal
from nonsuch.node import LOCAL, Received
from nonsuch.protocols import service_detection
from nonsuch.support.text.addresses import HostPort
from nonsuch.support.text.formatting import format_count, format_rate, plural

SETTINGS = options.options_of(PoolSettings(chain="regtest"))

REPORT_SECONDS = 1.0

PAGE = Page("bitcoin", "pool", "pool", "Bitcoin pool on regtest")

VERBOSE = "refused shares and difficulties"
"""What --verbose adds to the log of a pool."""

MinerPort = Annotated[int, options.port("Port for miners")]


@joinable(JoinMethod("miners", "--host 0.0.0.0 lets", "stratum+{tcp}://{address}"))
def pool(
    node: node_access.NodeUrls,
    address: str = SETTINGS.address,
    tag: str = SETTINGS.tag,
    share: Annotated[
        bool, options.flag("Rewards shared among all miners by their work (PPLNS)", "--share")
    ] = False,
    share_window: float = SETTINGS.share_window,
    cookie: node_access.CookieFiles = None,
    password_file: node_access.PasswordFile = None,
    host: options.Host = "127.0.0.1",
    port: MinerPort = service_detection.STRATUM.port,
    difficulty: Annotated[
        float, option("NUMBER", "First share difficulty of a miner", least=LEAST_DIFFICULTY)
    ] = PoolSettings(chain="regtest").difficulty,
    block_seconds: float = SETTINGS.block_seconds,
    connections: int = SETTINGS.connections_max,
    journal: Annotated[
        str | None, options.journal("shares and blocks", "one for each chain and port")
    ] = None,
    key_file: KeyFile = None,
    tls_cert: options.TlsCertificate = None,
    tls_key: options.TlsKey = None,
    notify: Urls = None,
    notify_command: Commands = None,
    *,
    watching: Annotated[TokenDashboardOptions, VERBOSE],
) -> int:
    """Miners search for blocks, and the finder of a block gets its whole reward.

    The reward goes to the address in the miner's user name, or without one to --address. Any device
    that speaks Stratum v1 can connect; its password may choose a difficulty (d=512). With the extra
    `stratum2`, the same port speaks Stratum V2, and the pool prints its key. Found blocks and the
    shares of each worker are on disk before the pool answers.

    With --share, each block pays all addresses in proportion to their recent work (PPLNS). The
    pool's last 1e18 hashes count, unless --share-window sets another number. `nonsuch bitcoin
    audit` checks what was paid.

    Example: nonsuch bitcoin pool --node http://127.0.0.1:8332 --cookie .cookie --address ADDRESS
    """
    log = watching.logger(json_has_all=False)
    notifier = Notifier(notify, notify_command, log)
    tls = server_tls(tls_cert, tls_key)
    own_payee(address, "regtest")  # Report a typing error before the node names its chain.
    nodes = node_access.nodes_at(node, cookie, password_file)
    versions = StratumVersions(key_file, journal_path(journal) if journal else None, log, tls)
    fallback = FallbackNode(nodes, notifier.log)
    source = nodes[0] if len(nodes) == 1 else fallback
    if not node_access.wait_for_node(source, notifier.log, notifier.send):
        log(Stopped())
        return 0
    notifier.set_chain(source.chain)
    settings = PoolSettings(
        chain=source.chain,
        address=address,
        tag=tag,
        share=share,
        share_window=share_window,
        difficulty=difficulty,
        block_seconds=block_seconds,
        connections_max=serving.connections_possible(connections, log),
    )
    core = StratumPool(settings, new_rng(), origin_seconds(), generated_hash(), versions.key)
    return run_pool(
        source,
        core,
        versions,
        notifier.log,
        notifier.run,
        *([lambda _node: fallback.watch()] if len(nodes) > 1 else []),
        *([lambda _node: _log_statistics(core, log)] if has_parent() else []),
        address=HostPort(host, port),
        journal=open_journal(journal, records, "Stratum pool", *journal_names(source.chain), port),
        watching=watching,
        page=PAGE._replace(title=f"Bitcoin pool on {socket.gethostname()}"),
        crowd=True,
    )


def journal_names(chain: str) -> tuple[str, ...]:
    """The names of the pool's usual journal. A test chain has a file of its own.

    Its blocks and shares would be wrong in the statistics of the real chain.
    """
    return ("bitcoin-pool",) if chain == "main" else ("bitcoin-pool", chain)


def run_pool(
    source: BitcoinNode,
    core: StratumPool,
    versions: StratumVersions,
    log: Logger,
    *jobs: Job,
    address: HostPort,
    journal: Journal | None,
    watching: TokenDashboardOptions,
    page: Page,
    crowd: bool = False,
) -> int:
    """Run a pool in front of a Bitcoin node until a signal, and return the exit code.

    Miners connect at `address`, and `jobs` run beside it. For the other parameters see `Service`.
    """
    blocks: asyncio.Queue[ToNode] = asyncio.Queue()

    async def follow_node(node: Node) -> None:
        await follow(source, lambda message: node.deliver((Received(LOCAL, message),)), blocks)

    def ask_node(message: object) -> None:
        assert isinstance(message, ToNode)
        blocks.put_nowait(message)

    return Service(
        core,
        log,
        follow_node,
        serving.send_time,
        versions.run,
        *jobs,
        watching=watching,
        statistics=core.measured,
        report=core.report,
        page=page._replace(look=lambda now: [core.statistics(now), core.week(now), *versions.urls]),
        line=lambda now: _status_line(core.statistics(now)),
        listeners=[versions.listener(*address)],
        journal=journal,
        local=ask_node,
    ).run(crowd=crowd)


async def _log_statistics(core: StratumPool, log: Logger) -> None:
    """Log what a dashboard asks for, if `nonsuch up` has started this pool.

    Only the first report has the blocks found: there are facts of all later ones. The last week
    changes every five minutes.
    """
    clock = asyncio.get_running_loop().time
    log(core.statistics(clock()))
    log(week := core.week(clock()))
    while True:
        await asyncio.sleep(REPORT_SECONDS)
        log(msgspec.structs.replace(core.statistics(clock()), blocks_described=()))
        before, week = week, core.week(clock())
        if week is not before:
            log(week)


def _status_line(now: PoolStatistics) -> str:
    if now.outage:
        return "no usable Bitcoin node · the port for miners is closed"
    if not now.height:
        return "waiting for the Bitcoin node"
    parts = [
        f"{now.chain} block {format_count(now.height)}",
        plural(now.miners, "miner"),
        f"{format_rate(now.rate)} (estimate)",
        plural(now.shares, "share"),
        f"{plural(now.blocks_in_chain, 'block')} won",
    ]
    return " · ".join([*parts, "the node does not answer"] if now.node_trouble else parts)
