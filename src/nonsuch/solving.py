"""`nonsuch.solve` and `nonsuch.solve_async`: the command `nonsuch solve` for Python programs.

They read their arguments, and run the same `Solver` as the command. A checkpoint, an engine, a pool
and asyncio take long to import, so each is imported when a call needs it.
"""

from __future__ import annotations

import contextlib
import inspect
import os
from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING, Protocol, Unpack, overload

from nonsuch.errors import LocalError, NoProof, options_to_arguments, shown
from nonsuch.search import message_input
from nonsuch.search.arguments import ARGUMENTS, OptionsBesideUpto, QuestionOptions, question_from
from nonsuch.search.halt import Halt, SearchStopped, SearchTimeout
from nonsuch.search.progress import Progress, search_observer
from nonsuch.search.proof_series import Series
from nonsuch.search.solver import (
    Solver,
    Workers,
    deadline_after,
    easy_answer,
    opened_workers,
    seconds_until,
)
from nonsuch.support.basics.plain_numbers import whole_number
from nonsuch.support.system import forks  # noqa: F401  # A fork must wait for the imports of a first call.
from nonsuch.support.text.encodings import decode_text, read_bytes
from nonsuch.work.hashes import OwnFunction
from nonsuch.work.puzzle import Proof, Puzzle, as_bytes
from nonsuch.work.questions import Question
from nonsuch.work.target import Target

if TYPE_CHECKING:
    import ssl
    from concurrent.futures import Executor
    from pathlib import Path

    from nonsuch.search.checkpointing import Checkpointer
    from nonsuch.search.engines.engine import PieceEngine

type Input = Puzzle | bytes | str | None
type ProgressOption = Callable[[Progress], None] | bool | None
type File = str | os.PathLike[str]


class DaskClient(Protocol):
    """What `engine=` needs of a `distributed.Client`."""

    def nthreads(self) -> object:
        """The threads of each worker."""

    def get_executor(self) -> object:
        """The client as a standard executor."""


class SolveOptions(OptionsBesideUpto, total=False):
    """The keyword arguments of `solve`, but for `count`, which changes the type of its result."""

    file: File | None
    hex: bool
    binary: bool
    threads: int | None
    engine: str | Executor | PieceEngine | DaskClient | None
    device: str | int | None
    insecure: bool
    pool: str | None
    token: str
    tls: bool | ssl.SSLContext
    timeout: float | None
    halt: Halt | None
    progress: ProgressOption
    checkpoint: File | None


