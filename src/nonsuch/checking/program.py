"""The checked program: its processes, the end of its output, and its own clock.

**Its clock** stands still while the program waits for a processor, and while the checker does. So a
time limit means the same on a busy machine. `support/system/process_activity.py` finds its
processes, and says whether they wait.

If the checker itself is killed, `main` ends these processes, which have the variable NONSUCH_CHECK;
`sweeping_on_exit` starts it.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import os
import re
import secrets
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from time import monotonic
from typing import cast

import psutil

from nonsuch.checking.links import Log
from nonsuch.checking.resource_limits import ResourceLimits
from nonsuch.live.child_processes import OUTPUT_VARIABLES
from nonsuch.support.subprocesses.interpreters import command_of, environment
from nonsuch.support.system import process_activity
from nonsuch.support.system.process_activity import GONE, Activity, addresses_of, kill, variable_of
from nonsuch.support.system.processes import Group, kill_children_at_exit
from nonsuch.support.system.programs import startable

MARK_VARIABLE = "NONSUCH_CHECK"

TICK_SECONDS = (0.02, 0.1)
"""Time between two looks at the processes: right after their start, and later."""

HELD_UP_SECONDS = 1.5
"""After a longer wait for a processor, the timers of a correct program may have run out. The
shortest one in our tasks has 3 s."""

OUTPUT_BYTES_KEPT = 2048
OUTPUT_PAUSE_SECONDS = 0.005
"""The pause after each read of up to 64 KiB. A flood of output then leaves time for other work."""

KILL_ROUNDS_MAX = 100
"""Rounds in which the processes are killed, if they keep starting new ones."""

PRUNED_AFTER = 1000
"""After this number of new processes, `main` forgets those that have ended."""

_NOISE = re.compile(r"\x1b\[[0-9;]*m|Picked up JAVA_TOOL_OPTIONS.*\n")
"""Colours, and Java's answer to the variable of `ResourceLimits`."""

_CAUSE = re.compile(
    r"^(?:.{0,40}(?:panic|fatal error): .*"  # Go, perhaps after a prompt
    r"|.{0,40}thread '.{0,80} panicked at .*\n.*"  # Rust
    r"|(?=(?!\s).*(?:Error|Exception)).*(?=(?:\n.*){0,5}\n[ \t]+at )"  # Java and Node.js
    r")(?=\n)",
    re.MULTILINE,
)
"""These languages print the cause of a crash first, and then a stack trace of any length."""

CAUSES_MAX, CAUSE_CHARACTERS_MAX = 3, 400
"""The crash of one thread often leads to that of another."""

_checker = secrets.token_hex(8)
_numbers = itertools.count()
_sweepers: list[int] = []
"""The pipes on which `main` hears of each process: a process may drop its variables."""


