"""From what people ask to what is searched. Commands, dashboards and Python all come this way.

    subject = Subject.of("hello", "plain", "md5")          what is hashed
    question = subject.ask(target, start, stop)            which hashes count, of which nonces

So a preset's first nonce, its own target and its forms of input are the same for all of them, and
so is what they refuse.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import NamedTuple

from nonsuch.errors import LocalError, shown
from nonsuch.work import bitcoin_header
from nonsuch.work.goals import First, Goal, Lowest
from nonsuch.work.hashes import SIZES, OwnFunction
from nonsuch.work.nonce import SquareDifference
from nonsuch.work.presets import PRESETS, Preset, preset_named
from nonsuch.work.puzzle import DIGEST_BITS, Proof, Puzzle, as_bytes
from nonsuch.work.target import Target, refuse_puzzle_target_pair

SLOW_HASH_SECONDS = 30
HASH_SECONDS_MAX = 3600
"""One hash cannot be interrupted, and shows no progress. Those for passwords take a second."""

ENDLESS_NONCES = 2**48
"""A processor needs weeks for this many."""

HOPELESS_FACTOR = 100
"""A target that needs this many times the nonces of its range is met in one search of 100."""

SHORT_RANGE_NONCES = 2**24
"""Programs search such parts of a range one by one, and each takes about a second at most."""

TINY_HASH = 2**192
"""Only one hash in 2**64 is lower."""

USUAL_TARGET_MIN = 2 ** (DIGEST_BITS - 8 * SIZES.start)
"""An easier target fits the shortest hash, and is too large to be a compact form."""

TEMPLATE = Preset("template", "text with {nonce} in it", Puzzle.from_template)

Pattern = Callable[[Puzzle], tuple[Puzzle, Target]]
"""Asks for other hashes than low ones: calls `Puzzle.begins`, `ends`, `least` or `equals`."""


class Subject(NamedTuple):
    """What is hashed: a message, the preset that makes a puzzle of it, and another function."""

    preset: Preset
    message: bytes
    function: str | OwnFunction | None = None

    @classmethod
    def of(
        cls,
        source: Puzzle | bytes | str,
        preset: str = "plain",
        function: str | OwnFunction | None = None,
    ) -> Subject:
        """The subject of a message, or of a finished puzzle, for which `preset` has no meaning."""
        if isinstance(source, Puzzle):
            rules = PRESETS["peer" if isinstance(source.nonce, SquareDifference) else "plain"]
            own = Preset(rules.name, rules.summary, lambda _: source, first_nonce=rules.first_nonce)
            return cls(own, b"", function)
        refuse_puzzle_target_pair(source)
        named, message = preset_named(preset), as_bytes(source)
        return cls(named, bitcoin_header.read(message) if named.takes_blocks else message, function)

    @property
    def is_stamp(self) -> bool:
        """Whether it is one of Hashcash."""
        return self.preset.name == "hashcash"

    @property
    def puzzle(self) -> Puzzle:
        """The puzzle of the message as it is."""
        return self._with_hash_function(self.preset.build(self.message))

    @property
    def target(self) -> Target | None:
        """The target that the preset's network asks of this message."""
        return None if self.preset.target is None else self.preset.target(self.message)

    @property
    def missing_preset(self) -> str:
        """Advice if the message is a block's JSON, but is hashed as text; otherwise empty."""
        if self.preset.name != "plain" or not bitcoin_header.is_json_of_block(self.message):
            return ""
        return (
            "the message is the JSON of a block, and is hashed as text: to hash its header, add"
            ' --preset bitcoin or --preset litecoin (in Python, preset="bitcoin")'
        )

    def ask(
        self,
        wanted: Target | Pattern | None,
        start: int | None = None,
        stop: int | None = None,
        *,
        commits: bool = True,
    ) -> Question:
        """The first `wanted` hash of the nonces from `start` to before `stop`; None is the lowest.

        If it `commits`, a format that hashes its target gets this one, or none for other goals.
        Raises `LocalError` for a message, a function or a range that cannot be searched.
        """
        target = None if callable(wanted) else wanted
        preset, message, _ = self
        puzzle = preset.puzzle_for(message, target) if commits else preset.build(message)
        puzzle = self._with_hash_function(puzzle)
        if callable(wanted):
            puzzle, target = wanted(puzzle)
        start = preset.first_nonce if start is None else start
        nonces = range(start, puzzle.nonce.count if stop is None else stop)
        check_range(puzzle, nonces)
        return Question(self, puzzle, target, nonces)

    def _with_hash_function(self, puzzle: Puzzle) -> Puzzle:
        puzzle = puzzle if self.function is None else replace(puzzle, hash=self.function)
        function = puzzle.function
        if self.preset.name == "nostr" and puzzle.hash != "sha256":
            raise LocalError(f"the id of a Nostr event is its sha256, not its {function.name}")
        if function.seconds > HASH_SECONDS_MAX:
            raise LocalError(
                f"one hash of {function.name} would take about {function.seconds / 3600:,.1f}"
                " hours: choose smaller parameters"
            )
        return puzzle


