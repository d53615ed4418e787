"""What a student types before reading the help: it works, or the answer says what does."""

from __future__ import annotations

import hashlib
import json
import shlex
from itertools import count

import pytest

import nonsuch
from nonsuch.networks.pool.web.actions import _no_template_hint
from nonsuch.search import arguments

ANNA = "block {nonce} of Anna"


@pytest.mark.parametrize(
    ("guess", "meant"),
    [
        ("verify hello 156056 --zeros 5", "verify hello --nonce 156056 --zeros 5"),
        ("verify --zeros 5 hello 156,056", "verify hello --nonce 156056 --zeros 5"),
        ("verify 7 8", "verify 7 --nonce 8"),
        (f"verify --template '{ANNA}' 38314", f"verify --template '{ANNA}' --nonce 38314"),
        ("help", "--help"),
        ("help solve", "solve --help"),
        ("pool help", "pool --help"),
        ("version", "--version"),
    ],
)
def test_a_guess_with_one_meaning_works(run, guess: str, meant: str) -> None:
    answer = run(*shlex.split(guess))
    assert answer == run(*shlex.split(meant))
    assert answer.code == 0


@pytest.mark.parametrize(
    ("guess", "advice"),
    [
        ("up race --demo", "the network 'race' has no demonstration"),
        ("up bitcion", "no network 'bitcion': choose from pool, race"),
        ("up race --network pool", "extra argument 'race'"),
        ("up 4", "such as --nodes 4 or --port 4"),
        ("simulate rase", "'rase'"),
        ("simulate 100", "such as --seeds 100"),
        ("peer A 6000 6001 6002", "separate the neighbours with commas"),
        ("learn 8000", "such as --port 8000"),
        ("verify block 5 --nonce 3", "put the message in quotes"),
        ("verify block 5 of Anna", "put the message in quotes"),
        ("verify hello world", "put the message in quotes"),
        ("verify hello156056", "for a finished text a target"),
        ("solve hello 5", "--zeros 5 or --upto 5; or put the message in quotes"),
        ("solve hello --trailing-zero-bits 18", "--ends 00000; it takes hex digits of four bits"),
        ("solve hello --prefix 00", "--begins"),
        ("solve hello --largest", "write --highest"),
        ("submit hello --smallest", "--upto N alone finds the lowest hash"),
        ("solve hello -z 2", "--zeros 5"),
        ("solve hello --algorithm md5", "--hash md5"),
        ("solve --message hello", "without an option"),
        ("solve hello --nonce 5", "`verify` checks a nonce"),
        ("solve hello --bits 20", "--zero-bits 20"),
        ("solve hello --target 0000", "--zeros N"),
        ("solve hello --target 00ff", "--begins"),
        ("miner localhost 7270", "localhost:7270"),
        ("submit localhost 7270 hello --zeros 3", "localhost:7270"),
        ("pool localhost:7270", "--port PORT"),
        ("mine hello", "`solve` finds a nonce"),
        ("study selfish 0.3", "an option before them"),
        ("study selfish --attacker 0,3", "write 0.3"),
        ("study stale --miners '100 200'", "write 100,200 for two values"),
    ],
)
def test_another_guess_gets_advice_that_helps(run, guess: str, advice: str) -> None:
    code, output, errors = run(*shlex.split(guess))
    assert (code, output) == (2, "")
    assert advice in errors


@pytest.mark.parametrize(
    ("guess", "nonce", "advice"),
    [
        (f"solve '{ANNA}' --zeros 1", None, "write --template before the text"),
        ("solve 'a{nonce:08x}' --preset race --upto 9", None, "write --template before the text"),
        (f"verify '{ANNA}' --nonce 38314 --zeros 5", 38314, "write --template before the text"),
        ("verify 'block 38314 of Anna' --nonce 38314 --zeros 5", 38314, "remove --nonce"),
        ("solve hello --zeros 0000", 0, "for 4 zeros, write --zeros 4"),
        ("verify hello 156056 --difficulty 5", 156056, "for 5 leading zeros, write --zeros 5"),
    ],
)
def test_a_command_that_asks_another_puzzle_keeps_its_result_and_warns(run, guess, nonce, advice):
    _, output, errors = run(*shlex.split(guess), "--json")
    report = json.loads(output)
    assert nonce in (None, report["nonce"])
    hashed = f"{shlex.split(guess)[1]}{report['nonce']}"
    assert report["hash"] == hashlib.sha256(hashed.encode()).hexdigest()
    assert advice in errors


def test_a_template_and_other_braces_get_no_warning(run) -> None:
    assert run("solve", "--template", ANNA, "--zeros", "1").errors == ""
    assert run("solve", '{"nonce": 1}', "--zeros", "1").errors == ""
    assert run("verify", "block 5", "--nonce", "5", "--zeros", "5").errors == ""


def test_python_and_the_dashboard_name_the_template_too(monkeypatch) -> None:
    for subject in (ANNA, nonsuch.Puzzle(ANNA)):
        warnings = []
        monkeypatch.setattr(arguments, "_warn", warnings.append)
        assert nonsuch.solve(subject, zeros=1).puzzle == nonsuch.Puzzle(ANNA)
        assert "template=" in warnings[0]
    assert "--template" in _no_template_hint(ANNA)
    assert _no_template_hint("block of Anna") == ""


def test_the_nonce_of_a_mask_is_shown_and_verified_as_its_characters(run) -> None:
    wanted = hashlib.sha256(b"<zk42>").hexdigest()
    ask = "--template", "<{nonce:[a-z]{2}[0-9]{2}}>", "--equals", wanted
    assert run("solve", *ask).facts["nonce"] == "zk42"
    assert run("verify", *ask, "--nonce", "zk42").code == 0
    assert run("verify", *ask, "--nonce", "zk43").code == 1
    assert "character 3" in run("verify", *ask, "--nonce", "zkk3").errors


def test_the_manual_s_way_to_trailing_zero_bits_finds_the_first_such_nonce(run) -> None:
    lines = run("solve", "x", "--ends", "00", "--count", "40").output.splitlines()
    hashes = [line.split()[1] for line in lines if line.startswith("hash")]
    by_loop = (hashlib.sha256(b"x%d" % nonce).hexdigest() for nonce in count())
    first = next(each for each in by_loop if int(each, 16) % 2**10 == 0)
    assert next(each for each in hashes if each[-3] in "048c") == first


@pytest.mark.parametrize("command", ["gossip", "peer", "ask", "race send"])
def test_a_missing_argument_shows_the_usage_and_the_example(run, command: str) -> None:
    code, _, errors = run(*command.split())
    error, usage, example = errors.splitlines()
    assert (code, error[:25]) == (2, "nonsuch: Missing argument")
    assert usage.startswith(f"Usage: nonsuch {command} [OPTIONS] ")
    assert example.startswith(f"Example: nonsuch {command} ")
