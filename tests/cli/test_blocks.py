"""Blocks as nodes and explorers print them, and headers that people put together wrongly."""

import itertools
import json
import random
from pathlib import Path

import pytest

import nonsuch
from nonsuch import presets
from nonsuch.work.proof_diagnosis import cause_of_hash, cause_of_work
from nonsuch.work.questions import Subject

DATA = json.loads((Path(__file__).parents[1] / "data" / "block_outputs.json").read_text())
ESPLORA, RAW = DATA["explorers"]["esplora"], DATA["raw"]
INFO = DATA["explorers"]["blockchain.info"]
HEADER, ID = RAW["bitcoin 951658"]["hex"], RAW["bitcoin 951658"]["id"]
VERIFY = "verify", "--preset", "bitcoin"
NAMES = "version", "previous hash", "Merkle root", "time", "bits", "nonce"


def changed(*without, **fields):
    return json.dumps({key: each for key, each in (ESPLORA | fields).items() if key not in without})


def reversed_in(header, *wrong):
    parts = (bytes.fromhex(header)[a:b] for a, b in itertools.pairwise((0, 4, 36, 68, 72, 76, 80)))
    named = zip(NAMES, parts, strict=True)
    return b"".join(part[::-1] if name in wrong else part for name, part in named).hex()


def swapped(digits):
    return "".join(bytes.fromhex(digits[n : n + 8])[::-1].hex() for n in range(0, len(digits), 8))


@pytest.mark.parametrize("call", DATA["node"])
def test_each_answer_of_a_node_gives_its_block(run, call):
    answer = DATA["node"][call]
    result = json.loads(answer)["result"]
    printed = result if isinstance(result, str) else json.dumps(result, indent=2)
    for text in (answer, printed):
        for command in ("verify", "solve"):
            done = run(command, "-p", "bitcoin", stdin=text.encode("utf-16"))
            assert (done.code, done.facts["hash"], done.errors) == (0, DATA["id"], "")
            assert done.facts["bits:"] == "ffff7f20 = 207fffff (545259519)"
        assert nonsuch.first(text, preset="bitcoin").hexdigest == DATA["id"]
    assert presets.bitcoin(result) == presets.bitcoin(json.loads(answer)) == presets.bitcoin(answer)


@pytest.mark.parametrize(
    "text",
    [
        DATA["genesis"],
        *map(json.dumps, DATA["explorers"].values()),
        *(changed(bits=each) for each in ("170689a3", "0x170689A3", "386304419")),
        changed(nonce=ESPLORA["nonce"] - 2**32, version="0x20e00000", id=f"0x{ESPLORA['id']}"),
    ],
    ids=itertools.count(),
)
def test_the_id_in_the_json_is_compared(run, text):
    answer = run(*VERIFY, text)
    assert (answer.code, answer.facts["claimed"]) == (0, "the same")
    assert max(map(len, answer.output.splitlines())) < 80


@pytest.mark.parametrize(
    "text",
    [
        json.dumps({"blocks": [INFO]}),
        json.dumps({"data": ESPLORA, "err_no": 0}),
        json.dumps({"status": "success", "data": {"blocks": [ESPLORA]}}),
        *map(json.dumps, DATA["others"].values()),
        *(
            changed(timestamp=each)
            for each in (
                "2023-03-02T01:35:18Z",
                "2023-03-02T01:35:18.000Z",
                "2023-03-02T03:35:18+02:00",
                "2023-03-01 20:35:18 -0500",
                "2023-03-02 01:35:18 UTC",
                "2023-03-02 01:35:18",
            )
        ),
        changed("merkle_root", "nonce", MerkleRoot=ESPLORA["merkle_root"], nNonce=ESPLORA["nonce"]),
    ],
    ids=itertools.count(),
)
def test_other_wrappings_names_and_times_give_the_same_block(run, text):
    answer = run(*VERIFY, text)
    assert (answer.code, answer.facts["claimed"], answer.errors) == (0, "the same", "")


