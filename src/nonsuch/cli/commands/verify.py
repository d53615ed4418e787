"""`nonsuch verify`: hash one nonce, and compare it with a hash and a target."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Annotated

import msgspec

from nonsuch import LocalError, Puzzle, Raw
from nonsuch.cli import EXIT_NO, options
from nonsuch.cli.inputs import parse_nonce
from nonsuch.cli.nonce_option import ambiguity_warning, as_written, possible_proofs
from nonsuch.cli.options import option
from nonsuch.cli.puzzle_options import PuzzleOptions, PuzzleTask, TargetOptions
from nonsuch.cli.terminal import output, print_result, warn
from nonsuch.cli.verify_output import NOTHING_CHECKED, ProofVerdict, StampReport, VerifyReport
from nonsuch.work import bitcoin_header, hashcash_mail
from nonsuch.work.hashcash import Stamp
from nonsuch.work.hashes import hash_function
from nonsuch.work.presets import preset_named
from nonsuch.work.questions import Subject

_CLAIM = "(?i)(0x)?[0-9a-f ]*|[^:]{32,}"
"""A value of --hash that is meant as a hash. No name has only hex digits, or is that long."""

_HAS_NONCE = "--nonce is added to the message, but the message alone is valid: remove --nonce"


def verify(
    *,
    nonce: Annotated[
        str | None,
        option("N", "Nonce to check: a number, or its characters", usual="the one in the message"),
    ] = None,
    hashes: Annotated[
        list[str] | None,
        options.hash_function(
            "Hash function, or the expected hash; twice for both", metavar="NAME|HEX"
        ),
    ] = None,
    asked: PuzzleOptions,
    json: options.Json = False,
) -> int:
    """The hash of message and nonce is compared with the target, and with --hash HEX.

    A number after the message is the nonce too. Without a nonce, the message is hashed as it is.

    Without a target option, the target of the preset counts, if it has one. The exit code is 0 if
    both checks pass, and 1 if one fails; then the command names the cause, if it finds one. A whole
    header, block, event or stamp contains its nonce, and needs no --nonce. If its JSON has an id,
    the hash must equal that id. For a Hashcash stamp, alone or in a mail, the command checks only
    the work: not the date, the resource, or whether the stamp was used before.

    Example: nonsuch verify "Your transaction data" --nonce 154 --zeros 2
    """
    preset, chosen, wanted = asked.preset, preset_named(asked.preset), asked.wanted()
    function, claimed = _hash_name_and_digest(hashes or [])
    if nonce is None and preset == "plain" and claimed is None and wanted == TargetOptions():
        raise LocalError(
            "add --nonce N, or for a finished text a target or --hash HEX; for a block or a mail"
            " that has its own nonce, add --preset bitcoin or --preset hashcash"
        )
    if asked.template is None:
        raw = asked.text(asked.message, mail=preset == "hashcash")
        if chosen.takes_blocks:
            raw, remark = bitcoin_header.select_block(raw, claimed)
            if remark:
                warn(remark)
        verdicts = _verify_message(Subject.of(raw, preset, function), raw, nonce, claimed, wanted)
    else:
        subject = asked.subject(asked.message, function)
        verdicts = [_verify_subject(subject, nonce, claimed, wanted)]
    print_result(_json_report(verdicts), lambda: _print_verdicts(verdicts), json=json)
    if json and verdicts[0].note == NOTHING_CHECKED:
        warn(NOTHING_CHECKED)
    return 0 if _first_valid_verdict(verdicts).report.valid else EXIT_NO


def _hash_name_and_digest(values: list[str]) -> tuple[str | None, str | None]:
    """The last name and the last hash among the values of --hash."""
    last = {re.fullmatch(_CLAIM, value.strip()) is not None: value for value in values}
    # An invalid name is refused before the command waits for standard input.
    return hash_function(last[False]).name if False in last else None, last.get(True)


def _first_valid_verdict(verdicts: list[ProofVerdict]) -> ProofVerdict:
    return next((verdict for verdict in verdicts if verdict.report.valid), verdicts[0])


def _verify_message(
    subject: Subject, raw: bytes, nonce: str | None, claimed: str | None, wanted: TargetOptions
) -> list[ProofVerdict]:
    """The verdict on a message as it was read; for a mail, one for each stamp."""
    if subject.preset.takes_blocks:
        return [_verify_block(subject, raw, nonce, claimed, wanted)]
    if not (subject.is_stamp and hashcash_mail.is_mail(raw)):
        return [_verify_subject(subject, nonce, claimed, wanted)]
    verdicts, errors = [], []
    for text in hashcash_mail.stamps_of(raw):
        try:
            verdicts.append(_verify_subject(subject._replace(message=text), nonce, claimed, wanted))
        except LocalError as error:
            errors.append(error)
    if not verdicts:
        raise errors[0]
    for failure in errors:
        warn(f"a stamp of the mail is left out: {failure}")
    return verdicts


def _verify_subject(
    subject: Subject, nonce: str | None, claimed: str | None, wanted: TargetOptions
) -> ProofVerdict:
    document = subject.preset.document
    own = None if document is None else document.claim(subject.message)
    if own is not None and subject.preset.name == "namechain":
        # For `solve`, a third word with letters is a mistake in the name.
        subject = subject._replace(message=subject.message.rsplit(maxsplit=1)[0])
    if own is None or nonce not in (None, own[0]):
        task = PuzzleTask.to_verify(subject, wanted)
        if nonce is None and subject.preset.name == "plain":
            return _verify_finished(task, claimed)
        return _verify_nonce(task, _typed_or_embedded_nonce(subject, nonce), claimed)
    if subject.is_stamp:
        return _verify_stamp(subject, claimed, wanted)
    # A finished text is checked as it is, with the target that it names.
    task = PuzzleTask.to_verify(subject, wanted, commits=False)
    return ProofVerdict.of(task, as_written(own[0], task.puzzle), claimed or own[1] or None)


def _typed_or_embedded_nonce(subject: Subject, typed: str | None) -> str:
    if typed is not None:
        return typed
    nonce_of = subject.preset.nonce_of
    own = None if nonce_of is None else nonce_of(subject.message)
    if own is None:
        raise LocalError("the message has no nonce yet: add --nonce N, or find one with `solve`")
    return str(own)


def _verify_nonce(task: PuzzleTask, typed: str, claimed: str | None) -> ProofVerdict:
    proofs = possible_proofs(typed, task.question)
    verdict = _first_valid_verdict([ProofVerdict.of(task, reading, claimed) for reading in proofs])
    proof, report = verdict.proof, verdict.report
    if task.question.subject.preset.document is None or report.valid:
        report.text = task.question.text(proof)
    if report.text is None and proof is not proofs[0]:
        report.text = proof.puzzle.preimage(proof.nonce).decode(errors="replace")
    if warning := ambiguity_warning(typed, task.puzzle.nonce, proof, proofs, is_valid=report.valid):
        warn(warning)
    preset, message, _ = task.question.subject
    may_be_finished = not report.valid and preset.name == "plain" and typed.encode() in message
    if may_be_finished and _verify_finished(task, claimed).report.valid:
        warn(_HAS_NONCE)
    return verdict


def _verify_finished(task: PuzzleTask, claimed: str | None) -> ProofVerdict:
    return ProofVerdict.of(task, as_written("", task.puzzle), claimed)


def _verify_block(
    subject: Subject, raw: bytes, nonce: str | None, claimed: str | None, wanted: TargetOptions
) -> ProofVerdict:
    puzzle = subject.puzzle
    number = parse_nonce(_typed_or_embedded_nonce(subject, nonce), "--nonce", puzzle.nonce.count)
    # The id in the JSON says nothing about another nonce or function.
    is_usual = puzzle == subject.preset.build(subject.message)
    if claimed is None and is_usual and puzzle.preimage(number).startswith(subject.message):
        claimed = bitcoin_header.claimed_id(raw)
    try:
        task = PuzzleTask.to_verify(subject, wanted)
    except LocalError:
        if wanted != TargetOptions():
            raise
        # The bits are invalid. That is an error, unless a wrong byte order explains it.
        preset = replace(subject.preset, target=None)
        task = PuzzleTask.to_verify(subject._replace(preset=preset), wanted)
        verdict = ProofVerdict.of(task, task.puzzle.prove(number), claimed)
        verdict.refuse()
        if verdict.report.cause is None:
            raise
        return verdict
    return ProofVerdict.of(task, task.puzzle.prove(number), claimed)


def _verify_stamp(subject: Subject, claimed: str | None, wanted: TargetOptions) -> ProofVerdict:
    """Check a finished stamp as `hashcash -c -b BITS` checks its work."""
    stamp = Stamp.read(subject.message)
    if not stamp.date:
        raise LocalError(f"the stamp has no date: {str(stamp)!r:.100}")
    # Its counter is not a decimal nonce, so its last byte takes the place of one.
    text = str(stamp).encode()
    puzzle = Puzzle(text[:-1], Raw(1, "big"), hash="sha1")
    preset = replace(subject.preset, build=lambda _: puzzle)
    task = PuzzleTask.to_verify(subject._replace(preset=preset), wanted, commits=False)
    verdict = ProofVerdict.of(task, task.puzzle.prove(text[-1]), claimed)
    report, target = verdict.report, task.question.target
    stated, zero_bits = int(stamp.bits), verdict.proof.zero_bits
    required = 0 if wanted.words(task.puzzle) or target is None else target.zero_bits
    # Zero bits beyond those that a stamp names are luck, and do not count.
    if not required <= stated <= zero_bits:
        verdict.refuse()
    report.nonce, report.nonce_text = None, stamp.counter
    report.stamp = StampReport(stamp.resource, stamp.time, stamp.extension, stated, zero_bits)
    return verdict


def _json_report(verdicts: list[ProofVerdict]) -> VerifyReport:
    stamps = [verdict.report for verdict in verdicts] if len(verdicts) > 1 else None
    return msgspec.structs.replace(_first_valid_verdict(verdicts).report, stamps=stamps)


def _print_verdicts(verdicts: list[ProofVerdict]) -> None:
    lines = ["\n\n".join("\n".join(verdict.lines()) for verdict in verdicts)]
    if len(verdicts) > 1:
        valid = sum(verdict.report.valid for verdict in verdicts)
        lines += ["", f"stamps   {valid} of {len(verdicts)} valid"]
    if note := verdicts[0].note:
        lines.append(f"note     {note}")
    output.print("\n".join(lines))
