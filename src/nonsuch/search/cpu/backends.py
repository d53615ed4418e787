"""Which code to generate on this processor: the back ends, and a short calibration between them.

Whether vector lanes or SHA instructions are faster, and how many streams to interleave, depends on
the model in ways that no table of features shows. So the candidates are measured once for each hash
function, some hundredths of a second each, with the very functions that a search calls; the result
is kept in the cache. The candidates take turns, and the median of many short runs counts: on a
shared core, the best run would be that of the luckiest candidate. To compile them all takes longer
than most searches, so these begin with the back end that usually wins (`first_kernel`).

A calibration can be unlucky. So can a *load*, a copy of the code in memory: on Zen 5, about one in
40 gets pages in which it has a third of its rate. So all code is timed in two loads, and a search
that has run for some seconds times everything again (`retimed_kernel`).

`NONSUCH_CPU_FEATURES` restricts what may be used, as a comma-separated list of the groups below:
`sha` is the SHA instructions without AVX, `avx2` AVX2 lanes only, `sha,avx2` both together, `sse2`
what every 64-bit x86 has, `none` the hashlib fallback. Nothing is assumed that the processor does
not report.
"""

from __future__ import annotations

import contextlib
import ctypes
import functools
import math
import os
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import NamedTuple

import msgspec

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.cache import read_cache, write_cache
from nonsuch.search.cpu import keccak_avx2
from nonsuch.search.cpu.lanes import is_short, lanes_module
from nonsuch.search.cpu.scan_loop import BLOCKS_MAX, Scan, ScanJob, load_scan
from nonsuch.search.cpu.sha_assembly import streams_module
from nonsuch.search.cpu.shaext import shaext_module
from nonsuch.search.cpu.vector_assembly import LANES
from nonsuch.search.llvm import jit
from nonsuch.search.trace.fields import BATCH_MAX
from nonsuch.search.trace.graph import WORD_BITS
from nonsuch.search.trace.hashes.algorithm import Algorithm
from nonsuch.search.trace.hashes.keccak import KECCAK_FORMS
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.search.trace.layouts import Layout
from nonsuch.search.trace.word_tables import DERIVED_COLUMNS_MAX, Words, aligned_words
from nonsuch.support.system import processors
from nonsuch.support.system.clock import thread_ns
from nonsuch.support.system.forks import free_in_forks

FEATURES_VARIABLE = "NONSUCH_CPU_FEATURES"
NO_FEATURES = "none"

CALIBRATION_ROUNDS = 12
CALIBRATION_SECONDS = 0.001
_CALIBRATION_LANES = 2_000
_CALIBRATION_BYTES = 28

_CALIBRATION_REPEATS = 8
"""The blocks of a tail, or the endings of a stem, if the timed code has a loop for these."""

_HOPELESS_FACTOR = 20
"""A candidate that is this many times slower than another in the probe is not measured further.
On Zen 3, SHA instructions beside AVX2 instructions are 100 times slower than either alone. But on
Intel, a good candidate is six times slower in its probe if the vector units are still waking up."""

_CALIBRATION_ROWS_MAX = 500
"""The rows of `CALIBRATION_SECONDS` at 1 GH/s, which is several times the rate of any thread."""

_STREAMS_BONUS = 1.1
"""The assembly loop wins a close result. If another program shares the core during the calibration,
the loop is only as fast as the others; alone, or with versions, it is up to 1.4 times as fast."""

_WAYS_HANDICAP = 0.98
"""Several vectors in turn lose a close result. Their code is longer, so it is about a tenth slower
than that of one vector once a second thread runs on the core. Stages lose too, since they move
more words to and from memory. The factor is small, as a long search is retimed beside its threads.
"""

ZEN_4 = "znver3", "znver4"
"""LLVM's names for AMD's Zen 4. LLVM 15 takes it for Zen 3, which has no AVX-512."""

_NEEDED: dict[str, dict[str, frozenset[str]]] = {
    "x86_64": {
        "avx512": frozenset({"avx512f", "avx512bw", "avx512dq", "avx512vl", "f16c", "fma"}),
        "avx2": frozenset({"avx2"}),
        "sha": frozenset({"sha", "ssse3", "sse4.1"}),
        "sse2": frozenset({"sse2"}),
    },
    "aarch64": {"sha": frozenset({"sha2"}), "neon": frozenset({"neon"})},
}
"""For each group, what LLVM must report of the processor."""

