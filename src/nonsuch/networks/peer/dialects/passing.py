"""Transactions that neighbours are sent one by one.

One of our own peers gets all that wait: it knows which of them it has, or are in the chain. A mark
in its heartbeats identifies it.

**A published peer** mines everything that it gets, even if the transaction is in the chain by then.
So it gets none while this peer can make blocks. Otherwise, in `text`, it gets those that a user has
given to this peer, as published peers do it, and does not pass them on. In `pickle` a heartbeat
shows what waits.

**Which transactions came from a user?** A published peer that sends us a transaction disconnects
after the answer. `nonsuch ask` sends `gp` first (`networks/pool/submitting.py` says why), which
identifies it.
"""

from __future__ import annotations

from collections.abc import Iterable

from nonsuch.networks.peer.dialects.messages import Entry, GetProof, Transaction, parse_request
from nonsuch.networks.peer.links import Session
from nonsuch.node import LOCAL


class Passing:
    """Which neighbours were sent which transaction. Only accepted transactions are listed, so their
    number is limited by the pool and the chain."""

    def __init__(self) -> None:
        self._typed: set[str] = set()
        self._told: dict[str, set[str]] = {}

    def typed(self, session: Session, request: object) -> str | None:
        """The transaction that a user gave to this peer, if this request proves one."""
        given, session.given = session.given, None
        if isinstance(request, Transaction):
            if session.number == LOCAL:
                return request.text
            session.given = request.text
        return given if isinstance(request, GetProof) else None

    def tell(self, texts: Iterable[str]) -> None:
        """Send these transactions to published neighbours too, as if a user had typed them here."""
        self._typed.update(texts)

    def met(self, neighbour: str) -> None:
        """A neighbour has connected. A published peer forgets everything when it restarts."""
        self._told.pop(neighbour, None)

    def next_for(
        self, neighbour: str, waiting: Iterable[Entry], *, nonsuch: bool
    ) -> Transaction | None:
        """The next waiting transaction to send to a neighbour; `nonsuch` if it is one of ours."""
        told = self._told.setdefault(neighbour, set())
        for text, _ in waiting:
            if text in told or not (nonsuch or text in self._typed):
                continue
            told.add(text)
            request = parse_request(text)
            if isinstance(request, Transaction):
                return request
        return None
