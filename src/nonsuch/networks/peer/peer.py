"""A peer: it takes transactions, passes them on, mines them into blocks, and checks everything.

    client ──tx──▶ on disk ──Accepted──▶ client
                     │ passed on once                       what others have and we lack
                     ▼                                                   │
                   waits ──five──▶ search ──▶ block ──▶ tree ◀── checked ┘
                     ▲                                    │
                     └────── what a reorg takes out ──────┘

This file receives the events of the core, and hands them to the parts in `server/`:
`propagation.py` passes on what is new, `sync.py` fetches what is missing, and `mining.py` makes
blocks. `client_requests.py` answers clients; `clock_skew.py` and `id_conflicts.py` find mistakes
that people must correct, `health.py` says when answers may mislead, and `discovery.py` finds other
peers. `blockchain/` has the chain itself, without any messages. This peer follows any `Rule`: the
committed rule, as drawn above, or the coin rule. `dialects/peer.py` follows the assignment's
original rule (`original.py`).

**What is on disk when.** A transaction is `Accepted` when it is on disk, and a proof is rewarded
when its block is on disk. What comes from other peers is stored too, but no answer waits for it.
"""

from __future__ import annotations

import random

import msgspec

from nonsuch.chain.facts import PoolSearching, WaitingForPool
from nonsuch.core import Unexpected
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.server.client_requests import (
    TOO_FAST,
    ClientRequests,
    is_local,
    refusal_of,
)
from nonsuch.networks.peer.server.clock_skew import ClockSkew
from nonsuch.networks.peer.server.discovery import Discovery
from nonsuch.networks.peer.server.health import Health
from nonsuch.networks.peer.server.id_conflicts import IdConflicts
from nonsuch.networks.peer.server.join_options import explain_refusal, objection_to, parameters_of
from nonsuch.networks.peer.server.mining import Mining
from nonsuch.networks.peer.server.propagation import Propagation
from nonsuch.networks.peer.server.shared_state import REFUSAL_COST, PeerSession, SharedState
from nonsuch.networks.peer.server.sync import Sync
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.statistics import PeerStatistics, Standing
from nonsuch.node import LOCAL, Emit, Finish, Searched, Started, Stopping
from nonsuch.support.text.addresses import HostPort


