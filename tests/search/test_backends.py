"""Choosing code for a processor, keeping it on disk, and doing without."""

import itertools
import os
import re
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from nonsuch import solve
from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.networks.pool.cli.miner import _expected_rate
from nonsuch.search import code_loader
from nonsuch.search.cache import CACHE_VARIABLE, cache_folder, read_cache, write_cache
from nonsuch.search.code_loader import load_kernel
from nonsuch.search.cpu import backends
from nonsuch.search.cpu.backends import (
    BACKENDS,
    FEATURES_VARIABLE,
    Calibration,
    available_backends,
    best_kernel,
    calibration,
    feature_groups,
    host_processor,
)
from nonsuch.search.cpu.lanes import lanes_module
from nonsuch.search.cpu.shaext import shaext_module
from nonsuch.search.llvm import jit
from nonsuch.search.trace.hashes import ALGORITHMS
from nonsuch.search.trace.layouts import Layout
from nonsuch.support.system import processors
from tests.helpers.threads import finish_loading
from tests.search.crossing import cross_assembly, cross_compile

TEXT = Layout(1, (6, 7), double=False, last_word=False)
HEADER = Layout(1, (3,), double=True, last_word=True)


def why_no_kernel() -> str | None:
    try:
        available_backends()
    except KernelUnavailable as reason:
        return str(reason)
    return None


def calls_for_a_nonce(layout: Layout, architecture: str, instruction: str) -> int:
    """How often the loop has this instruction if it hashes one nonce at a time."""
    loop = shaext_module(layout, 1, architecture).partition("next_batch:")[2]
    return loop.count(f"@{instruction}(")


needs_compiler = pytest.mark.skipif(why_no_kernel() is not None, reason=str(why_no_kernel()))


