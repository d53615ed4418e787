"""`nonsuch verify`: one hash, by hashlib, and a verdict as an exit code."""

from __future__ import annotations

import hashlib
import itertools
import json
import random
import shutil
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec
import pytest

from nonsuch import Target
from nonsuch.work.proof_diagnosis import cause_of_hash, cause_of_work
from nonsuch.work.questions import Subject
from tests.helpers.needs import lacks

if TYPE_CHECKING:
    from tests.cli.conftest import Run

GENESIS = (
    "0100000000000000000000000000000000000000000000000000000000000000000000003ba3edfd7a7b12b27ac7"
    "2c3e67768f617fc81bc3888a51323a9fb8aa4b1e5e4a29ab5f49ffff001d1dac2b7c"
)
GENESIS_HASH = "000000000019d6689c085ae165831e934ff763ae46a2a6c172b3f1b60a8ce26f"
RACE = ("Your transaction data", "--preset", "race", "--nonce")
RACE_HASH = "0000bf0a77edb0125687c4925f616e5e80fdf9dc83320c99067f650ed58a52c0"


class Report(msgspec.Struct, forbid_unknown_fields=True):
    """What `--json` promises."""

    nonce: int
    nonce_text: str
    hash: str
    compared: int
    hash_matches: bool | None
    meets_target: bool | None
    target: str | None
    valid: bool


def test_the_first_bitcoin_block_is_valid(run: Run) -> None:
    arguments = ("verify", GENESIS, "--hex", "-p", "bitcoin", "--nonce", "2083236893")
    answer = run(*arguments, "--hash", GENESIS_HASH.upper())
    assert (answer.code, answer.errors) == (0, "")
    assert answer.facts["hash"] == GENESIS_HASH
    assert answer.facts["claimed"] == "the same"
    assert answer.facts["meets"] == "it yes"
    assert answer.facts["target"] == f"{0xFFFF << 208:064x}"


def test_a_nonce_beside_it_is_not(run: Run) -> None:
    answer = run("verify", *RACE, "4118", "--hash", RACE_HASH)
    assert answer.code == 1
    assert answer.facts["claimed"] == "a different hash"
    assert answer.facts["meets"] == "it no"


def test_a_target_given_outranks_the_preset_s_own(run: Run) -> None:
    assert run("verify", *RACE, "4117").code == 0
    assert run("verify", *RACE, "4117", "--zeros", "5").code == 1
    assert run("verify", *RACE, "4118", "--zeros", "0").code == 0


def test_equal_to_the_target_is_enough(run: Run) -> None:
    assert run("verify", *RACE, "4117", "--target", RACE_HASH).code == 0
    below = f"{int(RACE_HASH, 16) - 1:064x}"
    assert run("verify", *RACE, "4117", "--target", below).code == 1


def test_json_holds_every_fact(run: Run) -> None:
    answer = run("verify", *RACE, "4117", "--hash", "0" * 64, "--json")
    assert msgspec.json.decode(answer.output, type=Report) == Report(
        nonce=4117,
        nonce_text="4117",
        hash=RACE_HASH,
        compared=int(RACE_HASH, 16),
        hash_matches=False,
        meets_target=True,
        target="0000" + 60 * "f",
        valid=False,
    )
    assert answer.code == 1


def test_without_hash_or_target_there_is_nothing_to_refuse(run: Run) -> None:
    answer = run("verify", "--nonce", "1", "--json", stdin=b"x\n")
    report = msgspec.json.decode(answer.output, type=Report)
    assert (report.hash_matches, report.meets_target, report.valid) == (None, None, True)
    assert answer.code == 0


def test_the_short_number_of_liteminer_s_wire(run: Run) -> None:
    path = Path(__file__).parents[1] / "data" / "vectors" / "pool.json"
    vector = json.loads(path.read_text())["vectors"][-1]
    nonce = str(vector["nonce"])
    answer = run("verify", vector["message"], "-p", "liteminer", "--nonce", nonce, "--json")
    assert msgspec.json.decode(answer.output, type=Report).compared == vector["value"]


def sha256(text):
    return hashlib.sha256(text.encode("latin-1")).hexdigest()


def test_a_check_that_was_not_made_is_named(run):
    ask = "verify", "x", "--nonce", "1"
    assert run(*ask).facts["note"].startswith("nothing was checked")
    assert "nothing was checked" in run(*ask, "--json").errors
    assert (
        run(*ask, "--hash", f"0x{sha256('x1')}").facts["note"].startswith("not checked: the work")
    )
    assert "note" not in run(*ask, "--zeros", "0").facts


def test_a_nonce_that_the_network_refuses_is_invalid(run):
    answer = run("verify", "117", "-p", "peer", "--nonce", "0")
    assert (answer.code, answer.facts["hash"][:2]) == (1, "00")
    assert "refuses nonces below 1" in answer.facts["cause"]


