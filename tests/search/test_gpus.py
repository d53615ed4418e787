"""GPUs search as exactly as processors do, and a search gets over one that fails.

Any GPU will do, also a software one: Debian's `mesa-vulkan-drivers` has it.
"""

import functools
import itertools
import logging
import os
import random
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable

import psutil
import pytest

from nonsuch import (
    Decimal,
    First,
    Halt,
    Hex,
    LocalError,
    Lowest,
    Outcome,
    Progress,
    Puzzle,
    Raw,
    Shares,
    Target,
    presets,
)
from nonsuch.cli.commands import run
from nonsuch.errors import KernelUnavailable
from nonsuch.search.code_loader import CodeLoader
from nonsuch.search.engines.factory import chosen_gpus, open_engine
from nonsuch.search.gpu import process as gpuprocess
from nonsuch.search.gpu.buffers import JobSize
from nonsuch.search.gpu.cards import Cards
from nonsuch.search.gpu.driver import Card
from nonsuch.search.gpu.process import DriverFailed, GpuProcess
from nonsuch.search.gpu.webgpu import WebGpu
from nonsuch.search.gpus import Gpu, Gpus, GpuScanner, gpus_of, open_gpu, unasked_gpus
from nonsuch.search.searcher import Searcher, search
from nonsuch.search.trace.fields import Field
from nonsuch.support.basics import once_log
from nonsuch.work.goals import Goal
from tests.helpers.needs import lacks
from tests.search import forms
from tests.search.edges import nonces_of

pytestmark = pytest.mark.usefixtures("_patient_gpus")

PUZZLE = presets.plain(b"on a GPU: 16")
NONCES = range(10_000_000, 10_400_000)
"""Two parts for a GPU that has just begun."""

GOALS = (Lowest(), First(Target.from_work(100_000)), Shares(Target.from_work(10_000)))


@functools.cache
def expected(goal: Goal) -> Outcome:
    """What a processor finds."""
    return search(PUZZLE, NONCES, goal, threads=1)


@pytest.fixture(scope="module")
def card() -> Card:
    with Cards() as listed:
        if not listed.cards:
            lacks("gpu", f"there is no GPU, not even a software one: {listed.problems}")
        return listed.cards[0]


@pytest.fixture
def gpu(card: Card) -> Gpu:
    (opened,) = gpus_of("1").load(None)
    return opened


def leading_word(puzzle: Puzzle, nonce: int) -> int:
    first = int(puzzle.prove(nonce).hexdigest[:8], 16)
    return (first - (puzzle.origin >> 224)) % 2**32


@pytest.mark.slow
@pytest.mark.parametrize(
    ("prefix_bytes", "suffix", "nonce", "width", "kind", "order"),
    [
        (len(PUZZLE.prefix), b"", Decimal(), 8, "sha256", "big"),
        (76, b"", Raw(4, "little"), 4, "sha256d", "little"),
        (58, b"; and what follows", Decimal(), 7, "sha256", "big"),  # Two blocks have digits.
        (21, bytes(range(200)), Hex(8), 8, "sha256", "big"),  # More blocks than a browser hashes.
        (58, b"", Decimal(), 7, "sha1", "big"),
        (20, b"", forms.mask(26, 26, 26, 1, 7, 10, 10, 3), 8, "sha256", "big"),
        (47, b"", Decimal(), 9, "md5", "big"),
        (121, bytes(63), Raw(8, "big"), 8, "blake2s", "little"),  # It ends with its block.
        (21, b"", Decimal(), 9, "ripemd160", "big"),
        (21, b"", Decimal(), 9, "sha224", "little"),
        (124, b"end", Decimal(), 7, "sha512d", "little"),
        (33, b"", Hex(8), 8, "blake2b:size=21", "little"),
        (21, b"", Raw(8, "little"), 8, "sha3_256", "big"),
    ],
)
def test_a_gpu_finds_what_hashlib_finds(
    gpu: Gpu, prefix_bytes: int, suffix: bytes, nonce, width: int, kind, order
) -> None:
    rng = random.Random(prefix_bytes)
    for origin in [0] * 4 + [rng.getrandbits(256) for _ in range(4)]:
        puzzle = Puzzle(rng.randbytes(prefix_bytes), nonce, suffix, kind, order, origin=origin)
        field, nonces = Field(puzzle, width), nonces_of(puzzle, width)
        scanner = GpuScanner(field, Halt(), gpu)
        borders = [nonces.start, nonces.stop, rng.randrange(nonces.start, nonces.stop)]
        borders.append(min(nonces.stop, field.chunk * rng.randint(1, 5)))
        for border in borders:
            start = max(nonces.start, border - rng.randint(0, 700))
            stop = min(nonces.stop, start + rng.randint(1, 2_500))
            limit = rng.choice([2**32 - 1, 2**31, 2**24])
            found = scanner.candidates(start, stop, lambda limit=limit: limit)
            wanted = [n for n in range(start, stop) if leading_word(puzzle, n) <= limit]
            assert list(found) == wanted
            assert scanner.position == stop


