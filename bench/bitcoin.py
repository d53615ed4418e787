"""Measure the Bitcoin pool and the miner on this machine: real processes, sockets and a journal.

    python3 dev.py bench bitcoin             all of it, about four minutes
    python3 dev.py bench bitcoin shares      one part: shares, crowd, block, reconnect, miner
    python3 dev.py bench bitcoin shares --ckpool PROGRAM      the same beside ckpool

The pool is a separate process, started like any other. This process has the Bitcoin node, whose
templates have 2,000 transactions, and the miners' connections. Their shares are valid: they were
searched before the measurement. Each result is printed with its requirement.

No share is a block: the templates have a target of the real chain. On regtest every share is one,
and ckpool would send each to the node. Most of the time for a new block is the system's `send`,
since this machine is both ends of all connections.

`shares` sends batches of 1, 10 and 500 shares, and prints the table of `docs/measurements.md`.
ckpool must be a version that allows difficulties below 1, such as ckpool-lhr, optimised for this
processor. Its log of shares is on, which it does not sync. The two pools take turns in front of one
node, and the processor time of all their threads counts.

To compare both without SHA instructions, build ckpool with its AVX2 assembly, and set
`NONSUCH_CPU_FEATURES=avx2` for our code and `OPENSSL_ia32cap=':~0x20000000'` for `hashlib`.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import ctypes
import random
import select
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from itertools import islice
from multiprocessing import get_context
from pathlib import Path

import msgspec
import pages
from pool import PoolProcess, report

from nonsuch import Target, search
from nonsuch.extras.bitcoin.base58 import to_base58check
from nonsuch.extras.bitcoin.bitcoind.embedded import EmbeddedNode
from nonsuch.extras.bitcoin.bitcoind.rpc_server import COOKIE_USER, RpcServer
from nonsuch.extras.bitcoin.difficulty import bdiff_target
from nonsuch.extras.bitcoin.messages import (
    Authorize,
    Notify,
    Refused,
    Submit,
    Subscribe,
    Subscribed,
)
from nonsuch.extras.bitcoin.miner.headers import Extranonce, Work
from nonsuch.extras.bitcoin.miner.link import Login
from nonsuch.extras.bitcoin.miner.miner import StratumMiner
from nonsuch.extras.bitcoin.stratum import MinerWire
from nonsuch.live.driver import Node
from nonsuch.live.run import open_files_max
from nonsuch.live.tcp import Address
from nonsuch.work.goals import Shares
from nonsuch.work.presets import bitcoin

TRANSACTIONS = 2000
PASSWORD = "bench"

CROWD = 10_000
BLOCK_MINERS = 5_000
BLOCK_ROUNDS = 7
RECONNECT_ROUNDS = 5

SHARE_MINERS = 4_000
SHARE_MINERS_AT_ONCE = 500
SHARES_EACH = 3
"""Shares of each miner in a round."""

SHARES_SPARE = 3
"""A device searches this many more: one to warm up, and two because their number is random."""

BATCHES = (1, 10, SHARE_MINERS_AT_ONCE)
"""Shares that arrive together."""

BATCHES_IN_ROUND_MAX = 200
"""Each batch waits for the disk, so a round of small batches has fewer shares."""

SHARE_ROUNDS = 5
DIFFICULTY = 1e-6
"""The lowest of a pool: one hash in 4,295 is a share."""

MAIN_BITS = 0x17034219
"""The target of Bitcoin's block 840,000."""

MINER_SECONDS = 15.0
MINER_BEGINS_SECONDS = 1.0
MINER_ROUNDS = 5
MINER_DIFFICULTY = 0.03
"""What the pool chooses for some 25 MH/s: a share each five seconds."""

BARE_NONCES = 100_000_000

POLL_SECONDS = 0.001
"""Polling more often would take processor time from the pool."""

SILENT_SECONDS = 30.0
"""The measurement fails if the pool says nothing for this long."""

