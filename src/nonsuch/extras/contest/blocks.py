"""A block is a line of text: the hash of the block before it, a name, and a nonce.

    00000a3f…c2 anna 81723311

Its hash is SHA-256 of exactly these bytes, so `printf %s "…" | sha256sum` checks it. The chain
begins with the first block of the contest of MIT's course MAS.S62 (mit-dci/mas.s62, pset02).

Answers to the task *find* have the same form, with a word in place of the hash.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import lru_cache
from hashlib import sha256

import msgspec

from nonsuch.errors import RemoteError
from nonsuch.work.puzzle import DIGEST_BITS
from nonsuch.work.target import Target

GENESIS_TEXT = f"{'0' * 64} satoshi 11970128322"
ROOT = bytes(32)
"""The hash that the first block names as the one before it."""

NONCE_CHARACTERS_MAX = 64
"""Longest nonce. It may be any word of ASCII; programs use decimal numbers."""

_PARTS = re.compile(r"(\S+) (\S+) (\S+)")
_ASCII = re.compile(r"[ -~]*")

_HASH = re.compile("[0-9a-fA-F]{64}")


class Refusal(RemoteError):
    """An answer does not count. It costs nothing, since students make mistakes.

    Only its sender reads `why`. Pages and logs get `public`, which must be given if `why` has a
    name or repeats a text of the player: students type their codes everywhere.
    """

    cost = 0

    def __init__(self, rule: str, why: str, public: str = "") -> None:
        super().__init__(why)
        self.rule = rule
        self.public = public or why


class Parts(msgspec.Struct, frozen=True):
    """An answer, and its three words. `digest` is its hash."""

    text: str
    first: str
    name: str
    nonce: str
    digest: bytes

    @property
    def bits(self) -> int:
        """The zero bits at the beginning of its hash."""
        return zero_bits(self.digest)


class TextBlock(msgspec.Struct, eq=False, frozen=True):
    """A block of the chain, see `nonsuch.chain.block`. It belongs to a task of a round."""

    id: bytes
    parent: bytes
    work: int
    text: str
    name: str
    round: int
    task: int
    at: float
    by: str = ""

    @property
    def size(self) -> int:
        """Its size in bytes."""
        return len(self.text)


target_of = lru_cache(maxsize=256)(Target.from_zero_bits)
"""The target that a hash with this number of leading zero bits meets."""


def zero_bits(digest: bytes) -> int:
    """The number of zero bits at the beginning of a hash."""
    return DIGEST_BITS - int.from_bytes(digest, "big").bit_length()


def hash_of(text: str) -> bytes:
    """SHA-256 of a text."""
    return sha256(text.encode(errors="surrogatepass")).digest()


def split(text: str) -> Parts:
    """The parts of a block. Raises `Refusal` if it has another form."""
    if text.startswith(('"', "'", "<")):
        raise Refusal("block", f"leave out the {text[0]} before the block")
    if _ASCII.fullmatch(text) is None:
        raise Refusal("block", "use ASCII characters only: letters, digits and punctuation")
    match = _PARTS.fullmatch(text)
    if match is None:
        raise Refusal("block", _format_advice(text))
    first, name, nonce = match.groups()
    if len(nonce) > NONCE_CHARACTERS_MAX:
        raise Refusal(
            "block", f"the nonce has {len(nonce)} characters; at most {NONCE_CHARACTERS_MAX} count"
        )
    return Parts(text, first, name, nonce, hash_of(text))


def _format_advice(text: str) -> str:
    words = text.split()
    if len(words) == 3:
        return "put exactly one space between the three words, and none before or after them"
    if _HASH.fullmatch(text):
        return "send the text that you have hashed, not its hash"
    count = "1 word" if len(words) == 1 else f"{len(words)} words"
    return f"the block has {count}, not three: FIRST NAME NONCE"


def has_bits(digest: bytes, bits: int) -> bool:
    """Whether a hash begins with at least this number of zero bits."""
    return target_of(bits).admits(int.from_bytes(digest, "big"))


def validate_bits(parts: Parts, bits: int) -> None:
    """Raise `Refusal` if a hash has fewer zero bits; name the likely mistake."""
    if has_bits(parts.digest, bits):
        return
    why = f"{parts.bits} zero bits, {bits} needed"
    # A program that tests `bits // 4` hex digits or `bits // 8` bytes finds at least this many.
    if parts.bits >= bits - bits % 8 > 0:
        why += f"; {count_bits_advice(bits)}"
    elif mistake := mistake_in([parts], bits):
        why += f"; {mistake}"
    raise Refusal("work", why)


def count_bits_advice(bits: int) -> str:
    """The advice for a program that counts other units."""
    below = f"as a number, the hash must be below 2^{DIGEST_BITS - bits}"
    return f"count bits, not zeros in hex or whole bytes: {below}"


def mistake_in(answers: Sequence[Parts], bits: int) -> str:
    """The mistake with which all these answers have their zero bits; empty if it is unknown."""
    tried = [_typical_wrong_hashes(parts) for parts in answers]
    for mistake in tried[0]:
        if all(any(has_bits(digest, bits) for digest in digests[mistake]) for digests in tried):
            return mistake
    return ""


def _typical_wrong_hashes(parts: Parts) -> dict[str, list[bytes]]:
    first, name, nonce, text = parts.first, parts.name, parts.nonce, parts.text
    variants = {
        "hashes a newline too; leave it out (printf %s)": [f"{text}\n", f"{text}\r\n"],
        "hashes a space at the end too": [f"{text} "],
        "hashes the word BLOCK too": [f"BLOCK {text}"],
        "hashes the text as UTF-16; use UTF-8": ["".join(f"{letter}\0" for letter in text)],
        "leaves out a space": [
            *(f"{first}{name}{nonce}", f"{first} {name}{nonce}", f"{first}{name} {nonce}"),
        ],
        "sends the nonce after the one that it has hashed": (
            [f"{first} {name} {int(nonce) - 1}"] if nonce.isdecimal() else []
        ),
    }
    digests = {f"your program {fault}": [*map(hash_of, texts)] for fault, texts in variants.items()}
    digests["your program hashes twice"] = [sha256(parts.digest).digest()]
    backwards = int(f"{int.from_bytes(parts.digest, 'big'):0{DIGEST_BITS}b}"[::-1], 2)
    digests["the zeros must be at the beginning of the hash, not at its end"] = [
        backwards.to_bytes(len(parts.digest), "big"),
        parts.digest[::-1],
    ]
    return digests
