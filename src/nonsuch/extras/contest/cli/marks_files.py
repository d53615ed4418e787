"""A running contest keeps the files with its marks, and never overwrites what only they have.

The journal has every point before a student hears of it. The files are made from it: they are at
most some seconds behind, and are complete when the contest has stopped. After a crash, the next
start or `nonsuch contest check` completes them. If another program deletes or changes a file, it is
written again, and the changed one gets another name.

On Windows a file cannot be written while a spreadsheet has it open. Until it is closed, a spare
file beside it has the newest marks.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import logging
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path

from nonsuch import LocalError
from nonsuch.extras.class_lists.csv_files import SEPARATORS
from nonsuch.extras.contest.chainfile import line_of, results_of
from nonsuch.extras.contest.cli import file_audit
from nonsuch.extras.contest.cli.marks_tables import (
    CHAIN,
    GRADEBOOK,
    JOURNAL,
    POINTS,
    SCORES,
    TASK,
    chain_bytes,
    tables_of,
    task_bytes,
    title_of,
)
from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.records import Answer, Roster
from nonsuch.live.driver import Node
from nonsuch.live.sqlite_files import put_aside
from nonsuch.support.system import durable_files, files
from nonsuch.support.system.durable_files import Version, spare_names, version_at, write_common
from nonsuch.support.system.files import MOMENT_SECONDS, InUse, retry_while_in_use
from nonsuch.support.system.quoting import quote
from nonsuch.support.text.encodings import read_bytes
from nonsuch.support.text.formatting import plural

WRITE_SECONDS = 2.0
"""How often the files are brought up to date."""

SPARES_MAX = 10
"""Spare files of one table that people may have open at the same time."""

EARLIER = "earlier-"
"""The name of a folder with files that did not follow from the journal, before its number."""

MARKS = (CHAIN, SCORES, POINTS, GRADEBOOK)

_log = logging.getLogger("nonsuch")


def spares_in(folder: Path) -> list[Path]:
    """The files that a contest has written in place of files with marks that were open."""
    return [spare for name in MARKS for spare in durable_files.spares_of(folder / name)]


def back_up_mismatching(folder: Path, answers: Sequence[Answer], roster: Roster | None) -> None:
    """Copy the files to a folder of their own if they do not follow from the journal, and say so.

    A journal may have been repaired, cut or moved away, and a lecturer may have changed a mark.
    `roster` is the one with which the gradebook was written.
    """
    try:
        why = _mismatch_with_journal(folder, answers, roster)
    except LocalError as error:
        why = str(error)
    if not why:
        return
    candidates = (folder / f"{EARLIER}{number}" for number in itertools.count(1))
    target = next(path for path in candidates if not path.exists())
    copies = folder / f"copying-{target.name}"  # It gets its name when it is complete.
    copies.mkdir(exist_ok=True)
    for path in [*(folder / name for name in MARKS), *spares_in(folder)]:
        if path.is_file():
            write_common(copies / path.name, read_bytes(path, file_audit.CHAIN_BYTES_MAX))
    files.replace(copies, target)
    _log.warning(
        f"the files with the marks do not match the journal ({why}): they are kept in"
        f" {target}, and new ones have only the points of the journal"
    )


def _mismatch_with_journal(folder: Path, answers: Sequence[Answer], roster: Roster | None) -> str:
    """What the files have that these answers do not give. May raise `LocalError`."""
    if spares := spares_in(folder):
        return f"{spares[0].name} stands in for a file that was open in another program"
    written = file_audit.chain_text(folder / CHAIN)
    if not chain_bytes(answers).startswith(written):
        count = file_audit.count_missing(
            (answer for _, answer in file_audit.read_answers(folder / CHAIN)), answers
        )
        return f"it lacks {plural(count, 'answer')} of {CHAIN}" if count else f"{CHAIN} was changed"
    scores = file_audit.read_scores(folder / SCORES) if (folder / SCORES).exists() else None
    faults: list[str] = []
    # The tables are those of chain.txt, or of the whole journal if that file is lost.
    for count in sorted({max(0, written.count(b"\n") - 1), len(answers)}):
        marks = results_of(enumerate(answers[:count], 1), JOURNAL).marks
        faults = [] if scores is None else list(file_audit.score_faults(scores, marks))
        if roster is not None and (folder / GRADEBOOK).exists():
            faults += file_audit.gradebook_faults(folder / GRADEBOOK, marks, roster)
        if not faults:
            return ""
    return faults[0]


class MarksFiles:
    """Writes the files of a contest to its folder while it runs."""

    def __init__(self, core: Contest, folder: Path, separator: str = SEPARATORS[0]) -> None:
        self._core = core
        self._folder = folder
        self._separator = separator
        self._title = title_of(folder.resolve().name)
        self._written: int | None = None
        """The answers in `chain.txt`; None until the files of an earlier run are safe."""
        self._tables: dict[str, bytes] = {}
        self._versions: dict[str, Version | None] = {}
        self._spares: dict[str, str] = {}
        """For each file that is open in another program, the one that has its newest contents."""
        self._has_failed = False
        self._writing = threading.Lock()

    async def keep_up_to_date(self, node: Node) -> None:
        """Write what is new every `WRITE_SECONDS`, and once more at the end."""
        try:
            while True:
                news = self._snapshot_tables()
                await node.persisted()  # After a crash, no file may have more than the journal.
                await asyncio.to_thread(self._write_or_warn, *news)
                await asyncio.sleep(WRITE_SECONDS)
        finally:
            self._write_or_warn(*self._snapshot_tables())
            for name, spare in self._spares.items():
                _log.warning(
                    f"{self._folder / name} is still open in another program, and the final one is"
                    f" {spare}. Close it, and run: nonsuch contest check {quote(str(self._folder))}"
                )

    def _snapshot_tables(self) -> tuple[int, Mapping[str, bytes]]:
        """The number of answers, and their tables."""
        core = self._core
        names, separator = core.people.names, self._separator
        tables = tables_of(core.results, names, core.roster, separator, self._title)
        return len(core.results.answers), {TASK: task_bytes(core.marks.stage), **tables}

    def _write_or_warn(self, count: int, tables: Mapping[str, bytes]) -> None:
        """Write the tables, and then their answers: if these are complete, so are the tables.

        The last call may come while a thread still does the one before.
        """
        with self._writing:
            try:
                self._write_all_files(self._core.results.answers[:count], tables)
                self._has_failed = False
            except OSError as error:
                if not self._has_failed:
                    _log.warning(
                        f"cannot write the marks to {self._folder}: {error.strerror or error};"
                        " close the files in other programs. The journal has all points"
                    )
                self._has_failed = True

    def _write_all_files(self, answers: Sequence[Answer], tables: Mapping[str, bytes]) -> None:
        if self._written is None:
            back_up_mismatching(self._folder, answers, self._core.restored_roster)
            self._versions = {spare.name: version_at(spare) for spare in spares_in(self._folder)}
            self._written = 0
        if len(answers) < self._written:
            return  # The last call has overtaken this one.
        for name, data in tables.items():
            self._write_file_or_copy(name, data)
        if CHAIN in self._spares or not self._is_file_unedited(CHAIN):
            self._write_file_or_copy(CHAIN, chain_bytes(answers))
        elif self._written < len(answers):
            try:
                self._append_bytes(CHAIN, "".join(map(line_of, answers[self._written :])).encode())
            except InUse:
                self._write_file_or_copy(CHAIN, chain_bytes(answers))
        self._written = len(answers)

    def _write_file_or_copy(self, name: str, data: bytes) -> None:
        path = self._folder / name
        try:
            self._replace_if_changed(name, data)
        except InUse:
            spare = self._write_fallback_copy(path, data)
            if spare != self._spares.get(name):
                _log.warning(
                    f"{path} is open in another program. It is written when you close it there;"
                    f" until then, {spare} is up to date"
                )
            self._spares[name] = spare
            return
        self._spares.pop(name, None)
        for spare in [name for name in self._versions if name.startswith(f"{path.stem}.new-")]:
            with contextlib.suppress(InUse):
                if self._is_file_unedited(spare):
                    files.remove(self._folder / spare, MOMENT_SECONDS)
                del self._versions[spare]

    def _write_fallback_copy(self, path: Path, data: bytes) -> str:
        """People open spare files too, so this takes the first one that is free."""
        names = (new for new in spare_names(path) if new.name in self._versions or not new.exists())
        for spare in itertools.islice(names, SPARES_MAX):
            with contextlib.suppress(InUse):
                self._replace_if_changed(spare.name, data)
                return spare.name
        raise InUse(path)

    def _is_file_unedited(self, name: str) -> bool:
        version = version_at(self._folder / name)
        return version is not None and version == self._versions.get(name)

    def _replace_if_changed(self, name: str, data: bytes) -> None:
        """Write a whole file if it differs. What a person has changed in it meanwhile is kept."""
        if self._is_file_unedited(name) and data == self._tables.get(name):
            return
        path = self._folder / name
        files.wait_until_free(path, MOMENT_SECONDS)
        is_foreign = name in self._versions and path.is_file() and not self._is_file_unedited(name)
        if is_foreign and not data.startswith(durable_files.first_bytes(path, len(data) + 1)):
            aside = put_aside(path, "")
            _log.warning(f"another program has changed {path}: that file is now {aside}")
        write_common(path, data)
        self._versions[name], self._tables[name] = version_at(path), data

    def _append_bytes(self, name: str, data: bytes) -> None:
        path = self._folder / name
        with retry_while_in_use(lambda: path.open("ab"), path, seconds=MOMENT_SECONDS) as file:
            file.write(data)
        self._versions[name] = version_at(path)
