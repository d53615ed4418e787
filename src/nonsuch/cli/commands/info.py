"""`nonsuch info`: the code that searches on this machine, and its speed."""

from __future__ import annotations

import importlib.util
import platform
from typing import Annotated

import msgspec

from nonsuch import KernelUnavailable, Puzzle, __version__
from nonsuch.cli import options
from nonsuch.cli.terminal import output, print_json
from nonsuch.search.cache import cache_folder
from nonsuch.search.cpu.backends import Calibration, calibration, feature_groups
from nonsuch.search.gpu.cards import Cards
from nonsuch.search.gpu.driver import Card
from nonsuch.search.gpus import gpu_algorithm, gpus_of
from nonsuch.search.llvm import jit
from nonsuch.search.machine import default_threads
from nonsuch.search.measure import CASES, Case, Comparison, compare, search_rate
from nonsuch.search.trace.hashes import algorithm_of
from nonsuch.support.system import processors
from nonsuch.support.text.formatting import format_rate
from nonsuch.work.hashes import TWICE, hash_names

GPU_SECONDS = 0.2
"""How long each GPU is measured for each kind of hash."""

SEARCH_SECONDS = 0.1
SEARCH_ROUNDS = 3
"""How long and how often the search and the loops are measured for --hash."""


class _Gpu(msgspec.Struct):
    """A GPU. `--device` takes its name or its number.

    Its rates are hashes per second, by kind of hash. A `software` GPU is a program for the
    processor; it searches only if it is asked for, and is not measured.
    """

    number: int
    name: str
    driver: str
    software: bool
    rates: dict[str, float] = {}
    failure: str | None = None


class _Info(msgspec.Struct):
    """The output of `--json`. Rates are hashes per second of one thread, by back end.

    `hashes` are the names that --hash takes here. `search` is only measured with --hash.
    `unused_drivers` says why GPUs are not listed; `no_gpu` has all that, if none is.
    """

    nonsuch: str
    python: str
    system: str
    architecture: str
    threads: int
    cache: str | None
    processor: str | None = None
    compiler: str | None = None
    features: list[str] = []
    kernels: dict[str, str] = {}
    rates: dict[str, dict[str, float]] = {}
    fallback: str | None = None
    gpus: list[_Gpu] = []
    no_gpu: str | None = None
    unused_drivers: list[str] = []
    hashes: tuple[str, ...] = ()
    search: Comparison | None = None


def info(
    function: Annotated[
        str | None, options.hash_function("Hash function to show", usual="sha256 and sha256d")
    ] = None,
    json: options.Json = False,
) -> int:
    """The list has the GPUs, the processor features that the search uses, and all rates.

    If there is no GPU, or no code for this processor, the reason is shown. The first call on a
    machine measures the rates, which takes some seconds. The variable NONSUCH_CPU_FEATURES
    restricts the features, and NONSUCH_CACHE names the folder for compiled code and measurements.

    With --hash, the list also compares a whole search with a plain loop.

    Example: nonsuch info --hash sha512
    """
    if function is None:
        facts = _gather_info([CASES["plain"], CASES["bitcoin"]])
    else:
        case = CASES["plain"].with_hash(function)
        facts = _gather_info([case], compare(case, seconds=SEARCH_SECONDS, rounds=SEARCH_ROUNDS))
    if json:
        print_json(msgspec.json.encode(facts).decode())
        return 0
    output.print(f"nonsuch    {facts.nonsuch}, Python {facts.python}, {facts.system}")
    output.print(f"processor  {facts.processor or facts.architecture}, {facts.threads} threads")
    _print_gpus(facts)
    output.print(f"hashes     {', '.join(facts.hashes)}")
    _print_kernels(facts)
    if speeds := facts.search:
        search, loop = format_rate(speeds.search), format_rate(speeds.hashlib)
        output.print(f"search     {speeds.hash}: {search} a thread, with {speeds.code}")
        output.print(
            f"loop       {loop} with {speeds.library}; the search is {speeds.ratio:.1f}× as fast"
        )
    return 0


