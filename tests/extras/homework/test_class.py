"""`nonsuch check --submissions` as a lecturer runs it, with real programs."""

import csv
import json
import os
import shutil
import signal
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil
import pytest

from tests.extras.homework.checks import NONSUCH, PROGRAMS
from tests.extras.homework.course_systems import upload_worksheet, worksheet, zipped
from tests.helpers.controls import python_path
from tests.helpers.ports import free_port
from tests.windows import consoles

COMMAND = ("--", sys.executable, "-S", "echo.py")


def hand_in(root, habits):
    for name, habit in habits.items():
        (folder := root / "week" / name).mkdir(parents=True)
        shutil.copy(PROGRAMS / "echo.py", folder)
        (folder / "habit").write_text(habit)


@contextmanager
def checker(root, *arguments):
    """The command in a process of its own, with the roles of the plug-in."""
    (about := root / "echoes-1.dist-info").mkdir()
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: echoes\nVersion: 1\n")
    entry = "echoes = tests.extras.homework.echoes:NETWORK"
    (about / "entry_points.txt").write_text(f"[nonsuch.networks]\n{entry}\n")
    (copies := root / "copies").mkdir()
    paths = python_path(root, Path(__file__).parents[3])
    with consoles.start(
        [*NONSUCH, "check", "--submissions", "week", *arguments],
        cwd=root,
        env={**os.environ, "PYTHONPATH": paths, "TMPDIR": str(copies)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        encoding="utf-8",
    ) as process:
        try:
            yield process
        finally:
            process.kill()
            for each in programs(root):
                each.kill()


def programs(root):
    """The processes that run in a submission. Without any, none has a port either."""
    found = []
    for each in psutil.process_iter():
        with suppress(psutil.Error, OSError):  # Another process may be in a path that is too long.
            if Path(each.cwd()).is_relative_to(root.resolve() / "copies"):
                found.append(each)
    return found


def has_starved(root):
    return any("starved" in files for _, _, files in os.walk(root / "copies"))


def until(condition):
    end = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.05)


def table(root, separator=","):
    text = (root / "out" / "marks.csv").read_text(encoding="utf-8-sig")
    return list(csv.reader(text.splitlines(), delimiter=separator))


def test_bad_programs_cost_only_their_own_time(tmp_path):
    # The first two hold both places for the whole time limit, so the others begin after it.
    habits = {"a": "starves", "b": "children starves", "c": "right", "d": "hangs", "e": "floods"}
    hand_in(tmp_path, habits | {"f": "spins", "g": "children"})
    options = ("--jobs", "2", "--time-limit", "7", "--out", "out")
    with checker(tmp_path, "echo", *options, *COMMAND) as process:
        output, errors = process.communicate(timeout=100)
        assert not programs(tmp_path)
    assert (process.returncode, errors) == (1, "nonsuch: checking 7 submissions, 2 at a time\n")
    rows = {row[0]: row[1:5] for row in table(tmp_path)}
    assert rows.pop("folder") == ["verdict", "points", "answers", "capitals"]
    assert rows["a"] == rows["b"] == rows["f"] == ["cannot tell", "", "cannot tell", "skipped"]
    assert rows["c"] == rows["g"] == ["right", "3", "2", "1"]
    assert rows["d"] == ["wrong", "0", "0", "skipped"]
    assert rows["e"][0] != "right"
    assert "/7  cannot tell  a (echo.py): at least 0 of 3 points; see answers\n" in output


