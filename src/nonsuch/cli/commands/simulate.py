"""`nonsuch simulate`: test whole networks in virtual time, one for each seed."""

from __future__ import annotations

import contextlib
import itertools
import re
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import Annotated, NamedTuple

import msgspec
from rich.progress import Progress

from nonsuch import LocalError, registry
from nonsuch.cli import options
from nonsuch.cli.inputs import check_processes
from nonsuch.cli.options import option
from nonsuch.cli.terminal import errors, output, print_json
from nonsuch.scenarios.base import BaseStory, Scenario, play_seed
from nonsuch.scenarios.every_step import PAIRS, play_case, shrink, step_faults
from nonsuch.scenarios.faults import FaultScenario
from nonsuch.scenarios.reports import Report
from nonsuch.search.machine import default_threads
from nonsuch.support.subprocesses.executor import WorkerPool, result_of_seed
from nonsuch.support.text.formatting import format_count, format_duration, plural
from nonsuch.support.text.program_name import as_typed

EXIT_BROKEN = 1
SEEDS_USUAL = 100
SEEDS_MAX = 10**9
SEEDS_HERE_MAX = 20
"""Up to this number of seeds are played without worker processes."""

SEEDS_AHEAD = 100
"""Seeds for each process that are given out before the oldest one is waited for."""

LISTED_MAX = 5
"""Failures that get a line each while the runs go on. One mistake may fail hundreds of runs."""

STORY_LINES, LINE_CHARACTERS = 12, 100
"""What the first failure shows of its story, so that it fits one screen."""

ScenarioClass = type[Scenario[BaseStory]]

_HASH = re.compile(r"([0-9a-f]{8})[0-9a-f]{8,}")


class _Run(NamedTuple):
    """A seed, or the run with this number of a tiny `case`."""

    number: int
    play: Callable[[], Report]
    case: str = ""

    @property
    def name(self) -> str:
        return f"case {self.case}, run {self.number}" if self.case else f"seed {self.number}"


class _Totals(msgspec.Struct):
    """The sum of all reports, as --json prints it. Only `faults` does not count seeds.

    With --every-step, each run of one of the `cases` counts as a seed.
    """

    network: str
    seeds: int = 0
    broken: list[int] = msgspec.field(default_factory=list)
    events: int = 0
    seconds: float = 0.0
    cheats: int = 0
    caught: int = 0
    links: Counter[str] = msgspec.field(default_factory=Counter)
    faults: Counter[str] = msgspec.field(default_factory=Counter)
    held: Counter[str] = msgspec.field(default_factory=Counter)
    features: Counter[str] = msgspec.field(default_factory=Counter)
    situations: Counter[str] = msgspec.field(default_factory=Counter)
    cases: Counter[str] = msgspec.field(default_factory=Counter)

    def add(self, run: _Run, report: Report) -> None:
        self.seeds += 1
        self.events += report.events
        self.seconds += report.seconds
        self.cheats += len(report.cheats)
        self.caught += len(report.caught)
        self.links[report.links] += 1
        self.faults.update(incident.fault for incident in report.incidents if incident.fault)
        self.held.update(dict.fromkeys(report.held, 1))
        self.features.update(report.features)
        self.situations.update(sorted(report.situations))
        self.cases.update([run.case] if run.case else [])
        if report.error:
            self.broken.append(run.number)


def scenario(name: str) -> ScenarioClass:
    """The scenario of this name. Raises `LocalError` if it is unknown or broken."""
    for _, network in registry.networks():
        if name in network.scenarios:
            kind = network.load_class(network.scenarios[name], Scenario)  # type: ignore[type-abstract]
            if getattr(kind, "network", "") != name:  # A failure names the command that repeats it.
                raise LocalError(f"{network.scenarios[name]} needs the line network = {name!r}")
            return kind
    raise LocalError(f"there is no network {name[:80]!r}; choose from {', '.join(_scenarios())}")


def _scenarios() -> list[str]:
    return [name for _, network in registry.networks() for name in network.scenarios]


def names(_words: Sequence[str]) -> str:
    """The end of the help."""
    return f"Scenarios: {', '.join(_scenarios())}"


