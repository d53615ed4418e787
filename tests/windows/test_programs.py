"""Programs that people name on Windows: batch files, missing endings, and the name in hints."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from nonsuch.extras.bitcoin.bitcoind.consensus import Consensus
from nonsuch.support.system import quoting
from nonsuch.support.system.programs import find_program, startable
from nonsuch.support.text.program_name import (
    PROGRAM_VARIABLE,
    program,
    program_elsewhere,
    python_elsewhere,
)

pytestmark = pytest.mark.skipif(sys.platform != "win32", reason="needs Windows, or dev.py windows")

SHOW = "import json, sys; print(json.dumps(sys.argv[1:]))"


@pytest.fixture
def tools(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The only folder in PATH. The current folder is the one above it."""
    (folder := tmp_path / "my tools (x86)").mkdir()
    monkeypatch.setenv("PATH", str(folder))
    monkeypatch.chdir(tmp_path)
    return folder


def test_a_program_is_found_without_its_ending(tools: Path) -> None:
    for file in (tools / "npm", tools / "npm.cmd", tools / "tell.py", Path("miner.exe")):
        file.touch()
    assert find_program("npm") == find_program("npm.cmd") == str(tools / "npm.cmd")
    for word in ("miner", "./miner", r".\miner.exe", str(tools.parent / "miner")):
        assert find_program(word) == str(tools.parent / "miner.exe")
    assert find_program(r".\npm") is find_program("tell.py") is None
    assert find_program(r".\npm", tools) == str(tools / "npm.cmd")


@pytest.mark.parametrize("start", [[], ["cmd", "/c"]], ids=["directly", "by cmd"])
def test_a_text_runs_nothing_in_a_careless_batch_file(tmp_path: Path, start: list[str]) -> None:
    (tmp_path / "show.py").write_text(SHOW)
    file = tmp_path / ("tell.bat" if start else "tell me.bat")
    file.write_text(f'@if 1==1 (echo %~2 >nul)\n@"{sys.executable}" -IS show.py %*\n')
    text = 'x" & echo>ran & "%PATH% !PATH! ^& (5%) | echo>ran\necho>ran'
    words = startable([*start, str(file), "a b"], text=text)
    first, last = json.loads(subprocess.check_output(words, cwd=tmp_path, timeout=100))
    assert first == "a b"
    assert last.startswith("x' _ echo_ran _ ' percentPATH percent _PATH_ __ [5 percent]")
    assert not (tmp_path / "ran").exists()


def test_other_programs_get_the_text_as_it_is() -> None:
    assert startable([sys.executable, "a&b"], text='"5%"')[1:] == ["a&b", '"5%"']


def test_what_a_shell_would_run_is_refused(tools: Path) -> None:
    (tools / "tell.cmd").touch()
    (tools / "powershell.exe").touch()
    with pytest.raises(OSError, match="cmd would change 'a&b'"):
        startable(["tell", "a&b"])
    with pytest.raises(OSError, match="add -File SCRIPT"):
        startable(["powershell", "tell.ps1"], text="news")
    assert startable(["powershell", "-File", "tell.ps1"], text="news")[-1] == "news"


@pytest.mark.parametrize(
    ("typed", "shown"),
    [
        (r"{tools}\nonsuch.exe", "nonsuch"),
        (r"{tools}\nonsuch", "nonsuch"),
        (r"{here}\.venv\Scripts\nonsuch.exe", r".\.venv\Scripts\nonsuch.exe"),
        (r"Q:\my programs\nonsuch.exe", r'& "Q:\my programs\nonsuch.exe"'),
    ],
)
def test_hints_begin_with_a_short_name(tools: Path, monkeypatch, typed: str, shown: str) -> None:
    (tools / "nonsuch.exe").touch()
    path = typed.format(tools=tools, here=tools.parent)
    monkeypatch.setenv(PROGRAM_VARIABLE, quoting.join_posix([path]))
    assert (program(), program_elsewhere(), python_elsewhere()) == (shown, "nonsuch", "")


def test_hints_begin_with_the_alias_of_the_store(tmp_path: Path, monkeypatch) -> None:
    (aliases := tmp_path / "WindowsApps").mkdir()
    (aliases / "python.exe").touch()
    monkeypatch.setenv("PATH", str(aliases))
    started = aliases / "PythonSoftwareFoundation.Python.3.13_qbz5n2kfra8p0" / "python.exe"
    monkeypatch.setenv(PROGRAM_VARIABLE, quoting.join_posix([str(started), "dev.py", "run"]))
    assert program() == "python dev.py run"


@pytest.mark.parametrize(
    "prelude",
    ["", "import os, psutil; psutil.pids = lambda: [os.getpid()]"],
    ids=["any process id", "the lowest process id"],
)
def test_hints_begin_with_py_if_it_has_started_python(tmp_path: Path, prelude: str) -> None:
    """A copy of cmd with the name py.exe is the parent, as the launcher is."""
    shutil.copyfile(os.environ["COMSPEC"], tmp_path / "py.exe")
    script = f"{prelude}\nfrom nonsuch.support.text.program_name import *; print(program())"
    (tmp_path / "dev.py").write_text(script)
    (tmp_path / "3.bat").write_text(f'@"{sys.executable}" %*')
    typed = quoting.join_posix([sys.executable, "dev.py", "run"])
    printed = subprocess.check_output(
        [tmp_path / "py.exe", "/c", r".\3", "dev.py", "run"],
        cwd=tmp_path,
        env={**os.environ, PROGRAM_VARIABLE: typed},
        timeout=100,
    )
    assert printed.strip() == rb"py /c .\3 dev.py run"


def test_bitcoin_core_s_code_runs_for_a_user_whose_name_is_not_ascii(tmp_path, monkeypatch) -> None:
    kernel = pytest.importorskip("pbk")
    (folder := tmp_path / "Zoë Wałęsa").mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(folder))
    with closing(Consensus(kernel, folder)) as consensus:
        assert consensus.manager.get_active_chain().height == 0
