"""A simulated Bitcoin node, and what connects a pool with it.

The chain of the node grows, loses its last block to a longer branch, and cannot be asked for a
while. Blocks of other miners are random hashes. Blocks of the pool must be valid: the node reads
their bytes with none of the pool's code.

`Follower` is what `bitcoind/follower.py` is for a real node, and ends with the pool's process.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from io import BytesIO
from typing import NamedTuple

from nonsuch.extras.bitcoin import node_messages
from nonsuch.extras.bitcoin.merkle import merkle_branches
from nonsuch.extras.bitcoin.node_messages import BlockJudged, ChainTold, FoundBlock, MinedBlock
from nonsuch.extras.bitcoin.template import Template
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.base import Broken
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.world import World
from nonsuch.work.puzzle import sha256d
from nonsuch.work.target import Target

FIRST_HEIGHT = 800_000
VERSION = 0x20000000
SUBSIDY = 625_000_000
"""Satoshis for a block, without its fees."""

TRANSACTION_BYTES = 60
"""The node's transactions are random bytes. The first two are the fee."""

TRANSACTIONS_MAX = 5

COINBASE_PARTS = (
    b"\x00\x01",  # BIP 144: this transaction has a witness.
    b"\x01" + bytes(32) + b"\xff" * 4,  # Its only input spends no output.
    b"\xfe\xff\xff\xff",  # BIP 54: its lock time counts.
    b"\x01\x20" + bytes(32),  # BIP 141: the witness is 32 bytes.
)
"""What all coinbases have in common, in this order but not side by side."""

POLL_SECONDS = 1.0
"""Time between two questions to the node."""

SUBMIT_SECONDS = 5.0
"""How long to try to reach the node with a block."""

AWAY = "the node does not answer"


class KnownBlock(NamedTuple):
    """A block that the node knows."""

    parent: bytes
    height: int
    timestamp: int


