"""Stratum v1 as real devices and pools speak it, and as strangers abuse it."""

from __future__ import annotations

import hashlib
import json
import random
import struct
import subprocess
import sys
from itertools import islice
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from fuzz.stratum import HOST, AnyPoolWire, fuzz_one, inputs
from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin.difficulty import DIFFICULTY_MAX, DIFFICULTY_MIN
from nonsuch.extras.bitcoin.messages import (
    NO_ID,
    Accepted,
    Answer,
    Authorize,
    Code,
    Configure,
    Configured,
    GetVersion,
    Invalid,
    Notify,
    Ping,
    Reconnect,
    Refused,
    SetDifficulty,
    SetExtranonce,
    SetVersionMask,
    ShowMessage,
    Submit,
    Subscribe,
    Subscribed,
    SubscribeExtranonce,
    SuggestDifficulty,
    Wanted,
)
from nonsuch.extras.bitcoin.stratum import (
    BRANCHES_MAX,
    EXTRANONCE_BYTES_MAX,
    ID_BYTES_MAX,
    JOB_BYTES_MAX,
    REQUEST_BYTES_MAX,
    TEXT_MAX,
    MinerWire,
    PoolWire,
)
from nonsuch.protocols import service_detection

ROOT = Path(__file__).parents[4]
DATA = json.loads((ROOT / "tests" / "data" / "stratum.json").read_text("utf-8"))
USER = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
TIME = 0x6B012285
ROLLING = ("version-rolling",)

OPENINGS = {
    "minerd": [
        Subscribe(b"1", "cpuminer/2.5.1"),
        Authorize(b"2", USER, "x"),
        Submit(b"4", USER, "1", bytes(4), TIME, 0xAAA10700),
        Submit(b"4", USER, "1", bytes(4), TIME, 0xAAA10701),
    ],
    "minerd that reconnects": [Subscribe(b"1", "cpuminer/2.5.1", "ae6812eb"), Subscribe(b"1")],
    "cpuminer-opt": [
        Subscribe(b"1", "cpuminer-opt/3.8.4"),
        Authorize(b"2", f"{USER}.pc", "x,d=0.01"),
        SubscribeExtranonce(b"3"),
    ],
    "Bitaxe": [
        Configure(b"1", ROLLING),
        Subscribe(b"2", "bitaxe/BM1370/v2.9.0"),
        Authorize(b"3", f"{USER}.bitaxe", "x"),
        SuggestDifficulty(b"4", 1000),
        Submit(b"5", f"{USER}.bitaxe", "1", b"\1\0\0\0", TIME, 0x0A1B2C3D, 0x00C02000),
        Answer(b"9", "pong"),
    ],
    "NerdMiner": [
        Subscribe(b"1", "NerdMinerV2"),
        Authorize(b"2", USER, "x"),
        SuggestDifficulty(b"3", 0.00015),
        Submit(b"4", USER, "1", b"\0\0\0\2", TIME, 0x7A1),
    ],
    "cgminer": [
        Configure(b"0", ROLLING),
        Subscribe(b"1", "cgminer/4.13.1"),
        Authorize(b"2", USER, "x"),
        SuggestDifficulty(b"3", 512),
        Answer(b"7", "pong"),
    ],
    "stratum-client": [
        Subscribe(b'"mining.subscribe"'),
        Authorize(b'"mining.authorize"', "me.rig", "x,d=0.001"),
        Submit(b'"mining.submit"', "me.rig", "1", bytes(4), TIME, 0xAAA10700),
    ],
}


def heard(line: str) -> object:
    """What a pool hears in a line."""
    (message,) = PoolWire().feed(line.encode() + b"\n")
    return message


def told(line: str) -> object:
    """What a miner is told in a line."""
    (message,) = MinerWire(HOST).feed(line.encode() + b"\n")
    return message


