"""How a nonce is written into the bytes that are hashed.

An encoding is a small frozen value with two members: `count`, how many nonces it can write (they
are 0 up to, not including, `count`), and `encode(nonce) -> bytes`. Encodings do not know where in
the preimage they stand; `Puzzle` does.

`Decimal`, `Hex` and `Raw` are *positional*: adding to a nonce adds to some digits of its encoding.
That is what lets the generated kernel walk them from tables. `SquareDifference` is not, and is
searched with `hashlib`. `Versions` is searched as four puzzles with a `Raw` nonce each.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import repeat
from typing import Literal

from nonsuch.errors import LocalError, make_whole, shown, whole_number

NONCE_COUNT_MAX = 2**64
"""No network here has a nonce of more than 64 bits (LiteMiner's is a Go uint64)."""

RAW_SIZE_MAX = 8
"""Bytes of the widest binary nonce: gossip's proof of work field."""

HEX_WIDTH_MAX = 64
"""Digits of the widest hex nonce: a field of 32 bytes."""

VERSION_COUNT = 4
"""Versions of a header that are searched together. Sixteen were hardly faster."""

_HEADER_MIDDLE_SIZE = 72


@dataclass(frozen=True, slots=True)
class Decimal:
    """ASCII decimal digits without leading zeros: nonce 7 is `b"7"`, nonce 0 is `b"0"`."""

    @property
    def count(self) -> int:
        """How many nonces there are: 2**64."""
        return NONCE_COUNT_MAX

    def encode(self, nonce: int) -> bytes:
        """1 to 20 ASCII digits. Raises `LocalError` unless 0 <= nonce < 2**64."""
        return b"%d" % _nonce(nonce, self.count)

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """`encode` of each, which must ascend, in a third of the time."""
        return [b"%d" % nonce for nonce in _nonces(nonces, self.count)]


@dataclass(frozen=True, slots=True)
class Hex:
    """Exactly `width` (1 to 64) lower-case hex digits: with width 4, nonce 255 is `b"00ff"`."""

    width: int

    def __post_init__(self) -> None:
        make_whole(self, "width")
        if self.width not in range(1, HEX_WIDTH_MAX + 1):
            raise LocalError(
                f"a hex nonce has 1 to {HEX_WIDTH_MAX} digits, not {shown(self.width)}"
            )

    @property
    def count(self) -> int:
        """How many nonces there are: 16**width, but at most 2**64."""
        return min(1 << 4 * self.width, NONCE_COUNT_MAX)

    def encode(self, nonce: int) -> bytes:
        """Exactly `width` ASCII digits. Raises `LocalError` unless 0 <= nonce < `count`."""
        return b"%0*x" % (self.width, _nonce(nonce, self.count))

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """`encode` of each, which must ascend, in a third of the time."""
        form = b"%%0%dx" % self.width
        return [form % nonce for nonce in _nonces(nonces, self.count)]


@dataclass(frozen=True, slots=True)
class Raw:
    """An unsigned integer of `size` bytes (1 to 8), `order` "big" or "little" endian."""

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

    def encode(self, nonce: int) -> bytes:
        """Exactly `size` bytes. Raises `LocalError` unless 0 <= nonce < 256**size."""
        return _nonce(nonce, self.count).to_bytes(self.size, self.order)

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """`encode` of each, which must ascend, in a third of the time."""
        size, order = self.size, self.order
        return [nonce.to_bytes(size, order) for nonce in _nonces(nonces, self.count)]


@dataclass(frozen=True, slots=True)
class SquareDifference:
    """ASCII decimal of nonce**2 - previous**2, with a minus sign where it is negative.

    The rule of COMP3221's peer network. It commits to nothing but the previous proof, so the proofs
    run in a short cycle whatever the blocks hold (5, 33, 155 … and back to 100): a chain under this
    rule can be rewritten free of charge. It is here to interoperate, and to show why.
    """

    previous: int

    def __post_init__(self) -> None:
        object.__setattr__(self, "previous", _nonce(self.previous, NONCE_COUNT_MAX))

    @property
    def count(self) -> int:
        """How many nonces there are: 2**64. The network itself counts from 1."""
        return NONCE_COUNT_MAX

    def encode(self, nonce: int) -> bytes:
        """Up to 40 ASCII bytes. Raises `LocalError` unless 0 <= nonce < 2**64."""
        nonce = _nonce(nonce, self.count)
        return b"%d" % (nonce * nonce - self.previous * self.previous)

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """`encode` of each, which must ascend, in a third of the time."""
        square = self.previous * self.previous
        return [b"%d" % (nonce * nonce - square) for nonce in _nonces(nonces, self.count)]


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
        own, place = divmod(nonce, VERSION_COUNT)
        return self.versions[place], own

    def encode(self, nonce: int) -> bytes:
        """The 80 bytes. Raises `LocalError` unless 0 <= nonce < 4 * 2**32."""
        version, own = self.split(_nonce(nonce, self.count))
        return self.FIELD.encode(version) + self.middle + self.FIELD.encode(own)

    def encode_all(self, nonces: Sequence[int]) -> list[bytes]:
        """`encode` of each, which must ascend, in a third of the time."""
        nonces = _nonces(nonces, self.count)
        prefixes, count = self.prefixes, VERSION_COUNT
        return [prefixes[n % count] + (n // count).to_bytes(4, "little") for n in nonces]


Positional = Decimal | Hex | Raw
NonceEncoding = Decimal | Hex | Raw | SquareDifference | Versions


def _nonces(nonces: Sequence[int], count: int) -> Sequence[int]:
    """The nonces as plain numbers. Of a range, all fit if the first and the last do."""
    if type(nonces) is range:
        if nonces:
            _nonce(nonces[0], count)
            _nonce(nonces[-1], count)
        return nonces
    nonces = tuple(nonces)
    for each in nonces:
        if type(each) is not int or not 0 <= each < count:
            return list(map(_nonce, nonces, repeat(count)))
    return nonces


def _nonce(nonce: int, count: int) -> int:
    if type(nonce) is not int:
        nonce = whole_number(nonce, "a nonce")
    if not 0 <= nonce < count:
        raise LocalError(
            f"nonce {shown(nonce)} is outside [0, {count - 1}], all that its field can hold"
        )
    return nonce
