"""How fast GPUs search, beside hashcat: `python3 dev.py bench gpu`.

Rates are medians of runs of `search` on each GPU alone, as `solve --engine gpu` does it. If hashcat
is installed, it runs in turn with them, in mode 1420: SHA-256 of a salt and then a password, which
is a message and then a nonce. `--shapes` also compares ways to divide the work between threads.

The bound is arithmetic: the instructions of the traced program over those that all multiprocessors
can start. It takes three-input logic, rotations and additions of three words as one instruction
each, as NVIDIA's GPUs have them. hashcat tells the number of multiprocessors and their clock; or
give them with `--multiprocessors` and `--mhz`.
"""

from __future__ import annotations

import argparse
import itertools
import re
import shutil
import statistics
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass

from nonsuch.search.code_loader import CodeLoader
from nonsuch.search.gpu.webgpu import Adapter
from nonsuch.search.gpu.wgsl import Shape
from nonsuch.search.gpus import SHAPE, Gpus, chosen_adapters, open_gpu
from nonsuch.search.measure import CASES, search_rate
from nonsuch.search.trace.fields import Field, width_at

HASHCAT_MODE = "1420"
HASHCAT_CASE = "plain"
HASHCAT_SECONDS_MAX = 300

LANES = 64
"""Integer instructions that one of NVIDIA's multiprocessors starts in a cycle, since Volta."""

INSTRUCTIONS = {"add": 0.5, "big_sigma0": 4, "big_sigma1": 4, "small_sigma0": 4, "small_sigma1": 4}
"""For each traced operation; all others are one. An addition of three words counts twice there."""

SLOTS = (4, 8, 16, 32)
GROUPS = (64, 128, 256)


@dataclass(frozen=True)
class Speed:
    """What hashcat says of a GPU, as far as it is known."""

    multiprocessors: int = 0
    mhz: float = 0.0

    def bound(self, case: str) -> float:
        """The highest possible rate in hashes a second; 0.0 if it is not known."""
        return self.multiprocessors * LANES * self.mhz * 1e6 / instructions(case)


