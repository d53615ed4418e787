"""Commands that the program prints are pasted into the shells of Windows."""

from __future__ import annotations

import json
import random
import shutil
import subprocess
import sys

import pytest

from nonsuch.support.system import quoting
from nonsuch.support.system.quoting import command_windows, join_windows, split_windows
from tests.windows.model_shells import c_arguments, through_cmd, through_powershell_5

USUAL = [
    *(r"C:\Users\Anna Müller\pool.journal", r"sqlite:C:\a.db", r"\\server\share\a", r".\miner.exe"),
    *("--", "{port}", "a,b", "@file", "key@host:7", "[::1]:7", "50%", "a&b", "a|b", "a;b", "a^b"),
    *("2**240", "O'Neil", "#1", "(x)", "<a>", "-Dname.x=1", "1e9", "0x10", "007", "Käse", "wow!"),
]
FOR_POWERSHELL = ["$HOME", "O'Neil`s \u2019$\u2019", "\u201cquoted\u201d", r"C:\$Recycle.Bin"]
NOT_FOR_5 = ['say "a & b"', '"', ""]
SHOW = "import json, sys; print(json.dumps(sys.argv[1:]))"


def test_the_model_reads_the_examples_of_microsoft() -> None:
    assert c_arguments(r'"a b c" d e') == ["a b c", "d", "e"]
    assert c_arguments(r'"ab\"c" "\\" d') == ['ab"c', "\\", "d"]
    assert c_arguments(r'a\\\b d"e f"g h') == [r"a\\\b", "de fg", "h"]
    assert c_arguments(r"a\\\"b c d") == [r"a\"b", "c", "d"]
    assert c_arguments(r'a\\\\"b c" d e') == [r"a\\b c", "d", "e"]
    assert c_arguments(r'a"b"" c d') == ['ab" c d']


def test_the_models_of_both_shells_get_the_words_back() -> None:
    chance = random.Random(1)
    letters = 'ab \\\\""\'$`%&|<>^,;@#(){}-.:=~*ü\u2019'
    made = ["".join(chance.choices(letters, k=chance.randrange(6))) for _ in range(3000)]
    for word in [*USUAL, *FOR_POWERSHELL, *NOT_FOR_5, *made]:
        line = join_windows(words := [word, "a b"])
        assert split_windows(line) == words
        if not any(each in word for each in ("$", "`", "\u201c", '\\"')):
            assert through_cmd(line) == words
        if word and '"' not in word and not word.endswith("\\"):
            assert through_powershell_5(line) == words


def test_paths_are_written_as_people_write_them() -> None:
    folder = join_windows(words := ["C:\\my files\\", "a"])
    assert through_cmd(folder) == through_powershell_5(folder) == words
    assert join_windows([r"C:\a\b.txt", r"C:\a b"]) == r'C:\a\b.txt "C:\a b"'
    assert command_windows([r"C:\a b\x.exe", "a"]) == r'& "C:\a b\x.exe" a'


def test_a_line_for_other_machines_suits_all_shells() -> None:
    words = [word for word in USUAL if "\\" not in word and "!" not in word]
    line = quoting.join_portable(words)
    assert through_cmd(line) == through_powershell_5(line) == quoting.split_posix(line) == words


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (r"C:\tools\tell.exe -t \\nas\x", [r"C:\tools\tell.exe", "-t", r"\\nas\x"]),
        (r'"C:\Program Files\tell.exe" --to="a b"', [r"C:\Program Files\tell.exe", "--to=a b"]),
        (r"& 'C:\Program Files\tell.exe' '{ }'", [r"C:\Program Files\tell.exe", "{ }"]),
        (r"C:\Users\O'Neil\tell.bat \"a\"", [r"C:\Users\O'Neil\tell.bat", '"a"']),
    ],
)
def test_a_typed_command_keeps_its_backslashes(line: str, words: list[str]) -> None:
    assert split_windows(line) == words


@pytest.mark.parametrize("line", ["'a", 'a "b', 'a "b\\"'])
def test_a_quotation_must_end(line: str) -> None:
    with pytest.raises(ValueError, match="No closing quotation"):
        split_windows(line)


@pytest.mark.parametrize("name", ["pwsh", "powershell"])
def test_real_powershell_passes_the_words_on(name: str, tmp_path) -> None:
    """PowerShell 7 runs them a second time in the way of 5.1."""
    shell = shutil.which(name)
    # Wine has a powershell.exe that does nothing.
    if shell is None or (name != "pwsh" and not subprocess.check_output([shell, "-Help"])):
        pytest.skip(f"needs {name}")
    old = [*USUAL, *FOR_POWERSHELL]
    given = [old, [*old, *NOT_FOR_5] if name == "pwsh" else old]
    (tmp_path / "my show.py").write_text(SHOW)
    first, second = (command_windows([sys.executable, "-IS", "my show.py", *w]) for w in given)
    script = f'{second}\n$PSNativeCommandArgumentPassing = "Legacy"\n{first}'
    (tmp_path / "lines.ps1").write_text(script, "utf-8-sig")
    command = [shell, "-NoProfile", "-ExecutionPolicy", "Bypass", "-File", "lines.ps1"]
    printed = subprocess.check_output(command, cwd=tmp_path, timeout=100)
    assert list(map(json.loads, printed.splitlines())) == given[::-1]


def test_the_real_shell_of_this_system_passes_the_words_on(tmp_path) -> None:
    (tmp_path / "show.py").write_text(SHOW)
    line = f'"{sys.executable}" -IS show.py {quoting.join(USUAL + NOT_FOR_5)}'
    printed = subprocess.check_output(line, shell=True, cwd=tmp_path, timeout=100)
    assert json.loads(printed) == USUAL + NOT_FOR_5
