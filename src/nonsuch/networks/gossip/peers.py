"""What a miner knows of a peer: its state, all changes of that state, and when it was heard.

The state says what the peer may be sent. A configured peer gets datagrams. It begins as `UNKNOWN`,
or with the setting `uniform` as `REPEATING`:

    UNKNOWN ──── OLD_BLOCK ───▶ REPEATING
       │                           │
     HELLO                   HELLO, RETURNED
       ▼                           ▼
    INTRODUCED ── OLD_BLOCK ──▶ SERVING

`NO_HELLO` undoes `HELLO`, and `ONLY_NEW_BLOCKS` leads back to `UNKNOWN`. Each connection is a peer
of its own, also our call to a configured peer. It begins as `CONNECTED`:

    CONNECTED ── HELLO ──▶ IDLE ── HAS_BLOCKS ──▶ AHEAD ── HAS_NO_BLOCKS ──▶ IDLE

The parts of the miner report these events, and ask for the state or for one property. What else a
part must remember of a peer, it keeps itself.
"""

from __future__ import annotations

import math
from enum import Enum

import msgspec

from nonsuch.networks.gossip.messages import GossipBlock
from nonsuch.node import STRANGER

ECHO_RATE = 400
"""Bytes a second of the echoes to one peer: a long tip is echoed less often."""

ECHO_SECONDS_MAX = 60.0
"""Longest pause between two echoes. A peer that has echoed counts as echoing for as long."""

HEARD_SECONDS = 5.0
"""A peer that echoes sends something each second, so after this long it may be gone."""


class State(Enum):
    """The first four are states of a peer with datagrams, the others of a connection.

    A peer that `repeats` may get known blocks. One that `gets_heartbeats` learns our tip from them,
    and all others from echoes. If it `asks_with_blocks`, an old block is a question.
    """

    # connected, repeats, takes_requests, is_ahead
    UNKNOWN = False, False, False, False
    """It may be a third-party miner, which a known block would stop."""

    INTRODUCED = False, False, True, False
    """It has answered our call with `Hello`, but does not count as repeating yet."""

    REPEATING = False, True, False, False
    """It runs a program like this one, but no call is known to bring its `Hello`."""

    SERVING = False, True, True, False
    """It repeats, and takes requests if we call it."""

    CONNECTED = True, True, False, False
    """No `Hello` has come."""

    IDLE = True, True, True, False
    """It takes requests, and has no blocks that we lack."""

    AHEAD = True, True, True, True
    """It takes requests, and we fetch its chain or wait to do so."""

    def __init__(self, *columns: bool) -> None:
        self.connected, self.repeats, self.takes_requests, self.is_ahead = columns
        self.gets_heartbeats = self.connected and self.takes_requests
        self.asks_with_blocks = self.repeats and not self.takes_requests


# The events. Each maps the states that it changes to the next ones.

OLD_BLOCK = {State.UNKNOWN: State.REPEATING, State.INTRODUCED: State.SERVING}
"""It has sent an old block, our call to it works, or the settings say that all peers repeat."""

ONLY_NEW_BLOCKS = dict.fromkeys((State.INTRODUCED, State.REPEATING, State.SERVING), State.UNKNOWN)
"""It has sent a new block, and no old one for a minute: another program may have its address."""

HELLO = {
    State.UNKNOWN: State.INTRODUCED,
    State.REPEATING: State.SERVING,
    State.CONNECTED: State.IDLE,
}
"""It has sent `Hello`, on this connection or on our call to it."""

NO_HELLO = {State.INTRODUCED: State.UNKNOWN, State.SERVING: State.REPEATING}
"""It runs, but our call to it has brought no `Hello`."""

RETURNED = {State.REPEATING: State.SERVING}
"""It is heard again after a silence, so the calls that have failed say nothing about it."""

HAS_BLOCKS, HAS_NO_BLOCKS = {State.IDLE: State.AHEAD}, {State.AHEAD: State.IDLE}
"""Whether its chain has blocks that we lack, as `sync.py` judges its heartbeats and batches."""


class Peer(msgspec.Struct, eq=False):
    """One peer, or all strangers together (number below 0).

    `last_sent` is its last block, or the tip of its last heartbeat. It has sent `fresh_count` new
    blocks since it last showed that it repeats. Only the methods here write these fields, except
    `call`: `tcp_fallback.py` sets it to our open connection to a configured peer.
    """

    number: int
    address: str
    state: State = State.UNKNOWN
    call: Peer | None = None
    last_sent: bytes = b""
    fresh_count: int = 0
    heard_at: float = -math.inf
    late_seconds: float = 0.0
    echoed_at: float = -math.inf

    def change_state(self, event: dict[State, State]) -> None:
        """Apply one of the events above. Nothing else changes the state."""
        self.state = event.get(self.state, self.state)

    def note_heard(self, at: float) -> None:
        """Note that it has sent a message that is no block."""
        self.heard_at = at

    def note_tip(self, block_id: bytes) -> None:
        """Note the tip of its heartbeat."""
        self.last_sent = block_id

    def note_block(self, block: GossipBlock, now: float, *, is_old: bool, uniform: bool) -> None:
        """Note that it has sent a block with valid work. `uniform` is the miner's setting."""
        if block.id == self.last_sent:
            self.echoed_at = now
        if is_old:
            self._note_repeating(now)
        elif now >= self.echoed_at + ECHO_SECONDS_MAX:
            self.change_state(OLD_BLOCK if uniform else ONLY_NEW_BLOCKS)
            self.fresh_count += 1
        self.heard_at, self.last_sent = now, block.id
        self.late_seconds = echo_delay_seconds(block)

    def note_call_works(self, call: Peer, now: float) -> None:
        """Note that our call to it has brought a message: it runs a program like this one."""
        self.change_state(HELLO if call.state.takes_requests else NO_HELLO)
        self._note_repeating(now)

    def _note_repeating(self, now: float) -> None:
        self.change_state(OLD_BLOCK)
        self.echoed_at, self.fresh_count = now, 0

    @property
    def may_be_third_party(self) -> bool:
        """Whether a third-party miner may have sent its blocks. Any stranger may be one."""
        return not self.state.repeats or self.number == STRANGER

    def is_active(self, now: float) -> bool:
        """Whether it has repeated a block lately, or is connected."""
        has_connection = self.state.connected or self.call is not None
        return has_connection or now < self.echoed_at + ECHO_SECONDS_MAX

    def is_silent(self, now: float, seconds: float) -> bool:
        """Whether it has sent nothing for this long, besides the pause after a long block."""
        return now >= self.heard_at + self.late_seconds + seconds

    def is_heard_lately(self, now: float) -> bool:
        """Whether it has sent something as lately as its program does while it runs."""
        return not self.is_silent(now, HEARD_SECONDS if self.is_active(now) else ECHO_SECONDS_MAX)


def echo_delay_seconds(tip: GossipBlock) -> float:
    """How much longer than usual the pause after the echo of this block is."""
    return max(0.0, tip.datagram_bytes / ECHO_RATE - 1.0)
