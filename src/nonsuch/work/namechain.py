"""Blocks of NameChain, the contest of MIT's course MAS.S62 (mit-dci/mas.s62, pset02).

A block is one line, `PREVHASH NAME NONCE`. Its SHA-256 must begin with 33 zero bits.
"""

from __future__ import annotations

import re

from nonsuch.errors import LocalError
from nonsuch.work.puzzle import DIGEST_DIGITS, Proof, Puzzle

ZERO_BITS = 33
"""What the course asks of a block: 2**33 hashes."""

BLOCK_CHARACTERS_MAX = 99
"""The course's client reads at most 100 characters, and one of them is the line ending."""

NONCE_DIGITS = 11
"""Room for twelve times as many nonces as a block needs on average."""

NAME_CHARACTERS_MAX = BLOCK_CHARACTERS_MAX - DIGEST_DIGITS - NONCE_DIGITS - len("  ")


def puzzle_of(message: bytes) -> Puzzle:
    """The puzzle of `PREVHASH NAME`, or of a whole block, whose decimal nonce is disregarded.

    Raises `LocalError` for what the course's server would refuse.
    """
    previous, name, *nonce = _split_message(message)
    if nonce and not re.fullmatch("[0-9]+", nonce[0]):
        raise LocalError(
            f"{nonce[0][:40]!r} follows the name: a name has no blanks, and only decimal numbers"
            " are nonces here"
        )
    if not re.fullmatch("[0-9a-fA-F]{64}", previous):
        raise LocalError(
            f"PREVHASH must be the 64 hex digits of the latest block's hash, not {previous[:80]!r}"
        )
    # The course's README asks for the characters of Base64, but its server takes any word.
    if not re.fullmatch(f"[!-~]{{1,{NAME_CHARACTERS_MAX}}}", name):
        raise LocalError(
            f"NAME must be 1 to {NAME_CHARACTERS_MAX} letters, digits or signs of ASCII,"
            f" not {name[:40]!r}"
        )
    # The server writes the hash in lower case before it hashes the block.
    return Puzzle(prefix=f"{previous.lower()} {name} ")


def claim_of(message: bytes) -> tuple[str, str] | None:
    """The nonce of a whole block, and an empty text for its hash; None without a nonce."""
    _, _, *nonce = _split_message(message)
    return (nonce[0], "") if nonce else None


def mined_text(_message: bytes, proof: Proof) -> str:
    """The line to send. Raises `LocalError` if it is too long."""
    block = proof.puzzle.preimage(proof.nonce).decode()
    if len(block) > BLOCK_CHARACTERS_MAX:
        raise LocalError(
            f"with the nonce {proof.nonce} the block has {len(block)} characters, and at most"
            f" {BLOCK_CHARACTERS_MAX} are allowed: use a shorter name or lower nonces"
        )
    return block


def _split_message(message: bytes) -> list[str]:
    text = message.decode(errors="replace")
    words = text.split(maxsplit=3)
    if len(words) not in (2, 3):
        raise LocalError(
            "the namechain preset's message is PREVHASH NAME: the hash of the latest block, a blank"
            f" and your name; {text[:100]!r} is not"
        )
    return words