@overload
def solve(
    subject: Input = None,
    upto: int | None = None,
    *,
    count: None = None,
    **options: Unpack[SolveOptions],
) -> Proof: ...
@overload
def solve(
    subject: Input = None, upto: int | None = None, *, count: int, **options: Unpack[SolveOptions]
) -> list[Proof]: ...
def solve(
    subject: Input = None,
    upto: int | None = None,
    *,
    start: int | None = None,
    count: int | None = None,
    zeros: int | None = None,
    zero_bits: int | None = None,
    bits: int | str | None = None,
    target: Target | int | str | None = None,
    difficulty: float | None = None,
    begins: str | None = None,
    ends: str | None = None,
    least: int | str | None = None,
    equals: str | None = None,
    highest: bool = False,
    fastest: bool = False,
    template: bytes | str | None = None,
    preset: str = "plain",
    hash: str | OwnFunction | None = None,  # noqa: A002  # as the command names it
    file: File | None = None,
    hex: bool = False,  # noqa: A002  # as the command names it
    binary: bool = False,
    threads: int | None = None,
    engine: str | Executor | PieceEngine | DaskClient | None = None,
    device: str | int | None = None,
    insecure: bool = False,
    pool: str | None = None,
    token: str = "",
    tls: bool | ssl.SSLContext = False,
    timeout: float | None = None,
    halt: Halt | None = None,
    progress: ProgressOption = None,
    checkpoint: File | None = None,
) -> Proof | list[Proof]:
    """Find a nonce, with the options of the command `nonsuch solve`.

    **The question.** `subject` is a message or a `Puzzle`; `file` or `template` can replace it.
    With a target, the answer is the first nonce that meets it. Give at most one of `zeros`,
    `zero_bits`, `bits`, `target`, `difficulty`, `begins`, `ends`, `least` and `equals`; without
    one, the target is that of the `preset`. With `upto` alone, the answer is the nonce with the
    lowest hash, or with `highest=True` the highest; on a tie, the smallest nonce. The range is from
    `start` to `upto`, inclusive. With `count`, the answer is a list of the first proofs, which is
    shorter if the range has too few. If any proof will do, `fastest=True` chooses `start` for the
    highest hash rate; the nonce may then exceed 2**53.
    `hash` is a name such as "sha1" or "scrypt:n=1024", or a function from bytes to bytes.

    **The message.** `file` is read as text, without its last line end; `binary=True` keeps its
    bytes. With `hex=True`, the file or the message has hex digits. A `template` is a text with
    `{nonce}` in it, or "-" for the text of the file.

    **What searches.** `threads` defaults to the processors that this process may use. `engine` is a
    name as for `--engine`, or your own executor or Dask client, which stays open. `device` chooses
    GPUs as `--device` does. With `pool="HOST:PORT"` a pool searches, with `token` and `tls` as for
    `submit`. `insecure=True` allows a Dask cluster on another machine without encryption.

    **A long search.** `progress=True` shows a bar, and a function is called some ten times a
    second. `halt.set()`, from any thread, raises `SearchStopped`; after `timeout` seconds the call
    raises `SearchTimeout`. Both have what was found so far. With `checkpoint=FILE` the search saves
    its progress there, the same call continues it, and its answer removes the file.

    Raises `NoProof` if no nonce of the range meets the target, and `LocalError` for an invalid
    argument.

    >>> proof = nonsuch.solve("hello", zeros=4)
    >>> proof.nonce, proof.hexdigest[:8]
    (60067, '0000e49e')
    >>> nonsuch.solve("hello", upto=999).nonce
    227
    """
    deadline, wanted = deadline_after(timeout), 1 if count is None else _validate_count(count)
    subject, template = _read_message(subject, template, file, is_hex=hex, is_binary=binary)
    options = QuestionOptions(
        start=start,
        upto=upto,
        zeros=zeros,
        zero_bits=zero_bits,
        bits=bits,
        target=target,
        difficulty=difficulty,
        begins=begins,
        ends=ends,
        least=least,
        equals=equals,
        highest=highest,
        fastest=fastest,
        template=template,
        preset=preset,
        hash=hash,
    )
    question = question_from(subject, options, count=None if count is None else wanted)
    is_alone = engine is None and device is None and pool is None and not (insecure or token or tls)
    is_watched = timeout is not None or halt is not None or progress is not None
    only_waits = is_alone and not is_watched and count is None and checkpoint is None
    if only_waits and (easy := easy_answer(question, threads)) is not None:
        return _first_proof_or_raise(easy, question)
    series, own_halt = Series(question, wanted), _linked_halt(halt)
    if pool is not None:
        why = "the pool searches; remove it, or pool"
        _refuse_unused(why, threads=threads, engine=engine, device=device, checkpoint=checkpoint)
        _refuse_unused(why, insecure=insecure or None)
        stopper = Solver(series, halt=own_halt, deadline=deadline)
        is_due = None if halt is None and timeout is None else stopper.must_stop
        proofs = _search_at_pool(series, pool, token, tls, progress, is_due)
        return _answer_or_raise(series, proofs, halt, is_list=count is not None)
    _refuse_unused("it is for a pool; add pool=", token=token or None, tls=tls or None)
    with contextlib.ExitStack() as stack:
        saver = None
        if checkpoint is not None:
            saver, series = _open_checkpoint(checkpoint, question, wanted, subject, fastest)
            stack.enter_context(saver)
        workers = stack.enter_context(_open_workers(engine, threads, device, insecure=insecure))
        rehashes = workers.engine is not None
        proofs = Solver(series, workers, own_halt, deadline, saver, rehashes).all_proofs(progress)
        if saver is not None:
            saver.is_delivered = not series.stopped
    return _answer_or_raise(series, proofs, halt, is_list=count is not None)


@overload
async def solve_async(
    subject: Input = None,
    upto: int | None = None,
    *,
    count: None = None,
    **options: Unpack[SolveOptions],
) -> Proof: ...
@overload
async def solve_async(
    subject: Input = None, upto: int | None = None, *, count: int, **options: Unpack[SolveOptions]
) -> list[Proof]: ...
async def solve_async(
    subject: Input = None,
    upto: int | None = None,
    *,
    count: int | None = None,
    **options: Unpack[SolveOptions],
) -> Proof | list[Proof]:
    """`nonsuch.solve`, awaited. Cancelling the task stops the search.

    The arguments are those of `solve`:

    - the question: `subject`, `file`, `hex`, `binary`, `template`, `preset` and `hash`;
    - the target: `zeros`, `zero_bits`, `bits`, `target`, `difficulty`, `begins`, `ends`, `least`
      or `equals`;
    - the nonces: `start`, `upto`, `count`, `highest` and `fastest`;
    - what searches: `threads`, `engine`, `device`, `insecure`, `pool`, `token` and `tls`;
    - a long search: `timeout`, `halt`, `checkpoint` and `progress`.

    A function for `progress` is called in the event loop.

    >>> import asyncio
    >>> asyncio.run(nonsuch.solve_async("hello", zeros=4)).nonce
    60067
    """
    from nonsuch.live.async_search import run_in_thread, search_turn

    deadline, own_halt = deadline_after(options.get("timeout")), _linked_halt(options.get("halt"))

    def work(progress: ProgressOption, halt: Halt) -> Proof | list[Proof]:
        merged: SolveOptions = {**options, "progress": progress, "halt": halt}
        merged["timeout"] = seconds_until(deadline)
        return solve(subject, upto, count=count, **merged)

    async with search_turn(seconds_until(deadline), options.get("halt")):
        return await run_in_thread(work, options.get("progress"), own_halt)


# So that `help` and a notebook show each argument.
vars(solve_async)["__signature__"] = inspect.signature(solve)


