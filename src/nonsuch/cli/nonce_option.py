"""What `verify --nonce` may mean: a number, or characters that were copied from the hashed text.

`00004568` is the number 4568, or eight characters: `verify` tries both readings, and says which one
it shows. Digits of a hex nonce have only one reading, because the other would be another nonce.
A nonce that no search could find, such as one of more than 64 bits, is hashed as it is `Written`.
"""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, replace

from nonsuch import Alphabet, Decimal, Hex, LocalError, Mask, NonceEncoding, Proof, Puzzle
from nonsuch.cli.inputs import parse_nonce
from nonsuch.support.basics.numerals import whole_numeral
from nonsuch.work.nonce import NONCE_COUNT_MAX, WIDTH_MAX, NonceTooLarge, TextEncoding
from nonsuch.work.questions import TEMPLATE, Question
from nonsuch.work.templates import form_of

NUMBER_MAX = 2**800
"""The 200 hex digits that a number may have. A power could be too long for Python to write it."""

_TWO_READINGS = "0[0-9]+|[0-9]+[eE][0-9]+"
"""A number that may also stand in the text as it is: `0012`, or the hex digits `3e10`."""

_ESCAPE = r"\\(x[0-9a-f]{2}|[\\'tnr])"
"""What `format_characters` writes for a character that cannot be seen."""

SHOWN_BYTES_MAX = 30
"""What a warning shows of the text on each side of the nonce."""


@dataclass(frozen=True)
class Written:
    """An encoding whose only nonce, 0, is this `text`. People may know that as a `number`."""

    text: str
    number: int | None = None
    codec: str = "utf-8"
    count: int = 1

    def encode(self, _nonce: int, /) -> bytes:
        """The bytes of the text."""
        return self.text.encode(self.codec)

    def proof(self, puzzle: Puzzle) -> Proof:
        """The proof with this text in place of the puzzle's nonce."""
        return replace(puzzle, nonce=self).prove(0)  # type: ignore[arg-type]  # an `OwnEncoding`


def possible_proofs(typed: str, question: Question) -> list[Proof]:
    """The proofs that this nonce may mean. If all are invalid, the first is shown."""
    puzzle, preset = question.puzzle, question.subject.preset
    if isinstance(puzzle.nonce, Alphabet | Mask):
        return _alphabet_proofs(typed, puzzle, puzzle.nonce)
    if isinstance(puzzle.nonce, Hex):
        return [_number_proof(_hex_numeral(typed.strip(), puzzle.nonce), puzzle)]
    # The other networks send a nonce as a number, so they never hash letters or leading zeros.
    is_text = preset.name == "plain" or preset is TEMPLATE or preset.document is not None
    digits = typed.strip() if is_text and puzzle.nonce == Decimal() else ""
    is_word = digits.isprintable() and "\\" not in digits and any(map(str.isalpha, digits))
    if (is_word or digits.isdecimal()) and whole_numeral(digits) is None:
        return [as_written(digits, puzzle)]
    written = [as_written(digits, puzzle)] if re.fullmatch(_TWO_READINGS, digits) else []
    return [_number_proof(typed, puzzle), *written]


def as_written(text: str, puzzle: Puzzle) -> Proof:
    """The proof that has exactly this text in place of a decimal nonce."""
    number = whole_numeral(text) if re.fullmatch("[0-9]+", text) else None
    if number is None or number >= NONCE_COUNT_MAX or len(text) > WIDTH_MAX:
        return Written(text, number).proof(puzzle)
    return replace(puzzle, nonce=Decimal(len(text))).prove(number)


def ambiguity_warning(
    typed: str, encoding: NonceEncoding, shown: Proof, proofs: list[Proof], *, is_valid: bool
) -> str:
    """A warning if the user may expect another text than that of the shown proof; else empty."""
    digits, hashed = typed.strip(), shown.puzzle.nonce.encode(shown.nonce).decode("latin-1")
    if not isinstance(encoding, TextEncoding):
        return ""
    if hashed in (digits, *_unescaped(typed)):
        if isinstance(encoding, Alphabet | Mask) and digits.isdecimal() and not is_valid:
            return f"--nonce {digits} is read as characters, which `status` shows as `written`"
        if shown is proofs[0] or isinstance(encoding, Alphabet | Mask):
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


def _number_proof(typed: str, puzzle: Puzzle) -> Proof:
    """A number of more than 64 bits counts too, if the text has room for its digits."""
    encoding, number = puzzle.nonce, whole_numeral(typed) or 0
    stop = 16**encoding.width if isinstance(encoding, Hex) and encoding.width else NUMBER_MAX
    if isinstance(encoding, Decimal | Hex) and NONCE_COUNT_MAX <= number < stop:
        return Written(format(number, form_of(encoding)[1:]), number).proof(puzzle)
    return puzzle.prove(parse_nonce(typed, "--nonce", encoding.count))


def _alphabet_proofs(typed: str, puzzle: Puzzle, alphabet: Alphabet | Mask) -> list[Proof]:
    """Its characters. If the alphabet has bytes that cannot be typed, also its number with 0x."""
    proofs, errors = [], []
    if typed.startswith("0x") and not re.fullmatch(b"[ -~]+", b"".join(alphabet.digits.classes)):
        with suppress(LocalError):
            proofs.append(_number_proof(typed, puzzle))
    for data in (text.encode("latin-1", "backslashreplace") for text in _unescaped(typed)):
        try:
            proofs.append(puzzle.prove(alphabet.decode(data)))
        except NonceTooLarge:
            proofs.append(Written(data.decode("latin-1"), codec="latin-1").proof(puzzle))
        except LocalError as error:
            errors.append(error)
    if not proofs:
        raise errors[-1]
    return proofs


def _unescaped(typed: str) -> list[str]:
    """The text itself, and what it means as `solve` prints a nonce; a shell removes the quotes."""
    printed = typed, re.sub(r"""\A(['"])(.*)\1\Z""", r"\2", typed)
    return [typed, *(re.sub(_ESCAPE, _character_of, text) for text in printed)]


def _character_of(escape: re.Match[str]) -> str:
    return escape[0].encode().decode("unicode_escape")


def _hex_numeral(typed: str, encoding: Hex) -> str:
    """The digits as they stand in the text, unless they are a plain decimal number."""
    width = f"{{{encoding.width}}}" if encoding.width else "+"
    is_copied = re.fullmatch(f"(?![1-9][0-9]*$)[0-9a-fA-F]{width}", typed)
    return f"0x{typed}" if is_copied else typed
