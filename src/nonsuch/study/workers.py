"""Processes that play runs.

They are new processes, not copies of this one, and import the experiment's file themselves. So an
experiment that cannot be imported, such as one in a notebook, cannot be sent to them.
"""

from __future__ import annotations

import contextlib
import logging
import multiprocessing
import pickle
import signal
import sys
import threading
from collections.abc import Iterator, Sequence
from multiprocessing.process import BaseProcess
from pathlib import Path
from typing import TYPE_CHECKING, TypeAlias, cast

from nonsuch.errors import LocalError
from nonsuch.search.interpreters import end_safe_path
from nonsuch.search.workers import prepare_spawning, spawning
from nonsuch.study.jobs import Done, Here, Job, NextTask, Task, TimedRun, checked, play_task
from nonsuch.system.signals import blocked
from nonsuch.system.waiting import ready
from nonsuch.system.workers import ignore_keys
from nonsuch.text.scripts import load_file, loaded_file

if TYPE_CHECKING:
    from nonsuch.system.waiting import Pipe

NAME = "nonsuch study"
"""The name of the processes. A new one has it before it imports the program that started it."""

_READY = "ready"
_UNGUARDED = 'put the call of the study under `if __name__ == "__main__":`'
_working = threading.Event()
"""Set in a worker that has imported all it needs."""

_log = logging.getLogger(__name__)


_Payload: TypeAlias = tuple[Path | None, bytes]


class Workers:
    """Plays runs in processes of their own. Use it in a `with` block, which ends them."""

    def __init__(self, jobs: Sequence[Job], processes: int) -> None:
        self.places = processes
        self._payload: _Payload = loaded_file(), pickle.dumps(list(jobs))
        self._processes: list[BaseProcess] = []
        self._idle: list[Pipe] = []
        self._open: dict[Pipe, Task] = {}
        prepare_spawning()
        # Ctrl-C is for this process, which ends the others. They inherit that it is blocked.
        with blocked([signal.SIGINT]), spawning():
            for _ in range(processes):
                self._start()

    def _start(self) -> None:
        context = multiprocessing.get_context("spawn")
        ours, theirs = context.Pipe()
        process = context.Process(target=_work, args=(theirs,), name=NAME, daemon=True)
        process.start()
        theirs.close()
        self._processes.append(process)
        self._idle.append(ours)

    def __enter__(self) -> Workers:
        return self

    def __exit__(self, *_error: object) -> None:
        for process in self._processes:
            process.terminate()
        for process in self._processes:
            process.join()
        for pipe in [*self._idle, *self._open]:
            pipe.close()

    def why_not(self) -> str:
        """Wait until all have imported the experiments; the reason if one could not."""
        for pipe, process in zip(self._idle, self._processes, strict=False):
            # On Windows a pipe does not end with a process that has not taken its end yet.
            if pipe not in ready([pipe, process.sentinel]):
                return _UNGUARDED
            with contextlib.suppress(EOFError, ConnectionError):  # Found below.
                pipe.recv()
                pipe.send(self._payload)
        for pipe in self._idle:
            try:
                ready([pipe])
                answer = pipe.recv()
            except (EOFError, ConnectionError):  # It has ended: see `is_importing`.
                return _UNGUARDED
            if answer != _READY:
                return str(answer)
        return ""

    def play(self, next_task: NextTask) -> Iterator[Done]:
        """Play tasks, `places` at the same time, until none is left. Results come in any order."""
        while task := next_task():
            pipe = self._idle.pop()
            self._open[pipe] = task
            with contextlib.suppress(BrokenPipeError):  # `_results` finds that it has ended.
                pipe.send(task)
            if not self._idle:
                yield from self._results()

    def _results(self) -> Iterator[Done]:
        """Wait for at least one process, and give the results of all that are done."""
        for pipe in ready(list(self._open)):
            assert not isinstance(pipe, int)
            task = self._open.pop(pipe)
            try:
                sent = pipe.recv()
            except (EOFError, ConnectionError):
                raise LocalError(
                    f"the process that played seed {task.seed} has ended, perhaps for lack of"
                    " memory: ask for fewer with --processes"
                ) from None
            self._idle.append(pipe)
            assert isinstance(sent, str | TimedRun)
            yield task, checked(sent)


@contextlib.contextmanager
def open_players(jobs: Sequence[Job], processes: int) -> Iterator[Here | Workers]:
    """Start processes, or play here if one is enough or if the experiment cannot be sent."""
    if processes > 1 and not _has_file():
        _tell("the program has no file")
    elif processes > 1:
        try:
            workers = Workers(jobs, processes)
        except (pickle.PicklingError, TypeError, AttributeError) as error:
            _tell(str(error))
        else:
            with workers:
                if not (reason := workers.why_not()):
                    yield workers
                    return
                _tell(reason)
    yield Here(jobs)


def is_importing() -> bool:
    """Whether this is a worker that is just importing the program that started it.

    If that program runs a study outside of `if __name__ == "__main__":`, the worker gets there too,
    and must not start workers of its own.
    """
    return multiprocessing.current_process().name == NAME and not _working.is_set()


def _has_file() -> bool:
    """Whether new processes can import this program. One that came from a pipe has no file.

    A notebook is no file either, but its processes only fail if they need something from it.
    """
    file = getattr(sys.modules["__main__"], "__file__", None)
    return file is None or Path(file).exists()


def _tell(reason: str) -> None:
    _log.warning("the experiment cannot be sent to other processes, and runs in one: %s", reason)


def _work(pipe: Pipe) -> None:
    """Ask for the experiments, and play runs until the other end closes the pipe."""
    ignore_keys()
    end_safe_path()
    with contextlib.suppress(EOFError, ConnectionError):
        pipe.send(None)
        _serve(pipe, *cast("_Payload", pipe.recv()))


def _serve(pipe: Pipe, file: Path | None, pickled: bytes) -> None:
    try:
        if file is not None:
            load_file(file)
        jobs: list[Job] = pickle.loads(pickled)
    except Exception as error:  # noqa: BLE001 (it imports the reader's code)
        pipe.send(f"{type(error).__name__}: {error}")
        return
    _working.set()
    pipe.send(_READY)
    while isinstance(task := pipe.recv(), Task):
        pipe.send(play_task(jobs, task))
