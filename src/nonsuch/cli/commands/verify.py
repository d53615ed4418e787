"""`nonsuch verify`: hash one nonce, and compare it with a hash and a target."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Annotated

import msgspec

from nonsuch import Hex, LocalError, Proof, Puzzle, Raw
from nonsuch.cli import EXIT_NO, options
from nonsuch.cli.inputs import parse_nonce
from nonsuch.cli.options import option
from nonsuch.cli.puzzles import Task, Wanted, read_subject
from nonsuch.cli.terminal import output, print_result, printable
from nonsuch.work.hashcash import Stamp
from nonsuch.work.presets import preset_named
from nonsuch.work.questions import Subject

_DECIMAL = "0|[1-9][0-9]*"

_CLAIM = "(?i)(0x)?[0-9a-f]*|[^:]{32,}"
"""A value of --hash that is meant as a hash. No name has only hex digits, or is that long."""


def verify(
    message: options.Message = None,
    nonce: Annotated[
        str | None, option("N", "Nonce to check", usual="the one in the message")
    ] = None,
    hashes: Annotated[
        list[str] | None,
        option("NAME|HEX", "Hash function, or the expected hash; twice for both", "--hash"),
    ] = None,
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
    file: options.File = None,
    hexadecimal: options.Hexadecimal = False,
    binary: options.Binary = False,
    json: options.Json = False,
) -> int:
    """The hash of message and nonce is compared with the target, and with --hash HEX.

    Without a target option, the target of the preset counts, if it has one. The exit code is 0 if
    both checks pass, and 1 if one fails. A whole header, event, block or stamp needs no --nonce:
    the command takes its own, and compares the hash with the id of an event. Of a Hashcash stamp it
    checks only the work: not the date, the resource, or whether the stamp was used before.

    Example: nonsuch verify "Your transaction data" --nonce 154 --zeros 2
    """
    chosen = preset_named(preset)
    if nonce is None and chosen.document is None and chosen.nonce_of is None:
        raise LocalError("add --nonce N: the nonce to check")
    function, claimed = _function_and_claim(hashes or [])
    subject = read_subject(
        message, template, preset, file, function, hexadecimal=hexadecimal, binary=binary
    )
    wanted = Wanted(zeros, zero_bits, bits, target, difficulty, begins, least, equals, ends)
    document = subject.preset.document
    own = None if document is None else document.claim(subject.message)
    if own is None or nonce not in (None, own[0]):
        task = Task.to_verify(subject, wanted)
        proof = task.puzzle.prove(_nonce(nonce, task))
        report = _report(task, proof, claimed, wanted)
        report.text = task.question.text(proof) if document is None or report.valid else None
    elif subject.is_stamp:
        task, report = _checked_stamp(subject, claimed, wanted)
    else:
        # A finished text is checked as it is, with the target that it names.
        task = Task.to_verify(subject, wanted, commits=False)
        proof = task.puzzle.prove(
            parse_nonce(_decimal(own[0]), "its nonce", task.puzzle.nonce.count)
        )
        report = _report(task, proof, claimed or own[1] or None, wanted)
    print_result(report, lambda: _print_report(report, task, claimed), json=json)
    return 0 if report.valid else EXIT_NO


class _StampReport(msgspec.Struct):
    """What a stamp says. It names `bits` zero bits, and its hash has `zero_bits`."""

    resource: str
    date: str
    extension: str
    bits: int
    zero_bits: int


class _Report(msgspec.Struct, omit_defaults=True):
    """The output of `--json`. `nonce_text` is for programs that would round the number.

    The counter of a stamp is any text, so it is only in `nonce_text`.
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
    text: str | None = None
    function: str | None = None
    id: str | None = None
    stamp: _StampReport | None = None


def _function_and_claim(values: list[str]) -> tuple[str | None, str | None]:
    """The last name and the last hash among the values of --hash."""
    last = {re.fullmatch(_CLAIM, each.strip()) is not None: each for each in values}
    return last.get(False), last.get(True)


def _nonce(typed: str | None, task: Task) -> int:
    if typed is not None:
        return parse_nonce(_unambiguous(typed, task), "--nonce", task.puzzle.nonce.count)
    preset, message, _ = task.question.subject
    own = None if preset.nonce_of is None else preset.nonce_of(message)
    if own is None:
        raise LocalError("the message has no nonce yet: add --nonce N, or find one with `solve`")
    return own


