"""How a nonce is written into the bytes that are hashed.

An encoding is a small frozen value with two members: `count`, how many nonces it can write (they
are 0 up to, not including, `count`), and `encode(nonce) -> bytes`. Encodings do not know where in
the preimage they stand; `Puzzle` does.

`Decimal`, `Hex`, `Alphabet`, `Mask` and `Raw` are *positional*: they write a number digit by digit.
`Digits` describes each of them, and is all that generated code knows of an encoding.
`SquareDifference` and the classes of other programs are searched with `hashlib`. `Versions` is
searched as four puzzles with a `Raw` nonce each.
"""

from __future__ import annotations

import functools
import math
from bisect import bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import accumulate, islice, product, repeat
from typing import Literal, Protocol, TypeGuard

from nonsuch.errors import LocalError, shown
from nonsuch.support.basics.plain_numbers import make_whole, whole_number
from nonsuch.work.pickles import added_field

NONCE_COUNT_MAX = 2**64
"""No network here has a nonce of more than 64 bits (LiteMiner's is a Go uint64)."""

RAW_SIZE_MAX = 8
"""Bytes of the widest binary nonce: gossip's proof of work field."""

WIDTH_MAX = 64
"""Characters of the widest nonce: a field of 32 bytes in hex."""

ENCODINGS_KEPT_MAX = 64
"""Encodings whose tables are kept: a search has one, and a pool those of some jobs in turn."""

ENDINGS_MAX = 1024
"""Entries of the table that has the last characters of nonces: 40 KB."""

ENDINGS_WORTH_NONCES = 200
"""From this many nonces on, that table is faster than Python's own way to write numbers."""

ENDINGS_GAP_MAX = 24
"""The table writes this many nonces in the time that an `Alphabet` needs for one without it."""

VERSION_COUNT = 4
"""Versions of a header that are searched together. Sixteen were hardly faster."""

_HEADER_MIDDLE_SIZE = 72
_BYTES = bytes(range(256))
_HEX_COUNTS = [min(16**width, NONCE_COUNT_MAX) for width in range(WIDTH_MAX + 1)]


class NonceTooLarge(LocalError):
    """A text has the form of a nonce, but no search can reach it."""


class OwnEncoding(Protocol):
    """What a program's own way to write a nonce must have."""

    @property
    def count(self) -> int:
        """How many nonces there are."""

    def encode(self, nonce: int, /) -> bytes:
        """The bytes of a nonce from 0 to `count - 1`."""


@dataclass(frozen=True, slots=True)
class Digits:
    """How a positional encoding writes nonces.

    The digit d is the byte `classes[position][d]`, and position 0 has the lowest digit.
    The nonces before `stops[0]` have `width` digits, those before `stops[1]` one more, and so on.
    If it `restarts`, each width counts from zero again: "aa" follows "z", but "10" follows "9".
    With `is_little`, the lowest digit comes first.
    """

    classes: tuple[bytes, ...]
    width: int
    stops: tuple[int, ...]
    restarts: bool
    is_little: bool

    @property
    def characters(self) -> bytes:
        """Those of the lowest position. Only a `Mask` has other ones elsewhere."""
        return self.classes[0]

    def width_of(self, nonce: int) -> int:
        """How many digits this nonce has."""
        return self.width + bisect_right(self.stops, nonce)

    def nonces(self, width: int) -> range:
        """The nonces that have this many digits."""
        index = width - self.width
        return range(self.stops[index - 1] if index else 0, self.stops[index])

    def zero(self, width: int) -> int:
        """The digits of a nonce of this width show the nonce minus this number."""
        return self.nonces(width).start if self.restarts else 0

    def written(self, number: int, width: int) -> bytes:
        """The lowest `width` digits of a number."""
        text = bytearray(width)
        for position, characters in enumerate(self.classes[:width]):
            number, digit = divmod(number, len(characters))
            text[position] = characters[digit]
        return bytes(text if self.is_little else text[::-1])


@functools.lru_cache(ENCODINGS_KEPT_MAX)
def _digits_of_alphabet(
    characters: bytes, width: int, widest: int, *, restarts: bool = False, is_little: bool = False
) -> Digits:
    powers = [len(characters) ** length for length in range(width, widest + 1)]
    stops = {min(stop, NONCE_COUNT_MAX) for stop in (accumulate(powers) if restarts else powers)}
    return Digits((characters,) * widest, width, tuple(sorted(stops)), restarts, is_little)