@pytest.mark.slow
@pytest.mark.usefixtures("card")
@pytest.mark.parametrize(
    ("choice", "threads"),
    [("1", 0), pytest.param("1", 1, marks=pytest.mark.without_llvmlite)],
)
def test_gpus_give_the_answers_of_processors(choice: str, threads: int) -> None:
    gpus = gpus_of(choice)
    for goal in GOALS:
        searcher = Searcher(PUZZLE, NONCES, goal, threads=threads, gpus=gpus)
        searcher.load_code()
        outcome, wanted = searcher.run(), expected(goal)
        assert (outcome.proof, outcome.shares) == (wanted.proof, wanted.shares)
        assert not outcome.stopped
        assert searcher.gpus or threads


@pytest.mark.slow
@pytest.mark.parametrize(
    ("size", "name", "order"), [(2, "md5", "little"), (26, "sha1", "big"), (62, "sha256", "big")]
)
def test_a_gpu_finds_ends_with_an_alphabet(gpu: Gpu, size: int, name: str, order) -> None:
    encoding = forms.alphabet(size)
    puzzle, _ = Puzzle(bytes(59), encoding, b"end", name, order).ends("abc")
    field = Field(puzzle, encoding.length_max)
    scanner = GpuScanner(field, Halt(), gpu)
    for nonces in forms.borders(field, random.Random(size)):
        found = scanner.candidates(nonces.start, nonces.stop, lambda: forms.LIMIT)
        assert [*found] == forms.candidates(puzzle, nonces)


@pytest.mark.slow
def test_a_gpu_finds_high_hashes(gpu: Gpu) -> None:
    puzzle, nonces = Puzzle(b"high", hash="md5", highest=True), range(10**8, 10**8 + 300)
    scanner = GpuScanner(Field(puzzle, 9), Halt(), gpu)
    found = scanner.candidates(nonces.start, nonces.stop, lambda: forms.LIMIT)
    assert [*found] == forms.candidates(puzzle, nonces)


@pytest.mark.slow
def test_processors_search_an_alphabet_whose_rows_are_too_long(gpu: Gpu) -> None:
    puzzle, nonces = Puzzle(b"x", forms.alphabet(95)), range(20_000, 30_000)
    searcher = Searcher(puzzle, nonces, Lowest(), threads=0, gpus=gpus_of("1"))
    searcher.load_code()
    assert searcher.run().proof.hexdigest == min(forms.hexdigest_of(puzzle, n) for n in nonces)
    assert searcher.threads
    assert not gpu.failure


def test_two_gpus_share_a_search(card: Card) -> None:
    halt = Halt()
    twice = tuple(open_gpu(card, lambda _card: GpuProcess(), number) for number in (1, 2))
    gpus: Gpus = CodeLoader(lambda _key: twice)

    def progress(_now: Progress) -> None:
        if len(searcher.gpus) == 2:
            halt.set()

    endless = range(10**8, 10**9)
    searcher = Searcher(PUZZLE, endless, Lowest(), threads=0, gpus=gpus, halt=halt)
    searcher.load_code()
    assert searcher.run(progress).stopped
    assert sorted(searcher.gpus) == [f"1 ({card.name})", f"2 ({card.name})"]


