"""Processes that play runs.

They are new for each study, and do not import the program that started them. They import the
reader's modules, and cloudpickle sends them the code that no module has: that of a notebook's
cells, of a script, or of a class in a function. So they play the code as it is now.
"""

from __future__ import annotations

import contextlib
import functools
import io
import logging
import marshal
import multiprocessing
import os
import pickle
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from types import CodeType
from typing import TYPE_CHECKING, Literal, NamedTuple, cast

import cloudpickle

from nonsuch.basics.parts import CACHED, is_importable, parts_of
from nonsuch.errors import LocalError
from nonsuch.search.machine import default_threads
from nonsuch.search.workers import end_worker, leave_signals_to_parent, start_worker
from nonsuch.study.code import members_of
from nonsuch.study.experiment import Experiment
from nonsuch.study.jobs import Done, Here, Job, NextTask, Task, TimedRun, checked, play_task
from nonsuch.system.console import take_input
from nonsuch.system.waiting import ready
from nonsuch.system.workers import inherited_pipe
from nonsuch.text.scripts import MODULE, Mistake, load_file, loaded_file

if TYPE_CHECKING:
    from nonsuch.system.waiting import Pipe

PRINTED_CHARACTERS_MAX = 2**16
"""A worker sends what a run has printed when the run ends, or when it has collected this much."""

_UNGUARDED = 'put the call of the study under `if __name__ == "__main__":`'

_stage: Literal["no worker", "importing", "playing"] = "no worker"
"""What this process does."""

_log = logging.getLogger(__name__)


class _Order(NamedTuple):
    """The pickled jobs, and what a worker needs to import their modules as its parent did."""

    pickled: bytes
    file: Path | None
    path: list[str]
    arguments: list[str]


class _Printed(NamedTuple):
    """Text for the parent's `sys.stdout` or `sys.stderr`. In a notebook these are the cell."""

    stream: str
    text: str


class _Unsent(Exception):
    """The reason why other processes cannot play the jobs."""


class Workers:
    """Plays runs in processes of their own. Use it in a `with` block, which ends them."""

    def __init__(self) -> None:
        self._processes: list[subprocess.Popen[bytes]] = []
        self._idle: list[Pipe] = []
        self._open: dict[Pipe, Task] = {}

    def __enter__(self) -> Workers:
        return self

    def __exit__(self, *_error: object) -> None:
        for process in self._processes:
            process.kill()  # All at once: a second Ctrl-C may end the wait below.
        for process in self._processes:
            end_worker(process)
        for pipe in [*self._idle, *self._open]:
            pipe.close()

    @property
    def places(self) -> int:
        """The number of runs that are played at the same time."""
        return len(self._processes)

    def start(self, jobs: Sequence[Job], processes: int) -> None:
        """Start processes, and wait until all have the jobs."""
        order = _order_of(jobs)
        try:
            for _ in range(processes):
                ours, theirs = multiprocessing.Pipe()
                self._idle.append(ours)
                with theirs:
                    self._processes.append(start_worker(__name__, [theirs]))
            for pipe in self._idle:
                _received(pipe)  # On Windows, Ctrl-C could not end the wait in `send`.
                pipe.send(order)
            reasons = [_received(pipe) for pipe in self._idle]
        except (EOFError, ConnectionError):
            raise _Unsent("a process has ended while it imported the experiment") from None
        except OSError as error:
            raise _Unsent(f"cannot start a process: {error.strerror}") from None
        if reason := next(filter(None, reasons), None):
            raise _Unsent(reason)

    def play(self, next_task: NextTask) -> Iterator[Done]:
        """Play tasks, `places` at the same time, until none is left. Results come in any order."""
        while task := next_task():
            pipe = self._idle.pop()
            self._open[pipe] = task
            with contextlib.suppress(ConnectionError):  # `_results` finds that it has ended.
                pipe.send(task)
            while not self._idle:
                yield from self._results()

    def _results(self) -> Iterator[Done]:
        """Wait for at least one process, and give the results of all that are done."""
        for pipe in ready(list(self._open)):
            assert not isinstance(pipe, int)
            try:
                sent = pipe.recv()
            except (EOFError, ConnectionError):
                raise LocalError(
                    f"the process that played seed {self._open[pipe].seed} has ended, perhaps for"
                    " lack of memory: ask for fewer with --processes"
                ) from None
            if isinstance(sent, _Printed):
                print(sent.text, end="", file=getattr(sys, sent.stream), flush=True)
            else:
                assert isinstance(sent, Mistake | TimedRun)
                self._idle.append(pipe)
                yield self._open.pop(pipe), checked(sent)


def _received(pipe: Pipe) -> object:
    ready([pipe])
    return pipe.recv()


def default_processes() -> int:
    """One for each processor, or one in a worker: the other workers use the other processors."""
    is_worker = _stage != "no worker" or multiprocessing.parent_process() is not None
    return 1 if is_worker else default_threads()


