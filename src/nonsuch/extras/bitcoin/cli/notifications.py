"""`--notify` and `--notify-command`: a pool that notifies its owner of what happens."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import Sequence
from typing import Annotated

from nonsuch import LocalError, __version__
from nonsuch.cli.facts import Stopped
from nonsuch.cli.logs import Logger
from nonsuch.cli.options import option
from nonsuch.cli.terminal import printable
from nonsuch.errors import as_local_error
from nonsuch.extras.bitcoin.cli.notification_texts import Notices
from nonsuch.extras.bitcoin.notification_targets import CommandReceiver, WebReceiver
from nonsuch.extras.bitcoin.notifications import Receiver, Sender
from nonsuch.extras.bitcoin.pool.facts import NodeReached
from nonsuch.live.driver import Node
from nonsuch.reporting import Fact
from nonsuch.support.system import programs, quoting
from nonsuch.support.text.formatting import plural

URL_VARIABLE = "NONSUCH_NOTIFY"

AGENT = f"nonsuch/{__version__}"

STOP_SECONDS = 3.0
"""How long the last messages may take to be sent when the pool stops."""

Urls = Annotated[
    list[str] | None,
    option("URL", "Webhook that gets notifications as JSON", usual=f"the variable {URL_VARIABLE}"),
]
Commands = Annotated[
    list[str] | None, option("COMMAND", "Command that gets each notification as an argument")
]


class NoticeFailed(Fact, frozen=True):
    """A receiver has not taken a message. The pool tries again, unless that cannot help."""

    receiver: str
    why: str


class Notifier:
    """Sends news to all receivers. The pool gets `log` as its logger, and `run` as a job."""

    def __init__(
        self, urls: Sequence[str] | None, commands: Sequence[str] | None, log: Logger
    ) -> None:
        if urls is None:
            urls = os.environ.get(URL_VARIABLE, "").split()
        receivers: list[Receiver] = [WebReceiver(url, AGENT) for url in urls]
        receivers += [CommandReceiver(_split_command(command)) for command in commands or ()]
        self._log = log
        self._senders = [Sender(receiver, self._log_failure) for receiver in receivers]
        self._notices = Notices()
        self._has_news: asyncio.Event | None = None
        self.log = self._on_fact if receivers else log

    def set_chain(self, chain: str) -> None:
        """The node has named its chain."""
        self._notices.chain = chain

    def _log_failure(self, receiver: str, why: str) -> None:
        self._log(NoticeFailed(receiver, why))

    def _on_fact(self, fact: object) -> None:
        self._log(fact)
        if isinstance(fact, Stopped):  # The event loop has ended.
            return
        if self._notices.on_fact(fact, _loop_time()) and self._has_news is not None:
            self._has_news.set()

    async def run(self, _node: Node) -> None:
        """Send the news until the pool stops, and then what still waits.

        The first text shows that the address works.
        """
        if self._senders:
            self._queue_text(
                f"The pool on {socket.gethostname()} has started, and sends its notifications here."
            )
            self._notices.on_fact(NodeReached(), _loop_time())  # The pool may have waited for it.
            await self.send(STOP_SECONDS)

    async def send(self, last_seconds: float = 0.0) -> None:
        """Send the news until cancelled.

        Then send for `last_seconds` at most what still waits. With 0 it is for the next call.
        """
        async with asyncio.TaskGroup() as tasks:
            sending = [tasks.create_task(sender.run()) for sender in self._senders]
            try:
                await self._queue_due_texts()
            finally:
                if last_seconds:
                    await self._send_last_texts(sending, last_seconds)

    async def _queue_due_texts(self) -> None:
        has_news = self._has_news = asyncio.Event()
        while True:
            has_news.clear()
            for text in self._notices.pop_due(_loop_time()):
                self._queue_text(text)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout_at(self._notices.due_at):
                    await has_news.wait()

    async def _send_last_texts(self, sending: Sequence[asyncio.Task[None]], seconds: float) -> None:
        for text in self._notices.pop_final(_loop_time()):
            self._queue_text(text)
        for sender in self._senders:
            sender.finish(_loop_time() + seconds)
        await asyncio.wait(sending, timeout=seconds)
        for sender in self._senders:
            if lost := len(sender.outbox):
                why = f"it has missed {plural(lost, 'message')}, because the pool stops"
                self._log_failure(sender.name, why)

    def _queue_text(self, text: str) -> None:
        for sender in self._senders:
            sender.put(printable(text))


def _loop_time() -> float:
    return asyncio.get_running_loop().time()


def _split_command(command: str) -> list[str]:
    """The words of a command. Raises `LocalError` if it cannot run."""
    try:
        words = quoting.split(command)
    except ValueError as error:
        raise LocalError(f"--notify-command {command!r} is incomplete: {error}") from None
    if not words or programs.find_program(words[0]) is None:
        name = words[0] if words else command
        advice = programs.HOW_EXECUTABLE if os.path.isfile(name) else "type its whole path"  # noqa: PTH113
        raise LocalError(f"--notify-command: there is no program '{name}': {advice}")
    with as_local_error("--notify-command"):
        programs.startable(words, text="")
    return words
