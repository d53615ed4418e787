"""A hash function, run on symbolic words for one layout of the nonce: what generators emit.

The inputs of a kernel's graph are the words of the midstate (`state N`), those of the padded blocks
and after them the length of the message in bytes (`message N`), and `low N` and `offset 0`.
Each has 32 bits; a function with words of 64 bits joins two of them.
"""

from __future__ import annotations

import functools
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from nonsuch.search.trace.graph import (
    WORD_BITS,
    WORD_MASK,
    WORD_SIZE,
    Graph,
    Kind,
    Operand,
    Reference,
    Word,
)
from nonsuch.search.trace.hashes import sha256
from nonsuch.search.trace.hashes.algorithm import BLOCK_WORDS, Algorithm, WordBlock
from nonsuch.search.trace.hashes.sha256 import SHA256

ROUNDS_TO_LAST_WORD = 61
"""In SHA-256, H7 is the initial h plus the h of round 64, which is the e of round 61."""

LOW_DIGITS = 0x0F0F0F0F
"""The second hex digit of each byte of a word."""

SECOND_HASH_PADDING = SHA256.words_of(SHA256.pad(SHA256.size))

TAIL_BLOCKS_MIN = 2
"""A single block is faster without a loop, because the code can leave out its last rounds."""


@dataclass(frozen=True, slots=True)
class Layout:
    """What code is generated for.

    `blocks` are hashed from a midstate, lanes differ in the message words `vary`, `double` hashes
    the digest again, and `last_word` looks at the digest's last four bytes, in
    little-endian order, not at its first. With `last_offset` the code adds an offset to that last
    word. To a first word it always does, since that costs little or nothing. Each nonce is hashed
    from `versions` midstates; `Backend.shares_words` says which code can do that. With `has_parts`,
    the function `is_linear`, so a table has what the lanes change in the message schedule; with
    `has_long_parts`, that table has megabytes. With `backwards`, the two hex digits of each byte of
    the word change places, before the offset is added. The only block ends with `zero_words`.
    With `stem_words`, the lanes differ in these words (`endings.py`).
    With `highest`, the bits of the compared word are inverted, also before the offset is added.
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
    zero_words: int = 0
    stem_words: tuple[int, ...] = ()
    highest: bool = False

    def reads_table(self, *, ternary: bool) -> bool:
        """Whether vectors should read the parts. AVX-512 computes long ones faster than that."""
        return self.has_parts and not (ternary and self.has_long_parts)

    @property
    def has_offset(self) -> bool:
        """Whether the code adds an offset (`offset_of`) to the word that it compares."""
        return self.last_offset or not self.last_word

    @property
    def tail_blocks(self) -> int:
        """The last blocks, which no digit of a lane or row reaches, if a loop should hash them.

        In a little-endian nonce, the digits of a row end at most one word after those of a lane.
        """
        count = self.blocks - 1 - (max(self.vary) + 1) * WORD_SIZE // self.algorithm.block_size
        return count if count >= TAIL_BLOCKS_MIN else 0

    def traced(
        self,
        *,
        ternary: bool = False,
        tabled: bool = False,
        loops: bool = False,
        tail: bool = False,
        zeros: bool = False,
    ) -> tuple[Graph, Reference]:
        """Its graph for one version, and the word whose lowest 32 bits are compared with the limit.

        `tabled` is for code that reads the nodes `of_lanes` from a table, and `loops` for code with
        loops over rounds. With `tail`, the message ends before the `tail_blocks`, which a loop
        reads from another table. With `zeros`, the `zero_words` are constants, and not inputs.
        """
        algorithm, blocks = self.algorithm, self.blocks - tail * self.tail_blocks
        graph = Graph(ternary, algorithm.bits, loops)
        state = _input_state(graph, algorithm)
        for number in range(blocks):
            block = self._input_block(graph, number, blocks)
            if tabled and self.has_parts:
                block = block._replace(parts=self._row_and_lane_words(graph, number))
            if zeros and (count := self.zero_words):
                block = block._replace(words=[*block.words[:-count], *[graph.word(0)] * count])
            state = algorithm.compress(state, block)
        if blocks < self.blocks:
            width = len(trace_tail(algorithm)[1])
            state = graph.loop(functools.partial(_compress_tail_block, algorithm), state, (), width)
        return graph, self._leading_word(graph, state)

    def traced_stem(self, *, ternary: bool) -> tuple[Graph, list[Operand]]:
        """The graph of the first block alone, and the state after it."""
        graph = Graph(ternary, keeps_loops=True)
        block = self._input_block(graph, 0, self.blocks)
        state = self.algorithm.compress(_input_state(graph, self.algorithm), block)
        return graph, [*map(Word.operand, state)]

    def traced_ending(self, *, ternary: bool) -> tuple[Graph, Reference]:
        """The rest of `traced`, from that state (`stem N`) and a row of a `Tail` (`ending N`)."""
        algorithm, graph = self.algorithm, Graph(ternary)
        state = graph.inputs(Kind.VARYING, "stem", len(algorithm.initial))
        sums = graph.inputs(Kind.VARYING, "ending", sha256.ROUNDS)
        return graph, self._leading_word(graph, _compress_tail_block(algorithm, state, sums))

    def _leading_word(self, graph: Graph, state: Sequence[Word]) -> Reference:
        """The word that is compared with the limit, from the state after the last block."""
        algorithm = self.algorithm
        if self.double:
            words = [*state, *map(graph.word, algorithm.words_of(algorithm.pad(algorithm.size)))]
            block = WordBlock(words, graph.word(algorithm.size), graph.word(-1))
            state = algorithm.compress([*map(graph.word, algorithm.initial)], block)
        word = (last_bytes if self.last_word else first_bytes)(algorithm, state)
        word = digits_exchanged(word) if self.backwards else word
        word = ~word if self.highest else word
        if self.has_offset:
            word += graph.input(Kind.UNIFORM, "offset")
        output = word.operand()
        assert isinstance(output, Reference), "a digest that no nonce changes"
        return output

    def _row_and_lane_words(self, graph: Graph, number: int) -> tuple[list[Word], list[Word]]:
        """The words of a block that a row has, and what its lanes add."""
        count = self.algorithm.block_size // WORD_SIZE
        lows = {index: graph.input(Kind.VARYING, "low", index) for index in self.vary}
        uniform = graph.inputs(Kind.UNIFORM, "message", count, count * number)
        return uniform, [lows.get(count * number + index, graph.word(0)) for index in range(count)]

    def _input_block(self, graph: Graph, number: int, blocks: int) -> WordBlock:
        size = self.algorithm.block_size
        pairs = zip(*self._row_and_lane_words(graph, number), strict=True)
        parts = [(row + lane).settled() for row, lane in pairs]
        if graph.bits > WORD_BITS:  # A lane subtracts by a carry out of 32 bits.
            parts = [part & WORD_MASK if part.varying else part for part in parts]
        words = self.algorithm.joined(parts)
        length = graph.input(Kind.UNIFORM, "message", len(parts) * blocks)
        if number == self.blocks - 1:
            return WordBlock(words, length, graph.word(-1))
        before_last = (length + -1) & -size
        return WordBlock(words, before_last + size * (number + 2 - blocks), graph.word(0))

    def traced_sums(self) -> Sums:
        """The same program of SHA-256, for all versions: their states are `state 0` to 7, 8 …"""
        graph = Graph()
        first_block, first_word = divmod(min(self.vary), BLOCK_WORDS)
        uniform_rounds = first_word - first_word % 2
        blocks = [self._input_block(graph, number, self.blocks) for number in range(self.blocks)]
        words = [block.words for block in blocks[first_block:]]
        midstates, starts = [], []
        for version in range(self.versions):
            state = _input_state(graph, SHA256, version)
            for block in blocks[:first_block]:
                state = SHA256.compress(state, block)
            midstates.append([*map(Word.operand, state)])
            start = sha256.rounds(state, sha256.sums(words[0], uniform_rounds))
            starts.append([*map(Word.operand, start)])
        if self.double:
            digest = graph.inputs(Kind.VARYING, "digest", len(SHA256.initial))
            words.append([*digest, *map(graph.word, SECOND_HASH_PADDING)])
        rounds = [sha256.ROUNDS] * len(words)
        rounds[-1] = ROUNDS_TO_LAST_WORD if self.last_word else sha256.ROUNDS
        sums = [[*map(Word.operand, block_sums)] for block_sums in map(sha256.sums, words, rounds)]
        sums[-1] += [0] * (len(sums[-1]) % 2)  # The result of this round is not used.
        del sums[0][:uniform_rounds]
        second = sums.pop() if self.double else []
        offset = graph.input(Kind.UNIFORM, "offset").operand()
        return Sums(graph, midstates, starts, sums, second, offset)


def _input_state(graph: Graph, algorithm: Algorithm, version: int = 0) -> list[Word]:
    count = len(algorithm.split(algorithm.initial))
    return algorithm.joined(graph.inputs(Kind.UNIFORM, "state", count, count * version))


def first_bytes(algorithm: Algorithm, state: Sequence[Word]) -> Word:
    """A word whose lowest 32 bits are the first four bytes of the digest, big-endian."""
    word = state[0] if algorithm.order == "big" else state[0].swapped()
    return word.left(algorithm.bits - WORD_BITS)


def last_bytes(algorithm: Algorithm, state: Sequence[Word]) -> Word:
    """The same for the last four bytes, little-endian. They may lie in two words of the state."""
    index, skipped = divmod(8 * (algorithm.size - WORD_SIZE), algorithm.bits)
    words = (word.swapped() if algorithm.order == "big" else word for word in state[index:])
    moved = (word.right(skipped) if skipped else word for word in words)
    if (taken := algorithm.bits - skipped) >= WORD_BITS:
        return next(moved)
    return state[0].graph.word((1 << taken) - 1).choose(next(moved), next(moved))


def digits_exchanged(word: Word) -> Word:
    """The two hex digits of each of the lowest four bytes change places."""
    return word.graph.word(LOW_DIGITS).choose(word.right(4), word.left(4))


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
def trace_block(algorithm: Algorithm, *, loops: bool = False) -> tuple[Graph, Sequence[Reference]]:
    """The graph of one block of which nothing is known, and where in it the new state is.

    Its inputs, all varying and whole words, are `state N`, `message N`, and the two other fields of
    `WordBlock` as `hashed 0` and `is_last 0`.
    """
    graph = Graph(bits=algorithm.bits, keeps_loops=loops)
    state = graph.inputs(Kind.VARYING, "state", len(algorithm.initial))
    words = [word.operand() for word in algorithm.compress(state, _unknown_block(graph, algorithm))]
    outputs = [word for word in words if isinstance(word, Reference)]
    assert len(outputs) == len(words), "a state that no message changes"
    return graph, outputs


@functools.cache
def trace_tail(algorithm: Algorithm) -> tuple[Graph, Sequence[Operand]]:
    """The words that are prepared for each block of a tail, from the same inputs."""
    graph = Graph(bits=algorithm.bits)
    block, halves = _unknown_block(graph, algorithm), algorithm.halves
    words = halves.schedule(block.words) if halves else (*block.words, block.hashed, block.is_last)
    return graph, [*map(Word.operand, words)]


def _compress_tail_block(
    algorithm: Algorithm, state: Sequence[Word], prepared: Sequence[Word]
) -> list[Word]:
    if algorithm.halves:
        return algorithm.halves.rounds(state, prepared)
    *words, hashed, is_last = prepared
    return algorithm.compress(state, WordBlock(words, hashed, is_last))


def _unknown_block(graph: Graph, algorithm: Algorithm) -> WordBlock:
    words = graph.inputs(Kind.VARYING, "message", algorithm.block_words)
    hashed, is_last = (graph.input(Kind.VARYING, name) for name in ("hashed", "is_last"))
    return WordBlock(words, hashed, is_last)
