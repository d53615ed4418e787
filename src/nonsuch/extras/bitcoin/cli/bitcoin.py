"""`nonsuch bitcoin`: a chain for tests, a pool for miners and a dashboard, in one process.

`nonsuch bitcoin node` runs the chain alone, for tests of mining software.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from collections.abc import Callable
from pathlib import Path
from typing import Annotated

from msgspec import Struct

from nonsuch.cli import options
from nonsuch.cli.facts import Stopped
from nonsuch.cli.join_instructions import JoinMethod, is_for_people, joinable
from nonsuch.cli.logs import Logger, fact_logger
from nonsuch.cli.node_options import HeadlessOptions
from nonsuch.cli.options import flag, option
from nonsuch.cli.serving import connections_possible, new_rng, open_journal, origin_seconds
from nonsuch.cli.terminal import errors
from nonsuch.extras.bitcoin.bitcoind.block_store import POOL_JOURNAL
from nonsuch.extras.bitcoin.bitcoind.embedded import EmbeddedNode
from nonsuch.extras.bitcoin.bitcoind.random_payments import PAYMENTS_MAX
from nonsuch.extras.bitcoin.bitcoind.rpc_server import PORT, RpcServer, write_cookie
from nonsuch.extras.bitcoin.cli.pool import PAGE, SETTINGS, VERBOSE, MinerPort, run_pool
from nonsuch.extras.bitcoin.cli.stratum2_key import KeyFile, StratumVersions
from nonsuch.extras.bitcoin.pool import records
from nonsuch.extras.bitcoin.pool.facts import MinerJoined, MinerLeft
from nonsuch.extras.bitcoin.pool.pool import StratumPool
from nonsuch.extras.bitcoin.pool.settings import CONNECTIONS_MAX, PoolSettings
from nonsuch.live.child_processes import Child, Children
from nonsuch.live.driver import Node
from nonsuch.live.run import run_until_signal
from nonsuch.node import Backoff
from nonsuch.protocols import service_detection
from nonsuch.support.system.durable_files import state_folder
from nonsuch.support.system.event_loop import run_in_loop
from nonsuch.support.text.addresses import HostPort, is_loopback

OWN_MINER = "built-in"
"""The user name of the miner that --miner starts."""

AGAIN_SECONDS = 1.0
AGAIN_SECONDS_MAX = 60.0
"""The pause before that miner starts again after its end. It doubles while the miner ends within
the longer time."""


ChainFolder = Annotated[
    Path | None, option("FOLDER", "Folder that keeps the chain", usual="a chain in memory")
]
TransactionCount = Annotated[
    int, option("N", "Transactions in each block template", least=0, most=PAYMENTS_MAX)
]


class MinerEnded(Struct, frozen=True):
    """The miner that --miner started has ended by itself. It starts again after a pause."""

    status: int


@joinable(
    JoinMethod(
        "miners",
        "--host 0.0.0.0 lets",
        "{program} bitcoin miner {address} --user NAME",
        service_detection.STRATUM.port,
        remark="devices, such as a Bitaxe, connect to port {port} of {host}",
    )
)
def bitcoin(
    host: options.Host = "127.0.0.1",
    port: MinerPort = service_detection.STRATUM.port,
    miner: Annotated[
        bool, flag("Built-in miner, which pauses while another is connected", "--miner/--no-miner")
    ] = True,
    block_seconds: float = SETTINGS.block_seconds,
    data: ChainFolder = None,
    transactions: TransactionCount = 0,
    key_file: KeyFile = None,
    *,
    watching: Annotated[HeadlessOptions, VERBOSE],
) -> int:
    """Any miner that speaks Stratum can connect and find blocks.

    The blocks belong to a private test blockchain (regtest) inside this process. Its coins have
    no value, and Bitcoin Core's consensus code validates each block. A small miner searches here
    until another one connects. A dashboard shows the miners and their blocks. Stratum V2 needs the
    extra `stratum2`. Ctrl-C stops everything.

    Example: nonsuch bitcoin --host 0.0.0.0
    """
    log = watching.logger(json_has_all=False)
    settings = PoolSettings(
        chain="regtest",
        block_seconds=block_seconds,
        connections_max=connections_possible(CONNECTIONS_MAX, log),
    )
    chain = EmbeddedNode(data, transactions=transactions)
    own = _OwnMiner(log)
    try:
        journal = None if data is None else data / POOL_JOURNAL
        versions = StratumVersions(key_file, journal, log)
        opened = open_journal(journal, records, "Stratum pool", flag="--data FOLDER")
        core = StratumPool(settings, new_rng(), origin_seconds(), key=versions.key)
        return run_pool(
            chain,
            core,
            versions,
            own,
            _print_how_to_connect,
            lambda _node: chain.keep(),
            *([own.run] if miner else []),
            address=HostPort(host, port),
            journal=opened,
            watching=watching,
            page=PAGE._replace(is_optional=True),
        )
    finally:
        run_in_loop(chain.close())


async def _print_how_to_connect(node: Node) -> None:
    """Print what a miner on this machine needs. If others can connect, `joinable` does that."""
    address = HostPort(*node.addresses[0])
    if is_for_people() and is_loopback(address.host):
        errors.print(
            f"nonsuch: give a miner the address stratum+tcp://{address}, any user name and any"
            " password"
        )


class _OwnMiner:
    """A miner in a process of its own. It only runs while the pool has no other miner.

    Otherwise it would find nearly all blocks: small devices are hundreds of times slower. The pool
    logs its facts through this object, which learns from them how many miners there are.
    """

    def __init__(self, log: Logger) -> None:
        self._log = log
        self._miners = 0
        self._has_ended = False
        self._changed = asyncio.Event()

    def __call__(self, fact: object) -> None:
        if isinstance(fact, MinerJoined | MinerLeft):
            self._miners = fact.miners
            self._changed.set()
        self._log(fact)

    async def run(self, node: Node) -> None:
        """Start and stop the miner until the pool stops."""
        children = Children(lambda _name, _line: None, self._on_miner_exit)
        address = str(HostPort(*node.addresses[0]))
        arguments = ("bitcoin", "miner", address, "--user", OWN_MINER, "--threads", "1", "--json")
        child = Child(OWN_MINER, arguments)
        clock, backoff = asyncio.get_running_loop().time, Backoff(AGAIN_SECONDS, AGAIN_SECONDS_MAX)
        try:
            while True:
                self._has_ended, began = False, clock()
                await children.start(child)
                await self._wait_until(lambda: self._miners > 1 or self._has_ended)
                if not self._has_ended and is_for_people():
                    errors.print(f"nonsuch: the {OWN_MINER} miner pauses while another one is here")
                await children.stop(child.name)
                if clock() - began > AGAIN_SECONDS_MAX:
                    backoff.reset()
                if self._has_ended:
                    await asyncio.sleep(backoff.next_seconds(0.0))
                await self._wait_until(lambda: not self._miners)
        finally:
            await children.close()

    def _on_miner_exit(self, _name: str, status: int) -> None:
        self._has_ended = True
        self._changed.set()
        self._log(MinerEnded(status))

    async def _wait_until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            self._changed.clear()
            await self._changed.wait()


class NodeServed(Struct, frozen=True):
    """Programs can call the node at this URL. The file has their user and password."""

    url: str
    cookie: str
    height: int


def node(
    data: ChainFolder = None,
    port: Annotated[int, options.port("Port for JSON-RPC")] = PORT,
    transactions: TransactionCount = 0,
    cookie: Annotated[
        Path | None,
        option(
            "FILE",
            "File for the user and password of RPC clients",
            usual="one for each port, in the user's state folder",
        ),
    ] = None,
    json: options.JsonLines = False,
) -> int:
    """The node has a regtest chain, where every second hash makes a block.

    Mining software uses it through JSON-RPC, like Bitcoin Core, whose consensus code validates the
    blocks. The node listens on this machine only. The cookie file has a new password after each
    start.

    Example: nonsuch bitcoin node --data chain --transactions 100
    """
    if cookie is None:
        cookie = state_folder() / f"bitcoin-node-{port}.cookie"
    log = fact_logger(json=json)
    run_until_signal(lambda: _serve_regtest_node(data, port, transactions, cookie, log))
    log(Stopped())
    return 0


async def _serve_regtest_node(
    data: Path | None, port: int, transactions: int, cookie: Path, log: Logger
) -> None:
    async with contextlib.AsyncExitStack() as closing:
        chain = EmbeddedNode(data, transactions=transactions, observe=log)
        closing.push_async_callback(chain.close)
        password = secrets.token_hex(32)
        server = await RpcServer.start(chain, password, port)
        closing.push_async_callback(server.close)
        write_cookie(cookie, password)  # after the start: another node may have the port
        closing.callback(cookie.unlink, missing_ok=True)
        log(NodeServed(f"http://127.0.0.1:{server.port}", str(cookie), chain.blocks.height))
        await chain.keep()