def simulate(
    network: Annotated[
        str, option("NAME", "Scenario, from the list below", choices=_scenarios)
    ] = registry.USUAL,
    seeds: Annotated[
        int, option("N", "Number of seeds", "--seeds", "-n", least=1, most=SEEDS_MAX)
    ] = SEEDS_USUAL,
    first: Annotated[int, option("SEED", "First seed", least=0, most=SEEDS_MAX)] = 0,
    processes: options.Processes = None,
    json: options.Json = False,
    seed: Annotated[
        int | None, option("SEED", "Only this seed, with its story", least=0, most=SEEDS_MAX)
    ] = None,
    every_step: Annotated[bool, options.flag("Each fault at each step of tiny cases")] = False,
    full: Annotated[
        bool, options.flag("With --every-step, also a sample of pairs of faults")
    ] = False,
    trace: Annotated[bool, options.flag("The last 60 events and effects of each failure")] = False,
) -> int:
    """Each seed runs a network for about a minute of virtual time.

    Machines crash, connections break, and some nodes cheat. The nodes run the same code as the
    other commands. The report lists the faults, and each property with the number of seeds that
    have checked it, such as an exact answer or consensus on one blockchain. The exit code is 1 if a
    seed fails. The failing seeds are printed, and fail again in the same way. The first one runs
    again with fewer faults, to show which of them matter.

    Example: nonsuch simulate --network pool --seeds 1000
    """
    kind = scenario(network)
    check_processes(processes)
    if seed is not None and (first or seeds not in (1, SEEDS_USUAL)):
        raise LocalError(f"--seed {seed} runs one seed; for more, write --first {seed} --seeds N")
    if every_step and (seed is not None or first or seeds != SEEDS_USUAL):
        raise LocalError("--every-step uses no seeds: remove --seed, --seeds and --first")
    if full and not every_step:
        raise LocalError("--full adds pairs of faults to --every-step: add that option")
    numbers = range(first, first + seeds) if seed is None else range(seed, seed + 1)
    steps = _step_runs(kind, PAIRS if full else 0) if every_step else []
    runs = steps or (_Run(number, partial(play_seed, kind, number)) for number in numbers)
    count, workers = len(steps or numbers), processes or default_threads()
    totals, run, report = _play_all(kind, runs, count, workers, has_trace=trace)
    if json:
        print_json(msgspec.json.encode(totals).decode())
    elif seed is None:
        _print_totals(totals)
    else:
        _print_story(network, seed, report, is_brief=bool(report.error) and not trace)
    if report.error and not trace:
        errors.print(_brief(f"nonsuch: {run.name}: {report.error}", 2))  # Shrinking may take long.
        _print_shrunk(report, report if run.case else shrink(kind, run.number, report))
    return EXIT_BROKEN if totals.broken else 0


def _step_runs(kind: ScenarioClass, pairs: int) -> list[_Run]:
    if not (issubclass(kind, FaultScenario) and kind.cases):
        known = [name for name in _scenarios() if getattr(scenario(name), "cases", None)]
        raise LocalError(f"{kind.network} has no tiny case; choose from {', '.join(known)}")
    plans = ((case, faults) for case in kind.cases for faults in step_faults(kind, case, pairs))
    return [
        _Run(number, partial(play_case, kind, case, faults), case)
        for number, (case, faults) in enumerate(plans, 1)
    ]


def _play_all(
    kind: ScenarioClass, runs: Iterable[_Run], count: int, workers: int, *, has_trace: bool
) -> tuple[_Totals, _Run, Report]:
    """Name failures at once. Returns the sum, and the first run that has failed, or the last."""
    shown: tuple[_Run, Report] | None = None
    required = kind.required if issubclass(kind, FaultScenario) else ()
    totals = _Totals(kind.network, situations=Counter(dict.fromkeys(required, 0)))
    with Progress(
        console=errors.console, transient=True, disable=not errors.console.is_terminal
    ) as progress:
        bar = progress.add_task("seeds", total=count)
        for run, report in _reports(kind, runs, min(workers, count), count):
            progress.advance(bar)
            totals.add(run, report)
            shown = shown if shown and shown[1].error else (run, report)
            if report.error and has_trace:
                errors.print(as_typed(f"nonsuch: {run.name}: {report.error}"))
            elif report.error and len(totals.broken) <= LISTED_MAX and count > 1:
                errors.print(_brief(f"nonsuch: {run.name}: {report.error}"))
    assert shown is not None, "there is at least one run"
    return totals, *shown


