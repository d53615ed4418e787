"""The role `pool`: the checker plays its clients and its miners."""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.checking import Advice, Role, Trial, Wrong, history_step, step
from nonsuch.extras.homework.pool import pool_histories
from nonsuch.extras.homework.pool.connection import LAST, SILENCE_SECONDS, TEXT, WINNER
from nonsuch.extras.homework.pool.mock_nodes import PAUSE_SECONDS, MockNodes
from nonsuch.extras.homework.pool.pool_histories import Fail, Failure, Idle, Join, Slow, Submit
from nonsuch.extras.homework.pool.shard_coverage import CheckedJob, PoolRule, fault_in_fields
from nonsuch.networks.pool.liteminer.gob import GobMessage

JOB = CheckedJob(TEXT, LAST)

WIDE = CheckedJob(TEXT, 10**7)
"""Twice the jobs of the task's own competition, so every pool divides it."""


class PoolRole(Role):
    """A pool of LiteMiner."""

    arguments = ("-p", "{port}")
    together = 4 + len(pool_histories.DRAWS)  # The histories mostly wait.
    limits_computing = True

    def __init__(self) -> None:
        self._has_fields = True

    @step("The client gets the lowest hash of all results", weight=3)
    async def answer(self, trial: Trial) -> None:
        """The miner with the lowest hash is the last one to report."""
        rule = PoolRule("With two miners")
        await MockNodes(trial, rule).play(Join(2), Submit(JOB), Slow(WINNER, PAUSE_SECONDS))
        self._has_fields = not (fault := fault_in_fields(JOB, answer := rule.answers[-1]))
        if fault:
            raise Wrong(f"Your {fault}", sent=str(JOB), came=str(answer), goes_on=True)

    @step("Two miners get different parts of a large job", answer, weight=2)
    async def shares(self, trial: Trial) -> None:
        """A pool may count its miners when the job comes, so a second try gives it more time."""
        try:
            first, second = await _collect_first_requests(trial, PAUSE_SECONDS)
        except Wrong:
            first, second = await _collect_first_requests(trial, 2.0)
        # A pool may give a small interval to two miners, to compare their results.
        if min(first.upper, second.upper) - max(first.lower, second.lower) > WIDE.last // 4:
            raise Wrong(
                "Both miners get the same nonces. The task divides the job among them.",
                sent=str(WIDE),
                came=f"{first}\n{second}",
            )

    @step("The nonces end with N, which counts too", answer)
    async def last_nonce(self, trial: Trial) -> None:
        """First N + 1 has the lowest hash, and then N."""
        rule = PoolRule(f"With N = {WINNER - 1}", beyond=1)
        await MockNodes(trial, rule).play(Join(2), Submit(CheckedJob(TEXT, WINNER - 1)))
        job, rule = CheckedJob(TEXT, WINNER), PoolRule("If N has the lowest hash")
        try:
            await MockNodes(trial, rule).play(Join(2), Submit(job))
        except Wrong:
            requests = (request for shards in rule.shards.values() for request in shards.requests)
            if not (ends := [request for request in requests if request.upper == WINNER]):
                raise
            lenient = PoolRule(rule.when, hashes_upper=True)
            await MockNodes(trial, lenient).play(Join(2), Submit(job))
            raise Advice(
                "Your last interval has Upper = N, so N counts only if a miner also hashes Upper."
                " The course's miners stop before it: send Upper = N + 1.",
                sent=str(job),
                came=str(ends[0]),
            ) from None

    @step("A job with N = 0 has the answer 0", last_nonce)
    async def zero(self, trial: Trial) -> None:
        """The only hash is above 2**63."""
        job, rule = CheckedJob("cherry", 0), PoolRule("With N = 0")
        await MockNodes(trial, rule).play(Join(2), Submit(job))
        self._check_other_fields(rule, job)

    @step("A second job gets its own answer", answer)
    async def second_job(self, trial: Trial) -> None:
        """The first job has the lower hash."""
        job, rule = CheckedJob("pear", LAST), PoolRule("With two miners")
        nodes = MockNodes(trial, rule)
        await nodes.play(Join(2), Submit(JOB))
        rule.when = "In a second job"
        await nodes.play(Idle(PAUSE_SECONDS), Submit(job))
        self._check_other_fields(rule, job)

    @step("The work of a miner that disconnects is reassigned", answer, weight=2)
    async def crash(self, trial: Trial) -> None:
        """The miner with the lowest hash closes its connection."""
        when = "After a miner has left with its interval"
        await _test_recovery(trial, when, Join(2), Submit(JOB), Fail(WINNER, Failure.CLOSES))

    @step("The work of a miner that is silent for 3 s is reassigned", crash, weight=2)
    async def hang(self, trial: Trial) -> None:
        """Its connection stays open."""
        when = f"After a miner with an interval was silent for {SILENCE_SECONDS:g} s"
        await _test_recovery(trial, when, Join(2), Submit(JOB), Fail(WINNER, Failure.FALLS_SILENT))

    @step("A miner that joins during a job gets work", crash)
    async def newcomer(self, trial: Trial) -> None:
        """No other miner is left to do the work."""
        when = "After the only miner has left and a new one has joined"
        await _test_recovery(trial, when, Join(), Submit(JOB), Fail(WINNER, Failure.CLOSES), Join())

    @history_step(
        "In random histories, each job is finished and no honest miner is dropped",
        draw=pool_histories.DRAWS,
        count=len(pool_histories.DRAWS),
        weight=3,
    )
    async def histories(self, trial: Trial, history: Sequence[pool_histories.Event]) -> None:
        """They take longest, so they begin at once."""
        await MockNodes(trial, PoolRule(is_strict=True, beyond=1)).play(*history)

    @step("A miner's invalid hash does not reach the client", crash, advice=True)
    async def liar(self, trial: Trial) -> None:
        """The task trusts its miners."""
        rule = PoolRule("After a miner has sent an invalid hash")
        await MockNodes(trial, rule).play(Join(2), Submit(JOB), Fail(WINNER, Failure.LIES))

    def _check_other_fields(self, rule: PoolRule, job: CheckedJob) -> None:
        """Judge the other fields of the answer, unless `answer` has found fault with them."""
        if self._has_fields and (fault := fault_in_fields(job, answer := rule.answers[-1])):
            raise Wrong(rule.sentence(fault), sent=str(job), came=str(answer))


async def _collect_first_requests(trial: Trial, pause_seconds: float) -> list[GobMessage]:
    nodes = MockNodes(trial, PoolRule())
    nodes.pause_seconds = pause_seconds
    await nodes.play(Join(2))
    missing = "Your pool gives no work to one of two idle miners, while the other one mines."
    return await nodes.first_requests(WIDE, missing)


async def _test_recovery(trial: Trial, when: str, *history: pool_histories.Event) -> None:
    """A pool that drops idle miners fails here too, but only `histories` takes points for that."""
    try:
        await MockNodes(trial, PoolRule(when)).play(*history)
    except Wrong:
        await MockNodes(trial, PoolRule(when), always_beat=True).play(*history)
        raise Advice(
            f"{when}, your pool finishes the job only if idle miners send StatusUpdate too. The"
            " course's miners send it only while they mine."
        ) from None
