"""Measure how long commands take to start on this machine, beside a Python that does nothing.

    python3 dev.py bench start                      about half a minute
    python3 dev.py bench start --solve              only a tiny search, as a command and a script
    python3 dev.py bench start --beside ../old/src  also the source of another checkout, in turn
    python3 dev.py bench start --pipe               with the output in a pipe, not in a terminal

A time runs from the start of the process to the line that says that it is ready. For `up` it ends
when the address in that line has answered with the page. A first round, which is not counted, fills
the caches of Python and of the search code. The other source runs with the packages of this
checkout's environment. For a tiny search, the time is the processor time of the whole process.
"""

from __future__ import annotations

import argparse
import contextlib
import http.client
import itertools
import os
import re
import resource
import select
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator
from http import HTTPStatus
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[1] / "src"

SILENT_SECONDS_MAX = 60.0
"""The first start on a machine compiles, which takes some seconds."""

READ_BYTES = 2**16

BARE = "python -c pass"
TINY = {
    BARE: ("-c", "pass"),
    "nonsuch solve hello --zeros 2": ("-m", "nonsuch", "solve", "hello", "--zeros", "2"),
    'nonsuch.solve("hello", zeros=2)': ("-c", 'import nonsuch; nonsuch.solve("hello", zeros=2)'),
}
"""The arguments of Python for each row."""

LINE = "  {:38}{:>9}{:>9}{:>22}"

_COLOUR = re.compile(r"\x1b\[[\d;?]*[A-Za-z]")


class Running:
    """A command of the package in `source`, from its start until `close`."""

    def __init__(self, source: Path, *arguments: str, pipe: bool) -> None:
        self._reading, writing = os.pipe() if pipe else os.openpty()
        self._written = b""
        self._began = time.perf_counter()
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", "nonsuch", *arguments],
            stdin=subprocess.DEVNULL,
            stdout=writing,
            stderr=writing,
            env={**os.environ, "PYTHONPATH": str(source), "TERM": "xterm"},
        )
        os.close(writing)

    @property
    def seconds(self) -> float:
        return time.perf_counter() - self._began

    def wait_for(self, pattern: str) -> re.Match[str]:
        """Read the output until it has this pattern."""
        while True:
            text = _COLOUR.sub("", self._written.decode(errors="replace"))
            if found := re.search(pattern, text):
                return found
            if not self._read():
                raise SystemExit(f"a command did not write {pattern!r}: {text[-1000:]}")

    def _read(self) -> bool:
        """Read more of the output; False at its end, or if the command is silent."""
        more = b""
        if select.select([self._reading], [], [], SILENT_SECONDS_MAX)[0]:
            with contextlib.suppress(OSError):  # A terminal ends with an error.
                more = os.read(self._reading, READ_BYTES)
        self._written += more
        return bool(more)

    def close(self) -> None:
        self._process.terminate()
        while self._read():  # A command cannot end while its terminal is full.
            pass
        self._process.wait()
        os.close(self._reading)


def bare() -> float:
    began = time.perf_counter()
    subprocess.run([sys.executable, "-c", "pass"], check=True)
    return time.perf_counter() - began


def up(source: Path, *, pipe: bool) -> Iterator[tuple[str, float]]:
    with contextlib.closing(Running(source, "up", "--port", "0", pipe=pipe)) as network:
        address, token = network.wait_for(r"dashboard +http://(\S+)/(?:\?token=(\w+))?\s").groups()
        yield "up shows its address", network.seconds
        with contextlib.closing(http.client.HTTPConnection(address)) as browser:
            browser.request("GET", "/", headers={"Authorization": f"Bearer {token}"})
            answer = browser.getresponse()
            assert answer.status == HTTPStatus.OK
            answer.read()
        yield "… and the page has arrived", network.seconds


