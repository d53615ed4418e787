"""What a new user writes first works, or the error says what to write."""

import decimal
import pickle

import pytest

from nonsuch import (
    Decimal,
    First,
    LocalError,
    Lowest,
    Puzzle,
    Target,
    first,
    presets,
    search,
    solve,
)

pytestmark = pytest.mark.without_llvmlite

TARGET = Target.from_zero_digits(2)


def test_text_is_taken_as_utf_8_wherever_bytes_are() -> None:
    assert Puzzle("grüß", suffix="€") == Puzzle("grüß".encode(), suffix="€".encode())
    assert hash(Puzzle(bytearray(b"x"))) == hash(Puzzle(b"x"))
    assert pickle.loads(pickle.dumps(Puzzle("x", origin=5))) == Puzzle(b"x", origin=5)
    for preset in (presets.plain, presets.liteminer, presets.race, presets.gossip):
        assert preset("grüß") == preset("grüß".encode())


def test_search_takes_a_message_as_solve_and_first_do() -> None:
    assert search("hello", range(1_001), Lowest()).proof == solve("hello", 1e3)
    found = search("hello", range(10**4), First(TARGET), preset="liteminer").proof
    assert found == first("hello", TARGET, preset="liteminer") != first("hello", TARGET)


@pytest.mark.parametrize(
    ("call", "advice"),
    [
        (lambda: first("hello", 4), "write Target.from_zero_digits(4) for a hash that begins"),
        (lambda: first("hello", "0000"), "Target.from_zero_digits(N)"),
        (lambda: first("hello", 2**240), "Target(NUMBER)"),
        (lambda: first({"a": 1}, TARGET), "json.dumps"),
        (lambda: first("hello", TARGET, stop="9"), "stop must be a whole number"),
        (lambda: solve("hello", TARGET), "write first(message, target)"),
        (lambda: solve("hello", 2.5), "upto must be a whole number"),
        (lambda: solve("\ud800", 5), "must be UTF-8 text"),
        (lambda: search("hello", 1_000, Lowest()), "write range("),
        (lambda: search("hello", range(9), Lowest), "Lowest(), First(target)"),
        (lambda: search("hello", range(9), TARGET), "First(target)"),
        (lambda: Puzzle(nonce="decimal"), "write nonsuch.Decimal()"),
        (lambda: Puzzle(nonce=Decimal), "write nonsuch.Decimal()"),
        (lambda: Puzzle(nonce=decimal.Decimal()), "write nonsuch.Decimal()"),
        (lambda: Puzzle("hello", 77), ".prove(NONCE)"),
        (lambda: Puzzle("hello").prove("77"), "write int("),
        (lambda: Puzzle("hello").prove(77).verify(4), "Target.from_zero_digits(4)"),
        (lambda: Puzzle("hello").prove(7.5), "write int("),
        (lambda: Target.from_zero_bits("16"), "write int("),
        (lambda: solve(Puzzle("a").begins("b"), 9), "puzzle, target = "),
        (lambda: first("a", Puzzle("a").begins("b")), "puzzle, target = "),
        (lambda: presets.bitcoin("00" * 40), "this one has 40"),
        (lambda: presets.gossip("data", "00" * 16), "bytes.fromhex"),
    ],
)
def test_an_error_says_what_to_write(call, advice: str) -> None:
    with pytest.raises(LocalError) as raised:
        call()
    assert advice in str(raised.value)
