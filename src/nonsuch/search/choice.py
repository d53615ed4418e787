"""The choice of the scanner for each stripe of a search, and of the number of its threads.

Each stripe is searched with the fastest code that is in memory when it begins. What is missing is
loaded or compiled beside the search (`code_loader.py`), and the next stripe has it.

Some threads may have a GPU, which is faster code for their stripes, once it is open (`gpus.py`).
If GPUs search alone, their threads wait for that code.

scrypt has code of its own, which needs several tables for each thread (`scrypt/scanner.py`).

Without generated code, `hashlib` searches, and hashes no nonce twice. A costly function has all
threads from the start, as far as its memory allows. Unless the function is very slow, the threads
of a long search send their stripes to worker processes (`cpu/hash_workers.py`).
"""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Iterator

from nonsuch.errors import KernelUnavailable, LocalError, shown
from nonsuch.search.code_loader import (
    CALIBRATION_WORTH_NONCES,
    CODE_WORTH_NONCES,
    FIRST_KERNEL_WORTH_NONCES,
    general_code,
    kernels,
)
from nonsuch.search.cpu import hash_workers
from nonsuch.search.cpu.backends import feature_groups
from nonsuch.search.cpu.generic_kernel import GeneralCode
from nonsuch.search.cpu.hash_workers import HasherScanner, hashers, hashers_serve
from nonsuch.search.cpu.scanners import GeneralKind, KernelKind, is_dense
from nonsuch.search.gpus import Gpu, Gpus, gpu_algorithm, unasked_gpus
from nonsuch.search.hash_cost import is_costly, is_worth_midstate, scaled_nonces, weight_of
from nonsuch.search.machine import THREADS_MAX, default_threads, hash_memory, hashes_at_once
from nonsuch.search.scanners import HASHLIB_STRIPE_NONCES, HashlibScanner, Library, ScannerKind
from nonsuch.search.scrypt.code import ScryptCode
from nonsuch.search.scrypt.scanner import (
    ScryptKind,
    scrypt_code,
    tables_for,
    tables_pay_off,
)
from nonsuch.search.segments import Segment, Segments, warn_of_slow_way
from nonsuch.search.trace.layouts import Layout
from nonsuch.support.subprocesses.refused_threads import WORKER_FILES
from nonsuch.support.system.open_files import count_with_files
from nonsuch.work.nonce import NONCE_COUNT_MAX
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target

THREADS_A_PROCESSOR_MAX = 32
"""With more, a thread waits seconds for its turn, and so do Ctrl-C and the saving of a search. A
program's own hash function may wait for a device, so it has no such limit."""

KERNEL_WORTH_NONCES = 4_096
"""Below this many nonces of one width, the general code is done before a kernel is set up."""

KERNEL_WEIGHT_MAX = 8
"""A long suffix lowers that number, but only by this factor: its table takes time too."""

GENERAL_WORTH_NONCES = 128
"""Below this many nonces, hashlib is done before the general code is set up."""

SHORT_NONCES = 131_072
"""What the calling thread searches alone: in 2 to 6 ms with generated code, in 70 ms without."""

SEGMENTS_AHEAD = 2
GPU_SEGMENTS_AHEAD = 8
"""Segments, from the current one on, whose code is asked for. A GPU searches all nonces of up to
ten digits in less time than it needs for its code."""


