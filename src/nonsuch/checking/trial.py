"""One run of a step: it starts the program, plays other nodes, and waits by the program's clock."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import math
import random
import re
import socket
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

from nonsuch.checking.links import Acceptor, Datagrams, Link, Listener, Log, Reader, unreachable
from nonsuch.checking.program import Program
from nonsuch.checking.resource_limits import ResourceLimits
from nonsuch.checking.results import PROGRAM, CannotTell, Wrong
from nonsuch.checking.shared_resources import shared_resources
from nonsuch.live.data_folders import temporary_folder
from nonsuch.live.sockets.listeners import retry_until_free
from nonsuch.support.system import sockets
from nonsuch.support.system.sockets import REUSE, bound_socket, port_taken_advice, taken_ports
from nonsuch.work.target import Target

HOST, HOST_IPV6 = "127.0.0.1", "::1"

PLACEHOLDER = re.compile(r"(?<!\$)\{([a-z]+)\}")
"""`${name}` is a variable of a shell."""

IDLE_SECONDS = 5.0
"""A program that is silent and idle for this long will not answer."""

START_SECONDS = 15.0
"""The same for its start. Some programs sleep, so that their neighbours can start too."""

COMPUTING_SECONDS = 30.0
"""How long a step waits for a program that still computes."""

HASH_RATE_MIN = 5_000
"""Hashes per second of processor time. Python with `hashlib` is a hundred times as fast."""

WORK_FACTOR_MAX = 14
"""Fewer than one search in a million needs more than this many times the expected hashes."""

CALM_SECONDS, CALM_PART = 0.5, 0.25
"""A program that uses only this part of a processor for this time has no search or endless loop."""

ACCEPT_ROUNDS = 6
"""Rounds of asyncio's loop from a new connection to its first bytes. If the checker is busy, each
round has a tick of the program's clock."""

PORTS = range(10_000, 20_000, 10)
"""Groups of ports for programs. Systems give higher ones to connections, at any time."""

_ANY_HOST = {"0.0.0.0": HOST, "::": HOST, f"::ffff:{HOST}": HOST}

IDLE_PART = 0.015
"""An idle program uses less of a processor. A loop that looks 100 times a second uses 0.003."""

IDLE_BYTES = 2**16
"""A program that writes more may sleep only because its pipe or socket is full."""

SEARCH_PART, SEARCH_WAKEUPS_SECOND = 0.005, 12
"""A search with short sleeps uses more of a processor, or wakes more often. A loop that only waits
usually sleeps for 0.1 s or longer."""


def placeholders_in(words: Iterable[str]) -> set[str]:
    """The placeholders of a command, with their braces."""
    return {match[0] for word in words for match in PLACEHOLDER.finditer(word)}


@dataclass(frozen=True)
class Setup:
    """How each step starts the program. `fixed_ports` are those that no argument chooses.

    `patience` multiplies all times that the checker waits. `seed` is that of the first history.
    """

    words: tuple[str, ...]
    folder: Path
    target: Target
    fixed_ports: range
    patience: float
    limits_computing: bool = False
    seed: int = 0


