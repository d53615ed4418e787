"""The steps for a coordinator. The checker plays its agents.

The task's coordinator speaks only every 15 s, and only its next header tells what it has accepted.
With a new process for each step, the check would take two minutes. So the first step plays all
three rounds, and keeps the findings of the others:

    a header ──a solution──▶ a header ──an unsolved header, a foreign parent──▶ a header
"""

from __future__ import annotations

import asyncio
import time
from dataclasses import replace

from nonsuch.checking import Advice, CannotTell, Link, Role, Trial, Wrong, step
from nonsuch.checking.results import Finding
from nonsuch.checking.trial import IDLE_SECONDS
from nonsuch.networks.coordinator.check.headers import Inbox, expect_whole
from nonsuch.networks.coordinator.header import ID_BYTES, STOCK_TARGET, VERSION, Block, Header
from nonsuch.networks.coordinator.settings import CoordinatorSettings
from nonsuch.networks.coordinator.wire import HeaderWire
from nonsuch.search.solve import first
from nonsuch.work.mistakes import Mistake, mistake_in_hash
from nonsuch.work.puzzle import Puzzle, sha256d
from nonsuch.work.target import TARGET_MAX, Target

PERIOD_SECONDS = CoordinatorSettings().block_seconds
SILENT_SECONDS = PERIOD_SECONDS + IDLE_SECONDS

SEARCHED_WORK_MAX = 2**22
"""The checker solves no harder header: 128 times the task's work, some seconds with hashlib."""

ORDER_SECONDS = 0.1
"""The pause between answers on different connections, so that they are read in their order."""

DAY_SECONDS = 86_400

_UNSOLVED = Mistake(
    "the header is hashed with the nonce that you have sent", "Hash the agent's solved header."
)


class _Agents:
    """Two agents that get headers, and further ones that each send one answer."""

    def __init__(self, trial: Trial, port: int) -> None:
        self._trial = trial
        self._port = port
        self._inboxes = Inbox(), Inbox()
        self._links: list[Link] = []
        self.headers = self._inboxes[0].headers

    async def first_headers(self) -> list[Header]:
        """Connect the two agents, and return the first header of each."""
        for inbox in self._inboxes:
            await self._connect(inbox)
        trial, boxes = self._trial, self._inboxes
        missing = (
            f"Your coordinator sends no header. The task sends one every {PERIOD_SECONDS:g} s."
        )
        await trial.expect(lambda: any(each.data for each in boxes), missing, idle=SILENT_SECONDS)
        # Before the next header comes, the bytes so far show the size of one.
        await expect_whole(trial, boxes, lambda: True, missing)
        missing = "Only one of two agents gets a header. The task sends it to all agents."
        await trial.expect(
            lambda: all(each.headers for each in boxes), missing, idle=SILENT_SECONDS
        )
        return [each.headers[0] for each in boxes]

    async def _connect(self, inbox: Inbox) -> Link:
        name = f"agent {len(self._links) + 1}"
        self._links.append(link := await self._trial.connect(name, self._port, inbox))
        return link

    def newest(self) -> Header:
        """The last header of the first agent. Raises `Wrong` if an agent would misread it."""
        _check_fields(self.headers[-1])
        return self.headers[-1]

    async def solve(self) -> tuple[Header, Header]:
        """Answer as the first agent. Returns the header and its solution."""
        header = self.newest()
        solution = await _found(header, header.puzzle, header.target, is_valid=True)
        self._links[0].send(solution.data, f"a solution: {solution}")
        return header, solution

    async def cheat(self, header: Header, what: str) -> None:
        """Send an invalid answer as a new agent, which the coordinator may disconnect."""
        (await self._connect(Inbox())).send(header.data, f"{what}: {header}")
        await self._trial.pause(ORDER_SECONDS)

    def child_of(self, *parents: bytes) -> Header | None:
        """The first header that names one of these hashes."""
        return next((each for each in self.headers if each.parent in parents), None)

    async def following(self, what: str, *parents: bytes) -> Header:
        """A header that names one of these hashes; or else one that was made after the answers."""
        if child := await self._trial.wait(lambda: self.child_of(*parents), IDLE_SECONDS):
            return child
        count = len(self.headers)  # These may have been made before the answers were read.
        missing = (
            f"After {what}, your coordinator sends no more headers. The task sends one every"
            f" {PERIOD_SECONDS:g} s, also if an agent is silent."
        )
        await self._trial.expect(lambda: len(self.headers) > count, missing, idle=SILENT_SECONDS)
        return self.child_of(*parents) or self.headers[-1]


