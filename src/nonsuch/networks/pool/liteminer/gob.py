"""LiteMiner's protocol: its one message, in the encoding of Go's `encoding/gob`.

Each direction of a connection is one gob stream and nothing else: no header, no other framing. The
stream is a sequence of *messages*, each a length and that many bytes. There are two kinds:

- a **descriptor** says once what a type id means: here a struct, with the names and kinds of its
  fields in order. It begins with the negated id;
- a **value** begins with the id. Pairs of (field delta, value) follow, and a zero ends them. The
  delta is the distance from the previous field; a field that is zero is left out.

Only three kinds of data are written. An *unsigned* number below 128 is one byte; any other is one
byte, 256 less the count of bytes that follow, and those bytes, big-endian. A *signed* number is
shifted left by one, complemented if it was negative, with the sign in the lowest bit, and written
unsigned. *Octets* (and a string, in UTF-8) are an unsigned length and the bytes.

**Encoding is fixed, decoding follows the peer's descriptor.** The encoder sends, byte for byte,
what every Go program with LiteMiner's struct sends. The decoder works as Go's does: it knows fields
by name, in any order, under any type id. A field that the peer's struct lacks is zero. A field that
our struct lacks is skipped if it has a simple kind. A descriptor is refused if a known name has
another kind, or if it shares no name with our struct: each of its values would read as a
ClientHello.

**Any bytes, however they are split, give messages, a wait for more, or RemoteProtocolError.** Every
length is checked before memory is used for it, so a decoder holds at most one unfinished message
and `FIELDS_MAX` fields for each descriptor. The decoder is slightly stricter than Go's: bytes left
over inside a message, which Go ignores, are an error, and so is Data that is not UTF-8. Numbers
with leading zero bytes are accepted, as in Go.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import IntEnum

import msgspec

from nonsuch.errors import LocalError, RemoteProtocolError

DATA_BYTES_MAX = 64 * 1024 - 1
"""Longest message (LiteMiner's `Data`), in UTF-8. With the space after it, it is as long as the
longest message of a pool. The pool hashes it for every reported nonce, and sends it with every
shard; both take less than a millisecond."""

MESSAGE_BYTES_MAX = 128 * 1024
"""Bytes of one gob message, and so the memory that a silent peer can occupy. Our own fields need 68
bytes beside Data; the rest is for a descriptor, and for unknown fields that are skipped."""

DESCRIPTORS_MAX = 8
"""Types that one peer may describe. LiteMiner has one. Each is kept in memory."""

FIELDS_MAX = 64
"""Fields of one described struct. LiteMiner's has 7; an extended one may have more."""

UNSIGNED_BYTES_MAX = 8
"""Bytes of the longest number: gob's integers have at most 64 bits."""


class MessageType(IntEnum):
    """The purpose of a message: its `type`."""

    CLIENT_HELLO = 0
    MINER_HELLO = 1
    ERROR = 2
    PROOF_OF_WORK = 3
    STATUS_UPDATE = 4
    MINE_REQUEST = 5
    TRANSACTION = 6
    BUSY_POOL = 7


class GobMessage(msgspec.Struct, frozen=True):
    """LiteMiner's one struct. The caller decides which fields a `type` needs.

    In a decoded message `type` is any signed and each other number any unsigned 64-bit number;
    `type` need not be a `MessageType`. On the wire `processed` is NumProcessed.
    """

    type: int = 0
    data: str = ""
    lower: int = 0
    upper: int = 0
    processed: int = 0
    hash: int = 0
    nonce: int = 0

    def __str__(self) -> str:
        """The message in LiteMiner's own names, with the fields of its kind and any others."""
        is_known = 0 <= self.type < len(MessageType)
        kind = MessageType(self.type).name if is_known else f"type_{self.type}"
        values = {name: getattr(self, ours) for name, (ours, _) in list(_FIELDS.items())[1:]}
        usual = _USUAL_FIELDS.get(self.type, ())
        fields = (f"{key}={value!r:.80}" for key, value in values.items() if value or key in usual)
        return " ".join([kind.title().replace("_", ""), *fields])


_USUAL_FIELDS: dict[int, tuple[str, ...]] = {
    MessageType.PROOF_OF_WORK: ("Data", "Hash", "Nonce"),
    MessageType.MINE_REQUEST: ("Data", "Lower", "Upper"),
    MessageType.TRANSACTION: ("Data", "Upper"),
}


class _GobType(IntEnum):
    """The type ids of gob's own simple types, which a field may have here."""

    BOOL = 1
    INT = 2
    UINT = 3
    FLOAT = 4
    BYTES = 5
    STRING = 6


_FIELDS = {
    "Type": ("type", _GobType.INT),
    "Data": ("data", _GobType.STRING),
    "Lower": ("lower", _GobType.UINT),
    "Upper": ("upper", _GobType.UINT),
    "NumProcessed": ("processed", _GobType.UINT),
    "Hash": ("hash", _GobType.UINT),
    "Nonce": ("nonce", _GobType.UINT),
}
"""The fields of LiteMiner's struct in order: name on the wire, name in `GobMessage`, kind."""

_SIMPLE = frozenset(_GobType)
_OCTETS = frozenset({_GobType.BYTES, _GobType.STRING})
"""The kinds that are written as octets; the other simple ones are one number."""

_USER_TYPE_MIN = 64
"""Lower type ids belong to gob itself."""

_DESCRIPTIONS = 7
_STRUCT = 2
"""A descriptor is itself a struct of 7 fields, of which one is set, for arrays, slices, structs
(this one), maps and three kinds of types that encode themselves."""

# Encoding.

_DESCRIPTOR = bytes.fromhex(
    "5fff81030101074d65737361676501ff820001070104547970650104000104446174"
    "61010c0001054c6f77657201060001055570706572010600010c4e756d50726f6365"
    "7373656401060001044861736801060001054e6f6e63650106000000"
)
"""What Go sends before the first Message: type 65 is a struct "Message" with those 7 fields."""

_TYPE_ID = 65
_ZERO = b"\x00"
"""How zero is written, as a number or as octets; it also ends a struct."""


class Encoder:
    """One direction of a connection, encoded as a Go program encodes it."""

    __slots__ = ("_described",)

    def __init__(self) -> None:
        self._described = False

    def encode(self, message: GobMessage) -> bytes:
        """The bytes of one message; the first one begins with the descriptor.

        Raises `LocalError` if a value does not fit its field; the stream is then unchanged.
        """
        content = _encode_signed(_TYPE_ID) + _encode_struct(_encode_fields(message))
        framed = _encode_unsigned(len(content)) + content
        if self._described:
            return framed
        self._described = True
        return _DESCRIPTOR + framed


def _encode_fields(message: GobMessage) -> list[bytes]:
    data = _encode_text(message.data)
    numbers = message.lower, message.upper, message.processed, message.hash, message.nonce
    text = _encode_unsigned(len(data)) + data
    return [_encode_signed(message.type), text, *map(_encode_unsigned, numbers)]


def _encode_text(text: str) -> bytes:
    try:
        encoded = text.encode()
    except UnicodeEncodeError:
        raise LocalError("data holds a lone surrogate, which UTF-8 cannot encode") from None
    if len(encoded) > DATA_BYTES_MAX:
        raise LocalError(f"data has {len(encoded)} bytes; at most {DATA_BYTES_MAX} are allowed")
    return encoded


def _encode_struct(values: list[bytes]) -> bytes:
    """The fields that are not zero, each after its distance from the previous one, and the end."""
    written = bytearray()
    before = -1
    for number, value in enumerate(values):
        if value != _ZERO:
            written += _encode_unsigned(number - before) + value
            before = number
    return bytes(written) + _ZERO


def _encode_unsigned(value: int) -> bytes:
    if not 0 <= value < 2**64:
        raise LocalError("a number does not fit in 64 bits")
    if value < 0x80:
        return bytes((value,))
    size = (value.bit_length() + 7) // 8
    return bytes((256 - size,)) + value.to_bytes(size, "big")


def _encode_signed(value: int) -> bytes:
    return _encode_unsigned(~value << 1 | 1 if value < 0 else value << 1)


# Decoding.

_Field = tuple[str | None, int]
"""A field of the peer's struct: the name of our field, or None, and its kind."""


class Decoder:
    """The other direction of a connection: bytes in, messages out.

    Any bytes, however they are split, give messages, a wait for more, or RemoteProtocolError. A
    message may have `bytes_max` bytes; the caller may change that after each message.
    """

    __slots__ = ("_buffer", "_layouts", "bytes_max")

    def __init__(self, bytes_max: int = MESSAGE_BYTES_MAX) -> None:
        self.bytes_max = bytes_max
        self._buffer = bytearray()
        self._layouts: dict[int, list[_Field]] = {}

    def feed(self, data: bytes) -> Iterator[GobMessage]:
        """The messages that `data` completes, in order. Each is read when the caller asks for it.

        Raises `RemoteProtocolError` if the stream is invalid. The connection must then end.
        """
        self._buffer += data
        while (reader := self._pop_message()) is not None:
            type_id = reader.signed()
            if type_id < 0:
                self._register_type(-type_id, reader)
            elif (layout := self._layouts.get(type_id)) is not None:
                yield _read_message(reader, layout)
            else:
                raise RemoteProtocolError(f"a value of type {type_id}, which was not described")
            reader.finish()

    def _pop_message(self) -> _Reader | None:
        """Take the next complete gob message out of the buffer; None if it is not complete."""
        prefix = _read_unsigned(self._buffer, 0)
        if prefix is None:
            return None
        length, start = prefix
        if not 1 <= length <= self.bytes_max:
            raise RemoteProtocolError(
                f"a gob message of {length} bytes; 1 to {self.bytes_max} are accepted"
            )
        stop = start + length
        if len(self._buffer) < stop:
            return None
        content = bytes(self._buffer[start:stop])
        del self._buffer[:stop]
        return _Reader(content)

    def _register_type(self, type_id: int, reader: _Reader) -> None:
        if type_id < _USER_TYPE_MIN:
            raise RemoteProtocolError(f"type {type_id} is gob's own and cannot be described")
        if type_id in self._layouts:
            raise RemoteProtocolError(f"type {type_id} was described before")
        if len(self._layouts) >= DESCRIPTORS_MAX:
            raise RemoteProtocolError(f"more than {DESCRIPTORS_MAX} types were described")
        self._layouts[type_id] = _read_descriptor(reader)


def _read_message(reader: _Reader, layout: list[_Field]) -> GobMessage:
    data = ""
    numbers: dict[str, int] = {}
    for number in reader.fields(len(layout)):
        name, kind = layout[number]
        if name is None:
            _skip_field(reader, kind)
        elif kind == _GobType.STRING:
            data = reader.text(DATA_BYTES_MAX)
        elif kind == _GobType.INT:
            numbers[name] = reader.signed()
        else:
            numbers[name] = reader.unsigned()
    return GobMessage(data=data, **numbers)


def _skip_field(reader: _Reader, kind: int) -> None:
    if kind in _OCTETS:
        reader.octets(MESSAGE_BYTES_MAX)
    else:
        reader.unsigned()


def _read_descriptor(reader: _Reader) -> list[_Field]:
    layout: list[_Field] | None = None
    for number in reader.fields(_DESCRIPTIONS):
        if number != _STRUCT:
            raise RemoteProtocolError("a descriptor of something other than a struct")
        layout = _read_struct_type(reader)
    if layout is None:
        raise RemoteProtocolError("a descriptor that describes nothing")
    return layout


def _read_struct_type(reader: _Reader) -> list[_Field]:
    """Read a struct's description: its own name and id, which are ignored, and its fields."""
    described: list[tuple[str, int]] = []
    for number in reader.fields(2):
        if number == 0:
            _read_name_and_id(reader)
        else:
            count = reader.unsigned()
            if count > FIELDS_MAX:
                raise RemoteProtocolError(f"a struct of {count} fields; {FIELDS_MAX} are accepted")
            described = [_read_name_and_id(reader) for _ in range(count)]
    return _validate_layout(described)


def _validate_layout(described: list[tuple[str, int]]) -> list[_Field]:
    if len({name for name, _ in described}) < len(described):
        raise RemoteProtocolError("a struct with two fields of one name")
    layout = [_resolve_field(name, kind) for name, kind in described]
    if layout and all(name is None for name, _ in layout):
        raise RemoteProtocolError("a struct that has no field of LiteMiner's Message")
    return layout


def _resolve_field(name: str, kind: int) -> _Field:
    if name in _FIELDS:
        ours, wanted = _FIELDS[name]
        if kind != wanted:
            raise RemoteProtocolError(f"field {name} has gob type {kind}, not {wanted.value}")
        return ours, kind
    if kind not in _SIMPLE:
        raise RemoteProtocolError(f"a field of gob type {kind}, which is not one of the simple six")
    return None, kind


def _read_name_and_id(reader: _Reader) -> tuple[str, int]:
    """Read the start of a struct or a field: field 0 is its name, field 1 its type id."""
    name, type_id = "", 0
    for number in reader.fields(2):
        if number == 0:
            name = reader.text(MESSAGE_BYTES_MAX)
        else:
            type_id = reader.signed()
    return name, type_id


class _Reader:
    """A position in one complete gob message: running out of bytes is an error."""

    __slots__ = ("_at", "_content")

    def __init__(self, content: bytes) -> None:
        self._content = content
        self._at = 0

    def unsigned(self) -> int:
        decoded = _read_unsigned(self._content, self._at)
        if decoded is None:
            raise RemoteProtocolError("a gob message ends where a number should be")
        value, self._at = decoded
        return value

    def signed(self) -> int:
        value = self.unsigned()
        return ~(value >> 1) if value & 1 else value >> 1

    def octets(self, size_max: int) -> bytes:
        size = self.unsigned()
        if size > size_max:
            raise RemoteProtocolError(f"a text of {size} bytes; {size_max} are accepted")
        start, self._at = self._at, self._at + size
        if self._at > len(self._content):
            raise RemoteProtocolError("a text is longer than the gob message that it is in")
        return self._content[start : self._at]

    def text(self, size_max: int) -> str:
        try:
            return self.octets(size_max).decode()
        except UnicodeDecodeError:
            raise RemoteProtocolError("a text that is not UTF-8") from None

    def fields(self, count: int) -> Iterator[int]:
        """The numbers of the fields that follow. The caller reads each field before the next."""
        number = -1
        while delta := self.unsigned():
            number += delta
            if number >= count:
                raise RemoteProtocolError(f"field {number} of a struct that has {count}")
            yield number

    def finish(self) -> None:
        left = len(self._content) - self._at
        if left:
            raise RemoteProtocolError(f"{left} bytes are left over at the end of a gob message")


def _read_unsigned(content: bytes | bytearray, start: int) -> tuple[int, int] | None:
    """The number at `start` and the position after it; None if `content` ends before that."""
    if start >= len(content):
        return None
    first = content[start]
    if first < 0x80:
        return first, start + 1
    size = 256 - first
    if size > UNSIGNED_BYTES_MAX:
        raise RemoteProtocolError(f"a number of {size} bytes; gob's longest has 8")
    stop = start + 1 + size
    if stop > len(content):
        return None
    return int.from_bytes(content[start + 1 : stop], "big"), stop