@functools.lru_cache(ENCODINGS_KEPT_MAX)
def _digits_of_mask(classes: tuple[bytes, ...]) -> Digits:
    stop = min(text_count(classes), NONCE_COUNT_MAX)
    return Digits(classes[::-1], len(classes), (stop,), restarts=False, is_little=False)


def text_count(classes: Sequence[bytes]) -> int:
    """How many texts have one character of each of these classes."""
    return math.prod(map(len, classes))


@added_field("width")
@dataclass(frozen=True)  # Without slots: the oldest pickle protocols then find the default.
class Decimal:
    """ASCII decimal digits, at least `width` (1 to 64): nonce 7 is `b"7"`, or `b"007"` with 3.

    >>> nonsuch.Puzzle("block ", nonsuch.Decimal(3)).preimage(7)
    b'block 007'
    """

    width: int = 1

    def __post_init__(self) -> None:
        _validate_width(self, "width", "a decimal nonce", "digits")

    def __repr__(self) -> str:
        return f"{type(self).__qualname__}({f'width={self.width}' if self.width > 1 else ''})"

    @property
    def count(self) -> int:
        """How many nonces there are: 2**64."""
        return NONCE_COUNT_MAX

    @property
    def digits(self) -> Digits:
        """How it writes nonces."""
        return _digits_of_alphabet(b"0123456789", self.width, WIDTH_MAX)

    def encode(self, nonce: int) -> bytes:
        """The ASCII digits. Raises `LocalError` unless 0 <= nonce < 2**64."""
        return (b"%d" % _validate_nonce(nonce, self.count)).zfill(self.width)

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """Encode many ascending nonces, three times as fast as `encode`."""
        nonces = _validate_nonces(nonces, self.count)
        if _is_long_range(nonces):
            return _encode_consecutive(self, nonces)
        form = b"%d" if self.width == 1 else b"%%0%dd" % self.width
        return [form % nonce for nonce in nonces]


@added_field("upper")
@dataclass(frozen=True, slots=True)
class Hex:
    """Exactly `width` (1 to 64) hex digits: with width 4, nonce 255 is `b"00ff"`.

    Without a width, a nonce has no leading zeros. With `upper`, the letters are A to F.

    >>> nonsuch.Puzzle("block ", nonsuch.Hex(4)).preimage(255)
    b'block 00ff'
    """

    width: int | None = None
    upper: bool = False

    def __post_init__(self) -> None:
        if self.width is not None:
            _validate_width(self, "width", "a hex nonce", "digits")
        if type(self.upper) is not bool:
            raise LocalError(f"upper must be True or False, not {self.upper!r:.40}")

    def __repr__(self) -> str:
        parts = [f"width={self.width}"] * bool(self.width) + ["upper=True"] * self.upper
        return f"{type(self).__qualname__}({', '.join(parts)})"

    @property
    def count(self) -> int:
        """How many nonces there are: 16**width, but at most 2**64."""
        return _HEX_COUNTS[self.width or WIDTH_MAX]

    @property
    def digits(self) -> Digits:
        """How it writes nonces."""
        characters = b"0123456789ABCDEF" if self.upper else b"0123456789abcdef"
        return _digits_of_alphabet(characters, self.width or 1, self.width or WIDTH_MAX)

    def encode(self, nonce: int) -> bytes:
        """The ASCII digits. Raises `LocalError` unless 0 <= nonce < `count`."""
        form = b"%0*X" if self.upper else b"%0*x"
        return form % (self.width or 1, _validate_nonce(nonce, self.count))

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """Encode many ascending nonces, three times as fast as `encode`."""
        nonces = _validate_nonces(nonces, self.count)
        if _is_long_range(nonces):
            return _encode_consecutive(self, nonces)
        form = (b"%%0%dX" if self.upper else b"%%0%dx") % (self.width or 1)
        return [form % nonce for nonce in nonces]


