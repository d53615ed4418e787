"""The prepared tree of blocks from which the histories take their branches.

As in `prepared_blocks.py`, the nonces were found with `nonsuch.first`, for the target 2**235.
"""

from __future__ import annotations

import functools
from typing import NamedTuple

from nonsuch.extras.homework.gossip.prepared_blocks import GENESIS, block_of
from nonsuch.networks.gossip.messages import ROOT, GossipBlock

HEIGHT_MAX = 60
"""The height of the longest branches. A genesis block has the height 0."""


class Branch(NamedTuple):
    """Its own blocks begin at the height `first`, on the branch `base` if it has one.

    The block at the height `flaw` has no proof of work, but those after it have.
    """

    base: str
    first: int
    flaw: int | None = None


BRANCHES = {
    "A": Branch("", 1),
    "B": Branch("", 1),
    "C": Branch("A", 7),
    "D": Branch("C", 15),
    "E": Branch("", 0),
    "F": Branch("A", 3, flaw=5),
    "G": Branch("B", 13, flaw=13),
    "H": Branch("", 0, flaw=0),
}

_DATA = (b"same", b" two\nlines\n", b"same", b"???>>>", "Zürich €".encode(), b"\0zeros\0")
"""Every third block has one of these. So some blocks have equal data, and some ends get trimmed."""


def data_of(name: str, height: int) -> bytes:
    """The data of a block."""
    return f"{name}{height}".encode() if height % 3 else _DATA[height // 3 % len(_DATA)]


@functools.cache
def chain_of(name: str) -> tuple[GossipBlock, ...]:
    """A branch from its genesis block on, so that the index of a block is its height."""
    base, first, _ = BRANCHES[name]
    blocks = list(chain_of(base)[:first] if base else [GENESIS] * first)
    for height, nonce in enumerate(_NONCES[name].split(), first):
        parent = blocks[-1].id if blocks else ROOT
        blocks.append(block_of(data_of(name, height), parent, int(nonce, 16)))
    return tuple(blocks)


_NONCES = {
    "A": """
        573cc0 7ba5000000000000 32698 fedcba98760e67db 9ff1d 1d4353 303ba5 236202 8d4e39 3e7ef
        3d2766 66d8020000000000 c1b7d fedcba987617c183 1762da becca 21da3f 325062 499dec 4a5a97
        6bcab f2ce040000000000 9ba51 fedcba98761669bf 40b364 341ca2 1082b4 15c3c5 3637a0 f4473
        205cd bd47540000000000 a44fe2 fedcba9876325397 8328a 13ec24 9eb10 368812 1072e8 d6b6ed
        ab061 d672090000000000 75b7c fedcba98760d709d 11fae db256 2271fa 95d3 9d115 6cff9 19050
        ae0c090000000000 123c70 fedcba98764e3fa6 ff780 29ebe7 5eace6 18406c 1d9f4 5d799c
    """,
    "B": """
        f1336 d8d8010000000000 e4a63 fedcba987623dc17 bf71d 321fbb 214e54 d5d7e 553c 40900 1c86d3
        68b1240000000000 31a0f fedcba98760ea7e3 5e0560 136d20 cb484 500a0e 59f4da ff1b1 1d161a
        213020000000000 642bf fedcba98764c034c 454419 1683d8 1bbc03 653a2 3302ed b5047 c3be8
        b054040000000000 74507d fedcba98761c31fb a2407 2fb7ea 12a59e 137bfe 23b990 10e354 760e6
        45c4250000000000 230aa2 fedcba987624973e 191f82 2a77d 4aa0c2 35bd16 1c6fe8 175b3b 43d90
        e2500c0000000000 3c9b96 fedcba9876081c12 15e345 3f7463 2a529 418625 ab04b 1cbcbb
    """,
    "C": """
        22c783 9a0b4 4801e2 763bb1 b0969 eef2180000000000 58ef6b fedcba98762de2e6 2960c 1414ce
        544f9d cc960 213756 2fb95a 5ab93e e9380c0000000000 2f2525 fedcba98764e6db7 49163e 4352c6
        2d673b a514b 65ed73 2e9539 1a3b55 dc9e4b0000000000 f5eab fedcba98761cd441 1c9055 3111bd
        18010f 294e4e 250881 9ac7c 142589 c0ba0d0000000000 4739d fedcba9876099ecf 4763a4 6de7a
        8102b bc3a5 433f24 2828a8 ba2b8 ec880c0000000000 67508 fedcba9876023e1d c4150 44ec35
        1b51a8 54c24 23a85c 19e8e2
    """,
    "D": """
        2960c f89ab e6278 41bece baf1b 56e2e8 37fca4 cf1d330000000000 34cb35 fedcba987639ff8d
        580301 37600c 4e986 969ec 767d56 2e4e59 289405 7ed210000000000 2541b7 fedcba98761d7c1a
        3b242f 57995 10df96 4d78c 371ce3 69b43e c4ccf e33e3a0000000000 165e1 fedcba987625dcce
        166433 2156e1 5b2252 e6621 61307 11977d 1a77ae 779d120000000000 1078e5 fedcba98760b6690
        152e65 eb242 277cd 9d63d e88cf 3268fb
    """,
    "E": """
        188957 41d23d 735d0d0000000000 1f8481 fedcba9876064b6f 1b3598 4590fd de7b3 81fa25 35da19
        93a8bd e72b0 bc9000000000000 2904ba fedcba98763bced7 10f80d 23a184 330922 5d21f5 6298a
        e5147 25a2f5 b09f0f0000000000 3e92b5 fedcba98760010f6 9948 d3769 68344 1253e0 fb05a 142028
        d308e bf471d0000000000 420c9 fedcba98761765e5 1c7c9a 56e7b3 1716de 17a520 32f340 1e9df3
    """,
    "F": """
        32698 fedcba987618cacb 0 464312 5d6e5 4a69d 824655 48488 151b63 673f610000000000 14cc0d
        fedcba9876119f88 3e0b07 c129f 8ce72 20da56 3bf165 38694 82bfb8 33a50d0000000000 10b8f7
        fedcba9876110736 39762 1b640 3f58dd 278991 ae922 ee287 7f1f1 3ee1430000000000 55730b
        fedcba987614facf 224462 8f126 d7122 3c5b65 2d5c5 6501 27d1a 74171c0000000000 18d916
        fedcba98761e510e
    """,
    "G": """
        0 fedcba9876031d25 46621 d7322 1a6a18 12908c 42e30 7a766 487a65 38551c0000000000 50701d
        fedcba9876036bb4 1a4f17 1f754c 10bb67 1678e9 32154 2cf897 1c56a6 8eff040000000000 217636
        fedcba9876088a53 316b33 26f8a8 2e3816 3f4ed 7d188 5fbea1 49cc5 b7c5000000000000 174e1
        fedcba9876664265
    """,
    "H": """
        3 52d35a bc3e4d0000000000 25bf5f fedcba98762b09af 20fc5f 3f7f52 72b38 22eab1 f49dc 6a18e
        29896b b681170000000000 e1f78 fedcba987605bd1c 28ff58 fb0d 43e56 14101 96c9c 235d24 eba9b
        1fb4030000000000 31b5 fedcba98763a7ba5 2b2c54 97541 10e8ea 6c17f 6e9424 1337a0 11a919
        a952030000000000
    """,
}
"""In hex. Some use all eight bytes, and some end with zeros, as little-endian counters do."""
