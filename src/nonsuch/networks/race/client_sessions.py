"""The clients of a node: where a transaction begins and ends, and what a client is answered.

A client sends text, in any pieces, and the wire does not mark its end. A transaction ends

* at the end of input, when the client has closed its half of the connection;
* at a pause, for clients that keep it open. The pause is short after a newline, and longer after
  anything else, because more of the line may follow. It is long if a packet may be lost.

A stall of the network looks like a pause, and a killed client may end its input too early. So our
own clients put their text between two `TEXT_MARK`s: it ends only with the second one and the input.

If a client disconnects in the middle of a transaction, the node ignores what it has sent. An
invalid transaction is refused, with the reason as the reply. Every reply ends its connection.

The reply to a valid transaction waits for the ledger (`lookups.py`). If the race is over, the text
may be late or new. The node cannot know which, so its reply names the entry, and says what to do.

A text file is the same transaction on every system: a byte-order mark is removed, and lines end
with a line feed.

Browsers, health checks and monitoring take a node for a web server. The node recognises them by
their first bytes, and sends an answer that a browser can show. A text that only begins like a
request, such as `GET rich`, is a transaction.
"""

from __future__ import annotations

import math
import re
from functools import partial

import msgspec

from nonsuch.errors import LocalError
from nonsuch.networks.race import facts
from nonsuch.networks.race.ledger_link import RaceState
from nonsuch.networks.race.lookups import Arrival, Lookups
from nonsuch.networks.race.messages import (
    ACCEPTED,
    TEXT_MARK,
    TOO_LATE,
    TRANSACTION_BYTES_MAX,
    LookedUp,
    Reply,
)
from nonsuch.networks.race.races import Races
from nonsuch.support.text.encodings import decode_text

PAUSE_SECONDS = 0.2
"""A transaction is complete if its client pauses this long after a newline, as `echo` sends it."""

UNFINISHED_PAUSE_SECONDS = 1.0
"""This pause completes a transaction without a newline."""

PACKET_BYTES_MIN = 480
"""Less than TCP puts into a packet of 576 bytes, which every host of IPv4 accepts."""

LONG_PAUSE_SECONDS = 5.0
"""The pause from 480 bytes on, if more packets may follow. TCP resends a lost one four times."""

_TOO_LONG = f"The transaction is longer than {TRANSACTION_BYTES_MAX} bytes."


_TLS_HANDSHAKE = b"\x16\x03"
_REQUEST_LINE = re.compile(rb"[A-Z]{1,20} [!-~]{1,8000} HTTP/\d(\.\d)?\r?\n")

_BODY = (
    "This is a node of a Nonsuch race, not a web server.\n"
    "It takes a transaction as plain text, for example from nonsuch race send.\n"
)

BAD_REQUEST = (
    "HTTP/1.1 400 Bad Request\r\n"
    "Content-Type: text/plain; charset=utf-8\r\n"
    f"Content-Length: {len(_BODY)}\r\n"
    f"Connection: close\r\n\r\n{_BODY}"
)
"""The answer to HTTP and TLS. A client that speaks TLS fails at once too."""


class _Client(msgspec.Struct, eq=False):
    """A connection. It has time `until` then, and is `done` when the node reads no more."""

    number: int
    address: str
    until: float
    done: bool = False
    data: bytearray = msgspec.field(default_factory=bytearray)

    @property
    def is_marked(self) -> bool:
        """Whether only a second mark ends its text."""
        return self.data.startswith(TEXT_MARK)

    @property
    def pause_seconds(self) -> float:
        """The pause that would end its text now."""
        if self.is_marked:
            return math.inf
        if len(self.data) >= PACKET_BYTES_MIN:
            return LONG_PAUSE_SECONDS
        return PAUSE_SECONDS if self.data.endswith(b"\n") else UNFINISHED_PAUSE_SECONDS