@dataclass(frozen=True, slots=True, init=False)
class Alphabet:
    """All texts of `length` (1 to 64) of these `characters`, then longer ones up to `length_max`.

    `characters` is ASCII text or any bytes, 2 to 256 different ones. Nonce n is entry n of
    `itertools.product(characters, repeat=length)`: `Alphabet("ab", 1, 2)` counts a, b, aa, ab …

    >>> [nonsuch.Alphabet("ab", 1, 2).encode(nonce) for nonce in range(4)]
    [b'a', b'b', b'aa', b'ab']
    """

    characters: bytes
    length: int
    length_max: int

    def __init__(self, characters: bytes | str, length: int, length_max: int | None = None) -> None:
        object.__setattr__(self, "characters", _validate_alphabet(characters))
        object.__setattr__(self, "length", length)
        object.__setattr__(self, "length_max", length if length_max is None else length_max)
        for name in ("length", "length_max"):
            _validate_width(self, name, "a nonce from an alphabet", "characters")
        if self.length_max < self.length:
            raise LocalError(
                f"a nonce cannot have {self.length} to {self.length_max} characters: write the"
                " smaller length first"
            )

    def __repr__(self) -> str:
        characters = self.characters.decode() if self.characters.isascii() else self.characters
        longest = f", length_max={self.length_max}" if self.length_max > self.length else ""
        return f"{type(self).__qualname__}({characters!r}, length={self.length}{longest})"

    @property
    def count(self) -> int:
        """How many nonces there are: one for each text, but at most 2**64."""
        return self.digits.stops[-1]

    @property
    def digits(self) -> Digits:
        """How it writes nonces."""
        return _digits_of_alphabet(self.characters, self.length, self.length_max, restarts=True)

    def encode(self, nonce: int) -> bytes:
        """The text of a nonce. Raises `LocalError` unless 0 <= nonce < `count`."""
        nonce, digits = _validate_nonce(nonce, self.count), self.digits
        width = digits.width_of(nonce)
        return digits.written(nonce - digits.zero(width), width)

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """Encode many ascending nonces. For a range, this is much faster than `encode`."""
        return _encode_texts(self, nonces)

    def decode(self, text: bytes | str) -> int:
        """The nonce of this text. Raises `LocalError` if no nonce is written like it."""
        data, base = _as_ascii_bytes(text, "a nonce"), len(self.characters)
        if data.strip(self.characters) or not self.length <= len(data) <= self.length_max:
            longest = f" to {self.length_max}" if self.length_max > self.length else ""
            raise LocalError(
                f"the nonce must be {self.length}{longest} of the characters"
                f" {_quote(self.characters)}, not {_quote(data):.80}"
            )
        nonce: int = sum(base**length for length in range(self.length, len(data)))
        nonce += sum(self.characters.index(byte) * base**n for n, byte in enumerate(data[::-1]))
        return _validate_decoded(nonce, data, "an alphabet")


