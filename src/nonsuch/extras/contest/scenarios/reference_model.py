"""The rules of a contest once more, from its manual. They use `hashlib`, and none of its code.

The contest keeps a tree and adds or subtracts points as blocks come and go. The model keeps each
branch as a whole, and counts the blocks of the chain anew whenever it is asked.
"""

from __future__ import annotations

from collections import defaultdict
from hashlib import sha256
from typing import NamedTuple

from nonsuch.extras.contest.records import Answer
from nonsuch.scenarios.base import Broken

START, FIND, MINE, FAST, ATTACK = range(5)
FIND_BITS = (8, 10, 12, 14, 16)
GENESIS = "00000000722a3b3cabaac078bd4e15ce361312895cfef0494c9ffc75bedb82db"

type Account = tuple[int, int, str]
"""A round, a task, and a name in blocks."""


class _ModelBlock(NamedTuple):
    hash: str
    account: Account


def has_work(text: str, bits: int) -> bool:
    """Whether the hash of a text begins with this many zero bits."""
    return int.from_bytes(sha256(text.encode()).digest(), "big") < 1 << (256 - bits)


class ReferenceModel:
    """Follows the answers that a contest has counted. `again` counts blocks replaced anew."""

    def __init__(self) -> None:
        self.answers: list[Answer] = []
        self.again = 0
        self._chain: tuple[_ModelBlock, ...] = (_ModelBlock(GENESIS, (0, START, "")),)
        self._branches: dict[str, tuple[_ModelBlock, ...]] = {GENESIS: self._chain}
        self._final: tuple[_ModelBlock, ...] = self._chain
        self._certain: defaultdict[Account, float] = defaultdict(float)
        self._counted: set[str] = set()
        self._replaced: set[_ModelBlock] = set()

    def points(self) -> dict[Account, float]:
        """All points. Only those for a block in the chain can ever be lost."""
        points = self._certain.copy()
        for _, account in self._chain:
            if account[1] in (MINE, ATTACK):
                points[account] += 1
        return {account: total for account, total in points.items() if total}

    def follow(self, answer: Answer) -> None:
        """Add an answer. Raises `Broken` if it should not have counted."""
        last = self.answers[-1] if self.answers else answer
        if (last.round, last.task) != (answer.round, answer.task):
            last, self._final = answer, self._chain
        first, name, _ = answer.text.split(" ")
        key = f"{first} {name}" if answer.task == FIND else answer.text
        holds = {
            "lacks work": has_work(answer.text, answer.bits),
            "pays twice": key not in self._counted,
            "has a wrong first word, or wrong bits": self._is_valid_for_task(answer, first, last),
        }
        for fault, is_kept in holds.items():
            if not is_kept:
                raise Broken(f"an answer has counted, and {fault}: {answer}")
        self._counted.add(key)
        self.answers.append(answer)
        self._award_points(answer, first, (answer.round, answer.task, name))

    def _is_valid_for_task(self, answer: Answer, first: str, last: Answer) -> bool:
        """Whether the task takes this first word with these bits. `last` is of the same task."""
        if answer.task == FIND:
            texts = enumerate(FIND_BITS, 5 * answer.round - 4)
            return any((first, answer.bits) == (f"text{number}", bits) for number, bits in texts)
        if answer.task == FAST:
            return first in dict(self._chain[-3:]) and answer.bits <= answer.chain_bits
        if answer.task == ATTACK:
            return first in self._branches and answer.bits == answer.chain_bits == last.bits
        return first == self._chain[-1].hash and answer.bits == answer.chain_bits

    def _award_points(self, answer: Answer, first: str, account: Account) -> None:
        if answer.task == FIND:
            self._certain[account] += 1
            return
        if answer.task == FAST:
            self._certain[account] += 2**answer.bits / 2**answer.chain_bits
            if first != self._chain[-1].hash or not has_work(answer.text, answer.chain_bits):
                return
        block = _ModelBlock(sha256(answer.text.encode()).hexdigest(), account)
        branch = self._branches[block.hash] = (*self._branches[first], block)
        if branch[: len(self._final)] != self._final:
            raise Broken(f"a block continues a branch that lost in a finished task: {answer}")
        if len(branch) > len(self._chain):
            others = {lost for lost in set(self._chain) - set(branch) if lost.account != account}
            self._certain[account] += len(others - self._replaced)
            self.again += len(others & self._replaced)
            self._replaced |= others
            self._chain = branch
