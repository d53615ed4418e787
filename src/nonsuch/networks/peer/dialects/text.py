"""The dialect of bare text: requests and answers in UTF-8, without any frame.

    tx …   Accepted, Rejected      gp   decimal digits      pb   a list of dicts, as JSON
    up …   Reward, No reward       cc   nothing             hb   the same list

Nothing marks where one message ends and the next begins. Programs that speak this dialect wait for
each answer before they send the next request, and what they send at once nearly always arrives in
one segment. So the end of a segment is the best sign. In detail:

* `hb`, `gp`, `pb`, `cc`, the words of an answer, and a list whose brackets are closed are complete
  in themselves. They may arrive joined, or cut anywhere. White space between requests is ignored.
* If a segment ends within the letters of a request, within a sender, or within a character of
  UTF-8, the message is incomplete, and the wire waits for more.
* A number ends before the first character that is not a digit. A content ends before `tx|abcd1234|`
  or `up|1`, because a bar cannot be part of a content: a new request begins there.
* **Otherwise the end of the segment is the end of the message.** That is a guess. If the network
  has cut a number or a content in two, its first part is taken as the whole. The rest is not a
  valid request and ends the connection. `gp`, `pb`, `hb` or `cc` after a content belong to it.

A transaction that can no longer become valid is `Unacceptable`, up to the same end. If it still
can, as `tx|abc` can, the wire waits for more, even if a user typed just that.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.peer.dialects import messages
from nonsuch.networks.peer.dialects.plain_blocks import VALUES_MAX, chain_of_text, json_chain_text
from nonsuch.networks.peer.dialects.wires import ClientWire, DialectWire
from nonsuch.networks.peer.encoding_cache import EncodedOnce
from nonsuch.protocols.service_detection import PEER

TEXT = "text"

_BARE = (b"hb", b"gp", b"pb", b"cc")


def _compile_with_blanks(pattern: bytes) -> re.Pattern[bytes]:
    """A pattern in which each blank stands for up to eight, or for none."""
    return re.compile(pattern.replace(b" ", rb"[ \t]{0,8}"))


_BETWEEN = re.compile(rb"\s+")
_BEGUN = _compile_with_blanks(rb"[hgpctu]|(?:tx|up) (?:\| )?")
_TRANSACTION = _compile_with_blanks(rb"tx \|")
_HEADER = _compile_with_blanks(rb"tx \| [a-zA-Z]{4}[0-9]{4} \|")
_HEADER_CUT = _compile_with_blanks(rb"tx \| (?:[a-zA-Z]{0,4}|[a-zA-Z]{4}[0-9]{1,4} )")
_UPDATE = _compile_with_blanks(rb"up \| [0-9]+")
_NEXT = _compile_with_blanks(rb"tx \| [a-zA-Z]{4}[0-9]{4} \||up \| [0-9]")
"""Where a new request surely begins after a content."""

_DIGITS = re.compile(rb"[0-9]*")
_DIGITS_MAX = len(str(messages.NUMBER_MAX))

_MARK = b"[ "
"""Our peers begin a heartbeat's list like this. All third-party programs ignore the blank."""

_VERDICTS = {b"Accepted": True, b"Rejected": False}
_REWARDS = {b"Reward": True, b"No reward": False, b"No Reward": False}

_encode_chain: EncodedOnce[tuple[messages.Block, ...]] = EncodedOnce(
    lambda blocks: json_chain_text(blocks).encode()
)
_encode_marked_chain: EncodedOnce[tuple[messages.Block, ...]] = EncodedOnce(
    lambda blocks: _encode_chain(blocks).replace(b"[", _MARK, 1)
)


class TextServerWire(DialectWire):
    """The peer's end: it answers requests."""

    __slots__ = ()

    name = TEXT
    service = PEER._replace(if_typed="use one of tx|SENDER|CONTENT, pb, hb, gp, up|PROOF and cc")

    def encode(self, message: object) -> bytes:
        """The bytes of an answer; empty for anything else."""
        match message:
            case messages.Verdict(accepted=accepted):
                return b"Accepted" if accepted else b"Rejected"
            case messages.Proof(proof=proof):
                return b"%d" % proof
            case messages.Reward(granted=granted):
                return b"Reward" if granted else b"No reward"
            case messages.Chain(blocks=blocks):
                return _encode_chain(blocks)
            case messages.HeartbeatAnswer(chain=chain, nonsuch=nonsuch):
                return _encode_marked_chain(chain or ()) if nonsuch else _encode_chain(chain or ())
            case _:
                return b""

    def _take_messages(self) -> Iterator[object]:
        while end := self._end_of_request():
            if end > messages.REQUEST_BYTES_MAX:
                raise RemoteProtocolError(
                    f"a request of more than {messages.REQUEST_BYTES_MAX} bytes"
                )
            text = _decode_utf8(self._buffer[:end], may_be_cut=end == len(self._buffer))
            if text is None:
                return
            if self._goes_on and end == len(self._buffer) and self._buffer not in _BARE:
                return
            del self._buffer[:end]
            yield messages.parse_request(text)

    def _end_of_request(self) -> int:
        """Where the first request ends; 0 if that is not known yet."""
        buffer = self._buffer
        if blanks := _BETWEEN.match(buffer):
            del buffer[: blanks.end()]
        if buffer.startswith(_BARE):
            return len(_BARE[0])
        if match := _TRANSACTION.match(buffer):
            return self._end_of_transaction(match.end())
        if match := _UPDATE.match(buffer):
            return match.end()
        if not buffer or _BEGUN.fullmatch(buffer):
            return 0
        raise RemoteProtocolError(f"unknown request: {bytes(buffer[:20])!r}")

    def _end_of_transaction(self, begun: int) -> int:
        buffer = self._buffer
        if _HEADER_CUT.fullmatch(buffer):
            return 0
        header = _HEADER.match(buffer)
        following = _NEXT.search(buffer, header.end() if header else begun)
        return following.start() if following else len(buffer)


