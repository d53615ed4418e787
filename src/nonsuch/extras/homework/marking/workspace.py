"""The copy in which a submission runs. It is made just before its check, and removed after it.

    work/7/_/_/_/_/_/_/_/_/Anna Berg    the copy, under the name of its original
    work/7/_/_/_/_/_/_/_/_/run.sh       copies of the lecturer's files beside the original

So a program that deletes `..` or `../../*` reaches nothing of another student. This is no sandbox:
a program can still search the disk.
"""

from __future__ import annotations

import asyncio
import itertools
import os
from collections.abc import AsyncIterator, Callable, Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from nonsuch.errors import as_local_error
from nonsuch.extras.homework.marking.archives import Unreadable
from nonsuch.extras.homework.marking.download import METADATA, Download, visible_entries
from nonsuch.extras.homework.marking.safe_copy import ARCHIVE, CopyLimits, NoRoom, as_copy_errors
from nonsuch.extras.homework.marking.submission_names import label_of
from nonsuch.extras.homework.marking.submissions import (
    REMOVE_FILES,
    Copy,
    Submission,
    named_beside,
    pick_program,
)
from nonsuch.support.system.programs import forbids_programs

OWN_LEVELS = 8
"""Folders above a copy that belong to it alone."""

SHARED_MAX = CopyLimits(files=100, mebibytes=16)
"""The files beside the submissions that each copy gets, although the command does not name them."""


class Workspace:
    """Makes the copies of the `submissions`. `ours` are the list and the marks.

    One thread writes and removes all copies: in the loop, that would hold up the running checks.
    """

    def __init__(
        self,
        download: Download,
        submissions: Sequence[Submission],
        command: Sequence[str],
        ours: Collection[Path],
    ) -> None:
        self._download, self._command, self._root = download, command, download.root.resolve()
        self._ours = {Path(os.path.realpath(path)) for path in (*ours, download.work)}
        originals = self._root, download.path.resolve(), *(entry.origin for entry in submissions)
        self._above = {above for path in (*self._ours, *originals) for above in path.parents}
        # With `--out .`, the lecturer's home may be one of ours. Only the marks in it are meant.
        self._guarded = (self._ours - self._above).union(originals)
        with as_local_error(f"cannot read {download.root}"):
            self._shared = list(self._small_shared_files())
        self._thread = ThreadPoolExecutor(1)
        self._numbers = itertools.count()
        self._making, self._removed = asyncio.Lock(), asyncio.Event()
        self._copy_count = 0

    @property
    def remarks(self) -> list[str]:
        """What may cost points here, although it would not in the original folders."""
        work = self._download.work
        if forbids_programs(work):
            return [f"compiled programs cannot run in {work.parent} (noexec): set TMPDIR for them"]
        return []

    def close(self) -> None:
        """Stop copying, and wait until all copies are removed."""
        self._download.room.is_closed = True
        self._thread.shutdown()

    @asynccontextmanager
    async def copy_of(self, submission: Submission) -> AsyncIterator[Submission]:
        """The submission in a new copy; without a `choice` if it cannot be copied."""
        copy = Copy(self._download.work / str(next(self._numbers)), self._download.room)
        is_counted = False
        try:
            async with self._making:
                copied = await self._copy_when_room(submission, copy)
                self._copy_count, is_counted = self._copy_count + 1, True
            yield copied
        finally:
            self._thread.submit(copy.remove)
            # After a cancellation `close` waits for it, and first stops a copy that is being made.
            if not ((task := asyncio.current_task()) and task.cancelling()):
                await self._run_in_thread(lambda: None)
            self._copy_count -= is_counted
            self._removed.set()

    async def _copy_when_room(self, submission: Submission, copy: Copy) -> Submission:
        """If the copies of others take the room, wait for their end."""
        while True:
            is_alone = not self._copy_count
            self._removed.clear()
            try:
                return await self._run_in_thread(lambda: self._make_copy(submission, copy))
            except (Unreadable, NoRoom) as error:
                if is_alone or isinstance(error, Unreadable):
                    problem = f"{error}: {REMOVE_FILES}"
                    return Submission(submission.name, submission.label, problem=problem)
            await self._run_in_thread(copy.remove)
            await self._removed.wait()

    async def _run_in_thread[T](self, work: Callable[[], T]) -> T:
        return await asyncio.wrap_future(self._thread.submit(work))

    def _make_copy(self, submission: Submission, copy: Copy) -> Submission:
        origin, parts = submission.origin, submission.parts
        beside = copy.folder.joinpath(*"_" * OWN_LEVELS)
        name = next(iter(parts)).name if origin.is_dir() else "submission"
        copied = Submission(submission.name, submission.label, parts, submission.needed)
        copied.origin = origin
        with as_copy_errors(copy.folder):
            beside.mkdir(parents=True)
            copy.fill(copied, beside / name)
            copied.problem = pick_program(copied, self._command, self._root, copy.copier)
            named = [path for word in self._command if (path := named_beside(submission, word))]
            for path in (*named, *(self._shared if named or origin.is_dir() else ())):
                self._copy_shared_file(path, beside, copy)
            for link, target in copy.copier.outer_links:  # `_copy_shared_file` may add more.
                self._recreate_link(link, target, beside, copy)
        return copied

    def _copy_shared_file(self, path: Path, beside: Path, copy: Copy) -> None:
        """Copy what is at the top of the download and has this path in it, unless it is ours."""
        if self._root in path.parents:
            name = path.relative_to(self._root).parts[0]
            source, target = self._root / name, beside / name
            is_ours = any(own.is_relative_to(source) for own in self._ours)
            if source.exists() and not is_ours and not os.path.lexists(target):
                copy.copier.copy(source, target)

    def _recreate_link(self, link: Path, target: Path, beside: Path, copy: Copy) -> None:
        """A link into the download leads to a copy. One to a program such as Python stays."""
        if target.is_relative_to(self._root):
            self._copy_shared_file(target, beside, copy)
            target = beside / target.relative_to(self._root)
        elif target in self._above or not self._guarded.isdisjoint((target, *target.parents)):
            return
        with suppress(FileExistsError):
            link.symlink_to(target)

    def _small_shared_files(self) -> Iterator[Path]:
        """The plain files that no course system has named, the smallest first."""
        sizes = {
            path: path.stat().st_size
            for path in visible_entries(self._root)
            if path.is_file() and os.access(path, os.R_OK) and path not in self._ours
            if not (label_of(path.name).system or ARCHIVE.search(path.name))
            if path.name != METADATA
        }
        paths = sorted(sizes, key=sizes.__getitem__)[: SHARED_MAX.files]
        for path, total in zip(
            paths, itertools.accumulate(sizes[path] for path in paths), strict=True
        ):
            if total <= SHARED_MAX.mebibytes * 2**20:
                yield path