_DISABLED_FEATURE: dict[str, dict[str, str]] = {
    "x86_64": {"avx512": "avx512f", "avx2": "avx", "sha": "sha"},
    "aarch64": {"sha": "sha2"},
}
"""What to take from LLVM if a group is not to be used; it drops what builds upon it as well."""


@dataclass(frozen=True, slots=True)
class Backend:
    """One way to generate a scan: `ways` vectors of `lanes` nonces each, or SHA streams.

    With `streams`, the vectors have only the message words, and SHA instructions do the rounds.
    If it `is_sliced`, its vectors have Keccak's words with interleaved bits. One pass works on one
    batch in each of its `stages`. If it names `functions`, it serves only these.
    """

    name: str
    group: str
    lanes: int
    ways: int
    streams: int = 0
    for_short_rounds: bool = False
    bits: int = WORD_BITS
    is_sliced: bool = False
    stages: int = 1
    functions: tuple[str, ...] = ()

    @property
    def batch(self) -> int:
        """Nonces a pass of the inner loop covers."""
        return self.lanes * self.ways

    @property
    def groups(self) -> frozenset[str]:
        """All groups of features that its code needs."""
        return frozenset({self.group, "sha"} if self.streams else {self.group})

    @property
    def shares_words(self) -> bool:
        """Whether it can hash several versions of a header at once, with less work."""
        return self.group != "sha"

    @property
    def is_ternary(self) -> bool:
        """Whether its vectors have logic with three inputs."""
        return self.group == "avx512"

    @property
    def preference(self) -> float:
        """The factor for its measured rate, when the calibration compares it with others."""
        if self.streams:
            return _STREAMS_BONUS
        return _WAYS_HANDICAP if self.lanes > 1 and self.ways * self.stages > 1 else 1

    def serves(self, algorithm: Algorithm) -> bool:
        """Whether it is worth measuring for this function.

        A round of SHA-256 keeps the processor busy with fewer ways than a shorter one.
        """
        if algorithm.bits != self.bits or (self.is_sliced and algorithm not in KECCAK_FORMS):
            return False
        if self.functions:
            return algorithm.whole.name in self.functions
        return not self.for_short_rounds if algorithm.whole is SHA256 else "sha" not in self.groups

    def fits(self, layout: Layout) -> bool:
        """Whether it has code for this layout. The assembly loop, slices and stages lack some."""
        if (self.is_sliced and layout.blocks > 1) or (self.stages > 1 and not is_short(layout)):
            return False
        is_rare = layout.blocks > BLOCKS_MAX or (layout.last_word and layout.algorithm.longer)
        is_lacking = self.streams and (is_rare or layout.stem_words)
        return self.serves(layout.algorithm) and not is_lacking

    def tail_blocks(self, layout: Layout) -> int:
        """How many blocks its code reads from the table of the tail."""
        return 0 if self.streams else layout.tail_blocks

    def module(self, layout: Layout, architecture: str) -> str:
        """LLVM IR for this layout."""
        if self.streams:
            return streams_module(layout, self.streams, is_avx512=self.group == "avx512")
        if self.is_sliced:
            return keccak_avx2.sliced_module(layout)
        if self.group == "sha":
            assert layout.versions == 1, "these instructions share no message words"
            return shaext_module(layout, self.ways, architecture)
        return lanes_module(layout, self.lanes, self.ways, self.is_ternary, self.stages)


def _simd_backend(group: str, lanes: int, ways: int = 1) -> Backend:
    return Backend(f"{group}-{lanes * ways}", group, lanes, ways)


def _multiway_backend(group: str, lanes: int, ways: int) -> Backend:
    return replace(_simd_backend(group, lanes, ways), for_short_rounds=True)


def _backend_64_bit(group: str, lanes: int, ways: int = 1) -> Backend:
    return replace(_simd_backend(group, lanes, ways), bits=2 * WORD_BITS)


