"""A search that has run for some seconds recovers from a bad calibration, and from a bad load."""

import ctypes
import itertools
from dataclasses import replace
from functools import cache

import pytest

from nonsuch import Alphabet, Halt, Puzzle, Shares, Target, presets, search
from nonsuch.search import choice, code_loader
from nonsuch.search.cache import CACHE_VARIABLE
from nonsuch.search.cpu import backends
from nonsuch.search.cpu.backends import Calibration
from nonsuch.search.cpu.scanners import KernelScanner
from nonsuch.search.measure import Case, search_rate, serial_part
from nonsuch.search.trace.endings import stems_of
from nonsuch.search.trace.fields import Field
from tests.helpers.threads import finish_loading
from tests.search.test_backends import needs_compiler
from tests.search.test_streams import assert_exact

pytestmark = needs_compiler

PUZZLE = Puzzle(b"Your transaction data", hash="md5")
LAYOUT = Field(PUZZLE, 9).layout


class Machine:
    """Real code with invented rates. The last candidate is the fastest, unless its load is bad."""

    def __init__(self, monkeypatch):
        self.names = [each.name for each in backends._candidate_backends(LAYOUT.algorithm)]
        self.now, self.timings, self.bad_loads = 0.0, 0, set()
        self._monkeypatch, self._rates, two_loads = monkeypatch, {}, backends._two_loads

        def loads(layout, backend, processor):
            scans = two_loads(layout, backend, processor)
            self._rates |= dict.fromkeys(scans, 1e8 * 1.2 ** self.names.index(backend.name))
            return scans

        monkeypatch.setattr(backends, "_two_loads", loads)
        monkeypatch.setattr(backends, "_time_scan", self._seconds)
        monkeypatch.setattr(code_loader, "time", self)

    def monotonic(self):
        return self.now

    def _seconds(self, scan, rows):
        self.timings += 1
        return 2_000 * rows / self._rates[scan] * (3 if scan in self.bad_loads else 1)

    def start_process(self):
        """Forget all but the cache on the disk."""
        self._monkeypatch.setattr(backends, "_calibrations", {})
        self._monkeypatch.setattr(backends, "_measured_again", cache(backends._Trial.measured))
        self.loader = code_loader._KernelLoader()
        self._monkeypatch.setattr(choice, "kernels", self.loader)

    def search(self, seconds, nonces=10**8, ahead=10**10):
        """The kernel after some stripes, and one more when this time has passed."""
        for step in (0, 0, 0, seconds):
            self.now += step
            self.loader.missed(LAYOUT, nonces, ahead)
            finish_loading()
        return self.loader.get(LAYOUT)

    def calibrate_badly(self):
        with self._monkeypatch.context() as patch:
            rates = dict.fromkeys(self.names, 1e7) | {self.names[0]: 1e9}
            patch.setattr(backends, "_time_backends", lambda *_: Calibration(rates))
            backends.best_kernel(LAYOUT)
        self.start_process()


@pytest.fixture
def machine(monkeypatch, tmp_path):
    finish_loading()
    monkeypatch.setenv(CACHE_VARIABLE, str(tmp_path))
    # If an earlier test has asked for it at a real time, the invented clock never reaches that.
    code_loader.general_code.load(LAYOUT.algorithm)
    made = Machine(monkeypatch)
    if len(made.names) == 1:
        pytest.skip("there is no choice here")
    made.start_process()
    yield made
    finish_loading()


def test_a_bad_calibration_is_corrected_for_this_search_and_for_later_processes(machine):
    machine.calibrate_badly()
    assert machine.search(4.9).backend.name == machine.names[0]
    assert machine.timings == 0
    assert machine.search(0.2).backend.name == machine.names[-1]
    machine.start_process()
    assert backends.first_kernel(LAYOUT).backend.name == machine.names[-1]


def test_a_search_leaves_a_bad_load_and_is_timed_only_once(machine):
    unlucky = machine.search(0)
    machine.bad_loads.add(unlucky.scan)
    lucky, timings = machine.search(6), machine.timings
    assert lucky.backend == unlucky.backend
    assert lucky.scan is not unlucky.scan
    assert_exact(KernelScanner(Field(PUZZLE, 9), Halt(), lucky), PUZZLE, range(10**8, 10**8 + 999))
    assert machine.search(600) is lucky
    assert machine.timings == timings


