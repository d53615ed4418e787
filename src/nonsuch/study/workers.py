"""Processes that play runs.

They are new for each study, and do not import the program that started them. They import the
reader's modules, and cloudpickle sends them the code that no module has: that of a notebook's
cells, of a script, or of a class in a function. So they play the code as it is now.
`code_changes.py` finds out whether the program has changed a module.
"""

from __future__ import annotations

import contextlib
import decimal
import functools
import io
import logging
import marshal
import multiprocessing
import os
import pickle
import queue
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from pathlib import Path
from types import CodeType
from typing import Literal, NamedTuple, cast

import cloudpickle

from nonsuch.errors import LocalError
from nonsuch.search.machine import default_threads
from nonsuch.search.semaphore import FairSemaphore
from nonsuch.study import runs
from nonsuch.study.code_changes import Member, ModuleDigests, changes_to, state_of, watch
from nonsuch.study.object_graph import CACHED, globals_in, is_importable, parts_of
from nonsuch.study.runs import DoneRun, LocalRunner, NextTask, Outcome, PointJob, RunTask
from nonsuch.study.seeding import AfterImport, global_generator, global_generators
from nonsuch.support.subprocesses.executor import WorkerPool, result_of_seed
from nonsuch.support.subprocesses.worker import send_note
from nonsuch.support.system.interruptible_waits import POLL_SECONDS, result_of
from nonsuch.support.text.user_scripts import MODULE, load_file, loaded_file

PRINTED_CHARACTERS_MAX = 2**16
"""A worker sends what a run has printed when the run ends, or when it has collected this much."""

_UNGUARDED = 'put the call of the study under `if __name__ == "__main__":`'

_stage: Literal["no worker", "importing", "playing"] = "no worker"
"""What this process does."""

type _WorkerReply = tuple[Outcome, ModuleDigests, set[Member]]
"""A run, the modules that it has imported, and the changed members that it has used."""

_log = logging.getLogger(__name__)


class _Setup(NamedTuple):
    """The pickled jobs, and what a worker needs to import their modules as its parent did."""

    pickled: bytes
    file: Path | None
    path: list[str]
    arguments: list[str]
    decimals: decimal.Context
    recursion_limit: int
    """Python keeps these two settings in no module, so they are sent."""


class _Printed(NamedTuple):
    """Text for the parent's `sys.stdout` or `sys.stderr`. In a notebook these are the cell."""

    stream: str
    text: str


class ParallelRunner(WorkerPool):
    """Plays runs in processes of their own."""

    def __init__(self, jobs: Sequence[PointJob], processes: int) -> None:
        self._arrived: queue.SimpleQueue[Future[_WorkerReply] | _Printed] = queue.SimpleQueue()
        self._room = FairSemaphore(processes)
        """For texts that are not printed yet. A run waits if it prints faster than the parent."""
        self._jobs, self._changed = jobs, dict[Member, None]()
        super().__init__(processes, functools.partial(_set_up_worker, _pack_worker_setup(jobs)))

    @property
    def concurrency(self) -> int:
        """The number of runs that are played at the same time."""
        return self.slots()

    def wait_until_ready(self) -> None:
        """Wait for the workers, and compare their modules with ours. Raises `LocalError`."""
        super().wait_until_ready()
        names, slices = list(sys.modules), 4 * self.slots()  # All processes hash at the same time.
        for state in [self.submit(state_of, names[start::slices]) for start in range(slices)]:
            self._changed |= dict.fromkeys(changes_to(result_of(state)))

    def play(self, next_task: NextTask) -> Iterator[DoneRun]:
        """Play tasks, `concurrency` at once, until none is left. Results come in any order."""
        running: dict[Future[_WorkerReply], tuple[RunTask, int]] = {}
        again: list[RunTask] = []

        def take() -> RunTask | None:
            return again.pop() if again else next_task()

        while task := take():
            future = self.submit(_play_in_worker, task, list(self._changed))
            running[future] = task, len(self._changed)
            future.add_done_callback(self._arrived.put)
            if len(running) >= self.concurrency:
                task, watched = running.pop(future := self._wait_for_next_run())
                outcome, imported, used = result_of_seed(future, task.seed)
                try:
                    self._changed |= dict.fromkeys(changes_to(imported, used))
                except LocalError as reason:  # The earlier runs have used nothing that differs.
                    self.close()
                    again += [task, *(task for task, _ in running.values())]
                    yield from _create_local_runner(self._jobs, reason).play(take)
                    return
                if watched < len(self._changed):  # A run has imported more that must be watched.
                    again.append(task)
                else:
                    yield task, runs.unwrap_run(outcome)

    def _wait_for_next_run(self) -> Future[_WorkerReply]:
        """Wait for the end of a run. This thread prints for the runs, so Ctrl-C can end that."""
        while True:
            with contextlib.suppress(queue.Empty):  # On Windows, Ctrl-C ends no long wait.
                arrived = self._arrived.get(timeout=POLL_SECONDS)
                if isinstance(arrived, Future):
                    return arrived
                print(arrived.text, end="", file=getattr(sys, arrived.stream), flush=True)
                self._room.release(1)

    def _on_worker_note(self, note: object) -> None:
        if self._room.acquire(1, self._closed.is_set):
            self._arrived.put(cast(_Printed, note))


def default_processes() -> int:
    """One for each processor, or one in a worker: the other workers use the other processors."""
    is_worker = _stage != "no worker" or multiprocessing.parent_process() is not None
    return 1 if is_worker else default_threads()


