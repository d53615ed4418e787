"""What a network of processes needs on this machine: a folder, ports, and links between nodes.

In a network with `--control`, nodes reach each other through relays, which can cut links and lose
datagrams. Otherwise they reach each other directly, except where relays are needed for names.
"""

from __future__ import annotations

import random
import re
import socket
from pathlib import Path
from zlib import crc32

import msgspec

from nonsuch.basics.bounded_dict import Recent
from nonsuch.errors import KernelUnavailable, LocalError, os_errors_told
from nonsuch.fleets.message_counts import Passed
from nonsuch.live.sockets.proxies import Relays
from nonsuch.search.machine import default_threads
from nonsuch.system.durable_files import first_bytes, write_common, write_private
from nonsuch.system.open_files import OPEN_FILES_MODEST, open_files_max
from nonsuch.system.sockets import held_port, reserved
from nonsuch.text.addresses import PORT_MAX
from nonsuch.web.fleet import Unsupported
from nonsuch.work.target import Target

HOST = "127.0.0.1"
"""The address of all nodes. It cannot be reached from other machines."""

_ADDRESS = re.compile(rf"{re.escape(HOST)}:\d+")

UNCONTROLLED = "the links of this network cannot be changed: start it with --control"

PORTS_TRIED_MAX = 1_000

CALLERS_MAX = 4096
"""Callers' addresses to remember. Each call has a new one."""

HASHLIB_RATE = 700_000.0
"""Hashes a second of one thread, if there is no search kernel to measure."""


def hash_rate(*, double: bool) -> float:
    """Hashes a second of one thread of this machine. Measured once, which may take a second."""
    from nonsuch.search.backends import calibration  # A `LocalPool` starts sooner without it.

    try:
        measured = calibration(double)
    except KernelUnavailable:
        return HASHLIB_RATE
    return measured.rates[measured.best]


KEPT_BYTES_MAX = 2**16
KEPT = "network.json"
"""File with the target of a folder's chains. The next network in the folder must use the same."""


class _Kept(msgspec.Struct, frozen=True):
    """`target` is a decimal number in text, since it is too large for a JSON number.

    Earlier releases wrote no checksum.
    """

    network: str
    target: str
    checksum: int | None = None

    def __post_init__(self) -> None:
        """Raise `ValueError` if this has changed since it was written."""
        if self.checksum not in (None, self.wanted_checksum()):
            raise ValueError("its checksum does not fit")

    def wanted_checksum(self) -> int:
        """The checksum of the other fields."""
        return crc32(f"{KEPT} {self.network} {self.target}".encode())


