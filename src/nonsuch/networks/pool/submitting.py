"""A pool's client for Python programs: submit a job, watch it, and get the answer.

`nonsuch submit` runs the same core (`networks/pool/client.py`), and judges the answer here.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import random
import secrets
import socket
import ssl
from collections.abc import Callable, Iterator
from functools import partial
from typing import NamedTuple

import msgspec

from nonsuch.errors import LocalError, check_text
from nonsuch.live.driver import Node
from nonsuch.live.run import answered_in_time
from nonsuch.live.solving import check_progress
from nonsuch.live.tcp import STOPPING, Address
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client, request_of
from nonsuch.networks.pool.messages import (
    NAME_CHARACTERS_MAX,
    Hello,
    Submit,
    Withdraw,
)
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.node import FIRST_CONTACT_SECONDS
from nonsuch.protocols import services
from nonsuch.search.asking import first_question, question_of, stop_after, subject_of
from nonsuch.search.engines.loop import run_beside
from nonsuch.search.progress import Progress, search_observer
from nonsuch.search.searcher import run_search
from nonsuch.text.addresses import Place, read_place
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.questions import Question, Subject
from nonsuch.work.shares import UNSEARCHED_ODDS, expected_lower, expected_shares
from nonsuch.work.target import Target

JOB_BYTES = 8
PERSON_BYTES = 16

WITHDRAW_SECONDS = 2.0
"""How long a call that is interrupted tries to tell the pool."""

OWN_SEARCH_SECONDS = 1.05
"""A client searches a range again if a plain loop would take at most this long: a million fast
hashes, which generated code has in some hundredths of a second."""

SUFFIX_BYTE_SECONDS = 4e-9
"""What each byte after the nonce adds to a hash, with the slower functions of `hashlib`."""

CHANCE_DIGITS_MAX = 99
"""A warning names no smaller chance than 1e-99."""

_UNKNOWN_NONCE = ("unknown nonce encoding", "no nonce is written")
"""How pools of earlier releases refuse a puzzle that they do not know."""

_TRUSTED = "the pool and its audits, that {}"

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
        verdict = await asyncio.to_thread(judge, question, proof, place)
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


class Verdict(NamedTuple):
    """In words: what a client has checked of an answer, what it trusts, and why it doubts that."""

    checked: str = ""
    trusted: str = ""
    warning: str = ""

    def joined(self, later: Verdict) -> Verdict:
        """The verdict on several proofs in order: the weaker one counts."""
        if not (self.trusted or later.trusted):
            return self
        trusted = _TRUSTED.format("no proof is left out")
        return Verdict("each hash meets the target", trusted, self.warning or later.warning)


def judge(
    question: Question, proof: Proof | None, place: Place, *, may_search: bool = True
) -> Verdict:
    """Judge an answer that a `Client` has accepted. Raises `LocalError` if a nonce is better."""
    nonces, claim = question.needed(proof), _claim(question, proof)
    if may_search and _loop_seconds(question.puzzle, nonces) <= OWN_SEARCH_SECONDS:
        own = run_search(question.puzzle, nonces, question.goal, threads=1).proof
        if own is not None and own != proof:
            told = "no nonce" if proof is None else f"nonce {proof.nonce}"
            raise LocalError(
                f"the pool at {place}: the pool's answer is wrong: it names {told}, but a search on"
                f" this machine finds nonce {own.nonce}; check its miners, or use another pool"
            )
        return Verdict("a search on this machine gives the same answer")
    doubt = _doubt(question, proof)
    if question.target is not None:
        checked = "the hash meets the target" if proof else ""
    else:
        checked = "" if doubt else "the hash is about as low as a full search makes likely"
    return Verdict(checked, _TRUSTED.format(claim), doubt)


def _loop_seconds(puzzle: Puzzle, nonces: range) -> float:
    function, before, after = puzzle.function, len(puzzle.prefix), len(puzzle.suffix)
    each = function.seconds + function.byte_seconds * (before + after) + SUFFIX_BYTE_SECONDS * after
    return each * (nonces.stop - nonces.start)


def _claim(question: Question, proof: Proof | None) -> str:
    if question.target is None:
        return "this hash is the lowest of the range"
    return f"no {'earlier ' if proof else ''}nonce of the range meets the target"


def _doubt(question: Question, proof: Proof | None) -> str:
    """Why a pool's answer is very likely not the best of its range; empty if it may well be.

    Hashing one nonce cannot show that the others were searched. But if `better` nonces should beat
    the answer on average, a full search finds none of them with a chance of at most e**-better.
    """
    nonces, claim = question.nonces, _claim(question, proof)
    if question.target is not None:
        stop = nonces.stop if proof is None else proof.nonce
        better = expected_shares(stop - nonces.start, question.target)
    else:
        better = 0.0 if proof is None else expected_lower(nonces.stop - nonces.start, proof.rank)
    if math.exp(-better) >= UNSEARCHED_ODDS:
        return ""
    digits = min(int(better / math.log(10)), CHANCE_DIGITS_MAX)
    return (
        f"the chance that {claim} is below 1e-{digits:02}; the pool has probably not searched all"
        " nonces, so check its miners, or use another pool"
    )


def new_job_id() -> str:
    """An id that others cannot guess."""
    return secrets.token_hex(JOB_BYTES)


def check_answered(core: Client, place: Place) -> None:
    """Raise `LocalError` if this client of the pool at `place` has ended with a failure."""
    if core.failure is None:
        return
    # The reason of a failed connection names the place already, and says what to check.
    if str(place) in core.failure:
        raise LocalError(core.failure)
    if core.failure.startswith(_UNKNOWN_NONCE):
        raise LocalError(
            f"the pool at {place} is of an earlier release, and does not know this kind of nonce,"
            f" target or hash function ({core.failure}): update the pool"
        )
    why = f"the pool at {place}: {core.failure}"
    raise LocalError(why if core.heard else f"{why}; check that a pool runs there")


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


# For dashboards and fleets.


async def wait_for_answer(
    job: Submit, host: str, port: int, token: str, observe: Callable[[object], None]
) -> None:
    """Submit a job to a pool and wait for its answer, without a time limit."""
    core = Client(Hello("client", token=token), job, random.Random(), patient=True)
    dial = Address(host, port, lambda: PoolWire(accepts_puzzles=True))
    await Node(core, dial=dial, observe=observe).run()


async def submit_job(job: Submit, pool: Address, token: str) -> None:
    """Give a pool a job, without waiting for its answer.

    Raises `LocalError` if the pool does not take it.
    """
    hello = Hello("client", token=token, name="dashboard")
    core = Client(hello, job, random.Random(), stays=False)
    async with answered_in_time():
        await Node(core, dial=pool).run()
    if core.failure is not None:
        raise LocalError(core.failure)