class Trial:
    """What a step works with. Everything that it opens or starts ends with the step.

    All `seconds` are those of the program's own clock, which stands still on a busy machine.
    """

    def __init__(self, setup: Setup, limits: ResourceLimits | None = None) -> None:
        self.target = setup.target
        self.folder = setup.folder
        self.seed = setup.seed
        self.has_fixed_ports = bool(setup.fixed_ports)
        self.patience = setup.patience
        self.log = Log()
        self.programs: list[Program] = []
        self._setup = setup
        self._limits = limits or ResourceLimits(setup.folder)
        self._hosts: dict[int, str] = {}
        self._entrances: list[Acceptor] = []
        self._opened = contextlib.ExitStack()

    @property
    def program(self) -> Program:
        """The program that was started last."""
        return self.programs[-1]

    def fills(self, placeholder: str) -> bool:
        """Whether the command has this placeholder, such as "{target}"."""
        return placeholder in placeholders_in(self._setup.words)

    # The start.

    def port(self) -> int:
        """A free port for the program; the eight after it are free too."""
        shared_resources().need_files()
        if fixed := self._setup.fixed_ports:
            if taken := list(taken_ports(itertools.filterfalse(_is_closing, fixed))):
                raise CannotTell(f"Port {taken[0]} is in use{port_taken_advice(taken[0])}.")
            return fixed[0]
        for first in random.sample(PORTS, len(PORTS)):
            with contextlib.suppress(OSError):
                # The last port of a group shows other checks that the group is taken.
                last = HOST, first + PORTS.step - 1
                self._opened.enter_context(bound_socket(socket.AF_INET, socket.SOCK_DGRAM, last))
                if not any(taken_ports(range(first, last[1]))):
                    return first
        raise CannotTell(f"No port from {PORTS.start} to {PORTS.stop} is free.")

    def file(self, name: str, text: str) -> Path:
        """A temporary file with this text."""
        shared_resources().need_files()
        folder = self._opened.enter_context(temporary_folder())
        (path := folder / name).write_bytes(text.encode())
        return path

    async def start(self, port: int, **values: object) -> None:
        """Start the program anew. `port` and `values` fill the placeholders of its command.

        `{address}` is this machine with the port. A word that becomes empty is left out.
        """
        values = {"address": f"{HOST}:{port}", "port": port, "target": self.target.value, **values}
        words = [
            filled
            for word in self._setup.words
            if (filled := PLACEHOLDER.sub(lambda m: str(values.get(m[1], m[0])), word)) or not word
        ]
        closing = list(filter(_is_closing, self._setup.fixed_ports))
        await self._start_process(words)
        try:
            for fixed in closing:
                await self.listening(fixed)
        except Wrong:  # Only a program with SO_REUSEADDR can take such a port at once.
            await self.program.stop()
            for fixed in closing:
                (await _bind_when_free(socket.AF_INET, ("", fixed))).close()
            await self._start_process(words)

    async def _start_process(self, words: list[str]) -> None:
        if self.programs:
            await self.program.stop()
        shared_resources().need_files()
        self.log.add(PROGRAM, "", f"starts: {' '.join(words)}")
        self.programs.append(Program(self.log, self._limits))
        try:
            await self.program.start(words, self.folder)
        except OSError as error:  # A missing interpreter, or a file for another system.
            if not self.folder.is_dir():
                raise Wrong("Your program has deleted its own folder.") from None
            why = error.strerror or error
            raise CannotTell(f"This machine cannot start {words[0]}: {why}.") from None

    async def listening(self, port: int, kind: str = "tcp") -> tuple[str, int]:
        """Wait until the program listens at this port of "tcp" or "udp". Returns its address."""
        looks = itertools.count(1)

        def host() -> str:
            # A look takes some milliseconds, and most programs compute until they listen.
            is_due = not self.program.is_runnable or next(looks) % 4 == 0
            return self.program.host_of(port, kind) if is_due else ""

        missing = f"Your program does not listen on {kind.upper()} port {port}."
        own_host = self._hosts[port] = await self.expect(host, missing, idle=START_SECONDS)
        return _ANY_HOST.get(own_host, own_host), port

    # The other nodes.

    async def connect(self, name: str, port: int, reader: Reader | None = None) -> Link:
        """Connect to the program as the node `name`, when it listens."""
        if port not in self._hosts:
            await self.listening(port)
        shared_resources().need_files()
        link = Link(self.log, name, reader)
        self._opened.callback(link.close)
        self.log.add(name, "", "connects")
        call = asyncio.create_task(_connect_link(link, self._hosts[port], port))
        call.add_done_callback(lambda _: self.log.changed.set())
        self._opened.callback(call.cancel)
        missing = f"Your program accepts no more connections on port {port}."
        await self.expect(call.done, missing)
        if error := call.exception():
            if not isinstance(error, ConnectionError | TimeoutError):
                raise unreachable(self._hosts[port], error)
            await self.wait(lambda: None, IDLE_SECONDS)  # If it is ending, the finding says how.
            raise self._no_reply_error(missing)
        return link

    async def listen(
        self, name: str, accepted: Callable[[Link], object] = lambda _: None, port: int = 0
    ) -> Listener:
        """Take the program's connections as the node `name`, on any port unless one is given.

        The node listens on ::1 too if it can, since that is "localhost" for some programs.
        """

        async def entrance(family: socket.AddressFamily, address: tuple[str, int]) -> Acceptor:
            own = await _bind_when_free(family, address, *REUSE * bool(port))
            self._entrances.append(self._opened.enter_context(Acceptor(self.log, own)))
            return self._entrances[-1]

        shared_resources().need_files()
        bound = [await entrance(socket.AF_INET, (HOST, port))]
        listener = Listener(self.log, name, bound[0].getsockname()[1], accepted)
        with contextlib.suppress(OSError):
            bound.append(await entrance(socket.AF_INET6, (HOST_IPV6, listener.port)))
        self._opened.callback(listener.close)
        loop = asyncio.get_running_loop()
        for own in bound:
            # If the step is cancelled at the server's start, the loop must forget the socket.
            server = await loop.create_server(listener.accept, sock=own, start_serving=False)
            self._opened.callback(server.close)
            listener.servers.append(server)
            await server.start_serving()
        return listener

    async def called(
        self, name: str, accepted: Callable[[Link], object], typed: str = "", **values: object
    ) -> Link:
        """Start the program with the port of the node `name`, and return its first connection.

        `accepted` gets each connection before its bytes. `typed` is a line for the program's input.
        """
        listener = await self.listen(name, accepted, self.port())
        await self.start(listener.port, **values)
        if typed:
            self.type(typed)
        missing = f"Your program does not connect to port {listener.port}."
        return (await self.expect(lambda: listener.links, missing, idle=START_SECONDS))[0]

    def type(self, line: str) -> None:
        """Type a line at the program's prompt."""
        self.log.add("user", "", f"types: {line}")
        self.program.type(line)

    async def datagrams(self, name: str) -> Datagrams:
        """Take the program's datagrams as the node `name`."""
        shared_resources().need_files()
        own = self._opened.enter_context(bound_socket(socket.AF_INET, socket.SOCK_DGRAM, (HOST, 0)))
        loop = asyncio.get_running_loop()
        transport, endpoint = await loop.create_datagram_endpoint(
            lambda: Datagrams(self.log, name, own), sock=own
        )
        self._opened.callback(transport.abort)
        return endpoint

    # Waiting.

    async def expect[T](
        self,
        condition: Callable[[], T | None],
        missing: str,
        *,
        idle: float = IDLE_SECONDS,
        seconds: float = COMPUTING_SECONDS,
        searches: bool = False,
        hashes: float | None = None,
    ) -> T:
        """Wait for the first true value of `condition`. `missing` is a sentence for its absence.

        Raises `Wrong` if the program has ended, or was idle for `idle` seconds. Raises `CannotTell`
        if it still computes after `seconds`: it may be right, and slow. A program that `searches`
        for its answer may also sleep between its hashes.

        If the role `limits_computing`, a program that still computes is wrong too. One that
        `searches` is wrong only if it had the time for `hashes`, the most that an answer needs.
        """
        program, patience = self.program, self.patience
        cpu_seconds = program.cpu_seconds
        idleness = Idleness(program, self.log, idle * patience, searches=searches)
        if value := await self._wait_for_value(
            condition, max(seconds, 2 * idle) * patience, idleness.is_long
        ):
            return value
        if not program.is_alive:
            raise self._no_reply_error(missing)
        if idleness.is_long():
            slept = f"It was idle for {idle * patience:g} s; --patience waits longer."
            raise self._no_reply_error(f"{missing} {slept}")
        used = program.cpu_seconds - cpu_seconds
        needed = (math.inf if searches else 0) if hashes is None else hashes / HASH_RATE_MIN
        if self._setup.limits_computing and used > needed * patience:
            raise self._no_reply_error(
                f"{missing} It has run for {max(seconds, 2 * idle) * patience:g} s, far longer than"
                " this needs. Look for an endless loop; --patience waits longer."
            )
        raise CannotTell(
            f"{missing} It is still computing, so it may only be slow.", came="nothing"
        )

    async def wait[T](self, condition: Callable[[], T | None], seconds: float) -> T | None:
        """The first true value of `condition`; None after `seconds` or the program's end."""
        return await self._wait_for_value(condition, seconds * self.patience)

    async def pause(self, seconds: float) -> None:
        """Give the program some time."""
        end = self.program.clock + seconds
        await self._wait_until(lambda: None, lambda: self._is_dead_or_late(end))

    async def calms(self, seconds: float) -> bool:
        """Wait until the program hardly computes, or has ended. False if not after `seconds`."""
        program = self.program
        for _ in range(math.ceil(seconds / CALM_SECONDS)):
            began, used = program.clock, program.cpu_seconds
            await self.wait(lambda: None, CALM_SECONDS)
            is_calm = program.cpu_seconds - used <= CALM_PART * (program.clock - began)
            if is_calm and not program.is_runnable:
                return True
        return False

    async def _wait_for_value[T](
        self,
        condition: Callable[[], T | None],
        seconds: float,
        gives_up: Callable[[], bool] = lambda: False,
    ) -> T | None:
        end = self.program.clock + seconds
        value = await self._wait_until(condition, lambda: self._is_dead_or_late(end) or gives_up())
        ticks = self.program.ticks  # What the program has sent is read until the next tick.
        value = value or await self._wait_until(condition, lambda: self.program.ticks > ticks)
        for _ in range(0 if value else ACCEPT_ROUNDS):
            await asyncio.sleep(0)
        return value or await self._wait_until(condition, lambda: True)

    def _is_dead_or_late(self, end: float) -> bool:
        return not self.program.is_alive or self.program.clock >= end

    async def _wait_until[T](
        self, condition: Callable[[], T | None], ends: Callable[[], bool]
    ) -> T | None:
        while True:
            self.log.changed.clear()
            if self.log.failure is not None:
                failure, self.log.failure = self.log.failure, None
                raise failure
            if (value := condition()) or ends():
                return value or None
            await self.log.changed.wait()

    def _no_reply_error(self, missing: str) -> Wrong:
        code = self.program.exit_code
        if not self.program.is_alive and code is not None:
            how = f"has exited with code {code}" if code >= 0 else f"was killed by signal {-code}"
            missing += f" Your program {how}."
        return Wrong(missing, came="nothing")

    async def close(self) -> None:
        """End the program, and close all sockets."""
        try:
            for program in self.programs:
                await program.stop()
            for entrance in self._entrances:
                await entrance.stop_accepting()
        finally:
            self._opened.close()
            await asyncio.sleep(0)  # asyncio closes sockets in its next round.