# A nonce as it stands in the text.


def test_leading_zeros_count_if_only_they_make_the_proof(run):
    answer = run("verify", "hello", "--nonce", "00004568", "--zeros", "3")
    assert (answer.code, answer.facts["text"]) == (0, "hello00004568")
    assert "but not in 'hello4568'" in answer.errors
    answer = run("verify", "hello", "--nonce", "00004568", "--zeros", "0")
    assert (answer.code, answer.facts["hash"]) == (0, sha256("hello4568"))
    assert answer.errors.endswith("the hashed text is 'hello4568'\n")
    answer = run("verify", "hello", "--nonce", "00004568", "--zeros", "4")
    assert (answer.code, "'hello00004568' is invalid too" in answer.errors) == (1, True)


def test_a_network_that_sends_numbers_never_hashes_leading_zeros(run):
    answer = run("verify", "hello", "-p", "race", "--nonce", "00004568", "--zeros", "3")
    assert (answer.code, "the hashed text is 'hello4568'" in answer.errors) == (1, True)


@pytest.mark.parametrize(
    ("form", "typed", "hashed", "warns"),
    [
        ("06d", "000042", "000042", False),
        ("06d", "42", "000042", False),
        ("06d", "00000042", "000042", True),
        ("x", "1234", "4d2", True),
        ("x", "1e3", "1e3", False),
        ("x", "0x1234", "1234", False),
        ("x", "00FF", "ff", True),
        ("08X", "12345678", "00BC614E", True),
        ("08X", "0000BEEF", "0000BEEF", False),
        ("08X", "0000beef", "0000BEEF", True),
        ("04x", "1234", "04d2", True),
        ("04x", "1e3", "03e8", True),
        ("[a-z0-9]{4}", "1234", "1234", False),
        ("[a-z0-9]{4}", "0x1f", "0x1f", False),
        ("[a-z]{1,3}", "ab", "ab", False),
    ],
)
def test_a_nonce_is_never_misread_silently(run, form, typed, hashed, warns):
    answer = run("verify", "--template", f"<{{nonce:{form}}}>", "--nonce", typed)
    assert answer.facts["hash"] == sha256(f"<{hashed}>")
    assert f"'<{hashed}>'" in answer.errors if warns else not answer.errors


@pytest.mark.parametrize("form", ["04x", "x"])
def test_a_decimal_nonce_does_not_get_the_work_of_the_same_digits_in_hex(run, form):
    ask = "--template", f"{{nonce:{form}}}", "--nonce", "1234", "--hash", sha256("1234")
    answer = run("verify", *ask)
    assert (answer.code, "write 0x1234" in answer.errors) == (1, True)


@pytest.mark.parametrize("typed", ["123", "0x0", "abcD", "", "٣"])
def test_other_characters_than_those_of_the_alphabet_are_refused(run, typed):
    answer = run("verify", "--template", "{nonce:[a-z0-9]{4}}", "--nonce", typed)
    assert (answer.code, "nonce must be" in answer.errors) == (2, True)


def test_finished_texts_keep_their_leading_zeros(run):
    block = f"{'0' * 64} anna 007"
    assert run("verify", "-p", "namechain", block).facts["hash"] == sha256(block)
    event = {"pubkey": "a" * 64, "created_at": 1, "kind": 1, "tags": [["nonce", "007"]]}
    event["content"] = ""
    right = sha256(json.dumps([0, *event.values()], separators=(",", ":")))
    ask = "verify", "-p", "nostr"
    assert run(*ask, json.dumps(event | {"id": right})).code == 0
    assert run(*ask, json.dumps(event | {"id": right, "tags": [["nonce", "07"]]})).code == 1
    answer = run(*ask, json.dumps(event | {"tags": []}), "--nonce", "007", "--hash", right)
    assert json.loads(answer.facts["text"]) == event | {"id": right}


# Causes.


@pytest.mark.parametrize(
    ("claimed", "cause"),
    [
        (bytes.fromhex(sha256("cafe77"))[::-1].hex(), "has its bytes reversed"),
        (sha256("cafe77\n"), "a line end is hashed too"),
        (sha256("cafe\n77"), "the message has a line end"),
        (sha256("cafe 77"), "blanks stand between"),
        (sha256("77cafe"), "the order is the nonce and the message"),
        (sha256("\xca\xfe77"), "Add --hex"),
    ],
)
def test_a_wrong_hash_gets_its_cause(run, claimed, cause):
    ask = "verify", "cafe", "--nonce", "77", "--hash", claimed
    answer = run(*ask)
    assert (answer.code, cause in answer.facts["cause"]) == (1, True)
    assert json.loads(run(*ask, "--json").output)["cause"] == answer.facts["cause"]