class Peer(SharedState):
    """The core of a peer.

    `rng`, a random generator, spreads waits and searches; its seed makes a run repeatable.
    `origin_seconds` is the Unix time at which the driver's monotonic clock showed 0.
    """

    def __init__(
        self, settings: PeerSettings, rng: random.Random, origin_seconds: float = 0.0
    ) -> None:
        super().__init__(settings, rng, origin_seconds)
        self._id_conflicts = IdConflicts(self)
        self._discovery = Discovery(self)
        self._clock_skew = ClockSkew(self)
        self._propagation = Propagation(self, self._clock_skew)
        self._sync = Sync(self, self._propagation, self._clock_skew)
        self._mining = Mining(self, self._propagation, self._sync)
        self._health = Health(
            self, self._propagation, self._sync, self._clock_skew, self._discovery
        )
        self.requests = ClientRequests(
            self, self._propagation, self._mining, self._clock_skew, self._health
        )

    def on_started(self, event: Started) -> None:
        """Restore the tree and the mempool; `records.py` says what is checked."""
        ledger, stored = self.ledger, event.records
        own_facts = ledger.restore_records(stored)
        self._propagation.save_mempool_changes()
        self.do(*map(Emit, own_facts))
        if stored:
            tip, waiting = ledger.tip, len(ledger.waiting)
            self.emit(facts.Restored(len(ledger.tree), tip.height, waiting, tip.block.id.hex()))
        self._propagation.start()
        self._discovery.start(stored)
        self._health.start(stored)
        self.began = self.now

    def on_searched(self, event: Searched) -> None:
        """Make the block."""
        self._mining.on_searched(event)

    def on_stopping(self, event: Stopping) -> None:
        """End the search."""
        self._mining.stop()
        self._health.stop()
        self.end()

    def settle(self) -> None:
        """Follow the clock, report a new tip, fetch what is missing, and search for a block."""
        self._clock_skew.settle()
        self._propagation.settle()
        self._propagation.report_tip()
        self._sync.settle()
        self._mining.update()
        self._health.settle()

    # Connections.

    def opened(self, session: PeerSession) -> None:
        """The end that has called says hello."""
        if session.link is not None:
            ledger, name = self.ledger, self.settings.name
            hello = messages.Hello("peer", ledger.genesis.id, self.node, name, ledger.terms.name)
            self.send(session.number, hello)

    def met_itself(self, session: PeerSession) -> None:
        """It is not the user's mistake if another peer has named this one's address."""
        self._discovery.forget(session.known_address)
        if session.is_configured:
            super().met_itself(session)
        else:
            self.release(session, "this peer has connected to itself")

    def left(self, session: PeerSession, why: str) -> None:
        """See `BasePeer`."""
        super().left(session, why)
        if session.role == "peer":
            self._clock_skew.on_peer_left()

    def last_word(self, reason: str, *, final: bool) -> object:
        """Say why the connection ends. It is `final` for a peer with other rules."""
        parameters = parameters_of(self.settings) if final else None
        return messages.Refused(reason[: messages.REASON_MAX], parameters)

    def take(self, session: PeerSession, message: object) -> None:
        """Take a message: the first must be a hello, or the answer to ours."""
        if session.role == "peer":
            self._on_peer_message(session, message)
        elif session.role == "client":
            self._on_client_message(session, message)
        elif isinstance(message, messages.Hello) and session.link is None:
            self._on_hello(session, message)
        elif isinstance(message, messages.Welcome) and session.link is not None:
            session.name, session.node = message.name, message.node
            if message.node == self.node:  # The driver cannot see this behind a forwarded port.
                self.met_itself(session)
            elif self._discovery.on_welcome(session):
                self._on_peer_joined(session)
        elif isinstance(message, messages.Refused) and session.link is not None:
            self._discovery.forget(session.known_address)
            why = explain_refusal(message, self.settings)
            session.link.refused(why)
            self.drop(session, why)
        else:
            raise Unexpected(message, "before a hello")

    def _on_hello(self, session: PeerSession, hello: messages.Hello) -> None:
        if objection := objection_to(hello, self.ledger.terms, self.settings):
            self.drop(session, objection, final=hello.role == "peer")
            return
        session.name, session.node = hello.name, hello.node
        self.send(session.number, messages.Welcome(self.node, self.settings.name))
        if hello.role == "peer" and hello.node == self.node:
            self.release(session, "this peer has connected to itself")  # The other end reports it.
        elif hello.role == "peer":
            self._discovery.on_called()
            self._on_peer_joined(session)
        else:
            self.greeted(session, "client")

    def _on_peer_joined(self, session: PeerSession) -> None:
        self.reached(session)
        self._id_conflicts.on_peer_joined(session)
        self._health.on_peer_joined()
        self.send(session.number, self._propagation.heartbeat())

    # Messages.

    def _on_peer_message(self, session: PeerSession, message: object) -> None:
        match message:
            case messages.Heartbeat():
                self._discovery.on_heartbeat(session, message)
                self._id_conflicts.on_heartbeat(session)
                self._clock_skew.on_heartbeat(session, message.clock)
                self._health.on_heartbeat(session)
                self._sync.on_heartbeat(session, message)
            case messages.AnnounceBlock(block=announced) | (messages.CompactBlock() as announced):
                self._sync.on_block_announced(session, announced)
            case messages.Transactions():
                self._propagation.take_transactions(session, message)
            case messages.AskTransactions():
                self._propagation.answer_transactions(session, message)
            case messages.Addresses():
                self._discovery.on_addresses(session, message)
            case messages.Refused(reason=reason):
                self.drop(session, f"it says: {reason}")
            case _:
                self._on_download_message(session, message)

    def _on_download_message(self, session: PeerSession, message: object) -> None:
        match message:
            case messages.AskHeaders():
                self._sync.answer_headers(session, message)
            case messages.Headers():
                self._sync.on_headers(session, message)
            case messages.AskBlocks():
                self._sync.answer_blocks(session, message)
            case messages.Blocks(blocks=()) if session.pings:
                session.pings -= 1
            case messages.Blocks():
                self._sync.on_blocks(session, message)
            case _:
                raise Unexpected(message, "from a peer")

    def _on_client_message(self, session: PeerSession, message: object) -> None:
        if not isinstance(message, messages.Request):
            raise Unexpected(message, "from a client")
        is_transaction = isinstance(message, messages.SubmitTransaction | messages.SubmitPayment)
        shown_bytes = self.requests.shown_bytes(message)
        if session.may_ask(self.now, shown_bytes, is_transaction=is_transaction):
            accepted_before = self.counts["accepted"]
            self._answer_request(session.number, message, session.address)
            # A wallet asks for its account before each payment, perhaps all on one connection.
            session.questions.refund(self.counts["accepted"] - accepted_before)
        else:
            self.counts["refused"] += is_transaction
            self.send(session.number, refusal_of(message))
            self.charge(session, REFUSAL_COST, TOO_FAST)

    def on_local(self, message: object) -> None:
        """Answer the node's own user. A `HostPort` is the address at which the node listens.

        With `--pool`, the pool's client says whether the pool searches.
        """
        if isinstance(message, messages.Request):
            self._answer_request(LOCAL, message, "local")
        elif isinstance(message, HostPort):
            self.address = str(message)
            self._propagation.send_to(self.peers(), self._propagation.heartbeat())
        elif isinstance(message, WaitingForPool | PoolSearching):
            self._health.pool_trouble = message.why if isinstance(message, WaitingForPool) else ""

    def _answer_request(self, number: int, request: messages.Request, address: str) -> None:
        may_stop = isinstance(request, messages.Stop) and (number == LOCAL or is_local(address))
        answer = self.requests.answer(request, address, may_stop=may_stop)
        self.send(number, answer)
        if isinstance(answer, messages.Stopped) and not answer.reason:
            self._health.stop()
            self.do(Finish())

    # For users of the peer.

    def standing(self) -> Standing:
        """How far the peer is."""
        ledger, tip = self.ledger, self.ledger.tip
        return Standing(
            height=tip.height,
            tip=tip.block.id.hex(),
            work=float(tip.chainwork),
            blocks=len(ledger.tree),
            waiting=len(ledger.waiting),
            reorgs=ledger.reorgs,
            syncing=self._sync.busy,
            mining=self._mining.busy,
        )

    def statistics(self, now: float) -> PeerStatistics:
        """See `BasePeer`."""
        health, digest = self._health.sentence(), self.ledger.digest.hex()
        statistics, rivals = super().statistics(now), tuple(key.hex() for key in self.ledger.rivals)
        return msgspec.structs.replace(statistics, health=health, digest=digest, rivals=rivals)

    def height_of(self, block: bytes) -> int | None:
        """The height of a block, if it is known."""
        entry = self.ledger.tree.entry(block)
        return None if entry is None else entry.height

    def check_invariants(self) -> None:
        """Assert every invariant."""
        super().check_invariants()
        self.ledger.check()
        self._discovery.check()
        self._sync.check()
        self._mining.check()