class Program(asyncio.SubprocessProtocol):
    """A program from its start. Each of the `ticks` of its clock is a callback of the `log`.

    `clock` is its own time, and `cpu_seconds` the processor time of all its processes. It
    `was_held_up` if it or the checker has waited long for a processor. If it exceeds one of the
    `limits`, it is killed, and `excess` says why. `causes` are those of its last stack traces.
    """

    def __init__(self, log: Log, limits: ResourceLimits) -> None:
        self.clock = self.cpu_seconds = 0.0
        self.ticks = self.output_bytes = 0
        self.is_alive = True
        self.is_runnable = self.was_held_up = self._is_frozen = False
        self.excess = ""
        self.causes: list[str] = []
        self._log, self._limits = log, limits
        self._mark = f"{_checker} {next(_numbers)}"
        self._output = b""
        self._output_ended = asyncio.Event()
        self._group = Group()
        self._activity = Activity(self._group, (MARK_VARIABLE, self._mark))
        self._members: dict[psutil.Process, float] = {}
        self._began = self._advanced = monotonic()
        self._pause = 0.0
        self._transport: asyncio.SubprocessTransport | None = None
        self._timer: asyncio.TimerHandle | None = None

    async def start(self, words: Sequence[str], folder: Path) -> None:
        """Start it. Its standard input stays open, since prompts end with it. Raises `OSError`."""
        variables = self._environment_for(folder)
        await self._group.start_in_loop(
            self, startable(words, folder), stdin=subprocess.PIPE, env=variables, cwd=folder
        )
        self._on_tick()

    def _environment_for(self, folder: Path) -> dict[str, str]:
        variables = {**os.environ, **OUTPUT_VARIABLES, **self._limits.variables}
        variables |= {MARK_VARIABLE: self._mark, "PWD": str(folder.resolve())}
        variables.pop("OLDPWD", None)  # Both would name the folders of a class's originals.
        return variables

    @property
    def output(self) -> str:
        """The end of its standard output and standard error."""
        is_cut = self.output_bytes > len(self._output)
        return "…" * is_cut + _NOISE.sub("", self._output.decode(errors="replace"))

    @property
    def exit_code(self) -> int | None:
        """That of its first process, or minus the signal; None while this process runs."""
        return self._transport.get_returncode() if self._transport else None

    def type(self, line: str) -> None:
        """Write a line to its standard input."""
        if (pipe := self._transport and self._transport.get_pipe_transport(0)) is not None:
            cast(asyncio.WriteTransport, pipe).write(f"{line}\n".encode())

    def end_input(self) -> None:
        """Close its standard input, as Ctrl-D does."""
        if (pipe := self._transport and self._transport.get_pipe_transport(0)) is not None:
            pipe.close()

    def host_of(self, port: int, kind: str) -> str:
        """The address on which it listens at this port of "tcp" or "udp"; empty if on none.

        A connection as a test would use up a handler of the program, or crash it.
        """
        hosts = (host for host, at in addresses_of(self._members, kind) if at == port)
        return min(hosts, key=lambda host: ":" in host, default="")

    def wakeups(self) -> int:
        """How often its threads have woken from a sleep."""
        count = 0
        for member in self._members:
            with contextlib.suppress(*GONE):
                count += process_activity.count_wakeups(member)
        return count

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        """Stop its processes during this block, so that all messages of the block come at once."""
        self._is_frozen = True
        try:
            for member in self._members:
                with contextlib.suppress(*GONE):
                    member.suspend()
            yield
        finally:
            self._is_frozen = False
            for member in self._members:
                with contextlib.suppress(*GONE):
                    member.resume()

    async def stop(self) -> None:
        """Kill all its processes, and read the rest of their output."""
        if self._timer is not None:
            self._timer.cancel()
        if self._transport is None or self._transport.is_closing():
            return
        try:
            for _ in range(KILL_ROUNDS_MAX):
                self._find_new_processes()
                if not self._activity.kill(self._members):
                    break
                await asyncio.sleep(TICK_SECONDS[0])
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._output_ended.wait(), HELD_UP_SECONDS)
        finally:
            self._transport.close()
            self._group.close()

    def _on_tick(self) -> None:
        with self._log.callback():
            self._advance_clock()
            self._enforce_limits()
        self._timer = asyncio.get_running_loop().call_later(self._pause, self._on_tick)

    def _advance_clock(self) -> None:
        now = monotonic()
        passed = self._pause  # If this tick is late, the checker has waited for a processor.
        used = self._measure_cpu_time()
        self.ticks += 1
        self.cpu_seconds += used
        self.clock += min(passed, used) if self.is_runnable else passed
        self.was_held_up |= now - self._advanced > HELD_UP_SECONDS
        if used or not self.is_runnable or self._is_frozen:
            self._advanced = now
        self._pause = min(TICK_SECONDS[0] + (now - self._began) / 10, TICK_SECONDS[1])

    def _enforce_limits(self) -> None:
        self.excess = self.excess or self._limits.exceeded_by(self._members)
        if self.excess:
            self._activity.kill(self._members)

    def _measure_cpu_time(self) -> float:
        """Look at all its processes. Returns the processor time that they have used meanwhile."""
        had_ended = self.exit_code is not None
        self._find_new_processes()
        used, is_alive = 0.0, not had_ended
        for member, before in list(self._members.items()):
            try:
                self._members[member] = sum(member.cpu_times()[:2])
                used += self._members[member] - before
                # Ask only if it matters: on Windows, `status` lists all processes of the machine.
                is_alive = is_alive or member.status() != psutil.STATUS_ZOMBIE
            except psutil.NoSuchProcess:
                del self._members[member]
            except GONE:
                continue
        self.is_alive = is_alive
        self.is_runnable = is_alive and self._activity.is_runnable(self._members, used)
        return used

    def _find_new_processes(self) -> None:
        for process in self._activity.new_processes(self._members):
            self._members[process] = 0.0
            for sweeper in _sweepers:
                with contextlib.suppress(OSError):
                    os.write(sweeper, b"%d\n" % process.pid)

    # What asyncio calls.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The first process has started."""
        self._transport = cast(asyncio.SubprocessTransport, transport)

    def pipe_data_received(self, fd: int, data: bytes) -> None:
        """Keep the end of the output, and the causes in it."""
        self.output_bytes += len(data)
        self._output += data
        found = [cause for cause in _CAUSE.findall(self.output) if not cause.startswith("…")]
        causes = (cause[:CAUSE_CHARACTERS_MAX].strip() for cause in (*self.causes, *found))
        self.causes = [*dict.fromkeys(causes)][-CAUSES_MAX:]
        self._output = self._output[-OUTPUT_BYTES_KEPT:]
        if (pipe := self._transport and self._transport.get_pipe_transport(fd)) is not None:
            reading = cast(asyncio.ReadTransport, pipe)
            reading.pause_reading()
            asyncio.get_running_loop().call_later(OUTPUT_PAUSE_SECONDS, reading.resume_reading)

    def connection_lost(self, exc: Exception | None) -> None:
        """The first process has ended, and no process has its output open."""
        self._output_ended.set()


@contextlib.contextmanager
def sweeping_on_exit() -> Iterator[None]:
    """Let no checked program outlive this block, even if this process is killed with -9."""
    if kill_children_at_exit():
        yield
        return
    command = [*command_of(__name__), _checker]
    with Group().start(command, stdin=subprocess.PIPE, stderr=None, env=environment()) as sweeper:
        assert sweeper.stdin is not None
        _sweepers.append(sweeper.stdin.fileno())
        try:
            yield
        finally:
            _sweepers.remove(sweeper.stdin.fileno())


def main() -> None:
    """Wait until the checker has ended, and kill the processes that it has named or marked."""
    victims: set[psutil.Process] = set()
    for count, line in enumerate(sys.stdin.buffer, 1):
        with contextlib.suppress(*GONE):
            victims.add(psutil.Process(int(line)))
        if count % PRUNED_AFTER == 0:
            victims = {process for process in victims if process.is_running()}
    for _ in range(KILL_ROUNDS_MAX):
        victims = {process for process in victims if process.is_running()}
        everyone = list(psutil.process_iter(["ppid"], ad_value=None))
        for candidate in everyone:
            if variable_of(candidate, MARK_VARIABLE).startswith(sys.argv[1]):
                victims.add(candidate)
        parents = {process.pid for process in victims}
        victims.update(child for child in everyone if child.info["ppid"] in parents)
        if not [process for process in victims if kill(process)]:
            break