def test_of_several_blocks_the_main_chain_s_is_checked_unless_another_is_named(run):
    stale = ESPLORA | {"main_chain": False}
    text = json.dumps({"blocks": [stale, INFO | {"main_chain": True}]})
    answer = run(*VERIFY, text)
    assert (answer.code, answer.facts["hash"]) == (0, INFO["hash"])
    assert "has 2 blocks, and only the one of the main chain is checked" in answer.errors
    assert presets.bitcoin(text) == presets.bitcoin(INFO)
    for listed in (text, json.dumps([INFO, ESPLORA])):
        answer = run(*VERIFY, listed, "--hash", ESPLORA["id"].upper())
        assert (answer.code, answer.facts["hash"], answer.errors) == (0, ESPLORA["id"], "")


def test_a_wrong_id_makes_valid_work_invalid(run):
    answer = run(*VERIFY, changed(id=ID))
    assert (answer.code, answer.facts["meets"], "cause" in answer.facts) == (1, "it yes", False)
    assert run(*VERIFY, changed("nonce", id=ID), "--nonce", str(ESPLORA["nonce"])).code == 1
    assert "claimed" not in run(*VERIFY, changed(), "--nonce", "1").facts


def test_hex_digits_need_no_option(run):
    for text in (HEADER, f"0x{HEADER.upper()}", f" 0x{HEADER[:8]}\n0x{HEADER[8:]}\n"):
        assert run(*VERIFY, text, "--hash", ID).code == 0
    block = bytes.fromhex(json.loads(DATA["node"]["getblock 0"])["result"])
    assert run(*VERIFY, "--binary", stdin=block).facts["hash"] == DATA["id"]


@pytest.mark.parametrize("header", [b"a" * 80, b"{" * 76, b'{"' + bytes(77) + b"}"], ids=range(3))
def test_bytes_of_a_header_s_length_stay_a_header(header):
    assert presets.bitcoin(header).prefix == header[:76]


def test_json_has_the_fields_as_a_node_shows_and_hashes_them(run):
    shown, raw = (DATA["node"][each] for each in ("getblockheader", "getblockheader false"))
    fields = json.loads(run(*VERIFY, raw, "--json").output)["fields"]
    assert "".join(each["bytes"] for each in fields) == json.loads(raw)["result"]
    assert all(json.loads(shown)["result"][each["name"]] == each["value"] for each in fields)


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        (DATA["error"], "Block not found"),
        (changed()[:-9], "is not JSON"),
        ("[" * 100_000, "is not JSON"),
        (f"[{changed()}, {changed()}]", "give one block"),
        ('{"result": 7}', "7 in place of a block"),
        (changed("previousblockhash"), 'no "previousblockhash"'),
        (changed("nonce"), "no nonce yet"),
        (changed(merkle_root="ab"), "must be 64 hex digits"),
        (changed(timestamp=1677720918000), "seconds since 1970"),
        (changed(timestamp="2023-03-02 02:35:18"), "has no time zone"),
        (changed("id", timestamp="2023-03-02T01:35:18"), "has no time zone"),
        (changed(timestamp="2023-03-02T01:35:18.5Z"), "a time like"),
        (changed(timestamp="2023-02-30T01:35:18Z"), "a time like"),
        (changed(timestamp="1969-03-02T01:35:18Z"), "a time like"),
        ('{"blocks": []}', "0 entries"),
        (json.dumps({"blocks": [ESPLORA, INFO]}), "choose one with `verify --hash ID`"),
        (changed(version=True), "must be a whole number"),
        (changed(version="20000000"), 'write "0x20000000"'),
        (changed(bits=17034219), "in quotes"),
        (changed(bits=0), "a target of zero"),
        (ID, "getblockheader HASH"),
        (HEADER[1:], "not 159"),
        (HEADER + "00", "this one has 81"),
        (HEADER * 2, "this one has 160"),
    ],
    ids=lambda each: each[:16],
)
def test_what_is_no_block_is_refused_with_advice(run, text, advice):
    answer = run(*VERIFY, text)
    assert (answer.code, answer.output, advice in answer.errors) == (2, "", True)


