"""GPUs that search: opened and given code beside the searches, checked, and left out if they fail.

A GPU is one more way to find candidates (`scanners.py`). `STREAMS` threads of a search use it in
turn: while one hashes again what it got, the GPU works for the other. Their parts of the range are
as long as those of other threads, some hundredths of a second, so every GPU and every processor
gets work by its measured rate. A job takes at most 50 ms (`JobSize`), so a desktop stays smooth.

**A search waits for a GPU's code only if GPUs search alone.** Otherwise a GPU is opened, and its
code compiled, once enough nonces were searched without it (`code_loader.py`). A long search then
gets the fastest variant of that code (`gpu/variants.py`). The driver runs in a process of its own
(`gpu/process.py`). A search thread waits for its answer, but not after it was halted, and not for
ever. A program that ends does not wait: it ends the process.

**A GPU that fails is left out**, with one line in the log, until the program ends: if its driver
raises an error, ends its process or does not answer, if new code does not find the candidates of a
small job that is also computed here, or if a candidate has another hash than it says. The search
continues without it, and searches its last part again.
"""

from __future__ import annotations

import atexit
import logging
import threading
import time
from collections.abc import Callable, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.code_loader import CodeLoader, after_prefix
from nonsuch.search.cpu.generic_kernel import GeneralCode
from nonsuch.search.gpu import buffers
from nonsuch.search.gpu.driver import Card, card_label
from nonsuch.search.gpu.job_format import FOUND_MAX, workgroups
from nonsuch.search.gpu.process import (
    STREAMS,
    Dispatch,
    DriverFailed,
    GpuProcess,
    ProcessGpu,
    Program,
)
from nonsuch.search.gpu.variants import known_variant, timed_variant
from nonsuch.search.halt import Halt
from nonsuch.search.scanners import Scanner, ScannerKind, per_version
from nonsuch.search.segments import Segment
from nonsuch.search.semaphore import FairSemaphore
from nonsuch.search.trace.fields import Field, radix_of, word_of
from nonsuch.search.trace.graph import WORD_BITS
from nonsuch.search.trace.hashes.algorithm import Algorithm
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.search.trace.layouts import Layout
from nonsuch.support.basics.once_log import log_once
from nonsuch.support.system.forks import after_fork
from nonsuch.support.text import streams
from nonsuch.work.puzzle import Puzzle

if TYPE_CHECKING:
    from nonsuch.search.gpu.cards import Cards

SUFFIX_BYTES_MAX = 500
"""A GPU's code has no loop over blocks, so each block makes it slower to compile."""

OPEN_WORTH_NONCES = 2**27
"""Nonces for each search thread that are worth opening a GPU: one to three seconds of work."""

CODE_WORTH_NONCES = 2**24
"""The same for the code of one more layout, which later searches use too."""

TIMING_WORTH_SECONDS = 5.0
"""From the first use of code until its variants are timed, which takes the GPU about a second."""

CANDIDATES_EXPECTED = 512
"""Candidates that a job should have. So the first one of a search is short, and lowers the limit;
and there are hardly ever more than `FOUND_MAX`."""

_log = logging.getLogger(__name__)


class GpuFailed(KernelUnavailable):
    """A GPU cannot be opened, or is not used any more."""


