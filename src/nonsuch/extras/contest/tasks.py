"""What each player should search now, and how many zero bits its answers need.

In *find* the texts get harder, so that students see what one more zero bit costs. In *mine* all
players search the next block. In *fast* each player also has a lower number of bits of its own, so
that a share comes every few seconds: then points measure speed, and luck hardly counts. In *attack*
the number of bits stays the same, because an attacker must know it for blocks that it holds back.
"""

from __future__ import annotations

import math
from collections.abc import Set

import msgspec

from nonsuch.extras.contest.difficulty import Retargeter
from nonsuch.extras.contest.marks import ATTACK, FAST, FIND, START, TEXTS, Marks, texts_of
from nonsuch.extras.contest.messages import Work
from nonsuch.extras.contest.records import RULES, Answer, Stage
from nonsuch.extras.contest.settings import ContestSettings

FIND_BITS = (8, 10, 12, 14, 16)
"""Zero bits of the texts in *find*: 65,536 hashes for the last one, a minute in a shell."""

START_BITS = 20
"""Zero bits of the first block. The number soon follows the speed of the class."""

SHARE_SECONDS = 3.0
"""The intended time between two shares of a player."""

SHARE_BITS = 16
"""Zero bits of a player's first share."""

SHARE_CHANGE = 0.8
"""A player's number of bits changes only if another one fits better by this much. So it is rare
that a share comes too late for its number."""


class _ShareBits(msgspec.Struct, eq=False):
    """The zero bits that the shares of one player need."""

    retargeter: Retargeter
    bits: int = SHARE_BITS

    def adapt(self, unix: float, most: int) -> bool:
        """Follow the speed of the player. Returns whether the number of bits has changed."""
        before, exact = self.bits, self.retargeter.exact_level(unix)
        if abs(exact - before) > SHARE_CHANGE:
            self.bits = round(exact)
        self.bits = min(self.bits, most)
        return self.bits != before


class Tasks:
    """The present task. All times are Unix times, as in the records."""

    def __init__(self, settings: ContestSettings, marks: Marks) -> None:
        self._settings = settings
        self._marks = marks
        self._retargeter = Retargeter(settings.block_seconds, settings.zero_bits or START_BITS, 0.0)
        self._shares: dict[str, _ShareBits] = {}

    def restore(self) -> None:
        """All records are read: go on with the zero bits of the last block."""
        later = (past for past in reversed(self._marks.answers) if past.task not in (START, FIND))
        self._retargeter.level = next((past.chain_bits for past in later), self._retargeter.level)

    def begin(self, unix: float) -> None:
        """A task begins, or goes on after a pause."""
        self._retargeter.begin(unix)
        self._shares = {}

    def restart_clock(self, unix: float) -> None:
        """Count the time from here on: no player is there."""
        self._retargeter.begin(unix)

    def new_stage(self, round_: int, task: int, unix: float) -> Stage:
        """The record of a task that begins."""
        return Stage(round_, task, self.bits(unix) if task == ATTACK else 0)

    def bits(self, unix: float) -> int:
        """The zero bits that the next block needs."""
        return self._settings.zero_bits or self._marks.stage.bits or self._retargeter.bits(unix)

    @property
    def most(self) -> int:
        """The maximum of a person's points. A task keeps that of its first answer."""
        stage, answers = self._marks.stage, self._marks.answers
        if answers and (answers[-1].round, answers[-1].task) == (stage.round, stage.task):
            return answers[-1].most
        return self._settings.points_max[stage.task - 1]

    def is_done(self, word: str) -> bool:
        """Whether a person can get no more points in this task."""
        task, most = self._marks.stage.task, self.most or math.inf
        most = min(most, TEXTS) if task == FIND else most
        return self._marks.peek_standing(word).points[task - 1] >= most

    def changes_at(self, unix: float) -> float:
        """The time when a block needs fewer bits, if none comes; infinite if it never does."""
        stage = self._marks.stage
        if self._settings.zero_bits or stage.bits or stage.task == FIND or stage.paused:
            return math.inf
        return self._retargeter.changes_at(unix)

    def work(self, word: str, unix: float) -> Work | None:
        """What a player should search; None if it has found all texts."""
        stage = self._marks.stage
        if stage.task == FIND:
            done = self._marks.peek_standing(word).texts
            left = (text for text in self._find_task_bits() if text not in done)
            return next((Work(text, self._find_task_bits()[text]) for text in left), None)
        bits = self.bits(unix)
        if stage.task == FAST:
            shares = self._share_bits_of(word, unix)
            shares.adapt(unix, bits)
            bits = shares.bits
        return Work(self._marks.tip.block.id.hex(), bits)

    def answer(self, word: str, text: str, unix: float) -> Answer:
        """The record of a player's answer, if it counts."""
        stage, bits = self._marks.stage, self.bits(unix)
        if stage.task == FIND:
            needed = self._find_task_bits().get(text.partition(" ")[0], 0)
            return Answer(unix, stage.round, stage.task, needed, 0, text, RULES)
        needed = bits
        if stage.task == FAST:
            # The number must not depend on the hash, or luck would pay.
            shares = self._shares.get(word)
            needed = SHARE_BITS if shares is None else shares.bits
        return Answer(unix, stage.round, stage.task, min(needed, bits), bits, text, RULES)

    def on_answer_counted(self, word: str, unix: float, *, is_block: bool) -> bool:
        """An answer was counted. Returns whether the player needs another number of bits now."""
        if is_block and not self._marks.stage.bits:
            self._retargeter.on_block(unix)
        if self._marks.stage.task != FAST:
            return False
        shares = self._share_bits_of(word, unix)
        shares.retargeter.on_block(unix)
        return shares.adapt(unix, self.bits(unix))

    def check(self, words: Set[str]) -> None:
        """Assert that only people with these names have shares."""
        assert self._shares.keys() <= words

    def _find_task_bits(self) -> dict[str, int]:
        return dict(zip(texts_of(self._marks.stage.round), FIND_BITS, strict=True))

    def _share_bits_of(self, word: str, unix: float) -> _ShareBits:
        shares = self._shares.get(word)
        if shares is None:
            shares = self._shares[word] = _ShareBits(Retargeter(SHARE_SECONDS, SHARE_BITS, unix))
        return shares