def test_a_hash_that_was_compared_backwards_is_named_unless_luck_explains_it(run):
    nonce = next(n for n in itertools.count() if sha256(f"x{n}").endswith("0000"))
    ask = "verify", "x", "--nonce", str(nonce), "--zeros"
    assert "read little-endian" in run(*ask, "4").facts["cause"]
    assert "cause" not in run(*ask, "2").facts


@pytest.mark.parametrize("function", [None, "blake2b:size=4"])
def test_random_work_gets_no_cause(function):
    rng = random.Random(1)
    for bits in range(1, 200):
        subject = Subject.of(rng.randbytes(9), "plain", function)
        proof = subject.puzzle.prove(rng.getrandbits(32))
        assert cause_of_work(subject, proof, Target.from_zero_bits(bits % 24)) is None
        assert cause_of_hash(subject, proof, rng.randbytes(len(proof.digest)).hex()) is None


# Mails. The stamps are the example of hashcash's manual, and one that has lost its work.

STAMP = "1:24:040806:foo::511801694b4cd6b0:1e7297a"
GOOD, BAD = f"X-Hashcash: {STAMP}\n", f"X-Hashcash: {STAMP.replace('foo', 'bar')}\n"
MAILS = {
    "plain": (f"To: foo\n{GOOD}Subject: hello\n\nText\n", 0),
    "mbox": (f"From anna@example.org Fri Aug  6 10:00:00 2004\n{GOOD}\nText\n", 0),
    "folded": (f"To: foo\nx-hashcash:\n {STAMP[:20]}\n\t{STAMP[20:]}\nCc: a\n\n", 0),
    "latin-1": (f"Subject: Grüße\n{GOOD}\nGrüße\n", 0),
    "multipart": (f"Content-Type: multipart/mixed; boundary=a\n{GOOD}\n--a\n\n--a--\n", 0),
    "other name": (f"To: foo\nHashcash: {STAMP}\n\n", 0),
    "second is valid": (f"{BAD}{GOOD}\n", 0),
    "first is no stamp": (f"X-Hashcash: nonsense\n{GOOD}\n", 0),
    "invalid": (f"To: foo\n{BAD}{BAD}\n", 1),
    "none": ("To: foo\n\nText\n", 2),
    "quoted": (f"To: foo\n{BAD}\n> {GOOD}", 1),
}


@pytest.mark.parametrize("end", ["\n", "\r\n"], ids=["LF", "CRLF"])
@pytest.mark.parametrize("name", MAILS)
def test_a_mail_gets_the_verdict_of_the_real_program(run, name, end):
    text, code = MAILS[name]
    mail = text.replace("\n", end).encode("latin-1")
    assert run("verify", "-p", "hashcash", "--zero-bits", "20", stdin=mail).code == code
    if shutil.which("hashcash") is None:
        lacks("hashcash", "the program hashcash is not installed")
    command = ["hashcash", "-cqyX", "-e", "0", "-b", "20"]
    done = subprocess.run(command, input=mail, capture_output=True, check=False)
    assert (done.returncode == 0) == (code == 0)


@pytest.mark.parametrize(
    ("mail", "advice"),
    [
        (f"To: foo\n\n{GOOD}", "a stamp in the body does not count"),
        (f"To: foo,\nbar\n{GOOD}", "ends at the invalid line 'bar'"),
        (f"To: foo\n{GOOD.replace('foo', 'jörg')}", "must be UTF-8"),
        (GOOD * 1001, "at most 1000"),
        ("To: foo\n" * 2**17 + GOOD, "give only its stamp"),
    ],
    ids=lambda each: each[-12:],
)
def test_a_mail_without_a_readable_stamp_is_refused(run, mail, advice):
    answer = run("verify", "-p", "hashcash", stdin=mail.encode("latin-1"))
    assert (answer.code, advice in answer.errors) == (2, True)


def test_each_stamp_of_a_mail_has_its_own_verdict(run):
    ask = "verify", "-p", "hashcash", BAD + GOOD
    report = json.loads(run(*ask, "--json").output)
    verdicts = [(each["stamp"]["resource"], each["valid"]) for each in (report, *report["stamps"])]
    assert verdicts == [("foo", True), ("bar", False), ("foo", True)]
    assert "stamps   1 of 2 valid" in run(*ask).output
    assert run(*ask[:-1], f"X-Hashcash:\n{STAMP}").code == 0


# Proofs of other programs, which no search of ours could find.


def check_hash(run, text, *ask):
    """The command hashes this text, and tells it from another one. Returns its report."""
    answer = run("verify", *ask, "--hash", sha256(text))
    assert (answer.code, answer.errors) == (0, "")
    assert run("verify", *ask, "--hash", sha256(text + "x")).code == 1
    return json.loads(run("verify", *ask, "--hash", sha256(text), "--json").output)