@pytest.mark.parametrize("opening", DATA["openings"], ids=lambda opening: opening["device"])
def test_a_pool_understands_what_each_device_sends_first(opening: dict[str, object]) -> None:
    assert [heard(line) for line in opening["lines"]] == OPENINGS[opening["device"]]


@pytest.mark.parametrize("job", DATA["jobs"], ids=["Slush", "minerd"])
def test_the_parts_of_a_header_have_the_right_order(job: dict[str, str]) -> None:
    subscribed, notify, submit = (
        told(job["subscribed"]),
        told(job["notify"]),
        heard(job["submit"]),
    )
    extranonces = subscribed.extranonce1 + submit.extranonce2
    root = sha256d(notify.coinbase1 + extranonces + notify.coinbase2)
    for branch in notify.branches:
        root = sha256d(root + branch)
    numbers = struct.pack("<III", submit.timestamp, notify.bits, submit.nonce)
    header = struct.pack("<I", notify.version) + notify.parent + root + numbers
    assert header.hex() == job["header"]
    if "hash" in job:
        assert sha256d(header)[::-1].hex() == job["hash"]


def sha256d(data: bytes) -> bytes:
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


def test_a_pool_sends_a_job_in_the_bytes_that_a_real_miner_solved() -> None:
    line = DATA["jobs"][1]["notify"]
    assert json.loads(PoolWire().encode(told(line))) == json.loads(line)


def test_answers_have_the_form_that_devices_read() -> None:
    wire = PoolWire()
    assert wire.encode(Accepted(b"4")) == b'{"id":4,"result":true,"error":null}\n'
    assert wire.encode(Refused(b'"a"', Code.STALE, "an old job")) == (
        b'{"id":"a","result":null,"error":[21,"an old job",null]}\n'
    )
    assert wire.encode(SetDifficulty(42.0)).endswith(b'"params":[42]}\n')
    assert wire.encode(SetDifficulty(0.00001)).endswith(b'"params":[0.00001]}\n')
    assert wire.encode(Subscribed(b"1", "s", b"\1\2", 4)) == (
        b'{"id":1,"result":[[["mining.set_difficulty","s"],["mining.notify","s"]],"0102",4],'
        b'"error":null}\n'
    )
    assert wire.encode(Configured(b"1", {"version-rolling": True, "info": False}, 0x1FFFE000)) == (
        b'{"id":1,"result":{"version-rolling":true,"info":false,'
        b'"version-rolling.mask":"1fffe000"},"error":null}\n'
    )


@pytest.mark.parametrize("request_id", ["4", "1.0", "-1", '"4"', "null", "true", '{"a": [1]}'])
def test_an_id_comes_back_exactly_as_it_came(request_id: str) -> None:
    message = heard('{"method": "mining.subscribe", "id": ' + request_id + " }")
    assert message.id == request_id.encode()
    answer = PoolWire().encode(Accepted(message.id))
    assert answer == b'{"id":%b,"result":true,"error":null}\n' % request_id.encode()


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ('{"method":"mining.subscribe"}', Subscribe(NO_ID)),
        ('{"id":1,"method":"mining.subscribe","params":null}', Subscribe(b"1")),
        (
            '{"id":1,"jsonrpc":"2.0","method":"mining.subscribe","params":["a",null,"host",3333]}',
            Subscribe(b"1", "a"),
        ),
        ('{"id":1,"method":"mining.authorize","params":["me"]}\r', Authorize(b"1", "me")),
        ('{"id":1,"method":"mining.authorize","params":["me",123]}', Authorize(b"1", "me")),
        (
            '{"id":1,"method":"mining.suggest_difficulty","params":["64"]}',
            SuggestDifficulty(b"1", 64),
        ),
        ('{"id":1,"method":"mining.suggest_difficulty","params":64}', SuggestDifficulty(b"1", 64)),
        (
            '{"id":1,"method":"mining.suggest_target","params":["00000000ffff' + "0" * 52 + '"]}',
            SuggestDifficulty(b"1", 1),
        ),
        (
            '{"id":1,"method":"mining.configure","params":[["minimum-difficulty","info"],'
            '{"minimum-difficulty.value":2048,"info.hw-version":"s9"}]}',
            Configure(b"1", ("minimum-difficulty", "info"), 0xFFFFFFFF, 2048),
        ),
    ],
)
def test_a_pool_accepts_odd_habits(line: str, message: object) -> None:
    assert heard(line) == message