RECEIVE_BYTES = 2**18

CLEAN = b",true]"
"""The end of a job that makes all earlier ones stale, as a miner's first job does."""


# The node and the pool.


class ToldNode(EmbeddedNode):
    """A regtest node that remembers when it told its callers of the last block."""

    def __init__(self) -> None:
        super().__init__(transactions=TRANSACTIONS)
        self.told_at = 0.0
        self._told = ""

    async def described(self, longpollid: str = "") -> bytes:
        answer = await super().described(longpollid)
        if self._told != self.blocks.tip.hash:
            self._told, self.told_at = self.blocks.tip.hash, time.perf_counter()
        return answer


class HardNode(ToldNode):
    """Its templates have a target of the real chain, so that no share is a block.

    On regtest every share is one, and ckpool would send each of them to the node.
    """

    async def described(self, longpollid: str = "") -> bytes:
        template = msgspec.json.decode(await super().described(longpollid), type=dict[str, object])
        target = Target.from_bits(MAIN_BITS)
        hard = {"bits": f"{MAIN_BITS:08x}", "target": f"{target.value:064x}"}
        return msgspec.json.encode(template | hard)


class StratumProcess(PoolProcess):
    """`nonsuch bitcoin pool` on a free port."""

    name = ("bitcoin", "pool")


class CkpoolProcess(PoolProcess):
    """ckpool on a free port, with its log of shares. It is one process with several threads."""

    def __init__(self, folder: Path, program: Path, node_port: int) -> None:
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        node = {"url": f"127.0.0.1:{node_port}", "auth": COOKIE_USER, "pass": PASSWORD}
        settings = {
            "btcd": [node | {"notify": True}],  # Or it asks for a new block ten times a second.
            "btcaddress": addresses(1)[0],
            "serverurl": [f"127.0.0.1:{self.port}"],
            "mindiff": DIFFICULTY,
            "startdiff": DIFFICULTY,
            "highdiff": DIFFICULTY,  # The first difficulty at ports above 4000.
            "nonce2length": 8,
        }
        (folder / "ckpool.conf").write_bytes(msgspec.json.encode(settings))
        command = [str(program.resolve()), "--log-shares", "--quiet", "--sockdir", str(folder)]
        self.process = subprocess.Popen(command, cwd=folder, stderr=subprocess.DEVNULL)
        self._wait_for_job(folder / "logs" / "ckpool.log")

    def _wait_for_job(self, log: Path) -> None:
        """Its log names the difficulty of the network when it has the first template."""
        until = time.monotonic() + SILENT_SECONDS
        while not (log.exists() and b"Network diff set" in log.read_bytes()):
            if self.process.poll() is not None or time.monotonic() > until:
                self.process.kill()
                raise SystemExit(f"ckpool did not start: {log.exists() and log.read_text()}")
            time.sleep(POLL_SECONDS)


@contextlib.asynccontextmanager
async def served(node: ToldNode) -> AsyncIterator[int]:
    """The port at which pools reach this node."""
    server = await RpcServer.start(node, PASSWORD, 0)
    try:
        yield server.port
    finally:
        await server.close()
        await node.close()


@contextlib.asynccontextmanager
async def started(start: Callable[[Path], PoolProcess]) -> AsyncIterator[PoolProcess]:
    """A pool in a folder of its own. The node answers while it starts."""
    with tempfile.TemporaryDirectory() as folder:
        running = await asyncio.to_thread(start, Path(folder))
        try:
            yield running
        finally:
            running.stop()


def ours(folder: Path, node_port: int, options: Iterable[str]) -> StratumProcess:
    """Our pool, which sends one block and then no more."""
    url = f"http://{COOKIE_USER}:{PASSWORD}@127.0.0.1:{node_port}"
    return StratumProcess(folder, "--node", url, "--block-seconds", "1000000", *options)


