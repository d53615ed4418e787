"""Requests that make no sense: one line that says what is wrong, exit code 2, and nothing else."""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

import nonsuch
from nonsuch import LocalError
from nonsuch.cli import inputs, main, parameter_types
from nonsuch.cli.inputs import read_message
from nonsuch.support.basics import once_log
from tests.helpers.controls import WINDOWS
from tests.helpers.ports import free_port

if TYPE_CHECKING:
    from tests.cli.conftest import Run

UPTO = ("--upto", "5")
DOCTOR = ("bitcoin", "doctor", "--node", "http://127.0.0.1:1")
PEER = ("peer", "A", "0", "a.txt")
BITCOIN = ("solve", "00" * 80, "--hex", "-p", "bitcoin")

REFUSED: list[tuple[Sequence[str], str]] = [
    # The range.
    (("solve", "x", "--upto", "-5"), "--upto must be a nonce from 0 to"),
    (("solve", "x", "--upto", "2**64"), "from 0 to 18446744073709551615"),
    (("solve", "x", "--upto", "999**9999"), "--upto must have at most 100 digits"),
    (("solve", "x", "--upto", "2**300"), "not a number of 301 bits"),
    (("up", "--nodes", "999**9999"), "--nodes must have at most 100 digits"),
    (("study", "selfish", "--miners", "1:999**9999:1"), "at most 100 digits"),
    (("solve", "x", "--upto", "1.5"), "--upto must be a whole number"),
    (("solve", "x", "--upto", "1\n2"), "--upto must be a whole number"),
    (("solve", "x", "--upto", ""), "--upto must be a whole number"),
    (("solve", "x", "--upto"), "requires an argument"),
    (("solve", "x", "--upto", "1,5e6"), "a comma that does not separate thousands"),
    (("solve", "x", "--upto", "1000,000"), "write 1,500,000 or 1.5"),
    ((*BITCOIN, "--upto", "2**32"), "from 0 to 4294967295"),
    (("solve", "x", *UPTO, "--start", "6"), "the range is empty"),
    (("solve", "x", *UPTO, "--start", "-1"), "--start must be a nonce"),
    (("solve", "x", *UPTO, "--start", "x"), "--start must be a whole number"),
    (("solve", "x"), "add --upto N to find the lowest hash"),
    # The target.
    (("solve", "x", "--zeros", "64"), "between 0 and 63"),
    (("solve", "x", "--zeros", "-1"), "between 0 and 63"),
    (("solve", "x", "--zeros", "many"), "--zeros"),
    (("solve", "x", "--target", "0"), "between 1 and 2**256 - 1; 0 does not"),
    (("solve", "x", "--target", "-1"), "between 1 and 2**256 - 1"),
    (("solve", "x", "--target", "2**256"), "between 1 and 2**256 - 1"),
    (("solve", "x", "--target", "999**9999"), "a whole number below 2**256"),
    (("solve", "x", "--target", "low"), "--target must be 64 hex digits"),
    (("solve", "x", "--bits", "01003456"), "target of zero"),
    (("solve", "x", "--bits", "04923456"), "negative target"),
    (("solve", "x", "--bits", "ff123456"), "above 2**256 - 1"),
    (("solve", "x", "--bits", "xyz"), "--bits must be up to eight hex digits"),
    (("solve", "x", "--bits", "1d00ffff0"), "--bits must be up to eight hex digits"),
    (("solve", "x", "--difficulty", "0"), "a difficulty is above 0"),
    (("solve", "x", "--difficulty", "-1"), "a difficulty is above 0"),
    (("solve", "x", "--difficulty", "nan"), "--difficulty must be a finite number"),
    (("solve", "x", "--difficulty", "inf"), "--difficulty must be a finite number"),
    (("solve", "x", "--difficulty", "1e400"), "--difficulty must be a finite number"),
    (("solve", "x", "--difficulty", "hard"), "--difficulty"),
    (("solve", "x", "--zeros", "4", "--bits", "1d00ffff"), "use only one of"),
    # The message.
    (("solve", "--file", "/no/such/file", *UPTO), "cannot read /no/such/file"),
    (("solve", "--file", "/", *UPTO), "cannot read /"),
    (("solve", "x", "--file", "/no/such/file", *UPTO), "not both"),
    (("solve", "abc", "--hex", *UPTO), "must be hex digits"),
    (("solve", "zz", "--hex", *UPTO), "must be hex digits"),
    (("solve", "aa", "--hex", "--binary", *UPTO), "use --hex or --binary, not both"),
    (("solve", "a\udcffb", *UPTO), "not UTF-8 text (byte 1)"),
    (("solve", "x", "y", *UPTO), "extra argument 'y': put the message in quotes"),
    (("submit", "a:1", "x", "y", *UPTO), "extra argument 'y': put the message in quotes"),
    # The preset.
    (("solve", "x", "--preset", "nope", *UPTO), "no preset 'nope'; choose from plain, liteminer"),
    (("solve", "x", "--preset", "[red]", *UPTO), "no preset '[red]'"),
    (("solve", "x", "--preset", "bitcoin"), "a header has 80 bytes"),
    (("solve", "x", "--preset", "coordinator"), "a header has 108 bytes"),
    (("solve", "x", "--preset", "gossip"), "32-byte"),
    (("solve", "x", "--preset", "peer"), "previous proof"),
    ((*BITCOIN,), "target of zero"),
    # Threads, and what else counts.
    (("solve", "x", *UPTO, "--threads", "0"), "--threads must lie between 1 and 1024"),
    (("solve", "x", *UPTO, "--threads", "1000000"), "--threads must lie between 1 and 1024"),
    (("bench", "--threads", "0"), "--threads must lie between 1 and 1024"),
    (("bench", "--seconds", "0"), "--seconds must be above 0"),
    (("bench", "--seconds", "nan"), "--seconds must be a finite number"),
    (("bench", "--seconds", "1e9"), "at most 3600"),
    (("bench", "--rounds", "0"), "--rounds must lie between 1 and 1000"),
    (("bench", "--hash", "scrypt:p=100000"), "a measurement allows 3 s"),
    (("info", "--hash", "keccak"), "write keccak256"),
    (("bench", "--preset", "peer"), "bench does not measure the preset 'peer'"),
    (("verify", "x"), "--nonce"),
    (("verify", "x", "--nonce", "-1"), "--nonce must be a nonce"),
    (("verify", "x", "--nonce", "999**9999"), "--nonce must have at most"),
    (("verify", "--template", "{nonce:016x}", "--nonce", "2**64"), "--nonce must be a nonce"),
    (("verify", "100", "-p", "peer", "--nonce", "2**64"), "--nonce must be a nonce"),
    (("verify", "x", "-p", "race", "--nonce", "k7Qz"), "--nonce must be a whole number"),
    (("verify", "x", "-p", "race"), "add --nonce N"),
    (("verify", "--template", "{nonce}", "--zeros", "0"), "add --nonce N"),
    (("verify", "x", "--nonce", "5", "--hash", "123"), "--hash must be 64 hex digits"),
    (("verify", "x", "--nonce", "5", "--hash", "g" * 64), "--hash must be 64 hex digits"),
    # Commands and options that do not exist.
    (("solv", "x"), "No such command"),
    (("solve", "x", "--uptoo", "5"), "No such option"),
    (("--quiet",), "No such option"),
    (("info", "x"), "extra argument 'x': see nonsuch info --help"),
    # Numbers of any command.
    (("pool", "--port", "7,27"), "a comma that does not separate thousands"),
    (("pool", "--port", "70000"), "--port must lie between 0 and 65535, not 70000"),
    (("pool", "--jobs", "0"), "--jobs must be at least 1, not 0"),
    (("bitcoin", "--block-seconds", "-1"), "--block-seconds must be at least 0, not -1"),
    (
        ("bitcoin", "pool", "--node", "http://127.0.0.1:1", "--difficulty", "1e-9"),
        "--difficulty must be at least 1e-06, not 1e-09",
    ),
    (("pool", "--audit", "half"), "--audit must be a finite number"),
    (("race", "node", "A", "x"), "PORT must be a whole number"),
    (("solve", "x", "--difficulty", "1,5"), "a comma that does not separate thousands"),
    # Certificates.
    (("race", "keeper", "--tls-key", "key"), "--tls-key needs --tls-cert"),
    (
        ("race", "keeper", "--tls-cert", "/no/such/file"),
        "cannot use the certificate /no/such/file with the key in /no/such/file: no such file",
    ),
    (("race", "keeper", "--tls-cert", __file__), "both must be PEM, and belong together"),
    (("status", "--tls-ca", "/no/such/file"), "certificate /no/such/file: no such file"),
    (("status", "--tls-ca", __file__), f"cannot use the certificate {__file__}: it must be PEM"),
    (("race", "node", "A", "0", "--tls-cert", "a"), "--keep-insecure need --keep PORT"),
    # Options and requests that do not fit each other.
    (("status", "--wait"), "--wait needs a JOB to wait for"),
    (("submit", "1", "x", "--liteminer", "--zeros", "2"), "only finds the lowest hash"),
    (("submit", "1", "x", "--liteminer", *UPTO, "-p", "race"), "only finds the lowest hash"),
    (("submit", "1", "ff", "--hex", "--liteminer", *UPTO), "needs a UTF-8 message"),
    (("submit", "1", "x", "--liteminer", *UPTO, "--start", "1"), "remove --start"),
    (("submit", "1", "x", "--liteminer", *UPTO, "--detach"), "remove --detach"),
    (("submit", "1", "x", "--liteminer", *UPTO, "--priority", "1"), "remove --priority"),
    (("resume", "1", "x", "--priority", "1e7"), "--priority must lie between"),
    (("cancel",), "no JOB to cancel"),
    (("pause", "127.0.0.1:1"), "'127.0.0.1:1' is taken for the pool's address"),
    (("resume", "1", "x", "--all"), "give JOB or --all, not both"),
    (("status", "0123456789abcdef", "x"), "status shows one JOB"),
    (("bitcoin", "--headless", "--token-file", "x"), "--token-file is of no use here: --headless"),
    ((*DOCTOR, "--cookie", "a", "--password-file", "b"), "give --cookie or --password-file"),
    (("gossip", "127.0.0.1", "--payload", "/"), "cannot read payloads from /: it is a folder"),
    (("replay", "."), "cannot read .: Is a directory"),
    (("pool", "--token-file", "."), "cannot read the token from .: Is a directory"),
    ((*PEER, "--dialect", "morse"), "no dialect 'morse': choose from nonsuch, pickle, text"),
    ((*PEER, "--dialect", "text", "--dashboard", "--control"), "needs the dialect nonsuch, not te"),
    (("ask", "1", "up", "5"), "up 5 names no template: send gp, which shows the number of one"),
    (("ask", "1", "pb", "5", "--dialect", "text"), "use one of: tx SENDER CONTENT · pb · hb"),
    (("replay", "x", "--speed", "0"), "--speed must be between"),
    (("simulate", "--network", "lan"), "no network 'lan'; choose from pool, relay"),
    # Folders of users.
    (
        ("solve", "--file=~no-such-user/x", *UPTO),
        "cannot read ~no-such-user" if WINDOWS else "cannot expand the ~ in '~no-such-user/x'",
    ),
]


