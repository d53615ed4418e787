"""The answer of `solve` and `submit`, for people and as JSON, wherever it was searched."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgspec

from nonsuch import Proof
from nonsuch.cli import EXIT_NO
from nonsuch.cli.puzzles import Task
from nonsuch.cli.terminal import errors, output, print_json, print_result, warn
from nonsuch.search.series import Series
from nonsuch.text.words import format_count, format_duration, format_hashes, format_rate, plural

COVERED_SHOWN_MAX = 8

_ONLY_RANK = (
    "a search compares only the first 64 digits of a hash, and the other digits of this one miss"
    " the target: check what you have typed"
)


class Source(NamedTuple):
    """What has searched, also in `words`, and how far its answer is known to be right.

    `checked` says what this program has checked, `trusted` what it has to believe, and `warning`
    why the answer is unlikely.
    """

    engine: str
    words: str
    threads: int = 0
    gpus: tuple[str, ...] = ()
    job: str | None = None
    checked: str = ""
    trusted: str = ""
    warning: str = ""


class _Found(msgspec.Struct, omit_defaults=True, kw_only=True):
    """One nonce. `nonce_text` is for programs that would round the number: see `add_nonce_text`.

    `characters` are the nonce as it stands in the text, and `text` is the template, event or block
    with the nonce in it.
    """

    nonce: int | None
    nonce_text: str | None
    hash: str | None
    characters: str | None = None
    text: str | None = None
    id: str | None = None


class _Report(_Found, kw_only=True):
    """The output of `--json`, about the first proof. Ranges are [first, last], both included."""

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
    ends: str | None = None
    function: str | None = None
    job: str | None = None
    trusted: str = ""
    warning: str = ""
    proofs: list[_Found] | None = None


class Answer(NamedTuple):
    """The proofs that a series has found for a task."""

    task: Task
    series: Series
    proofs: Sequence[Proof]
    source: Source

    def print(self, *, json: bool) -> int:
        """Print it. Returns the exit code, unless a signal has stopped the search."""
        report = self.report()
        print_result(report, lambda: self._print_lines(report), json=json)
        if report.warning:
            warn(report.warning)
        return 0 if report.found else EXIT_NO

    def report(self) -> _Report:
        """Without a proof, it has the best nonce that the search has met."""
        task, series, proofs, source = self
        subject, puzzle, target, nonces = task.question
        first = proofs[0] if proofs else series.best
        warning = source.warning if all(map(task.admits, proofs)) else _ONLY_RANK
        return _Report(
            **msgspec.structs.asdict(self._found(first)),
            found=not series.missing,
            stopped=series.stopped,
            verified=first is not None and bool(source.checked) and not warning,
            goal="lowest" if target is None else "first",
            target=None if target is None else str(target),
            preset=subject.preset.name,
            preimage=None if first is None else puzzle.preimage(first.nonce).hex(),
            range=(nonces.start, nonces.stop - 1),
            covered=[(part.start, part.stop - 1) for part in series.covered],
            hashes=series.hashes,
            seconds=series.seconds,
            hashes_per_second=series.hashes / series.seconds if series.seconds else 0.0,
            threads=source.threads,
            engine=source.engine,
            gpus=source.gpus,
            origin=task.origin,
            ends=task.ends,
            function=task.function,
            job=source.job,
            trusted=source.trusted,
            warning=warning,
            proofs=None if task.proofs is None else [*map(self._found, proofs)],
        )

    def _found(self, proof: Proof | None) -> _Found:
        if proof is None:
            return _Found(nonce=None, nonce_text=None, hash=None)
        return _Found(
            nonce=proof.nonce,
            nonce_text=str(proof.nonce),
            hash=proof.hexdigest,
            characters=self.task.characters(proof.nonce),
            text=self.task.question.text(proof) if self.proofs else None,
            id=self.task.question.id(proof),
        )

    def _print_lines(self, report: _Report) -> None:
        """Documents stand alone on standard output, so that a file or a pipe can take them."""
        if not report.found:
            errors.print(f"nonsuch: {self._why_not()}")
        document = self.task.question.subject.preset.document
        found, lines = report.proofs or [report], []
        for each in found:
            lines += self.task.text_lines(each.text) if document is None else []
            lines += self._nonce_lines(each)
        lines += self._search_lines(report)
        if document is None:
            output.print("\n".join(lines))
            return
        advice = [f"next     {document.advice}"] if self.proofs and document.advice else []
        errors.print("\n".join([*lines, *advice]))
        for text in filter(None, (each.text for each in found)):
            print_json(text)

    def _why_not(self) -> str:
        if self.series.stopped:
            return "stopped before the whole range was searched"
        if self.proofs:
            return f"this range has only {plural(len(self.proofs), 'proof')}"
        return "no nonce of this range meets the target"

    def _nonce_lines(self, found: _Found) -> Iterator[str]:
        if found.nonce is None:
            return
        lowest = "the lowest" if self.task.puzzle.prefers_low else "the lowest rank"
        which = "the best so far" if self.series.stopped else lowest
        yield from self.task.field_lines(found.nonce)
        yield self.task.nonce_line(found.nonce) + ("" if self.proofs else f"   ({which})")
        yield from self.task.hash_lines(found.hash, found.id)

    def _search_lines(self, report: _Report) -> Iterator[str]:
        yield from self.task.target_lines()
        yield f"range    {_ranges([report.range])}"
        if report.stopped:
            yield f"covered  {_ranges(report.covered)}"
        if self.source.checked:
            yield f"checked  {self.source.checked}"
        if report.trusted:
            yield f"trusted  {report.trusted}"
        took = f" in {format_duration(report.seconds)}, {format_rate(report.hashes_per_second)}"
        work = format_hashes(report.hashes) + (took if report.seconds else "")
        yield f"work     {work}, {self.source.words}"


def _ranges(ranges: list[tuple[int, int]]) -> str:
    parts = [f"{format_count(first)} to {format_count(last)}" for first, last in ranges]
    more = len(parts) - COVERED_SHOWN_MAX
    shown = ", ".join(parts[:COVERED_SHOWN_MAX]) or "nothing"
    return f"{shown} and {more} more parts" if more > 0 else shown
