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
from typing import NamedTuple

from nonsuch.text.lists.systems import System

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
        r"(?!(?i:hw|homework|assignment|lab|project|task|exercise|week)\d*_)"  # hw_3_1001234_anna
        r"(?P<prefix>(?P<who>[^\W_]+([_-]+[a-z]+)*?)(?P<late>_LATE|_late)?_(?P<number>\d+))_"
        r"(\d{3,}_(?P<file>.+)|(?P<text>text|link)\.html)"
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
        if not (found := _TIME.fullmatch(self.time.lower())):
            return ""
        before, month, after, year, hour, minute, half = found.groups()
        hours = int(hour) % 12 + 12 * (half == "p") if half else int(hour)
        return f"{year}-{_MONTHS.index(month) + 1:02}-{before or after:0>2} {hours:02}:{minute}"


def label_of(name: str) -> Label:
    """The label of any name. If a person has chosen the name, all but a date says who it is."""
    for system, form in _FORMS.items():
        if found := form.fullmatch(name):
            parts = found.groupdict("")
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
