"""What a single cell of a list looks like: a name, an ID, a mail address, or the word for a sum."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Callable, Iterable

from nonsuch.extras.class_lists.csv_files import COMPARED_CHARACTERS_MAX, fold_name
from nonsuch.extras.class_lists.headers import phrases, words_of

WORD_CHARACTERS_MAX = 24

_LETTERS = str.maketrans({"ß": "ss", "ø": "o", "đ": "d", "ð": "d", "þ": "th", "ł": "l", "ı": "i"})
_LETTERS |= str.maketrans({"æ": "ae", "œ": "oe"})
"""Letters that Unicode does not take apart into a plain one and a mark."""

_JOINERS = "\N{ZERO WIDTH NON-JOINER}\N{ZERO WIDTH JOINER}"
"""They are invisible, but Persian and Indian names are written with them."""

_SPELLING_MARKS = re.compile("[\u0900-\u1aaf\u1b00-\u1c4f\u3099\u309a\ua800-\uabff]")
"""The scripts of South and Southeast Asia, and Japanese. Their marks are no accents: if two names
differ in a vowel or a tone, they are different names."""

_SUFFIXES = phrases("Jr., Sr., II, III, IV")
"""What follows a comma in a name, and is no first name."""

_NOTHING = phrases("n/a, none, null, nan, unknown, tbd, tba, pending, guest, keine, k. A.")

_SUMMARY = phrases(
    "total, totals, sum, count, average, averages, mean, median, maximum, minimum, points,"
    "possible, date, due, class, overall, group, grand, students, participants, of, number, Summe,"
    "gesamt, Anzahl, Durchschnitt, Gesamtdurchschnitt, Mittelwert, Punkte, Datum, moyenne,"
    "générale, globale, promedio, media, general, puntos, fecha, totale, totaal, gemiddelde, итого"
)
"""The words of rows with points, dates and means, above or below the students."""

_TEST_STUDENTS = phrases(
    "Test Student, Student Test, Demo Student, ZZDemo ZZStudent, Estudiante de prueba"
)
"""Canvas and Brightspace add one to a course. That of Blackboard ends with `_PreviewUser`."""

_STAFF = phrases(
    "organizer, organiser, Organisator, teacher, non-editing teacher, instructor, lecturer, TA,"
    "professor, teaching assistant, tutor,"
    " administrator, Kursadministrator, Kurstutor, Dozent, Trainer/in"
)

_MAIL = re.compile(r"[^\s@<>,;]++@[^\s@<>,;]++")
ROUNDED = re.compile(r"\d([.,]\d+)?E\+\d+", re.IGNORECASE)
"""What a spreadsheet makes of a long number: `2.03E+11`."""

_ERROR = re.compile(r"#(.*[!?]|NV)")
_THOUSANDS = re.compile(r"\d{1,3}([ ,.'’]\d{3})+")
_NUMBER = re.compile(r"[a-z]{0,4}-?(\d[\d-]*)[a-z]{0,2}", re.IGNORECASE)


def cleaned(cell: str) -> str:
    """A text without invisible characters, in the form in which equal texts have equal bytes."""
    text = " ".join(unicodedata.normalize("NFKC", cell[:COMPARED_CHARACTERS_MAX]).split())
    if text.isprintable():
        return text
    return " ".join("".join(c for c in text if c.isprintable() or c in _JOINERS).split())


def word_of(text: str) -> str:
    """A name as one word of lower-case ASCII letters and digits; empty if it has none."""
    apart = unicodedata.normalize("NFKD", text.lower().translate(_LETTERS))
    return re.sub("[^a-z0-9]", "", apart)[:WORD_CHARACTERS_MAX]


def plain(text: str) -> str:
    """The letters and digits of a text in any script, without capitals and accents."""
    small = text[:COMPARED_CHARACTERS_MAX].lower().translate(_LETTERS).casefold()
    apart = unicodedata.normalize("NFKD", small)
    return "".join(
        sign for sign in apart if sign.isalnum() or (is_mark(sign) and _SPELLING_MARKS.match(sign))
    )


def is_mark(sign: str) -> bool:
    """Whether this is a combining mark, such as an accent or a vowel of Hindi."""
    return unicodedata.category(sign).startswith("M")


def mostly(test: Callable[[str], object], cells: Iterable[str]) -> bool:
    """Whether at least half of the cells that are not empty pass the test."""
    results = [bool(test(cell)) for cell in cells if cell]
    return any(results) and 2 * sum(results) >= len(results)


def mail_in(cell: str) -> str:
    """The mail address that this cell is; else an empty text."""
    address = cell.removeprefix("mailto:").strip("<>")
    return address if _MAIL.fullmatch(address) else ""


def id_in(cell: str) -> str:
    """The ID in this cell, without what programs add: `#1001`, `="1001"`, `1001.0`, `1,001`.

    It is empty for a placeholder, an error of a spreadsheet such as `#REF!`, and a rounded number.
    """
    text = cell.lstrip("#='").strip('"').removesuffix(".0")
    word = fold_name(text)
    is_none = not word.strip("0") or word in _NOTHING or word in _SUMMARY
    if is_none or ROUNDED.fullmatch(text) or _ERROR.fullmatch(cell):
        return ""
    return word if _THOUSANDS.fullmatch(text) else text


def digits_in(cell: str) -> int:
    """The count of digits of a cell that looks like a student number, such as `s1234`; else 0."""
    match = _NUMBER.fullmatch(id_in(cell))
    return len(match[1].replace("-", "")) if match else 0


def is_name(cell: str) -> bool:
    """Whether the cell has only what names have: letters of any script, and a few signs."""
    return any(map(str.isalpha, cell)) and all(
        unicodedata.category(sign)[0] in "LM" or sign in f" .,-'’·・(){_JOINERS}" for sign in cell
    )


def is_whole_name(cell: str) -> bool:
    """Whether it has several words, or is in a script of East Asia, which needs no blank."""
    return " " in cell or (len(cell) > 1 and unicodedata.east_asian_width(cell[0]) == "W")


def is_summary(name: str) -> bool:
    """Whether this stands for points, a date or a mean, and not for a student."""
    words = [word for word in words_of(name) if not word.isdigit()]
    return bool(set(words) & _SUMMARY) and set(words) <= {*_SUMMARY, "max"}  # Max is a name too.


def why_no_student(name: str, role: str) -> str:
    """Why this person of a course is no student; an empty text for a student."""
    if fold_name(name) in _TEST_STUDENTS or "previewuser" in fold_name(name):
        return "the test student of the course"
    return f"the role is {role}" if fold_name(role) in _STAFF else ""


def first_name_first(name: str) -> str:
    """`Anna Berg` for `Berg, Anna`."""
    family, comma, first = name.partition(", ")
    return f"{first} {family}".strip() if comma and fold_name(first) not in _SUFFIXES else name
