"""The agents of a history: they play its events against a coordinator, and apply the rule."""

from __future__ import annotations

import asyncio
import itertools
import math
import statistics
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from time import monotonic

from nonsuch.checking import CannotTell, Link, Trial, Wrong
from nonsuch.checking.trial import IDLE_SECONDS
from nonsuch.extras.homework.coordinator.coordinator_histories import (
    Departure,
    Event,
    Joins,
    Leaves,
    Lie,
    Lies,
    Solves,
    Waits,
)
from nonsuch.extras.homework.coordinator.header_inbox import Inbox, expect_whole, pieces_of
from nonsuch.extras.homework.coordinator.model import (
    ChainModel,
    SentAnswer,
    check_fields,
    misses_a_header,
)
from nonsuch.networks.coordinator.header import HEADER_BYTES, STOCK_TARGET, Header, HeaderBlock
from nonsuch.networks.coordinator.settings import CoordinatorSettings
from nonsuch.search.shortcuts import first
from nonsuch.work.puzzle import Puzzle, sha256d
from nonsuch.work.target import TARGET_MAX, Target

PERIOD_SECONDS = CoordinatorSettings().block_seconds
SILENT_SECONDS = PERIOD_SECONDS + IDLE_SECONDS

SEARCHED_WORK_MAX = 2**22
"""The checker solves no harder header: 128 times the task's work, some seconds with hashlib."""

BRIEF_WORK_MAX = 2**10
"""Such a search takes less time than handing it to a thread."""

ORDER_SECONDS = 0.03
"""The pause between pieces, and around a solution, so that they are read in their order."""

TRIES_MAX = 8
"""Solutions in one round. A coordinator may refuse one if its next header was made meanwhile."""

NONCES_APART = 2**26
"""The distance between two searches in one header, so that they find different solutions."""


class Ignored(Wrong):
    """A valid solution has not become a block."""


@dataclass(eq=False)
class _Agent:
    """`times` are those of its headers. Only an agent that `is_honest` must get them.

    It `is_silent` until its first answer, so none of its headers is a reply.
    """

    link: Link
    inbox: Inbox
    times: list[float] = field(default_factory=list)
    is_honest: bool = True
    is_silent: bool = True

    @property
    def tip(self) -> bytes | None:
        return self.inbox.headers[-1].parent if self.inbox.headers else None