def _staged(backend: Backend, stages: int, *functions: str) -> Backend:
    return replace(backend, name=f"{backend.name}x{stages}", stages=stages, functions=functions)


def _sha_asm_backend(group: str, streams: int) -> Backend:
    return Backend(f"sha+{group}", group, LANES, 1, streams)


_SHA = tuple(_simd_backend("sha", 1, streams) for streams in (2, 3, 4))

BACKENDS: dict[str, tuple[Backend, ...]] = {
    "x86_64": (
        _sha_asm_backend("avx512", 6),
        _sha_asm_backend("avx2", 4),  # More streams would leave too few registers for the vectors.
        _simd_backend("avx512", 16),
        _simd_backend("avx512", 16, 2),
        _multiway_backend("avx512", 16, 3),
        _staged(_simd_backend("avx512", 16), 2, "sha256", "blake2s", "ripemd160"),
        _staged(_simd_backend("avx512", 16), 3, "ripemd160"),
        _staged(_simd_backend("avx512", 16, 2), 3, "md5"),
        *_SHA,
        _simd_backend("avx2", 8),
        _multiway_backend("avx2", 8, 2),
        _multiway_backend("avx2", 8, 3),
        _staged(_simd_backend("avx2", 8), 2, "ripemd160"),
        _staged(_simd_backend("avx2", 8, 2), 3, "md5"),
        _simd_backend("sse2", 4),
        _backend_64_bit("avx512", 8),
        _backend_64_bit("avx512", 8, 2),
        _staged(_backend_64_bit("avx512", 8), 2, "blake2b"),
        Backend("avx2-sliced", "avx2", keccak_avx2.BATCH, 1, bits=2 * WORD_BITS, is_sliced=True),
        _backend_64_bit("avx2", 4),
        _backend_64_bit("sse2", 2),
    ),
    "aarch64": (
        *_SHA,
        _simd_backend("neon", 4),
        _simd_backend("neon", 4, 2),
        _backend_64_bit("neon", 2),
        _backend_64_bit("neon", 2, 2),
    ),
}
"""All back ends of an architecture; "-16x2" means 16 nonces a batch, and two stages."""

_USUAL = "avx512-32", "sha-3", "avx2-16", "neon-8"
"""Without a calibration, the first of these that can run is taken, or else the first of all."""

_USUAL_OF_MODEL = dict.fromkeys(ZEN_4, ("sha+avx512",)) | {
    "znver5": ("avx512-32x3", "avx512-16x3", "avx512-16x2")
}
"""What these models take first. Zen 5 starts four instructions in each cycle, and each takes two
cycles. So it needs eight independent instructions, which stages provide."""

_WIDEST_FIRST = "avx512", "avx2", "sse2"
"""Of these groups, only the first that is allowed has vectors that are worth measuring."""


def feature_groups() -> tuple[str, ...]:
    """The groups that may be used here: what the processor has, less what the environment forbids.

    Raises `KernelUnavailable` where nothing is left, `LocalError` for a list that makes no sense.
    """
    present = _cpu_feature_groups()
    chosen = os.environ.get(FEATURES_VARIABLE, "").replace(",", " ").split()
    if NO_FEATURES in chosen:
        raise KernelUnavailable(f"{FEATURES_VARIABLE}={NO_FEATURES}")
    for group in chosen:
        if group not in present:
            raise LocalError(
                f"{FEATURES_VARIABLE} names {group!r}, which this processor does not offer;"
                f" choose from {', '.join((*present, NO_FEATURES))}"
            )
    groups = tuple(group for group in present if not chosen or group in chosen)
    if not groups:
        raise KernelUnavailable(_why_cpu_unsupported())
    return groups


def _why_cpu_unsupported() -> str:
    architecture = processors.architecture()
    if architecture not in _NEEDED:
        return f"there is no kernel for {architecture} processors"
    return f"this {architecture} processor reports none of {', '.join(_NEEDED[architecture])}"


def _cpu_feature_groups() -> tuple[str, ...]:
    needed = _NEEDED.get(processors.architecture(), {})
    if jit.target_model().startswith("apple-"):
        return tuple(needed)  # Every Apple arm64 has them; LLVM does not report features there.
    features = jit.host_features()
    return tuple(group for group, names in needed.items() if all(map(features.get, names)))


