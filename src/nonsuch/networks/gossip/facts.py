"""What a gossip miner reports to people, as log lines, on displays and in recordings."""

from __future__ import annotations

from nonsuch import reporting
from nonsuch.chain.facts import Reorganised as Reorganised
from nonsuch.chain.facts import Restored as Restored


class GenesisSeen(reporting.Fact, frozen=True):
    """The first block of the chain is known."""

    block: str


class _Block(reporting.Fact, frozen=True):
    """A new block."""

    is_frequent = True

    block: str
    parent: str
    height: int
    data: str


class BlockMined(_Block, frozen=True):
    """This miner found a block."""

    nonce: int | None = None


class BlockAccepted(_Block, frozen=True):
    """Another miner's block joined the tree. `best` says whether it is the new tip."""

    peer: str
    best: bool
    nonce: int | None = None


class ChainShare(reporting.Fact, frozen=True):
    """This miner has found `own` of the public chain's `blocks`, and keeps `hidden` ones.

    If it is `alone`, it hears none of its peers, so the chain may be its own.
    """

    own: int
    blocks: int
    share: float
    hidden: int = 0
    alone: bool = False

    def for_people(self) -> dict[str, object]:
        """See `Fact`."""
        share = f"{self.share:.1%}"
        return {"share": share, "hidden": self.hidden or None, "alone": self.alone or None}


class StrategyBegun(reporting.Fact, frozen=True):
    """A new strategy has the block at `height` as block 0, and assumes a share of the hash rate."""

    height: int
    assumed_share: float
    why: str


class BeginningMissing(reporting.Fact, frozen=True):
    """The miner now mines on a branch whose beginning it lacks, since it has shown most work.

    `parent` is the last missing block, and `blocks` the number of known ones.
    """

    parent: str
    blocks: int
    tip: str


class ApartFromMiners(reporting.Fact, frozen=True):
    """Third-party miners build on a branch that this miner, at `height`, cannot join."""

    sentence = reporting.Sentence(" is apart from other miners: {why}; {advice}.", "fault")

    height: int
    why: str = "their branch lacks its beginning here, and has not shown more work than this chain"
    advice: str = (
        "to join them now, stop all your Nonsuch miners, and start them with a new --store FILE,"
        " without genesis and --genesis-hash, and without the payloads that their chain has"
    )


class MiningPaused(reporting.Fact, frozen=True):
    """The miner waits for blocks that it has missed, or may have missed."""

    reason: str


class MiningContinues(reporting.Fact, frozen=True):
    """After `MiningPaused`, the miner searches again, on a chain of this `height`."""

    height: int


class BeginningFound(reporting.Fact, frozen=True):
    """The missing beginning of a branch has come. `tip` and `height` are those of the chain now."""

    tip: str
    height: int


class PeerConnected(reporting.Fact, frozen=True):
    """Blocks come over a connection: from a `configured` peer whose datagrams do not arrive, or
    from a miner at an address that is not configured."""

    peer: str
    configured: bool


class PeerDisconnected(reporting.Fact, frozen=True):
    """Such a connection has ended, or was refused."""

    peer: str
    why: str


class NoPeerHeard(reporting.Fact, frozen=True):
    """The miner hears none of its configured `peers`, and no other miner."""

    peers: int
    advice: str = "this miner is alone: check the hosts and ports in PEERS, --target, and firewalls"


class PeerHeard(reporting.Fact, frozen=True):
    """The miner is no longer alone."""


class PeerMisbehaves(reporting.Fact, frozen=True):
    """A peer sent something invalid. All offences are counted, but only some are reported."""

    peer: str
    reason: str
    offences: int


class PayloadRefused(reporting.Fact, frozen=True):
    """A payload was refused."""

    sentence = reporting.Sentence(" cannot mine a payload: {reason}.", "bad")

    reason: str


class PayloadsSkipped(reporting.Fact, frozen=True):
    """The miner does not mine a number of `lines` again, from `first` on."""

    first: str
    lines: int = 1
    why: str = "the store has their blocks, from a file with the same beginning"
    advice: str = ""

    def for_people(self) -> dict[str, object]:
        """See `Fact`."""
        return {"advice": self.advice or None}


class PayloadsRepeated(reporting.Fact, frozen=True):
    """The miner mines a number of `lines` from `first` on, which the chain may then have twice."""

    sentence = reporting.Sentence(" mines lines that the chain may have already: {why}.", "bad")

    first: str
    lines: int
    why: str


class CallersRefused(reporting.Fact, frozen=True):
    """A gossip miner runs, but new miners and machines that have moved cannot connect to it."""

    why: str
    advice: str = "only miners in PEERS get blocks; to let others join, change the port in ADDRESS"
