"""What a course system has written into the name of a folder or a file.

    Moodle        Anna Berg_48211_assignsubmission_file
    Canvas        berganna_LATE_501_77001_miner.py
    Brightspace   12345-67890 - Anna Berg - Oct 5, 2026 1159 PM

Without folders, Moodle and Brightspace add the student's name for the file, as Canvas does. A group
has its name in place of the student's. The number is then the group's in Moodle
(`mod/assign/classes/downloader.php`), and that of one member in Canvas (`lib/content_zipper.rb`).
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import NamedTuple

from nonsuch.extras.class_lists.cells import plain
from nonsuch.extras.class_lists.class_list import ClassList
from nonsuch.extras.class_lists.course_systems import System, groups_of, numbers_of, system_of
from nonsuch.extras.homework.marking.safe_copy import valid_name

_LETTER = r"[A-Za-z0-9\x80-\U0010ffff]"
"""Canvas keeps the combining marks of a name, which `\\w` does not match."""

_AFTER_NAME = (
    r"(?P<late>_LATE|_late)?_(?P<number>\d+))_(\d{3,}_(?P<file>.+)|(?P<text>text|link)\.html)"
)
_TASK = r"(?i:hw|homework|assignment|lab|project|task|exercise|week)"
_NUMBERED_GROUP = re.compile(
    rf"(?P<who>{_TASK}\d+)(_LATE|_late)?_(?P<number>\d{{3,}})_(?P<attachment>\d{{3,}})_.+"
)
"""Canvas names the groups of the set "Projects" `Project 1` and so on (`group_category.rb`)."""

_FORMS = {
    System.MOODLE: re.compile(
        r"(?P<prefix>(?P<who>.*?)(_(?P<number>\d+))?)_+assignsubmission_"
        r"((?P<text>onlinetext)|[a-z]+)_?(?P<file>.*)"
    ),
    System.BRIGHTSPACE: re.compile(
        r"(?P<prefix>(?P<number>\d+-\d+) - (?P<who>.+?) ?- "
        r"(?P<time>((?! - ).)*\b20\d\d\b((?! - ).)*\d\d(\s?[APap][Mm])?))( ?- |\b)(?P<file>.*)"
    ),
    System.CANVAS: re.compile(
        rf"(?!{_TASK}\d*_)"  # hw_3_1001234_anna
        rf"(?P<prefix>(?P<who>{_LETTER}+([_-]+[a-z]+)*?){_AFTER_NAME}"
    ),
}

_MONTHS = ("jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec")
_TIME = re.compile(
    rf"\b(?:(\d\d?) )?({'|'.join(_MONTHS)})[a-z.]*(?(1)| (\d\d?)),? (\d{{4}})"
    r" (\d\d?)[:_ ]?(\d\d)(?:\s?([ap])m)?\b",
    re.IGNORECASE,
)
_DAY = re.compile(r"(?<!\d)20\d\d-[01]\d-[0-3]\d(?!\d)")


class Label(NamedTuple):
    """The parts of a name. The files of one submission have the same `prefix`.

    `is_text` marks what a student has typed into the system's form.
    """

    prefix: str
    who: str
    system: System | None = None
    number: str = ""
    file: str = ""
    time: str = ""
    is_late: bool = False
    is_text: bool = False

    @property
    def sortable_time(self) -> str:
        """Such as `2026-10-05 23:59`; empty if the time has an unknown form."""
        if not (match := _TIME.fullmatch(self.time.lower())):
            return ""
        before, month, after, year, hour, minute, half = match.groups()
        hours = int(hour) % 12 + 12 * (half == "p") if half else int(hour)
        return f"{year}-{_MONTHS.index(month) + 1:02}-{before or after:0>2} {hours:02}:{minute}"


def labels_of(paths: Sequence[Path], listed: ClassList | None) -> dict[Path, Label]:
    """The labels in a download. Only the list or other names show that `lab1_…` is from Canvas."""
    names = {path: valid_name(path.name) for path in paths}
    files = [name for path, name in names.items() if path.is_file()]
    groups = _canvas_groups(files, listed)
    return {path: label_of(name, groups if path.is_file() else ()) for path, name in names.items()}


def _canvas_groups(files: Sequence[str], listed: ClassList | None) -> set[str]:
    """The groups of the list, and those that only the names of the files show.

    Canvas gives each group the number of one member, and each file a number of its own. Students
    may type a similar name, such as `lab1_2026_1001234_miner.py`, but with their ID in it.
    """
    groups, users, ids = set[str](), set[str](), set[str]()
    if listed:
        groups = {plain(name) for name, _ in groups_of(listed)}
        users = {*numbers_of(listed).values()} if system_of(listed) is System.CANVAS else users
        ids = {id_ for student in listed.students for id_ in student.identity.ids}
    matches = [match for name in files if (match := _NUMBERED_GROUP.fullmatch(name))]
    pairs = {(plain(match["who"]), match["number"]) for match in matches}
    named, numbers = {who for who, _ in pairs}, {number for _, number in pairs}
    attachments = {match["attachment"].lstrip("0") for match in matches}
    has_ids = attachments <= ids and not numbers <= users
    if has_ids or len(named) == 1 < len(numbers):
        return groups - named
    is_regular = len(named) == len(numbers) == len(pairs) and len(attachments) == len(matches)
    has_others = len(pairs) > 1 or any(label_of(name).system is System.CANVAS for name in files)
    return groups | named if is_regular and (has_others or numbers <= users) else groups


def label_of(name: str, groups: Collection[str] = ()) -> Label:
    """The label of any name. If a person has chosen the name, all but a date says who it is.

    The `plain` names of `groups` may look like a task or end with a number: `Lab 1`, `Team_1`.
    """
    forms = list(_FORMS.items())
    for end in (at for at, sign in enumerate(name) if sign == "_"):
        if groups and re.fullmatch(rf"({_LETTER}|_)+", name[:end]) and plain(name[:end]) in groups:
            form = re.compile(rf"(?P<prefix>(?P<who>.{{{end}}}){_AFTER_NAME}")
            forms.insert(len(_FORMS) - 1, (System.CANVAS, form))
    for system, form in forms:
        if match := form.fullmatch(name):
            parts = match.groupdict("")
            return Label(
                parts["prefix"],
                parts["who"],
                system,
                parts["number"],
                parts["file"],
                parts.get("time", ""),
                is_late=bool(parts.get("late")),
                is_text=bool(parts.get("text")),
            )
    return Label(name, _DAY.sub("", _TIME.sub("", name)))
