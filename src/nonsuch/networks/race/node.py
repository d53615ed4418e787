"""A node of the race: it takes transactions, searches for nonces, and claims the races it has won.

    client ──text──▶ lookup ──▶ on disk ──"Transaction received…", or "…too late"──▶ client
                                   │
                                   ▼
                                search ──nonce──▶ the ledger: first, or too late

Three nodes get the same text and search for the same nonce; the ledger decides which was first
(`ledger.py`). This file receives the events of the core. `client_sessions.py` finds where a
transaction ends, `lookups.py` asks whether its race is over, `races.py` searches and claims, and
`ledger_link.py` connects to the ledger.

**Outages.** A node accepts transactions while its ledger is away, and finishes their races later.
After `outage_seconds` it refuses new ones, or clients would never learn that no race ends.

**LOCAL.** The driver sends the time (`Clock`). If the ledger is a file on this machine, the driver
also answers all questions to the ledger (`ledger_requests.py`).
"""

from __future__ import annotations

import math
import random
from typing import Annotated, ClassVar

import msgspec

from nonsuch.core import SLOWEST_RATE
from nonsuch.networks.race import facts
from nonsuch.networks.race.client_sessions import ClientSessions
from nonsuch.networks.race.ledger_link import KEEPER, KeeperLink, RaceState
from nonsuch.networks.race.lookups import Lookups
from nonsuch.networks.race.messages import (
    Answer,
    End,
    Fragment,
    Joined,
    LookedUp,
    Refused,
    Replaced,
    Welcome,
)
from nonsuch.networks.race.races import Races
from nonsuch.networks.race.settings import RaceSettings
from nonsuch.node import (
    LOCAL,
    Connected,
    Disconnected,
    Erred,
    Received,
    Searched,
    Started,
    Stopping,
)
from nonsuch.reporting import Counter, Gauge

ANSWER_SECONDS = 15.0
"""If a ledger server does not answer within this time, the node connects again. Long texts
get the time that they take on the slowest line."""


class RaceStatistics(msgspec.Struct, frozen=True):
    """The state of a node. Counts begin with its start."""

    metrics_prefix: ClassVar = "nonsuch_race"

    name: str
    seconds: float
    """Time since the start."""

    waiting: Annotated[int, Gauge("Races waiting or running")]
    searching: Annotated[int, Gauge("Races being searched")]
    claims: Annotated[int, Gauge("Races that wait for the ledger's decision")]
    accepted: Annotated[int, Counter("Transactions accepted")]
    refused: Annotated[int, Counter("Transactions refused")]
    won: Annotated[int, Counter("Races won")]
    lost: Annotated[int, Counter("Races lost although the nonce was found")]
    stopped: Annotated[int, Counter("Races stopped because another node won")]
    replaced: Annotated[int, Counter("How often the ledger was replaced by another")]
    connections: Annotated[int, Gauge("Clients connected")]
    texts: int
    """Texts whose races are counted."""

    hashes: int
    """Hashes of all searches that have found their nonce."""

    rate: Annotated[float, Gauge("Hashes per second of one search")]
    reached: Annotated[bool, Gauge("1 if the node is connected to the ledger, else 0")]
    accepts: Annotated[bool, Gauge("1 if the node accepts transactions, else 0")] = True
    outage: str = ""
    """Why the node refuses all transactions; empty if it accepts them."""

    late: Annotated[int, Counter("Transactions that came after the end of their race")] = 0


