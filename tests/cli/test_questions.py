"""Questions that are probably not meant as they are written, in commands and in Python."""

import json

import pytest

import nonsuch
from nonsuch import First, LocalError, Puzzle, Target
from nonsuch.support.basics import once_log

EASY = Target.from_zero_digits(2)


@pytest.fixture(autouse=True)
def _no_notice_was_given(monkeypatch):
    monkeypatch.setattr(once_log, "logged", {})


def target_read(run, *options):
    done = run("verify", "hello", "--nonce", "6", "--json", *options)
    return int(json.loads(done.output)["target"], 16), done.errors


@pytest.mark.parametrize("difficulty", [2_700, 8_192, 10_000, 26_900])
def test_a_target_that_may_be_decimal_or_hex_is_refused_with_both_spellings(run, difficulty):
    number = 0xFFFF * 2**208 // difficulty
    for option in ("--target", "--least"):
        done = run("verify", "hello", "--nonce", "6", option, str(number))
        assert (done.code, done.output) == (2, "")
    assert target_read(run, "--target", done.errors.split()[-1]) == (number, "")
    assert target_read(run, "--target", f"0x{number}") == (int(str(number), 16), "")


def test_the_same_holds_for_the_digits_of_a_short_hash(run):
    done = run("solve", "x", "--hash", "blake2b:size=8", "--target", "1234567890123456")
    assert (done.code, done.errors.split()[-1]) == (2, f"0x{1234567890123456:016x}")


@pytest.mark.parametrize(("start", "warns"), [("8", 0), ("0012345678", 0), ("7f", 0), ("329", 1)])
def test_round_targets_and_those_with_leading_zeros_are_hex(run, start, warns):
    digits = start.ljust(64, "0")
    number, errors = target_read(run, "--target", digits)
    assert (number, "read as hex" in errors) == (int(digits, 16), warns)


@pytest.mark.parametrize("bits", ["17034219", "0x17034219", "386089497", "386,089,497"])
def test_bits_are_hex_or_decimal(run, bits):
    assert target_read(run, "--bits", bits) == (0x034219 << 160, "")


@pytest.mark.parametrize("digits", ["0x6869", "0X68 0x69"])
def test_hex_digits_may_begin_with_0x(run, digits):
    done = run("solve", "--hex", digits, "--upto", "0")
    assert done.facts["hash"] == Puzzle("hi").prove(0).hexdigest


ENDLESS = [
    (Target(0x1D00FFFF), "sha256", "--bits 1d00ffff"),
    (Target.from_zero_bits(200), "md5", "md5 has only 128 bits"),
]


@pytest.mark.parametrize(("target", "function", "why"), [*ENDLESS, (EASY, "argon2id", "hours")])
def test_a_search_that_would_never_end_is_refused_on_all_ways(run, target, function, why):
    if function == "argon2id":
        pytest.importorskip("argon2")
        function += ":m=8,t=4294967295"
    for call in (
        nonsuch.first,
        nonsuch.proofs,
        lambda _, target, **named: nonsuch.search(Puzzle(**named), range(2**60), First(target)),
        lambda *asked, **named: nonsuch.submit("127.0.0.1:1", *asked, **named),
        lambda text, target, **named: nonsuch.search(text, range(2**64), First(target), **named),
    ):
        with pytest.raises(LocalError, match=why):
            call("x", target, hash=function)
    for words in (("solve",), ("submit", "127.0.0.1:1")):
        done = run(*words, "x", "--hash", function, "--target", hex(target.value))
        assert (done.code, why in done.errors) == (2, True)


@pytest.mark.parametrize(("target", "function", "why"), ENDLESS)
def test_with_an_end_it_finds_nothing_and_warns_once(target, function, why, caplog):
    for _ in range(2):
        assert nonsuch.first("x", target, hash=function, stop=10) is None
    assert caplog.text.count(why) == 1


@pytest.mark.parametrize(("target", "code"), [("0x1d00ffff", 1), ("486604799", 1), ("1d00ffff", 2)])
def test_verify_hints_at_bits_too(run, target, code):
    done = run("verify", "x", "--nonce", "1", "--target", target)
    assert (done.code, "--bits" in done.errors) == (code, True)


