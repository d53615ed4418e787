"""A page as a search engine: whatever is searched there gives what a search here gives."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future, ThreadPoolExecutor

import pytest

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.search.browser.webassembly import NONCES_MAX
from nonsuch.search.engines.distributed_search import PieceDispatcher
from nonsuch.search.engines.engine import Answer, Piece, perform
from nonsuch.search.searcher import search
from nonsuch.web.mining.engine import TabEngine
from nonsuch.web.mining.messages import CANDIDATES_MAX, TASKS_MAX, BrowserTask, Halt, TaskProgress
from nonsuch.work import presets
from nonsuch.work.goals import First, Goal, Lowest, Shares
from nonsuch.work.nonce import SquareDifference
from nonsuch.work.puzzle import Merit, Puzzle
from nonsuch.work.target import Target
from tests.web.mined import candidates

PUZZLE = presets.plain(b"in a browser ")
SHARE = Target.from_work(10_000)

GOALS: list[Goal] = [
    Lowest(),
    First(Target.from_work(2_000)),
    First(Target.from_work(50_000)),
    First(Target(1)),
    Shares(SHARE),
    Shares(SHARE, Target.from_work(50_000)),
    Shares(SHARE, Target.from_work(16)),
    Shares(Target(2**256 - 1), None),
]


class Page:
    """The workers of a page, which do a task when the test says so."""

    def __init__(self) -> None:
        self.tasks: dict[int, BrowserTask] = {}
        self.halted: list[int] = []
        self.best: list[Merit] = []
        self._beside = ThreadPoolExecutor(1)
        self.engine = TabEngine(2, self._hear, self._beside, lambda _, best: self.best.append(best))
        self._news = asyncio.Event()

    def _hear(self, message: BrowserTask | Halt) -> None:
        if isinstance(message, BrowserTask):
            self.tasks[message.task] = message
        else:
            self.tasks.pop(message.halt, None)
            self.halted.append(message.halt)
        self._news.set()

    async def __aenter__(self) -> Page:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.engine.close()
        self._beside.shutdown()

    async def next(self) -> BrowserTask:
        """The oldest task, once there is one."""
        while not self.tasks:
            self._news.clear()
            await self._news.wait()
        return self.tasks[next(iter(self.tasks))]

    def do(self, task: BrowserTask, puzzle: Puzzle = PUZZLE) -> None:
        """As an honest worker does it, in two parts."""
        del self.tasks[task.task]
        found = candidates(puzzle, task)
        middle = len(found) // 2
        self.engine.on_progress(TaskProgress(task.task, tuple(found[:middle])))
        self.engine.on_progress(
            TaskProgress(task.task, tuple(found[middle:]), done=True, seconds=0.1)
        )

    def submit(self, piece: Piece) -> Future[Answer]:
        return self.engine.submit(perform, piece)


async def until_done(page: Page, future: Future[object]) -> None:
    """Do tasks until this is done, or the server has done it alone."""
    done = asyncio.wrap_future(future)
    while not future.done():
        task = asyncio.ensure_future(page.next())
        await asyncio.wait([done, task], return_when=asyncio.FIRST_COMPLETED)
        if task.done() and not future.done():
            page.do(task.result())
        task.cancel()


@pytest.mark.parametrize("goal", GOALS, ids=str)
@pytest.mark.parametrize("start", [0, 9_990, 123_456, 9_999_900])
async def test_a_search_in_a_page_gives_what_one_here_gives(goal: Goal, start: int) -> None:
    every_nonce = isinstance(goal, Shares) and goal.limit.value == 2**256 - 1
    nonces = range(start, start + (200 if every_nonce else 300_000))
    expected = search(PUZZLE, nonces, goal)
    async with Page() as page:
        running = PieceDispatcher(page.engine).start(PUZZLE, nonces, goal)
        await until_done(page, running.outcome)  # type: ignore[arg-type]
    outcome = running.outcome.result()
    assert (outcome.proof, outcome.shares) == (expected.proof, expected.shares)
    assert (outcome.stopped, outcome.ended_early) == (False, expected.ended_early)


async def test_a_page_finds_the_nonce_of_a_given_hash() -> None:
    puzzle, target = PUZZLE.equals(PUZZLE.prove(123_456).hexdigest)
    async with Page() as page:
        future = page.submit(Piece("job", puzzle, 100_000, 200_000, First(target)))
        task = await page.next()
        assert task.limit == 0, "the first words are equal"
        assert [each.offset for each in task.portions] == [-(puzzle.origin >> 224) % 2**32]
        page.do(task, puzzle)
    assert future.result().proof == 123_456


async def test_a_proof_ends_a_task_before_its_end() -> None:
    goal = Shares(SHARE, Target.from_work(20_000))
    nonces = range(100_000, 900_000)
    hit = search(PUZZLE, nonces, goal).proof
    assert hit is not None
    async with Page() as page:
        future = page.submit(Piece("a", PUZZLE, nonces.start, nonces.stop, goal))
        task = await page.next()
        found = tuple(candidates(PUZZLE, task))
        page.engine.on_progress(TaskProgress(task.task, found))
        assert page.halted == [task.task]
        answer = future.result(0)
    assert (answer.proof, answer.ended_early) == (hit.nonce, True)
    assert answer.covered == ((nonces.start, hit.nonce + 1),)


async def test_an_easy_target_does_not_make_thousands_of_candidates() -> None:
    goal = Shares(SHARE, Target.from_work(4))
    async with Page() as page:
        page.submit(Piece("a", PUZZLE, 10**6, 2 * 10**6, goal))
        task = await page.next()
        assert len(candidates(PUZZLE, task)) < CANDIDATES_MAX / 4


async def test_a_piece_for_a_gpu_is_several_tasks_one_after_the_other() -> None:
    start, stop = 10**10, 10**10 + 2 * NONCES_MAX + 7
    async with Page() as page:
        future = page.submit(Piece("a", PUZZLE, start, stop, First(Target(1))))
        searched = start
        for number in range(1, 4):
            task = page.tasks.pop(number)
            for portion in task.portions:
                assert int(portion.first) == searched
                searched += portion.count
            assert not future.done()
            for _ in range(2):  # A report whose answer was lost comes again.
                page.engine.on_progress(TaskProgress(number, done=True, seconds=0.5))
        answer = future.result(0)
        assert not page.engine.is_busy
    assert (answer.covered, answer.seconds) == (((start, stop),), 1.5)


async def test_short_nonces_are_searched_here() -> None:
    async with Page() as page:
        future = page.submit(Piece("a", PUZZLE, 0, 9_000, Shares(SHARE)))
        answer = await asyncio.wrap_future(future)
        assert not page.tasks
    assert answer.shares == search(PUZZLE, range(9_000), Shares(SHARE)).shares


async def test_what_the_page_names_is_hashed_again() -> None:
    async with Page() as page:
        future = page.submit(Piece("a", PUZZLE, 100_000, 200_000, Shares(SHARE)))
        task = await page.next()
        true = candidates(PUZZLE, task)
        false = [(0, offset) for offset in range(50) if (0, offset) not in true]
        page.engine.on_progress(TaskProgress(task.task, tuple(false + true + true), done=True))
    shares = search(PUZZLE, range(100_000, 200_000), Shares(SHARE)).shares
    assert future.result(0).shares == shares


async def test_what_cannot_be_in_a_task_is_refused() -> None:
    async with Page() as page:
        page.submit(Piece("a", PUZZLE, 100_000, 200_000, Shares(SHARE)))
        task = (await page.next()).task
        for found in (((0, 100_000),), ((1, 0),)):
            with pytest.raises(RemoteProtocolError, match="outside its task"):
                page.engine.on_progress(TaskProgress(task, found))
        page.engine.on_progress(TaskProgress(task, ((0, 1),) * CANDIDATES_MAX))
        with pytest.raises(RemoteProtocolError, match="more than"):
            page.engine.on_progress(TaskProgress(task, ((0, 1),)))


async def test_a_halted_job_leaves_the_page() -> None:
    async with Page() as page:
        halted = page.submit(Piece("a", PUZZLE, 100_000, 200_000, Lowest()))
        other = page.submit(Piece("b", PUZZLE, 100_000, 200_000, Lowest()))
        task = await page.next()
        page.engine.halt("a")
        assert halted.cancelled()
        assert not other.done()
        assert page.halted == [task.task]
        page.engine.on_progress(
            TaskProgress(task.task, done=True)
        )  # It came too late, and is ignored.
        assert page.engine.is_busy


async def test_what_a_browser_cannot_search_is_an_error() -> None:
    odd = Puzzle(b"", SquareDifference(7))
    async with Page() as page:
        with pytest.raises(LocalError, match="browsers have no code"):
            page.submit(Piece("a", odd, 10**6, 2 * 10**6, Lowest()))
        with pytest.raises(LocalError, match="only search"):
            page.engine.submit(print, "hello")
        for _ in range(TASKS_MAX):
            page.submit(Piece("a", PUZZLE, 10**6, 2 * 10**6, Lowest()))
        with pytest.raises(LocalError, match="limit of"):
            page.submit(Piece("a", PUZZLE, 10**6, 2 * 10**6, Lowest()))
