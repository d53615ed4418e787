"""The picture of a race: a lane for each node, the winner, and the ledger.

When a node gets the same text for the k-th time, it takes part in race (text, k). A node reports
the number of the race only when its search begins. Until then the next number is assumed, and the
lane is moved if that was wrong, for example because the node was restarted and counts anew.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from typing import ClassVar

import msgspec

from nonsuch.networks.race import facts
from nonsuch.networks.race.ledger import Entry, shortened_text
from nonsuch.networks.race.web.rows import Lane, LaneState, Race, RaceTotals
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.text.formatting import plural
from nonsuch.tally import HashesCounted, prefix_key
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.pictures.board import Board, Part
from nonsuch.web.pictures.event_sentences import Again
from nonsuch.web.rows import NodeState, Weight
from nonsuch.web.tables import Single, Table, whole
from nonsuch.work.presets import race as race_puzzle

RACES_MAX = 100
LEDGER_MAX = 200

LANES_MAX = 64
"""Nodes shown in one race, as many as fit a screen."""

COUNTED_MAX = 10_000
"""Pairs of node and text whose races are counted. The least recently used ones are removed."""

WAITING_MAX = 1_000
"""Transactions of one text that may wait at one node. The node itself has the same limit."""

_ENDED: frozenset[LaneState] = frozenset({"won", "lost", "stopped"})


class _Arrivals(msgspec.Struct):
    """How often a node got a text, and which of these races still wait."""

    last: int = 0
    waiting: deque[int] = msgspec.field(default_factory=lambda: deque(maxlen=WAITING_MAX))


class RacePart(Part):
    """The tables of a race."""

    nouns: ClassVar = {"race": "node"}
    reported = (facts,)

    def __init__(self, board: Board) -> None:
        super().__init__(board)
        self._arrivals = BoundedDict[tuple[str, str], _Arrivals](COUNTED_MAX)
        self._searches = BoundedDict[tuple[str, str], str](COUNTED_MAX)
        self.races = Table("races", Race, RACES_MAX)
        self.ledger = Table("ledger", Entry, LEDGER_MAX)
        self.totals = Single("race_totals", RaceTotals())

    def summary(self) -> str:
        """See `Part`."""
        won = [race.winner for race in self.races.rows.values() if race.winner]
        if not self.totals.row.races:
            entries = self.totals.row.entries
            stored = f"The ledger has {entries:,} {'entry' if entries == 1 else 'entries'}. "
            return f"{stored * bool(entries)}No race yet: a transaction starts one."
        last = f"{won[-1]} won the last" if won else "none is won yet"
        return f"{plural(self.totals.row.races, 'race')}; {last}."

    def state_changed(self, name: str, state: NodeState, at: float) -> None:
        """A node that is dead or frozen does not advance in its lanes."""
        for key, race in self.races.rows.items():
            lane = race.lanes.get(name)
            if lane is not None and lane.state == "searching":
                lane.halted = (lane.halted or at) if state in ("dead", "frozen") else None
                self.races.touch(key)

    def stored(self, now: float) -> Iterator[Observation]:
        """See `Part`."""
        count, latest = self.totals.row.entries, deque[Entry]()
        while entry := self.ledger.get(str(count - len(latest))):
            latest.appendleft(entry)
        yield observed_fact(facts.LedgerStored(count, tuple(latest)), "", now)
        for race in self.races.rows.values():
            for node, lane in race.lanes.items():
                if lane.state == "searching" and lane.started is not None:
                    started = facts.PowStarted(race.text, race.k, lane.started)
                    yield observed_fact(started, node, race.at)

    # Facts of nodes about themselves.

    def _on_restored(self, now: Observation, fact: facts.Restored) -> None:
        if fact.waiting:
            races = plural(fact.waiting, "race")
            self._board.notify_of(now, f" read its journal: {races} to continue.")

    def _on_ledger_replaced(self, now: Observation, fact: facts.LedgerReplaced) -> None:
        races = plural(fact.waiting, "open race")
        after = f" found another ledger than before, and starts again there with {races}."
        self._board.notify_of(now, after, "fault", cause="")

    def _on_keeper_lost(self, now: Observation, fact: facts.KeeperLost) -> None:
        self._board.set_linked(now.node, now.at, linked=False)
        after = f" lost the ledger server: {fact.why}."
        self._board.notify_of(now, after, "fault", weight=Weight.ROUTINE)

    # Facts of the keeper.

    def _on_node_joined(self, now: Observation, fact: facts.NodeJoined) -> None:
        self._board.is_role(now.node, "keeper")
        self._board.node(fact.name, "race")
        self._board.set_linked(fact.name, now.at, linked=True)
        self._board.set_state(fact.name, "up", now.at)
        after = f" joined the ledger server, which has {plural(fact.nodes, 'node')} now."
        self._board.notify_of(now, after, of=fact.name, again=Again(" joined the ledger server"))

    def _on_node_left(self, now: Observation, fact: facts.NodeLeft) -> None:
        if not fact.others:
            self._board.set_state(fact.name, "left", now.at)
        self._board.notify_of(now, f" left the ledger server: {fact.why}.", "bad", of=fact.name)

    def _on_entry_written(self, now: Observation, fact: facts.EntryWritten) -> None:
        self._board.is_role(now.node, "keeper")

    def _on_entry_kept(self, now: Observation, fact: facts.EntryKept) -> None:
        """The keeper's own dashboard shows all entries. Otherwise the winners report them."""
        if not self._board.about.row.reporter:
            return
        entry = fact.entry
        self._add_entry(entry)
        self._board.travel(now, entry.node, "", "answer")
        self._count_win(entry.node)
        text = f"{entry.node} won the race for {_quoted_excerpt(entry.transaction_data)}."
        self._board.notify_frequent(now, entry.node, text, "races were won")

    # Races.

    def _on_transaction(self, now: Observation, fact: facts.TransactionReceived) -> None:
        self._add_arrival(now, fact.text, now.at if fact.at is None else fact.at)

    def _on_transaction_late(self, now: Observation, fact: facts.TransactionLate) -> None:
        self._add_arrival(now, fact.text, fact.at).is_late = True
        after = f" got {_quoted_excerpt(fact.text)} too late: {fact.explanation}"
        self._board.notify_of(now, after, "bad", cause=fact.text)

    def _add_arrival(self, now: Observation, text: str, at: float) -> Lane:
        count = self._arrival_counter(now.node, text)
        count.last += 1
        count.waiting.append(count.last)
        lane = self._lane_of(msgspec.structs.replace(now, at=at), text, count.last)
        lane.received = at
        return lane

    def _on_pow_started(self, now: Observation, fact: facts.PowStarted) -> None:
        count = self._arrival_counter(now.node, fact.text)
        guess = count.waiting.popleft() if count.waiting else fact.number
        guessed = None if guess == fact.number else self._remove_lane(now.node, fact.text, guess)
        count.last = max(fact.number + len(count.waiting), 0)
        lane = self._lane_of(now, fact.text, fact.number)
        if guessed is not None:
            lane.received, lane.is_late = lane.received or guessed.received, guessed.is_late
        lane.started = fact.at
        if lane.received is not None:  # Old recordings have the time of the log line instead.
            lane.received = min(lane.received, fact.at)
        if lane.state not in _ENDED:
            lane.state = "searching"
        self._searches[now.node, _search_key(fact.text)] = _race_key(fact.text, fact.number)

    def _on_hashes_counted(self, now: Observation, fact: HashesCounted) -> None:
        """A node searches one race of a text at a time, so a count is for the latest."""
        self._board.on_hashes_counted(now, fact)
        for search, hashes in fact.searches.items():
            key = self._searches.get((now.node, search), "")
            race = self.races.get(key)
            if race is not None and now.node in race.lanes:  # A crowd has too few lanes.
                race.lanes[now.node].hashes = whole(hashes)
                self.races.touch(key)

    def _on_pow_completed(self, now: Observation, fact: facts.PowCompleted) -> None:
        self._board.node(now.node).mined += 1
        race = self._race_row(now, fact.text, fact.number)
        if now.node not in race.lanes and len(race.lanes) >= LANES_MAX:
            # This node may win, so it takes the lane of one that has found nothing.
            others = (name for name, lane in race.lanes.items() if lane.completed is None)
            race.lanes.pop(next(others, ""), None)
        lane = self._lane_of(now, fact.text, fact.number)
        lane.completed, lane.seconds = fact.at, fact.seconds
        lane.hashes = whole(fact.nonce + 1)  # The search begins at 0. The node's count follows.
        if lane.started is None:
            lane.started = fact.at - fact.seconds
        if race.nonce is None or race.winner == now.node:
            race.nonce, race.hash = whole(fact.nonce), fact.hash

    def _on_race_won(self, now: Observation, fact: facts.RaceWon) -> None:
        self._end_lane(now, fact, "won")
        self._board.travel(now, now.node, "", "answer")
        race = self._race_row(now, fact.text, fact.number)
        race.winner = now.node
        nonce = "" if race.nonce is None else f" with nonce {race.nonce:,}"
        text = f"{now.node} won the race for {_quoted_excerpt(fact.text)}{nonce}."
        self._board.notify_frequent(now, now.node, text, "races were won")
        self._count_win(now.node)

    def _count_win(self, name: str) -> None:
        winner = self._board.node(name)
        winner.kept += 1
        winner.mined = max(winner.mined, winner.kept)  # The keeper hears only of winning proofs.
        nodes = self._board.of_role("race")
        self._board.share_out(nodes, sum(node.kept for node in nodes))

    def _on_race_lost(self, now: Observation, fact: facts.RaceLost) -> None:
        self._end_lane(now, fact, "lost")
        self._board.travel(now, "", now.node, "message")
        self._race_row(now, fact.text, fact.number).winner = fact.winner

    def _on_race_stopped(self, now: Observation, fact: facts.RaceStopped) -> None:
        self._end_lane(now, fact, "stopped").seconds = fact.seconds
        self._board.travel(now, "", now.node, "message")
        self._race_row(now, fact.text, fact.number).winner = fact.winner

    def _end_lane(
        self,
        now: Observation,
        ended: facts.RaceWon | facts.RaceLost | facts.RaceStopped,
        state: LaneState,
    ) -> Lane:
        """A race may end with another number than it began with, such as in a replaced ledger."""
        race = self._race_row(now, ended.text, ended.number)
        key = self._searches.get((now.node, _search_key(ended.text)), "")
        began = self.races.get(key)
        if began and began is not race and began.lanes.get(now.node, Lane()).state == "searching":
            moved = began.lanes.pop(now.node)
            self.races.touch(key)
            if len(race.lanes) < LANES_MAX:
                race.lanes[now.node] = moved
            if race.nonce is None:
                race.nonce, race.hash = began.nonce, began.hash
        lane = self._lane_of(now, ended.text, ended.number)
        lane.state = state
        return lane

    def _on_ledger_updated(self, now: Observation, fact: facts.LedgerUpdated) -> None:
        self._add_entry(fact.entry)

    def _on_ledger_stored(self, now: Observation, fact: facts.LedgerStored) -> None:
        """The file decides which number an entry has."""
        last = self.ledger.get(str(fact.entries))
        if fact.entries < self.totals.row.entries and fact.latest[-1:] == (last,):
            return  # This node has not seen the newest entries yet.
        first = fact.entries + 1 - len(fact.latest)
        rows = {key: row for key, row in self.ledger.rows.items() if int(key) < first}
        rows |= {str(number): entry for number, entry in enumerate(fact.latest, first)}
        self.ledger.replace(dict(deque(rows.items(), LEDGER_MAX)))
        total = self.totals.change()
        total.entries, total.is_numbered = fact.entries, True

    def _add_entry(self, entry: Entry) -> None:
        """A winner's entry gets the next number, unless a report of the file has come first."""
        rows = self.ledger.rows.values() if self.totals.row.is_numbered else ()
        if not any((row.hash, row.end_time) == (entry.hash, entry.end_time) for row in rows):
            total = self.totals.change()
            total.entries += 1
            text = shortened_text(entry.transaction_data)
            self.ledger.put(
                str(total.entries), msgspec.structs.replace(entry, transaction_data=text)
            )

    def _arrival_counter(self, node: str, text: str) -> _Arrivals:
        key = node, shortened_text(text)
        self._arrivals[key] = count = self._arrivals.get(key) or _Arrivals()
        return count

    def _race_row(self, now: Observation, text: str, number: int) -> Race:
        key = _race_key(text, number)
        race = self.races.get(key)
        if race is None:
            race = Race(shortened_text(text), number, now.at, lanes={})
            self.totals.change().races += 1
        self.races.put(key, race)
        return race

    def _lane_of(self, now: Observation, text: str, number: int) -> Lane:
        """The node's lane in this race. If there are too many lanes, it is not shown."""
        lanes = self._race_row(now, text, number).lanes
        if now.node in lanes or len(lanes) < LANES_MAX:
            return lanes.setdefault(now.node, Lane())
        return Lane()

    def _remove_lane(self, node: str, text: str, number: int) -> Lane | None:
        """Remove a lane that was assumed wrongly. Returns it, if there was one."""
        key = _race_key(text, number)
        race = self.races.get(key)
        lane = None if race is None else race.lanes.get(node)
        if race is None or lane is None or lane.started is not None:
            return None
        del race.lanes[node]
        if race.lanes:
            self.races.touch(key)
        else:
            self.races.drop(key)
            self.totals.change().races -= 1
        return lane

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert all(len(race.lanes) <= LANES_MAX for race in self.races.rows.values())


def _race_key(text: str, number: int) -> str:
    return f"{shortened_text(text)}#{number}"


def _search_key(text: str) -> str:
    return prefix_key(race_puzzle(text.encode(errors="replace")).prefix)


def _quoted_excerpt(text: str) -> str:
    return repr(text if len(text) <= 40 else f"{text[:40]}…")
