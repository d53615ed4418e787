"""Each function that has kernels, the places at which its code changes, and what libraries say."""

import hashlib

from nonsuch import Alphabet, Decimal, Hex, Puzzle, Raw
from nonsuch.search.trace.fields import require_digits
from nonsuch.search.trace.hashes import ALGORITHMS, algorithm_of
from nonsuch.work.hashes import hash_names

LACKING = {"ripemd160"}.difference(hash_names())
"""Some builds of OpenSSL lack it, and then no puzzle can have it."""


def nonces_of(puzzle, width):
    """The nonces whose encoding has this width, in digits or in bytes."""
    return require_digits(puzzle).nonces(width)


def present(names):
    return [name for name in names if name not in LACKING]


NAMES = [*present(ALGORITHMS), "sha512d", "blake2s:size=21", "blake2b:size=10"]
"""The last four bytes of the last two digests lie in two words."""


def algorithm_named(name):
    return algorithm_of(Puzzle(hash=name))


def digest_of(name, message):
    """From the libraries alone."""
    family, _, size = name.partition(":size=")
    if size:
        return getattr(hashlib, family)(message, digest_size=int(size)).digest()
    if name == "keccak256":
        from Crypto.Hash import keccak

        return keccak.new(data=message, digest_bits=256).digest()
    if name.endswith("d"):
        return digest_of(name[:-1], digest_of(name[:-1], message))
    return hashlib.new(name, message).digest()


def edges(name):
    """For each edge: a puzzle, the width of its nonces, and a nonce that begins a chunk."""
    algorithm = algorithm_named(name)
    block = algorithm.block_size
    room = block - min(len(algorithm.pad(length)) for length in range(block))
    # Bytes before the nonce, the nonce, bytes after it, and the order. Decimals have nine digits.
    places = {
        "the padding just fits": (room - 9, Decimal(), 0, "big"),
        "the padding needs a block": (room - 8, Decimal(), 0, "little"),
        "the message ends with its block": (2 * block - 8, Raw(8, "big"), 0, "big"),
        "lanes in two blocks": (block - 7, Decimal(), 0, "little"),
        "only a chunk reaches the first block": (2 * block - 2, Decimal(), 0, "big"),
        "a tail that the padding just fills": (21, Hex(8), 2 * block + room - 29, "big"),
        "a little-endian nonce in two words": (3, Raw(4, "little"), 0, "little"),
        "a chunk reaches the tail": (2 * block - 7, Raw(8, "little"), 9 * block, "big"),
        "characters that descend": (0, Alphabet("fedcba9876543210", 7), 0, "big"),
    }
    found = {}
    for key, (before, nonce, after, order) in places.items():
        text, origin = bytes(range(251)) * 6, 3**161 * (before % 2)
        puzzle = Puzzle(text[:before], nonce, text[:after], name, order, origin=origin)
        start = {Decimal(): 12 * 10**7, Raw(8, "little"): 2**63}.get(nonce, 10 * 2**24)
        found[key] = puzzle, len(nonce.encode(start)), start
    return found