class TextClientWire(ClientWire):
    """The client's end: it sends requests."""

    __slots__ = ("_list",)

    name = TEXT

    def __init__(self) -> None:
        super().__init__()
        self._list = _ListEndFinder()

    def _encode_request(self, text: str) -> bytes:
        return text.encode()

    def _take_answer(self, request: messages.Request | messages.Relayed) -> messages.Answer | None:
        match request:
            case messages.GetProof():
                proof = self._take_number()
                return None if proof is None else messages.Proof(proof)
            case messages.UpdateProof():
                granted = self._take_word(_REWARDS)
                return None if granted is None else messages.Reward(granted)
            case messages.GetChain() | messages.Heartbeat():
                return self._take_chain(request)
            case _:
                accepted = self._take_word(_VERDICTS)
                return None if accepted is None else messages.Verdict(accepted)

    def _take_word(self, words: dict[bytes, bool]) -> bool | None:
        for word, meaning in words.items():
            if self._buffer.startswith(word):
                del self._buffer[: len(word)]
                return meaning
        begun = bytes(self._buffer[:20])
        if not any(word.startswith(begun) for word in words):
            raise RemoteProtocolError(f"expected {b' or '.join(words).decode()}, not {begun!r}")
        return None

    def _take_number(self) -> int | None:
        if not self._buffer:
            return None
        match = _DIGITS.match(self._buffer)
        digits = match[0] if match else b""
        if self._goes_on and len(digits) == len(self._buffer) <= _DIGITS_MAX:
            return None
        if not 1 <= len(digits) <= _DIGITS_MAX or int(digits) > messages.NUMBER_MAX:
            raise RemoteProtocolError(f"expected a proof, not {bytes(self._buffer[:20])!r}")
        del self._buffer[: len(digits)]
        return int(digits)

    def _take_chain(
        self, request: messages.Request
    ) -> messages.Chain | messages.HeartbeatAnswer | None:
        end = self._list.find(self._buffer)
        if end > messages.ANSWER_BYTES_MAX or (
            not end and len(self._buffer) >= messages.ANSWER_BYTES_MAX
        ):
            raise RemoteProtocolError(f"an answer of more than {messages.ANSWER_BYTES_MAX} bytes")
        if not end:
            return None
        text = _decode_utf8(self._buffer[:end], may_be_cut=False)
        assert text is not None, "without a cut, a text is decoded or refused"
        del self._buffer[:end]
        blocks = chain_of_text(text)
        if isinstance(request, messages.Heartbeat):
            nonsuch = text.startswith(_MARK.decode())
            return messages.HeartbeatAnswer(None, blocks or None, bool(blocks), nonsuch)
        return messages.Chain(blocks)


def _decode_utf8(data: bytearray, *, may_be_cut: bool) -> str | None:
    """The text in these bytes; None if their last character is incomplete."""
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        if may_be_cut and error.end == len(data) and error.reason == "unexpected end of data":
            return None
        raise RemoteProtocolError("the text is not UTF-8") from None


_BRACKET_OR_QUOTE = re.compile(rb"[][\"']")
_QUOTED = {
    b"'": re.compile(rb"[^'\\]*+(?:\\.[^'\\]*+)*+", re.DOTALL),
    b'"': re.compile(rb'[^"\\]*+(?:\\.[^"\\]*+)*+', re.DOTALL),
}
"""The text from a quote up to the next one that is not escaped."""

_MARKS_MAX = 4 * VALUES_MAX
"""Brackets and quotes in a list: at most two for each value, and two for each key of a dict."""


class _ListEndFinder:
    """Finds the end of a printed list. It reads each byte once, however small the segments are."""

    __slots__ = ("_at", "_depth", "_marks", "_quote")

    def __init__(self) -> None:
        self._reset()

    def _reset(self) -> None:
        self._at = 0
        self._depth = 0
        self._marks = 0
        self._quote = b""

    def find(self, buffer: bytearray) -> int:
        """The end of the list at the start of `buffer`; 0 if it is not complete."""
        if buffer and not buffer.startswith(b"["):
            raise RemoteProtocolError(f"expected a list, not {bytes(buffer[:20])!r}")
        while mark := self._next_bracket_or_quote(buffer):
            self._marks += 1
            if self._marks > _MARKS_MAX:
                raise RemoteProtocolError(f"invalid list: more than {VALUES_MAX} values")
            if mark in _QUOTED:
                self._quote = b"" if self._quote else mark
            else:
                self._depth += 1 if mark == b"[" else -1
            if not self._depth:
                end = self._at
                self._reset()
                return end
        return 0

    def _next_bracket_or_quote(self, buffer: bytearray) -> bytes:
        """The next quote, or bracket outside of quotes; empty if it has not arrived."""
        if self._quote:
            quoted = _QUOTED[self._quote].match(buffer, self._at)
            # A backslash at the end is read again when the character after it has arrived.
            self._at = quoted.end() if quoted else self._at
            mark = bytes(buffer[self._at : self._at + 1])
            if mark != self._quote:
                return b""
            self._at += 1
            return mark
        match = _BRACKET_OR_QUOTE.search(buffer, self._at)
        self._at = match.end() if match else len(buffer)
        return match[0] if match else b""