@dataclass(frozen=True, slots=True, init=False)
class Mask:
    """All texts with one character of each of these `classes` (1 to 64), as in hashcat's masks.

    A class is ASCII text or any bytes, 1 to 256 different ones. Nonce n is entry n of
    `itertools.product(*classes)`: `Mask(["ab", "01"])` counts a0, a1, b0, b1.

    >>> puzzle = nonsuch.Puzzle("pin ", nonsuch.Mask(["ab", "01"]))
    >>> [puzzle.preimage(nonce) for nonce in range(4)]
    [b'pin a0', b'pin a1', b'pin b0', b'pin b1']
    """

    classes: tuple[bytes, ...]

    def __init__(self, classes: Iterable[bytes | str]) -> None:
        if isinstance(classes, str | bytes) or not isinstance(classes, Iterable):
            raise LocalError(
                f'a mask needs a list with the characters of each position, such as ["ab", "01"],'
                f" not {classes!r:.40}"
            )
        listed = [*islice(classes, WIDTH_MAX + 1)]
        if not 1 <= len(listed) <= WIDTH_MAX:
            raise LocalError(f"a mask has 1 to {WIDTH_MAX} positions")
        texts = (_as_ascii_bytes(text, "a class") for text in listed)
        checked = tuple(_validate_distinct(text, "a class") for text in texts)
        if text_count(checked) < 2:
            raise LocalError("a mask needs a character in each class, and two in at least one")
        object.__setattr__(self, "classes", checked)

    def __repr__(self) -> str:
        classes = [text.decode() if text.isascii() else text for text in self.classes]
        return f"{type(self).__qualname__}({classes!r})"

    @property
    def count(self) -> int:
        """How many nonces there are: one for each text, but at most 2**64."""
        return self.digits.stops[-1]

    @property
    def digits(self) -> Digits:
        """How it writes nonces."""
        return _digits_of_mask(self.classes)

    def encode(self, nonce: int) -> bytes:
        """The text of a nonce. Raises `LocalError` unless 0 <= nonce < `count`."""
        return self.digits.written(_validate_nonce(nonce, self.count), len(self.classes))

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """Encode many ascending nonces. For a range, this is much faster than `encode`."""
        return _encode_texts(self, nonces)

    def decode(self, text: bytes | str) -> int:
        """The nonce of this text. Raises `LocalError` if no nonce is written like it."""
        data, nonce = _as_ascii_bytes(text, "a nonce"), 0
        if len(data) != len(self.classes):
            raise LocalError(
                f"the nonce must have {len(self.classes)} characters, not {_quote(data):.80}"
            )
        for position, (byte, characters) in enumerate(zip(data, self.classes, strict=True), 1):
            if byte not in characters:
                raise LocalError(
                    f"character {position} of the nonce {_quote(data)} must be one of"
                    f" {_quote(characters)}"
                )
            nonce = nonce * len(characters) + characters.index(byte)
        return _validate_decoded(nonce, data, "a mask")


def _validate_decoded(nonce: int, text: bytes, what: str) -> int:
    if nonce >= NONCE_COUNT_MAX:
        raise NonceTooLarge(
            f"only the first 2**64 texts of {what} are nonces, and {_quote(text)} comes"
            " later: make its first characters a part of the text before the nonce"
        )
    return nonce


def _encode_texts(encoding: Alphabet | Mask, nonces: Sequence[int]) -> list[bytes]:
    nonces = _validate_nonces(nonces, encoding.count)
    if isinstance(nonces, range) and nonces.step == 1:
        return _encode_consecutive(encoding, nonces)
    first, last = min(nonces, default=0), max(nonces, default=0)
    if not 0 < last - first < ENDINGS_GAP_MAX * len(nonces):
        return [*map(encoding.encode, nonces)]
    texts = _encode_consecutive(encoding, range(first, last + 1))
    return [texts[nonce - first] for nonce in nonces]


def _encode_consecutive(encoding: TextEncoding, nonces: range) -> list[bytes]:
    """The texts of nonces that follow each other. Neighbours differ only in the last characters."""
    digits = encoding.digits
    texts: list[bytes] = []
    while (nonce := nonces.start + len(texts)) < nonces.stop:
        text = encoding.encode(nonce)
        endings = _suffix_table(digits.classes[: len(text)])
        head = text[: -len(endings[0])]
        first = (nonce - digits.zero(len(text))) % len(endings)
        texts += [head + ending for ending in endings[first : first + nonces.stop - nonce]]
    return texts


def _is_long_range(nonces: Sequence[int]) -> TypeGuard[range]:
    return type(nonces) is range and nonces.step == 1 and len(nonces) >= ENDINGS_WORTH_NONCES


@functools.lru_cache(ENCODINGS_KEPT_MAX)
def _suffix_table(classes: tuple[bytes, ...]) -> list[bytes]:
    """The last characters of the texts with these classes, in their order."""
    length = max(n for n in range(1, len(classes) + 1) if text_count(classes[:n]) <= ENDINGS_MAX)
    return [*map(bytes, product(*reversed(classes[:length])))]


def _validate_alphabet(value: object) -> bytes:
    characters = _as_ascii_bytes(value, "an alphabet")
    if len(characters) < 2:
        raise LocalError(f"an alphabet needs at least two characters, not {_quote(characters)}")
    return _validate_distinct(characters, "the alphabet")


def _validate_distinct(characters: bytes, what: str) -> bytes:
    if repeated := bytes(byte for byte in sorted({*characters}) if characters.count(byte) > 1):
        raise LocalError(
            f"{what} has {_quote(repeated):.80} more than once: list each character once"
        )
    return characters


