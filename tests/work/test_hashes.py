"""Hash functions by name, and how digests of any length are ranked."""

import hashlib
import pickle
import sys
import zlib

import pytest

from nonsuch import Hex, LocalError, Puzzle, Target
from nonsuch.work.hashes import MissingHash, hash_function, hash_names

NOT_OF_HASHLIB = "sha256d", "sha512d", "keccak256", "scrypt", "argon2id"
OF_HASHLIB = [name for name in hash_names() if name not in NOT_OF_HASHLIB]


def digest_of(name, message):
    return hash_function(name).digests(message[:1], [message[1:2]], message[2:])[0]


def test_every_function_of_hashlib_with_a_fixed_length_has_its_name():
    assert hashlib.algorithms_guaranteed - set(hash_names()) == {"shake_128", "shake_256"}


@pytest.mark.parametrize("name", OF_HASHLIB)
@pytest.mark.parametrize("order", ["big", "little"])
def test_a_rank_is_the_highest_256_bits_of_the_digest_filled_up_with_zeros(name, order):
    proof = Puzzle("before", Hex(4), "after", name, order).prove(255)
    digest = hashlib.new(name, b"before00ffafter").digest()
    shown = (digest if order == "big" else digest[::-1]).hex()
    assert (proof.digest, proof.hexdigest) == (digest, shown)
    assert proof.rank == int(shown[:64].ljust(64, "0"), 16)
    assert proof.verify()
    assert pickle.loads(pickle.dumps(proof)) == proof


@pytest.mark.parametrize("name", ["md5", "sha1", "sha512"])
def test_begins_and_equals_take_the_digits_of_shorter_and_longer_hashes(name):
    puzzle = Puzzle("text", hash=name)
    shown = puzzle.prove(7).hexdigest
    for asked, target in (puzzle.equals(shown), puzzle.begins(shown[:9])):
        assert [asked.prove(nonce).verify(target) for nonce in (6, 7, 8)] == [False, True, False]
    with pytest.raises(LocalError, match=f"must be {len(shown)} hex digits"):
        puzzle.equals(shown + "0")
    with pytest.raises(LocalError, match="hex digits"):
        puzzle.begins(shown + "0")


def test_the_published_vectors_of_scrypt_and_argon2id():
    # RFC 7914, section 12; and test.c of Argon2's reference program, for version 0x13.
    scrypt = f"scrypt:n=1024,r=8,p=16,size=64,salt={b'NaCl'.hex()}"
    assert digest_of(scrypt, b"password").hex().startswith("fdbabe1c9d3472007856e7190d01e9fe")
    argon = f"argon2id:m=256,t=2,p=2,salt={b'somesalt'.hex()}"
    assert digest_of(argon, b"password").hex().startswith("6d093c501fd5999645e0ea3bf620d7b8")


@pytest.mark.parametrize(
    ("name", "message", "begins"),
    [
        # ShortMsgKAT_256.txt of the Keccak team, and the topic of ERC-20's event.
        ("keccak256", b"", "c5d2460186f7233c927e7db2dcc703c0e500b653ca82273b7bfad8045d85a470"),
        ("keccak256", b"\xcc", "eead6dbfc7340a56caedc044696a168870549a6a7f6f56961e84a54bd9970b8a"),
        ("keccak256", b"Transfer(address,address,uint256)", "ddf252ad1be2c89b69c2b068fc378daa"),
        # src/tests/samples.py of PyBitmessage.
        ("sha512d", b"hello", "0592a10584ffabf96539f3d780d776828c67da1ab5b169e9e8aed838aaecc9ed"),
    ],
)
def test_the_published_vectors_of_keccak256_and_sha512d(name, message, begins):
    digest = digest_of(name, message)
    assert digest.hex().startswith(begins)
    assert len(digest) == hash_function(name).size


def test_only_scrypt_and_argon2id_are_slow():
    assert [name for name in hash_names() if hash_function(name).is_slow] == ["argon2id", "scrypt"]


