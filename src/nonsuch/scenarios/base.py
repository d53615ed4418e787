"""What all scenarios share: a simulated network, its faults, and their end.

Each scenario adds its nodes to the simulation, draws faults for them, and checks afterwards what
must hold. A failure names the command that repeats it.
"""

from __future__ import annotations

import random
import traceback
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping
from functools import partial
from typing import TypedDict

import msgspec

from nonsuch.errors import NonsuchError
from nonsuch.reporting import Fact
from nonsuch.scenarios.plans import Plan
from nonsuch.scenarios.reports import Incident, Report
from nonsuch.sim.network import HOSTILE, LAN, PERFECT, Conditions
from nonsuch.sim.world import Ranks, Told, World

TRACE_LINES = 60
"""Number of latest events and effects to show after a failure."""

STREAMS: Mapping[str, Conditions] = {"perfect": PERFECT, "lan": LAN, "hostile": HOSTILE}
"""Conditions for networks of connections."""


SYNC_SECONDS = (0.004, 1.0)
"""Time to write to disk. With a slow disk, many crashes come between a decision and its record."""

CRASH_DELAY_SECONDS_MAX = 1.0
"""Longest time from a decision to a planned crash: before, during or after the write."""

WATCH_SECONDS = 0.25
"""Time between two checks of a bound on progress. The bounds are several seconds."""


class Broken(NonsuchError):
    """A check has failed. The notes say how to repeat it."""


class BaseStory(msgspec.Struct, frozen=True):
    """The result of a successful run. `network` names the conditions of the network."""

    seed: int
    network: str
    cheats: tuple[str, ...]
    events: int
    seconds: float
    trace_hash: str


class MachineClock(TypedDict):
    """Arguments of `World.add` for a machine's clock."""

    clock_rate: float
    clock_offset_seconds: float


def random_clock(rng: random.Random) -> MachineClock:
    """A clock that is wrong, and slightly too fast or too slow."""
    rate, offset_seconds = rng.uniform(0.98, 1.02), rng.uniform(-1000, 1000)
    return {"clock_rate": rate, "clock_offset_seconds": offset_seconds}