@contextlib.asynccontextmanager
async def pool(*options: str) -> AsyncIterator[tuple[ToldNode, PoolProcess]]:
    """A node and our pool in front of it."""
    node = ToldNode()
    async with served(node) as port, started(lambda at: ours(at, port, options)) as running:
        yield node, running


# Miners.


class Device:
    """A miner's socket. It sends its first messages at once, as a Bitaxe does."""

    ANSWER: object = b'"id":4'
    """What `has` waits for after a share."""

    def __init__(self, port: int, user: str, password: str = "x", session: str = "") -> None:
        self.user = user
        self.wire = MinerWire("127.0.0.1")
        self.part = Extranonce(b"", 0)
        self._heard = b""
        self.job: Notify | None = None
        self.shares: list[bytes] = []
        self.socket = socket.socket()
        self.socket.connect(("127.0.0.1", port))
        self.socket.setblocking(False)
        first = Subscribe(b"1", "bench", session), Authorize(b"2", user, password)
        self.socket.send(b"".join(map(self.wire.encode, first)))

    def hear(self) -> bytes:
        """Read what has come."""
        try:
            return self.socket.recv(RECEIVE_BYTES)
        except BlockingIOError:
            return b""

    def has(self, awaited: bytes) -> bool:
        """Read what has come. Returns whether a whole line with the word `awaited` is there."""
        self._heard += self.hear()
        if awaited not in self._heard or not self._heard.endswith(b"\n"):
            return False
        self.take(self._heard)
        self._heard = b""
        return True

    def take(self, data: bytes) -> None:
        """Understand the pool's messages."""
        for message in self.wire.feed(data):
            if isinstance(message, Subscribed):
                self.part = Extranonce(message.extranonce1, message.extranonce2_size)
            elif isinstance(message, Notify):
                self.job = message
            elif isinstance(message, Refused):
                raise SystemExit(f"the pool has refused {self.user}: {message.reason}")

    def search(self, count: int) -> None:
        """Find about this many shares of the present job, or at least one."""
        assert self.job is not None
        limit = bdiff_target(DIFFICULTY)
        header = Work(self.job, self.part, limit, 0, 0.0).header(0)
        until = limit if count == 1 else None
        nonces = range(2**32 if count == 1 else count * limit.work)
        found = search(header.puzzle, nonces, Shares(limit, until)).shares
        self.shares = [self.share(header.extranonce2, header.timestamp, each) for each in found]

    def share(self, extranonce2: bytes, timestamp: int, nonce: int) -> bytes:
        return self.wire.encode(
            Submit(b"4", self.user, self.job.job, extranonce2, timestamp, nonce)
        )


class Arrivals:
    """Notices when each of these devices has received something, without reading it.

    Real miners have their own machines: their work must not count as the pool's.
    """

    def __init__(self, devices: Iterable[Device]) -> None:
        self._devices = {device.socket.fileno(): device for device in devices}
        self._arrivals = select.epoll()
        for descriptor in self._devices:
            self._arrivals.register(descriptor, select.EPOLLIN | select.EPOLLET)

    def wait(self, awaited: object) -> float:
        """Wait until each device `has` what is awaited. Returns the time when the last came.

        Then read everything. Most lines come alone, so what came first is enough to know the time.
        """
        waiting = dict(self._devices)
        with self._arrivals as arrivals:
            while waiting:
                came: set[int] = set()
                while len(came) < len(waiting):
                    time.sleep(POLL_SECONDS)
                    events = arrivals.poll(SILENT_SECONDS, len(self._devices))
                    if not events:
                        raise SystemExit(f"{len(waiting)} miners still wait for {awaited!r}")
                    came.update(descriptor for descriptor, _ in events if descriptor in waiting)
                last = time.perf_counter()
                for descriptor in came:
                    if waiting[descriptor].has(awaited):
                        del waiting[descriptor]
        return last