def check_refusal(code: object, output: str, errors: str, why: str) -> None:
    assert (code, output) == (2, "")
    assert errors.startswith("nonsuch: ")
    assert errors.endswith("\n")
    assert errors.count("\n") == 1, "one line"
    assert why in errors or why in errors.replace(os.sep, "/")


@pytest.mark.parametrize(("arguments", "why"), REFUSED, ids=lambda value: str(value)[:60])
def test_a_request_that_makes_no_sense_is_refused_in_one_line(
    arguments: Sequence[str], why: str, capfd: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit) as ended:
        main(arguments)
    check_refusal(ended.value.code, *capfd.readouterr(), why=why)


@pytest.mark.parametrize(
    ("arguments", "stdin", "why"),
    [
        (
            UPTO,
            b"",
            'no message: give one as an argument, with --file, or on standard input; use ""',
        ),
        (("--binary", *UPTO), b"", "no message"),
        (UPTO, b"\xff", "standard input is not UTF-8 text: byte 0 is 0xff"),
        (("--hex", *UPTO), b"0g", "standard input must be hex digits"),
    ],
)
def test_standard_input_that_cannot_be_a_message_is_refused(
    run: Run, arguments: Sequence[str], stdin: bytes, why: str
) -> None:
    check_refusal(*run("solve", *arguments, stdin=stdin), why=why)


