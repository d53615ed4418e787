"""The submissions in a lecturer's download, each as a folder in which the command can run.

A submission is copied if the check must unpack, rename or change one of its files.
"""

from __future__ import annotations

import os
import re
import shutil
from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path

from nonsuch.checking.marking import copies
from nonsuch.checking.marking.choice import (
    SOURCE,
    UNPACKED,
    Choice,
    choose_file,
    choose_folder,
    files_in,
    is_similar,
    needed_by,
    shown,
)
from nonsuch.checking.marking.copies import ARCHIVE, Copier, Unreadable, as_valid
from nonsuch.checking.marking.labels import Label, label_of
from nonsuch.errors import LocalError, os_errors_told
from nonsuch.system.programs import HOW_EXECUTABLE, find_program, has_folder, made_executable
from nonsuch.text.lists.rows import STUDENTS_MAX
from nonsuch.text.lists.systems import System

METADATA = "submission_metadata.yml"
"""Gradescope's file with the students of each folder."""

_INDEX = "index.html"
"""Brightspace's page with the comments of the students."""

ENTRIES_MAX = 10 * STUDENTS_MAX
"""Files and folders at the top of a download."""

NESTING_MAX = 3
"""Archives inside each other, in one submission."""

_COPY_NUMBER = re.compile(r"(-\d\d?| ?\(\d\d?\))+$")
"""Canvas and browsers add it to a name that they have seen before."""


@dataclass(eq=False)
class Submission:
    """What was handed in at one time. It has a `choice` and a `command`, or else a `problem`.

    `top` is its folder, or a copy of its `origin`. `closed` has the archives that could not be
    unpacked, each with the reason. A file of the download `is_stray` if it is no submission.
    """

    name: str
    label: Label
    top: Path = Path()
    origin: Path = Path()
    files: Sequence[Path] = ()
    closed: dict[str, str] = field(default_factory=dict)
    choice: Choice | None = None
    command: tuple[str, ...] = ()
    problem: str = ""
    is_stray: bool = False

    @property
    def file(self) -> str:
        """The file that is checked; or the folder, if the command names no file."""
        if self.choice is None:
            return ""
        return shown(self.choice.file or self.choice.folder, self.top) or os.curdir


def opened(download: Path, work: Path) -> Path:
    """The folder with the submissions. An archive is unpacked in `work`. Raises `LocalError`."""
    root = download
    with os_errors_told(f"cannot read {download}"):
        if download.is_file():
            try:
                Copier(copies.DOWNLOAD_MAX).unpack(download, root := work / download.name)
            except Unreadable as error:
                raise LocalError(f"{download} {error}: unpack it, and name the folder") from None
        inside = _visible(root)
        if len(inside) != 1 or not inside[0].is_dir() or label_of(inside[0].name).system:
            return root
        is_class = any(e.name == METADATA or label_of(e.name).system for e in _visible(inside[0]))
        return inside[0] if is_class or root != download else root


def submissions_in(
    root: Path, command: Sequence[str], ours: Collection[Path], work: Path
) -> list[Submission]:
    """The submissions by name, without `ours`. Copies go to `work`. Raises `LocalError`."""
    with os_errors_told(f"cannot read {root}"):
        # The lecturer's own script may lie beside the submissions, also as `../run.sh`.
        named = (root / "student" / each for each in command)
        scripts = (each for each in named if SOURCE.search(each.name))
        parts = _parts(root, [*ours, *scripts, work, root / METADATA, root / _INDEX])
        if not parts or len(parts) > 2 * STUDENTS_MAX:
            raise LocalError(f"{root.name} has {len(parts)} submissions: name the right download")
        found = [
            _taken(each, command[0], work.resolve() / f"s{at}") for at, each in enumerate(parts)
        ]
        needed = needed_by(command, [file for each in found for file in each.files])
        for each in found:
            each.problem = each.problem or _prepare(each, needed, command)
            if not (each.choice or each.label.system) and SOURCE.search(each.name):
                each.is_stray = each.origin.is_file()
    if not any(_has_program(each, needed) for each in found):
        problem = found[0].problem or f"has no {needed}: correct the command"
        raise LocalError(f"no submission can be checked; {found[0].name} {problem}")
    attempts = defaultdict[object, list[Submission]](list)
    for each in sorted(found, key=lambda each: each.label.sortable_time, reverse=True):
        attempts[each.label.number if each.label.sortable_time else each].append(each)
    last = (_last(each, needed) for each in attempts.values())
    return sorted(last, key=lambda each: each.name.casefold())


def _visible(folder: Path) -> list[Path]:
    paths = list(islice(folder.iterdir(), ENTRIES_MAX + 1))
    if len(paths) > ENTRIES_MAX:
        raise LocalError(f"{folder.name} has more than {ENTRIES_MAX} files: name the right folder")
    return sorted(e for e in paths if not e.name.startswith(".") and e.name not in copies.LITTER)


def _parts(root: Path, ours: Collection[Path]) -> list[list[Path]]:
    """The files and folders of each submission. An archive belongs to the folder of its name."""
    others = set(map(os.path.realpath, ours))
    parts = defaultdict[str, list[Path]](list)
    for path in sorted(_visible(root), key=lambda each: label_of(each.name).is_text):
        label = label_of(path.name)
        if os.path.realpath(path) not in others and not (label.is_text and label.prefix in parts):
            key = ARCHIVE.sub("", label.prefix)
            is_second_folder = path.is_dir() and any(each.is_dir() for each in parts.get(key, ()))
            parts[path.name if is_second_folder else key].append(path)
    return list(parts.values())


