"""The core of a miner: it mines on the longest chain that it knows, and passes blocks on."""

import random
from collections.abc import Iterable

import nonsuch
from nonsuch.chain.facts import BlockAccepted, BlockMined, Restored
from nonsuch.core import Link, Server, Session
from nonsuch.errors import RemoteProtocolError
from nonsuch.node import Cancel, Connected, Search, Searched, Started
from tinychain.messages import Block, Want, puzzle

ROOT = "0" * 64
"""The parent of the first block."""

NONCES = range(2**63)

ORPHANS_MAX = 100_000
"""Blocks that wait for their parents: a new miner can fetch a chain of this length."""


class Miner(Server[Session]):
    """A miner that calls its `neighbours`, and takes calls of other miners."""

    def __init__(
        self, name: str, neighbours: Iterable[str], target: nonsuch.Target, rng: random.Random
    ) -> None:
        super().__init__(connections_max=100, error_budget=1000)
        self.name, self.target = name, target
        self.blocks: dict[str, Block] = {}
        self.heights = {ROOT: 0}
        self.orphans: dict[str, Block] = {}  # By the hash of their parent.
        self.tip, self.task = ROOT, 0
        self.links = [Link(self, rng, name=name) for name in neighbours]

    def on_started(self, event: Started) -> None:
        for block in event.records:
            assert isinstance(block, Block)
            self.store(block)
        self.emit(Restored(len(self.blocks), self.heights[self.tip], self.tip))
        self.mine()

    def on_connected(self, event: Connected) -> None:
        session = Session(event.peer, event.address, self.now, role="miner")
        if self.admit(session) and self.tip != ROOT:
            self.send(event.peer, self.blocks[self.tip])

    def on_searched(self, event: Searched) -> None:
        block = Block(self.tip, self.name, event.nonces[0])
        name = self.add(block)
        self.emit(BlockMined(name, self.heights[name], block.parent))
        self.announce()

    def take(self, session: Session, message: object) -> None:
        match message:
            case Want(block=name) if name in self.blocks:
                self.send(session.number, self.blocks[name])
            case Block() if self.hash_of(message) not in self.blocks:
                self.take_block(session, message)

    def take_block(self, session: Session, block: Block) -> None:
        """Add a block and those that wait for it, or else ask for its parent."""
        if len(self.orphans) >= ORPHANS_MAX:
            self.orphans.clear()
        self.orphans[block.parent] = block
        if block.parent not in self.heights:
            self.send(session.number, Want(block.parent))
            return
        before, name = self.tip, block.parent
        while child := self.orphans.pop(name, None):
            name = self.add(child)
            height, is_best = self.heights[name], name == self.tip
            self.emit(BlockAccepted(name, height, child.parent, best=is_best, peer=session.address))
        if self.tip != before:
            self.announce()

    def hash_of(self, block: Block) -> str:
        """The hash of a block. Raises `RemoteProtocolError` if the block has too little work."""
        if block.nonce in NONCES:
            proof = puzzle(block.parent, block.miner).prove(block.nonce)
            if self.target.admits(proof.rank):
                return proof.hexdigest
        raise RemoteProtocolError("a block with too little work")

    def add(self, block: Block) -> str:
        """Write a block to disk before any other miner hears of it. Returns its hash."""
        self.keep("chain", block)
        return self.store(block)

    def store(self, block: Block) -> str:
        """Put a block into the tree. Returns its hash."""
        name = self.hash_of(block)
        self.blocks[name], self.heights[name] = block, self.heights[block.parent] + 1
        if self.heights[name] > self.heights[self.tip]:
            self.tip = name
        return name

    def announce(self) -> None:
        """Send the new tip to all neighbours, and mine on it."""
        for peer in self.sessions:
            self.send(peer, self.blocks[self.tip])
        self.mine()

    def mine(self) -> None:
        """Give up the present search, and search for a block after the tip."""
        self.do(Cancel(self.task))
        self.task += 1
        self.do(Search(self.task, puzzle(self.tip, self.name), NONCES, nonsuch.First(self.target)))
