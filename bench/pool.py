"""Measure the pool on this machine: real processes, real sockets, a real journal.

    python3 dev.py bench pool                all of it, about half an hour
    python3 dev.py bench pool crowd          one part: crowd, tls, results, beats, rate, relay,
                                             requeue, restart, slow, fair, users, nice

The pool is a separate process, started like any other. This process has the connections to it,
which use the real wire and search only as much as the measurement needs. Times of the pool are its
processor times, as the system counts them. Each result is printed with its requirement.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import itertools
import os
import random
import select
import signal
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec
import psutil
from logs import wait_for_port
from proxy import start_proxy

from nonsuch import Client, Lowest, Puzzle, presets, search
from nonsuch.live.journal import Journal
from nonsuch.networks.pool import messages, records
from nonsuch.networks.pool.server.result_validation import quota_for
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.work.shares import check_shares

CROWD = 10_000
IDLE = 5_000
TLS_CROWD = 2_000
RESULT_MINERS = 1_000
RESULT_SECONDS = 15.0
RESULT_ROUNDS = 5
BURST_PAUSE_SECONDS = 0.1
SLOTS = 16
SHARD_NONCES = 32
"""So few that every nonce is a share: the pool checks as many as usual, miners need not search."""

BEAT_MINERS = 3_000
BEAT_SECONDS = 15.0
BEATS_AT_ONCE = 30
RATE_SECONDS = 60.0
RATE_ROUNDS = 3
RELAY_SECONDS = 45.0
RELAY_ROUNDS = 5
MINERS_START_SECONDS = 6.0
REQUEUES = 15
FROZEN = 3
SHARDS_ON_DISK = 100_000
SLOW_FUNCTIONS = ("sha256", "scrypt:n=16384,r=8", "argon2id")
SLOW_SECONDS = 30.0
FAIR_JOBS = 20
FAIR_ROUNDS = 5
FAIR_SECONDS = 12.0
USER_JOBS = 200
USER_SECONDS = 40.0
USER_ROUNDS = 3
NICE_SECONDS = 20.0
NICE_LOOPS = 8
QUICK_PAUSE_SECONDS = 0.5
QUICK_SECONDS_MAX = 60.0
ASK_PAUSE_SECONDS = 0.1
POLL_SECONDS = 0.002
"""Polling more often would take processor time from the pool."""

CONNECT_AT_ONCE = 200
LINE = "  {:58}{:>16}   {}"


def report(what: str, measured: str, wanted: str) -> None:
    print(LINE.format(what, measured, wanted), flush=True)


# The pool process.


class PoolProcess:
    """`nonsuch pool` on a free port, with its memory and processor time. A relay has no journal."""

    name: tuple[str, ...] = ("pool", "--insecure")  # The mock miners send no token.

    def __init__(self, folder: Path, *options: str) -> None:
        self.journal = folder / "pool.journal"
        command = [sys.executable, "-m", "nonsuch", *self.name, "--port", "0", "--json", *options]
        command += [] if "--upstream" in options else ["--journal", str(self.journal)]
        self.began = time.perf_counter()
        log = folder / f"pool-{os.urandom(4).hex()}.log"
        with log.open("wb") as file:
            self.process = subprocess.Popen(command, stdout=file)
        self.port = wait_for_port(self.process, log)

    @property
    def processor_seconds(self) -> float:
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    @property
    def resident_bytes(self) -> int:
        pages = int(Path(f"/proc/{self.process.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE")

    def stop(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        self.process.wait(20)


@contextlib.contextmanager
def pool(*options: str) -> Iterator[PoolProcess]:
    with tempfile.TemporaryDirectory() as folder:
        running = PoolProcess(Path(folder), *options)
        try:
            yield running
        finally:
            running.stop()


# Miners and clients.


class Peer(asyncio.Protocol):
    """One connection to the pool. It sends `Hello`, and passes on the messages that it gets."""

    def __init__(self, role: str, hear: Callable[[Peer, object], None] | None) -> None:
        self.wire = PoolWire(accepts_puzzles=True)
        self.role = role
        self.hear = hear
        self.unsaid: list[bytes] | None = None
        self.welcome = asyncio.get_running_loop().create_future()
        self.lost = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        hello = messages.Hello(self.role, name="bench", wants_answers=True)  # type: ignore[arg-type]
        self.say(hello)

    @property
    def descriptor(self) -> int:
        return int(self.transport.get_extra_info("socket").fileno())

    def connection_lost(self, _error: Exception | None) -> None:
        self.lost = True

    def data_received(self, data: bytes) -> None:
        self.unsaid = []
        for message in self.wire.feed(data):
            if isinstance(message, messages.Welcome):
                self.welcome.set_result(None)
            elif self.hear is not None:
                self.hear(self, message)
        said, self.unsaid = b"".join(self.unsaid), None
        if said:
            self.transport.write(said)

    def say(self, message: object) -> None:
        """Send a message. Answers to messages that came together leave together, as at a node."""
        data = self.wire.encode(message)
        if self.unsaid is None:
            self.transport.write(data)
        else:
            self.unsaid.append(data)


async def connect(
    port: int,
    role: str,
    hear: Callable[[Peer, object], None] | None = None,
    tls: ssl.SSLContext | None = None,
) -> Peer:
    loop = asyncio.get_running_loop()
    _, peer = await loop.create_connection(lambda: Peer(role, hear), "127.0.0.1", port, ssl=tls)
    await peer.welcome
    return peer


async def connect_many(
    port: int,
    count: int,
    hear: Callable[[Peer, object], None] | None = None,
    tls: ssl.SSLContext | None = None,
) -> list[Peer]:
    peers: list[Peer] = []
    while len(peers) < count:
        some = min(CONNECT_AT_ONCE, count - len(peers))
        peers += await asyncio.gather(*(connect(port, "miner", hear, tls) for _ in range(some)))
    return peers


def submit(client: Peer, upto: int, message: bytes = b"bench") -> str:
    job = os.urandom(8).hex()
    client.say(messages.Submit(job, messages.PuzzleForm.of(presets.plain(message)), 0, upto))
    return job


class Arrivals:
    """Notices when each of these peers has received something, without reading it.

    Real miners have their own machines: their work must not count as the pool's.
    """

    def __init__(self, peers: list[Peer]) -> None:
        self._peers = peers
        self._arrivals = select.epoll()

    def __enter__(self) -> Arrivals:
        for peer in self._peers:
            peer.transport.pause_reading()
            self._arrivals.register(peer.descriptor, select.EPOLLIN | select.EPOLLET)
        return self

    def __exit__(self, *_: object) -> None:
        self._arrivals.close()
        for peer in self._peers:
            peer.transport.resume_reading()

    def wait(self) -> None:
        """Wait until every peer has received something."""
        waiting = {peer.descriptor for peer in self._peers}
        while waiting:
            time.sleep(POLL_SECONDS)
            arrived = self._arrivals.poll(1.0, len(self._peers))
            waiting.difference_update(descriptor for descriptor, _ in arrived)


class Searching:
    """Answers leases correctly without a search, because every nonce is a share.

    It answers at once, or all together in `burst` if leases are `held`.
    """

    def __init__(self) -> None:
        self.results = 0
        self.held: dict[Peer, list[messages.Lease]] | None = None

    def __call__(self, peer: Peer, message: object) -> None:
        if not isinstance(message, messages.Lease):
            return
        if self.held is None:
            peer.say(self._result(message))
        else:
            self.held.setdefault(peer, []).append(message)

    def burst(self) -> None:
        """Answer all held leases, and hold the next ones."""
        held, self.held = self.held or {}, {}
        said = {
            peer: b"".join(peer.wire.encode(self._result(lease)) for lease in leases)
            for peer, leases in held.items()
        }
        with Arrivals([*said]) as arrivals:
            for peer, data in said.items():
                peer.transport.write(data)
            arrivals.wait()

    def _result(self, lease: messages.Lease) -> messages.Result:
        self.results += 1
        nonces = range(lease.start, lease.start + lease.count)
        return messages.Result(lease.lease, nonces.stop, tuple(nonces))


# The parts.


async def crowd() -> None:
    """Ten thousand miners, and how soon a new job reaches half of them."""
    with pool("--connections", str(2 * CROWD)) as running:
        await asyncio.sleep(1)
        before = running.resident_bytes
        spent, began = running.processor_seconds, time.perf_counter()
        peers = await connect_many(running.port, CROWD)
        seconds = time.perf_counter() - began
        spent = running.processor_seconds - spent
        client = await connect(running.port, "client")
        alive = sum(not peer.lost for peer in peers)
        report("miners connected at once", f"{alive:,}", "≥ 10,000")
        report("… connected and welcomed", f"{alive / seconds:,.0f}/s", f"pool {spent:.1f} s")
        each = (running.resident_bytes - before) / alive
        report("memory of the pool per miner", f"{each / 1024:.1f} KiB", "≤ 12 KiB")
        for peer in peers[IDLE:]:
            peer.transport.abort()
        await asyncio.sleep(2)
        times = [await _reach(client, peers[:IDLE], number) for number in range(5)]
        report(f"a new job until {IDLE:,} idle miners have it", _milliseconds(times), "≤ 150 ms")


async def tls_crowd() -> None:
    """Miners with TLS. The certificate has a key like that of `pool --invite`."""
    with tempfile.TemporaryDirectory() as folder:
        pem = str(Path(folder, "pool.pem"))
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-subj", "/CN=bench"]
        command += ["-pkeyopt", "ec_paramgen_curve:P-256", "-keyout", pem, "-out", pem]
        await asyncio.to_thread(subprocess.run, command, check=True, capture_output=True)
        tls = ssl.create_default_context(cafile=pem)
        tls.check_hostname = False
        with pool("--tls-cert", pem) as running:
            await asyncio.sleep(1)
            before, spent = running.resident_bytes, running.processor_seconds
            peers = await connect_many(running.port, TLS_CROWD, tls=tls)
            spent = running.processor_seconds - spent
            alive = sum(not peer.lost for peer in peers)
            each = (running.resident_bytes - before) / alive
            report("miners connected with TLS", f"{alive:,}", f"≥ {TLS_CROWD:,}")
            report("processor time to let one in", f"{spent / alive * 1000:.1f} ms", "")
            report("memory of the pool per miner", f"{each / 1024:.1f} KiB", "≤ 80 KiB")
            for peer in peers:
                peer.transport.abort()
            await asyncio.sleep(0)


async def _reach(client: Peer, peers: list[Peer], number: int) -> float:
    """Seconds from `Submit` until each of these miners has received its lease."""
    for peer in peers:
        peer.say(messages.Beat())  # A silent miner gets no lease.
    await asyncio.sleep(1)
    with Arrivals(peers) as arrivals:
        began = time.perf_counter()
        job = submit(client, 2**60, b"bench %d" % number)
        arrivals.wait()
        seconds = time.perf_counter() - began
    client.say(messages.Withdraw(job))
    await asyncio.sleep(1.5)
    return seconds


async def results() -> None:
    """Results that the pool handles per second of its processor time, with a journal."""
    await results_a_second(1)
    await results_a_second(SLOTS)


async def results_a_second(slots: int) -> float:
    """The same from miners with `slots` slots each, whose results come in bursts."""
    searching = Searching()
    options = ("--shard-nonces", str(SHARD_NONCES))
    who = "miners of one slot" if slots == 1 else f"miners of {slots} slots"
    with pool(*options) as running:
        for peer in await connect_many(running.port, RESULT_MINERS // slots, searching):
            if slots > 1:
                peer.say(messages.Capacity(slots))
        client = await connect(running.port, "client")
        submit(client, 2**60)
        await asyncio.sleep(2)
        beside = await _rate_of_results(running, searching)
        searching.held = {}
        await asyncio.sleep(1)
        alone, checked = await _rate_of_results(running, searching), _check_rate()
        report(
            f"results per second of processor time, {who}",
            f"{alone:,.0f}",
            f"≥ 15,000; hashlib on their shares alone: {checked:,.0f}",
        )
        report(
            "… while the miners use the same core", f"{beside:,.0f}", "if a core runs two threads"
        )
        size = running.journal.with_name("pool.journal").stat().st_size
        report("… journal after it", f"{size / 2**20:.1f} MiB", f"{searching.results:,} shards")
    return alone


async def _rate_of_results(running: PoolProcess, searching: Searching) -> float:
    """The median of five rounds. Miners answer while the pool works, or take turns with it."""
    rates: list[float] = []
    for _ in range(RESULT_ROUNDS):
        count, spent = searching.results, running.processor_seconds
        stop = time.perf_counter() + RESULT_SECONDS / RESULT_ROUNDS
        while time.perf_counter() < stop:
            if searching.held is not None:
                searching.burst()
            await asyncio.sleep(BURST_PAUSE_SECONDS)
        rates.append((searching.results - count) / (running.processor_seconds - spent))
    return statistics.median(rates)


def _check_rate() -> float:
    """Results per second if this process only hashed their 32 shares with hashlib."""
    puzzle, limit = presets.plain(b"bench"), quota_for(SHARD_NONCES).limit
    nonces = range(10**9, 10**9 + SHARD_NONCES)
    digests = zip(nonces, puzzle.digests(nonces), strict=True)
    shares = tuple(nonce for nonce, digest in digests if limit.admits(puzzle.rank(digest)))
    began = time.process_time()
    for _ in range(5000):
        check_shares(puzzle, shares, nonces.start, nonces.stop, limit)
    return 5000 / (time.process_time() - began)


async def beats() -> None:
    """The cost of miners that send only heartbeats, as they do between two results."""
    numbers: dict[Peer, int] = {}

    def hear(peer: Peer, message: object) -> None:
        if isinstance(message, messages.Lease):
            numbers[peer] = message.lease

    async def beat_once(peers: list[Peer]) -> None:
        for place, peer in enumerate(peers):
            if place % BEATS_AT_ONCE == 0:
                await asyncio.sleep(BEATS_AT_ONCE / len(peers))
            peer.say(messages.Beat((numbers[peer],), 1))

    with pool() as running:
        peers = await connect_many(running.port, BEAT_MINERS, hear)
        client = await connect(running.port, "client")
        submit(client, 2**60)
        while len(numbers) < BEAT_MINERS:
            await asyncio.sleep(0.1)
        spent, sent = running.processor_seconds, 0
        began = time.perf_counter()
        while time.perf_counter() < began + BEAT_SECONDS:
            await beat_once(peers)
            sent += len(peers)
        spent = running.processor_seconds - spent
        alive = sum(not peer.lost for peer in peers)
        report(
            f"processor time for a heartbeat, with {alive:,} miners",
            f"{spent / sent * 1e6:.1f} µs",
            f"with the search for silent miners; {sent / (time.perf_counter() - began):,.0f}/s",
        )


async def rate() -> None:
    """Two miners with one thread each, compared with a plain search on two threads."""
    puzzle = presets.plain(b"bench")
    start = 10**11
    warm = search(puzzle, range(start, start + 10**8), Lowest(), threads=2)
    count = int(warm.hashes / warm.seconds * RATE_SECONDS)

    def bare() -> float:
        outcome = search(puzzle, range(start, start + count // 4), Lowest(), threads=2)
        return outcome.hashes / outcome.seconds

    with pool() as running, two_miners(running.port):
        bares, ratios = [bare()], []
        for _ in range(RATE_ROUNDS):
            pooled = await asyncio.to_thread(_pooled_rate, running.port, start, count)
            bares.append(bare())
            # The machine's speed changes slowly, so each run is compared with the runs around it.
            ratios.append(2 * pooled / (bares[-2] + bares[-1]))
    each = ", ".join(f"{rate / 1e6:.1f}" for rate in bares)
    report("plain search, two threads", f"{statistics.median(bares) / 1e6:.1f} MH/s", f"of {each}")
    ratio, each = statistics.median(ratios), ", ".join(f"{ratio:.1%}" for ratio in ratios)
    report(
        "two miners with one thread each, a job of 60 s",
        f"{ratio:.1%}",
        f"≥ 97% of that; of {each}",
    )


async def relay() -> None:
    """Two miners with one thread each behind a relay, compared with two at the pool itself."""
    start = 10**11
    warm = search(presets.plain(b"bench"), range(start, start + 10**8), Lowest(), threads=2)
    count = int(warm.hashes / warm.seconds * RELAY_SECONDS)
    with contextlib.ExitStack() as stack:
        flat, above = stack.enter_context(pool()), stack.enter_context(pool())
        below = stack.enter_context(pool("--upstream", f"127.0.0.1:{above.port}"))
        for running in (flat, below):
            stack.enter_context(two_miners(running.port))
        flats, ratios = [_pooled_rate(flat.port, start, count)], []
        for _ in range(RELAY_ROUNDS):
            relayed = _pooled_rate(above.port, start, count)
            flats.append(_pooled_rate(flat.port, start, count))
            ratios.append(2 * relayed / (flats[-2] + flats[-1]))
    each = ", ".join(f"{rate / 1e6:.1f}" for rate in flats)
    report("pool without a relay", f"{statistics.median(flats) / 1e6:.1f} MH/s", f"of {each}")
    ratio, each = statistics.median(ratios), ", ".join(f"{ratio:.1%}" for ratio in ratios)
    what = f"pool, relay and miners, a job of {RELAY_SECONDS:.0f} s"
    report(what, f"{ratio:.1%}", f"≥ 95% of that; of {each}")


@contextlib.contextmanager
def two_miners(port: int, *first_options: str) -> Iterator[None]:
    """Start two miners with one thread each, and wait until they have measured their speed."""
    command = [sys.executable, "-m", "nonsuch", "miner", f"127.0.0.1:{port}", "-t", "1"]
    quiet = subprocess.DEVNULL
    commands = [*command, *first_options], command
    miners = [subprocess.Popen(each, stdout=quiet, stderr=quiet) for each in commands]
    time.sleep(MINERS_START_SECONDS)
    try:
        yield
    finally:
        for miner in miners:
            miner.terminate()
            miner.wait(10)


def _pooled_rate(port: int, start: int, count: int) -> float:
    command = [sys.executable, "-m", "nonsuch", "submit", f"127.0.0.1:{port}", "bench", "--json"]
    command += ["--start", str(start), "--upto", str(start + count - 1)]
    answer = msgspec.json.decode(subprocess.run(command, capture_output=True, check=True).stdout)
    return float(answer["hashes"] / answer["seconds"])


async def slow() -> None:
    """Slow functions beside SHA-256, with two miners at the pool and two at a relay."""
    with contextlib.ExitStack() as stack:
        above = stack.enter_context(pool())
        below = stack.enter_context(pool("--upstream", f"127.0.0.1:{above.port}"))
        for running in (above, below):
            stack.enter_context(two_miners(running.port))
        client, asking = [await connect(above.port, "client") for _ in range(2)]
        for name in SLOW_FUNCTIONS:
            form = messages.PuzzleForm.of(Puzzle(b"bench", hash=name))
            client.say(messages.Submit(name, form, 0, 2**60))
            if name in (SLOW_FUNCTIONS[0], SLOW_FUNCTIONS[-1]):
                spent = above.processor_seconds
                times = await _times_of_reports(asking)
                part = (above.processor_seconds - spent) / SLOW_SECONDS
                wanted = f"longest {max(times) * 1000:.0f} ms; the pool takes {part:.0%} of a core"
                report(f"a report, with jobs up to {name}", _milliseconds(times), wanted)
        for name in SLOW_FUNCTIONS:
            status = await _ask_status(await connect(above.port, "client"), name)
            report(f"… nonces of {name}", f"{status.done:,}", f"in {status.seconds:.0f} s")


async def _times_of_reports(client: Peer) -> list[float]:
    heard: asyncio.Queue[object] = asyncio.Queue()
    client.hear = lambda _peer, message: heard.put_nowait(message)
    times, stop = [], time.perf_counter() + SLOW_SECONDS
    while (began := time.perf_counter()) < stop:
        client.say(messages.Ask())
        await heard.get()
        times.append(time.perf_counter() - began)
        await asyncio.sleep(ASK_PAUSE_SECONDS)
    return times


async def fair() -> None:
    """Jobs of 11 nonces beside long jobs, of which one of the two miners cannot search all."""
    with pool() as running, two_miners(running.port, "--hash-memory", "1"):
        await _fair(running.port, "at the pool", 1)
    with (
        pool() as above,
        pool("--upstream", f"127.0.0.1:{above.port}") as below,
        two_miners(below.port, "--hash-memory", "1"),
    ):
        await _fair(above.port, "behind a relay", 3)


async def _fair(port: int, where: str, seconds_max: int) -> None:
    client, times = await connect(port, "client"), list[float]()
    # Nonces of one length, so that the rate stays the same.
    form = messages.PuzzleForm.of(presets.plain(b"bench"))
    client.say(messages.Submit("long", form, 10**12, 2**60))
    await asyncio.sleep(FAIR_SECONDS)
    alone, ratios = [await _rate_of_long(port)], []
    for _ in range(FAIR_ROUNDS):
        beside, _ = await asyncio.gather(_rate_of_long(port), _quick_jobs(port, times))
        alone.append(await _rate_of_long(port))
        ratios.append(2 * beside / (alone[-2] + alone[-1]))
    ratio, each = statistics.median(ratios), ", ".join(f"{ratio:.1%}" for ratio in ratios)
    report(f"rate of a long job beside short ones, {where}", f"{ratio:.1%}", f"≥ 98%; of {each}")
    for number in range(FAIR_JOBS):
        puzzle = Puzzle(b"bench", hash=SLOW_FUNCTIONS[number % 2])
        client.say(messages.Submit(f"long {number}", messages.PuzzleForm.of(puzzle), 0, 2**60))
    for _ in range(FAIR_ROUNDS):
        await _quick_jobs(port, times)
    wanted = f"≤ {seconds_max} s; median {_milliseconds(times)} of {len(times)}"
    report(
        f"… slowest answer beside up to {FAIR_JOBS + 1} long jobs", f"{max(times):.2f} s", wanted
    )


async def _rate_of_long(port: int) -> float:
    """The slope of the job's progress: single reports are up to a second late."""
    heard: list[messages.Status] = []
    client = await connect(port, "client", lambda _peer, status: heard.append(status))
    client.say(messages.Watch("long"))
    await asyncio.sleep(FAIR_SECONDS)
    client.transport.abort()
    seconds, done = [each.seconds for each in heard], [each.done for each in heard]
    return statistics.linear_regression(seconds, done).slope


