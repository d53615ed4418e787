"""Each reader of users' files gets a hostile one, in a process with little memory."""

import gzip
import io
import json
import os
import signal
import sqlite3
import subprocess
import sys
from contextlib import closing, redirect_stderr
from pathlib import Path

import pytest

from nonsuch import LocalError, presets
from nonsuch.cli import commands
from nonsuch.networks.race.ledgers import json_file, sqlite_file
from nonsuch.web.recording import read_recording
from nonsuch.work import json_messages
from tests.extras.class_lists.test_student_workbooks import CLASS, changed, workbook

MODULE = "tests.cli.test_limits"
MB = 10**6

MEMORY_BYTES = 500 * MB

PROCESSOR_SECONDS = 30
"""For each case. Most need a tenth of a second; without their limits, some need hours."""

RECORDING = b'{"format":"nonsuch recording","version":1,"network":"pool","title":"","started":0}\n'


def repeated(part, size, before=b"", after=b""):
    return lambda path: path.write_bytes(before + part * (size // len(part)) + after)


def endless(path):
    path.symlink_to("/dev/zero")


def huge(path):
    with path.open("wb") as file:
        file.truncate(4 * 2**30)  # It needs no room on the disk.


def xml(place, part, times=1, before=b"", after=b""):
    def make(path):
        new = before + part * times + after + place
        changed(workbook(path.parent, A=CLASS), place, new)

    return make


def one_text_in_many_cells(path):
    changed(workbook(path.parent, A=CLASS), b"Anna Berg", b"a" * 500_000)
    row = b"<row>" + b'<c t="s"><v>2</v></c>' * 16_000 + b"</row>"
    changed(path, b"</sheetData>", row + b"</sheetData>")


def endless_view(path):
    with closing(sqlite3.connect(path)) as database:
        database.executescript(
            f"PRAGMA application_id = {sqlite_file.APPLICATION_ID};"
            "CREATE VIEW entries AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n)"
            " SELECT i AS rowid, '{}' AS body FROM n"
        )


BLOCK = "verify --preset bitcoin --file block.json"
SHEET = "contest students names.xlsx"
LIST = "contest students names.csv"
CHAIN = "contest check . chain.txt"

# A command, whose last word is the file; how the file is made; and a part of the sentence.
CASES = {
    "message": ("solve --zeros 1 --file message", endless, "more than 67108864 bytes"),
    "template": (
        "solve --zeros 1 --template - --file template",
        repeated(b"{nonce:[", 2 * MB),
        "'{nonce:' 250000 times",
    ),
    "block of lists": (BLOCK, repeated(b"[{}],", 60 * MB, b"[", b"1]"), "2097152 values"),
    "deep block": (BLOCK, repeated(b"[", MB), "524288 lists and objects"),
    "long number": (BLOCK, repeated(b"9", MB, b"[", b"]"), "a number or a nesting"),
    "groups of hex digits": (BLOCK, repeated(b"ab ", 30 * MB), "this one has 10000000"),
    "event": (
        "verify --preset nostr --file event.json",
        repeated(b"[],", 9 * MB, b'{"tags":[', b"[]]}"),
        "2097152 values",
    ),
    "stamp": ("verify --preset hashcash --file stamp", repeated(b":", 60 * MB), "1048576 bytes"),
    "styles": (SHEET, xml(b"</cellXfs>", b"<xf/>", 4 * MB), "524288 XML tags in its styles"),
    "wide row": (SHEET, xml(b"</sheetData>", b"<c/>", MB, b"<row>", b"</row>"), "or one row"),
    "ranges": (
        SHEET,
        xml(b"<pageMargins", b'<conditionalFormatting sqref="' + b"A1 " * 200_000 + b'"/>', 30),
        "its settings",
    ),
    "long tag": (
        SHEET,
        xml(b"</sheetData>", b"a<", 2 * MB, b"<!--", b"-->"),
        "1048576 bytes in one XML tag",
    ),
    "number format": (
        SHEET,
        xml(
            b"<fonts",
            b"[",
            500_000,
            b'<numFmts><numFmt numFmtId="0" formatCode="',
            b'"/></numFmts>',
        ),
        "1000 characters in a number format",
    ),
    "entities": (SHEET, xml(b"<sst", b'<!DOCTYPE a [<!ENTITY b "c">]>'), "is not a workbook"),
    "shared text": (SHEET, one_text_in_many_cells, "134217728 characters"),
    "endless list": (LIST, endless, "more than 67108864 bytes"),
    "long cell": (LIST, repeated(b"ab ", 18 * MB, b"name,id\n"), "16777216 characters"),
    "long name": (LIST, repeated(b"ab ", 15 * MB, b"name,id\n", b",1"), "the limit is 64"),
    "accents": (LIST, repeated(b"\xe9a ", 30 * MB, b"name,id\n"), "16777216 characters"),
    "all separators": (LIST, repeated(b"ab,cd;ef|gh\t" * 250 + b"\n", 27 * MB), "4194304 cells"),
    "long answer": (CHAIN, repeated(b"\t", 60 * MB), "1048576 characters in one line"),
    "huge chain": ("contest --port 0 --headless --data . chain.txt", huge, "268435456 bytes"),
    "ledger": ("race ledger ledger.json", repeated(b"{},", 30 * MB, b"[", b"{}]"), "and objects"),
    "view": ("race ledger sqlite:ledger.db", endless_view, "not a ledger of nonsuch"),
    "checkpoint": ("solve a --zeros 1 --checkpoint saved", huge, "not a saved search"),
    "journal": ("pool --port 0 --journal journal", huge, "not a journal"),
    "recording": ("replay recording", endless, "not a recording"),
    "study": ("study study.toml", endless, "more than 1048576 bytes"),
    "script": ("study own.py", huge, "more than 4194304 bytes"),
    "sample": ("files miner.py", huge, "exists and differs"),
    "token": ("pool --port 0 --token-file token", repeated(b"a", MB), "characters; at most"),
    "certificate": ("pool --port 0 --tls-cert certificate", huge, "must be PEM"),
}


def try_all_cases(folder):
    """Runs in a process of its own. The last line of its output names the case that has failed."""
    import resource

    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES, MEMORY_BYTES))
    for case, (command, make, sentence) in CASES.items():
        os.write(1, f"{case}\n".encode())
        signal.setitimer(signal.ITIMER_PROF, PROCESSOR_SECONDS)  # Its signal ends the process.
        (place := Path(folder, case)).mkdir()
        os.chdir(place)
        make(path := place / command.split()[-1].removeprefix("sqlite:"))
        with redirect_stderr(io.StringIO()) as errors:
            code = commands.run(command.removesuffix(" chain.txt").split())
        assert (code, sentence in errors.getvalue()) == (2, True), errors.getvalue()[-1000:]
        path.unlink()


