"""Searches with hash functions that have no generated code: fast, slow, large, and one's own."""

from __future__ import annotations

import asyncio
import hashlib
import logging
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import psutil
import pytest

import nonsuch
from nonsuch import First, Halt, LocalError, Lowest, Puzzle, Raw, Shares, Target, search
from nonsuch.search import machine
from nonsuch.search.cpu import hash_workers as module
from nonsuch.search.cpu.hash_workers import hashers
from nonsuch.search.searcher import Searcher
from nonsuch.search.semaphore import FairSemaphore
from nonsuch.search.trace import hashes
from nonsuch.support.basics import once_log

SCRYPT = "scrypt:n=1024,r=1"
SCRYPT_BYTES = Puzzle(hash=SCRYPT).function.memory
EVERY = Target(2**256 - 1)

PLAIN: dict[str, Callable[[bytes], bytes]] = {
    "sha224": lambda text: hashlib.sha224(text).digest(),
    "sha3_256": lambda text: hashlib.sha3_256(text).digest(),
    "sha512": lambda text: hashlib.sha512(text).digest(),
    "blake2b:size=4": lambda text: hashlib.blake2b(text, digest_size=4).digest(),
    SCRYPT: lambda text: hashlib.scrypt(text, salt=text, n=1024, r=1, p=1, dklen=32),
}


def until(holds: Callable[[], object]) -> None:
    deadline = time.perf_counter() + 60
    while not holds():
        assert time.perf_counter() < deadline
        threading.Event().wait(0.005)


def check_all_goals(name: str, count: int, order: str = "big", origin: int = 0) -> None:
    """Compare with a plain loop, which ranks by itself."""
    puzzle = Puzzle(b"a", Raw(4, "big"), b"z", name, order, origin=origin)
    digests = [PLAIN[name](b"a" + n.to_bytes(4) + b"z") for n in range(count)]
    highest_first = digests if order == "big" else [each[::-1] for each in digests]
    ranks = [
        (int.from_bytes(each.ljust(32, b"\0")[:32]) - origin) % 2**256 for each in highest_first
    ]
    lowest, limit = ranks.index(min(ranks)), sorted(ranks)[9]
    shares = tuple(n for n, rank in enumerate(ranks) if rank <= limit)
    outcome = search(puzzle, range(count), Lowest(), threads=2)
    assert (outcome.proof.nonce, outcome.proof.digest) == (lowest, digests[lowest])
    assert outcome.hashes == count
    assert search(puzzle, range(count), First(Target(limit)), threads=2).proof.nonce == shares[0]
    assert search(puzzle, range(count), Shares(Target(limit)), threads=2).shares == shares


