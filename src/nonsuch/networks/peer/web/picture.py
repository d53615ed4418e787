"""The picture of peers: that of a chain, with their neighbours, mempools and transactions.

It follows the user's own transactions, each with a `Trail`. In a fleet, these are the transactions
of `SENDER`, of the visitor's wallets, or of addresses without a name. On the page of a single peer,
they are those that clients have given to this peer.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice

from nonsuch.chain.facts import BlockContent
from nonsuch.networks.peer import facts
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS, FORM_TRANSACTIONS_MAX, PAYMENT_BYTES_MAX
from nonsuch.networks.peer.coins.payment_output import payment_fields
from nonsuch.networks.peer.messages import REASON_MAX, TEXT_MAX
from nonsuch.networks.peer.plan import VISITOR_WALLETS
from nonsuch.networks.peer.settings import WATCHED_MAX
from nonsuch.networks.peer.web.rows import Balances, Mempool, OwnTransaction, PaymentFields
from nonsuch.networks.peer.web.transaction_trails import MEMPOOL, Trail
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.text.formatting import plural
from nonsuch.web.fleet import SENDER
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.pictures.board import NODES_MAX, Board
from nonsuch.web.pictures.chain import HEIGHT_MAX, ChainPart
from nonsuch.web.pictures.event_sentences import Again, general
from nonsuch.web.rows import GONE, Kind, NodeState, Weight
from nonsuch.web.tables import Table

TRAILS_MAX = 100
"""The user's latest transactions, which are followed."""

KEYS_MAX = 10_000
"""Keys of the user's latest transactions: twice a full mempool. A transaction that is no longer
followed must not count as a new one when the next peer reports it."""

PAYMENTS_MAX = 2_000
"""The latest payments that people can open on a dashboard. They take about a megabyte."""


