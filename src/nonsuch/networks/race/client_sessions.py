"""The clients of a node: where a transaction begins and ends, and what a client is answered.

A client sends text, in any pieces, and the wire does not mark its end. A transaction ends

* at the end of input, when the client has closed its half of the connection;
* at a pause, for clients that keep it open. The pause is short after a newline, and longer after
  anything else, because more of the line may follow.

If a client disconnects in the middle of a transaction, the node ignores what it has sent.

A new node first reads the ledger. Until then it holds transactions back and does not answer them.

So text that arrives in two segments stays one transaction, and nothing is cut off. An invalid
transaction is refused, with the reason as the reply. Every reply ends its connection.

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
from nonsuch.networks.race.messages import ACCEPTED, TRANSACTION_BYTES_MAX, Reply
from nonsuch.networks.race.races import Races
from nonsuch.text.encodings import decode_text

PAUSE_SECONDS = 0.2
"""A transaction is complete if its client pauses this long after a newline, as `echo` sends it."""

UNFINISHED_PAUSE_SECONDS = 1.0
"""This pause completes a transaction without a newline. TCP usually resends lost data sooner."""

HELD_SECONDS = 5.0
"""How long a transaction may wait until the ledger has been read. A file takes milliseconds."""

HELD_MAX = 100
"""Transactions that wait for that at once."""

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
    """A connection. It has time `until` then, and is `done` once it has its reply."""

    number: int
    address: str
    until: float
    done: bool = False
    data: bytearray = msgspec.field(default_factory=bytearray)


class ClientSessions:
    """All connections to clients."""

    def __init__(self, node: RaceState, races: Races) -> None:
        self._node = node
        self._races = races
        self._clients: dict[int, _Client] = {}
        self._held: dict[_Client, str] = {}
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
        if len(client.data) + len(data) > TRANSACTION_BYTES_MAX:
            self._send_refusal(client, _TOO_LONG)
            return
        client.data += data
        if protocol := detect_protocol(client.data):
            self._refuse_protocol(client, protocol)
            return
        ends_line = client.data.endswith(b"\n")
        self._await_more_data(client, PAUSE_SECONDS if ends_line else UNFINISHED_PAUSE_SECONDS)

    def end(self, number: int) -> None:
        """The client has closed its half: the transaction is complete."""
        client = self._clients.get(number)
        if client is not None and not client.done:
            self._parse_and_accept(client)

    def on_ledger_read(self) -> None:
        """The ledger has been read: accept the transactions that waited for it."""
        for client in list(self._held):
            self._accept_held(client)

    def _accept_held(self, client: _Client) -> None:
        self._accept_or_refuse_text(client, self._held.pop(client))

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
        try:
            text = parse_transaction(bytes(client.data))
        except LocalError as error:
            self._send_refusal(client, str(error))
            return
        if self._races.history.joined or len(self._held) >= HELD_MAX:
            self._accept_or_refuse_text(client, text)
        else:
            client.done = True
            self._held[client] = text
            self._node.at(self._node.now + HELD_SECONDS, partial(self._accept_held, client), client)

    def _accept_or_refuse_text(self, client: _Client, text: str) -> None:
        waiting, most = self._races.waiting.total(), self._node.settings.open_max
        if not self._races.history.joined:
            # A race for what arrives now might be in the ledger before the node has read it.
            self._send_refusal(client, "This node has not read the ledger yet. Try again soon.")
        elif self._node.outage:
            self._send_refusal(client, "This node cannot use the ledger. Try again later.")
        elif waiting >= most:
            self._send_refusal(client, f"{most} transactions are already waiting. Try again later.")
        else:
            self._races.add_arrival(text)  # It is on disk before its client gets the reply.
            self._reply_and_close(client, ACCEPTED, "taken")
            self._node.counts["accepted"] += 1
            self._node.emit(facts.TransactionReceived(text, client.address, waiting + 1))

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
        client.done = True
        client.data.clear()
        self._node.cancel(client)
        self._node.send(client.number, Reply(text))
        self._node.close(client.number, why)

    def check(self) -> None:
        """Assert every invariant."""
        assert len(self._clients) <= self._node.settings.connections_max
        assert len(self._held) <= HELD_MAX
        assert not self._held or not self._races.history.joined, "held after the ledger was read"
        for client in self._clients.values():
            assert client.done or self._node.planned_at(client) < math.inf, "never checked"
            assert len(client.data) <= TRANSACTION_BYTES_MAX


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
