"""The lecturer's list of students, and the codes by which their programs say who they are.

The list is a table as schools export it. It stays as it is: codes that are missing are made and
written beside it, in `names-codes.csv` for `names.csv`. That file has the columns of the list and
two more, and keeps the codes for the next start. The column `shown as` has the name on the page,
and the lecturer may change it.
"""

from __future__ import annotations

import itertools
import secrets
import unicodedata
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from nonsuch import LocalError
from nonsuch.live.files import write_private
from nonsuch.networks.contest.people import NAME_CHARACTERS_MAX, Person
from nonsuch.text.tables import Row, Table, folded, read_table, table_bytes

STUDENTS_MAX = 2000
CODE_CHARACTERS_MAX = 32

CODE_DIGITS = 8
"""Digits are read aloud and typed in the same way in all languages. In a lesson of 90 minutes, ten
tries a minute find one of 200 codes with a probability of 0.2 %."""

NUMBER_DIGITS_MIN = 4
"""Shorter numbers are more often those of groups than of students."""

ENDING = "-codes"
"""At the end of the name of the file with codes."""

CODE = "code"
SHOWN_AS = "shown as"


def _columns(*names: str) -> frozenset[str]:
    return frozenset(map(folded, names))


_FIRST_NAME = _columns(
    *("first name", "first names", "given name", "given names", "forename", "forenames"),
    *("Vorname", "Vornamen", "Rufname", "prénom", "prénoms", "voornaam", "roepnaam"),
    *("förnamn", "fornavn", "etunimi", "imię", "jméno", "имя", "όνομα", "名"),
)
_LAST_NAME = _columns(
    *("last name", "last names", "surname", "surnames", "family name", "family names"),
    *("Nachname", "Nachnamen", "Familienname", "Zuname", "nom de famille", "apellido"),
    *("apellidos", "apellido(s)", "cognome", "sobrenome", "apelido", "apelidos", "achternaam"),
    *("familienaam", "efternamn", "efternavn", "etternavn", "sukunimi", "nazwisko", "příjmení"),
    *("фамилия", "επώνυμο", "姓"),
)
_NAME = _columns(
    *("name", "names", "full name", "student", "students", "student name", "your name"),
    *("display name", "participant", "participants", "Teilnehmer", "Studierende"),
    *("vollständiger Name", "Name, Vorname", "Nachname, Vorname", "Vorname, Name"),
    *("Vorname, Nachname", "nom", "nom complet", "nom et prénom", "nom, prénom", "étudiant"),
    *("nombre", "nombre(s)", "nombre completo", "nombre y apellidos", "apellidos y nombre"),
    *("nome", "nome completo", "cognome e nome", "nome e cognome", "naam", "volledige naam"),
    *("namn", "navn", "nimi", "imię i nazwisko", "ФИО", "ονοματεπώνυμο", "姓名", "氏名", "이름"),
)
_CODE = _columns(CODE, "PIN")
_SHOWN_AS = _columns(SHOWN_AS)
_NAMED = _FIRST_NAME | _LAST_NAME | _NAME
_KNOWN = _NAMED | _CODE | _SHOWN_AS

_SUMMARIES = _columns("points", "points possible", "class average", "overall average")
"""What begins a row below the header of Google Classroom and Canvas, or the last one of Moodle."""

_SUFFIXES = _columns("Jr.", "Sr.", "II", "III", "IV")
"""What follows a comma in a name, and is no first name."""

_JOINERS = "\N{ZERO WIDTH NON-JOINER}\N{ZERO WIDTH JOINER}"
"""They are invisible, but Persian and Indian names are written with them."""


class Listed(NamedTuple):
    """All students, in the order of the list, and the file that has their codes.

    No two have the same name. If the lecturer corrects a name, its code stays.
    """

    people: tuple[Person, ...]
    codes: Path
    separator: str


@dataclass
class _Entry:
    """A row of the list. A code or a shown name that is not known yet is empty."""

    row: int
    cells: Sequence[str]
    name: str
    code: str
    shown: str
    marks: Collection[str]
    """Its student number and mail address."""


