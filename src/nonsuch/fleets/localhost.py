"""What a network of processes needs on this machine: a folder, ports, and links between nodes.

In a network with `--control`, nodes reach each other through proxies, which can cut links and lose
datagrams. Otherwise they reach each other directly, except where proxies are needed for names.
"""

from __future__ import annotations

import random
import re
import socket
from pathlib import Path
from zlib import crc32

import msgspec

from nonsuch.errors import KernelUnavailable, LocalError, as_local_error
from nonsuch.fleets.message_counts import MessageCounter
from nonsuch.live.sockets.proxies import Proxies
from nonsuch.search.machine import default_threads
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.system.durable_files import first_bytes, write_common, write_private
from nonsuch.support.system.open_files import open_files_max
from nonsuch.support.system.sockets import held_port, reserve_port
from nonsuch.support.text.addresses import PORT_MAX
from nonsuch.web.fleet import Unsupported
from nonsuch.work.target import Target

HOST = "127.0.0.1"
"""The address of all nodes. It cannot be reached from other machines."""

_ADDRESS = re.compile(rf"{re.escape(HOST)}:\d+")

UNCONTROLLED = "the links of this network cannot be changed: start it with --control"

PORTS_TRIED_MAX = 1_000

OPEN_FILES = 2**16
"""Each node needs pipes, and each direction of a link up to five sockets. On macOS a program begins
with 256 files."""

CALLERS_MAX = 4096
"""Callers' addresses to remember. Each call has a new one."""

HASHLIB_RATE = 700_000.0
"""Hashes a second of one thread, if there is no search kernel to measure."""


def hash_rate(*, double: bool) -> float:
    """Hashes a second of one thread of this machine. Measured once, which may take a second."""
    from nonsuch.search.cpu.backends import calibration  # A `LocalPool` starts sooner without it.

    try:
        measured = calibration(double)
    except KernelUnavailable:
        return HASHLIB_RATE
    return measured.rates[measured.best]


TARGET_FILE_BYTES_MAX = 2**16
TARGET_FILE = "network.json"
"""File with the target of a folder's chains. The next network in the folder must use the same."""


class _SavedTarget(msgspec.Struct, frozen=True):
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
        return crc32(f"{TARGET_FILE} {self.network} {self.target}".encode())


