"""A hash function, run on symbolic words for one layout of the nonce: what generators emit.

The inputs of a kernel's graph are the words of the midstate (`state N`), those of the padded blocks
and after them the length of the message in bytes (`message N`), and `low N` and `offset 0`.
"""

from __future__ import annotations

import functools
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from nonsuch.search.generators.graph import WORD_MASK, Graph, Kind, Operand, Reference, Word
from nonsuch.search.generators.hashes import sha256
from nonsuch.search.generators.hashes.algorithm import BLOCK_WORDS, Algorithm, Block
from nonsuch.search.generators.hashes.sha256 import SHA256
from nonsuch.work.puzzle import BLOCK_SIZE, DIGEST_SIZE

ROUNDS_TO_LAST_WORD = 61
"""In SHA-256, H7 is the initial h plus the h of round 64, which is the e of round 61."""

LOW_DIGITS = 0x0F0F0F0F
"""The second hex digit of each byte of a word."""

SECOND_HASH_PADDING = SHA256.words_of(SHA256.pad(DIGEST_SIZE))


@dataclass(frozen=True, slots=True)
class Layout:
    """What code is generated for.

    `blocks` are hashed from a midstate, lanes differ in the message words `vary`, `double` hashes
    the digest again (SHA-256 only), and `last_word` looks at the digest's last four bytes, in
    little-endian order, not at its first. With `last_offset` the code adds an offset to that last
    word. To a first word it always does, since that costs little or nothing. Each nonce is hashed
    from `versions` midstates; `Backend.shares_words` says which code can do that. With `has_parts`,
    the function `is_linear`, so a table has what the lanes change in the message schedule; with
    `has_long_parts`, that table has megabytes. With `backwards`, the two hex digits of each byte of
    the word change places, before the offset is added.
    """

    blocks: int
    vary: tuple[int, ...]
    double: bool
    last_word: bool
    last_offset: bool = False
    versions: int = 1
    algorithm: Algorithm = SHA256
    has_parts: bool = False
    has_long_parts: bool = False
    backwards: bool = False

    def reads_table(self, *, ternary: bool) -> bool:
        """Whether vectors should read the parts. AVX-512 computes long ones faster than that."""
        return self.has_parts and not (ternary and self.has_long_parts)

    @property
    def has_offset(self) -> bool:
        """Whether the code adds an offset (`offset_of`) to the word that it compares."""
        return self.last_offset or not self.last_word

    @property
    def is_swapped(self) -> bool:
        """Whether the word that it compares is a word of the state with its bytes reversed."""
        return self.last_word == (self.algorithm.order == "big")

    def traced(self, *, ternary: bool = False, tabled: bool = False) -> tuple[Graph, Reference]:
        """Its graph for one version, and the word in it that is compared with the limit.

        `tabled` is for code that reads the nodes `of_lanes` from a table.
        """
        graph, algorithm = Graph(ternary), self.algorithm
        state = _state(graph, algorithm)
        for number in range(self.blocks):
            block = self._block(graph, number)
            if tabled and self.has_parts:
                block = block._replace(parts=self._parts(graph, number))
            state = algorithm.compress(state, block)
        if self.double:
            words = [*state, *map(graph.word, SECOND_HASH_PADDING)]
            initial = [*map(graph.word, algorithm.initial)]
            block = Block(words, graph.word(DIGEST_SIZE), graph.word(WORD_MASK))
            state = algorithm.compress(initial, block)
        word = state[-1 if self.last_word else 0]
        word = word.swapped() if self.is_swapped else word
        if self.backwards:
            word = graph.word(LOW_DIGITS).choose(word.right(4), word.left(4))
        if self.has_offset:
            word += graph.input(Kind.UNIFORM, "offset 0")
        output = word.operand()
        assert isinstance(output, Reference), "a digest that no nonce changes"
        return graph, output

    def _parts(self, graph: Graph, number: int) -> tuple[list[Word], list[Word]]:
        """The words of a block that a row has, and what its lanes add."""
        indices = range(BLOCK_WORDS * number, BLOCK_WORDS * (number + 1))
        lows = {index: graph.input(Kind.VARYING, f"low {index}") for index in self.vary}
        uniform = [graph.input(Kind.UNIFORM, f"message {index}") for index in indices]
        return uniform, [lows.get(index, graph.word(0)) for index in indices]

    def _block(self, graph: Graph, number: int) -> Block:
        """The message words of a block, as inputs."""
        words = [
            (row + lane).settled() for row, lane in zip(*self._parts(graph, number), strict=True)
        ]
        length = graph.input(Kind.UNIFORM, f"message {BLOCK_WORDS * self.blocks}")
        if number == self.blocks - 1:
            return Block(words, length, graph.word(WORD_MASK))
        before_last = (length + -1) & -BLOCK_SIZE
        return Block(words, before_last + BLOCK_SIZE * (number + 2 - self.blocks), graph.word(0))

    def traced_sums(self) -> Sums:
        """The same program of SHA-256, for all versions: their states are `state 0` to 7, 8 …"""
        graph = Graph()
        first_block, first_word = divmod(min(self.vary), BLOCK_WORDS)
        uniform_rounds = first_word - first_word % 2
        blocks = [self._block(graph, number) for number in range(self.blocks)]
        words = [block.words for block in blocks[first_block:]]
        midstates, starts = [], []
        for version in range(self.versions):
            state = _state(graph, SHA256, version)
            for block in blocks[:first_block]:
                state = SHA256.compress(state, block)
            midstates.append([*map(Word.operand, state)])
            start = sha256.rounds(state, sha256.sums(words[0], uniform_rounds))
            starts.append([*map(Word.operand, start)])
        if self.double:
            digest = [graph.input(Kind.VARYING, f"digest {index}") for index in range(8)]
            words.append([*digest, *map(graph.word, SECOND_HASH_PADDING)])
        rounds = [sha256.ROUNDS] * len(words)
        rounds[-1] = ROUNDS_TO_LAST_WORD if self.last_word else sha256.ROUNDS
        sums = [[*map(Word.operand, each)] for each in map(sha256.sums, words, rounds)]
        sums[-1] += [0] * (len(sums[-1]) % 2)  # The result of this round is not used.
        del sums[0][:uniform_rounds]
        second = sums.pop() if self.double else []
        offset = graph.input(Kind.UNIFORM, "offset 0").operand()
        return Sums(graph, midstates, starts, sums, second, offset)