def test_a_short_search_waits_for_the_gpu(card: Card, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["solve", "short", "--upto", "50_000", "--engine", "gpu", "--device", "1"]) == 0
    (work,) = re.findall(r"^work .*", capsys.readouterr().out, re.MULTILINE)
    assert f"GPU 1 ({card.name})" in work
    assert "thread" not in work


@pytest.mark.parametrize("puzzle", [Puzzle("a", hash="sha512"), Puzzle("a", suffix=bytes(501))])
def test_gpus_alone_say_that_processors_search_what_they_cannot(
    gpu: Gpu, puzzle: Puzzle, caplog: pytest.LogCaptureFixture
) -> None:
    once_log.logged.clear()
    without_long_words = Card("small", WebGpu, "Vulkan", 0)
    gpus: Gpus = CodeLoader(lambda _key: (Gpu(without_long_words, Faulty(gpu._device, bytes)),))
    searcher = Searcher(puzzle, range(100), Lowest(), threads=0, gpus=gpus)
    assert not searcher.run().stopped
    assert "GPUs have no code for this puzzle" in caplog.text


def test_a_long_search_gets_a_gpu_while_it_runs(gpu: Gpu) -> None:
    has_searched = threading.Event()

    def opened(_key: None) -> tuple[Gpu, ...]:
        assert has_searched.wait(60), "it waits for the GPU"
        return (gpu,)

    gpus: Gpus = CodeLoader(opened, 10**6)
    halt = Halt()

    def progress(now: Progress) -> None:
        if now.hashes > 10**6:
            has_searched.set()
        if searcher.gpus:
            halt.set()

    endless = range(10**8, 10**9)
    searcher = Searcher(PUZZLE, endless, Lowest(), threads=1, gpus=gpus, halt=halt)
    assert searcher.run(progress).stopped
    assert searcher.gpus == (gpu.name,)


@pytest.mark.parametrize("rate", [1e7, 1e9, 5e10])
@pytest.mark.parametrize("overhead", [0.0, 0.003])
def test_a_gpu_is_never_busy_for_more_than_50_ms(rate: float, overhead: float) -> None:
    """However long the parts are that a search would give it."""
    rng, size, longest = random.Random(1), JobSize(Field(PUZZLE, 8).layout), 0.0
    for _ in range(200):
        nonces = min(size.nonces, int(10 ** rng.uniform(4, 12)))
        seconds = overhead + nonces / rate
        longest = max(longest, seconds)
        size.learn(nonces, seconds)
    assert 0.04 < longest <= 0.05 + overhead


@pytest.mark.parametrize("name", ["sha256d", "sha512d", "sha3_512"])
def test_the_first_job_of_a_slow_puzzle_is_about_as_much_work_as_a_plain_one(name) -> None:
    def operations(puzzle: Puzzle) -> int:
        layout = Field(puzzle, 8).layout
        graph, output = layout.traced(ternary=True)
        return JobSize(layout).nonces * graph.census(output).total() * graph.bits

    assert operations(Puzzle("a", suffix=bytes(500), hash=name)) < 4 * operations(PUZZLE)


# GPUs that fail.


class Faulty:
    """The open GPU `inner`, its programs and their buffers; `fault` changes every answer."""

    def __init__(self, inner, fault: Callable[[bytes], bytes]) -> None:
        self._inner = inner
        self._fault = fault

    def open(self) -> None:
        pass

    def end(self) -> None:
        """Other tests use the GPU."""

    def program(self, source: str) -> "Faulty":
        return Faulty(self._inner.program(source), self._fault)

    def dispatch(self, *buffers) -> "Faulty":
        return Faulty(self._inner.dispatch(*buffers), self._fault)

    def run(self, job: bytes, groups: int, halt: Halt) -> bytes | None:
        found = self._inner.run(job, groups, halt)
        return None if found is None else self._fault(found)


def faulty(gpu: Gpu, name: str, fault: Callable[[bytes], bytes]) -> Gpu:
    return Gpu(gpu.card._replace(name=name), Faulty(gpu._device, fault))


