"""The judge of a chain: it gives work to its players, and judges their answers.

An answer is on disk before it is acknowledged, so a point that a student has seen is never lost.
`Marks` computes the points from the records alone; `Tasks` says what an answer needs.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import structs

from nonsuch.core import BaseCore
from nonsuch.extras.class_lists.cells import word_of
from nonsuch.extras.contest import facts
from nonsuch.extras.contest.activity import Activities
from nonsuch.extras.contest.blocks import Refusal, split, target_of
from nonsuch.extras.contest.marks import FIND, TASKS, TEXTS, Outcome, Results
from nonsuch.extras.contest.messages import Accepted, Refused
from nonsuch.extras.contest.people import People, Player
from nonsuch.extras.contest.records import ANSWERS_SUBJECT, PEOPLE_SUBJECT, Answer
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.tasks import Tasks

ANSWERS_MAX = 2**18
"""A contest refuses further answers. Fifty people send about 60,000 an hour in the task *fast*."""

PAUSED = Refused("pause", "the lecturer has paused the contest; wait for the next WORK")
ENDED = Refused("end", "the lecturer has finished the contest; SCORE shows the points")
MUTED = Refused("mute", "the lecturer has muted you; ask why")


class Judge:
    """Runs one of the two chains of a `Lesson`, with the `core` that owns it."""

    def __init__(
        self,
        core: BaseCore,
        settings: ContestSettings,
        people: People,
        results: Results,
        *,
        is_outside: bool,
    ) -> None:
        self._core = core
        self._settings = settings
        self._people = people
        self._results = results
        self.is_outside = is_outside
        self.marks = results.outside if is_outside else results.marks
        if is_outside:
            settings = structs.replace(settings, points_max=ContestSettings().points_max)
        self.tasks = Tasks(settings, self.marks)
        self.activities = Activities()

    @property
    def at(self) -> float:
        """The Unix time for records, in milliseconds."""
        return round(self._core.unix, 3)

    # The players.

    def sessions_of(self, player: Player) -> list[int]:
        """The connections of a person that play on this chain."""
        return [number for number, outside in player.sessions.items() if outside == self.is_outside]

    def has_player(self, player: Player) -> bool:
        """Whether a person plays on this chain, or has answered in the present task."""
        has_answered = self.marks.peek_standing(player.word).hashes[self.marks.stage.task - 1]
        return bool(has_answered or self.sessions_of(player))

    def is_played(self) -> bool:
        """Whether this chain `has_player` any person."""
        return any(map(self.has_player, self._people))

    # The tasks.

    def resume(self) -> None:
        """All records are read: go on with the zero bits of the last block."""
        self.tasks.restore()
        self.on_stage_changed()

    def begin(self) -> None:
        """A task has begun: measure all speeds anew."""
        self.activities = Activities()
        for player in filter(self.sessions_of, self._people):
            player.refusal = ""
            self.activities.join(player.word, self._core.now)
        self.on_stage_changed()

    def on_stage_changed(self) -> None:
        """The task has stopped, or goes on: send all players their work or the reason."""
        self.tasks.begin(self.at)
        self.activities.set_paused(self._core.now, paused=self.marks.stage.paused)
        for player in self._people:
            self.send_work_or_halt(player, self.sessions_of(player))
        self._schedule_lower_bits()

    # Work.

    def _halt_reason_of(self, player: Player) -> Refused | None:
        stage = self.marks.stage
        if player.muted:
            return MUTED
        if stage.finished:
            return ENDED
        return PAUSED if stage.paused else None

    def send_work_or_halt(self, player: Player, sessions: Sequence[int]) -> None:
        """Send a player its work, or the reason why it must wait."""
        halt = self._halt_reason_of(player)
        if halt is None:
            self.send_work(player, sessions)
        else:
            for number in sessions:
                self._core.send(number, halt)

    def _send_work_to_all(self) -> None:
        for player in self._people:
            self.send_work(player, self.sessions_of(player))
        self._schedule_lower_bits()

    def send_work(self, player: Player, sessions: Sequence[int]) -> None:
        """Send a player its work, at these connections."""
        if not sessions or self._halt_reason_of(player) is not None:
            return
        if (work := self.tasks.work(player.word, self.at)) is not None:
            for number in sessions:
                self._core.send(number, work)

    def _schedule_lower_bits(self) -> None:
        """Plan the time when a block needs fewer zero bits, if none comes."""
        self._core.at(self._core.now + self.tasks.changes_at(self.at) - self.at, self._lower_bits)

    def _lower_bits(self) -> None:
        if any(map(self.sessions_of, self._people)):
            self._core.emit(facts.ZeroBitsChanged(self.tasks.bits(self.at)))
            self._send_work_to_all()
        else:
            self.tasks.restart_clock(self.at)  # The next players begin where the last ones were.
            self._schedule_lower_bits()

    # Answers.

    def require_running(self, player: Player) -> None:
        """Raise `Refusal` if this player's answers do not count now."""
        if (halt := self._halt_reason_of(player)) is not None:
            raise Refusal(halt.rule, halt.why)

    def judge(self, player: Player, text: str, session: int, by: str) -> None:
        """Judge an answer that came from this connection. Raises `Refusal` if it does not count."""
        self.require_running(player)
        player.heard_unix = self._core.unix
        self._validate_submission(text, player)
        tip, answer = self.marks.tip, self.tasks.answer(player.word, text, self.at)
        answer = structs.replace(answer, by=by, outside=self.is_outside, most=self.tasks.most)
        outcome = self._results.add(answer)
        self._save_answer(player, answer)
        has_new_tip = self.marks.tip is not tip
        has_new_bits = self.tasks.on_answer_counted(player.word, self.at, is_block=has_new_tip)
        self._core.send(session, self._acceptance_reply(player, outcome))
        self._emit_facts(player, outcome, answer, self.at - tip.block.at)
        if has_new_tip:
            self._send_work_to_all()
        elif has_new_bits or answer.task == FIND:
            self.send_work(player, self.sessions_of(player))
        else:
            # Many programs send an answer, and then wait for work.
            self.send_work(player, [session])

    def _validate_submission(self, text: str, player: Player) -> None:
        if len(self.marks.answers) >= ANSWERS_MAX:
            raise Refusal("full", "the contest cannot keep more answers; tell the lecturer")
        if len(text) > self._settings.block_characters_max:
            most = self._settings.block_characters_max
            raise Refusal(
                "block", f"the block has {len(text)} characters; at most {most} are allowed"
            )
        parts = split(text)
        if parts.name != player.word:
            small = " in lower case" if word_of(parts.name) == player.word else ""
            why = f"the block says {parts.name[:40]}; write {player.word}{small}"
            public = f"the second word is not your name; write the one after OK task{small}"
            raise Refusal("name", why, public)

    def _save_answer(self, player: Player, answer: Answer) -> None:
        """Write an answer to disk, and a person whose name was not known before."""
        if player.word not in self._people.by_word:
            self._people.enter(player)
            self.save_person(player)
        self._core.keep(ANSWERS_SUBJECT, answer)
        player.refusal = ""
        self._core.counts["answers"] += 1
        self.activities.count_answer(player.word, self._core.now, target_of(answer.bits).work)

    def save_person(self, player: Player) -> None:
        """Write a person to disk."""
        self._core.replace(f"{PEOPLE_SUBJECT} {player.word}", player.record)

    def _acceptance_reply(self, player: Player, outcome: Outcome) -> Accepted:
        """The height of a block, or how many texts are found."""
        marks, entry = self.marks, outcome.block
        if entry is not None and entry is not marks.tip:
            return Accepted(entry.height, "side")
        if entry is not None:
            replaced = f"replaced {outcome.replaced}" if outcome.replaced else ""
            return Accepted(entry.height, replaced)
        if marks.stage.task != FIND:
            return Accepted(marks.tip.height, "share")
        count = len(marks.standing(player.word).texts)
        return Accepted(count, "all found" if count == TEXTS else "")

    def _emit_facts(self, player: Player, outcome: Outcome, answer: Answer, seconds: float) -> None:
        name, word, entry = player.person.name, player.word, outcome.block
        by, outside = answer.by, answer.outside
        if entry is None:
            points = round(outcome.points, 6)
            self._core.emit(facts.AnswerAccepted(word, TASKS[answer.task], points, by, outside))
            return
        block, is_best = entry.block, entry is self.marks.tip
        position = block.id.hex(), block.parent.hex(), entry.height
        seconds = max(0.0, round(seconds, 3))
        fields = *position, word, answer.chain_bits, seconds, is_best
        self._core.emit(facts.BlockAccepted(*fields, by, outside))
        if outcome.replaced:
            self._core.emit(facts.ChainReplaced(name, word, entry.height, outcome.replaced))
