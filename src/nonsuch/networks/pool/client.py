"""A client of a pool: it repeats one request until the pool answers, and checks the answer.

The request is a message: submit, watch, pause or withdraw a job, or ask for the pool's statistics.
The client sends it again if the pool is silent for a while, and on each new connection. That does
no harm, because the client chose the job's id. An answer has only nonces: the client checks that
they lie in the range and meet the target. A slow function is left to the driver.
"""

from __future__ import annotations

import math
import random
from operator import lt

import msgspec

from nonsuch.core import Caller, Unexpected
from nonsuch.networks.pool import facts, messages
from nonsuch.networks.pool.link import PoolLink
from nonsuch.networks.pool.liteminer import LITEMINER
from nonsuch.node import Connected, Disconnected, Search, Searched, Started
from nonsuch.work.goals import Lowest
from nonsuch.work.puzzle import Proof
from nonsuch.work.questions import Question

RESEND_SECONDS = 5.0
"""If the pool is silent for this long, the request is sent again. A pool reports a job's progress
twice a second."""

SHORT_JOB_BYTES = 4
"""Random bytes in the id of a dashboard's job: eight hex digits are enough for one pool."""

TOO_OLD = "this pool is of an earlier release, and cannot {}: update the pool"

_EARLIER_CAUSES: dict[str, messages.Cause] = {
    "withdrawn": "cancelled",
    "its client disconnected": "cancelled",
    "this pool has no job": "unknown",
    "this job is already done": "done",
    "another person": "forbidden",
    "the job is kept": "aside",
    "job limit": "later",
    "too many requests": "later",
}
"""How the reasons of pools begin that send no cause."""


def cause_of(ended: messages.Ended) -> str:
    """The `messages.Cause`, also if the pool is of an earlier release."""
    causes = (cause for start, cause in _EARLIER_CAUSES.items() if ended.reason.startswith(start))
    return ended.cause or next(causes, "refused")


def answer_fault(answer: messages.Answer, searched: range, count: int, *, has_target: bool) -> str:
    """Why the answer is wrong, as far as a client can tell without hashing; else empty."""
    nonces, first, last = answer.nonces, searched.start, searched.stop - 1
    if not nonces:
        return "" if has_target else "it names no nonce, and one must be lowest"
    if len(nonces) > count or not all(map(lt, nonces, nonces[1:])):
        return f"its {len(nonces)} nonces are too many, or not in ascending order"
    for nonce in (nonces[0], nonces[-1]):
        if not first <= nonce <= last:
            return f"nonce {nonce} is outside the job's range [{first}, {last}]"
    return ""


def request_of(question: Question, job: str, count: int = 1, priority: int = 0) -> messages.Submit:
    """The message that asks a pool this question."""
    _, puzzle, target, nonces = question
    target_bytes = None if target is None else messages.target_bytes(target)
    form = messages.PuzzleForm.of(puzzle)
    return messages.Submit(job, form, nonces.start, nonces.stop - 1, target_bytes, count, priority)