def _is_closing(port: int) -> bool:
    """Whether only closed connections keep the port, such as those of a program to itself."""
    return set(sockets.closed_socket_flags(port)) == {True}


async def _bind_when_free(
    family: int, address: tuple[str, int], *options: sockets.Option
) -> socket.socket:
    async def bind() -> socket.socket:
        return bound_socket(family, socket.SOCK_STREAM, address, *options)

    return await retry_until_free(address[1], bind)


async def _connect_link(link: Link, host: str, port: int) -> None:
    """Connect to a listener at `host`. One on all addresses of IPv6 may refuse IPv4."""
    connect = asyncio.get_running_loop().create_connection
    if host == "::":
        with contextlib.suppress(OSError):
            await connect(lambda: link, HOST_IPV6, port)
            return
    await connect(lambda: link, _ANY_HOST.get(host, host), port)


class Idleness:
    """Watches whether a program is idle for `seconds`. If it `searches`, the test is stricter."""

    def __init__(self, program: Program, log: Log, seconds: float, *, searches: bool) -> None:
        self._program, self._log, self._seconds, self._searches = program, log, seconds, searches
        self._restart_watch()

    def _restart_watch(self) -> None:
        self._since = self._usage_now()
        self._wakeups = self._program.wakeups() if self._searches else 0

    def _usage_now(self) -> tuple[float, float, int]:
        program = self._program
        return program.clock, program.cpu_seconds, program.output_bytes + self._log.received_bytes

    def is_long(self) -> bool:
        """Whether the program has been idle for the whole time. Ask at each tick of its clock."""
        passed, used, written = (n - o for n, o in zip(self._usage_now(), self._since, strict=True))
        part = SEARCH_PART if self._searches else IDLE_PART
        is_long = passed > self._seconds
        is_busy = used > part * self._seconds or written > IDLE_BYTES
        if is_busy or (is_long and self._wakes_often(passed)):
            self._restart_watch()
            return False
        return is_long

    def _wakes_often(self, seconds: float) -> bool:
        most = self._wakeups + SEARCH_WAKEUPS_SECOND * seconds
        return self._searches and self._program.wakeups() > most
