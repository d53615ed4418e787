"""A pool's client for Python programs: submit a job, watch it, and get the answer.

`nonsuch submit` runs the same core (`networks/pool/client.py`), and judges the answer here.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import random
import secrets
import socket
import ssl
from collections.abc import Callable, Iterator
from functools import partial

import msgspec

from nonsuch.errors import LocalError, check_text
from nonsuch.live.driver import Node
from nonsuch.live.solving import check_progress
from nonsuch.live.tcp import STOPPING, Address
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client, request_of
from nonsuch.networks.pool.messages import (
    NAME_CHARACTERS_MAX,
    Hello,
    Withdraw,
)
from nonsuch.networks.pool.submitting.requests import check_answered, new_job_id
from nonsuch.networks.pool.submitting.verdicts import judge
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.node import FIRST_CONTACT_SECONDS
from nonsuch.protocols import services
from nonsuch.search.asking import first_question, question_of, stop_after, subject_of
from nonsuch.search.engines.loop import run_beside
from nonsuch.search.progress import Progress, search_observer
from nonsuch.text.addresses import Place, read_place
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.questions import Question, Subject
from nonsuch.work.target import Target

PERSON_BYTES = 16

WITHDRAW_SECONDS = 2.0
"""How long a call that is interrupted tries to tell the pool."""

_NOT_WITHDRAWN = "the job may go on; to end it: nonsuch cancel %s %s"

_log = logging.getLogger(__name__)


def submit(
    pool: str,
    subject: Puzzle | bytes | str,
    target: Target | None = None,
    *,
    upto: int | None = None,
    start: int | None = None,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    token: str = "",
    tls: bool | ssl.SSLContext = False,
    job: str | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> Proof | None:
    """Have the pool at `pool`, `"HOST:PORT"`, search the nonces from `start` to `upto`, inclusive.

    With a `target`, the answer is the first nonce that meets it, or None if no nonce does. With
    `upto` alone it is the lowest hash, and with neither the preset's target counts. `hash` replaces
    the puzzle's function by the one of this name; a pool takes no function of your own.

    The call checks that the answer meets the target. If that takes only a moment, it also searches
    the range itself. Otherwise it trusts the pool that no nonce is better, and logs a warning if
    that is very unlikely.

    `token` is the pool's token or key. `tls` is True for a certificate that the system trusts, or a
    context that trusts another one. `progress=True` shows a bar; a function is called in the
    calling thread about twice a second, and at the end.

    The call tries for 30 seconds to reach the pool. After that, it waits for the answer without a
    limit, also while the pool restarts. If it is interrupted, it withdraws the job. But a job with
    an id of your own, `job`, goes on: the same call fetches its answer later.

    Raises `LocalError` for an invalid job, for a wrong answer, and if the pool refuses the job or
    cannot be reached.
    """
    check_progress(progress)
    return run_beside(
        lambda report: submit_async(
            pool,
            subject,
            target,
            upto=upto,
            start=start,
            preset=preset,
            hash=hash,
            token=token,
            tls=tls,
            job=job,
            progress=report if callable(progress) else progress,
        ),
        progress if callable(progress) else None,
    )


async def submit_async(
    pool: str,
    subject: Puzzle | bytes | str,
    target: Target | None = None,
    *,
    upto: int | None = None,
    start: int | None = None,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    token: str = "",
    tls: bool | ssl.SSLContext = False,
    job: str | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> Proof | None:
    """`nonsuch.submit`, awaited. Cancelling the task withdraws a job without an id of your own."""
    check_progress(progress)
    place = read_place(str(pool), "the pool's address", services.POOL.port)
    question = _question(subject_of(subject, preset, hash), target, start, upto)
    request = request_of(
        question, new_job_id() if job is None else _name(job, "a job's id", least=1)
    )
    address = Address(*place, lambda: PoolWire(accepts_puzzles=True), _context(tls))
    # With a key, the pool lets only the same person withdraw the job.
    person, token = secrets.token_hex(PERSON_BYTES), _name(token, "a token")
    hello = Hello("client", token=token, name=socket.gethostname(), person=person)
    core = Client(hello, request, random.Random(), contact_seconds=FIRST_CONTACT_SECONDS)
    with search_observer(progress, question.puzzle, question.target) as observe:
        watcher = _Watcher(core, place, question, observe)
        try:
            await Node(core, dial=address, observe=watcher).run()
        except BaseException:
            if job is None and not await _withdraw(hello, request.job, address) and core.heard:
                _log.warning(_NOT_WITHDRAWN, place, request.job)
            raise
        check_answered(core, place)
        answer = core.answer
        assert answer is not None, "a client that stays ends with an answer or a failure"
        proof = None if answer.nonce is None else await _proved(question.puzzle, answer.nonce)
        watcher.report(answer.hashes, answer.seconds, proof)
        verdict = await asyncio.to_thread(judge, question, [proof] if proof else [], place)
    if verdict.warning:
        _log.warning("the pool at %s: %s", place, verdict.warning)
    return proof


def submit_proofs(
    pool: str,
    subject: Puzzle | bytes | str,
    target: Target | None = None,
    *,
    upto: int | None = None,
    start: int | None = None,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as in `Puzzle`
    token: str = "",
    tls: bool | ssl.SSLContext = False,
) -> Iterator[Proof]:
    """`nonsuch.proofs` at a pool, with the arguments of `submit`. Each proof is one job."""
    stop = None if upto is None else stop_after(upto)
    _, puzzle, target, nonces = first_question(
        subject_of(subject, preset, hash), target, start, stop
    )
    ask = partial(submit, pool, puzzle, target, upto=nonces.stop - 1, token=token, tls=tls)

    def proofs(start: int) -> Iterator[Proof]:
        while start < nonces.stop and (proof := ask(start=start)):
            yield proof
            start = proof.nonce + 1

    return proofs(nonces.start)


async def _proved(puzzle: Puzzle, nonce: int) -> Proof:
    """A slow function must not stop the event loop, which is the program's own."""
    if puzzle.function.is_slow:
        return await asyncio.to_thread(puzzle.prove, nonce)
    return puzzle.prove(nonce)


