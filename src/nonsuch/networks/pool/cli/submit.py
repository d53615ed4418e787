"""`nonsuch submit`, also for `solve --pool`: send a job to a pool, and wait for the answer."""

from __future__ import annotations

import asyncio
import random
import secrets
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field
from functools import partial
from typing import Annotated

import msgspec

from nonsuch import Goal, LocalError, Outcome, Proof, RangeSet
from nonsuch.cli import EXIT_SIGNAL, options
from nonsuch.cli.access import Access
from nonsuch.cli.answers import Answer, Source
from nonsuch.cli.inputs import MessageMissing
from nonsuch.cli.options import flag
from nonsuch.cli.puzzles import Task, Wanted, read_subject
from nonsuch.cli.terminal import errors, output, printable
from nonsuch.live.driver import Node
from nonsuch.live.person import own_account, own_person
from nonsuch.live.run import run
from nonsuch.networks.pool import facts, messages
from nonsuch.networks.pool.cli.options import LiteMiner, PoolAddress
from nonsuch.networks.pool.cli.progress import job_progress
from nonsuch.networks.pool.client import Client, Wish, request_of
from nonsuch.networks.pool.liteminer import LiteMinerClientWire
from nonsuch.networks.pool.messages import Hello, Submit, target_of
from nonsuch.networks.pool.submitting.requests import check_answered, new_job_id
from nonsuch.networks.pool.submitting.verdicts import Verdict, judge
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.node import FIRST_CONTACT_SECONDS
from nonsuch.search.progress import expected_work
from nonsuch.search.series import Series
from nonsuch.system import quoting
from nonsuch.system.signals import endings_noted
from nonsuch.text.addresses import Place
from nonsuch.text.program import program
from nonsuch.text.words import plural
from nonsuch.work.presets import liteminer as liteminer_puzzle
from nonsuch.work.questions import Question

LOOK_SECONDS = 0.1
"""How often to check for a signal, and whether the pool still answers."""


def submit(
    pool: PoolAddress,
    message: options.Message = None,
    upto: options.Upto = None,
    start: options.Start = None,
    count: options.Count = None,
    zeros: options.Zeros = None,
    zero_bits: options.ZeroBits = None,
    bits: options.Bits = None,
    target: options.TargetText = None,
    difficulty: options.Difficulty = None,
    begins: options.Begins = None,
    ends: options.Ends = None,
    least: options.Least = None,
    equals: options.Equals = None,
    template: options.Template = None,
    preset: options.PresetName = "plain",
    function: options.HashName = None,
    file: options.File = None,
    hexadecimal: options.Hexadecimal = False,
    binary: options.Binary = False,
    detach: Annotated[
        bool, flag("Print the job id without waiting for the answer", "--detach")
    ] = False,
    token_file: options.TokenFile = None,
    key: options.Key = None,
    tls: options.Tls = False,
    tls_ca: options.TlsAuthority = None,
    liteminer: LiteMiner = False,
    json: options.Json = False,
) -> int:
    """With --upto alone, the answer is the nonce with the lowest hash.

    With a target it is the first nonce that meets the target; --count N asks for the first N, with
    one job for each. The exit code is 1 if the range has too few. The command checks the target,
    and searches a short range itself. For a longer one it trusts the pool, and warns if the pool
    has very likely missed a better nonce.

    If the pool cannot be reached, the command tries for 30 seconds; if the connection breaks later,
    it waits for the pool. Ctrl-C does not stop the job, and prints the command that shows its
    answer.

    Example: nonsuch submit 192.0.2.7 "Your transaction data" --upto 1e9
    """
    if liteminer and preset == "plain" and template is None:
        preset = "liteminer"
    try:
        subject = read_subject(
            message, template, preset, file, function, hexadecimal=hexadecimal, binary=binary
        )
    except MessageMissing as error:
        raise LocalError(
            f"{error}; {pool[:80]!r} is taken for the pool's address: nonsuch submit HOST:PORT"
            " MESSAGE"
        ) from None
    wanted = Wanted(zeros, zero_bits, bits, target, difficulty, begins, least, equals, ends)
    task = Task.to_search(subject, wanted, start, upto, count)
    access = Access.found(pool, token_file, key=key, tls=tls, authority=tls_ca)
    if liteminer:
        _check_liteminer(task.question, detach=detach)
    if detach and count not in (None, 1):
        raise LocalError("each job of --count begins at the answer to the last: remove --detach")
    return submit_question(task, access, json=json, detach=detach, liteminer=liteminer)