@pytest.mark.parametrize("nonce", ["1ff8640245", "00FF", "k7Qz", "e" * 128, "9" * 5000])
def test_a_nonce_that_is_not_a_number_is_hashed_as_it_is(run, nonce):
    report = check_hash(run, f"a b{nonce}", "a b", "--nonce", nonce)
    assert (report["nonce"], report["nonce_text"]) == (None, nonce)


@pytest.mark.parametrize(
    ("form", "typed", "hashed", "number"),
    [
        ("", "2**64", str(2**64), 2**64),
        ("", "8" * 150, "8" * 150, int("8" * 150)),
        (":030d", str(2**70), f"{2**70:030d}", 2**70),
        (":x", "ab" * 64, "ab" * 64, int("ab" * 64, 16)),
        (":024X", hex(2**70), f"{2**70:024X}", 2**70),
        (":[a-zA-Z0-9]{16}", "Zq3kXw9PbT000001", "Zq3kXw9PbT000001", None),
        (":[a-z]{20}[0-9]", "z" * 20 + "7", "z" * 20 + "7", None),
    ],
)
def test_a_nonce_may_have_more_than_64_bits(run, form, typed, hashed, number):
    ask = "--template", f"<{{nonce{form}}}>", "--nonce"
    assert check_hash(run, f"<{hashed}>", *ask, typed)["nonce"] == number
    check_hash(run, f"<{hashed}>", *ask, run("verify", *ask, typed).facts["nonce"])


def test_a_long_nonce_is_not_misread_silently_either(run):
    answer = run("verify", "--template", "{nonce:024x}", "--nonce", "8" * 24)
    assert f"write 0x{'8' * 24}" in answer.errors
    padded = "0" * 70 + "1"
    assert run("verify", "x", "--nonce", padded, "--hash", sha256(f"x{padded}")).code == 0


@pytest.mark.parametrize("alphabet", [r"\x00\xff\x0a'\x22\\ x0", r"\x09\x0d\xe9n\\"])
def test_each_nonce_is_read_as_solve_prints_it(run, alphabet):
    ask = "--template", f"<{{nonce:[{alphabet}]{{1,2}}}}>"
    lines = run("solve", *ask, "--zeros", "0", "--count", "99").output.splitlines()
    nonces, hashes = ([n[9:] for n in lines if n.startswith(word)] for word in ("nonce", "hash"))
    assert len(nonces) >= 30
    for printed, claimed in zip(nonces, hashes, strict=True):
        pasted = printed[1:-1] if len(printed) > 2 and printed[0] in "'\"" else printed
        for typed in {printed, pasted}:
            assert run("verify", *ask, "--nonce", typed, "--hash", claimed).code == 0, typed


@pytest.mark.parametrize("nonce", ["0zQ", "9" * 26, "-1", "", 'a"b\\\n', "grüße 🙂"])
def test_the_nonce_of_a_nostr_event_is_any_text(run, nonce):
    event = {"pubkey": "a" * 64, "created_at": 1, "kind": 1, "tags": [["nonce", nonce, "0"]]}
    event["content"] = "hello"
    hashed = json.dumps([0, *event.values()], separators=(",", ":"), ensure_ascii=False)
    event["id"] = hashlib.sha256(hashed.encode()).hexdigest()
    ask = "verify", "-p", "nostr"
    assert run(*ask, json.dumps(event)).code == 0
    shown = json.loads(run(*ask, json.dumps(event), "--json").output)["nonce_text"]
    assert f'["nonce","{shown}","0"]' in hashed
    assert run(*ask, json.dumps(event | {"content": "edited"})).code == 1


def test_the_nonce_of_a_namechain_block_may_have_letters(run):
    block = f"{'0' * 64} anna TWFu"
    check_hash(run, block, "-p", "namechain", block, "--zeros", "0")


def test_a_finished_text_needs_no_nonce(run):
    answer = run("verify", "--zeros", "5", stdin=b"hello156056\n")
    assert (answer.code, answer.facts["hash"]) == (0, sha256("hello156056"))
    assert "nonce" not in answer.facts
    answer = run("verify", "hello", "--zeros", "5")
    assert (answer.code, "without --nonce" in answer.facts["note"]) == (1, True)
    assert check_hash(run, "a 1 b", "a 1 b")["nonce"] is None
    assert "line end" in run("verify", "a1", "--hash", sha256("a1\n")).facts["cause"]


@pytest.mark.parametrize("nonce", ["3e10", "00e1", "12E4", "ab+/cQ==", "a-b_c", "é"])
def test_a_nonce_with_letters_counts_as_it_is_written(run, nonce):
    claimed = hashlib.sha256(f"hello{nonce}".encode()).hexdigest()
    assert run("verify", "hello", "--nonce", nonce, "--hash", claimed).code == 0
    assert run("verify", "hallo", "--nonce", nonce, "--hash", claimed).code == 1
