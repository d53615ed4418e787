"""Lists of students in workbooks. LibreOffice 7.4 saved `libreoffice.xlsx`; XlsxWriter the rest."""

import random
import shutil
import subprocess
import sys
import zipfile

import pytest
import xlsxwriter

from nonsuch import LocalError
from nonsuch.extras.class_lists.class_list import read_list
from nonsuch.extras.class_lists.csv_files import readings_of
from nonsuch.extras.class_lists.table_layout import layout_of
from nonsuch.extras.contest.cli.students import read_people
from tests.extras.class_lists.test_student_lists import FORMS, LISTS, TWO, sample
from tests.extras.class_lists.test_students import written

SAVED = LISTS / "libreoffice.xlsx"
CLASS = [["Name", "ID"], ["Anna Berg", 1001], ["Ben Okoro", 1002]]


def workbook(folder, **sheets):
    with xlsxwriter.Workbook(path := folder / "names.xlsx", {"in_memory": True}) as book:
        for name, rows in sheets.items():
            sheet = book.add_worksheet(name)
            for number, cells in enumerate(rows):
                sheet.write_row(number, 0, cells)
    return path


def changed(path, old, new):
    """The workbook with a change in its XML."""
    with zipfile.ZipFile(path) as archive:
        parts = {name: archive.read(name) for name in archive.namelist()}
    assert any(old in each for each in parts.values())
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
        for name, content in parts.items():
            archive.writestr(name, content.replace(old, new))
    return path


def names(path):
    return [each.identity.name for each in read_list(path).students]


def test_a_saved_workbook_gives_results_of_formulas_and_keeps_leading_zeros():
    listed = read_list(SAVED)
    assert {each.row: each.cells for each in listed.students} == {
        4: ["Anna Müller", "0001001", "a@example.org", "0.3", "2026-10-05", ""],
        5: ["Ben Okoro", "0001002", "b@example.org", "7", "", "late"],
        6: ["王伟", "202600001003", "w@example.org", "#DIV/0!", "", ""],
    }
    assert [each.row for each in listed.left_out] == [1, 7]
    assert listed.remarks == [  # A hidden sheet with last year's class is before this one.
        'the sheet "Class" is read, and not "Notes"; to read another sheet, hide the rest'
    ]


@pytest.mark.parametrize("form", FORMS)
def test_each_form_gives_the_same_students_as_a_workbook(tmp_path, form):
    table = layout_of(sample(form)).table
    readings = readings_of(sample(form))
    split = (each for each in readings if each.separator == table.separator and table.columns[1:])
    path = workbook(tmp_path, A=[row.cells for row in next(split, readings[0]).rows])
    ours, theirs = ([e.identity for e in read_list(p).students] for p in (path, sample(form)))
    assert ours == theirs


def test_an_error_says_which_sheet_was_read(tmp_path):
    with pytest.raises(LocalError, match=r'has no names.*the sheet "B" is read, and not "C";'):
        read_list(workbook(tmp_path, A=[], B=CLASS[:1], C=CLASS))
    with pytest.raises(LocalError, match=r"names\.xlsx is empty"):
        read_list(workbook(tmp_path, A=[]))


def test_a_formula_without_a_result_and_a_rounded_id_get_remarks(tmp_path):
    path = workbook(tmp_path, A=[*CLASS, ["Carl Ruiz", 10**17], ['="Wei Wang"']])
    remarks = read_list(changed(path, b"</f><v>0</v>", b"</f>")).remarks
    assert remarks[0].startswith("formulas such as that in A5 have no saved result")
    assert remarks[1].startswith("a spreadsheet has rounded IDs")


@pytest.mark.parametrize("size", [b"A1:A2", b"A1:XFD1048576"])
def test_a_wrong_size_in_the_file_does_not_matter(tmp_path, size):
    assert names(changed(workbook(tmp_path, A=CLASS), b"A1:B3", size)) == TWO


@pytest.mark.parametrize("name", ["names.xlsx", "names.XLSX", "names-codes.xlsx"])
def test_codes_go_to_a_csv_file_and_the_workbook_stays(tmp_path, name):
    earlier = read_people(written(tmp_path, "Name,ID\nBen Okoro,1002\n"))
    path = shutil.copy(SAVED, tmp_path / name)
    listed = read_people(path)
    assert (listed.codes.name, path.read_bytes()) == ("names-codes.csv", SAVED.read_bytes())
    assert listed.people[1].code == earlier.people[0].code
    assert read_people(path).people == listed.people


@pytest.mark.slow
@pytest.mark.parametrize(
    ("xml", "times", "cause"),
    [
        (b" ", 2**27, "134217728 bytes after unpacking"),
        (b"<a/>", 2**23, "8388608 XML tags"),
        (b'<row><c r="XFD1"/></row>', 300, "4194304 cells"),
        (b'<row r="4000000000"/>', 1, "1048576 rows"),
        (b"<row><c><v>1</v></c></row>", 20_000, "20000 rows"),
    ],
)
def test_a_small_file_with_a_huge_sheet_is_refused(tmp_path, xml, times, cause):
    path = changed(workbook(tmp_path, A=CLASS), b"</sheetData>", xml * times + b"</sheetData>")
    with pytest.raises(LocalError, match=f"has more than {cause}"):
        read_list(path)


def test_a_damaged_workbook_is_an_error_with_advice(tmp_path):
    path = changed(workbook(tmp_path, A=CLASS), b"</sheetData>", b"")
    whole = SAVED.read_bytes()
    for content in (path.read_bytes(), b"", whole[:-100], random.Random(1).randbytes(999)):
        path.write_bytes(content)
        with pytest.raises(LocalError, match=r'is damaged.*save it as "CSV UTF-8"'):
            read_list(path)


@pytest.mark.slow
def test_a_csv_file_does_not_load_openpyxl():
    code = (
        "import pathlib, sys; from nonsuch.extras.class_lists.class_list import read_list;"
        "read_list(pathlib.Path(sys.argv[1])); assert 'openpyxl' not in sys.modules"
    )
    subprocess.run([sys.executable, "-c", code, sample("zoom")], check=True, timeout=100)
