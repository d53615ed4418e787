"""The check of one program: which steps run, what their findings count, and the report."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack
from dataclasses import dataclass, field
from pathlib import Path
from time import monotonic

from msgspec.structs import replace

from nonsuch.checking.histories import FIRST_SEED, Attempt, Histories, History
from nonsuch.checking.resource_limits import FILES_MIB, MEMORY_MIB, ResourceLimits
from nonsuch.checking.results import (
    Advice,
    CannotTell,
    CheckReport,
    Ending,
    Finding,
    Result,
    Skipped,
    Verdict,
    Wrong,
)
from nonsuch.checking.roles import Role, Step
from nonsuch.checking.shared_resources import shared_resources
from nonsuch.checking.trial import Setup, Trial, placeholders_in
from nonsuch.errors import LocalError
from nonsuch.extras.homework.diagnosis import error_of, fault_of_machine, output_of
from nonsuch.support.system import quoting
from nonsuch.support.system.timers import Timer, timeout
from nonsuch.work.target import TARGET_MAX, Target

SECONDS_MAX = 540.0
"""The usual time limit of a check. Gradescope ends an autograder after 600 s."""

TRIES_MAX = 3
"""A step is repeated if it fails while the program or the checker waits long for a processor."""


@dataclass(frozen=True)
class CheckOrder:
    """What to check: a `command` in a `folder`, in a `role` with this `name`.

    `only` are names of steps, and `weights` their points. `port` replaces a port that the task
    prescribes. `typed` is what to type before `--only`. `seed` is that of the first random history.
    `memory_mib` and `files_mib` are its limits. Raises `LocalError` if a value is invalid.
    """

    name: str
    role: type[Role]
    command: tuple[str, ...]
    folder: Path = Path()
    target: Target | None = None
    port: int | None = None
    only: tuple[str, ...] = ()
    weights: Mapping[str, float] = field(default_factory=dict)
    patience: float = 1.0
    seconds_max: float = SECONDS_MAX
    typed: str = ""
    seed: int = FIRST_SEED
    memory_mib: int = MEMORY_MIB
    files_mib: int = FILES_MIB

    def __post_init__(self) -> None:
        role = self.role
        for name in self.only:
            role.named(name, "--only")
        for name in self.weights:
            role.named(name, "--weights")
        filled = self._role_placeholders | ({"{target}"} if role.usual_target else set())
        if unknown := (self._own_placeholders - filled) & _FILLED:
            offered = ", ".join(sorted(filled))
            raise LocalError(f"the role {self.name} has no {min(unknown)}; it fills {offered}")
        if self.port and not self.fixed_ports:
            raise LocalError("--port is of no use here: the command gets its port as an argument")
        if self.target and not role.usual_target:
            raise LocalError(f"--target is of no use here: the role {self.name} has no target")
        if self.target and role.hardest_target and self.target < role.hardest_target:
            raise LocalError(f"--target must be at least {role.hardest_target}, not {self.target}")
        if self.target and role.easiest_target and self.target > role.easiest_target:
            raise LocalError(f"--target must be at most {role.easiest_target}, not {self.target}")

    @property
    def _own_placeholders(self) -> set[str]:
        return placeholders_in(self.command)

    @property
    def _role_placeholders(self) -> set[str]:
        return {*self.role.placeholders, *placeholders_in(self.role.arguments)}

    @property
    def words(self) -> tuple[str, ...]:
        """The command; with the task's arguments, unless it says where its own belong."""
        is_complete = self._own_placeholders & self._role_placeholders
        return self.command if is_complete else (*self.command, *self.role.arguments)

    @property
    def fixed_ports(self) -> range:
        """The ports that the program uses without an argument. Such checks take turns."""
        gets_port = placeholders_in(self.words) & {"{address}", "{port}"}
        first = 0 if gets_port else self.port or self.role.usual_port
        return range(first, first + self.role.ports if first else 0)

    @property
    def steps(self) -> list[Step]:
        """The steps that are asked for, and those that they need."""
        steps = self.role.steps()
        chosen = {step for step in steps if step.name in self.only or not self.only}
        for step in reversed(steps):
            chosen.update(step.needs if step in chosen else ())
        return [step for step in steps if step in chosen]

    def applies(self, step: Step) -> bool:
        """Whether the command has the placeholder that a step needs, if it needs one."""
        return step.only_with in ("", *self._own_placeholders)

    def requires(self, step: Step) -> bool:
        """Whether a step can be wrong. One for advice can if `weights` gives it points."""
        return step.is_required or bool(self.weights.get(step.name))

    def weight(self, step: Step) -> float:
        """The points of a step."""
        return self.weights.get(step.name, step.weight) if self.applies(step) else 0


_FILLED = {"{address}", "{port}", "{peers}", "{genesis}", "{config}", "{target}"}
"""What some role fills. Other words in braces may be the program's own."""


