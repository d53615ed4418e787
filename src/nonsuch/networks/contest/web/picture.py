"""The picture of a contest: one row for each person, and the last blocks of the chain.

The contest describes itself once a second, so the picture needs no facts about single answers. A
recording of these descriptions shows all of it again.
"""

from __future__ import annotations

import math
from typing import ClassVar

from nonsuch.networks.contest import facts
from nonsuch.networks.contest.marks import ATTACK, points_text
from nonsuch.networks.contest.player import ContestLost, ContestReached
from nonsuch.networks.contest.statistics import ContestStatistics, PersonStatistics
from nonsuch.networks.contest.web.rows import ContestTotals, Person
from nonsuch.text.words import plural
from nonsuch.web.observations import Observation
from nonsuch.web.pictures.board import Board, Part
from nonsuch.web.reports import BLOCKS_MAX, ChainSeen
from nonsuch.web.rows import GONE, Block, NodeState
from nonsuch.web.tables import TOTALS, Single, Table

PEOPLE_MAX = 2_000
"""People with a row: more than a contest takes."""

MAJORITY = 0.5
"""With this share of all work, an attacker gets the whole chain in the end."""


class ContestPart(Part):
    """The tables of a contest."""

    nouns: ClassVar = {"miner": "player"}

    def __init__(self, board: Board) -> None:
        from nonsuch.study.theory import selfish  # It takes longer than all other pictures.

        super().__init__(board)
        self._selfish = selfish
        self.people = Table("people", Person, PEOPLE_MAX)
        self.blocks = Table("blocks", Block, BLOCKS_MAX)
        self.totals = Single("contest_totals", ContestTotals())

    def summary(self) -> str:
        """See `Part`."""
        total = self.totals.row
        best = min(self.people.rows.values(), key=lambda row: row.rank, default=None)
        if best is None or not best.points:
            return self.no_block()
        leader = f"{best.name} has the most points: {points_text(best.points)}"
        return f"Height {total.height:,}: {plural(total.here, 'player')} connected; {leader}."

    def state_changed(self, name: str, state: NodeState, at: float) -> None:
        """A contest that has ended cannot report that its players have left."""
        if name == self._board.about.row.hub and state in GONE:
            for word, row in self.people.rows.items():
                if row.presence != "absent":
                    row.presence = "left"
                    self.people.touch(word)

    def _described(self, now: Observation, fact: ContestStatistics) -> None:
        if (node := self._board.nodes.get(now.node)) is not None and node.state in GONE:
            return  # The last lines of a process may come after its end.
        totals = ContestTotals(
            fact.round,
            fact.number,
            fact.task,
            fact.paused,
            fact.height,
            fact.bits,
            fact.here,
        )
        if totals != self.totals.row:
            self.totals.put(TOTALS, totals)
        attacked = math.fsum(map(_blocks_in_attack, fact.people))
        for each in fact.people[:PEOPLE_MAX]:
            row = self._row(each, attacked)
            if row != self.people.get(each.word):
                self.people.put(each.word, row)
        for word in self.people.rows.keys() - {each.word for each in fact.people}:
            self.people.drop(word)

    def _row(self, person: PersonStatistics, attacked: float) -> Person:
        """The row of a person. All people have found `attacked` blocks in the task *attack*."""
        share = person.share
        return Person(
            person.rank,
            person.name,
            person.word,
            person.presence,
            kind=person.kind,
            heard=person.heard_at if person.presence == "silent" else 0.0,
            tasks=person.task_points,
            points=person.points,
            blocks=person.blocks,
            luck=person.luck,
            rate=person.rate,
            refusal=person.refusal,
            refused=person.refusal_at,
            muted=person.muted,
            share=share,
            kept=_blocks_in_attack(person) / attacked if attacked else 0.0,
            theory=self._selfish(share, 0.0) if 0 <= share < MAJORITY else 1.0,
        )

    def _chain(self, now: Observation, fact: ChainSeen) -> None:
        blocks = {
            each.id: Block(each.id, each.parent, each.height, each.finder, each.at, best=True)
            for each in fact.blocks[-BLOCKS_MAX:]
        }
        for gone in self.blocks.rows.keys() - blocks.keys():
            self.blocks.drop(gone)
        for key, block in blocks.items():
            if key not in self.blocks.rows:
                self.blocks.put(key, block)

    # What happened.

    def _began(self, now: Observation, fact: facts.TaskBegan) -> None:
        self._board.tell(now.at, "", f"Round {fact.round}, task {fact.number} begins: {fact.task}.")

    def _paused(self, now: Observation, fact: facts.TaskPaused) -> None:
        self._board.tell(now.at, "", "The lecturer has paused the contest.")

    def _reached(self, now: Observation, fact: ContestReached) -> None:
        self._board.set_linked(now.node, now.at, linked=True)
        self._board.tell_of(now, " reached the contest.")

    def _lost(self, now: Observation, fact: ContestLost) -> None:
        self._board.set_linked(now.node, now.at, linked=False)
        self._board.tell_of(now, " lost the contest.", "bad")

    def _replaced(self, now: Observation, fact: facts.ChainReplaced) -> None:
        text = f"{fact.name} had a longer branch: {plural(fact.blocks, 'block')} left the chain."
        self._board.tell(now.at, "", text, "bad")


def _blocks_in_attack(person: PersonStatistics) -> float:
    """Blocks in the chain that a person has found in the task *attack*."""
    return max(0.0, sum(person.task_points[ATTACK - 1 :]) - person.replaced)
