"""`nonsuch contest students`: show how a list is read, and make slips. A start logs the same."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from html import escape
from pathlib import Path
from typing import Annotated

from nonsuch import LocalError
from nonsuch.cli.access import parse_address
from nonsuch.cli.options import argument, option
from nonsuch.cli.terminal import output, printable
from nonsuch.errors import as_local_error
from nonsuch.extras.class_lists.cli import ColumnOptions
from nonsuch.extras.class_lists.columns import Chosen
from nonsuch.extras.contest.cli.lists.people import Listed, read_people
from nonsuch.extras.contest.student_matching import Person
from nonsuch.protocols import service_detection
from nonsuch.reporting import Fact
from nonsuch.support.system import quoting
from nonsuch.support.system.durable_files import write_private
from nonsuch.support.text.addresses import HostPort
from nonsuch.support.text.program_name import as_typed
from nonsuch.support.text.rows import align_columns

__all__ = ["Chosen", "Listed", "read_people"]

FIRST_NAMES = 3
"""A start shows this number of names."""

_BEGINNING = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Codes for the contest</title>
<style>
@page { margin: 12mm }
body { margin: 0; font: 10pt system-ui, sans-serif; color: #000; background: #fff }
main { display: grid; grid-template-columns: 1fr 1fr; max-width: 190mm }
section { break-inside: avoid; overflow: hidden; padding: 5mm; border: 0.2mm dashed #888 }
h2 { margin: 0; font-size: 13pt; overflow-wrap: anywhere }
p { margin: 2mm 0 0 }
code { display: block; font: bold 13pt ui-monospace, monospace; overflow-wrap: anywhere }
</style>
<main>
"""


class StudentsRead(Fact, frozen=True):
    """The list of students was read; `codes` is the file with the code of each.

    `first` has the first names of the list, and `slips` is the command that makes slips to print.
    """

    students: int
    codes: str
    new_codes: int = 0
    name_from: str = ""
    identity_from: str = ""
    first: str = ""
    slips: str = ""


class RowLeftOut(Fact, frozen=True):
    """A row of the list gives no student, or one that an earlier row has given."""

    row: int
    name: str
    why: str


class ListInDoubt(Fact, frozen=True):
    """The lecturer should check something in the list."""

    why: str


def facts_of(path: Path, chosen: Chosen, listed: Listed) -> Iterator[Fact]:
    """How the list was read, for the log of a start."""
    account = listed.account
    named = [("--name-column", name) for name in chosen.names]
    named += [("--id-column", chosen.id or ""), ("--mail-column", chosen.mail or "")]
    typed = quoting.join([str(path), *(word for pair in named if pair[1] for word in pair)])
    yield StudentsRead(
        len(listed.people),
        str(listed.codes),
        account.new_codes,
        account.name_columns,
        ", ".join(filter(None, (account.id_column, account.mail_column))) or "the name alone",
        ", ".join(name for _, name, _, _ in account.students[:FIRST_NAMES]),
        as_typed(f"nonsuch contest students {typed} --slips slips.html"),
    )
    yield from (RowLeftOut(row.row, row.name, row.why) for row in account.left_out)
    yield from map(ListInDoubt, account.remarks)


def students(
    file: Annotated[Path, argument("FILE", "List of students (.csv or .xlsx)")],
    *,
    columns: ColumnOptions,
    slips: Annotated[
        Path | None, option("PATH", "Page with the codes to print (.html)", usual="none")
    ] = None,
    address: Annotated[
        str | None, option("HOST[:PORT]", "Address of the contest, for the slips", usual="none")
    ] = None,
) -> int:
    """Show the columns that give name and identity, all students, and the rows that are left out.

    It shows no code and writes no file. With --slips, it makes the missing codes as a start does,
    and writes a page with one slip for each student.

    Example: nonsuch contest students names.csv --slips slips.html
    """
    if slips is None and address is not None:
        raise LocalError("--address is of no use here: it is printed on slips; add --slips")
    if slips is not None and (slips.suffix.lower() not in (".html", ".htm") or slips == file):
        raise LocalError(f"--slips {slips}: name a new file that ends with .html")
    parsed = (
        None
        if address is None
        else parse_address(address, "--address", service_detection.CONTEST.port)
    )
    chosen = columns.chosen()
    listed = read_people(file, chosen, writes=slips is not None)
    for line in _import_report_lines(listed):
        output.print(printable(line))
    if slips is not None:
        with as_local_error(f"cannot write {slips}"):
            write_private(slips, slips_page(listed.people, parsed).encode())
        output.print(printable(f"codes      {listed.codes}"))
        output.print(printable(f"slips      {slips}: open it in a browser, and print it"))
    return 0


def _import_report_lines(listed: Listed) -> Iterator[str]:
    """The students first, so that the summary stays on the screen."""
    account = listed.account
    rows = [("row", "name", "ID", "mail"), *([*map(str, student)] for student in account.students)]
    yield from align_columns(rows, left=rows[0]).splitlines()
    yield ""
    yield f"students   {len(listed.people)}, of which {account.new_codes} had no code yet"
    yield f"name from  {account.name_columns}"
    yield f"ID from    {account.id_column or 'no column'}"
    yield f"mail from  {account.mail_column or 'no column'}"
    for row in account.left_out:
        yield f"left out   row {row.row}{f' ({row.name})' if row.name else ''}: {row.why}"
    for remark in account.remarks:
        yield f"check      {remark}"


def slips_page(people: Iterable[Person], address: HostPort | None) -> str:
    """The page. It needs no other file, and has no script."""
    connect = "<p>Connect to the contest, and type:"
    if address is not None:
        call = escape(f"nc {address.host} {address.port}")
        connect = f"<p>Connect (on Windows, py talk.py in place of nc):<code>{call}</code>"
        connect += "<p>Then type:"
    slips = (
        f"<section><h2><bdi>{escape(person.name)}</bdi></h2>{connect}"
        f"<code>HELLO <bdi>{escape(person.code)}</bdi></code>"
        "<p>The word after HELLO is your code. Keep it secret.</section>\n"
        for person in people
    )
    return "".join([_BEGINNING, *slips, "</main>\n</html>\n"])
