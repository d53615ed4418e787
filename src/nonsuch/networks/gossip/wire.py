"""One block in each datagram: `{"data": base64, "previous": 64 hex, "p_o_w": 16 hex}` in JSON.

*Any bytes give one announcement or a `RemoteProtocolError`, and never anything else.* The cheapest
checks come first: the size, the JSON, the lengths. Fields are written in this order and with these
separators. Some programs call the second field `previous_hash`, and stop at a datagram without it;
others need `previous`. So both names are written, unless the caller chooses one, and either is
read.

Over a connection, a line has the text of a datagram, or a message of `sync.py` with the field
`type`. `Hello` is a tab as the connection's first byte: a miner that knows only blocks reads it as
white space before the next block.
"""

from __future__ import annotations

import binascii
from typing import Annotated

import msgspec

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.networks.gossip.messages import (
    DATA_BYTES_MAX,
    NONCE_SIZE,
    Announcement,
    AskBlocks,
    BatchEnd,
    Heartbeat,
    Hello,
)
from nonsuch.work.presets import PARENT_SIZE

DATAGRAM_BYTES_MAX = 8192
"""Longest datagram. The longest block takes 5,585 bytes, or 5,670 with both names of the field for
its parent. The rest is room for other field names and white space."""

PARENT_FIELDS = {
    "previous": ("previous",),
    "previous_hash": ("previous_hash",),
    "both": ("previous", "previous_hash"),
}
"""Names for the parent's field. "both" is for networks whose programs disagree on the name."""

PARENT_FIELD = "both"
"""The key of `PARENT_FIELDS` that is used by default. Every known program reads such a datagram."""

BASE64_CHARACTERS_MAX = (DATA_BYTES_MAX + 2) // 3 * 4

HELLO, TYPED = b"\t", b'{"type":'
"""The bytes of `Hello`, and the beginning of each line that is no block."""


class _JsonBlock(msgspec.Struct, gc=False):
    data: str
    p_o_w: str | None = None
    previous: str | None = None
    previous_hash: str | None = None


class _JsonHeartbeat(msgspec.Struct, tag="heartbeat"):
    tip: str
    height: Annotated[int, msgspec.Meta(ge=-1, le=2**62)]
    whole: bool


class _JsonAsk(msgspec.Struct, tag="ask"):
    locator: list[str]


class _JsonEnd(msgspec.Struct, tag="end"):
    last: str


_decoder = msgspec.json.Decoder(_JsonBlock)
_typed_decoder = msgspec.json.Decoder(_JsonHeartbeat | _JsonAsk | _JsonEnd)


class GossipWire:
    """Converts between blocks and datagrams, without any state.

    `parent_field` is a key of `PARENT_FIELDS`; otherwise this raises `LocalError`. Without
    `needs_work`, a block may lack its `p_o_w`, as in the homework's first steps.
    """

    __slots__ = ("_needs_work", "_parent")

    name = "gossip"

    def __init__(self, parent_field: str = PARENT_FIELD, *, needs_work: bool = True) -> None:
        if parent_field not in PARENT_FIELDS:
            choices = ", ".join(PARENT_FIELDS)
            raise LocalError(f"the parent's field must be {choices}, not {parent_field[:80]!r}")
        names = PARENT_FIELDS[parent_field]
        self._parent = "".join(f', "{name}": "{{0}}"' for name in names)
        self._needs_work = needs_work

    def encode(self, message: object) -> bytes:
        """The datagram for an announcement."""
        assert isinstance(message, Announcement)
        data = binascii.b2a_base64(message.data, newline=False).decode()
        parent = self._parent.format(message.previous.hex())
        work = f', "p_o_w": "{message.p_o_w.hex()}"' if message.p_o_w else ""
        return f'{{"data": "{data}"{parent}{work}}}'.encode()

    def feed(self, data: bytes) -> list[object]:
        """The announcement in a datagram. Raises `RemoteProtocolError` if it is invalid."""
        if len(data) > DATAGRAM_BYTES_MAX:
            raise RemoteProtocolError(f"the datagram is too long: {len(data)} bytes")
        try:
            form = _decoder.decode(data)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            raise RemoteProtocolError(f"the datagram is not a block: {error}") from None
        previous = form.previous if form.previous is not None else form.previous_hash
        if previous is None:
            raise RemoteProtocolError("the block does not name its parent")
        if form.p_o_w is None and self._needs_work:
            raise RemoteProtocolError("the block has no p_o_w")
        if len(form.data) > BASE64_CHARACTERS_MAX:
            raise RemoteProtocolError(f"the data has more than {DATA_BYTES_MAX} bytes")
        return [
            Announcement(
                _decode_base64(form.data),
                _decode_hex(previous, PARENT_SIZE, "a parent"),
                b"" if form.p_o_w is None else _decode_hex(form.p_o_w, NONCE_SIZE, "a p_o_w"),
            )
        ]


