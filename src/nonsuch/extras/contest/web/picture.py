"""The picture of a contest: one row for each person, and the last blocks of the chain.

The contest describes itself once a second, so these tables need no facts about single answers. A
recording of these descriptions shows all of it again.
"""

from __future__ import annotations

import math
from typing import ClassVar

from msgspec.structs import replace

from nonsuch.extras.contest import facts
from nonsuch.extras.contest.marks import ATTACK, points_text, rounded
from nonsuch.extras.contest.player import ContestLost, ContestReached
from nonsuch.extras.contest.statistics import ContestStatistics, PersonStatistics
from nonsuch.extras.contest.web.lecturer_controls import (
    BLOCKS_MAX,
    FINISHED,
    BlockSeen,
    ChainSeen,
    LostSeen,
    RefusalsSeen,
)
from nonsuch.extras.contest.web.rows import Attack, ContestTotals, Person, Refusals
from nonsuch.support.text.formatting import plural
from nonsuch.web.observations import Observation
from nonsuch.web.pictures.board import Board, Part
from nonsuch.web.rows import GONE, Block, NodeState, Weight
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
        self.lost = Table("lost_blocks", Block, BLOCKS_MAX)
        self.attacks = Table("attacks", Attack, 1)
        self.refusals = Single("refusal_totals", Refusals())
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

    def _on_statistics(self, now: Observation, fact: ContestStatistics) -> None:
        if (node := self._board.nodes.get(now.node)) is not None and node.state in GONE:
            return  # The last lines of a process may come after its end.
        self._set_totals(**{name: getattr(fact, name) for name in ContestTotals.__struct_fields__})
        attacked = math.fsum(map(_blocks_in_attack, fact.people))
        shares = (person.share for person in fact.people if person.longest_attack)
        gain = self._attackers_gain(math.fsum(shares))
        people = fact.people[:PEOPLE_MAX]
        self.people.replace({row.word: self._person_row(row, attacked, gain) for row in people})
        for person in people:
            if (player := self._board.nodes.get(person.word)) and player.kept != person.blocks:
                player.kept = person.blocks
                self._board.nodes.touch(person.word)

    def _on_block_accepted(self, now: Observation, fact: facts.BlockAccepted) -> None:
        """Only the players of `nonsuch up` and of a simulation are nodes too."""
        if player := self._board.nodes.get(fact.word):
            player.mined += 1
            self._board.nodes.touch(fact.word)

    def _set_totals(self, **fields: object) -> None:
        """Change the totals. A fact does so at once, or the buttons would be a second late."""
        if (totals := replace(self.totals.row, **fields)) != self.totals.row:
            self.totals.put(TOTALS, totals)

    def _attackers_gain(self, share: float) -> float:
        """What attackers with this share of the work get of the chain, in multiples of the share.

        The formula holds for one attacker. Applied to each, it would give more than the chain has.
        """
        if share <= 0:
            return 0.0
        return (self._selfish(share, 0.0) if share < MAJORITY else 1.0) / share

    def _person_row(self, person: PersonStatistics, attacked: float, gain: float) -> Person:
        """The row of a person. All people have found `attacked` blocks in the task *attack*."""
        share, attacks = person.share, person.longest_attack > 0
        is_unsaid = self._board.about.row.public and person.presence == "connected"
        return Person(
            person.rank,
            person.name,
            person.word,
            "" if is_unsaid else person.presence,
            kind=person.kind,
            heard=person.heard_at if person.presence == "silent" else 0.0,
            tasks=tuple(map(rounded, person.task_points)),  # Earlier recordings have more digits.
            points=rounded(person.points),
            blocks=person.blocks,
            luck=person.luck,
            rate=person.rate,
            refusal=person.refusal,
            refused=person.refusal_at,
            muted=person.muted,
            share=share,
            kept=_blocks_in_attack(person) / attacked if attacked else 0.0,
            theory=share * gain if attacks else 0.0,
            attacks=attacks,
            total=person.total,
            total_rank=person.total_rank,
            outside=person.outside,
        )

    def _on_chain_seen(self, now: Observation, fact: ChainSeen) -> None:
        self.blocks.replace(_block_rows(fact.blocks, best=True))

    def _on_lost_blocks_seen(self, now: Observation, fact: LostSeen) -> None:
        self.lost.replace(_block_rows(fact.blocks, best=False))

    def _on_refusals_seen(self, now: Observation, fact: RefusalsSeen) -> None:
        self.refusals.replace({TOTALS: Refusals(fact.reasons)})

    # What happened.

    def _on_task_began(self, now: Observation, fact: facts.TaskBegan) -> None:
        text = f"Round {fact.round}, task {fact.number} begins: {fact.task}."
        self._board.notify(now.at, "", text, weight=Weight.MAJOR)
        self._set_totals(round=fact.round, number=fact.number, task=fact.task)
        self._set_totals(paused=False, finished=False)

    def _on_task_paused(self, now: Observation, fact: facts.TaskPaused) -> None:
        self._board.notify(now.at, "", "The lecturer has paused the contest.", weight=Weight.MAJOR)
        self._set_totals(paused=True)

    def _on_finished(self, now: Observation, fact: facts.ContestFinished) -> None:
        self._board.notify(now.at, "", FINISHED, weight=Weight.MAJOR)
        self._set_totals(paused=True, finished=True)

    def _on_contest_reached(self, now: Observation, fact: ContestReached) -> None:
        self._board.set_linked(now.node, now.at, linked=True)
        self._board.notify_of(now, " connected to the contest.")

    def _on_contest_lost(self, now: Observation, fact: ContestLost) -> None:
        self._board.set_linked(now.node, now.at, linked=False)
        self._board.notify_of(now, " lost the contest.", "bad")

    def _on_chain_replaced(self, now: Observation, fact: facts.ChainReplaced) -> None:
        text = f"{fact.name} had a longer branch: {plural(fact.blocks, 'block')} left the chain."
        self._board.notify(now.at, "", text, "bad", Weight.NOTABLE)
        self.attacks.append(Attack(now.at, fact.word, fact.name, fact.blocks))


def _block_rows(seen: tuple[BlockSeen, ...], *, best: bool) -> dict[str, Block]:
    return {
        row.id: Block(row.id, row.parent, row.height, row.finder, row.at, best, undecided=row.ties)
        for row in seen[-BLOCKS_MAX:]
    }


def _blocks_in_attack(person: PersonStatistics) -> float:
    if person.total_rank:
        return person.attack_blocks
    # Earlier recordings have neither of these fields.
    return max(0.0, sum(person.task_points[ATTACK - 1 :]) - person.replaced)