def _search_at_pool(
    series: Series,
    pool: str,
    token: str,
    tls: bool | ssl.SSLContext,
    progress: ProgressOption,
    is_due: Callable[[], bool] | None,
) -> list[Proof]:
    from nonsuch.live.async_search import WorkCancelled, run_until_due, validate_progress
    from nonsuch.networks.pool.submitting import search_series
    from nonsuch.search.engines.background_loop import run_beside

    validate_progress(progress)
    proofs: list[Proof] = []
    ask = partial(search_series, series, pool, token, tls, results=proofs)
    with search_observer(progress) as observe:
        try:
            run_beside(lambda report: run_until_due(ask(observe=report), is_due), observe)
        except WorkCancelled:
            series.stopped = True
    return proofs


def _answer_or_raise(
    series: Series, proofs: list[Proof], halt: Halt | None, *, is_list: bool
) -> Proof | list[Proof]:
    if series.stopped:
        kind, why = (SearchStopped, "was halted") if halt else (SearchTimeout, "has timed out")
        text = f"the search {why}; the first nonce that it has not searched is {series.next_nonce}"
        raise kind(text, proofs, series.best, series.next_nonce)
    return proofs if is_list else _first_proof_or_raise(proofs, series.question)


def _first_proof_or_raise(proofs: list[Proof], question: Question) -> Proof:
    if not proofs:
        nonces = question.nonces
        raise NoProof(
            f"no nonce from {nonces.start} to {nonces.stop - 1} meets the target: choose a longer"
            " range or an easier target"
        )
    return proofs[0]


def _read_message(
    subject: Input,
    template: bytes | str | None,
    file: File | None,
    *,
    is_hex: bool,
    is_binary: bool,
) -> tuple[Input, bytes | str | None]:
    """The subject and the template. As for the command, the template "-" is the file's text."""
    if file is None and isinstance(text := template or subject, str):
        option = "file=PATH" if template is None else 'template="-" and file=PATH'
        message_input.warn_if_file_name(text, option, ARGUMENTS.warn)
    if file is None and not is_hex:
        return subject, template
    if is_hex and (is_binary or template is not None):
        raise LocalError(f"use hex or {'binary' if is_binary else 'template'}, not both")
    if file is None:
        digits = as_bytes(subject, "a message in hex").decode(errors="replace")
        return message_input.hex_message(digits, "the message"), None
    if subject is not None or template not in (None, "-"):
        raise LocalError('pass a message or file=, not both; template="-" reads a template there')
    path = _validate_path(file, "file")
    content, source = read_bytes(path, message_input.MESSAGE_BYTES_MAX), str(path)
    if is_hex:
        content = message_input.hex_message(decode_text(content, source), source)
    elif not is_binary:
        content = message_input.text_message(content, source, "binary=True")
    message_input.refuse_empty(content, source)
    return (content, None) if template is None else (None, content)


def _validate_path(value: object, what: str) -> Path:
    from pathlib import Path

    name = os.fspath(value) if isinstance(value, os.PathLike) else value
    if not isinstance(name, str) or not name or "\0" in name:
        raise LocalError(f"{what} must be the name of a file, not {value!r:.40}")
    return Path(os.path.expanduser(name))  # noqa: PTH111  # It never raises.


def _validate_count(value: object) -> int:
    count = whole_number(value, "count")
    if count < 1:
        raise LocalError(f"count must be at least 1, not {shown(count)}")
    return count


def _linked_halt(halt: object) -> Halt:
    """A timeout must not set the caller's flag, which may be that of other searches too."""
    if halt is not None and not isinstance(halt, Halt):
        raise LocalError(f"halt must be a nonsuch.Halt(), not {halt!r:.40}")
    return Halt(halt)


def _refuse_unused(why: str, **arguments: object) -> None:
    for name, value in arguments.items():
        if value is not None:
            raise LocalError(f"{name} is of no use here: {why}")


@contextlib.contextmanager
def _open_workers(
    engine: object, threads: int | None, device: str | int | None, *, insecure: bool
) -> Iterator[Workers]:
    """`opened_workers`, whose errors name the flags of the commands."""
    threads = None if threads is None else whole_number(threads, "threads")
    name = None if device is None else str(device)
    with contextlib.ExitStack() as stack:
        try:
            workers = stack.enter_context(opened_workers(engine, threads, name, insecure=insecure))
        except LocalError as error:
            error.args = (options_to_arguments(str(error)),)
            raise
        yield workers


def _open_checkpoint(
    file: File, question: Question, count: int, subject: Input, is_fastest: bool
) -> tuple[Checkpointer, Series]:
    from nonsuch.live.checkpoints import Checkpoint, key_of, with_saved_range
    from nonsuch.search.checkpointing import Checkpointer

    path = _validate_path(file, "checkpoint")
    stamp = as_bytes(subject) if question.subject.is_stamp else b""
    if is_fastest:
        question = with_saved_range(question, count, stamp, path)
    checkpoint = Checkpoint(path, question, key_of(question, count, stamp))
    series = Series(checkpoint.question, count)
    return Checkpointer(series, checkpoint), series