def test_a_password_needs_a_user(run: Run) -> None:
    answer = run(*DOCTOR, NONSUCH_NODE_PASSWORD="secret")
    check_refusal(*answer, why="a password needs a user: write --node http://USER@HOST:PORT")
    assert "secret" not in answer.errors


def test_a_file_that_is_too_large_for_a_message_is_not_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(inputs, "MESSAGE_BYTES_MAX", 3)
    file = tmp_path / "film.mp4"
    for content in (b"abc", b"abcd"):
        file.write_bytes(content)
        with nullcontext() if content == b"abc" else pytest.raises(LocalError, match="right file"):
            assert read_message(None, file, hexadecimal=False, binary=True) == content


def test_a_file_that_is_not_text_is_refused_and_named(run: Run, tmp_path: Path) -> None:
    file = tmp_path / "picture [1].png"
    file.write_bytes(b"caf\xe9\x01")
    check_refusal(
        *run("solve", "-f", str(file), *UPTO), why=f"{file} is not UTF-8 text: byte 3 is 0xe9"
    )
    check_refusal(
        *run("solve", "-f", str(file), *UPTO), why="or use --binary to hash its bytes unchanged"
    )


def test_a_refusal_from_a_real_process_has_no_traceback(run_process: Run) -> None:
    check_refusal(*run_process("solve", *UPTO, stdin=b"\xff"), why="standard input is not UTF-8")
    check_refusal(*run_process("nonsense"), why="No such command")


