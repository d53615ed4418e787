"""The pool or a miner of a `LocalPool`, as a process. Its one argument is an order, in JSON.

They run the same cores as `nonsuch pool` and `nonsuch miner`, but start sooner, because a program
waits for its first answer. They have no command line, the miner does not measure its hash rate, and
both load generated code only when a job is long enough for it. On Linux they are forks of one
process, which does their imports once (`system/fork_server.py`).
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import random
import signal
import sys
import threading
from collections.abc import Callable, Sequence
from importlib import import_module
from pathlib import Path
from typing import NoReturn

import msgspec

from nonsuch.errors import LocalError
from nonsuch.fleets.node_log import write_fact
from nonsuch.live.child_processes import end_with_parent
from nonsuch.live.driver import Node
from nonsuch.live.run import run
from nonsuch.live.tcp import Address, Listener
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import WORKERS_MAX, Hello
from nonsuch.networks.pool.settings import HashLimits, PoolSettings
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.protocols.tokens import TOKEN_VARIABLE
from nonsuch.reporting import Fact
from nonsuch.search.machine import mebibytes_possible
from nonsuch.subprocesses.refused_threads import refusals_explained, start_if_allowed
from nonsuch.system.fork_server import arguments_of_fork
from nonsuch.system.signals import install_handler
from nonsuch.text.addresses import THIS_MACHINE, HostPort
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.shares import Extremes, Rehash, hashed_extremes

CONNECTIONS_MAX = 200
"""Miners and clients of one machine. Their sockets fit into the lowest usual limit of 256 files."""

CODE_WORTH_RESULTS = 1_000
"""Results of long jobs that the pool checks with `hashlib`, before it loads faster code."""

Log = Callable[[object], None]


class Listening(Fact, frozen=True):
    """The pool accepts connections at this address."""

    address: str


class PoolOrder(msgspec.Struct, frozen=True, tag=True):
    """A pool. If it is `verbose`, it logs all facts, and otherwise only the `STARTS`."""

    port: int
    verbose: bool
    journal: bytes
    """The path, as the system has it: JSON cannot hold every name of a file as text."""


class Search(msgspec.Struct, frozen=True):
    """What a miner searches with: the arguments of `open_engine`."""

    engine: str | None
    threads: int | None
    device: str | None
    insecure: bool


class MinerOrder(msgspec.Struct, frozen=True, tag=True):
    """A miner for the pool at this `port`. It calls the pool when its input has a line."""

    port: int
    verbose: bool
    name: str
    search: Search


STARTS = (Listening, facts.MinerJoined, facts.Renamed)
"""The facts that show that a node works."""


def main() -> None:
    """Run the node of the order until a signal comes, or its parent ends."""
    gc.disable()  # Imports make many objects and hardly any garbage.
    order = _parse_order(arguments_of_fork(_preload_modules))
    # An engine that is opening must still close its workers.
    install_handler(signal.SIGTERM, _exit_on_signal)
    try:
        with refusals_explained():
            end_with_parent()
            log = write_fact if order.verbose else _write_if_start_fact
            token = os.environ.get(TOKEN_VARIABLE, "")
            if isinstance(order, PoolOrder):
                _run_pool(order, token, log)
            else:
                _run_miner(order, token, log)
    except LocalError as error:
        sys.exit(" ".join(str(error).split()))  # The parent reports the last line.
    finally:
        gc.freeze()  # Or Python would search all objects for cycles while the parent waits.


def _parse_order(arguments: list[str]) -> PoolOrder | MinerOrder:
    order: PoolOrder | MinerOrder = msgspec.json.decode(arguments[0], type=PoolOrder | MinerOrder)
    return order


def _preload_modules(arguments: list[str]) -> None:
    """All miners share the search. The pool imports its own parts meanwhile, in its fork."""
    if isinstance(_parse_order(arguments), MinerOrder):
        import_module("nonsuch.live.search_effects")
        import_module("nonsuch.live.user_identity")


def _enable_gc() -> None:
    """Collect garbage again, but not among the objects of the imports."""
    gc.freeze()
    gc.enable()


def _exit_on_signal(number: int) -> NoReturn:
    sys.exit(128 + number)


def _write_if_start_fact(fact: object) -> None:
    if isinstance(fact, STARTS):
        write_fact(fact)


def _hash_limits() -> HashLimits:
    return HashLimits(mebibytes_possible(HashLimits().mebibytes_max))


# The pool.


def _run_pool(order: PoolOrder, token: str, log: Log) -> None:
    from nonsuch.live.journal import Journal
    from nonsuch.networks.pool import records
    from nonsuch.networks.pool.pool import Pool
    from nonsuch.networks.pool.server.connected_miners import PoolSession

    class OpenPool(Pool):
        """It ignores tokens: commands send the NONSUCH_TOKEN that is meant for another pool."""

        def _on_hello(self, peer: PoolSession, hello: Hello) -> None:
            super()._on_hello(peer, msgspec.structs.replace(hello, token=""))

    settings = PoolSettings(
        token=token,
        connections_max=CONNECTIONS_MAX,
        hash_mebibytes_max=_hash_limits().mebibytes_max,
    )
    core = (Pool if token else OpenPool)(settings, random.Random(), DeferredRehash())
    path = Path(os.fsdecode(order.journal))
    journal = Journal(path, records.encode_record, records.decode_record, "pool")
    listeners = [Listener(THIS_MACHINE, order.port, lambda: PoolWire(accepts_puzzles=False))]

    def ready(_node: Node) -> None:
        log(Listening(str(HostPort(THIS_MACHINE, order.port))))

    def make() -> Node:
        return Node(core, listeners=listeners, journal=journal, threads=1, observe=log, ready=ready)

    _enable_gc()
    run(make, crowd=True)


class DeferredRehash:
    """A `Rehash` that uses `hashlib` until a thread has loaded generated code.

    That takes a third of a pool's start, and helps only jobs that have many results.
    """

    def __init__(self) -> None:
        self.rehash: Rehash = hashed_extremes
        self._last: Puzzle | None = None
        self._repeats = 0

    def __call__(self, puzzle: Puzzle, nonces: Sequence[int]) -> Extremes | None:
        """See `Rehash`."""
        if puzzle is self._last:
            self._repeats += 1
            if self._repeats == CODE_WORTH_RESULTS:
                # Not a daemon: an interpreter that exits under a running compiler would crash.
                start_if_allowed(threading.Thread(target=self._load_rehash, name="nonsuch-load"))
        self._last = puzzle
        return self.rehash(puzzle, nonces)

    def _load_rehash(self) -> None:
        from nonsuch.search.rehash import best_rehash

        with contextlib.suppress(LocalError):  # Invalid processor features: the miners report them.
            self.rehash = best_rehash()


# A miner.


def _run_miner(order: MinerOrder, token: str, log: Log) -> None:
    from nonsuch.live.search_effects import send_capacity
    from nonsuch.live.user_identity import own_user_secret
    from nonsuch.networks.pool.miner import Miner
    from nonsuch.search.scanner_choice import threads_or_default

    _enable_gc()
    name, threads, device, insecure = msgspec.structs.astuple(order.search)
    with contextlib.ExitStack() as stack:
        engine = None  # Even that of threads would load generated code at once.
        if name is not None or device is not None or insecure:
            from nonsuch.search.engines.factory import open_engine

            engine = open_engine(name, threads, insecure=insecure, device=device)
            stack.callback(engine.close)
        slots = min(threads_or_default(threads) if engine is None else engine.slots(), WORKERS_MAX)
        person = own_user_secret()
        hello = Hello("miner", token=token, name=order.name, person=person, threads=slots)
        core = Miner(hello, random.Random(), limits=_hash_limits())
        dial = Address(THIS_MACHINE, order.port, lambda: PoolWire(accepts_puzzles=True))
        running: asyncio.Queue[Node] = asyncio.Queue(1)

        def make() -> Node:
            ready = running.put_nowait
            return Node(core, dial=dial, threads=threads, engine=engine, observe=log, ready=ready)

        async def report_capacity() -> None:
            assert engine is not None
            await send_capacity(await running.get(), engine, log)

        sys.stdin.readline()  # A refused call would cost a pause of 0.1 s, and on Windows of 0.5 s.
        run(make, None if engine is None else report_capacity)
    if core.failure is not None:
        raise LocalError(f"the pool refused this miner: {core.failure}")
