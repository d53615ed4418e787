"""`--resume` and `--checkpoint` of `solve`: where a search is saved, and how it is found again.

Without these options, a search that has become long gets a new file in the user's state folder.
Its name begins with the key of the question, so `--resume` finds it with or without the question.
A short search does not import this file.
"""

from __future__ import annotations

import contextlib
import itertools
import logging
import secrets
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from nonsuch import LocalError
from nonsuch.cli.puzzle_options import PuzzleTask, TargetOptions, TypedQuestion
from nonsuch.cli.terminal import errors, printable
from nonsuch.live.checkpoints import (
    Checkpoint,
    Command,
    SavedSearch,
    key_of,
    read_search,
    with_saved_range,
)
from nonsuch.support.system import quoting
from nonsuch.support.system.durable_files import state_folder
from nonsuch.support.text.formatting import format_duration, plural
from nonsuch.support.text.program_name import option_of, program
from nonsuch.work.presets import preset_named
from nonsuch.work.questions import TEMPLATE, Subject

FOLDER = "searches"
SUFFIX = ".search"

KEY_CHARACTERS = 10
"""The part of the key in a file's name. The file itself has the whole key."""

FILES_READ_MAX = 20
"""Saved searches that a command reads to choose or to list them: the newest ones."""

MESSAGE_CHARACTERS_SHOWN = 40

_log = logging.getLogger(__name__)


class OpenSearch(NamedTuple):
    """A question as it was typed, its task, and its open file."""

    typed: TypedQuestion
    task: PuzzleTask
    checkpoint: Checkpoint


def resume_search(file: Path | None, typed: TypedQuestion | None) -> OpenSearch:
    """Open the saved search of `--resume`, which may name the file, the question, both or none."""
    task = None if typed is None else typed.task()
    if file is None:
        file = _sole_search() if typed is None or task is None else _find_saved_file(typed, task)
    if (contents := read_search(file)) is None:
        why = "it has no saved search" if file.exists() else "there is no such file"
        raise LocalError(
            f"cannot continue the search in {file}: {why}; `nonsuch solve --resume` lists the"
            " saved searches, and a finished one leaves no file"
        )
    typed = typed or _saved_question(file, contents)
    return open_search(file, typed, task or typed.task())


def earlier_search(typed: TypedQuestion, task: PuzzleTask) -> OpenSearch | None:
    """Open the furthest saved search for this question, unless another process uses it."""
    with contextlib.suppress(LocalError):
        if file := _furthest_checkpoint(typed, task):
            return open_search(file, typed, task)
    return None


def open_search(file: Path, typed: TypedQuestion, task: PuzzleTask) -> OpenSearch:
    """Open this file for this question, or make it."""
    subject, wanted, start, upto, count = typed
    goal = {name: value for name, value in wanted._asdict().items() if value is not None}
    function = None if subject.function is None else str(subject.function)
    command = Command(subject.message, subject.preset.name, function, goal, start, upto, count)
    if wanted.fastest:
        question = with_saved_range(task.question, count or 1, subject.message, file)
        task = task._replace(question=question)
    checkpoint = Checkpoint(file, task.question, _question_key(typed, task), command)
    return OpenSearch(typed, task._replace(question=checkpoint.question), checkpoint)


def new_checkpoint(typed: TypedQuestion, task: PuzzleTask) -> Checkpoint:
    """A new file in the state folder. An earlier search for the same question keeps its own."""
    earlier, key = _furthest_checkpoint(typed, task), _question_key(typed, task)[:KEY_CHARACTERS]
    file = state_folder() / FOLDER / f"{key}-{secrets.token_hex(3)}{SUFFIX}"
    try:
        checkpoint = open_search(file, typed, task).checkpoint
    except LocalError as error:
        with contextlib.suppress(OSError):
            file.unlink()
        raise LocalError(f"{error} (--checkpoint FILE, or --checkpoint off)") from None
    if earlier is not None:
        _log.warning(
            "another run has saved this search; to continue that one instead: %s",
            resume_command(earlier),
        )
    return checkpoint