def test_the_table_has_the_list_s_own_columns_and_no_mark_that_is_not_sure(tmp_path):
    (tmp_path / "class.csv").write_text(
        "Nachname;Vorname;Matrikelnummer;Platz;code\n"
        "Berg;Anna;01001;7;s3cret\nMüller;Jo;1002;8;\nOkoro;Ben;1003;9;\nLi;Wei;1004;1;\n"
        "Kay;Tom;1005;2;\n",
        encoding="utf-8",
    )
    moodle = "Jo Müller_48211_assignsubmission_file"
    names = ["1001/hw", "okoro_ben", "Okoro Ben", "=who; $(x)"]
    hand_in(tmp_path, {moodle: "lower", **dict.fromkeys(names, "")})
    (tmp_path / "week" / "Tom Kay.zip").touch()
    options = ("--students", "class.csv", "--out", "out", "--weights", "answers=1.5", "--json")
    with checker(tmp_path, "echo", *options, *COMMAND) as process:
        output, errors = process.communicate(timeout=100)
    assert process.returncode == 1
    rows, right = table(tmp_path, ";"), ["right", "2,5", "1,5", "1"]
    assert [row[:7] for row in rows] == [
        ["Nachname", "Vorname", "Matrikelnummer", "verdict", "points", "answers", "capitals"],
        ["Berg", "Anna", "01001", *right],
        ["Müller", "Jo", "1002", "wrong", "1,5", "1,5", "0"],
        ["Okoro", "Ben", "1003", "several submissions", "", "", ""],
        ["Li", "Wei", "1004", "no submission", "", "", ""],
        ["Kay", "Tom", "1005", "not checked", "", "", ""],
        *[["", "", "", *right]] * 3,
    ]
    assert [row[8] for row in rows[-3:]] == ["'=who; $(x)", "Okoro Ben", "okoro_ben"]
    assert "=who; $(x) matches no student of the list" in errors
    assert "okoro_ben is one of 2 submissions of Ben Okoro" in errors
    assert "Tom Kay.zip, which is not a complete zip or tar archive" in errors
    marks, reports = json.loads(output), tmp_path / "out" / "reports"
    assert [each["points"] for each in marks["rows"][:5]] == [2.5, 1.5, None, None, None]
    stems = ["1001", moodle.replace(" ", "_"), "Okoro_Ben", "okoro_ben-2", "who_x"]
    assert sorted(each.stem for each in reports.iterdir()) == sorted(stems * 2)
    assert json.loads((reports / f"{stems[1]}.json").read_bytes()) == marks["rows"][1]["report"]
    assert b"The letters are small." in (reports / f"{stems[1]}.html").read_bytes()
    assert "s3cret" not in output
    assert [each.name for each in tmp_path.glob("*.csv")] == ["class.csv"]


def test_moodle_s_download_goes_back_as_its_worksheet(tmp_path):
    late, echo = "Submitted for grading - 2 hours late -  - ", (PROGRAMS / "echo.py").read_bytes()
    students = {
        411: ("Anna Berg", late, "Blue"),
        412: ("Ben Okoro", "Submitted - Extension granted until: 9 May 2026, 8:00", "Red"),
        413: ("Wei Li", late, "Blue"),
        414: ("Tom Kay", "Submitted", "Lab - 4"),
        415: ("Eva Roth", "Submitted", "Grey"),
    }
    groups = {
        "Blue_412": {"hw.zip": zipped({"Echo (1).py": echo, "habit": "lower"})},
        "Red_7": {"echo.py": echo, "old/echo.py": "1"},
        "Lab - 4_8": {"echo.py": echo, "habit": "lower", "new/echo.py": "1"},
        "Grey_9": {"plot.py": ""},
    }
    files = {f"{g}_assignsubmission_file/{n}": groups[g][n] for g in groups for n in groups[g]}
    (tmp_path / "week").write_bytes(zipped(files))
    (tmp_path / "list.csv").write_bytes(worksheet(students))
    with checker(tmp_path, "echo", "--students", "list.csv", "--out", "out", *COMMAND) as process:
        output, errors = process.communicate(timeout=100)
    taken = upload_worksheet((tmp_path / "out" / "gradebook.csv").read_bytes())
    assert {number: each[0] for number, each in taken.items()} == {411: 66.67, 412: 100, 413: 66.67}
    assert "The letters are small." in taken[413][1]
    assert "has new/echo.py beside echo.py" in errors
    assert "without a mark: Tom Kay; Eva Roth." in output
    assert [row[-1] for row in table(tmp_path)[1:]] == ["2 hours late", "", "2 hours late", "", ""]
    page = next(tmp_path.glob("out/reports/Blue*.html")).read_text("utf-8")
    for text in ("Anna Berg, Wei Li", "hw.zip/Echo (1).py", "11:59 PM, 2 hours late", "Checked: 2"):
        assert text in page
    assert not any((tmp_path / "copies").iterdir())


def test_the_lecturer_s_own_script_and_list_may_lie_beside_the_submissions(tmp_path):
    hand_in(tmp_path, {"Anna Berg": "right"})
    (tmp_path / "week" / "Wei Li.zip").write_bytes(zipped({"habit": "lower"}))
    (tmp_path / "run.py").write_bytes((PROGRAMS / "echo.py").read_bytes())
    (tmp_path / "gradebook.csv").write_text(names := "name\nAnna Berg\nWei Li\n")
    options = "--students", "gradebook.csv", "--out", "."
    with checker(tmp_path, "echo", *options, "--", sys.executable, "../../run.py") as process:
        process.communicate(timeout=100)
    marks = (tmp_path / "gradebook-new.csv").read_text("utf-8")
    assert marks.splitlines()[1:] == ["Anna Berg,3", "Wei Li,2"]
    assert (tmp_path / "gradebook.csv").read_text() == names


