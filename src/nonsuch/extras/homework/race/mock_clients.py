"""The clients that a check plays: they send transactions, and read the ledger."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from time import monotonic

import msgspec

from nonsuch.checking import CannotTell, Link, Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.checking.trial import HASH_RATE_MIN, IDLE_BYTES, WORK_FACTOR_MAX
from nonsuch.errors import LocalError
from nonsuch.extras.homework.race import histories
from nonsuch.extras.homework.race.entry_mistakes import Fields, FinishedRace
from nonsuch.extras.homework.race.histories import ALL_NODES, NODES, Event, Send, Wait
from nonsuch.extras.homework.race.transactions import (
    PREPARED_WORK_MAX,
    USUAL_FORM,
    quick_text,
    strict_text,
)
from nonsuch.support.text.encodings import read_text

LEDGER = "ledger.json"

MISSING = f"No entry with the transaction appears in {LEDGER}, in the folder of the check."

CHECKED_BYTES_MAX = 2**24
"""The largest ledger that a check reads: some 50,000 entries."""

LOSERS_SECONDS = 3.0
"""Time for the searches of the losers. A program with a loop that never sleeps is never calm."""

REPLY_SECONDS = 1.5
"""After this time a client ends its input. Some versions of nc do so, and others never."""

PAUSE_SECONDS, PAUSES_MIN = 0.15, 2
"""If nodes wait this long for more input, and this often, later clients end their input at once.
The time is longer than a tick of the program's clock."""

EARLY_NONCE = 12
"""It is valid in a short race. A node also tries it if it counts from 1, or in steps of 2 or 3."""

HASH_SECONDS_MAX = 10 / 30_000
"""Processor time for each expected hash. At 30,000 hashes a second, one in 22,000 searches from a
random nonce needs more. Python is about 20 times as fast."""

SEARCHES_MAX = WORK_FACTOR_MAX * NODES
"""Three nodes need more than this multiple of a target's work once in a million races."""


class InvalidLedger(Wrong):
    """The program has written an invalid ledger."""


class LedgerReader:
    """The file as it was last read. If its `text` is invalid, `fault` says why."""

    def __init__(self, trial: Trial) -> None:
        self._path = trial.folder / LEDGER
        self.text = self.fault = ""
        self.entries: list[Fields] = []

    def read(self) -> bool:
        """Read it again. False if it is invalid, which it also is while a program writes it."""
        try:
            text = read_text(self._path, CHECKED_BYTES_MAX) if self._path.is_file() else ""
            if text != self.text or self.fault:
                self.text, self.fault = text, ""
                self.entries = msgspec.convert(json.loads(text.strip() or "[]"), list[Fields])
        except (LocalError, ValueError, RecursionError, msgspec.ValidationError) as error:
            self.fault = "nested too deeply" if isinstance(error, RecursionError) else str(error)
        return not self.fault

    def check_form(self) -> None:
        """Raise `InvalidLedger` if the file was invalid when it was last read."""
        if self.fault:
            raise InvalidLedger(
                f"Your {LEDGER} is not one JSON array of objects ({self.fault}). Read the array,"
                " append the entry, and write the whole array, all under one lock.",
                came=shown(self.text.encode()),
            )

    def winners(self, text: str) -> list[Fields]:
        """The entries that have this text under any key; none while the file is invalid."""
        entries = self.entries if self.read() else []
        return [
            entry
            for entry in entries
            if any(isinstance(value, str) and text in value for value in entry.values())
        ]