def test_layouts_share_the_new_calibration(machine, monkeypatch):
    machine.search(6)
    monkeypatch.setattr(backends, "_time_backends", lambda *_: pytest.fail("a third calibration"))
    assert backends.retimed_kernel(replace(LAYOUT, vary=(2,))).backend.name == machine.names[-1]


def test_a_good_load_is_kept(machine):
    kernel = machine.search(0)
    _, other = backends._two_loads(LAYOUT, kernel.backend, backends.host_processor())
    machine.bad_loads.add(other)
    assert machine.search(6).scan is kernel.scan


def test_one_bad_load_does_not_mislead_a_calibration(machine):
    sample = backends._calibration_layout(False, LAYOUT.algorithm)
    fastest = backends._candidate_backends(LAYOUT.algorithm)[-1]
    machine.bad_loads.add(backends.compiled_scan(sample, fastest, backends.host_processor()))
    assert backends.calibration(False, LAYOUT.algorithm).best == fastest.name


def test_the_short_searches_of_a_miner_add_up_and_those_of_a_script_do_not(machine):
    machine.calibrate_badly()
    assert machine.search(3_600, nonces=10**6, ahead=0).backend.name == machine.names[0]
    shards = [machine.search(2, nonces=5 * 10**7, ahead=0) for _ in range(6)]
    assert shards[-1].backend.name == machine.names[-1]


def test_a_running_search_changes_its_code_and_loses_no_share(machine):
    machine.calibrate_badly()
    halt, goal, reports = Halt(), Shares(Target(2**236)), []

    def watch(_progress):
        machine.now += 1
        kernel = machine.loader.get(Field(PUZZLE, 11).layout)
        reports.append(kernel and kernel.backend.name)
        if reports.count(machine.names[-1]) > 2:
            halt.set()

    nonces = range(10**10, 10**11)
    outcome = search(PUZZLE, nonces, goal, threads=1, progress=watch, halt=halt)
    assert machine.names[0] in reports
    (covered,) = outcome.covered
    assert outcome.shares == search(PUZZLE, covered, goal).shares
    assert all(goal.limit.admits(PUZZLE.prove(nonce).rank) for nonce in outcome.shares)


def test_no_measurement_is_disturbed_by_a_new_calibration(machine, monkeypatch):
    """`serial_part` would take the calls of the calibration for those of the search."""
    machine.calibrate_badly()
    monkeypatch.setattr(machine, "monotonic", itertools.count(step=10).__next__)
    case = Case(PUZZLE, 10**8)
    monkeypatch.setattr(code_loader, "start_if_allowed", lambda _: pytest.fail("a new thread"))
    assert search_rate(case, 0.05) > 0
    assert machine.loader.get(LAYOUT).backend.name == machine.names[-1]
    assert serial_part(case, 0) > 0


def test_the_two_loads_lie_in_different_pages():
    backend = backends.first_kernel(LAYOUT).backend
    scans = backends._two_loads(LAYOUT, backend, backends.host_processor())
    first, second = (ctypes.cast(scan.__wrapped__, ctypes.c_void_p).value for scan in scans)
    assert abs(first - second) >= 4_096


@pytest.mark.slow
def test_the_code_for_every_kind_of_layout_can_be_timed():
    """Each has tables or loops that the sample of a calibration lacks."""
    split = Field(Puzzle(bytes(58)), 9)
    layouts = [
        Field(Puzzle(bytes(21), suffix=bytes(300)), 9).layout,
        Field(Puzzle(bytes(21), suffix=bytes(1_000), hash="sha3_256"), 9).layout,
        Field(Puzzle(bytes(3), Alphabet("ba", 20, 24), hash="sha1"), 21).layout,
        replace(split.layout, stem_words=stems_of(split, 10**9).layout.vary),
        replace(Field(presets.bitcoin(bytes(76)), 4).layout, versions=4),
    ]
    assert len(layouts[2].vary) == 3
    for layout in layouts:
        fitting = [
            each
            for each in backends.available_backends(layout.algorithm)
            if each.fits(layout) and (each.shares_words or layout.versions == 1)
        ]
        timed = backends._fastest_loads(fitting, layout, backends.host_processor())
        assert min(rate for _, rate in timed.values()) > 0