class SimulatedNode:
    """A node whose blocks have the target `bits`. An answer takes up to `answer_seconds_max`.

    `tip` is the last block of its chain. `mined` has the blocks that a pool has sent, by their
    hashes as people write them.
    """

    def __init__(self, world: World, bits: int, answer_seconds_max: float) -> None:
        self.world = world
        self.bits = bits
        self.answer_seconds_max = answer_seconds_max
        self.mined: dict[str, MinedBlock] = {}
        self.tip = world.rng.randbytes(32)
        self._blocks = {self.tip: KnownBlock(b"", FIRST_HEIGHT, ORIGIN_SECONDS)}
        self._away_until = 0.0
        self.grow()

    # What happens to it.

    def grow(self) -> None:
        """Another miner has found the next block."""
        self._add_rival_block(self.tip)

    def reorganise(self, blocks: int = 1) -> int:
        """Replace the last blocks by one more. Returns how many were replaced."""
        last = self.tip
        replaced = min(blocks, self._blocks[last].height - FIRST_HEIGHT)
        for _ in range(replaced):
            last = self._blocks[last].parent
        for _ in range(replaced + 1):
            last = self._add_rival_block(last)
        return replaced

    def leave(self, seconds: float) -> None:
        """Do not answer for a while."""
        self._away_until = self.world.seconds + seconds

    def _add_rival_block(self, parent: bytes) -> bytes:
        block = self.world.rng.randbytes(32)
        self._add_block(block, parent, self._timestamp_after(parent))
        return block

    def _add_block(self, block: bytes, parent: bytes, timestamp: int) -> None:
        """Add a block. The longest branch is the chain; of two equal ones, the first."""
        height = self._blocks[parent].height + 1
        self._blocks[block] = KnownBlock(parent, height, timestamp)
        if height > self._blocks[self.tip].height:
            self.tip = block

    def _timestamp_after(self, parent: bytes) -> int:
        now = ORIGIN_SECONDS + int(self.world.seconds)
        return max(now, self._blocks[parent].timestamp + 1)

    # What a pool asks.

    @property
    def answers(self) -> bool:
        """Whether the node can be asked now."""
        return self.world.seconds >= self._away_until

    def template(self) -> Template:
        """The next block, with other transactions each time."""
        rng, last = self.world.rng, self._blocks[self.tip]
        count = rng.randint(0, TRANSACTIONS_MAX)
        transactions = [rng.randbytes(TRANSACTION_BYTES) for _ in range(count)]
        ids = [sha256d(tx) for tx in transactions]
        return Template(
            version=VERSION,
            parent=self.tip,
            height=last.height + 1,
            bits=self.bits,
            target=Target.from_bits(self.bits),
            reward=_reward_with_fees(transactions),
            timestamp=self._timestamp_after(self.tip),
            timestamp_min=last.timestamp + 1,
            auxiliary=b"",
            commitment=_witness_commitment(ids),
            transactions=b"".join(transactions),
            transaction_count=count,
            branches=merkle_branches(ids),
        )

    def submit(self, message: FoundBlock) -> BlockJudged:
        """Take a block of a pool, perhaps once more. Raises `Broken` if it is invalid."""
        data = bytes.fromhex(message.data)
        block = sha256d(data[:80])
        name = block[::-1].hex()
        if name not in self.mined:
            parent = data[4:36]
            read, timestamp = _parse_block(data), int.from_bytes(data[68:72], "little")
            _validate_block(read, self._blocks[parent], self.bits)
            self._add_block(block, parent, timestamp)
            height, paid = self._blocks[block].height, tuple(read.outputs[:-1])
            self.mined[name] = MinedBlock(name, height, timestamp, read.script, paid)
        if self.has(name):
            return BlockJudged(message.number, "won")
        return BlockJudged(message.number, "lost", "another block came first")

    def has(self, name: str) -> bool:
        """Whether the block with this hash is in the chain."""
        block = bytes.fromhex(name)[::-1]
        height, at = self._blocks[block].height, self.tip
        while self._blocks[at].height > height:
            at = self._blocks[at].parent
        return at == block

    def parent_of(self, name: str) -> bytes:
        """The block before the one with this hash."""
        return self._blocks[bytes.fromhex(name)[::-1]].parent

    def blocks_from(self, height: int) -> tuple[MinedBlock, ...]:
        """The blocks from this height on that pools have sent, the oldest first."""
        blocks, at = [], self.tip
        while self._blocks[at].height >= max(height, FIRST_HEIGHT + 1):
            mined = self.mined.get(at[::-1].hex())
            blocks += [] if mined is None else [mined]
            at = self._blocks[at].parent
        return tuple(reversed(blocks))


# The rules for a block.


class _DecodedBlock(NamedTuple):
    """The parts of a block. `script` and `outputs` are those of its coinbase."""

    header: bytes
    coinbase_id: bytes
    has_usual_parts: bool
    lock_time: int
    script: bytes
    outputs: list[tuple[int, bytes]]
    transactions: list[bytes]


def _parse_block(data: bytes) -> _DecodedBlock:
    stream = BytesIO(data)
    read = stream.read
    header, count = read(80), read(1)[0]
    version, flag = read(4), read(2)
    begin = stream.tell()
    source, script = read(37), read(read(1)[0])
    sequence = read(4)
    outputs = [(int.from_bytes(read(8), "little"), read(read(1)[0])) for _ in range(read(1)[0])]
    end = stream.tell()
    witness, lock_time = read(34), read(4)
    transactions = [read(TRANSACTION_BYTES) for _ in range(count - 1)]
    has_usual_parts = (flag, source, sequence, witness) == COINBASE_PARTS and not read()
    coinbase_id = sha256d(version + data[begin:end] + lock_time)
    height_before = int.from_bytes(lock_time, "little")
    return _DecodedBlock(
        header, coinbase_id, has_usual_parts, height_before, script, outputs, transactions
    )


def _validate_block(block: _DecodedBlock, parent: KnownBlock, bits: int) -> None:
    header, height = block.header, parent.height + 1
    ids = [sha256d(tx) for tx in block.transactions]
    holds = {
        "work": Target.from_bits(bits).admits(int.from_bytes(sha256d(header), "little")),
        "target": int.from_bytes(header[72:76], "little") == bits,
        "time": int.from_bytes(header[68:72], "little") > parent.timestamp,
        "root": header[36:68] == _merkle_root([block.coinbase_id, *ids]),
        "coinbase": block.has_usual_parts,
        "height": block.script.startswith(b"\x03" + height.to_bytes(3, "little")),
        "reward": sum(value for value, _ in block.outputs) == _reward_with_fees(block.transactions),
        "lock time": block.lock_time == parent.height,
        "witnesses": block.outputs[-1] == (0, _witness_commitment(ids)),
    }
    for rule, is_met in holds.items():
        if not is_met:
            raise Broken(f"a block of the pool at height {height} breaks a rule: {rule}")