@contextlib.contextmanager
def open_players(jobs: Sequence[Job], processes: int) -> Iterator[Here | Workers]:
    """Start processes, or play here if one is enough or if the experiment cannot be sent."""
    if _stage == "importing":  # A module runs a study. Each new worker would import it again.
        raise SystemExit(_UNGUARDED)
    if processes > 1:
        with Workers() as workers:
            try:
                workers.start(jobs, processes)
            except _Unsent as reason:
                _log.warning(
                    "the experiment cannot be sent to other processes, and runs in one: %s", reason
                )
            else:
                yield workers
                return
    _clear_caches(jobs)
    yield Here(jobs)


def _clear_caches(jobs: Sequence[Job]) -> None:
    """Begin as a new worker does. A cache may have results of a cell's earlier code."""
    from nonsuch.study.experiments.played import last_history  # Not every worker needs the module.

    last_history.cache_clear()
    for part in parts_of(_experiments(jobs)):
        if isinstance(part, CACHED) and not is_importable(part):
            part.cache_clear()


def _experiments(jobs: Sequence[Job]) -> list[Experiment]:
    return [job.experiment for job in jobs]


def _order_of(jobs: Sequence[Job]) -> _Order:
    if sys.modules["__main__"].__name__ != "__main__":  # A script, in a worker of multiprocessing.
        cloudpickle.register_pickle_by_value(sys.modules["__main__"])
    written = io.BytesIO()
    try:
        _Pickler(written).dump((list(jobs), members_of(_experiments(jobs))))
    except Exception as error:  # noqa: BLE001 (it calls the reader's code)
        raise _Unsent(f"{error}; make such an object in the method that uses it") from None
    pickled = written.getvalue()
    return _Order(
        pickled, loaded_file() if MODULE.encode() in pickled else None, sys.path, sys.argv
    )


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    def reducer_override(self, thing: object) -> object:
        if isinstance(thing, CodeType):  # cloudpickle drops its file name, which errors need.
            return marshal.loads, (marshal.dumps(thing),)
        if isinstance(thing, CACHED) and not is_importable(thing):  # It would send only the name.
            kept = thing.cache_parameters()
            return _cached, (thing.__wrapped__, kept["maxsize"], kept["typed"])
        return super().reducer_override(thing)


def _cached(function: Callable[..., object], size: int | None, typed: bool) -> object:  # type: ignore[explicit-any]
    return functools.lru_cache(size, typed)(function)


# In the worker.


class _Output(io.TextIOBase):
    """Collects what a run prints, so that its lines do not mix with those of other runs."""

    def __init__(self, pipe: Pipe, stream: str) -> None:
        self._pipe = pipe
        self._stream = stream
        self._collected = io.StringIO()

    def write(self, text: str) -> int:
        if self._collected.tell() >= PRINTED_CHARACTERS_MAX:
            lines, end, rest = self._collected.getvalue().rpartition("\n")
            self._send(lines + end if end else rest)
            self._collected.write(rest if end else "")
        return self._collected.write(text)

    def flush(self) -> None:
        if text := self._collected.getvalue():
            self._send(text)

    def _send(self, text: str) -> None:
        self._collected = io.StringIO()
        self._pipe.send(_Printed(self._stream, text))


def main() -> None:
    """Play the runs that the parent asks for, until it has ended."""
    leave_signals_to_parent()
    os.dup2(2, 1)  # The parent does not read that pipe, and code in C may write to it.
    threading.Thread(target=_end_with_parent, args=(take_input(),), daemon=True).start()
    sys.stdin = io.StringIO()  # Or `input` and `breakpoint` would wait for ever.
    pipe = inherited_pipe(int(sys.argv[1]))
    with contextlib.suppress(EOFError, ConnectionError):
        pipe.send(None)
        if jobs := _load(pipe, cast("_Order", pipe.recv())):
            _serve(pipe, jobs)
    os._exit(0)  # Python would flush the output, and the parent is not there to take it.


def _end_with_parent(lifeline: int) -> None:
    os.read(lifeline, 1)  # The parent never writes.
    os._exit(0)  # Also if a run never returns.


def _load(pipe: Pipe, order: _Order) -> list[Job]:
    """Import what the jobs need. The parent gets the reason if that fails, or an empty text."""
    global _stage
    _stage, sys.path[:], sys.argv[:] = "importing", order.path, order.arguments
    jobs, reason = [], ""
    try:
        if order.file is not None:
            load_file(order.file)
        jobs, members = pickle.loads(order.pickled)
        if changed := next((each for each in members if each.differs), None):
            name = f"{getattr(changed.owner, '__name__', changed.owner)}.{changed.name}"
            reason = f"{name} is not as in its file: reload the file, or set that in a subclass"
    except SystemExit:
        reason = _UNGUARDED
    except Exception as error:  # noqa: BLE001 (it imports the reader's code)
        reason = f"{type(error).__name__}: {error}"
    _stage = "playing"
    pipe.send(reason)
    return jobs


def _serve(pipe: Pipe, jobs: Sequence[Job]) -> None:
    sys.stdout, sys.stderr = outputs = _Output(pipe, "stdout"), _Output(pipe, "stderr")
    while isinstance(task := pipe.recv(), Task):
        played = play_task(jobs, task)
        for each in outputs:
            each.flush()
        pipe.send(played)
