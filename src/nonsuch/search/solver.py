"""The one way from a question to its proofs: for `nonsuch solve`, `nonsuch.solve` and the others.

A `Series` says which search comes next. A `Solver` runs it in threads or on an engine, reports its
progress, stops it at a deadline, has it saved, and checks what it has found.
"""

from __future__ import annotations

import functools
import math
import numbers
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from time import monotonic
from typing import TYPE_CHECKING, NamedTuple

from nonsuch.errors import LocalError
from nonsuch.search.findings import Outcome
from nonsuch.search.halt import Halt
from nonsuch.search.progress import Progress, search_observer
from nonsuch.search.proof_series import Series
from nonsuch.search.tiny_search import has_searcher, tiny_outcome
from nonsuch.support.text.progress_bars import Bar
from nonsuch.work.goals import Goal
from nonsuch.work.puzzle import Proof
from nonsuch.work.questions import Question

if TYPE_CHECKING:
    from nonsuch.search.checkpointing import Checkpointer
    from nonsuch.search.engines.engine import PieceEngine
    from nonsuch.search.gpus import Gpus


class Workers(NamedTuple):
    """What searches: threads and GPUs of this process, or else an engine."""

    threads: int | None = None
    gpus: Gpus | None = None
    engine: PieceEngine | None = None


@contextmanager
def opened_workers(
    engine: object, threads: int | None, device: str | None, *, insecure: bool
) -> Iterator[Workers]:
    """`engine` may be a name, or the program's own executor, engine or client of Dask.

    Raises `LocalError` as `open_engine` does.
    """
    if engine is None and device is None and not insecure:
        yield Workers(threads)
        return
    from nonsuch.search.engines import factory

    if engine in (None, factory.THREADS, factory.GPU):
        name = None if engine is None else str(engine)
        factory.check_insecure(name, insecure=insecure)
        gpus = factory.chosen_gpus(name, threads, device)
        yield Workers(0 if name == factory.GPU else threads, gpus)
        return
    with factory.open_piece_engine(engine, threads, device, insecure=insecure) as opened:
        yield Workers(engine=opened)


def deadline_after(timeout: object) -> float:
    """The `deadline` for a caller's timeout. Raises `LocalError` for an invalid one."""
    if timeout is None:
        return math.inf
    if not isinstance(timeout, numbers.Real) or not float(timeout) >= 0:
        raise LocalError(f"timeout must be a number of seconds, 0 or more, not {timeout!r:.40}")
    return monotonic() + float(timeout)


def seconds_until(deadline: float) -> float | None:
    """The timeout that is left."""
    return None if deadline == math.inf else max(0.0, deadline - monotonic())


def easy_answer(question: Question, threads: int | None) -> list[Proof] | None:
    """`easy_proofs`, for a caller that only waits for one proof, if it needs no slow import."""
    return _import_easy_proofs()(question, threads) if has_searcher() else None


@functools.cache
def _import_easy_proofs() -> Callable[[Question, int | None], list[Proof] | None]:
    """An import statement would take as long as two hashes, in each call."""
    from nonsuch.search.easy_target import easy_proofs

    return easy_proofs


@dataclass(eq=False, repr=False)
class Solver:
    """Runs a series, until `halt` is set or the monotonic clock reaches `deadline`.

    Afterwards `slots` and `gpu_names` say what has taken part.
    """

    series: Series
    workers: Workers = field(default_factory=Workers)
    halt: Halt = field(default_factory=Halt)
    deadline: float = math.inf
    saver: Checkpointer | None = None
    rehashes: bool = False
    """Whether to hash the first answer again as one whole text: a search continues a stored state
    of the hash function, and believes the slow hashes of an engine."""
    slots: int = 0
    gpu_names: tuple[str, ...] = ()
    _observe: Callable[[Progress], None] | None = None

    def all_proofs(self, progress: Callable[[Progress], None] | bool | None) -> list[Proof]:
        """All that the series finds, with the `progress` of Python's functions."""
        with search_observer(progress) as observe:
            with closing(self.proofs(observe)) as proofs:
                found = list(proofs)
            if self.series.stopped and isinstance(observe, Bar):
                observe.end = "stopped"
        return found

    def proofs(self, observe: Callable[[Progress], None] | None = None) -> Generator[Proof]:
        """The proofs in order, beginning with those that were saved. Raises `LocalError`."""
        series, saver, self._observe = self.series, self.saver, observe
        saved = None if saver is None else saver.saved
        for proof in series.proofs(self._run_search, saved=saved):
            self._verify_proof(proof, is_first=series.found == 1)
            if saver is not None:
                saver.add(proof.nonce)
            yield proof
            # Saved proofs and those of a batch come without a search that would notice a stop.
            if series.missing and self.must_stop():
                series.stopped = True
                return
        if not series.found and series.best is not None and self.rehashes:
            self._verify_by_rehash(series.best)

    def must_stop(self) -> bool:
        """Whether the search must stop."""
        return bool(self.halt) or monotonic() >= self.deadline

    def _run_search(self, nonces: range, goal: Goal) -> Outcome:
        threads, gpus, engine = self.workers
        arguments = self.series.question.puzzle, nonces, goal
        is_watched = self._observe or self.saver or self.deadline < math.inf
        report = self._on_progress if is_watched else None
        if engine is not None:
            from nonsuch.search.engines.distributed_search import search_on

            outcome = search_on(engine, *arguments, progress=report, halt=self.halt)
            self.slots = engine.slots()
            return outcome
        if self._may_use_tiny_search() and (tiny := tiny_outcome(*arguments)):
            self.slots = max(self.slots, 1)
            if report is not None:
                total, end = nonces.stop - nonces.start, tiny.proof if tiny.ended_early else None
                after = nonces.stop if end is None else end.nonce
                report(Progress(tiny.hashes, total, tiny.seconds, tiny.best, after))
            return tiny
        from nonsuch.search.searcher import Searcher

        searcher = Searcher(*arguments, threads=threads, halt=self.halt, gpus=gpus)
        outcome = searcher.run(report)
        self.slots = max(self.slots, searcher.threads)
        self.gpu_names = tuple(sorted({*self.gpu_names, *searcher.gpus}))
        return outcome

    def _may_use_tiny_search(self) -> bool:
        """A `Searcher` checks other numbers of threads, and knows what a halted search returns."""
        threads, gpus, _ = self.workers
        is_plain = threads is None or (type(threads) is int and threads == 1)
        return is_plain and gpus is None and not self.must_stop()

    def _on_progress(self, now: Progress) -> None:
        whole = self.series.progress(now)
        if self.must_stop():
            self.halt.set()
        if self.saver is not None:
            self.saver.save_if_due()
        if self._observe is not None:
            self._observe(whole)

    def _verify_proof(self, proof: Proof, *, is_first: bool) -> None:
        """A search believes the shares that an engine reports for a slow function."""
        target = self.series.question.target
        if target is not None and not target.admits(proof.rank):
            raise _unconfirmed_error(proof)
        if is_first and self.rehashes:
            self._verify_by_rehash(proof)

    def _verify_by_rehash(self, proof: Proof) -> None:
        puzzle = proof.puzzle
        if puzzle.function.digest(puzzle.preimage(proof.nonce)) != proof.digest:
            raise _unconfirmed_error(proof)


def _unconfirmed_error(proof: Proof) -> LocalError:
    function = proof.puzzle.function
    return LocalError(
        f"the search has reported nonce {proof.nonce}, but {function.library}'s {function.name}"
        " does not confirm it: check the workers, or search with the engine threads"
    )
