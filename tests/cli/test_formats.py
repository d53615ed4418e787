"""Other targets, templates, events and blocks, as people type them and pass them on."""

import hashlib
import itertools
import json
import re

import pytest

from nonsuch.cli.inputs import chosen_target
from tests.work.test_formats import EXAMPLE, NAMECHAIN, NOSTR


def sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


WANTED = sha256("salt1234")


@pytest.mark.parametrize(
    ("option", "counts"),
    [
        (("--begins", "0xBE"), lambda digits: digits.startswith("be")),
        (("--least", "ff8".ljust(64, "0")), lambda digits: digits >= "ff8"),
        (("--least", "2**255"), lambda digits: digits >= "8"),
        (("--equals", WANTED.upper()), lambda digits: digits == WANTED),
        (("--equals", bytes.fromhex(WANTED).hex(" ")), lambda digits: digits == WANTED),
        (("--zero-bits", "9"), lambda digits: digits < "008"),
    ],
    ids=lambda each: each[0] if isinstance(each, tuple) else "",
)
def test_solve_finds_the_first_hash_that_counts_and_verify_agrees(run, option, counts) -> None:
    nonce = next(n for n in itertools.count() if counts(sha256(f"salt{n}")))
    answer = run("solve", "salt", *option)
    assert (answer.facts["nonce"], answer.facts["hash"]) == (str(nonce), sha256(f"salt{nonce}"))
    assert run("verify", "salt", "--nonce", str(nonce), *option).code == 0
    other = next(n for n in itertools.count() if not counts(sha256(f"salt{n}")))
    assert run("verify", "salt", "--nonce", str(other), *option).code == 1


@pytest.mark.parametrize("beside", [-1, 1])
def test_a_hash_beside_the_wanted_one_is_not_equal(run, beside: int) -> None:
    option = "--equals", f"{int(WANTED, 16) + beside:064x}"
    assert run("verify", "salt", "--nonce", "1234", *option).code == 1
    answer = run("solve", "salt", "--upto", "2000", *option, "--json")
    report = json.loads(answer.output)
    assert (answer.code, report["found"], report["origin"]) == (1, False, option[1])


def test_a_template_comes_from_an_option_a_pipe_or_a_file(run, tmp_path) -> None:
    template, file = '{"für": "Anna",\n "nonce": {nonce}}', tmp_path / "template.txt"
    file.write_bytes(f"{template}\n".replace("\n", "\r\n").encode("utf-16"))
    ask = "solve", "--zeros", "2", "--json", "--template"
    answers = [
        run(*ask, template),
        run(*ask, "-", stdin=template.encode()),
        run(*ask, "-", "--file", str(file)),
    ]
    (text,) = {json.loads(answer.output)["text"] for answer in answers}
    assert sha256(text).startswith("00")
    assert json.loads(text) == {"für": "Anna", "nonce": json.loads(answers[0].output)["nonce"]}


def test_a_hex_nonce_is_read_as_it_is_printed_and_never_guessed(run) -> None:
    ask = "--template", "<{nonce:06x}>", "--zeros", "2"
    facts = run("solve", *ask).facts
    digits = facts["text"].strip("<>")
    assert (facts["nonce"], facts["hash"]) == (f"0x{digits}", sha256(f"<{digits}>"))
    for nonce in (facts["nonce"], str(int(digits, 16))):
        assert run("verify", *ask, "--nonce", nonce).facts["hash"] == facts["hash"]
    assert run("verify", *ask, "--nonce", "000234").facts["hash"] == sha256("<000234>")


def test_an_alphabet_may_have_bytes_that_are_not_text(run) -> None:
    ask = "--template", r"{nonce:[\x80-\xff]{3}}", "--zeros", "2"
    report = json.loads(run("solve", *ask, "--json").output)
    assert report["characters"].encode("latin-1").hex() == report["preimage"]
    assert run("solve", *ask).facts["nonce"] == ascii(report["characters"])
    assert run("verify", *ask, "--nonce", hex(report["nonce"])).code == 0


def test_a_binary_template_keeps_its_line_endings(run) -> None:
    answer = run("verify", "--template", "-", "--binary", "--nonce", "7", stdin=b"a\r\n{nonce}\r\n")
    assert answer.facts["hash"] == sha256("a\r\n7\r\n")


@pytest.mark.parametrize("goal", [("--upto", "300"), ("--begins", "be")], ids=lambda each: each[0])
def test_an_event_never_names_zero_bits_that_it_lacks(run, goal) -> None:
    printed = run("solve", "-p", "nostr", json.dumps(EXAMPLE), *goal).output
    assert [len(tag) for tag in json.loads(printed)["tags"]] == [2]
    assert run("verify", "-p", "nostr", printed).code == 0


@pytest.mark.parametrize("vector", NOSTR["vectors"][1:3], ids=["escapes", "control characters"])
def test_an_event_goes_through_a_pipe(run, vector) -> None:
    saved = json.dumps(vector["event"], indent=2).replace("\n", "\r\n").encode("utf-8-sig")
    answer = run("solve", "--preset", "nostr", "--zeros", "3", stdin=saved)
    assert json.loads(answer.output) == vector["mined"]
    assert "sign the event" in answer.errors
    assert run("verify", "--preset", "nostr", stdin=answer.output.encode()).code == 0
    nonce = re.search(r"nonce +(\d+)", answer.errors)[1]
    assert run("verify", "-p", "nostr", "--zeros", "3", "--nonce", nonce, stdin=saved).code == 0