def nodes(source: Path, *, pipe: bool) -> Iterator[tuple[str, float]]:
    with tempfile.TemporaryDirectory() as folder:
        arguments = ("pool", "--port", "0", "--journal", f"{folder}/journal")
        with contextlib.closing(Running(source, *arguments, pipe=pipe)) as pool:
            address = pool.wait_for(r"listening address=(\S+)\s")[1]
            yield "pool listens", pool.seconds
            with contextlib.closing(Running(source, "miner", address, pipe=pipe)) as miner:
                pool.wait_for("miner joined")
                yield "miner has joined", miner.seconds


def measure(sources: list[Path], rounds: int, *, pipe: bool) -> None:
    """Run the commands of each source in turn, and print a table for each."""
    times: dict[Path, dict[str, list[float]]] = {source: defaultdict(list) for source in sources}
    for _ in range(1 + rounds):
        for source in sources:
            measured = [(BARE, bare()), *up(source, pipe=pipe), *nodes(source, pipe=pipe)]
            for what, seconds in measured:
                times[source][what].append(seconds)
    for source in sources:
        print(source)
        tell({what: seconds[1:] for what, seconds in times[source].items()})


def processor_seconds(source: Path, arguments: tuple[str, ...], cache: str) -> float:
    """Python keeps its bytecode in `cache`, also if the environment forbids it to write any."""
    own = {"PYTHONPATH": str(source), "PYTHONPYCACHEPREFIX": cache, "PYTHONDONTWRITEBYTECODE": ""}
    command = [sys.executable, "-P", *arguments]
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    subprocess.run(command, stdout=subprocess.DEVNULL, env=os.environ | own, check=True)
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before


def measure_tiny(sources: list[Path], rounds: int) -> None:
    """Run each tiny search with each source in turn, and print a table for each source."""
    times: dict[Path, dict[str, list[float]]] = {source: defaultdict(list) for source in sources}
    with tempfile.TemporaryDirectory() as cache:
        for _, what, source in itertools.product(range(1 + rounds), TINY, sources):
            times[source][what].append(processor_seconds(source, TINY[what], cache))
    for source in sources:
        print(f"{source}, processor time")
        tell({what: seconds[1:] for what, seconds in times[source].items()})
    for other, what in itertools.product(sources[1:], [*TINY][1:]):
        pairs = zip(times[SOURCE][what][1:], times[other][what][1:], strict=True)
        ratio = statistics.median(own / theirs for own, theirs in pairs)
        print(f"{what} takes {ratio:.2f} of its time with {other}")


def tell(times: dict[str, list[float]]) -> None:
    """Print the times, and the median of their ratios to the bare Python of the same round."""
    print(LINE.format("", "best", "median", f"times {BARE}"))
    for what, seconds in times.items():
        ratios = (each / peer for each, peer in zip(seconds, times[BARE], strict=True))
        shown = (f"{each:.3f} s" for each in (min(seconds), statistics.median(seconds)))
        print(LINE.format(what, *shown, f"{statistics.median(ratios):.0f}"))


def main() -> None:
    parser = argparse.ArgumentParser(description="Measure how long commands take to start.")
    parser.add_argument("--beside", type=Path, help="folder `src` of another checkout")
    parser.add_argument("--solve", action="store_true", help="only a tiny search")
    parser.add_argument("--pipe", action="store_true", help="a pipe instead of a terminal")
    parser.add_argument("--rounds", type=int, default=9, help="rounds that are counted")
    options = parser.parse_args()
    if options.beside is not None and not (options.beside / "nonsuch").is_dir():
        parser.error(f"{options.beside} has no folder nonsuch: name the `src` of a checkout")
    if options.rounds < 1:
        parser.error(f"--rounds must be at least 1, not {options.rounds}")
    beside = [] if options.beside is None else [options.beside.resolve()]
    measure_tiny([SOURCE, *beside], options.rounds)
    if not options.solve:
        measure([SOURCE, *beside], options.rounds, pipe=options.pipe)


if __name__ == "__main__":
    main()
