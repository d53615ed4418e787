"""A peer's health: one sentence that says why its answers may mislead, and what to do.

The log, `hb`, wallets and the dashboard all show this sentence. It is only a warning. If several
things are wrong, it names the one that misleads a wallet most.
"""

from __future__ import annotations

import math

from nonsuch.networks.peer import facts
from nonsuch.networks.peer.clock_skew import IF_SLOW, ClockSkew, format_span
from nonsuch.networks.peer.discovery import Discovery
from nonsuch.networks.peer.propagation import Propagation
from nonsuch.networks.peer.rule_interface import NEAR_BLOCKS
from nonsuch.networks.peer.shared_state import QUIET_SECONDS_MAX, SharedState
from nonsuch.networks.peer.statistics import topic_of
from nonsuch.networks.peer.sync import Sync
from nonsuch.text.formatting import plural

REVIEW_SECONDS = 2.0
"""Time between two reviews. The log gets a warning that two reviews in a row have found."""

PING_SECONDS, PONG_SECONDS = 0.5, 2.0
"""While a wallet asks, the silence after which all peers get a ping, and their time to answer."""

LATE_INTERVALS = 12
"""Block intervals without a block that cause a warning. Of 160,000 blocks, one is so late."""

ALONE = (
    "this peer is alone: it hears no other peer, so the network may never get its blocks and"
    " transactions; check its neighbours, and do not trust its confirmations"
)
UNREACHABLE = (
    "this peer seems unreachable: no other peer has called it, so --discover cannot connect it"
    " well; start it with --host 0.0.0.0 --insecure, and allow its port in the firewall"
)


class Health:
    """Computes the sentence, and reports when it changes."""

    def __init__(
        self,
        peer: SharedState,
        propagation: Propagation,
        sync: Sync,
        clock_skew: ClockSkew,
        discovery: Discovery,
    ) -> None:
        self._peer = peer
        self._propagation = propagation
        self._sync = sync
        self._clock_skew = clock_skew
        self._discovery = discovery
        self._tip, self._tip_at = b"", math.inf
        self._review_at = self._pinged_at = -math.inf
        self._found = self._reported = ""

    @property
    def is_behind(self) -> bool:
        """Whether payments must wait for a download."""
        return self._sync.lag.awaited

    def sentence(self) -> str:
        """The present warning; empty if all is well."""
        return (
            self._behind()
            or ALONE * self._is_alone()
            or self._clock_skew.warning
            or self._idle()
            or self._without_blocks()
            or UNREACHABLE * self._discovery.is_unreachable
        )

    def _behind(self) -> str:
        lag = self._sync.lag
        if not lag.awaited and lag.blocks <= NEAR_BLOCKS:
            return ""
        advice = "wait for its download" if lag.awaited else "they come slowly, so use another peer"
        lacks = f"it lacks about {plural(lag.blocks, 'block')}"
        return f"this peer is behind: {lacks}, so its answers are out of date; {advice}"

    def _is_alone(self) -> bool:
        """A cut link may stay open, but a peer that works is heard in each `QUIET_SECONDS_MAX`."""
        peer, heard_at = self._peer, self._heard_at()
        seconds = max(1.5 * QUIET_SECONDS_MAX, peer.settings.silent_seconds / 2)
        is_unanswered = heard_at < self._pinged_at <= peer.now - PONG_SECONDS
        return bool(peer.links) and (is_unanswered or heard_at <= peer.now - seconds)

    def _heard_at(self) -> float:
        peer = self._peer
        times = (max(one.heard_at, peer.receiving_at(one.number)) for one in peer.peers())
        return max(times, default=-math.inf)

    def on_wallet_question(self) -> None:
        """A wallet may count confirmations, so find out soon whether all links are cut."""
        peer = self._peer
        if peer.links and self._pinged_at <= self._heard_at() < peer.now - PING_SECONDS:
            self._pinged_at = peer.now
            for session in peer.peers():
                self._propagation.ping(session)

    def _idle(self) -> str:
        ledger, unix = self._peer.ledger, self._peer.unix
        timestamp = ledger.tip.block.timestamp
        if not ledger.is_too_new(timestamp, unix):
            return ""
        ahead = f"its tip is {format_span(timestamp - unix)} ahead of its clock"
        return f"this peer is not mining, and takes no new blocks: {ahead}; {IF_SLOW}"

    def _without_blocks(self) -> str:
        settings, seconds = self._peer.settings, self._peer.now - self._tip_at
        if not self._peer.ledger.chain.adjusts or seconds < LATE_INTERVALS * settings.block_seconds:
            return ""
        late = f"no block has come for {format_span(seconds)}"
        if not (settings.mines and settings.pay_to):
            return f"this peer is not mining, and {late}: let a peer mine, with --pay-to ADDRESS"
        return (
            f"the target is far too hard for the present miners: {late}, though the interval is"
            f" {settings.block_seconds} s; add miners, or wait for a block, which makes it easier"
        )

    def settle(self) -> None:
        """After each event: note when the tip has changed, and report a change of health."""
        peer = self._peer
        if peer.ledger.tip.block.id != self._tip:
            self._tip, self._tip_at = peer.ledger.tip.block.id, peer.now
        if peer.now < self._review_at:
            return
        self._review_at, sentence = peer.now + REVIEW_SECONDS, self.sentence()
        before, self._found = self._found, topic_of(sentence)
        if self._found != self._reported and self._found in (before, ""):
            self._reported = self._found
            peer.emit(facts.HealthWarning(sentence) if sentence else facts.HealthRestored())
