"""What `solve`, `submit` and `verify` are asked, and how their answers show a finished text.

Their options say what is hashed (a message and a preset, or a template), with which function, and
which hashes count.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from nonsuch import First, Hex, LocalError, Lowest, Proof, Puzzle, Target
from nonsuch.cli.inputs import (
    chosen_target,
    parse_bits,
    parse_hash_number,
    parse_nonce,
    read_message,
)
from nonsuch.cli.terminal import errors, output, print_json, printable, printable_json
from nonsuch.text.program import option_of
from nonsuch.work.hashes import hash_function
from nonsuch.work.presets import Preset, preset_named, puzzle_of
from nonsuch.work.puzzle import DIGEST_DIGITS

if TYPE_CHECKING:
    from nonsuch.search.solve import Question

TEMPLATE = Preset("template", "text with {nonce} in it", Puzzle.from_template)


class Wanted(NamedTuple):
    """The options that say which hashes count, as they were typed. At most one may be given."""

    zeros: int | None = None
    zero_bits: int | None = None
    bits: str | None = None
    target: str | None = None
    difficulty: float | None = None
    begins: str | None = None
    least: str | None = None
    equals: str | None = None

    def low_target(self, digits: int = DIGEST_DIGITS) -> Target | None:
        """The target of an option that asks for a low hash of these digits; None without one."""
        given = [option_of(name) for name, value in self._asdict().items() if value is not None]
        if len(given) > 1:
            raise LocalError(f"use only one of {', '.join(given[:-1])} and {given[-1]}")
        if self.zeros is not None:
            return Target.from_zero_digits(self.zeros)
        if self.zero_bits is not None:
            return Target.from_zero_bits(self.zero_bits)
        if self.bits is not None:
            return Target.from_bits(parse_bits(self.bits))
        if self.difficulty is not None:
            return Target.from_difficulty(self.difficulty)
        return chosen_target(self.target and _on_scale(self.target, digits, "f"))

    def shifted(self, puzzle: Puzzle) -> tuple[Puzzle, Target, str] | None:
        """For the other options: the puzzle with their origin, its target, and that in words."""
        if self.begins is not None:
            digits = _digits(self.begins)
            return *puzzle.begins(digits), f"begins with {digits}"
        if self.equals is not None:
            digits = _digits(self.equals)
            return *puzzle.equals(digits), f"equals {digits}"
        if self.least is not None:
            width = 2 * puzzle.function.size
            number = parse_hash_number(_on_scale(self.least, width, "0"), "--least")
            shown = f"{number:064x}".rstrip("0").ljust(min(width, DIGEST_DIGITS), "0")
            return *puzzle.least(number), f"at least {shown}"
        return None


def _digits(text: str) -> str:
    return text.strip().lower().removeprefix("0x")


def _on_scale(text: str, digits: int, filler: str) -> str:
    """A number that is written like a shorter or longer hash, as 64 digits; others as they are."""
    found = re.fullmatch(f"(?:0x)?([0-9a-f]{{{digits}}})", text.strip().lower())
    return found[1].ljust(DIGEST_DIGITS, filler)[:DIGEST_DIGITS] if found else text


class Subject(NamedTuple):
    """What is hashed: a message, the preset that makes a puzzle of it, and another function."""

    preset: Preset
    message: bytes
    function: str | None = None

    @classmethod
    def read(
        cls,
        message: str | None,
        template: str | None,
        preset: str,
        file: Path | None,
        function: str | None,
        *,
        hexadecimal: bool,
        binary: bool,
    ) -> Subject:
        """Read it from the options. The template '-' is the text of --file or of standard input."""
        # An invalid name is refused before the command waits for standard input.
        function = None if function is None else hash_function(function).name
        if template is None:
            chosen = preset_named(preset)
            text = read_message(message, file, hexadecimal=hexadecimal, binary=binary)
            return cls(chosen, text, function)
        if message is not None or (file is not None and template != "-"):
            raise LocalError(
                "give a message or --template, not both; a template has all the text, and"
                " `--template - --file PATH` reads it from a file"
            )
        if preset != "plain" or hexadecimal:
            raise LocalError("--template takes plain text: remove --preset and --hex")
        typed = template if file is None else None
        return cls(TEMPLATE, read_message(typed, file, hexadecimal=False, binary=binary), function)

    @property
    def is_stamp(self) -> bool:
        """Whether it is one of Hashcash."""
        return self.preset.name == "hashcash"

    def begun(self) -> Subject:
        """The subject of a new search: a stamp gets the date and the random field that it lacks."""
        if not self.is_stamp:
            return self
        from nonsuch.search.stamps import begun

        return self._replace(message=str(begun(self.message)).encode())

    def task(self, wanted: Wanted, *, own_target: bool = True, commits: bool = True) -> Task:
        """Its puzzle and its target; without an option that is the preset's, if `own_target`.

        If it `commits`, a format that hashes its target gets this one, or none for other goals.
        """
        preset, message, _ = self
        if preset.document is not None and (wanted.bits or wanted.difficulty):
            raise LocalError(
                f"--bits and --difficulty are Bitcoin's measures; {preset.name} counts the zero"
                " bits at the beginning of a hash: write --zero-bits N"
            )
        puzzle = self._with_function(preset.build(message))
        target = wanted.low_target(2 * puzzle.function.size)
        if own_target and wanted == Wanted() and preset.target is not None:
            target = preset.target(message)
        _check_zero_bits(target, puzzle)
        if commits and preset.document is not None:
            puzzle = self._with_function(preset.puzzle_for(message, target))
        return Task(self, *(wanted.shifted(puzzle) or (puzzle, target)))

    def _with_function(self, puzzle: Puzzle) -> Puzzle:
        return puzzle_of(puzzle, self.preset.name, function=self.function)


def _check_zero_bits(target: Target | None, puzzle: Puzzle) -> None:
    name, bits = puzzle.function.name, 8 * puzzle.function.size
    if target is not None and target.zero_bits > bits:
        raise LocalError(
            f"the target asks for {target.zero_bits} zero bits, but {name} has only {bits} bits:"
            f" ask for fewer, or write the target as {bits // 4} hex digits, like a hash"
        )


class Task(NamedTuple):
    """A puzzle of a subject, and its target. `words` describe one that is not a low hash."""

    subject: Subject
    puzzle: Puzzle
    target: Target | None
    words: str = ""

    def question(self, start: str | None, upto: str | None) -> Question:
        """What to search, in the range of these options."""
        from nonsuch.search.solve import Question

        if self.target is None and upto is None:
            raise LocalError(
                "add --upto N to find the lowest hash of the nonces 0 to N, or a target (--zeros,"
                " --zero-bits, --bits, --target, --difficulty, --begins, --least, --equals) to find"
                " the first nonce that meets it"
            )
        first = self.subject.preset.first_nonce if start is None else self.nonce(start, "--start")
        last = self.puzzle.nonce.count - 1 if upto is None else self.nonce(upto, "--upto")
        if first > last:
            raise LocalError(f"the range is empty: --start {first} is above --upto {last}")
        goal = Lowest() if self.target is None else First(self.target)
        return Question(self.puzzle, range(first, last + 1), goal)

    def nonce(self, text: str, what: str) -> int:
        """Read a nonce of its puzzle."""
        return parse_nonce(text, what, self.puzzle.nonce.count)

    @property
    def origin(self) -> str | None:
        """The puzzle's origin as 64 hex digits; None if it is 0."""
        return f"{self.puzzle.origin:064x}" if self.puzzle.origin else None

    @property
    def function(self) -> str | None:
        """The name of the puzzle's function; None for the usual one."""
        return None if self.puzzle.hash == "sha256" else self.puzzle.function.name

    def text(self, proof: Proof | None) -> str | None:
        """The template or the document with this nonce in it; None for other subjects."""
        preset, message, _ = self.subject
        if proof is not None and preset is TEMPLATE:
            return self.puzzle.preimage(proof.nonce).decode(errors="replace")
        if proof is not None and preset.document is not None:
            return preset.document.write(message, proof)
        return None

    def id(self, proof: Proof | None) -> str | None:
        """The id of the block with this nonce, if that is not the hash of its proof."""
        id_of = self.subject.preset.id_of
        return None if proof is None or id_of is None else id_of(self.puzzle.preimage(proof.nonce))

    def hash_lines(self, hexdigest: str | None, block: str | None) -> list[str]:
        """The lines that show a hash, and the id of its block."""
        if block is None:
            return [f"hash     {hexdigest}"]
        family = self.puzzle.function.family
        return [f"hash     {hexdigest}   ({family})", f"id       {block}   (sha256d)"]

    @property
    def checker(self) -> str:
        """What hashes an answer again, in words."""
        function = self.puzzle.function
        return f"{'argon2-cffi' if function.family == 'argon2id' else 'hashlib'}'s {function.name}"

    def nonce_line(self, nonce: int) -> str:
        """The line that shows a nonce; a hex one has its digits, as options take them."""
        encoding = self.puzzle.nonce
        shown = f"0x{encoding.encode(nonce).decode()}" if isinstance(encoding, Hex) else nonce
        return f"nonce    {shown}"

    def target_lines(self) -> list[str]:
        """The line that says which hashes count, if there is a target."""
        if self.words:
            return [f"target   {self.words}"]
        # Further digits make no difference to a shorter hash.
        digits = 2 * self.puzzle.function.size
        return [] if self.target is None else [f"target   {str(self.target)[:digits]}"]

    def print_text(self, text: str | None) -> None:
        """Print the line that shows a finished text, if there is one.

        People copy a document from it, and that has another hash if one character is replaced.
        """
        if text is not None and self.subject.preset.document is not None:
            output.print(f"text     {printable_json(text)}")
        elif text is not None:
            output.print(f"text     {printable(text)}")

    def print_answer(self, lines: Sequence[str], text: str | None) -> None:
        """Print the lines of an answer, and its text.

        A document stands alone on standard output, so that a file or a pipe can take it.
        """
        document = self.subject.preset.document
        if document is None:
            self.print_text(text)
            output.print("\n".join(lines))
            return
        advice = [f"next     {document.advice}"] if text is not None and document.advice else []
        errors.print("\n".join([*lines, *advice]))
        if text is not None:
            print_json(text)