class LocalHost:
    """The folder, ports and links of one network.

    The search for free ports begins at `port`; with 0, the system chooses TCP ports. Each port is
    also reserved, so that two networks that start at the same time never share one. Each node uses
    `threads` threads. The miners of a pool also use the GPUs that `device` names. With `datagrams`
    the nodes use UDP, otherwise TCP.

    `token` is empty if the network has none. `moved` are ports that were wanted, but taken. A hub
    that knows its callers only by their addresses needs relays to `name_callers`, also without
    `control`. `passed` counts what the relays pass on.
    """

    def __init__(
        self,
        folder: Path,
        port: int,
        *,
        threads: int,
        control: bool,
        rng: random.Random,
        device: str | None = None,
        datagrams: bool = False,
        token: str = "",
        name_callers: bool = False,
    ) -> None:
        # Each node needs pipes, and each link sockets. On macOS a program begins with 256 files.
        open_files_max(OPEN_FILES_MODEST)
        self.folder = folder
        self.threads = threads
        self.device = device
        self.rng = rng
        self.control = control
        self.passed = Passed()
        self.is_relayed = control or name_callers
        self.relays = Relays(rng, self._calls, self.passed.add)
        self.token = token
        self.moved: list[int] = []
        self._port = port
        self._datagrams = datagrams
        self._held: list[socket.socket] = []
        self._ports: dict[str, int] = {}
        self._relay_ports: dict[tuple[str, str], int] = {}
        self._names: dict[str, str] = {}
        self._callers: Recent[str, str] = Recent(CALLERS_MAX)

    def file(self, name: str) -> Path:
        """The path of a file in the network's folder."""
        return self.folder / name

    def write(self, name: str, data: bytes) -> Path:
        """Write a file that each start of the network writes again, and return its path."""
        path = self.file(name)
        with os_errors_told(f"cannot write {path}"):
            write_common(path, data)
        return path

    def target(self, network: str, work: int) -> Target:
        """The target for blocks: that of this folder's chains, or else one of `work` hashes.

        Raises `LocalError` if the folder belongs to another kind of network.
        """
        path = self.file(KEPT)
        try:
            if not path.exists():
                kept = _Kept(network, str(Target.from_work(max(1, work)).value))
                kept = msgspec.structs.replace(kept, checksum=kept.wanted_checksum())
                write_private(path, msgspec.json.encode(kept))
            kept = msgspec.json.decode(first_bytes(path, KEPT_BYTES_MAX), type=_Kept)
            target = Target(int(kept.target))
        except OSError as error:
            raise LocalError(f"cannot use {path}: {error.strerror}") from None
        except (ValueError, RecursionError) as error:  # Also those of msgspec, and `LocalError`.
            raise LocalError(
                f"{path} is damaged: {error}; restore a copy, or give another --data folder"
            ) from None
        if kept.network != network:
            raise LocalError(f"{self.folder} holds a {kept.network} network: give another folder")
        return target

    def port(self, name: str) -> int:
        """The port of this node, chosen at the first call. Raises `LocalError` if none is free."""
        if name not in self._ports:
            self._ports[name] = port = self._next_port()
            self._names[f"{HOST}:{port}"] = name
        return self._ports[name]

    def _next_port(self) -> int:
        if not self._port:
            with os_errors_told(f"cannot get a port on {HOST}"):
                self._held.append(held_port(HOST))
            return int(self._held[-1].getsockname()[1])
        for port in range(self._port, min(self._port + PORTS_TRIED_MAX, PORT_MAX + 1)):
            try:
                self._held.append(reserved(HOST, port))
            except OSError:
                self.moved.append(port)
                continue
            self._port = port + 1
            return port
        raise LocalError(f"ports {self._port} to {self._port + PORTS_TRIED_MAX - 1} are taken")

    async def port_to(self, one: str, another: str) -> int:
        """The port at which `one` reaches `another`."""
        if not self.is_relayed:
            return self.port(another)
        if (one, another) not in self._relay_ports:
            await self._relay(one, another)
        return self._relay_ports[one, another]

    async def _relay(self, one: str, another: str) -> None:
        """Create the relay: for datagrams in both directions, for TCP only for calls by `one`."""
        if self._datagrams:
            ports = await self.relays.join(one, self.port(one), another, self.port(another))
        else:
            ports = [await self.relays.connect(one, another, self.port(another))]
        for port, ends in zip(ports, ((one, another), (another, one)), strict=False):
            self._relay_ports[ends] = port
            self._names[f"{HOST}:{port}"] = ends[1]

    def forget(self, name: str) -> None:
        """Free the relays through which a dead node has called others."""
        self.relays.forget(name)
        for ends in [ends for ends in self._relay_ports if ends[0] == name]:
            del self._names[f"{HOST}:{self._relay_ports.pop(ends)}"]

    def name_of(self, address: str) -> str | None:
        """The name of the node that listens at this address or has called from it."""
        return self._names.get(address) or self._callers.get(address)

    def with_names(self, text: str) -> str:
        """A node's text, with names in place of the addresses of other nodes."""
        return _ADDRESS.sub(lambda found: self.name_of(found[0]) or found[0], text)

    def _calls(self, name: str, address: str) -> None:
        """Note a caller's address. The system reuses ports, so the last caller counts."""
        self._callers[address] = name

    def links(self) -> Relays:
        """The links between the nodes. Raises `Unsupported` if they cannot be controlled."""
        if not self.control:
            raise Unsupported(UNCONTROLLED)
        return self.relays

    def hash_rates(self, nodes: int, *, double: bool = False) -> tuple[float, float]:
        """Estimated hashes a second of `nodes` nodes together, and of each, on an idle machine.

        The estimate serves to choose a target. People see only what the nodes count.
        """
        threads = min(default_threads(), nodes * self.threads)
        total = hash_rate(double=double) * max(1, threads)
        return total, total / max(1, nodes)

    async def close(self) -> None:
        """Close all relays and reserved ports."""
        for held in self._held:
            held.close()
        await self.relays.close()
