r"""Templates: texts in which `{nonce}` shows where the nonce stands, and how it is written.

    {nonce}  {nonce:06d}  {nonce:x}  {nonce:08X}    as in Python's f-strings
    {nonce:[a-zA-Z0-9]{4}}  {nonce:[a-z]{1,6}}      as in a regular expression
    {nonce:[A-Z][a-z]{2}[0-9]{2}}                   the same, with a class for each position

The characters between the brackets count in the order in which they are written. `\d` stands for
0-9 and `\xNN` for any byte. A backslash before a sign, as in `\]` and `\-`, stands for that sign.
"""

from __future__ import annotations

import re
from itertools import chain, groupby, repeat

from nonsuch.errors import LocalError
from nonsuch.work.nonce import WIDTH_MAX, Alphabet, Decimal, Hex, Mask, NonceEncoding, TextEncoding

FORMS_MAX = 1000
"""How often `{nonce:` may occur. One is the nonce; to rule out each other one takes time."""

# The patterns stay texts until a template needs them: each start would compile them all.
# Between the first brackets there is room for all 256 bytes as `\xNN`. Later classes are
# shorter, so that an invalid template is refused within a second.
_REPEATS = r"(?:\{[^{}]{0,16}\}|[+*?]?)"
_CLASS = r"\[(?:\\.|[^\\\]]){0,%d}+\]" + _REPEATS
_CLASSES = f"{_CLASS % 1024}(?:{_CLASS % 128}){{0,{WIDTH_MAX - 1}}}+"
_PLACEHOLDER = rf"(?s)\{{nonce(:{_CLASSES}|:[^{{}}]{{0,16}})?\}}"
_NUMBER = r"(?::(?:0([0-9]+))?([dxX]?))?"
_LISTED = r"\[((?:\\.|[^\\\]])*)\]"
_ALPHABET = rf"(?s):{_LISTED}\{{([0-9]+)(?:,([0-9]+))?\}}"
_POSITIONS = rf"(?s){_LISTED}(?:\{{([1-9][0-9]?)\}})?"
_CHARACTER = r"(\\x[0-9a-fA-F]{2}|\\.|.)"
_RANGE = rf"(?s)\\d|{_CHARACTER}(?:-{_CHARACTER})?"

_PLAIN = Decimal()

_FORMS = (
    "write {nonce} for decimal digits, or {nonce:08x} for 8 lower-case hex digits; other forms are"
    " {nonce:06d}, {nonce:x}, {nonce:08X}, {nonce:[a-zA-Z0-9]{4}}, {nonce:[a-z]{1,6}} and"
    " {nonce:[A-Z]{2}[-][0-9]{2}}"
)


def split_template(template: bytes) -> tuple[bytes, TextEncoding, bytes]:
    """The prefix, the encoding and the suffix. Raises `LocalError` for an invalid template."""
    if (count := template.count(b"{nonce:")) > FORMS_MAX:
        raise LocalError(
            "a template must have {nonce} exactly once, as in 'block {nonce} of Anna';"
            f" this one has '{{nonce:' {count} times"
        )
    text = template.decode("latin-1")  # one character for each byte
    before, *rest = re.split(_PLACEHOLDER, text, maxsplit=2)
    if not rest and "{nonce:" in text:
        raise _unknown_form_error(text[text.index("{nonce:") :])
    if len(rest) != 2:
        raise LocalError(
            f"a template must have {{nonce}} exactly once, as in 'block {{nonce}} of Anna';"
            f" this one has it {'more than once' if rest else 'nowhere'}"
        )
    form, after = rest
    return before.encode("latin-1"), _parse_encoding(form or ""), after.encode("latin-1")


def _parse_encoding(form: str) -> TextEncoding:
    if number := re.fullmatch(_NUMBER, form):
        width, kind = number.groups()
        if kind in ("x", "X"):
            return Hex(int(width) if width else None, upper=kind == "X")
        return Decimal(int(width or 1))
    if alphabet := re.fullmatch(_ALPHABET, form):
        listed, length, length_max = alphabet.groups()
        return Alphabet(_parse_alphabet(listed), int(length), int(length_max or length))
    if len(re.findall(_POSITIONS, form)) > 1:
        return mask_of(form[1:])
    raise _unknown_form_error(f"{{nonce{form}}}")


