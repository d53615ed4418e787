"""The marks of a contest, computed from its records alone.

The core adds each answer here before it replies, and `nonsuch contest check` adds those of the file
`chain.txt`. So both get the same marks.

    find     1 point for each text
    mine     1 point for each block in the chain
    fast     proven work, in blocks: what the share's work finds on average
    attack   1 point for each block in the chain, and 1 for each block of others that was replaced

Each point stands for about a block, so points of all tasks can be added. A round has its own
points. The chain goes on through all rounds, or students could send the blocks of an earlier one
again.

A point is final, except that in *attack* a block has its point only while it is in the chain. A
replaced block pays once, however often its branch comes back. When a task ends, its chain is final.

A mark is a person's points in one task of a round: at most the maximum of that task, and rounded to
one decimal place. All totals are sums of these marks, so pages and files agree.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping

import msgspec

from nonsuch.chain.tree import BlockTree, Change, Duplicate, Entry, Extended, Reorged, branch
from nonsuch.extras.contest.blocks import (
    GENESIS_TEXT,
    ROOT,
    Parts,
    Refusal,
    TextBlock,
    split,
    target_of,
    validate_bits,
)
from nonsuch.extras.contest.records import FIRST_RULES, RULES, Answer, Enrolled, Roster, Stage

START, FIND, MINE, FAST, ATTACK = 0, 1, 2, 3, 4
TASKS = {FIND: "find", MINE: "mine", FAST: "fast", ATTACK: "attack"}
"""The tasks by their numbers. `START` is the block that the contest itself adds first."""

TEXTS = 5
"""Texts of the task *find*."""

PARENTS_MAX = 3
"""Latest blocks that a share may follow in the task *fast*: the newest may still be on its way."""


class Standing(msgspec.Struct, eq=False):
    """What a person has done in a round. The lists have an item for each task.

    `won` has the same `points` by task, and by what their answers came from.
    """

    points: list[float] = msgspec.field(default_factory=lambda: [0.0] * len(TASKS))
    hashes: list[float] = msgspec.field(default_factory=lambda: [0.0] * len(TASKS))
    most: list[int] = msgspec.field(default_factory=lambda: [0] * len(TASKS))
    won: defaultdict[tuple[int, str], float] = msgspec.field(
        default_factory=lambda: defaultdict(float)
    )
    texts: set[str] = msgspec.field(default_factory=set)
    blocks: int = 0
    replaced: int = 0
    longest_attack: int = 0

    @property
    def marks(self) -> tuple[float, ...]:
        """The points that count in each task."""
        pairs = zip(self.points, self.most, strict=True)
        return tuple(rounded(min(points, most or points)) for points, most in pairs)

    @property
    def total(self) -> float:
        """The sum of the marks."""
        return rounded(sum(self.marks))

    def pay(self, task: int, by: str, points: float) -> None:
        """Add points, or take those of a block that has left the chain."""
        self.points[task - 1] += points
        self.won[task, by] += points


_NOTHING = Standing()


class Outcome(msgspec.Struct, frozen=True):
    """What an answer has changed. `block` is its block, if it is one."""

    points: float
    block: Entry[TextBlock] | None = None
    replaced: int = 0


class Marks:
    """The chain, and the standings of all people by round and by their names in blocks."""

    def __init__(self) -> None:
        self.tree: BlockTree[TextBlock] = BlockTree(ROOT, _accept_any_block)
        genesis = split(GENESIS_TEXT)
        work = target_of(genesis.bits).work
        self.tree.connect(
            TextBlock(genesis.digest, ROOT, work, GENESIS_TEXT, genesis.name, 0, 0, 0.0)
        )
        self.stage = Stage(1, FIND)
        self.base = 0
        """The height of the tip when the present task began."""
        self.rounds: dict[int, dict[str, Standing]] = {}
        self.answers: list[Answer] = []
        self._shares: dict[bytes, set[bytes]] = {}
        self._paid: set[bytes] = set()
        """The replaced blocks that have paid."""

    @property
    def tip(self) -> Entry[TextBlock]:
        """The last block of the chain."""
        tip = self.tree.tip
        assert tip is not None
        return tip

    def last(self, count: int) -> list[Entry[TextBlock]]:
        """The last blocks of the chain, the tip last."""
        return list(branch(self.tip, count))[::-1]

    def standing(self, word: str, round_: int = 0) -> Standing:
        """The standing of a person in a round, by default in the present one."""
        people = self.rounds.setdefault(round_ or self.stage.round, {})
        if word not in people:
            people[word] = Standing()
        return people[word]

    def peek_standing(self, word: str, round_: int = 0) -> Standing:
        """The same, only to read it: a person without answers gets no entry."""
        return self.rounds.get(round_ or self.stage.round, {}).get(word) or _NOTHING

    def total(self, word: str) -> float:
        """The marks of a person in all rounds."""
        return rounded(sum(people[word].total for people in self.rounds.values() if word in people))

    def begin(self, stage: Stage) -> None:
        """A task begins, or it was paused or goes on."""
        if (stage.round, stage.task) != (self.stage.round, self.stage.task):
            self.base = self.tip.height
        self.stage = stage

    def add(self, answer: Answer) -> Outcome:
        """Add an answer. Raises `Refusal` if it does not count."""
        if answer.rules > RULES:
            raise Refusal("rules", "a later version of nonsuch has judged it; install that one")
        here = self.stage.round, self.stage.task
        if answer.task != START and (answer.round, answer.task) != here:
            self.begin(Stage(answer.round, answer.task))
        outcome = self._validate_and_score(answer, split(answer.text))
        self.answers.append(answer)
        return outcome

    def _validate_and_score(self, answer: Answer, parts: Parts) -> Outcome:
        if answer.task == FIND:
            self._validate_find_prefix(parts)
            validate_bits(parts, answer.bits)
            standing = self.standing(parts.name)
            standing.texts.add(parts.first)
            return self._credit_answer(standing, answer, 1.0)
        parent = self._allowed_parent(parts)
        if answer.task == ATTACK and answer.rules > FIRST_RULES:
            self._reject_old_fork(parent)
        validate_bits(parts, answer.bits)
        if parts.digest in self.tree or parts.digest in self._shares.get(parent.block.id, ()):
            raise Refusal("double", "this block was sent before; try other nonces")
        if answer.task == START:
            return self._connect_block(answer, parts)
        standing = self.standing(parts.name)
        if answer.task != FAST:
            connected = self._connect_block(answer, parts)
            self._credit_answer(standing, answer, 0.0)
            return connected
        self._shares.setdefault(parent.block.id, set()).add(parts.digest)
        points = 2.0 ** (answer.bits - answer.chain_bits)
        counted = self._credit_answer(standing, answer, points)
        is_block = parent is self.tip and parts.bits >= answer.chain_bits
        if not is_block:
            return counted
        connected = self._connect_block(answer, parts)
        last = {entry.block.id for entry in branch(self.tip, PARENTS_MAX)}
        self._shares = {id_: seen for id_, seen in self._shares.items() if id_ in last}
        return msgspec.structs.replace(connected, points=points)

    def _credit_answer(self, standing: Standing, answer: Answer, points: float) -> Outcome:
        standing.pay(answer.task, answer.by, points)
        standing.most[answer.task - 1] = answer.most
        standing.hashes[answer.task - 1] += target_of(answer.bits).work
        return Outcome(points)

    def _validate_find_prefix(self, parts: Parts) -> None:
        texts = texts_of(self.stage.round)
        if parts.first not in texts:
            advice = f"begin with one of {', '.join(texts)}"
            raise Refusal("text", f"{advice}, not {parts.first[:20]}", advice)
        if parts.first in self.peek_standing(parts.name).texts:
            raise Refusal("double", f"you have found {parts.first} already")

    def _allowed_parent(self, parts: Parts) -> Entry[TextBlock]:
        """The block before this one. Raises `Refusal` if it may not be followed now."""
        tip, first = self.tip, parts.first
        tip_hash = tip.block.id.hex()
        if first == tip_hash:
            return tip
        try:
            parent = self.tree.entry(bytes.fromhex(first))
        except ValueError:
            parent = None
        if parent is None or first != parent.block.id.hex():
            why = (
                "has capital letters" if first.lower() == tip_hash else "is not the hash of a block"
            )
            why += "; begin with the word after the last WORK"
            raise Refusal("parent", f"{first[:16]} {why}", f"the first word {why}")
        task = self.stage.task
        if task == FAST and parent in list(branch(tip, PARENTS_MAX)):
            return parent
        if task == ATTACK and parent.height >= self.base:
            return parent
        if task == ATTACK:
            raise Refusal("old", f"the attack may replace only blocks after height {self.base}")
        height = min(parent.height + 1, tip.height)  # The parent may be a tip beside the chain.
        why = f"has found block {height} before you"
        if height < tip.height:
            why += f", and the chain has {tip.height} now: read all lines, and use the last WORK"
        raise Refusal("old", f"{self.tree.best(height).block.name} {why}", f"a player {why}")

    def _reject_old_fork(self, parent: Entry[TextBlock]) -> None:
        """Raise `Refusal` if the branch of this block has left the chain before this task began."""
        fork = self.tree.fork(parent)
        if fork is None or fork.height < self.base:
            why = "this branch has lost in an earlier task; begin with the word after WORK"
            raise Refusal("old", why)

    def _connect_block(self, answer: Answer, parts: Parts) -> Outcome:
        block = TextBlock(
            parts.digest,
            bytes.fromhex(parts.first),
            target_of(answer.chain_bits).work,
            parts.text,
            parts.name,
            answer.round,
            answer.task,
            answer.at,
            answer.by,
        )
        change = self.tree.connect(block)[0]
        if isinstance(change, Duplicate):  # The tree had no room for it.
            raise Refusal("double", "this branch was abandoned; begin another one")
        replaced = self._rescore_chain_change(change, answer.rules)
        return Outcome(0.0 if answer.task == FAST else 1.0, self.tree.entry(block.id), replaced)

    def _rescore_chain_change(self, change: Change[TextBlock], rules: int) -> int:
        """Count the blocks that a change has brought into the chain, and those that have left it.

        Returns how many have left.
        """
        match change:
            case Extended(block=block):
                self._credit_blocks([block], 1)
                return 0
            case Reorged(block=block, disconnected=gone, connected=come):
                self._credit_blocks(gone, -1)
                self._credit_blocks(come, 1)
                others = {lost.id for lost in gone if lost.name != block.name}
                paying = len(others if rules == FIRST_RULES else others - self._paid)
                self._paid |= others
                winner = self.standing(block.name)
                winner.pay(ATTACK, block.by, paying)
                winner.replaced += paying
                winner.longest_attack = max(winner.longest_attack, len(others))
                return len(gone)
            case _:
                return 0

    def _credit_blocks(self, blocks: Iterable[TextBlock], step: int) -> None:
        for block in blocks:
            if block.task == START:
                continue
            standing = self.standing(block.name, block.round)
            standing.blocks += step
            if block.task != FAST:
                standing.pay(block.task, block.by, step)


class Results:
    """Both chains of a contest: that of the `marks`, and the one `outside` them."""

    def __init__(self) -> None:
        self.marks, self.outside = Marks(), Marks()
        self.answers: list[Answer] = []

    def begin(self, stage: Stage) -> None:
        """See `Marks`. No player outside holds blocks back, so there the zero bits adapt."""
        self.marks.begin(stage)
        self.outside.begin(msgspec.structs.replace(stage, bits=0))

    def add(self, answer: Answer) -> Outcome:
        """Add an answer to its chain. Raises `Refusal` if it does not count."""
        outcome = (self.outside if answer.outside else self.marks).add(answer)
        if answer.task == START and not answer.outside:
            self.outside.add(answer)
        self.answers.append(answer)
        return outcome


def _accept_any_block(_block: TextBlock, _parent: Entry[TextBlock] | None) -> None:
    """All rules are checked before a block comes to the tree."""


def texts_of(round_: int) -> tuple[str, ...]:
    """The texts of *find*. Each round has others."""
    return tuple(f"text{number + TEXTS * (round_ - 1)}" for number in range(1, TEXTS + 1))


def ranks(points: Mapping[str, float], names: Mapping[str, str]) -> dict[str, int]:
    """The rank of each person, best first. Equal points have the same rank.

    `names` has the names of people by their names in blocks.
    """
    rank_of: dict[float, int] = {}
    ordered = sorted(names, key=lambda word: (-points[word], names[word].casefold(), word))
    return {word: rank_of.setdefault(points[word], rank) for rank, word in enumerate(ordered, 1)}


def ranking(marks: Marks, names: Mapping[str, str], round_: int) -> list[tuple[int, str, Standing]]:
    """All people of a round with their `ranks`."""
    standings = {word: marks.peek_standing(word, round_) for word in names}
    ranked = ranks({word: standing.total for word, standing in standings.items()}, names)
    return [(rank, word, standings[word]) for word, rank in ranked.items()]


def missing_names(marks: Marks, roster: Roster, people: Iterable[Enrolled]) -> str:
    """The names of students who have marks, and no row in the gradebook."""
    gone = {who.word: who.name for who in people if not who.kind and who.word not in roster.cells}
    return ", ".join(name for word, name in gone.items() if marks.total(word))


def rounded(points: float) -> float:
    """Points with one decimal place: chance decides the other digits. 13.25 becomes 13.2."""
    return round(float(points), 1)


def points_text(points: float) -> str:
    """Points with one decimal place, if they have a fraction."""
    return f"{points:.1f}".removesuffix(".0")
