"""The answer of `solve` and `submit`, for people and as JSON, wherever it was searched.

Each proof is printed when it comes, and then forgotten. What is known only at the end comes last:
so the JSON of `--count` begins with its list of proofs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from nonsuch import Proof
from nonsuch.cli import EXIT_NO
from nonsuch.cli.puzzle_options import PuzzleTask
from nonsuch.cli.terminal import errors, output, print_json, printable_json, warn
from nonsuch.search.proof_series import Series
from nonsuch.support.text import formatting
from nonsuch.support.text.formatting import (
    format_count,
    format_duration,
    format_hashes,
    format_rate,
)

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


class _ProofFields(NamedTuple):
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


class _SearchReport(NamedTuple):
    """The output of `--json` after the first proof. Ranges are [first, last], both included."""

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
    proofs: list[_ProofFields] | None = None


def _merge_into_json(*records: _ProofFields | _SearchReport) -> str:
    """One object with the fields of all records, except those that have their default."""
    from msgspec.json import encode

    fields = {
        name: value
        for record in records
        for name, value in record._asdict().items()
        if (name, value) not in record._field_defaults.items()
    }
    return encode(fields).decode()


@dataclass(eq=False, repr=False)
class AnswerPrinter:
    """The proofs of a series for a task. If they are still being searched, `source` is a function.

    If an error ends the search after some proofs, they get their report as those of a stopped one.
    """

    task: PuzzleTask
    series: Series
    proofs: Iterable[Proof]
    source: Source | Callable[[], Source]
    _first: Proof | None = None
    _count: int = 0
    _are_admitted: bool = True

    def print(self, *, json: bool) -> int:
        """Print it. Returns the exit code, unless a signal has stopped the search."""
        for proof in self._yield_proofs_or_report(json=json):
            self._first, self._count = self._first or proof, self._count + 1
            self._are_admitted = self._are_admitted and self.task.admits(proof)
            if not json:
                self._print_proof(self._proof_fields(proof))
            elif self.task.proofs is not None:
                text = printable_json(_merge_into_json(self._proof_fields(proof)))
                output.print(("," if self._count > 1 else '{"proofs":[') + text, end="")
        return 0 if self._print_report(json=json).found else EXIT_NO

    def _yield_proofs_or_report(self, *, json: bool) -> Iterator[Proof]:
        try:
            yield from self.proofs
        except (Exception, KeyboardInterrupt):
            if self._count:
                self.series.stopped = True
                with suppress(OSError):
                    self._print_report(json=json)
            raise

    def _print_report(self, *, json: bool) -> _SearchReport:
        source = self.source() if callable(self.source) else self.source
        first = self._proof_fields(self._first or self.series.best)
        report = self._build_report(source)
        if not json:
            self._print_as_text(first, report, source)
        elif self._count and self.task.proofs is not None:
            print_json("]," + _merge_into_json(first, report).removeprefix("{"))
        else:
            print_json(_merge_into_json(first, report))
        if report.warning:
            warn(report.warning)
        return report

    def _build_report(self, source: Source) -> _SearchReport:
        """Without a proof, it has the best nonce that the search has met."""
        task, series = self.task, self.series
        subject, puzzle, target, nonces = task.question
        first = self._first or series.best
        warning = source.warning if self._are_admitted else _ONLY_RANK
        # Threads leave gaps, and people who go on behind the last number would skip nonces.
        covered = [range(nonces.start, series.next_nonce)] if series.stopped else series.covered
        hashes = series.next_nonce - nonces.start if series.stopped else series.hashes
        return _SearchReport(
            found=not series.missing,
            stopped=series.stopped,
            verified=first is not None and bool(source.checked) and not warning,
            goal=task.question.extreme if target is None else "first",
            target=None if target is None else str(target),
            preset=subject.preset.name,
            preimage=None if first is None else puzzle.preimage(first.nonce).hex(),
            range=(nonces.start, nonces.stop - 1),
            covered=[(part.start, part.stop - 1) for part in covered if part],
            hashes=hashes,
            seconds=series.seconds,
            hashes_per_second=hashes / series.seconds if series.seconds else 0.0,
            threads=source.threads,
            engine=source.engine,
            gpus=source.gpus,
            origin=task.origin,
            ends=task.ends,
            function=task.function,
            job=source.job,
            trusted=source.trusted,
            warning=warning,
            proofs=None if task.proofs is None or self._count else [],
        )

    def _proof_fields(self, proof: Proof | None) -> _ProofFields:
        if proof is None:
            return _ProofFields(nonce=None, nonce_text=None, hash=None)
        return _ProofFields(
            nonce=proof.nonce,
            nonce_text=str(proof.nonce),
            hash=proof.hexdigest,
            characters=self.task.characters(proof.nonce),
            text=self.task.question.text(proof) if self._count else None,
            id=self.task.question.id(proof),
        )

    def _print_proof(self, fields: _ProofFields) -> None:
        """Documents stand alone on standard output, so that a file or a pipe can take them."""
        lines = self._nonce_lines(fields)
        if self.task.question.subject.preset.document is None:
            output.print("\n".join([*self.task.text_lines(fields.text), *lines]))
            return
        errors.print("\n".join(lines))
        if fields.text:
            print_json(fields.text)

    def _print_as_text(self, first: _ProofFields, report: _SearchReport, source: Source) -> None:
        if not report.found:
            errors.print(f"nonsuch: {self._why_not_found()}")
        lines = [] if self._count else [*self._nonce_lines(first)]
        lines += self._search_summary_lines(report, source)
        document = self.task.question.subject.preset.document
        if document is not None and document.advice and self._count:
            lines.append(f"next     {document.advice}")
        (output if document is None else errors).print("\n".join(lines))

    def _why_not_found(self) -> str:
        if self.series.stopped:
            return "stopped before the whole range was searched"
        if self._count:
            return f"this range has only {formatting.plural(self._count, 'proof')}"
        hint = "; --highest instead of --least finds its highest hash"
        return "no nonce of this range meets the target" + hint * bool(self.task.wanted.least)

    def _nonce_lines(self, fields: _ProofFields) -> Iterator[str]:
        if fields.nonce is None:
            return
        lowest = "the lowest" if self.task.puzzle.prefers_low else "the lowest rank"
        which = "the best so far" if self.series.stopped else lowest
        yield from self.task.field_lines(fields.nonce)
        line = self.task.nonce_line(fields.nonce, fields.characters)
        yield line if self._count else f"{line}   ({which})"
        yield from self.task.hash_lines(fields.hash, fields.id)

    def _search_summary_lines(self, report: _SearchReport, source: Source) -> Iterator[str]:
        yield from self.task.target_lines()
        if self.task.puzzle.highest:
            yield "goal     the highest hash"
        yield f"range    {_format_ranges([report.range])}"
        if report.stopped:
            yield f"covered  {_format_ranges(report.covered)}"
        if source.checked:
            yield f"checked  {source.checked}"
        if report.trusted:
            yield f"trusted  {report.trusted}"
        took = f" in {format_duration(report.seconds)}, {format_rate(report.hashes_per_second)}"
        work = format_hashes(report.hashes) + (took if report.seconds else "")
        yield f"work     {work}, {source.words}"


def _format_ranges(ranges: list[tuple[int, int]]) -> str:
    parts = [f"{format_count(first)} to {format_count(last)}" for first, last in ranges]
    return ", ".join(parts) or "nothing"