def test_processor_features_that_do_not_exist_are_refused(run_process: Run) -> None:
    answer = run_process("info", NONSUCH_CPU_FEATURES="warp")
    if answer.code:  # where there is no compiler there are no features to choose from
        check_refusal(*answer, why="NONSUCH_CPU_FEATURES names 'warp'")


# Names of files.


def test_a_tilde_is_the_user_s_folder_in_whatever_names_a_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("USERPROFILE" if WINDOWS else "HOME", str(tmp_path))
    for arguments in (
        ("solve", "--file=~/x", *UPTO),
        ("race", "ledger", "~/x"),
        ("race", "ledger", "sqlite:~/x"),
    ):
        with pytest.raises(SystemExit):
            main(arguments)
        assert str(tmp_path / "x") in capfd.readouterr().err


# Messages of files.


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("ending", ["", "\n", "\r\n"])
def test_a_message_is_the_same_however_its_file_was_saved(
    tmp_path: Path, encoding: str, ending: str
) -> None:
    file = tmp_path / "message.txt"
    file.write_bytes(f"two{ending or chr(10)}grüße{ending}".encode(encoding))
    assert read_message(None, file, hexadecimal=False, binary=False) == "two\ngrüße".encode()
    assert read_message(None, file, hexadecimal=False, binary=True) == file.read_bytes()
    file.write_bytes(f"c3 9f{ending}".encode(encoding))
    assert read_message(None, file, hexadecimal=True, binary=False) == "ß".encode()


def command_with_target(name):
    more = {"submit": [f"127.0.0.1:{free_port()}"], "verify": ["--nonce", "1"]}
    return name, *more.get(name, []), "--zeros", "1"


COMMANDS = pytest.mark.parametrize("name", ["solve", "submit", "verify"])
GIT_OBJECT = b"blob 20\0a line and {nonce}\n"


