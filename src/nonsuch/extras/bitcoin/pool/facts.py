"""Events of a Stratum pool: log lines, displays and recordings are made of these."""

from __future__ import annotations

import msgspec

from nonsuch import reporting
from nonsuch.extras.bitcoin.difficulty import format_difficulty
from nonsuch.extras.bitcoin.template import format_reward

_REGTEST_BELOW = 1e-9
"""Only blocks of regtest have a lower difficulty: every second hash meets it."""


class Restored(reporting.Fact, frozen=True):
    """The pool has read its journal."""

    workers: int
    shares: int
    blocks: int


class KeyChanged(reporting.Fact, frozen=True):
    """The pool has another public key for Stratum V2 than the one that its journal names."""

    sentence = reporting.Sentence(" has another key for Stratum V2 than before: {key}.", "bad")

    before: str
    key: str
    then: str = (
        "the key file was lost or replaced, so devices with the earlier key refuse this pool;"
        " restore that file and start again, or type the new key into each device"
    )


class NextBlock(reporting.Fact, frozen=True):
    """The miners begin to search the block of this height; `reward` is in satoshis."""

    height: int
    difficulty: float
    transactions: int
    reward: int

    def for_people(self) -> dict[str, object]:
        """See `Fact`."""
        is_regtest = self.difficulty < _REGTEST_BELOW
        needed = None if is_regtest else format_difficulty(self.difficulty)
        return {"difficulty": needed, "reward": format_reward(self.reward)}


class NodeLost(reporting.Fact, frozen=True):
    """The node does not serve the pool. Its miners keep their job for some minutes."""

    why: str


class NodeReached(reporting.Fact, frozen=True):
    """The node serves the pool again."""


class PortClosed(reporting.Fact, frozen=True):
    """The pool has no usable node, because of `why`. It disconnects its miners, and takes none."""

    why: str
    then: str = "miners change to their fallback pool; the port opens when a node works again"


class PortOpened(reporting.Fact, frozen=True):
    """The pool has a usable node again, and takes miners."""


class NodeChanged(reporting.Fact, frozen=True):
    """The pool uses another one of its Bitcoin nodes, because of `why`."""

    sentence = reporting.Sentence(" uses the Bitcoin node at {node} now: {why}.", "bad")

    node: str
    why: str


class SpareFailed(reporting.Fact, frozen=True):
    """A Bitcoin node that the pool does not use now could not replace the other."""

    sentence = reporting.Sentence(" cannot use its other Bitcoin node: {why}.", "bad")

    node: str
    why: str


class MinerJoined(reporting.Fact, frozen=True):
    """A miner gets jobs. Its work earns for the address `pays`."""

    worker: str
    address: str
    program: str
    pays: str
    miners: int


class MinerLeft(reporting.Fact, frozen=True):
    """A miner has left; the pool still has `miners`."""

    worker: str
    why: str
    miners: int


class MinerRefused(reporting.Fact, frozen=True):
    """The pool ended a connection, or did not accept a user name."""

    address: str
    reason: str


class DifficultyChanged(reporting.Fact, frozen=True):
    """A miner has another share difficulty."""

    is_frequent = True

    worker: str
    difficulty: float


class ShareRefused(reporting.Fact, frozen=True):
    """A share does not count. `cause` is stale, duplicate, low_difficulty or other."""

    is_frequent = True

    worker: str
    cause: str
    reason: str


class BestImproved(reporting.Fact, frozen=True):
    """A worker has found its best share so far. `of_all` if no worker ever had a better one."""

    worker: str
    difficulty: float
    of_all: bool = False

    def for_people(self) -> dict[str, object]:
        """See `Fact`."""
        return {
            "difficulty": format_difficulty(self.difficulty),
            "of_all": None,
            "record_of": "pool" if self.of_all else "worker",
        }


class WorkerSilent(reporting.Fact, frozen=True):
    """A worker that sent shares has sent none for this time, whether it is connected or not."""

    worker: str
    seconds: float


class WorkerReturned(reporting.Fact, frozen=True):
    """A silent worker sends shares again."""

    worker: str
    seconds: float


class _Block(reporting.Fact, frozen=True):
    """A block that a worker of this pool has found."""

    block: str
    height: int
    worker: str


class BlockFound(_Block, frozen=True):
    """The block is on disk and on its way to the node.

    If several addresses share it, `parts` has the satoshis of each.
    """

    pays: str
    reward: int
    parts: dict[str, int] = msgspec.field(default_factory=dict)

    def for_people(self) -> dict[str, object]:
        """See `Fact`."""
        parts = {address: format_reward(part) for address, part in self.parts.items()}
        return {"reward": format_reward(self.reward), "parts": parts}


class BlockWon(_Block, frozen=True):
    """The block is in the best chain."""


class BlockLost(_Block, frozen=True):
    """Another block came first, or a longer branch has replaced this one.

    The node has not refused it, but need not check all of a block outside its best chain.
    """

    why: str


class BlockRefused(_Block, frozen=True):
    """The node says that the block is invalid. The journal keeps it."""

    why: str


class BlockUnsent(_Block, frozen=True):
    """The node cannot be reached. The pool sends the block again as soon as it can."""

    why: str


class BlockMatured(_Block, frozen=True):
    """The block has 100 confirmations, so its reward can be spent."""

    sentence = reporting.Sentence(" can spend the reward of block {height}.", "good")


Judged = BlockWon | BlockLost | BlockRefused | BlockUnsent
"""What can become of a block that the pool sends to the node."""
