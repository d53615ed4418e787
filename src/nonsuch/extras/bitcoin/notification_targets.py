"""Where short texts for people go: to a web address, or to a command.

The address usually contains a secret token, so no message shows more of it than its host.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import ssl
import subprocess
from base64 import b64encode
from collections.abc import Sequence
from http import HTTPStatus
from urllib.parse import unquote

import msgspec

from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin.httpclient import USUAL_PORTS, HttpClient, HttpReply
from nonsuch.extras.bitcoin.notifications import SendOutcome
from nonsuch.live.tcp import reason_of
from nonsuch.support.system.processes import Group
from nonsuch.support.system.programs import startable
from nonsuch.support.system.timers import timeout
from nonsuch.support.text.addresses import parse_url

ANSWER_SECONDS = 20.0
"""How long a receiver may take."""

ANSWER_BYTES_MAX = 64 * 1024


class WebReceiver:
    """Posts JSON to a URL. The fields `text`, `content` and `message` have the sentence.

    Telegram, Slack and Mattermost read the first, Discord the second, and ntfy the last. Raises
    `LocalError` if the URL is invalid. `agent` is the name and version of this program.
    """

    def __init__(self, url: str, agent: str) -> None:
        parts = parse_url(
            url,
            USUAL_PORTS,
            "--notify needs a URL such as https://ntfy.sh/TOPIC; write an @ in it as %40",
        )
        self.name = parts.address.host
        self._client = HttpClient(
            parts,
            connect_seconds=ANSWER_SECONDS,
            silent_seconds=ANSWER_SECONDS,
            bytes_max=ANSWER_BYTES_MAX,
        )
        # Discord blocks programs that do not name themselves in this form.
        self._headers = {"User-Agent": f"DiscordBot ({agent.replace('/', ', ')})"}
        if parts.login:
            login = b64encode(unquote(parts.login).encode()).decode()
            self._headers["Authorization"] = f"Basic {login}"

    async def send(self, text: str) -> SendOutcome:
        """Post one text."""
        body = msgspec.json.encode({"text": text, "content": text, "message": text})
        try:
            stream = await self._client.connect()
            async with timeout(ANSWER_SECONDS):
                reply = await self._client.post(stream, body, self._headers)
        except ssl.SSLCertVerificationError as error:
            return SendOutcome(f"its certificate is not trusted here ({error.verify_message})")
        except TimeoutError:
            return SendOutcome(f"it has not answered for {ANSWER_SECONDS:.0f} s")
        except OSError as error:
            return SendOutcome(f"it cannot be reached: {reason_of(error)}")
        except RemoteProtocolError:
            return SendOutcome("its answer is not HTTP")
        return outcome_of(reply)


class _Parameters(msgspec.Struct):
    retry_after: float = 0.0


class _Limited(msgspec.Struct):
    """Telegram's and Discord's answers with the status 429."""

    parameters: _Parameters = msgspec.field(default_factory=_Parameters)
    retry_after: float = 0.0


def outcome_of(reply: HttpReply) -> SendOutcome:
    """What an answer over HTTP means."""
    status = reply.status
    if 200 <= status < 300:
        return SendOutcome()
    why = f"it answers with HTTP status {status}"
    if status == HTTPStatus.TOO_MANY_REQUESTS:
        return SendOutcome(f"{why}: too many messages", wait_seconds=_seconds_to_wait(reply))
    if status >= 500 or status == HTTPStatus.REQUEST_TIMEOUT:
        return SendOutcome(why)
    if 300 <= status < 400:
        return SendOutcome(f"{why}: type the address to which it has moved", is_final=True)
    return SendOutcome(f"{why}: check the address, and the token in it", is_final=True)


def _seconds_to_wait(reply: HttpReply) -> float:
    """How long a service wants to be left alone, as far as it says so.

    Discord's first header always has seconds. Its other numbers are milliseconds in old versions of
    its interface, which an address without a version gets.
    """
    for name in ("x-ratelimit-reset-after", "retry-after"):
        with contextlib.suppress(ValueError):  # It may be a date, which the usual pause replaces.
            seconds = float(reply.headers.get(name, ""))
            if 0 <= seconds < math.inf:
                return seconds
    try:
        limited = msgspec.json.decode(reply.body, type=_Limited)
    except (msgspec.DecodeError, UnicodeDecodeError):
        return 0.0
    return max(0.0, limited.parameters.retry_after, limited.retry_after)


class CommandReceiver:
    """Runs a command with the text as its last argument. The text cannot run anything."""

    def __init__(self, command: Sequence[str]) -> None:
        self.name = command[0]
        self._command = command

    async def send(self, text: str) -> SendOutcome:
        """Run the command for one text. It ends after `ANSWER_SECONDS` at the latest."""
        # uvloop would start it in the thread that serves the miners.
        group = Group()
        starting = asyncio.ensure_future(
            asyncio.to_thread(lambda: group.start(startable(self._command, text=text)))
        )
        try:
            process = await asyncio.shield(starting)
        except (OSError, RuntimeError) as error:  # A RuntimeError: the system has no thread left.
            return SendOutcome(f"it cannot be started: {reason_of(error)}")
        except asyncio.CancelledError:
            with contextlib.suppress(OSError):
                _kill_command(group, await starting)
            raise
        try:
            status = await asyncio.to_thread(process.wait, ANSWER_SECONDS)
        except subprocess.TimeoutExpired:
            return SendOutcome(f"it has not exited after {ANSWER_SECONDS:.0f} s")
        finally:
            _kill_command(group, process)
        return SendOutcome(f"it exits with status {status}" if status else "")


def _kill_command(group: Group, process: subprocess.Popen[bytes]) -> None:
    """End a command that still runs, and what it has started."""
    if process.poll() is None:
        group.kill()
        process.wait()
    group.close()
