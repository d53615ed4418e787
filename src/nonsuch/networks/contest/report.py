"""The rows of the table: one for each person, with its rank, its speed, and what luck explains."""

from __future__ import annotations

import math
from collections.abc import Mapping

import msgspec

from nonsuch.basics.intervals import NORMAL_95
from nonsuch.networks.contest.marks import ATTACK, TASKS, Marks, Standing, points_text, ranking
from nonsuch.networks.contest.messages import Standings
from nonsuch.networks.contest.people import People, Player
from nonsuch.networks.contest.statistics import ContestStatistics, PersonStatistics, Presence
from nonsuch.networks.contest.tasks import Tasks

SILENT_SECONDS = 10.0
SILENT_GAPS = 5.0
"""A person is silent after this many of its usual gaps between two blocks, and not before
`SILENT_SECONDS`. By chance, one in 150 gaps is as long."""

RATE_SECONDS_MIN = 5.0
"""A speed is measured over at least this time: the first answers alone say little about it."""

BLOCKS_SHOWN = 10
"""Blocks that clients of NameChain get."""


class _Activity(msgspec.Struct, eq=False):
    """What a person does in the present task. Times leave out pauses.

    `hashes` is the work that was proven before. `lines` are its answers, right or wrong.
    """

    since: float
    hashes: float
    lines: int = 0
    last: float = 0.0


class Reporter:
    """Describes the contest to people."""

    def __init__(self, people: People, marks: Marks, tasks: Tasks) -> None:
        self._people = people
        self._marks = marks
        self._tasks = tasks
        self._activities: dict[str, _Activity] = {}
        self._active_seconds = 0.0
        self._active_since: float | None = None
        self._rows: tuple[tuple[str, ...], ...] = ()
        self._rows_key: tuple[int, ...] = ()

    # Times.

    def begin(self, now: float) -> None:
        """A task begins: measure all speeds anew."""
        self._activities = {}
        self._active_seconds, self._active_since = 0.0, now
        for player in self._people:
            if player.sessions:
                self.hear(player, now)

    def pause(self, now: float, *, paused: bool) -> None:
        """Stop the time, or let it go on."""
        self._active_seconds = self._elapsed(now)
        self._active_since = None if paused else now

    def _elapsed(self, now: float) -> float:
        since = self._active_since
        return self._active_seconds + (0.0 if since is None else now - since)

    def hear(self, player: Player, now: float, *, answers: int = 0) -> None:
        """A person has joined, or has sent an answer."""
        elapsed, word = self._elapsed(now), player.word
        activity = self._activities.get(word)
        if activity is None:
            hashes = self._marks.standing(word).hashes[self._marks.stage.task - 1]
            activity = self._activities[word] = _Activity(elapsed, hashes)
        activity.lines += answers
        activity.last = elapsed

    # The table.

    def _ranked(self) -> list[tuple[int, Player, Standing]]:
        people = self._people.by_word
        names = {word: player.person.name for word, player in people.items()}
        rows = ranking(self._marks, names, self._marks.stage.round)
        return [(rank, people[word], standing) for rank, word, standing in rows]

    def scores(self) -> tuple[tuple[str, ...], ...]:
        """Rank, name in blocks, and points, as text."""
        key = len(self._marks.answers), self._marks.stage.round, len(self._people.by_word)
        if key != self._rows_key:
            self._rows_key = key
            self._rows = tuple(
                (str(rank), player.word, points_text(standing.total))
                for rank, player, standing in self._ranked()
            )
        return self._rows

    def namechain(self) -> Standings:
        """The blocks of all people, as clients of NameChain see them."""
        standings = self._marks.rounds.get(self._marks.stage.round, {})
        scores = ((word, each.blocks) for word, each in standings.items() if each.blocks)
        return Standings(
            tuple(sorted(scores, key=lambda row: (-row[1], row[0]))),
            tuple(each.block.text for each in self._marks.last(BLOCKS_SHOWN) if each.height),
        )

    def statistics(
        self, now: float, unix: float, counts: Mapping[str, int], connections: int
    ) -> ContestStatistics:
        """The state of the contest."""
        marks, stage = self._marks, self._marks.stage
        ranked, elapsed = self._ranked(), self._elapsed(now)
        work = math.fsum(standing.hashes[ATTACK - 1] for _, _, standing in ranked)
        people = tuple(
            self._described(rank, player, standing, elapsed, work)
            for rank, player, standing in ranked
        )
        return ContestStatistics(
            round=stage.round,
            number=stage.task,
            task=TASKS[stage.task],
            paused=stage.paused,
            height=marks.tip.height,
            tip=marks.tip.block.id.hex(),
            bits=self._tasks.bits(unix),
            answers=len(marks.answers),
            refused=counts["refused"],
            connections=connections,
            here=sum(bool(each.sessions) for each in self._people),
            people=people,
        )

    def _described(
        self, rank: int, player: Player, standing: Standing, elapsed: float, work: float
    ) -> PersonStatistics:
        task = self._marks.stage.task
        activity = self._activities.get(player.word)
        rate = 0.0
        if activity is not None:
            seconds = max(RATE_SECONDS_MIN, elapsed - activity.since)
            rate = (standing.hashes[task - 1] - activity.hashes) / seconds
        return PersonStatistics(
            rank=rank,
            name=player.person.name,
            word=player.word,
            kind=player.person.kind or player.agent,
            presence=self._presence(player, activity, elapsed),
            heard_at=round(player.heard_unix, 1),
            connections=len(player.sessions),
            points=round(standing.total, 3),
            task_points=tuple(round(each, 3) for each in standing.points),
            blocks=standing.blocks,
            luck=round(NORMAL_95 * math.sqrt(standing.blocks), 1),
            hashes=math.fsum(standing.hashes),
            rate=float(f"{rate:.2g}"),
            replaced=standing.replaced,
            longest_attack=standing.longest_attack,
            share=round(standing.hashes[ATTACK - 1] / work, 4) if work else 0.0,
            refused=player.refused,
            refusal=player.refusal,
            refusal_at=round(player.refused_unix, 1),
            muted=player.muted,
        )

    def _presence(self, player: Player, activity: _Activity | None, elapsed: float) -> Presence:
        if not player.sessions and not (player.is_visitor and activity is not None):
            return "left" if player.heard_unix else "absent"
        if activity is None or not activity.lines:
            return "connected"
        gap = (activity.last - activity.since) / activity.lines
        silent_seconds = max(SILENT_SECONDS, SILENT_GAPS * gap)
        return "silent" if elapsed - activity.last > silent_seconds else "mining"