def test_a_preset_beside_a_puzzle_gets_a_warning(caplog):
    assert nonsuch.solve(Puzzle("x"), 1000, preset="liteminer").nonce == 919
    assert "preset='liteminer' has no effect" in caplog.text


def test_a_least_hash_that_was_meant_for_a_shorter_function_gets_a_warning(run, caplog):
    nonsuch.first(*Puzzle("x").least(0xFF00000000000000), hash="blake2b:size=8")
    done = run("solve", "x", "--hash", "blake2b", "--least", "0xff00000000000000")
    assert all("every hash reaches" in each for each in (caplog.text, done.errors))


def test_a_start_that_the_network_refuses_gets_a_warning(run, caplog):
    assert nonsuch.first("117", EASY, preset="peer", start=0).nonce == 0
    done = run("solve", "117", "--preset", "peer", "--start", "0")
    assert all("refuses nonces below 1" in each for each in (caplog.text, done.errors))


def test_python_fills_in_a_stamp_unless_it_has_a_date(run, caplog):
    new = nonsuch.first("anna@example.org", EASY, preset="hashcash")
    assert run("verify", "--preset", "hashcash", new.puzzle.preimage(new.nonce).decode()).code == 0
    dated = nonsuch.first("1:8:260101:anna:::", EASY, preset="hashcash")
    assert dated.puzzle.prefix == b"1:8:260101:anna:::"
    assert "random field stays empty" in caplog.text


@pytest.mark.parametrize(("option", "step"), [("--equals", 1), ("--least", 1), ("--target", -1)])
def test_the_last_digit_of_a_long_hash_counts(run, option, step):
    number = int(Puzzle("a", hash="sha512").prove(0).hexdigest, 16)
    for miss in (0, step):
        ask = "a", "--hash", "sha512", option, f"{number + miss:0128x}"
        assert run("verify", *ask, "--nonce", "0").code == bool(miss)
        assert ("miss the target" in run("solve", *ask, "--upto", "0").errors) == bool(miss)


HOPELESS = "will almost surely find no proof"
HARD_HEADER = "00" * 72 + "f2b9441a"


@pytest.mark.parametrize(
    ("words", "warns"),
    [
        ("x --zeros 22", True),
        ("x --ends 00000000000000000000", True),
        ("x --difficulty 1e15", True),
        ("x --zeros 12 --upto 1e9", True),
        ("--template {nonce:04x} --zeros 6", True),
        (f"{HARD_HEADER} -p bitcoin --zeros 22", True),
        (f"{'00' * 76} -p bitcoin --zeros 22", True),
        (f"{HARD_HEADER} -p bitcoin", False),
        ("x --zeros 17", False),
        ("x --zeros 22 --upto 1e6", False),
        (f"x --equals {'ab' * 32} --upto 1e9", False),
        ("x --upto 1e9", False),
    ],
)
def test_a_target_that_the_range_will_miss_gets_a_warning(run, words, warns):
    done = run("solve", *words.split(), "--timeout", "0", "--checkpoint", "off", "--threads", "1")
    assert (done.code in (1, 124), HOPELESS in done.errors) == (True, warns)


def test_python_logs_that_warning_once(caplog):
    for text in ("x", "y"):
        assert nonsuch.first(Puzzle(text, nonsuch.Hex(2)), Target.from_zero_bits(30)) is None
    assert caplog.text.count("2**30 hashes, and the range has at most 2**8 nonces") == 1
    with pytest.raises(nonsuch.SearchTimeout):
        nonsuch.solve("x", zeros=22, timeout=0)
    assert caplog.text.count(HOPELESS) == 2


def test_one_hash_and_a_search_for_shares_need_no_likely_proof(run, caplog):
    assert run("verify", "x", "--nonce", "1", "--zeros", "22").errors == ""
    goal = nonsuch.Shares(EASY, until=Target.from_zero_bits(88))
    nonsuch.search(Puzzle("x", nonsuch.Hex(2)), range(256), goal)
    assert HOPELESS not in caplog.text
