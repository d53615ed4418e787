"""Bitcoin nodes that are not ours, and the pool in front of them."""

from __future__ import annotations

import contextlib
import hmac
import http.client
import json
import os
import signal
import subprocess
import tempfile
import time
from base64 import b64encode
from collections.abc import Callable, Iterator
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from nonsuch.extras.bitcoin.bitcoind.interface import NEEDED
from nonsuch.extras.bitcoin.messages import Accepted, Authorize, Notify, Subscribe
from nonsuch.extras.bitcoin.pool.records import BlockKept, BlockPaid, decode_record, encode_record
from nonsuch.live.journal import Journal
from tests.extras.bitcoin.processes.devices import SocketDevice
from tests.extras.bitcoin.realnode.relay import Relay
from tests.helpers.ports import free_ports
from tests.processes.conftest import EVENT_SECONDS, Network, Process

PROGRAM = os.environ.get("NONSUCH_TESTS_BITCOIND", "")
"""`dev.py realnode` names the node's program here. Without it, these tests do not exist."""

collect_ignore_glob = [] if PROGRAM else ["test_*.py"]

SATOSHIS = 10**8

MEMORY = Path("/dev/shm")
"""A node waits for its disk after each block, which can take a tenth of a second."""

HALVING = 150
"""Blocks between two halvings on regtest."""

WEALTHY = 130
"""The wallet can spend the rewards of 30 blocks: each needs 100 blocks after it."""

PASSWORD = "secret"

LOGIN = f"5a17${hmac.new(b'5a17', PASSWORD.encode(), 'sha256').hexdigest()}"
"""The password as `rpcauth` has it."""

SETTINGS = f"""\
regtest=1
printtoconsole=0
[regtest]
server=1
rpcauth=pool:{LOGIN}
rpcwhitelist=pool:{",".join(NEEDED)}
rpcwhitelistdefault=0
connect=0
dnsseed=0
discover=0
listenonion=0
natpmp=0
keypool=10
fallbackfee=0.0001
spendzeroconfchange=0
blockmaxsize=4000000
blockprioritysize=0
blockmaxweight=4000000
"""
"""The node looks for no other node. Its cookie allows all calls, and the user `pool` only a few.

In this file, nodes ignore what only others of them know.
"""


class Refused(Exception):
    """The node answered a call with an error."""


