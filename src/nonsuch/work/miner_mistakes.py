"""Why a proof is invalid: the usual mistakes of people who write a miner, tried one by one.

Each mistake gives other bytes to hash, or another way to read the hash. If the proofs become valid
with one of them, and luck cannot explain that, it is the cause. One proof costs about 30 hashes,
so none is tried with a memory-hard function.
"""

from __future__ import annotations

import base64
import hashlib
import itertools
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from nonsuch.support.basics.word_lists import join_with_and
from nonsuch.work.hashes import TWICE
from nonsuch.work.nonce import Decimal, Raw
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target

SURE_BITS = 10
"""A mistake is named only if luck would name one less than once in 2**10 times."""

ORDERED_FIELDS_MAX = 3
"""Other orders are tried only for this many fields, the nonce included: four have 23."""


class Mistake(NamedTuple):
    """What a program does, as a clause after "if"; and what the task does, as a sentence."""

    condition: str
    rule: str

    def __str__(self) -> str:
        return f"if {self.condition}. {self.rule}"


@dataclass(frozen=True)
class Attempt:
    """A nonce that a program has found for a puzzle. It must fit the puzzle's field.

    `fields` are the parts of the puzzle's prefix, in their order, by their names in sentences, such
    as "the data". `others` has the bytes that are hashed with mistakes of one network alone.
    """

    puzzle: Puzzle
    nonce: int
    fields: Mapping[str, bytes]
    nonce_name: str = "the nonce"
    others: Mapping[Mistake, bytes] = field(default_factory=dict)

    def digests(self) -> dict[Mistake, bytes]:
        """The hash that a program gets with each mistake, as the puzzle reads hashes."""
        puzzle = self.puzzle
        function, right = puzzle.function, puzzle.preimage(self.nonce)
        if function.memory or not isinstance(puzzle.hash, str):
            return {}
        own, order = function.digest(right), "little" if puzzle.order == "big" else "big"
        read = f"the hash is read {order}-endian", f"The task reads it {puzzle.order}-endian."
        digests = {Mistake(*read): own[::-1]}
        if inner := TWICE.get(puzzle.hash):
            name, once = inner.replace("sha", "SHA-"), _hashlib_digest(inner, right)
            digests[Mistake(f"{name} is applied once", "The task applies it twice.")] = once
            text = f"the second {name} gets hex digits", f"The task gives it the {len(once)} bytes."
            digests[Mistake(*text)] = _hashlib_digest(inner, once.hex().encode())
        else:
            name = "SHA-256" if puzzle.hash == "sha256" else function.name
            twice = Mistake(f"{name} is applied twice", "The task applies it once.")
            digests[twice] = function.digest(own)
            usual, rule = _hashlib_digest("sha256", right), f"The task uses {name}."
            if usual != own and len(usual) >= len(own):
                digests[Mistake("SHA-256 is used", rule)] = usual[: len(own)]
            if name == "keccak256":
                digests[Mistake("sha3_256 is used", rule)] = _hashlib_digest("sha3_256", right)
        for mistake, data in (*self.others.items(), *self._guess_wrong_inputs()):
            if data != right:
                digests[mistake] = function.digest(data)
        return digests

    def _guess_wrong_inputs(self) -> Iterator[tuple[Mistake, bytes]]:
        parts = {**self.fields, self.nonce_name: self.puzzle.nonce.encode(self.nonce)}
        end, everything = self.puzzle.suffix, f"The task hashes {join_with_and(list(parts))}."
        for name, value in parts.items():
            is_nonce = name == self.nonce_name
            changes = self._mistaken_nonces() if is_nonce else _mistaken_encodings(name, value)
            for mistake, changed in ((Mistake(f"{name} is left out", everything), b""), *changes):
                yield mistake, b"".join({**parts, name: changed}.values()) + end
        yield Mistake(f"only {self.nonce_name} is hashed", everything), parts[self.nonce_name]
        whole = b"".join(parts.values()) + end
        yield Mistake("a line end is hashed too", "The task hashes none."), whole + b"\n"
        yield Mistake("all fields are hashed as hex digits", _BYTES), whole.hex().encode()
        printed = "".join(map(repr, parts.values())).encode()
        yield Mistake("each field is hashed as Python prints it, b'…'", _BYTES), printed
        yield Mistake("blanks stand between the fields", everything), b" ".join(parts.values())
        for names in itertools.permutations(parts) if len(parts) <= ORDERED_FIELDS_MAX else ():
            changed = b"".join(parts[name] for name in names) + end
            yield Mistake(f"the order is {join_with_and(names)}", everything), changed

    def _mistaken_nonces(self) -> Iterator[tuple[Mistake, bytes]]:
        encoding, nonce, name = self.puzzle.nonce, self.nonce, self.nonce_name
        own = encoding.encode(nonce)
        if isinstance(encoding, Raw):
            yield from _mistaken_encodings(name, own)
            yield Mistake(f"{name} is hashed as decimal digits", _BYTES), b"%d" % nonce
        elif isinstance(encoding, Decimal):
            digits = "The task hashes its decimal digits."
            yield Mistake(f"{name} is hashed as hex digits", digits), b"%x" % nonce
            for order in ("big", "little"):
                binary = Mistake(f"{name} is hashed as 8 bytes, {order}-endian", digits)
                yield binary, nonce.to_bytes(8, order)
        for change, word in ((-1, "less"), (1, "more")):
            mistake = Mistake(f"{name} is one {word}", "Send the same nonce that you have hashed.")
            if 0 <= nonce + change < encoding.count:
                yield mistake, encoding.encode(nonce + change)
            if isinstance(encoding, Raw):  # The task may leave the order of a counter open.
                number = (int.from_bytes(own[::-1], encoding.order) + change) % encoding.count
                in_bytes = mistake._replace(rule="Send the same bytes that you have hashed.")
                yield in_bytes, encoding.encode(number)[::-1]