class Question(NamedTuple):
    """Which of these nonces is the first to meet the target; without one, has the lowest hash?"""

    subject: Subject
    puzzle: Puzzle
    target: Target | None
    nonces: range

    @property
    def goal(self) -> Goal:
        """What a search is asked for."""
        return Lowest() if self.target is None else First(self.target)

    @property
    def extreme(self) -> str:
        """Which hash it wants without a target, as a word."""
        return "highest" if self.puzzle.highest else "lowest"

    def check(self) -> None:
        """Raise `LocalError` if a search has nothing to do, or would never end."""
        if not self.nonces:
            first, last = shown(self.nonces.start), shown(self.nonces.stop - 1)
            raise LocalError(
                f"the range is empty: its first nonce, {first}, is above its last one, {last}"
            )
        is_endless = self.nonces.stop - self.nonces.start > ENDLESS_NONCES
        if is_endless and (why := self._why_unreachable):
            raise LocalError(why)

    @property
    def _why_unreachable(self) -> str:
        """Why no search can meet the target; empty if one can."""
        if self.target is None or self.target.value >= USUAL_TARGET_MIN:
            return ""
        return self.too_many_zeros or self._compact_bits_advice

    @property
    def too_many_zeros(self) -> str:
        """Why the target is too long for the hash function; empty if it is not."""
        name, bits = self.puzzle.function.name, 8 * self.puzzle.function.size
        if self.target is None or self.puzzle.origin or self.target.zero_bits <= bits:
            return ""
        return (
            f"the target asks for {self.target.zero_bits} zero bits, but {name} has only {bits}"
            f" bits: ask for fewer, or write the target as {bits // 4} hex digits, like a hash (in"
            f" Python, Target(NUMBER << {DIGEST_BITS - bits}))"
        )

    @property
    def _compact_bits_advice(self) -> str:
        if self.target is None or self.puzzle.origin or not self.target.looks_compact:
            return ""
        bits = f"{self.target.value:08x}"
        return (
            f"the target 0x{bits} asks for {self.target.zero_bits} zero bits, which no search can"
            f" find: if it is in Bitcoin's compact form, write --bits {bits} (in Python,"
            f" Target.from_bits(0x{bits}))"
        )

    @property
    def _why_hopeless(self) -> str:
        """Why the range almost surely has no proof; empty if it may well have one."""
        _, puzzle, target, nonces = self
        work, size = expected_work(puzzle, target), nonces.stop - nonces.start
        if target is None or work is None or not 0 < HOPELESS_FACTOR * size <= work:
            return ""
        is_short_part = size <= SHORT_RANGE_NONCES and nonces.stop < puzzle.nonce.count
        # A real block has a proof, however hard the target is that stands before its nonce.
        if is_short_part or puzzle.prefix.endswith(target.bits.to_bytes(4, "little")):
            return ""
        return (
            f"the target needs about 2**{work.bit_length() - 1} hashes, and the range has at most"
            f" 2**{(size - 1).bit_length()} nonces, so the search will almost surely find no proof:"
            " choose an easier target (each hex digit counts as four bits), or a longer range"
        )

    @property
    def has_placeholder(self) -> bool:
        """Whether its text looks like a template, although it is not read as one."""
        preset, prefix = self.subject.preset, self.puzzle.prefix
        is_text = preset is not TEMPLATE and preset.document is None
        # To look for one byte is many times faster than to look for a pattern.
        return is_text and ord("{") in prefix and re.search(rb"\{nonce[:}]", prefix) is not None

    def warnings(self, *, seeks_proof: bool = True) -> Iterator[str]:
        """What has a true answer, but is probably not meant. `verify` and shares seek no proof."""
        if why := self._why_unreachable or (seeks_proof and self._why_hopeless):
            yield why
        if why := self.subject.missing_preset:
            yield why
        if self.has_placeholder:
            yield (
                "the message has {nonce} in it, but is hashed as it is, with the nonce after it: to"
                " put the nonce in that place, write --template before the text (in Python,"
                " template=TEXT)"
            )
        preset, function = self.subject.preset, self.puzzle.function
        if self.nonces.start < preset.first_nonce:
            yield (
                f"the range begins at {self.nonces.start}, but the {preset.name} network refuses"
                f" nonces below {preset.first_nonce}"
            )
        if 0 < self.puzzle.origin < TINY_HASH and self.target and self.target.work == 1:
            yield (
                "every hash reaches the least hash, which is read as"
                f" {self.puzzle.origin:064x}: write it with {2 * function.size} hex digits for"
                f" {function.name} (in Python, give the Puzzle its function before you call least)"
            )
        if function.seconds > SLOW_HASH_SECONDS:
            yield f"one hash of {function.name} takes about {function.seconds:,.0f} seconds"

    def needed(self, proof: Proof | None) -> range:
        """The nonces that a search must try to know that this is the answer."""
        if proof is None or self.target is None:
            return self.nonces
        return range(self.nonces.start, proof.nonce + 1)

    def text(self, proof: Proof) -> str | None:
        """The template or the document with this nonce in it; None for other subjects."""
        preset, message, _ = self.subject
        if preset is TEMPLATE:
            return proof.puzzle.preimage(proof.nonce).decode(errors="replace")
        return None if preset.document is None else preset.document.write(message, proof)

    def id(self, proof: Proof) -> str | None:
        """The id of the block with this nonce, if that is not the hash of its proof."""
        id_of = self.subject.preset.id_of
        return None if id_of is None else id_of(proof.puzzle.preimage(proof.nonce))


def expected_work(puzzle: Puzzle, target: Target | None, count: int = 1) -> int | None:
    """The average number of hashes for `count` proofs; None if chance does not decide that.

    A given hash is found only because it was made from a nonce of the range.
    """
    bits = min(8 * puzzle.function.size, DIGEST_BITS)
    return None if target is None or target.zero_bits >= bits else count * target.work


def check_range(puzzle: Puzzle, nonces: range) -> None:
    """Raise `LocalError` for what cannot be searched: a step, or nonces that do not fit."""
    if nonces.step != 1:
        raise LocalError("a search goes through every nonce: the range must have step 1")
    if nonces.start < 0:
        raise LocalError(f"nonces are not negative; the range begins at {shown(nonces.start)}")
    if nonces.stop > puzzle.nonce.count:
        raise LocalError(
            f"nonce {shown(nonces.stop - 1)} is too large: this puzzle has room for nonces up to"
            f" {puzzle.nonce.count - 1}"
        )