class Gpu(ScannerKind):
    """An open GPU. Raises `DriverFailed` if it cannot be opened."""

    first_stripe_nonces = buffers.FIRST_NONCES

    def __init__(self, card: Card, device: ProcessGpu, number: int = 1) -> None:
        self.card, self.number, self.name = card, number, card_label(number, card)
        self.failure = ""
        """Why it is left out; empty if it is not."""
        self.tried: set[Algorithm | None] = set()
        """The functions of which it has searched a lease in a pool's trial."""
        self._programs: CodeLoader[tuple[Layout, str], Program] = CodeLoader(
            self._compile_and_check, CODE_WORTH_NONCES, is_daemon=True
        )
        """Checked code for each layout and variant."""
        self._timings: CodeLoader[Layout, str] = CodeLoader(
            self._time_variants,
            OPEN_WORTH_NONCES,
            worth_seconds=TIMING_WORTH_SECONDS,
            is_daemon=True,
        )
        self.streams = FairSemaphore(STREAMS)
        self._lock = threading.Lock()
        self._device = device
        atexit.register(self._end_process)
        after_fork(self._disable_in_fork)
        device.open()

    def serves(self, algorithm: Algorithm) -> bool:
        """Whether it works, and has code for this function."""
        return not self.failure and self.card.driver.serves(self.card, algorithm)

    def program(self, layout: Layout) -> Program | None:
        """The fastest code for this layout that is in memory."""
        best, usual = self._variant(layout), self.card.driver.usual_variant(self.card)
        return self._programs.get((layout, best)) or self._programs.get((layout, usual))

    def load(self, layout: Layout, *, is_retimed: bool = False) -> Program:
        """Wait for the code. With `is_retimed`, its variants are timed now. Raises `GpuFailed`."""
        if is_retimed:
            self._timings.load(layout)
        return self._programs.load((layout, self._variant(layout)))

    def missed(self, layout: Layout, nonces: int, ahead: int) -> None:
        """Ask for code as with a `CodeLoader`, and after some seconds for the fastest variant."""
        self._programs.missed((layout, self._variant(layout)), nonces, ahead)
        if nonces and not known_variant(self.card, layout) and self.program(layout):
            self._timings.missed(layout, nonces, ahead)

    def expects_code(self, layout: Layout) -> bool:
        """Whether code for this layout is still to come. If it is missing, this asks for it."""
        is_missing = not self.failure and self.program(layout) is None
        return is_missing and self._programs.is_coming((layout, self._variant(layout)))

    def _variant(self, layout: Layout) -> str:
        return known_variant(self.card, layout) or self.card.driver.usual_variant(self.card)

    def scanner(self, puzzle: Puzzle, segment: Segment, halt: Halt) -> Scanner:
        """See `ScannerKind`. Raises `GpuFailed`."""
        field = segment.field
        assert field is not None, "only a field has code"
        return per_version(puzzle, halt, lambda version: GpuScanner(field.of(version), halt, self))

    def call[T](self, work: Callable[[], T]) -> T:
        """Have the driver do this. Raises `GpuFailed` if it fails."""
        if self.failure:
            raise GpuFailed(self.failure)
        try:
            return work()
        except DriverFailed as reason:
            raise self.leave_out(str(reason)) from None

    def leave_out(self, reason: str) -> GpuFailed:
        """Use this GPU no more. The log says why, once. Returns the error to raise."""
        with self._lock:
            is_first, self.failure = not self.failure, self.failure or reason
        if is_first:
            _log.warning("continuing without the GPU %s: %s", self.name, reason)
            self._end_process()
        return GpuFailed(self.failure)

    def _end_process(self) -> None:
        self.failure = self.failure or "the program ends"
        self._device.end()

    def _disable_in_fork(self) -> None:
        """A process that was forked would mix its calls with ours."""
        self.failure = self.failure or "it is in use by the parent process"

    def _compile_and_check(self, code: tuple[Layout, str]) -> Program:
        layout, variant = code
        program = self.call(partial(self._device.program, self.card.driver.source(layout, variant)))
        check = buffers.CodeCheck(layout)
        if self.call(partial(check.run, program)) != check.expected:
            raise self.leave_out("it computes wrong hashes")
        return program

    def _time_variants(self, layout: Layout) -> str:
        def program(variant: str) -> Program:
            return self._programs.load((layout, variant))

        alone = partial(self.streams.held, STREAMS, Halt())
        return self.call(partial(timed_variant, self.card, layout, program, alone))