class ScannerChoice:
    """The choices of one search, which the first proof of `until` ends.

    `share_word` is the highest leading word of a share, or 0. Easy shares get no kernel, unless
    GPUs should search alone, or `kernel_worth_nonces` says from how many nonces on one is used.
    A search that `stands_for` more nonces waits for their code, and uses it however short it is;
    its GPUs are `gpus_on_trial`. If code is `tried` only for some nonces, it uses no faster code.

    `segments` and `missed` are for one thread at a time. Raises `LocalError` for a number of
    threads that makes no sense, and if the memory is too small for one hash.
    """

    def __init__(
        self,
        puzzle: Puzzle,
        nonces: range,
        until: Target | None,
        *,
        share_word: int = 0,
        threads: int | None,
        gpus: Gpus | None,
        kernel_worth_nonces: int | None = None,
        stands_for: int = 0,
        tried: int = 0,
    ) -> None:
        self._puzzle = puzzle
        self._start, self._stop = nonces.start, nonces.stop
        self._until = until
        self._algorithm = GeneralCode.serving(puzzle.versions[0])
        likely = self._likely_stop(self._start) - self._start
        work = stands_for or tried or NONCE_COUNT_MAX
        may_have_kernel = work >= FIRST_KERNEL_WORTH_NONCES
        if stands_for or not may_have_kernel:
            kernel_worth_nonces = 1 if may_have_kernel else NONCE_COUNT_MAX + 1
        if gpus is unasked_gpus() or (gpus is None and threads is None):
            gpus = unasked_gpus() if work >= CALIBRATION_WORTH_NONCES else None
        if threads == 0 and (stands_for or not may_have_kernel):
            threads = None
        self._nonces = max(self._stop - self._start, GENERAL_WORTH_NONCES * stands_for)
        if kernel_worth_nonces is None and threads != 0 and not is_worth_midstate(puzzle, likely):
            self._algorithm, kernel_worth_nonces = None, NONCE_COUNT_MAX + 1
        self._weight = weight_of(puzzle)
        self._is_costly = is_costly(puzzle)
        if kernel_worth_nonces is None:
            is_easy = threads != 0 and is_dense(puzzle, share_word)
            usual = KERNEL_WORTH_NONCES // min(self._weight, KERNEL_WEIGHT_MAX)
            kernel_worth_nonces = NONCE_COUNT_MAX + 1 if is_easy else usual
        # A proof may come so soon that to set up a kernel, or even to plan one, takes longer.
        may_end = until is not None and threads != 0 and self._algorithm is not None
        self._general_stop = min(self._stop, self._start + may_end * kernel_worth_nonces)
        self.segments = Segments(
            puzzle, self._start, self._general_stop, self._stop, kernel_worth_nonces, likely=likely
        )
        self._gpu_algorithm = gpu_algorithm(puzzle)
        self._gpus = gpus if may_have_kernel else None
        self._needs_trial = tried > 0
        wanted = self._wanted_threads(threads)
        if self._gpu_algorithm is None:
            self._gpus = None
        is_worth = may_have_kernel and (stands_for or tables_pay_off(puzzle, likely, wanted))
        self._tables = tables_for(puzzle, wanted) if is_worth else 0
        has_code = self._can_have_code()
        self.wants_hashers = not has_code and hashers_serve(puzzle)
        self._uses_hashers = False
        # hashlib holds the interpreter lock for short messages: more threads would only quarrel.
        is_parallel = has_code or self.wants_hashers or self._is_costly
        self.threads = self._useful_threads(wanted if is_parallel else min(wanted, 1))
        """How many threads without a GPU are useful."""
        self.gpus_on_trial: tuple[Gpu, ...] = ()
        if stands_for:
            self.load_code(is_long=stands_for >= CALIBRATION_WORTH_NONCES)
            self.gpus_on_trial, self._gpus = self.open_gpus(), None

    # The scanner of a stripe.

    def kind(self, segment: Segment, gpu: Gpu | None) -> ScannerKind:
        """The fastest that can begin now, in a thread that has this GPU."""
        if segment.field is not None:
            layout = segment.field.layout
            if gpu is not None and gpu.program(layout) is not None:
                return gpu
            if (kernel := kernels.get(segment.shared(layout))) is not None:
                return KernelKind(kernel)
        if self._nonces >= GENERAL_WORTH_NONCES and (code := self._general_code()):
            return GeneralKind(code)
        if scrypt := self._scrypt_code():
            return ScryptKind(scrypt, self._tables)
        return Library(HasherScanner if self._uses_hashers else HashlibScanner)

    def must_wait(self, segment: Segment, gpu: Gpu | None) -> bool:
        """Whether GPUs search alone, and this one's code for the segment is still to come."""
        if self.threads or gpu is None or segment.field is None:
            return False
        return gpu.expects_code(segment.field.layout)

    def stripe_stop(
        self, kind: ScannerKind, segment: Segment, start: int, wanted: int | None
    ) -> int:
        """The end of a stripe of about `wanted` nonces. Without a number, it is a short one."""
        if wanted is None:
            wanted = scaled_nonces(self._puzzle, kind.first_stripe_nonces)
        else:
            wanted = max(segment.alignment, wanted)
        count = kind.stripe_nonces(wanted)
        return min(segment.stop, max(start + 1, segment.row_of(start + count)))

    def open_gpus(self) -> tuple[Gpu, ...]:
        """The GPUs that can search now, or as soon as they have code."""
        gpus = None if self._gpus is None else self._gpus.get(None)
        algorithm = self._gpu_algorithm
        able = (gpu for gpu in gpus or () if algorithm and gpu.serves(algorithm))
        return tuple(gpu for gpu in able if algorithm in gpu.tried or not self._needs_trial)

    def _general_code(self) -> GeneralCode | None:
        """The code for all puzzles of this one's function, if it is in memory."""
        return general_code.get(self._algorithm) if self._algorithm else None

    def _scrypt_code(self) -> ScryptCode | None:
        """The code for scrypt, if it serves this search and is in memory."""
        return scrypt_code.get(None) if self._tables else None

    # Threads and worker processes.

    def short_nonces(self) -> int:
        """How many nonces take so little time that the calling thread searches them alone."""
        if self._is_costly:
            return 0
        if not self.threads and self._start < self._stop:  # Only nonces that are too few for a GPU.
            first = self.segments.at(self._start)
            return 0 if first.field else min(first.stop - self._start, SHORT_NONCES)
        has_help = self.wants_hashers and self.threads > 1 and len(hashers) > 1
        return (HASHLIB_STRIPE_NONCES if has_help else SHORT_NONCES) // self._weight

    def threads_now(self, threads: int, position: int) -> int:
        """How many of `threads` should run, now that the search has reached `position`.

        One is enough until there is code that lets go of the interpreter, or a hasher. One less
        than asked for begins while a kernel is compiled: with a processor to itself that takes half
        the time.
        """
        if self.wants_hashers and threads > 1:
            self._request_hashers(threads, position)
        if self._is_costly or not threads or self._scrypt_code():
            return threads
        if self.wants_hashers:
            return max(1, min(threads, len(hashers)))
        return 1 if self._general_code() is None else max(1, threads - kernels.is_loading)

    def _request_hashers(self, threads: int, position: int) -> None:
        """Start them if the search is long, and use them once they are faster than the threads."""
        if (self._likely_stop(position) - self._start) * self._weight >= hash_workers.WORTH_NONCES:
            wanted = min(threads, hash_memory() // hash_workers.HASHER_BYTES)
            hashers.want(count_with_files(wanted, WORKER_FILES))
        self._uses_hashers = len(hashers) >= (threads if self._is_costly else 1)

    def _wanted_threads(self, threads: int | None) -> int:
        """How many threads have no GPU. If the GPUs should search alone but cannot, all do."""
        if threads != 0 or self._gpus is None:
            return threads_or_default(threads)
        gpus = self._gpus.load(None)
        if self.open_gpus():
            return 0
        if not all(gpu.failure for gpu in gpus):
            warn_of_slow_way("GPUs have no code for this puzzle", "processors")
        return default_threads()

    def _useful_threads(self, wanted: int) -> int:
        """Raises `LocalError` if the memory is too small."""
        if wanted > THREADS_A_PROCESSOR_MAX and isinstance(self._puzzle.hash, str):
            wanted = min(wanted, THREADS_A_PROCESSOR_MAX * default_threads())
        if self._puzzle.function.memory:
            wanted = min(wanted, hashes_at_once(self._puzzle.function))
        return min(wanted, max(1, self._stop - self._start)) if self._is_costly else wanted

    # Code that is not in memory yet.

    def load_code(self, *, is_long: bool = True, is_retimed: bool = False) -> None:
        """Have the generated code for this search in memory, also on GPUs; if `is_long`, the best.

        With `is_retimed`, the kernels are timed again now, and not during the search.
        Raises `LocalError` for processor features that make no sense.
        """
        layouts = {part.field.layout: part for part in self.segments if part.field is not None}
        with contextlib.suppress(KernelUnavailable):
            if self._tables:
                scrypt_code.load(None)
            if self._algorithm:
                general_code.load(self._algorithm)
            loader = kernels if is_long else kernels.first
            for layout, segment in layouts.items():
                (kernels.retimed if is_retimed and self.threads else loader).load(
                    segment.shared(layout)
                )
        if self._gpus is not None and layouts:
            with contextlib.suppress(KernelUnavailable):
                self._gpus.load(None)
            for gpu, layout in itertools.product(self.open_gpus(), layouts):
                with contextlib.suppress(KernelUnavailable):
                    gpu.load(layout, is_retimed=is_retimed)

    def _can_have_code(self) -> bool:
        """Whether generated code serves this search, now or later."""
        if self._algorithm is None and not self._tables:
            return False
        is_missing = (self._general_code() or self._scrypt_code()) is None
        work = (self._likely_stop(self._start) - self._start) * self._weight
        if is_missing and work >= CODE_WORTH_NONCES:
            try:
                feature_groups()
            except KernelUnavailable as reason:
                warn_of_slow_way(str(reason))
                return False
        return True

    def missed(self, segment: Segment, stripe: range, *, is_on_gpu: bool) -> None:
        """A stripe begins. Ask for faster code for this and later segments, if it is worth it."""
        self._request_gpu_code(segment, stripe)
        if not is_on_gpu:
            self._request_faster_code(segment, stripe)

    def _request_faster_code(self, segment: Segment, stripe: range) -> None:
        """The general code comes first: it serves all segments, and kernels are set up with it."""
        hashes, ahead = stripe.stop - stripe.start, self._likely_stop(stripe.stop) - stripe.stop
        if self._tables:
            scrypt_code.missed(None, hashes * self._weight, ahead * self._weight)
        if self._algorithm is None:
            return
        if self._general_code() is None:
            general_code.missed(self._algorithm, hashes * self._weight, ahead * self._weight)
            return
        for layout, ahead in self._layouts_ahead(segment, stripe, SEGMENTS_AHEAD):
            kernels.missed(segment.shared(layout), hashes * layout.blocks, ahead * layout.blocks)
            hashes = 0

    def _request_gpu_code(self, segment: Segment, stripe: range) -> None:
        """The more threads search meanwhile, the more nonces it takes until a GPU is worth it."""
        if self._gpus is None:
            return
        threads = max(1, self.threads)
        hashes = (stripe.stop - stripe.start) // threads
        for layout, ahead in self._layouts_ahead(segment, stripe, GPU_SEGMENTS_AHEAD):
            self._gpus.missed(None, hashes, ahead // threads)
            for gpu in self.open_gpus():
                gpu.missed(layout, hashes, ahead // threads)
            hashes = 0

    def _layouts_ahead(
        self, segment: Segment, stripe: range, count: int
    ) -> Iterator[tuple[Layout, int]]:
        """The layouts of up to `count` segments that are likely needed, and their nonces ahead."""
        if stripe.start < self._general_stop:
            return
        stop = self._likely_stop(stripe.stop)
        for part in itertools.islice(self.segments.onwards(segment), count):
            if part.field is not None:
                yield part.field.layout, max(0, min(stop, part.stop) - max(stripe.stop, part.start))
            if part.stop >= stop and part is not segment:
                return

    def _likely_stop(self, position: int) -> int:
        """Where the search is likely to end, if it has found no proof before `position`."""
        return self._stop if self._until is None else min(self._stop, position + self._until.work)


def threads_or_default(threads: int | None) -> int:
    """As many as asked for. Raises `LocalError` for a number that makes no sense."""
    if threads is None:
        return default_threads()
    if not 1 <= threads <= THREADS_MAX:
        raise LocalError(f"threads must lie between 1 and {THREADS_MAX}; {shown(threads)} does not")
    return threads
