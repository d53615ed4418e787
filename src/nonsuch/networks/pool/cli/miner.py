"""`nonsuch miner`: search for a pool."""

from __future__ import annotations

from collections import deque
from contextlib import ExitStack
from functools import partial
from types import FunctionType
from typing import Annotated, ClassVar

from msgspec import Struct
from msgspec.structs import replace

from nonsuch import KernelUnavailable, registry
from nonsuch.cli import options, serving
from nonsuch.cli.logs import Logger
from nonsuch.cli.node_options import EngineOptions, WatchOptions
from nonsuch.cli.options import flag, option
from nonsuch.cli.serving import Service
from nonsuch.cli.terminal import live_line, note
from nonsuch.errors import LocalError, as_local_error, check_text
from nonsuch.live.child_processes import end_with_parent
from nonsuch.live.search_effects import Searching, send_capacity
from nonsuch.live.sockets.service_calls import OtherService
from nonsuch.live.user_identity import own_name, own_user_secret
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.cli.options import LiteMiner, OptionalPool, default_pool
from nonsuch.networks.pool.cli.progress import format_silence
from nonsuch.networks.pool.liteminer import LiteMinerMinerWire
from nonsuch.networks.pool.messages import WORKERS_MAX, Hello
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.settings import HashLimits
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.protocols import service_detection
from nonsuch.reporting import Counter, Gauge
from nonsuch.search.cpu.backends import usual_rate
from nonsuch.search.engines.factory import GPU, THREADS
from nonsuch.search.machine import mebibytes_possible, thread_memory_limited
from nonsuch.support.system.priority import low_priority
from nonsuch.support.text.formatting import format_count, format_rate

RATE_SHARDS = 8
"""Number of latest shards from which the displayed rate is computed."""

LIMITS = options.options_of(HashLimits())


def miner(
    pool: OptionalPool = None,
    *,
    searching: EngineOptions,
    nice: Annotated[bool, flag("Low priority, so that other programs stay fast", "--nice")] = False,
    idle_exit: Annotated[
        float | None, option("S", "Seconds without work until the miner exits", least=1)
    ] = None,
    name: Annotated[
        str | None, option("NAME", "Name of this miner at the pool", usual="name of this machine")
    ] = None,
    calling: options.CallOptions,
    liteminer: LiteMiner = False,
    hash_memory: int = LIMITS.mebibytes_max,
    hash_seconds: float = LIMITS.seconds_max,
    watching: Annotated[WatchOptions, "every shard and audit"],
) -> int:
    """The miner searches what the pool gives it, until Ctrl-C.

    If it cannot reach the pool, it tries again until it can. The exit code is 2 if the pool refuses
    the miner, because of a wrong token or another version of the protocol. POOL may also be a
    contest; then --name is the code of a student, or a free name.

    Example: nonsuch miner 192.0.2.7 --threads 4
    """
    end_with_parent()  # Already now: an engine may take long to open, or hang.
    access = calling.access(default_pool() if pool is None else pool)
    hello = Hello("miner", token=access.token, name=_miner_name(name), person=own_user_secret())
    limits = HashLimits(mebibytes_possible(hash_memory), hash_seconds)
    log = watching.logger(json_has_all=False)
    wire = LiteMinerMinerWire if liteminer else lambda: PoolWire(accepts_puzzles=True)
    with thread_memory_limited(limits.mebibytes_max), ExitStack() as stack:
        if nice:
            searching.engine = _nice_engine(searching.engine, searching.device)
            with as_local_error("cannot lower the priority for --nice"):
                stack.enter_context(low_priority())
        with live_line() as update:
            update(f"opening {searching.engine or THREADS}")
            opened = stack.enter_context(searching.opened())
            update("measuring this machine")
            hello = _hello_with_rate(hello, opened.slots())
        core = Miner(hello, serving.new_rng(), limits=limits, idle_seconds_max=idle_exit)
        display = _StatusLine(log, f"connecting to {access.place}")
        capacity = partial(send_capacity, engine=opened, emit=display)
        service = Service(
            core,
            display,
            capacity,
            watching=watching,
            statistics=lambda _now: display.statistics(),
            line=lambda now: display.line(core.silent_seconds(now)),
            dial=access.miner_dial(wire),
            engine=opened,
        )
        contest = registry.built_in().get("contest")
        try:
            code = service.run(refused=f"the pool at {access.shown} refused this miner")
        except OtherService as error:
            if error.found is not service_detection.CONTEST or contest is None:
                raise
        else:
            _report_idle_exit(core, access.shown)
            return code
        if idle_exit is not None:
            raise LocalError(f"{access.place} is a contest, not a pool: leave out --idle-exit")
        play = contest.load(contest.miner, FunctionType)
        return int(play(access.place, hello.name, log, opened, watching))


