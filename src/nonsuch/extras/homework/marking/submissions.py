"""The submissions in a lecturer's download, each as a folder in which the command can run.

To find its program, a submission is copied if a file must be unpacked, renamed or changed. That
copy is removed at once, to leave room for the next one. `workspace` makes the copy that runs.
"""

from __future__ import annotations

import filecmp
import os
import re
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from nonsuch.errors import LocalError, as_local_error
from nonsuch.extras.class_lists.class_list import ClassList
from nonsuch.extras.class_lists.course_systems import System
from nonsuch.extras.class_lists.rows import STUDENTS_MAX
from nonsuch.extras.homework.marking import main_file, safe_copy
from nonsuch.extras.homework.marking.archives import Unreadable
from nonsuch.extras.homework.marking.download import METADATA, UNPACK_IT, Download, visible_entries
from nonsuch.extras.homework.marking.main_file import UNPACKED, Choice, choose_file, choose_folder
from nonsuch.extras.homework.marking.safe_copy import ARCHIVE, Copier, NoRoom, Room, valid_name
from nonsuch.extras.homework.marking.submission_names import Label, labels_of
from nonsuch.support.system.files import remove_foreign_folder
from nonsuch.support.system.programs import (
    HOW_EXECUTABLE,
    find_program,
    has_folder,
    try_make_executable,
)

_INDEX = "index.html"
"""Brightspace's page with the comments of the students."""

NESTING_MAX = 3
"""Archives inside each other, in one submission."""

REMOVE_FILES = "remove what the program does not need"

_COPY_NUMBER = re.compile(r"(-\d\d?| ?\(\d\d?\))+$")
"""Canvas and browsers add it to a name that they have seen before."""


@dataclass(eq=False)
class Submission:
    """What was handed in at one time. It has a `choice` and a `command`, or else a `problem`.

    `parts` are its files and folders in the download, and `origin` is the first one. `top` is that
    folder, or the path of a copy. `needed` is the word of the command that names the student's
    file. `closed` has the archives that could not be unpacked, each with the reason. A file of the
    download `is_stray` if it is no submission.
    """

    name: str
    label: Label
    parts: Mapping[Path, Label] = field(default_factory=dict)
    needed: str = ""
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
        return main_file.shown_path(self.choice.file or self.choice.folder, self.top) or os.curdir


class Copy:
    """A folder for the copy of one submission. The `copier` is for files, not for archives."""

    def __init__(self, folder: Path, room: Room) -> None:
        self.folder = folder
        self.copier = Copier(safe_copy.FOLDER_MAX, room)
        self.unpacker = Copier(safe_copy.SUBMISSION_MAX, room)

    def remove(self) -> None:
        """Remove it, and give its room back."""
        remove_foreign_folder(self.folder)
        self.copier.release()
        self.unpacker.release()

    def fill(self, submission: Submission, top: Path) -> None:
        """Copy and unpack the parts of a submission to `top`. Raises as `Copier` does."""
        submission.top = top
        for at, (path, label) in enumerate(submission.parts.items()):
            own = path.name if not label.file or ARCHIVE.fullmatch(label.file) else label.file
            is_top = at == 0 and path.is_dir()
            self.copier.copy(path, top if is_top else top / safe_copy.safe_name(own))
        _unpack_nested(submission, self.unpacker)