def test_a_shorter_blake2_is_a_function_of_its_own():
    assert digest_of("blake2b:size=8", b"text") == hashlib.blake2b(b"text", digest_size=8).digest()


@pytest.mark.parametrize(
    ("given", "name"),
    [
        ("SHA-1", "sha1"),
        ("SHA3-256", "sha3_256"),
        ("Keccak-256", "keccak256"),
        ("SHA-512d", "sha512d"),
        (hashlib.md5, "md5"),
        ("blake2s:size=32", "blake2s"),
        ("scrypt", "scrypt:n=1024,r=1,p=1,size=32"),
        ("Scrypt: r=8, N=16384, salt=AB", "scrypt:n=16384,r=8,p=1,size=32,salt=ab"),
    ],
)
def test_one_function_has_one_name(given, name):
    assert Puzzle(hash=given) == Puzzle(hash=name)
    assert Puzzle(hash=given).hash == name


@pytest.mark.parametrize(
    ("given", "said"),
    [
        ("sha", "no hash function 'sha': choose from .*sha1"),
        ("shake_128", "no fixed length"),
        ("sha1:n=2", "has no parameters"),
        ("scrypt:m=2", "takes the parameters n, r, p, size, salt"),
        ("scrypt:n=2,n=4", "at most once"),
        ("scrypt:n=-2", "must be a number"),
        ("scrypt:n=1000", "power of two"),
        ("scrypt:n=65536,r=1", "at most 32,768, not 65,536: add r=2"),
        ("scrypt:n=4194304,r=8", "needs 4,096 MiB for each hash"),
        ("scrypt:salt=xyz", "as hex digits"),
        ("argon2id:m=7", "between 8 and"),
        ("argon2id:salt=00", "at least 8 bytes"),
        ("blake2s:size=33", "between 4 and 32"),
        ("x" * 401, "at most 400 characters"),
        (5, "a name such as"),
        (zlib.crc32, "must return 4 to 1024 bytes"),
    ],
)
def test_an_invalid_function_is_refused_with_its_cause(given, said):
    with pytest.raises(LocalError, match=said):
        Puzzle(hash=given)


def test_a_missing_library_is_named(monkeypatch):
    monkeypatch.setitem(sys.modules, "argon2.low_level", None)
    with pytest.raises(MissingHash, match=r'dev.py setup.*pipx .*pip install "\.\[argon2\]"'):
        Puzzle(hash="argon2id:m=57")


@pytest.mark.parametrize(
    ("given", "said"),
    [
        ("keccak256", r'needs pycryptodome: .*pip install "\.\[keccak\]"'),
        ("Keccak-256", "the extra `keccak`"),
        ("keccak", "write keccak256"),
        ("keccak512", "other sizes are not supported"),
    ],
)
def test_a_refusal_of_keccak_does_not_offer_sha3(monkeypatch, given, said):
    monkeypatch.setitem(sys.modules, "Crypto.Hash.keccak", None)
    hash_function.cache_clear()
    with pytest.raises(LocalError, match=said) as refusal:
        Puzzle(hash=given)
    assert "sha3" not in str(refusal.value)


def test_a_function_of_the_program_hashes_whole_messages():
    def crc(message):
        return zlib.crc32(message).to_bytes(4)

    proof = Puzzle("a", suffix="b", hash=crc).prove(1)
    assert proof.rank == zlib.crc32(b"a1b") << 224
    assert proof.verify(Target(proof.rank))
    with pytest.raises(LocalError, match="must return always 44 bytes"):
        Puzzle("text", hash=lambda message: message).prove(1)


@pytest.mark.parametrize("number", ["2**14", "2^14", "16_384", "16,384", "0x4000", "1.6384e4"])
def test_a_parameter_is_a_number_as_in_any_option(number):
    name = Puzzle(hash=f"scrypt:n={number},r=8,salt=0xab").hash
    assert name == "scrypt:n=16384,r=8,p=1,size=32,salt=ab"


def test_a_power_that_python_cannot_print_is_refused():
    with pytest.raises(LocalError, match="must be a number"):
        Puzzle(hash="scrypt:n=999**9999")
