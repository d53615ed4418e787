"""Framed messages: four bytes with the length, big-endian, then one message in MessagePack.

*However the bytes are split, `feed` returns messages, waits for more bytes, or raises
`RemoteProtocolError`.* Decoded messages have the right types and sizes, but their content may still
be a lie.

The length is checked before the frame is stored. The limit can grow with trust: a peer that has
said hello may send longer frames than a stranger. A connection stores one frame at most.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from nonsuch.errors import RemoteProtocolError

LENGTH_BYTES = 4

_FIRST_BYTE = 256 ** (LENGTH_BYTES - 1)
"""The value of 1 in the first byte of a length."""


_encoder = msgspec.msgpack.Encoder()
_json_encoder = msgspec.json.Encoder()


def framed(message: object) -> bytes:
    """The bytes of a message."""
    body = _encoder.encode(message)
    return len(body).to_bytes(LENGTH_BYTES, "big") + body


def record_codec(kinds: object) -> tuple[Callable[[object], bytes], Callable[[bytes], object]]:
    """How a journal writes records of these kinds, as JSON that people can read.

    `kinds` must have each class that the core keeps. The second function also reads the MessagePack
    of earlier releases, in which no array begins with a character of ASCII. It raises
    `msgspec.DecodeError` for bytes that are no such record.
    """
    from_json = msgspec.json.Decoder(kinds).decode
    from_messagepack = msgspec.msgpack.Decoder(kinds).decode

    def encode(record: object) -> bytes:
        data = _json_encoder.encode(record)
        if b"null" in data and not is_same(record, data):
            return _encoder.encode(record)  # JSON has no infinite numbers, and writes null.
        return data

    def is_same(record: object, data: bytes) -> bool:
        try:
            return bool(from_json(data) == record)
        except msgspec.DecodeError:
            return False

    def decode(data: bytes) -> object:
        return from_json(data) if data[:1].isascii() else from_messagepack(data)

    return encode, decode


class FrameWire[M]:
    """One end of a connection that uses frames.

    `decoder` decodes the messages. A frame may have `frame_bytes_max` bytes without its length.
    After a message of a class in `earning`, the limit becomes what `_earned` returns.
    """

    __slots__ = ("_buffer", "_decode", "_earning", "_frame_bytes_max")

    name = ""

    def __init__(
        self, decoder: msgspec.msgpack.Decoder[M], frame_bytes_max: int, *earning: type[M]
    ) -> None:
        self._buffer = b""
        self._decode = decoder.decode
        self._frame_bytes_max = frame_bytes_max
        self._earning = earning

    def encode(self, message: object) -> bytes:
        """The bytes of a message."""
        return framed(message)

    def feed(self, data: bytes) -> list[object]:
        """Take received bytes; return the messages that are complete.

        Raises `RemoteProtocolError` for invalid bytes. The connection must then end.
        """
        buffer = self._buffer + data if self._buffer else data
        messages: list[object] = []
        position = 0
        while position < len(buffer):
            # The first byte alone is judged: a typed `pb` is shorter than a length.
            if (least := buffer[position] * _FIRST_BYTE) > self._frame_bytes_max:
                raise self._frame_size_error(f"at least {least}")
            begin = position + LENGTH_BYTES
            if begin > len(buffer):
                break
            length = int.from_bytes(buffer[position:begin], "big")
            if length > self._frame_bytes_max:
                raise self._frame_size_error(str(length))
            if len(buffer) - begin < length:
                break
            position = begin + length
            try:
                message = self._decode(buffer[begin:position])
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
                raise RemoteProtocolError(f"no message: {error}") from None
            if type(message) in self._earning:
                self._frame_bytes_max = self._earned(message)
            messages.append(message)
        self._buffer = buffer[position:]
        return messages

    def _frame_size_error(self, length: str) -> RemoteProtocolError:
        allowed = self._frame_bytes_max
        return RemoteProtocolError(f"a frame of {length} bytes, where {allowed} are allowed")

    def _earned(self, _message: M) -> int:
        """The limit for frames after this message: unchanged, unless a subclass decides."""
        return self._frame_bytes_max