def submissions_in(
    download: Download,
    command: Sequence[str],
    ours: Collection[Path],
    listed: ClassList | None = None,
) -> list[Submission]:
    """The submissions by name, without `ours`. Raises `LocalError`."""
    root = download.root
    with as_local_error(f"cannot read {root}"):
        # The lecturer's own script may lie beside the submissions, also as `../run.sh`.
        named = (root / "student" / word for word in command)
        scripts = (path for path in named if main_file.SOURCE.search(path.name))
        others = [*ours, *scripts, download.work, root / METADATA, root / _INDEX]
        parts = _paths_by_submission(root, others, listed)
        if not parts or len(parts) > 2 * STUDENTS_MAX:
            raise LocalError(f"{root.name} has {len(parts)} submissions: name the right download")
        # A word such as `miner.c` names a student's file only if a submission has that file.
        guess = main_file.main_file_word(command, [])
        examined = [_examine_submission(download, paths, guess, command) for paths in parts]
        files = [file for upload in examined for file in upload.files]
        needed = main_file.main_file_word(command, files)
        if needed != guess:
            examined = [_examine_submission(download, paths, needed, command) for paths in parts]
    if not any(_is_named_as_program(submission, needed) for submission in examined):
        problem = examined[0].problem or f"has no {needed}: correct the command"
        raise LocalError(f"no submission can be checked; {examined[0].name} {problem}")
    attempts = defaultdict[object, list[Submission]](list)
    for upload in sorted(examined, key=lambda upload: upload.label.sortable_time, reverse=True):
        attempts[upload.label.number if upload.label.sortable_time else upload].append(upload)
    last = (_last_attempt(group, needed) for group in attempts.values())
    return sorted(last, key=lambda submission: submission.name.casefold())


def _paths_by_submission(
    root: Path, ours: Collection[Path], listed: ClassList | None
) -> list[dict[Path, Label]]:
    """The files and folders of each submission. An archive belongs to the folder of its name."""
    others = set(map(os.path.realpath, ours))
    labels = labels_of(
        [path for path in visible_entries(root) if os.path.realpath(path) not in others], listed
    )
    parts = defaultdict[str, dict[Path, Label]](dict)
    for path, label in sorted(labels.items(), key=lambda item: item[1].is_text):
        if not (label.is_text and label.prefix in parts):
            key = ARCHIVE.sub("", label.prefix)
            is_second_folder = path.is_dir() and any(part.is_dir() for part in parts.get(key, ()))
            parts[path.name if is_second_folder else key][path] = label
    return list(parts.values())


def _examine_submission(
    download: Download, parts: Mapping[Path, Label], needed: str, command: Sequence[str]
) -> Submission:
    first, label = next(iter(parts.items()))
    name = label.prefix if len(parts) > 1 and label.file else valid_name(first.name)
    submission = Submission(name, label, parts, needed, origin=first.resolve())
    is_source = bool(main_file.SOURCE.search(name))
    if refused := [download.refused[path] for path in parts if path in download.refused]:
        submission.problem = f"{refused[0]}: {UNPACK_IT}"
    elif not (label.system or first.is_dir() or ARCHIVE.search(name) or is_source):
        submission.problem = "is a file: move it into the folder of its student"
        submission.is_stray = True
    else:
        submission.problem = _prepare_program(download, submission, command)
        submission.is_stray = (
            is_source and first.is_file() and not (submission.choice or label.system)
        )
    return submission


def _prepare_program(download: Download, submission: Submission, command: Sequence[str]) -> str:
    copy = Copy(download.work / "examined", download.room)
    try:
        submission.top = submission.origin
        is_folder = len(submission.parts) == 1 and submission.origin.is_dir()
        submission.files = main_file.files_in(submission.origin) if is_folder else ()
        if _needs_copy(submission, submission.files, command[0]):
            copy.fill(submission, copy.folder)
        return pick_program(submission, command, download.root, copy.copier)
    except (Unreadable, NoRoom) as error:
        return f"{error}: {REMOVE_FILES}"
    finally:
        copy.remove()


def _needs_copy(submission: Submission, files: Sequence[Path], program: str) -> bool:
    """A copy also finds the reason if the folder or one of its files cannot be read."""
    is_canvas = submission.label.system is System.CANVAS
    if not files or (has_folder(program) and not find_program(program, submission.origin)):
        return True
    return any(
        ARCHIVE.search(file.name)
        or (is_canvas and _COPY_NUMBER.search(file.stem))
        or not os.access(file, os.R_OK)
        for file in files
    )


