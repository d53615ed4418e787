"""`nonsuch simulate`: test whole networks in virtual time, one for each seed."""

from __future__ import annotations

import contextlib
import itertools
import re
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Annotated

import msgspec
from rich.progress import Progress

from nonsuch import LocalError, registry
from nonsuch.cli import options
from nonsuch.cli.inputs import check_processes
from nonsuch.cli.options import option
from nonsuch.cli.terminal import errors, output, print_json
from nonsuch.scenarios.base import BaseStory, Scenario, play_seed
from nonsuch.scenarios.reports import Report
from nonsuch.search.machine import default_threads
from nonsuch.subprocesses.executor import WorkerPool, result_of_seed
from nonsuch.text.formatting import format_count, format_duration, plural
from nonsuch.text.program_name import as_typed

EXIT_BROKEN = 1
SEEDS_USUAL = 100
SEEDS_MAX = 10**9
SEEDS_HERE_MAX = 20
"""Up to this number of seeds are played without worker processes."""

SEEDS_AHEAD = 100
"""Seeds for each process that are given out before the oldest one is waited for."""

ScenarioClass = type[Scenario[BaseStory]]
SeedResult = tuple[int, Report]

_HASH = re.compile(r"([0-9a-f]{8})[0-9a-f]{8,}")


class _Totals(msgspec.Struct):
    """The sum of all reports, as --json prints it. `links` and `held` count seeds."""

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

    def add(self, seed: int, report: Report) -> None:
        self.seeds += 1
        self.events += report.events
        self.seconds += report.seconds
        self.cheats += len(report.cheats)
        self.caught += len(report.caught)
        self.links[report.links] += 1
        self.faults.update(incident.fault for incident in report.incidents if incident.fault)
        self.held.update(dict.fromkeys(report.held, 1))
        if report.error:
            self.broken.append(seed)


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
) -> int:
    """Each seed is a network that runs for about a minute of virtual time.

    Machines crash, connections break, and some nodes cheat. The nodes run the same code as the
    other commands. The report lists the faults, and each property with the number of seeds that
    have checked it, such as an exact answer or consensus on one blockchain. The exit code is 1 if a
    seed fails. The failing seeds are printed, and fail again in the same way.

    Example: nonsuch simulate --network pool --seeds 1000
    """
    kind = scenario(network)
    check_processes(processes)
    workers = processes or default_threads()
    if seed is not None:
        if first or seeds not in (1, SEEDS_USUAL):
            raise LocalError(
                f"--seed {seed} runs one seed; for more, write --first {seed} --seeds N"
            )
        first, seeds = seed, 1
    totals, report = _Totals(network), Report()
    with Progress(
        console=errors.console, transient=True, disable=not errors.console.is_terminal
    ) as progress:
        bar = progress.add_task("seeds", total=seeds)
        for number, report in _run_seeds(kind, range(first, first + seeds), workers):
            progress.advance(bar)
            totals.add(number, report)
            if report.error:
                errors.print(as_typed(f"nonsuch: seed {number}: {report.error}"))
    if json:
        print_json(msgspec.json.encode(totals).decode())
    elif seed is None:
        _print_totals(totals)
    else:
        _print_story(network, seed, report)
    return EXIT_BROKEN if totals.broken else 0


def _print_totals(totals: _Totals) -> None:
    def listed(counts: Counter[str]) -> str:
        return ", ".join(f"{name} {count:,}" for name, count in counts.most_common()) or "none"

    time = format_duration(totals.seconds)
    output.print(f"network  {totals.network}")
    output.print(f"links    {listed(totals.links)}")
    output.print(f"events   {format_count(totals.events)} in {time} of virtual time")
    output.print(f"faults   {listed(totals.faults)}")
    if totals.cheats:
        output.print(f"cheats   {plural(totals.cheats, 'cheating node')}, {totals.caught:,} caught")
    for text, count in totals.held.most_common():
        output.print(f"checked  {text} ({plural(count, 'seed')})")
    output.print(f"seeds    {format_count(totals.seeds)} simulated, {len(totals.broken)} failed")
    if totals.broken:
        output.print(f"failed   {', '.join(map(str, totals.broken))}")


def _print_story(network: str, seed: int, report: Report) -> None:
    output.print(f"network  {network}")
    output.print(f"links    {report.links}")
    output.print(f"cheats   {', '.join(map(repr, report.cheats)) or 'none'}")
    for seconds, text, _ in report.incidents:
        output.print(f"{seconds:5.1f} s  " + _HASH.sub(r"\1…", text))
    for text in report.held:
        output.print(f"checked  {text}")
    passed = f"passed after {format_duration(report.seconds)} of virtual time"
    output.print(f"seed     {seed} {'failed' if report.error else passed}")


def _run_seeds(kind: ScenarioClass, seeds: range, workers: int) -> Iterator[SeedResult]:
    if workers == 1 or len(seeds) <= SEEDS_HERE_MAX:
        yield from ((seed, play_seed(kind, seed)) for seed in seeds)
        return
    prepare = partial(id, kind)  # A worker imports the scenario when it reads this call.
    with contextlib.closing(WorkerPool(min(workers, len(seeds)), prepare)) as pool:
        futures = (pool.submit(play_seed, kind, seed) for seed in seeds)
        pending = deque(itertools.islice(futures, SEEDS_AHEAD * workers))
        for seed in seeds:
            yield seed, result_of_seed(pending.popleft(), seed)
            pending.extend(itertools.islice(futures, 1))
