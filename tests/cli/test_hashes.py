"""`--hash`, and the presets hashcash and litecoin, against hashlib and the real programs' data."""

import hashlib
import itertools
import json
import shutil
import subprocess
import time
from pathlib import Path

import pytest

import nonsuch
from nonsuch import LocalError, presets
from tests.helpers.needs import lacks
from tests.work.test_formats import EXAMPLE

DATA = Path(__file__).parents[1] / "data"
HASHCASH = json.loads((DATA / "hashcash.json").read_text())
LITECOIN = json.loads((DATA / "litecoin.json").read_text())

FUNCTIONS = {
    "SHA3-224": lambda data: hashlib.sha3_224(data).hexdigest(),
    "sha512": lambda data: hashlib.sha512(data).hexdigest(),
    "blake2b:size=5": lambda data: hashlib.blake2b(data, digest_size=5).hexdigest(),
    "scrypt:n=4": lambda data: hashlib.scrypt(data, salt=data, n=4, r=1, p=1, dklen=32).hex(),
}


@pytest.mark.parametrize("name", FUNCTIONS)
def test_each_kind_of_target_counts_the_digits_of_the_function(run, name) -> None:
    hashes = [FUNCTIONS[name](b"a%db" % nonce) for nonce in range(300)]
    width, lowest, highest = len(hashes[0]), min(hashes), max(hashes)
    for option, counts in {
        ("--zeros", "1"): lambda each: each < "1",
        ("--begins", "b"): lambda each: each[0] == "b",
        ("--equals", hashes[77]): lambda each: each == hashes[77],
        ("--target", lowest): lambda each: each <= lowest,
        ("--least", highest): lambda each: each >= highest,
        ("--target", "1".ljust(width, "0")): lambda each: each < "1",
    }.items():
        ask = "--template", "a{nonce}b", "--hash", name, *option
        nonce = next(nonce for nonce, each in enumerate(hashes) if counts(each))
        facts = run("solve", *ask, "--upto", "299").facts
        assert (facts["nonce"], facts["hash"]) == (str(nonce), hashes[nonce])
        assert run("verify", *ask, "--nonce", str(nonce), "--hash", hashes[nonce]).code == 0
        other = next(nonce for nonce, each in enumerate(hashes) if not counts(each))
        assert run("verify", *ask, "--nonce", str(other)).code == 1


def test_verify_takes_the_function_and_the_hash_in_any_order(run) -> None:
    right = hashlib.blake2s(b"x1").hexdigest()
    for values in itertools.permutations(("--hash=blake2s", f"--hash={right}")):
        report = json.loads(run("verify", "x", "--nonce", "1", *values, "--json").output)
        assert (report["function"], report["hash_matches"]) == ("blake2s", True)
    assert run("verify", "x", "--nonce", "1", "--hash", right).code == 1


def test_verify_compares_all_of_a_long_hash(run) -> None:
    wrong = hashlib.sha512(b"x1").hexdigest()[:64].ljust(128, "0")
    for option in ("--hash", "--equals"):
        assert run("verify", "x", "--nonce", "1", "--hash", "sha512", option, wrong).code == 1


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (("solve", "x", "--hash", "md5", "--zeros", "33"), "md5 has only 128 bits"),
        (("solve", "x", "--hash", "sha2", "--zeros", "1"), "no hash function 'sha2': choose"),
        (("solve", "-p", "nostr", json.dumps(EXAMPLE), "--hash", "md5"), "is its sha256"),
        (("verify", "x", "--nonce", "1", "--hash", "a" * 40), "such as --hash sha1"),
        (("verify", "-p", "litecoin", "--hex", "00" * 72 + "ffff001d"), "no nonce yet"),
        (("verify", "-p", "hashcash", "anna@example.org"), "is not a stamp"),
        (("verify", "-p", "hashcash", "0:040308:anna:f2361c24"), "a stamp of version 0"),
        (("verify", "-p", "hashcash", "1:0::anna::r:1"), "has no date"),
        (("verify", "-p", "hashcash", "1:0:250314:anna::r:-1"), "COUNTER of a stamp"),
        (("verify", "-p", "hashcash", "1:161:250314:anna::r:1"), "from 0 to 160"),
        (("verify", "-p", "hashcash", "1:0:25:a::r:1\n1:0:25:b::r:1"), "several lines"),
        (("solve", "-p", "hashcash", "1:8:20250314:anna:::"), "must be YYMMDD"),
        (("solve", "-p", "hashcash", "https://example.org"), "no field has a colon"),
        (("solve", "-p", "hashcash", "jörg"), "characters of ASCII"),
        (("solve", "-p", "hashcash", "a" * 257), "1 to 256 characters"),
    ],
)
def test_what_cannot_be_meant_is_refused(run, arguments, said) -> None:
    answer = run(*arguments)
    assert (answer.code, answer.output) == (2, "")
    assert said in answer.errors


# Hashcash.


