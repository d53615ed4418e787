"""Generated code hashes a Bitcoin share as hashlib does, whatever its coinbase and its branches."""

from __future__ import annotations

import random

import pytest

from nonsuch.extras.bitcoin.merkle import merkle_root
from nonsuch.extras.bitcoin.share_hash import ShareHasher, generated_hash
from nonsuch.extras.bitcoin.stratum import BRANCHES_MAX
from nonsuch.search.cpu import backends
from nonsuch.work.puzzle import sha256d
from tests.search.conftest import LEVELS, level

__all__ = ["level"]  # a fixture

GENESIS_HEADER = bytes.fromhex("01000000" + "00" * 64 + "29ab5f49ffff001d1dac2b7c")
GENESIS_COINBASE = bytes.fromhex(
    "01000000010000000000000000000000000000000000000000000000000000000000000000ffffffff4d04ffff001d"
    "0104455468652054696d65732030332f4a616e2f32303039204368616e63656c6c6f72206f6e206272696e6b206f66"
    "207365636f6e64206261696c6f757420666f722062616e6b73ffffffff0100f2052a01000000434104678afdb0fe55"
    "48271967f1a67130b7105cd6a828e03909a67962e0ea1f61deb649f6bc3f4cef38c4f35504e51ec112de5c384df7ba"
    "0b8d578a4c702b6bf11d5fac00000000"
)
GENESIS_HASH = "000000000019d6689c085ae165831e934ff763ae46a2a6c172b3f1b60a8ce26f"
"""Bitcoin's first block, without the root in its header. Its hash is in Bitcoin Core's
chainparams.cpp."""


def shares():
    """A header, a coinbase and branches: all lengths up to five blocks, and all tree heights."""
    rng = random.Random(1)
    sizes = [(length, length % 3) for length in [*range(330), 6500]]
    for length, count in [*sizes, *((150, count) for count in range(BRANCHES_MAX + 1))]:
        yield rng.randbytes(80), rng.randbytes(length), [rng.randbytes(32) for _ in range(count)]


def hashed(header, coinbase, branches):
    return sha256d(header[:36] + merkle_root(sha256d(coinbase), branches) + header[68:])


@pytest.fixture(params=["", *LEVELS[:-1]], ids=lambda level: level or "all features")
def hasher(request, monkeypatch):
    if not LEVELS[:-1]:
        pytest.skip("no generated code on this machine")
    monkeypatch.setenv(backends.FEATURES_VARIABLE, request.param)
    return ShareHasher()


def test_the_first_block_of_bitcoin_gets_its_known_hash(hasher):
    assert hasher.digest(GENESIS_HEADER, GENESIS_COINBASE, ())[::-1].hex() == GENESIS_HASH


def test_every_share_gets_the_hash_that_hashlib_gives(hasher):
    for share in shares():
        assert hasher.digest(*share) == hashed(*share)


@pytest.mark.without_llvmlite
def test_hashlib_is_left_only_if_no_code_can_be_generated(level):
    assert (generated_hash() is None) == (level == backends.NO_FEATURES)
