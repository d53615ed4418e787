"""A client of a pool: it repeats one request until the pool answers, and checks the answer.

The request is a message: submit a job, watch one, withdraw one, or ask for the pool's statistics.
The client sends it again if the pool is silent for a while, and on each new connection. That does
no harm, because the client chose the job's id. An answer is only a nonce: the client checks that it
lies in the range and meets the target. A slow function is left to the driver.
"""

from __future__ import annotations

import math
import random

import msgspec

from nonsuch.core import Caller, Unexpected
from nonsuch.networks.pool import facts, messages
from nonsuch.networks.pool.link import Link
from nonsuch.networks.pool.liteminer import LITEMINER
from nonsuch.node import Connected, Disconnected, Search, Searched, Started
from nonsuch.work.goals import Lowest
from nonsuch.work.puzzle import Proof
from nonsuch.work.questions import Question, Subject

RESEND_SECONDS = 5.0
"""If the pool is silent for this long, the request is sent again. A pool reports a job's progress
twice a second."""

SHORT_JOB_BYTES = 4
"""Random bytes in the id of a dashboard's job: eight hex digits are enough for one pool."""

Wish = messages.Request


def request_of(question: Question, job: str) -> messages.Submit:
    """The message that asks a pool this question."""
    _, puzzle, target, nonces = question
    sent = None if target is None else messages.target_bytes(target)
    return messages.Submit(job, messages.PuzzleForm.of(puzzle), nonces.start, nonces.stop - 1, sent)


def job_for(message: str, upto: int, rng: random.Random) -> messages.Submit:
    """A dashboard's job for the lowest hash of nonces 0 to `upto`."""
    question = Subject.of(message.encode(errors="replace")).ask(None, stop=upto + 1)
    return request_of(question, rng.randbytes(SHORT_JOB_BYTES).hex())


class Client(Caller):
    """The core of a client, whose request is `wish`.

    If `stays`, it waits for the answer, otherwise for the first news of its job. If no pool has
    ever answered, it fails after `contact_seconds`, or keeps trying if `patient`. If a pool has
    answered before and is now gone, it waits for the pool to come back.
    """

    link: Link

    def __init__(
        self,
        hello: messages.Hello,
        wish: Wish,
        rng: random.Random,
        *,
        stays: bool = True,
        patient: bool = False,
        contact_seconds: float = 0.0,
    ) -> None:
        super().__init__()
        self.link = Link(self, hello, rng)
        self._request = wish
        self._stays = stays
        self.contact_seconds = math.inf if patient else contact_seconds
        self._give_up_at = math.inf
        self.failure: str | None = None
        self.status: messages.Status | None = None
        self.answer: messages.Answer | None = None
        self.heard = False
        self._unchecked: messages.Answer | None = None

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
        self._ask()

    def _ask(self) -> None:
        self.link.send(self._request)
        self.at(self.now + RESEND_SECONDS, self._ask)

    def on_disconnected(self, event: Disconnected) -> None:
        """Connect again, unless no pool was there in time."""
        if not self.link.is_of(event):
            return
        self.cancel(self._ask)
        gives_up = not self.heard and self.now >= self._give_up_at
        self.link.told |= gives_up  # The failure is the report.
        self.link.disconnected(event)
        if gives_up:
            self._fail(event.why)
        elif not self.heard:
            self.link.dial_before(self._give_up_at)

    # Answers of the pool.

    def take(self, message: object) -> None:
        """Take an answer."""
        self.at(self.now + RESEND_SECONDS, self._ask)
        self.link.hear()
        self.heard = True
        if self._unchecked is not None:
            return
        match message:
            case messages.Status() as status:
                self._take_status(status)
            case messages.Answer() as answer:
                self._take_answer(answer)
            case messages.Ended(reason=reason):
                if isinstance(self._request, messages.Withdraw) and reason == "withdrawn":
                    self._finish()
                else:
                    self._fail(reason)
            case messages.Report(statistics=statistics):
                self.emit(facts.Reported(statistics))
                self._finish()
            case messages.Refused(reason=reason, final=True):
                self._fail(reason)
            case messages.Refused(reason=reason):
                self.emit(facts.PoolRefused(reason, False))
                self.link.close(reason)
            case messages.Welcome():
                pass
            case _:
                raise Unexpected(message, "from the pool")

    def _take_status(self, status: messages.Status) -> None:
        self.link.settled()
        self.status = status
        if status.is_last and (self._stays or isinstance(self._request, messages.Watch)):
            return  # The answer follows, and says how many nonces were needed.
        self.emit(facts.progress_of(status))
        if not self._stays and not isinstance(self._request, messages.Withdraw):
            self._finish()

    def _take_answer(self, answer: messages.Answer) -> None:
        wish, nonce = self._request, answer.nonce
        if wrong := self._objection(answer):
            self._fail(f"the pool's answer is wrong: {wrong}")
        elif nonce is None or not isinstance(wish, messages.Submit) or wish.target is None:
            self._accept(answer)
        elif (puzzle := wish.puzzle.puzzle()).function.is_slow:
            self._unchecked = answer
            self.do(Search(1, puzzle, range(nonce, nonce + 1), Lowest()))
        else:
            self._judge(answer, puzzle.prove(nonce), wish.target)

    def on_searched(self, event: Searched) -> None:
        """The driver has hashed the answer."""
        wish, answer = self._request, self._unchecked
        if answer is not None and isinstance(wish, messages.Submit) and wish.target is not None:
            proof = Proof(wish.puzzle.puzzle(), event.nonces[0], event.digest)
            self._judge(answer, proof, wish.target)

    def _judge(self, answer: messages.Answer, proof: Proof, target: bytes) -> None:
        if messages.target_of(target, proof.puzzle.origin).admits(proof.rank):
            self._accept(answer)
        else:
            self._fail(f"the pool's answer is wrong: nonce {proof.nonce} does not meet the target")

    def _accept(self, answer: messages.Answer) -> None:
        self.answer = answer
        if self.status is not None:
            done = min(answer.hashes, self.status.total)
            latest = facts.progress_of(self.status)
            self.emit(msgspec.structs.replace(latest, done=done, nonce=answer.nonce, finished=True))
        self.emit(facts.Answered(answer.job, answer.nonce, answer.hashes, answer.seconds))
        self._finish()

    def _objection(self, answer: messages.Answer) -> str:
        """Why the answer is wrong, as far as a client can tell without hashing; else empty."""
        wish = self._request
        if isinstance(wish, messages.Ask) or answer.job != wish.job:
            return "it belongs to another job"
        if not isinstance(wish, messages.Submit):
            return ""
        if answer.nonce is None:
            return "" if wish.target is not None else "it names no nonce, and one must be lowest"
        if not wish.first <= answer.nonce <= wish.last:
            return f"nonce {answer.nonce} is outside the job's range [{wish.first}, {wish.last}]"
        return ""

    def _finish(self) -> None:
        self.link.close("done")
        self.finish()

    def _fail(self, reason: str) -> None:
        self.failure = reason
        job = "" if isinstance(self._request, messages.Ask) else self._request.job
        self.emit(facts.SubmitRefused(job, reason))
        self._finish()

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self.answer is None or self.failure is None
