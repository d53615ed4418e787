"""The blocks that a check sends. They meet the target 2**235, and so each easier one.

Their nonces were found with `nonsuch.first`; a search during a check would hold up all its steps.
"""

from __future__ import annotations

import functools
import itertools

from nonsuch.networks.gossip.messages import DATA_BYTES_MAX, NONCE_SIZE, ROOT, GossipBlock
from nonsuch.work.target import Target

EASIEST = Target(2**250)
"""The easiest target of a check."""

HARDEST = Target(2**228)
"""The target of the branch "hard". A miner in C needs some seconds for such a block."""

FORK_HEIGHT = 24
"""The branch "rival" shares this number of blocks with "main"."""

_NONCES = {
    "main": """
        291315 1e33af 12d8b 776b0 28801a 72f77 131b91 2f35c7 5142b4 aa4b1 d6a278 2395ca 1d1cb
        18e405 1f56bc 28f681 1c25ec 29334f 8a01b5 2f2e95 311484 1c28b3 b13f3 25f7bc 121d59
        25543c 275bcd 3196dd 4bac1e 1737c1 2b1de3 33a436
    """,
    "side": "3435b 9f9d3",
    "rival": "522d5a 12d952 477f7c 385fae 316fd 37411e f1e5c afdeb",
    "hard": "244d22c 74a50d2",
    "large": """
        25da7d 1a15a7 28102c 24800b 3547e7 ed2c3 1273f7 53a90 6298e4 277fbe 2dcd 470ec 3d6db
        c9fe6 ee6a3 10a7cd f2004 4f35c7 298182 3ed3a 1b877 6cea9f 15ffd8 169a20 5a700b 24fe7
        496c2 2e9e7 3aa18e 5a77f 1d1419 25d6f2
    """,
    "binary": """
        2f3625 e195 e27a9 3d7c2b e1c18 20aa4 45e796 3bcc4d 3d4baa 417976 97f25 317d9b 17cf6b
        597e3f 2993ff ecb29 d6dd6 11bc26 5cc95e 269bab 2f04bc 130b01 43a0e8 19174b 154fa7 2a8ff3
        90b64 7598e 4156a8 41cc9 746f0 305b5c
    """,
    "equal": """
        16d82 11b74c 19949 3d3e19 2d86c6 1ba7cd 5acb26 1dfba 171b45 81970 9f557 9ff64 6cc75e
        8dea 47295d 15016b 1543ff bdd72 1d12c3 14db06 1a5172 4f13de 132115 623d8 4a5ee 1ced7
        237ecb 26b600 18b47c 25931a 98c55 2ae76a
    """,
}
"""The nonces of each branch, in hex. A long branch stays ahead of a miner for some seconds."""

_NEAR_NONCES = """
    195db51e 125491b6 93b6ded e0cdb7 d30fdd 10ef6c 151948 31bb9 c4739 2bb00 50cd4 2e8bd dd93
    116cc 191 163f
"""
"""For each target 2**235, 2**236, … 2**250, a hash that is less than 1 % above it."""

_FIRST_DATA = {"large": (b"x" * DATA_BYTES_MAX, b""), "binary": (b"\xff\xfe\x00\x80",)}


def block_of(data: bytes, parent: bytes, nonce: int) -> GossipBlock:
    """A block with these fields, whatever its hash."""
    return GossipBlock(data, parent, nonce.to_bytes(NONCE_SIZE, "big"), 1)


GENESIS = block_of(b"genesis", ROOT, 790495)


@functools.cache
def branch(name: str) -> tuple[GossipBlock, ...]:
    """The blocks after `GENESIS`; only "hard" begins with a genesis block of its own.

    The first block of "main" has its highest hash. That of "equal" is the one exception to the
    target: its hash is near 2**241, so a miner with this hash as its target is quick.
    """
    blocks = list(branch("main")[:FORK_HEIGHT] if name == "rival" else ())
    root = ROOT if name == "hard" else GENESIS.id
    counted = (f"{name} {number}".encode() for number in itertools.count(1))
    contents = itertools.chain(_FIRST_DATA.get(name, ()), counted)
    for nonce, data in zip(_NONCES[name].split(), contents, strict=False):
        blocks.append(block_of(data, blocks[-1].id if blocks else root, int(nonce, 16)))
    return tuple(blocks)


def just_above(target: Target) -> GossipBlock:
    """A block in place of the last one of "main", whose hash is a little above this target."""
    parent = branch("main")[-1].parent
    blocks = (block_of(b"near", parent, int(nonce, 16)) for nonce in _NEAR_NONCES.split())
    return next(block for block in blocks if not target.admits(block.rank))


def without_work(parent: bytes, count: int) -> list[GossipBlock]:
    """Blocks after this hash whose own begin with a 1 bit, and so meet no target of a check."""
    blocks = []
    for _ in range(count):
        children = (block_of(b"no work", parent, nonce) for nonce in itertools.count())
        blocks.append(next(child for child in children if child.id[0] >> 7))
        parent = blocks[-1].id
    return blocks
