"""`nonsuch verify`: hash one nonce with hashlib, and compare it with a hash and a target."""

from __future__ import annotations

import re
from typing import Annotated

import msgspec

from nonsuch import Hex, LocalError, Proof
from nonsuch.cli import EXIT_NO, options
from nonsuch.cli.options import option
from nonsuch.cli.puzzles import Subject, Task, Wanted
from nonsuch.cli.terminal import output, print_result
from nonsuch.work.presets import preset_named
from nonsuch.work.puzzle import DIGEST_DIGITS

_DECIMAL = "0|[1-9][0-9]*"


def verify(
    message: options.Message = None,
    nonce: Annotated[
        str | None, option("N", "Nonce to check", usual="that of an event or a block")
    ] = None,
    claimed: Annotated[
        str | None, option("HEX", "Hash that the nonce should have", "--hash")
    ] = None,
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
    file: options.File = None,
    hexadecimal: options.Hexadecimal = False,
    binary: options.Binary = False,
    json: options.Json = False,
) -> int:
    """The hash of message and nonce is compared with --hash and with the target.

    Without a target option, the target of the preset counts, if it has one. The exit code is 0 if
    both checks pass, and 1 if one fails. A Nostr event or a NameChain block needs no --nonce: the
    command takes its own, and compares the hash with the id of an event.

    Example: nonsuch verify "Your transaction data" --nonce 154 --zeros 2
    """
    if nonce is None and preset_named(preset).document is None:
        raise LocalError("add --nonce N: the nonce to check")
    subject = Subject.read(message, template, preset, file, hexadecimal=hexadecimal, binary=binary)
    wanted = Wanted(zeros, zero_bits, bits, target, difficulty, begins, least, equals)
    document = subject.preset.document
    own = None if document is None else document.claim(subject.message)
    is_finished = own is not None and nonce in (None, own[0])
    if own is not None and is_finished:
        # A finished text is checked as it is, with the target that it names.
        task = subject.task(wanted, commits=False)
        number, claimed = task.nonce(_decimal(own[0]), "its nonce"), claimed or own[1] or None
    elif nonce is not None:
        task = subject.task(wanted)
        number = task.nonce(_unambiguous(nonce, task), "--nonce")
    else:
        raise LocalError("the message has no nonce yet: add --nonce N, or find one with `solve`")
    proof = task.puzzle.prove(number)
    report = _report(task, proof, _claimed_hash(claimed))
    if document is None or (report.valid and not is_finished):
        report.text = task.text(proof)
    print_result(report, lambda: _print_report(report, task), json=json)
    return 0 if report.valid else EXIT_NO


class _Report(msgspec.Struct, omit_defaults=True):
    """The output of `--json`. `nonce_text` is for programs that would round the number."""

    nonce: int
    nonce_text: str
    hash: str
    compared: int
    hash_matches: bool | None
    meets_target: bool | None
    target: str | None
    valid: bool
    origin: str | None = None
    text: str | None = None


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


def _claimed_hash(claimed: str | None) -> str | None:
    if claimed is None:
        return None
    digits = claimed.strip().lower()
    if len(digits) != DIGEST_DIGITS or set(digits) - set("0123456789abcdef"):
        raise LocalError(f"--hash must be {DIGEST_DIGITS} hex digits, not {claimed[:70]!r}")
    return digits


def _report(task: Task, proof: Proof, claimed: str | None) -> _Report:
    wanted = task.target
    matches = None if claimed is None else claimed == proof.hexdigest
    meets = None if wanted is None else wanted.admits(proof.rank)
    return _Report(
        nonce=proof.nonce,
        nonce_text=str(proof.nonce),
        hash=proof.hexdigest,
        compared=proof.puzzle.compared(proof.digest),
        hash_matches=matches,
        meets_target=meets,
        target=None if wanted is None else str(wanted),
        valid=matches is not False and meets is not False,
        origin=task.origin,
    )


def _print_report(report: _Report, task: Task) -> None:
    task.print_text(report.text)
    output.print(task.nonce_line(report.nonce))
    output.print(f"hash     {report.hash}")
    if report.hash_matches is not None:
        output.print(f"claimed  {'the same' if report.hash_matches else 'a different hash'}")
    for line in task.target_lines():
        output.print(line)
        output.print(f"meets it {'yes' if report.meets_target else 'no'}")