class Scenario[S: BaseStory](ABC):
    """One run of a scenario. `nonsuch simulate` calls it `network`; `plan` is its kind.

    `rng` draws the nodes and their faults. The simulation itself has its own generator. Of the
    drawn faults, only those whose numbers are in `kept_faults` happen; with None, all happen.
    """

    network: str
    plan: Plan
    conditions = STREAMS
    trouble_seconds = 60.0
    faults_max = 10
    kept_faults: Container[int] | None = None

    def __init__(self, seed: int, ranks: Ranks | None = None) -> None:
        self.seed = seed
        self.rng = random.Random(f"{self.network} {seed}")
        self.cheats: tuple[str, ...] = ()
        self._crash_seconds: float | None = None
        self._conditions_name = self.rng.choice(list(self.conditions))
        self.run_report = Report(self._conditions_name)
        self._has_bounded_waits = False
        self.world = World(
            seed,
            self.conditions[self._conditions_name],
            observe=self.hear,
            trace_lines=TRACE_LINES,
            ranks=ranks,
        )

    def run(self) -> S:
        """Run the scenario. Raises `Broken`, or the error of a core's own check."""
        try:
            story = self.play()
        except Exception as error:
            if not hasattr(error, "__notes__"):  # Errors from inside the simulation have a trace.
                error.add_note("\n".join(self.world.trace()))
            error.add_note(f"(network {self._conditions_name}, cheats {self.cheats})")
            error.add_note(f"repeat it with: {self._repeating_command()}")
            raise
        if self._has_bounded_waits:
            self.note_held("progress never stalls without a fault")
        return story

    def _repeating_command(self) -> str:
        return f"nonsuch simulate --network {self.network} --seed {self.seed}"

    @abstractmethod
    def play(self) -> S:
        """Let faults happen, end them, then check what must hold."""

    @abstractmethod
    def draw_fault(self) -> Callable[[], object]:
        """Draw a fault for a node."""

    def hear(self, told: Told) -> None:  # noqa: B027 (a scenario may need no facts)
        """Called for each fact that a core reports."""

    def member_names(self, count: int) -> list[str]:
        """The names of the first `count` members."""
        return [self.plan.name(number + 1) for number in range(count)]

    def story_fields(self) -> tuple[int, str, tuple[str, ...], int, float, str]:
        """The first fields of a `BaseStory`."""
        world = self.world
        ends = world.events, world.seconds, world.trace_hash
        return self.seed, self._conditions_name, self.cheats, *ends

    def facts_of[F: Fact](self, kind: type[F]) -> Iterator[tuple[str, F]]:
        """The facts of one kind, and the node that has reported each of them."""
        return ((name, fact) for _, name, fact in self.world.facts if isinstance(fact, kind))

    def count_facts(self, kind: type[Fact]) -> int:
        """The number of facts of this kind."""
        return sum(1 for _ in self.facts_of(kind))

    def wait_until(self, condition: Callable[[], bool], seconds: float, failure: str) -> None:
        """Let time pass until the condition holds. Raises `Broken` if that takes too long."""
        if not self.world.run_until(condition, seconds):
            raise Broken(f"{failure}: {self.progress()}")

    def bound_waits(self, waits: Callable[[], Iterable[str]], seconds: float) -> None:
        """From now on, raise `Broken` if a wait lasts longer than `seconds`.

        `waits` describes each wait that no fault excuses at present, such as "node-1 stays at
        height 7". A wait ends when its text changes or is missing.
        """

        def check(began: Mapping[str, float]) -> None:
            now = self.world.seconds
            began = {wait: began.get(wait, now) for wait in waits()}
            for wait, since in began.items():
                if now - since > seconds:
                    raise Broken(f"no progress from {since:g} s to {now:g} s: {wait}")
            self.after(WATCH_SECONDS, partial(check, began))

        self._has_bounded_waits = True
        self.after(WATCH_SECONDS, partial(check, {}))

    def progress(self) -> object:
        """How far the nodes are, for people who read about a failure."""
        return f"{self.world.seconds:g} s after the start"

    # The report.

    def note_incident(self, text: str, fault: str = "") -> None:
        """Add a line to the story of this run; see `Incident`."""
        self.run_report.incidents.append(Incident(self.world.seconds, text, fault))

    def note_held(self, *properties: str) -> None:
        """Report properties that were just checked."""
        self.run_report.held += [text for text in properties if text not in self.run_report.held]

    def note_situation(self, situation: str) -> None:
        """Report that a situation has occurred, such as "a crash during a write"."""
        self.run_report.situations.add(situation)

    def note_caught(self, node: str, cheat: str, reason: str) -> None:
        """Report that `node` has found the work of `cheat` invalid. Each cheat counts once."""
        if cheat not in self.run_report.caught:
            self.run_report.caught.add(cheat)
            self.note_incident(f"{node} catches the cheat {cheat!r}: {reason}")

    # Faults.

    def plan_crash(self, seconds: float) -> None:
        """Let a node crash for a while, when it has made its next decision."""
        self._crash_seconds = seconds

    def decided(self, name: str) -> None:
        """A node has made a decision. If a crash is planned, it comes soon."""
        seconds, self._crash_seconds = self._crash_seconds, None
        if seconds is not None and self.world.seconds <= self.trouble_seconds:
            delay = self.world.rng.uniform(0, CRASH_DELAY_SECONDS_MAX)
            self.after(delay, partial(self.crash, name, seconds))

    def run_faults(self) -> None:
        """Let random faults happen for `trouble_seconds`."""
        self.draw_faults()
        self.world.run(self.world.seconds + self.trouble_seconds)

    def draw_faults(self) -> None:
        """Plan at most `faults_max` faults within `trouble_seconds`."""
        for _ in range(self.rng.randint(0, self.faults_max)):
            self.after(self.rng.uniform(0.5, self.trouble_seconds), self._next_fault())

    def _next_fault(self) -> Callable[[], object]:
        """Draw a fault, also one that is omitted: the later ones must stay the same."""
        fault, number = self.draw_fault(), self.run_report.drawn
        self.run_report.drawn += 1
        return fault if self.kept_faults is None or number in self.kept_faults else lambda: None

    def crash(
        self, name: str, seconds: float, *, silent: bool = False, keep_disk: bool = True
    ) -> None:
        """Crash a node, and start it again after a while."""
        if self.world.is_up(name):
            self._note_end(name, "loses its power" if silent else "crashes", seconds, "crashes")
        self.world.crash(name, silent=silent)
        self.after(seconds, lambda: self.restart(name, keep_disk=keep_disk))

    def _note_end(self, name: str, how: str, seconds: float, fault: str) -> None:
        self.note_incident(f"{name} {how}, and restarts within {seconds:.1f} s", fault)

    def freeze(self, name: str, seconds: float) -> None:
        """Freeze a node for a while."""
        if self.world.in_touch(name):
            self.note_incident(f"{name} freezes for up to {seconds:.1f} s", "freezes")
        self.world.freeze(name)
        self.after(seconds, lambda: self.world.thaw(name))

    def partition(
        self, side: Collection[str], others: Iterable[str], seconds: float, *, silent: bool = True
    ) -> None:
        """Cut these nodes off from the others for a while."""
        if rest := set(others) - set(side):
            names = ", ".join(sorted(side))
            self.note_incident(
                f"a partition cuts off {names} for up to {seconds:.1f} s", "partitions"
            )
        self.world.partition(set(side), rest, seconds=seconds, silent=silent)

    def after(self, seconds: float, action: Callable[[], object]) -> None:
        """Call `action` after this many seconds."""
        self.world.at(self.world.seconds + seconds, action)

    def restart(self, name: str, *, keep_disk: bool = True) -> None:
        """Start a node if it is down."""
        if not self.world.is_up(name):
            if not keep_disk:
                self.note_incident(f"{name} starts with an empty disk", "lost disks")
            self.world.restart(name, keep_disk=keep_disk)

    def end_faults(self, names: Iterable[str], leaving: Iterable[str] = ()) -> None:
        """Repair the network, start these nodes, and crash those that are `leaving` for good."""
        self.note_incident("the faults end")
        self.world.heal()
        for name in leaving:
            self.world.crash(name)
        for name in names:
            self.restart(name)
            self.world.thaw(name)


def play_seed(kind: type[Scenario[BaseStory]], seed: int) -> Report:
    """Run a seed; see `play_run`.

    The workers of `simulate` call this. They start sooner without the modules of the command line.
    """
    return play_run(partial(kind, seed))


def play_run(create: Callable[[], Scenario[BaseStory]]) -> Report:
    """Run a new scenario. Any exception is a finding, and becomes the report's `error`."""
    report, world = Report(), None
    try:
        scenario = create()
        report, world = scenario.run_report, scenario.world
        report.cheats = scenario.cheats
        world.skip_trace_hash()
        story = scenario.run()
        report.events, report.seconds = story.events, story.seconds
    except Exception as error:  # noqa: BLE001
        notes = "\n".join(getattr(error, "__notes__", ()))
        frame = traceback.extract_tb(error.__traceback__)[-1]
        origin = "" if isinstance(error, Broken) else f" (in {frame.name}, line {frame.lineno})"
        report.error = f"{type(error).__name__}: {error}{origin}\n{notes}"
        if world is not None:
            report.events, report.seconds = world.events, world.seconds
    return report
