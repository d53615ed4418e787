"""Compares the clocks of peers: a peer refuses blocks that are too far ahead of its own clock.

Each heartbeat contains the time of its sender. If clocks differ by more than `FAR_SECONDS`, this
peer reports whose clock is wrong, by how much, and what to do. It repeats that from time to time,
and also warns the clients whose transactions it accepts.

**Which clock is right?** The time that more than half of the clocks show: this peer's and those of
its configured neighbours, or of all peers if it has no neighbours. An attacker can open many
connections, but is not a configured neighbour.

**After a clock was set back**, this peer may have blocks from the future. If the clock is right
now, no other peer takes them, and the peer must leave them to mine again. If it is slow, they are
the true chain. So the peer only sets them aside until their time comes (`propagation.py`), and only
if the clocks of other machines confirm its own. Peers on one machine have one clock, which proves
nothing: without other machines, the peer first waits for the clock to be set.

A peer need not send its time. If a block of such a peer is refused as too new,
its timestamp counts as the peer's time until the connection ends.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Iterator, Sequence

from nonsuch.chain.validation import AHEAD_SECONDS_MAX
from nonsuch.networks.peer import facts, records
from nonsuch.networks.peer.server.shared_state import PeerSession, SharedState
from nonsuch.support.basics.token_buckets import (
    REPORT_AGAIN_SECONDS,
    REPORTS_BURST,
    REPORTS_RATE,
    Budget,
)
from nonsuch.support.text.addresses import host_of, is_loopback
from nonsuch.support.text.formatting import plural

FAR_SECONDS = AHEAD_SECONDS_MAX / 4
"""Clocks that differ by more are reported. At four times this time, peers refuse each other's
blocks. A rule with a shorter limit reports clocks that differ by half of its limit."""

COMPARE_SECONDS = 1.0
"""Delay from noticing a wrong clock to comparing all clocks: more peers may connect soon."""

ONE_CLOCK_SECONDS = 30.0
"""How long blocks from the future stay in the chain if all peers are on one machine. A time service
has usually set a slow clock by then."""

THIS_PEER = "this peer"
IF_SLOW = "set the clock if it is slow"
OR_ELSE = "or blocks are refused"


class ClockSkew:
    """The clocks of all connected peers. `warning` is for clients; it is empty if all is well."""

    def __init__(self, peer: SharedState) -> None:
        self._peer = peer
        self._far_seconds = min(FAR_SECONDS, peer.ledger.terms.ahead_seconds_max / 2)
        self._budget = Budget(REPORTS_RATE, REPORTS_BURST)
        # When each wrong clock was reported last: by the peer, and whether its clock is surely
        # the wrong one.
        self._reported_at: dict[tuple[str, bool], float] = {}
        self._ahead_since = math.inf
        self._reports_ahead_at = -math.inf
        self.warning = ""

    def on_heartbeat(self, session: PeerSession, unix: int) -> None:
        """Take the time from a peer's heartbeat; 0 if it has none."""
        if unix:
            session.clock = unix - self._peer.now
        if self.differs(session) or self._reported_at or self._ahead_since < math.inf:
            self._compare_soon()

    def on_peer_left(self) -> None:
        """Its clock no longer counts."""
        if self.warning:
            self._compare_soon()

    def differs(self, session: PeerSession) -> bool:
        """Whether a peer's clock is known to be far from ours."""
        return abs(self._seconds_ahead(session)) > self._far_seconds

    def settle(self) -> None:
        """After each event: notice if our own blocks are ahead of our clock."""
        peer = self._peer
        if not peer.ledger.is_ahead_of(peer.unix):
            self._ahead_since = math.inf
        elif self._ahead_since == math.inf:
            self._ahead_since, self._reports_ahead_at = peer.now, -math.inf
            self._compare_soon()

    def _compare_soon(self) -> None:
        if self._peer.planned_at(self._compare_clocks) == math.inf:
            self._peer.at(self._peer.now + COMPARE_SECONDS, self._compare_clocks)

    def on_block_too_new(self, session: PeerSession, timestamp: int) -> None:
        """A block of this peer was refused, because its timestamp is too new."""
        if session.clock is None:
            self.on_heartbeat(session, timestamp)

    def _seconds_ahead(self, session: PeerSession) -> float:
        """How many seconds a peer's clock is ahead of ours; 0 if it is not known."""
        clock = session.clock
        return 0.0 if clock is None else clock - self._peer.origin_seconds

    def _compare_clocks(self) -> None:
        # Two peers that have called each other have two connections.
        peers = sorted(self._peer.peers(), key=lambda session: session.is_configured)
        by_node = {session.node: session for session in peers if session.clock is not None}
        voters = [session for session in by_node.values() if session.is_configured]
        voters = voters or [*by_node.values()]
        clocks = [0.0, *map(self._seconds_ahead, voters)]
        right = _majority_time(clocks, self._far_seconds)
        wrong = list(self._wrong_clock_facts(by_node.values(), right))
        if by_node:  # Without other clocks, nothing shows that they agree.
            self._emit_wrong_clocks(wrong, is_sure=right is not None)
        farthest = max(map(self._seconds_ahead, by_node.values()), key=abs, default=0.0)
        self.warning = _clock_warning_for_client(right, farthest, self._far_seconds)
        if self._peer.ledger.is_ahead_of(self._peer.unix):
            self._on_future_blocks(is_confirmed=self._is_confirmed(voters))

    def _wrong_clock_facts(
        self, sessions: Iterable[PeerSession], right: float | None
    ) -> Iterator[facts.ClocksDiffer]:
        """A report for each wrong clock. `right` is the right time, if there is a majority."""
        if right is not None and abs(right) > self._far_seconds:
            advice = f"the clock of this machine is {_format_skew(-right)}: set it, {OR_ELSE}"
            yield facts.ClocksDiffer(THIS_PEER, round(-right), advice)
            return
        for session in sessions:
            ahead = self._seconds_ahead(session)
            if abs(ahead - (right or 0.0)) <= self._far_seconds:
                continue
            advice = f"the clock there is {_format_skew(ahead)}: set it, {OR_ELSE}"
            if right is None:
                apart = f"{format_span(ahead)} apart"
                advice = f"the clocks there and here are {apart}: set the wrong one, {OR_ELSE}"
            name = f"{session.name} at {session.known_address}"
            yield facts.ClocksDiffer(name, round(ahead), advice)

    def _emit_wrong_clocks(self, wrong: Sequence[facts.ClocksDiffer], *, is_sure: bool) -> None:
        if self._reported_at and not wrong:
            self._peer.emit(facts.ClocksAgree())
        now = self._peer.now
        before, self._reported_at = self._reported_at, {}
        for fact in wrong:
            key = fact.peer, is_sure
            reported_at = before.get(key, -math.inf)
            if now >= reported_at + REPORT_AGAIN_SECONDS and self._budget.spend(now):
                reported_at = now
                self._peer.emit(fact)
            self._reported_at[key] = reported_at

    def _is_confirmed(self, voters: Collection[PeerSession]) -> bool:
        """Whether the clocks of these peers confirm ours. Each machine counts once."""
        hosts = {host_of(one.address).strip("[]"): self._seconds_ahead(one) for one in voters}
        others = [ahead for host, ahead in hosts.items() if not is_loopback(host)]
        if not voters or (not others and self._peer.now < self._ahead_since + ONE_CLOCK_SECONDS):
            return False
        right = _majority_time([0.0, *(others or hosts.values())], self._far_seconds)
        return right is not None and abs(right) <= self._far_seconds

    def _on_future_blocks(self, *, is_confirmed: bool) -> None:
        """Report blocks that are ahead of our clock, and set them aside if it is confirmed."""
        peer = self._peer
        ahead = peer.ledger.seconds_ahead_of(peer.unix)
        count = self._set_blocks_aside() if is_confirmed else 0
        if count or peer.now >= self._reports_ahead_at:
            self._reports_ahead_at = peer.now + REPORT_AGAIN_SECONDS
            then = f"; {plural(count, 'block')} set aside until then" if count else ""
            advice = f"the newest block is {format_span(ahead)} ahead of this machine's clock{then}"
            peer.emit(facts.ClocksDiffer(THIS_PEER, round(-ahead), f"{advice}: {IF_SLOW}"))

    def _set_blocks_aside(self) -> int:
        peer = self._peer
        after = math.floor(peer.unix + peer.ledger.terms.ahead_seconds_max)
        count, change = peer.ledger.set_aside(after)
        if count:
            peer.keep(records.CHAIN_SUBJECT, records.BlocksSetAside(after))
        if change:
            peer.emit(facts.reorganisation_of(change))
        return count