@COMMANDS
@pytest.mark.parametrize("more", [(), ("--template", "-")])
@pytest.mark.parametrize("content", [GIT_OBJECT, GIT_OBJECT.decode().encode("utf-16")])
def test_input_with_a_zero_byte_is_not_text(run, tmp_path, name, more, content):
    (file := tmp_path / "object").write_bytes(content)
    ask, why = (*command_with_target(name), *more), "zero byte, so it is not text: use --binary"
    check_refusal(*run(*ask, stdin=content), why=why)
    check_refusal(*run(*ask, "--file", str(file)), why=why)


def test_a_git_object_keeps_its_line_end_with_the_option_that_the_error_names(run, tmp_path):
    ask = "solve", "--template", "-", "--hash", "sha1", "--zeros", "1", "--binary", "--json"
    report = json.loads(run(*ask, stdin=GIT_OBJECT).output)
    finished = GIT_OBJECT.replace(b"{nonce}", b"%d" % report["nonce"])
    assert report["hash"] == hashlib.sha1(finished).hexdigest()
    (file := tmp_path / "object").write_bytes(GIT_OBJECT)
    options = {"template": "-", "file": file, "hash": "sha1", "zeros": 1}
    with pytest.raises(LocalError, match="use binary=True"):
        nonsuch.solve(**options)
    assert nonsuch.solve(**options, binary=True).hexdigest == report["hash"]


@COMMANDS
@pytest.mark.parametrize(
    ("content", "form"),
    [(b"", ""), (b"", "binary"), (b" \n", "hex"), (b"\r\n", ""), (b"\xff\xfe", "")],
)
def test_a_file_without_a_message_is_refused(run, tmp_path, name, content, form):
    (file := tmp_path / "challenge").write_bytes(content)
    flags = [f"--{form}"] * bool(form)
    check_refusal(*run(*command_with_target(name), "-f", str(file), *flags), why="is empty")
    with pytest.raises(LocalError, match="is empty"):
        nonsuch.solve(file=file, zeros=1, hex=form == "hex", binary=form == "binary")


def test_an_empty_message_must_be_asked_for(run):
    check_refusal(*run("solve", "--zeros", "2", stdin=b"\n"), why="standard input is empty")
    for message in ("", "-"):
        assert run("solve", message, "--zeros", "2").facts["nonce"] == "286"


def test_the_name_of_a_file_is_hashed_with_a_warning(run, tmp_path, monkeypatch, caplog):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(once_log, "logged", {})
    Path("folder").mkdir()
    Path("input.txt").write_text("a{nonce}")
    answer = run("verify", "input.txt", "--nonce", "1")
    assert answer.facts["hash"] == hashlib.sha256(b"input.txt1").hexdigest()
    assert "'input.txt' is the name of a file" in answer.errors
    assert "use --file" in run("solve", "./input.txt", *UPTO).errors
    assert "use --file" in run("submit", "7270", "input.txt", "--hex", *UPTO).errors
    assert "use --template - --file PATH" in run("solve", "--template", "input.txt", *UPTO).errors
    for words in (["folder"], ["x" * 5000], ["--template", "-", "--file", "input.txt"]):
        assert run("solve", *words, *UPTO).errors == ""
    assert nonsuch.solve("input.txt", upto=0).digest == hashlib.sha256(b"input.txt0").digest()
    assert "use file=PATH" in caplog.text


def test_an_argument_is_utf_8_whatever_the_locale_takes_it_for(monkeypatch):
    """Python has decoded "€" as Latin-1 before any code of ours runs."""
    monkeypatch.setattr("os.fsencode", lambda text: text.encode("latin-1"))
    assert parameter_types._argument_as_utf_8("\xe2\x82\xac") == "€"


@pytest.mark.parametrize(
    ("typed", "read"),
    [
        ("", ""),
        ("pool --dashboard", "pool --dashboard="),
        ("pool --dashboard 8080", "pool --dashboard 8080"),
        ("pool --dashboard --json", "pool --dashboard= --json"),
        ("gossip --dashboard 127.0.0.1:5000", "gossip --dashboard= 127.0.0.1:5000"),
        ("solve -- --dashboard", "solve -- --dashboard"),
    ],
)
def test_an_option_that_may_have_a_value_takes_only_a_number(typed: str, read: str) -> None:
    assert parameter_types.fill_optional_values(typed.split()) == read.split()