def _as_ascii_bytes(value: object, what: str) -> bytes:
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    if not isinstance(value, str) or not value.isascii():
        raise LocalError(
            f"{what} must be ASCII text or bytes, one byte for each character, not {value!r:.80}"
        )
    return value.encode()


def _quote(characters: bytes) -> str:
    return repr(characters).removeprefix("b")


def _validate_width(encoding: object, name: str, what: str, unit: str) -> None:
    if type(getattr(encoding, name)) is not int:
        make_whole(encoding, name)
    if not 1 <= (width := getattr(encoding, name)) <= WIDTH_MAX:
        raise LocalError(f"{what} has 1 to {WIDTH_MAX} {unit}, not {shown(width)}")


@dataclass(frozen=True, slots=True)
class Raw:
    r"""An unsigned integer of `size` bytes (1 to 8), `order` "big" or "little" endian.

    >>> nonsuch.Raw(4, "little").encode(1)
    b'\x01\x00\x00\x00'
    """

    size: int
    order: Literal["big", "little"]

    def __post_init__(self) -> None:
        if type(self.size) is not int:
            make_whole(self, "size")
        if not 1 <= self.size <= RAW_SIZE_MAX:
            raise LocalError(f"a raw nonce has 1 to {RAW_SIZE_MAX} bytes, not {self.size}")
        if self.order not in ("big", "little"):
            raise LocalError(f'byte order is "big" or "little", not {self.order!r}')

    @property
    def count(self) -> int:
        """How many nonces there are: 256**size."""
        return 1 << 8 * self.size

    @property
    def digits(self) -> Digits:
        """How it writes nonces."""
        return _digits_of_alphabet(_BYTES, self.size, self.size, is_little=self.order == "little")

    def encode(self, nonce: int) -> bytes:
        """Exactly `size` bytes. Raises `LocalError` unless 0 <= nonce < 256**size."""
        return _validate_nonce(nonce, self.count).to_bytes(self.size, self.order)

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """Encode many ascending nonces, three times as fast as `encode`."""
        size, order = self.size, self.order
        return [nonce.to_bytes(size, order) for nonce in _validate_nonces(nonces, self.count)]


@dataclass(frozen=True, slots=True)
class SquareDifference:
    """ASCII decimal of nonce**2 - previous**2, with a minus sign where it is negative.

    The rule of COMP3221's peer network. It commits to nothing but the previous proof, so the proofs
    run in a short cycle whatever the blocks hold (5, 33, 155 … and back to 100): a chain under this
    rule can be rewritten free of charge. It is here to interoperate, and to show why.

    >>> nonsuch.SquareDifference(100).encode(5)
    b'-9975'
    """

    previous: int

    def __post_init__(self) -> None:
        object.__setattr__(self, "previous", _validate_nonce(self.previous, NONCE_COUNT_MAX))

    @property
    def count(self) -> int:
        """How many nonces there are: 2**64. The network itself counts from 1."""
        return NONCE_COUNT_MAX

    def encode(self, nonce: int) -> bytes:
        """Up to 40 ASCII bytes. Raises `LocalError` unless 0 <= nonce < 2**64."""
        nonce = _validate_nonce(nonce, self.count)
        return b"%d" % (nonce * nonce - self.previous * self.previous)

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """Encode many ascending nonces, three times as fast as `encode`."""
        square = self.previous * self.previous
        return [b"%d" % (nonce * nonce - square) for nonce in _validate_nonces(nonces, self.count)]