def _reward_with_fees(transactions: Sequence[bytes]) -> int:
    return SUBSIDY + sum(int.from_bytes(tx[:2], "little") for tx in transactions)


def _witness_commitment(ids: Sequence[bytes]) -> bytes:
    """BIP 141: the output script that commits to the witnesses. Here they change no id."""
    return b"\x6a\x24\xaa\x21\xa9\xed" + sha256d(_merkle_root([bytes(32), *ids]) + bytes(32))


def _merkle_root(leaves: Sequence[bytes]) -> bytes:
    level = list(leaves)
    while len(level) > 1:
        level += level[-1:] * (len(level) % 2)
        level = [sha256d(left + right) for left, right in zip(level[::2], level[1::2], strict=True)]
    return level[0]


# The way to the pool.


class Follower:
    """Delivers the node's answers to the `core` of a pool, and brings its blocks there."""

    def __init__(self, node: SimulatedNode, pool: str, core: Core) -> None:
        self._node = node
        self._world = node.world
        self._pool = pool
        self._core = core
        self._last_trouble: str | None = None
        self._schedule(0, self._poll_template)

    def send(self, message: object) -> None:
        """The core has a message for the node."""
        if isinstance(message, node_messages.BlockAsked):
            self._schedule(self._random_delay(), partial(self._report_won_or_lost, message))
            return
        if isinstance(message, node_messages.ChainAsked):
            self._schedule(self._random_delay(), partial(self._fetch_mined_blocks, message.height))
            return
        assert isinstance(message, FoundBlock), "a pool sends nothing else"
        late_at = self._world.seconds + SUBMIT_SECONDS
        self._schedule(self._random_delay(), partial(self._submit_block, message, late_at))

    def _submit_block(self, block: FoundBlock, late_at: float) -> None:
        if self._node.answers:
            verdict = self._node.submit(block)
        elif self._world.seconds < late_at:
            self._schedule(POLL_SECONDS, partial(self._submit_block, block, late_at))
            return
        else:
            verdict = BlockJudged(block.number, "unreached", AWAY)
        self._schedule(self._random_delay(), partial(self._deliver_to_pool, verdict))

    def _report_won_or_lost(self, query: node_messages.BlockAsked) -> None:
        if self._node.answers:
            verdict = BlockJudged(query.number, "won" if self._node.has(query.hash) else "lost")
            self._schedule(self._random_delay(), partial(self._deliver_to_pool, verdict))

    def _fetch_mined_blocks(self, height: int) -> None:
        if self._node.answers:
            blocks = self._node.blocks_from(height)
            self._schedule(self._random_delay(), partial(self._deliver_to_pool, ChainTold(blocks)))

    def _poll_template(self) -> None:
        """Ask for the next block. The chain may change before the answer arrives."""
        template = self._node.template() if self._node.answers else None
        self._schedule(self._random_delay(), partial(self._on_template, template))

    def _on_template(self, template: Template | None) -> None:
        why = AWAY if template is None else ""
        if why != self._last_trouble:
            self._last_trouble = why
            self._deliver_to_pool(node_messages.NodeTold(why))
        if template is not None:
            self._deliver_to_pool(node_messages.NewTemplate(template))
        self._schedule(POLL_SECONDS, self._poll_template)

    def _deliver_to_pool(self, message: object) -> None:
        self._world.deliver(self._pool, Received(LOCAL, message))

    def _random_delay(self) -> float:
        return self._world.rng.uniform(0, self._node.answer_seconds_max)

    def _schedule(self, seconds: float, action: Callable[[], None]) -> None:
        """Do this after `seconds`, unless the pool's process has ended."""
        self._world.at_process(self._pool, self._core, self._world.seconds + seconds, action)
