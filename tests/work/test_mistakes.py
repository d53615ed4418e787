"""Each mistake is made here with `hashlib` alone, as a student would make it."""

import base64
import itertools
from hashlib import md5, sha3_256, sha256, sha512

import pytest

from nonsuch import Puzzle, Target
from nonsuch.work import presets
from nonsuch.work.miner_mistakes import Attempt, mistake_in_hash, mistake_in_work

TARGET = Target.from_zero_bits(8)
PARENT = sha256(b"parent").digest()


def digest(*parts):
    return sha256(b"".join(parts)).digest()


def counted(nonce, change, order):
    return (int.from_bytes(nonce, order) + change).to_bytes(8, order)


MINERS = {
    "the hash is read little-endian": lambda d, n: digest(d, PARENT, n)[::-1],
    "SHA-256 is applied twice": lambda d, n: digest(digest(d, PARENT, n)),
    "the parent is left out": lambda d, n: digest(d, n),
    "the parent is hashed as hex digits": lambda d, n: digest(d, PARENT.hex().encode(), n),
    "the data is hashed as base64 text": lambda d, n: digest(base64.b64encode(d), PARENT, n),
    "the bytes of the nonce are reversed": lambda d, n: digest(d, PARENT, n[::-1]),
    "the order is the parent, the data and the nonce": lambda d, n: digest(PARENT, d, n),
    "each field is hashed as Python prints it, b'…'": lambda d, n: digest(
        f"{d}{PARENT}{n}".encode()
    ),
    "the nonce is one less": lambda d, n: digest(d, PARENT, counted(n, -1, "big")),
}


def mined(miner, count=4):
    for data in (b"block %d" % number for number in range(count)):
        nonce = next(n for n in itertools.count(1) if miner(data, n.to_bytes(8, "big"))[0] == 0)
        fields = {"the data": data, "the parent": PARENT}
        yield Attempt(presets.gossip(data, PARENT), nonce, fields)


@pytest.mark.parametrize("condition", MINERS)
def test_a_mistake_is_named_by_its_proofs(condition):
    assert mistake_in_work(list(mined(MINERS[condition])), TARGET).condition == condition


def test_no_mistake_is_named_without_enough_evidence():
    assert mistake_in_work(list(mined(MINERS["SHA-256 is applied twice"], 1)), TARGET) is None
    assert mistake_in_work([], TARGET) is None


def test_random_nonces_get_no_diagnosis():
    attempts = list(mined(lambda d, n: digest(b"unheard of", d, n), 200))
    assert not any(mistake_in_work(attempts[at : at + 2], TARGET) for at in range(0, 200, 2))


def test_a_mistake_is_named_by_one_reported_hash():
    attempt = Attempt(presets.liteminer("text"), 17, {"the text": b"text", "the blank": b" "})
    mistake = mistake_in_hash(attempt, digest(b"text17").__eq__)
    assert str(mistake) == (
        "if the blank is left out. The task hashes the text, the blank and the nonce."
    )
    assert mistake_in_hash(attempt, digest(b"text 17").__eq__) is None


@pytest.mark.parametrize(
    ("hashed", "condition"),
    [
        (md5(md5(b"text7").digest()).digest(), "md5 is applied twice"),
        (md5(b"text7\n").digest(), "a line end is hashed too"),
        (digest(b"text7")[:16], "SHA-256 is used"),
    ],
)
def test_mistakes_are_tried_with_the_function_of_the_puzzle(hashed, condition):
    attempt = Attempt(Puzzle("text", hash="md5"), 7, {"the text": b"text"})
    assert mistake_in_hash(attempt, hashed.__eq__).condition == condition


def test_no_mistake_is_tried_with_a_memory_hard_function():
    assert Attempt(Puzzle("text", hash="scrypt"), 7, {"the text": b"text"}).digests() == {}


@pytest.mark.parametrize(
    ("name", "used", "condition"),
    [("sha512d", sha512, "SHA-512 is applied once"), ("keccak256", sha3_256, "sha3_256 is used")],
)
def test_a_related_function_is_named(name, used, condition):
    attempt = Attempt(Puzzle("text", hash=name), 7, {"the text": b"text"})
    claimed = used(b"text7").digest()
    assert mistake_in_hash(attempt, lambda found: found == claimed).condition == condition
