"""The picture of a Stratum pool: its workers, the next block, and the blocks that were found.

Facts say what happens. The pool's statistics, which its dashboard reads once a second, describe the
connected miners, and blocks from before the last start. A worker is the user name of one or more
miners. In a fleet, the pool's process writes its statistics into its log, and a worker has the name
of its miner.
"""

from __future__ import annotations

import re
from collections import Counter

from nonsuch.extras.bitcoin.difficulty import format_difficulty
from nonsuch.extras.bitcoin.pool import facts, statistics
from nonsuch.extras.bitcoin.pool.json_report import SHARED_SHOWN_MAX
from nonsuch.extras.bitcoin.pool.workers import WEEKS_MAX
from nonsuch.extras.bitcoin.template import format_reward
from nonsuch.extras.bitcoin.web import rows
from nonsuch.support.text.formatting import format_count, format_rate, plural
from nonsuch.web.node_reports import SEEN_MAX, NodeSeen, NodesSeen
from nonsuch.web.observations import Observation
from nonsuch.web.pictures.board import RATE_SECONDS_MAX, Board, Part, Rates
from nonsuch.web.pictures.event_sentences import Again, general
from nonsuch.web.rows import NodeState, PoolTotals, Weight
from nonsuch.web.tables import TOTALS, Single, Table

WORKERS_MAX = 1_000
"""Workers with a row. The pool describes fewer."""

BLOCKS_MAX = 200
"""Found blocks with a row. The pool keeps 100 on disk."""

NAME_CHARACTERS_MAX = 100
"""Longer names of workers are cut."""

LOOK_SECONDS_MAX = 2.0
"""The dashboard reads the statistics once a second, but on a busy machine it may miss one."""

_ADDRESS = re.compile(r"[0-9A-Za-z]{30,}")
"""Nearly all addresses are longer: they have 34 to 62 characters."""

_Miners = dict[str, list[statistics.MinerStatistics]]
"""The connected miners of each worker."""

_STATES: dict[str, rows.FoundState] = {"won": "won", "lost": "lost", "refused": "refused"}
"""What became of a block, by its result in the statistics. All others are still on the way."""


