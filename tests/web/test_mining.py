"""Pages that mine: the pool gets exact answers, and each page is a miner like others."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from nonsuch import solve
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.server import trial
from nonsuch.networks.pool.web.browser_miners import PoolMining
from nonsuch.web.access_settings import Access
from nonsuch.web.feed import Feed
from nonsuch.web.mining import tabs
from nonsuch.web.picture import Picture
from nonsuch.work.presets import plain
from tests.web.mined import MESSAGE, TOKEN, LivePool, MiningPage, a_pool, working
from tests.web.served import ABOUT, Stage, served

PUZZLE = plain(MESSAGE.encode())
UPTO = 500_000
LOCKED = Access(token=TOKEN, control=True)
_MOVES = (facts.MinerJoined, facts.MinerLeft)


@pytest.fixture(autouse=True)
def _seconds(monkeypatch: pytest.MonkeyPatch) -> None:
    """A page hears the state at once, and may be as slow as a busy machine."""
    monkeypatch.setattr(tabs, "STATE_SECONDS", 0.01)
    monkeypatch.setattr(tabs, "SILENCE_SECONDS", 60.0)


@pytest.fixture
async def pool() -> AsyncIterator[LivePool]:
    async with a_pool() as pool:
        yield pool


@pytest.fixture
async def stage(tmp_path: Path, pool: LivePool) -> AsyncIterator[Stage]:
    feed = Feed(Picture(ABOUT))
    pool.tell = feed.observe
    mining = PoolMining(pool.address, TOKEN, feed.observe)
    async with served(tmp_path, feed=feed, mining=mining) as stage:
        yield stage


def expected() -> int:
    return solve(MESSAGE, upto=UPTO).nonce


# Mining.


async def test_two_pages_do_a_job_and_its_answer_is_exact(pool: LivePool, stage: Stage) -> None:
    pages = [MiningPage(stage, PUZZLE) for _ in range(2)]
    for page, name in zip(pages, ("Anna", ""), strict=True):
        await page.open(name)
    await pool.told(facts.MinerJoined, 2)  # Else the first could do the whole job alone.
    async with working(pages):
        assert await pool.answer(UPTO) == expected()
    assert [page.name for page in pages] == ["Anna", "device"]
    joined = {each.miner for each in pool.facts if isinstance(each, facts.MinerJoined)}
    assert joined == {"Anna", "device"}
    assert not [each for each in pool.facts if isinstance(each, facts.Cheated)]
    rates = {row.node for row in stage.feed.picture.whole()["rates"].values()}
    assert joined <= rates


async def test_a_page_is_told_its_part_and_its_best_hash(pool: LivePool, stage: Stage) -> None:
    page = MiningPage(stage, PUZZLE)
    await page.open("Anna")
    async with working([page]):
        answer = await pool.answer(UPTO)
    # The pool itself hashes the last nonce of a job.
    while (state := await page.event()).get("done") != UPTO:
        pass
    assert (state["name"], state["pool"], state["job"]) == ("Anna", "reached", MESSAGE)
    assert state["total"] == UPTO + 1
    assert state["best"] == PUZZLE.prove(answer or 0).hexdigest


async def test_the_work_of_a_closed_page_goes_to_others(pool: LivePool, stage: Stage) -> None:
    leaves, stays = MiningPage(stage, PUZZLE), MiningPage(stage, PUZZLE)
    await leaves.open()
    answer = asyncio.ensure_future(pool.answer(UPTO))
    await leaves.task()
    leaves.close()
    left = await pool.told(facts.MinerLeft)
    assert isinstance(left, facts.MinerLeft)
    assert left.leases
    lost = "connection lost"  # It ended as a miner does that is stopped, and lost nothing.
    assert lost not in stage.feed.picture.facts
    await stays.open()
    async with working([stays]):
        assert await answer == expected()


async def test_a_page_that_falls_silent_with_work_is_left(
    pool: LivePool, stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tabs, "SILENCE_SECONDS", 0.05)
    silent, stays = MiningPage(stage, PUZZLE), MiningPage(stage, PUZZLE)
    await silent.open()
    answer = asyncio.ensure_future(pool.answer(UPTO))
    await silent.task()
    await silent.ended()
    monkeypatch.setattr(tabs, "SILENCE_SECONDS", 60.0)
    await stays.open()
    async with working([stays]):
        assert await answer == expected()


async def test_a_page_that_comes_back_has_its_name_again(pool: LivePool, stage: Stage) -> None:
    page, other = MiningPage(stage, PUZZLE), MiningPage(stage, PUZZLE)
    for number, each in enumerate((page, other), 1):
        await each.open("Anna")
        await pool.told(facts.MinerJoined, number)
    page.close()
    await pool.told(facts.MinerLeft)
    await page.open("Anna")
    await pool.told(facts.MinerJoined, 3)
    joined = [each.miner for each in pool.facts if isinstance(each, facts.MinerJoined)]
    assert joined == ["Anna", "Anna (2)", "Anna"]
    while (await other.event()).get("name") != "Anna (2)":
        pass  # The page is told its name soon after it has reached the pool.


async def test_a_person_that_opens_another_page_later_is_the_same_miner(
    pool: LivePool, stage: Stage
) -> None:
    """A class of phones was 33 nodes: each page that was opened again had a row of its own."""
    for number in range(3):
        page = MiningPage(stage, PUZZLE, person="Anna's phone")
        await page.open("Anna")
        await pool.told(facts.MinerJoined, number + 1)
        page.close()
        await pool.told(facts.MinerLeft, number + 1)
    nodes = stage.feed.picture.whole()["nodes"]
    assert [(row.name, row.state) for row in nodes.values() if row.role == "miner"] == [
        ("Anna", "left")
    ]


async def test_the_miner_of_a_page_leaves_before_its_next_one_joins(
    pool: LivePool, stage: Stage
) -> None:
    page = MiningPage(stage, PUZZLE)
    for number in (1, 2):
        await page.open("Anna")
        await pool.told(facts.MinerJoined, number)
    moves = [type(each) for each in pool.facts if isinstance(each, _MOVES)]
    assert moves == [facts.MinerJoined, facts.MinerLeft, facts.MinerJoined]


async def test_the_pool_knows_how_many_workers_a_page_has(pool: LivePool, stage: Stage) -> None:
    page = MiningPage(stage, PUZZLE)
    await page.open(slots=8)
    assert await pool.told(facts.MinerChanged) == facts.MinerChanged(page.name, 8, 1, 8)
    answer = asyncio.ensure_future(pool.answer(UPTO))
    assert await page.report(slots=3) == 204
    # It reports changes at most once a second, and then with a beat.
    assert await pool.told(facts.MinerChanged, 2) == facts.MinerChanged(page.name, 3, 1, 3)
    answer.cancel()


async def test_a_page_hears_that_the_pool_refuses_it(tmp_path: Path, pool: LivePool) -> None:
    async with served(tmp_path, mining=PoolMining(pool.address, "wrong")) as stage:
        page = MiningPage(stage, PUZZLE)
        await page.open()
        while (state := await page.event())["pool"] != "refused":
            pass
        assert state["why"] == "the token is wrong"


async def test_nothing_of_a_page_is_left_when_the_dashboard_closes(
    tmp_path: Path, pool: LivePool
) -> None:
    async with served(tmp_path, mining=PoolMining(pool.address, TOKEN)) as stage:
        page = MiningPage(stage, PUZZLE)
        await page.open()
        await pool.told(facts.MinerJoined)
    await pool.told(facts.MinerLeft)


# Pages that are not as they should be.


NONSENSE: list[object] = [
    *(b"", b"[]", b'{"slots":1', b"\xff", b"[" * 100_000, b'{"slots":1,"x":' + b"[" * 100_000),
    *({}, {"slots": 0}, {"slots": 33}, {"slots": 1.5}, {"slots": "1"}),
    {"slots": 1, "tasks": [{}]},
    {"slots": 1, "tasks": [{"task": "x"}]},
    {"slots": 1, "tasks": [{"task": 1, "found": [[0]]}]},
    {"slots": 1, "tasks": [{"task": 1, "found": [[-1, 0]]}]},
    {"slots": 1, "tasks": [{"task": 1, "found": [[0, 2**63]]}]},
    {"slots": 1, "tasks": [{"task": 1, "seconds": -1}]},
    {"slots": 1, "tasks": [{"task": 1, "found": [[0, 0]] * 2000}]},
    {"slots": 1, "tasks": [{"task": 1}] * 2000},
]


async def test_a_report_that_makes_no_sense_is_refused(stage: Stage) -> None:
    page = MiningPage(stage, PUZZLE)
    await page.open()
    for report in NONSENSE:
        answer = await stage.post(f"/api/mining/{page.tab}", report)
        assert answer.status == 400, report
        assert 0 < len(answer.text) < 400
    assert await page.report() == 204


@pytest.mark.parametrize("found", [[(0, 10**9)], [(63, 0)]])
async def test_a_page_that_finds_what_cannot_be_there_must_go(
    pool: LivePool, stage: Stage, found: list[tuple[int, int]]
) -> None:
    page = MiningPage(stage, PUZZLE)
    await page.open()
    answer = asyncio.ensure_future(pool.answer(UPTO))
    task = await page.task()
    assert await page.report({"task": task.task, "found": found}) == 400
    await pool.told(facts.MinerLeft)
    assert await page.report() == 409
    answer.cancel()


async def test_a_page_that_does_not_search_is_caught(pool: LivePool, stage: Stage) -> None:
    """The pool searches again what it says, and its answer stays exact."""
    idler, honest = MiningPage(stage, PUZZLE), MiningPage(stage, PUZZLE)
    await idler.open("idler")

    async def pretend() -> None:
        while True:
            task = await idler.task()
            await idler.report({"task": task.task, "done": True, "seconds": 0.01})

    pretending = asyncio.ensure_future(pretend())
    answer = asyncio.ensure_future(pool.answer(UPTO))
    await idler.report()
    await honest.open("honest")
    async with working([honest]):
        assert await answer == expected()
        cheated = await pool.told(facts.Cheated)
    pretending.cancel()
    await asyncio.gather(pretending, return_exceptions=True)
    assert isinstance(cheated, facts.Cheated)
    assert cheated.miner == "idler"


async def test_a_page_that_cannot_search_says_why(pool: LivePool, stage: Stage) -> None:
    page = MiningPage(stage, PUZZLE)
    await page.open()
    answer = asyncio.ensure_future(pool.answer(UPTO))
    task = await page.task()
    assert await page.report({"task": task.task, "error": "no code"}) == 204
    while (state := await page.event()).get("pool") != "refused":
        pass
    assert state["why"] == "the browser cannot search: no code"
    answer.cancel()


@pytest.mark.parametrize("function", ["sha512", "blake2s:size=16", "scrypt"])
async def test_a_page_declines_even_a_small_job_whose_function_it_lacks(
    pool: LivePool, stage: Stage, function: str
) -> None:
    page = MiningPage(stage, PUZZLE)
    await page.open()
    answer = asyncio.ensure_future(pool.answer(10, function=function))
    lost = await pool.told(facts.LeaseLost)
    start = trial.FAST_NONCE_MIN if function == "scrypt" else 0  # It declines the job's trial.
    assert (lost.cause, lost.start, answer.done()) == ("declined", start, False)
    answer.cancel()


async def test_an_unknown_page_is_told_to_start_again(stage: Stage) -> None:
    assert (await stage.ask("GET", "/api/mining/nobody")).status == 404
    assert (await stage.post("/api/mining/nobody", {"slots": 1})).status == 404
    assert (await stage.ask("HEAD", "/api/mining/nobody")).status == 405


async def test_there_are_only_so_many_pages_and_closed_ones_make_room(
    pool: LivePool, stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tabs, "TABS_MAX", 2)
    pages = [MiningPage(stage, PUZZLE) for _ in range(2)]
    for page in pages:
        await page.open()
    refused = await stage.post("/api/mining", {})
    assert (refused.status, refused.text) == (503, "2 devices mine here already: try later")
    await pool.told(facts.MinerJoined, 2)
    pages[0].close()
    await pool.told(facts.MinerLeft)
    assert (await stage.post("/api/mining", {})).status == 200
    assert [await page.report() for page in pages] == [404, 204]


NAMES = {
    "Anna": "Anna",
    "  two   words ": "two words",
    "<b>\n\x1b[31m": "<b> [31m",
    "\u202egnp.exe": "gnp.exe",
    "x" * 200: "x" * 24,
    "": "device",
    "\u200b": "device",
    "张伟 😀": "张伟 😀",
}


async def test_a_name_is_text_for_one_line(stage: Stage) -> None:
    for name, shown in NAMES.items():
        answer = await stage.post("/api/mining", {"name": name})
        assert json.loads(answer.body)["name"] == shown


async def test_a_dashboard_without_a_pool_says_so(tmp_path: Path) -> None:
    async with served(tmp_path) as stage:
        for answer in (await stage.post("/api/mining"), await stage.ask("GET", "/api/invitation")):
            text = "this dashboard shows no pool that devices could mine for"
            assert (answer.status, answer.text) == (409, text)


# Files.


async def test_workers_may_run_webassembly_and_nothing_else_may(stage: Stage) -> None:
    worker = await stage.ask("GET", "/mine/worker.js")
    assert "script-src 'self' 'wasm-unsafe-eval'" in worker.headers["content-security-policy"]
    for path in ("/mine", "/", "/mine/code/nothing.wasm"):
        answer = await stage.ask("GET", path)
        assert "unsafe" not in answer.headers["content-security-policy"]


async def test_the_code_of_a_task_can_be_fetched(pool: LivePool, stage: Stage) -> None:
    page = MiningPage(stage, PUZZLE)
    await page.open()
    answer = asyncio.ensure_future(pool.answer(UPTO))
    name = (await page.task()).portions[0].code
    code = await stage.ask("GET", f"/mine/code/{name}.wasm")
    assert (code.status, code.headers["content-type"]) == (200, "application/wasm")
    assert code.body.startswith(b"\0asm")
    again = await stage.ask("GET", f"/mine/code/{name}.wasm", if_none_match=code.headers["etag"])
    assert (again.status, again.body) == (304, b"")
    text = await stage.ask("GET", f"/mine/code/{name}.js")
    assert text.headers["content-type"] == "text/javascript; charset=utf-8"
    shader = await stage.ask("GET", f"/mine/code/{name}.wgsl")
    assert (shader.status, b"fn scan(" in shader.body) == (200, True)
    for nothing in (
        "nothing.wasm",
        "nothing.js",
        "nothing.wgsl",
        name,
        f"../{name}.wasm",
        "%00.wasm",
    ):
        assert (await stage.ask("GET", f"/mine/code/{nothing}")).status == 404
    answer.cancel()


# Access with a key.


async def key_of(stage: Stage) -> str:
    """The cookie of a device that has opened the link."""
    bearer = {"authorization": f"Bearer {TOKEN}"}
    invited = json.loads((await stage.ask("GET", "/api/invitation", **bearer)).body)
    assert invited["link"] == f"http://{stage.host}/mine?key={invited['key']}"
    answer = await stage.ask("GET", f"/mine?key={invited['key'].title()}")
    assert (answer.status, answer.headers["location"]) == (303, "/mine")
    return answer.headers["set-cookie"].partition(";")[0]


async def test_the_link_opens_mining_and_nothing_else(tmp_path: Path, pool: LivePool) -> None:
    async with served(tmp_path, LOCKED, mining=PoolMining(pool.address, TOKEN)) as stage:
        cookie = await key_of(stage)
        assert TOKEN not in cookie
        for path in ("/mine", "/mine/worker.js", "/draw/chart.js"):
            assert (await stage.ask("GET", path)).status == 401
            assert (await stage.ask("GET", path, cookie=cookie)).status == 200
        closed = ("/", "/index.html", "/api/picture", "/api/stream", "/api/recording", "/metrics")
        for path in (*closed, "/api/openapi.json", "/api/invitation", "/api/picture/x.js"):
            assert (await stage.ask("GET", path, cookie=cookie)).status == 401
        for path in ("/api/nodes/miner-1/kill", "/api/jobs", "/api/miningx", "/api/replay"):
            assert (await stage.post(path, cookie=cookie)).status == 401
        assert not stage.fleet.done
        page = MiningPage(stage, PUZZLE)
        await page.open(cookie=cookie)
        await pool.told(facts.MinerJoined)


async def test_a_device_without_the_key_is_asked_for_it(tmp_path: Path) -> None:
    async with served(tmp_path, LOCKED) as stage:
        answer = await stage.ask("GET", "/mine", accept="text/html")
        assert (answer.status, b'name="key"' in answer.body) == (401, True)
        assert b"wrong" not in answer.body
        wrong = await stage.ask("GET", "/mine?key=aaaaaaaa", accept="text/html")
        assert (wrong.status, b'name="key"' in wrong.body) == (401, True)
        assert b"This key is wrong." in wrong.body
        assert "“Add devices”".encode() in answer.body


def test_the_key_comes_from_the_token_and_does_not_show_it() -> None:
    one, other = Access(token=TOKEN), Access(token="another")
    assert one.mining_key == Access("0.0.0.0", token=TOKEN).mining_key != other.mining_key
    assert len(one.mining_key) == 8
    assert one.is_mining_key(one.mining_key)
    assert not one.is_mining_key(other.mining_key)
    assert not one.is_mining_key("")
    assert Access().mining_key == ""


# The link.


async def test_the_link_has_the_name_by_which_others_come(tmp_path: Path, pool: LivePool) -> None:
    access = Access(names=("pool.example",), token=TOKEN)
    async with served(tmp_path, access, mining=PoolMining(pool.address, TOKEN)) as stage:
        bearer = {"authorization": f"Bearer {TOKEN}", "x_forwarded_proto": "https"}
        answer = await stage.ask("GET", "/api/invitation", host="pool.example", **bearer)
        assert json.loads(answer.body) == {
            "link": f"https://pool.example/mine?key={access.mining_key}",
            "address": "pool.example/mine",
            "key": access.mining_key,
            "remarks": [],
            "is_local": False,
            "command": "",
        }


async def test_the_link_is_a_qr_code_too(stage: Stage) -> None:
    answer = await stage.ask("GET", "/api/invitation.svg")
    assert (answer.status, answer.headers["content-type"]) == (200, "image/svg+xml")
    assert answer.body.startswith(b"<svg")
