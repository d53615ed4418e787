"""Messages of Stratum V2 as frames, before their encryption (sections 3.1 and 3.2).

    extension 2 · type 1 · length 3 · payload

All numbers are little-endian. Bytes after the last field of a payload are ignored: extensions put
fields of their own there (section 3.4.3).
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import NamedTuple, cast

from msgspec.structs import astuple

from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.template import HASH_BYTES

HEADER_BYTES = 6

CHANNEL_BIT = 0x8000
"""In the extension: the payload begins with the number of a channel."""

_HEADER = struct.Struct("<HI")
"""The type is the lowest byte of the second number."""


class _Numbers:
    """Several fields of a fixed size, in the notation of `struct`."""

    def __init__(self, form: str) -> None:
        self._struct = struct.Struct(f"<{form}")
        self.count = len(self._struct.unpack(bytes(self._struct.size)))

    def read(self, data: bytes, at: int, values: list[object]) -> int:
        values += self._struct.unpack_from(data, at)
        return at + self._struct.size

    def write(self, values: Sequence[object]) -> bytes:
        return self._struct.pack(*values)


class _Counted:
    """One field: a number of items, and then the items, with `item_bytes` each."""

    count = 1

    def __init__(self, form: str, items_max: int, item_bytes: int = 1) -> None:
        self._length = struct.Struct(f"<{form}")
        self._items_max = items_max
        self._item_bytes = item_bytes

    def read(self, data: bytes, at: int, values: list[object]) -> int:
        (items,) = self._length.unpack_from(data, at)
        start = at + self._length.size
        stop: int = start + items * self._item_bytes
        if items > self._items_max or stop > len(data):
            raise struct.error
        values.append(self._decode_value(data[start:stop]))
        return stop

    def write(self, values: Sequence[object]) -> bytes:
        data = self._encode_value(values[0])
        return self._length.pack(len(data) // self._item_bytes) + data

    def _decode_value(self, data: bytes) -> object:
        return data

    def _encode_value(self, value: object) -> bytes:
        return cast(bytes, value)


class _Text(_Counted):
    """UTF-8. A longer text is cut."""

    def _decode_value(self, data: bytes) -> str:
        return data.decode(errors="replace")

    def _encode_value(self, value: object) -> bytes:
        return cast(str, value).encode()[: self._items_max]


class _Hashes(_Counted):
    def _decode_value(self, data: bytes) -> tuple[bytes, ...]:
        return tuple(data[at : at + HASH_BYTES] for at in range(0, len(data), HASH_BYTES))

    def _encode_value(self, value: object) -> bytes:
        return b"".join(cast(tuple[bytes, ...], value))


class _Option(_Counted):
    """A number, or None."""

    def _decode_value(self, data: bytes) -> int | None:
        return int.from_bytes(data, "little") if data else None

    def _encode_value(self, value: object) -> bytes:
        return b"" if value is None else cast(int, value).to_bytes(self._item_bytes, "little")


class _Bool(_Numbers):
    """Only the lowest bit counts."""

    def read(self, data: bytes, at: int, values: list[object]) -> int:
        stop = super().read(data, at, values)
        values[-1] = bool(data[at] & 1)
        return stop


_FIELDS: dict[str, _Numbers | _Counted] = {
    "BOOL": _Bool("B"),
    "B0_32": _Counted("B", 32),
    "B0_64K": _Counted("H", 0xFFFF),
    "OPTION": _Option("B", 1, 4),
    "SEQ": _Hashes("B", 0xFF, HASH_BYTES),
    "STR": _Text("B", v2.TEXT_BYTES_MAX),
}
"""By their names in the specification."""

_LAYOUTS: dict[type[v2.Message], tuple[int, str, str]] = {
    v2.SetupConnection: (0x00, "SetupConnection", "BHHI STR H STR STR STR STR"),
    v2.SetupAccepted: (0x01, "SetupConnection.Success", "HI"),
    v2.SetupRefused: (0x02, "SetupConnection.Error", "I STR"),
    v2.Reconnect: (0x04, "Reconnect", "STR H"),
    v2.OpenStandard: (0x10, "OpenStandardMiningChannel", "I STR f32s"),
    v2.StandardOpened: (0x11, "OpenStandardMiningChannel.Success", "II32s B0_32 I"),
    v2.OpenRefused: (0x12, "OpenMiningChannel.Error", "I STR"),
    v2.OpenExtended: (0x13, "OpenExtendedMiningChannel", "I STR f32sH"),
    v2.ExtendedOpened: (0x14, "OpenExtendedMiningChannel.Success", "II32sH B0_32 I"),
    v2.StandardJob: (0x15, "NewMiningJob", "II OPTION I32s"),
    v2.UpdateChannel: (0x16, "UpdateChannel", "If32s"),
    v2.UpdateRefused: (0x17, "UpdateChannel.Error", "I STR"),
    v2.CloseChannel: (0x18, "CloseChannel", "I STR"),
    v2.SetExtranoncePrefix: (0x19, "SetExtranoncePrefix", "I B0_32"),
    v2.StandardShare: (0x1A, "SubmitSharesStandard", "6I"),
    v2.ExtendedShare: (0x1B, "SubmitSharesExtended", "6I B0_32"),
    v2.SharesAccepted: (0x1C, "SubmitShares.Success", "IIIQ"),
    v2.ShareRefused: (0x1D, "SubmitShares.Error", "II STR"),
    v2.ExtendedJob: (0x1F, "NewExtendedMiningJob", "II OPTION I BOOL SEQ B0_64K B0_64K"),
    v2.SetNewPrevHash: (0x20, "SetNewPrevHash", "II32sII"),
    v2.SetTarget: (0x21, "SetTarget", "I32s"),
}
"""The type of each message (section 8), its name in the specification, and its fields."""


class _Layout(NamedTuple):
    kind: type[v2.Message]
    extension: int
    type: int
    name: str
    parts: tuple[_Numbers | _Counted, ...]


def _build_layout(kind: type[v2.Message], number: int, name: str, fields: str) -> _Layout:
    extension = CHANNEL_BIT if kind.__struct_fields__[0] == "channel" else 0
    parts = tuple(_FIELDS.get(form) or _Numbers(form) for form in fields.split())
    return _Layout(kind, extension, number, name, parts)


_BY_KIND = {kind: _build_layout(kind, *described) for kind, described in _LAYOUTS.items()}
_BY_TYPE = {layout.type: layout for layout in _BY_KIND.values()}


def encode(message: v2.Message) -> tuple[bytes, bytes]:
    """The header and the payload of a message. Those of the handshake have none."""
    layout, values = _BY_KIND[type(message)], astuple(message)
    payload, at = b"", 0
    for part in layout.parts:
        payload += part.write(values[at : at + part.count])
        at += part.count
    return _HEADER.pack(layout.extension, layout.type | len(payload) << 8), payload


def payload_bytes(header: bytes) -> int:
    """The length of the payload that follows a header."""
    return int.from_bytes(header[3:], "little")


def decode(header: bytes, payload: bytes) -> v2.Message:
    """The message of a frame. Raises `RemoteProtocolError` if its fields do not fit into it."""
    extension = (header[0] | header[1] << 8) & ~CHANNEL_BIT
    layout = _BY_TYPE.get(header[2])
    if extension or layout is None:
        return v2.Unknown(extension, header[2])
    values: list[object] = []
    at = 0
    try:
        for part in layout.parts:
            at = part.read(payload, at, values)
    except struct.error:
        raise RemoteProtocolError(f"an invalid {layout.name} of {len(payload)} bytes") from None
    return layout.kind(*values)