class Faults:
    """Ways to fail, after `good` right answers."""

    def __init__(self, good: int) -> None:
        self.good = good

    def _is_good(self) -> bool:
        self.good -= 1
        return self.good >= 0

    def lost(self, found: bytes) -> bytes:
        if not self._is_good():
            raise DriverFailed("the device was lost")
        return found

    def wrong(self, found: bytes) -> bytes:
        """A false candidate, at the very beginning of each job."""
        one_more = (1).to_bytes(4, "little") + bytes(8)
        return found if self._is_good() else one_more + found[len(one_more) :]

    def flooded(self, found: bytes) -> bytes:
        return found if self._is_good() else b"\xff" * len(found)


@pytest.mark.parametrize(
    ("way", "reason"),
    [
        ("lost", "the device was lost"),
        ("wrong", "it computed a wrong hash for the nonce "),
        ("flooded", "it found more candidates than there are nonces"),
    ],
)
def test_what_a_gpu_leaves_behind_is_searched_elsewhere(
    gpu: Gpu, way: str, reason: str, caplog: pytest.LogCaptureFixture
) -> None:
    fault = getattr(Faults(2), way)  # After the check of new code, and one job of the search.
    gpus: Gpus = CodeLoader(lambda _key: (faulty(gpu, "faulty", fault),))
    for _ in range(2):  # The second search begins without it.
        searcher = Searcher(PUZZLE, NONCES, Lowest(), threads=0, gpus=gpus)
        searcher.load_code()
        outcome = searcher.run()
        assert outcome.proof == expected(Lowest()).proof
        assert list(outcome.covered) == [NONCES]
    (line,) = [record.getMessage() for record in caplog.records if "GPU" in record.getMessage()]
    assert line.startswith(f"continuing without the GPU 1 (faulty): {reason}")
    assert "\n" not in line


def test_a_job_with_too_many_candidates_is_divided(gpu: Gpu) -> None:
    numbers = itertools.count()

    def flood(found: bytes) -> bytes:
        """Only the first job."""
        return found if next(numbers) else b"\xff" * len(found)

    flooded = faulty(gpu, "flooded", flood)
    flooded._programs = CodeLoader(lambda code: Faulty(gpu._programs.load(code), flood))
    nonces, limit = range(NONCES.start + 7, NONCES.start + 20_007), 2**24
    scanner = GpuScanner(Field(PUZZLE, 8), Halt(), flooded)
    found = scanner.candidates(nonces.start, nonces.stop, lambda: limit)
    wanted = [nonce for nonce in nonces if leading_word(PUZZLE, nonce) <= limit]
    assert list(found) == wanted
    assert next(numbers) == 3, "the job and its halves"


def test_a_gpu_that_computes_wrong_hashes_never_searches(
    gpu: Gpu, caplog: pytest.LogCaptureFixture
) -> None:
    blind = faulty(gpu, "blind", lambda found: bytes(len(found)))  # It never finds anything.
    gpus: Gpus = CodeLoader(lambda _key: (blind,))
    searcher = Searcher(PUZZLE, NONCES, Lowest(), threads=1, gpus=gpus)
    searcher.load_code()
    assert searcher.run().proof == expected(Lowest()).proof
    assert searcher.gpus == ()
    (record,) = [each for each in caplog.records if each.levelno == logging.WARNING]
    assert record.getMessage() == "continuing without the GPU 1 (blind): it computes wrong hashes"


def test_a_halt_does_not_wait_for_a_frozen_gpu(gpu: Gpu, monkeypatch: pytest.MonkeyPatch) -> None:
    # With one thread, no answer is under way when the process is frozen, and none is cut in two.
    monkeypatch.setattr(sys.modules[Searcher.__module__], "STREAMS", 1)
    halt, halted_at = Halt(), []
    worker = gpu._device._process.ask(os.getpid, 60)
    is_frozen = threading.Event()

    def freeze(found: bytes) -> bytes:
        if searcher.gpus and not is_frozen.is_set():
            psutil.Process(worker).suspend()
            is_frozen.set()
        return found

    def progress(_now: Progress) -> None:
        if is_frozen.is_set():
            halted_at.append(time.monotonic())
            halt.set()

    endless = range(10**8, 10**9)
    gpus: Gpus = CodeLoader(lambda _key: (faulty(gpu, "frozen", freeze),))
    searcher = Searcher(PUZZLE, endless, Lowest(), threads=0, gpus=gpus, halt=halt)
    searcher.load_code()
    try:
        assert searcher.run(progress).stopped
        seconds = time.monotonic() - halted_at[0]
        most = gpuprocess.ANSWER_SECONDS_MAX / 2
        assert seconds < most, "some 20 ms, on a machine that is not busy"
    finally:
        psutil.Process(worker).resume()
    searcher = Searcher(PUZZLE, NONCES, Lowest(), threads=0, gpus=gpus_of("1"))
    searcher.load_code()
    assert searcher.run().proof == expected(Lowest()).proof, "it skips the answer that came late"
    assert searcher.gpus