def test_a_user_name_in_latin_1_does_not_end_the_connection() -> None:
    line = '{"id":1,"method":"mining.authorize","params":["Jürgen"]}\n'
    assert PoolWire().feed(line.encode("latin-1")) == [Authorize(b"1", "J�rgen")]


@pytest.mark.parametrize(
    ("sent", "used"), [("01020304", "01020304"), ("0102", "01020000"), ("0102030405", "01020304")]
)
def test_an_extranonce2_of_the_wrong_length_gets_the_announced_one(sent: str, used: str) -> None:
    wire = PoolWire()
    wire.encode(Subscribed(b"1", "", b"", 4))
    line = '{"id":4,"method":"mining.submit","params":["u","1","' + sent + '","1","2"]}\n'
    assert wire.feed(line.encode()) == [Submit(b"4", "u", "1", bytes.fromhex(used), 1, 2)]


@pytest.mark.parametrize(
    ("method", "params", "reason"),
    [
        ("mining.get_transactions", "[]", "unknown method"),
        ("mining.submit", "[]", "at least length 5"),
        ("mining.submit", '["u","1","xy","1","1"]', "'xy', which is not hex"),
        ("mining.submit", '["u","1","","1","123456789"]', "'123456789' is not a number"),
        ("mining.submit", '["u","1","","1","1","-1"]', "'-1' is not a number"),
        ("mining.submit", '["u","1","",1,"1"]', "Expected `str`, got `int`"),
        ("mining.suggest_difficulty", "[0]", "not a possible difficulty"),
        ("mining.suggest_target", '["00"]', "64 hex digits"),
        ("mining.suggest_target", f'["{"0" * 64}"]', "target"),
        ("mining.authorize", f'["{"u" * (TEXT_MAX + 1)}"]', f"length <= {TEXT_MAX}"),
        ("mining.authorize", '{"user":"u"}', "Expected `array`"),
        ("mining.configure", f"[{json.dumps(['e'] * 17)}]", "length <= 16"),
    ],
)
def test_an_invalid_request_can_be_answered(method: str, params: str, reason: str) -> None:
    message = heard(f'{{"id":7,"method":"{method}","params":{params}}}')
    assert isinstance(message, Invalid)
    assert (message.id, message.method) == (b"7", method)
    assert reason in message.reason


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        (b"GET / HTTP/1.1\r\n", "not a Stratum message"),
        (b"[]\n", "not a Stratum message"),
        (b'{"id":1\n', "not a Stratum message"),
        (b'{"method":1}\n', "not a Stratum message"),
        (b"[" * 5000 + b"\n", "opening brackets"),
        (b'{"id":"' + b"a" * ID_BYTES_MAX + b'"}\n', f"more than {ID_BYTES_MAX} bytes"),
        (b"a" * (REQUEST_BYTES_MAX + 1), f"more than {REQUEST_BYTES_MAX} bytes"),
        (b" " * (REQUEST_BYTES_MAX + 1) + b"\n", f"more than {REQUEST_BYTES_MAX} bytes"),
    ],
)
def test_a_pool_breaks_with_a_stranger_that_sends_something_else(data: bytes, reason: str) -> None:
    with pytest.raises(RemoteProtocolError, match=reason):
        PoolWire().feed(data)


def test_a_device_that_speaks_stratum_v2_is_known_by_its_key() -> None:
    rng = random.Random(1)
    for _ in range(100):  # Some keys have a line end, and others none.
        with pytest.raises(RemoteProtocolError, match=r"Stratum V2; choose Stratum V1 in its"):
            PoolWire().feed(rng.randbytes(64))