class PeerPart(ChainPart):
    """The tables of peers."""

    reported = (facts,)

    def __init__(self, board: Board) -> None:
        super().__init__(board)
        self._trails = BoundedDict[str, Trail](TRAILS_MAX)
        self._keys = BoundedDict[str, None](KEYS_MAX)
        self._unfinished_reorgs = BoundedDict[str, str](NODES_MAX)
        self._sent = 0
        self._have_trails_changed = False
        self.mempools = Table("mempools", Mempool, NODES_MAX)
        self.balances = Table("balances", Balances, NODES_MAX)
        self.transactions = Table("transactions", OwnTransaction, TRAILS_MAX)
        self.payments = Table("payments", PaymentFields, PAYMENTS_MAX)

    def no_block(self) -> str:
        """See `Part`. Without coins, no peer searches before it has five transactions."""
        running = self._running_peers()
        counts = [row.waiting for row in self.mempools.rows.values() if row.node in running]
        most = max(counts, default=0)
        if most >= BLOCK_TRANSACTIONS or self.balances.rows:
            return super().no_block()
        needs = f"No block yet. A block needs {BLOCK_TRANSACTIONS} transactions"
        return f"{needs}, and the fullest mempool has {most}." if counts else f"{needs}."

    def _running_peers(self) -> set[str]:
        nodes = self._board.nodes.rows
        return {name for name in self.mempools.rows.keys() & nodes if nodes[name].state not in GONE}

    def stored(self, now: float) -> Iterator[Observation]:
        """See `Part`."""
        for row in self.balances.rows.values():
            yield observed_fact(facts.Balances(row.coins), row.node, now)
        yield from super().stored(now)

    def _tip_fact(self, node: str, tip: str, height: int) -> object:
        waiting = row.waiting if (row := self.mempools.get(node)) else 0
        work = self._chainwork.get(node, 0)
        return facts.TipMoved(tip, height, waiting, work, self._smaller_id_wins)

    # Downloads.

    def _on_reorganised(self, now: Observation, fact: facts.Reorganised) -> None:
        super()._on_reorganised(now, fact)
        key = next(reversed(self.reorgs.rows))
        self._unfinished_reorgs[now.node] = key if fact.in_download else ""

    def _on_synchronised(self, now: Observation, fact: facts.Synchronised) -> None:
        """If the peer has switched branches on the way, only now are the added blocks known."""
        key = self._unfinished_reorgs.pop(now.node, "")
        if (reorg := self.reorgs.get(key)) is None:
            self._board.notify_fact(now, fact)
            return
        reorg.further = min(max(0, fact.height - reorg.height), HEIGHT_MAX)
        self.reorgs.touch(key)
        blocks = f"{plural(reorg.left, 'block')} removed, {reorg.joined + reorg.further:,} added"
        self._board.notify_of(now, f" caught up with the others: {blocks}.")

    # Mempools, and the user's transactions.

    def _on_transaction_accepted(self, now: Observation, fact: facts.TransactionAccepted) -> None:
        self._animate_arrival(now, fact.peer, "message")
        # Old recordings have no keys, and do not say what a block leaves in a mempool.
        if fact.key or now.node in self.mempools.rows:
            self._set_mempool_size(now.node, fact.waiting)
        is_own = fact.from_client if self._board.about.row.reporter else self._is_user(fact.sender)
        if is_own and fact.key and fact.key not in self._keys:
            self._keys[fact.key] = None
            self._track_payment(now, fact.key, fact.content)
            self._add_payment(fact.key, fact.payment)
        if trail := self._trails.get(fact.key):
            trail.arrive(now.node)
            self._have_trails_changed = True
            if fact.from_client:
                self._announce_payment(now, trail, f"waits in the mempool of {now.node}.")

    def _add_payment(self, key: str, digits: str) -> None:
        if digits and key not in self.payments.rows:
            with suppress(ValueError):  # A damaged recording.
                fields = payment_fields(bytes.fromhex(digits)[:PAYMENT_BYTES_MAX])
                self.payments.put(key, PaymentFields({name: str(fields[name]) for name in fields}))

    def _on_transaction_refused(self, now: Observation, fact: facts.TransactionRefused) -> None:
        if self._board.about.row.reporter or self._is_user(fact.sender):
            why = f"refused by {now.node}: {fact.reason[:REASON_MAX]}."
            trail = self._track_payment(now, f"refused {self._sent}", fact.content, f"It was {why}")
            self._announce_payment(now, trail, f"was {why}", "bad")

    def _is_user(self, sender: str) -> bool:
        is_unnamed = sender.endswith("…")  # The fleet's own wallets all have names.
        return is_unnamed or sender == SENDER or sender in VISITOR_WALLETS

    def _on_payment_dropped(self, now: Observation, fact: facts.PaymentDropped) -> None:
        if trail := self._trails.get(fact.key):
            self._have_trails_changed = True
            if trail.drop(now.node, reason := fact.reason[:REASON_MAX]):
                self._announce_payment(now, trail, f"was dropped by {now.node}: {reason}.", "bad")
        else:
            self._announce_other_payment(now, "dropped", fact.content, f": {fact.reason}", "bad")

    def _on_payment_returned(self, now: Observation, fact: facts.PaymentReturned) -> None:
        self._set_mempool_size(now.node, fact.waiting)
        if trail := self._trails.get(fact.key):
            self._have_trails_changed = True
            if trail.take_back(now.node):
                self._announce_payment(now, trail, f"is back in the mempool of {now.node}.")
        else:
            self._announce_other_payment(now, "took back", fact.content, " into its mempool")

    def _announce_other_payment(
        self, now: Observation, verb: str, content: str, rest: str, kind: Kind = "info"
    ) -> None:
        """The page of a single peer names each payment, since it may be one from before a start."""
        if self._board.about.row.reporter:
            after, again = f" {verb} the payment {content!r}{rest}.", Again(f" {verb} a payment")
            self._board.notify_of(now, after, kind, again=again, weight=Weight.NOTABLE)

    def _on_balances(self, now: Observation, fact: facts.Balances) -> None:
        coins = {name[:TEXT_MAX]: fact.coins[name] for name in islice(fact.coins, WATCHED_MAX)}
        self.balances.put(now.node, Balances(now.node, coins))

    def _track_payment(self, now: Observation, key: str, content: str, refusal: str = "") -> Trail:
        self._sent += 1
        self._trails[key] = trail = Trail(self._sent, key, content[:TEXT_MAX], now.at, refusal)
        self._have_trails_changed = True
        return trail

    def _on_block_content(self, now: Observation, fact: BlockContent) -> None:
        block = self._update_block_row(now, fact)
        if block is None:
            return
        keys = fact.keys[:FORM_TRANSACTIONS_MAX]
        lines = enumerate(keys[: facts.DESCRIBED_MAX])
        block.own = block.own or tuple(line for line, key in lines if key in self._keys)
        block.payments = keys[: min(len(fact.payments), facts.DESCRIBED_MAX)]
        for key, digits in zip(block.payments, fact.payments, strict=False):
            self._add_payment(key, digits)
        for trail in filter(None, map(self._trails.get, keys if fact.best else ())):
            self._have_trails_changed = True
            if trail.include(block):
                self._announce_payment(
                    now, trail, f"is in block {block.height:,} of {now.node}.", "good"
                )

    def _on_tip_moved(self, now: Observation, fact: facts.TipMoved) -> None:
        self._set_mempool_size(now.node, fact.waiting)
        self._chainwork[now.node], self._smaller_id_wins = fact.work, fact.smaller_id_wins
        if fact.height > 0:
            self._move_tip(now, fact.tip, fact.height)
        else:  # No peer has mined the genesis, so it gets no row.
            self._set_tip(now, fact.tip, fact.height)
        for trail in self._trails.values():
            if left := trail.move(now.node, fact.tip, self.blocks.rows):
                why = f"block {left.height:,} has left its chain"
                self._announce_payment(
                    now, trail, f"is back in the mempool of {now.node}: {why}.", "bad"
                )
            if not fact.waiting and trail.locations.get(now.node) == MEMPOOL:
                del trail.locations[now.node]  # The peer has crashed before it was on disk.

    def _set_mempool_size(self, node: str, waiting: int) -> None:
        row = self.mempools.get(node) or Mempool(node, 0)
        row.waiting, row.needed = waiting, 0 if self.balances.rows else BLOCK_TRANSACTIONS
        self.mempools.put(node, row)

    def _announce_payment(
        self, now: Observation, trail: Trail, after: str, kind: Kind = "info"
    ) -> None:
        text = f"Your transaction {trail.number:,} {after}"
        self._board.notify(now.at, now.node, text, kind, Weight.NOTABLE)

    def state_changed(self, name: str, state: NodeState, at: float) -> None:
        """See `ChainPart`. The mempool and the warning of a dead peer do not count either."""
        super().state_changed(name, state, at)
        if state in GONE:
            self._set_health(name, "")

    def settle(self) -> None:
        """Find the best chain, and then the location of each transaction of the user."""
        has_changed = self._have_trails_changed or self._have_tips_moved
        self._have_trails_changed = False
        super().settle()
        if not has_changed or not self._trails:
            return
        running, trails = self._running_peers(), self._trails.values()
        height = self._best_height()
        rows = {str(trail.number): trail.row(running, height) for trail in trails}
        if split := self.totals.row.split:
            for trail, own in zip(trails, rows.values(), strict=True):
                trail.describe_split(own, self._sides, self.blocks.rows, split)
        self.transactions.replace(rows)
        waiting = defaultdict[str, list[int]](list)
        for trail in trails:
            for node, location in trail.locations.items():
                if location == MEMPOOL:
                    waiting[node].append(trail.number)
        for node, row in self.mempools.rows.items():
            if row.own != tuple(waiting[node]):
                row.own = tuple(waiting[node])
                self.mempools.touch(node)

    # Health.

    def _on_health_warning(self, now: Observation, fact: facts.HealthWarning) -> None:
        self._set_health(now.node, advice := fact.advice[:REASON_MAX])
        self._board.notify_of(now, f" warned: {advice}.", "bad", cause=general(advice))

    def _on_health_restored(self, now: Observation, fact: facts.HealthRestored) -> None:
        self._set_health(now.node, "")

    def _set_health(self, node: str, health: str) -> None:
        if row := self.mempools.get(node):
            row.health = health
            self.mempools.touch(node)

    # Neighbours.

    def _on_neighbour_reached(self, now: Observation, fact: facts.NeighbourReached) -> None:
        if fact.attempts > 1:
            self._board.notify_of(now, " connected to a neighbour, after some attempts.")

    def _announce_if_cut_off(self, now: Observation) -> bool:
        """Whether the node is cut off. Then it loses all neighbours, which is announced once."""
        row = self._board.nodes.get(now.node)
        if row is None or not row.cut:
            return False
        after = " has lost its neighbours, because it is cut off."
        self._board.notify_of(now, after, "bad", cause="cut")
        return True

    def _on_neighbour_lost(self, now: Observation, fact: facts.NeighbourLost) -> None:
        if self._announce_if_cut_off(now):
            return
        # In a controlled network, a neighbour has a different address for each node.
        neighbour = self._board.named(fact.address) or "a neighbour"
        self._board.notify_of(now, f" lost {neighbour}: {fact.why}.", "bad")

    def _on_clocks_differ(self, now: Observation, fact: facts.ClocksDiffer) -> None:
        compared = f" compared its clock with others ({fact.peer})"
        self._board.notify_of(now, f"{compared}: {fact.advice}.", "bad", cause=fact.peer)

    def _on_peer_joined(self, now: Observation, fact: facts.PeerJoined) -> None:
        if fact.name in self._board.nodes.rows:
            self._board.learn_address(fact.name, fact.address)
        name = fact.name or f"A peer at {fact.address}"
        reporter = self._board.about.row.reporter
        after = f" connected to {reporter}." if reporter else " found a neighbour."
        self._board.notify_of(now, after, of=name)

    def _on_peer_dropped(self, now: Observation, fact: facts.PeerDropped) -> None:
        if self._announce_if_cut_off(now):
            return
        whose = self._board.named(fact.address) or "a neighbour"
        after = f" closed the connection of {whose}: {fact.reason}."
        self._announce_refusal(now, whose, after, fact.reason)

    def _on_chain_refused(self, now: Observation, fact: facts.ChainRefused) -> None:
        whose = self._board.named(fact.peer) or fact.peer
        after = f" refused the chain of {whose}: {fact.reason}."
        self._announce_refusal(now, whose, after, fact.reason)

    def _announce_refusal(self, now: Observation, whose: str, after: str, reason: str) -> None:
        self._board.notify_of(now, after, "bad", cause=f"{whose}: {general(reason)}")
        self._board.notify_caught(now, whose, "the other peers refuse its blocks")