HANGS = """
import os, threading
from nonsuch.search.gpus import Gpu, Gpus, GpuFailed
from nonsuch.search.code_loader import CodeLoader
from nonsuch.search.gpu.driver import Card
CARD = Card("a card", None, "", 0)
class Hangs:
    def __init__(self):
        self.began = threading.Event()
    def open(self):
        self.began.set()
        threading.Event().wait()
    def end(self):
        print("ended")
class Good(Hangs):
    def open(self):
        pass
good = Gpu(CARD, Good())
child = os.fork()
if not child:
    try:
        good.call(int)
    except GpuFailed as reason:
        os._exit(7 if "parent" in str(reason) else 1)
assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
hangs = Hangs()
CodeLoader(lambda _key: (Gpu(CARD, hangs),), 0, is_daemon=True).missed(None, 1, 0)
hangs.began.wait()
"""


@pytest.mark.posix
def test_a_program_ends_though_a_gpu_hangs_and_a_fork_does_not_wait_for_one() -> None:
    ended = subprocess.run(
        [sys.executable, "-W", "ignore", "-c", HANGS], capture_output=True, text=True, timeout=100
    )
    assert (ended.returncode, ended.stdout, ended.stderr) == (0, "ended\nended\n", "")


# Which GPUs search.


@pytest.mark.slow
def test_a_software_gpu_searches_only_if_it_is_asked_for(card: Card) -> None:
    if not card.is_software:
        pytest.skip("this machine has a real GPU")
    with pytest.raises(
        KernelUnavailable, match=r"the only GPU is software \(.+\); --device 1 uses"
    ):
        open_engine("gpu")
    with Cards() as listed:
        assert listed.chosen(card.name[:5].upper()) == {1: card}
    engine = open_engine("gpu", device="1")
    assert (engine.name, engine.slots()) == ("gpu", 1)
    engine.close()


@pytest.mark.usefixtures("card")
def test_a_gpu_that_is_not_there_is_told_with_those_that_are() -> None:
    with pytest.raises(LocalError, match=r"there is no GPU 'no such'; choose from 1 \("):
        open_engine(None, device="no such")


@pytest.mark.parametrize(
    "choice", ["0", "99", "no such", "1,", ",", pytest.param("1" * 5000, id="long")]
)
def test_a_choice_that_fits_no_gpu_is_refused(choice: str) -> None:
    with pytest.raises(LocalError, match=r"there is no GPU '.*'; choose from 1 \(GeForce\)"):
        listing(Card("GeForce", WebGpu, "Vulkan", 0)).chosen(choice)


def listing(*cards: Card) -> Cards:
    listed = Cards()
    listed.cards = [*cards]
    return listed


def test_without_a_choice_all_gpus_search_that_are_no_software() -> None:
    real, software = (Card(name, WebGpu, "", 0, name == "llvmpipe") for name in ("A", "llvmpipe"))
    assert listing(software, real).chosen("") == {2: real}
    with pytest.raises(KernelUnavailable, match="no GPU can be used"):
        listing().chosen("")


def test_with_chosen_threads_no_gpu_is_used() -> None:
    assert chosen_gpus(None, None, None) is unasked_gpus()
    assert chosen_gpus(None, 2, None) is None
    assert chosen_gpus("threads", None, None) is None
    with pytest.raises(LocalError, match="uses no GPU: leave out --device"):
        chosen_gpus("threads", None, "1")
    with pytest.raises(LocalError, match="leave out --threads"):
        chosen_gpus("gpu", 2, None)