@contextlib.contextmanager
def open_runner(jobs: Sequence[PointJob], processes: int) -> Iterator[LocalRunner | ParallelRunner]:
    """Start processes, or play here if one is enough or if the experiment cannot be sent."""
    if _stage == "importing":  # A module runs a study. Each new worker would import it again.
        raise SystemExit(_UNGUARDED)
    reason = None
    if processes > 1:
        with contextlib.ExitStack() as stack:
            try:
                workers = stack.enter_context(contextlib.closing(ParallelRunner(jobs, processes)))
                workers.wait_until_ready()
            except LocalError as error:
                reason = error
            else:
                yield workers
                return
    yield _create_local_runner(jobs, reason)


def _create_local_runner(jobs: Sequence[PointJob], why: LocalError | None) -> LocalRunner:
    """Begin as a new worker does. A cache may have results of a cell's earlier code."""
    from nonsuch.study.experiments.played import last_history  # Not every worker needs the module.

    if why:
        _log.warning("the experiment cannot be sent to other processes, and runs in one: %s", why)
    last_history.cache_clear()
    for part in parts_of([job.experiment for job in jobs]):
        if isinstance(part, CACHED) and not is_importable(part):
            part.cache_clear()
    return LocalRunner(jobs)


def _pack_worker_setup(jobs: Sequence[PointJob]) -> _Setup:
    if sys.modules["__main__"].__name__ != "__main__":  # A script, in a worker of multiprocessing.
        cloudpickle.register_pickle_by_value(sys.modules["__main__"])
    written = io.BytesIO()
    try:
        _Pickler(written).dump(list(jobs))
    except LocalError:
        raise
    except Exception as error:  # noqa: BLE001 (it calls the reader's code)
        raise LocalError(f"{error}; make such an object in the method that uses it") from None
    pickled = written.getvalue()
    file = loaded_file() if MODULE.encode() in pickled else None
    return _Setup(pickled, file, sys.path, sys.argv, decimal.getcontext(), sys.getrecursionlimit())


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    def reducer_override(self, part: object) -> object:
        if isinstance(part, CodeType):  # cloudpickle drops its file name, which errors need.
            if calls := {"globals", "eval", "exec"}.intersection(globals_in(part)):
                raise LocalError(f"{part.co_qualname} calls {min(calls)}(): move it to a module")
            return marshal.loads, (marshal.dumps(part),)
        if isinstance(part, CACHED) and not is_importable(part):  # It would send only the name.
            settings = part.cache_parameters()
            return _restore_lru_cache, (part.__wrapped__, settings["maxsize"], settings["typed"])
        if module := global_generators().get(id(part)):  # After `from random import random`.
            return global_generator, (module,)
        return super().reducer_override(part)


def _restore_lru_cache(function: Callable[..., object], size: int | None, typed: bool) -> object:  # type: ignore[explicit-any]
    return functools.lru_cache(size, typed)(function)


# In the worker.


class _Output(io.TextIOBase):
    """Collects what a run prints, so that its lines do not mix with those of other runs."""

    def __init__(self, stream: str) -> None:
        self._stream = stream
        self._collected = io.StringIO()

    def write(self, text: str) -> int:
        if self._collected.tell() >= PRINTED_CHARACTERS_MAX:
            lines, end, rest = self._collected.getvalue().rpartition("\n")
            self._send_to_parent(lines + end if end else rest)
            self._collected.write(rest if end else "")
        return self._collected.write(text)

    def flush(self) -> None:
        if text := self._collected.getvalue():
            self._send_to_parent(text)

    def _send_to_parent(self, text: str) -> None:
        self._collected = io.StringIO()
        send_note(_Printed(self._stream, text))


_pickled, _jobs = b"", list[PointJob]()
_compared, _watched, _used = set[str](), list[Member](), set[Member]()
_imported: ModuleDigests = {}
"""The modules that the parent has not compared yet, as they were just after their import."""
_outputs = _Output("stdout"), _Output("stderr")


def _set_up_worker(order: _Setup) -> None:
    """Import what the jobs need. Raises `LocalError`."""
    global _stage, _pickled
    os.dup2(2, 1)  # Code in C may print, and standard output is for the parent's table.
    if isinstance(sys.stdout, io.TextIOWrapper):  # The parent has shown what the imports print.
        sys.stdout.reconfigure(line_buffering=False)
    _stage, sys.path[:], sys.argv[:] = "importing", order.path, order.arguments
    try:
        if order.file is not None:
            load_file(order.file)
        _jobs[:] = pickle.loads(order.pickled)
    except SystemExit:
        raise LocalError(_UNGUARDED) from None
    except Exception as error:  # noqa: BLE001 (it imports the reader's code)
        raise LocalError(f"{type(error).__name__}: {error}") from None
    finally:
        sys.stdout, sys.stderr = _outputs
    _compared.update(sys.modules)
    sys.meta_path.insert(0, AfterImport(_record_new_imports))
    decimal.setcontext(order.decimals)
    sys.setrecursionlimit(order.recursion_limit)
    _stage, _pickled = "playing", order.pickled


def _record_new_imports(*names: str) -> None:
    new = {*names, *sys.modules} - _compared
    _compared.update(new)
    _imported.update({name: {} for name in names if name in new} | state_of(new))


def _play_in_worker(task: RunTask, changed: Sequence[Member]) -> _WorkerReply:
    if new := changed[len(_watched) :]:
        _watched.extend(new)
        for member in reversed(new):  # A class comes before its members.
            try:
                watch(member, _used.add)
            except Exception:  # noqa: BLE001 (it imports a module that only the parent may find)
                _used.add(member)
        _jobs[:] = cloudpickle.loads(_pickled)  # It looks up their functions, and its own tables.
        _used.difference_update([used for used in _used if used.module.startswith("cloudpickle")])
    outcome = runs.play_task(_jobs, task)
    for output in _outputs:
        output.flush()
    _record_new_imports()
    return outcome, {name: _imported.pop(name) for name in list(_imported)}, _used