class MockClients:
    """The clients of a program that was just started.

    `earlier` are the entries before that, and `links` the connections that have sent the last text.
    """

    def __init__(self, trial: Trial) -> None:
        self._trial = trial
        self.ledger = LedgerReader(trial)
        if not self.ledger.read():
            raise CannotTell(
                f"The {LEDGER} of an earlier run is invalid ({self.ledger.fault}), and your program"
                " might replace it. Repair the file or move it away, and check again."
            )
        self.earlier = self.ledger.entries
        self._port = trial.port()
        self.links: list[Link] = []
        self._pauses = 0

    @classmethod
    async def of(cls, trial: Trial) -> MockClients:
        """Start the program, and wait until all its nodes listen."""
        self = cls(trial)
        await trial.start(self._port)
        for node in ALL_NODES:
            await trial.listening(self._port + node)
        return self

    @property
    def are_answered(self) -> bool:
        """Whether the nodes have visibly taken the last text."""
        return all(map(_is_answered, self.links))

    async def send(self, messages: Sequence[tuple[int, bytes]]) -> None:
        """Send these bytes to these nodes at once, as `nc` does."""
        trial = self._trial
        links = [await trial.connect(f"client {n + 1}", self._port + n) for n, _ in messages]
        for link, (_, data) in zip(links, messages, strict=True):
            link.send(data)
        self.links = links
        if self._pauses < PAUSES_MIN:
            self._pauses += 1 if await self._nodes_await_eof() else -1
        for link in links:
            # If the program has closed first, a second end would block its port for a minute.
            if not link.is_closed:
                link.end_input()
        await trial.wait(lambda: self.are_answered, REPLY_SECONDS)

    async def _nodes_await_eof(self) -> bool:
        """Let the nodes close first. True if they idly wait, as if for more input."""
        trial, links, program = self._trial, self.links, self._trial.program
        began, cpu_seconds = program.clock, program.cpu_seconds
        if await trial.wait(lambda: any(map(_is_answered, links)), REPLY_SECONDS):
            seconds = program.clock - began
            if await trial.wait(lambda: all(link.is_closed for link in links), REPLY_SECONDS):
                return seconds > max(PAUSE_SECONDS, 2 * (program.cpu_seconds - cpu_seconds))
        return not program.is_runnable

    async def expect[T](
        self, condition: Callable[[], T | None], missing: str, hashes: float | None = None
    ) -> T:
        """Wait for a search, and name an invalid ledger as the cause if its entry is `missing`."""
        try:
            return await self._trial.expect(condition, missing, searches=True, hashes=hashes)
        except Wrong:
            self.ledger.check_form()
            raise

    async def race(
        self, text: str, missing: str, nodes: Iterable[int] = ALL_NODES, *, is_bounded: bool = True
    ) -> FinishedRace:
        """Send a text to these nodes at once, and wait until the race is over."""
        ledger, sent_at, began = self.ledger, time.time(), monotonic()
        hashes = SEARCHES_MAX * self._trial.target.work if is_bounded else None
        await self.send([(node, f"{text}\n".encode()) for node in nodes])
        await self.expect(lambda: ledger.winners(text), missing, hashes)
        seconds = monotonic() - began
        await self._trial.calms(LOSERS_SECONDS)
        entries = await self.expect(lambda: ledger.winners(text), missing, hashes=0)
        return FinishedRace(text, entries, sent_at, seconds)

    async def short_race(self, missing: str) -> FinishedRace:
        """A race that is short even for a slow program, so that an endless search is wrong."""
        program, target = self._trial.program, self._trial.target
        if target.work > PREPARED_WORK_MAX:
            return await self.race(strict_text(target), missing)
        text = await quick_text(USUAL_FORM, EARLY_NONCE, target)
        cpu_seconds = program.cpu_seconds
        try:
            return await self.race(text, missing, is_bounded=False)
        except CannotTell:
            used = program.cpu_seconds - cpu_seconds
            # The time may also go into printing each hash.
            if used < max(1, target.work * HASH_SECONDS_MAX) or program.output_bytes > IDLE_BYTES:
                raise
        raise Wrong(
            f"Your program computes for {used:.0f} s and writes no entry, but the nonce"
            f" {EARLY_NONCE} is already valid. Hash a new nonce in each round, and stop at the"
            " first valid hash."
        )

    async def head_start(self, node: int) -> tuple[FinishedRace, Wrong | CannotTell | None]:
        """A race that one node begins alone, and the finding if it writes no entry alone."""
        text, failure = strict_text(self._trial.target), None
        missing = (
            f"Node {node + 1} writes no entry if it gets a transaction first, but another node"
            " does. Each node must search, and be able to win."
        )
        try:
            await self.race(text, missing, [node])
        except (Wrong, CannotTell) as finding:
            failure, finding.sent = finding, rf"{text}\n, to port {self._port + node}"
        return await self.race(text, MISSING, sorted({*ALL_NODES} - {node})), failure


