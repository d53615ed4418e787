"""The steps for a coordinator. The checker plays its agents.

The task's coordinator speaks only every 15 s, and only its next header shows what it has accepted.
With a new process for each step, the check would take minutes. So the first step plays the opening
of the first history, which has all that the other steps ask for. Only if that fails, it plays their
plain rounds too, and keeps the findings:

    header ──a solution──▶ header ──an unsolved header──▶ header ──a foreign parent──▶ header
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

from nonsuch.checking import Advice, Role, Trial, Wrong, history_step, step
from nonsuch.checking.results import Finding
from nonsuch.extras.homework.coordinator.coordinator_histories import (
    OPENING_ROUNDS,
    ROUNDS,
    Event,
    Joins,
    Lie,
    Lies,
    Solves,
    draw,
    drop_impossible,
    first_rounds,
)
from nonsuch.extras.homework.coordinator.history_player import AgentsPlayer, Ignored
from nonsuch.networks.coordinator.header import VERSION
from nonsuch.networks.coordinator.wire import HeaderWire

HISTORIES = 3

ROUNDS_BY_PERIOD = {0.65: ROUNDS, 1.6: 6}
"""The rounds of a history, by the most seconds between headers. No usual period is near these."""

PROMPT_SECONDS = 0.4
"""A coordinator that sends a header this soon after each solution plays all rounds with one."""


def _new_liar_events(first_agent: int, *lies: Lie) -> list[Event]:
    """Each lie comes from a new agent, since the coordinator may disconnect it."""
    pairs = ((Joins(agent), Lies(agent, lie)) for agent, lie in enumerate(lies, first_agent))
    return [event for pair in pairs for event in pair]


class CoordinatorRole(Role):
    """A coordinator sends headers to all agents, and builds on their solutions."""

    usual_port = HeaderWire.service.port
    together = HISTORIES
    limits_computing = True

    # The first step leaves these for the others.
    _step_findings: dict[str, Finding]  # Those of the plain rounds, by the step that raises each.
    _opening_finding: Finding | None  # The first history that is played raises it instead.
    _skipped_histories: list[tuple[Event, ...]]  # They pass without being played.

    @step("All agents get a header: 108 bytes, with nonce 0", weight=2)
    async def header(self, trial: Trial) -> None:
        """Also plays the rounds of the other steps."""
        self._step_findings = {}
        self._opening_finding = None
        player = await self._play_first_rounds(trial) or await self._play_plain_rounds(trial)
        if player.chain.unlinked:
            self._step_findings["parent"] = player.chain.unlinked
        self._plan_histories(trial, player)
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
        self._raise_saved_finding("next")

    @step("A header above the target does not become a block", next_, weight=2)
    async def false(self, _: Trial) -> None:
        """The second plain round."""
        self._raise_saved_finding("false")

    @history_step(
        "In random histories, each valid answer extends the chain, and no other does",
        false,
        draw=draw,
        possible=drop_impossible,
        count=HISTORIES,
        weight=2,
    )
    async def histories(self, trial: Trial, history: Sequence[Event]) -> None:
        """As many rounds as the coordinator's speed allows."""
        if history in self._skipped_histories:
            return
        if failure := self._opening_finding:
            self._opening_finding = None  # A replay must be a real one.
            raise failure
        player = AgentsPlayer(trial, is_thorough=True)
        await player.start()
        rounds = first_rounds(history, self._rounds)
        if "parent" in self._step_findings:  # It is only advice, even if the program crashes.
            rounds = [e for e in rounds if not (isinstance(e, Lies) and e.lie is Lie.FOREIGN)]
        await player.play(rounds, skips_idle_rounds=self._skips_idle_rounds)

    @step("A solution with an old or unknown parent does not become a block", false, advice=True)
    async def parent(self, _: Trial) -> None:
        """The third plain round."""
        self._raise_saved_finding("parent")

    def _raise_saved_finding(self, name: str) -> None:
        if name in self._step_findings:
            raise self._step_findings[name]

    async def _play_first_rounds(self, trial: Trial) -> AgentsPlayer | None:
        """The player, if the coordinator has passed."""
        player = AgentsPlayer(trial, is_thorough=True)
        await player.start()
        try:
            await player.play(first_rounds(_history_for_seed(trial.seed), OPENING_ROUNDS))
        except Finding as finding:
            if not player.has_heard:
                raise
            self._opening_finding = finding
            await player.stop()
            return None
        return player

    async def _play_plain_rounds(self, trial: Trial) -> AgentsPlayer:
        player = AgentsPlayer(trial, is_thorough=False)
        await player.start()
        await player.play([Joins(1), Joins(2)])
        playing = "next"
        try:
            try:
                await player.play([Solves(1)])
            except Ignored:  # The coordinator may hash wrongly.
                await player.play([*_new_liar_events(3, Lie.HASHED_ONCE, Lie.REVERSED), Solves(1)])
            playing = "false"
            # A coordinator may keep its first answer, or its last.
            await player.play(_new_liar_events(5, Lie.ABOVE, Lie.LATE, Lie.ABOVE))
            playing = "parent"
            await player.play(_new_liar_events(8, Lie.FOREIGN))
        except Finding as finding:
            self._step_findings[playing] = finding
        return player

    def _plan_histories(self, trial: Trial, player: AgentsPlayer) -> None:
        """Choose what the step `histories` plays, so that it takes only some seconds."""
        has_passed = self._opening_finding is None
        quick = [rounds for most, rounds in ROUNDS_BY_PERIOD.items() if player.period <= most]
        self._skips_idle_rounds = has_passed and not quick and player.delay <= PROMPT_SECONDS
        slow = ROUNDS if self._skips_idle_rounds else OPENING_ROUNDS
        self._rounds = max(quick, default=slow)
        is_slow = self._rounds == OPENING_ROUNDS
        first, *others = map(_history_for_seed, range(trial.seed, trial.seed + HISTORIES))
        is_first_played = is_slow and has_passed  # The opening was all that it would play.
        self._skipped_histories = [first] if is_first_played else []
        if is_slow or trial.has_fixed_ports:
            self._skipped_histories += others


def _history_for_seed(seed: int) -> tuple[Event, ...]:
    return tuple(drop_impossible(draw(Random(seed))))
