"""`nonsuch simulate`: test whole networks in virtual time, one for each seed."""

from __future__ import annotations

import contextlib
import itertools
from collections import deque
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
from nonsuch.search.machine import default_threads
from nonsuch.subprocesses.executor import WorkerPool, result_of_seed
from nonsuch.text.formatting import format_count
from nonsuch.text.program_name import as_typed

EXIT_BROKEN = 1
SEEDS_MAX = 10**9
SEEDS_HERE_MAX = 20
"""Up to this number of seeds are played without worker processes."""

SEEDS_AHEAD = 100
"""Seeds for each process that are given out before the oldest one is waited for."""

ScenarioClass = type[Scenario[BaseStory]]
SeedResult = tuple[int, BaseStory | str]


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
    ] = 100,
    first: Annotated[int, option("SEED", "First seed", least=0, most=SEEDS_MAX)] = 0,
    processes: options.Processes = None,
    json: options.Json = False,
) -> int:
    """Each seed is a network that runs for about a minute of virtual time.

    Machines crash, connections break, and some nodes cheat. The nodes run the same code as the
    other commands. At the end the answers of a pool must be those of a plain search, a race must
    have one winner, a Stratum pool must not have lost a share or a block, and the nodes of the
    other networks must reach consensus on one blockchain. The exit code is 1 if a seed fails. The
    failing seeds are printed, and fail again in the same way.

    Example: nonsuch simulate --network pool --seeds 1000
    """
    kind = scenario(network)
    check_processes(processes)
    workers = processes or default_threads()
    broken: dict[int, str] = {}
    events, virtual = 0, 0.0
    with Progress(
        console=errors.console, transient=True, disable=not errors.console.is_terminal
    ) as progress:
        bar = progress.add_task("seeds", total=seeds)
        for seed, result in _run_seeds(kind, range(first, first + seeds), workers):
            progress.advance(bar)
            if isinstance(result, str):
                broken[seed] = result
                errors.print(as_typed(f"nonsuch: seed {seed}: {result}"))
            else:
                events += result.events
                virtual += result.seconds
    if json:
        report = {"seeds": seeds, "broken": sorted(broken), "events": events, "seconds": virtual}
        print_json(msgspec.json.encode(report).decode())
    else:
        output.print(f"seeds    {format_count(seeds)} simulated, {len(broken)} failed")
        output.print(f"events   {format_count(events)} in {virtual / 3600:.1f} virtual hours")
        if broken:
            output.print(f"failed   {', '.join(map(str, sorted(broken)))}")
    return EXIT_BROKEN if broken else 0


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