def _nice_engine(engine: str | None, device: str | None) -> str:
    """Without a name, GPUs would search too, and slow the screen down."""
    if device is not None or engine == GPU or ":" in (engine or ""):
        chosen = f"--engine {engine}" if device is None else "--device"
        raise LocalError(f"--nice is only for this machine's processors: remove it, or {chosen}")
    return engine or THREADS


def _report_idle_exit(core: Miner, address: str) -> None:
    """It is an error if the pool was never reached: the address may be wrong."""
    if (idle := core.idle_exit) is not None:
        text = f"{idle.why} from the pool at {address} for {idle.seconds:g} s (--idle-exit)"
        if not core.has_connected:
            raise LocalError(f"{text}: check the address, and that the pool runs")
        note(text)


def _hello_with_rate(hello: Hello, slots: int) -> Hello:
    """Add the slots and the expected rate, so that the first shards have the right size."""
    return replace(hello, threads=min(slots, WORKERS_MAX), rate=_expected_rate(slots))


def _expected_rate(threads: int) -> float:
    """The expected hashes per second of this machine; 0 if unknown."""
    try:
        return usual_rate() * threads
    except KernelUnavailable:
        return 0.0


def _miner_name(typed: str | None) -> str:
    name = typed or own_name()
    check_text(name, "--name")
    return name[: serving.NAME_CHARACTERS_MAX]


def _format_slots(fact: Searching) -> str:
    if not fact.workers:
        return "" if fact.slots else "no workers · "
    return f"{format_count(fact.slots)} slots on {format_count(fact.workers)} workers · "


class MinerStatistics(Struct, frozen=True):
    """What a miner has done since its start."""

    metrics_prefix: ClassVar = "nonsuch_miner"

    connected: Annotated[bool, Gauge("Whether the miner is connected to its pool")]
    shards: Annotated[int, Counter("Shards searched")]
    hashes: Annotated[int, Counter("Nonces of these shards")]


class _StatusLine:
    """Logs facts, counts the miner's work, and says in one line what it does."""

    def __init__(self, log: Logger, beginning: str) -> None:
        self._log = log
        self._text = beginning
        self._shards = self._hashes = 0
        self._is_connected = False
        self._slots = ""
        self._latest: deque[facts.Worked] = deque(maxlen=RATE_SHARDS)

    def __call__(self, fact: object) -> None:
        self._log(fact)
        if isinstance(fact, facts.Worked):
            self._shards += 1
            self._hashes += fact.stop - fact.start
            self._latest.append(fact)
            nonces = sum(shard.stop - shard.start for shard in self._latest)
            seconds = sum(shard.seconds for shard in self._latest)
            rate = format_rate(nonces / seconds) if seconds > 0 else "…"
            self._text = f"{self._slots}{format_count(self._shards)} shards searched · {rate}"
        elif isinstance(fact, Searching):
            self._slots = _format_slots(fact)
        elif isinstance(fact, facts.PoolReached):
            self._text, self._is_connected = f"waiting for work from {fact.address}", True
        elif isinstance(fact, facts.ConnectionLost):
            self._text, self._is_connected = "waiting for the pool", False
        elif isinstance(fact, facts.RelayCutOff):
            self._text = "waiting until the relay reaches its upstream pool"
        elif isinstance(fact, facts.RelayReconnected):
            self._text = "waiting for work"

    def statistics(self) -> MinerStatistics:
        """The numbers for --metrics."""
        return MinerStatistics(self._is_connected, self._shards, self._hashes)

    def line(self, silent_seconds: float) -> str:
        """The line to show if the pool has not answered for this long; 0.0 if it answers."""
        return format_silence(silent_seconds) if silent_seconds else self._text
