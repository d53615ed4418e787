"""What all dialects share: a buffer, the order of answers, and how errors are raised.

Any bytes, however they are split, give messages, a wait for more, or RemoteProtocolError. Between
two calls a wire only keeps the beginning of one message, up to the limit for that message.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.networks.peer.dialects import messages

UNANSWERED_MAX = 16
"""Requests that may wait for answers. A client should send them one by one."""


class DialectWire:
    """One end of a connection."""

    __slots__ = ("_buffer", "_goes_on")

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._goes_on = False

    def feed(self, data: bytes) -> list[object]:
        """Take the next bytes, and return the messages that are complete.

        Raises `RemoteProtocolError` if the data is invalid. The connection must then end.
        """
        self._buffer += data
        return list(self._take_messages())

    def feed_part(self, data: bytes) -> list[object]:
        """Take bytes like `feed`, when more bytes of the same segment follow."""
        self._goes_on = True
        try:
            return self.feed(data)
        finally:
            self._goes_on = False

    def _take_messages(self) -> Iterator[object]:
        """Take the complete messages out of the buffer."""
        raise NotImplementedError


class ClientWire(DialectWire):
    """The client's end. It knows the type of each answer from the order of its requests."""

    __slots__ = ("_has_left", "_unanswered")

    def __init__(self) -> None:
        super().__init__()
        self._unanswered: deque[messages.Request | messages.Relayed] = deque()
        self._has_left = False

    def encode(self, message: object) -> bytes:
        """The bytes of a request; empty for anything else.

        Raises `LocalError` if the peer would read it as another request, or if `UNANSWERED_MAX`
        requests already wait for answers.
        """
        if not isinstance(message, messages.Request):
            return b""
        return self._note_request(message, self._encode_request(messages.request_text(message)))

    def _note_request(self, message: messages.Request | messages.Relayed, written: bytes) -> bytes:
        """Remember that a request waits for its answer. Returns `written`, its bytes."""
        if isinstance(message, messages.CloseConnection):
            self._has_left = True
        elif len(self._unanswered) >= UNANSWERED_MAX:
            raise LocalError(f"{UNANSWERED_MAX} requests already wait for their answers")
        else:
            self._unanswered.append(message)
        return written

    def _take_messages(self) -> Iterator[object]:
        while self._unanswered:
            answer = self._take_answer(self._unanswered[0])
            if answer is None:
                return
            self._unanswered.popleft()
            yield answer
        if self._has_left:
            # Some programs send a goodbye, each its own text.
            self._buffer.clear()
        elif self._buffer:
            raise RemoteProtocolError("an answer without a request")

    def _encode_request(self, text: str) -> bytes:
        raise NotImplementedError

    def _take_answer(self, request: messages.Request | messages.Relayed) -> messages.Answer | None:
        """Take the answer to a request out of the buffer; None if it is not complete."""
        raise NotImplementedError