class Client(Caller):
    """The core of a client, whose request is `wish`.

    If `stays`, it waits for the answer, otherwise for the first news of its job. If no pool has
    ever answered, it fails after `contact_seconds`, or keeps trying if `patient`. If a pool has
    answered before and is now gone, it waits for the pool to come back. After a `Schedule` it
    `stays` only until a paused job is at rest.

    If it fails, `cause` is a `messages.Cause`, "wrong" for a wrong answer, or "later" if it has
    reached no pool. `job_version` is that of the pool: with 1, an answer has one proof at most.
    A later pool sends the job's `description` if a `Watch` asks for it.
    """

    link: PoolLink

    def __init__(
        self,
        hello: messages.Hello,
        wish: messages.Request,
        rng: random.Random,
        *,
        stays: bool = True,
        patient: bool = False,
        contact_seconds: float = 0.0,
    ) -> None:
        super().__init__()
        self.link = PoolLink(self, hello, rng)
        self.request = wish
        self._stays = stays
        self.contact_seconds = math.inf if patient else contact_seconds
        self._give_up_at = math.inf
        self.failure: str | None = None
        self.cause = ""
        self.job_version = 1
        self.description: messages.Submit | None = None
        self.status: messages.Status | None = None
        self.answer: messages.Answer | None = None
        self.heard = False
        self._unverified: messages.Answer | None = None
        self._verified = 0
        self.so_far: list[int] = []
        """The first proofs of a job that wants several, as the pool reports them. Not checked."""

    def silent_seconds(self, now: float) -> float:
        """How long the pool has not answered; 0.0 if all is well."""
        return 0.0 if self.has_ended else self.link.silent_seconds(now)

    # The connection to the pool.

    def on_started(self, event: Started) -> None:
        """Connect."""
        self._give_up_at = self.now + self.contact_seconds
        super().on_started(event)

    def on_connected(self, event: Connected) -> None:
        """Send the request."""
        self.heard |= event.wire == LITEMINER  # Such a pool sends no greeting.
        super().on_connected(event)
        if not self._needed_pool_feature:
            self._send_request()

    @property
    def _needed_pool_feature(self) -> str:
        """What an earlier pool could not do. Such a request waits for the pool's welcome."""
        request = self.request
        if isinstance(request, messages.Submit) and request.count > 1 and not self._stays:
            return "find several proofs for a client that does not wait"
        is_schedule = isinstance(request, messages.Schedule)
        return "pause a job or change its priority" if is_schedule else ""

    def _send_request(self) -> None:
        request = self.request
        if isinstance(request, messages.Submit) and self.status is not None:
            request = msgspec.structs.replace(request, again=True)
        self.link.send(request)
        self.at(self.now + RESEND_SECONDS, self._send_request)

    def on_disconnected(self, event: Disconnected) -> None:
        """Connect again, unless no pool was there in time."""
        if not self.link.is_of(event):
            return
        self.cancel(self._send_request)
        self._give_up_at = max(self._give_up_at, self.resumed_at + self.contact_seconds)
        gives_up = not self.heard and self.now >= self._give_up_at
        self.link.told |= gives_up  # The failure is the report.
        self.link.disconnected(event)
        if gives_up:
            self._fail_request(event.why, "later")
        elif not self.heard:
            self.link.dial_before(self._give_up_at)

    # Answers of the pool.

    def take(self, message: object) -> None:
        """Take an answer."""
        self.at(self.now + RESEND_SECONDS, self._send_request)
        self.link.note_message()
        self.heard = True
        if self._unverified is not None:
            return
        match message:
            case messages.Status() as status:
                self._on_status(status)
            case messages.Answer() as answer:
                self._on_answer(answer)
            case messages.Ended() as ended:
                self._on_ended(ended)
            case messages.Report(statistics=statistics):
                self.emit(facts.Reported(statistics))
                self._close_and_finish()
            case messages.Refused(reason=reason, final=True):
                self._fail_request(reason, "refused")
            case messages.Refused(reason=reason):
                self.emit(facts.PoolRefused(reason, False))
                self.link.close(reason)
            case messages.Welcome(job_version=version):
                self._on_welcome(version)
            case messages.Submit() if self.request == messages.Watch(message.job, describe=True):
                self.description = message
            case _:
                raise Unexpected(message, "from the pool")

    def _on_ended(self, ended: messages.Ended) -> None:
        if isinstance(self.request, messages.Withdraw) and ended.reason == "withdrawn":
            self._close_and_finish()
        else:
            self._fail_request(ended.reason, cause_of(ended))

    def _on_welcome(self, job_version: int) -> None:
        self.job_version = job_version
        if not self._needed_pool_feature:
            return
        if job_version < messages.JOB_VERSION:
            self._fail_request(TOO_OLD.format(self._needed_pool_feature), "refused")
        else:
            self._send_request()

    def _on_status(self, status: messages.Status) -> None:
        self.link.settled()
        self.status, request = status, self.request
        if status.proofs_from + len(status.proofs) <= messages.PROOFS_MAX and not status.is_last:
            self.so_far[status.proofs_from :] = status.proofs
        if status.is_last and (self._stays or isinstance(request, messages.Watch)):
            return  # The answer follows, and says how many nonces were needed.
        self.emit(facts.progress_of(status))
        is_scheduled = isinstance(request, messages.Schedule) and status.is_settled
        if is_scheduled or not (self._stays or isinstance(request, messages.Withdraw)):
            self._close_and_finish()

    def _on_answer(self, answer: messages.Answer) -> None:
        sent = self.request
        if isinstance(sent, messages.Ask) or answer.job != sent.job:
            self._reject_answer("it belongs to another job")
        elif not isinstance(sent, messages.Submit):
            self._accept_answer(answer)
        elif fault := answer_fault(
            answer, range(sent.first, sent.last + 1), sent.count, has_target=bool(sent.target)
        ):
            self._reject_answer(fault)
        else:
            self._verify_hashes(sent, answer)

    def _verify_hashes(self, submit: messages.Submit, answer: messages.Answer) -> None:
        """Hash the nonces that are not checked yet; those of a slow function one by one."""
        if submit.target is not None:
            puzzle = submit.puzzle.puzzle()
            for nonce in answer.nonces[self._verified :]:
                if puzzle.function.is_slow:
                    self._unverified = answer
                    self.do(Search(self._verified + 1, puzzle, range(nonce, nonce + 1), Lowest()))
                    return
                if not self._verify_proof(puzzle.prove(nonce), submit.target):
                    return
        self._accept_answer(answer)

    def on_searched(self, event: Searched) -> None:
        """The driver has hashed a nonce of the answer."""
        sent, answer = self.request, self._unverified
        if answer is not None and isinstance(sent, messages.Submit) and sent.target is not None:
            proof = Proof(sent.puzzle.puzzle(), event.nonces[0], event.digest)
            if self._verify_proof(proof, sent.target):
                self._verified += 1
                self._verify_hashes(sent, answer)

    def _verify_proof(self, proof: Proof, target: bytes) -> bool:
        """If the proof misses the target, the client fails."""
        is_met = messages.target_of(target, proof.puzzle.origin).admits(proof.rank)
        if not is_met:
            self._reject_answer(f"nonce {proof.nonce} does not meet the target")
        return is_met

    def _accept_answer(self, answer: messages.Answer) -> None:
        self.answer = answer
        if self.status is not None:
            done = min(answer.hashes, self.status.total)
            latest = facts.progress_of(self.status)
            self.emit(msgspec.structs.replace(latest, done=done, nonce=answer.nonce, finished=True))
        self.emit(facts.Answered(answer.job, answer.nonce, answer.hashes, answer.seconds))
        self._close_and_finish()

    def _reject_answer(self, fault: str) -> None:
        self._fail_request(f"the pool's answer is wrong: {fault}", "wrong")

    def _close_and_finish(self) -> None:
        self.link.close("done")
        self.finish()

    def _fail_request(self, reason: str, cause: str) -> None:
        self.failure, self.cause = reason, cause
        job = "" if isinstance(self.request, messages.Ask) else self.request.job
        self.emit(facts.SubmitRefused(job, reason))
        self._close_and_finish()

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self.answer is None or self.failure is None
