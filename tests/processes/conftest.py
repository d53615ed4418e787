"""Pools, miners and clients as people run them: processes, told apart by their logs."""

from __future__ import annotations

import contextlib
import functools
import os
import queue
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TypedDict

import msgspec
import pytest

import nonsuch
from nonsuch.search.cpu.backends import FEATURES_VARIABLE, NO_FEATURES
from nonsuch.search.halt import Halt
from nonsuch.search.scanners import HashlibScanner
from nonsuch.work.presets import plain
from tests.cli.conftest import run_here
from tests.helpers import controls, failures
from tests.helpers.ports import free_port
from tests.processes.ready import Copy

EVENT_SECONDS = 40.0
"""How long a test waits for something that should happen in a second, on a busy machine."""


class Fact(TypedDict, total=False):
    """A line of a log: what happened, and the fields that tests look at."""

    event: str
    address: str
    job: str
    miner: str
    cause: str
    reason: str
    nonce: int
    shares: int
    expected: float
    redone: int
    url: str
    connections: int
    wanted: int
    why: str
    jobs: int
    block: str
    parent: str
    data: str
    height: int
    best: bool
    tip: str
    blocks: int
    process: str
    agent: str
    rule: str


def _started(
    arguments: Sequence[str],
    before: Sequence[str],
    variables: Mapping[str, str],
    folder: Path | None,
    namespace: str,
    python: str,
) -> Copy | subprocess.Popen[bytes]:
    """Start a command, if possible in a copy of a process that is ready.

    An engine may start workers, which look at how their parent was started.
    """
    if sys.platform == "linux" and not before and "--engine" not in arguments:
        return Copy(arguments, variables, folder, namespace)
    if namespace:
        before = ("nsenter", f"--net={namespace}", *before)
    return controls.start(
        [*before, python, "-m", "nonsuch", *arguments],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env=variables,
        cwd=folder,
    )


