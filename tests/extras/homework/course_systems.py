"""Models of what course systems give and take. None of the systems themselves was tried.

They follow Moodle's `mod/assign` (`downloader.php`, `gradingtable.php`, `feedback/offline`) and
`grade/import/csv`, Canvas's `content_zipper.rb`, `group_category.rb` and `gradebook_importer.rb`,
and D2L's article "Importing grades". The names in Brightspace's download are those that lecturers'
scripts expect.
"""

import csv
import io
import re
import unicodedata
import zipfile

ENGLISH = (
    "Participant ",
    "Identifier,Full name,Email address,Status,Group,Grade,Maximum Grade,Grade can be changed,"
    "Last modified (submission),Online text,Last modified (grade),Feedback comments",
    "Monday, 5 October 2026, 11:59 PM",
    "100.00",
)
GERMAN = (
    "Teilnehmer/in",
    "ID,Vollständiger Name,E-Mail-Adresse,Status,Gruppe,Bewertung,Bestwertung,"
    "Bewertung kann geändert werden,Zuletzt geändert (Abgabe),Texteingabe online,"
    "Zuletzt geändert (Bewertung),Feedback als Kommentar",
    "Montag, 5. Oktober 2026, 23:59",
    "7,50",
)


def zipped(files):
    with zipfile.ZipFile(data := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return data.getvalue()


def rows_of(data, encoding="utf-8"):
    header, *rows = csv.reader(io.StringIO(data.decode(encoding)))
    assert all(len(row) == len(header) for row in rows)
    return header, rows


def worksheet(students, language=ENGLISH):
    """`students` has the name, status and group for each number."""
    word, header, time, maximum = language
    csv.writer(text := io.StringIO()).writerows(
        [
            f"{word}{n}",
            name,
            f"s{n}@example.org",
            status,
            group,
            "",
            maximum,
            "Yes",
            time,
            "",
            "-",
            "",
        ]
        for n, (name, status, group) in students.items()
    )
    return f"{header}\r\n{text.getvalue()}".encode("utf-8-sig")


def anonymous(export):
    """The worksheet for a lecturer who may not see names: it lacks them and the addresses."""
    header, rows = rows_of(export, "utf-8-sig")
    csv.writer(text := io.StringIO()).writerows([row[0], *row[3:]] for row in (header, *rows))
    return text.getvalue().encode("utf-8-sig")


def canvas_name(name, user, attachment, file="pool_miner.py", is_late=False):
    """A file of the download. `name` is `Berg, Anna`, or a group's with one member as `user`.

    Canvas keeps what Ruby counts as a word: letters, marks, digits and `_`.
    """
    parts = [re.sub(r"_(\d+)_", r"\1", name).lower(), *["LATE"] * is_late, str(user)]
    kinds = ("L", "M", "Nd", "Pc")
    kept = (sign for sign in "_".join(parts) if unicodedata.category(sign).startswith(kinds))
    return f"{''.join(kept)}_{attachment}_{file}"


def canvas_gradebook(students, groups=None):
    """`students` has the name for each number. Only a lecturer can add the column of `groups`."""
    header = ["Student", "ID", "SIS User ID", "SIS Login ID", "Section", *["Group"] * bool(groups)]
    rows = (
        [name, n, f"100{n}", f"u{n}", "A", *([groups.get(n, "")] if groups else [])]
        for n, name in students.items()
    )
    csv.writer(text := io.StringIO()).writerows([header, *rows])
    return text.getvalue().encode()


def upload_worksheet(data, language=ENGLISH):
    """The new grade and feedback for each number. Moodle skips a grade above the maximum."""
    word, titles, _, maximum = language
    header, rows = rows_of(data, "utf-8-sig")
    who, grade, _modified, feedback = (header.index(titles.split(",")[at]) for at in (0, 5, 10, 11))
    changed = {}
    for row in rows:
        is_taken = row[grade] and 0 <= float(row[grade]) <= float(maximum.replace(",", "."))
        changed[int(row[who][len(word) :])] = float(row[grade]) if is_taken else None, row[feedback]
    return changed


def import_into_canvas(data, assignments):
    """Changes the `assignments`, by ID or new title. An empty cell deletes a mark."""
    header, rows = rows_of(data)
    names = 2 if header[:2] == ["LastName", "FirstName"] else 1
    assert names == 2 or "Student" in header[0]
    assert header[names : names + 4] == ["ID", "SIS User ID", "SIS Login ID", "Section"]
    for at in range(names + 4, len(header)):
        numbered = re.fullmatch(r".* \((\d+)\)", header[at])
        marks = assignments.setdefault(int(numbered[1]) if numbered else header[at], {})
        for row in rows:
            who = "maximum" if "Points Possible" in row[0] else int(row[names])
            marks[who] = float(row[at]) if row[at] else None
    return assignments


def import_into_brightspace(data):
    """The marks of each grade item, by OrgDefinedId."""
    header, rows = rows_of(data)
    assert [*header[:2], header[-1]] == ["OrgDefinedId", "Username", "End-of-Line Indicator"]
    assert all(row[-1] == "#" for row in rows)
    items = [re.fullmatch(r"(.+?) Points Grade( <.*>)?", each)[1] for each in header[2:-1]]
    return {
        item: {row[0].removeprefix("#"): float(row[at]) for row in rows}
        for at, item in enumerate(items, 2)
    }
