"""The role `pool`: the checker plays its client and its miners."""

from __future__ import annotations

from nonsuch.checking import Advice, Role, Trial, Wrong, step
from nonsuch.networks.pool.check.crew import FALSE_HASH, PAUSE_SECONDS, Crew, Fate, Job
from nonsuch.networks.pool.check.talk import LAST, SILENCE_SECONDS, TEXT, WINNER, hash_of
from nonsuch.networks.pool.liteminer.gob import Kind, Message

WIDE = 10**7
"""Twice the jobs of the task's own competition, so every pool divides it."""


class Pool(Role):
    """A pool of LiteMiner."""

    arguments = ("-p", "{port}")
    together = 4

    def __init__(self) -> None:
        self._has_fields = True

    @step("The client gets the lowest hash of all results", weight=3)
    async def answer(self, trial: Trial) -> None:
        """The miner with the lowest hash is the last one to report."""
        crew, job = await Crew(trial).start(), Job(TEXT, LAST, "is slow")
        answer = await _solved(crew, job, "With two miners")
        self._has_fields = not (fault := _fault_in_fields(job, answer))
        if fault:
            raise Wrong(fault, sent=_transaction(job), came=str(answer), goes_on=True)

    @step("Two miners get different parts of a large job", answer, weight=2)
    async def shares(self, trial: Trial) -> None:
        """A pool may count its miners when the job comes, so a second try gives it more time."""
        try:
            one, other = await _first_requests(trial, PAUSE_SECONDS)
        except Wrong:
            one, other = await _first_requests(trial, 2.0)
        # A pool may give a small interval to two miners, to compare their results.
        if min(one.upper, other.upper) - max(one.lower, other.lower) > WIDE // 4:
            raise Wrong(
                "Both miners get the same nonces. The task divides the job among them.",
                sent=str(Message(Kind.TRANSACTION, TEXT, upper=WIDE)),
                came=f"{one}\n{other}",
            )

    @step("The nonces end with N, which counts too", answer)
    async def last_nonce(self, trial: Trial) -> None:
        """First N + 1 has the lowest hash, and then N."""
        crew = await Crew(trial).start()
        await _solved(crew, Job(TEXT, WINNER - 1, beyond=1), f"With N = {WINNER - 1}")
        job, when = Job(TEXT, WINNER), "If N has the lowest hash"
        try:
            await _solved(await Crew(trial).start(), job, when)
        except Wrong:
            if not (ends := [each for each in job.requests if each.upper == WINNER]):
                raise
            await _solved(await Crew(trial).start(), Job(TEXT, WINNER, hashes_upper=True), when)
            raise Advice(
                "Your last interval has Upper = N, so N counts only if a miner also hashes Upper."
                " The course's miners stop before it: send Upper = N + 1.",
                sent=_transaction(job),
                came=str(ends[0]),
            ) from None

    @step("A job with N = 0 has the answer 0", last_nonce)
    async def zero(self, trial: Trial) -> None:
        """The only hash is above 2**63."""
        await self._exact(await Crew(trial).start(), Job("cherry", 0), "With N = 0")

    @step("A second job gets its own answer", answer)
    async def second_job(self, trial: Trial) -> None:
        """The first job has the lower hash."""
        crew = await Crew(trial).start()
        await _solved(crew, Job(TEXT, LAST), "With two miners")
        await trial.pause(PAUSE_SECONDS)
        await self._exact(crew, Job("pear", LAST), "In a second job")

    @step("The work of a miner that disconnects is reassigned", answer, weight=2)
    async def crash(self, trial: Trial) -> None:
        """The miner with the lowest hash closes its connection."""
        await _survived(trial, "leaves", "After a miner has left with its interval")

    @step("The work of a miner that is silent for 3 s is reassigned", crash, weight=2)
    async def hang(self, trial: Trial) -> None:
        """Its connection stays open."""
        when = f"After a miner with an interval was silent for {SILENCE_SECONDS:g} s"
        await _survived(trial, "falls silent", when)

    @step("A miner that joins during a job gets work", crash)
    async def newcomer(self, trial: Trial) -> None:
        """No other miner is left to do the work."""
        when = "After the only miner has left and a new one has joined"
        await _survived(trial, "is replaced", when, miners=1)

    @step("A miner's invalid hash does not reach the client", crash, advice=True)
    async def liar(self, trial: Trial) -> None:
        """The task trusts its miners."""
        crew = await Crew(trial).start()
        await _solved(crew, Job(TEXT, LAST, "lies"), "After a miner has sent an invalid hash")

    async def _exact(self, crew: Crew, job: Job, when: str) -> None:
        """Also judge the other fields of the answer, unless `answer` has found fault with them."""
        answer = await _solved(crew, job, when)
        if self._has_fields and (fault := _fault_in_fields(job, answer)):
            raise Wrong(f"{when}, y{fault[1:]}", sent=_transaction(job), came=str(answer))


async def _first_requests(trial: Trial, pause: float) -> list[Message]:
    crew = await Crew(trial).start(pause=pause)
    missing = "Your pool gives no work to one of two idle miners, while the other one mines."
    if await crew.run(Job(TEXT, WIDE, only_hold=True), missing):
        raise Wrong("Your pool answers a large job before any miner has reported a result.")
    return list(crew.held.values())


async def _survived(trial: Trial, fate: Fate, when: str, miners: int = 2) -> None:
    """The task does not say clearly that an idle miner may be silent."""
    job = Job(TEXT, LAST, fate)
    try:
        await _solved(await Crew(trial).start(miners), job, when)
    except Wrong:
        await _solved(
            await Crew(trial, always_beat=True).start(miners), Job(TEXT, LAST, fate), when
        )
        raise Advice(
            f"{when}, your pool finishes the job only if idle miners send StatusUpdate too. The"
            " course's miners send it only while they mine."
        ) from None


async def _solved(crew: Crew, job: Job, when: str) -> Message:
    """The answer to a job. Raises `Wrong` unless it has the right nonce."""
    answer = await crew.run(job, f"{when}, your pool gives the client no answer.")
    assert answer is not None
    if answer.nonce != job.winner:
        text = f"{when}, your pool answers {answer.nonce}, not {job.winner}."
        cause = _cause(crew, job, answer)
        raise Wrong(f"{text} {cause}", sent=_transaction(job), came=str(answer))
    return answer


def _cause(crew: Crew, job: Job, answer: Message) -> str:
    if answer.hash == FALSE_HASH:
        return "It trusts the miner's Hash: hash each reported nonce again."
    if job.text != TEXT and answer.nonce == WINNER:
        return "That was the answer to the first job: forget the lowest hash when a job begins."
    if answer.nonce > job.last:
        return "Your nonce is above N: end the last interval with Upper = N + 1."
    if job.winner in job.searched:
        return "A miner has reported a lower hash: keep the lowest of all results."
    if any(job.winner in job.nonces(each) for each in job.requests):
        if crew.held:
            return "It answers while a miner still mines: wait for the result of every interval."
        return "The interval with the lowest hash is lost: give it to another miner."
    return (
        f"No interval from Lower to Upper - 1 had {job.winner}: hand out all nonces from 0 to N"
        " before you answer."
    )


def _fault_in_fields(job: Job, answer: Message) -> str:
    if answer.data != job.text:
        return f"Your answer has the right nonce, but its Data is not the job's text, {job.text!r}."
    if answer.hash != (right := hash_of(job.text, job.winner)):
        return f"Your answer has the right nonce, but its Hash is not that of the nonce, {right}."
    return ""


def _transaction(job: Job) -> str:
    return str(Message(Kind.TRANSACTION, job.text, upper=job.last))
