"""GPUs that search: opened and given code beside the searches, checked, and left out if they fail.

A GPU is one more way to find candidates (`scanners.py`). `STREAMS` threads of a search use it in
turn: while one hashes again what it got, the GPU works for the other. Their parts of the range are
as long as those of other threads, some hundredths of a second, so every GPU and every processor
gets work by its measured rate. A job takes at most 50 ms (`JobSize`), so a desktop stays smooth.

**No search waits for a GPU.** It is opened, and its code compiled, once enough nonces were searched
without it (`code_loader.py`). Its driver runs in a process of its own (`gpu/process.py`). A search
thread waits for its answer, but not after it was halted, and not for ever. A program that ends does
not wait: it ends the process.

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

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.code_loader import CodeLoader, after_prefix
from nonsuch.search.cpu.generic_kernel import GeneralCode
from nonsuch.search.gpu import buffers, webgpu
from nonsuch.search.gpu.process import DriverFailed, GpuProcess, ProcessGpu, Program
from nonsuch.search.gpu.wgsl import FOUND_MAX, Shape, wgsl_source
from nonsuch.search.halt import Halt
from nonsuch.search.scanners import Scanner, ScannerKind, per_version
from nonsuch.search.segments import Segment
from nonsuch.search.trace.fields import Field, radix_of, word_of
from nonsuch.search.trace.graph import WORD_BITS
from nonsuch.search.trace.hashes import PORTABLE
from nonsuch.search.trace.layouts import Layout
from nonsuch.support.system.forks import after_fork
from nonsuch.work.puzzle import Puzzle

SUFFIX_BYTES_MAX = 500
"""A shader has no loop over blocks, so each block makes it slower to compile."""

STREAMS = 2
"""Search threads for each GPU. One more would only wait longer."""

OPEN_WORTH_NONCES = 2**27
"""Nonces for each search thread that are worth opening a GPU: one to three seconds of work."""

CODE_WORTH_NONCES = 2**24
"""The same for the code of one more layout, which later searches use too."""

CANDIDATES_EXPECTED = 512
"""Candidates that a job should have. So the first one of a search is short, and lowers the limit;
and there are hardly ever more than `FOUND_MAX`."""

LIST_SECONDS_MAX = 30.0
"""How long it may take to start a process and to find the GPUs: some 30 times the usual time."""

NO_ADAPTER = (
    "no GPU with a driver for Vulkan, Metal or Direct3D 12 was found; if there is one, install the"
    " driver of its maker, or Mesa's for Vulkan"
)

SHAPE = Shape()


_log = logging.getLogger(__name__)


class GpuFailed(KernelUnavailable):
    """This GPU is not used any more. The log has said why."""


class Gpu(ScannerKind):
    """An open GPU. Raises `GpuFailed` if it cannot be opened."""

    first_stripe_nonces = buffers.FIRST_NONCES

    def __init__(self, name: str, device: ProcessGpu, shape: Shape = SHAPE) -> None:
        self.name = name
        self.shape = shape
        self.failure = ""
        """Why it is left out; empty if it is not."""
        self.kernels: CodeLoader[Layout, Program] = CodeLoader(
            self._compile_and_check, CODE_WORTH_NONCES, is_daemon=True
        )
        """Checked code for each layout."""
        self._lock = threading.Lock()
        self._device = device
        atexit.register(self._end_process)
        after_fork(self._disable_in_fork)
        self.call(device.open)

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

    def _compile_and_check(self, layout: Layout) -> Program:
        program = self.call(partial(self._device.program, wgsl_source(layout, self.shape)))
        check = buffers.ShaderCheck(layout)
        pairs = self.call(lambda: check.run(program, self.shape))
        if pairs != check.expected:
            raise self.leave_out("it computes wrong hashes")
        return program


def gpus_serve(puzzle: Puzzle) -> bool:
    """Whether GPUs can search this puzzle. A job must have room for the candidates of a row."""
    first = puzzle.versions[0]
    has_code = GeneralCode.serving(first) in PORTABLE and len(first.suffix) <= SUFFIX_BYTES_MAX
    return has_code and radix_of(first).row <= FOUND_MAX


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
        program = gpu.kernels.load(field.layout)
        tables = bytes(field.row_table), b"".join(map(bytes, field.lane_table))
        call = partial(buffers.allocate, program, field.layout, buffers.CHUNKS_MAX, tables, halt)
        self._dispatch = gpu.call(call)
        self._size = buffers.JobSize()
        self._digests: Sequence[bytes] = ()

    def digests(self, _puzzle: Puzzle, _nonces: Sequence[int]) -> Sequence[bytes]:
        """The digests of the latest step's candidates, with which the GPU was checked."""
        return self._digests

    def _scan_step(self, stop: int, ceiling: int) -> Sequence[int]:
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
        row, shape = field.radix.row, self._gpu.shape
        first = field.row_of(start)
        rows = -(-(stop - first) // row)
        job = buffers.field_job(field, self._after_prefix, first, rows, limit)
        began = time.perf_counter()
        run = partial(self._dispatch.run, job, buffers.workgroups(rows, shape), self._halt)
        found = self._gpu.call(run)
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
    """The GPUs of this choice (`chosen_adapters`), opened once for the whole program."""
    return CodeLoader(lambda _key: _open_gpus(choice), OPEN_WORTH_NONCES, is_daemon=True)


after_fork(gpus_of.cache_clear)  # A fork opens the GPUs again, with processes of its own.


def _open_gpus(choice: str) -> tuple[Gpu, ...]:
    """Open these GPUs. Raises `LocalError` if none of them can be used."""
    opened: list[Gpu] = []
    reason = ""
    first = GpuProcess(STREAMS)
    try:
        chosen = choose_adapters(choice, _ask_for_adapters(first))
    except BaseException:
        first.end()
        raise
    for number, adapter in enumerate(chosen):
        try:  # Each GPU has a process of its own.
            opened.append(open_gpu(adapter, process=None if number else first))
        except LocalError as error:  # Also if the system starts no more threads.
            reason = f"cannot use the GPU {adapter.name}: {error}"
    if not opened:
        raise KernelUnavailable(reason)
    return tuple(opened)


def open_gpu(
    adapter: webgpu.Adapter, shape: Shape = SHAPE, process: GpuProcess | None = None
) -> Gpu:
    """Open a GPU, in this process or a new one. Raises `LocalError`."""
    device = ProcessGpu(process or GpuProcess(STREAMS), adapter)
    try:
        return Gpu(adapter.name, device, shape=shape)
    except BaseException:
        device.end()
        raise


def list_adapters() -> list[webgpu.Adapter]:
    """The GPUs of this machine, each once.

    Raises `KernelUnavailable` if the package wgpu is missing or does not work here, and if a driver
    fails or does not answer.
    """
    process = GpuProcess()
    try:
        return _ask_for_adapters(process)
    finally:
        process.end()


def _ask_for_adapters(process: GpuProcess) -> list[webgpu.Adapter]:
    try:
        return process.ask(webgpu.adapters, LIST_SECONDS_MAX)
    except DriverFailed as reason:
        raise KernelUnavailable(f"the drivers of GPUs do not work: {reason}") from None


def chosen_adapters(choice: str) -> list[webgpu.Adapter]:
    """The GPUs that people chose: numbers from 1 on, or parts of names, with commas between them.

    An empty choice means all GPUs except software ones. Raises `KernelUnavailable` if this machine
    has no such GPU, and `LocalError` for a choice that fits no GPU.
    """
    return choose_adapters(choice, list_adapters())


def choose_adapters(choice: str, adapters: Sequence[webgpu.Adapter]) -> list[webgpu.Adapter]:
    """The same of these GPUs."""
    if not adapters:
        raise KernelUnavailable(NO_ADAPTER)
    if choice:
        parts = map(str.strip, choice.split(","))
        return [adapter for part in parts for adapter in _match_adapters(part, adapters)]
    hardware = [adapter for adapter in adapters if not adapter.is_software]
    if not hardware:
        names = ", ".join(adapter.name for adapter in adapters)
        raise KernelUnavailable(f"the only GPU is software ({names}); --device uses it anyway")
    return hardware


def _match_adapters(part: str, adapters: Sequence[webgpu.Adapter]) -> list[webgpu.Adapter]:
    if part.isdecimal():
        matching = [a for number, a in enumerate(adapters, 1) if str(number) == part.lstrip("0")]
    else:
        matching = [a for a in adapters if part and part.casefold() in a.name.casefold()]
    if not matching:
        names = ", ".join(f"{number} ({a.name})" for number, a in enumerate(adapters, 1))
        raise LocalError(f"there is no GPU {part[:80]!r}; choose from {names}")
    return matching
