"""The likely cause of one invalid proof, as `verify` prints it.

Besides the mistakes of `miner_mistakes.py`, it tries those of people who build a block header by
hand. A cause is named only if it gives the claimed hash, or more work than luck explains. The one
exception is a merge-mined header, which its version marks.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from itertools import combinations
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.basics.word_lists import join_with_and
from nonsuch.work import bitcoin_header
from nonsuch.work.miner_mistakes import Attempt, Mistake, rules_out_luck
from nonsuch.work.presets import PRESETS
from nonsuch.work.puzzle import Proof
from nonsuch.work.questions import Subject
from nonsuch.work.target import Target

PREIMAGE_BYTES_MAX = 2**20
"""Each mistake copies and hashes the whole text, some of them in a form four times as long."""

_ORDER = "A header has each field with its lowest byte first; explorers show the highest one first."
_MERGED = (
    "The version marks a merge-mined block (AuxPoW), as Namecoin and Dogecoin have them. The work"
    " of such a block is in a header of another chain, which is not checked here."
)


class _MistakeGuess(NamedTuple):
    """A mistake, the hash that it gives, and the header if the mistake changes that."""

    mistake: Mistake
    digest: bytes
    header: bytes | None = None


def cause_of_hash(subject: Subject, proof: Proof, claimed: str) -> str | None:
    """Why these hex digits are not the hash of the proof; None if no known mistake gives them."""
    puzzle, id_of = proof.puzzle, subject.preset.id_of
    reversed_hash = bytes.fromhex(claimed)[::-1].hex()
    if reversed_hash in (proof.hexdigest, id_of and id_of(puzzle.preimage(proof.nonce))):
        first = "last" if puzzle.order == "little" else "first"
        return f"The claimed hash has its bytes reversed. Write the {first} byte of a digest first."
    for mistake, digest, header in _guess_mistakes(subject, proof):
        mistaken = Proof(puzzle, proof.nonce, digest)
        hashes = mistaken.hexdigest, header and bitcoin_header.id_of(header)
        if claimed in hashes:
            return f"The claimed hash results {mistake}"
        if reversed_hash in hashes:
            return f"The claimed hash results, with its bytes reversed, {mistake}"
    return None


def cause_of_work(subject: Subject, proof: Proof, target: Target | None) -> str | None:
    """Why the proof misses the target; None if no cause is sure.

    Without a target, that of a header's bits counts: a mistake may have changed them too.
    """
    puzzle, preimage = proof.puzzle, proof.puzzle.preimage(proof.nonce)
    guesses = list(_guess_mistakes(subject, proof))
    for mistake, digest, header in guesses:
        with suppress(LocalError):  # Many reversed bits are invalid.
            required = target or bitcoin_header.target_of(header or preimage)
            if required.admits(puzzle.rank(digest)) and rules_out_luck(required, len(guesses)):
                return f"The hash meets the target {mistake}"
    return _MERGED if subject.preset.takes_blocks and _is_merge_mined(preimage) else None


def _is_merge_mined(header: bytes) -> bool:
    """Such a version is a chain's number, the flag 0x100, and a plain version (CPureBlockHeader).

    Versions of BIP 9, which miners may roll, begin at 0x20000000.
    """
    chain, rest = divmod(bitcoin_header.number_of(bitcoin_header.VERSION, header), 2**16)
    return 0 < chain < 0x2000 and 0x100 < rest <= 0x104


def _guess_mistakes(subject: Subject, proof: Proof) -> Iterator[_MistakeGuess]:
    preimage = proof.puzzle.preimage(proof.nonce)
    # A stamp is hashed as it stands: it has no fields that could be written in other ways.
    if subject.is_stamp or len(preimage) > PREIMAGE_BYTES_MAX:
        return
    function = proof.puzzle.function
    if subject.preset.takes_blocks and subject.function is None:
        yield _guess_other_chain(subject, proof)
        for mistake, header in _misordered_headers(preimage):
            yield _MistakeGuess(mistake, function.digest(header), header)
    for mistake, digest in _attempt_of_proof(subject, proof).digests().items():
        yield _MistakeGuess(mistake, digest)


def _attempt_of_proof(subject: Subject, proof: Proof) -> Attempt:
    message, prefix = subject.message, proof.puzzle.prefix
    if not message or not prefix.startswith(message):
        name = "the rest of the header" if subject.preset.nonce_of else "the text before the nonce"
        return Attempt(proof.puzzle, proof.nonce, {name: prefix} if prefix else {})
    fields = {"the message": message}
    if between := prefix.removeprefix(message):
        fields["the blank"] = between
    rest = proof.puzzle.preimage(proof.nonce).removeprefix(message)
    ended = Mistake("the message has a line end", "Only --binary keeps that of a file or a pipe.")
    others = {ended: message + b"\n" + rest}
    if len(message) % 2 == 0 and re.fullmatch(b"[0-9a-fA-F]+", message):
        decoded = Mistake("the message is read as hex digits", "Add --hex for that.")
        others[decoded] = bytes.fromhex(message.decode()) + rest
    return Attempt(proof.puzzle, proof.nonce, fields, others=others)


def _guess_other_chain(subject: Subject, proof: Proof) -> _MistakeGuess:
    name = "litecoin" if subject.preset.name == "bitcoin" else "bitcoin"
    puzzle = PRESETS[name].build(subject.message)
    condition = f"the header is hashed with {puzzle.function.family}, as in {name.title()}"
    return _MistakeGuess(Mistake(condition, f"Write --preset {name}."), puzzle.digest(proof.nonce))


def _misordered_headers(header: bytes) -> Iterator[tuple[Mistake, bytes]]:
    """The same fields in other byte orders. Of equal headers, the smallest change comes first."""
    fields = bitcoin_header.FIELDS
    for count in range(1, len(fields) + 1):
        for wrong in combinations(fields, count):
            listed = join_with_and([f"the {field.name}" for field in wrong])
            names = "all fields" if wrong == fields else listed
            parts = (header[field.span][:: -1 if field in wrong else 1] for field in fields)
            yield Mistake(f"the bytes of {names} are reversed", _ORDER), b"".join(parts)
    yield Mistake("all 80 bytes are reversed", "A header begins with its version."), header[::-1]
    words = b"".join(header[start : start + 4][::-1] for start in range(0, len(header), 4))
    swapped = "each group of four bytes is reversed"
    yield Mistake(swapped, "`getwork` and many miners keep a header in that form."), words
    span = bitcoin_header.PREVIOUS.span
    mistake = Mistake(f"{swapped} in the previous hash", "Stratum sends it in that form.")
    yield mistake, header[: span.start] + words[span] + header[span.stop :]