def submit_question(
    task: Task, access: Access, *, json: bool = False, detach: bool = False, liteminer: bool = False
) -> int:
    """Submit a job for each proof, wait for the answers, and print them. Returns the exit code."""
    series = Series(task.question, task.proofs or 1)
    jobs, proofs = _Jobs(task, access, json, detach, liteminer), list[Proof]()
    try:
        with endings_noted() as jobs.signals:  # Also between two jobs, when no event loop runs.
            proofs.extend(series.proofs(jobs, in_batches=False))
    except (LocalError, KeyboardInterrupt):
        if proofs:  # Those of the earlier jobs may have taken hours.
            series.stopped = True
            Answer(task, series, proofs, jobs.source).print(json=json)
        raise
    has_answer = proofs or not series.stopped
    code = Answer(task, series, proofs, jobs.source).print(json=json) if has_answer else 0
    return EXIT_SIGNAL + jobs.signals[0] if series.stopped and jobs.signals else code


@dataclass
class _Jobs:
    """Has a pool run the searches of a series. A job that goes on without the client stops it."""

    task: Task
    access: Access
    json: bool
    detach: bool
    liteminer: bool
    signals: list[int] = field(default_factory=list)
    answered: int = 0
    job: str = ""
    verdict: Verdict = field(default_factory=Verdict)

    def __call__(self, nonces: range, _goal: Goal) -> Outcome:
        question = self.task.question._replace(nonces=nonces)
        answer = None if self.signals else self._answer(request_of(question, new_job_id()))
        if answer is None:
            return Outcome(None, None, RangeSet(), 0, 0.0, stopped=True)
        proof = None if answer.nonce is None else question.puzzle.prove(answer.nonce)
        # Once one job is trusted, the list of proofs is, and more searches would only take time.
        proofs = [] if proof is None else [proof]
        verdict = judge(question, proofs, self.access.place, may_search=not self.verdict.trusted)
        self.verdict = self.verdict.joined(verdict) if self.answered else verdict
        self.job, self.answered = answer.job, self.answered + 1
        covered = RangeSet([question.needed(proof)])
        return Outcome(proof, proof, covered, answer.hashes, answer.seconds, stopped=False)

    def _answer(self, wish: Submit) -> messages.Answer | None:
        asked = ask_pool(
            wish,
            self.access,
            stays=not self.detach,
            liteminer=self.liteminer,
            contact_seconds=FIRST_CONTACT_SECONDS,
            signals=self.signals,
        )
        if asked.core.answer is not None:
            return asked.core.answer
        if not asked.signal:
            _print_job(wish, self.access, self.task, json=self.json)
        elif asked.reached or not self.answered:
            asked.left(_left_behind(asked, wish, self.access, liteminer=self.liteminer))
            if asked.reached:
                _print_prefix(self.task)
        return None

    @property
    def source(self) -> Source:
        words = f"job {self.job}" if self.answered == 1 else plural(self.answered, "job")
        return Source("pool", words, job=self.job, **self.verdict._asdict())


def _left_behind(asked: Asked, wish: Submit, access: Access, *, liteminer: bool) -> str:
    """What happens to the job after Ctrl-C."""
    if not asked.reached:
        return f"stopped; no pool was reached at {access.place}, so the job was not submitted"
    if liteminer:
        return "stopped; a LiteMiner pool forgets the job"
    command = _status_command(wish, access)
    if asked.progress is None:
        silent = f"stopped; the pool at {access.place} has not answered"
        return f"{silent}, but may have the job; to find out: {command}"
    return f"job {wish.job} goes on; to get the answer: {command} --wait"


def _status_command(wish: Submit, access: Access) -> str:
    """The command that shows the job again, with all options that it needs."""
    return f"{program()} {quoting.join(['status', str(access.place), wish.job, *access.options])}"