def test_json_without_a_preset_stays_text_and_gets_advice(run):
    for words, code in (("verify", 2), ("solve", 2), ("solve -n 0", 0), ("verify --nonce 0", 0)):
        answer = run(*words.split(), changed())
        assert (answer.code, "--preset bitcoin" in answer.errors) == (code, True)
    assert answer.facts["hash"] == nonsuch.Puzzle(changed()).prove(0).hexdigest
    assert not run("solve", '{"bits": 1}', "-n", "0").errors


@pytest.mark.parametrize("count", range(1, 6))
def test_exactly_the_reversed_fields_are_named(count):
    for wrong in itertools.combinations(NAMES, count):
        subject = Subject.of(reversed_in(HEADER, *wrong), "bitcoin")
        proof = subject.puzzle.prove(int.from_bytes(subject.message[76:], "little"))
        for cause in (cause_of_work(subject, proof, None), cause_of_hash(subject, proof, ID)):
            assert tuple(name for name in NAMES if name in cause) == wrong


@pytest.mark.parametrize(
    ("preset", "text", "cause"),
    [
        ("bitcoin", reversed_in(HEADER, *NAMES), "all fields are reversed"),
        ("bitcoin", bytes.fromhex(HEADER)[::-1].hex(), "all 80 bytes"),
        ("bitcoin", swapped(HEADER), "getwork"),
        ("bitcoin", HEADER[:8] + swapped(HEADER[8:72]) + HEADER[72:], "Stratum"),
        ("bitcoin", changed("id", bits="a3890617"), "of the bits are reversed"),
        ("bitcoin", changed(id=bytes.fromhex(ESPLORA["id"])[::-1].hex()), "has its bytes reversed"),
        ("bitcoin", RAW["litecoin 900000"]["hex"], "--preset litecoin"),
        ("litecoin", HEADER, "--preset bitcoin"),
        ("litecoin", reversed_in(RAW["litecoin 900000"]["hex"], "time"), "of the time are"),
        ("litecoin", RAW["dogecoin 371337"]["hex"], "merge-mined"),
        ("bitcoin", RAW["namecoin 19200"]["hex"], "merge-mined"),
    ],
    ids=lambda each: each[:16],
)
def test_a_no_names_its_cause(run, preset, text, cause):
    answer = run("verify", "-p", preset, text)
    assert (answer.code, cause in answer.facts["cause"]) == (1, True)
    report = json.loads(run("verify", "-p", preset, text, "--json").output)
    assert (report["valid"], report["cause"]) == (False, answer.facts["cause"])


def test_a_block_of_namecoin_with_its_own_work_is_not_merge_mined(run):
    assert run(*VERIFY, RAW["namecoin 19204"]["hex"]).code == 0
    assert "cause" not in run(*VERIFY, RAW["namecoin 19204"]["hex"], "--nonce", "0").facts


@pytest.mark.parametrize("bits", ["207fffff", "1f00ffff", "17034220"])
def test_a_rolled_version_without_work_gets_no_cause(bits):
    """The last bits are an easy target if they are reversed."""
    rng = random.Random(bits)
    for _ in range(100):
        version = 0x20000000 | rng.getrandbits(16) << 13 | rng.choice((0, 0x104))
        subject = Subject.of(changed(version=version, bits=bits), "bitcoin")
        assert cause_of_work(subject, subject.puzzle.prove(rng.getrandbits(32)), None) is None


def test_a_false_id_is_found_if_the_usual_function_is_named(run):
    assert run(*VERIFY, changed(id="0" * 64), "--hash", "sha256d").code == 1
