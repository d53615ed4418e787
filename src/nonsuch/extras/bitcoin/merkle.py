"""Bitcoin's Merkle tree, and the branches with which a miner computes its root.

Only the first transaction, the coinbase, differs between miners. The branches are the other halves
on its way up the tree, so a miner hashes once for each level and needs no other transaction.

All hashes are in the order in which SHA-256 gives their bytes; a node shows them reversed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from nonsuch.work.puzzle import sha256d


def merkle_branches(txids: Sequence[bytes]) -> tuple[bytes, ...]:
    """The branches of a coinbase that these transaction ids follow, from the bottom up."""
    branches = []
    level = list(txids)
    while level:
        branches.append(level[0])
        rest = level[1:]
        if len(rest) % 2:
            rest.append(rest[-1])  # Bitcoin Core, ComputeMerkleRoot: a last odd one counts twice
        level = [sha256d(rest[i] + rest[i + 1]) for i in range(0, len(rest), 2)]
    return tuple(branches)


def merkle_root(coinbase_id: bytes, branches: Iterable[bytes]) -> bytes:
    """The root of the tree that begins with this coinbase."""
    root = coinbase_id
    for branch in branches:
        root = sha256d(root + branch)
    return root
