"""The encrypted wires, and how one port tells the versions of Stratum apart."""

from __future__ import annotations

import random
from itertools import islice

import pytest

from fuzz.stratum2 import fuzz_one, inputs
from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin import messages as v1
from nonsuch.extras.bitcoin.stratum import REQUEST_BYTES_MAX, PoolWire
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.noise import Initiator, Responder, new_pair, public_key
from nonsuch.extras.bitcoin.stratum2.wires import EitherPoolWire, EncryptedMinerWire
from nonsuch.protocols import service_detection
from tests.extras.bitcoin.cores.stratum2.peers import KEY, RANDOM, RESPONDER, SECRET, SETUP


def connected(key: bytes = KEY) -> tuple[EncryptedMinerWire, EitherPoolWire, v2.KeyShown]:
    miner, pool = EncryptedMinerWire(key, RANDOM), EitherPoolWire(RESPONDER)
    assert pool.feed(miner.encode(v2.Hello())) == [v2.Hello()]
    (shown,) = miner.feed(pool.encode(v2.KeyShown()))
    return miner, pool, shown


def byte_by_byte(wire, data: bytes) -> list[object]:
    return [message for byte in data for message in wire.feed(bytes([byte]))]


def test_the_miner_knows_whether_the_pool_has_its_key() -> None:
    assert connected()[2].is_signed
    assert not connected(public_key(b"\7" * 32))[2].is_signed
    assert not connected(b"\xff" * 32)[2].is_signed, "not a point of the curve"


def test_each_connection_has_keys_of_its_own_and_the_user_cannot_be_read() -> None:
    request = v2.OpenStandard(1, "bc1qsecret.garage", 0, bytes(32))
    (one, pool, _), (another, _, _) = connected(), connected()
    sent, again = one.encode(request), one.encode(request)
    assert len({sent, again, another.encode(request)}) == 3
    assert b"secret" not in sent
    assert byte_by_byte(pool, sent + again) == [request, request]
    with pytest.raises(RemoteProtocolError, match="changed on its way"):
        pool.feed(again)


def test_keys_are_made_in_advance_while_no_miner_calls_and_serve_once() -> None:
    responder, initiator = Responder(SECRET, RANDOM), Initiator(*new_pair(RANDOM))
    assert not responder.prepare(2)
    answers = [responder.answer(initiator.hello)[0] for _ in range(3)]
    spare = [len(responder._spare) for _ in iter(lambda: responder.prepare(2), False)]
    assert spare == [0, 2, 3]
    answers += [responder.answer(initiator.hello)[0] for _ in range(4)]
    assert len({each[:64] for each in answers}) == 7
    assert all(initiator.finish(each, KEY)[0].is_signed for each in answers)


def test_a_key_is_known_whatever_it_begins_with() -> None:
    rng = random.Random(1)
    for first in [*(bytes([each]) for each in range(256)), b'{"', b"\x16\x03\x01", b"GET ", b"a\n"]:
        key = first + rng.randbytes(64 - len(first))
        assert byte_by_byte(EitherPoolWire(RESPONDER), key) == [v2.Hello()], key


@pytest.mark.parametrize(
    "line",
    [
        b'{"id":1,"method":"mining.subscribe","params":["cgminer/4.12.1","a session of old"]}\n',
        b'\r\n {"method":"mining.subscribe"}\r\n',
        '{"id":"ž","method":"mining.subscribe"}\n'.encode(),
        b"{}\n",
    ],
)
def test_a_line_of_stratum_v1_is_read_as_without_the_extra(line: bytes) -> None:
    wanted, wire = PoolWire().feed(line), EitherPoolWire(RESPONDER)
    assert wanted
    assert wire.feed(line) == wanted == byte_by_byte(EitherPoolWire(RESPONDER), line)
    assert wire.encode(v1.Accepted(b"1")) == PoolWire().encode(v1.Accepted(b"1"))


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"GET / HTTP/1.1\r\n\r\n", "not a Stratum message"),
        *((line, "not a Stratum message") for line in (b"hello\n", b"[]\n", b"\xef\xbb\xbf{}\n")),
        (service_detection.HTTP_PROBE, "not a Stratum message"),
        (b"\x16\x03\x01\x02\x00\x01" + RANDOM(200) + b"\n", "not a Stratum message"),
        (bytes.fromhex("00000034000000020002000500"), "without encryption"),
    ],
)
def test_a_caller_with_another_protocol_is_refused_at_once(data: bytes, why: str) -> None:
    with pytest.raises(RemoteProtocolError, match=why):
        EitherPoolWire(RESPONDER).feed(data)


def test_a_miner_knows_an_answer_of_another_protocol() -> None:
    with pytest.raises(RemoteProtocolError, match="not a handshake of Stratum V2"):
        EncryptedMinerWire(KEY, RANDOM).feed(b'{"id":null,"method":"mining.notify"}\n' * 9)


def test_a_long_message_is_refused_by_its_header() -> None:
    miner, pool, _ = connected()
    job = v2.ExtendedJob(1, 1, None, 0, True, (), bytes(REQUEST_BYTES_MAX), b"")
    assert miner.feed(pool.encode(job)) == [job]
    with pytest.raises(RemoteProtocolError, match=f"more than {REQUEST_BYTES_MAX} bytes"):
        pool.feed(miner.encode(job)[:22])


def test_an_empty_payload_has_no_tag() -> None:
    miner, pool, _ = connected()
    empty = miner._writing.encrypt(b"\0\0\x77\0\0\0")
    assert pool.feed(empty + miner.encode(SETUP)) == [v2.Unknown(0, 0x77), SETUP]


@pytest.mark.slow
def test_mutated_bytes_harm_neither_wires_nor_cores() -> None:
    for data in islice(inputs(seed=20), 400):
        fuzz_one(data)