async def check(
    order: CheckOrder, notify: Callable[[Result], object] = lambda _: None
) -> CheckReport:
    """Run the steps of an order. `notify` gets each result, in the order of the steps."""
    began, run = monotonic(), _CheckRun(order)
    results: list[Result] = []
    try:
        for task in run.tasks.values():
            results.append(await task)
            notify(results[-1])
    finally:
        run.timer.cancel()
        for task in run.tasks.values():
            task.cancel()
        await asyncio.gather(*run.tasks.values(), return_exceptions=True)
    return CheckReport(
        order.name,
        quoting.join(order.command),
        _overall_verdict(results),
        round(sum(result.points for result in results), 6),
        round(sum(result.points_max for result in results), 6),
        round(monotonic() - began, 1),
        tuple(results),
    )


def _overall_verdict(results: list[Result]) -> Verdict:
    verdicts = {result.verdict for result in results if result.is_required}
    if Verdict.WRONG in verdicts:
        return Verdict.WRONG
    # With `--only`, a step may skip itself for a mistake that no other step has named.
    is_short = any(result.points < result.points_max for result in results)
    return Verdict.CANNOT_TELL if is_short or Verdict.CANNOT_TELL in verdicts else Verdict.RIGHT


@functools.lru_cache(maxsize=1)
def _step_start_lock(_loop: asyncio.AbstractEventLoop) -> asyncio.Lock:
    """Lets only one step of all checks begin in each round of the loop.

    The start of a process blocks the loop. Many starts in a row would hold up the steps that run.
    """
    return asyncio.Lock()


