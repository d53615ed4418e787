"""Keys, signatures, frames and a handshake that others have published or written."""

from __future__ import annotations

import pytest

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.extras.bitcoin.stratum2 import codec, keys, noise
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from tests.extras.bitcoin.cores.stratum2.peers import DATA, KEY

raw = bytes.fromhex
TEXT = DATA["key"]["text"]


def test_the_key_of_the_specification_has_its_text() -> None:
    key = raw(DATA["key"]["raw"])
    assert (keys.key_text(key), keys.read_key(TEXT)) == (TEXT, key)
    assert str(keys.PoolAddress("::1", 3333, key)) == f"stratum2+tcp://[::1]:3333/{TEXT}"


@pytest.mark.parametrize(
    "text", [TEXT[:-1], TEXT[:-1] + "g", TEXT.lower(), "9" * 10**5, DATA["example_keys"]["secret"]]
)
def test_a_wrong_key_is_refused_and_not_shown(text: str) -> None:
    with pytest.raises(LocalError, match="a key has 51 characters") as refused:
        keys.read_key(text)
    assert text[:8] not in str(refused.value)


def test_a_secret_of_the_reference_pool_keeps_its_public_key() -> None:
    secret = keys.read_secret(DATA["example_keys"]["secret"])
    assert keys.key_text(noise.public_key(secret)) == DATA["example_keys"]["public"]
    assert keys.read_secret(secret.hex().upper()) == secret


@pytest.mark.parametrize(
    ("text", "why"),
    [("0" * 64, "64 hex"), ("f" * 64, "64 hex"), ("1" * 63, "64 hex"), (TEXT, "a public key")],
)
def test_what_is_not_a_secret_is_refused(text: str, why: str) -> None:
    with pytest.raises(LocalError, match=why):
        keys.read_secret(text)


@pytest.mark.parametrize("byte", [b"\0", b"\xff"])
def test_any_random_bytes_make_a_valid_secret(byte: bytes) -> None:
    assert len(noise.public_key(keys.new_secret(lambda size: byte * size))) == 32


def test_the_shared_secrets_of_bip_324() -> None:
    assert len(DATA["bip324"]["exchanges"]) == 7
    for each in DATA["bip324"]["exchanges"]:
        secret, is_caller = raw(each["in_priv_ours"]), each["in_initiating"] == "1"
        ends = raw(each["in_ellswift_ours"]), raw(each["in_ellswift_theirs"])
        shared = noise.shared_secret(*ends[:: 1 if is_caller else -1], secret, is_caller=is_caller)
        assert shared.hex() == each["mid_shared_secret"]
        assert noise.decoded_key(noise.encoded_key(secret, bytes(32))).hex() == each["mid_x_ours"]


def test_the_encoded_keys_of_bip_324() -> None:
    wanted = DATA["bip324"]["decoded"]
    assert len(wanted) == 76
    assert {each: noise.decoded_key(raw(each)).hex() for each in wanted} == wanted


def test_the_signatures_of_bip_340() -> None:
    assert len(DATA["bip340"]["signatures"]) == 15
    for each in DATA["bip340"]["signatures"]:
        key, digest, signature = (
            raw(each[name]) for name in ("public key", "message", "signature")
        )
        assert noise.is_signed(key, digest, signature) == (each["verification result"] == "TRUE")
        if secret := raw(each["secret key"]):
            assert noise.public_key(secret) == key
            assert noise.sign_digest(secret, digest, raw(each["aux_rand"])) == signature


HANDSHAKE = DATA["handshake"]
INITIATOR = noise.Initiator(
    raw(HANDSHAKE["initiator_secret_key"]), raw(HANDSHAKE["initiator_ellswift"])
)


def test_a_handshake_with_the_reference_implementation() -> None:
    answer, authority = raw(HANDSHAKE["responder_message"]), raw(HANDSHAKE["authority_public_key"])
    shown, ours, theirs = INITIATOR.finish(answer, authority)
    assert shown == v2.KeyShown(True, HANDSHAKE["valid_from"], HANDSHAKE["not_valid_after"])
    for each in HANDSHAKE["initiator_frames"]:
        plain = raw(each["plain"])
        assert (ours.encrypt(plain[:6]) + ours.encrypt(plain[6:])).hex() == each["encrypted"]
    for each in HANDSHAKE["responder_frames"]:
        data = raw(each["encrypted"])
        assert (theirs.decrypt(data[:22]) + theirs.decrypt(data[22:])).hex() == each["plain"]


def test_only_the_right_key_has_signed_that_handshake_and_no_byte_of_it_can_change() -> None:
    answer = raw(HANDSHAKE["responder_message"])
    assert not INITIATOR.finish(answer, KEY)[0].is_signed
    assert INITIATOR.finish(answer, b"")[0].is_signed
    for at in range(len(answer)):
        with pytest.raises(RemoteProtocolError):
            INITIATOR.finish(answer[:at] + bytes([answer[at] ^ 1]) + answer[at + 1 :], b"")


NAMES = {
    "allows_rolling": "version_rolling_allowed",
    "bits": "nbits",
    "branches": "merkle_path",
    "code": "error_code",
    "coinbase1": "coinbase_tx_prefix",
    "coinbase2": "coinbase_tx_suffix",
    "count": "new_submits_accepted_count",
    "extranonce2": "extranonce",
    "extranonce_size_min": "min_extranonce_size",
    "group": "group_channel_id",
    "hardware": "hardware_version",
    "host": "endpoint_host new_host",
    "parent": "prev_hash",
    "port": "endpoint_port new_port",
    "rate": "nominal_hash_rate",
    "reason": "reason_code",
    "sequence": "sequence_number last_sequence_number",
    "target": "maximum_target",
    "target_max": "max_target maximum_target",
    "timestamp": "ntime min_ntime",
    "user": "user_identity",
    "version": "used_version",
    "version_max": "max_version",
    "version_min": "min_version",
    "work": "new_shares_sum",
}
"""What the specification calls our fields, if it does not only add `_id`."""

IGNORED = ("ChannelEndpointChanged", "SetGroupChannel")
FRAMES = [each for each in DATA["frames"]["frames"] if each["name"] not in IGNORED]


def as_json(value: object) -> object:
    if isinstance(value, tuple):
        return [each.hex() for each in value]
    return value.hex() if isinstance(value, bytes) else value


@pytest.mark.parametrize("known", FRAMES, ids=lambda each: each["name"])
def test_a_frame_of_the_reference_implementation_is_read_and_written(known) -> None:
    frame, fields = raw(known["frame"]), dict(known["fields"])
    message = codec.decode(frame[:6], frame[6:])
    for name in message.__struct_fields__:
        (theirs,) = fields.keys() & {name, f"{name}_id", *NAMES.get(name, "").split()}
        assert as_json(getattr(message, name)) == fields.pop(theirs), name
    assert not fields
    assert b"".join(codec.encode(message)) == frame
    assert codec.decode(frame[:6], frame[6:] + b"\2\0\1\1\0w") == message, "a field of an extension"
    for size in range(len(frame) - 6):
        with pytest.raises(RemoteProtocolError, match=r"an invalid [A-Z]"):
            codec.decode(frame[:6], frame[6 : 6 + size])


def test_these_are_all_frames_that_we_know_and_others_are_ignored() -> None:
    frames = [raw(each["frame"]) for each in DATA["frames"]["frames"]]
    kinds = {type(codec.decode(each[:6], each[6:])) for each in frames}
    assert kinds == {*codec._LAYOUTS, v2.Unknown}
    assert codec.decode(b"\1\x80\x1b\0\0\0", b"") == v2.Unknown(1, 0x1B)