class RealNode:
    """A node on regtest. It is asked as its own documents say."""

    def __init__(self, folder: Path, address: str = "") -> None:
        self.folder = folder
        self.address = address
        self.rpc_port, self.port, onion = free_ports(3)
        self.cookie = folder / "regtest" / ".cookie"
        ports = f"rpcport={self.rpc_port}\nbind=127.0.0.1:{self.port}\n"
        (folder / "bitcoin.conf").write_text(f"{SETTINGS}{ports}bind=127.0.0.1:{onion}=onion\n")

    def start(self, *options: str) -> None:
        """Start the program, and wait until it answers."""
        self.process = subprocess.Popen(
            [PROGRAM, f"-datadir={self.folder}", *options], stdin=subprocess.DEVNULL
        )
        self.until(self._answers, "the node starts")

    def create_wallet(self) -> None:
        """Create a wallet, which the node loads each time that it starts."""
        is_loaded_again = True
        self.ask("createwallet", "test", False, False, "", False, True, is_loaded_again)
        self.address = self.new_address()

    def _answers(self) -> bool:
        assert self.process.poll() is None, "the node has ended; standard error says why"
        try:
            self.ask("getblockcount")
        except (OSError, ValueError, Refused):
            return False
        return True

    def ask(self, method: str, *params: object) -> Any:
        """The result of a call."""
        login = b64encode(self.cookie.read_bytes()).decode()
        connection = http.client.HTTPConnection("127.0.0.1", self.rpc_port, timeout=EVENT_SECONDS)
        body = json.dumps({"id": 1, "method": method, "params": params}, default=str)
        try:
            connection.request("POST", "/", body, {"Authorization": f"Basic {login}"})
            answer = json.loads(connection.getresponse().read(), parse_float=Decimal)
        finally:
            connection.close()
        if answer["error"] is not None:
            raise Refused(f"{method}: {answer['error']}")
        return answer["result"]

    def until(self, holds: Callable[[], object], what: str) -> None:
        """Ask until this holds."""
        until = time.monotonic() + EVENT_SECONDS
        while not holds():
            assert time.monotonic() < until, f"not within {EVENT_SECONDS:.0f} s: {what}"
            time.sleep(0.05)

    def new_address(self, kind: str = "bech32") -> str:
        """A new address of the wallet: legacy, p2sh-segwit, bech32 or bech32m."""
        address: str = self.ask("getnewaddress", "", kind)
        return address

    def grow_to(self, height: int) -> None:
        """Let the node itself make blocks, up to this height."""
        self.ask("generatetoaddress", height - self.height, self.address)

    def grow_without_payments(self) -> None:
        """Make an empty block. Then the pool asks for a template, which has all payments."""
        self.ask("generateblock", self.address, [])

    @property
    def height(self) -> int:
        """The height of the best block."""
        height: int = self.ask("getblockcount")
        return height

    @property
    def best(self) -> str:
        """The hash of the best block."""
        best: str = self.ask("getbestblockhash")
        return best

    def block(self, which: int | str) -> dict[str, Any]:
        """A block by its height or its hash, with all transactions."""
        block_hash = self.ask("getblockhash", which) if isinstance(which, int) else which
        block: dict[str, Any] = self.ask("getblock", block_hash, 2)
        return block

    def connect(self, other: RealNode) -> None:
        """Connect to another node."""
        self.ask("addnode", f"127.0.0.1:{other.port}", "onetry")

    def disconnect(self, other: RealNode) -> None:
        """End the connection, and wait until both nodes know it."""
        self.ask("setnetworkactive", False)
        for node in (self, other):
            self.until(lambda node=node: not node.ask("getconnectioncount"), "no connection")
        self.ask("setnetworkactive", True)

    def stop(self) -> None:
        """Stop it as its owner does, and wait for its end."""
        self.ask("stop")
        assert self.process.wait(EVENT_SECONDS) == 0

    def kill(self) -> None:
        """Kill -9."""
        self.process.kill()
        self.process.wait()

    def pause(self) -> None:
        """Let the node hang: its sockets stay open, and it answers nothing."""
        self.process.send_signal(signal.SIGSTOP)

    def go_on(self) -> None:
        """Wake it again."""
        self.process.send_signal(signal.SIGCONT)


def subsidy(height: int) -> int:
    """What a block may create on regtest, in satoshis."""
    return 50 * SATOSHIS >> height // HALVING


def reward(block: dict[str, Any]) -> int:
    """What the coinbase of this block may pay: the node itself knows the fee of each payment."""
    fees = sum(each["fee"] for each in block["tx"][1:])
    return subsidy(block["height"]) + int(fees * SATOSHIS)


def outputs(block: dict[str, Any]) -> dict[str, int]:
    """The addresses that the coinbase of this block pays, and how many satoshis."""
    return {
        each["scriptPubKey"].get("address", each["scriptPubKey"]["type"]): int(
            each["value"] * SATOSHIS
        )
        for each in block["tx"][0]["vout"]
        if each["value"]
    }


