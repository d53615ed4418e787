"""A peer's health: one sentence that says why its answers may mislead, and what to do.

The log, `hb`, wallets and the dashboard all show this sentence. It is only a warning. If several
things are wrong, it names the one that misleads a wallet most.

**Other peers.** A peer *expects* others if it has configured neighbours, or has met a peer. It
keeps the latter on disk, until its user stops it after a run in which it has met none. Only such a
peer can be alone. After its start, and when it meets the first peer, wallets wait until it has
compared chains. That happens only twice, so a false claim cannot stop payments for long.

**A minority.** A peer counts the peers that it hears, and warns if their number falls below half of
the recent one. It does not follow single peers: with `--discover`, they change all the time.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

from nonsuch.networks.peer import facts, records
from nonsuch.networks.peer.blockchain.rule_interface import NEAR_BLOCKS
from nonsuch.networks.peer.server.clock_skew import IF_SLOW, ClockSkew, format_span
from nonsuch.networks.peer.server.discovery import Discovery
from nonsuch.networks.peer.server.propagation import Propagation
from nonsuch.networks.peer.server.shared_state import QUIET_SECONDS_MAX, PeerSession, SharedState
from nonsuch.networks.peer.server.sync import Sync
from nonsuch.networks.peer.statistics import IN_MINORITY, IS_ALONE, topic_of
from nonsuch.support.text.formatting import plural

REVIEW_SECONDS = 2.0
"""Time between two reviews. The log gets a warning that two reviews in a row have found."""

PING_SECONDS, PONG_SECONDS = 0.5, 2.0
"""While a wallet asks, the silence of most peers after which all get a ping, and their time to
answer."""

RECENT_SECONDS, MINORITY_SECONDS_MAX = 600.0, 6 * 3600.0
"""How long a number of heard peers counts as recent, and how long the warning about their silence
lasts. After that time, they have probably left."""

LATE_INTERVALS = 12
"""Block intervals without a block that cause a warning. Of 160,000 blocks, one is so late."""

COMPARE_SECONDS, COMPARE_SECONDS_MAX = 10.0, 120.0
"""How long wallets wait for that comparison: twice the time in which other peers call again. While
headers arrive, they wait longer: a full message takes 90 s at 16 kbit/s."""

POOL_REASON_MAX = 200
"""Characters of a pool's reason in the sentence, which must fit into a message."""

COMPARING = (
    "this peer may be behind: it has not compared its chain with those of other peers yet, so its"
    " answers may be out of date; wait a few seconds"
)
AWAITS_HEADERS = (
    "this peer may be behind: another peer claims more work, and its headers are not here yet;"
    " wait, or use another peer"
)
ALONE = (
    f"{IS_ALONE}: it hears no other peer, so the network may never get its blocks and"
    " transactions; check its neighbours, and do not trust its confirmations"
)
UNREACHABLE = (
    "this peer seems unreachable: no other peer has called it, so --discover cannot connect it"
    " well; start it with --host 0.0.0.0 --insecure, and allow its port in the firewall"
)