def main() -> None:
    """Measure and print a table for each GPU."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").split("\n")[0])
    parser.add_argument(
        "--device", default="", help="GPU by name or number; default: all real ones"
    )
    parser.add_argument("--rounds", type=int, default=5, help="runs a median is taken of (5)")
    parser.add_argument("--seconds", type=float, default=2.0, help="length of one run (2)")
    parser.add_argument("--shapes", action="store_true", help="also compare divisions of the work")
    parser.add_argument("--hashcat", help="hashcat's number of the GPU; default: by its name")
    parser.add_argument("--multiprocessors", type=int, help="their number, for the bound")
    parser.add_argument("--mhz", type=float, help="their clock under load, for the bound")
    given = parser.parse_args()
    for adapter in chosen_adapters(given.device):
        number, told = hashcat_device(adapter.name, given.hashcat)
        speed = Speed(given.multiprocessors or told.multiprocessors, given.mhz or told.mhz)
        print(f"\n{adapter.name}, {adapter.driver}")
        print(
            f"{speed.multiprocessors or 'unknown number of'} multiprocessors, {speed.mhz:g} MHz\n"
        )
        for line in table(adapter, speed, number, given.rounds, given.seconds):
            print(line, flush=True)
        if given.shapes:
            for line in shapes(adapter, given.rounds, given.seconds):
                print(line, flush=True)


def opened(adapter: Adapter, shape: Shape = SHAPE) -> Gpus:
    """This GPU alone."""
    return CodeLoader(lambda _key: (open_gpu(adapter, shape),))


def table(
    adapter: Adapter, speed: Speed, number: str, rounds: int, seconds: float
) -> Iterator[str]:
    """The rate of each preset, the bound, and the rate of hashcat, which calls the GPU `number`."""
    gpus = opened(adapter)
    yield "| preset | MH/s | slowest–fastest | of the bound | hashcat, MH/s | of hashcat |"
    yield "|---|--:|--:|--:|--:|--:|"
    for name, case in CASES.items():
        rates, theirs = [], []
        search_rate(case, seconds / 10, 0, gpus)  # The GPU reaches its usual clock.
        for _ in range(rounds):
            rates.append(search_rate(case, seconds, 0, gpus))
            if name == HASHCAT_CASE and number:
                theirs += hashcat_rate(number)
        rate, bound = statistics.median(rates), speed.bound(name)
        hashcat = statistics.median(theirs) if theirs else 0.0
        yield (
            f"| {name} | {mega(rate)} | {mega(min(rates))}–{mega(max(rates))} |"
            f" {part(rate, bound)} | {mega(hashcat) if hashcat else ''} | {part(rate, hashcat)} |"
        )


def shapes(adapter: Adapter, rounds: int, seconds: float) -> Iterator[str]:
    """The rate of one preset for each shape."""
    yield "\n| threads a row | threads a workgroup | MH/s |\n|--:|--:|--:|"
    for slots, group in itertools.product(SLOTS, GROUPS):
        gpus = opened(adapter, Shape(slots, group))
        rates = [search_rate(CASES[HASHCAT_CASE], seconds, 0, gpus) for _ in range(rounds)]
        yield f"| {slots} | {group} | {mega(statistics.median(rates))} |"


def mega(rate: float) -> str:
    """A rate in millions a second."""
    return f"{rate / 1e6:,.1f}"


def part(rate: float, whole: float) -> str:
    """A rate as a part of another; empty if that is not known."""
    return f"{rate / whole:.0%}" if whole else ""


def instructions(case: str) -> float:
    """Instructions that one hash takes at least."""
    puzzle, start = CASES[case].puzzle, CASES[case].start
    layout = Field(puzzle, width_at(puzzle, start)[0]).layout
    graph, output = layout.traced(ternary=True)
    return sum(count * INSTRUCTIONS.get(name, 1) for name, count in graph.census(output).items())


# hashcat. Its machine-readable lines are DEVICE:MODE:CORE_MHZ:MEMORY_MHZ:MILLISECONDS:HASHES.


def hashcat(*arguments: str) -> str:
    """What hashcat prints; empty if it is not installed or fails."""
    program = shutil.which("hashcat")
    if program is None:
        return ""
    command = [program, *arguments]
    try:
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=HASHCAT_SECONDS_MAX, check=False
        )
    except subprocess.TimeoutExpired:
        return ""
    return done.stdout


def hashcat_devices() -> dict[str, tuple[str, Speed]]:
    """hashcat's numbers of its devices, with their names and speeds."""
    devices: dict[str, tuple[str, Speed]] = {}
    for block in re.split(r"Backend Device ID #", hashcat("--backend-info"))[1:]:
        facts = dict(re.findall(r"^\s*([\w()]+)[. ]*: (.+?)\s*$", block, re.MULTILINE))
        speed = Speed(int(facts.get("Processor(s)", 0)), float(facts.get("Clock", 0)))
        devices[block.split()[0]] = facts.get("Name", ""), speed
    return devices


def hashcat_device(name: str, wanted: str | None) -> tuple[str, Speed]:
    """hashcat's number of the GPU with this name, and its speed; an empty number if it has none."""
    for number, (theirs, speed) in hashcat_devices().items():
        if number == wanted or (not wanted and theirs and (theirs in name or name in theirs)):
            return number, speed
    return "", Speed()


def hashcat_rate(number: str) -> list[float]:
    """Hashes a second of hashcat on a GPU; empty if it cannot be measured."""
    told = hashcat(
        *("--benchmark", "--hash-type", HASHCAT_MODE),
        *("--machine-readable", "--quiet", "--backend-devices", number),
    )
    pattern = rf"^{number}:{HASHCAT_MODE}:.*:(\d+)$"
    return [float(rate) for rate in re.findall(pattern, told, re.MULTILINE)]


if __name__ == "__main__":
    main()