def mask_of(listed: str) -> Mask:
    """The mask that is written like `[a-z]{2}[0-9]`. Raises `LocalError` for other text."""
    if re.sub(_POSITIONS, "", listed):
        raise LocalError(
            f"a nonce with several classes has a fixed length, and {listed[:60]!a} does not: write"
            " each class as [a-z] or [a-z]{2}, and search each length with a template of its own"
        )
    positions = re.findall(_POSITIONS, listed)
    runs = (repeat(_parse_alphabet(text), int(count or 1)) for text, count in positions)
    return Mask(chain.from_iterable(runs))


def _unknown_form_error(placeholder: str) -> LocalError:
    return LocalError(f"unknown form of a nonce, {placeholder[:60]!a}: {_FORMS}")


def _parse_alphabet(listed: str) -> bytes:
    if not listed.isascii():
        typed = listed.encode("latin-1").decode(errors="replace")[:40]
        raise LocalError(rf"the alphabet {typed!r} is not ASCII: write each other byte as \xNN")
    if listed.startswith("^"):
        raise LocalError(
            r"an alphabet cannot begin with ^: list the characters that it has, and write \^ for ^"
        )
    return b"".join(map(_expand_range, re.finditer(_RANGE, listed)))


def _expand_range(match: re.Match[str]) -> bytes:
    if match[1] is None:
        return b"0123456789"
    first, last = _parse_byte(match[1]), _parse_byte(match[2] or match[1])
    if first > last:
        raise LocalError(
            rf"the range {match[0]!a} of the alphabet is empty: write its lower end first, or \-"
            " for a minus sign"
        )
    return bytes(range(first, last + 1))


def _parse_byte(written: str) -> int:
    if len(written) == len(r"\xNN"):
        return int(written[-2:], 16)
    if written[1:].isalnum():
        raise LocalError(
            rf"an alphabet cannot have {written} here: list characters and ranges, as in"
            r" [a-zA-Z0-9_], or write \xNN for a byte"
        )
    return ord(written[-1])


# The way back: from an encoding to what people read.


def characters_of(encoding: NonceEncoding, nonce: int | None) -> str:
    """The nonce as it stands in the text, one character for each byte.

    It is empty without a nonce, for plain decimal digits, and for an encoding that writes no text.
    """
    if nonce is None or not isinstance(encoding, TextEncoding) or encoding == _PLAIN:
        return ""
    return encoding.encode(nonce).decode("latin-1")


def form_of(encoding: NonceEncoding) -> str:
    """What a template has behind `{nonce` for this encoding, such as `:08x`. It may be empty."""
    match encoding:
        case Decimal(width) if width > 1:
            return f":0{width}d"
        case Hex(digits, upper):
            return (f":0{digits}" if digits else ":") + ("X" if upper else "x")
        case Alphabet(characters=characters, length=length, length_max=length_max):
            longest = f",{length_max}" if length_max > length else ""
            return f":[{_format_alphabet(characters)}]{{{length}{longest}}}"
        case Mask(classes=classes):
            runs = ((_format_alphabet(listed), len([*run])) for listed, run in groupby(classes))
            parts = (f"[{ranges}]" + f"{{{count}}}" * (count > 1) for ranges, count in runs)
            return ":" + "".join(parts)
        case _:
            return ""


def _format_alphabet(characters: bytes) -> str:
    """The characters as a regular expression lists them: `a-z` for bytes that follow each other."""
    if characters == b"-":
        return "-"
    runs = groupby(enumerate(characters), key=lambda pair: pair[1] - pair[0])
    texts = ([_escape_byte(byte) for _, byte in run] for _, run in runs)
    return "".join(f"{run[0]}-{run[-1]}" if len(run) > 3 else "".join(run) for run in texts)


def _escape_byte(byte: int) -> str:
    sign = chr(byte)
    return sign if " " <= sign <= "~" and sign not in r"\]^-" else rf"\x{byte:02x}"