def resume_command(file: Path, options: Sequence[str] = ()) -> str:
    """The command that continues a search, in any folder."""
    return f"{program()} {quoting.join(['solve', '--resume', str(file.absolute()), *options])}"


def _question_key(typed: TypedQuestion, task: PuzzleTask) -> str:
    return key_of(task.question, task.proofs or 1, typed.subject.message)


def _newest_checkpoints(key: str = "") -> list[Path]:
    dates = {}
    with contextlib.suppress(OSError):
        for file in (state_folder() / FOLDER).glob(f"{key[:KEY_CHARACTERS]}*{SUFFIX}"):
            with contextlib.suppress(OSError):  # Its search has just finished.
                dates[file] = file.stat().st_mtime
    newest = sorted(dates, key=dates.__getitem__, reverse=True)
    return list(itertools.islice(filter(_has_search, newest), FILES_READ_MAX))


def _has_search(file: Path) -> bool:
    """A full disk or a crash can leave a file without one. A damaged search counts."""
    with contextlib.suppress(LocalError):
        return read_search(file) is not None
    return True


def _furthest_checkpoint(typed: TypedQuestion, task: PuzzleTask) -> Path | None:
    """Of the undamaged files for this question, the one that has come furthest."""
    key, positions = _question_key(typed, task), {}
    for file in _newest_checkpoints(key):
        with contextlib.suppress(LocalError):
            if (contents := read_search(file)) and contents.search.key == key:
                positions[file] = contents.position.next_nonce if contents.position else 0
    return max(positions, key=positions.__getitem__, default=None)


def _find_saved_file(typed: TypedQuestion, task: PuzzleTask) -> Path:
    """A damaged file is returned too, so that its error is shown."""
    key = _question_key(typed, task)
    file = _furthest_checkpoint(typed, task) or next(iter(_newest_checkpoints(key)), None)
    if file is None:
        raise LocalError(
            "no search for this question is saved: remove --resume to begin it;"
            " `nonsuch solve --resume` alone lists the saved searches"
        )
    return file


def _sole_search() -> Path:
    files = _newest_checkpoints()
    if not files:
        raise LocalError(
            f"no search is saved in {state_folder() / FOLDER}: a finished or short one leaves no"
            " file; for one with --checkpoint FILE, write --resume FILE"
        )
    if len(files) == 1:
        return files[0]
    for file in files:
        errors.print(printable(f"{_describe_search(file)}\n  {resume_command(file)}", keep="\n"))
    which = "the newest " if len(files) == FILES_READ_MAX else ""
    raise LocalError(f"these are {which}{len(files)} saved searches: run one of these commands")


def _describe_search(file: Path) -> str:
    try:
        contents = read_search(file)
    except LocalError as error:
        return str(error)
    if contents is None or (command := contents.search.command) is None:
        return "a search without a question"
    text = command.message[: 4 * MESSAGE_CHARACTERS_SHOWN].decode(errors="replace")
    short = text[:MESSAGE_CHARACTERS_SHOWN] + "…" * (len(text) > MESSAGE_CHARACTERS_SHOWN)
    preset = None if command.preset in ("plain", TEMPLATE.name) else command.preset
    values = {"preset": preset, "hash": command.function, **command.wanted}
    values |= {"start": command.start, "upto": command.upto, "count": command.count}
    given = {option_of(name): value for name, value in values.items() if value is not None}
    options = [flag if value is True else f"{flag} {value}" for flag, value in given.items()]
    position = contents.position
    done = format_duration(position.seconds if position else 0.0)
    proofs = f", {plural(position.found, 'proof')}" if position and position.found else ""
    return f"{' '.join([repr(short), *options])}: searched for {done}{proofs}"


def _saved_question(file: Path, contents: SavedSearch) -> TypedQuestion:
    command = contents.search.command
    if command is None:
        raise LocalError(
            f"a Python program has saved the search in {file}: run that program again, or add its"
            " message and options to this command"
        )
    preset = TEMPLATE if command.preset == TEMPLATE.name else preset_named(command.preset)
    wanted = TargetOptions._make(map(command.wanted.get, TargetOptions._fields))
    subject = Subject(preset, command.message, command.function)
    return TypedQuestion(subject, wanted, command.start, command.upto, command.count)