class Pool:
    """The pool as people run it, always with the same journal, in front of this node."""

    def __init__(self, network: Network, node: RealNode) -> None:
        self.network = network
        self.node = node
        self.journal = network.folder / "pool.journal"
        self.login = (f"http://127.0.0.1:{node.rpc_port}", "--cookie", str(node.cookie))
        self.process: Process

    def start(self, *options: str) -> Process:
        """Start it, and wait until it has a job."""
        self.process = self.network.start(
            *("bitcoin", "pool", "--node", *self.login, "--address", self.node.address),
            *("--port", str(self.network.port), "--journal", str(self.journal)),
            *("--difficulty", "0.000001", "--block-seconds", "0", "--json", *options),
        )
        self.process.wait_for("next block")
        return self.process

    def device(self, user: str) -> PoolDevice:
        """A device that mines for this user name, with a job for the next block."""
        device = PoolDevice(self.network.port, user)
        device.wait_for_job(self.node.best)
        return device

    def mine(self, user: str = "alice") -> dict[str, Any]:
        """Let a device find the next block, and return it as the node has it."""
        height = self.node.height + 1
        with (device := self.device(user)).socket:
            device.find()
            won = self.process.wait_for("block won", height=height)
        self.node.until(lambda: self.node.best == won["block"], "the node has the block")
        return self.node.block(won["block"])

    def stop(self) -> dict[str, tuple[BlockKept, BlockPaid]]:
        """Press Ctrl-C, and read the found blocks in the journal, by their hashes."""
        self.process.signal(signal.SIGINT)
        assert self.process.wait() == 0, self.process.errors
        journal = Journal(self.journal, encode_record, decode_record)
        records = list(journal.read())
        journal.close()
        paid = {each.number: each for each in records if isinstance(each, BlockPaid)}
        kept = [each for each in records if isinstance(each, BlockKept)]
        return {each.hash: (each, paid[each.number]) for each in kept}


class PoolDevice(SocketDevice):
    """A device that finds a block when the test wants one."""

    def __init__(self, port: int, user: str) -> None:
        super().__init__(port)
        self.say(Subscribe(b"1", "cpuminer/2.5.1"), Authorize(b"2", user, "x"))
        self.read_until(Notify)

    def wait_for_job(self, parent: str) -> None:
        """Until the pool gives a job on top of this block."""
        while self.jobs[-1].parent[::-1].hex() != parent:
            data = self.socket.recv(65536)
            assert data, "the pool hung up"
            self.take(data)

    def find(self) -> None:
        """Send a share that is a block, without waiting for the answer."""
        self.say(self.block_share())

    def wait_until_accepted(self) -> None:
        """The pool has answered the share of `find`."""
        self.read_until(Accepted, 2)


@pytest.fixture(scope="session")
def memory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A folder in memory, if the system has such a place."""
    place = MEMORY if os.access(MEMORY, os.W_OK) else tmp_path_factory.getbasetemp()
    with tempfile.TemporaryDirectory(prefix="nonsuch-realnode-", dir=place) as made:
        yield Path(made)


@contextlib.contextmanager
def started(memory: Path, address: str = "") -> Iterator[RealNode]:
    """Start a node in a new folder, and kill it at the end."""
    made = RealNode(Path(tempfile.mkdtemp(dir=memory)), address)
    try:
        made.start()
        yield made
    finally:
        made.kill()


@pytest.fixture(scope="session")
def first_node(memory: Path) -> Iterator[RealNode]:
    """The node of all tests. Its chain is as long as the tests before have left it."""
    with started(memory) as made:
        made.create_wallet()
        yield made


@pytest.fixture
def node(first_node: RealNode) -> RealNode:
    """The same node. It runs, its wallet has coins, and all payments are confirmed."""
    first_node.go_on()
    if first_node.process.poll() is not None:
        first_node.start()
    first_node.grow_to(max(first_node.height + 1, WEALTHY))
    while first_node.ask("getrawmempool"):
        first_node.grow_to(first_node.height + 1)
    return first_node


@pytest.fixture
def second_node(memory: Path, node: RealNode) -> Iterator[RealNode]:
    """Another node, which has the chain of the first one and is connected to it."""
    with started(memory, node.address) as made:
        node.connect(made)
        node.until(lambda: made.best == node.best, "both nodes have the same chain")
        yield made


@pytest.fixture
def network(memory: Path, node: RealNode) -> Iterator[Network]:
    """A place for our own processes. They end before the node is needed for the next test."""
    made = Network(Path(tempfile.mkdtemp(dir=memory)))
    yield made
    made.close()


@pytest.fixture
def pool(network: Network, node: RealNode) -> Pool:
    """The pool in front of the node; a test starts it."""
    return Pool(network, node)


@pytest.fixture
def relay(pool: Pool) -> Iterator[Relay]:
    """Between the pool and its node."""
    made = Relay(pool.node.rpc_port)
    pool.login = (f"http://127.0.0.1:{made.server_port}", *pool.login[1:])
    yield made
    made.close()
