"""Templates, Nostr events and NameChain blocks, with vectors of their documents and programs."""

import json
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

import nonsuch
from nonsuch import PRESETS, Hex, LocalError, Puzzle, Target, presets

DATA = Path(__file__).parents[1] / "data"
NOSTR = json.loads((DATA / "nostr.json").read_text())
NAMECHAIN = json.loads((DATA / "namechain.json").read_text())
EXAMPLE = NOSTR["example"]

# Templates.


@given(st.text(), st.sampled_from(["{nonce}", "{nonce:08x}", "{nonce:020x}"]), st.text())
def test_a_template_is_filled_as_python_fills_it(before: str, place: str, after: str) -> None:
    filled = Puzzle.from_template(before + place + after).preimage(0xC0FFEE)
    assert filled.decode() == before + place.format(nonce=0xC0FFEE) + after


def test_other_braces_are_text() -> None:
    puzzle = Puzzle.from_template('{"a":{},"nonce":{{nonce:04x}},"b":"{name}"}')
    assert puzzle == Puzzle('{"a":{},"nonce":{', Hex(4), '},"b":"{name}"}')
    assert presets.plain("{nonce}").preimage(7) == b"{nonce}7"


@pytest.mark.parametrize(
    ("template", "advice"),
    [
        ("block {Nonce}", "has it nowhere"),
        ("{nonce} and {nonce:02x}", "has it more than once"),
        ("{nonce:8x}", "write {nonce} for decimal digits, or {nonce:08x}"),
        ("{nonce:08o}", "lower-case hex digits"),
        ("{nonce:065x}", "1 to 64 digits, not 65"),
    ],
)
def test_a_template_without_one_known_place_is_refused(template: str, advice: str) -> None:
    with pytest.raises(LocalError, match=advice):
        Puzzle.from_template(template)


# Nostr.


def test_the_example_of_nip_13_is_the_first_nonce_and_keeps_its_signature() -> None:
    text = json.dumps(EXAMPLE)
    target = PRESETS["nostr"].target(text.encode())
    assert target == Target.from_zero_bits(20)
    proof = nonsuch.first(text, target, start=770_000, preset="nostr")
    assert presets.nostr_event(EXAMPLE, proof) == EXAMPLE


@pytest.mark.parametrize("vector", NOSTR["vectors"], ids=lambda each: each["event"]["content"][:5])
def test_an_event_is_mined_as_nostr_tools_mines_it(vector) -> None:
    event, target = vector["event"], Target.from_zero_bits(vector["zero_bits"])
    proof = nonsuch.first(presets.nostr(event, vector["zero_bits"]), target)
    assert presets.nostr_event(event, proof) == vector["mined"]
    assert nonsuch.first(json.dumps(event), target, preset="nostr") == proof


def test_a_new_id_drops_the_signature_and_keeps_all_else() -> None:
    event = {**EXAMPLE, "tags": [["a"], ["nonce", "5", "20", "more"], []], "seen": [1.5]}
    proof = presets.nostr(event, 0).prove(9)
    wanted = {**event, "id": proof.hexdigest, "tags": [["a"], ["nonce", "9", "0", "more"], []]}
    del wanted["sig"]
    assert presets.nostr_event(event, proof) == wanted
    assert event["tags"][1][1] == "5", "the caller's event is not changed"
    with pytest.raises(LocalError, match="another event"):
        presets.nostr_event({**event, "content": "changed"}, proof)
    with pytest.raises(LocalError, match=r"names 20 zero bits.*from_zero_bits\(20\)"):
        presets.nostr_event(event, presets.nostr(event).prove(9))


@pytest.mark.parametrize(
    ("event", "advice"),
    [
        ("", "not JSON"),
        ('{"content": “curly”}', "line 1, column 13"),
        ("[" * 100_000, "nesting"),
        (b"\xff", "not UTF-8"),
        ('["REQ", {}]', "one JSON object"),
        ({**EXAMPLE, "pubkey": "npub1abc"}, "not npub1"),
        ({**EXAMPLE, "pubkey": EXAMPLE["pubkey"].upper()}, "lower-case"),
        ({"pubkey": EXAMPLE["pubkey"]}, 'no "created_at": add the time'),
        ({**EXAMPLE, "created_at": 1.5}, "whole seconds"),
        ({**EXAMPLE, "created_at": 1651794653000}, "not milliseconds"),
        ({**EXAMPLE, "kind": True}, "0 to 65535"),
        ({**EXAMPLE, "tags": [["nonce", 1, 20]]}, "lists of texts"),
        ({**EXAMPLE, "tags": ["nonce"]}, "lists of texts"),
        ({**EXAMPLE, "content": None}, "must be a text"),
        ({**EXAMPLE, "content": "\ud83e"}, "half of a character"),
    ],
    ids=lambda each: str(each)[:20],
)
def test_an_invalid_event_is_refused_with_advice(event, advice: str) -> None:
    with pytest.raises(LocalError, match=advice):
        presets.nostr(event)


# NameChain.


def test_the_first_block_of_namechain_has_the_hash_that_the_next_one_names() -> None:
    preset, block = PRESETS["namechain"], NAMECHAIN["genesis"].encode()
    proof = nonsuch.first(block, preset.target(block), start=11970120000, preset="namechain")
    assert proof.puzzle.preimage(proof.nonce) == block
    assert proof.hexdigest == NAMECHAIN["example"].split()[0]
    assert preset.target(block).zero_bits == 33


def test_a_name_may_be_a_mail_address() -> None:
    message = f"{'0' * 64} j.doe@mit.edu"
    assert presets.namechain(message).preimage(7) == f"{message} 7".encode()


@pytest.mark.parametrize(
    ("message", "advice"),
    [
        ("anna", "is PREVHASH NAME"),
        (f"{'0' * 64} anna maria smith", "is PREVHASH NAME"),
        (f"{'0' * 64} anna smith", "a name has no blanks"),
        ("00ff anna", "64 hex digits"),
        (f"{'0' * 64} jürgen", "signs of ASCII"),
        (f"{'0' * 64} {'a' * 23}", "1 to 22"),
    ],
)
def test_what_the_server_would_refuse_is_not_searched(message: str, advice: str) -> None:
    with pytest.raises(LocalError, match=advice):
        presets.namechain(message)
