"""`nonsuch solve`: find the nonce with the lowest hash, or the first below a target."""

from __future__ import annotations

import signal
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial
from types import FunctionType
from typing import Annotated

import typer

from nonsuch import Goal, Halt, LocalError, Outcome, Progress, Proof, registry
from nonsuch.cli import EXIT_SIGNAL, options
from nonsuch.cli.answers import Answer, Source
from nonsuch.cli.options import option
from nonsuch.cli.puzzles import Task, Wanted, read_subject
from nonsuch.search.engines.engine import Engine, PieceEngine
from nonsuch.search.engines.opening import GPU, THREADS, check_insecure, chosen_gpus
from nonsuch.search.gpus import Gpus
from nonsuch.search.progress import describe_search
from nonsuch.search.searcher import Searcher
from nonsuch.search.series import Series
from nonsuch.system.signals import endings_noted
from nonsuch.text.bars import command_bar
from nonsuch.text.words import plural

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
    --count N asks for the first N such nonces. The exit code is 1 if the range has too few. Ctrl-C
    prints the best nonce so far and the ranges that were searched; the exit code is then 130.

    Example: nonsuch solve "Your transaction data" --zeros 5
    """
    options.refuse_useless(context, _ALONE_USELESS if pool is None else _POOL_USELESS)
    subject = read_subject(
        message, template, preset, file, function, hexadecimal=hexadecimal, binary=binary
    )
    wanted = Wanted(zeros, zero_bits, bits, target, difficulty, begins, least, equals, ends)
    task = Task.to_search(subject, wanted, start, upto, count)
    if pool is not None:
        from nonsuch.cli.access import Access

        access = Access.found(pool, token_file, key=key, tls=tls, authority=tls_ca, what="--pool")
        network = registry.find(registry.USUAL)
        return int(network.load(network.solver, FunctionType)(task, access, json=json))
    check_insecure(engine, insecure=insecure)
    gpus = chosen_gpus(engine, threads, device) if engine in _HERE else None
    halt, series = Halt(), Series(task.question, count or 1)
    # A signal before the search ends the command: there is no result to print yet.
    with (
        _engine(engine, threads, device, insecure=insecure) as opened,
        endings_noted(halt.set) as received,
        command_bar(partial(describe_search, series.expected_work)) as show,
    ):
        searches = _Searches(series, opened, 0 if engine == GPU else threads, gpus, halt, show)
        proofs = list(series.proofs(searches))
    source = searches.source(engine or THREADS, _checked(series, proofs))
    code = Answer(task, series, proofs, source).print(json=json)
    return EXIT_SIGNAL + (received[0] if received else signal.SIGINT) if series.stopped else code


@dataclass
class _Searches:
    """Runs the searches of a series, and notes which slots and GPUs take part."""

    series: Series
    engine: Engine | None
    threads: int | None
    gpus: Gpus | None
    halt: Halt
    show: Callable[[Progress], None]
    slots: int = 0
    gpu_names: tuple[str, ...] = ()

    def __call__(self, nonces: range, goal: Goal) -> Outcome:
        asked = self.series.question.puzzle, nonces, goal
        if isinstance(self.engine, PieceEngine):
            from nonsuch.search.engines.spread import search_on

            outcome = search_on(self.engine, *asked, progress=self._progress, halt=self.halt)
            self.slots = self.engine.slots()
            return outcome
        searcher = Searcher(*asked, threads=self.threads, halt=self.halt, gpus=self.gpus)
        outcome = searcher.run(self._progress)
        self.slots = max(self.slots, searcher.threads)
        self.gpu_names = max(self.gpu_names, searcher.gpus, key=len)
        return outcome

    def _progress(self, now: Progress) -> None:
        self.show(self.series.progress(now))

    def source(self, engine: str, checked: str) -> Source:
        threads = [plural(self.slots, "thread")] if self.slots else []
        words = " and ".join([*threads, *self.gpu_names])
        if engine not in _HERE:
            words = f"{plural(self.slots, 'slot')} of {engine}"
        return Source(engine, words, self.slots, self.gpu_names, checked=checked)


def _checked(series: Series, proofs: list[Proof]) -> str:
    """Check what the search has reported, and say so. Raises `LocalError` if it is wrong.

    A search believes the slow hashes and the shares of its workers. It also continues a stored
    state of the hash function, so the first answer is hashed again as one whole text.
    """
    _, puzzle, target, _ = series.question
    function, first = puzzle.function, proofs[0] if proofs else series.best
    if first is None:
        return ""
    checker = f"{function.library}'s {function.name}"
    is_same = function.digest(puzzle.preimage(first.nonce)) == first.digest
    misses = (each for each in proofs if target and not target.admits(each.rank))
    wrong = next(misses, None) if is_same else first
    if wrong is not None:
        raise LocalError(
            f"the search has reported nonce {wrong.nonce}, but {checker} does not confirm it:"
            " check the workers, or search with --engine threads"
        )
    return f"{checker} gives the same hash"


def _engine(
    name: str | None, threads: int | None, device: str | None, *, insecure: bool
) -> AbstractContextManager[Engine | None]:
    """None if this process searches: that needs no engine that cuts the search into pieces."""
    if name in _HERE:
        return nullcontext()
    from nonsuch.cli.serving import opened_engine

    return opened_engine(name, threads, insecure=insecure, device=device)
