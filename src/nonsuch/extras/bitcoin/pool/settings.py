"""The settings of a Stratum pool, from the command line, a test or a simulation."""

from __future__ import annotations

from typing import Annotated

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.address import CHAINS, format_address
from nonsuch.extras.bitcoin.difficulty import DIFFICULTY_MAX, DIFFICULTY_MIN
from nonsuch.extras.bitcoin.pool.payout import Payee, own_payee
from nonsuch.settings import COUNT, SECONDS, Setting, Settings

JOB_SECONDS_MAX = 30.0
"""Some miners leave a pool that has sent no job for 90 seconds."""

CONNECTIONS_MAX = 10_000

TAG_BYTES_MAX = 60
"""The tag must fit into the 100 bytes of the coinbase's script, beside its own length (1), the
height (5), the extranonces (17), the pool's mark (5) and what a node may add (BIP 22)."""

LEAST_DIFFICULTY = 1e-6
"""The lowest share difficulty of a pool. A device with 1 kH/s meets it every four seconds."""


class PoolSettings(Settings, frozen=True):
    """The settings of a pool. Times are in seconds. Raises `LocalError` if one is invalid."""

    chain: str = "main"
    """The node's chain, one of `address.CHAINS`."""

    address: Annotated[str, Setting("Address for rewards that no miner claims", "ADDRESS")] = ""
    """It gets the reward if a miner's user name is not an address. Optional on regtest."""

    tag: Annotated[str, Setting("Text in the blocks that this pool finds", "TEXT")] = "/nonsuch/"
    """A text in the coinbase, for people who look at a block."""

    share: bool = False
    """Whether each block pays all addresses for their work in the window, not only its finder."""

    share_window: Annotated[
        float, Setting("Number of latest hashes that a shared block pays for", "HASHES", least=1e3)
    ] = 1e18
    """The length of that window; see `share_window`. A Bitaxe with 1.2 TH/s needs ten days for the
    default, and five of them need two."""

    difficulty: float = 0.001
    """The first share difficulty of a miner that does not ask for one."""

    difficulty_min: float = LEAST_DIFFICULTY
    """The lowest share difficulty that a miner can get."""

    share_seconds: Annotated[float, SECONDS] = 5.0
    """The pool adjusts a miner's difficulty so that it sends a share about this often."""

    job_seconds: Annotated[float, Setting(above=0, most=JOB_SECONDS_MAX)] = JOB_SECONDS_MAX
    """How often miners get a new job if the chain does not grow."""

    block_seconds: Annotated[
        float, Setting("Seconds between two blocks on regtest", "S", least=0)
    ] = 10.0
    """Regtest only: the time between two blocks. With 0, the next share becomes a block."""

    connections_max: Annotated[int, COUNT.with_help("Maximum number of connections")] = (
        CONNECTIONS_MAX
    )
    """Connections at once; the pool refuses further ones."""

    hello_seconds: Annotated[float, SECONDS] = 60.0
    """A connection must be subscribed and authorized within this time."""

    idle_seconds: Annotated[float, SECONDS] = 1800.0
    """The pool disconnects a miner that has sent nothing for this time."""

    outage_seconds: Annotated[float, SECONDS] = 360.0
    """Without a usable node for this time, the pool disconnects its miners and closes its port. A
    node on a small computer needs a few minutes to restart."""

    error_budget: Annotated[int, COUNT] = 1000
    """A miner is disconnected if its requests and refused shares cost more in an hour."""

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.chain not in CHAINS:
            raise LocalError(f"{self.chain!r} is not a chain; use one of {', '.join(CHAINS)}")
        if not DIFFICULTY_MIN <= self.difficulty_min <= self.difficulty <= DIFFICULTY_MAX:
            raise LocalError(
                f"the difficulty is {self.difficulty:g}; it must be from {self.difficulty_min:g},"
                f" the lowest of this pool, to {DIFFICULTY_MAX:g}"
            )
        if not self.tag.isprintable():
            raise LocalError(f"the tag {self.tag!r} must be one line of text")
        if (size := len(self.tag_bytes)) > TAG_BYTES_MAX:
            raise LocalError(
                f"the tag has {size} bytes, and a block has room for {TAG_BYTES_MAX}: shorten it"
                f" by {size - TAG_BYTES_MAX}; letters with accents and emoji have several bytes"
            )
        own_payee(self.address, self.chain)

    @property
    def is_regtest(self) -> bool:
        """Whether every share is a valid block."""
        return self.chain == "regtest"

    @property
    def tag_bytes(self) -> bytes:
        """The tag as the coinbase has it."""
        return self.tag.encode(errors="replace")

    @property
    def payee(self) -> Payee:
        """The pool's owner, which gets the reward if a miner names no address."""
        return own_payee(self.address, self.chain)

    def address_of(self, script: bytes) -> str:
        """The address of an output script. On regtest, that of the owner may be `anyone`."""
        owner = self.payee
        return owner.address if script == owner.script else format_address(script, self.chain)