def accepted(stamp: str, bits: int, resource: str, *more: str) -> bool:
    if shutil.which("hashcash") is None:
        lacks("hashcash", "the program hashcash is not installed")
    command = ["hashcash", "-cqy", *more, "-b", str(bits), "-r", resource, stamp]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def test_the_real_program_accepts_our_stamps(run) -> None:
    for resource in ("Anna@example.org", "x", "x" * 256):
        stamp = run("solve", "-p", "hashcash", resource, "--zero-bits", "9").output.strip()
        assert accepted(stamp, 9, resource)
        assert not accepted(stamp, 10, resource)
    assert accepted(run("solve", "-p", "hashcash", "1:7::bob:a=1,2;b::").output.strip(), 7, "bob")
    assert accepted(nonsuch.stamp("bob", 8), 8, "bob")


def test_a_new_stamp_has_today_s_date_and_is_unlike_the_last(run) -> None:
    before = time.strftime("%y%m%d", time.gmtime())
    printed = run("solve", "-p", "hashcash", "--zero-bits", "6", stdin=b"anna\r\n").output
    one, other = printed.strip().split(":"), nonsuch.stamp("anna", 6).split(":")
    assert {one[2], other[2]} <= {before, time.strftime("%y%m%d", time.gmtime())}
    assert (one[1], one[3]) == (other[1], other[3]) == ("6", "anna")
    assert one[5] != other[5]
    assert run("verify", "-p", "hashcash", printed).code == 0
    with pytest.raises(LocalError, match=r"nonsuch\.stamp\(RESOURCE\)"):
        presets.hashcash("anna")


def test_a_nonce_and_the_padding_always_share_the_last_block() -> None:
    for length in range(1, 130):
        puzzle = presets.hashcash(f"1:20:250314:{'a' * length}::r:")
        assert len(puzzle.preimage(2**64 - 1)) + 9 <= len(puzzle.prefix) // 64 * 64 + 64


@pytest.mark.parametrize("vector", HASHCASH["stamps"], ids=lambda each: each["options"][:20])
def test_a_stamp_of_the_real_program_is_worth_its_bits(run, vector) -> None:
    saved, bits = vector["printed"].replace("\n", " \r\n").encode(), vector["bits"]
    ask = "verify", "-p", "hashcash", "--json"
    report = json.loads(run(*ask, stdin=saved).output)
    assert report["valid"]
    assert (report["stamp"]["bits"], report["stamp"]["resource"]) == (bits, vector["resource"])
    assert "2025-03-14 09:26:53".startswith(report["stamp"]["date"])
    assert vector["printed"].strip().endswith(report["nonce_text"][-3:])
    assert run(*ask, "--zero-bits", str(bits + 1), stdin=saved).code == 1


@pytest.mark.parametrize(
    ("named", "real", "asked", "is_valid"),
    [(6, 6, 6, True), (6, 8, 4, True), (6, 8, 8, False), (8, 6, 6, False)],
)
def test_only_bits_that_a_stamp_names_and_has_count(run, named, real, asked, is_valid) -> None:
    stamps = (f"1:{named}:250314:anna::r:{counter:x}=" for counter in itertools.count())
    number = lambda text: int.from_bytes(hashlib.sha1(text.encode()).digest())  # noqa: E731
    stamp = next(each for each in stamps if number(each).bit_length() == 160 - real)
    answer = run("verify", "-p", "hashcash", stamp, "--zero-bits", str(asked))
    assert answer.facts["bits"].startswith(f"{named} named, {real} in the hash")
    assert (answer.code == 0) == is_valid == accepted(stamp, asked, "anna", "-e", "0")


# Litecoin.


@pytest.mark.parametrize("block", LITECOIN["blocks"], ids=lambda each: each["hash"][10:16])
def test_a_real_header_is_valid_and_its_nonce_is_found_again(run, block) -> None:
    ask = "-p", "litecoin", "--hex", block["header"]
    answer = run("verify", *ask, "--hash", block["hash"])
    nonce = int.from_bytes(bytes.fromhex(block["header"][-8:]), "little")
    assert (answer.code, answer.facts["nonce"]) == (0, str(nonce))
    assert run("verify", *ask, "--nonce", str(nonce + 1)).code == 1
    report = json.loads(run("solve", *ask, "--start", str(nonce - 20), "--json").output)
    assert (report["nonce"], report["hash"]) == (nonce, block["hash"])


def test_the_id_of_a_block_is_not_its_proof(run) -> None:
    genesis = LITECOIN["genesis"]
    ask = "verify", "--hex", genesis["header"], "--hash", genesis["id"]
    answer = run(*ask, "-p", "litecoin")
    assert (answer.code, answer.facts["claimed"]) == (0, "the same as the id")
    assert answer.facts["nonce"] == str(genesis["nonce"])
    answer = run(*ask, "-p", "bitcoin")
    assert (answer.facts["claimed"], answer.facts["meets"]) == ("the same", "it no")