class Health:
    """Computes the sentence, and reports when it changes.

    `pool_trouble` says why the pool of a peer with `--pool` does not search; empty if it does.
    """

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
        self._idle_at = self._compares_since = -math.inf
        self._found = self._reported = self.pool_trouble = ""
        self._has_met = self._had_met = self._was_joined = False
        self._counted_at: dict[int, float] = {}  # By the number of heard peers.
        self._recent_peers = 0

    # Other peers.

    @property
    def _expects_peers(self) -> bool:
        return bool(self._peer.links) or self._has_met or self._had_met

    def start(self, stored: Iterable[object]) -> None:
        """Begin to compare chains."""
        self._had_met = records.PeerMet() in stored
        self._begin_comparison()

    def on_peer_joined(self) -> None:
        """The first peer may come long after the start."""
        if not self._was_joined:
            self._was_joined = True
            self._begin_comparison()

    def _begin_comparison(self) -> None:
        if self._expects_peers:
            self._compares_since = self._peer.now

    def on_heartbeat(self, session: PeerSession) -> None:
        """A visitor with a wrong clock is not missed: it may never have taken our blocks."""
        if not self._has_met and not self._clock_skew.differs(session):
            if not self._expects_peers:
                self._peer.replace(records.MET_SUBJECT, records.PeerMet())
            self._has_met = True

    def stop(self) -> None:
        """The user stops the peer. After a whole run alone, that is probably intended."""
        if self._had_met and not self._has_met:
            self._peer.replace(records.MET_SUBJECT, None)

    def _is_comparing(self) -> bool:
        seconds_max = COMPARE_SECONDS_MAX if self._sync.awaits_headers else COMPARE_SECONDS
        return self._peer.now < self._compares_since + seconds_max

    def _has_compared(self) -> bool:
        """A neighbour that cannot be reached is not awaited."""
        links, reached = self._peer.links.values(), [one.link for one in self._peer.peers()]
        has_tried_all = all(link.told or link in reached for link in links)
        awaits_caller = self._had_met and not (links or reached)
        return has_tried_all and not awaits_caller and self._sync.is_up_to_date

    # The sentence.

    @property
    def is_behind(self) -> bool:
        """Whether wallets should wait: for a download, or for the comparison of chains."""
        return self._sync.lag.awaited or self._is_comparing()

    @property
    def refusal(self) -> str:
        """Why the peer takes no new payments; empty if it does. Only work can cause that."""
        return self._behind() if self._sync.lag.awaited else ""

    def sentence(self) -> str:
        """The present warning; empty if all is well."""
        return (
            self._behind()
            or COMPARING * self._is_comparing()
            or ALONE * self._is_alone()
            or self._clock_skew.warning
            or self._idle()
            or self._minority()
            or AWAITS_HEADERS * self._sync.awaits_headers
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
        return self._expects_peers and not self._count_heard()

    def _minority(self) -> str:
        if 2 * (heard := self._count_heard()) >= self._recent_peers or not self._expects_peers:
            return ""
        return (
            f"{IN_MINORITY}: it hears only {heard} of its {self._recent_peers} recent peers, and"
            " the others may build a longer chain; check the network, and do not trust new"
            " confirmations; if the others have left, restart this peer"
        )

    def _note_heard_peers(self) -> None:
        """A warning keeps the number that was recent at its beginning."""
        now, heard = self._peer.now, self._count_heard()
        seconds = RECENT_SECONDS if 2 * heard >= self._recent_peers else MINORITY_SECONDS_MAX
        counted = self._counted_at | {heard: now}
        self._counted_at = {count: at for count, at in counted.items() if now < at + seconds}
        self._recent_peers = max(self._counted_at)

    def _count_heard(self) -> int:
        return sum(not self._is_silent(at) for at in self._heard_times())

    def _is_silent(self, heard_at: float) -> bool:
        """A cut link may stay open, but a peer that works is heard in each `QUIET_SECONDS_MAX`."""
        peer = self._peer
        seconds = max(1.5 * QUIET_SECONDS_MAX, peer.settings.silent_seconds / 2)
        is_unanswered = heard_at < self._pinged_at <= peer.now - PONG_SECONDS
        return is_unanswered or heard_at <= peer.now - seconds

    def _heard_times(self) -> list[float]:
        """When each peer was last heard, on any of its connections; the latest first."""
        peer, times = self._peer, dict[object, float]()
        for one in peer.peers():
            earlier = times.get(one.identity, -math.inf)
            times[one.identity] = max(earlier, one.heard_at, peer.receiving_at(one.number))
        return sorted(times.values(), reverse=True)

    def on_wallet_question(self) -> None:
        """A wallet may count confirmations, so find out soon whether most links are cut."""
        peer, half = self._peer, max(1, math.ceil(self._recent_peers / 2))
        heard_at = min(self._heard_times()[:half], default=-math.inf)
        if self._expects_peers and self._pinged_at <= heard_at < peer.now - PING_SECONDS:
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
        peer, settings = self._peer, self._peer.settings
        late_at = peer.now - LATE_INTERVALS * settings.block_seconds
        if not peer.ledger.chain.adjusts or self._tip_at > late_at:
            return ""
        late = f"no block has come for {format_span(peer.now - self._tip_at)}"
        if not (settings.mines and settings.pay_to):
            return f"this peer is not mining, and {late}: let a peer mine, with --pay-to ADDRESS"
        if why := self.pool_trouble[:POOL_REASON_MAX]:
            advice = "check the pool and its miners, or correct --pool"
            return f"this peer is waiting for its pool ({why}), and {late}: {advice}"
        if max(self._idle_at, peer.resumed_at) > late_at:
            return ""  # Only a long search shows that the target is too hard.
        return (
            f"the target is far too hard for the present miners: {late}, though the interval is"
            f" {settings.block_seconds} s; add miners, or wait for a block, which makes it easier"
        )

    def settle(self) -> None:
        """After each event: note when the tip has changed, and report a change of health."""
        peer = self._peer
        if peer.ledger.tip.block.id != self._tip:
            self._tip, self._tip_at = peer.ledger.tip.block.id, peer.now
        if peer.now < self._compares_since + COMPARE_SECONDS_MAX and self._has_compared():
            self._compares_since = -math.inf
        if peer.now < self._review_at:
            return
        if self.pool_trouble or not peer.standing().mining:
            self._idle_at = peer.now
        self._note_heard_peers()
        self._review_at, sentence = peer.now + REVIEW_SECONDS, self.sentence()
        before, self._found = self._found, topic_of(sentence)
        if self._found != self._reported and self._found in (before, ""):
            self._reported = self._found
            peer.emit(facts.HealthWarning(sentence) if sentence else facts.HealthRestored())
        elif self._found != self._reported:  # An idle peer has no other event so soon.
            peer.at(self._review_at, self.settle)
