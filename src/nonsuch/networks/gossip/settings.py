"""The settings of a gossip miner."""

from __future__ import annotations

from typing import Annotated

from nonsuch.errors import LocalError
from nonsuch.settings import SECONDS, Setting, Settings
from nonsuch.work.presets import GOSSIP_TARGET, PARENT_SIZE
from nonsuch.work.target import Target

GOSSIP_PORT = 5000
"""The default port of a gossip miner, which the homework sets."""

FIRST_NONCE_MAX = 2**63
"""Searches begin below this nonce: at least as many follow."""


class GossipSettings(Settings, frozen=True):
    """All settings of a gossip miner. Times are seconds."""

    name: Annotated[
        str,
        Setting(
            "First word of the payloads of 'counter'",
            "NAME",
            "the address, or the host's name for 0.0.0.0",
        ),
    ] = "miner"
    """The first word of the numbered payloads that this miner generates."""

    target: Annotated[
        Target, Setting("Highest valid hash, the same for all miners", "NUMBER", '"2**235"')
    ] = GOSSIP_TARGET
    """Highest hash that a block may have. All miners of a network need the same target."""

    genesis: bool = False
    """Make the genesis block, if there is no chain yet."""

    genesis_data: bytes = b"genesis"
    """The data of a genesis block that this miner makes."""

    genesis_hash: Annotated[
        bytes | None, Setting("Hash of the only valid genesis block", "HEX")
    ] = None
    """Id of the only genesis block to accept. If None, the genesis with most work behind it
    wins."""

    counts: bool = True
    """If no payload waits, generate a numbered one. If False, wait for the next payload, and in
    a tie prefer the branch whose last block has the lower hash."""

    mines: Annotated[bool, Setting("Mine, or only relay blocks")] = True
    """If False, the miner searches nothing; it only stores and forwards blocks."""

    first_nonce: Annotated[int, Setting(least=0, most=FIRST_NONCE_MAX - 1)] = 0
    """Where its searches begin. Miners with equal names mine equal payloads: with different
    beginnings they do not try the same nonces."""

    block_seconds: Annotated[float, Setting("Seconds to wait between own blocks", "S", least=0)] = (
        0.0
    )
    """Least time between two blocks that this miner mines; 0 means no limit."""

    echo_seconds: Annotated[float, SECONDS] = 1.0
    """How often a miner repeats its latest block to peers that do so too. For other peers, this is
    only the first pause."""

    uniform: bool = False
    """All peers run this program, so they get repeated blocks from the start. Third-party miners of
    the homework would stop mining."""

    calls: bool = False
    """Connect to peers over TCP, to request missing blocks, and if no datagram arrives. The driver
    must know how to dial each peer by its address."""

    answer_seconds: Annotated[float, SECONDS] = 0.25
    """After a miner has sent a peer its missing blocks, it does not send them again for this long:
    they may still be on their way."""

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.genesis_hash is not None and len(self.genesis_hash) != PARENT_SIZE:
            raise LocalError(f"a genesis hash must have {2 * PARENT_SIZE} hex digits")
