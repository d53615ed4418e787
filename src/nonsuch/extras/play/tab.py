"""What stands in for the dashboard's server in a browser's web worker (`page/worker.js`).

A tab shows one network or study at a time. The page calls the methods of `Tab`; those that are
awaited answer with the JSON of a `TabResponse`.

The worker sends SIGINT to code that does not return after a click on Stop. So an endless loop ends
with the number of its line, and Python need not be loaded again.
"""

from __future__ import annotations

import asyncio
import signal
import sys
import traceback
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from pathlib import Path
from types import FrameType
from urllib.parse import parse_qsl, unquote

import msgspec

from nonsuch.errors import LocalError
from nonsuch.extras.play.launcher import Launched, Setting, launch_network
from nonsuch.support.text.user_scripts import MODULE, describe_mistake, line_of, loaded_file
from nonsuch.web import actions
from nonsuch.web.feed import FeedClient
from nonsuch.web.fleet import NotAdmitted

QUERY_CHARACTERS_MAX = 4_096


class TabResponse(msgspec.Struct, frozen=True):
    """What was done, or what was wrong. A start also gives the `settings` that repeat it."""

    status: int
    text: str
    settings: Mapping[str, Setting] = {}


class Tab:
    """`send` gets each message of the stream, and `ended` a `TabResponse` if a run ends or fails.

    A person's code is written into the current folder.
    """

    is_ready = True
    """For the feed: the page always takes a message."""

    def __init__(self, send: Callable[[str], object], ended: Callable[[str], object]) -> None:
        self._send, self._ended = send, ended
        self._launched: Launched | None = None
        self._running: asyncio.Future[None] | None = None
        self._client: FeedClient | None = None

    async def start(self, query: str, file: str = "", code: str = "") -> str:
        """Show what an address's query asks for. `file` is the name for the editor's `code`."""
        return await _json_reply(self._launch(query, file, code))

    async def _launch(self, query: str, file: str, code: str) -> TabResponse:
        await self.close()
        if len(query) > QUERY_CHARACTERS_MAX:
            raise LocalError(f"the address has more than {QUERY_CHARACTERS_MAX:,} characters")
        fields = {key: value.strip() for key, value in parse_qsl(query) if value.strip()}
        user_file = Path(file) if file else None
        sys.modules.pop(MODULE, None)
        if user_file is not None:
            user_file.write_text(code, encoding="utf-8", errors="replace")
        if "study" in fields:
            from nonsuch.extras.play.studies import (
                launch_study,  # A network starts sooner without it.
            )

            show = launch_study(fields.pop("study"), fields, user_file)
        else:
            show = await launch_network(fields.pop("network", ""), fields, user_file)
        self._launched = show
        self._run_in_background(show)
        return TabResponse(HTTPStatus.OK, "", show.settings)

    def _run_in_background(self, show: Launched) -> None:
        self._running = asyncio.ensure_future(self._run_until_ended(show))
        self._running.add_done_callback(lambda _: _show_as_stopped(show))

    async def resume(self) -> None:
        """Let a network go on after `stop`, unless it has failed."""
        await self.stop()  # A second click may come before the first has taken effect.
        show, running = self._launched, self._running
        if show and running and running.cancelled() and show.fleet.about().control:
            show.feed.describe(show.fleet.about())
            self._run_in_background(show)

    async def _run_until_ended(self, show: Launched) -> None:
        async def played() -> TabResponse:
            await show.run()
            return TabResponse(HTTPStatus.OK, "")

        self._ended(await _json_reply(played()))

    async def stop(self) -> str:
        """Let no more time pass. The picture stays."""
        if self._running is not None:
            self._running.cancel()
            await asyncio.wait([self._running])
        return _encode_response(TabResponse(HTTPStatus.OK, ""))

    async def close(self) -> str:
        """End what is shown."""
        answer = await self.stop()
        show, self._launched = self._launched, None
        if show is not None:
            show.feed.close()
            await show.close()
        return answer

    def join(self) -> None:
        """The page opens its stream, or opens it again: it gets the whole picture."""
        self.leave()
        if self._launched is not None:
            self._client = self._launched.feed.join()
            self._client.write_to(self)
            self.write(self._client.take())

    def leave(self) -> None:
        """The page closes its stream."""
        client, self._client = self._client, None
        if self._launched is not None and client is not None:
            self._launched.feed.leave(client)

    def write(self, message: bytes) -> None:
        """For the feed: pass a server-sent event on, unless it is a heartbeat."""
        field, _, data = message.partition(b": ")
        if field == b"data":
            self._send(data.decode())

    async def post(self, path: str, body: str) -> str:
        """Carry out the request of a button."""
        return await _json_reply(self._perform_action(unquote(path), body.encode(errors="replace")))

    async def _perform_action(self, path: str, body: bytes) -> TabResponse:
        if self._launched is None:
            raise LocalError("nothing is running: click Restart or Run")
        fleet = self._launched.fleet
        control = fleet.about().control  # Only a network has it.
        if control and (self._running is None or self._running.done()):
            raise NotAdmitted("The network is stopped: click Continue, Restart or Run.")
        text = await actions.perform(fleet, path, body, control=control)
        return TabResponse(HTTPStatus.OK, text)


def _show_as_stopped(show: Launched) -> None:
    """Stop the clock of a network's page, and take its buttons away. A study has neither."""
    if (about := show.feed.picture.about).control:
        show.feed.describe(msgspec.structs.replace(about, paused=True, control=False, begin=None))


def take_interrupts() -> None:
    """Let SIGINT end only the work of a `Tab`. In the event loop itself, it would lose a task."""

    def interrupt(_number: int, frame: FrameType | None) -> None:
        callers = {caller.f_code.co_name for caller, _ in traceback.walk_stack(frame)}
        if _await_interruptibly.__name__ in callers:
            raise KeyboardInterrupt
        if "run_in_executor" in callers:  # A thread's work, which a tab does in a task of its own.
            raise LocalError("Stopped.")

    signal.signal(signal.SIGINT, interrupt)


async def _await_interruptibly(work: Awaitable[TabResponse]) -> TabResponse:
    return await work


async def _json_reply(work: Awaitable[TabResponse]) -> str:
    """Nothing may escape: there is no terminal that would show it."""
    try:
        answer = await _await_interruptibly(work)
    except KeyboardInterrupt as error:
        file, line = loaded_file(), line_of(error)
        location = f" in your code ({file.name}, line {line})" if file and line else ""
        answer = TabResponse(HTTPStatus.REQUEST_TIMEOUT, f"Stopped{location}.")
    except (Exception, SystemExit) as error:  # noqa: BLE001 (it runs the person's code)
        answer = TabResponse(actions.status_of(error), describe_mistake(error))
    return _encode_response(answer)


def _encode_response(answer: TabResponse) -> str:
    text = answer.text.encode(errors="replace").decode()
    return msgspec.json.encode(msgspec.structs.replace(answer, text=text)).decode()