class RacePlayer:
    """Plays the events of a history with these `texts`, and lets the rule judge the ledger."""

    def __init__(
        self,
        trial: Trial,
        clients: MockClients,
        texts: dict[histories.MockText, str],
        names: Sequence[object],
    ) -> None:
        self._trial, self._clients, self._texts = trial, clients, texts
        self._rule = histories.LedgerRule(texts, names, trial.target)
        self._earlier = clients.ledger.entries

    async def play(self, events: Iterable[Event]) -> None:
        """At the end, the losers get time to write an entry too."""
        try:
            for moment in _group_simultaneous(events):
                await self._play_event_group(moment)
            await self._await_losing_nodes()
        except Wrong:
            # The end of the step kills the program, which must not be writing the ledger then.
            if await self._trial.calms(LOSERS_SECONDS):
                self._clients.ledger.read()
                self._clients.ledger.check_form()
            raise

    async def _play_event_group(self, moment: list[Event]) -> None:
        match moment:
            case [Wait()]:
                await self._await_entries()
            case [histories.Repeat(transaction)]:
                await self._await_losing_nodes()
                await self._send_texts([Send(transaction)])
            case _:
                await self._send_texts([event for event in moment if isinstance(event, Send)])

    async def _send_texts(self, events: list[Send]) -> None:
        messages = []
        for event in events:
            self._rule.receivers[event.transaction] += event.nodes
            data = self._texts[event.transaction].encode() + b"\n"  # As `echo` does.
            messages += [(node, data) for node in event.nodes]
        await self._clients.send(messages)
        if not self._clients.are_answered:  # Further connections could fill the node's backlog.
            await self._await_losing_nodes()

    async def _await_losing_nodes(self) -> None:
        await self._await_entries()
        await self._trial.calms(LOSERS_SECONDS)
        await self._await_entries()

    async def _await_entries(self) -> None:
        """Give each new transaction the time for a search, and then judge the ledger."""
        ledger, rule = self._clients.ledger, self._rule
        sent = [*rule.receivers]
        hashes = self._trial.target.work * HASH_SECONDS_MAX * HASH_RATE_MIN
        is_prepared = self._trial.target.work <= PREPARED_WORK_MAX
        for count in range(min(len(rule.winners) + 1, len(sent)), len(sent) + 1):
            missing = f"Transaction {sent[count - 1].number} gets no entry." if sent else MISSING
            try:
                has_all = partial(self._has_entries, sent[:count])
                await self._clients.expect(has_all, missing, hashes if is_prepared else None)
            except Wrong as finding:
                if ledger.fault or not sent:
                    raise
                raise rule.why_missing(ledger.entries, self._earlier, finding) from None
        rule.judge(ledger.entries)

    def _has_entries(self, transactions: Sequence[histories.MockText]) -> bool:
        ledger = self._clients.ledger
        return ledger.read() and not self._rule.without_entry(transactions, ledger.entries)


def _is_answered(link: Link) -> bool:
    return bool(link.received) or link.is_closed


def _group_simultaneous(events: Iterable[Event]) -> list[list[Event]]:
    moments: list[list[Event]] = []
    for event in events:
        if isinstance(event, Send) and event.joins:
            moments[-1].append(event)
        else:
            moments.append([event])
    return moments
