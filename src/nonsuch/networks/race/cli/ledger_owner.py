"""The owner of a race's ledger file, for a node or a keeper. File access runs in a thread.

All questions that wait are answered in order, under one lock of the file. A node's claim joins them
only after `POSTING_SECONDS`, so that it delays no lookup. While a race runs, the owner checks the
file for changes by other processes, so that a node that has lost can stop its search. If the ledger
cannot be used at the start, the node ends. If that happens later, the owner tries again and keeps
the waiting questions. Their number is bounded: a keeper disconnects further nodes, which ask again
later.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
from pathlib import Path

import msgspec

from nonsuch.cli.logs import Logger
from nonsuch.errors import LocalError
from nonsuch.live.driver import Node
from nonsuch.networks.race.facts import LedgerStored, LedgerUsable
from nonsuch.networks.race.facts import LedgerUnusable as LedgerUnusable
from nonsuch.networks.race.ledger import POSTING_SECONDS, shown_entry
from nonsuch.networks.race.ledger_requests import Overfull, ServedLedger, asker_of
from nonsuch.networks.race.ledgers import open_ledger
from nonsuch.networks.race.messages import Asked, Claim, Question
from nonsuch.node import LOCAL, Received
from nonsuch.support.system.durable_files import discard
from nonsuch.support.system.signals import suspension_postponed

POLL_SECONDS = 0.02
"""Time between two checks for a winner in another process."""

RETRY_SECONDS = 1.0
"""Time between two attempts to use a ledger that failed."""

SERVED_MAX = 256
"""Questions that are answered under one lock; then other processes get a turn."""

ENTRIES_SHOWN = 100
"""Entries with which a dashboard begins. With the longest texts, they fit into one fact."""


class LedgerOwner:
    """Answers the questions of one core. Raises `LocalError` if the ledger cannot be used now.

    `ServedLedger` decides the answers. A thread runs its `serve` and uses the file; there is one
    such thread at a time. The event loop does all the rest. `log` gets a fact when the ledger
    becomes unusable, and usable again. With `notifies_core`, the core gets it too.
    """

    def __init__(self, name: str, log: Logger, *, notifies_core: bool = False) -> None:
        self._file = open_ledger(name)
        self._name = name.removeprefix("sqlite:")
        self._log = log
        self._notifies_core = notifies_core
        self._ledger = ServedLedger()
        self._file_lock = threading.Lock()
        self._has_question = asyncio.Event()
        self._posted: dict[Question | Asked, Path] = {}
        self._outage = ""
        self._node: Node | None = None
        self._latest: tuple[int, list[dict[str, object]]] = 0, []
        try:
            with suspension_postponed():
                self._serve_under_lock(self._ledger.begin_turn(0))
            self._ledger.finish_turn()
        except BaseException as error:
            self.close()
            if isinstance(error, LocalError) and not os.access(self._file.path.parent, os.W_OK):
                advice = "its folder is not writable, so name another ledger with --ledger FILE"
                raise LocalError(f"{error}; {advice}") from None
            raise

    def stored(self) -> list[LedgerStored]:
        """The end of the ledger when it was last locked; see `Page.stored`."""
        count, latest = self._latest
        return [LedgerStored(count, tuple(map(shown_entry, latest)))]

    def enqueue(self, message: object) -> None:
        """Take a question that the core has sent to `LOCAL`."""
        assert isinstance(message, Question | Asked)
        if not isinstance(message, Claim):
            self._ask(message)
            return
        if message not in self._posted:
            self._posted[message] = self._file.post(msgspec.msgpack.encode(message))
        asyncio.get_running_loop().call_later(POSTING_SECONDS, self._ask, message)

    def _ask(self, message: Question | Asked) -> None:
        if self._ledger.ask(message):
            self._has_question.set()
        elif isinstance(message, Asked):
            asyncio.get_running_loop().call_soon(self._report_queue_full, message.connection)

    def _report_queue_full(self, connection: int) -> None:
        if self._node is not None:
            self._node.deliver([Received(LOCAL, Overfull(connection))])

    async def serve(self, node: Node) -> None:
        """Answer questions until the node stops, and then close the file."""
        self._node = node
        try:
            while True:
                await self._wait_for_work()
                try:
                    with suspension_postponed():
                        await self._answer_questions(node)
                except LocalError as error:
                    await self._report_and_back_off(error)
        finally:
            self._file.interrupt()
            await asyncio.to_thread(self.close)

    @property
    def _has_work(self) -> bool:
        return bool(self._ledger.questions or self._outage)

    async def _wait_for_work(self) -> None:
        if not self._has_work:
            self._has_question.clear()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(POLL_SECONDS if self._ledger.watches else None):
                    await self._has_question.wait()

    async def _answer_questions(self, node: Node) -> None:
        """Answer the waiting questions, or check the file. Answers wait until they are on disk."""
        if not self._has_work and not self._file.changed():
            return
        questions = self._ledger.begin_turn(SERVED_MAX)
        await asyncio.to_thread(self._serve_under_lock, questions)
        for claim in self._posted.keys() & questions:
            discard(self._posted.pop(claim))
        if self._outage:
            self._outage = ""
            self._report_ledger_state(LedgerUsable())
        node.deliver([Received(LOCAL, answer) for answer in self._ledger.finish_turn()])

    async def _report_and_back_off(self, error: LocalError) -> None:
        if str(error) != self._outage:
            self._outage = str(error)
            self._report_ledger_state(LedgerUnusable(str(error)))
        await asyncio.sleep(RETRY_SECONDS)

    def _report_ledger_state(self, fact: LedgerUnusable | LedgerUsable) -> None:
        self._log(fact)
        if self._notifies_core and self._node is not None:
            self._node.deliver([Received(LOCAL, fact)])

    def _serve_under_lock(self, questions: list[Question | Asked]) -> None:
        """In a thread: read the new winners and answer the questions, under one lock."""
        has_claim = any(isinstance(asker_of(request)[1], Claim) for request in questions)
        with self._file_lock, self._file.locked() as entries:
            posted = []
            for data in self._file.posted() if has_claim else ():
                with contextlib.suppress(ValueError):  # Its process may still be writing it.
                    posted.append(msgspec.msgpack.decode(data, type=Claim))
            try:
                added = self._ledger.serve(entries, posted)
            except LocalError as error:
                raise LocalError(f"{self._name}: {error}") from None
            for entry in added:
                entries.append(entry)
        self._latest = len(entries), entries[-ENTRIES_SHOWN:]

    def close(self) -> None:
        """Close the file when the thread has finished."""
        with self._file_lock:
            self._file.close()
        while self._posted:
            discard(self._posted.popitem()[1])