def connect(
    port: int, users: Iterable[str], password: str = "x", sessions: Iterable[str] = ()
) -> list[Device]:
    """Connect a device for each user, and wait until all have a job."""
    known = iter(sessions)
    devices = [Device(port, user, password, next(known, "")) for user in users]
    Arrivals(devices).wait(CLEAN)
    return devices


def names(count: int) -> list[str]:
    """Users without an address: their blocks pay the pool's owner."""
    return [f"bench.{number}" for number in range(count)]


def addresses(count: int) -> list[str]:
    """Users with an address of their own."""
    rng = random.Random(1)
    return [to_base58check(b"\x6f" + rng.randbytes(20)) for _ in range(count)]


# The parts.


async def _begin(running: PoolProcess) -> None:
    """Have the pool send its only block to the node: the first share, after which jobs stay."""
    devices = await asyncio.to_thread(connect, running.port, ["first"])
    devices[0].search(1)
    arrivals = Arrivals(devices)
    devices[0].socket.send(devices[0].shares[0])
    await asyncio.to_thread(arrivals.wait, CLEAN)


async def shares(
    ckpool: Path | None = None,
    batches: Sequence[int] = BATCHES,
    rounds: int = SHARE_ROUNDS,
    *,
    write: bool = False,
) -> None:
    """Shares that the pool accepts per second of its processor time, with a journal."""
    async with served(HardNode()) as port, contextlib.AsyncExitStack() as stack:
        starts: list[Callable[[Path], PoolProcess]] = [
            partial(ours, node_port=port, options=("--difficulty", str(DIFFICULTY)))
        ]
        if ckpool is not None:
            starts.append(partial(CkpoolProcess, program=ckpool, node_port=port))
        pools = [await stack.enter_async_context(started(start)) for start in starts]
        rates = await asyncio.to_thread(_share_rates, pools, batches, rounds)
    columns = ["Nonsuch"] if ckpool is None else ["Nonsuch", "ckpool", "Ratio"]
    rows = ([str(at_once), *_cells(*of_pools)] for at_once, of_pools in rates.items())
    lines = pages.printed(pages.table(["Shares that arrive together", *columns], rows))
    if write:
        pages.write("bitcoin", lines, f"shares --ckpool PROGRAM --rounds {rounds}")


def _cells(own: list[float], other: list[float] | None = None) -> list[str]:
    """The rates of the round with the median ratio, that ratio, and the range of all ratios."""
    if other is None:
        return [f"{statistics.median(own):,.0f}"]
    middle = pages.middle_round(own, other)
    ratios = [our / their for our, their in zip(own, other, strict=True)]
    our, their = round(own[middle]), round(other[middle])
    return [f"{our:,}", f"{their:,}", f"{our / their:.2f} ({min(ratios):.2f}–{max(ratios):.2f})"]