class LocalHost:
    """The folder, ports and links of one network.

    The search for free ports begins at `port`; with 0, the system chooses TCP ports. Each port is
    also reserved, so that two networks that start at the same time never share one. Each node uses
    `threads` threads. The miners of a pool also use the GPUs that `device` names. With `datagrams`
    the nodes use UDP besides TCP.

    `token` is empty if the network has none. If no person has given it, the network `is_owners`.
    `moved` are ports that were wanted, but taken. A hub that knows its callers only by their
    addresses needs proxies to `name_callers`, also without `control`. `passed` counts what the
    proxies pass on.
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
        is_owners: bool = False,
        name_callers: bool = False,
    ) -> None:
        open_files_max(OPEN_FILES)
        self.folder = folder
        self.threads = threads
        self.device = device
        self.rng = rng
        self.control = control
        self.passed = MessageCounter()
        self.has_proxies = control or name_callers
        self.proxies = Proxies(rng, self._remember_caller, self.passed.add)
        self.token, self.is_owners = token, is_owners
        self.moved: list[int] = []
        self._port = port
        self._datagrams = datagrams
        self._reserved: list[socket.socket] = []
        self._ports: dict[str, int] = {}
        self._proxy_ports: dict[tuple[str, str], int] = {}
        self._names: dict[str, str] = {}
        self._callers: BoundedDict[str, str] = BoundedDict(CALLERS_MAX)

    def file(self, name: str) -> Path:
        """The path of a file in the network's folder."""
        return self.folder / name

    def write(self, name: str, data: bytes) -> Path:
        """Write a file that each start of the network writes again, and return its path."""
        path = self.file(name)
        with as_local_error(f"cannot write {path}"):
            write_common(path, data)
        return path

    def target(self, network: str, work: int) -> Target:
        """The target for blocks: that of this folder's chains, or else one of `work` hashes.

        Raises `LocalError` if the folder belongs to another kind of network.
        """
        path = self.file(TARGET_FILE)
        try:
            if not path.exists():
                saved = _SavedTarget(network, str(Target.from_work(max(1, work)).value))
                saved = msgspec.structs.replace(saved, checksum=saved.wanted_checksum())
                write_private(path, msgspec.json.encode(saved))
            saved = msgspec.json.decode(first_bytes(path, TARGET_FILE_BYTES_MAX), type=_SavedTarget)
            target = Target(int(saved.target))
        except OSError as error:
            raise LocalError(f"cannot use {path}: {error.strerror}") from None
        except (ValueError, RecursionError) as error:  # Also those of msgspec, and `LocalError`.
            raise LocalError(
                f"{path} is damaged: {error}; restore a copy, or give another folder"
            ) from None
        if saved.network != network:
            raise LocalError(f"{self.folder} holds a {saved.network} network: give another folder")
        return target

    def port(self, name: str) -> int:
        """The port of this node, chosen at the first call. Raises `LocalError` if none is free."""
        if name not in self._ports:
            self._ports[name] = port = self._reserve_next_port()
            self._names[f"{HOST}:{port}"] = name
        return self._ports[name]

    def _reserve_next_port(self) -> int:
        if not self._port:
            with as_local_error(f"cannot get a port on {HOST}"):
                self._reserved.append(held_port(HOST))
            return int(self._reserved[-1].getsockname()[1])
        for port in range(self._port, min(self._port + PORTS_TRIED_MAX, PORT_MAX + 1)):
            try:
                self._reserved.append(reserve_port(HOST, port))
            except OSError:
                self.moved.append(port)
                continue
            self._port = port + 1
            return port
        raise LocalError(f"ports {self._port} to {self._port + PORTS_TRIED_MAX - 1} are taken")

    async def port_to(self, caller: str, callee: str) -> int:
        """The port at which `caller` reaches `callee`."""
        if not self.has_proxies:
            return self.port(callee)
        if (caller, callee) not in self._proxy_ports:
            await self._create_proxy(caller, callee)
        return self._proxy_ports[caller, callee]

    async def _create_proxy(self, caller: str, callee: str) -> None:
        """Create the proxy: in both directions if nodes use datagrams, else only from `caller`."""
        if self._datagrams:
            ports = await self.proxies.join(caller, self.port(caller), callee, self.port(callee))
        else:
            ports = [await self.proxies.connect(caller, callee, self.port(callee))]
        for port, ends in zip(ports, ((caller, callee), (callee, caller)), strict=False):
            self._proxy_ports[ends] = port
            self._names[f"{HOST}:{port}"] = ends[1]

    def forget(self, name: str) -> None:
        """Free the proxies through which a dead node has called others."""
        self.proxies.forget(name)
        for ends in [ends for ends in self._proxy_ports if ends[0] == name]:
            del self._names[f"{HOST}:{self._proxy_ports.pop(ends)}"]

    def name_of(self, address: str) -> str | None:
        """The name of the node that listens at this address or has called from it."""
        return self._names.get(address) or self._callers.get(address)

    def with_names(self, text: str) -> str:
        """A node's text, with names in place of the addresses of other nodes."""
        return _ADDRESS.sub(lambda match: self.name_of(match[0]) or match[0], text)

    def _remember_caller(self, name: str, address: str) -> None:
        """Note a caller's address. The system reuses ports, so the last caller counts."""
        self._callers[address] = name

    def links(self) -> Proxies:
        """The links between the nodes. Raises `Unsupported` if they cannot be controlled."""
        if not self.control:
            raise Unsupported(UNCONTROLLED)
        return self.proxies

    def hash_rates(self, nodes: int, *, double: bool = False) -> tuple[float, float]:
        """Estimated hashes a second of `nodes` nodes together, and of each, on an idle machine.

        The estimate serves to choose a target. People see only what the nodes count.
        """
        threads = min(default_threads(), nodes * self.threads)
        total = hash_rate(double=double) * max(1, threads)
        return total, total / max(1, nodes)

    async def close(self) -> None:
        """Close all proxies and reserved ports."""
        for reservation in self._reserved:
            reservation.close()
        await self.proxies.close()