_BYTES = "The task hashes the bytes themselves."


def _mistaken_encodings(name: str, value: bytes) -> Iterator[tuple[Mistake, bytes]]:
    yield Mistake(f"{name} is hashed as hex digits", _BYTES), value.hex().encode()
    yield Mistake(f"{name} is hashed as base64 text", _BYTES), base64.b64encode(value)
    yield Mistake(f"{name} is hashed as Python prints it, b'…'", _BYTES), repr(value).encode()
    same = "Hash them in the order in which they are sent."
    yield Mistake(f"the bytes of {name} are reversed", same), value[::-1]


def _hashlib_digest(name: str, data: bytes) -> bytes:
    return hashlib.new(name, data).digest()


def rules_out_luck(target: Target, mistakes: int, proofs: int = 1) -> bool:
    """Whether luck cannot explain that these proofs meet the target with one of these mistakes."""
    return proofs * math.log2(target.work) >= SURE_BITS + math.log2(mistakes)


def mistake_in_work(attempts: Sequence[Attempt], target: Target) -> Mistake | None:
    """The mistake with which all these attempts meet the target; None if none is sure.

    An easy target needs several attempts. Equal hashes of one puzzle count once: without the nonce,
    all its attempts have the same hash.
    """
    tried = [(attempt.puzzle, attempt.digests()) for attempt in attempts]
    first = tried[0][1] if tried else {}
    mistakes = [mistake for mistake in first if all(mistake in own for _, own in tried)]
    for mistake in mistakes:
        proofs = {(puzzle, digests[mistake]) for puzzle, digests in tried}
        meets = all(target.admits(puzzle.rank(digest)) for puzzle, digest in proofs)
        if meets and rules_out_luck(target, len(mistakes), len(proofs)):
            return mistake
    return None


def mistake_in_hash(attempt: Attempt, is_claimed: Callable[[bytes], bool]) -> Mistake | None:
    """The mistake that gives the hash which a program has reported; None if none does."""
    digests = attempt.digests()
    return next((mistake for mistake in digests if is_claimed(digests[mistake])), None)