def _state(graph: Graph, algorithm: Algorithm, version: int = 0) -> list[Word]:
    size = len(algorithm.initial)
    return [graph.input(Kind.UNIFORM, f"state {size * version + index}") for index in range(size)]


class Sums(NamedTuple):
    """A trace without its varying rounds, for a processor that has an instruction for two rounds.

    A *sum* is what a round takes from the message: a word of the schedule plus a constant.
    """

    graph: Graph
    midstates: list[list[Operand]]
    """For each version, the state before the first block that has a varying word."""
    starts: list[list[Operand]]
    """For each version, the working words before the first two rounds with a varying sum."""
    blocks: list[list[Operand]]
    """The sums from these rounds on, block by block."""
    second: list[Operand]
    """The sums of the second hash, if there is one. Their inputs are `digest 0` to `digest 7`."""
    offset: Operand


@functools.cache
def trace_block(algorithm: Algorithm) -> tuple[Graph, Sequence[Reference]]:
    """The graph of one block of which nothing is known, and where in it the new state is.

    Its inputs, all varying, are `state N`, `message 0` to `message 15`, and the two other fields of
    `Block` as `hashed 0` and `is_last 0`.
    """
    graph = Graph()

    def inputs(name: str, count: int) -> list[Word]:
        return [graph.input(Kind.VARYING, f"{name} {index}") for index in range(count)]

    state, message = inputs("state", len(algorithm.initial)), inputs("message", BLOCK_WORDS)
    block = Block(message, inputs("hashed", 1)[0], inputs("is_last", 1)[0])
    words = [word.operand() for word in algorithm.compress(state, block)]
    outputs = [word for word in words if isinstance(word, Reference)]
    assert len(outputs) == len(words), "a state that no message changes"
    return graph, outputs
