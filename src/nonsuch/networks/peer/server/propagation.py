"""Passing on what is new: blocks, transactions and the state of this peer.

A block that becomes the tip is announced once to each peer, except the one that sent it. A long
block is announced as a compact block, because peers have its payments already: a transaction is
passed on when it first arrives.

Heartbeats show what was lost on the way, or what two peers missed
while they were not connected: they contain the tip and the work of the chain, a digest of all
waiting transactions, and the time. Two peers that agree exchange some two hundred bytes every five
seconds, however long the chain is. A peer that sees another tip with more work fetches that chain
(`sync.py`). A peer that sees another digest sends eight bytes for each transaction that it has, and
gets the others. The digest does not show held payments, so a peer that holds some also asks for
their cancellations.

Peers may have different heartbeats. If one end is quiet for too long, a peer asks for no blocks.
Every peer answers this *ping*, so both ends hear each other.

Only the client that submits a transaction or a proof must wait for the disk. Events are reported to
people before that.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

from nonsuch.chain.mempool import TransactionRefused
from nonsuch.chain.tree import Change, Extended, Invalid, Reorged, SideBranch, branch
from nonsuch.chain.validation import TimestampTooNew
from nonsuch.networks.peer import facts, messages, records
from nonsuch.networks.peer.block import AnyTransaction, Block
from nonsuch.networks.peer.blockchain.chain_state import TransactionHeld
from nonsuch.networks.peer.blockchain.consensus_rules import WrongTransaction
from nonsuch.networks.peer.server.clock_skew import ClockSkew
from nonsuch.networks.peer.server.shared_state import (
    HEARTBEAT_SECONDS_MIN,
    PeerSession,
    SharedState,
)
from nonsuch.node import LOCAL, Emit

RETURN_SECONDS = 1.0
"""Delay before blocks that were set aside return, so a peer starts with the tip that it had."""

RETURN_BLOCKS_MAX, RETURN_PAUSE_SECONDS = 64, 0.001
"""Blocks that return at once, and the time between for other events."""


class Propagation:
    """Sends everything that was not asked for."""

    def __init__(self, peer: SharedState, clock_skew: ClockSkew) -> None:
        self._peer = peer
        self._clock_skew = clock_skew
        self._reported_tip = b""
        self._joined_count = 0

    # Heartbeats.

    def start(self) -> None:
        """Begin to send heartbeats and pings."""
        self._send_heartbeats()
        self._send_pings()

    def _send_heartbeats(self) -> None:
        self._peer.at(self._peer.now + self._peer.settings.heartbeat_seconds, self._send_heartbeats)
        self.send_to(self._peer.peers(), self.heartbeat())

    def _send_pings(self) -> None:
        peer = self._peer
        peer.at(peer.now + max(peer.quiet_seconds, HEARTBEAT_SECONDS_MIN), self._send_pings)
        is_quiet = peer.settings.heartbeat_seconds > peer.quiet_seconds
        for session in peer.peers():
            heard_at = max(session.heard_at, peer.receiving_at(session.number))
            if is_quiet or peer.now >= heard_at + peer.quiet_seconds:
                self.ping(session)

    def ping(self, session: PeerSession) -> None:
        """Ask a peer for a sign of life."""
        session.pings += 1
        self._peer.send(session.number, messages.AskBlocks(()))

    def heartbeat(self) -> messages.Heartbeat:
        """The current state of this peer."""
        ledger = self._peer.ledger
        tip = ledger.tip
        return messages.Heartbeat(
            tip.height,
            work_bytes(tip.chainwork),
            tip.block.id,
            len(ledger.waiting),
            ledger.digest,
            max(0, int(self._peer.unix)),
            self._peer.address,
            self._peer.settings.discover,
            takes_compact=True,
        )

    def send_to(self, sessions: Iterable[PeerSession], message: messages.Message) -> None:
        """Send a message to several peers."""
        for session in sessions:
            self._peer.send(session.number, message)

    def receivers(self, sender: PeerSession | None = None) -> list[PeerSession]:
        """One connection to each peer but the sender: the oldest, so that news keep their order."""
        oldest: dict[object, PeerSession] = {}
        for session in self._peer.peers():
            oldest.setdefault(session.identity, session)
        if sender is not None:
            oldest.pop(sender.identity, None)
        return [*oldest.values()]

    # Blocks.

    def take_block(
        self, block: Block, session: PeerSession | None, *, announces: bool = True
    ) -> list[Change[Block]]:
        """Add a block that was checked by itself to the tree, announce it, and write it to disk.

        `session` is the peer that sent it; None for our own block, or one that returns.
        """
        peer = self._peer
        source = LOCAL if session is None else session.number
        before = peer.ledger.tip
        # A peer can announce a block any number of times; only our own and requested ones are
        # wanted.
        wanted = session is None or not announces
        changes = peer.ledger.connect(block, source, peer.unix, wanted=wanted)
        if peer.ledger.tip is not before and announces:
            self._announce_tip(self.receivers(session))
        for change in changes:
            self._on_tree_change(change, in_download=session is not None and not announces)
        if session is not None and announces and isinstance(changes[0], Extended):
            name, parent, height = block.id.hex(), block.parent.hex(), peer.ledger.tip.height
            peer.emit(facts.BlockAccepted(name, parent, height, session.address))
        self.save_mempool_changes()
        return changes

    def _announce_tip(self, receivers: list[PeerSession]) -> None:
        compact_readers = self._announce_compactly(receivers)
        if others := [session for session in receivers if session not in compact_readers]:
            self.send_to(others, messages.AnnounceBlock(self._peer.ledger.tip.block.form))
        # If targets vary, the block does not show the work of its chain.
        if not self._peer.ledger.terms.has_fixed_target:
            self.send_to(receivers, self.heartbeat())

    def announce_download(self, sender: PeerSession) -> None:
        """Send the new state after a download. Others may have all payments of a long tip."""
        self._announce_compactly(self.receivers(sender))
        self.send_to(self.receivers(), self.heartbeat())

    def _announce_compactly(self, receivers: list[PeerSession]) -> list[PeerSession]:
        """Announce a long tip to those that read compact blocks, and return them."""
        block, terms = self._peer.ledger.tip.block, self._peer.ledger.terms
        if terms.has_short_blocks or block.size < self._peer.settings.compact_bytes_min:
            return []
        readers = [session for session in receivers if session.takes_compact]
        lacking = (one for one in readers if one.claim is None or one.claim.tip != block.id)
        self.send_to(lacking, messages.CompactBlock.of(block))
        return readers

    def save_mempool_changes(self) -> None:
        """Store which transactions have left or rejoined the mempool, and send the rule's news."""
        peer, ledger, news = self._peer, self._peer.ledger, list[AnyTransaction]()
        ledger.rule.holding.try_due()
        changes, ledger.records = ledger.records, {}
        for key, record in changes.items():
            peer.replace(records.transaction_subject(key), record)
            own_facts, transactions = ledger.rule.holding.news_of(record)
            peer.do(*map(Emit, own_facts))
            news += transactions
        if first := tuple(news[: messages.TRANSACTIONS_MAX]):  # Peers ask for the others.
            self.send_to(self.receivers(), messages.Transactions(first))

    def _on_tree_change(self, change: Change[Block], *, in_download: bool) -> None:
        match change:
            case Invalid(error=error, source=source):
                offender = self._peer.sessions.get(source)
                if offender is not None:
                    self._peer.charge(offender, error.cost, str(error))
                    if isinstance(error, TimestampTooNew):
                        self._clock_skew.on_block_too_new(offender, change.block.timestamp)
            case Extended() | Reorged() | SideBranch():
                self._peer.keep(records.CHAIN_SUBJECT, records.BlockKept.of(change.block))
                self._joined_count += isinstance(change, Extended)
                if isinstance(change, Reorged):
                    self._joined_count += len(change.connected)
                    self._peer.emit(facts.reorganisation_of(change, in_download=in_download))
            case _:
                pass

    def settle(self) -> None:
        """After each event: see whether blocks that were set aside can return."""
        peer = self._peer
        if peer.ledger.has_due_block(peer.unix) and peer.planned_at(self._return) == math.inf:
            peer.at(peer.now + RETURN_SECONDS, self._return)

    def _return(self) -> None:
        peer, tip = self._peer, self._peer.ledger.tip
        for _ in range(RETURN_BLOCKS_MAX):
            if peer.ledger.has_due_block(peer.unix):
                self.take_block(peer.ledger.take_due_block(), None, announces=False)
        if peer.ledger.has_due_block(peer.unix):
            peer.at(peer.now + RETURN_PAUSE_SECONDS, self._return)
        elif peer.ledger.tip is not tip:
            self.send_to(peer.peers(), self.heartbeat())

    def report_tip(self) -> None:
        """After each event: report a new tip, and the content of the blocks that have joined."""
        peer, tip = self._peer, self._peer.ledger.tip
        if tip.block.id == self._reported_tip:
            return
        self.save_mempool_changes()  # A corrected clock moves the tip without a new block.
        for entry in reversed([*branch(tip, min(self._joined_count, facts.CONTENTS_MAX))]):
            peer.emit(peer.ledger.rule.content_of(entry.block, entry.height))
        self._reported_tip, self._joined_count = tip.block.id, 0
        peer.do(*map(Emit, peer.ledger.rule.tip_facts()))
        fields = tip.block.id.hex(), tip.height, len(peer.ledger.waiting), tip.chainwork
        peer.emit(facts.TipMoved(*fields, smaller_id_wins=peer.ledger.terms.smaller_id_wins))

    # Transactions.

    def take_transaction(self, transaction: AnyTransaction, address: str) -> None:
        """Accept, pass on and store a client's transaction. Raises what `Rule.admit` raises."""
        key = self._peer.ledger.rule.admit(transaction, self._peer.unix)
        self.send_to(self.receivers(), messages.Transactions((transaction,)))
        self._save_transaction(key, transaction, address, from_client=True)

    def take_transactions(self, session: PeerSession, message: messages.Transactions) -> None:
        """Accept transactions from a peer. Those above its rate limit are ignored."""
        peer = self._peer
        if not session.transactions.spend(peer.now, len(message.transactions)):
            return
        new, is_news = dict[bytes, AnyTransaction](), False
        for transaction in message.transactions:
            try:
                new[peer.ledger.rule.admit(transaction, peer.unix)] = transaction
            except WrongTransaction as error:
                peer.charge(session, error.cost, str(error))
                break
            except TransactionRefused as error:
                is_news |= isinstance(error, TransactionHeld)
        if new:
            self.send_to(self.receivers(session), messages.Transactions(tuple(new.values())))
        for key, transaction in new.items():
            self._save_transaction(key, transaction, session.address, from_client=False)
        self.save_mempool_changes()
        if (new or is_news) and len(message.transactions) == messages.TRANSACTIONS_MAX:
            # The message was full, so there may be more.
            self.ask_transactions(session, peer.ledger.rule.holding.numbers(peer.rng))

    def _save_transaction(
        self, key: bytes, transaction: AnyTransaction, address: str, *, from_client: bool
    ) -> None:
        peer = self._peer
        peer.counts["accepted"] += 1
        peer.replace(records.transaction_subject(key), records.TransactionPooled(transaction))
        texts, waiting = peer.ledger.rule.describe(transaction), len(peer.ledger.waiting)
        data = transaction.hex() if isinstance(transaction, bytes) else ""
        peer.emit(facts.TransactionAccepted(*texts, waiting, address, key.hex(), from_client, data))

    def ask_transactions(self, session: PeerSession, held: bytes) -> None:
        """Ask a peer for the waiting transactions that we lack, and for cancellations."""
        question = messages.AskTransactions(self._peer.ledger.short_keys, held)
        self._peer.send(session.number, question)

    def answer_transactions(self, session: PeerSession, message: messages.AskTransactions) -> None:
        """Send a peer the cancellations that it asks for, and some transactions that it lacks."""
        if not session.questions.spend(self._peer.now):
            return
        ledger = self._peer.ledger
        missing = ledger.unknown_to(message.known, messages.TRANSACTIONS_MAX)
        cancellations = ledger.rule.holding.cancellations(message.held)
        for transactions in filter(None, (cancellations, missing)):
            self._peer.send(session.number, messages.Transactions(transactions))


def work_bytes(work: int) -> bytes:
    """A number of hashes as it is sent."""
    return work.to_bytes((work.bit_length() + 7) // 8, "big")