class ClientSessions:
    """All connections to clients."""

    def __init__(self, node: RaceState, races: Races, lookups: Lookups) -> None:
        self._node = node
        self._races = races
        self._lookups = lookups
        self._clients: dict[int, _Client] = {}
        self._reported_protocols: set[str] = set()

    def __len__(self) -> int:
        return len(self._clients)

    def connected(self, number: int, address: str) -> None:
        """A client has connected."""
        settings = self._node.settings
        client = _Client(number, address, self._node.now + settings.transaction_seconds)
        if len(self._clients) >= settings.connections_max:
            self._send_refusal(client, f"Connection limit reached ({settings.connections_max}).")
            return
        self._clients[number] = client
        self._node.emit(facts.ClientConnected(address))
        self._await_more_data(client, settings.silent_seconds)

    def disconnected(self, number: int) -> None:
        """A client has disconnected."""
        client = self._clients.pop(number, None)
        if client is None or client.done:
            return
        self._node.cancel(client)
        if client.data:
            self._node.counts["refused"] += 1
            reason = "The client disconnected in the middle."
            self._node.emit(facts.TransactionRefused(reason, client.address))

    def add_fragment(self, number: int, data: bytes) -> None:
        """Add more bytes to a client's transaction."""
        client = self._clients.get(number)
        if client is None or client.done:
            return
        client.data += data
        if len(client.data) > TRANSACTION_BYTES_MAX + 2 * client.is_marked:
            self._send_refusal(client, _TOO_LONG)
        elif protocol := detect_protocol(client.data):
            self._refuse_protocol(client, protocol)
        else:
            self._await_more_data(client, client.pause_seconds)

    def end(self, number: int) -> None:
        """The client has closed its half: the transaction is complete."""
        client = self._clients.get(number)
        if client is not None and not client.done:
            self._parse_and_accept(client)

    def _await_more_data(self, client: _Client, seconds: float) -> None:
        """Wait for more data, but only until the client's time is over."""
        when = min(self._node.now + seconds, client.until)
        self._node.at_silence(when, partial(self._on_silence, client), key=client)

    def _on_silence(self, client: _Client) -> None:
        """Complete a transaction after a pause, or refuse one that takes too long."""
        settings = self._node.settings
        if self._node.now >= client.until:
            limit = settings.transaction_seconds
            self._send_refusal(client, f"The transaction did not end within {limit:g} s.")
        elif client.data:
            self._parse_and_accept(client)
        else:
            self._send_refusal(client, f"Nothing arrived within {settings.silent_seconds:g} s.")

    # The end of a transaction.

    def _parse_and_accept(self, client: _Client) -> None:
        if protocol := detect_protocol(client.data + b"\n"):
            self._refuse_protocol(client, protocol)
            return
        if client.is_marked and not client.data.endswith(TEXT_MARK):
            reason = "The transaction is cut short: its closing vertical tab is missing."
            self._send_refusal(client, f"{reason} Send it again.")
            return
        try:
            text = parse_transaction(bytes(client.data[1:-1] if client.is_marked else client.data))
        except LocalError as error:
            self._send_refusal(client, str(error))
            return
        most = self._node.settings.open_max
        if self._node.outage:
            self._send_refusal(client, "This node cannot use the ledger. Try again later.")
        elif self._races.waiting.total() + len(self._lookups) >= most:
            self._send_refusal(client, f"{most} transactions are already waiting. Try again later.")
        else:
            self._stop_reading(client)
            is_early = self._races.history.joined is None
            reply = partial(self._reply, client, text, self._node.unix, is_early)
            self._lookups.hold(text, Arrival(reply, is_early))

    def _reply(
        self, client: _Client, text: str, at: float, is_early: bool, answer: LookedUp | None
    ) -> None:
        """An arrival is on disk before its reply."""
        node, races = self._node, self._races
        if races.history.joined is None:
            self._send_refusal(client, "This node has not read the ledger yet. Try again soon.")
            return
        if answer is None or not answer.entry:
            races.add_arrival(text)
            self._reply_and_close(client, ACCEPTED, "taken")
            node.counts["accepted"] += 1
            node.emit(facts.TransactionReceived(text, client.address, races.waiting.total(), at))
            if answer is None:
                node.emit(facts.TransactionUnchecked(text))
            return
        late = facts.TransactionLate(text, client.address, answer.entry, answer.winner, at)
        reply = f"{TOO_LATE}: {late.explanation}"
        if is_early:  # The node has joined behind that entry, so its race would add another one.
            self._send_refusal(client, reply)
            return
        races.add_arrival(text)  # The node loses this race, and is then ready for the next one.
        self._reply_and_close(client, reply, "too late")
        node.counts["late"] += 1
        node.emit(late)

    def _send_refusal(self, client: _Client, reason: str) -> None:
        self._reply_and_close(client, reason, reason)
        self._node.counts["refused"] += 1
        self._node.emit(facts.TransactionRefused(reason, client.address))

    def _refuse_protocol(self, client: _Client, protocol: str) -> None:
        """Refuse a browser or a health check. Each protocol is only reported once."""
        reason = f"this is {protocol}, and a transaction is plain text"
        self._reply_and_close(client, BAD_REQUEST, reason)
        self._node.counts["refused"] += 1
        if protocol not in self._reported_protocols:
            self._reported_protocols.add(protocol)
            self._node.emit(facts.TransactionRefused(reason, client.address))

    def _reply_and_close(self, client: _Client, text: str, why: str) -> None:
        self._stop_reading(client)
        self._node.send(client.number, Reply(text))
        self._node.close(client.number, why)

    def _stop_reading(self, client: _Client) -> None:
        client.done = True
        client.data.clear()
        self._node.cancel(client)

    def check(self) -> None:
        """Assert every invariant."""
        assert len(self._clients) <= self._node.settings.connections_max
        for client in self._clients.values():
            assert client.done or self._node.planned_at(client) < math.inf, "never checked"
            assert len(client.data) <= TRANSACTION_BYTES_MAX + 2


def parse_transaction(data: bytes) -> str:
    """The text that a client has sent. Raises `LocalError` if it is not a valid transaction."""
    text = decode_text(data, "The transaction").strip()
    if not text:
        raise LocalError("The transaction is empty.")
    if len(text.encode()) > TRANSACTION_BYTES_MAX:  # It may have been shorter in UTF-16.
        raise LocalError(_TOO_LONG)
    return text


def detect_protocol(beginning: bytes | bytearray) -> str:
    """`HTTP` or `TLS` if a connection begins with its request line or handshake; else empty."""
    if beginning.startswith(_TLS_HANDSHAKE):
        return "TLS"
    return "HTTP" if _REQUEST_LINE.match(beginning) else ""
