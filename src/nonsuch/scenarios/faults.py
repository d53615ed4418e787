"""The one plan of faults from which the scenarios of the five networks draw.

Each seed switches some kinds of faults on, so that rare kinds meet often. Faults come at random
moments for as long as the nodes have work, and each lasts up to `FAULT_SECONDS_MAX`. Random moments
seldom hit a write of some milliseconds, so some crashes wait for a write, or for open work.

A scenario may also have tiny *cases*. A case draws no fault, but gets those of `step_faults` at
certain steps; `every_step.py` tries all of them.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from types import FunctionType
from typing import Any, NamedTuple

from nonsuch import registry
from nonsuch.node import LOCAL, Clock, Effect, Received, Send
from nonsuch.scenarios.base import STREAMS, WATCH_SECONDS, BaseStory, Scenario
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.machine import Watcher, Write
from nonsuch.sim.world import Ranks

Fault = Callable[[], object]

FAULT_SECONDS_MAX = (2.0, 15.0)
"""Short faults let the work advance between them. Long ones exceed most time limits."""

OVERTIME = 3
"""If the work does not end, the faults end after this many times `trouble_seconds`."""

QUIET_PART = 0.05
"""Share of the seeds without any fault."""

SLOW_SYNC_SECONDS = (0.1, 1.0)
LATE_SECONDS = (0.02, 0.5, 2.0)
"""The mean time of a write on a slow disk, and how late a timer may be."""

SLOWED_SECONDS = 10.0
"""After a disk or a timer is quick again, the last slow write ends within this time."""

SLOW_PROCESSOR = 20
"""How many times as long a slow processor needs."""

WRONG_SECONDS = (-5e7, -3 * 3600.0, -100.0, 45.0, 100.0, 3600.0, 3 * 3600.0, 5e7)
"""How far a wrong clock is ahead: it has drifted, or shows another time zone or year."""

CLOCK_SECONDS = 10.0
"""As often as a real node reads the time of day."""

STEP_FAULTS = ("crash", "power cut", "freeze", "cut")
STEP_DOWN_SECONDS, STEP_FROZEN_SECONDS = 0.05, 5.0
"""The faults at a step. The node is back before others give it up, or is frozen for longer."""

DURING_WRITE = "a crash during a write"
WITH_OPEN_WORK = "a crash with open work"
RESTART_CHECKED = "a restart after an acknowledgement"


class _Aim(NamedTuple):
    """A crash that waits for a write, or else for open work. `part` of a write passes before it."""

    at_write: bool
    crash: Callable[[str], object]
    part: float


class FaultScenario[S: BaseStory](Scenario[S], Watcher):
    """A scenario with the shared faults. A subclass adds its nodes, and fills these lists:

    - `victims`: the nodes that faults hit. One that is listed twice is hit twice as often.
    - `clocks`: those that read the time of day. Their cores begin with `origin_seconds`.
    - `forgetful`: those that may lose their disks.

    Its `on_send` puts what a node acknowledges into `promises`, which `check_restart` judges.
    Each of the `required` situations must occur in some of the seeds that the tests run.
    `cases` has the features of each tiny case; `case` is the name of this one, or empty for a seed.
    `steps` counts the steps of the victims, and `step_faults` has faults by these numbers.
    """

    cases: Mapping[str, Collection[str]] = {}
    step_faults: Mapping[int, str] = {}
    required: tuple[str, ...] = (DURING_WRITE, WITH_OPEN_WORK, RESTART_CHECKED)

    def __init__(self, seed: int, ranks: Ranks | None = None, case: str = "") -> None:
        if case:
            self.conditions = {"perfect": STREAMS["perfect"]}
        super().__init__(seed, ranks)
        self.case, self.steps = case, 0
        self.fault_rng = random.Random(f"faults of {self.network} {seed}")
        self.victims: list[str] = []
        self.clocks: list[str] = []
        self.forgetful: list[str] = []
        self.promises = defaultdict[str, dict[Any, Any]](dict)
        self.ahead_seconds: dict[str, float] = {}
        self.has_faults_ended = False
        self._work_ends = self._slowed_until = 0.0
        self._kinds: dict[str, bool] = {}
        self._aims: list[_Aim] = []
        self._mends: dict[object, Fault] = {}
        self.world.watcher = self

    def run(self) -> S:
        """See `Scenario`."""
        story = super().run()
        if RESTART_CHECKED in self.run_report.situations:
            self.note_held("what a node has acknowledged is there after each of its restarts")
        return story

    def _repeating_command(self) -> str:
        if not self.case:
            return super()._repeating_command()
        full = " --full" * (len(self.step_faults) > 1)
        return f"nonsuch simulate --network {self.network} --every-step{full}"

    # What a subclass adds.

    def has_work(self) -> bool:
        """Whether the faults go on. By default they do for `trouble_seconds`."""
        return self.world.seconds < self._work_ends

    def open_work(self, name: str) -> str:
        """What this node is in the middle of, such as "a half-done job"; empty if nothing."""
        del name
        return ""

    def own_faults(self, victim: str, seconds: float) -> Mapping[str, Fault]:
        """The faults that only this network has, by their kinds. Draw with `fault_rng`."""
        del victim, seconds
        return {}

    def before_end(self, name: str) -> None:
        """A node is about to crash, or to be stopped."""

    def check_restart(self, name: str) -> None:
        """Raise `Broken` unless a `NodeCopy` of this node keeps its `promises`."""

    # Features.

    def feature(self, name: str, chance: float = 0.5) -> bool:
        """Whether this run has a feature. Ask only once for each."""
        is_on = name in self.cases[self.case] if self.case else self.rng.random() < chance
        self.run_report.features += [name] * is_on
        return is_on

    def add_pool(self, names: Sequence[str]) -> None:
        """Let a pool search for these nodes, as with `--pool`. Call it before the world runs."""
        network = registry.built_in()[registry.USUAL]
        network.load(network.simulated_pool, FunctionType)(self, names)

    # The plan.

    def run_faults(self) -> None:
        """Let faults happen for as long as there is work."""
        world = self.world
        latest = world.seconds + OVERTIME * self.trouble_seconds
        self.draw_faults()
        while self.has_work() and world.seconds < latest:
            world.run(world.seconds + WATCH_SECONDS)

    def draw_faults(self) -> None:
        """From now until `end_faults`, plan up to `faults_max` faults in each `trouble_seconds`."""
        rng, self._work_ends = self.fault_rng, self.world.seconds + self.trouble_seconds
        pause_seconds = self.trouble_seconds / rng.randint(1, self.faults_max)

        def inject() -> None:
            if not self.has_faults_ended:
                self.after(rng.uniform(0, 2 * pause_seconds), inject)
                self._next_fault()()

        if not self.case and rng.random() >= QUIET_PART:
            self.after(rng.uniform(0, min(1.0, pause_seconds)), inject)

    def draw_fault(self) -> Fault:
        """See `Scenario`."""
        rng = self.fault_rng
        victim, seconds = rng.choice(self.victims), rng.uniform(0.1, rng.choice(FAULT_SECONDS_MAX))
        faults = {
            **self._draw_ends(victim, seconds),
            **self._draw_delays(victim, seconds),
            **self._draw_partitions(victim, seconds),
            **self._draw_clock_jumps(seconds),
            **self.own_faults(victim, seconds),
        }
        kinds = [kind for kind in faults if self._kinds.setdefault(kind, rng.random() < 0.5)]
        return faults[rng.choice(kinds or [*faults])]

    def _draw_ends(self, victim: str, seconds: float) -> dict[str, Fault]:
        rng = self.fault_rng
        crash = partial(self.crash, seconds=rng.choice([0.05, seconds]), silent=rng.random() < 0.3)
        faults: dict[str, Fault] = {
            "crash": partial(crash, victim),
            "crash at a write": partial(self._aims.append, _Aim(True, crash, rng.random())),
            "crash at open work": partial(self._aims.append, _Aim(False, crash, 0.0)),
            "stop": partial(self._stop, victim, seconds),
            "blackout": partial(self._black_out, seconds),
        }
        if victim in self.forgetful:
            faults["lost disk"] = partial(crash, victim, keep_disk=False)
        return faults

    def _draw_delays(self, victim: str, seconds: float) -> dict[str, Fault]:
        rng, slow_down = self.fault_rng, partial(self._slow_down, seconds)
        sync, late = rng.choice(SLOW_SYNC_SECONDS), rng.choice(LATE_SECONDS)
        writes, timers = f"each write takes about {sync:g} s", f"timers are up to {late:g} s late"
        return {
            "freeze": partial(self.freeze, victim, seconds),
            "slow processor": partial(self._slow_processor, victim, seconds),
            "slow disks": partial(slow_down, "slow disks", writes, "sync_seconds_mean", sync),
            "late timers": partial(slow_down, "late timers", timers, "tick_seconds_late_max", late),
        }

    def _draw_partitions(self, victim: str, seconds: float) -> dict[str, Fault]:
        rng, world = self.fault_rng, self.world
        chance, is_silent, is_deaf = rng.choice([0, 0.5]), rng.random() < 0.7, rng.random() < 0.5
        side = {victim, *(name for name in self.victims if rng.random() < chance)}
        return {
            "partition": lambda: self.partition(side, world.names, seconds, silent=is_silent),
            "one-way partition": partial(self._partition_one_way, victim, seconds, is_deaf=is_deaf),
            "cut": partial(self._cut, victim),
        }

    def _draw_clock_jumps(self, seconds: float) -> dict[str, Fault]:
        if not self.clocks:
            return {}
        rng = self.fault_rng
        jump = partial(self._jump_clocks, rng.choice(WRONG_SECONDS), seconds)
        one = [rng.choice(self.clocks)]
        return {"one clock": partial(jump, one), "all clocks": partial(jump, self.clocks)}

    def end_faults(self, names: Iterable[str] = (), leaving: Iterable[str] = ()) -> None:
        """End all faults, and start all victims; see `Scenario`."""
        self.has_faults_ended = True
        self._aims.clear()
        for key in [*self._mends]:
            self._mends.pop(key)()
        super().end_faults([*self.victims, *names], leaving)

    def bound_waits(self, waits: Callable[[], Iterable[str]], seconds: float) -> None:
        """See `Scenario`. A slow disk or a late timer excuses each wait."""
        world = self.world
        super().bound_waits(lambda: () if world.seconds < self._slowed_until else waits(), seconds)

    # The faults.

    def _mend_later(self, key: object, seconds: float, mend: Fault) -> None:
        """End a fault after a while, or with all others. Two with the same key end together."""
        self._mends.setdefault(key, mend)
        self.after(seconds, lambda: self._mends.pop(key, lambda: None)())

    def _note_end(self, name: str, how: str, seconds: float, fault: str) -> None:
        self.before_end(name)
        is_crash, work = fault == "crashes", self.open_work(name)
        if is_crash and self.world.is_writing(name):
            how += " during a write"
            self.note_situation(DURING_WRITE)
        if is_crash and work:
            self.note_situation(WITH_OPEN_WORK)
        super()._note_end(name, f"{how} while it has {work}" if work else how, seconds, fault)

    def _stop(self, name: str, seconds: float) -> None:
        if self.world.in_touch(name):
            self._note_end(name, "is stopped", seconds, "stops")
            self.world.stop(name)
            self.after(seconds, partial(self.restart, name))

    def _black_out(self, seconds: float) -> None:
        before = len(self.run_report.incidents)
        for name in dict.fromkeys(self.victims):
            self.crash(name, seconds, silent=True)
        del self.run_report.incidents[before:]
        self.note_incident(f"all machines lose their power for up to {seconds:.1f} s", "blackouts")

    def restart(self, name: str, *, keep_disk: bool = True) -> None:
        """See `Scenario`. A node that has lost its disk need not keep its promises."""
        if not (keep_disk or self.world.is_up(name)):
            self.promises.pop(name, None)
        super().restart(name, keep_disk=keep_disk)

    def _slow_processor(self, name: str, seconds: float) -> None:
        world, rate = self.world, self.world.hash_rate(name)
        if rate and ("processor", name) not in self._mends:
            self.note_incident(f"{name} hashes slowly for {seconds:.1f} s", "slow processors")
            world.set_hash_rate(name, rate / SLOW_PROCESSOR)
            self._mend_later(("processor", name), seconds, partial(world.set_hash_rate, name, rate))

    def _slow_down(self, seconds: float, kind: str, text: str, setting: str, value: float) -> None:
        world = self.world
        self.note_incident(f"{text}, for up to {seconds:.1f} s", kind)
        self._mend_later(kind, seconds, partial(setattr, world, setting, getattr(world, setting)))
        setattr(world, setting, value)
        self._slowed_until = max(self._slowed_until, world.seconds + seconds + SLOWED_SECONDS)

    def _partition_one_way(self, name: str, seconds: float, *, is_deaf: bool) -> None:
        sides = [{name}, {*self.world.names} - {name}]
        text = f"{'no node reaches ' + name if is_deaf else name + ' reaches no node'} for up to"
        self.note_incident(f"{text} {seconds:.1f} s", "one-way partitions")
        self.world.partition(*sides[:: -1 if is_deaf else 1], seconds=seconds, one_way=True)

    def _cut(self, name: str) -> None:
        if self.world.is_up(name):
            self.note_incident(f"{name} loses its connections", "resets")
            for other in self.world.names:
                self.world.cut(name, other)

    # The time of day.

    def unix(self, name: str) -> float:
        """The time of day on this machine."""
        return ORIGIN_SECONDS + self.world.seconds + self.ahead_seconds.get(name, 0.0)

    def origin_seconds(self, name: str) -> float:
        """The time of day at which the `now` of this machine's core was 0."""
        return self.unix(name) - self.world.now(name)

    def _jump_clocks(self, ahead: float, seconds: float, names: Sequence[str]) -> None:
        who = f"the clock of {names[0]} is" if len(names) == 1 else "all clocks are"
        text = f"{who} {abs(ahead):,.0f} s {'ahead' if ahead > 0 else 'behind'}"
        self.note_incident(f"{text} for up to {seconds:.1f} s", "wrong clocks")
        for name in names:
            self.set_clock(name, ahead)
            self._mend_later(("clock", name), seconds, partial(self.set_clock, name, 0.0))

    def set_clock(self, name: str, ahead_seconds: float) -> None:
        """Let the machine's time of day be this far ahead, also after a restart."""
        self.ahead_seconds[name] = ahead_seconds
        self.world.when_awake(name, partial(self._send_time, name))

    def _send_time(self, name: str) -> None:
        self.world.deliver(name, Received(LOCAL, Clock(self.unix(name))))

    def _send_time_regularly(self, name: str, seconds: float = CLOCK_SECONDS) -> None:
        def send() -> None:
            self._send_time_regularly(name)
            self._send_time(name)

        self.world.at_process(name, self.world.core(name), self.world.seconds + seconds, send)

    # What the world reports.

    def on_start(self, name: str) -> None:
        """See `Watcher`."""
        if name in self.clocks:
            self._send_time_regularly(name, 0.0)
        if self.promises.get(name):
            self.check_restart(name)
            self.note_situation(RESTART_CHECKED)

    def before_step(self, name: str, step: Effect | Write) -> None:
        """See `Watcher`."""
        if self.has_faults_ended or name not in self.victims:
            return
        self.steps += 1
        if fault := self.step_faults.get(self.steps):
            self._fail_at_step(name, step, fault)
        elif self._aims:
            self._crash_if_aimed(name, step)

    def _fail_at_step(self, name: str, step: Effect | Write, fault: str) -> None:
        parts = [p.record for p in step.records] if isinstance(step, Write) else []
        parts += [step.message] if isinstance(step, Send) else []
        names = ", ".join(type(part).__name__ for part in parts if part is not None)
        self.note_incident(f"step {self.steps} of {name} is next: {type(step).__name__} {names}")
        if fault == "freeze":
            self.freeze(name, STEP_FROZEN_SECONDS)
        elif fault == "cut":
            self._cut(name)
        else:
            self.crash(name, STEP_DOWN_SECONDS, silent=fault == "power cut")

    def _crash_if_aimed(self, name: str, step: Effect | Write) -> None:
        for aim in self._aims:
            if isinstance(step, Write) if aim.at_write else self.open_work(name):
                self._aims.remove(aim)
                delay = aim.part * step.seconds if isinstance(step, Write) else 0.0
                self.after(delay, partial(self._crash_unless_ended, aim, name))
                return

    def _crash_unless_ended(self, aim: _Aim, name: str) -> None:
        if not self.has_faults_ended:
            aim.crash(name)