@pytest.mark.parametrize(
    "data",
    [
        random.Random(2).randbytes(63).replace(b"\n", b"a"),
        random.Random(2).randbytes(65).replace(b"\n", b"a"),
        bytes(range(0x80, 0x90)) + bytes(48),
        "Надо ли майнеру знать пул?ЖДЗИЙЛ".encode()[:64],
        b'{"id":1,"method":"mining.subscribe","params":["a-miner/1.0.0"]}\n',
    ],
)
def test_other_first_bytes_are_no_key_of_stratum_v2(data: bytes) -> None:
    PoolWire().feed(data)


def test_a_miner_that_has_spoken_stratum_v1_does_not_begin_with_a_key() -> None:
    wire = PoolWire()
    wire.feed(b'{"id":1,"method":"mining.subscribe"}\n')
    assert not wire.feed(random.Random(1).randbytes(64).replace(b"\n", b"a"))


def test_a_browser_is_told_that_a_stratum_pool_listens() -> None:
    request = b"GET / HTTP/1.1\r\nHost: here\r\n\r\n"
    reason = service_detection.refusal(PoolWire.service, request, "not a Stratum message")
    assert reason == "a Stratum pool listens here: this client speaks HTTP"
    assert (
        service_detection.detect_service(service_detection.web_answer(request, reason))
        == PoolWire.service
    )


@pytest.mark.parametrize(
    ("user", "account", "worker"),
    [
        (USER, USER, ""),
        (f"{USER}.attic", USER, "attic"),
        (f"{USER}.attic.2", USER, "attic.2"),
        (f"{USER}+512", USER, ""),
        (f"{USER}.attic+512", USER, "attic"),
        (f"{USER}+512.attic", USER, "attic"),
        ("anna+lab@example.org", "anna+lab@example", "org"),
        ("", "", ""),
    ],
)
def test_a_user_name_has_an_account_and_a_worker(user: str, account: str, worker: str) -> None:
    who = Authorize(b"1", user)
    assert (who.account, who.worker) == (account, worker)
    assert who.wanted == (Wanted(512) if "512" in user else None)


@pytest.mark.parametrize(
    ("password", "wanted"),
    [
        ("x", None),
        ("d=0.001", Wanted(0.001)),
        ("x,diff=1024", Wanted(1024)),
        ("x;fd=65536;y", Wanted(65536, is_fixed=True)),
        ("d=0 d=8", Wanted(8)),
        ("D=512", Wanted(512)),
        ("X,FD=512", Wanted(512, is_fixed=True)),
        ("d=1,000", Wanted(1000)),
        ("d=1,000,x", Wanted(1000)),
        ("d=512,5", Wanted(512)),
        ("Difficulty: 16k", Wanted(16_000)),
        ("123", None),  # the usual password of many devices
        ("d=many", None),
        ("word=5", None),
    ],
)
def test_a_password_may_choose_the_difficulty(password: str, wanted: Wanted | None) -> None:
    assert Authorize(b"1", USER, password).wanted == wanted


