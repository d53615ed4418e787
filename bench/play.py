"""Measure Nonsuch in a browser's tab: what it downloads, and the time to a network's first picture.

    python3 dev.py bench play                 about three minutes
    python3 dev.py bench play --folder PLAY   with a folder that `docs/play.py` has built

The peer is `nonsuch up --sim` with the same network, in turn. Each visit has a new Chromium with an
empty cache. A time is the processor time of the browser's processes and of `nonsuch`, from the
start of the command or the request of the page until the page shows the network's nodes. The file
server is Python's, which packs nothing; the second size is with gzip, as most hosts of websites
send text.
"""

from __future__ import annotations

import argparse
import contextlib
import gzip
import re
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psutil
from playwright.sync_api import BrowserType, Page, sync_playwright

ROOT = Path(__file__).resolve().parents[1]
CHROMIUM = ("/usr/bin/chromium-headless-shell", "/usr/bin/chromium")
NETWORKS = ("pool", "gossip", "bitcoin")
NODES, SEED = "5", "1"
SHOWN = "#nodes li"
WAIT_MS = 120_000

SETTLE_SECONDS = 1.0
"""A new browser is busy for a moment with its own start."""


class Files(SimpleHTTPRequestHandler):
    """A plain file server that notes what it sends."""

    sent: list[Path] = []  # noqa: RUF012 (all requests share it)

    def log_request(self, code: int | str = "-", size: int | str = "-") -> None:
        """Note the file, if it was sent."""
        path = Path(self.translate_path(self.path))
        if code == 200:
            self.sent.append(path / "index.html" if path.is_dir() else path)


@contextlib.contextmanager
def served(folder: Path) -> Iterator[str]:
    """The address of a folder."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Files, directory=str(folder))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/"
        server.shutdown()


@contextlib.contextmanager
def new_page(chromium: BrowserType) -> Iterator[Page]:
    """An empty page in a new browser."""
    program = next(filter(lambda each: Path(each).exists(), CHROMIUM))
    with chromium.launch(executable_path=program, args=["--no-sandbox"]) as browser:
        page = browser.new_page(viewport={"width": 1280, "height": 800})
        page.set_default_timeout(WAIT_MS)
        time.sleep(SETTLE_SECONDS)
        Files.sent.clear()
        yield page


def processor_seconds() -> float:
    """Of all processes below this one, except Playwright's own."""
    driver = min(psutil.Process().children(), key=lambda each: each.create_time())
    children = set(psutil.Process().children(recursive=True)) - {driver}
    return sum(sum(each.cpu_times()[:2]) for each in children)


def in_tab(page: Page, address: str, network: str) -> tuple[float, float]:
    """Processor seconds and real seconds to the first picture."""
    before, began = processor_seconds(), time.perf_counter()
    page.goto(f"{address}?network={network}&nodes={NODES}&seed={SEED}")
    page.frame_locator("iframe").locator(SHOWN).first.wait_for()
    return processor_seconds() - before, time.perf_counter() - began


def installed(page: Page, network: str) -> tuple[float, float]:
    """The same with `up --sim`."""
    before, began = processor_seconds(), time.perf_counter()
    options = ("--sim", "--control", "--network", network, "--nodes", NODES, "--seed", SEED)
    command = [sys.executable, "-m", "nonsuch", "up", *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        try:
            found = (re.search(r"http://\S+", line.decode()) for line in process.stdout)
            page.goto(next(filter(None, found))[0])
            page.locator(SHOWN).first.wait_for()
            return processor_seconds() - before, time.perf_counter() - began
        finally:
            process.terminate()


def sizes(files: list[Path]) -> str:
    """What the server has sent, and what it would be with gzip."""
    bodies = [each.read_bytes() for each in files]
    packed = sum(min(len(each), len(gzip.compress(each, 6))) for each in bodies)
    return f"{sum(map(len, bodies)) / 1e3:,.0f} kB, with gzip {packed / 1e3:,.0f} kB"


def measure(chromium: BrowserType, address: str, rounds: int) -> None:
    """Print the sizes, and the medians of the times."""
    with new_page(chromium) as page:
        page.goto(address)
        page.locator("#loading").wait_for()  # Python begins to load when the lesson is drawn.
        lesson = [each for each in Files.sent if each.suffix != ".bin"]
        print(f"before the lesson:        {sizes(lesson)}")
    with new_page(chromium) as page:
        in_tab(page, address, NETWORKS[0])
        print(f"before the first network: {sizes(Files.sent)}")
    print(f"\n{'processor (real) s':20}{'up --sim':>16}{'tab':>16}{'ratio':>8}")
    for network in NETWORKS:
        ours, theirs = [], []
        for _ in range(rounds):
            with new_page(chromium) as page:
                theirs.append(installed(page, network))
            with new_page(chromium) as page:
                ours.append(in_tab(page, address, network))
        up, tab = (
            [statistics.median(each) for each in zip(*x, strict=True)] for x in (theirs, ours)
        )
        cells = "".join(f"{f'{used:.2f} ({real:.2f})':>16}" for used, real in (up, tab))
        # The machine's speed changes within a minute, so each visit is compared with its neighbour.
        ratios = sorted(one[0] / other[0] for one, other in zip(ours, theirs, strict=True))
        spread = f"({ratios[0]:.1f} to {ratios[-1]:.1f})"
        print(f"{network:20}{cells}{statistics.median(ratios):8.2f} {spread}")


def main() -> None:
    """Build the folder unless one is named, and measure."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--folder", type=Path, help="a folder that docs/play.py has built")
    parser.add_argument("--rounds", type=int, default=7, help="visits for each median")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as new, sync_playwright() as playwright:
        if options.folder is None:
            subprocess.run([sys.executable, ROOT / "docs" / "play.py", new], check=True)
        with served(options.folder or Path(new)) as address:
            measure(playwright.chromium, address, options.rounds)


if __name__ == "__main__":
    main()
