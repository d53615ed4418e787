"""A phone takes part in a contest by its browser."""

from __future__ import annotations

import asyncio
import json
import random
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.facts import BlockAccepted
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.student_matching import Person
from nonsuch.extras.contest.web.browser_miners import ContestMining
from nonsuch.extras.contest.wire import LineWire, PlayerWire
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address, Listener
from nonsuch.web.access_settings import Access
from nonsuch.work.presets import plain
from tests.web.mined import HAPPENS_SECONDS, HOST, MiningPage, candidates
from tests.web.served import Stage, served

OPEN = Access(token="open sesame", control=True, is_open=True)
BITS = 15
"""The server itself searches the first nonces, and with fewer bits they would be enough."""


class Class:
    """A contest for one person, who has a code."""

    def __init__(self) -> None:
        settings = ContestSettings(task=2, zero_bits=BITS, takes_free_names=False)
        self.core = Contest(settings, random.Random(1), people=[Person("Chloé Martin", "4713")])
        self.blocks: asyncio.Queue[BlockAccepted] = asyncio.Queue()
        self.ready = asyncio.Event()
        self.node = Node(
            self.core,
            listeners=[Listener(HOST, 0, LineWire)],
            threads=1,
            observe=self._observe,
            ready=lambda _: self.ready.set(),
        )

    def _observe(self, fact: object) -> None:
        if isinstance(fact, BlockAccepted):
            self.blocks.put_nowait(fact)


@pytest.fixture
async def lesson() -> AsyncIterator[Class]:
    lesson = Class()
    running = asyncio.ensure_future(lesson.node.run())
    await lesson.ready.wait()
    yield lesson
    lesson.node.stop()
    await running


@pytest.fixture
async def stage(tmp_path: Path, lesson: Class) -> AsyncIterator[Stage]:
    contest = Address(HOST, lesson.node.addresses[0][1], PlayerWire)
    async with served(tmp_path, OPEN, mining=ContestMining(contest, lesson.core.people)) as stage:
        yield stage


async def test_a_person_without_a_program_finds_blocks_by_a_page(
    stage: Stage, lesson: Class
) -> None:
    page = MiningPage(stage, plain(b""))
    await page.open("4713")

    async def work() -> None:
        await page.report()
        while True:
            task = await page.task()
            tip = lesson.core.results.outside.tip.block.id.hex()
            found = candidates(plain(f"{tip} chloe ".encode()), task)
            await page.report({"task": task.task, "found": found, "done": True, "seconds": 0.01})

    working = asyncio.ensure_future(work())
    async with asyncio.timeout(HAPPENS_SECONDS):
        blocks = [await lesson.blocks.get() for _ in range(3)]
    working.cancel()
    first = blocks[0].height
    assert [(block.height - first, block.word) for block in blocks] == [
        (0, "chloe"),
        (1, "chloe"),
        (2, "chloe"),
    ]
    (person,) = lesson.core.statistics(0.0).people
    assert (person.name, person.kind, person.points) == ("Chloé Martin", "browser", 0)
    assert person.outside >= 3
    async with asyncio.timeout(HAPPENS_SECONDS):
        while (state := await page.event()).get("counted") != 3:
            pass
    assert state["name"] == "Chloé M."
    page.close()


async def test_a_free_name_belongs_to_the_person_whose_page_mines(tmp_path: Path) -> None:
    people = Contest(ContestSettings(), random.Random(1), people=[Person("Ben", "4714")]).people
    people.enrol()
    nowhere = Address(HOST, 9, PlayerWire)
    async with served(tmp_path, OPEN, mining=ContestMining(nowhere, people)) as stage:
        anna, ben = (MiningPage(stage, plain(b""), person) for person in ("anna", "ben"))
        await anna.open("Anna")
        await ben.open("4714")
        other = await stage.post("/api/mining", {"name": "anna", "person": "another"})
        text = "anna plays on another device now; choose another name"
        assert (other.status, other.text) == (403, text)
        for name, person in (("ANNA", "anna"), ("4714", "another")):
            answer = await stage.post("/api/mining", {"name": name, "person": person})
            assert answer.status == 200
        for page in (anna, ben):
            page.close()


async def test_a_wrong_code_is_told_and_costs_only_the_device_that_has_sent_it(
    stage: Stage, lesson: Class
) -> None:
    for _ in range(10):
        answer = await stage.post("/api/mining", {"name": "4711"})
        assert answer.status == 403
        assert json.loads(answer.body)["text"].startswith('"4711" is not on the list')
    assert "wait 6 s" in (await stage.post("/api/mining", {"name": "4713"})).text
    now = asyncio.get_running_loop().time()
    lesson.core.people.validate_code("4713", "192.168.1.33", now)