class _CheckRun:
    """The steps of one check, each a task that waits for those that it needs."""

    def __init__(self, order: CheckOrder) -> None:
        self._order = order
        role, self._role = order.role, order.role()
        target = order.target or role.usual_target or Target(TARGET_MAX)
        self._setup = Setup(
            order.words,
            order.folder,
            target,
            order.fixed_ports,
            order.patience,
            role.limits_computing,
            order.seed,
        )
        self._limits = ResourceLimits(order.folder, order.memory_mib, order.files_mib)
        self.timer = Timer(order.seconds_max)
        self._trials: dict[Step, Trial] = {}
        self._blocked_by: dict[Step, str] = {}
        self._is_serial = bool(order.fixed_ports) or role.together == 1
        self._turn_count = 1 if self._is_serial else role.together
        self._turns = asyncio.Semaphore(self._turn_count)
        self._gathering = asyncio.Lock()
        self.tasks: dict[Step, asyncio.Task[Result]] = {}
        for step in order.steps:
            self.tasks[step] = asyncio.create_task(self._run_step(step, [*self.tasks.values()]))

    async def _run_step(self, step: Step, earlier: list[asyncio.Task[Result]]) -> Result:
        if before := earlier if self._is_serial else [self.tasks[need] for need in step.needs]:
            await asyncio.wait(before)
        skipped = Result(
            step=step.name,
            verdict=Verdict.SKIPPED,
            claim=step.claim,
            is_required=self._order.requires(step),
            points_max=self._order.weight(step),
        )
        causes = [self._blocked_by[need] for need in step.needs if need in self._blocked_by]
        if not self._order.applies(step):
            causes = [f"The command has no {step.only_with}."]
        if causes:
            self._blocked_by[step] = causes[0]
            return replace(skipped, text=causes[0])
        if step.histories is None:
            return self._build_result(step, await self._run_attempt(step), skipped)
        attempt = await self._run_histories(step, step.histories, earlier)
        return self._build_result(step, attempt, skipped)

    async def _run_histories(
        self, step: Step, histories: Histories, earlier: list[asyncio.Task[Result]]
    ) -> Attempt:
        """The histories run beside the earlier steps, whose messages name a mistake better."""
        began, play = monotonic(), functools.partial(self._run_attempt, step)
        attempt = await histories.worst_attempt(play, self._order.seed)
        if attempt.is_wrong:
            results = [await asyncio.shield(task) for task in earlier]
            wrong = [result for result in results if result.verdict is Verdict.WRONG]
            if cause := max(wrong, key=lambda result: result.points_max > 0, default=None):
                # If `weights` takes the points from a rule, the histories do not ask for it either.
                excused = Advice(f"A history fails, and so does {cause.step}, which has no points.")
                skipped = Skipped(f"The step {cause.step} must pass first.")
                attempt = Attempt(skipped if cause.points_max else excused, attempt.trial, 0)
            else:
                attempt = await histories.shrink_failure(play, attempt)
        return attempt._replace(seconds=monotonic() - began)

    async def _run_attempt(self, step: Step, history: History = ()) -> Attempt:
        async with self._turns:
            began = monotonic()
            finding, trial = await self._try_and_diagnose(step, history)
        has_ended = any(not program.is_alive for program in trial.programs)
        has_company = step.needs or sum(not task_step.needs for task_step in self.tasks) > 1
        if finding and has_ended and has_company and not self._is_serial:
            # Another copy of the program may have had a file or a further port that it needs.
            async with self._gathering, AsyncExitStack() as all_turns:
                for _ in range(self._turn_count):
                    await all_turns.enter_async_context(self._turns)
                finding, trial = await self._try_and_diagnose(step, history)
        return Attempt(finding, trial, monotonic() - began, history)

    async def _try_and_diagnose(
        self, step: Step, history: History, tries: int = TRIES_MAX
    ) -> tuple[Finding | None, Trial]:
        finding, trial = await self._retry_if_out_of_resources(step, history)
        if excess := _exceeded_limit(trial):
            return Wrong(f"Your program {excess}, so the check has stopped it."), trial
        faults = filter(None, map(fault_of_machine, trial.programs))
        # If later steps go on, the program works: it may only lack an optional module.
        has_failed = isinstance(finding, Wrong | CannotTell) and not finding.goes_on
        if has_failed and (fault := next(faults, "")):
            return CannotTell(fault), trial
        was_held_up = any(program.was_held_up for program in trial.programs)
        if finding is None or isinstance(finding, CannotTell) or not was_held_up:
            return finding, trial
        if tries > 1:
            return await self._try_and_diagnose(step, history, tries - 1)
        return CannotTell("This machine is too busy for this step. Try it again later."), trial

    async def _retry_if_out_of_resources(
        self, step: Step, history: History, *, is_alone: bool = False
    ) -> tuple[Finding | None, Trial]:
        """A finding counts only if open files and memory sufficed during the whole step."""
        async with shared_resources().turn(is_alone=is_alone):
            shortages = shared_resources().shortages
            trial = Trial(self._setup, self._limits)
            try:
                finding = await self._try_once(step, trial, history)
                had_enough = shared_resources().shortages == shortages
            finally:
                await trial.close()
        if finding is None or had_enough:
            return finding, trial
        if not is_alone:
            return await self._retry_if_out_of_resources(step, history, is_alone=True)
        return CannotTell(shared_resources().shortage), trial

    async def _try_once(self, step: Step, trial: Trial, history: History) -> Finding | None:
        limit = None
        try:
            async with timeout(self.timer.seconds_left) as limit:
                async with _step_start_lock(asyncio.get_running_loop()):
                    await asyncio.sleep(0)  # After the deadline, no program is started.
                await step.run(self._role, trial, history)
        except Finding as finding:
            return finding
        except Exception as error:  # noqa: BLE001  # One program must not end the check of a class.
            if limit is not None and limit.expired():
                return CannotTell(f"The time limit of {self._order.seconds_max:g} s has expired.")
            return CannotTell(f"The checker has failed: {type(error).__name__}: {error}")
        return None

    def _build_result(self, step: Step, attempt: Attempt, result: Result) -> Result:
        finding, trial = attempt.finding, attempt.trial
        if not trial.programs and step.needs:  # It has looked at the messages of an earlier step.
            trial = self._trials[step.needs[0]]
        self._trials[step] = trial
        messages = trial.log.messages
        result = replace(
            result,
            seconds=round(attempt.seconds, 1),
            messages=messages,
            messages_left_out=trial.log.count - len(messages),
        )
        if finding is None:
            return replace(result, verdict=Verdict.RIGHT, points=result.points_max)
        if finding.verdict is Verdict.SKIPPED:
            self._blocked_by[step] = str(finding)
            return replace(result, text=str(finding))
        is_passed = isinstance(finding, Advice)
        if not (is_passed or finding.goes_on):
            self._blocked_by[step] = f"The step {step.name} must pass first."
        is_advice = finding.verdict is Verdict.WRONG and not result.is_required
        typed = self._order.typed or f"nonsuch check {self._order.name}"
        ending, error = (None, "") if is_passed else _ending_and_error(step, trial)
        seed = "" if attempt.seed is None else f" --seed {attempt.seed}"
        return replace(
            result,
            verdict=Verdict.ADVICE if is_advice else finding.verdict,
            text=str(finding),
            points=result.points_max * is_passed,
            sent=trial.log.sent if finding.sent is None else finding.sent,
            came=trial.log.came if finding.came is None else finding.came,
            output=output_of(trial.program) if trial.programs else "",
            again=f"{typed} --only {step.name}{seed} -- {quoting.join(self._order.command)}",
            seed=attempt.seed,
            history=tuple(map(str, attempt.history)),
            ending=ending,
            error=error,
        )


def _exceeded_limit(trial: Trial) -> str:
    return next((program.excess for program in trial.programs if program.excess), "")


def _ending_and_error(step: Step, trial: Trial) -> tuple[Ending | None, str]:
    if excess := _exceeded_limit(trial):
        return Ending.LIMIT, f"it {excess}"
    if trial.programs and not trial.program.is_alive:
        if not (step.needs or trial.log.came):
            return Ending.AT_START, error_of(trial.program)
        if trial.program.exit_code:
            return Ending.CRASH, error_of(trial.program)
    return None, ""