class CoordinatorRole(Role):
    """A coordinator sends headers to all agents, and builds on their solutions."""

    usual_port = HeaderWire.service.port

    @step("All agents get a header: 108 bytes, with nonce 0", weight=2)
    async def header(self, trial: Trial) -> None:
        """Also plays the rounds of the other steps."""
        await trial.start(port := trial.port())
        agents = _Agents(trial, port)
        headers = await agents.first_headers()
        _check_fields(headers[0])
        self._findings: dict[str, Finding] = {}
        playing = "next"
        try:
            following = await _next(agents)
            playing = "false"
            self._findings = await _invalid(agents, following)
        except Finding as finding:
            self._findings[playing] = finding
        if all(each.nonce for each in headers):
            text = f"Your first header has the nonce {headers[0].nonce}. The task sets it to 0."
            raise Wrong(text, sent="", came=str(headers[0]), goes_on=True)
        if headers[0].version != VERSION:
            text = (
                f"Your header has version {headers[0].version}. The task's agents write {VERSION}."
            )
            raise Advice(text, sent="", came=str(headers[0]))

    @step("After a solution, the next header names its hash", header, weight=2)
    async def next_(self, _: Trial) -> None:
        """The second round."""
        self._tell("next")

    @step("A header above the target does not become a block", next_, weight=2)
    async def false(self, _: Trial) -> None:
        """The third round."""
        self._tell("false")

    @step("A solution with an unknown parent does not become a block", false, advice=True)
    async def parent(self, _: Trial) -> None:
        """The third round too."""
        self._tell("parent")

    def _tell(self, name: str) -> None:
        if name in self._findings:
            raise self._findings[name]


def _check_fields(header: Header) -> None:
    """Raise `Wrong` if agents would misread a field."""

    def is_now(timestamp: int) -> bool:
        return abs(timestamp - time.time()) < DAY_SECONDS

    def swapped(number: int) -> int:
        return int.from_bytes(number.to_bytes(4, "little"), "big")

    if header.version == swapped(VERSION):
        text = "Your version is written big-endian. The task writes all numbers little-endian."
    elif is_now(swapped(header.timestamp)) and not is_now(header.timestamp):
        text = "Your time is written big-endian. The task writes it little-endian."
    elif not any(header.threshold) or header.target.work == 1:
        text = (
            f"Your target is {header.threshold.hex()}, so that nearly all hashes or none meet it."
            f" The task writes it big-endian, after the time: {STOCK_TARGET}."
        )
    else:
        return
    raise Wrong(text, came=str(header))


async def _found(header: Header, puzzle: Puzzle, target: Target, *, is_valid: bool) -> Header:
    """The header with a nonce that solves this puzzle. `is_valid` says if it solves the header."""
    if header.target.work > SEARCHED_WORK_MAX:
        raise CannotTell(
            f"Your target is too hard for the checker. Use the task's, {STOCK_TARGET}.",
            came=str(header),
        )
    start = 0
    while proof := await asyncio.to_thread(first, puzzle, target, start=start, threads=1):
        answer, start = header.with_nonce(proof.nonce), proof.nonce + 1
        if header.target.admits(Block(answer).rank) == is_valid:
            return answer
    raise CannotTell("No nonce solves your header.", came=str(header))


