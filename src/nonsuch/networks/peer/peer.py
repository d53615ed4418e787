"""A peer: it takes transactions, passes them on, mines them five to a block, and checks everything.

    client ──tx──▶ on disk ──Accepted──▶ client
                     │ relayed once                         what others have and we lack
                     ▼                                                   │
                   waits ──five──▶ search ──▶ block ──▶ tree ◀── checked ┘
                     ▲                                    │
                     └────── what a reorg takes out ──────┘

This file receives the events of the core. `links` has what all parts share, `relay` passes on what
is new, `sync` fetches what is missing, `mining` makes blocks, `commands` answers clients, `clocks`
and `names` find mistakes that people must correct, and `ledger` is the chain itself, without any
messages. This peer follows the committed rule (`consensus_rules.py`); the one in `dialects/peer.py` follows
the assignment's original rule (`original.py`).

**What is on disk when.** A transaction is `Accepted` when it is on disk, and a proof is rewarded
when its block is on disk. What comes from other peers is stored too, but no answer waits for it.
"""

from __future__ import annotations

import random

from nonsuch.core import Unexpected
from nonsuch.errors import LocalError
from nonsuch.networks.peer import facts, messages, records
from nonsuch.networks.peer.block import Transaction
from nonsuch.networks.peer.client_requests import TOO_FAST, Commands, is_near, refusal
from nonsuch.networks.peer.clock_skew import Clocks
from nonsuch.networks.peer.consensus_rules import WrongTransaction, check_transaction
from nonsuch.networks.peer.id_conflicts import Names
from nonsuch.networks.peer.mining import Mining
from nonsuch.networks.peer.propagation import Relay
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.shared_state import REFUSAL_COST, Session, State
from nonsuch.networks.peer.statistics import Standing
from nonsuch.networks.peer.sync import Sync
from nonsuch.node import LOCAL, Finish, Searched, Started, Stopping


