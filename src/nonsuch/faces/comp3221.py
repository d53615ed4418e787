"""COMP3221, assignment 2: `Blockchain`, with the names of the assignment and of a report on it.

    blockchain = Blockchain()
    blockchain.addTransaction("tx|abcd1234|one coffee")
    blockchain.newBlock(blockchain.nextProof())

Blocks are the dicts that these programs send each other. They follow the original rule, whose
proofs commit to nothing: see `nonsuch.networks.peer.original`.
"""
# ruff: noqa: N802, N803

from __future__ import annotations

from datetime import datetime
from typing import TypedDict, cast

from nonsuch.errors import LocalError
from nonsuch.networks.peer import original
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS
from nonsuch.networks.peer.dialects.messages import Entry
from nonsuch.networks.peer.dialects.pickle import PICKLE
from nonsuch.networks.peer.dialects.plain_blocks import block_as_dict
from nonsuch.networks.peer.original import is_transaction

__all__ = ["Block", "Blockchain"]


class Block(TypedDict):
    """A block. Each transaction is its text, or a pair of the text and the time when it came."""

    index: int
    timestamp: str
    transaction: list[str | Entry]
    proof: int
    previousHash: str
    currentHash: str


def _timestamp_now() -> str:
    return datetime.now().astimezone().strftime("%Y-%m-%d %H:%M:%S.%f")


class Blockchain:
    """The chain, `blockchain`, and the transactions that wait, `pool`: lists that may be replaced.

    A block takes at most `pool_limit` transactions. Threads that share the object need a lock.
    """

    def __init__(self) -> None:
        self.blockchain = [cast(Block, block_as_dict(original.genesis(PICKLE, _timestamp_now())))]
        self.pool: list[str | Entry] = []
        self.pool_limit = BLOCK_TRANSACTIONS

    def addTransaction(self, transaction: str | Entry) -> bool:
        """Let `tx|sender|content`, or a pair of it and a time, wait. False if it is invalid."""
        match transaction:
            case str(text) | (str(text), str()) if is_transaction(text):
                self.pool.append(transaction)
                return True
            case _:
                return False

    def nextProof(self) -> int:
        """The smallest valid proof for the next block."""
        return original.next_proof(self.lastBlock()["proof"])

    def newBlock(self, proof: int, previousHash: str | None = None) -> Block:
        """Move the oldest transactions of the pool into a new last block, and return it.

        `previousHash` is that of the last block, unless it is given. The proof is not checked: in
        the assignment, the server does that.
        """
        parent = previousHash or self.lastBlock()["currentHash"]
        taken, self.pool = self.pool[: self.pool_limit], self.pool[self.pool_limit :]
        block = Block(
            index=len(self.blockchain) + 1,
            timestamp=_timestamp_now(),
            transaction=taken,
            proof=proof,
            previousHash=parent,
            currentHash=original.current_hash(parent, taken, proof),
        )
        self.blockchain.append(block)
        return block

    def lastBlock(self) -> Block:
        """The last block of the chain."""
        return self.blockchain[-1]

    def previousHash(self, block: Block | None = None) -> str:
        """The hash of the block before this one, or before the last one."""
        return (block or self.lastBlock())["previousHash"]

    def currentHash(self, block: Block | None = None) -> str:
        """Hash the previous hash, the transactions and the proof of this block, or of the last."""
        block = block or self.lastBlock()
        return original.current_hash(block["previousHash"], block["transaction"], block["proof"])

    @staticmethod
    def calculateHash(data: object) -> str:
        """SHA-256 of `data` as JSON: 64 hex digits. Raises `LocalError` if it has no JSON form."""
        try:
            return original.json_hash(data)
        except TypeError as error:
            raise LocalError(f"{error}: hash a number, a text, a list or a dict") from None

    # The report and the assignment also write these two with a capital.
    NewBlock = newBlock
    PreviousHash = previousHash