class AgentsPlayer:
    """Plays events against one process. Unless it `is_thorough`, it judges only agent 1's tips.

    It also measures the coordinator: `period` is the time between its headers, if that is short,
    and `delay` the longest time from a solution to the header that names it.
    """

    def __init__(self, trial: Trial, *, is_thorough: bool) -> None:
        self.period, self.delay = math.inf, 0.0
        self.firsts: list[Header] = []
        self.chain: ChainModel
        self._trial, self._is_thorough = trial, is_thorough
        self._port = 0
        self._agents: dict[int, _Agent] = {}
        self._headers: list[Header] = []  # Those of all agents, in their order.
        self._judged = 0
        self._blocks: list[SentAnswer] = []
        self._pending: _PendingSolution | None = None
        self._has_lied = False

    @property
    def has_heard(self) -> bool:
        """Whether the coordinator has sent anything."""
        return any(agent.inbox.data for agent in self._agents.values())

    async def start(self) -> None:
        """Start the coordinator."""
        self._port = self._trial.port()
        await self._trial.start(self._port)
        await self._trial.listening(self._port)

    async def stop(self) -> None:
        """End it, and free its port."""
        for agent in self._agents.values():
            agent.link.close()
        await self._trial.program.stop()

    async def play(self, events: Iterable[Event], *, skips_idle_rounds: bool = False) -> None:
        """Play the events, and end the last round. An idle round is one without a solution."""
        for event in (*events, Waits()):
            match event:
                case Joins(number):
                    await self._connect_agent(number)
                case Leaves(number, way):
                    self._disconnect_agent(self._agents[number], way)
                case Lies(number, lie):
                    await self._send_lie(self._agents[number], lie)
                case Solves():
                    await self._send_solution(event, self._agents[event.agent])
                case Waits():
                    if self._pending or not (skips_idle_rounds and self._has_lied):
                        await self._end_round()

    # Agents.

    async def _connect_agent(self, number: int) -> None:
        inbox, times = Inbox(), list[float]()

        def read(data: bytes) -> list[Header]:
            headers = inbox(data)
            self._headers += (new for new in headers if self._is_header_judged(number, new))
            times.extend(monotonic() for _ in headers)
            return headers

        name = f"agent {number}" if number > 0 else "a further agent"
        link = await self._trial.connect(name, self._port, read)
        self._agents[number] = _Agent(link, inbox, times)

    def _is_header_judged(self, number: int, header: Header) -> bool:
        """Whether the rule judges this header. No round waits for a liar, whose headers may lag."""
        if not self._is_thorough:
            return number == 1
        agent = self._agents.get(number)
        is_awaited = agent is None or agent.is_honest or not self.firsts
        return is_awaited or not self.chain.is_behind(header)

    def _disconnect_agent(self, agent: _Agent, way: Departure) -> None:
        agent.is_honest = False
        if way is Departure.MIDWAY:
            agent.link.send(b"\4" + bytes(HEADER_BYTES // 2), "the first half of an answer")
        if way is Departure.CRASHES:
            self._trial.log.add(agent.link.name, "", "crashes")
            agent.link.close()
        elif not agent.link.is_closed:  # A second end would keep the port for a minute.
            agent.link.hang_up()

    async def _honest_agents(self) -> list[_Agent]:
        """The agents that must get headers. If the history has left none, a further one joins."""
        if not any(agent.is_honest for agent in self._agents.values()):
            await self._connect_agent(-len(self._agents))
        return [agent for agent in self._agents.values() if agent.is_honest]

    # Headers.

    def _newest_header(self) -> Header:
        """The last header of any agent. Raises a finding if one has broken the rule."""
        for header in self._headers[self._judged :]:
            self._judged += 1
            self.chain.check(header)
        return self._headers[-1]

    async def _expect_header(self, condition: Callable[[], bool], missing: str) -> None:
        missing += f" The task sends one to all agents every {PERIOD_SECONDS:g} s."
        await self._trial.expect(lambda: self._is_met(condition), missing, idle=SILENT_SECONDS)

    async def _wait_until(self, condition: Callable[[], bool], seconds: float) -> bool:
        return bool(await self._trial.wait(lambda: self._is_met(condition), seconds))

    def _is_met(self, condition: Callable[[], bool]) -> bool:
        self._newest_header()
        return condition()

    async def _await_first_headers(self) -> None:
        if self.firsts:
            return
        trial, boxes = self._trial, [agent.inbox for agent in await self._honest_agents()]
        missing = (
            f"Your coordinator sends no header. The task sends one every {PERIOD_SECONDS:g} s."
        )
        await trial.expect(lambda: any(box.data for box in boxes), missing, idle=SILENT_SECONDS)
        # Before the next header comes, the bytes so far show the size of one.
        await expect_whole(trial, boxes, lambda: True, missing)
        who = "one of two agents gets" if len(boxes) == 2 else "some agents get"
        missing = f"Only {who} a header. The task sends it to all agents."
        await trial.expect(lambda: all(box.headers for box in boxes), missing, idle=SILENT_SECONDS)
        check_fields(self._headers[0])
        self.chain = ChainModel(self._headers[0])
        self.firsts = [box.headers[0] for box in boxes]

    async def _end_round(self) -> None:
        await self._await_first_headers()
        solving, self._pending = self._pending, None
        if solving:
            await self._await_new_tip(solving)
        elif self._has_lied:
            await self._await_header_after_lies()
        self._has_lied = False
        if self._is_thorough:
            await self._await_tip_at_all_agents()
        self.chain.settle(self._newest_header().parent)

    async def _await_header_after_lies(self) -> None:
        """Wait for a header that was made after the lies were read."""
        watcher = (await self._honest_agents())[0]
        await self._trial.pause(ORDER_SECONDS)
        times, count = watcher.times, len(watcher.times)
        if await self._wait_until(lambda: len(times) > count + 1, IDLE_SECONDS):
            self.period = statistics.median(b - a for a, b in itertools.pairwise(times))
            return
        count = len(times)
        missing = f"After invalid answers, {watcher.link.name} gets no more headers."
        await self._expect_header(lambda: len(times) > count, missing)

    async def _await_tip_at_all_agents(self) -> None:
        """Each honest agent must get the new tip, and no fewer headers than the others."""
        agents = await self._honest_agents()
        for agent in agents:
            await self._await_tip_at_agent(agent)
        await self._expect_header(
            lambda: all(agent.tip == self._newest_header().parent for agent in agents),
            "Your agents do not get the same header.",
        )
        for agent, witness in itertools.product(agents, self._agents.values()):
            if witness.is_silent and misses_a_header(agent.times, witness.times):
                raise Wrong(
                    f"Your coordinator has sent a header to {witness.link.name}, but not to"
                    f" {agent.link.name}. Do you remove an agent from a list in a loop over it?",
                    sent="",
                    came="",
                )
        self.chain.check_round([agent.inbox.headers[-1] for agent in agents])

    async def _await_tip_at_agent(self, agent: _Agent) -> None:
        name, link = agent.link.name, agent.link
        await self._expect_header(
            lambda: agent.tip == self._newest_header().parent or link.is_closed,
            f"Your coordinator does not send its latest header to {name}.",
        )
        if link.is_closed and agent.is_honest:
            text = f"Your coordinator disconnects {name}, which has made no mistake."
            await self._trial.wait(lambda: None, 1)
            await self._trial.expect(lambda: self._trial.program.is_alive, text)  # Names a crash.
            raise Wrong(text, came="")

    # Answers.

    async def _send_lie(self, agent: _Agent, lie: Lie) -> None:
        await self._await_first_headers()
        agent.is_honest = agent.is_silent = False
        self._has_lied = True
        if self._pending and agent in self._pending.solvers:
            self._pending.is_blameless = False
        answer = await self._build_lie(self._newest_header(), lie)
        agent.link.send(answer.header.data, f"{lie}: {answer.header}")

    async def _build_lie(self, issued: Header, lie: Lie) -> SentAnswer:
        check_fields(issued)
        if lie in (Lie.LATE, Lie.REPEATED):
            issued, old = self._blocks[-1].issued, self._blocks[-1].header
            start = old.nonce + 1
            header = old if lie is Lie.REPEATED else await _solve_header(issued, start)
        else:
            header = await _forge_answer(issued, lie)
        self.chain.add(answer := SentAnswer(header, issued, lie, time.time()))
        return answer

    async def _send_solution(self, event: Solves, agent: _Agent, tries: int = 1) -> None:
        await self._await_first_headers()
        await asyncio.sleep(ORDER_SECONDS)
        solvers = [await self._agent_with_tip(agent)]
        rival = await self._agent_with_tip(self._agents[event.rival]) if event.rival else None
        if rival and rival not in solvers:
            solvers.append(rival)
        before = b""
        if event.after:
            before = (await self._build_lie(self._newest_header(), event.after)).header.data
        answers: list[SentAnswer] = []
        for at, solver in enumerate(solvers):
            issued = solver.inbox.headers[-1]
            start = (event.start or issued.nonce) + at * NONCES_APART
            header = await _solve_header(issued, start, is_narrow=event.is_narrow)
            answers.append(SentAnswer(header, issued, None, time.time()))
            self.chain.add(answers[-1])
        is_blameless = len(solvers) == 1 and solvers[0].is_honest and not event.after
        self._pending = solving = _PendingSolution(event, solvers, answers, tries, is_blameless)
        for solver in solvers:  # It may be late, and a coordinator may disconnect it for that.
            solver.is_honest = solver.is_silent = False
        cuts = [len(before) + cut for cut in event.cuts]
        what = f"{event.after}, and a solution" if event.after else "a solution"
        sends = [pieces_of(before + a.header.data, cuts, f"{what}: {a.header}") for a in answers]
        for at, pieces in enumerate(zip(*sends, strict=True)):
            await asyncio.sleep(ORDER_SECONDS * bool(at))
            if at and tries == 1 and not self._blocks:  # A slow coordinator gets no other pieces.
                await self._trial.pause(ORDER_SECONDS)
            for solver, piece in zip(solvers, pieces, strict=True):
                solver.link.send(*piece)
        solving.clock = self._trial.program.clock
        await self._trial.pause(ORDER_SECONDS)
        solving.is_in_time = solvers[0].inbox.headers[-1] == answers[0].issued
        solving.counts = [len(solver.times) for solver in solvers]

    async def _agent_with_tip(self, agent: _Agent) -> _Agent:
        """The agent with the latest header. If it has lied and has none, an honest one instead."""
        link = agent.link
        if not agent.is_honest and (link.is_closed or agent.tip != self._newest_header().parent):
            agent = (await self._honest_agents())[-1]
        await self._await_tip_at_agent(agent)
        return agent

    async def _await_new_tip(self, solving: _PendingSolution) -> None:
        """Wait for a header with a new tip. Solve again if the coordinator has an excuse."""

        def is_over() -> bool:
            return self._newest_header().parent != self.chain.tip or solving.is_cut_off

        watchers = [*solving.solvers, *await self._honest_agents()]
        seconds = 2 * IDLE_SECONDS if solving.is_in_time else 1
        if not await self._wait_until(is_over, seconds):
            counts = [len(agent.times) for agent in watchers]  # These may have been made before.
            await self._expect_header(
                lambda: is_over() or counts != [len(agent.times) for agent in watchers],
                "After a solution, your coordinator sends no more headers.",
            )
        if self._newest_header().parent != self.chain.tip:
            self.delay = max(self.delay, self._trial.program.clock - solving.clock)
            self._blocks.append(solving.answers[0])
            is_winner = self._newest_header().parent == HeaderBlock(solving.answers[0].header).id
            solving.solvers[0].is_honest = solving.is_blameless and is_winner
            return
        await asyncio.sleep(ORDER_SECONDS)
        is_dropped = solving.is_cut_off or (solving.is_unheard and not solving.is_blameless)
        if solving.is_in_time and not is_dropped:
            raise Ignored(
                f"Your next headers do not name the hash of a valid solution of"
                f" {solving.solvers[0].link.name} as the previous hash. The task makes the solved"
                " header its latest block.",
                sent=str(solving.answers[0]),
                came=str(self._newest_header()),
            )
        if solving.tries == TRIES_MAX:
            raise CannotTell(
                "Your next header always comes before the checker's solution is read. Send headers"
                " less often, or try again when this machine is less busy."
            )
        event, agent = solving.event, solving.solvers[0]
        if is_dropped:
            event, agent = replace(event, rival=None, after=None), (await self._honest_agents())[-1]
        await self._send_solution(event, agent, solving.tries + 1)
        again, self._pending = self._pending, None
        assert again is not None
        again.is_blameless = False  # Its first solution may have won after all.
        await self._await_new_tip(again)


@dataclass
class _PendingSolution:
    """The `answers` of the `solvers`, which had `counts` headers after sending them at `clock`.

    A solver `is_blameless` if it had no rival and has never lied. It `is_in_time` unless a new
    header has come meanwhile.
    """

    event: Solves
    solvers: list[_Agent]
    answers: list[SentAnswer]
    tries: int
    is_blameless: bool
    is_in_time: bool = True
    counts: list[int] = field(default_factory=list)
    clock: float = 0.0

    @property
    def is_cut_off(self) -> bool:
        """Whether the coordinator has disconnected the solvers, and had a reason."""
        has_reason = not (self.is_blameless and self.is_in_time)
        return has_reason and all(solver.link.is_closed for solver in self.solvers)

    @property
    def is_unheard(self) -> bool:
        """Whether it sends them no more headers."""
        return self.counts == [len(solver.times) for solver in self.solvers]


async def _find_nonce(
    header: Header, puzzle: Puzzle, target: Target, start: int, suits: Callable[[Header], bool]
) -> Header:
    """The header with a nonce that solves this puzzle, and with which it `suits`."""

    def search(start: int) -> Header:
        while proof := first(puzzle, target, start=start, threads=1):
            answer, start = header.with_nonce(proof.nonce), proof.nonce + 1
            if suits(answer):
                return answer
        raise CannotTell("No nonce solves your header.", came=str(header))

    is_brief = target.work <= BRIEF_WORK_MAX
    return search(start) if is_brief else await asyncio.to_thread(search, start)


def _searchable_target(header: Header) -> Target:
    check_fields(header)
    if header.target.work > SEARCHED_WORK_MAX:
        raise CannotTell(
            f"Your target is too hard for the checker. Use the task's, {STOCK_TARGET}.",
            came=str(header),
        )
    return header.target


async def _solve_header(header: Header, start: int, *, is_narrow: bool = False) -> Header:
    target = _searchable_target(header)
    half = Target(target.value // 2)

    def suits(answer: Header) -> bool:
        return half.admits(HeaderBlock(answer).rank) != is_narrow

    return await _find_nonce(header, header.puzzle, target, start, suits)


async def _forge_answer(header: Header, lie: Lie) -> Header:
    target, puzzle = _searchable_target(header), header.puzzle
    # A narrow miss also shows a test of too few zeros.
    bound = Target(min(target.value * 3 // 2, TARGET_MAX))
    other_mistakes: list[Puzzle] = []
    match lie:
        case Lie.ZEROS:
            return Header(bytes(HEADER_BYTES))
        case Lie.FOREIGN:
            return await _solve_header(_rebuild_header(header, sha256d(b"foreign"), target), 0)
        case Lie.HASHED_ONCE | Lie.REVERSED:
            once, backwards = replace(puzzle, hash="sha256"), replace(puzzle, order="little")
            puzzle, other = (once, backwards) if lie is Lie.HASHED_ONCE else (backwards, once)
            bound, other_mistakes = target, [other]
        case Lie.UNSOLVED:
            bound = Target(TARGET_MAX)
        case Lie.EASIER | Lie.EASIEST:
            bound = bound if lie is Lie.EASIER else Target(TARGET_MAX)
            header = _rebuild_header(header, header.parent, bound)
            puzzle = header.puzzle
        case _:
            pass

    def suits(answer: Header) -> bool:
        """If two mistakes made it valid, the report could name the wrong one."""
        ranks = (mistake.prove(answer.nonce).rank for mistake in other_mistakes)
        return not any(map(target.admits, (HeaderBlock(answer).rank, *ranks)))

    return await _find_nonce(header, puzzle, bound, header.nonce, suits)


def _rebuild_header(header: Header, parent: bytes, target: Target) -> Header:
    return Header.of(header.version, parent, header.root, header.timestamp, target, 0)