@pytest.mark.parametrize("name", PLAIN)
@pytest.mark.parametrize(("order", "origin"), [("big", 0), ("little", 2**256 // 3)])
def test_every_goal_is_exact_with_every_length(name: str, order: str, origin: int) -> None:
    check_all_goals(name, 30 if name == SCRYPT else 1500, order, origin)


def test_hash_replaces_the_function_of_a_preset_and_of_a_puzzle() -> None:
    expected = min(range(100), key=lambda n: PLAIN["sha512"](b"text %d" % n))
    target = Target(Puzzle("text ", hash="sha512").prove(expected).rank)

    async def awaited() -> list[nonsuch.Proof]:
        return [
            await nonsuch.solve_async("text", 99, preset="liteminer", hash="sha512"),
            await nonsuch.first_async("text ", target, hash="sha512"),
            (await nonsuch.search_async("text ", range(100), Lowest(), hash="sha512")).proof,
        ]

    proofs = [
        nonsuch.solve(Puzzle("text ", hash="sha256d"), 99, hash=hashlib.sha512),
        nonsuch.first("text ", target, hash="SHA-512"),
        *asyncio.run(awaited()),
    ]
    assert [proof.nonce for proof in proofs] == [expected] * 5


def test_no_warning_says_that_such_a_function_is_slower(caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.WARNING, "nonsuch"):
        Searcher(
            Puzzle("a", hash=lambda text: hashlib.sha3_512(text).digest()), range(2**40), Lowest()
        )
    assert not caplog.records


# Functions of the program's own, and slow ones.


@dataclass
class Counting:
    """As a dataclass that is not frozen, it is not hashable."""

    calls: Counter[bytes]

    def __call__(self, text: bytes) -> bytes:
        self.calls[text] += 1
        return b"\xff" + hashlib.sha256(text).digest()  # No first limit would admit one.


@pytest.mark.parametrize("goal", [Lowest(), Shares(EVERY), First(Target(1))])
def test_no_nonce_is_hashed_twice(goal: nonsuch.Goal) -> None:
    counting = Counting(Counter())
    puzzle = Puzzle(hash=counting)
    counting.calls.clear()
    outcome = search(puzzle, range(300), goal, threads=3)
    assert counting.calls == {b"%d" % n: 1 for n in range(300)}
    if goal == Lowest():
        assert outcome.proof.nonce == min(range(300), key=puzzle.digest)


def test_all_threads_share_a_few_slow_hashes_and_a_halt_waits_for_one_each() -> None:
    together, halt, calls = threading.Barrier(3, timeout=60), Halt(), []

    def slow(text: bytes) -> bytes:
        if text.isdigit():
            calls.append(text)
            together.wait()
            halt.set()
        return hashlib.sha256(text).digest()

    outcome = search("", range(32), First(Target(1)), hash=slow, threads=3, halt=halt)
    assert sorted(calls) == [b"0", b"1", b"2"]
    assert outcome.stopped
    assert outcome.hashes == 3
    assert outcome.best.nonce == min(range(3), key=lambda n: hashlib.sha256(b"%d" % n).digest())


def test_progress_is_shown_during_the_first_slow_hash() -> None:
    shown = threading.Event()

    def slow(text: bytes) -> bytes:
        assert not text.isdigit() or shown.wait(60)
        return bytes(4)

    assert nonsuch.solve("", 1, hash=slow, threads=1, progress=lambda _: shown.set()).nonce == 0


def test_what_a_function_raises_is_passed_on() -> None:
    with pytest.raises(ZeroDivisionError):
        nonsuch.solve("", 2**40, hash=lambda text: b"1" * (4 // (text != b"77")), threads=2)


# Memory.


def allow(monkeypatch: pytest.MonkeyPatch, size: float) -> None:
    """A machine on which hashes may take this much."""
    monkeypatch.setattr(machine, "memory_limit", lambda: int(size / machine.MEMORY_SHARE))


@pytest.mark.usefixtures("_no_hashers")
def test_all_searches_together_keep_to_the_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    allow(monkeypatch, 2.5 * SCRYPT_BYTES)
    scrypt, running, most = hashlib.scrypt, [], []

    def counted(*arguments: object, **named: object) -> bytes:
        running.append(None)
        most.append(len(running))
        digest = scrypt(*arguments, **named)
        running.pop()
        return digest

    monkeypatch.setattr(hashlib, "scrypt", counted)
    searchers = [Searcher(Puzzle(hash=SCRYPT), range(60), Lowest(), threads=8) for _ in range(4)]
    threads = [threading.Thread(target=each.run) for each in searchers]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert [each.threads for each in searchers] == [2] * 4
    assert len(most) == 4 * 60
    assert max(most) <= 2


def test_a_function_that_does_not_fit_once_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    allow(monkeypatch, 100 << 20)
    with pytest.raises(LocalError, match=r"needs 128 MiB for each hash, but .* only 100 MiB here"):
        nonsuch.solve("a", 1, hash="scrypt:n=131072,r=8")


def test_a_large_part_is_not_overtaken_by_small_ones() -> None:
    stock, asked = FairSemaphore(1), threading.Event()
    large = threading.Thread(target=stock.acquire, args=(2, asked.set))
    large.start()
    assert asked.wait(60)
    assert not stock.acquire(1, lambda: True)
    stock.release(2)
    large.join()
    assert stock.acquire(1, lambda: True)
    assert not stock.acquire(1, lambda: True)


# Worker processes.


def processes() -> list[psutil.Process]:
    return [psutil.Process(each.process.pid) for each in hashers._ready]


@pytest.fixture
def _no_hashers(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Only a search without generated code starts them."""
    monkeypatch.setattr(hashes, "ALGORITHMS", {})
    hashers.close()
    once_log.logged.clear()
    yield
    hashers.close()


@pytest.mark.slow
@pytest.mark.usefixtures("_no_hashers")
def test_processes_search_exactly_also_if_they_are_lost(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    nonsuch.solve("short", 140_000, hash="blake2b", threads=2)
    assert not hashers._threads
    halt = Halt()
    searcher = Searcher(Puzzle(hash="sha512"), range(2**60), Lowest(), threads=2, halt=halt)
    outcome = searcher.run(lambda _: halt.set() if len(hashers) == 2 else None)
    assert outcome.proof.verify()
    check_all_goals("blake2b:size=4", 30_000, "little", 2**256 // 3)
    assert any(each.was_used for each in hashers._ready)
    check_all_goals(SCRYPT, 60)

    frozen, killed = processes()
    monkeypatch.setattr(module, "POLLS_MAX", 1)
    frozen.suspend()
    killed.kill()
    outcome = search("", range(150_000), Lowest(), hash="blake2b", threads=2)
    assert outcome.proof.digest == min(hashlib.blake2b(b"%d" % n).digest() for n in range(150_000))
    assert len(hashers) == 0
    until(lambda: not frozen.is_running())
    assert "a worker process failed" in caplog.text


@pytest.mark.slow
@pytest.mark.usefixtures("_no_hashers")
def test_a_lost_process_is_replaced_and_the_others_stay(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PAUSE_SECONDS", 0)
    monkeypatch.setattr(module, "IDLE_SECONDS", 1000)
    until(lambda: hashers.want(1) or len(hashers) == 1)
    (kept,) = processes()
    until(lambda: hashers.want(2) or len(hashers._idle) == 2)
    (killed,) = set(processes()) - {kept}
    killed.kill()
    until(lambda: hashers.hits(Puzzle(), range(9), 0, Halt()) is None)
    until(lambda: hashers.want(2) or len(hashers) == 2)
    assert {kept, killed} & set(processes()) == {kept}


@pytest.mark.usefixtures("_no_hashers")
def test_a_process_without_work_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "IDLE_SECONDS", 0.01)
    hashers.want(1)
    until(lambda: not hashers._threads[0].is_alive())
    assert not hashers._started
    assert hashers._pause_end < 0, "it has not failed"


@pytest.mark.usefixtures("_no_hashers")
def test_a_search_goes_on_alone_if_no_process_starts(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(sys, "executable", "no such python")
    monkeypatch.setattr(sys, "_base_executable", "no such python")
    halt = Halt()
    searcher = Searcher(Puzzle(hash="sha512"), range(2**60), Lowest(), threads=2, halt=halt)
    outcome = searcher.run(lambda now: halt.set() if caplog.records and now.hashes else None)
    assert outcome.proof.verify()
    assert searcher.threads == 1
    assert caplog.text.count("a worker process failed") == 1


PROGRAM = """
import os
import nonsuch
from nonsuch.search.cpu.hash_workers import hashers

os.environ["NONSUCH_CPU_FEATURES"] = "none"

def show(now):
    if len(hashers) == 2:
        print(*(each.process.pid for each in hashers._ready), flush=True)

nonsuch.solve("no guard for __main__", 2**60, hash="sha3_256", threads=2, progress=show)
"""


def test_no_process_outlives_a_killed_program() -> None:
    with subprocess.Popen([sys.executable, "-c", PROGRAM], stdout=subprocess.PIPE) as program:
        try:
            workers = [psutil.Process(int(word)) for word in program.stdout.readline().split()]
            workers[0].parent().kill()
        finally:
            program.kill()

    def has_ended(worker: psutil.Process) -> bool:
        try:
            return worker.status() == psutil.STATUS_ZOMBIE
        except psutil.NoSuchProcess:
            return True

    assert len(workers) == 2
    until(lambda: all(map(has_ended, workers)))
