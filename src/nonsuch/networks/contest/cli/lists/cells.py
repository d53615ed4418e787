"""What a single cell of a list looks like: a name, an ID, a mail address, or the word for a sum."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterable

from nonsuch.networks.contest.cli.lists.headers import phrases, words_of
from nonsuch.text.tables import folded

_JOINERS = "\N{ZERO WIDTH NON-JOINER}\N{ZERO WIDTH JOINER}"
"""They are invisible, but Persian and Indian names are written with them."""

_SUFFIXES = phrases("Jr., Sr., II, III, IV")
"""What follows a comma in a name, and is no first name."""

_NOTHING = phrases("n/a, none, null, nan, unknown, tbd, tba, pending, guest, keine, k. A.")

_SUMMARY = phrases(
    "total, totals, sum, count, average, averages, mean, median, maximum, minimum, max, points,"
    "possible, date, due, class, overall, group, grand, students, participants, of, number, Summe,"
    "gesamt, Anzahl, Durchschnitt, Gesamtdurchschnitt, Mittelwert, Punkte, Datum, moyenne,"
    "générale, globale, promedio, media, general, puntos, fecha, totale, totaal, gemiddelde, итого"
)
"""The words of rows with points, dates and means, above or below the students."""

_MAIL = re.compile(r"[^\s@<>,;]++@[^\s@<>,;]++")
_ROUNDED = re.compile(r"\d([.,]\d+)?E\+\d+", re.IGNORECASE)
_NUMBER = re.compile(r"[a-z]{0,4}-?(\d[\d-]*)[a-z]{0,2}", re.IGNORECASE)


def cleaned(cell: str) -> str:
    """A text without invisible characters, in the form in which equal texts have equal bytes."""
    text = unicodedata.normalize("NFKC", cell)
    if not text.isprintable():
        text = "".join(c for c in text if c.isprintable() or c.isspace() or c in _JOINERS)
    return " ".join(text.split())


def mostly(test: Callable[[str], object], cells: Iterable[str]) -> bool:
    """Whether at least half of the cells that are not empty pass the test."""
    results = [bool(test(each)) for each in cells if each]
    return any(results) and 2 * sum(results) >= len(results)


def mail_in(cell: str) -> str:
    """The mail address that this cell is; else an empty text."""
    address = cell.removeprefix("mailto:").strip("<>")
    return address if _MAIL.fullmatch(address) else ""


def id_in(cell: str) -> str:
    """The ID in this cell, without what programs add: `#1001`, `="1001"`, `1001.0`.

    It is empty for a placeholder, and for a number that a spreadsheet has rounded: `2.03E+11`.
    """
    text = cell.lstrip("#='").strip('"').removesuffix(".0")
    word = folded(text)
    is_none = not word.strip("0") or word in _NOTHING or word in _SUMMARY
    return "" if is_none or _ROUNDED.fullmatch(text) else text


def digits_in(cell: str) -> int:
    """The count of digits of a cell that looks like a student number, such as `s1234`; else 0."""
    found = _NUMBER.fullmatch(id_in(cell))
    return len(found[1].replace("-", "")) if found else 0


def is_name(cell: str) -> bool:
    """Whether the cell has only what names have: letters of any script, and a few signs."""
    return any(map(str.isalpha, cell)) and all(
        unicodedata.category(each)[0] in "LM" or each in f" .,-'’·・(){_JOINERS}" for each in cell
    )


def is_whole_name(cell: str) -> bool:
    """Whether it has several words, or is in a script of East Asia, which needs no blank."""
    return " " in cell or (len(cell) > 1 and unicodedata.east_asian_width(cell[0]) == "W")


def is_summary(name: str) -> bool:
    """Whether this stands for points, a date or a mean, and not for a student."""
    words = [each for each in words_of(name) if not each.isdigit()]
    return bool(words) and _SUMMARY.issuperset(words)


def first_name_first(name: str) -> str:
    """`Anna Berg` for `Berg, Anna`."""
    family, comma, given = name.partition(", ")
    return f"{given} {family}".strip() if comma and folded(given) not in _SUFFIXES else name