class BitcoinPart(Part):
    """The tables of a Stratum pool."""

    reported = (facts,)

    def __init__(self, board: Board) -> None:
        super().__init__(board)
        self._described_at: float | None = None
        self._found_counts: Counter[str] = Counter()
        self._won_counts: Counter[str] = Counter()
        self.workers = Table("workers", rows.Worker, WORKERS_MAX)
        self.blocks = Table("found_blocks", rows.FoundBlock, BLOCKS_MAX)
        self.rates = Rates()
        self.weeks = Table("weeks", rows.Week, WEEKS_MAX + 1)
        self.shared = Table("shared_parts", rows.SharedPart, SHARED_SHOWN_MAX)
        self.miners = Table("pool_totals", PoolTotals, 1)
        self.totals = Single("bitcoin_totals", rows.BitcoinTotals())
        for handler in self.handlers.values():
            handler.hears = self._may_come_from_pool

    def summary(self) -> str:
        """See `Part`."""
        total = self.totals.row
        if total.port_closed:
            return "The pool has no usable Bitcoin node, and refuses miners."
        if not total.height:
            return "The Bitcoin node has not sent a block template yet."
        miners = self.miners.get(TOTALS)
        who = "" if miners is None else f" by {plural(miners.miners, 'miner')}"
        fast = (
            ""
            if miners is None or not miners.rate
            else f" at an estimated {format_rate(miners.rate)}"
        )
        counts = f"{format_count(total.shares)} shares, {plural(total.won, 'block')} won"
        return f"Block {total.height:,} is searched{who}{fast}; {counts}."

    def _may_come_from_pool(self, name: str) -> bool:
        """Miners and Bitcoin nodes of the fleet have facts with the same names as the pool's."""
        row = self._board.nodes.get(name)
        return row is None or row.role == "pool" or not self._board.is_own(name)

    # The Bitcoin node.

    def _on_restored(self, now: Observation, fact: facts.Restored) -> None:
        counts = f"{plural(fact.workers, 'worker')} with {plural(fact.shares, 'share')}"
        after = f" read its journal: {counts}, and {plural(fact.blocks, 'block')}."
        self._board.notify_of(now, after)

    def _on_next_block(self, now: Observation, fact: facts.NextBlock) -> None:
        total = self.totals.change()
        total.height, total.difficulty = fact.height, fact.difficulty
        total.reward, total.transactions = fact.reward, fact.transactions
        if node := self._bitcoin_node_name():
            self._board.travel(now, node, "", "work")
        there = (name for name, row in self.workers.rows.items() if row.miners)
        self._board.travel_to_all(now, there)

    def _bitcoin_node_name(self) -> str:
        """The Bitcoin node, if it is one of the fleet; otherwise empty."""
        nodes = self._board.nodes.rows.values()
        return next((row.name for row in nodes if row.role == "node"), "")

    def _on_node_lost(self, now: Observation, fact: facts.NodeLost) -> None:
        total = self.totals.change()
        if not total.trouble:
            total.trouble_since = now.at
        total.trouble = fact.why.rstrip(".")
        note = " The miners keep their jobs." if total.height and not total.port_closed else ""
        after = f" lost its Bitcoin node: {total.trouble}.{note}"
        self._board.notify_of(now, after, "fault", cause=general(fact.why))

    def _on_node_reached(self, now: Observation, fact: facts.NodeReached) -> None:
        total = self.totals.change()
        total.trouble, total.trouble_since = "", None
        self._board.notify_of(now, " reached its Bitcoin node again.", "good")

    def _on_port_closed(self, now: Observation, fact: facts.PortClosed) -> None:
        self.totals.change().port_closed = True
        after = " closed its port, so that the miners change to their fallback pool."
        self._board.notify_of(now, after, "fault")

    def _on_port_opened(self, now: Observation, fact: facts.PortOpened) -> None:
        self.totals.change().port_closed = False
        self._board.notify_of(now, " opened its port for miners again.", "good")

    # Miners.

    def _on_miner_joined(self, now: Observation, fact: facts.MinerJoined) -> None:
        name = self._display_name(fact.worker)
        self._board.set_linked(name, now.at, linked=True)
        self._board.notify_count(now, name, " joined", fact.miners)

    def _on_miner_left(self, now: Observation, fact: facts.MinerLeft) -> None:
        name = self._display_name(fact.worker)
        self._board.set_linked(name, now.at, linked=False)
        self._board.notify_count(now, name, f" left ({fact.why})", fact.miners)

    def _on_miner_refused(self, now: Observation, fact: facts.MinerRefused) -> None:
        after = f" refused {fact.address}: {fact.reason}."
        again = Again(" refused miners", f": {fact.reason}.")
        self._board.notify_of(now, after, "bad", cause=general(fact.reason), again=again)

    def _on_share_refused(self, now: Observation, fact: facts.ShareRefused) -> None:
        if fact.cause == "stale":
            return  # Honest miners send some after each new block.
        name = self._display_name(fact.worker)
        row = self.workers.get(name) or rows.Worker()
        row.why = fact.reason
        self.workers.put(name, row)
        after = f" sent a share that does not count: {fact.reason}."
        self._board.notify_of(now, after, "bad", of=name, cause=general(fact.reason))
        self._board.notify_caught(now, name, "the pool refuses its shares")

    def _on_worker_silent(self, now: Observation, fact: facts.WorkerSilent) -> None:
        name = self._display_name(fact.worker)
        row = self.workers.get(name)
        if row is not None and row.miners:  # Otherwise the page has reported that it left.
            after = " is connected, but has sent no share for ten minutes."
            self._board.notify_of(now, after, "bad", of=name)

    def _on_best_improved(self, now: Observation, fact: facts.BestImproved) -> None:
        if fact.difficulty > self.totals.row.best:
            self.totals.change().best = fact.difficulty
            name = self._display_name(fact.worker)
            text = f"{name} sent a new best share: difficulty {format_difficulty(fact.difficulty)}."
            self._board.notify_frequent(now, name, text, "new best shares were sent")

    # Blocks.

    def _on_block_found(self, now: Observation, fact: facts.BlockFound) -> None:
        row = self._block_row(fact.block, fact.height, fact.worker)
        row.at, row.pays, row.reward = now.at, fact.pays, fact.reward
        self._board.travel(now, row.worker, "", "block")
        if node := self._bitcoin_node_name():
            self._board.travel(now, "", node, "block")
        if self.totals.row.trouble:
            text = f"{row.worker} found block {fact.height:,}. It waits for the Bitcoin node."
            self._board.notify(now.at, row.worker, text, "good")

    def _on_block_won(self, now: Observation, fact: facts.BlockWon) -> None:
        row = self._set_verdict(fact, "won")
        worth = "" if row.reward is None else f", worth {format_reward(row.reward)}"
        text = f"{row.worker} won block {fact.height:,}{worth}."
        self._board.notify_frequent(now, row.worker, text, "blocks were won")

    def _on_block_lost(self, now: Observation, fact: facts.BlockLost) -> None:
        row = self._set_verdict(fact, "lost", fact.why)
        text = f"Block {fact.height:,} of {row.worker} has lost: {row.why}."
        self._board.notify(now.at, row.worker, text, "bad", Weight.NOTABLE)

    def _on_block_refused(self, now: Observation, fact: facts.BlockRefused) -> None:
        row = self._set_verdict(fact, "refused", fact.why)
        text = f"The Bitcoin node refused block {fact.height:,} of {row.worker}: {row.why}."
        self._board.notify(now.at, row.worker, text, "fault")

    def _on_block_unsent(self, now: Observation, fact: facts.BlockUnsent) -> None:
        row = self._set_verdict(fact, "sent", fact.why)
        text = f"Block {fact.height:,} of {row.worker} still waits for the Bitcoin node: {row.why}."
        self._board.notify(now.at, row.worker, text, "fault")

    def _block_row(self, block: str, height: int, worker: str) -> rows.FoundBlock:
        """The row of a found block, which is counted if it is new. It is marked as changed."""
        row = self.blocks.get(block)
        if row is None:
            row = rows.FoundBlock(block, height, self._display_name(worker))
            self.totals.change().found += 1
            self._found_counts[row.worker] += 1
            if len(self._found_counts) > WORKERS_MAX:
                oldest = next(iter(self._found_counts))
                del self._found_counts[oldest], self._won_counts[oldest]
        self.blocks.put(block, row)
        return row

    def _set_verdict(
        self, fact: facts.Judged, state: rows.FoundState, why: str = ""
    ) -> rows.FoundBlock:
        row = self._block_row(fact.block, fact.height, fact.worker)
        self._set_block_state(row, state, why)
        return row

    def _set_block_state(self, row: rows.FoundBlock, state: rows.FoundState, why: str) -> None:
        """Count a block that has won, and no longer count one that a longer branch has replaced."""
        change = (state == "won") - (row.state == "won")
        row.state, row.why = state, why.rstrip(".")
        if change:
            self.totals.change().won += change
            self._won_counts[row.worker] += change

    def settle(self) -> None:
        """Show each worker's blocks, and its shares of the won blocks and of the hash rate."""
        miners = self._board.of_role("miner")
        # A row may be younger than the first block of its worker.
        if all((row.mined, row.kept) == self._block_counts_of(row.name) for row in miners):
            return
        rates = {row.name: row.rate or 0.0 for row in miners if row.state == "up"}
        total = sum(rates.values())
        for row in miners:
            row.mined, row.kept = self._block_counts_of(row.name)
            row.share = row.share_low = row.share_high = None
            row.share_expected = rates.get(row.name, 0.0) / total if total > 0 else None
        self._board.share_out(miners, self.totals.row.won)

    def _block_counts_of(self, worker: str) -> tuple[int, int]:
        """How many blocks a worker has found, and how many of them have won."""
        return self._found_counts[worker], max(0, self._won_counts[worker])

    # The state of the pool, once a second.

    def _on_statistics(self, now: Observation, fact: statistics.PoolStatistics) -> None:
        total, causes = self.totals.change(), dict(fact.refused)
        total.chain, total.shares = fact.chain, fact.shares
        total.port_closed = not fact.port_open
        if not fact.node_trouble:  # A pool that has restarted does not report the end of it.
            total.trouble, total.trouble_since = "", None
        total.stale = causes.pop("stale", 0)
        total.refused = sum(causes.values())
        workers = {self._display_name(row.worker): row for row in fact.workers_described}
        total.best = max([total.best, *(row.best for row in workers.values())])
        self.miners.put(TOTALS, PoolTotals(fact.miners, _round_rate(fact.rate)))
        miners: _Miners = {}
        for miner in fact.miners_described[:SEEN_MAX]:
            miners.setdefault(self._display_name(miner.worker), []).append(miner)
        self._add_missing_blocks(fact.blocks_described)
        self._show_workers(now, miners, workers)
        self._show_miners_as_nodes(now, miners)
        if fact.sharing is not None:
            self._show_reward_split(fact.sharing)

    def _on_pool_url(self, now: Observation, fact: statistics.PoolUrl) -> None:
        self.totals.change().url = fact.url

    def _show_reward_split(self, sharing: statistics.Sharing) -> None:
        total = self.totals.change()
        total.share_window, total.share_filled = sharing.hashes, sharing.filled
        parts = {part.address: rows.SharedPart(part.part, part.reward) for part in sharing.parts}
        self.shared.replace(parts)

    def _add_missing_blocks(self, blocks: tuple[statistics.BlockStatistics, ...]) -> None:
        """Add the blocks that no fact has reported."""
        for block in blocks:
            if block.block not in self.blocks.rows:
                row = self._block_row(block.block, block.height, block.worker)
                self._set_block_state(row, _STATES.get(block.result, "sent"), block.why)
                row.at, row.pays = block.found_at or None, block.pays
                row.reward = block.reward or None

    def _show_workers(
        self, now: Observation, miners: _Miners, workers: dict[str, statistics.WorkerStatistics]
    ) -> None:
        """Show the workers of these miners, and all others that have sent a share.

        Most of the others have left, but a pool may also have too many miners to describe them all.
        """
        shown = {
            name: rows.Worker(
                pays=worker.pays,
                miners=worker.miners,
                best=worker.best,
                seen=worker.seen_at,
                won=self._block_counts_of(name)[1],
                reward=worker.next_reward,
            )
            for name, worker in workers.items()
            if worker.seen_at
        }
        for name, group in miners.items():
            before = self.workers.get(name) or rows.Worker()
            ever = workers.get(name)
            row = shown[name] = rows.Worker(
                pays=group[0].pays,
                miners=len(group),
                difficulty=max(miner.difficulty for miner in group),
                shares=sum(miner.shares for miner in group),
                stale=sum(miner.stale for miner in group),
                refused=sum(miner.refused for miner in group),
                best=max(0.0 if ever is None else ever.best, *(miner.best for miner in group)),
                why=before.why if any(miner.refused for miner in group) else "",
                seen=before.seen if ever is None else ever.seen_at or None,
                won=self._block_counts_of(name)[1],
                reward=None if ever is None else ever.next_reward,
            )
            if row.shares > before.shares:
                self._board.travel(now, name, "", "answer")
        self.workers.replace(shown)

    def _on_week_history(self, now: Observation, fact: statistics.PoolWeek) -> None:
        """Show the last week of the pool, whose key is empty, and of its busiest workers."""
        weeks = {self._display_name(name): rates for name, rates in fact.workers.items()}
        self.weeks.replace(
            {
                name: rows.Week(fact.at, tuple(map(_round_rate, rates)))
                for name, rates in {"": fact.rates, **weeks}.items()
            }
        )

    def _show_miners_as_nodes(self, now: Observation, miners: _Miners) -> None:
        rates = {name: _round_rate(sum(m.rate for m in group)) for name, group in miners.items()}
        seen = (
            NodeSeen(name, "miner", group[0].address, rate=rates[name])
            for name, group in miners.items()
        )
        self._board.on_nodes_seen(now, NodesSeen(tuple(seen)))
        lasted = self._seconds_since_report(now.at)
        for name, rate in rates.items():
            self.rates.add(name, rate, now.at, lasted)
            row = self._board.nodes.get(name)
            if row is not None and self._board.is_own(name) and (rate or row.lies):
                # Also in a simulation, so that the whole page shows what the pool knows. Before its
                # first share, a miner has its planned rate, but a liar does not search.
                row.rate, row.measured = rate, False
                self._board.touch(row)

    def _seconds_since_report(self, now: float) -> float:
        """How long the rates have had no report. In a simulation, a second has many seconds."""
        before, self._described_at = self._described_at, now
        if not self._board.about.row.virtual:
            return LOOK_SECONDS_MAX
        return 0.0 if before is None else min(max(0.0, now - before), RATE_SECONDS_MAX)

    def state_changed(self, name: str, state: NodeState, at: float) -> None:
        """A pool that has ended has no miners. Otherwise it reports them itself."""
        row = self._board.nodes.get(name)
        if state == "dead" and row is not None and row.role == "pool":
            self._described_at = None
            for worker in list(self.workers.rows):
                self.workers.drop(worker)
                self._board.set_linked(worker, at, linked=False)
            self.miners.put(TOTALS, PoolTotals())

    def _display_name(self, worker: str) -> str:
        """The name to show for a worker: addresses are cut, as in `bc1qw508…v8f3t4.garage`.

        A miner of the fleet has its own name, which follows its address.
        """
        device = worker.rpartition(".")[2]
        row = self._board.nodes.get(device)
        if row is not None and row.role == "miner" and self._board.is_own(device):
            return device
        return short_worker_name(worker)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self.totals.row.won >= 0
        assert len(self._found_counts) <= WORKERS_MAX
        assert all(won <= self.totals.row.won for won in self._won_counts.values())


def short_worker_name(worker: str) -> str:
    """A worker's name with a short address: `bc1qw508…v8f3t4.garage`."""
    short = _ADDRESS.sub(lambda match: f"{match[0][:8]}…{match[0][-6:]}", worker)
    return short[:NAME_CHARACTERS_MAX]


def _round_rate(rate: float) -> float:
    """An estimated rate: two digits are enough."""
    return float(f"{rate:.2g}")
