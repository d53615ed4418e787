"""`nonsuch solve`: find the nonce with the lowest hash, or the first below a target."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from types import FunctionType
from typing import Annotated

import msgspec
import typer

from nonsuch import Halt, Outcome, registry
from nonsuch.cli import EXIT_NO, EXIT_SIGNAL, options
from nonsuch.cli.options import option
from nonsuch.cli.puzzles import Subject, Task, Wanted
from nonsuch.cli.terminal import errors, print_result
from nonsuch.search.engines.engine import Engine, PieceEngine
from nonsuch.search.engines.opening import GPU, THREADS, check_insecure, chosen_gpus
from nonsuch.search.progress import describe_search, expected_work
from nonsuch.search.searcher import Searcher
from nonsuch.system.signals import ENDING, handle
from nonsuch.text.bars import command_bar
from nonsuch.text.words import format_count, format_duration, format_rate

COVERED_SHOWN_MAX = 8

_HERE = (None, THREADS, GPU)
"""Engines with which this process searches."""

_POOL_USELESS = dict.fromkeys(
    ("threads", "engine", "device", "insecure"),
    "the miners of the pool search; remove it, or --pool",
)
_ALONE_USELESS = dict.fromkeys(
    ("token_file", "key", "tls", "tls_ca"), "it is for the connection to a pool; add --pool"
)
"""Options without effect with --pool, or without it, and the reasons."""


def solve(
    context: typer.Context,
    message: options.Message = None,
    upto: options.Upto = None,
    start: options.Start = None,
    zeros: options.Zeros = None,
    zero_bits: options.ZeroBits = None,
    bits: options.Bits = None,
    target: options.TargetText = None,
    difficulty: options.Difficulty = None,
    begins: options.Begins = None,
    least: options.Least = None,
    equals: options.Equals = None,
    template: options.Template = None,
    preset: options.PresetName = "plain",
    function: options.HashName = None,
    file: options.File = None,
    hexadecimal: options.Hexadecimal = False,
    binary: options.Binary = False,
    threads: options.SlotThreads = None,
    engine: options.Engine = None,
    device: options.Device = None,
    insecure: options.InsecureEngine = False,
    pool: Annotated[
        str | None, option("HOST:PORT", "Pool that searches instead, as with `submit`")
    ] = None,
    token_file: options.TokenFile = None,
    key: options.Key = None,
    tls: options.Tls = False,
    tls_ca: options.TlsAuthority = None,
    json: options.Json = False,
) -> int:
    """With --upto alone, the answer is the nonce from 0 to N with the lowest hash.

    With a target, from an option or from the preset, it is the first nonce that meets the target.
    The exit code is 1 if no nonce of the range meets it. Ctrl-C prints the best nonce so far and
    the ranges that were searched; the exit code is then 130.

    Example: nonsuch solve "Your transaction data" --zeros 5
    """
    options.refuse_useless(context, _ALONE_USELESS if pool is None else _POOL_USELESS)
    subject = Subject.read(
        message, template, preset, file, function, hexadecimal=hexadecimal, binary=binary
    ).begun()
    wanted = Wanted(zeros, zero_bits, bits, target, difficulty, begins, least, equals)
    task = subject.task(wanted, own_target=upto is None)
    puzzle, nonces, goal = question = task.question(start, upto)
    if pool is not None:
        from nonsuch.cli.access import Access

        access = Access.found(pool, token_file, key=key, tls=tls, authority=tls_ca, what="--pool")
        network = registry.find(registry.USUAL)
        return int(network.load(network.solver, FunctionType)(task, question, access, json=json))
    check_insecure(engine, insecure=insecure)
    halt = Halt()
    gpus = chosen_gpus(engine, threads, device) if engine in _HERE else None
    # A signal before the search ends the command: there is no result to print yet.
    with (
        _engine(engine, threads, device, insecure=insecure) as opened,
        _halted_by_signals(halt) as received,
        command_bar(partial(describe_search, expected_work(puzzle, task.target))) as progress,
    ):
        if not isinstance(opened, PieceEngine):
            threads = 0 if engine == GPU else threads
            searcher = Searcher(puzzle, nonces, goal, threads=threads, halt=halt, gpus=gpus)
            outcome = searcher.run(progress)
            slots, names = searcher.threads, searcher.gpus
        else:
            from nonsuch.search.engines.spread import search_on

            outcome = search_on(opened, puzzle, nonces, goal, progress=progress, halt=halt)
            slots, names = opened.slots(), ()
    report = _report(task, nonces, outcome, slots, engine or THREADS, names)
    print_result(report, lambda: _print_report(report, task), json=json)
    if outcome.stopped:
        return EXIT_SIGNAL + (received[0] if received else signal.SIGINT)
    return 0 if outcome.proof is not None else EXIT_NO


def _engine(
    name: str | None, threads: int | None, device: str | None, *, insecure: bool
) -> AbstractContextManager[Engine | None]:
    """None if this process searches: that needs no engine that cuts the search into pieces."""
    if name in _HERE:
        return nullcontext()
    from nonsuch.cli.serving import opened_engine

    return opened_engine(name, threads, insecure=insecure, device=device)


@contextmanager
def _halted_by_signals(halt: Halt) -> Iterator[list[int]]:
    """Let the first SIGINT or SIGTERM halt the search; a second one has its usual effect."""
    received: list[int] = []

    def stop(number: int) -> None:
        received.append(number)
        halt.set()
        restore()

    def restore() -> None:
        for each in restores:
            each()

    restores = [handle(number, stop) for number in ENDING]
    try:
        yield received
    finally:
        restore()


class _Report(msgspec.Struct, omit_defaults=True):
    """The output of `--json`. Ranges are [first, last], both included.

    `nonce_text` is for programs that would round the number: see `add_nonce_text`. `text` is the
    template, event or block with the answer in it.
    """

    nonce: int | None
    nonce_text: str | None
    hash: str | None
    found: bool
    stopped: bool
    verified: bool
    goal: str
    target: str | None
    preset: str
    preimage: str | None
    range: tuple[int, int]
    covered: list[tuple[int, int]]
    hashes: int
    seconds: float
    hashes_per_second: float
    threads: int
    engine: str
    gpus: tuple[str, ...]
    origin: str | None = None
    text: str | None = None
    function: str | None = None
    id: str | None = None


def _report(
    task: Task, nonces: range, outcome: Outcome, threads: int, engine: str, gpus: tuple[str, ...]
) -> _Report:
    proof = outcome.proof or outcome.best
    target, found = task.target, outcome.proof is not None and not outcome.stopped
    return _Report(
        nonce=None if proof is None else proof.nonce,
        nonce_text=None if proof is None else str(proof.nonce),
        hash=None if proof is None else proof.hexdigest,
        found=found,
        stopped=outcome.stopped,
        verified=proof is not None and proof.verify(),
        goal="lowest" if target is None else "first",
        target=None if target is None else str(target),
        preset=task.subject.preset.name,
        preimage=None if proof is None else proof.puzzle.preimage(proof.nonce).hex(),
        range=(nonces.start, nonces.stop - 1),
        covered=[(part.start, part.stop - 1) for part in outcome.covered],
        hashes=outcome.hashes,
        seconds=outcome.seconds,
        hashes_per_second=outcome.hashes / outcome.seconds if outcome.seconds else 0.0,
        threads=threads,
        engine=engine,
        gpus=gpus,
        origin=task.origin,
        text=task.text(proof) if found else None,
        function=task.function,
        id=task.id(proof),
    )


def _print_report(report: _Report, task: Task) -> None:
    if not report.found:
        stopped = "stopped before the whole range was searched"
        why = stopped if report.stopped else "no nonce of this range meets the target"
        errors.print(f"nonsuch: {why}")
    lines = []
    if report.nonce is not None:
        lowest = "the lowest rank" if task.origin else "the lowest"
        which = "the best so far" if report.stopped else lowest
        lines.append(task.nonce_line(report.nonce) + ("" if report.found else f"   ({which})"))
        lines += task.hash_lines(report.hash, report.id)
    first, last = report.range
    lines += [*task.target_lines(), f"range    {format_count(first)} to {format_count(last)}"]
    if report.stopped:
        lines.append(f"covered  {_covered(report)}")
    if report.verified:
        lines.append(f"checked  {task.checker} gives the same hash")
    lines.append(
        f"work     {format_count(report.hashes)} hashes in {format_duration(report.seconds)},"
        f" {format_rate(report.hashes_per_second)}, {_slots(report)}"
    )
    task.print_answer(lines, report.text)


def _slots(report: _Report) -> str:
    many = "" if report.threads == 1 else "s"
    if report.engine not in (THREADS, GPU):
        return f"{report.threads} slot{many} of {report.engine}"
    threads = (f"{report.threads} thread{many}",) if report.threads else ()
    return " and ".join((*threads, *report.gpus))


def _covered(report: _Report) -> str:
    parts = [f"{format_count(a)} to {format_count(b)}" for a, b in report.covered]
    more = len(parts) - COVERED_SHOWN_MAX
    shown = ", ".join(parts[:COVERED_SHOWN_MAX]) or "nothing"
    return f"{shown} and {more} more parts" if more > 0 else shown