_SAMENESS: Sequence[Callable[[_Entry, _Entry], bool]] = (
    lambda new, old: new.name == old.name and not set(new.marks).isdisjoint(old.marks),
    lambda new, old: new.name == old.name,
    lambda new, old: not set(new.marks).isdisjoint(old.marks),  # The name was corrected.
)
"""How a student is found in an earlier list, the surest way first."""


def read_people(path: Path) -> Listed:
    """Read the list, and write the codes that it lacks beside it. Raises `LocalError`."""
    table, entries = _read(path)
    if not entries:
        raise LocalError(f"{path.name} has no names: write one in each row")
    given = [(each.shown or each.name, each.code) for each in entries]
    kept = path if path.stem.endswith(ENDING) else path.with_stem(path.stem + ENDING)
    columns = _with_ours(table.columns)
    others: list[Sequence[str]] = []
    codes = {each.code for each in entries}
    if kept != path and kept.exists():
        earlier, left = _read(kept)
        _recall(entries, left)
        codes.update(each.code for each in left)
        others = [_moved(each.cells, earlier.columns, columns) for each in left]
    _make_codes(entries, codes)
    _tell_apart(entries)
    people = tuple(Person(each.shown, each.code) for each in entries)
    if [(each.name, each.code) for each in people] == given:
        return Listed(people, path, table.separator)
    rows = [columns, *(_filled(each, columns) for each in entries), *others]
    _write(kept, table_bytes(table.separator, rows))
    return Listed(people, kept, table.separator)


# Reading.


def _read(path: Path) -> tuple[Table, list[_Entry]]:
    table = read_table(path, _KNOWN)
    table = table._replace(rows=[row for row in table.rows if not _is_summary(row)])
    if not table.columns:
        table = table._replace(columns=("name",))
    if not any(folded(each) in _NAMED for each in table.columns):
        raise LocalError(f'{path.name} has no column with names: write "name" above it')
    if len(table.rows) > STUDENTS_MAX:
        raise LocalError(f"{path.name} has {len(table.rows)} names; the limit is {STUDENTS_MAX}")
    entries = [_entry(f"{path.name}, row {row.number}", row, table.columns) for row in table.rows]
    rows: dict[str, int] = {}
    for each in entries:
        code = each.code.lower()  # Small letters and capitals are the same for a contest.
        if code and rows.setdefault(code, each.row) != each.row:
            raise LocalError(
                f"{path.name}: rows {rows[code]} and {each.row} have the same code"
                f" {each.code!r}: delete one, or rename the column if it has other codes"
            )
    common = Counter(mark for each in entries for mark in each.marks)
    for each in entries:
        each.marks = [mark for mark in each.marks if common[mark] == 1]
    return table, entries


def _entry(where: str, row: Row, columns: Sequence[str]) -> _Entry:
    def cell(names: Collection[str]) -> str:
        place = _place(columns, names)
        return "" if place is None else _cleaned(row.cells[place])

    name = _whole_name(cell(_FIRST_NAME), cell(_LAST_NAME), cell(_NAME))
    code, shown = cell(_CODE), cell(_SHOWN_AS)
    if not name:
        raise LocalError(f"{where} has no name: write one, or delete the row")
    if (longest := max(len(name), len(shown))) > NAME_CHARACTERS_MAX:
        raise LocalError(
            f"{where}: the name has {longest} characters; the limit is {NAME_CHARACTERS_MAX}:"
            " shorten it"
        )
    if len(code) > CODE_CHARACTERS_MAX or " " in code:
        raise LocalError(
            f"{where}: the code {code[:40]!r} must be one word of at most"
            f" {CODE_CHARACTERS_MAX} characters"
        )
    return _Entry(row.number, row.cells, name, code, shown, _marks(row.cells))


def _is_summary(row: Row) -> bool:
    """Whether the row has points or means instead of a student."""
    return next((folded(cell) for cell in row.cells if cell.strip()), "") in _SUMMARIES


def _place(columns: Sequence[str], names: Collection[str]) -> int | None:
    """The first column that has one of these names."""
    return next((place for place, each in enumerate(columns) if folded(each) in names), None)


