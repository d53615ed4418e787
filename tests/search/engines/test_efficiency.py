"""More workers find the answer sooner: the real dispatcher, on a cluster in virtual time."""

from __future__ import annotations

import heapq
import math
from concurrent.futures import Executor, Future

import pytest

from nonsuch.search.engines import distributed_search
from nonsuch.search.engines.distributed_search import PieceDispatcher
from nonsuch.search.engines.pieces import Claim
from nonsuch.search.findings import Findings
from nonsuch.work.goals import First, Lowest
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.ranges import RangeSet
from nonsuch.work.target import Target

SHA256, SCRYPT = Puzzle("sooner"), Puzzle("sooner", hash="scrypt")
RATE = 25e6

SCHEDULER_SECONDS = 0.002
WORKER_SECONDS = 0.005
"""What a piece costs the scheduler and its worker, about as with Dask."""


@pytest.fixture(autouse=True)
def _believe_answers(monkeypatch):
    monkeypatch.setattr(distributed_search, "validate_answer", lambda _piece, claim: claim)


class Cluster(Executor):
    """Workers that hash nothing: the first proof is at the nonce `proof`."""

    def __init__(self, rates, round_trip=0.01, proof=-1):
        self.executor, self.round_trip, self.proof = self, round_trip, proof
        self.free = [(0.0, index, rate) for index, rate in enumerate(rates)]
        self.answers = []
        self.now = self.scheduled = 0.0
        self.sent = 0

    def slots(self):
        return len(self.free)

    workers = slots

    def halt(self, job):
        pass

    def submit(self, _perform, piece):
        found = Proof(piece.puzzle, self.proof, bytes(32))
        found = found if piece.start <= self.proof < piece.stop else None
        nonces = range(piece.start, self.proof + 1 if found else piece.stop)
        best = Proof(piece.puzzle, piece.start, bytes(32))
        findings = Findings(piece.start, piece.stop, piece.goal, RangeSet([nonces]), best, found)
        self.scheduled = max(self.scheduled, self.now) + SCHEDULER_SECONDS
        free_at, index, rate = self.free[0]
        claim, future = Claim(findings, len(nonces) / rate), Future()
        end = max(free_at, self.scheduled) + WORKER_SECONDS + claim.seconds
        heapq.heapreplace(self.free, (end, index, rate))
        self.sent += 1
        heapq.heappush(self.answers, (end + self.round_trip, self.sent, future, claim))
        return future

    def seconds_for(self, puzzle, nonces, goal):
        """The time of a first search: the dispatcher knows nothing of the workers."""
        search = PieceDispatcher(self, lambda: self.now).start(puzzle, nonces, goal)
        while not search.outcome.done():
            self.now, _, future, claim = heapq.heappop(self.answers)
            if not future.cancelled():
                future.set_result(claim)
        assert not search.outcome.result().stopped
        return self.now


def first_proof_efficiency(rates, seconds, round_trip=0.01, puzzle=SHA256, searches=12):
    """For a target of `seconds` for all workers, with proofs at the quantiles of their law."""
    work = int(sum(rates) * seconds)
    proofs = [int(-work * math.log((index + 0.5) / searches)) for index in range(searches)]
    question = puzzle, range(2**60), First(Target(2**256 // work))
    taken = sum(Cluster(rates, round_trip, proof).seconds_for(*question) for proof in proofs)
    return sum(proofs) / sum(rates) / taken


def range_efficiency(rates, seconds, round_trip=0.01, puzzle=SHA256):
    nonces = range(int(sum(rates) * seconds))
    return seconds / Cluster(rates, round_trip).seconds_for(puzzle, nonces, Lowest())


UNEQUAL = [RATE / 4 * 16 ** (index / 7) for index in range(8)]


@pytest.mark.parametrize(
    ("case", "least"),
    [
        pytest.param(([RATE] * 2, 0.35), 0.8, id="2 workers"),
        pytest.param(([RATE] * 8, 2), 0.85, id="8 workers"),
        pytest.param(([RATE] * 64, 2), 0.75, id="64 workers"),
        pytest.param((UNEQUAL, 2), 0.7, id="rates that differ 16-fold"),
        pytest.param(([RATE] * 8, 2, 0.1), 0.73, id="far away"),
        pytest.param(([12e3] * 8, 0.5, 0.01, SCRYPT), 0.75, id="scrypt"),
        pytest.param(([RATE] * 2, 60), 0.98, id="a long search"),
    ],
)
def test_workers_spend_their_time_on_nonces_that_the_answer_needs(case, least):
    assert first_proof_efficiency(*case) >= least
    assert range_efficiency(*case) >= least


def test_a_proof_ends_the_pieces_of_hundreds_of_workers_without_an_error(caplog):
    assert first_proof_efficiency([RATE] * 256, 8, searches=1) >= 0.7
    assert not caplog.records


def test_an_easy_target_is_one_piece_for_any_number_of_workers():
    cluster = Cluster([RATE] * 64, proof=1000)
    cluster.seconds_for(SHA256, range(2**60), First(Target(2**256 // 1000)))
    assert cluster.sent == 1


def test_a_search_goes_on_if_its_proof_is_much_later_than_expected():
    cluster = Cluster([RATE] * 2, proof=10**6)
    cluster.seconds_for(SHA256, range(2**60), First(Target(2**256 // 1000)))
    assert cluster.sent == 4