class GossipLines:
    """The wire of a connection: one message in each line."""

    __slots__ = ("_has_begun", "_rest", "_wire")

    name = "gossip lines"

    def __init__(self) -> None:
        self._wire = GossipWire()
        self._rest = b""
        self._has_begun = False

    def encode(self, message: object) -> bytes:
        """The bytes for a message."""
        form: msgspec.Struct
        match message:
            case Hello():
                return HELLO
            case Heartbeat():
                form = _JsonHeartbeat(message.tip.hex(), message.height, message.is_whole)
            case AskBlocks():
                form = _JsonAsk([block_id.hex() for block_id in message.locator])
            case BatchEnd():
                form = _JsonEnd(message.last.hex())
            case _:
                return self._wire.encode(message) + b"\n"
        return msgspec.json.encode(form) + b"\n"

    def feed(self, data: bytes) -> list[object]:
        """The messages that are complete. Raises `RemoteProtocolError` for an invalid line."""
        messages: list[object] = []
        if data and not self._has_begun:
            self._has_begun = True
            if data.startswith(HELLO):
                messages, data = [Hello()], data.removeprefix(HELLO)
        *lines, self._rest = (self._rest + data).split(b"\n")
        if len(self._rest) > DATAGRAM_BYTES_MAX:
            raise RemoteProtocolError(f"a line has more than {DATAGRAM_BYTES_MAX} bytes")
        for line in lines:
            messages += [_decode_typed(line)] if line.startswith(TYPED) else self._wire.feed(line)
        return messages


def _decode_typed(line: bytes) -> object:
    if len(line) > DATAGRAM_BYTES_MAX:
        raise RemoteProtocolError(f"a line has more than {DATAGRAM_BYTES_MAX} bytes")
    try:
        form = _typed_decoder.decode(line)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise RemoteProtocolError(f"the line is not a message: {error}") from None
    match form:
        case _JsonHeartbeat():
            return Heartbeat(_decode_id(form.tip), form.height, form.whole)
        case _JsonAsk():
            return AskBlocks(tuple(map(_decode_id, form.locator)))
        case _:
            return BatchEnd(_decode_id(form.last))


def _decode_id(text: str) -> bytes:
    return _decode_hex(text, PARENT_SIZE, "a block's hash")


def _decode_base64(text: str) -> bytes:
    try:
        data = binascii.a2b_base64(text, strict_mode=True)
    except ValueError as error:  # also for what is not ASCII
        raise RemoteProtocolError(f"the data is not base64: {error}") from None
    if len(data) > DATA_BYTES_MAX:
        raise RemoteProtocolError(f"the data has {len(data)} bytes, over {DATA_BYTES_MAX}")
    return data


def _decode_hex(text: str, size: int, what: str) -> bytes:
    try:
        # `unhexlify`, unlike `bytes.fromhex`, takes no white space.
        value = binascii.unhexlify(text)
    except ValueError:
        raise RemoteProtocolError(
            f"{what} is not a hexadecimal number of {2 * size} digits"
        ) from None
    if len(value) != size:
        raise RemoteProtocolError(f"{what} has {len(value)} bytes, but must have {size}")
    return value