@needs_compiler
def test_features_can_be_restricted_and_unknown_ones_are_refused(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    everything = feature_groups()
    monkeypatch.setenv(FEATURES_VARIABLE, everything[-1])
    assert feature_groups() == (everything[-1],)
    assert {backend.group for backend in available_backends()} == {everything[-1]}
    monkeypatch.setenv(FEATURES_VARIABLE, "mmx")
    with pytest.raises(LocalError, match=f"choose from {everything[0]}"):
        feature_groups()


@pytest.mark.slow
@needs_compiler
def test_what_was_measured_with_all_features_does_not_choose_among_few(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    calibration(True)
    # The first has several back ends; the second is measured only if there is no other.
    for group in feature_groups()[-2:]:
        monkeypatch.setenv(FEATURES_VARIABLE, group)
        names = {backend.name for backend in available_backends()}
        assert calibration(True).rates.keys() == names
        assert best_kernel(HEADER).backend.name in names
        monkeypatch.delenv(FEATURES_VARIABLE)


@needs_compiler
def test_a_kind_of_processor_without_a_kernel_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(processors, "architecture", lambda: "riscv64")
    with pytest.raises(KernelUnavailable, match="there is no kernel for riscv64 processors"):
        feature_groups()


def test_no_features_means_no_kernel(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(FEATURES_VARIABLE, "none")
    with pytest.raises(KernelUnavailable):
        feature_groups()


@needs_compiler
def test_the_fastest_measured_back_end_is_used_and_remembered() -> None:
    finish_loading()  # An earlier search may be calibrating again.
    measured = calibration(double=True)
    assert set(measured.rates) <= {backend.name for backend in available_backends()}
    assert min(measured.rates.values()) > 0
    if len(available_backends()) > 1:
        assert best_kernel(HEADER).backend.name == measured.best
    assert calibration(double=True) == measured
    folder = cache_folder()
    assert folder is not None
    assert list(folder.glob("rates-*"))


@pytest.mark.parametrize("is_stuck", [False, True], ids=["coarse", "and no other clock"])
def test_a_clock_that_moves_in_steps_does_not_mislead_the_calibration(
    is_stuck: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Windows counts the time of a thread 64 times a second (`GetThreadTimes`)."""
    step, now, hashes = 15_625_000, 0, 0
    nanoseconds = {"sha-2": 40, "avx2-8": 10}

    def scan(name: str, job) -> None:
        nonlocal now, hashes
        hashes += job._obj.row_stop * job._obj.lane_stop
        now += job._obj.row_stop * job._obj.lane_stop * nanoseconds[name]

    monkeypatch.setattr(backends, "_two_loads", lambda _, each, __: [partial(scan, each.name)])
    monkeypatch.setattr(backends, "thread_ns", lambda: now - now % step)
    monkeypatch.setattr(time, "perf_counter_ns", lambda: 0 if is_stuck else now)
    candidates = [each for each in BACKENDS["x86_64"] if each.name in nanoseconds]
    measured = backends._time_backends(candidates, HEADER, jit.Processor("", ""))
    assert hashes < 60_000_000
    if not is_stuck:
        assert measured.rates == pytest.approx({"sha-2": 25e6, "avx2-8": 100e6})


def test_several_vectors_must_win_clearly() -> None:
    assert Calibration({"avx512-16": 100, "avx512-32": 101.5}).best == "avx512-16"
    assert Calibration({"avx512-16": 100, "avx512-32": 103.5}).best == "avx512-32"
    assert Calibration({"avx512-16": 100, "avx512-16x2": 101.5}).best == "avx512-16"
    assert Calibration({"avx512-48": 101, "avx512-16x3": 100}).best == "avx512-48"
    assert Calibration({"avx512-8": 100, "avx512-16": 101.5}, bits=64).best == "avx512-8"


@pytest.mark.parametrize(
    ("groups", "name", "measured"),
    [
        ("avx512 avx2 sha sse2", "sha256", {"avx512", "sha", "sha+avx512", "sha+avx2"}),
        ("avx512 avx2 sha sse2", "md5", {"avx512"}),
        ("avx2 sha sse2", "sha256", {"avx2", "sha", "sha+avx2"}),
        ("sha sse2", "sha256", {"sha"}),
        ("sha sse2", "md5", {"sse2"}),
        ("sha", "md5", {"sse2"}),
    ],
)
def test_only_the_widest_vectors_are_measured(groups, name, measured, monkeypatch):
    monkeypatch.setattr(processors, "architecture", lambda: "x86_64")
    monkeypatch.setattr(backends, "feature_groups", groups.split)
    candidates = backends._candidate_backends(ALGORITHMS[name])
    assert {each.name.partition("-")[0] for each in candidates} == measured


def test_a_hopeless_back_end_is_only_probed(monkeypatch: pytest.MonkeyPatch) -> None:
    rates, rows = {"sha+avx2": 3e5, "sha-3": 5e7, "avx2-8": 2e7}, Counter()

    def seconds(name, count):
        rows[name] += count
        is_interrupted = (name, rows[name]) == ("sha-3", 2)
        return count * 2_000 / rates[name] + is_interrupted

    monkeypatch.setattr(backends, "_two_loads", lambda _, each, __: [each.name])
    monkeypatch.setattr(backends, "_time_scan", seconds)
    candidates = [each for each in BACKENDS["x86_64"] if each.name in rates]
    measured = backends._time_backends(candidates, HEADER, jit.Processor("", ""))
    assert measured.rates == pytest.approx(rates)
    assert rows["sha+avx2"] == 3
    assert min(rows["sha-3"], rows["avx2-8"]) > 10 * backends.CALIBRATION_ROUNDS


def test_a_candidate_that_wakes_the_vector_units_up_is_still_measured(monkeypatch):
    """On an Ice Lake, the first one had 56 MH/s in place of 249, in 2 calibrations of 60."""
    rates, calls = {"avx512-16": 3.5e8, "avx512-32": 3e8}, itertools.count()

    def seconds(name, count):
        return count * 2_000 / rates[name] * (6.5 if next(calls) < 3 else 1)

    monkeypatch.setattr(backends, "_two_loads", lambda _, each, __: [each.name])
    monkeypatch.setattr(backends, "_time_scan", seconds)
    candidates = [each for each in BACKENDS["x86_64"] if each.name in rates and each.bits == 32]
    measured = backends._time_backends(candidates, HEADER, jit.Processor("", ""))
    assert measured.rates == pytest.approx(rates)


@needs_compiler
def test_only_a_long_search_calibrates_and_later_ones_use_the_result(monkeypatch) -> None:
    names = [each.name for each in backends._candidate_backends(TEXT.algorithm)]
    if len(names) == 1:
        pytest.skip("there is no choice here")
    monkeypatch.setattr(backends, "_calibrations", {})
    monkeypatch.setattr(backends, "read_cache", lambda *_: None)
    monkeypatch.setattr(backends, "write_cache", lambda *_: None)
    guess = backends.first_kernel(TEXT).backend.name
    other = next(name for name in names if name != guess)
    monkeypatch.setattr(backends, "_time_backends", lambda *_: Calibration({guess: 1, other: 2}))

    def chosen(loader, ahead):
        loader.missed(TEXT, 1, ahead)
        finish_loading()
        return loader.get(TEXT).backend.name

    loader = code_loader._KernelLoader()
    assert [chosen(loader, n) for n in (10**9, 3 * 10**7, 10**9)] == [guess, guess, other]
    assert chosen(code_loader._KernelLoader(), 10**6) == other


@pytest.mark.parametrize(
    ("assembly", "best"), [(1.2, "sha+avx2"), (0.95, "sha+avx2"), (0.85, "sha-4")]
)
def test_the_fastest_wins_and_the_assembly_loop_a_close_result(assembly: float, best: str) -> None:
    assert Calibration({"sha-3": 0.99, "sha-4": 1.0, "sha+avx2": assembly}).best == best


@pytest.mark.slow
@needs_compiler
@pytest.mark.parametrize("layout", [TEXT, HEADER])
def test_arm64_code_compiles_to_its_sha_and_neon_instructions(layout: Layout) -> None:
    """Compiled, not run: there is no such processor here."""
    processor = jit.Processor("cortex-a72", "+neon,+sha2")
    for backend in (each for each in BACKENDS["aarch64"] if each.fits(layout)):
        module = backend.module(layout, "aarch64")
        if (layout, backend.group) == (TEXT, "sha"):  # The same code, compiled once more.
            code = cross_compile(module, "aarch64-unknown-linux-gnu", processor)
            assert code.startswith(b"\x7fELF")
        assembly = cross_assembly(module, "aarch64-unknown-linux-gnu", processor)
        if backend.group == "sha":
            # LLVM leaves out the very last one where only the other half of the state is asked for.
            census = calls_for_a_nonce(layout, "aarch64", "llvm.aarch64.crypto.sha256h")
            assert assembly.count("sha256h\t") >= (census - layout.last_word) * backend.ways
        else:
            assert "v0.4s" in assembly or ".4s" in assembly


@pytest.mark.slow
@needs_compiler
@pytest.mark.parametrize(("layout", "ways"), [(TEXT, 2), (HEADER, 1)])
def test_avx512_code_uses_rotations_and_ternary_logic(layout: Layout, ways: int) -> None:
    """512-bit registers, `vprord` and `vpternlogd`; nothing left as shift-and-or."""
    module = lanes_module(layout, 16, ways, ternary=True)
    processor = jit.Processor("skylake-avx512", "")
    assembly = cross_assembly(module, "x86_64-unknown-linux-gnu", processor)
    assert assembly.count("vpternlogd") > 300 * ways
    assert assembly.count("vprord") > 500 * ways
    assert "vpslld" not in assembly
    assert "%ymm" not in assembly.replace("vmovd", "")


@pytest.fixture
def virtual_machine(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """A machine that says its model is Zen 4, and hides AVX-512 and BMI2 from its guests."""
    from llvmlite import binding

    shown = {
        name: has and not name.startswith(("avx512", "bmi2"))
        for name, has in binding.get_host_cpu_features().items()
    }
    known = (jit.host_model, jit.host_features)
    with monkeypatch.context() as patch:
        patch.setattr(binding, "get_host_cpu_name", lambda: "znver4")
        patch.setattr(binding, "get_host_cpu_features", lambda: shown)
        for each in known:
            each.cache_clear()
        yield
    for each in known:
        each.cache_clear()


on_x86 = pytest.mark.skipif(processors.architecture() != "x86_64", reason="about AVX-512")


@on_x86
@needs_compiler
@pytest.mark.usefixtures("virtual_machine")
def test_a_machine_that_hides_avx512_gets_code_without_it() -> None:
    """Zen 4 has it; a guest that does not see it would die of an illegal instruction."""
    module = lanes_module(TEXT, 8, 1, ternary=False)
    assembly = cross_assembly(module, "x86_64-unknown-linux-gnu", host_processor())
    assert re.findall(r"vprord|vpternlogd|%zmm|%k[0-7]|rorx", assembly) == []


@on_x86
@needs_compiler
def test_code_for_a_machine_is_not_loaded_where_features_are_hidden(
    request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A home folder may be shared, and a virtual machine may move."""
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path))
    module = lanes_module(TEXT, 4, 1, ternary=False)
    earlier = jit.Processor("znver4", host_processor().features.partition(",-")[0])
    jit.object_code(module, earlier)
    request.getfixturevalue("virtual_machine")
    jit.object_code(module, host_processor())
    assert len(list(tmp_path.iterdir())) == 2
    jit.object_code(module, host_processor())
    assert len(list(tmp_path.iterdir())) == 2


def test_an_arm64_processor_is_known_without_proc_cpuinfo() -> None:
    """By AT_HWCAP, whose bits are in Linux's asm/hwcap.h: a Raspberry Pi 4 has no SHA-256."""
    raspberry_pi_4, with_cryptography = 0x887, 0x8FF
    later = {"sha3": False, "sve": False, "sve2": False}
    assert processors.arm64_features(raspberry_pi_4) == {"neon": True, "sha2": False, **later}
    assert processors.arm64_features(with_cryptography) == {"neon": True, "sha2": True, **later}


@needs_compiler
def test_sha_code_spends_one_instruction_on_two_rounds() -> None:
    # 64 rounds less the three before the nonce, and 62 of the second hash.
    assert calls_for_a_nonce(HEADER, "x86_64", "llvm.x86.sha256rnds2") == 31 + 31
    assert "sha256rnds2" in shaext_module(HEADER, 3, "x86_64")


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty cache."""
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path / "cache"))
    made = cache_folder()
    assert made is not None
    return made


SCAN = """
from nonsuch import presets
from nonsuch.search.halt import Halt
from nonsuch.search.trace.fields import Field
from nonsuch.search.cpu.scanners import KernelScanner
puzzle = presets.plain(b"Your transaction data")
for width, start in ((6, 100_000), (7, 1_000_000)):  # Each has code of its own.
    scanner = KernelScanner(Field(puzzle, width), Halt())
    print(min(scanner.candidates(start, start + 900_000, lambda: 2**16), key=puzzle.digest))
"""
LOWEST = "496599\n1449651\n"
"""By a plain loop over `hashlib`."""


@pytest.mark.slow
@needs_compiler
def test_cache_entries_copied_over_each_other_are_made_again(
    folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(FEATURES_VARIABLE, feature_groups()[-1])  # Less to compile.
    assert run_python(SCAN).stdout == LOWEST
    made = {file: file.read_bytes() for file in sorted(folder.iterdir())}
    assert len(made) > 1
    contents = list(made.values())
    for file, other in zip(made, [*contents[1:], contents[0]], strict=True):
        file.write_bytes(other)
    assert run_python(SCAN).stdout == LOWEST
    assert {file: file.read_bytes() for file in made} == made


@pytest.mark.parametrize(
    "damage",
    [
        pytest.param(lambda entry, _others: entry[:-1], id="truncated"),
        pytest.param(lambda _entry, _others: b"", id="empty"),
        pytest.param(lambda entry, _others: entry[:-1] + b"?", id="changed"),
        pytest.param(lambda entry, _others: entry + b"?", id="longer"),
        pytest.param(lambda _entry, others: others[0], id="of another key"),
        pytest.param(lambda _entry, others: others[1], id="of another kind"),
    ],
)
def test_a_damaged_or_foreign_cache_entry_is_not_used(folder: Path, damage) -> None:
    write_cache("code", "one", b"content")
    (file,) = folder.iterdir()
    write_cache("code", "another", b"content")
    write_cache("rates", "one", b"content")
    others = [each.read_bytes() for each in sorted(folder.iterdir()) if each != file]
    assert read_cache("code", "one") == b"content"
    file.write_bytes(damage(file.read_bytes(), others))
    assert read_cache("code", "one") is None
    assert read_cache("code", "another") == read_cache("rates", "one") == b"content"
    write_cache("code", "one", b"content")
    assert read_cache("code", "one") == b"content"


@pytest.mark.posix
def test_a_cache_that_other_users_may_write_to_is_not_used(folder: Path) -> None:
    write_cache("code", "one", b"content")
    folder.chmod(0o777)
    assert cache_folder() is None
    assert read_cache("code", "one") is None


def test_the_cache_can_be_off_or_impossible(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(CACHE_VARIABLE, "off")
    write_cache("code", "one", b"content")
    assert read_cache("code", "one") is None
    (tmp_path / "file").write_text("in the way")
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path / "file" / "cache"))
    write_cache("code", "one", b"content")
    assert read_cache("code", "one") is None


@pytest.mark.skipif(sys.platform == "win32", reason="it has no limit on the size of a file")
def test_a_disk_without_room_keeps_no_part_of_an_entry(folder: Path) -> None:
    import resource

    before, most = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1_000, most))
    try:
        write_cache("code", "one", bytes(2_000))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (before, most))
    assert not list(folder.iterdir())


@pytest.mark.posix
def test_a_user_without_a_home_searches_without_a_cache_and_is_told_once() -> None:
    """As in a container whose user has no line in /etc/passwd."""
    ran = run_python(
        "import logging, os, pwd\n"
        "for name in ('HOME', 'NONSUCH_CACHE', 'XDG_CACHE_HOME'): os.environ.pop(name, None)\n"
        "def missing(_number): raise KeyError\n"
        "pwd.getpwuid = missing\n"
        "from nonsuch.search.cache import cache_folder, read_cache, write_cache\n"
        "logging.basicConfig(level=logging.INFO)\n"
        "write_cache('code', 'one', b'content')\n"
        "print(cache_folder(), read_cache('code', 'one'))"
    )
    assert ran.stdout == "None None\n"
    assert ran.stderr.count("compiled code is not kept") == ran.stderr.count("\n") == 1


def test_the_cache_forgets_its_oldest_entries_and_leaves_other_files(folder: Path) -> None:
    (folder / "thesis.pdf").write_bytes(bytes(17 * 2**20))
    (folder / f"{'0' * 32}.o").write_bytes(b"an entry of an earlier version")
    for file in folder.iterdir():
        os.utime(file, (0, 0))
    for number in range(5):
        write_cache("code", str(number), bytes(4 * 2**20 - 32))
    assert read_cache("code", "0") is None
    assert read_cache("code", "4") is not None
    assert [file.name for file in folder.iterdir() if file.suffix != ".nonsuch"] == ["thesis.pdf"]


def run_python(code: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True, timeout=100
    )


def test_importing_the_package_loads_neither_compiler_nor_event_loop() -> None:
    shown = run_python(
        "import nonsuch, sys\n"
        "print([m for m in ('llvmlite', 'asyncio', 'click') if m in sys.modules])"
    )
    assert shown.stdout.strip() == "[]"


def test_where_llvmlite_cannot_be_imported_the_answer_is_the_same() -> None:
    """One line says why it is slower; nothing else changes."""
    shown = run_python(
        "import sys; sys.modules['llvmlite'] = None\n"
        "import nonsuch\n"
        "print(nonsuch.solve(b'bradfitz', 400_000, preset='liteminer').nonce)"
    )
    direct = solve(b"bradfitz", 400_000, preset="liteminer")
    assert shown.stdout == f"{direct.nonce}\n"
    assert shown.stderr.count("\n") == 1
    assert "llvmlite cannot be imported" in shown.stderr


@needs_compiler
@pytest.mark.slow
def test_a_new_miner_measures_one_kernel_once(monkeypatch, tmp_path):
    timed, time_backends = [], backends._time_backends
    monkeypatch.setenv("NONSUCH_CACHE", str(tmp_path))
    monkeypatch.setattr(backends, "_calibrations", {})
    monkeypatch.setattr(
        backends, "_time_backends", lambda *trial: timed.extend(trial[0]) or time_backends(*trial)
    )
    assert load_kernel() is None
    assert _expected_rate(2) == 2 * _expected_rate(1) > 0
    assert len(timed) == 1


@pytest.mark.parametrize(
    ("model", "usual"),
    [("znver4", "sha+avx512"), ("znver5", "avx512-16x2"), ("sapphirerapids", "avx512-32")],
)
def test_without_a_calibration_only_zen_4_gets_the_assembly_loop(model, usual):
    """On Zen 5 it has less than half the rate of vectors, and short searches never calibrate."""
    chosen = backends._choose_backend(BACKENDS["x86_64"], TEXT, None, jit.Processor(model, ""))
    assert chosen.name == usual