def _unpack_nested(submission: Submission, copier: Copier) -> None:
    submission.files = files = main_file.files_in(submission.top)
    waiting = [(path, 1) for path in files]
    while waiting:
        file, nesting = waiting.pop(0)
        if not ARCHIVE.search(file.name):
            continue
        name = main_file.shown_path(file, submission.top)
        folder = file.with_name(file.name + UNPACKED)
        if nesting > NESTING_MAX:
            submission.closed[name] = f"is nested in {NESTING_MAX} other archives"
        elif not os.path.lexists(folder):
            try:
                copier.unpack(file, folder)
            except Unreadable as error:
                remove_foreign_folder(folder)
                submission.closed[name] = str(error)
            files += (inside := main_file.files_in(folder))
            waiting += ((path, nesting + 1) for path in inside)


def pick_program(submission: Submission, command: Sequence[str], root: Path, copier: Copier) -> str:
    """Set the choice and the command, or return the problem: it may be no student's fault."""
    top, files, needed = submission.top, submission.files, submission.needed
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
            try_make_executable(choice.file)  # An upload loses the permission.
        if not find_program(str(choice.file)):
            return f"has a file {needed} that is not executable: {HOW_EXECUTABLE}"
    choice.notes += closed
    choice.rivals += submission.closed
    if submission.label.system is System.CANVAS:
        _restore_canvas_names(
            choice, [file for file in files if file.parent == top == choice.folder], copier
        )
    submission.choice = choice
    submission.command = tuple(
        word if argument == needed else _remap_argument(submission, choice.folder, argument, root)
        for argument in command
    )
    return ""


def named_beside(submission: Submission, word: str) -> Path | None:
    """The lecturer's file that a word such as `../run.sh` means, seen from the original."""
    path = Path(os.path.normpath(submission.origin / word))
    return path if Path(word).parts[:1] == (os.pardir,) and os.path.lexists(path) else None


def _remap_argument(submission: Submission, folder: Path, word: str, root: Path) -> str:
    """A file among the submissions is copied too, so that the program does not learn their path."""
    if (path := named_beside(submission, word)) is None:
        return word
    if not path.is_relative_to(root := root.resolve()):
        return str(path)
    return os.path.relpath(submission.top.parent / path.relative_to(root), folder)


def _restore_canvas_names(choice: Choice, files: Sequence[Path], copier: Copier) -> None:
    """Canvas renames `helper.py` to `helper-1.py` if it comes again, and so breaks its import."""
    for file in files:
        first = file.with_name((_COPY_NUMBER.sub("", file.stem) or file.stem) + file.suffix)
        is_module = file != choice.file and main_file.SOURCE.search(file.name)
        if not os.path.lexists(first):
            copier.copy(file, first)
            choice.notes += [valid_name(f"has {file.name} for {first.name}")] if is_module else []
        elif is_module and first.is_file() and not filecmp.cmp(first, file, shallow=False):
            choice.rivals.append(valid_name(file.name))


def _is_named_as_program(submission: Submission, needed: str) -> bool:
    """Whether the chosen file is named after the task or, as `Anna Berg.py`, after its student."""
    if submission.choice is None:
        return False
    file = submission.choice.file
    return file is None or main_file.is_similar(file, needed) or file.name == submission.name


def _last_attempt(attempts: Sequence[Submission], needed: str) -> Submission:
    """Brightspace keeps all attempts, here the last one first. That one may have only a report."""
    own = [attempt for attempt in attempts if attempt.choice and not attempt.choice.is_starter]
    last = min(own or attempts, key=lambda attempt: not _is_named_as_program(attempt, needed))
    if last.choice and len(attempts) > 1:
        others = ", ".join(upload.label.sortable_time for upload in attempts if upload is not last)
        last.choice.notes.append(f"is the last attempt with the program (others: {others})")
        last.choice.needs_points = True  # An earlier attempt may have a file that it needs.
        later = attempts[: attempts.index(last)]
        rivals = (upload for upload in later if upload in own or upload.closed or not upload.files)
        last.choice.rivals += (upload.name for upload in rivals)
    return last