def _question(
    subject: Subject, target: Target | None, start: int | None, upto: int | None
) -> Question:
    if target is None and upto is None and (target := subject.target) is None:
        raise LocalError(
            "a job needs an end: pass a target for the first nonce that meets it, or upto=N for the"
            " lowest hash of the nonces up to N"
        )
    question = question_of(subject, target, start, None if upto is None else stop_after(upto))
    question.check()
    return question


def _name(text: object, what: str, least: int = 0) -> str:
    """The text, if the pool's messages have room for it. An error does not show a token."""
    if not isinstance(text, str) or not least <= len(text) <= NAME_CHARACTERS_MAX:
        raise LocalError(f"{what} must be a text of {least} to {NAME_CHARACTERS_MAX} characters")
    check_text(text, what)
    return text


def _context(tls: object) -> ssl.SSLContext | None:
    if isinstance(tls, ssl.SSLContext):
        return tls
    if tls not in (True, False, None):
        raise LocalError(
            f"tls must be True or an SSLContext, not {tls!r:.80}: for a file with a certificate,"
            " write ssl.create_default_context(cafile=…)"
        )
    return ssl.create_default_context() if tls else None


async def _withdraw(hello: Hello, job: str, address: Address) -> bool:
    """Tell the pool that the job is not needed any more. Returns whether the pool has answered."""
    core = Client(hello, Withdraw(job), random.Random())
    with contextlib.suppress(TimeoutError, LocalError):
        async with asyncio.timeout(WITHDRAW_SECONDS):
            await Node(core, dial=address).run()
    return core.heard


class _Watcher(msgspec.Struct, eq=False):
    """Passes the progress of a job on, and logs once why a call waits."""

    _core: Client
    _place: Place
    _question: Question
    _progress: Callable[[Progress], None] | None
    _is_told: bool = False
    _best: Proof | None = None
    _hashing: asyncio.Future[Proof] | None = None

    def __call__(self, fact: object) -> None:
        status = self._core.status
        if isinstance(fact, facts.ConnectionLost) and fact.why != STOPPING:
            self._tell_once(f"{fact.why}; {fact.then}")
        elif isinstance(fact, facts.Progressed) and status and not fact.finished:
            if why := fact.why_waiting:
                self._tell_once(f"{why}; the job waits for one")
            else:
                self._is_told = False
            self.report(status.done, status.seconds, self._latest(status.nonce))

    def _latest(self, nonce: int | None) -> Proof | None:
        """The proof of the best nonce so far. With a slow function, it comes some reports later."""
        _, puzzle, _, nonces = self._question
        if self._progress is None or nonce is None or nonce not in nonces:
            return None
        if not puzzle.function.is_slow:
            return puzzle.prove(nonce)
        if self._hashing is not None and self._hashing.done():
            self._best, self._hashing = self._hashing.result(), None
        if self._hashing is None and (self._best is None or self._best.nonce != nonce):
            self._hashing = asyncio.get_running_loop().run_in_executor(None, puzzle.prove, nonce)
        return self._best

    def report(self, hashes: int, seconds: float, best: Proof | None) -> None:
        """Call `progress` with what the pool says."""
        if self._progress is not None:
            nonces = self._question.nonces
            self._progress(Progress(hashes, nonces.stop - nonces.start, seconds, best))

    def _tell_once(self, text: str) -> None:
        if not self._is_told:
            self._is_told = True
            # A part of the text can be the pool's, and must not move the cursor.
            _log.warning("the pool at %s: %s", self._place, repr(text)[1:-1])
