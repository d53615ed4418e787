"""The rows of the table: one for each person, with its rank, its speed, and what luck explains."""

from __future__ import annotations

import math
from collections.abc import Mapping

from nonsuch.extras.contest.judge import Judge
from nonsuch.extras.contest.lesson import Lesson
from nonsuch.extras.contest.marks import ATTACK, TASKS, points_text, ranking, ranks
from nonsuch.extras.contest.messages import Standings
from nonsuch.extras.contest.people import People, Player
from nonsuch.extras.contest.statistics import ContestStatistics, PersonStatistics, Presence
from nonsuch.support.basics.confidence_intervals import NORMAL_95

BLOCKS_SHOWN = 10
"""Blocks that clients of NameChain get."""


class Scoreboard:
    """Describes the contest to people."""

    def __init__(self, people: People, lesson: Lesson) -> None:
        self._people = people
        self._lesson = lesson
        self._marks = lesson.marked.marks
        self._rows: tuple[tuple[str, ...], ...] = ()
        self._rows_key: tuple[int, ...] = ()

    @property
    def shown(self) -> Judge:
        """The judge of the chain on the page: the second one while only its players take part."""
        marked, outside = self._lesson.judges
        return outside if outside.is_played() and not marked.is_played() else marked

    def scores(self) -> tuple[tuple[str, ...], ...]:
        """Rank, name in blocks, and points, as text."""
        marks = self._marks
        key = len(marks.answers), marks.stage.round, len(self._people.by_word)
        if key != self._rows_key:
            self._rows_key = key
            self._rows = tuple(
                (str(rank), word, points_text(standing.total))
                for rank, word, standing in ranking(marks, self._people.names, marks.stage.round)
            )
        return self._rows

    def namechain(self) -> Standings:
        """The blocks of all people, as clients of NameChain see them."""
        standings = self._marks.rounds.get(self._marks.stage.round, {})
        scores = ((word, row.blocks) for word, row in standings.items() if row.blocks)
        return Standings(
            tuple(sorted(scores, key=lambda row: (-row[1], row[0]))),
            tuple(entry.block.text for entry in self._marks.last(BLOCKS_SHOWN) if entry.height),
        )

    def statistics(
        self, now: float, unix: float, counts: Mapping[str, int], connections: int
    ) -> ContestStatistics:
        """The state of the contest."""
        lesson, shown, stage = self._lesson, self.shown, self._marks.stage
        names = self._people.names
        ranked = ranking(self._marks, names, stage.round)
        work = math.fsum(standing.hashes[ATTACK - 1] for _, _, standing in ranked)
        total_ranks = ranks({word: self._marks.total(word) for word in names}, names)
        people = tuple(
            self._person_statistics(self._people.by_word[word], rank, total_ranks[word], now, work)
            for rank, word, _ in ranked
        )
        return ContestStatistics(
            round=stage.round,
            number=stage.task,
            task=TASKS[stage.task],
            paused=stage.paused,
            finished=stage.finished,
            most=lesson.marked.tasks.most,
            marks_all=lesson.settings.marks_all,
            is_outside=shown is lesson.outside,
            height=shown.marks.tip.height,
            tip=shown.marks.tip.block.id.hex(),
            bits=shown.tasks.bits(unix),
            answers=len(lesson.results.answers),
            refused=counts["refused"],
            connections=connections,
            here=sum(bool(player.sessions) for player in self._people),
            people=people,
        )

    def _person_statistics(
        self, player: Player, rank: int, total_rank: int, now: float, work: float
    ) -> PersonStatistics:
        """A person's points, and what its own program does; without one, what its others do."""
        (marked, outside), word = self._lesson.judges, player.word
        is_outside = outside.has_player(player) and not marked.has_player(player)
        judge = outside if is_outside else marked
        standing, played = marked.marks.peek_standing(word), judge.marks.peek_standing(word)
        agent = player.agent if self._lesson.judge_of(player.agent) is judge else ""
        return PersonStatistics(
            rank=rank,
            name=player.person.name,
            word=word,
            kind=player.person.kind or agent,
            presence=_presence_of(player, judge, now),
            heard_at=round(player.heard_unix, 1),
            connections=len(player.sessions),
            points=standing.total,
            task_points=standing.marks,
            total=marked.marks.total(word),
            total_rank=total_rank,
            outside=outside.marks.peek_standing(word).total,
            blocks=played.blocks,
            luck=round(NORMAL_95 * math.sqrt(played.blocks), 1),
            hashes=math.fsum(played.hashes),
            rate=float(f"{judge.activities.rate(word, now):.2g}"),
            attack_blocks=round(standing.points[ATTACK - 1]) - standing.replaced,
            replaced=standing.replaced,
            longest_attack=standing.longest_attack,
            share=round(standing.hashes[ATTACK - 1] / work, 4) if work else 0.0,
            refused=player.refused,
            refusal=player.refusal,
            refusal_at=round(player.refused_unix, 1),
            muted=player.muted,
        )


def _presence_of(player: Player, judge: Judge, now: float) -> Presence:
    if judge.tasks.is_done(player.word):
        return "done"
    if not player.sessions and not (player.is_visitor and player.word in judge.activities):
        return "left" if player.heard_unix else "absent"
    if player.refusal and not judge.marks.stage.paused:
        return "refused"
    return judge.activities.presence(player.word, now)
