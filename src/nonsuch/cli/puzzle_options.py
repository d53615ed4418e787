"""The options of `solve`, `submit` and `verify` as a question, and the lines that show it.

They say what is hashed (a message and a preset, or a template), with which function, and which
hashes count. This file only reads them; `search/target_options.py` says what they mean.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, NamedTuple

from nonsuch import Alphabet, Hex, LocalError, Mask, Proof, Puzzle
from nonsuch.cli import options
from nonsuch.cli.inputs import FLAGS, parse_nonce, read_message
from nonsuch.cli.options import COUNT_MAX, Group, argument, flag, option
from nonsuch.cli.terminal import printable, printable_json, warn
from nonsuch.search.message_input import warn_if_file_name
from nonsuch.search.target_options import TargetOptions as TargetOptions
from nonsuch.search.target_options import hex_digits
from nonsuch.support.text.formatting import format_characters
from nonsuch.work import bitcoin_header
from nonsuch.work.hashes import hash_function
from nonsuch.work.presets import preset_named
from nonsuch.work.questions import TEMPLATE, Question, Subject
from nonsuch.work.templates import characters_of


@dataclass
class PuzzleOptions(Group):
    """What is hashed, except for the hash function, and which hashes count."""

    message: Annotated[
        str | None,
        argument("MESSAGE", "Text to hash with the nonce, or '-'", usual="standard input"),
    ] = None
    zeros: Annotated[
        int | None, option("N", "Target: number of leading zero hex digits, 0 to 63")
    ] = None
    zero_bits: Annotated[
        int | None, option("N", "Target: number of leading zero bits, 0 to 255")
    ] = None
    bits: Annotated[
        str | None, option("HEX", "Target in Bitcoin's compact form: 1d00ffff or 486604799")
    ] = None
    target: options.TargetText = None
    difficulty: Annotated[
        float | None, option("NUMBER", "Target as Bitcoin's difficulty, above 0")
    ] = None
    begins: Annotated[str | None, option("HEX", "Target: hex digits that the hash begins with")] = (
        None
    )
    ends: Annotated[str | None, option("HEX", "Target: hex digits that the hash ends with")] = None
    least: Annotated[str | None, option("NUMBER", "Target: number that the hash must reach")] = None
    equals: Annotated[str | None, option("HEX", "Target: the exact hash, in hex digits")] = None
    template: Annotated[
        str | None, option("TEXT", "Text with {nonce}, {nonce:08x} or {nonce:[a-z]{4}}, or '-'")
    ] = None
    preset: options.PresetName = "plain"
    file: Annotated[Path | None, option("PATH", "File with the message", "--file", "-f")] = None
    hexadecimal: Annotated[bool, flag("Message in hex digits", "--hex")] = False
    binary: Annotated[
        bool, flag("Message as raw bytes from a file or standard input", "--binary")
    ] = False

    def wanted(self) -> TargetOptions:
        """The options that say which hashes count, with None for each flag that is off."""
        given = (getattr(self, name, None) for name in TargetOptions._fields)
        return TargetOptions._make(None if value is False else value for value in given)

    def text(self, message: str | None, *, mail: bool = False) -> bytes:
        """The bytes of a message, or without one those of --file or of standard input."""
        reads = "--file" if self.template is None else "--template - --file PATH"
        if message is not None and message != "-":
            warn_if_file_name(message, reads, warn)
        return read_message(
            message, self.file, hexadecimal=self.hexadecimal, binary=self.binary, mail=mail
        )

    def subject(self, message: str | None, function: str | None) -> Subject:
        """What is hashed. The template '-' is the text of --file or of standard input."""
        # Invalid names are refused before the command waits for standard input.
        function = None if function is None else hash_function(function).name
        preset_named(self.preset)
        if self.template is None:
            return Subject.of(self.text(message), self.preset, function)
        if message is not None or (self.file is not None and self.template != "-"):
            raise LocalError(
                "give a message or --template, not both; a template has all the text, and"
                " `--template - --file PATH` reads it from a file"
            )
        if self.preset != "plain" or self.hexadecimal:
            raise LocalError("--template takes plain text: remove --preset and --hex")
        return Subject(TEMPLATE, self.text(self.template if self.file is None else None), function)


@dataclass
class RangeOptions(Group):
    """Which nonces are searched, and which of them is the answer."""

    upto: Annotated[str | None, option("N", "Last nonce of the range", "--upto", "-n")] = None
    start: Annotated[
        str | None, option("N", "First nonce of the range", usual="the preset's first")
    ] = None
    count: Annotated[
        int | None, option("N", "Number of proofs to find, in order", least=1, most=COUNT_MAX)
    ] = None
    highest: Annotated[
        bool, flag("Highest hash of the range instead of the lowest", "--highest")
    ] = False
    fastest: Annotated[bool, flag("Any proof, from the nonces that hash fastest", "--fastest")] = (
        False
    )


@dataclass
class QuestionOptions(PuzzleOptions, RangeOptions):
    """All that `solve` and `submit` ask."""

    function: options.HashName = None

    def typed(self, subject: Subject) -> TypedQuestion:
        """The question about a subject that these options have read."""
        return TypedQuestion(subject, self.wanted(), self.start, self.upto, self.count)


class PuzzleTask(NamedTuple):
    """A question, the options that asked it, and the number of `proofs` of --count."""

    question: Question
    wanted: TargetOptions
    proofs: int | None = None

    @classmethod
    def to_verify(
        cls, subject: Subject, wanted: TargetOptions, *, commits: bool = True
    ) -> PuzzleTask:
        """The task of `verify`. A nonce outside `question.nonces` is invalid."""
        question = subject.ask(wanted.read(subject, FLAGS) or subject.target, commits=commits)
        return cls(_validate_and_warn(question, seeks_proof=False), wanted)

    @property
    def puzzle(self) -> Puzzle:
        """The puzzle of its question."""
        return self.question.puzzle

    @property
    def ends(self) -> str | None:
        """The digits of --ends."""
        return self.wanted.ends and hex_digits(self.wanted.ends)

    @property
    def origin(self) -> str | None:
        """The puzzle's origin as 64 hex digits; None if it is 0."""
        return f"{self.puzzle.origin:064x}" if self.puzzle.origin else None

    @property
    def function(self) -> str | None:
        """The name of the puzzle's function; None for the usual one."""
        return None if self.puzzle.hash == "sha256" else self.puzzle.function.name

    def admits(self, proof: Proof) -> bool:
        """Whether this nonce and its hash count. A rank has only 256 bits of a longer hash."""
        _, puzzle, target, nonces = self.question
        is_low = target is None or target.admits(puzzle.rank(proof.digest))
        return is_low and proof.nonce in nonces and self.wanted.admits_whole(proof.hexdigest)

    def characters(self, nonce: int) -> str | None:
        """The nonce as it stands in the text; None for a plain number, and for a binary field."""
        return characters_of(self.puzzle.nonce, nonce) or None

    def field_lines(self, nonce: int) -> list[str]:
        """The lines that show a block's header field by field; empty for other subjects."""
        is_block = self.question.subject.preset.takes_blocks
        return bitcoin_header.format_fields(self.puzzle.preimage(nonce)) if is_block else []

    def hash_lines(self, hexdigest: str | None, block: str | None) -> list[str]:
        """The lines that show a hash, and the id of its block."""
        if block is None:
            return [f"hash     {hexdigest}"]
        family = self.puzzle.function.family
        return [f"hash     {hexdigest}   ({family})", f"id       {block}   (sha256d)"]

    def nonce_line(self, nonce: int | None, characters: str | None) -> str:
        """The line that shows a nonce, as `verify --nonce` takes it."""
        encoding = self.puzzle.nonce
        if nonce is not None and not isinstance(encoding, Alphabet | Mask | Hex):
            return f"nonce    {nonce}"
        return f"nonce    {'0x' * isinstance(encoding, Hex)}{format_characters(characters or '')}"

    def target_lines(self) -> list[str]:
        """The line that says which hashes count, if there is a target."""
        if self.question.target is None:
            return []
        # Further digits make no difference to a shorter hash.
        digits = str(self.question.target)[: 2 * self.puzzle.function.size]
        return [f"target   {self.wanted.words(self.puzzle) or digits}"]

    def text_lines(self, text: str | None) -> list[str]:
        """The line that shows a finished text, if there is one.

        People copy a document from it, and that has another hash if one character is replaced.
        """
        escaped = printable if self.question.subject.preset.document is None else printable_json
        return [] if text is None else [f"text     {escaped(text)}"]


class TypedQuestion(NamedTuple):
    """A question as it was typed: a stamp does not have its random field yet."""

    subject: Subject
    wanted: TargetOptions
    start: str | None
    upto: str | None
    proofs: int | None

    def task(self) -> PuzzleTask:
        """Read it. With --upto alone, the lowest hash is wanted. Raises `LocalError`."""
        from nonsuch.search.arguments import with_stamp_fields

        subject = with_stamp_fields(self.subject)
        nonces = subject.puzzle.nonce.count
        first = None if self.start is None else parse_nonce(self.start, "--start", nonces)
        stop = None if self.upto is None else parse_nonce(self.upto, "--upto", nonces) + 1
        question = self.wanted.ask(subject, first, stop, FLAGS, count=self.proofs)
        return PuzzleTask(_validate_and_warn(question), self.wanted, self.proofs)


def _validate_and_warn(question: Question, *, seeks_proof: bool = True) -> Question:
    if question.too_many_zeros:  # Python's functions only warn: programs rely on their result.
        raise LocalError(question.too_many_zeros)
    for text in question.warnings(seeks_proof=seeks_proof):
        warn(text)
    return question