@dataclass(frozen=True, slots=True)
class Versions:
    """A whole Bitcoin header, whose nonce also chooses one of four versions (version rolling).

    Nonce `4 * n + i` is the header with `versions[i]` and the 32-bit nonce n. `middle` is what all
    headers have between their version and their nonce. Such headers share a part of their hashing.
    """

    versions: tuple[int, ...]
    middle: bytes

    # No `ClassVar`: in WebKit, msgspec encodes it as a field, which changes the hash of a trace.
    FIELD = Raw(4, "little")
    """How a header writes its version, and its nonce."""

    def __post_init__(self) -> None:
        if len(self.versions) != VERSION_COUNT or len(self.middle) != _HEADER_MIDDLE_SIZE:
            raise LocalError(
                f"version rolling needs {VERSION_COUNT} versions and {_HEADER_MIDDLE_SIZE} bytes"
                f" behind them, not {len(self.versions)} and {len(self.middle)}"
            )

    @property
    def count(self) -> int:
        """How many nonces there are: 4 * 2**32."""
        return VERSION_COUNT * self.FIELD.count

    @property
    def prefixes(self) -> list[bytes]:
        """For each version, its header without the nonce."""
        return [self.FIELD.encode(version) + self.middle for version in self.versions]

    def split(self, nonce: int) -> tuple[int, int]:
        """The version, and the header's own nonce."""
        own, index = divmod(nonce, VERSION_COUNT)
        return self.versions[index], own

    def encode(self, nonce: int) -> bytes:
        """The 80 bytes. Raises `LocalError` unless 0 <= nonce < 4 * 2**32."""
        version, own = self.split(_validate_nonce(nonce, self.count))
        return self.FIELD.encode(version) + self.middle + self.FIELD.encode(own)

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """Encode many ascending nonces, three times as fast as `encode`."""
        nonces = _validate_nonces(nonces, self.count)
        prefixes, count = self.prefixes, VERSION_COUNT
        return [prefixes[n % count] + (n // count).to_bytes(4, "little") for n in nonces]


TextEncoding = Decimal | Hex | Alphabet | Mask
"""The encodings that write a nonce as text, and that a template can name."""

PositionalEncoding = TextEncoding | Raw
NonceEncoding = Decimal | Hex | Alphabet | Mask | Raw | SquareDifference | Versions
"""How a puzzle writes its nonce, such as `Decimal`, `Hex` or `Raw`."""

_CLASSES = frozenset(NonceEncoding.__args__)
_BUILT_IN = frozenset(kind.encode for kind in _CLASSES)


def is_built_in(encoding: OwnEncoding) -> bool:
    """Whether a class of this file writes its nonces. A subclass may have its own `encode`."""
    return getattr(type(encoding), "encode", None) in _BUILT_IN


def digits_of(encoding: OwnEncoding) -> Digits | None:
    """How an encoding writes nonces; None unless it is positional."""
    if not isinstance(encoding, PositionalEncoding):
        return None
    return encoding.digits if type(encoding) in _CLASSES or is_built_in(encoding) else None


def encode_nonce(encoding: NonceEncoding, nonce: int) -> bytes:
    """The bytes of a nonce, also with a class of the program's own. Raises `LocalError`."""
    if type(encoding) in _CLASSES:
        return encoding.encode(nonce)
    return encode_nonces(encoding, (nonce,))[0]


def encode_nonces(encoding: NonceEncoding, nonces: Sequence[int]) -> list[bytes]:
    """The bytes of each nonce, also with a class of the program's own. Raises `LocalError`."""
    if is_built_in(encoding):
        return encoding.encode_all(nonces)
    texts = map(encoding.encode, _validate_nonces(nonces, encoding.count))
    return [text if type(text) is bytes else _validate_encoded(encoding, text) for text in texts]


def _validate_encoded(encoding: OwnEncoding, text: object) -> bytes:
    if not isinstance(text, bytes | bytearray | memoryview):
        raise LocalError(
            f"{type(encoding).__name__}.encode must return bytes, not {text!r:.40}: for text,"
            " return text.encode()"
        )
    return bytes(text)


def _validate_nonces(nonces: Sequence[int], count: int) -> Sequence[int]:
    """The nonces as plain numbers. Of a range, all fit if the first and the last do."""
    if type(nonces) is range:
        if nonces:
            _validate_nonce(nonces[0], count)
            _validate_nonce(nonces[-1], count)
        return nonces
    nonces = tuple(nonces)
    for nonce in nonces:
        if type(nonce) is not int or not 0 <= nonce < count:
            return list(map(_validate_nonce, nonces, repeat(count)))
    return nonces


def _validate_nonce(nonce: int, count: int) -> int:
    if type(nonce) is not int:
        nonce = whole_number(nonce, "a nonce")
    if not 0 <= nonce < count:
        raise LocalError(
            f"nonce {shown(nonce)} is outside [0, {count - 1}], all that its field can hold"
        )
    return nonce
