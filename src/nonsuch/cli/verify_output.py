"""What `verify` says about one proof: its two checks, as JSON and as lines."""

from __future__ import annotations

import re
from typing import NamedTuple

import msgspec

from nonsuch import LocalError, Proof
from nonsuch.cli.nonce_option import Written
from nonsuch.cli.puzzle_options import PuzzleTask, TargetOptions
from nonsuch.cli.terminal import printable
from nonsuch.search.target_options import hex_digits
from nonsuch.work import bitcoin_header
from nonsuch.work.proof_diagnosis import cause_of_hash, cause_of_work

NOTHING_CHECKED = "nothing was checked: add a target such as --zeros N, or --hash HEX"
_NO_TARGET = "not checked: the work; add a target such as --zeros N"
_OF_STAMP = "not checked: resource, date, and whether the stamp was used before"
_OF_BLOCK = "not checked: transactions, and whether a chain asks for these bits"


class StampReport(msgspec.Struct):
    """What a stamp says. It names `bits` zero bits, and its hash has `zero_bits`."""

    resource: str
    date: str
    extension: str
    bits: int
    zero_bits: int


class FieldReport(msgspec.Struct):
    """A field of a header: its bytes in hex as they are hashed, and its value as nodes show it."""

    name: str
    bytes: str
    value: int | str


class VerifyReport(msgspec.Struct, omit_defaults=True):
    """The output of `--json`. `nonce_text` is for programs that would round the number.

    A nonce without a number, such as a stamp's counter, is only in `nonce_text`; for a finished
    text, that is empty. If a mail has several stamps, `stamps` has a report for each, and the other
    fields are those of the first valid one.
    """

    nonce: int | None
    nonce_text: str
    hash: str
    compared: int
    hash_matches: bool | None
    meets_target: bool | None
    target: str | None
    valid: bool
    origin: str | None = None
    ends: str | None = None
    characters: str | None = None
    text: str | None = None
    function: str | None = None
    id: str | None = None
    fields: list[FieldReport] | None = None
    stamp: StampReport | None = None
    stamps: list[VerifyReport] | None = None
    cause: str | None = None


class ProofVerdict(NamedTuple):
    """The report on a proof. `claimed` is the hash that it should have, in lower case."""

    task: PuzzleTask
    proof: Proof
    claimed: str | None
    report: VerifyReport

    @classmethod
    def of(cls, task: PuzzleTask, proof: Proof, claimed: str | None) -> ProofVerdict:
        """Compare the proof with the claimed hash, and with the target of the task."""
        claimed = None if claimed is None else _parse_claimed_hash(claimed, proof)
        verdict = cls(task, proof, claimed, _build_report(task, proof, claimed))
        if not verdict.report.valid:
            verdict.report.cause = verdict._diagnose_failure()
        return verdict

    def refuse(self) -> None:
        """Say that the work does not count, whatever its hash is."""
        self.report.meets_target = self.report.valid = False
        self.report.cause = self._diagnose_failure()

    def _diagnose_failure(self) -> str | None:
        task, proof, claimed, report = self
        subject, target = task.question.subject, task.question.target
        if proof.nonce < (first := subject.preset.first_nonce):
            return f"The {subject.preset.name} network refuses nonces below {first}."
        if claimed and not report.hash_matches and (why := cause_of_hash(subject, proof, claimed)):
            return why
        if report.meets_target is not False:
            return None
        is_of_bits = subject.preset.takes_blocks and task.wanted == TargetOptions()
        return cause_of_work(subject, proof, None if is_of_bits else target)

    def lines(self) -> list[str]:
        """The report for people."""
        task, proof, claimed, report = self
        lines = task.text_lines(report.text)
        if report.stamp is not None:
            lines += _stamp_lines(report.stamp)
        elif report.nonce_text:
            lines += task.field_lines(proof.nonce)
            lines.append(task.nonce_line(report.nonce, report.characters))
        lines += task.hash_lines(report.hash, report.id)
        if report.hash_matches is not None:
            same = "the same as the id" if claimed == report.id else "the same"
            lines.append(f"claimed  {same if report.hash_matches else 'a different hash'}")
        if report.meets_target is not None:
            lines += task.target_lines() or ["target   none: the header's bits are invalid"]
            lines.append(f"meets it {'yes' if report.meets_target else 'no'}")
        return [*lines, f"cause    {report.cause}"] if report.cause else lines

    @property
    def note(self) -> str:
        """What was not checked, if people may think that it was; otherwise empty."""
        report = self.report
        if report.meets_target is None and report.valid:
            return _NO_TARGET if report.hash_matches else NOTHING_CHECKED
        if report.stamp is not None:
            return _OF_STAMP
        if not report.nonce_text and self.task.question.subject.preset.name == "plain":
            return "without --nonce, the message is hashed as it is"
        return _OF_BLOCK if report.fields and report.valid else ""


def _parse_claimed_hash(claimed: str, proof: Proof) -> str:
    digits, function = hex_digits(claimed), proof.puzzle.function
    if not re.fullmatch(f"[0-9a-f]{{{2 * function.size}}}", digits):
        raise LocalError(
            f"--hash must be {2 * function.size} hex digits for {function.name}, not"
            f" {claimed[:70]!r}; a second --hash, such as --hash sha1, chooses the function"
        )
    return digits


def _build_report(task: PuzzleTask, proof: Proof, claimed: str | None) -> VerifyReport:
    question = task.question
    target, block = question.target, question.id(proof)
    matches = None if claimed is None else claimed in (proof.hexdigest, block)
    meets = None if target is None else task.admits(proof)
    written = proof.puzzle.nonce if isinstance(proof.puzzle.nonce, Written) else None
    nonce = written.number if written else proof.nonce
    characters = written.text if written else task.characters(proof.nonce)
    return VerifyReport(
        nonce=nonce,
        nonce_text=(characters or "") if nonce is None else str(nonce),
        hash=proof.hexdigest,
        compared=proof.puzzle.compared(proof.digest),
        hash_matches=matches,
        meets_target=meets,
        target=None if target is None else str(target),
        valid=matches is not False and meets is not False,
        origin=task.origin,
        ends=task.ends,
        characters=characters or None,
        function=task.function,
        id=block,
        fields=_block_header_fields(proof) if question.subject.preset.takes_blocks else None,
    )


def _block_header_fields(proof: Proof) -> list[FieldReport]:
    header = proof.puzzle.preimage(proof.nonce)
    return [
        FieldReport(field.keys[0], header[field.span].hex(), bitcoin_header.value_of(field, header))
        for field in bitcoin_header.FIELDS
    ]


def _stamp_lines(stamp: StampReport) -> list[str]:
    return [
        f"resource {printable(stamp.resource)}",
        f"date     {stamp.date} (UTC)",
        f"bits     {stamp.bits} named, {stamp.zero_bits} in the hash; only named bits count",
    ]
