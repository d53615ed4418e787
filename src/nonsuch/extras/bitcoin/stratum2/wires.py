"""Stratum V2 as bytes: the handshake, and then encrypted frames (section 4.6).

A frame is two encrypted texts, its header and its payload. A wire decrypts the header before it
waits for the payload, so it never keeps more than its limit.

**One port for both versions.** The specification has no rule for it. A miner of Stratum V2 sends
exactly 64 bytes that look random, and waits. All other callers get the wire of Stratum v1, which
also diagnoses a wrong protocol. If a key arrives in parts, one in 10,000 is taken for text.
Its miner then calls again, with another key.
"""

from __future__ import annotations

import re

from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin.stratum import KEY_BYTES, REQUEST_BYTES_MAX, PoolWire, is_stratum2_key
from nonsuch.extras.bitcoin.stratum2 import codec, noise
from nonsuch.extras.bitcoin.stratum2.messages import Hello, KeyShown, Message
from nonsuch.protocols.service_detection import STRATUM

PAYLOAD_BYTES_MAX = 2**16 - 1 - noise.TAG_BYTES
"""Longest payload of a pool: what is encrypted in one piece. A Bitaxe takes 8,192 bytes."""

NO_HANDSHAKE = "the answer is not a handshake of Stratum V2"
UNENCRYPTED = "this device speaks Stratum V2 without encryption; turn that on in its settings"

_HEADER_BYTES = codec.HEADER_BYTES + noise.TAG_BYTES

_TEXT = re.compile(
    rb"[\t\r\n -~]{16}|\s*(\{.*\}|\[.*\]|[A-Za-z]{3}[ -~]*)\r?\n|\xef\xbb\xbf|HEAD /"
)
"""How a caller without a key begins: with text, a short line of JSON or of words, a byte order
mark, or the question of a node that has called the wrong port."""

_PLAIN_SETUP = re.compile(rb"\0{3}..\0\0\x02\0", re.DOTALL)
"""The header of `SetupConnection`, the mining protocol, and the version 2."""


class _EncryptedWire:
    """What both ends have in common. The other end begins with `first_bytes` of the handshake."""

    __slots__ = ("_bytes_max", "_header", "_reading", "_rest", "_wanted", "_writing")

    name = "stratum2"
    service = STRATUM

    def __init__(self, first_bytes: int, payload_bytes_max: int) -> None:
        self._wanted = first_bytes
        self._bytes_max = payload_bytes_max
        self._rest = self._header = b""
        self._reading: noise.Cipher | None = None
        self._writing: noise.Cipher | None = None

    def feed(self, data: bytes) -> list[object]:
        """Take received bytes; return the messages that are complete.

        Raises `RemoteProtocolError` if the bytes are invalid. The connection must then end.
        """
        data, at = self._rest + data, 0
        messages: list[object] = []
        while at + self._wanted <= len(data):
            piece = data[at : at + self._wanted]
            at += self._wanted
            self._wanted = _HEADER_BYTES
            if self._reading is None:
                messages.append(self._read_handshake(piece))
            elif self._header:
                header, self._header = self._header, b""
                messages.append(codec.decode(header, self._reading.decrypt(piece)))
            else:
                self._on_frame_header(self._reading.decrypt(piece), messages)
        self._rest = data[at:]
        return messages

    def _on_frame_header(self, header: bytes, messages: list[object]) -> None:
        size = codec.payload_bytes(header)
        if size > self._bytes_max:
            raise RemoteProtocolError(f"a message of more than {self._bytes_max} bytes")
        if size:
            self._header, self._wanted = header, size + noise.TAG_BYTES
        else:  # An empty payload has no tag either.
            messages.append(codec.decode(header, b""))

    def _read_handshake(self, data: bytes) -> Message:
        raise NotImplementedError

    def _encrypt_frame(self, message: object) -> bytes:
        """The bytes of a message; empty before the handshake, and for one of Stratum v1."""
        cipher = self._writing
        if cipher is None or not isinstance(message, Message):
            return b""
        header, payload = codec.encode(message)
        return cipher.encrypt(header) + cipher.encrypt(payload)


class EncryptedPoolWire(_EncryptedWire):
    """The pool's end of a connection. Its core answers `Hello` with `KeyShown`."""

    __slots__ = ("_answer", "_responder")

    def __init__(self, responder: noise.Responder) -> None:
        super().__init__(KEY_BYTES, REQUEST_BYTES_MAX)
        self._responder = responder
        self._answer = b""

    def _read_handshake(self, data: bytes) -> Hello:
        self._answer, self._reading, self._writing = self._responder.answer(data)
        return Hello()

    def encode(self, message: object) -> bytes:
        """The bytes of a message."""
        if isinstance(message, KeyShown):
            answer, self._answer = self._answer, b""
            return answer
        return self._encrypt_frame(message)


class EncryptedMinerWire(_EncryptedWire):
    """The miner's end of a connection to a pool with the public key `authority`, or with any."""

    __slots__ = ("_authority", "_initiator")

    def __init__(self, authority: bytes, random: noise.RandomBytes) -> None:
        super().__init__(noise.ANSWER_BYTES, PAYLOAD_BYTES_MAX)
        self._initiator = noise.Initiator(*noise.new_pair(random))
        self._authority = authority

    def _read_handshake(self, data: bytes) -> KeyShown:
        try:
            shown, self._writing, self._reading = self._initiator.finish(data, self._authority)
        except RemoteProtocolError:
            raise RemoteProtocolError(NO_HANDSHAKE) from None
        return shown

    def encode(self, message: object) -> bytes:
        """The bytes of a message."""
        return self._initiator.hello if isinstance(message, Hello) else self._encrypt_frame(message)


class EitherPoolWire:
    """The pool's end of a connection in the version that the caller begins with."""

    __slots__ = ("_first", "_responder", "_wire")

    name = PoolWire.name
    service = STRATUM

    def __init__(self, responder: noise.Responder) -> None:
        self._responder = responder
        self._first = b""
        self._wire: PoolWire | EncryptedPoolWire | None = None

    def feed(self, data: bytes) -> list[object]:
        """Take received bytes; return the messages that are complete.

        Raises `RemoteProtocolError` if the bytes are invalid. The connection must then end.
        """
        if self._wire is None:
            data = self._first + data
            if _PLAIN_SETUP.match(data):
                raise RemoteProtocolError(UNENCRYPTED)
            if len(data) < KEY_BYTES and not _TEXT.match(data):
                self._first = data
                return []
            self._first = b""
            self._wire = EncryptedPoolWire(self._responder) if is_stratum2_key(data) else PoolWire()
        return self._wire.feed(data)

    def encode(self, message: object) -> bytes:
        """The bytes of a message; empty if this version has no such message."""
        return b"" if self._wire is None else self._wire.encode(message)