def _brief(text: str, lines: int = 1) -> str:
    line, most = _HASH.sub(r"\1…", text.partition("\n")[0]), lines * LINE_CHARACTERS
    return line if len(line) <= most else line[: most - 1] + "…"


def _print_shrunk(failed: Report, shrunk: Report) -> None:
    before, after = (sum(bool(one.fault) for one in both.incidents) for both in (failed, shrunk))
    if not after:
        errors.print("it fails even without a fault:")
    elif after < before:
        errors.print(f"it fails even with only {after} of its {before} faults:")
    # If the story is too long, its faults and its last lines stay.
    shown = sorted(enumerate(shrunk.incidents), key=lambda line: bool(line[1].fault))
    for _, (seconds, text, _) in sorted(shown[-STORY_LINES:]):
        errors.print(_brief(f"{seconds:5.1f} s  {text}"))
    errors.print(as_typed(failed.error.rpartition("\n")[2]))


def _print_totals(totals: _Totals) -> None:
    def listed(counts: Counter[str]) -> str:
        return ", ".join(f"{name} {count:,}" for name, count in counts.most_common()) or "none"

    time, unit = format_duration(totals.seconds), "run" if totals.cases else "seed"
    output.print(f"network  {totals.network}")
    output.print(f"links    {listed(totals.links)}")
    for label, counts in (("cases", totals.cases), ("features", totals.features)):
        if counts:
            output.print(f"{label:8} {listed(counts)}")
    output.print(f"events   {format_count(totals.events)} in {time} of virtual time")
    output.print(f"faults   {listed(totals.faults)}")
    if totals.cheats:
        output.print(f"cheats   {plural(totals.cheats, 'cheating node')}, {totals.caught:,} caught")
    for label, counts in (("occurred", +totals.situations), ("checked", totals.held)):
        for text, count in counts.most_common():
            output.print(f"{label:8} {text} ({plural(count, unit)})")
    for text, count in totals.situations.items():
        if not (count or totals.cases):
            output.print(f"missing  {text} (more seeds may have it)")
    output.print(
        f"{unit + 's':8} {format_count(totals.seeds)} simulated, {len(totals.broken)} failed"
    )
    if totals.broken and not totals.cases:
        output.print(f"failed   {', '.join(map(str, totals.broken))}")


def _print_story(network: str, seed: int, report: Report, *, is_brief: bool) -> None:
    output.print(f"network  {network}")
    output.print(f"links    {report.links}")
    output.print(f"cheats   {', '.join(map(repr, report.cheats)) or 'none'}")
    if report.features:
        output.print(f"features {', '.join(report.features)}")
    for seconds, text, _ in () if is_brief else report.incidents:
        output.print(f"{seconds:5.1f} s  " + _HASH.sub(r"\1…", text))
    for text in () if is_brief else report.held:
        output.print(f"checked  {text}")
    passed = f"passed after {format_duration(report.seconds)} of virtual time"
    output.print(f"seed     {seed} {'failed' if report.error else passed}")


def _reports(
    kind: ScenarioClass, runs: Iterable[_Run], workers: int, count: int
) -> Iterator[tuple[_Run, Report]]:
    if workers == 1 or count <= SEEDS_HERE_MAX:
        yield from ((run, run.play()) for run in runs)
        return
    prepare = partial(id, kind)  # A worker imports the scenario when it reads this call.
    with contextlib.closing(WorkerPool(workers, prepare)) as pool:
        futures = ((run, pool.submit(run.play)) for run in runs)
        pending = deque(itertools.islice(futures, SEEDS_AHEAD * workers))
        while pending:
            run, future = pending.popleft()
            yield run, result_of_seed(future, run.number)
            pending.extend(itertools.islice(futures, 1))
