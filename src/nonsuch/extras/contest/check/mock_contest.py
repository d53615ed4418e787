"""A contest whose lines a step chooses. The real one takes its zero bits from a miner's speed.

It answers `HELLO` and `WORK` itself, at each connection. The step answers blocks.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from functools import partial

from nonsuch.checking import CannotTell, Link, Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.checking.trial import COMPUTING_SECONDS, HASH_RATE_MIN, WORK_FACTOR_MAX
from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.contest.blocks import Parts, Refusal, split
from nonsuch.extras.contest.messages import (
    Ask,
    Block,
    Hello,
    Refused,
    Reply,
    Table,
    Unfinished,
    Unreadable,
    Welcome,
    Work,
)
from nonsuch.extras.contest.wire import LineWire
from nonsuch.protocols.service_detection import CONTEST, refusal

CODE, NAME = "47110815", "example"

BLOCKS_MAX = 1000
"""Blocks that wait for the step. A program that does not wait for answers sends more."""

SHELL_HASH_RATE = 200
"""Hashes per second of a shell that starts a process for each. Students may write such a miner."""

PIECE_SECONDS, PIECE_BYTES = 0.2, 20


class MockContest:
    """The contest of one step, in this `task`. `players` have said hello, and get `work`."""

    def __init__(self, trial: Trial, task: int, work: Work) -> None:
        self.work = work
        self.players: list[Link] = []
        self._trial, self._task = trial, task
        self._wires: dict[Link, LineWire] = {}
        self._blocks: deque[tuple[Link, str]] = deque(maxlen=BLOCKS_MAX)
        self._sender: Link | None = None
        self._fault = ""
        self._unsent: dict[Link, bytes] = {}

    async def open(self) -> None:
        """Start the program, and wait for its hello."""
        await self._trial.called("contest", self._on_connection, code=CODE)
        await self._expect_line(lambda: self.players, "Your program sends no line with HELLO.")

    async def _expect_line[T](self, condition: Callable[[], T | None], missing: str) -> T:
        """Wait. A silence gets its cause, if the last bytes of the program show one."""
        needed = WORK_FACTOR_MAX * 2**self.work.bits / SHELL_HASH_RATE if self.players else 0
        try:
            return await self._trial.expect(
                condition,
                missing,
                seconds=max(COMPUTING_SECONDS, 1.5 * needed),
                searches=bool(self.players),
                hashes=needed * HASH_RATE_MIN,
            )
        except (Wrong, CannotTell) as finding:
            if self._fault and finding.came == "nothing":
                raise type(finding)(f"{finding} {self._fault}") from None
            raise

    def _on_connection(self, link: Link) -> None:
        self._wires[link] = LineWire()
        link.handle = partial(self._on_data, link)

    def _on_data(self, link: Link) -> None:
        data, link.received = bytes(link.received), bytearray()
        self._fault = ""
        try:
            messages = self._wires[link].feed(data)
        except RemoteProtocolError as error:
            # `nonsuch miner` expects a pool, and learns from this answer that it is a contest.
            self._fault = f"A contest refuses its first bytes: {error}."
            self._send_lines(link, Refused("connection", refusal(CONTEST, data, str(error))))
            link.hang_up()
            return
        for message in messages:
            self._on_message(link, message)

    def _on_message(self, link: Link, message: object) -> None:
        match message:
            case Hello():
                self.players += [link] * (link not in self.players)
                self._send_lines(link, Welcome(self._task, NAME), self.work)
            case Block(text=text) if link in self.players:
                self._blocks.append((link, text))
            case Block():
                raise Wrong("Your program sends a block before HELLO. Say HELLO first.")
            case Ask(what="work"):
                self._send_lines(link, self.work)
            case Ask(what="bye"):
                link.hang_up()
            case Ask(what=what):
                self._send_lines(link, Table(what, ()))
            case Unreadable(why=why):
                raise Wrong(f"A contest refuses your line: {why}.")
            case Unfinished(seconds=seconds) if seconds < math.inf:
                self._fault = r"Its last line has no newline: send \n after each line."
            case _:
                pass

    def _encode_for(self, link: Link, *messages: Reply) -> bytes:
        """These lines, in the form that the program uses at this connection."""
        return b"".join(map(self._wires[link].encode, messages))

    def _send_lines(self, link: Link, *messages: Reply) -> None:
        if link in self._unsent:  # An answer must not come in the middle of another line.
            self._unsent[link] += self._encode_for(link, *messages)
        else:
            link.send(self._encode_for(link, *messages))

    async def send_in_pieces(self, work: Work) -> None:
        """Send new work to all players, with a pause in its line."""
        self.work = work
        for link in self.players:
            line = self._encode_for(link, work)
            link.send(line[:PIECE_BYTES])
            self._unsent[link] = line[PIECE_BYTES:]
        await self._trial.pause(PIECE_SECONDS)
        while self._unsent:
            link, rest = self._unsent.popitem()
            link.send(rest)

    def broadcast(self, *messages: Reply) -> None:
        """Send lines to all players, in one piece. The last `Work` among them counts."""
        self.work = next((line for line in messages[::-1] if isinstance(line, Work)), self.work)
        for link in self.players:
            if not link.is_closed:
                self._send_lines(link, *messages)

    def reply(self, message: Reply) -> None:
        """Answer the block that was taken last."""
        assert self._sender is not None
        self._send_lines(self._sender, message)

    def next_block(self) -> Parts | None:
        """The next block for the present work, if one has come. Raises `Wrong` for its form."""
        while self._blocks:
            self._sender, text = self._blocks.popleft()
            try:
                parts = split(text)
            except Refusal as error:
                raise Wrong(f"A contest refuses your block: {error}.", came=shown(text)) from None
            if parts.first == self.work.first:
                return parts
            self._fault = (
                f"Its blocks begin with {shown(parts.first)}, not with the last WORK's word."
            )
            self.reply(Refused("old", "begin with the word after the last WORK"))
        return None

    async def block(self, missing: str = "Your program sends no block for the last WORK.") -> Parts:
        """Wait for the next block for the present work."""
        return await self._expect_line(self.next_block, missing)
