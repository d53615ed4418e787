"""Measure the engines of `nonsuch study` on this machine: processor time, and memory.

    python3 dev.py bench study              all of it, about a minute
    python3 dev.py bench study attacker     one part: network, large, attacker, world

Each part runs in a process of its own, and both numbers are those of the whole process, with the
start of Python. So they compare with `/usr/bin/time` of another simulator.
"""

from __future__ import annotations

import math
import resource
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

from nonsuch.study import fast_engine, world_engine
from nonsuch.study.block_schedule import finds
from nonsuch.study.network import Network
from nonsuch.study.strategies import Selfish

INTERVAL = 600.0
LINE = "  {:58}{:>20}   {}"


def spread(nodes: int, blocks: int) -> None:
    """A drawn network, and for each block the time at which the last node has it."""
    network = Network.random(1, nodes, 8, 0.01, 0.1)
    history = fast_engine.play(finds(1, blocks, INTERVAL, [1.0] * nodes), network)
    last = [max(network.row(finder)) for finder in history.finder[1:]]
    assert len(history.best()) > 0.95 * blocks
    assert max(last) < math.inf


def attacker() -> None:
    """A million blocks, a third of them found by a selfish miner."""
    network = Network.with_gamma(100, 0.5, 1e-4)
    weights = [1 / 3, *[2 / 300] * 100]
    history = fast_engine.play(finds(1, 1_000_000, INTERVAL, weights), network, {0: Selfish()})
    best = history.best()
    assert sum(history.finder[block] == 0 for block in best) > len(best) / 3


def world() -> None:
    """The product's own gossip miners, with sealed proofs."""
    network = Network.random(1, 600, 8, 0.01, 0.1)
    history = world_engine.play(finds(1, 1000, INTERVAL, [1.0] * 600), network)
    assert len(history) == 1001


PARTS: dict[str, tuple[str, Callable[[], None], str]] = {
    "network": ("600 nodes, 1,000 blocks", lambda: spread(600, 1000), "1 s, 40 MiB"),
    "large": ("10,000 nodes, 100 blocks", lambda: spread(10_000, 100), "8 s, 60 MiB"),
    "attacker": ("1,000,000 blocks and a selfish miner", attacker, "6 s, 60 MiB"),
    "world": ("600 shipped miners, 1,000 blocks", world, "25 s, 190 MiB"),
}


def measure(part: str) -> None:
    """Run a part in a new process, which prints the result."""
    subprocess.run([sys.executable, str(Path(__file__)), "--run", part], check=True)


def run(part: str) -> None:
    what, play, wanted = PARTS[part]
    play()
    used = resource.getrusage(resource.RUSAGE_SELF)
    measured = f"{used.ru_utime + used.ru_stime:.2f} s, {used.ru_maxrss / 1024:.0f} MiB"
    print(LINE.format(what, measured, f"(at most {wanted})"), flush=True)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--run"]:
        run(sys.argv[2])
    else:
        for name in sys.argv[1:] or PARTS:
            measure(name)