@pytest.mark.parametrize(
    ("error", "code", "reason"),
    [
        ('"error":[21,"Job not found",null]', 21, "Job not found"),
        ('"error":[23,"low"],"result":false', 23, "low"),
        ('"error":{"code":-2,"message":"stale","data":1}', -2, "stale"),
        ('"error":"Invalid user"', Code.OTHER, "Invalid user"),
        ('"result":false,"error":null,"reject-reason":"Above target"', Code.OTHER, "Above target"),
        ('"result":false', Code.OTHER, "the pool gave no reason"),
        ('"error":[24,null,null]', 24, "the pool gave no reason"),
    ],
)
def test_a_miner_reads_errors_in_all_their_forms(error: str, code: int, reason: str) -> None:
    assert told('{"id":4,' + error + "}") == Refused(b"4", code, reason)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        # p2pool and NiceHash, which name a single subscription.
        (
            '{"id": 2, "result": [["mining.notify", "ae68"], "", 4], "error": null}',
            Subscribed(b"2", "ae68", b"", 4),
        ),
        (
            '{"id":2,"error":null,"result":[["mining.notify","fa7c"],"422dc5397d",3]}',
            Subscribed(b"2", "fa7c", bytes.fromhex("422dc5397d"), 3),
        ),
        ('{"id":2,"result":[null,"01",8]}', Subscribed(b"2", "", b"\1", 8)),
        (
            '{"id":1,"result":{"version-rolling":true,"version-rolling.mask":"1fffe000"}}',
            Configured(b"1", {"version-rolling": True}, 0x1FFFE000),
        ),
        ('{"id":3,"result":true,"error":null}', Accepted(b"3")),
        ('{"id":null,"method":"mining.set_difficulty","params":[0.5]}', SetDifficulty(0.5)),
        ('{"method":"mining.set_extranonce","params":["0a",4]}', SetExtranonce(b"\n", 4)),
        ('{"method":"mining.set_version_mask","params":["1fffe000"]}', SetVersionMask(0x1FFFE000)),
        ('{"id":5,"method":"mining.ping"}', Ping(b"5")),
        ('{"id":6,"method":"client.get_version","params":[]}', GetVersion(b"6")),
        ('{"id":0,"method":"client.show_message","params":["hello"]}', ShowMessage("hello")),
        ('{"method":"client.reconnect","params":[]}', Reconnect()),
        (
            '{"method":"client.reconnect","params":["Pool.Example","3334","5"]}',
            Reconnect("Pool.Example", 3334, 5),
        ),
    ],
)
def test_a_miner_understands_many_pools(line: str, message: object) -> None:
    assert told(line) == message


def test_a_miner_does_not_follow_a_pool_to_another_host() -> None:
    message = told('{"id":null,"method":"client.reconnect","params":["evil.example",3333,0]}')
    assert isinstance(message, Invalid)
    assert "'evil.example'" in message.reason
    message = told('{"id":null,"method":"client.reconnect","params":["",70000,0]}')
    assert isinstance(message, Invalid)
    assert message.reason == "port 70000 does not exist"


@pytest.mark.parametrize(
    ("result", "reason"),
    [
        ('[[],"00",0]', ">= 1"),
        (f'[[],"00",{EXTRANONCE_BYTES_MAX + 1}]', f"<= {EXTRANONCE_BYTES_MAX}"),
        (f'[[],"{"00" * (EXTRANONCE_BYTES_MAX + 1)}",4]', "extranonce1 has more than"),
        ('[[],"0g",4]', "is not hex"),
        ("[]", "at least length 3"),
        ('{"version-rolling.mask":"many"}', "'many' is not a number"),
    ],
)
def test_a_miner_cannot_use_an_invalid_subscription(result: str, reason: str) -> None:
    with pytest.raises(RemoteProtocolError, match=reason):
        told('{"id":1,"result":' + result + "}")


@pytest.mark.parametrize(
    ("at", "value", "reason"),
    [
        (1, "00", "length >= 64"),
        (1, "g" * 64, "is not hex"),
        (2, "0", "is not hex"),
        (4, ["00" * 32] * (BRANCHES_MAX + 1), f"length <= {BRANCHES_MAX}"),
        (5, "", "not a number"),
    ],
)
def test_a_miner_ignores_an_invalid_job(at: int, value: object, reason: str) -> None:
    line = json.loads(DATA["jobs"][0]["notify"])
    line["params"][at] = value
    message = told(json.dumps(line))
    assert isinstance(message, Invalid)
    assert reason in message.reason