class RaceNode(RaceState):
    """The core of a node. If its keeper refuses it for good, it has a `failure`.

    `rng`, a random generator, spreads its attempts to reconnect.
    """

    def __init__(
        self, settings: RaceSettings, rng: random.Random, origin_seconds: float = 0.0
    ) -> None:
        super().__init__(settings, rng, origin_seconds)
        self._link = KeeperLink(self)
        self.races = Races(self)
        self._lookups = Lookups(self, self.races)
        self._clients = ClientSessions(self, self.races, self._lookups)
        self._started_at = self._reached_at = 0.0

    @property
    def failure(self) -> str | None:
        """Why the keeper refuses this node for good; None if it does not."""
        return self._link.failure

    def on_started(self, event: Started) -> None:
        """Continue the races from disk."""
        self._started_at = self.now
        self.races.restore(event.records)
        self._link.start()
        if self.ledger is not None:
            self._on_ledger_reached()

    def on_stopping(self, event: Stopping) -> None:
        """Stop all searches."""
        self.races.stop()
        self.end()

    def settle(self) -> None:
        """Begin searches and send claims. The first open question must be answered in time."""
        self.races.settle()
        self._lookups.settle()
        self._update_outage_timer()
        if self.ledger in (None, LOCAL):
            return
        times = self.races.sent_at.values() if self.races.history.joined else [self._reached_at]
        texts = (*self.races.searches, *self.races.sent_at)  # A question carries its text.
        seconds = max(ANSWER_SECONDS, sum(map(len, texts)) / SLOWEST_RATE)
        due_at = min(times, default=math.inf) + seconds
        if due_at > self.now:  # A time that has passed is planned already, and may be put off once.
            self._link.expect(due_at - self.now, "no answer")

    def _update_outage_timer(self) -> None:
        """Limit the wait for the ledger. A connection is no answer: its file may be unusable."""
        if self.ledger is not None and self.races.history.joined and not self.races.claims:
            self._end_outage()
        elif not self.outage and self.planned_at(self._begin_outage) == math.inf:
            self.at_silence(self.now + self.settings.outage_seconds, self._begin_outage)

    def _begin_outage(self) -> None:
        self.outage = f"the ledger has not answered for {self.settings.outage_seconds:g} s"
        self.emit(facts.TransactionsStopped(self.outage))

    def _end_outage(self) -> None:
        self.cancel(self._begin_outage)
        if self.outage:
            self.outage = ""
            self.emit(facts.TransactionsResumed())

    def on_searched(self, event: Searched) -> None:
        """Claim a race."""
        self.races.on_searched(event)

    def on_connected(self, event: Connected) -> None:
        """The keeper or a client is there."""
        if event.dialled == KEEPER:
            self._link.connected(event)
        else:
            self._clients.connected(event.peer, event.address)

    def on_disconnected(self, event: Disconnected) -> None:
        """The keeper or a client has gone."""
        if self._link.is_of(event):
            self._link.disconnected(event)
        else:
            self._clients.disconnected(event.peer)

    def on_erred(self, event: Erred) -> None:
        """The keeper has sent invalid bytes."""
        if event.peer == self._link.peer:
            self._link.close(event.reason)

    def on_received(self, event: Received) -> None:
        """Take a message of the keeper or of a client."""
        message = event.message
        if event.peer == self._link.peer and isinstance(message, Refused):
            self._link.on_refused(message)
        elif event.peer == self.ledger:
            self._on_ledger_answer(message)
        elif event.peer == self._link.peer:
            self._on_handshake_message(message)
        elif isinstance(message, Fragment):
            self._clients.add_fragment(event.peer, message.data)
        elif isinstance(message, End):
            self._clients.end(event.peer)

    def on_local(self, message: object) -> None:
        """Take an answer of the ledger's file."""
        if self.ledger == LOCAL:
            self._on_ledger_answer(message)

    def _on_ledger_reached(self) -> None:
        self._reached_at = self.now
        self._lookups.ask_again()
        if self.races.history.joined:
            self.races.ask_again()
        else:
            self.ask(self.races.history.join_question())

    def _on_ledger_answer(self, message: object) -> None:
        if not isinstance(message, Answer):
            return
        self._link.settled()
        self._end_outage()
        if isinstance(message, LookedUp):
            self._lookups.on_answer(message)
        elif not self.races.history.apply_answer(message):
            return
        elif isinstance(message, Joined):
            self.emit(facts.LedgerJoined(message.entries))
            self._lookups.ask_again()
        elif isinstance(message, Replaced):
            self.counts["replaced"] += 1
            self.emit(facts.LedgerReplaced(self.races.waiting.total()))
            self.races.ask_again(is_new_ledger=True)
        else:
            self.races.on_result(message)

    def _on_handshake_message(self, message: object) -> None:
        if isinstance(message, Welcome):
            self._link.on_welcome(message)
            self._on_ledger_reached()
        else:
            self._link.close(f"unexpected message before a welcome: {type(message).__name__}")

    # For users of the node.

    def statistics(self, now: float) -> RaceStatistics:
        """The state of the node at this moment."""
        races, counts = self.races, self.counts
        outage = self.outage or ("" if races.history.joined else "the node has not read the ledger")
        return RaceStatistics(
            name=self.settings.name,
            seconds=now - self._started_at,
            waiting=races.waiting.total(),
            searching=len(races.searches),
            claims=len(races.claims),
            accepted=counts["accepted"],
            refused=counts["refused"],
            won=counts["won"],
            lost=counts["lost"],
            stopped=counts["stopped"],
            replaced=counts["replaced"],
            connections=len(self._clients),
            texts=len(races.history),
            hashes=races.hashes,
            rate=races.hashes / races.seconds if races.seconds else 0.0,
            reached=self.ledger is not None,
            accepts=not outage,
            outage=outage,
            late=counts["late"],
        )

    def check_invariants(self) -> None:
        """Assert every invariant."""
        if not self.has_ended:
            assert self.ledger in (None, LOCAL, self._link.peer)
            self.races.check()
            self._lookups.check()
            self._clients.check()
