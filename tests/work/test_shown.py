"""What Python shows of a target, a puzzle or a proof can be read, and pasted back."""

import pickle
import random
from dataclasses import replace

import msgspec
import pytest

import nonsuch
from nonsuch import First, Hex, LocalError, Lowest, Proof, Puzzle, Shares, Target, presets

GENESIS = bytes.fromhex(  # Bitcoin's first header
    "01000000" + "00" * 32 + "3ba3edfd7a7b12b27ac72c3e67768f617fc81bc3888a51323a9fb8aa4b1e5e4a"
    "29ab5f49ffff001d1dac2b7c"
)
EASY = Target.from_zero_bits(4)


def pasted(value: object) -> object:
    return eval(repr(value), {name: getattr(nonsuch, name) for name in nonsuch.__all__})


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (Target.from_bits(0x1D00FFFF), f"Target(0x00000000ffff{'0' * 52}, zero_bits=32)"),
        (Target.exact(), "Target.exact()"),
        (First(EASY), f"First(target=Target(0x0{'f' * 63}, zero_bits=4))"),
        (Puzzle(), "Puzzle()"),
        (Puzzle("<b>grüß</b>\n"), r"Puzzle('<b>grüß</b>\n')"),
        (Puzzle("\x1b[2J"), "Puzzle(bytes.fromhex('1b5b324a'))"),
        (
            Puzzle("a", Hex(8), b"\xff\x00", "sha1"),
            "Puzzle('a', nonce=Hex(width=8), suffix=bytes.fromhex('ff00'), hash='sha1')",
        ),
        (Puzzle("a").begins("beef")[0], f"Puzzle('a', origin=0xbeef{'0' * 60})"),
        (
            presets.gossip("hello"),
            f"Puzzle(b'hello' + bytes.fromhex('{'00' * 32}'), nonce=Raw(size=8, order='big'))",
        ),
        (
            presets.bitcoin(GENESIS).prove(2083236893),
            "Proof(nonce=2083236893,"
            " hexdigest='000000000019d6689c085ae165831e934ff763ae46a2a6c172b3f1b60a8ce26f',"
            f" zero_bits=43, puzzle=Puzzle(bytes.fromhex('{GENESIS[:76].hex()}'),"
            " nonce=Raw(size=4, order='little'), hash='sha256d', order='little'))",
        ),
    ],
    ids=lambda each: type(each).__name__,
)
def test_a_value_shows_hex_and_zero_bits_and_can_be_pasted(value: object, text: str) -> None:
    assert repr(value) == text
    assert pasted(value) == value == pickle.loads(pickle.dumps(value))


@pytest.mark.parametrize("order", ["big", "little"])
def test_a_proof_of_any_bytes_can_be_pasted(order: str) -> None:
    rng = random.Random(1)
    for _ in range(200):
        text = "".join(rng.choices("ab '\"\\\r\0ü\x9b\u202e😀", k=rng.randrange(9)))
        data = rng.randbytes(rng.randrange(5))
        proof = Puzzle(text.encode() + data, suffix=data, hash="md5", order=order).prove(7)
        assert pasted(proof) == proof
        assert repr(proof).isprintable()


def test_a_long_text_is_shortened_and_cannot_be_pasted_by_mistake() -> None:
    puzzle = Puzzle("€" * 1_000, suffix=bytes(500))
    assert repr(puzzle) == (
        f"Puzzle('{'€' * 13}'… <3,000 bytes>, suffix=bytes.fromhex('{'00' * 40}')… <500 bytes>)"
    )
    with pytest.raises(SyntaxError):
        pasted(puzzle)


def test_an_outcome_and_a_progress_show_their_proofs_so() -> None:
    seen = []
    outcome = nonsuch.search("hello", range(100), Lowest(), progress=seen.append)
    for value in (outcome, seen[-1]):
        assert repr(outcome.proof) in repr(value)
        assert pasted(value) == value


def test_ipython_shows_an_outcome_in_lines_and_only_its_first_shares() -> None:
    pretty = pytest.importorskip("IPython.lib.pretty").pretty
    outcome = nonsuch.search("hello", range(2_000), Shares(EASY))
    lines = pretty(outcome).splitlines()
    assert lines[:3] == ["Outcome(", "    proof=None,", f"    best={outcome.best!r},"]
    assert f"    shares=({', '.join(map(str, outcome.shares[:6]))}, ...)," in lines


def test_pasted_values_that_disagree_are_refused() -> None:
    proof = Puzzle("hello").prove(7)
    with pytest.raises(LocalError, match="has 4 zero bits, not 20"):
        Target(EASY.value, zero_bits=20)
    with pytest.raises(LocalError, match=f"begins with {proof.zero_bits} zero bits, not 20"):
        Proof(proof.puzzle, 7, proof.digest, zero_bits=20)
    for wrong in ({}, {"hexdigest": "abc"}, {"hexdigest": "ab", "digest": b"a"}):
        with pytest.raises(LocalError, match="either a digest or a hexdigest"):
            Proof(proof.puzzle, 7, **wrong)


def test_the_fields_stay_what_programs_copy_and_encode() -> None:
    proof = Puzzle("hello").prove(7)
    assert replace(proof, nonce=8) == Proof(proof.puzzle, 8, proof.digest)
    assert msgspec.json.decode(msgspec.json.encode(EASY), type=Target) == EASY
    with pytest.raises(msgspec.ValidationError, match="between 1 and"):
        msgspec.json.decode(b'{"value": 0}', type=Target)
