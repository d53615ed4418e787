"""The results of an interrupted study: one line for each run, a checksum and then JSON.

The same command reads them, and goes on from there. The file's name depends on the code, so results
of an older version are not used. If two equal commands run at the same time, both write the same.
The checksum covers the name too, so that no result gets into the table of another study.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from zlib import crc32

import msgspec

from nonsuch.errors import as_local_error
from nonsuch.study.experiment import Run, Value
from nonsuch.study.runs import DoneRun, PointJob, RunTask, TimedRun
from nonsuch.support.system.files import MOMENT_SECONDS, remove, retry_while_in_use

NAME_CHARACTERS_MAX = 40


class _SavedRun(msgspec.Struct, frozen=True):
    point: Mapping[str, Value]
    seed: int
    run: Run
    seconds: float


def checkpoint_path(folder: Path, jobs: Sequence[PointJob], seed: int, code: str) -> Path:
    """The file for these points and this seed, played by this code."""
    name = jobs[0].experiment.name
    identity = json.dumps([name, code, seed, *(job.point for job in jobs)])
    safe = "".join(c if c.isalnum() else "-" for c in name)[:NAME_CHARACTERS_MAX]
    return folder / f"study-{safe}-{hashlib.sha256(identity.encode()).hexdigest()[:12]}.jsonl"


class Checkpoint:
    """The file with the results of a study. Use it in a `with` block."""

    def __init__(self, path: Path, jobs: Sequence[PointJob]) -> None:
        self.path = path
        self._jobs = jobs
        with as_local_error(f"cannot write {path}"):
            path.parent.mkdir(parents=True, exist_ok=True)
            self._file = retry_while_in_use(lambda: path.open("a+b"), path)
        self.damaged = 0
        """The number of lines that have changed since they were written. They are left out."""
        self.results = list(self._read_results())
        """The results of an earlier start."""
        self.resumed = len(self.results)
        """The number of runs of an earlier start."""
        self.count = self.resumed
        """The number of runs in the file."""

    def __enter__(self) -> Checkpoint:
        return self

    def __exit__(self, *_error: object) -> None:
        self._file.close()
        if not self.count:
            self.remove()

    def _read_results(self) -> Iterator[DoneRun]:
        numbers = {_point_key(job.point): number for number, job in enumerate(self._jobs)}
        self._file.seek(0)
        content = self._file.read()
        *lines, partial_line = content.split(b"\n")  # A crash can cut the last line.
        for text in lines:
            checksum, _, result = text.partition(b" ")
            if checksum != self._line_checksum(result):
                self.damaged += 1
                continue
            line = msgspec.json.decode(result, type=_SavedRun)
            task = RunTask(numbers[_point_key(line.point)], line.seed)
            yield task, TimedRun(line.run, line.seconds)
        if partial_line:
            self._file.truncate(len(content) - len(partial_line))

    def _line_checksum(self, result: bytes) -> bytes:
        return b"%08x" % crc32(result, crc32(self.path.name.encode()))

    def add(self, task: RunTask, timed: TimedRun) -> None:
        """Write a result."""
        line = _SavedRun(self._jobs[task.job].point, task.seed, timed.run, timed.seconds)
        result = msgspec.json.encode(line)
        self._file.write(b"%s %s\n" % (self._line_checksum(result), result))
        self._file.flush()
        self.count += 1

    def remove(self) -> None:
        """Delete the file: the study is complete."""
        self._file.close()
        with contextlib.suppress(OSError):  # On Windows, an equal command may have it open.
            remove(self.path, MOMENT_SECONDS)


def _point_key(point: Mapping[str, Value]) -> str:
    return json.dumps(point, sort_keys=True)