def _print_kernels(facts: _Info) -> None:
    if facts.fallback is not None:
        library = facts.search.library if facts.search else "hashlib"
        output.print(f"kernel     none, {library} instead: {facts.fallback}")
        return
    output.print(f"compiler   {facts.compiler}")
    output.print(f"features   {', '.join(facts.features)}")
    for kind, name in facts.kernels.items():
        output.print(f"kernel     {kind}: {name}, chosen from")
        for backend, rate in sorted(facts.rates[kind].items(), key=lambda item: -item[1]):
            output.print(f"             {backend:11} {format_rate(rate)} a thread")
    output.print(f"cache      {facts.cache or 'off'}")


def _print_gpus(facts: _Info) -> None:
    if not facts.gpus:
        output.print("gpu        none")
    for gpu in facts.gpus:
        states = [f"{kind} {format_rate(rate)}" for kind, rate in gpu.rates.items()]
        states += ["software"] * gpu.software + [*filter(None, [gpu.failure])]
        if gpu.software or (gpu.rates and importlib.util.find_spec("wgpu") is None):
            states.append("searches only on request, as with --device")
        output.print(f"gpu        {gpu.number}: {gpu.name}, {gpu.driver}: {', '.join(states)}")
    for problem in facts.unused_drivers:
        output.print(f"           {problem}")


def _gather_info(cases: list[Case], search: Comparison | None = None) -> _Info:
    folder = cache_folder()
    facts = _Info(
        nonsuch=__version__,
        python=platform.python_version(),
        system=f"{platform.system()} {platform.release()}",
        architecture=processors.architecture(),
        threads=default_threads(),
        cache=None if folder is None else str(folder),
        hashes=hash_names(),
        search=search,
    )
    try:
        facts.processor = jit.host_model()
        facts.compiler = jit.compiler_version()
        facts.features = list(feature_groups())
        for case in cases:
            kind, measured = case.puzzle.function.name, _calibrate_kernels(case.puzzle, search)
            facts.kernels[kind] = measured.best
            facts.rates[kind] = measured.rates
    except KernelUnavailable as reason:
        facts.fallback = str(reason)
    with Cards() as listed:
        cards, problems = listed.cards, listed.problems
    facts.gpus = [_measure_gpu(number, card, cases) for number, card in enumerate(cards, 1)]
    facts.no_gpu, facts.unused_drivers = None if cards else ". ".join(problems), problems
    return facts


def _calibrate_kernels(puzzle: Puzzle, search: Comparison | None) -> Calibration:
    """Raises `KernelUnavailable` if the puzzle's function has no generated code."""
    if algorithm := algorithm_of(puzzle):
        return calibration(puzzle.hash in TWICE, algorithm)
    if search and search.code != search.library:  # scrypt has only one kind of code.
        return Calibration({search.code: search.search})
    if puzzle.function.family == "scrypt":
        raise KernelUnavailable("these parameters are too large for generated code")
    raise KernelUnavailable(f"Nonsuch generates no code for {puzzle.function.name}")


def _measure_gpu(number: int, card: Card, cases: list[Case]) -> _Gpu:
    gpu = _Gpu(number, card.name, card.driver_name, card.is_software)
    if not gpu.software:
        try:
            gpus = gpus_of(str(number))
            (opened,) = gpus.load(None)
            gpu.driver = opened.card.driver_name  # It may be the fallback.
            for case in cases:
                kind, algorithm = case.puzzle.function.name, gpu_algorithm(case.puzzle)
                is_served = algorithm is not None and opened.serves(algorithm)
                rate = search_rate(case, GPU_SECONDS, 0, gpus) if is_served else 0
                if is_served and not opened.failure:  # Otherwise processors have taken over.
                    gpu.rates[kind] = rate
                else:
                    gpu.failure = opened.failure or f"it has no code for {kind}"
        except KernelUnavailable as reason:
            gpu.failure = str(reason)
    return gpu