def _taken(parts: Sequence[Path], program: str, top: Path) -> Submission:
    first, name = parts[0], as_valid(parts[0].name)
    label = label_of(name)
    submission = Submission(
        label.prefix if parts[1:] and label.file else name, label, top, first.resolve()
    )
    if not (label.system or first.is_dir() or ARCHIVE.search(name) or SOURCE.search(name)):
        submission.problem = "is a file: move it into the folder of its student"
        submission.is_stray = True
        return submission
    if len(parts) == 1 and first.is_dir():
        files = files_in(submission.origin)
        if not _needs_copy(submission, files, program):
            submission.top, submission.files = submission.origin, files
            return submission
    copier = Copier(copies.SUBMISSION_MAX)
    try:
        for path in parts:
            own = label_of(path.name).file
            own = copies.safe_name(path.name if not own or ARCHIVE.fullmatch(own) else own)
            copier.copy(path, top if path is first and path.is_dir() else top / own)
    except Unreadable as error:
        shutil.rmtree(top, ignore_errors=True)
        submission.problem = f"{error}: remove what the program does not need"
    else:
        _unpack_all(submission, copier)
    return submission


def _needs_copy(submission: Submission, files: Sequence[Path], program: str) -> bool:
    """A copy also finds the reason if the folder or one of its files cannot be read."""
    is_canvas = submission.label.system is System.CANVAS
    if not files or (has_folder(program) and not find_program(program, submission.origin)):
        return True
    return any(
        ARCHIVE.search(each.name)
        or (is_canvas and _COPY_NUMBER.search(each.stem))
        or not os.access(each, os.R_OK)
        for each in files
    )


def _unpack_all(submission: Submission, copier: Copier) -> None:
    submission.files = files = files_in(submission.top)
    waiting = [(each, 1) for each in files]
    while waiting:
        file, nesting = waiting.pop(0)
        if not ARCHIVE.search(file.name):
            continue
        name, folder = shown(file, submission.top), file.with_name(file.name + UNPACKED)
        if nesting > NESTING_MAX:
            submission.closed[name] = f"is nested in {NESTING_MAX} other archives"
        elif not os.path.lexists(folder):
            try:
                copier.unpack(file, folder)
            except Unreadable as error:
                shutil.rmtree(folder, ignore_errors=True)
                submission.closed[name] = str(error)
            files += (inside := files_in(folder))
            waiting += ((each, nesting + 1) for each in inside)


def _prepare(submission: Submission, needed: str, command: Sequence[str]) -> str:
    """Set the choice and the command, or return the problem: it may be no student's fault."""
    top, files = submission.top, submission.files
    choice = choose_file(top, files, needed) if needed else choose_folder(top, files, command)
    closed = [f"has {name}, which {why}" for name, why in submission.closed.items()][:1]
    if choice is None and closed:
        return f"{closed[0]}: replace it by its files"
    if choice is None:
        return f"has no {needed or 'program'}: rename or build the program" if files else "is empty"
    word = needed
    if choice.file and choice.file.name != Path(needed).name:
        # The file keeps its name: it may import the starter.
        word = os.path.join(os.curdir, choice.file.relative_to(choice.folder))  # noqa: PTH118
    if choice.file and needed == command[0]:
        if top != submission.origin:
            made_executable(choice.file)  # An upload loses the permission.
        if not find_program(str(choice.file)):
            return f"has a file {needed} that is not executable: {HOW_EXECUTABLE}"
    choice.notes += closed
    choice.rivals += submission.closed
    if submission.label.system is System.CANVAS:
        _restore_names(choice, [each for each in files if each.parent == top == choice.folder])
    submission.choice = choice
    submission.command = tuple(
        word if each == needed else _outside(submission, each) for each in command
    )
    return ""


def _outside(submission: Submission, word: str) -> str:
    """In a copy, `../run.sh` still means the lecturer's file beside the submission."""
    if submission.top == submission.origin or Path(word).parts[:1] != (os.pardir,):
        return word
    return os.path.normpath(submission.origin / word)


def _restore_names(choice: Choice, files: Sequence[Path]) -> None:
    """Canvas renames `helper.py` to `helper-1.py` if it comes again, and so breaks its import."""
    for file in files:
        first = file.with_name((_COPY_NUMBER.sub("", file.stem) or file.stem) + file.suffix)
        is_module = file != choice.file and SOURCE.search(file.name)
        if not os.path.lexists(first):
            shutil.copy2(file, first)
            choice.notes += [as_valid(f"has {file.name} for {first.name}")] if is_module else []
        elif is_module and first.is_file() and first.read_bytes() != file.read_bytes():
            choice.rivals.append(as_valid(file.name))


def _has_program(submission: Submission, needed: str) -> bool:
    """Whether the chosen file is named after the task or, as `Anna Berg.py`, after its student."""
    if submission.choice is None:
        return False
    file = submission.choice.file
    return file is None or is_similar(file, needed) or file.name == submission.name


def _last(attempts: Sequence[Submission], needed: str) -> Submission:
    """Brightspace keeps all attempts, here the last one first. That one may have only a report."""
    own = [each for each in attempts if each.choice and not each.choice.is_starter]
    last = min(own or attempts, key=lambda each: not _has_program(each, needed))
    if last.choice and len(attempts) > 1:
        others = ", ".join(each.label.sortable_time for each in attempts if each is not last)
        last.choice.notes.append(f"is the last attempt with the program (others: {others})")
        last.choice.needs_points = True  # An earlier attempt may have a file that it needs.
        later = attempts[: attempts.index(last)]
        last.choice.rivals += (e.name for e in later if e in own or e.closed or not e.files)
    return last