def _majority_time(clocks: Sequence[float], far_seconds: float) -> float | None:
    """The time that more than half of these clocks show, or None."""
    middle = sorted(clocks)[len(clocks) // 2]
    agreeing = sum(abs(clock - middle) <= far_seconds for clock in clocks)
    return middle if 2 * agreeing > len(clocks) else None


def _clock_warning_for_client(right: float | None, farthest: float, far_seconds: float) -> str:
    """The warning for a client's transaction; empty if other peers will take its block."""
    if right is None:
        where = f"the clocks of this peer and another are {format_span(farthest)} apart"
    elif abs(right) > far_seconds:
        where = f"the clock of this peer is {_format_skew(-right)}"
    else:
        return ""
    return f"{where}; until the wrong clock is set, other peers may refuse its block"


def _format_skew(ahead: float) -> str:
    return f"{format_span(ahead)} {'ahead of' if ahead > 0 else 'behind'} most others'"


def format_span(seconds: float) -> str:
    """A time in seconds, minutes, hours or days, such as `3 h 5 min`."""
    if abs(seconds) < 120:
        return f"{abs(seconds):.0f} s"
    hours, minutes = divmod(round(abs(seconds) / 60), 60)
    if hours >= 48:
        return f"{hours // 24} days"
    return f"{hours} h {minutes} min" if hours else f"{minutes} min"
