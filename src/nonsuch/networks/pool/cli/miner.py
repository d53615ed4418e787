"""`nonsuch miner`: search for a pool."""

from __future__ import annotations

from collections import deque
from contextlib import ExitStack
from functools import partial
from typing import Annotated

from msgspec.structs import replace

from nonsuch import KernelUnavailable
from nonsuch.cli import options, serving
from nonsuch.cli.access import Access
from nonsuch.cli.logs import Logger, fact_logger
from nonsuch.cli.options import option
from nonsuch.cli.serving import Service
from nonsuch.cli.terminal import live_line
from nonsuch.errors import check_text
from nonsuch.live.child_processes import end_with_parent
from nonsuch.live.search_effects import Searching, send_capacity
from nonsuch.live.sockets.service_calls import OtherService
from nonsuch.live.user_identity import own_name, own_user_secret
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.cli.options import LOCAL_POOL, LiteMiner, PoolAddress, Verbose
from nonsuch.networks.pool.cli.progress import format_silence
from nonsuch.networks.pool.liteminer import LiteMinerMinerWire
from nonsuch.networks.pool.messages import WORKERS_MAX, Hello
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.settings import HashLimits
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.protocols import service_detection
from nonsuch.search.backends import calibration
from nonsuch.search.engines.factory import THREADS
from nonsuch.search.machine import mebibytes_possible, thread_memory_limited
from nonsuch.text.formatting import format_count, format_rate

RATE_SHARDS = 8
"""Number of latest shards from which the displayed rate is computed."""

LIMITS = options.options_of(HashLimits())


def miner(
    pool: PoolAddress = LOCAL_POOL,
    threads: options.SlotThreads = None,
    engine: options.Engine = None,
    device: options.Device = None,
    name: Annotated[
        str | None, option("NAME", "Name of this miner at the pool", usual="name of this machine")
    ] = None,
    token_file: options.TokenFile = None,
    key: options.Key = None,
    tls: options.Tls = False,
    tls_ca: options.TlsAuthority = None,
    liteminer: LiteMiner = False,
    hash_memory: int = LIMITS.mebibytes_max,
    hash_seconds: float = LIMITS.seconds_max,
    insecure: options.InsecureEngine = False,
    verbose: Verbose = False,
    json: options.JsonLines = False,
) -> int:
    """The miner searches what the pool gives it, until Ctrl-C.

    If it cannot reach the pool, it tries again until it can. The exit code is 2 if the pool refuses
    the miner, because of a wrong token or another version of the protocol. POOL may also be a
    contest; then --name is the code of a student, or a free name.

    Example: nonsuch miner 192.0.2.7 --threads 4
    """
    end_with_parent()  # Already now: an engine may take long to open, or hang.
    access = Access.found(pool, token_file, key=key, tls=tls, authority=tls_ca)
    hello = Hello("miner", token=access.token, name=_miner_name(name), person=own_user_secret())
    limits = HashLimits(mebibytes_possible(hash_memory), hash_seconds)
    log = fact_logger(json=json, verbose=verbose)
    wire = LiteMinerMinerWire if liteminer else lambda: PoolWire(accepts_puzzles=True)
    with thread_memory_limited(limits.mebibytes_max), ExitStack() as stack:
        with live_line() as update:
            update(f"opening {engine or THREADS}")
            opened = stack.enter_context(
                serving.opened_engine(engine, threads, insecure=insecure, device=device)
            )
            update("measuring this machine")
            core = Miner(_hello_with_rate(hello, opened.slots()), serving.new_rng(), limits=limits)
        display = _StatusLine(log, f"connecting to {access.place}")
        capacity = partial(send_capacity, engine=opened, emit=display)
        line = serving.display_job(lambda now: display.line(core.silent_seconds(now)), live_line)
        service = Service(core, display, capacity, line, dial=access.address(wire), engine=opened)
        try:
            return service.run(refused=f"the pool at {access.place} refused this miner")
        except OtherService as error:
            if error.found is not service_detection.CONTEST:
                raise
        from nonsuch.networks.contest.cli.player import play_contest  # Most miners never need it.

        return play_contest(access.place, hello.name, log, opened)


def _hello_with_rate(hello: Hello, slots: int) -> Hello:
    """Add the slots and the expected rate, so that the first shards have the right size."""
    return replace(hello, threads=min(slots, WORKERS_MAX), rate=_expected_rate(slots))


def _expected_rate(threads: int) -> float:
    """The expected hashes per second of this machine; 0 if unknown."""
    try:
        measured = calibration(False)
    except KernelUnavailable:
        return 0.0
    return measured.rates[measured.best] * threads


def _miner_name(typed: str | None) -> str:
    name = typed or own_name()
    check_text(name, "--name")
    return name[: serving.NAME_CHARACTERS_MAX]


def _format_slots(fact: Searching) -> str:
    if not fact.workers:
        return "" if fact.slots else "no workers · "
    return f"{format_count(fact.slots)} slots on {format_count(fact.workers)} workers · "


class _StatusLine:
    """Logs facts, and says in one line what the miner does."""

    def __init__(self, log: Logger, beginning: str) -> None:
        self._log = log
        self._text = beginning
        self._shards = 0
        self._slots = ""
        self._latest: deque[facts.Worked] = deque(maxlen=RATE_SHARDS)

    def __call__(self, fact: object) -> None:
        self._log(fact)
        if isinstance(fact, facts.Worked):
            self._shards += 1
            self._latest.append(fact)
            nonces = sum(shard.stop - shard.start for shard in self._latest)
            seconds = sum(shard.seconds for shard in self._latest)
            rate = format_rate(nonces / seconds) if seconds > 0 else "…"
            self._text = f"{self._slots}{format_count(self._shards)} shards searched · {rate}"
        elif isinstance(fact, Searching):
            self._slots = _format_slots(fact)
        elif isinstance(fact, facts.PoolReached):
            self._text = f"waiting for work from {fact.address}"
        elif isinstance(fact, facts.ConnectionLost):
            self._text = "waiting for the pool"
        elif isinstance(fact, facts.RelayCutOff):
            self._text = "waiting until the relay reaches its upstream pool"
        elif isinstance(fact, facts.RelayReconnected):
            self._text = "waiting for work"

    def line(self, silent_seconds: float) -> str:
        """The line to show if the pool has not answered for this long; 0.0 if it answers."""
        return format_silence(silent_seconds) if silent_seconds else self._text
