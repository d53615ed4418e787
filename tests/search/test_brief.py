"""The first tiny searches of a process give what a `Searcher` gives."""

import sys
from dataclasses import replace

import pytest

import nonsuch
from nonsuch import First, Halt, Hex, Lowest, Puzzle, Shares, Target, presets
from nonsuch.search import tiny_search
from nonsuch.search.searcher import Searcher
from nonsuch.search.tiny_search import NONCES_MAX, tiny_outcome

EASY = First(Target.from_zero_bits(8))
ALL = range(2**64)


@pytest.fixture(autouse=True)
def _new_process(monkeypatch):
    """A search that imports the `Searcher` gets the module that the other tests have."""
    module, modules = Searcher.__module__, {*sys.modules}
    monkeypatch.setattr(tiny_search, "sys", type("Sys", (), {"modules": modules - {module}}))
    monkeypatch.setattr(tiny_search, "_nonces_left", NONCES_MAX)


@pytest.mark.parametrize(
    "puzzle",
    [
        Puzzle("hello"),
        Puzzle("hello", Hex(4), " world", "md5", "little", origin=3**161),
        presets.liteminer("hello"),
        presets.peer(100),
    ],
)
@pytest.mark.parametrize("goal", [EASY, Lowest(), First(Target(1))])
@pytest.mark.parametrize("nonces", [range(7, 8), range(128), range(5, 1_290)])
def test_the_outcome_is_that_of_a_searcher(puzzle, goal, nonces):
    outcomes = tiny_outcome(puzzle, nonces, goal), Searcher(puzzle, nonces, goal).run()
    own, expected = (replace(outcome, seconds=0) for outcome in outcomes)
    assert own == expected


def test_a_searcher_gets_all_that_may_take_long():
    assert tiny_outcome(Puzzle("x"), range(NONCES_MAX + 1), Lowest()) is None
    assert tiny_outcome(Puzzle("x"), ALL, First(Target.from_work(NONCES_MAX))) is None
    assert tiny_outcome(Puzzle("x", suffix=bytes(10**5)), ALL, EASY) is None
    assert tiny_outcome(Puzzle("x", hash=lambda text: text[:1] * 9), ALL, EASY) is None
    assert tiny_outcome(Puzzle("x"), range(9), Shares(EASY.target)) is None


def test_a_process_with_many_searches_goes_over_to_generated_code():
    outcomes = [tiny_outcome(Puzzle(f"{n}"), range(NONCES_MAX // 3), Lowest()) for n in range(4)]
    assert [outcome is None for outcome in outcomes] == [False, False, False, True]


def test_a_searcher_finds_the_proof_that_an_unlucky_search_has_not_reached(monkeypatch):
    monkeypatch.setattr(tiny_search, "_nonces_left", 200)
    monkeypatch.setattr(tiny_search, "WORK_FACTOR", 0)
    assert nonsuch.solve("hello", zeros=2).nonce == 227
    assert tiny_search._nonces_left == 0


def test_a_tiny_search_reports_its_end_and_obeys_a_halt():
    reports, halt = [], Halt()
    proof = nonsuch.solve("hello", zeros=2, progress=reports.append)
    assert [(now.hashes, now.best, now.next_nonce) for now in reports] == [(228, proof, 227)]
    assert tiny_search._nonces_left < NONCES_MAX
    halt.set()
    with pytest.raises(nonsuch.SearchStopped):
        nonsuch.solve("hello", zeros=2, halt=halt)