def gpu_algorithm(puzzle: Puzzle) -> Algorithm | None:
    """What a GPU would compute; None if none can. A job needs room for the candidates of a row."""
    first = puzzle.versions[0]
    algorithm = GeneralCode.serving(first)
    fits = algorithm and len(first.suffix) <= SUFFIX_BYTES_MAX and radix_of(first).row <= FOUND_MAX
    return algorithm if fits else None


class GpuScanner(Scanner):
    """A GPU over one field. Its code must be in memory.

    Making one can raise `GpuFailed`, and so can each step. What was searched up to `position` is
    right all the same.
    """

    def __init__(self, field: Field, halt: Halt, gpu: Gpu) -> None:
        super().__init__(halt)
        self._gpu = gpu
        self._field = field
        self._after_prefix = after_prefix(field.algorithm, field.puzzle.prefix)
        self._program = gpu.program(field.layout) or gpu.load(field.layout)
        self._dispatch = self._reserve_buffers()
        self._size = buffers.JobSize(field.layout)
        self._digests: Sequence[bytes] = ()

    def digests(self, _puzzle: Puzzle, _nonces: Sequence[int]) -> Sequence[bytes]:
        """The digests of the latest step's candidates, with which the GPU was checked."""
        return self._digests

    def _reserve_buffers(self) -> Dispatch:
        field = self._field
        tables = [*map(bytes, (field.row_table, *field.lane_table))]
        arguments = self._program, field.layout, buffers.CHUNKS_MAX, tables, self._halt
        return self._gpu.call(partial(buffers.allocate, *arguments))

    def _scan_step(self, stop: int, ceiling: int) -> Sequence[int]:
        if (program := self._gpu.program(self._field.layout)) and program is not self._program:
            self._program = program  # A timing has found faster code.
            self._dispatch = self._reserve_buffers()
        stop = min(stop, self._job_end_nonce(self.position, ceiling))
        found = self._find_candidates(self.position, stop, ceiling)
        if found is None:
            return ()
        puzzle, nonces = self._field.puzzle, [nonce for nonce, _ in found]
        self._digests = puzzle.digests(nonces)
        for (nonce, word), digest in zip(found, self._digests, strict=True):
            if word_of(puzzle, digest) != word:
                raise self._gpu.leave_out(f"it computed a wrong hash for the nonce {nonce}")
        self.position = stop
        return nonces

    def _job_end_nonce(self, start: int, limit: int) -> int:
        """Up to which nonce a job from `start` on may go."""
        count = min(self._size.nonces, (CANDIDATES_EXPECTED << WORD_BITS) // (limit + 1))
        count = max(self._field.radix.row, count)
        span = min(buffers.CHUNKS_MAX * self._field.chunk, buffers.JOB_NONCES_MAX)
        return min(start + count, self._field.chunk_of(start) + span)

    def _find_candidates(self, start: int, stop: int, limit: int) -> list[tuple[int, int]] | None:
        """The nonces whose leading word is at most `limit`, ascending, each with that word.

        None if the search was halted.
        """
        field = self._field
        row, first = field.radix.row, field.row_of(start)
        rows = -(-(stop - first) // row)
        job = buffers.field_job(field, self._after_prefix, first, rows, limit)
        with self._gpu.streams.held(1, self._halt):
            began = time.perf_counter()
            found = self._gpu.call(partial(self._dispatch.run, job, workgroups(rows), self._halt))
        if found is None:
            return None
        self._size.learn(rows * row, time.perf_counter() - began)
        pairs = buffers.found_pairs(found)
        if pairs is None and rows == 1:
            raise self._gpu.leave_out("it found more candidates than there are nonces")
        if pairs is None:  # Too many candidates, against all odds.
            middle = first + rows // 2 * row
            lower = self._find_candidates(start, middle, limit)
            upper = self._find_candidates(middle, stop, limit)
            return None if lower is None or upper is None else lower + upper
        candidates = ((first + offset, word) for offset, word in pairs)
        return sorted(pair for pair in candidates if start <= pair[0] < stop)


# Which GPUs.


Gpus = CodeLoader[None, tuple[Gpu, ...]]
"""The GPUs of one choice, under the key None, once they are open."""


@cache
def gpus_of(choice: str = "") -> Gpus:
    """The GPUs of this choice (`Cards.chosen`), opened once for the whole program."""
    return CodeLoader(lambda _key: _open_gpus(choice), OPEN_WORTH_NONCES, is_daemon=True)


@cache
def unasked_gpus() -> Gpus:
    """The GPUs that join a search with default settings: all, but only with the extra `gpu`."""
    return CodeLoader(lambda _key: _open_unasked(), OPEN_WORTH_NONCES, is_daemon=True)


_opened: dict[Card, Gpu] = {}
"""Different choices share a card, while it works."""

# A fork opens the GPUs again, with processes of its own.
after_fork(gpus_of.cache_clear)
after_fork(unasked_gpus.cache_clear)


def _open_unasked() -> tuple[Gpu, ...]:
    from nonsuch.search.gpu.webgpu import WebGpu  # A short search imports no driver.

    try:
        WebGpu.check_installed()
    except KernelUnavailable:
        if streams.errors.is_tty:
            _advise_idle_card()
        raise
    try:
        return gpus_of("").load(None)
    except GpuFailed as reason:
        log_once(_log.warning, str(reason))
        raise


@cache
def _advise_idle_card() -> None:
    from nonsuch.search.gpu.cards import Cards

    with Cards() as listed:
        numbered = enumerate(listed.cards, 1)
    if usable := {n: card for n, card in numbered if card.driver.serves(card, SHA256)}:
        numbers, name = ",".join(map(str, usable)), card_label(*next(iter(usable.items())))
        advice = f'add --device {numbers}, or in Python call solve(..., device="{numbers}")'
        _log.warning("the GPU %s is not used; to search with it too, %s", name, advice)


def _open_gpus(choice: str) -> tuple[Gpu, ...]:
    """Open these GPUs. Raises `LocalError` if none of them can be used."""
    from nonsuch.search.gpu.cards import Cards

    opened: list[Gpu] = []
    reasons: list[str] = []
    with Cards() as listed:
        if listed.unmatched and all(card.is_software for card in listed.cards) and not choice:
            raise GpuFailed(". ".join(listed.unmatched))
        for number, card in listed.chosen(choice).items():
            try:
                opened.append(_ensure_open(number, card, listed))
            except (DriverFailed, LocalError) as error:  # Also if the system starts no threads.
                reasons.append(f"{card_label(number, card)}: {error}")
    if not opened:
        raise GpuFailed(f"cannot use the GPU {reasons[0]}")
    for reason in reasons:
        _log.warning("continuing without the GPU %s", reason)
    for problem in listed.unmatched:
        log_once(_log.warning, problem)
    return tuple(opened)


def _ensure_open(number: int, card: Card, listed: Cards) -> Gpu:
    from nonsuch.search.gpu.cuda import Cuda

    if card not in _opened or _opened[card].failure:
        if card.maker == "NVIDIA" and card.driver is not Cuda:
            _warn_of_slower_driver(number, card, ". ".join(listed.problems))
        _opened[card] = open_gpu(card, listed.take_process, number)
    return _opened[card]


def open_gpu(card: Card, process_for: Callable[[Card], GpuProcess], number: int = 1) -> Gpu:
    """Open a card, or else its fallback. Raises `DriverFailed` or `LocalError`."""
    device = ProcessGpu(process_for(card), card)
    try:
        return Gpu(card, device, number)
    except BaseException as error:
        device.end()
        if card.fallback is None or type(error) is not DriverFailed:
            raise
        _warn_of_slower_driver(number, card.fallback, f"{card.driver.title}: {error}")
    return open_gpu(card.fallback, process_for, number)


def _warn_of_slower_driver(number: int, card: Card, reason: str) -> None:
    name = card_label(number, card)
    _log.warning("using the GPU %s with %s, which is slower. %s", name, card.driver_name, reason)