def _share_rates(
    pools: list[PoolProcess], batches: Sequence[int], rounds: int
) -> dict[int, list[list[float]]]:
    """For each size of a batch, the rate of each pool in each round.

    The pools take turns, because the machine's speed changes.
    """
    crowds = [connect(each.port, names(SHARE_MINERS), f"fd={DIFFICULTY}") for each in pools]
    needed = rounds * sum(_shares_in_round(at_once, SHARE_MINERS) for at_once in batches)
    for devices in crowds:
        for device in devices:
            device.search(needed // SHARE_MINERS + SHARES_SPARE)
        # Both pools do more for the first share of a worker.
        _send_shares(devices, len(devices), SHARE_MINERS_AT_ONCE)
    rates: dict[int, list[list[float]]] = {at_once: [[] for _ in pools] for at_once in batches}
    for _ in range(rounds):
        for at_once, of_pools in rates.items():
            for running, devices, found in zip(pools, crowds, of_pools, strict=True):
                found.append(share_rate(running, devices, at_once))
    return rates


def _shares_in_round(at_once: int, miners: int) -> int:
    return min(SHARES_EACH * miners, BATCHES_IN_ROUND_MAX * at_once)


def share_rate(
    running: PoolProcess, devices: list[Device], at_once: int = SHARE_MINERS_AT_ONCE
) -> float:
    """Send a round of shares. Returns those per second of the pool's processor time."""
    spent = exact_seconds(running)
    count = _send_shares(devices, _shares_in_round(at_once, len(devices)), at_once)
    return count / (exact_seconds(running) - spent)


def exact_seconds(running: PoolProcess) -> float:
    """The processor time of all its threads. /proc has it only in steps of 10 ms."""
    clock = ctypes.c_int()
    ctypes.CDLL(None).clock_getcpuclockid(running.process.pid, ctypes.byref(clock))
    return time.clock_gettime(clock.value)


def _send_shares(devices: list[Device], count: int, at_once: int) -> int:
    """Send `count` shares in batches, each after the answers to the last. Returns how many it sent.

    Devices that have sent a share go to the end of the list, so all have their turn.
    """
    sent = 0
    while some := list(
        islice((device for device in devices if device.shares), min(at_once, count - sent))
    ):
        arrivals = Arrivals(some)
        for device in some:
            device.socket.send(device.shares.pop(0))
        arrivals.wait(some[0].ANSWER)
        sent += len(some)
        after = devices.index(some[-1]) + 1
        devices[:] = devices[after:] + devices[:after]
    return sent


async def crowd() -> None:
    """Ten thousand miners, each with a job, an address of its own and a share."""
    async with pool("--difficulty", str(DIFFICULTY)) as (_, running):
        await _begin(running)
        before = running.resident_bytes
        devices = await asyncio.to_thread(connect, running.port, addresses(CROWD))
        for device in devices:
            device.search(1)
        await asyncio.to_thread(_send_shares, devices, CROWD, SHARE_MINERS_AT_ONCE)
        each = (running.resident_bytes - before) / CROWD / 1024
        report("miners connected at once", f"{CROWD:,}", "≥ 10,000")
        report("memory of the pool for each", f"{each:.1f} KiB", "≤ 12 KiB")


async def block() -> None:
    """How soon the last of 5,000 miners has the job of a new block, once the node has told it."""
    await _block("one shared coinbase", names(BLOCK_MINERS), 100)
    await _block("a coinbase for each", addresses(BLOCK_MINERS), 250)


async def _block(what: str, users: list[str], wanted: int) -> None:
    async with pool() as (node, running):
        devices = await asyncio.to_thread(connect, running.port, users)
        times, spent = [], []
        for _ in range(BLOCK_ROUNDS):
            await asyncio.sleep(1)
            before = running.processor_seconds
            heard = asyncio.create_task(asyncio.to_thread(Arrivals(devices).wait, CLEAN))
            await node.generate(1, b"\x51")
            times.append(1000 * (await heard - node.told_at))
            spent.append(1000 * (running.processor_seconds - before))
    each = ", ".join(f"{milliseconds:.0f}" for milliseconds in times)
    remark = f"≤ {wanted} ms; of {each}; processor time {statistics.median(spent):.0f} ms"
    report(f"a new block at the last miner, {what}", f"{min(times):.0f} ms", remark)


async def reconnect() -> None:
    """How long 5,000 miners need to connect again, all at once, until each has a job."""
    async with pool() as (_, running):
        devices = await asyncio.to_thread(connect, running.port, names(BLOCK_MINERS))
        times, spent = [], []
        for _ in range(RECONNECT_ROUNDS):
            sessions = [device.part.extranonce1.hex() for device in devices]
            for device in devices:
                device.socket.close()
            await asyncio.sleep(2)
            before, began = running.processor_seconds, time.perf_counter()
            users = [device.user for device in devices]
            devices = await asyncio.to_thread(connect, running.port, users, "x", sessions)
            times.append(time.perf_counter() - began)
            spent.append(running.processor_seconds - before)
    each = ", ".join(f"{seconds:.2f}" for seconds in times)
    remark = f"≤ 2 s; of {each}; processor time {statistics.median(spent):.2f} s"
    report("5,000 miners connect again", f"{min(times):.2f} s", remark)


async def miner() -> None:
    """Our miner at this pool, compared with the bare search."""
    alone = get_context("spawn")
    loop = asyncio.get_running_loop()
    async with pool("--difficulty", str(MINER_DIFFICULTY)) as (_, running):
        with ProcessPoolExecutor(1, alone) as miner:
            bares, ratios = [await loop.run_in_executor(miner, _bare_rate)], []
            for _ in range(MINER_ROUNDS):
                mined = await loop.run_in_executor(miner, _mined_rate, running.port)
                bares.append(await loop.run_in_executor(miner, _bare_rate))
                # The machine's speed changes, so each run is compared with the runs around it.
                ratios.append(2 * mined / (bares[-2] + bares[-1]))
    each = ", ".join(f"{rate / 1e6:.1f}" for rate in bares)
    what = "bare search, per second of processor time"
    report(what, f"{statistics.median(bares) / 1e6:.1f} MH", f"of {each}")
    ratio, each = statistics.median(ratios), ", ".join(f"{ratio:.1%}" for ratio in ratios)
    report("the miner", f"{ratio:.1%}", f"≥ 98% of that; of {each}")


def _bare_rate() -> float:
    """Hashes per second of processor time with all threads."""
    puzzle, spent = bitcoin(bytes(80)), time.process_time()
    outcome = search(puzzle, range(BARE_NONCES), Shares(Target(1)))
    return outcome.hashes / (time.process_time() - spent)


def _mined_rate(port: int) -> float:
    return asyncio.run(_mine(port))


async def _mine(port: int) -> float:
    core = StratumMiner(Login("bench"), random.Random(1))
    wire = partial(MinerWire, "127.0.0.1")
    node = Node(core, dial=Address("127.0.0.1", port, wire, needed=True))
    mining = asyncio.create_task(node.run())
    await asyncio.sleep(MINER_BEGINS_SECONDS)
    hashes, spent = await _advanced(core)
    await asyncio.sleep(MINER_SECONDS)
    hashes_after, spent_after = await _advanced(core)
    node.stop()
    await mining
    return (hashes_after - hashes) / (spent_after - spent)


async def _advanced(core: StratumMiner) -> tuple[int, float]:
    """The hashes and the processor time at the next moment when the miner counts its hashes."""
    before = core.statistics(time.monotonic()).hashes
    while (now := core.statistics(time.monotonic()).hashes) == before:
        await asyncio.sleep(POLL_SECONDS)
    return now, time.process_time()


PARTS: dict[str, Callable[[], Coroutine[None, None, None]]] = {
    "shares": shares,
    "crowd": crowd,
    "block": block,
    "reconnect": reconnect,
    "miner": miner,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("parts", nargs="*", choices=[[], *PARTS], help="default: all")
    parser.add_argument("--ckpool", type=Path, metavar="PROGRAM", help="compare shares with it")
    parser.add_argument(
        "--at-once", type=int, nargs="+", default=BATCHES, help="shares that arrive together"
    )
    parser.add_argument("--rounds", type=int, default=SHARE_ROUNDS, help="rounds of shares")
    parser.add_argument("--write", action="store_true", help="put the shares into the docs")
    arguments = parser.parse_args()
    if arguments.write and (arguments.ckpool is None or tuple(arguments.at_once) != BATCHES):
        parser.error("--write needs --ckpool, and no --at-once")
    open_files_max(CROWD + 100)
    chosen = arguments.ckpool, arguments.at_once, arguments.rounds
    parts = PARTS | {"shares": partial(shares, *chosen, write=arguments.write)}
    for name in arguments.parts or PARTS:
        print(f"{name}: {PARTS[name].__doc__}")
        asyncio.run(parts[name]())


if __name__ == "__main__":
    main()