async def _quick_jobs(port: int, times: list[float]) -> None:
    """Submit jobs of 11 nonces for a while, and add the times of their answers."""
    heard: asyncio.Queue[object] = asyncio.Queue()
    client = await connect(port, "client", lambda _peer, message: heard.put_nowait(message))
    stop = time.perf_counter() + FAIR_SECONDS
    while (began := time.perf_counter()) < stop:
        submit(client, 10, os.urandom(4).hex().encode())
        async with asyncio.timeout(QUICK_SECONDS_MAX):
            while not isinstance(await heard.get(), messages.Answer):
                pass
        times.append(time.perf_counter() - began)
        await asyncio.sleep(QUICK_PAUSE_SECONDS)
    client.transport.abort()


async def users() -> None:
    """One job of a user that arrives, beside 200 long jobs of another user."""
    parts = [await _part_of_second_user() for _ in range(USER_ROUNDS)]
    wanted = "≥ 45%; of " + ", ".join(f"{part:.1%}" for part in parts)
    report(f"its part of the hashes in {USER_SECONDS:g} s, lowest", f"{min(parts):.1%}", wanted)


async def _part_of_second_user() -> float:
    with pool() as running, two_miners(running.port), Client(f"127.0.0.1:{running.port}") as second:
        first = await connect(running.port, "client")
        for number in range(USER_JOBS):
            submit(first, 2**60, b"job %03d" % number)
        await asyncio.sleep(FAIR_SECONDS + random.uniform(0, 2))  # At any point of a shard.
        before = sum(job.done for job in second.jobs())
        second.submit("one job", upto=2**60)
        await asyncio.sleep(USER_SECONDS)
        jobs = second.jobs()
        first.transport.abort()
    assert len(jobs) == USER_JOBS + 1
    (own,) = (job.done for job in jobs if job.mine)
    return own / (sum(job.done for job in jobs) - before)


