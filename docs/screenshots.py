"""Make the pictures of the documentation from the running program.

    python docs/screenshots.py [NAME …]

`nonsuch up` runs each network, `nonsuch study` plays a run, a class mines in `nonsuch contest`,
`nonsuch check` writes a report, a reader follows the tutorial, and a browser takes a light and a
dark picture of each page. This needs Playwright, pytest, the extra `plots` and a chromium on the
path, and takes some minutes.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import io
import json
import os
import random
import shutil
import signal
import sys
import tempfile
import urllib.request
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import NamedTuple

from PIL import Image
from playwright.async_api import Browser, Page, async_playwright

from nonsuch.extras.contest.player import ContestPlayer
from nonsuch.extras.contest.wire import PlayerWire
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address
from nonsuch.support.text.program_name import PROGRAM_VARIABLE

PICTURES = Path(__file__).parent / "pictures"
WIDTH, HEIGHT = 1366, 768
"""The first screen of a small laptop."""
PORT = 8700
WAIT_SECONDS_MAX = 240
LOOK_SECONDS = 0.5
PICTURE_BYTES_MAX = 200_000
WHEEL_TURNS_MAX = 200
SCHEMES = ("light", "dark")


class When(NamedTuple):
    """The time at which a table of the page has at least `rows` rows."""

    table: str
    rows: int


class Act(NamedTuple):
    """A request to the page's server, and when to send it."""

    when: When
    path: str
    body: dict[str, object]


class Scene(NamedTuple):
    """A network, what is done to it, and when the picture is taken."""

    arguments: list[str]
    acts: list[Act]
    when: When
    command: tuple[str, ...] = ("up", "--control")
    port: str = "--port"
    """The option for the port of its dashboard."""


JOB: dict[str, object] = {"message": "Your transaction data", "upto": 3_000_000_000}
SIMULATION = ["--sim", "--nodes", "40", "--speed", "20", "--seed", "4"]

CLASS = (
    *("Anna Müller", "Anna Meyer", "Chloé Roux", "Dmitri Volkov", "Emre Kaya", "Fatima Haddad"),
    *("Georg Huber", "Hannah Lang", "Ines Costa", "Jonas Weber", "Kim Nguyen", "Łukasz Nowak"),
    *("Maria Rossi", "Noah Klein", "Olga Petrova", "Pablo Ruiz", "Quentin Faure", "Rosa Luna"),
    *("Søren Holm", "Tariq Aziz"),
)
"""The students of the contest. The last two do not come."""

SLOWEST, FASTER = 20_000, 1.25
"""Hashes a second of the slowest student, and by how much each one is faster than the next."""

CONTEST_PORT = 8701
CONTEST = ("contest", "--task", "2", "--block-seconds", "1", "--port", str(CONTEST_PORT))

SCENES = {
    "pool": Scene(
        ["--nodes", "3", "--no-traffic"],
        [
            Act(When("nodes", 4), "jobs", JOB),
            Act(When("rates", 12), "nodes/miner-2/kill", {}),
        ],
        When("rates", 22),
    ),
    "gossip": Scene(
        ["--network", "gossip", "--sim", "--nodes", "5", "--speed", "6", "--seed", "1"],
        [
            Act(When("blocks", 4), "nodes/node-2/cut", {}),
            Act(When("blocks", 9), "nodes/node-2/mend", {}),
        ],
        When("reorgs", 1),
    ),
    "peer": Scene(
        ["--network", "peer"],
        [Act(When("blocks", 4), "transactions", {"text": "Alice pays Bob 5"})],
        When("blocks", 9),
    ),
    "race": Scene(["--network", "race"], [], When("ledger", 4)),
    "coordinator": Scene(["--network", "coordinator", "--nodes", "3"], [], When("rounds", 12)),
    "simulation": Scene(["--network", "gossip", *SIMULATION], [], When("blocks", 10)),
    "history": Scene(
        ["selfish", "--attacker", "0.35", "--history", "1000000"],
        [],
        When("history", 1),
        ("study", "--serve"),
    ),
    "contest": Scene([], [], When("blocks", 40), CONTEST, "--dashboard"),
}


async def mine(place: int, name: str) -> None:
    """Be the program of a student, whose code is the number of its place in the list."""
    code, rate = str(place + 1000), SLOWEST * FASTER ** (len(CLASS) - place)
    address = Address("127.0.0.1", CONTEST_PORT, PlayerWire)
    await Node(ContestPlayer(code, random.Random(name), rate=rate), dial=address, threads=1).run()


async def play_contest(browser: Browser, name: str, scene: Scene) -> None:
    """Play the scene with a class."""
    with tempfile.TemporaryDirectory() as folder:
        names = Path(folder) / "names.csv"
        lines = (f"{each};{place + 1000}\n" for place, each in enumerate(CLASS))
        names.write_text("Name;Code\n" + "".join(lines), encoding="utf-8")
        students = [asyncio.ensure_future(mine(*each)) for each in enumerate(CLASS[:-2])]
        try:
            await play(browser, name, scene._replace(arguments=["--students", str(names)]))
        finally:
            for each in students:
                each.cancel()
            await asyncio.gather(*students, return_exceptions=True)


