"""Pipes, consoles, and the files and paths that PowerShell and cmd hand to a command."""

from __future__ import annotations

import codecs
import hashlib
import json
import os
import subprocess
import sys

import pytest

from tests.cli.conftest import run_here
from tests.windows import consoles

pytestmark = pytest.mark.skipif(sys.platform != "win32", reason="needs Windows, or dev.py windows")

PIPES = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
STREAMS = "import sys; from nonsuch.support.system.console import *; prepare_streams()\n"

# The program types into its own console, as a keyboard does, and prints the lines that it reads.
TYPING = r"""
import asyncio, ctypes, msvcrt, struct
from nonsuch.cli.input_lines import read_lines
keyboard = open("CONIN$", "r+b", buffering=0)
def press(text):
    keys = [(1, down, 1, 13 * (c == "\r"), 0, ord(c), 0) for c in text for down in (1, 0)]
    records = b"".join(struct.pack("HiHHHHI", *key) for key in keys)
    handle = ctypes.c_void_p(msvcrt.get_osfhandle(keyboard.fileno()))
    written = ctypes.byref(ctypes.c_ulong())
    assert ctypes.windll.kernel32.WriteConsoleInputW(handle, records, len(keys), written)
async def main():
    press("K\xe4se \u20ac \u0142\r")
    async for line in read_lines(keyboard.fileno()):
        print(line.decode())
        if sys.argv[1] == "leave":
            break
        press("\x1a\r")
asyncio.run(main())
"""


def python(code: str, *arguments: str, **options) -> subprocess.Popen:
    environment = {
        k: v for k, v in os.environ.items() if k not in ("PYTHONUTF8", "PYTHONIOENCODING")
    }
    options = {"stdin": subprocess.DEVNULL, **PIPES, **options}
    return consoles.start([sys.executable, "-c", code, *arguments], env=environment, **options)


def nonsuch(*arguments: str, **options) -> subprocess.Popen:
    return python("from nonsuch.cli import main; main()", *arguments, **options)


def hash_of(*arguments: str, stdin: bytes = b"") -> tuple[str, str]:
    answer = run_here("verify", *arguments, "--nonce", "7", "--zeros", "1", "--json", stdin=stdin)
    return json.loads(answer.output)["hash"], answer.errors


def test_pipes_get_utf_8_with_line_feeds_and_json_suits_every_code_page() -> None:
    code = """from nonsuch.cli.terminal import *
output.print("\\u0142\\u20ac"); errors.console.print("\\u0142"); print_json('"\\u0142"')
print(sys.stdin.isatty())"""
    printed = python(STREAMS + code).communicate(timeout=100)
    assert printed == ('ł€\n"\\u0142"\nFalse\n'.encode(), "ł\n".encode())


def test_a_text_is_neither_a_variable_nor_a_wildcard(tmp_path) -> None:
    (tmp_path / "~%PATH%.txt").touch()
    text = "~%PATH%*"
    words = ("verify", text, "--nonce", "7", "--zeros", "1", "--json")
    output, _ = nonsuch(*words, cwd=tmp_path).communicate(timeout=100)
    assert json.loads(output)["hash"] == hashlib.sha256(f"{text}7".encode()).hexdigest()


def test_a_command_ends_quietly_if_its_reader_has_gone() -> None:
    reading, writing = os.pipe()
    os.close(reading)
    process = nonsuch("files", stdout=writing)
    os.close(writing)
    assert (process.communicate(timeout=100)[1], process.returncode) == (b"", 1)


@pytest.mark.parametrize("end", ["Ctrl-Z", "leave"])
def test_typed_lines_have_all_letters_and_their_reader_lets_the_program_end(end: str) -> None:
    assert python(STREAMS + TYPING, end).communicate(timeout=100) == ("Käse € ł\n".encode(), b"")


def test_a_reader_that_waits_for_a_pipe_holds_up_neither_other_calls_nor_the_end() -> None:
    code = """import os, threading
pieces = input_chunks(0)
print(next(pieces))
threading.Thread(target=next, args=(pieces,), daemon=True).start()
print(os.read(0, 1))"""
    with python(STREAMS + code, stdin=subprocess.PIPE) as process:
        process.stdin.write(b"a\x1a\r\n")
        process.stdin.flush()
        assert process.wait(100) == 0
        assert process.stdout.read() == b"b'a\\x1a\\r\\n'\nb''\n"


def test_a_message_is_the_same_however_powershell_has_saved_it(tmp_path) -> None:
    file, (plain, _) = tmp_path / "ein Käse, a=b.txt", hash_of("Käse")
    for content in (
        codecs.BOM_UTF16_LE + "Käse\r\n".encode("utf-16-le"),
        "\ufeffKäse\r\n".encode(),
    ):
        file.write_bytes(content)
        assert hash_of("--file", str(file)) == hash_of(stdin=content) == (plain, "")
    file.write_bytes(b"K\xe4se\r\n")
    assert "use --binary" in run_here("solve", "--file", str(file), "--zeros", "1").errors


def test_a_folder_whose_last_backslash_has_escaped_a_quote(tmp_path) -> None:
    assert run_here("files", "miner.py", "--to", f'{tmp_path}"').code == 0
    assert (tmp_path / "miner.py").exists()
    answer = run_here("files", "miner.py", "--to", f'{tmp_path}" --force')
    assert "leave out the backslash before its closing quotation mark" in answer.errors