async def requeue() -> None:
    """How soon another miner gets the shard of one that leaves, or that falls silent."""
    with pool("--shard-nonces", "1000000") as running:
        client = await connect(running.port, "client")
        closed = [await _lost_shard(running.port, client, freeze=False) for _ in range(REQUEUES)]
        report("closed miner: shard leased again", _milliseconds(closed), "≤ 50 ms")
        frozen = [await _lost_shard(running.port, client, freeze=True) for _ in range(FROZEN)]
        worst = f"{max(frozen):.2f} s"
        report("frozen miner: shard leased again, slowest", worst, "≤ 3 s + 0.5 s")


async def _lost_shard(port: int, client: Peer, *, freeze: bool) -> float:
    """Seconds until an idle miner gets the shard of a lost one."""
    leased: asyncio.Queue[tuple[Peer, messages.Lease, float]] = asyncio.Queue()

    def hear(peer: Peer, message: object) -> None:
        if isinstance(message, messages.Lease):
            leased.put_nowait((peer, message, time.perf_counter()))

    peers = await connect_many(port, 2, hear)
    job = submit(client, 999_999)
    first, lease, _ = await leased.get()
    other = next(peer for peer in peers if peer is not first)
    beats = asyncio.create_task(_beat(other))
    await asyncio.sleep(random.uniform(0.2, 0.5))
    if freeze:
        first.say(messages.Beat((lease.lease,), 1))
    began = time.perf_counter()
    if not freeze:
        first.transport.abort()
    while True:
        peer, again, when = await leased.get()
        if peer is other and again.start == lease.start:
            break
    beats.cancel()
    client.say(messages.Withdraw(job))
    for each in peers:
        each.transport.abort()
    await asyncio.sleep(0.1)
    return when - began