async def play_check(browser: Browser) -> None:
    """The report on a pool that loses the work of a miner."""
    pool = ("python3", "tests/extras/homework/programs/liteminer.py", "pool", "loses")
    with tempfile.TemporaryDirectory() as folder:
        report = Path(folder) / "report.html"
        check = ("check", "pool", "--only", "crash", "--html", str(report), "--", *pool)
        process = await asyncio.create_subprocess_exec(
            sys.executable,
            "-m",
            "nonsuch",
            *check,
            cwd=PICTURES.parents[1],
            env=os.environ | {PROGRAM_VARIABLE: "nonsuch"},
        )
        await process.wait()
        for scheme in SCHEMES:
            await take(browser, report.as_uri(), PICTURES / f"check-{scheme}.png", scheme)


async def play_tutorial(browser: Browser) -> None:
    """Bob's dashboard after the double spend."""
    sys.path.insert(0, str(PICTURES.parents[1]))
    tutorial = importlib.import_module("tests.processes.tutorial")
    steps = list(tutorial.story())
    while steps[-1].action == "interrupt":
        steps.pop()
    with (
        tempfile.TemporaryDirectory() as folder,
        contextlib.closing(tutorial.Reader(Path(folder))) as reader,
    ):
        for step in steps:
            await asyncio.to_thread(reader.follow, step)
        url = f"http://127.0.0.1:{reader.ports['8000']}/"
        for scheme in SCHEMES:
            await take(browser, url, PICTURES / f"coins-{scheme}.png", scheme, show_fork)


async def show_fork(page: Page) -> None:
    """Move the tree of blocks until the first stale block is left of its middle."""
    tree = page.get_by_role("group", name="Block tree")
    await tree.hover(position={"x": 5, "y": 5})
    for _ in range(WHEEL_TURNS_MAX):
        stale = [await block.bounding_box() for block in await page.locator(".block.stale").all()]
        if min((box["x"] for box in stale if box), default=0) > WIDTH / 6:
            return
        await page.mouse.wheel(-100, 0)
        await page.wait_for_timeout(300)
    raise SystemExit("the tree shows no fork")


async def play(browser: Browser, name: str, scene: Scene) -> None:
    """Start the network, act, and take the pictures."""
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "nonsuch", *scene.command, scene.port, str(PORT)),
        *scene.arguments,
        *["--insecure"] * (scene.command[0] == "up" and "--sim" not in scene.arguments),
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
        env=os.environ | {PROGRAM_VARIABLE: "nonsuch"},
    )
    assert process.stdout
    try:
        url = ""
        while not url:
            line = (await process.stdout.readline()).decode()
            if not line:
                raise SystemExit(f"{name}: it ended before there was a dashboard")
            if line.startswith("dashboard"):
                url = line.split()[1]
        for act in scene.acts:
            await happens(url, act.when)
            print(name, await asyncio.to_thread(ask, url, act))
        await happens(url, scene.when)
        for scheme in SCHEMES:
            await take(browser, url, PICTURES / f"{name}-{scheme}.png", scheme)
    finally:
        process.send_signal(signal.SIGINT)
        await process.wait()


async def happens(url: str, when: When) -> None:
    """Wait until the table has enough rows."""
    async with asyncio.timeout(WAIT_SECONDS_MAX):
        while await asyncio.to_thread(rows, url, when.table) < when.rows:
            await asyncio.sleep(LOOK_SECONDS)


def rows(url: str, table: str) -> int:
    """How many rows a table has now."""
    with urllib.request.urlopen(f"{url}api/picture") as answer:
        return len(json.load(answer)["set"].get(table, ()))


def ask(url: str, act: Act) -> str:
    """Do something; the sentence that the server answers."""
    request = urllib.request.Request(
        f"{url}api/{act.path}",
        json.dumps(act.body).encode(),
        {"Content-Type": "application/json", "X-Nonsuch": "1", "Origin": url.rstrip("/")},
    )
    with urllib.request.urlopen(request) as answer:
        return str(json.load(answer)["text"])


async def take(
    browser: Browser,
    url: str,
    path: Path,
    scheme: str,
    prepare: Callable[[Page], Awaitable[None]] | None = None,
) -> None:
    """One picture."""
    page = await browser.new_page(viewport={"width": WIDTH, "height": HEIGHT})
    await page.emulate_media(color_scheme="dark" if scheme == "dark" else "light")
    await page.goto(url)
    await page.wait_for_timeout(2000)
    if prepare:
        await prepare(page)
    picture = Image.open(io.BytesIO(await page.screenshot()))
    await page.close()
    # A palette of 256 colours more than halves the file.
    picture.quantize(method=Image.Quantize.MAXCOVERAGE, kmeans=1).save(path, optimize=True)
    size = await asyncio.to_thread(os.path.getsize, path)
    print(f"{path.name}: {size:,} bytes")
    if size > PICTURE_BYTES_MAX:
        raise SystemExit(f"{path} is larger than {PICTURE_BYTES_MAX:,} bytes")


async def main(names: list[str]) -> None:
    """All scenes, or those that are named."""
    PICTURES.mkdir(exist_ok=True)
    async with async_playwright() as playwright:
        program = shutil.which("chromium") or shutil.which("chromium-headless-shell")
        browser = await playwright.chromium.launch(executable_path=program, args=["--no-sandbox"])
        for name in names or (*SCENES, "check", "coins"):
            if name == "check":
                await play_check(browser)
            elif name == "coins":
                await play_tutorial(browser)
            else:
                await (play_contest if name == "contest" else play)(browser, name, SCENES[name])
        await browser.close()


asyncio.run(main(sys.argv[1:]))
