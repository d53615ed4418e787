"""Some machines on one switch, as in a classroom, and all of them on this machine.

Each machine is a network namespace, with its own network card, addresses and ports. The switch is a
bridge in one more namespace, so a lab does not touch the interfaces of this machine. A namespace
ends with its keeper and the commands in it. A keeper ends with the test process, even if that is
killed.

The machines share files, except those that Nonsuch itself keeps. They also share the clock: Linux
can give a process its own monotonic clock, but not its own time of day.
"""

from __future__ import annotations

import contextlib
import functools
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from tests.processes.conftest import EVENT_SECONDS, Process
from tests.processes.ready import enter

__all__ = ["Lab", "Machine", "why_unavailable"]

PROGRAMS = ("ip", "nsenter", "unshare")

SWITCH = "link add name switch type bridge"

NOWHERE = "02:00:00:00:00:01"
"""An Ethernet address that no machine has."""


@functools.cache
def why_unavailable() -> str:
    """Why this system cannot make a lab; empty if it can."""
    if sys.platform != "linux":
        return "only Linux has network namespaces"
    if os.geteuid() != 0:
        return "only root may make network namespaces"
    if missing := [program for program in PROGRAMS if shutil.which(program) is None]:
        return f"not installed: {', '.join(missing)}"
    made = subprocess.run(
        ["unshare", "--net", "ip", "-batch", "-"],
        input=f"{SWITCH}\nlink add name port0 type veth peer name port1\n",
        capture_output=True,
        text=True,
    )
    return f"cannot make a network here: {made.stderr.strip()}" if made.returncode else ""


class Namespace:
    """A network namespace, with nothing in it but a loopback interface that is down."""

    def __init__(self) -> None:
        self._keeper = subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "echo made; exec cat"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self._keeper.stdout is not None
        assert self._keeper.stdout.readline() == "made\n"

    @property
    def number(self) -> int:
        """The process by which `ip` knows this namespace."""
        return self._keeper.pid

    @property
    def entry(self) -> tuple[str, ...]:
        """What starts a command in it."""
        return ("nsenter", f"--net={self.file}")

    @property
    def file(self) -> str:
        """The file by which a process enters it."""
        return f"/proc/{self.number}/ns/net"

    def configure(self, *commands: str) -> None:
        """Run these commands of `ip` in it."""
        command = [*self.entry, "ip", "-batch", "-"]
        subprocess.run(command, input="\n".join(commands), text=True, check=True)

    def close(self) -> None:
        """End the keeper: it ends when its input does."""
        self._keeper.communicate()


class Machine:
    """A machine with one network card, at `address`. Its commands end with the lab."""

    def __init__(self, name: str, address: str, switch: Namespace, port: str, folder: Path) -> None:
        self.name = name
        self.address = address
        self.folder = folder
        self._switch = switch
        self._port = port
        self._own = Namespace()
        self._ends = contextlib.ExitStack()
        self._ends.callback(self._own.close)
        switch.configure(
            f"link add name {port} type veth peer name eth0 netns {self._own.number}",
            f"link set {port} master switch up",
        )
        self._own.configure("link set lo up", "link set eth0 up")
        self.move(address)

    @property
    def namespace(self) -> str:
        """The file by which a process enters its network."""
        return self._own.file

    # Commands.

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Move this thread here for a block. The threads and processes that it starts stay here."""
        with Path("/proc/thread-self/ns/net").open() as before:
            enter(self.namespace)
            try:
                yield
            finally:
                enter(f"/proc/self/fd/{before.fileno()}")

    def start(self, *arguments: str) -> Process:
        """Start `nonsuch ARGUMENTS…` in this machine's folder."""
        state = str(self.folder / "state")
        process = Process(
            *arguments, folder=self.folder, namespace=self.namespace, XDG_STATE_HOME=state
        )
        self._ends.callback(process.close)
        return process

    def start_unit(self, text: str) -> Process:
        """Start a service of systemd. The files that it names are below this machine's folder."""
        unit = self.folder / "started.service"
        unit.write_text(text)
        command = (sys.executable, Path(__file__).with_name("systemd.py"), unit, self.folder)
        process = Process(before=(*self._own.entry, *map(str, command)))
        self._ends.callback(process.close)
        return process

    def type(self, line: str) -> None:
        """Have a shell run this line in the machine's folder, until the lab ends."""
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        shell = subprocess.Popen(
            [*self._own.entry, "sh", "-c", line],
            cwd=self.folder,
            env={**os.environ, "PATH": path, "XDG_STATE_HOME": str(self.folder / "state")},
            stdin=subprocess.DEVNULL,
            start_new_session=True,
        )
        self._ends.callback(_kill_session, shell)

    def run(self, *command: str) -> str:
        """Run this command of Python to its end. Returns what it printed."""
        command = (*self._own.entry, sys.executable, *command)
        ended = subprocess.run(command, capture_output=True, text=True, timeout=EVENT_SECONDS)
        assert ended.returncode == 0, ended.stderr
        return ended.stdout

    # What happens to its network.

    def move(self, address: str) -> None:
        """Give it this address instead of its old one, as another network would."""
        self.address = address
        self._own.configure(
            "address flush dev eth0 scope global", f"address add {address}/24 dev eth0"
        )

    def move_to_ipv6(self) -> None:
        """Give it only an IPv6 address, whose end looks like a port, and a route to others."""
        self.address = f"fd00::5:{2000 + int(self.address.rpartition('.')[2])}"
        self._own.configure(
            "address flush dev eth0 scope global",
            f"address add {self.address}/64 dev eth0 nodad",
            "route add ::/0 dev eth0",
        )

    def unplug(self) -> None:
        """Pull its cable."""
        self._switch.configure(f"link set {self._port} down")

    def plug_in(self) -> None:
        """Put the cable back."""
        self._switch.configure(f"link set {self._port} up")

    def lose_packets_to(self, other: Machine) -> None:
        """Lose all that this machine sends to the other one. What the other sends still arrives."""
        self._own.configure(f"neighbour replace {other.address} lladdr {NOWHERE} dev eth0")

    def close(self) -> None:
        """End all that runs on it, and its network."""
        self._ends.close()


def _kill_session(shell: subprocess.Popen[bytes]) -> None:
    """End a shell and what it has started."""
    os.killpg(shell.pid, signal.SIGKILL)
    shell.wait()


class Lab:
    """Machines that reach each other, at 10.0.0.1 and up."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._ends = contextlib.ExitStack()
        self._switch = Namespace()
        self._ends.callback(self._switch.close)
        self._machines = 0
        self._switch.configure(SWITCH, "link set switch up")

    def machine(self, name: str) -> Machine:
        """Add a machine to the switch."""
        self._machines += 1
        number, folder = self._machines, self._folder / name
        folder.mkdir()
        made = Machine(name, f"10.0.0.{number}", self._switch, f"port{number}", folder)
        self._ends.callback(made.close)
        return made

    def close(self) -> None:
        """End all machines, and then the switch."""
        self._ends.close()