def test_a_job_with_the_largest_coinbase_of_a_device_fits_into_a_line() -> None:
    job = Notify("f" * 16, bytes(32), bytes(100), bytes(6500), (bytes(32),) * BRANCHES_MAX, 0, 0, 0)
    line = PoolWire().encode(job)
    assert len(line) < JOB_BYTES_MAX
    assert MinerWire(HOST).feed(line) == [job]


IDS = st.sampled_from([b"0", b"4", b'"a"', b"null", b"1.0"])
NUMBERS = st.integers(0, 2**32 - 1)
TEXTS = st.text(st.characters(codec="utf-8"), max_size=TEXT_MAX)
DIFFICULTIES = st.floats(DIFFICULTY_MIN, DIFFICULTY_MAX)
NONCES = st.binary(max_size=EXTRANONCE_BYTES_MAX)
SIZES = st.integers(1, EXTRANONCE_BYTES_MAX)
HASHES = st.binary(min_size=32, max_size=32)
EXTENSIONS = st.text("abc-", max_size=9)
FROM_MINERS = st.one_of(
    st.builds(
        Configure,
        IDS,
        st.lists(EXTENSIONS, max_size=4).map(tuple),
        NUMBERS,
        st.none() | DIFFICULTIES,
    ),
    st.builds(Subscribe, IDS, TEXTS, TEXTS),
    st.builds(Authorize, IDS, TEXTS, TEXTS),
    st.builds(SuggestDifficulty, IDS, DIFFICULTIES),
    st.builds(SubscribeExtranonce, IDS),
    st.builds(Submit, IDS, TEXTS, TEXTS, NONCES, NUMBERS, NUMBERS, st.none() | NUMBERS),
    st.builds(Answer, IDS, TEXTS),
)
FROM_POOLS = st.one_of(
    st.builds(Configured, IDS, st.dictionaries(EXTENSIONS, st.booleans()), st.none() | NUMBERS),
    st.builds(Subscribed, IDS, TEXTS, NONCES, SIZES),
    st.builds(Accepted, IDS),
    st.builds(Refused, IDS, st.integers(-(2**31), 2**31), TEXTS.filter(bool)),
    st.builds(SetDifficulty, DIFFICULTIES),
    st.builds(
        Notify,
        TEXTS,
        HASHES,
        st.binary(max_size=200),
        st.binary(max_size=200),
        st.lists(HASHES, max_size=4).map(tuple),
        NUMBERS,
        NUMBERS,
        NUMBERS,
        st.booleans(),
    ),
    st.builds(SetExtranonce, NONCES, SIZES),
    st.builds(SetVersionMask, NUMBERS),
    st.builds(ShowMessage, TEXTS),
    st.builds(Reconnect, st.sampled_from(["", HOST]), st.integers(0, 65535), st.floats(0, 3600)),
    st.builds(Ping, IDS),
    st.builds(GetVersion, IDS),
)


@given(st.lists(FROM_MINERS, max_size=4), st.lists(FROM_POOLS, max_size=4))
def test_every_message_arrives_as_it_was_sent(requests: list[object], calls: list[object]) -> None:
    pool, miner = AnyPoolWire(), MinerWire(HOST)
    assert pool.feed(b"".join(map(miner.encode, requests))) == requests
    assert miner.feed(b"".join(map(pool.encode, calls))) == calls


def test_neither_end_sends_what_belongs_to_the_other() -> None:
    assert PoolWire().encode(Subscribe(b"1")) == b""
    assert MinerWire(HOST).encode(Ping(b"1")) == b""


@given(st.binary(max_size=300))
def test_any_bytes(data: bytes) -> None:
    fuzz_one(data)


def test_mutated_streams() -> None:
    for data in islice(inputs(seed=20), 700):
        fuzz_one(data)


def test_fuzz_target_runs() -> None:
    command = [sys.executable, "-m", "fuzz.stratum", "--seconds", "0.1", "--seed", "7"]
    ran = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert (ran.returncode, ran.stderr) == (0, "")
    assert ran.stdout.startswith("seed 7: ")