VANDAL = """
import glob, os, shutil, sys
print(os.getcwd(), sys.argv, os.environ.get("PWD"), os.environ.get("OLDPWD"))
for path in ["hard", "file", "marks", "folder/habit", "up/b/habit", "above/week/b/habit"]:
    try:
        open(path, "w").write("lower")
    except OSError:
        pass
for path in [*glob.glob("../*"), *glob.glob("../../../*"), ".."]:
    shutil.rmtree(path, ignore_errors=True)
sys.exit(1)
"""


@pytest.mark.posix
def test_a_program_harms_neither_the_originals_nor_another_student(tmp_path, monkeypatch):
    hand_in(tmp_path, {"a": "", "b": "dozes", "c": "right"})
    week = tmp_path / "week"
    (week / "a" / "echo.py").write_text(VANDAL)
    (week / "a" / "hard").hardlink_to(week / "c" / "habit")
    links = {"file": "../c/habit", "folder": week / "c", "up": "..", "above": tmp_path}
    for name, target in (links | {"marks": tmp_path / "out" / "reports" / "x"}).items():
        (week / "a" / name).symlink_to(target)
    (week / "run.sh").write_text(f'exec "{sys.executable}" -S echo.py "$@"')
    monkeypatch.setenv("PWD", str(week))
    monkeypatch.setenv("OLDPWD", str(week))

    def originals():
        return {each: each.read_bytes() for each in week.glob("*/*") if each.is_file()}

    before = originals()
    options = "--jobs", "2", "--out", "out", "--", "sh", "../run.sh"
    with checker(tmp_path, "echo", *options) as process:
        process.communicate(timeout=100)
    assert originals() == before
    assert [row[2] for row in table(tmp_path)[1:]] == ["0", "3", "3"]
    report = (tmp_path / "out" / "reports" / "a.json").read_text()
    assert "/copies/" in report
    assert str(week) not in report
    assert not (tmp_path / "out" / "reports" / "x").exists()
    assert not any((tmp_path / "copies").iterdir())


def test_a_folder_that_is_too_large_to_copy_gets_no_mark(tmp_path):
    hand_in(tmp_path, {"a": "right", "b": "right"})
    (tmp_path / "week" / "a").joinpath(*"x" * 41).mkdir(parents=True)
    with checker(tmp_path, "echo", "--out", "out", *COMMAND) as process:
        process.communicate(timeout=100)
    first, second = table(tmp_path)[1:]
    assert (first[1:3], second[1:3]) == (["cannot tell", ""], ["right", "3"])
    assert "has more than 40 levels of nested folders: remove" in first[7]


def test_programs_with_a_fixed_port_take_turns(tmp_path):
    hand_in(tmp_path, dict.fromkeys("abc", ""))
    port = str(free_port())
    with checker(tmp_path, "fixed", "--port", port, "--jobs", "3", *COMMAND, port) as process:
        output, errors = process.communicate(timeout=100)
    assert process.returncode == 0
    assert f"one after the other, because each program uses port {port}" in errors
    assert "\nc       right         3        2         1  right     c\n" in output


@pytest.mark.skipif(sys.platform != "win32", reason="the next test has more for other systems")
def test_a_killed_checker_leaves_no_process(tmp_path):
    hand_in(tmp_path, {"a": "children starves"})
    with checker(tmp_path, "echo", *COMMAND) as process:
        until(lambda: has_starved(tmp_path))
        assert len(programs(tmp_path)) >= 3
        process.kill()
        until(lambda: not programs(tmp_path))


@pytest.mark.posix
@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP", "SIGKILL"])
def test_any_end_keeps_what_is_finished_and_leaves_no_process(tmp_path, name):
    hand_in(tmp_path, {"a": "right", "b": "children starves", "c": "right"})
    number = signal.Signals[name]
    with checker(tmp_path, "echo", "--jobs", "1", "--out", "out", *COMMAND) as process:
        until(lambda: has_starved(tmp_path))
        assert len(programs(tmp_path)) == 3
        os.killpg(process.pid, number)
        _, errors = process.communicate(timeout=100)
        until(lambda: not programs(tmp_path))
    assert process.returncode in (128 + number, -number)
    assert "Traceback" not in errors
    assert name in ("SIGHUP", "SIGKILL") or not any((tmp_path / "copies").iterdir())
    assert [row[:3] for row in table(tmp_path)[1:]] == [
        ["a", "right", "3"],
        ["b", "not checked", ""],
        ["c", "not checked", ""],
    ]


def test_the_table_does_not_overwrite_the_list(tmp_path):
    hand_in(tmp_path, {"Anna Berg": ""})
    (students := tmp_path / "marks.csv").write_text("Anna Berg\n")
    with checker(tmp_path, "echo", "--students", students, "--out", ".", *COMMAND) as process:
        _, errors = process.communicate(timeout=100)
    assert (process.returncode, students.read_text()) == (2, "Anna Berg\n")
    assert "would overwrite" in errors