def host_processor() -> jit.Processor:
    """The host, less what it lacks and the groups that are not to be used.

    Virtual machines hide features that their processor's model has. LLVM goes by the model, so
    every feature that is absent is named: code with AVX-512 would crash without it. These names
    come last, because LLVM then drops what builds upon them too. The text is part of the key under
    which code is kept on disk, so that a machine with fewer features never loads it.

    Raises as `feature_groups` does.
    """
    groups = feature_groups()
    features = jit.host_features()
    present = [f"+{name}" for name in sorted(features) if features[name]]
    absent = [f"-{name}" for name in sorted(features) if not features[name]]
    absent += _disabled_features(groups)
    return jit.Processor(jit.target_model(), ",".join(present + absent))


def _disabled_features(groups: tuple[str, ...]) -> list[str]:
    """What to take from LLVM so that it uses these groups alone. (AVX-512 needs AVX2.)"""
    if groups == ("sse2",):
        return ["-sse3"]
    if "avx512" in groups:
        return []
    without = _DISABLED_FEATURE[processors.architecture()]
    return [f"-{without[g]}" for g in _cpu_feature_groups() if g not in groups and g in without]


def available_backends(algorithm: Algorithm = SHA256) -> tuple[Backend, ...]:
    """What can run here. Raises as `feature_groups` does."""
    groups = feature_groups()
    backends = BACKENDS[processors.architecture()]
    return tuple(b for b in backends if b.groups.issubset(groups) and b.serves(algorithm))


COMPILED_MAX = 256
"""Layouts kept in memory, some 30 KB each: all that one session is ever likely to meet."""


@functools.lru_cache(COMPILED_MAX)
def compiled_object(layout: Layout, backend: Backend, processor: jit.Processor) -> bytes:
    """The code for a layout on a processor; made once."""
    return jit.object_code(backend.module(layout, processors.architecture()), processor)


@functools.lru_cache(COMPILED_MAX)
def compiled_scan(layout: Layout, backend: Backend, processor: jit.Processor) -> Scan:
    """Its scan function; loaded once."""
    return load_scan(compiled_object(layout, backend, processor), processor)


@functools.lru_cache(COMPILED_MAX)
def _two_loads(layout: Layout, backend: Backend, processor: jit.Processor) -> Sequence[Scan]:
    """That function, and the same code in other pages."""
    again = load_scan(compiled_object(layout, backend, processor), processor)
    return compiled_scan(layout, backend, processor), again


class Calibration(msgspec.Struct, frozen=True):
    """Hashes per second of one thread, by back end, on one kind of hash with words of `bits`."""

    rates: dict[str, float]
    bits: int = WORD_BITS

    @property
    def best(self) -> str:
        """The name of the back end to use: the fastest, or a preferred one that is close to it."""
        backends = (backend for backend in chain(*BACKENDS.values()) if backend.bits == self.bits)
        factors = {backend.name: backend.preference for backend in backends}
        return max(self.rates, key=lambda name: self.rates[name] * factors.get(name, 1))


@dataclass(frozen=True, slots=True, eq=False)
class Kernel:
    """The scan function for a layout, and the back end that has generated it."""

    backend: Backend
    scan: Scan


def best_kernel(layout: Layout) -> Kernel:
    """The fastest code for this layout here. Unless it `shares_words`, it is for one version.

    Raises as `feature_groups` does.
    """
    layout, backend, processor = _select_code(layout, _Trial.cached_or_measured)
    return Kernel(backend, compiled_scan(layout, backend, processor))


def first_kernel(layout: Layout) -> Kernel:
    """The same, but a good guess if the calibration is not known yet."""
    layout, backend, processor = _select_code(layout, _Trial.cached)
    return Kernel(backend, compiled_scan(layout, backend, processor))


def retimed_kernel(layout: Layout) -> Kernel:
    """Calibrate again and replace the cached rates. Returns the faster load of the winner."""
    layout, backend, processor = _select_code(layout, _measured_again)
    scan, _ = _fastest_loads([backend], layout, processor)[backend]
    return Kernel(backend, scan)