def _checked_stamp(subject: Subject, claimed: str | None, wanted: Wanted) -> tuple[Task, _Report]:
    """Check a finished stamp as `hashcash -c -b BITS` checks its work."""
    stamp = Stamp.read(subject.message)
    if not stamp.date:
        raise LocalError(f"the stamp has no date: {str(stamp)!r:.100}")
    # Its counter is not a decimal nonce, so its last byte takes the place of one.
    text = str(stamp).encode()
    puzzle = Puzzle(text[:-1], Raw(1, "big"), hash="sha1")
    preset = replace(subject.preset, build=lambda _: puzzle)
    task = Task.to_verify(subject._replace(preset=preset), wanted, commits=False)
    proof = task.puzzle.prove(text[-1])
    report = _report(task, proof, claimed, wanted)
    named, zero_bits = int(stamp.bits), 8 * len(proof.digest)
    zero_bits -= int(proof.hexdigest, 16).bit_length()
    asked = (
        0
        if wanted.words(task.puzzle) or task.question.target is None
        else task.question.target.zero_bits
    )
    # Zero bits beyond those that a stamp names are luck, and do not count.
    if not asked <= named <= zero_bits:
        report.meets_target = report.valid = False
    report.nonce, report.nonce_text = None, stamp.counter
    report.stamp = _StampReport(stamp.resource, stamp.time, stamp.extension, named, zero_bits)
    return task, report


def _unambiguous(nonce: str, task: Task) -> str:
    """Refuse hex digits that were copied from a text: 0234 and 1e03 are decimal numbers too."""
    encoding, digits = task.puzzle.nonce, nonce.strip().lower()
    is_copied = isinstance(encoding, Hex) and re.fullmatch(f"[0-9a-f]{{{encoding.width}}}", digits)
    if is_copied and not re.fullmatch(_DECIMAL, digits):
        raise LocalError(f"--nonce {digits} looks like hex digits: write 0x{digits}")
    return nonce


def _decimal(nonce: str) -> str:
    if not re.fullmatch(_DECIMAL, nonce):
        raise LocalError(
            f"the message has the nonce {nonce[:40]!r}; only decimal numbers without leading zeros"
            " can be checked here"
        )
    return nonce


def _claimed_hash(claimed: str, task: Task) -> str:
    digits, function = claimed.strip().lower(), task.puzzle.function
    if not re.fullmatch(f"[0-9a-f]{{{2 * function.size}}}", digits):
        raise LocalError(
            f"--hash must be {2 * function.size} hex digits for {function.name}, not"
            f" {claimed[:70]!r}; a second --hash, such as --hash sha1, chooses the function"
        )
    return digits


def _report(task: Task, proof: Proof, claimed: str | None, wanted: Wanted) -> _Report:
    target, block = task.question.target, task.question.id(proof)
    matches = None if claimed is None else _claimed_hash(claimed, task) in (proof.hexdigest, block)
    meets = None if target is None else target.admits(proof.rank)
    if wanted.equals is not None:  # A rank has only the first 256 bits of a longer hash.
        meets = wanted.equals.strip().lower().endswith(proof.hexdigest)
    return _Report(
        nonce=proof.nonce,
        nonce_text=str(proof.nonce),
        hash=proof.hexdigest,
        compared=proof.puzzle.compared(proof.digest),
        hash_matches=matches,
        meets_target=meets,
        target=None if target is None else str(target),
        valid=matches is not False and meets is not False,
        origin=task.origin,
        ends=task.ends,
        function=task.function,
        id=block,
    )


def _print_report(report: _Report, task: Task, claimed: str | None) -> None:
    lines = task.text_lines(report.text)
    if report.nonce is not None:
        lines += [*task.field_lines(report.nonce), task.nonce_line(report.nonce)]
    if report.stamp is not None:
        lines += _stamp_lines(report.stamp)
    lines += task.hash_lines(report.hash, report.id)
    if report.hash_matches is not None:
        is_id = claimed is not None and claimed.strip().lower() == report.id
        same = "the same as the id" if is_id else "the same"
        lines.append(f"claimed  {same if report.hash_matches else 'a different hash'}")
    for line in task.target_lines():
        lines += [line, f"meets it {'yes' if report.meets_target else 'no'}"]
    if report.stamp is not None:
        lines.append("note     not checked: resource, date, and whether the stamp was used before")
    output.print("\n".join(lines))


def _stamp_lines(stamp: _StampReport) -> list[str]:
    return [
        f"resource {printable(stamp.resource)}",
        f"date     {stamp.date} (UTC)",
        f"bits     {stamp.bits} named, {stamp.zero_bits} in the hash; only named bits count",
    ]
