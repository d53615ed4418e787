"""What the parts of a peer share: its settings, its connections and its chain.

`BasePeer` is the base of all peers: those with our own wire, and those that speak a dialect.
`SharedState` adds what the parts of a peer with our own wire need: each gets it as its `peer`.

**Neighbours** are configured. The peer tries to connect to each, and again when the connection is
lost. Each neighbour has its own wait between attempts, which doubles up to a maximum. The peer
reports once that a neighbour is gone and once that it is back. So peers can be started in any
order. If a neighbour turns out to be the peer itself, the peer reports that once, and forgets it.

**Two peers that call each other** have two connections, and keep both. To close one, a peer would
have to believe that an unknown caller is that neighbour. `discovery.py` adds links that are not
configured, and these do end if they are second connections. New blocks and transactions take only
the older connection. Regular heartbeats take both, so a false claim can only delay them.

**Errors** are charged to a budget that fills again within an hour. An honest peer with an
occasional error stays; one that is wrong all the time is disconnected.
"""

from __future__ import annotations

import math
import random
from typing import NamedTuple

import msgspec

from nonsuch import core
from nonsuch.core import Link, Server
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS, Header
from nonsuch.networks.peer.blockchain.committed_rule import CommittedRule
from nonsuch.networks.peer.blockchain.ledger import Ledger
from nonsuch.networks.peer.coins.peer_rule import CoinRule
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.statistics import NeighbourStatistics, PeerStatistics, Standing
from nonsuch.node import Connected
from nonsuch.support.basics.token_buckets import Budget, Reports
from nonsuch.support.text.addresses import host_of

BLOCKS_RATE, BLOCKS_BURST = 20_000.0, 40_000.0
"""Headers and blocks a second that are sent to one peer: more than any peer can check."""

TRANSACTIONS_RATE, TRANSACTIONS_BURST = 2000.0, 10_000.0
"""Transactions a second that are accepted from one connection. Of a peer, further ones are ignored;
of a client, refused."""

QUESTIONS_RATE, QUESTIONS_BURST = 20.0, 200.0
"""Other requests that a peer answers on one connection. Of a peer, only those for the mempool
count, and its lists of addresses."""

SHOWN_RATE = SHOWN_BURST = 4.0 * 2**20
"""Bytes of the chain that one client is sent, a second and at once. The longest chain of a dialect
fits. The limit for unread data is twice as high, so no client is disconnected for its requests."""

NEIGHBOURS_DESCRIBED_MAX = 20
"""Neighbours that the statistics list one by one: about as many as fit into a status message."""

HEARTBEAT_SECONDS_MIN = 0.1
"""Shortest time between two heartbeats. In a dialect, more would exceed the rate of requests."""

QUIET_SECONDS_MAX = 10.0
"""Longest time without a message to a peer: a third of the silence that is allowed by default."""

REFUSAL_COST = 1
"""What a client's request above these rates costs: after a thousand the connection ends."""


def _budget_field(rate: float, burst: float) -> Budget:
    return msgspec.field(default_factory=lambda: Budget(rate, burst))


class Claim(NamedTuple):
    """The work and the tip of the best chain that a peer claims to have."""

    work: int
    tip: bytes


class FutureBranch(NamedTuple):
    """Headers that a peer has shown: the `timestamp` that is too new, and the id of the `last`."""

    timestamp: int
    last: bytes


