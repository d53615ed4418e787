"""Programs that die at their start, or take too much memory or disk."""

import shutil
import sys

import psutil
import pytest

from nonsuch.checking.resource_limits import MIB
from nonsuch.extras.homework.runner import CheckOrder, check
from tests.extras.homework.checks import PROGRAMS, assert_named
from tests.extras.homework.echoes import Echo
from tests.extras.homework.test_class import COMMAND, checker, hand_in, table

ECHO = (PROGRAMS / "echo.py").read_text(encoding="utf-8")

FILLS_MEMORY = "import time; kept = [b'x' * 2**20 for _ in range(150)]; time.sleep(100)\n"

WRITES = """
import os, time
log = open({path!r}, "ab")
for number in range(100):
    file = open(f"{{number}}.log", "wb") if {is_new} else log
    file.write(os.urandom(2**20))
    file.flush()
time.sleep(100)
"""


async def checked(folder, code, **options):
    (folder / "echo.py").write_text(code, encoding="utf-8")
    command = sys._base_executable, "-S", "echo.py"
    return await check(CheckOrder("echo", Echo, command, folder, **options))


async def test_the_memory_of_all_its_processes_is_limited(tmp_path):
    child = FILLS_MEMORY.replace("150", "60")
    starts = f"import subprocess, sys; subprocess.Popen([sys.executable, '-S', '-c', {child!r}])\n"
    reports = {
        "one": await checked(tmp_path, FILLS_MEMORY, memory_mib=100),
        "three": await checked(tmp_path, 2 * starts + child, memory_mib=150),
    }
    assert_named(
        reports,
        {
            "one": ("wrong", "answers", "uses more than 100 MiB of memory (--memory-limit)"),
            "three": ("wrong", "answers", "uses more than 150 MiB"),
        },
    )


@pytest.mark.linux
async def test_memory_that_its_processes_share_counts_once(tmp_path):
    forks = "import os, time; kept = b'x' * 2**26\n"
    forks += "for _ in range(4): os.fork() or time.sleep(100)\ntime.sleep(0.3)\n"
    assert (await checked(tmp_path, forks + ECHO, memory_mib=200)).verdict == "right"


async def test_a_machine_without_free_memory_costs_no_points(tmp_path, monkeypatch):
    memory = psutil.virtual_memory()._replace(available=100 * MIB)
    monkeypatch.setattr(psutil, "virtual_memory", lambda: memory)
    report = await checked(tmp_path, FILLS_MEMORY, memory_mib=400)
    assert_named({0: report}, {0: ("cannot tell", "answers", "too little free memory")})


@pytest.fixture
def disk(tmp_path, monkeypatch):
    """A disk on which only this test writes."""
    usage = shutil.disk_usage(tmp_path)

    def disk_usage(_):
        return usage._replace(free=2**40 - sum(p.stat().st_size for p in tmp_path.rglob("*")))

    monkeypatch.setattr(shutil, "disk_usage", disk_usage)


@pytest.mark.parametrize(
    ("path", "is_new"),
    [
        ("my.log", False),
        ("my.log", True),
        pytest.param("../my.log", False, marks=pytest.mark.posix),
    ],
)
@pytest.mark.usefixtures("disk")
async def test_the_size_of_its_files_is_limited(tmp_path, path, is_new):
    (folder := tmp_path / "program").mkdir()
    report = await checked(folder, WRITES.format(path=path, is_new=is_new), files_mib=20)
    assert_named({0: report}, {0: ("wrong", "answers", "writes more than 20 MiB to files such as")})


@pytest.mark.usefixtures("disk")
async def test_files_that_were_there_before_do_not_count(tmp_path):
    (tmp_path / "data").write_bytes(bytes(30 * MIB))
    writes = "import time; open('log', 'wb').write(bytes(10 * 2**20)); time.sleep(0.3)\n"
    assert (await checked(tmp_path, writes + ECHO, files_mib=20)).verdict == "right"


async def test_a_folder_that_the_program_has_deleted_is_no_fault_of_the_machine(tmp_path):
    report = await check(CheckOrder("echo", Echo, (sys.executable,), tmp_path / "deleted"))
    assert_named({0: report}, {0: ("wrong", "answers", "has deleted its own folder")})


def test_the_lecturer_reads_which_programs_have_died_and_why(tmp_path):
    beginnings = {
        "ann": "import sys\nprint('hello')\nport = = 1\n",
        "ben": "raise SystemExit\n",
        "eve": FILLS_MEMORY,
        "joe": "",
    }
    hand_in(tmp_path, dict.fromkeys(beginnings, ""))
    for name, beginning in beginnings.items():
        (tmp_path / "week" / name / "echo.py").write_text(beginning + ECHO, encoding="utf-8")
    with checker(tmp_path, "echo", "--memory-limit", "100", "--out", "out", *COMMAND) as process:
        output, _ = process.communicate(timeout=100)
    header, *rows = table(tmp_path)
    syntax = "SyntaxError: invalid syntax (exit status 1)"
    memory = "it uses more than 100 MiB of memory (--memory-limit)"
    assert [row[header.index("note")] for row in rows] == [
        f"dies at its start: {syntax}",
        "dies at its start: exit status 0",
        f"was stopped: {memory}",
        "",
    ]
    assert f"Node.js is needed:\n  ann: {syntax}\n  ben: exit status 0\n" in output
    assert f"Stopped at a limit:\n  eve: {memory}\n" in output