class Peer(State):
    """The core of a peer.

    `rng`, a random generator, spreads waits and searches; its seed makes a run repeatable.
    `origin_seconds` is the Unix time at which the driver's monotonic clock showed 0.
    """

    def __init__(
        self, settings: PeerSettings, rng: random.Random, origin_seconds: float = 0.0
    ) -> None:
        super().__init__(settings, rng, origin_seconds)
        self._names = Names(self)
        self._clocks = Clocks(self)
        self._relay = Relay(self, self._clocks)
        self._sync = Sync(self, self._relay)
        self._mining = Mining(self, self._relay)
        self._commands = Commands(self, self._relay, self._mining, self._clocks)

    def on_started(self, event: Started) -> None:
        """Restore the tree and the pool; `records.py` says what is checked."""
        ledger, kept = self.ledger, event.records
        ledger.restore_blocks(each for each in kept if isinstance(each, records.BlockKept))
        ledger.take_confirmed()
        pooled = (each for each in kept if isinstance(each, records.TransactionPooled))
        for key in ledger.restore(_checked(each.transaction) for each in pooled):
            self.replace(records.transaction_subject(key), None)  # Its block is on disk as well.
        if kept:
            tip, waiting = ledger.tip, len(ledger.waiting)
            self.emit(facts.Restored(len(ledger.tree), tip.height, waiting, tip.block.id.hex()))
        self._relay.start()
        self.began = self.now

    def on_searched(self, event: Searched) -> None:
        """Make the block."""
        self._mining.searched(event)

    def on_stopping(self, event: Stopping) -> None:
        """End the search."""
        self._mining.stop()
        self.end()

    def settle(self) -> None:
        """Report a new tip, fetch from another peer if one has gone, and search for a block."""
        self._relay.report_tip()
        self._sync.settle()
        self._mining.update()

    # Connections.

    def opened(self, session: Session) -> None:
        """The end that has called says hello."""
        if session.link is not None:
            network = self.ledger.genesis.id
            self.send(
                session.number, messages.Hello("peer", network, self.node, self.settings.name)
            )

    def last_word(self, reason: str, *, final: bool) -> object:
        """Say why the connection ends."""
        return messages.Refused(reason[: messages.REASON_MAX])

    def take(self, session: Session, message: object) -> None:
        """Take a message: the first must be a hello, or the answer to ours."""
        if session.role == "peer":
            self._from_peer(session, message)
        elif session.role == "client":
            self._from_client(session, message)
        elif isinstance(message, messages.Hello) and session.link is None:
            self._hello(session, message)
        elif isinstance(message, messages.Welcome) and session.link is not None:
            session.name, session.node = message.name, message.node
            if message.node == self.node:  # The driver cannot see this behind a forwarded port.
                self.met_itself(session)
            else:
                self._joined(session)
        elif isinstance(message, messages.Refused) and session.link is not None:
            self.drop(session, f"it says: {message.reason}")
        else:
            raise Unexpected(message, "before a hello")

    def _hello(self, session: Session, hello: messages.Hello) -> None:
        if objection := self._objection(hello):
            self.drop(session, objection)
            return
        session.name, session.node = hello.name, hello.node
        self.send(session.number, messages.Welcome(self.node, self.settings.name))
        if hello.role == "peer" and hello.node == self.node:
            self.release(session, "this peer has connected to itself")  # The other end reports it.
        elif hello.role == "peer":
            self._joined(session)
        else:
            self.greeted(session, "client")

    def _objection(self, hello: messages.Hello) -> str:
        """Why a peer or client cannot take part; empty if it can."""
        ours = (messages.PROTOCOL, messages.VERSION, messages.RULE)
        theirs = (hello.protocol, hello.version, hello.rule)
        if ours != theirs:
            said, spoken = (
                f"{each[0]} version {each[1]}, {each[2]} rule" for each in (theirs, ours)
            )
            return f"this peer speaks {spoken}, not {said}"
        if hello.role == "peer" and hello.network != self.ledger.genesis.id:
            return "this peer belongs to another network: the name or the target differs"
        return ""

    def _joined(self, session: Session) -> None:
        self.reached(session)
        self._names.joined(session)
        self.send(session.number, self._relay.heartbeat())

    # Messages.

    def _from_peer(self, session: Session, message: object) -> None:
        match message:
            case messages.Heartbeat():
                self._names.heard(session)
                self._clocks.heard(session, message.clock)
                self._sync.heartbeat(session, message)
            case messages.AnnounceBlock(block=form):
                self._sync.announced(session, form)
            case messages.Transactions():
                self._relay.take_transactions(session, message)
            case messages.AskTransactions():
                self._relay.answer_transactions(session, message)
            case messages.AskHeaders():
                self._sync.answer_headers(session, message)
            case messages.Headers():
                self._sync.headers(session, message)
            case messages.AskBlocks():
                self._sync.answer_blocks(session, message)
            case messages.Blocks():
                self._sync.blocks(session, message)
            case messages.Refused(reason=reason):
                self.drop(session, f"it says: {reason}")
            case _:
                raise Unexpected(message, "from a peer")

    def _from_client(self, session: Session, message: object) -> None:
        if not isinstance(message, messages.Request):
            raise Unexpected(message, "from a client")
        if session.may_ask(self.now, self._commands.shown_bytes(message)):
            self._answer(session.number, message, session.address)
        else:
            self.counts["refused"] += isinstance(message, messages.SubmitTransaction)
            self.send(session.number, refusal(message))
            self.charge(session, REFUSAL_COST, TOO_FAST)

    def on_local(self, message: object) -> None:
        """Answer the node's own user."""
        if isinstance(message, messages.Request):
            self._answer(LOCAL, message, "local")

    def _answer(self, number: int, request: messages.Request, address: str) -> None:
        answer = self._commands.take(request, address, may_stop=number == LOCAL or is_near(address))
        self.send(number, answer)
        if isinstance(answer, messages.Stopped) and not answer.reason:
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

    def height_of(self, block: bytes) -> int | None:
        """The height of a block, if it is known."""
        entry = self.ledger.tree.entry(block)
        return None if entry is None else entry.height

    def check_invariants(self) -> None:
        """Assert every invariant."""
        super().check_invariants()
        self.ledger.check()
        self._sync.check()
        self._mining.check()


def _checked(transaction: Transaction) -> Transaction:
    try:
        check_transaction(transaction)
    except WrongTransaction as error:
        raise LocalError(f"a transaction in the journal is invalid: {error}") from None
    return transaction