def _select_code(
    layout: Layout, calibrate: Callable[[_Trial], Calibration | None]
) -> tuple[Layout, Backend, jit.Processor]:
    # Asked for once: code for features that are forbidden meanwhile would make LLVM abort.
    processor, candidates = host_processor(), _candidate_backends(layout.algorithm)
    sample = _calibration_layout(layout.double, layout.algorithm, zeros=layout.zero_words > 0)
    rates = calibrate(_Trial(sample, processor, candidates)) if len(candidates) > 1 else None
    backend = _choose_backend(candidates, layout, rates, processor)
    # A tail or an ending needs no registers for message words.
    if backend in _SHA and (layout.tail_blocks or layout.stem_words):
        backend = _SHA[-1]
    # All longer tails have the same code.
    blocks = min(layout.blocks, BLOCKS_MAX)
    versions = layout.versions if backend.shares_words else 1
    return replace(layout, blocks=blocks, versions=versions), backend, processor


def _choose_backend(
    backends: Sequence[Backend],
    layout: Layout,
    calibrated: Calibration | None,
    processor: jit.Processor,
) -> Backend:
    named = {backend.name: backend for backend in backends if backend.fits(layout)}
    if layout.stem_words:  # No calibration has stems, from which vectors gain more than SHA code.
        named = {name: backend for name, backend in named.items() if backend.is_ternary} or named
    if calibrated:
        rates = {name: calibrated.rates.get(name, 0) for name in named}
        return named[Calibration(rates, calibrated.bits).best]
    usual = (*_USUAL_OF_MODEL.get(processor.model, ()), *_USUAL)
    return next(named[name] for name in (*usual, *named) if name in named)


def shares_words() -> bool:
    """Whether this processor has code that hashes several versions of a header with less work."""
    try:
        backends = available_backends()
    except KernelUnavailable:
        return False
    # SHA instructions alone share nothing, and are faster than vectors that do.
    return any(b.streams for b in backends) or all(b.shares_words for b in backends)


def calibration(double: bool, algorithm: Algorithm = SHA256) -> Calibration:
    """The rates on a single or double hash, from memory, from the cache, or measured now."""
    layout = _calibration_layout(double, algorithm)
    return _Trial(layout, host_processor(), _candidate_backends(algorithm)).cached_or_measured()


def usual_rate() -> float:
    """Hashes per second of the `first_kernel`. Only a long search is worth a calibration."""
    trial = _Trial(
        _calibration_layout(False, SHA256), host_processor(), _candidate_backends(SHA256)
    )
    known = trial.cached()
    backend = _choose_backend(trial.candidates, trial.layout, known, trial.processor)
    return (known or trial._replace(candidates=(backend,)).cached_or_measured()).rates[backend.name]


class _Trial(NamedTuple):
    """All that a calibration depends on."""

    layout: Layout
    processor: jit.Processor
    candidates: tuple[Backend, ...]

    @property
    def key(self) -> str:
        return repr((self, jit.compiler_version(), jit.OPTIONS))

    def cached(self) -> Calibration | None:
        """The calibration from memory or from the cache."""
        if self not in _calibrations:
            with contextlib.suppress(msgspec.DecodeError):
                cached = read_cache("rates", self.key) or b""
                _calibrations[self] = msgspec.json.decode(cached, type=Calibration)
        return _calibrations.get(self)

    def cached_or_measured(self) -> Calibration:
        """The known calibration, or a new one."""
        with _calibrating:
            return self.cached() or self.measured()

    def measured(self) -> Calibration:
        """A new calibration, which replaces the known one."""
        with _calibrating:
            _calibrations[self] = _time_backends(self.candidates, self.layout, self.processor)
            write_cache("rates", self.key, msgspec.json.encode(_calibrations[self]))
            return _calibrations[self]


_calibrations: dict[_Trial, Calibration] = {}
_calibrating = free_in_forks(threading.RLock())

_measured_again = functools.cache(_Trial.measured)
"""Once in a process is enough for all layouts that share a calibration."""


