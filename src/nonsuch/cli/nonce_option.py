"""What `verify --nonce` may mean: a number, or characters that were copied from the hashed text.

`00004568` is the number 4568, or eight characters: `verify` tries both readings, and says which one
it shows. Digits of a hex nonce have only one reading, because the other would be another nonce.
"""

from __future__ import annotations

import re
from dataclasses import replace

from nonsuch import Alphabet, Decimal, Hex, LocalError, Mask, Proof, Puzzle
from nonsuch.cli.inputs import parse_nonce
from nonsuch.support.basics.numerals import whole_numeral
from nonsuch.support.system.quoting import quote
from nonsuch.work.nonce import WIDTH_MAX, TextEncoding
from nonsuch.work.questions import TEMPLATE, Question

_PADDED = f"0[0-9]{{1,{WIDTH_MAX - 1}}}"

SHOWN_BYTES_MAX = 30
"""What a warning shows of the text on each side of the nonce."""

TEMPLATE_CHARACTERS_MAX = 200
"""An error does not repeat a longer text: a person has hardly typed it."""

_FORMS = {"[0-9a-f]{1,16}": "0%dx", "[0-9A-F]{1,16}": "0%dX", "[0-9A-Za-z]+": "[0-9A-Za-z]{%d}"}
"""Nonces with letters, and their forms in a template."""


def possible_proofs(typed: str, question: Question) -> list[Proof]:
    """The one or two proofs that this nonce may mean. If neither is valid, the first is shown."""
    puzzle, preset = question.puzzle, question.subject.preset
    if isinstance(puzzle.nonce, Alphabet | Mask):
        return [puzzle.prove(_parse_alphabet_nonce(typed, puzzle.nonce))]
    if isinstance(puzzle.nonce, Hex):
        return [puzzle.prove(_parse_hex_nonce(typed.strip(), puzzle.nonce))]
    number = puzzle.prove(_parse_plain_nonce(typed, question))
    # The other networks send a nonce as a number, so they never hash leading zeros.
    is_text = preset.name == "plain" or preset is TEMPLATE or preset.document is not None
    if is_text and puzzle.nonce == Decimal() and re.fullmatch(_PADDED, typed.strip()):
        return [number, as_written(typed.strip(), puzzle)]
    return [number]


def as_written(digits: str, puzzle: Puzzle) -> Proof:
    """The proof that has exactly these decimal digits as its nonce."""
    if not re.fullmatch("[0-9]+", digits):
        raise LocalError(
            f"the message has the nonce {digits[:40]!r}; only decimal numbers can be checked here"
        )
    nonce = parse_nonce(digits, "its nonce", puzzle.nonce.count)
    return replace(puzzle, nonce=Decimal(len(digits))).prove(nonce)


def within_message(typed: str, question: Question) -> Proof | None:
    """The proof whose whole text is the message, if that has this nonce in it already."""
    if question.subject.preset.name != "plain" or not re.fullmatch("[0-9]{1,19}", typed):
        return None
    before, separator, after = question.subject.message.partition(typed.encode())
    puzzle = replace(question.puzzle, prefix=before, suffix=after)
    return as_written(typed, puzzle) if separator else None


def ambiguity_warning(typed: str, shown: Proof, proofs: list[Proof], *, is_valid: bool) -> str:
    """A warning if the user may expect another text than that of the shown proof; else empty."""
    encoding, digits = shown.puzzle.nonce, typed.strip()
    if not isinstance(encoding, TextEncoding):
        return ""
    if encoding.encode(shown.nonce).decode("latin-1") in (typed, digits):
        if isinstance(encoding, Alphabet | Mask) and digits.isdecimal() and not is_valid:
            return f"--nonce {digits} is read as characters, which `status` shows as `written`"
        if shown is proofs[0]:
            return ""
        return f"--nonce {digits} is valid in {_snippet(shown)}, but not in {_snippet(proofs[0])}"
    if len(proofs) == 1 and not _may_be_literal_nonce(digits, encoding):
        return ""
    remark = f"; {_snippet(proofs[1])} is invalid too" if len(proofs) > 1 and not is_valid else ""
    if isinstance(encoding, Hex) and digits.isdecimal():
        remark = f"; for hex digits, write 0x{digits}"
    return f"--nonce {digits} is read as a number, so the hashed text is {_snippet(shown)}{remark}"


def _may_be_literal_nonce(digits: str, encoding: TextEncoding) -> bool:
    if isinstance(encoding, Alphabet | Mask) or re.fullmatch("0[0-9]+", digits):
        return True
    if not isinstance(encoding, Hex) or not re.fullmatch("[0-9a-fA-F]+", digits):
        return False
    return not digits.isdecimal() or encoding.width in (None, len(digits))


def _snippet(proof: Proof) -> str:
    """The hashed text around the nonce, in quotes."""
    puzzle, most = proof.puzzle, SHOWN_BYTES_MAX
    text = puzzle.prefix[-most:] + puzzle.nonce.encode(proof.nonce) + puzzle.suffix[:most]
    before, after = ("…" * (len(part) > most) for part in (puzzle.prefix, puzzle.suffix))
    return repr(before + text.decode(errors="replace") + after)


def _parse_plain_nonce(typed: str, question: Question) -> int:
    """A number. For a nonce with letters, the error has the template that takes it."""
    puzzle = question.puzzle
    try:
        return parse_nonce(typed, "--nonce", puzzle.nonce.count)
    except LocalError as error:
        forms = [form for pattern, form in _FORMS.items() if re.fullmatch(pattern, typed)]
        is_text = isinstance(puzzle.nonce, Decimal) and question.subject.preset.document is None
        if not (forms and is_text) or whole_numeral(typed) is not None:
            raise
        field = f"{{nonce:{forms[0] % len(typed)}}}"
        text = (puzzle.prefix + field.encode() + puzzle.suffix).decode(errors="surrogateescape")
        is_shown = len(text) <= TEMPLATE_CHARACTERS_MAX and text.isprintable()
        raise LocalError(
            f"{error}: for a nonce with letters, replace the message and any --preset by"
            f" --template {quote(text if is_shown else 'TEXT' + field)}"
        ) from None


def _parse_alphabet_nonce(typed: str, alphabet: Alphabet | Mask) -> int:
    """Its characters. If the alphabet has bytes that cannot be typed, also its number with 0x."""
    if typed.startswith("0x") and not re.fullmatch(b"[ -~]+", b"".join(alphabet.digits.classes)):
        return parse_nonce(typed, "--nonce", alphabet.count)
    return alphabet.decode(typed)


def _parse_hex_nonce(typed: str, encoding: Hex) -> int:
    """The digits as they stand in the text, unless they are a plain decimal number."""
    width = f"{{{encoding.width}}}" if encoding.width else "+"
    is_copied = re.fullmatch(f"(?![1-9][0-9]*$)[0-9a-fA-F]{width}", typed)
    return parse_nonce(f"0x{typed}" if is_copied else typed, "--nonce", encoding.count)