class PeerSession(core.Session, eq=False, kw_only=True):
    """One connection. `stalls` counts how often it did not send what it claimed to have.

    `node` is the random number of the peer at the other end, and `clock` the Unix time there when
    our own monotonic clock showed 0; None if it is not known. `is_compared` is set once the peer's
    ID was compared with others. It `listens` at this address, where a caller `is_called_back` once,
    and wants other addresses if it `discovers`. `pings` counts those that it has not answered yet.
    It `takes_compact` blocks if its heartbeats say so, and `compact_header` is that of its latest.
    """

    link: Neighbour | None = None
    name: str = ""
    node: bytes = b""
    clock: float | None = None
    is_compared: bool = False
    listens: str = ""
    discovers: bool = False
    takes_compact: bool = False
    compact_header: Header | None = None
    is_called_back: bool = False
    pings: int = 0
    claim: Claim | None = None
    future: FutureBranch | None = None
    stalls: float = 0.0
    asks_at: float = -math.inf
    blocks: Budget = _budget_field(BLOCKS_RATE, BLOCKS_BURST)
    transactions: Budget = _budget_field(TRANSACTIONS_RATE, TRANSACTIONS_BURST)
    questions: Budget = _budget_field(QUESTIONS_RATE, QUESTIONS_BURST)
    shown: Budget = _budget_field(SHOWN_RATE, SHOWN_BURST)

    @property
    def is_configured(self) -> bool:
        """Whether this peer has called a neighbour that its user has chosen."""
        return self.link is not None and self.link.is_configured

    @property
    def known_address(self) -> str:
        """Where people find the peer: the configured address, or else where it called from."""
        return self.address if self.link is None else self.link.name

    @property
    def identity(self) -> tuple[bytes | int, str]:
        """The same for all connections of one peer. Any peer can claim a `node`, but no host."""
        return self.node or self.number, host_of(self.address)

    def may_ask(self, now: float, chain_bytes: int, *, is_transaction: bool = False) -> bool:
        """Whether a client's request may be answered, with `chain_bytes` of the chain.

        If not, the caller refuses it, in its turn among the answers, and charges the client.
        """
        budget = self.transactions if is_transaction else self.questions
        return budget.spend(now) and self.shown.spend(now, chain_bytes)


class Neighbour(Link):
    """The connection to a configured neighbour.

    `configured_id` may be empty. `known_as` is the same until the neighbour has named itself.
    """

    is_configured = True

    def __init__[S: PeerSession](self, peer: BasePeer[S], address: str, configured_id: str) -> None:
        super().__init__(
            peer,
            peer.rng,
            reached=lambda _, tries: facts.NeighbourReached(address, self.known_as, tries),
            lost=lambda why: facts.NeighbourLost(address, why, self.known_as),
            name=address,
        )
        self.configured_id = self.known_as = configured_id
        self._refusal = ""

    def refused(self, reason: str) -> None:
        """Report a new reason for a refusal, if the neighbour was already reported as lost."""
        if self.told and self.is_configured and reason != self._refusal:
            self._core.emit(facts.PeerDropped(self.address, reason))
        self._refusal = reason


