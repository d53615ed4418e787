"""A pool's trial meets each GPU and all code that the miner's later leases use."""

import pytest

from nonsuch import Puzzle, Shares, Target
from nonsuch.search import choice
from nonsuch.search.code_loader import CodeLoader
from nonsuch.search.cpu.scanners import KernelScanner
from nonsuch.search.gpus import gpus_of
from nonsuch.search.scrypt.scanner import ScryptScanner
from nonsuch.search.searcher import Searcher, search
from nonsuch.work.goals import TrialShares, TriedShares
from tests.search.test_gpus import NONCES, PUZZLE, card, faulty, gpu  # noqa: F401  # fixtures

pytestmark = [pytest.mark.usefixtures("_patient_gpus"), pytest.mark.slow]

LIMIT = Target.from_zero_bits(8)
TINY = NONCES[:8000]


def blind_after_its_check():
    answers = iter([bytes])
    return lambda found: next(answers, lambda found: bytes(len(found)))(found)


def used_gpus(goal, nonces=TINY, **options):
    searcher = Searcher(PUZZLE, nonces, goal, **options)
    searcher.load_code()
    outcome = searcher.run()
    assert outcome.shares == search(PUZZLE, nonces, Shares(LIMIT, goal.until), threads=1).shares
    return len(searcher.gpus)


@pytest.mark.parametrize("threads", [0, 1])
@pytest.mark.parametrize("until", [None, Target.from_zero_bits(11)])
def test_each_gpu_searches_a_lease_of_a_trial_and_a_blind_one_is_left_out(
    gpu,  # noqa: F811
    threads,
    until,
):
    cards = [faulty(gpu, "good", bytes), faulty(gpu, "blind", blind_after_its_check())]
    cards.append(faulty(gpu, "also good", bytes))
    gpus = CodeLoader(lambda _key: tuple(cards))
    assert used_gpus(TrialShares(LIMIT, until, 2**20), threads=threads, gpus=gpus) == 3
    assert [bool(opened.failure) for opened in cards] == [False, True, False]


@pytest.mark.parametrize(("work", "count"), [(1, 0), (2**20, 1)])
def test_a_chosen_gpu_searches_from_the_stage_on_that_has_tried_it(gpu, work, count):  # noqa: F811
    options = {"threads": 0, "gpus": gpus_of("1")}
    assert used_gpus(TrialShares(LIMIT, None, work), **options) == count
    assert used_gpus(TriedShares(LIMIT, None, work), NONCES, **options) == count


def test_a_gpu_that_no_lease_of_the_trial_has_met_stays_out(gpu):  # noqa: F811
    options = {"threads": 0, "gpus": CodeLoader(lambda _key: (faulty(gpu, "new", bytes),))}
    assert used_gpus(TriedShares(LIMIT, None, 2**28), NONCES, **options) == 0
    assert used_gpus(Shares(LIMIT), NONCES, **options) == 1  # as with `--audit 0`


def test_a_gpu_that_joins_unasked_waits_for_the_last_stage(gpu, monkeypatch):  # noqa: F811
    monkeypatch.setattr(choice, "unasked_gpus", lambda: gpus_of("1"))
    for options in {}, {"threads": 1, "gpus": gpus_of("1")}:  # The second is a default miner.
        assert used_gpus(TrialShares(LIMIT, None, 2**20), **options) == 0
        assert used_gpus(TriedShares(LIMIT, None, 2**20), NONCES, **options) == 0
        assert used_gpus(TrialShares(LIMIT, None, 2**28), **options) == 1


@pytest.mark.parametrize(
    ("scanner", "method", "puzzle", "count"),
    [
        (KernelScanner, "_scan_step", PUZZLE, 8000),
        (ScryptScanner, "_scan_batches", Puzzle("trial", hash="scrypt:n=8"), 256),
    ],
)
def test_generated_code_searches_only_from_its_stage_on(
    monkeypatch, scanner, method, puzzle, count
):
    steps, step = [], getattr(scanner, method)
    limit, longer = Target.from_work(count // 32), Target.from_work(count)
    monkeypatch.setattr(scanner, method, lambda *details: steps.append(1) or step(*details))
    for goal, nonces, is_used in (
        (TrialShares(limit, None, 2**20), count, True),
        (TrialShares(limit, None, 1), count, False),
        (TriedShares(longer, None, 1), 32 * count, False),
        (TriedShares(longer, None, 2**20), 32 * count, True),
    ):
        steps.clear()
        search(puzzle, NONCES[:nonces], goal, threads=1)
        assert bool(steps) == is_used, goal
