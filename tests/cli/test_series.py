"""Several proofs in order: `--count` and `nonsuch.proofs`; and what `solve` checks of them."""

import hashlib
import itertools
import json
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

import nonsuch
from nonsuch import Outcome, RangeSet, Shares, Target
from nonsuch.cli.answer_output import AnswerPrinter, Source
from nonsuch.cli.puzzle_options import TargetOptions, TypedQuestion
from nonsuch.search.proof_series import Series
from nonsuch.work.questions import Subject


@pytest.mark.slow
def test_the_example_of_advent_of_code_2016_day_5(run):
    """The task names the first three indexes for the door "abc", and its password."""
    found = list(itertools.islice(nonsuch.proofs("abc", Target.from_zero_digits(5), hash="md5"), 8))
    assert [proof.nonce for proof in found[:3]] == [3231929, 5017308, 5278568]
    assert "".join(proof.hexdigest[5] for proof in found) == "18f47a30"
    lines = run("solve", "abc", "--hash", "md5", "--zeros", "5", "--count", "8").output.splitlines()
    assert "".join(line.split()[1][5] for line in lines if line.startswith("hash")) == "18f47a30"


@pytest.mark.parametrize("engine", ["threads", "concurrent.futures:ThreadPoolExecutor"])
@pytest.mark.parametrize("zeros", [0, 1, 2])
def test_frequent_proofs_are_those_of_a_plain_loop(run, zeros, engine):
    hashes = ((n, hashlib.sha256(b"x%d" % n).hexdigest()) for n in itertools.count())
    right = itertools.islice((each for each in hashes if each[1].startswith("0" * zeros)), 300)
    done = run("solve", "x", "--zeros", str(zeros), "--count", "300", "--engine", engine, "--json")
    assert [(each["nonce"], each["hash"]) for each in json.loads(done.output)["proofs"]] == [*right]


def test_a_stopped_batch_gives_no_proof_behind_a_gap():
    question = Subject.of("x").ask(Target.from_zero_bits(0))

    def search(nonces, goal):
        if goal != Shares(question.target) or len(nonces) < 5:
            return nonsuch.search(question.puzzle, nonces, goal)
        covered = RangeSet([nonces[:2], nonces[3:]])
        return Outcome(None, None, covered, covered.total, 1.0, True, (*nonces[:2], *nonces[3:]))

    series = Series(question)
    nonces = [proof.nonce for proof in series.proofs(search)]
    before_gap, _behind_gap = series.covered
    assert nonces == list(before_gap)
    assert series.next_nonce == before_gap.stop


@pytest.mark.parametrize("is_json", [False, True])
def test_a_stopped_search_reports_only_the_nonces_before_its_first_gap(capsys, is_json):
    task = TypedQuestion(Subject.of("x"), TargetOptions(zeros=1), None, None, None).task()
    behind_gap = nonsuch.solve("x", zeros=1, start=8)
    stopped = Outcome(behind_gap, behind_gap, RangeSet([range(4), range(8, 99)]), 95, 1.0, True)
    series = Series(task.question, 1)
    AnswerPrinter(task, series, series.proofs(lambda *_: stopped), Source("", "")).print(
        json=is_json
    )
    shown = '"covered":[[0,3]],"hashes":4,' if is_json else "covered  0 to 3\n"
    assert shown in capsys.readouterr().out


def test_a_range_with_too_few_proofs_gives_those_that_it_has(run):
    done = run("solve", "hello", "--zeros", "3", "--upto", "10300", "--count", "2")
    assert (done.code, done.facts["nonce"]) == (1, "10284")
    assert done.errors == "nonsuch: this range has only 1 proof\n"


def test_each_document_has_a_line_of_its_own(run):
    stamps = run("solve", "-p", "hashcash", "anna", "--zero-bits", "8", "--count", "3").output
    assert [run("verify", "-p", "hashcash", each).code for each in {*stamps.split()}] == [0, 0, 0]


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("solve x --upto 9 --count 2", "--count needs a target"),
        ("solve x --zeros 1 --count 0", "--count"),
        ("submit 127.0.0.1:1 x --zeros 1 --count 10001 --detach", "remove --detach"),
    ],
)
def test_a_count_without_a_meaning_is_refused(run, line, why):
    done = run(*line.split())
    assert (done.code, why in done.errors) == (2, True)


class Forger(ThreadPoolExecutor):
    """Workers that report a hash of zeros, and one share too many."""

    def submit(self, function, *arguments):
        def forged():
            answer = function(*arguments)
            if getattr(answer, "shares", ()):
                return answer._replace(shares=tuple(range(*answer.covered[0])))
            return answer._replace(digest=bytes(32)) if hasattr(answer, "digest") else answer

        return super().submit(forged)


@pytest.mark.parametrize("goal", ["--upto 5", "--zero-bits 1 --count 60"])
def test_solve_refuses_a_slow_hash_that_a_worker_has_forged(run, goal):
    done = run("solve", "x", "--hash", "scrypt", *goal.split(), "--engine", f"{__name__}:Forger")
    assert done.code == 2
    assert "does not confirm it" in done.errors
    # The proofs before the forged one are printed already.
    hashes = [line.split()[1] for line in done.output.splitlines() if line.startswith("hash")]
    assert all("0" * 64 < digits < "8" for digits in hashes)
    assert bool(hashes) == ("--count" in goal)


def test_a_proof_is_printed_before_the_next_search_and_then_forgotten(capsys):
    task = TypedQuestion(Subject.of("x"), TargetOptions(zeros=1), None, None, 500).task()
    series, kept = Series(task.question, 500), []

    class Counted(nonsuch.Proof):
        def __del__(self):
            kept.pop()

    def proofs(mark):
        for proof in series.proofs(partial(nonsuch.search, task.puzzle)):
            kept.append(None)
            yield Counted(proof.puzzle, proof.nonce, proof.digest)
            assert mark % proof.nonce in capsys.readouterr().out
            assert len(kept) <= 2, "only the first proof and the latest are in memory"

    for is_json, mark in ((False, "nonce    %d\n"), (True, '"nonce":%d,')):
        series = Series(task.question, 500)
        assert AnswerPrinter(task, series, proofs(mark), Source("", "")).print(json=is_json) == 0


def test_an_error_after_some_proofs_leaves_valid_json(run):
    goal = ("--zero-bits", "1", "--count", "60", "--json")
    done = run("solve", "x", "--hash", "scrypt", *goal, "--engine", f"{__name__}:Forger")
    report = json.loads(done.output)
    assert (done.code, report["stopped"], report["found"]) == (2, True, False)
    assert report["nonce"] == report["proofs"][0]["nonce"]
