"""All that differs between two kinds of peer: the `Terms` and the methods of a `Rule`.

`committed_rule.py` has the default rule, and `coins/peer_rule.py` the coin rule. Only `new_ledger`
in `server/shared_state.py` chooses between them. The ledger and the other parts of a peer call what
this file lists, and a rule uses the public members of `ChainState`. `unix` is always Unix time.

The original rule (`original.py`) has no headers and no tree, so it has a core of its own:
`dialects/peer.py`.
"""

from __future__ import annotations

import math
import random
from abc import ABC, abstractmethod
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from nonsuch.chain.facts import BlockContent
from nonsuch.chain.tree import Entry
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import AnyTransaction, Block, BranchEnd, Header, Template
from nonsuch.networks.peer.blockchain.chain_parameters import ChainParameters
from nonsuch.networks.peer.blockchain.chain_state import ChainState
from nonsuch.networks.peer.records import BlockKept

NEAR_BLOCKS = 6
"""A chain is near the best one if it has the work of that without this many of its last blocks."""

StoredBlock = tuple[Block, Sequence[bytes]]
"""A block, and the keys of its transactions or their beginnings."""


class Terms(NamedTuple):
    """The plain values of a rule, for one chain."""

    name: str
    """The name of the rule in a hello."""

    genesis: Block
    """The first block."""

    ahead_seconds_max: int
    """How far a block may be dated ahead of our clock."""

    smaller_id_wins: bool = False
    """Whether the id decides between two tips with the same work. If not, the older one stays."""

    has_coinbase: bool = False
    """Whether the first transaction of a block pays its miner, so that it fits no other block."""

    has_fixed_target: bool = False
    """Whether all blocks have the same work, whatever the chain's parameters are."""

    has_short_blocks: bool = False
    """Whether all blocks of a request fit into one answer, and none is announced compactly."""

    near_blocks: float = math.inf
    """A peer keeps no branch that is more blocks behind its chain. If it is that far behind itself,
    it does not mine during the download."""

    renew_seconds: float = math.inf
    """Time after which a search takes a new template, even if its own is still for the tip."""

    genesis_options: str = ""
    """The options beside `--network` and `--target` on which the genesis depends."""


class Idle(NamedTuple):
    """A peer `could_mine` if only the time can prevent a template.

    `reason` is what a client that gets no template is answered; empty if too few transactions wait.
    """

    could_mine: bool
    reason: str = ""


class Holding:
    """What the peer does for transactions that a rule holds beside the mempool; here nothing."""

    def try_due(self) -> None:
        """After all calls of `admit` for one message: let held transactions wait that fit now."""

    def news_of(self, record: object) -> tuple[Iterable[object], Iterable[AnyTransaction]]:
        """For one of the state's `records`: the facts to emit, and the transactions to pass on."""
        return (), ()

    def numbers(self, rng: random.Random) -> bytes:
        """The field `held` for `AskTransactions`."""
        return b""

    def cancellations(self, numbers: bytes) -> tuple[AnyTransaction, ...]:
        """The answer to that field."""
        return ()


class Rule(ABC):
    """A rule at one peer, whose blocks and mempool are its `state`."""

    holding = Holding()

    def __init__(self, state: ChainState) -> None:
        self.state = state

    @staticmethod
    @abstractmethod
    def terms(chain: ChainParameters) -> Terms:
        """Its values for a chain with these parameters."""

    # Which blocks are valid. Each check raises `InvalidBlock`; they run in this order.

    @abstractmethod
    def check_header(self, header: Header) -> None:
        """Check a header alone."""

    def check_successor(self, header: Header, parent: BranchEnd) -> None:  # noqa: B027
        """Check a header in its branch, whose blocks may not have come yet."""

    @abstractmethod
    def check_body(self, block: Block) -> None:
        """Check the transactions of a block alone."""

    @abstractmethod
    def check_in_branch(self, block: Block, parent: Entry[Block], unix: float) -> None:
        """Check all that depends on the blocks before it, or on our clock."""

    # Which transactions wait.

    def check_submission(self, transaction: AnyTransaction, behind: str) -> None:  # noqa: B027
        """Refuse a client's transaction before `admit` does, with the same errors.

        `behind` is the peer's warning while it downloads blocks, and otherwise empty.
        """

    @abstractmethod
    def admit(self, transaction: AnyTransaction, unix: float) -> bytes:
        """Add a transaction to the mempool, and return its key.

        Raises `WrongTransaction`, or a `TransactionRefused` such as `TransactionConfirmed`.
        """

    def follow_tip(self, joined: Sequence[Block], *, is_reorg: bool) -> None:  # noqa: B027
        """These blocks have joined the best chain, and their transactions have left the mempool."""

    # The next block.

    @abstractmethod
    def template(self, unix: float) -> Template | None:
        """The block to search for on the tip; None if there is nothing to mine now."""

    @abstractmethod
    def idle(self) -> Idle:
        """Why there may be no template."""

    def is_next(self, template: Template) -> bool:
        """Whether a template is still for the next block."""
        return template.parent == self.state.tip.block.id

    # Answers for clients, and facts for people.

    @abstractmethod
    def answer(self, question: messages.Lookup) -> messages.LookupAnswer | messages.Refused:
        """The state of a transaction or of an account."""

    def describe(self, transaction: AnyTransaction) -> tuple[str, str]:
        """The sender and the content of a transaction, valid or not."""
        if isinstance(transaction, bytes):
            return "", transaction.hex()
        return transaction.sender, transaction.content

    @abstractmethod
    def content_of(self, block: Block, height: int) -> BlockContent:
        """The fact that says what a valid block contains."""

    def tip_facts(self) -> Iterable[object]:
        """Its own facts about a new tip."""
        return ()

    # After a restart.

    @abstractmethod
    def read_block(self, record: BlockKept, header: Header, parent: Entry[Block]) -> StoredBlock:
        """The block in a record of our own journal, with the checks that `records.py` names."""

    @abstractmethod
    def start(self, stored: Sequence[object], left: Iterable[AnyTransaction]) -> Iterable[object]:
        """Fill the mempool from the journal, and from the blocks that have `left` the best chain.

        The tree is complete. Returns the facts of a start, and raises `RecordsRefused`.
        """

    def check(self) -> None:  # noqa: B027
        """Assert its own invariants."""
