"""What a peer that speaks a dialect knows about one connection."""

from __future__ import annotations

from nonsuch.networks.peer.dialects.messages import Block, Request
from nonsuch.networks.peer.server.shared_state import PeerSession


class DialectSession(PeerSession, eq=False, kw_only=True):
    """One connection. `nonsuch` is set for one of our own peers.

    A neighbour `is_asked` until it answers; `tip` is the last block that it has shown, and
    `mempool_at` is when it has shown its mempool. A caller has seen our chain up to the hash
    `shown_tip`; its `late_request` is answered later. It `is_client` if it has begun with another
    request than `hb`, which no peer's heartbeat does. `refused` is its last invalid proof that was
    examined, after the proof that it should follow.
    """

    nonsuch: bool = False
    is_asked: bool = False
    tip: Block | None = None
    mempool_at: float | None = None
    shown_tip: str | None = None
    late_request: Request | None = None
    last_transaction: str | None = None
    is_client: bool = False
    refused: tuple[int, int] | None = None