async def _next(agents: _Agents) -> Header:
    """Solve the newest header. Returns the header that names the solution."""
    header, solution = await agents.solve()
    attempt = replace(solution.attempt, others={_UNSOLVED: header.data})
    later = await agents.following("a solution", Block(solution).id, *attempt.digests().values())
    if later.parent == Block(solution).id:
        return later
    if mistake := mistake_in_hash(attempt, later.parent.__eq__):
        text = f"Your next header names the solution's hash only {mistake}"
        raise Wrong(text, sent=_hashed(solution), came=str(later))
    return await _next_again(agents, solution)


async def _next_again(agents: _Agents, earlier: Header) -> Header:
    """A second round: the solution may have been late, or the coordinator may hash wrongly."""
    rules = await _mistaken(agents)
    _, solution = await agents.solve()
    wanted = Block(earlier).id, Block(solution).id
    later = await agents.following("a solution", *wanted, *rules)
    if child := agents.child_of(*wanted):
        return child
    if later.parent in rules:
        answer, mistake = rules[later.parent]
        text = (
            f"Your coordinator rejects a solution. It accepts a header that is valid only {mistake}"
        )
        raise Wrong(text, sent=_hashed(answer), came=str(later))
    if later.parent != earlier.parent and earlier.target.admits(int.from_bytes(later.parent)):
        text = "Another agent has found the block. Start your coordinator without agents."
        raise CannotTell(text, sent=_hashed(solution), came=str(later))
    raise Wrong(
        "Your next headers do not name the hash of a valid solution as the previous hash. The task"
        " makes the solved header its latest block.",
        sent=_hashed(solution),
        came=str(later),
    )


async def _mistaken(agents: _Agents) -> dict[bytes, tuple[Header, Mistake]]:
    """Send answers that only a usual mistake makes valid. Returns them by their possible hashes."""
    header = agents.newest()
    rules: dict[bytes, tuple[Header, Mistake]] = {}
    for puzzle in (replace(header.puzzle, hash="sha256"), replace(header.puzzle, order="little")):
        answer = await _found(header, puzzle, header.target, is_valid=False)
        low = puzzle.prove(answer.nonce).rank.to_bytes(ID_BYTES)
        mistake = mistake_in_hash(answer.attempt, low.__eq__)
        assert mistake is not None
        rules |= dict.fromkeys((Block(answer).id, low), (answer, mistake))
        await agents.cheat(answer, f"valid only if {mistake.condition}")
    return rules


def _hashed(header: Header) -> str:
    return f"{header}; its hash is {Block(header).id.hex()}"


async def _invalid(agents: _Agents, header: Header) -> dict[str, Finding]:
    """Send two invalid answers. Returns the finding of the step whose answer was accepted."""
    _check_fields(header)
    target = header.target
    # It misses the target narrowly, so that a test of too few zeros shows too.
    near = Target(min(2 * target.value, TARGET_MAX))
    unsolved = await _found(header, header.puzzle, near, is_valid=False)
    other = Header.of(header.version, sha256d(b"foreign"), header.root, header.timestamp, target, 0)
    foreign = await _found(other, other.puzzle, target, is_valid=True)
    # The unsolved one is first and last: a coordinator may keep its first answer, or its last.
    for answer in (unsolved, foreign, unsolved):
        await agents.cheat(answer, "an unknown parent" if answer is foreign else "above the target")
    await agents.following("invalid answers", Block(unsolved).id)
    if child := agents.child_of(Block(unsolved).id):
        text = (
            "Your coordinator builds on a header whose hash is above the target. Hash each answer,"
            " and compare the whole hash with the target."
        )
        return {"false": Wrong(text, sent=_hashed(unsolved), came=str(child))}
    if child := agents.child_of(Block(foreign).id):
        text = (
            "Your coordinator builds on a solution whose previous hash is not in its chain. Accept"
            " only answers that name your latest block."
        )
        return {"parent": Wrong(text, sent=str(foreign), came=str(child))}
    return {}
