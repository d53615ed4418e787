"""The settings of a peer: one frozen record, from the command line, a test or a simulation."""

from __future__ import annotations

from typing import Annotated, get_args

from nonsuch.errors import LocalError
from nonsuch.networks.peer.block import SHORT_BLOCK_BYTES
from nonsuch.networks.peer.blockchain.chain_parameters import REWARD, ChainParameters, Retarget
from nonsuch.settings import COUNT, SECONDS, Setting, Settings
from nonsuch.work.target import Target

PEER_PORT = 6000
"""The port of the first peer; the others use the next ones."""

NEIGHBOURS_MAX = 64
"""Most neighbours that can be configured."""

WORK_MAX = 2**63
"""Most expected hashes for a block, so that the work of any chain fits a message's 32 bytes."""

WATCHED_MAX = 64
"""Addresses whose balances a peer reports with each tip: the watched ones, then recent ones."""

BLOCK_SECONDS_MAX = 86_400

REWARD_MAX = 10**9
"""With this reward, the coins of 18 billion blocks still fit the 64 bits of a balance."""

PEER_TARGET = Target.from_work(2**22)


class PeerSettings(Settings, frozen=True):
    """The settings of a peer. Times are in seconds."""

    name: str = "peer"
    """The peer's name, as other peers see it."""

    neighbours: tuple[str, ...] = ()
    """Addresses of the neighbours to connect to."""

    neighbour_names: tuple[str, ...] = ()
    """The names that the neighbours should have, in the same order; empty if they are not known."""

    network: Annotated[str, Setting("Name of the network, the same for all its peers", "NAME")] = (
        "nonsuch"
    )
    """The network's name. Peers of one network have the same name and the same target."""

    target: Annotated[
        Target,
        Setting(
            "Highest valid block hash, the same for all peers",
            "NUMBER",
            "about four million hashes per block",
        ),
    ] = PEER_TARGET
    """The highest hash of a valid block, rounded to what Bitcoin's compact bits can express."""

    mines: Annotated[bool, Setting("Mine the transactions of the mempool")] = True
    """Whether the peer searches for blocks itself."""

    discover: Annotated[bool, Setting("Also connect to the peers that other peers know")] = False
    """Whether the peer calls the addresses that other peers name, and keeps them on disk."""

    address: str = ""
    """Where the peer listens, until its driver says so. 0.0.0.0 is the host that others see."""

    own_hosts: tuple[str, ...] = ()
    """Addresses of this machine beside loopback. Peers that connect from them run on it too."""

    heartbeat_seconds: Annotated[
        float, SECONDS.with_help("Seconds between two heartbeats to neighbours")
    ] = 5.0
    """How often the peer sends its state to other peers, but at most ten times a second."""

    hello_seconds: Annotated[float, SECONDS] = 5.0
    """A peer or client must say hello within this time after it has connected."""

    silent_seconds: Annotated[float, SECONDS] = 30.0
    """A peer that is silent for this long is disconnected. It is asked for a sign before."""

    client_seconds: Annotated[float, SECONDS] = 600.0
    """A client that is silent for this long is disconnected. Clients send no heartbeats."""

    sync_seconds: Annotated[float, SECONDS] = 10.0
    """A peer that was asked for headers or blocks must begin to send them within this time."""

    connections_max: Annotated[int, COUNT] = 512
    """Connections at once; the peer refuses further ones."""

    waiting_max: Annotated[int, COUNT] = 5000
    """Transactions in the mempool, at least those of a block; the peer refuses further ones."""

    compact_bytes_min: Annotated[int, COUNT] = SHORT_BLOCK_BYTES
    """With coins, a block of this length is announced as a compact block."""

    error_budget: Annotated[int, COUNT] = 1000
    """The peer closes a connection whose errors cost more. The budget refills in an hour."""

    coins: bool = False
    """Whether the peer follows the coin rule. `target` is then the easiest target."""

    block_seconds: Annotated[
        int,
        Setting(
            "Block interval with --coins, the same for all peers",
            "S",
            least=1,
            most=BLOCK_SECONDS_MAX,
        ),
    ] = 10
    """With coins, the average time between blocks that the difficulty adjustment aims at."""

    retarget: Annotated[
        Retarget, Setting("Difficulty adjustment with --coins: wtema or none", "RULE")
    ] = "wtema"
    """With coins, the rule by which the target changes."""

    reward: Annotated[
        int, Setting("New coins in each block, with --coins", least=1, most=REWARD_MAX)
    ] = REWARD
    """With coins, what the miner of a block gets beside the fees."""

    pay_to: str = ""
    """With coins, the address that gets the rewards. Without one, the peer only validates."""

    watched: tuple[tuple[str, str], ...] = ()
    """With coins, names and addresses whose balances the peer reports. A name may be empty."""

    @property
    def chain(self) -> ChainParameters:
        """The settings that all peers of a chain share."""
        target = Target.from_bits(self.target.bits)
        retarget = self.retarget if self.coins else "none"
        return ChainParameters(self.network, target, self.block_seconds, retarget, self.reward)

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.retarget not in (rules := get_args(Retarget)):
            raise LocalError(
                f"unknown retargeting {self.retarget!r}; choose from {', '.join(rules)}"
            )
        if len(self.watched) > WATCHED_MAX:
            raise LocalError(
                f"{len(self.watched)} addresses are watched; the limit is {WATCHED_MAX}"
            )
        if len(self.neighbours) > NEIGHBOURS_MAX:
            raise LocalError(
                f"{len(self.neighbours)} neighbours are configured; the limit is {NEIGHBOURS_MAX}"
            )
        if self.neighbour_names and len(self.neighbour_names) != len(self.neighbours):
            raise LocalError(
                f"{len(self.neighbours)} neighbours have {len(self.neighbour_names)} names: give"
                " one for each"
            )
        if len(set(self.neighbours)) != len(self.neighbours):
            raise LocalError("a neighbour is configured twice")
        if self.target.work > WORK_MAX:
            raise LocalError("the target is too hard: a block may take at most 2**63 hashes")