@pytest.mark.parametrize(
    ("changed", "options", "code"),
    [
        ({}, (), 0),
        ({}, ("--zero-bits", "21", "--nonce", "776797"), 0),
        ({}, ("--zero-bits", "22"), 1),
        ({"content": "changed"}, (), 1),
        ({"id": "0" * 64}, (), 1),
    ],
)
def test_a_finished_event_is_checked_as_it_is(run, changed, options, code: int) -> None:
    assert run("verify", "-p", "nostr", json.dumps(EXAMPLE | changed), *options).code == code


FOREIGN = EXAMPLE | {"content": "café\N{NO-BREAK SPACE}€ 👩\u200d💻 \x9b2J"}


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["cp1252", "utf-8"])
def test_an_event_keeps_its_id_in_any_encoding_of_the_terminal(run, run_process, encoding) -> None:
    ask = "solve", "-p", "nostr", json.dumps(FOREIGN), "--zeros", "1"
    printed = run_process(*ask, PYTHONIOENCODING=encoding).output  # It is read as UTF-8.
    assert json.loads(printed)["content"] == FOREIGN["content"]
    assert ("café" in printed, "\x9b" in printed) == (encoding == "utf-8", False)
    assert run("verify", "-p", "nostr", printed).code == 0
    assert json.loads(run_process(*ask, "--json", PYTHONIOENCODING=encoding).output)["found"]


def test_the_event_that_verify_finishes_is_the_one_that_solve_prints(run) -> None:
    ask = "-p", "nostr", json.dumps(FOREIGN), "--zeros", "1"
    mined = json.loads(run("solve", *ask).output)
    assert json.loads(run("verify", *ask, "--nonce", mined["tags"][0][1]).facts["text"]) == mined


@pytest.mark.parametrize("before", [["EVENT"], ["EVENT", "a subscription"]])
def test_an_event_may_stand_in_the_message_of_a_client_or_relay(run, before) -> None:
    assert run("verify", "-p", "nostr", json.dumps([*before, EXAMPLE])).code == 0
    ask = "solve", "-p", "nostr", "--zeros", "1"
    assert run(*ask, json.dumps([*before, EXAMPLE])).output == run(*ask, json.dumps(EXAMPLE)).output
    assert "is one JSON object" in run(*ask, json.dumps([*before, EXAMPLE, EXAMPLE])).errors


def test_no_event_is_printed_if_none_is_found(run) -> None:
    answer = run("solve", "-p", "nostr", json.dumps(EXAMPLE), "--zero-bits", "60", "--upto", "99")
    assert (answer.code, answer.output) == (1, "")


def test_a_whole_block_is_checked_with_its_own_nonce(run) -> None:
    assert run("verify", "-p", "namechain", NAMECHAIN["genesis"]).code == 0
    assert run("verify", "-p", "namechain", NAMECHAIN["example"]).code == 1


EVENT = "-p", "nostr", json.dumps(EXAMPLE | {"tags": []})
BLOCK = "-p", "namechain", f"{'0' * 64} {'a' * 22}"


@pytest.mark.parametrize(
    ("arguments", "advice"),
    [
        (("solve", "x", "--begins", "xyz"), "1 to 64 hex digits"),
        (("solve", "x", "--begins", "a", "--zeros", "1"), "only one of --zeros and --begins"),
        (("solve", "x", "--equals", "beef"), "64 hex digits"),
        (("solve", "-p", "nostr", json.dumps(EXAMPLE | {"x": 1e999}), "--zeros", "1"), "as JSON"),
        (("solve", "x", "--least", "beef"), "--least must be 64 hex digits, 0x…"),
        (("solve", "x", "--zero-bits", "256"), "between 0 and 255"),
        (("solve", "x", "-p", "liteminer", "--equals", WANTED), "only the first 16 hex digits"),
        (("solve", "x", "--template", "{nonce}"), "a message or --template, not both"),
        (("solve", "--template", "{nonce}", "-p", "race"), "remove --preset"),
        (("solve", "--template", "{nonce:02x}", "--upto", "256"), "from 0 to 255"),
        (("solve", *EVENT), "--zero-bits"),
        (("solve", *EVENT, "--difficulty", "20"), "write --zero-bits N"),
        (("solve", *EVENT, "--bits", "20"), "write --zero-bits N"),
        (("solve", *BLOCK, "--zeros", "0", "--start", "1e11"), "use a shorter name"),
        (("verify", *EVENT), "has no nonce yet"),
        (("solve", "-p", "namechain", f"{'0' * 64} anna TWFu"), "only decimal numbers"),
        (("verify", "x"), "add --nonce N"),
        (("submit", "1", "--template", "{nonce}", "--liteminer", "-n", "9"), "only finds the"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_a_mistake_is_told_in_one_line(run, arguments, advice: str) -> None:
    answer = run(*arguments)
    assert (answer.code, answer.output, answer.errors.count("\n")) == (2, "", 1)
    assert advice in answer.errors


def test_hex_digits_may_be_pasted_in_groups(run):
    digest = hashlib.sha256(b"x1").digest()
    below = (int.from_bytes(digest) - 1).to_bytes(32)
    for option in "--hash", "--target":
        for value, code in (digest, 0), (below, 1):
            for text in value.hex(" ", 4), f"0x{value.hex(' ', 8)}", value.hex("\n", 16):
                assert run("verify", "x", "1", option, text).code == code


def test_a_target_in_groups_of_thousands_stays_decimal():
    assert chosen_target(f"{10**63:,}".replace(",", " ")).value == 10**63
    assert chosen_target((2**240).to_bytes(32).hex("_", 4)).value == 2**240
    assert chosen_target("0xff ff").value == 0xFFFF