def _cleaned(cell: str) -> str:
    """A text without invisible characters, in the form in which equal texts have equal bytes."""
    text = unicodedata.normalize("NFKC", cell)
    seen = (each for each in text if each.isprintable() or each.isspace() or each in _JOINERS)
    return " ".join("".join(seen).split())


def _whole_name(first: str, last: str, name: str) -> str:
    """The whole name. A column `name` beside one for first names may have last names alone."""
    if first and last:
        return f"{first} {last}"
    family, comma, given = name.partition(", ")
    if comma and folded(given) not in _SUFFIXES:
        name = f"{given} {family}".strip()
    part = first or last
    if set(part.split()) <= set(name.split()):
        return name
    return " ".join(filter(None, (first, name, last)))


def _marks(cells: Sequence[str]) -> list[str]:
    """Without the zeros at the beginning, which spreadsheets remove."""
    texts = {each.strip().casefold().lstrip("0") for each in cells}
    return [each for each in texts if "@" in each or _is_number(each)]


def _is_number(text: str) -> bool:
    """Whether it can be a student number, such as `s1234`."""
    return text.isalnum() and sum(map(str.isdigit, text)) >= NUMBER_DIGITS_MIN


# Codes and names.


def _recall(entries: Sequence[_Entry], earlier: list[_Entry]) -> None:
    """Give the students their earlier codes, and take these students out of `earlier`."""
    given = {each.code for each in entries}
    new = list(entries)
    for is_same in _SAMENESS:
        for entry in tuple(new):
            old = next((each for each in earlier if is_same(entry, each)), None)
            if old is None:
                continue
            new.remove(entry)
            earlier.remove(old)
            if old.code not in given:
                entry.code = entry.code or old.code
            is_chosen = not old.shown.startswith(old.name)
            if is_chosen or old.name == entry.name:
                entry.shown = entry.shown or old.shown


def _make_codes(entries: Sequence[_Entry], taken: set[str]) -> None:
    """Make the missing codes. None begins with a zero, which spreadsheets would remove."""
    least = 10 ** (CODE_DIGITS - 1)
    for each in entries:
        while not each.code:
            code = str(least + secrets.randbelow(9 * least))
            if code not in taken:
                taken.add(code)
                each.code = code


def _tell_apart(entries: Sequence[_Entry]) -> None:
    """Number equal names. A name that was shown before stays."""
    taken = set[str]()
    for each in sorted(entries, key=lambda each: not each.shown):
        wanted = each.shown or each.name
        numbered = (f"{wanted} ({number})" for number in itertools.count(2))
        names = itertools.chain([wanted], numbered)
        each.shown = next(name for name in names if name.casefold() not in taken)
        taken.add(each.shown.casefold())


# Writing.


def _with_ours(columns: Sequence[str]) -> Sequence[str]:
    """The columns of the list, and the missing ones of ours."""
    ours = ((CODE, _CODE), (SHOWN_AS, _SHOWN_AS))
    return [*columns, *(name for name, names in ours if _place(columns, names) is None)]


def _filled(entry: _Entry, columns: Sequence[str]) -> Sequence[str]:
    """The cells of a student, with the code and the shown name."""
    cells = [*entry.cells, *[""] * (len(columns) - len(entry.cells))]
    for names, text in ((_CODE, entry.code), (_SHOWN_AS, entry.shown)):
        place = _place(columns, names)
        assert place is not None
        cells[place] = text
    return cells


def _moved(cells: Sequence[str], earlier: Sequence[str], columns: Sequence[str]) -> Sequence[str]:
    """The cells of a student who is no longer on the list, in today's columns."""
    known = dict(zip(earlier, cells, strict=True))
    return [known.get(each, "") for each in columns]


def _write(path: Path, content: bytes) -> None:
    try:
        if not path.exists() or path.read_bytes() != content:
            write_private(path, content)
    except OSError as error:
        raise LocalError(
            f"cannot write the codes to {path}: {error.strerror or error}; close the file in other"
            " programs, or copy the list to a folder of your own"
        ) from None