class Asked:
    """A request to a pool: the client after its end, and what the pool has answered."""

    def __init__(
        self, core: Client, place: Place, show: Callable[[facts.Progressed | None, float], None]
    ) -> None:
        self.core = core
        self.signal = 0
        self.report = b""
        self.progress: facts.Progressed | None = None
        self.reached = False
        self._place = place
        self._show = show
        self._is_told = False

    def __call__(self, fact: object) -> None:
        """Take a fact of the client."""
        match fact:
            case facts.PoolReached():
                self.reached = True
            case facts.Progressed(finished=True):
                self.progress = fact
            case facts.Progressed():
                self.progress, self._is_told = fact, False
                self._show(fact, 0.0)
            case facts.Reported(statistics=statistics):
                self.report = statistics
            case facts.ConnectionLost(why=why, then=then):
                lost = f"the connection to the pool is lost: {why}; {then}"
                self._tell_once(lost if self.core.heard else self._missing)
            case facts.PoolRefused(reason=why):
                _say(f"{why}; trying again")
            case _:
                pass

    def left(self, text: str) -> int:
        """Print why there is no answer after a signal. Returns the exit code."""
        errors.print(f"nonsuch: {text}")
        return EXIT_SIGNAL + self.signal

    @property
    def _missing(self) -> str:
        seconds = self.core.contact_seconds
        return f"no pool at {self._place} yet; trying for {seconds:g} s"

    async def tell_silence(self, signals: Sequence[int] = ()) -> None:
        """Until there is a signal, show how long the pool has not answered, if that is unusual."""
        clock = asyncio.get_running_loop().time
        while not signals:
            await asyncio.sleep(LOOK_SECONDS)
            silent_seconds = self.core.silent_seconds(clock())
            if silent_seconds:
                self._tell_once(f"the pool at {self._place} does not answer; waiting")
                self._show(self.progress, silent_seconds)

    def _tell_once(self, text: str) -> None:
        """Print why there is no news, unless that was done since the last news."""
        if not self._is_told:
            self._is_told = True
            _say(text)


def _say(text: str) -> None:
    """Print a dim message. A part of it can be the pool's text."""
    errors.print(f"nonsuch: {printable(text)}", dim=True)


def ask_pool(
    wish: Wish,
    access: Access,
    *,
    stays: bool,
    liteminer: bool = False,
    contact_seconds: float = 0.0,
    signals: list[int] | None = None,
) -> Asked:
    """Send one request to a pool, and show the progress. Raises `LocalError` if the pool refuses.

    The first connection is tried for `contact_seconds`. A caller that handles signals itself gives
    the list of `endings_noted`.
    """
    hello = Hello("client", token=access.token, name=own_account(), person=own_person())
    rng = random.Random(secrets.randbits(64))
    core = Client(hello, wish, rng, stays=stays, contact_seconds=contact_seconds)
    wire = LiteMinerClientWire if liteminer else lambda: PoolWire(accepts_puzzles=True)
    address = access.address(wire)
    noting = endings_noted() if signals is None else nullcontext(signals)
    with noting as received, job_progress(_expected_work(wish)) as show:
        asked = Asked(core, access.place, show)
        watch = partial(asked.tell_silence, received)
        run(lambda: Node(core, dial=address, observe=asked), watch, takes_signals=False)
    asked.signal = received[0] if received else 0
    check_answered(core, access.place)
    return asked


def _expected_work(wish: Wish) -> int | None:
    """The average number of hashes until the target is met; None without a target."""
    if not isinstance(wish, Submit) or wish.target is None:
        return None
    puzzle = wish.puzzle.puzzle()
    return expected_work(puzzle, target_of(wish.target, puzzle.origin))


def _check_liteminer(question: Question, *, detach: bool) -> None:
    _, puzzle, target, nonces = question
    if puzzle != liteminer_puzzle(puzzle.prefix[:-1]) or target is not None:
        raise LocalError(
            "a LiteMiner pool only finds the lowest hash of the preset liteminer: use --upto, and"
            " no target, other preset or --hash"
        )
    try:
        puzzle.prefix.decode()
    except UnicodeDecodeError:
        raise LocalError("a LiteMiner pool needs a UTF-8 message, and this one is not") from None
    if nonces.start:
        raise LocalError("a LiteMiner pool always begins at nonce 0: remove --start")
    if detach:
        raise LocalError("a LiteMiner pool drops the job when its client leaves: remove --detach")


def _print_job(wish: Submit, access: Access, task: Task, *, json: bool) -> None:
    if json:
        stamp = {"prefix": task.puzzle.prefix.decode()} if task.question.subject.is_stamp else {}
        output.print(msgspec.json.encode({"job": wish.job, **stamp}).decode())
        return
    output.print(wish.job)
    errors.print(f"nonsuch: to get the answer: {_status_command(wish, access)} --wait")
    _print_prefix(task)


def _print_prefix(task: Task) -> None:
    """`status` shows only the nonce, and no other command knows the random field of a stamp."""
    if task.question.subject.is_stamp:
        prefix = task.puzzle.prefix.decode()
        errors.print(f"nonsuch: the stamp is this text, followed by the nonce: {prefix}")