@pytest.mark.slow
@pytest.mark.linux
@pytest.mark.timeout(900)
def test_each_hostile_file_gets_a_sentence(tmp_path):
    done = subprocess.run(
        [sys.executable, "-c", f"import {MODULE} as t; t.try_all_cases({str(tmp_path)!r})"],
        cwd=Path(__file__).parents[2],
        # openpyxl imports NumPy, which reserves memory for each processor.
        env=os.environ | {"OPENBLAS_NUM_THREADS": "1"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, (done.stdout.splitlines()[-1:], done.stderr)
    assert len(list(tmp_path.iterdir())) == len(CASES)


def test_a_full_memory_is_not_an_invalid_proof(run, monkeypatch):
    def refuse(_text):
        raise MemoryError

    monkeypatch.setattr("json.loads", refuse)
    answer = run("verify", "--preset", "bitcoin", "{}")
    assert (answer.code, "out of memory" in answer.errors) == (2, True)


def test_a_recording_of_empty_lines_ends(tmp_path):
    path = tmp_path / "recording"
    path.write_bytes(gzip.compress(RECORDING + b"\n" * MB))
    assert "more than 100000 empty or invalid lines" in read_recording(path).damage


def test_signs_in_a_text_are_not_values(monkeypatch):
    monkeypatch.setattr(json_messages, "VALUES_MAX", 10)
    monkeypatch.setattr(json_messages, "CONTAINERS_MAX", 10)
    event = {"pubkey": "a" * 64, "created_at": 1, "kind": 1, "content": '\\",[{' * 50_000 + "\\"}
    assert presets.nostr(json.dumps(event)) == presets.nostr(event)
    with pytest.raises(LocalError, match="more than 10 lists"):
        presets.nostr(json.dumps(event | {"tags": [[[[[[[[[[[]]]]]]]]]]]}))


@pytest.mark.parametrize("entry", [{}, {"a": [[[[]]], {}]}, {"transaction": "[{" * 1000}])
def test_a_ledger_that_we_wrote_is_never_too_dense(tmp_path, monkeypatch, entry):
    monkeypatch.setattr(json_file, "CONTAINERS_MAX", 1)
    with json_file.JsonLedger(tmp_path / "ledger.json").locked() as entries:
        for _ in range(100):
            entries.append(entry)
    assert json_file.JsonLedger(tmp_path / "ledger.json").read() == [entry] * 100
