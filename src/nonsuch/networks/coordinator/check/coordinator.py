"""The steps for a coordinator. The checker plays its agents.

The task's coordinator speaks only every 15 s, and only its next header tells what it has accepted.
With a new process for each step, the check would take minutes. So the first step plays the opening
of the first history, which has all that the other steps ask for. Only if that fails, it plays their
plain rounds too, and keeps the findings:

    a header ──a solution──▶ a header ──an unsolved header, a foreign parent──▶ a header
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from nonsuch.checking import Advice, Role, Trial, Wrong, history_step, step
from nonsuch.checking.results import Finding
from nonsuch.networks.coordinator.check import coordinator_histories
from nonsuch.networks.coordinator.check.coordinator_histories import (
    Event,
    Joins,
    Lie,
    Lies,
    Solves,
    first_rounds,
)
from nonsuch.networks.coordinator.check.history_player import Ignored, Player
from nonsuch.networks.coordinator.header import VERSION
from nonsuch.networks.coordinator.wire import HeaderWire

HISTORIES = 3

ROUNDS_BY_PERIOD = {0.65: coordinator_histories.ROUNDS, 1.6: 6}
"""The rounds of a history, by the most seconds between headers. No usual period is near these."""

PROMPT_SECONDS = 0.4
"""A coordinator that sends a header this soon after each solution plays all rounds with one."""


def _lies(first_agent: int, *lies: Lie) -> list[Event]:
    """Each lie comes from a new agent, since the coordinator may disconnect it."""
    pairs = ((Joins(agent), Lies(agent, lie)) for agent, lie in enumerate(lies, first_agent))
    return [event for pair in pairs for event in pair]


class CoordinatorRole(Role):
    """A coordinator sends headers to all agents, and builds on their solutions."""

    usual_port = HeaderWire.service.port
    together = HISTORIES
    limits_computing = True

    @step("All agents get a header: 108 bytes, with nonce 0", weight=2)
    async def header(self, trial: Trial) -> None:
        """Also plays the rounds of the other steps."""
        self._findings: dict[str, Finding] = {}
        self._failure: Finding | None = None
        player = await self._opening(trial) or await self._plain_rounds(trial)
        if player.chain.unlinked:
            self._findings["parent"] = player.chain.unlinked
        self._plan(trial, player)
        first = player.firsts[0]
        if all(header.nonce for header in player.firsts):
            text = f"Your first header has the nonce {first.nonce}. The task sets it to 0."
            raise Wrong(text, sent="", came=str(first), goes_on=True)
        if first.version != VERSION:
            text = f"Your header has version {first.version}. The task's agents write {VERSION}."
            raise Advice(text, sent="", came=str(first))

    @step("After a solution, the next header names its hash", header, weight=2)
    async def next_(self, _: Trial) -> None:
        """The first plain round."""
        self._tell("next")

    @step("A header above the target does not become a block", next_, weight=2)
    async def false(self, _: Trial) -> None:
        """The second plain round."""
        self._tell("false")

    @history_step(
        "In random histories, each valid answer extends the chain, and no other does",
        false,
        draw=coordinator_histories.draw,
        possible=coordinator_histories.possible,
        count=HISTORIES,
        weight=2,
    )
    async def histories(self, trial: Trial, history: Sequence[Event]) -> None:
        """As many rounds as the coordinator's speed allows."""
        if history in self._unplayed:
            return
        if failure := self._failure:
            self._failure = None  # A replay must be a real one.
            raise failure
        player = Player(trial, is_thorough=True)
        await player.start()
        rounds = first_rounds(history, self._rounds)
        await player.play(rounds, skips_idle_rounds=self._skips_idle_rounds)

    @step("A solution with an old or unknown parent does not become a block", false, advice=True)
    async def parent(self, _: Trial) -> None:
        """The second plain round too."""
        self._tell("parent")

    def _tell(self, name: str) -> None:
        if name in self._findings:
            raise self._findings[name]

    async def _opening(self, trial: Trial) -> Player | None:
        """The player, if the coordinator has passed."""
        player = Player(trial, is_thorough=True)
        await player.start()
        try:
            await player.play(
                first_rounds(_history(trial.seed), coordinator_histories.OPENING_ROUNDS)
            )
        except Finding as finding:
            if not player.has_heard:
                raise
            self._failure = finding
            await player.stop()
            return None
        return player

    async def _plain_rounds(self, trial: Trial) -> Player:
        player = Player(trial, is_thorough=False)
        await player.start()
        await player.play([Joins(1), Joins(2)])
        playing = "next"
        try:
            try:
                await player.play([Solves(1)])
            except Ignored:  # The coordinator may hash wrongly.
                await player.play([*_lies(3, Lie.HASHED_ONCE, Lie.REVERSED), Solves(1)])
            playing = "false"
            # A coordinator may keep its first answer, or its last.
            await player.play(_lies(5, Lie.ABOVE, Lie.LATE, Lie.FOREIGN, Lie.ABOVE))
        except Finding as finding:
            self._findings[playing] = finding
        return player

    def _plan(self, trial: Trial, player: Player) -> None:
        """Choose what the step `histories` plays, so that it takes only some seconds."""
        has_passed = self._failure is None
        quick = [rounds for most, rounds in ROUNDS_BY_PERIOD.items() if player.period <= most]
        self._skips_idle_rounds = has_passed and not quick and player.delay <= PROMPT_SECONDS
        slow = (
            coordinator_histories.ROUNDS
            if self._skips_idle_rounds
            else coordinator_histories.OPENING_ROUNDS
        )
        self._rounds = max(quick, default=slow)
        is_slow = self._rounds == coordinator_histories.OPENING_ROUNDS
        first, *others = map(_history, range(trial.seed, trial.seed + HISTORIES))
        self._unplayed = [first] * (is_slow and has_passed)
        self._unplayed += others * (is_slow or trial.has_fixed_ports)


def _history(seed: int) -> tuple[Event, ...]:
    return tuple(coordinator_histories.possible(coordinator_histories.draw(Random(seed))))