def _candidate_backends(algorithm: Algorithm) -> tuple[Backend, ...]:
    """If only SHA instructions are allowed, other functions get the vectors of every model."""
    backends = available_backends(algorithm) or tuple(
        backend
        for backend in BACKENDS[processors.architecture()]
        if backend.group in ("sse2", "neon") and backend.serves(algorithm)
    )
    groups = {backend.group for backend in backends}
    narrow = [group for group in _WIDEST_FIRST if group in groups][1:]
    if "sha" in groups:
        narrow.append("sse2")
    return tuple(b for b in backends if b.streams or b.group not in narrow)


def _calibration_layout(double: bool, algorithm: Algorithm, *, zeros: bool = True) -> Layout:
    """A block header, or a message of some twenty bytes and a decimal nonce.

    Only some back ends skip `zero_words`, so layouts without them have their own calibration.
    """
    vary, algorithm = (3,) if double else (6,), algorithm.whole
    layout = Layout(1, vary, double, double, algorithm=algorithm, has_parts=algorithm.is_linear)
    return replace(layout, zero_words=algorithm.zero_words(_CALIBRATION_BYTES)) if zeros else layout


def _time_backends(
    backends: Sequence[Backend], layout: Layout, processor: jit.Processor
) -> Calibration:
    fastest = _fastest_loads(backends, layout, processor)
    return Calibration({b.name: rate for b, (_, rate) in fastest.items()}, layout.algorithm.bits)


def _fastest_loads(
    backends: Sequence[Backend], layout: Layout, processor: jit.Processor
) -> Mapping[Backend, tuple[Scan, float]]:
    """For each back end, the faster load of its code, and the lanes that it scans in a second."""
    loads = {backend: _two_loads(layout, backend, processor) for backend in backends}
    rates = _time_scans([*chain(*loads.values())])
    fastest = {backend: max(scans, key=rates.__getitem__) for backend, scans in loads.items()}
    return {backend: (scan, rates[scan]) for backend, scan in fastest.items()}


def _time_scans(scans: Sequence[Scan]) -> dict[Scan, float]:
    # The seconds of one row. The first run loads pages, and another may be interrupted.
    probes = {scan: min(_time_scan(scan, 1) for _ in range(3)) for scan in scans}
    rates = {scan: [_CALIBRATION_LANES / seconds] for scan, seconds in probes.items()}
    rows = {
        scan: min(math.ceil(CALIBRATION_SECONDS / seconds), _CALIBRATION_ROWS_MAX)
        for scan, seconds in probes.items()
        if seconds < _HOPELESS_FACTOR * min(probes.values())
    }
    for _ in range(CALIBRATION_ROUNDS):
        for scan, count in rows.items():
            rates[scan].append(_CALIBRATION_LANES * count / _time_scan(scan, count))
    return {scan: sorted(runs)[len(runs) // 2] for scan, runs in rates.items()}


@functools.cache
def _zero_table() -> Words:
    """Room for each table. It is written, since all unwritten pages are one page in the cache."""
    table = aligned_words((_CALIBRATION_LANES + BATCH_MAX) * DERIVED_COLUMNS_MAX)
    ctypes.memset(table, 0, ctypes.sizeof(table))
    return table


def _time_scan(scan: Scan, rows: int) -> float:
    """Seconds that a scan without candidates takes; zeros for tables cost the same."""
    halt, zeros = ctypes.c_uint32(0), ctypes.addressof(_zero_table())
    hits = (ctypes.c_uint64 * 2 * _CALIBRATION_REPEATS)()
    job = ScanJob(limit=0, row_stop=rows, lane_stop=_CALIBRATION_LANES)
    job.tail_blocks = job.endings = _CALIBRATION_REPEATS
    job.rows = job.derived = job.tail = zeros
    job.low[:] = [zeros] * len(job.low)
    job.halt, job.hits = ctypes.addressof(halt), ctypes.addressof(hits)
    start, real_start = thread_ns(), time.perf_counter_ns()
    scan(ctypes.byref(job))
    # Some systems count a thread's time in steps of 10 ms or more, so that most runs take none.
    return (thread_ns() - start or time.perf_counter_ns() - real_start or 1) / 1e9
