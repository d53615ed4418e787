"""The options of `solve`, `submit` and `verify` as a question, and the lines that show it.

They say what is hashed (a message and a preset, or a template), with which function, and which
hashes count. This file only reads them; `search/target_options.py` says what they mean.
"""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple

from nonsuch import Alphabet, Hex, LocalError, Mask, Proof, Puzzle
from nonsuch.cli.inputs import FLAGS, parse_nonce, read_message
from nonsuch.cli.terminal import printable, printable_json, warn
from nonsuch.search.target_options import TargetOptions as TargetOptions
from nonsuch.search.target_options import hex_digits
from nonsuch.support.text.formatting import format_characters
from nonsuch.work import bitcoin_header
from nonsuch.work.hashes import hash_function
from nonsuch.work.presets import preset_named
from nonsuch.work.questions import TEMPLATE, Question, Subject
from nonsuch.work.templates import characters_of


def read_subject(
    message: str | None,
    template: str | None,
    preset: str,
    file: Path | None,
    function: str | None,
    *,
    hexadecimal: bool,
    binary: bool,
) -> Subject:
    """What is hashed. The template '-' is the text of --file or of standard input."""
    # Invalid names are refused before the command waits for standard input.
    function = None if function is None else hash_function(function).name
    preset_named(preset)
    if template is None:
        text = read_message(message, file, hexadecimal=hexadecimal, binary=binary)
        return Subject.of(text, preset, function)
    if message is not None or (file is not None and template != "-"):
        raise LocalError(
            "give a message or --template, not both; a template has all the text, and"
            " `--template - --file PATH` reads it from a file"
        )
    if preset != "plain" or hexadecimal:
        raise LocalError("--template takes plain text: remove --preset and --hex")
    typed = template if file is None else None
    return Subject(TEMPLATE, read_message(typed, file, hexadecimal=False, binary=binary), function)


class PuzzleTask(NamedTuple):
    """A question, the options that asked it, and the number of `proofs` of --count."""

    question: Question
    wanted: TargetOptions
    proofs: int | None = None

    @classmethod
    def to_search(
        cls,
        subject: Subject,
        wanted: TargetOptions,
        start: str | None,
        upto: str | None,
        count: int | None,
    ) -> PuzzleTask:
        """The task of `solve` and `submit`. With --upto alone, the lowest hash is wanted."""
        from nonsuch.search.arguments import with_stamp_fields

        subject = with_stamp_fields(subject)
        nonces = subject.puzzle.nonce.count
        first = None if start is None else parse_nonce(start, "--start", nonces)
        stop = None if upto is None else parse_nonce(upto, "--upto", nonces) + 1
        question = wanted.ask(subject, first, stop, FLAGS, has_count=count is not None)
        return cls(_validate_and_warn(question), wanted, count)

    @classmethod
    def to_verify(
        cls, subject: Subject, wanted: TargetOptions, *, commits: bool = True
    ) -> PuzzleTask:
        """The task of `verify`. A nonce outside `question.nonces` is invalid."""
        question = subject.ask(wanted.read(subject, FLAGS) or subject.target, commits=commits)
        return cls(_validate_and_warn(question), wanted)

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

    def nonce_line(self, nonce: int) -> str:
        """The line that shows a nonce, as `verify --nonce` takes it."""
        encoding = self.puzzle.nonce
        if not isinstance(encoding, Alphabet | Mask | Hex):
            return f"nonce    {nonce}"
        characters = format_characters(characters_of(encoding, nonce))
        return f"nonce    {'0x' if isinstance(encoding, Hex) else ''}{characters}"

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
    """A question of `solve` as it was typed: a stamp does not have its random field yet."""

    subject: Subject
    wanted: TargetOptions
    start: str | None
    upto: str | None
    proofs: int | None

    def task(self) -> PuzzleTask:
        """Read it. Raises `LocalError`."""
        return PuzzleTask.to_search(*self)


def _validate_and_warn(question: Question) -> Question:
    if question.too_many_zeros:  # Python's functions only warn: programs rely on their result.
        raise LocalError(question.too_many_zeros)
    for text in question.warnings():
        warn(text)
    return question