class BasePeer[S: PeerSession](Server[S]):
    """A core with configured neighbours. `rng`, a random generator, spreads waits and searches."""

    session_class: type[S]

    can_ping = False
    """Without a request for a sign of life, only heartbeats keep a connection open."""

    def __init__(self, settings: PeerSettings, rng: random.Random, origin_seconds: float) -> None:
        super().__init__(
            settings.connections_max,
            settings.error_budget,
            dropped=facts.PeerDropped,
            hello_seconds=settings.hello_seconds,
            origin_seconds=origin_seconds,
        )
        self.quiet_seconds = min(QUIET_SECONDS_MAX, settings.silent_seconds / 3)
        seconds = min(settings.heartbeat_seconds, math.inf if self.can_ping else self.quiet_seconds)
        self.settings = msgspec.structs.replace(
            settings,
            name=settings.name[: messages.TEXT_MAX],
            heartbeat_seconds=max(seconds, HEARTBEAT_SECONDS_MIN),
            waiting_max=max(settings.waiting_max, BLOCK_TRANSACTIONS),
        )
        self.rng = rng
        self.began = 0.0
        self._refusals = Reports()
        ids = dict(zip(settings.neighbours, settings.neighbour_names, strict=False))
        self.links = {
            address: Neighbour(self, address, ids.get(address, ""))
            for address in settings.neighbours
        }

    def peers(self) -> list[S]:
        """The connections to peers that have said hello."""
        return [session for session in self.sessions.values() if session.role == "peer"]

    # Connections begin and end.

    def on_connected(self, event: Connected) -> None:
        """A neighbour has answered, or another peer or client has called."""
        session = self.session_class(event.peer, event.address, self.now)
        if not self.admit(session):
            return
        if event.is_self:
            self.met_itself(session)
        else:
            self.opened(session)

    def met_itself(self, session: S) -> None:
        """A configured neighbour is this peer: end the connection, and forget the neighbour."""
        link, why = session.link, "this peer has connected to itself"
        assert link is not None
        self._remove_session(session, why)
        self.unlink(link, why)
        del self.links[link.name]
        advice = "the peer ignores its own address; correct it if you meant another peer"
        self.emit(facts.NeighbourIsSelf(link.name, link.configured_id, advice))

    def _close_session(self, session: S, reason: str, *, final: bool, is_news: bool = True) -> None:
        """A peer with other rules or another dialect calls again every few seconds."""
        if is_news and session.link is None and session.role != "peer":
            is_news = self._refusals.is_news(self.now, (host_of(session.address), reason))
        super()._close_session(session, reason, final=final, is_news=is_news)

    def opened(self, session: S) -> None:
        """A connection is open."""

    def left(self, session: S, why: str) -> None:
        """Nothing more can be fetched from this peer."""
        session.claim = None

    def silence_allowed(self, session: S) -> float:
        """A client has no heartbeat, so it may be silent for longer."""
        settings = self.settings
        return settings.silent_seconds if session.role == "peer" else settings.client_seconds

    def reached(self, session: S) -> None:
        """A peer has said hello: report it."""
        self.greeted(session, "peer")
        if session.link is None:
            self.emit(facts.PeerJoined(session.name, session.address))
        else:
            session.link.known_as = session.name
            session.link.welcomed()

    def settled(self, session: S) -> None:
        """The peer works as it should."""
        if session.link is not None:
            session.link.settled()

    # For users of the peer.

    def standing(self) -> Standing:
        """How far the peer is."""
        raise NotImplementedError

    def statistics(self, now: float) -> PeerStatistics:
        """The state of the peer at this moment."""
        neighbours = self.neighbours()
        called = [session for session in self.peers() if session.link is not None]
        discovered = sum(not session.is_configured for session in called)
        return PeerStatistics(
            name=self.settings.name,
            seconds=now - self.began,
            connections=len(self.sessions),
            peers=len(self.peers()),
            neighbours=len(self.links) + discovered,
            neighbours_reached=len(called),
            mined=self.counts["mined"],
            accepted=self.counts["accepted"],
            refused=self.counts["refused"],
            errors=self.counts["errors"],
            dropped=self.counts["dropped"],
            callers=len(neighbours) - len(self.links) - discovered,
            discovered=discovered,
            neighbours_described=tuple(neighbours[:NEIGHBOURS_DESCRIBED_MAX]),
            **msgspec.structs.asdict(self.standing()),
        )

    def neighbours(self) -> list[NeighbourStatistics]:
        """The configured neighbours, the discovered ones, and other peers that have called.

        A neighbour that has also called this peer is listed once.
        """
        peers = self.peers()
        reached = {peer.known_address: peer for peer in peers if peer.link is not None}
        listed = {_peer_key(session) for session in reached.values()}
        callers = [peer for peer in peers if peer.link is None and _peer_key(peer) not in listed]
        configured = [
            self._neighbour_statistics(link.known_as, link.name, reached.get(link.name))
            for link in self.links.values()
        ]
        discovered = [peer for peer in reached.values() if not peer.is_configured]
        others = (
            self._neighbour_statistics(peer.name, peer.known_address, peer)
            for peer in (*discovered, *callers)
        )
        return [*configured, *others]

    def _neighbour_statistics(
        self, name: str, address: str, session: S | None
    ) -> NeighbourStatistics:
        tip = b"" if session is None or session.claim is None else session.claim.tip
        height = self.height_of(tip) if tip else None
        return NeighbourStatistics(name, address, session is not None, tip.hex(), height)

    def height_of(self, block: bytes) -> int | None:
        """The height of a block, if it is known."""
        return None


class SharedState(BasePeer[PeerSession]):
    """Everything that a peer with our own wire knows. `address` is where it listens."""

    session_class = PeerSession
    can_ping = True

    def __init__(self, settings: PeerSettings, rng: random.Random, origin_seconds: float) -> None:
        super().__init__(settings, rng, origin_seconds)
        self.node = rng.randbytes(messages.NODE_BYTES)
        self.address = settings.address
        self.ledger = new_ledger(self.settings)


def new_ledger(settings: PeerSettings) -> Ledger:
    """An empty ledger with the rule of these settings. No other code of the core chooses."""
    return Ledger(settings, CoinRule if settings.coins else CommittedRule)


def _peer_key(session: PeerSession) -> tuple[str, str]:
    """The name and the host of a peer: its two connections have different ports."""
    return session.name, session.address.rpartition(":")[0]