class Process:
    """`nonsuch ARGUMENTS…`, whose log is read as it is written."""

    def __init__(
        self,
        *arguments: str,
        before: Sequence[str] = (),
        folder: Path | None = None,
        namespace: str = "",
        python: str = sys.executable,
        **variables: str,
    ) -> None:
        self.arguments = arguments
        variables = {**os.environ, **variables}
        self.process = _started(arguments, before, variables, folder, namespace, python)
        self.facts: list[Fact] = []
        self.lines: list[bytes] = []
        self.complaints: list[bytes] = []
        self.is_closed = self._is_frozen = False
        self._complained = threading.Condition()
        self._unread: queue.SimpleQueue[Fact | None] = queue.SimpleQueue()
        self._readers = [
            threading.Thread(target=self._read_log, daemon=True),
            threading.Thread(target=self._read_complaints, daemon=True),
        ]
        for reader in self._readers:
            reader.start()
        failures.watch(self)

    def _read_log(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            self.lines.append(line)
            if line.startswith(b"{"):
                fact: Fact = msgspec.json.decode(line)
                self.facts.append(fact)
                self._unread.put(fact)
        self._unread.put(None)

    def _read_complaints(self) -> None:
        assert self.process.stderr is not None
        for line in self.process.stderr:
            with self._complained:
                self.complaints.append(line)
                self._complained.notify_all()

    def wait_for(self, event: str, **fields: object) -> Fact:
        """The next fact of this kind with these fields; those before it are passed over."""
        until = time.monotonic() + EVENT_SECONDS
        while True:
            try:
                fact = self._unread.get(timeout=max(0.0, until - time.monotonic()))
            except queue.Empty:
                raise AssertionError(f"no {event!r} in {self.facts[-20:]}") from None
            assert fact is not None, f"ended before {event!r}: {self.errors[-2000:]}"
            if fact["event"] == event and fields.items() <= fact.items():
                return fact

    def wait_for_complaint(self, text: str) -> None:
        """Until this stands on standard error."""
        with self._complained:
            said = self._complained.wait_for(lambda: text in self.errors, EVENT_SECONDS)
        assert said, f"no {text!r} in {self.errors[-2000:]}"

    def first(self, event: str, **fields: object) -> Fact:
        """The first fact of this kind with these fields, even if it came before another one."""
        for fact in list(self.facts):
            if fact["event"] == event and fields.items() <= fact.items():
                return fact
        return self.wait_for(event, **fields)

    def has_seen(self, event: str) -> list[Fact]:
        """All facts of this kind so far."""
        return [fact for fact in self.facts if fact["event"] == event]

    @property
    def errors(self) -> str:
        """What stands on standard error."""
        return controls.text_of(b"".join(self.complaints))

    @property
    def output(self) -> str:
        """What stands on standard output."""
        return controls.text_of(b"".join(self.lines))

    @property
    def log(self) -> str:
        """Its command, and all that it has written."""
        return f"$ nonsuch {shlex.join(map(str, self.arguments))}\n{self.output}{self.errors}"

    def say(self, line: str) -> None:
        """Type a line."""
        assert self.process.stdin is not None
        self.process.stdin.write(line.encode() + b"\n")
        self.process.stdin.flush()

    def signal(self, number: int) -> None:
        """Send a signal."""
        controls.send(self.process, number)

    def freeze(self) -> None:
        """Stop it until `thaw`."""
        if self.process.poll() is None and not self._is_frozen:  # Windows would count the calls.
            controls.freeze(self.process.pid)
        self._is_frozen = True

    def thaw(self) -> None:
        """Let it go on."""
        if self.process.poll() is None:
            controls.thaw(self.process.pid)
        self._is_frozen = False

    def kill(self) -> None:
        """Kill -9, and wait until the system has noticed."""
        self.process.kill()
        self.wait()

    def wait(self) -> int:
        """Wait for its end. Returns the exit code."""
        code = self.process.wait(EVENT_SECONDS)
        for reader in self._readers:
            reader.join(EVENT_SECONDS)
        return code

    def close(self) -> None:
        """Whatever it is doing: end it."""
        self.is_closed = True
        if self.process.poll() is None:
            self.process.kill()
        self.wait()
        for stream in (self.process.stdin, self.process.stdout, self.process.stderr):
            assert stream is not None
            with contextlib.suppress(OSError):  # A broken pipe is EINVAL on Windows.
                stream.close()


class Network:
    """The processes of one test, and where their pool is."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.host = "127.0.0.1"
        self.port = free_port()
        self._running: list[Process] = []

    @property
    def address(self) -> str:
        """What miners and clients are given to find the pool."""
        return self.place

    @property
    def place(self) -> str:
        """The pool's host and port, as messages show them."""
        return f"{self.host}:{self.port}"

    def start(self, *arguments: str, before: Sequence[str] = (), **variables: str) -> Process:
        """Any command; `before` it stands what starts it."""
        process = Process(*arguments, before=before, **variables)
        self._running.append(process)
        return process

    def pool(self, *options: str, before: Sequence[str] = (), **variables: str) -> Process:
        """The pool, once it lets peers in; always with the same journal."""
        journal = str(self.folder / "pool.journal")
        command = ("pool", "--port", str(self.port), "--journal", journal, "--json", *options)
        process = self.start(*command, before=before, **variables)
        process.wait_for("listening")
        return process

    def miner(self, name: str = "", *options: str, **variables: str) -> Process:
        """A miner of one thread. The pool may not be there yet."""
        command = ("miner", self.address, "--threads", "1", "--json", "--name", name or "m")
        return self.start(*command, *options, **variables)

    def fast_miner(self) -> Process:
        """A miner that searches with a kernel, also in a test with `hash_count`.

        So a job can be much longer than a test needs for its disturbances, and still end soon.
        """
        return self.miner("fast", **{FEATURES_VARIABLE: ""})

    def submit(self, message: str, upto: int, *options: str, **variables: str) -> Process:
        """A client that waits for its answer."""
        command = ("submit", self.address, message, "--upto", str(upto), "--json")
        return self.start(*command, *options, **variables)

    def answer(self, message: str, upto: int, *options: str, **variables: str) -> Answer:
        """The answer of a job. Its client runs in this process, so it starts at once."""
        command = ("submit", self.address, message, "--upto", str(upto), "--json")
        done = run_here(*command, *options, **variables)
        assert done.code == 0, done.errors
        return msgspec.json.decode(done.output, type=Answer)

    def certificate(self) -> tuple[Path, Path]:
        """A certificate for this machine, signed by itself, and its key."""
        certificate, key = self.folder / "pool.pem", self.folder / "pool.key"
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-nodes", "-days", "2"]
        command += ["-pkeyopt", "ec_paramgen_curve:prime256v1"]
        command += ["-subj", "/CN=pool", "-addext", "subjectAltName=IP:127.0.0.1"]
        command += ["-keyout", str(key), "-out", str(certificate)]
        try:
            subprocess.run(command, check=True, capture_output=True)
        except FileNotFoundError:
            pytest.skip("there is no openssl to make a certificate with")
        return certificate, key

    def logs(self) -> Iterator[str]:
        """The command of each process so far, and what it has written."""
        return (f"\n{each.log}" for each in self._running)

    def close(self) -> None:
        """End them all."""
        for process in self._running:
            process.close()


def open_files(limit: str) -> tuple[str, ...]:
    """What starts a command with few open files: `-n 64`, or `-Sn 64` where it may have more."""
    if controls.WINDOWS:
        pytest.skip("Windows has no such limit")
    return ("sh", "-c", f'ulimit {limit}; exec "$@"', "sh")


class Answer(msgspec.Struct):
    """What `submit --json` prints."""

    job: str
    nonce: int | None
    hash: str | None
    found: bool
    verified: bool
    hashes: int


def answer_of(client: Process) -> Answer:
    """The answer of a client, once it has one."""
    code = client.wait()
    assert code == 0, client.errors
    return msgspec.json.decode(client.output, type=Answer)


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    """A place for processes; none of them outlives the test."""
    made = Network(tmp_path)
    yield made
    made.close()


@functools.cache
def hashlib_rate() -> float:
    """Nonces that one thread searches with hashlib in a second of processor time."""
    nonces = 50_000
    began = time.thread_time()
    for _ in HashlibScanner(plain(b"how fast"), Halt()).candidates(0, nonces, lambda: 0):
        pass
    return nonces / (time.thread_time() - began)


@pytest.fixture
def hash_count(monkeypatch: pytest.MonkeyPatch) -> Callable[[float], int]:
    """A function: how many nonces two miners search in a number of seconds, roughly.

    All that the test starts searches with hashlib. So a job lasts long enough for trouble, and
    `exact` checks its answer at once, with a kernel.
    """
    monkeypatch.setenv(FEATURES_VARIABLE, NO_FEATURES)
    return lambda seconds: int(2 * hashlib_rate() * seconds)


def state_in(folder):
    return dict.fromkeys(("XDG_STATE_HOME", "WIN_PD_OVERRIDE_LOCAL_APPDATA"), str(folder))


@pytest.fixture
def own_state(tmp_path, monkeypatch):
    for name, value in state_in(tmp_path / "mine").items():
        monkeypatch.setenv(name, value)


@pytest.fixture
def other_user(tmp_path):
    return state_in(tmp_path / "other")


def exact(message: str, upto: int) -> nonsuch.Proof:
    """The answer of a job, by the fastest search of this machine."""
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv(FEATURES_VARIABLE, raising=False)
        return nonsuch.solve(message, upto)