async def _beat(peer: Peer) -> None:
    while True:
        peer.say(messages.Beat())
        await asyncio.sleep(0.5)


async def restart() -> None:
    """The restart of a pool that was killed with a hundred thousand finished shards."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        opened = _write_journal(folder / "pool.journal")
        times: list[float] = []
        done = ""
        for _ in range(3):
            running = PoolProcess(folder)
            client = await connect(running.port, "client")
            status = await _ask_status(client, opened.job)
            times.append(time.perf_counter() - running.began)
            done = f"{status.done:,} nonces done"
            running.process.kill()
            running.process.wait()
        report(
            f"pool with {SHARDS_ON_DISK:,} finished shards, kill -9 to serving",
            f"{statistics.median(times):.2f} s",
            f"≤ 2 s, with the start of Python; {done}",
        )
        running = PoolProcess(folder)
        before = _records(running, folder)
        running = PoolProcess(folder)
        client = await connect(running.port, "client")
        client.say(messages.Withdraw(opened.job))
        await asyncio.sleep(0.5)
        report("journal records before and after the job's end", before, _records(running, folder))


def _records(running: PoolProcess, folder: Path) -> str:
    running.stop()
    journal = Journal(folder / "pool.journal", records.encode_record, records.decode_record)
    count = len(journal.read())
    journal.close()
    return f"{count:,}"


def _write_journal(path: Path) -> records.JobOpened:
    journal = Journal(path, records.encode_record, records.decode_record)
    form = messages.PuzzleForm.of(presets.plain(b"bench"))
    opened = records.JobOpened("bench", form, 0, 2**60, None)
    shards = list(range(SHARDS_ON_DISK))
    random.Random(1).shuffle(shards)
    effects = [messages_to_persist(opened)]
    effects += [
        messages_to_persist(records.ShardDone("bench", shard * 1000, 1000 - shard % 2, None))
        for shard in shards
    ]
    journal.commit(effects)
    journal.close()
    return opened


def messages_to_persist(record: records.Record):  # type: ignore[no-untyped-def]
    from nonsuch.node import Persist

    return Persist("job:bench", record)


async def _ask_status(client: Peer, job: str) -> messages.Status:
    heard: asyncio.Queue[object] = asyncio.Queue()
    client.hear = lambda _peer, message: heard.put_nowait(message)
    client.say(messages.Watch(job))
    message = await heard.get()
    assert isinstance(message, messages.Status)
    return message


async def nice() -> None:
    """A miner with one thread beside endless loops, all on one processor."""
    for options in ((), ("--nice",)):
        part, _ = await _beside_loops(1, options)
        report(f"the part of one loop beside `{' '.join(['miner', *options])}`", f"{part:.0%}", "")
    _, silence = await _beside_loops(NICE_LOOPS, ("--nice",))
    what = f"the longest silence of `miner --nice` beside {NICE_LOOPS} loops"
    report(what, f"{silence:.1f} s", "< 3 s, after which the pool ends its lease")


async def _beside_loops(count: int, options: tuple[str, ...]) -> tuple[float, float]:
    """The loops' part of the processor time, and the longest gap between the miner's messages."""
    heard: list[float] = []
    with pool() as running, contextlib.ExitStack() as stack:

        def start(*arguments: str) -> psutil.Process:
            command = ["taskset", "-c", str(max(os.sched_getaffinity(0))), sys.executable]
            quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
            process = psutil.Popen([*command, *arguments], start_new_session=True, **quiet)
            stack.enter_context(process)
            stack.callback(process.kill)
            return process

        port = await start_proxy(
            running.port, lambda _: heard.append(time.perf_counter()), lambda _: None
        )
        miner = start("-m", "nonsuch", "miner", f"127.0.0.1:{port}", "-t", "1", *options)
        submit(await connect(running.port, "client"), 2**60)
        await asyncio.sleep(MINERS_START_SECONDS)
        loops = [start("-c", "while True: pass") for _ in range(count)]
        before, heard[:] = sum(miner.cpu_times()[:2]), [time.perf_counter()]
        await asyncio.sleep(NICE_SECONDS)
        mined = sum(miner.cpu_times()[:2]) - before
        looped = sum(sum(loop.cpu_times()[:2]) for loop in loops)
        gaps = (b - a for a, b in itertools.pairwise([*heard, time.perf_counter()]))
        return looped / (looped + mined), max(gaps)


def _milliseconds(times: list[float]) -> str:
    return f"{statistics.median(times) * 1000:.1f} ms"


PARTS = {
    "crowd": crowd,
    "tls": tls_crowd,
    "results": results,
    "beats": beats,
    "rate": rate,
    "relay": relay,
    "requeue": requeue,
    "restart": restart,
    "slow": slow,
    "fair": fair,
    "users": users,
    "nice": nice,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("parts", nargs="*", choices=[[], *PARTS], help="default: all")
    chosen = parser.parse_args().parts or list(PARTS)
    for name in chosen:
        print(f"{name}: {PARTS[name].__doc__}")
        asyncio.run(PARTS[name]())


if __name__ == "__main__":
    main()
