"""How much sooner do more miners find the first proof? The product's cores, in virtual time.

    python3 dev.py bench speedup                    1 to 1,000 miners, about five minutes
    python3 dev.py bench speedup --write            also the README's plot, and the manual's table
    python3 dev.py bench speedup --microseconds 40  another cost of a message

The speed-up is the time that one miner would need without a pool, divided by the time from the
job's arrival to its answer. Each point adds up the jobs for twelve texts. All miners are equal and
in one room, have searched one job before, and begin a shard without delay.

The pool handles one message at a time. Each one that it receives or sends costs half the processor
time of a result and its next lease. The benchmark first measures that time at a real pool with a
journal, as `bench pool results` does.
"""

from __future__ import annotations

import argparse
import asyncio
import math
import random
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from functools import partial

import pages
from pool import results_a_second

from nonsuch.networks.pool.messages import PuzzleForm, Submit, target_bytes
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.scenarios.timing import TimedPool
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Effect, Event, Received, Send
from nonsuch.sim.world import World
from nonsuch.study.plots.graph import MARKERS
from nonsuch.support.text import svg
from nonsuch.work.presets import plain
from nonsuch.work.target import Target

MINERS = (1, 3, 10, 30, 100, 300, 1000)
JOBS = {"long job, 10 minutes": 600, "short job, 10 seconds": 10}
"""The expected seconds of one miner."""

TEXTS = 12
RATE = 500
"""Hashes a second of a miner. Shards follow the rate, so only the times matter."""

PLOT = pages.ROOT / "docs" / "pictures" / "speedup.svg"
WIDTH, HEIGHT = 520, 360
LEFT, RIGHT, TOP, BOTTOM = 52, 350, 44, 272


class BusyPool:
    """A pool that needs `cost_seconds` for each message. Events wait until it has time."""

    def __init__(self, cost_seconds: float, settings: PoolSettings, rng: random.Random) -> None:
        self._pool, self._cost_seconds = Pool(settings, rng), cost_seconds
        self._free_at = 0.0
        self._effects: deque[tuple[float, Effect]] = deque()

    def handle(self, event: Event, now: float) -> list[Effect]:
        self._free_at = max(self._free_at, now) + self._cost_seconds * isinstance(event, Received)
        effects = self._pool.handle(event, self._free_at)
        self._free_at += self._cost_seconds * sum(isinstance(effect, Send) for effect in effects)
        self._effects += ((self._free_at, effect) for effect in effects)
        due = []
        while self._effects and self._effects[0][0] <= now:
            due.append(self._effects.popleft()[1])
        return due

    def deadline(self) -> float | None:
        return self._effects[0][0] if self._effects else self._pool.deadline()


def speedup(miners: int, job_seconds: int, cost_seconds: float) -> float:
    world = World(miners, checks=False)
    pool = TimedPool(world, PoolSettings(), [RATE] * miners, 0, partial(BusyPool, cost_seconds))
    forms = [PuzzleForm.of(plain(b"order %02d" % number)) for number in range(TEXTS)]
    pool.time_job(Submit("first", forms[0], 0, 2 * RATE * miners))
    target = target_bytes(Target.from_work(job_seconds * RATE))
    jobs = (Submit(str(number), form, 0, 2**60, target) for number, form in enumerate(forms))
    return miners * pool.efficiency(jobs)


# The plot.


def position(miners: float, speed: float) -> tuple[float, float]:
    across, up = (math.log(value, MINERS[-1]) for value in (miners, speed))
    return round(LEFT + across * (RIGHT - LEFT), 1), round(BOTTOM - up * (BOTTOM - TOP), 1)


def draw_axes() -> Iterator[str]:
    for value in (1, 10, 100, 1000):
        x, y = position(value, value)
        yield f'<path {svg.GRID} d="M{LEFT},{y}H{RIGHT}M{x},{TOP}V{BOTTOM}"/>'
        yield svg.label(LEFT - 8, y + 4, f"{value:,}", "q", "end")
        yield svg.label(x, BOTTOM + 18, f"{value:,}", "q", "middle")
    yield svg.label((LEFT + RIGHT) / 2, BOTTOM + 36, "miners", "t", "middle")
    yield f'<path {svg.AXIS} stroke-dasharray="5 4" d="M{LEFT},{BOTTOM}L{RIGHT},{TOP}"/>'
    yield svg.label(RIGHT + 10, TOP, "ideal", "q")


def draw_line(number: int, name: str, speeds: Sequence[float]) -> Iterator[str]:
    points = [position(*pair) for pair in zip(MINERS, speeds, strict=True)]
    path, fill = "L".join(f"{x},{y}" for x, y in points), svg.fill_attributes(number)
    stroke = f'class="s{number}" stroke="{svg.LIGHT[number]}" stroke-width="2"'
    yield f'<path {stroke} fill="none" d="M{path}"/>'
    for x, y in points:
        yield f'<path {fill} d="{MARKERS[number]}" transform="translate({x},{y})"/>'
    yield svg.label(RIGHT + 10, max(TOP + 15, points[-1][1] + 4), name, "t")


def plot(speeds: Mapping[str, Sequence[float]], caption: str) -> str:
    body = [*draw_axes()]
    for number, (name, line) in enumerate(speeds.items()):
        body += draw_line(number, name, line)
    body.append(svg.label(8, HEIGHT - 27, "A job's length is its expected time on one miner.", "q"))
    body.append(svg.label(8, HEIGHT - 10, caption, "q"))
    return svg.page(WIDTH, HEIGHT, "Speed-up of the search for a first proof", caption, body)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("--microseconds", type=float, help="cost of a message; default: measured")
    parser.add_argument("--write", action="store_true", help="replace the plot and the table")
    options = parser.parse_args()
    cost = options.microseconds
    if cost is None:
        cost = round(1e6 / asyncio.run(results_a_second(1)) / 2)
    elif options.write or not 0 <= cost <= 1000:
        parser.error(f"--microseconds is {cost:g}: choose 0 to 1000, and leave out --write")
    speeds: dict[str, list[float]] = {name: [] for name in JOBS}

    def row(miners: int) -> list[str]:
        for name, seconds in JOBS.items():
            speeds[name].append(speedup(miners, seconds, cost / 1e6))
        return [f"{miners:,}", *(f"{line[-1]:.1f}" for line in speeds.values())]

    caption = f"The time is virtual. Each message costs the pool {cost:g} µs."
    columns = ["Miners", *(f"Speed-up of a {name}" for name in JOBS)]
    lines = pages.printed(pages.table(columns, map(row, MINERS))) + pages.printed(["", caption])
    if options.write:
        PLOT.write_text(plot(speeds, caption) + "\n", encoding="utf-8", newline="\n")
        pages.write("speedup", lines, "")


if __name__ == "__main__":
    main()
