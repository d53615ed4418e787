"""The settings of coordinators and agents, from the command line, a test or a simulation."""

from __future__ import annotations

from typing import Annotated, Literal, get_args

from nonsuch.errors import LocalError, shown
from nonsuch.networks.coordinator.header import STOCK_TARGET, VERSION
from nonsuch.settings import COUNT, SECONDS, Setting, Settings
from nonsuch.work.target import Target

RetargetName = Literal["none", "bitcoin", "aserti"]

RETARGETS: tuple[str, ...] = get_args(RetargetName)
"""A constant target, Bitcoin's rule, and Bitcoin Cash's; see `nonsuch.chain.retarget`."""

NAME_BYTES_MAX = 64

ROLL_SECONDS_MAX = 60
"""How far ahead of the coordinator's clock an agent may date a header after trying all its nonces.

Each second gives 2**32 more nonces. At ten billion hashes a second, they last until the next
header.
"""

_INT32 = range(-(2**31), 2**31)


class CoordinatorSettings(Settings, frozen=True):
    """The settings of a coordinator. Times are in seconds.

    Stock agents write version 4 and the stock target into each answer. With another version,
    another target, or any retargeting except "none", their answers are invalid.
    """

    name: str = "coordinator"
    """The coordinator's name, which the roots of its headers commit to."""

    target: Annotated[
        Target,
        Setting("Highest valid hash of a block", "NUMBER", "the target of third-party agents"),
    ] = STOCK_TARGET
    """The highest hash of a valid block. If the target changes, it never gets easier than this."""

    version: int = VERSION
    """The version of the headers."""

    block_seconds: Annotated[
        float, SECONDS.with_help("Longest time between new headers, in seconds")
    ] = 15.0
    """How often all agents get a new header if no block is found."""

    retarget: Annotated[
        RetargetName, Setting(f"Difficulty adjustment rule: {', '.join(RETARGETS)}", "RULE")
    ] = "none"
    """The rule by which the target changes."""

    spacing_seconds: Annotated[
        int, Setting("Block interval in seconds that --retarget aims at", "S")
    ] = 15
    """The time between two blocks that `--retarget` aims at."""

    period_blocks: Annotated[int, Setting("Blocks between two adjustments by Bitcoin's rule")] = (
        2016
    )
    """Bitcoin's rule changes the target after this many blocks. The default is Bitcoin's."""

    half_life_seconds: Annotated[int, Setting("Half-life of aserti in seconds", "S")] = 288 * 15
    """The rule aserti halves the work if the chain is this late: 288 blocks, as published."""

    ahead_seconds_max: int = 2 * ROLL_SECONDS_MAX
    """How far ahead of the coordinator's clock an answer may be dated."""

    agents_max: Annotated[int, COUNT.with_help("Maximum number of connected agents")] = 10_000
    """Agents at once; the coordinator refuses further ones."""

    half_seconds: Annotated[float, SECONDS] = 10.0
    """After its first byte, a header must be complete within this time."""

    error_budget: Annotated[int, COUNT] = 1000
    """An agent whose errors cost more is disconnected. The budget refills in an hour."""

    rounds: Annotated[bool, Setting("At most one block in each --block-seconds")] = False
    """Whether agents get a new header only every `block_seconds`, also after a block."""

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.ahead_seconds_max < ROLL_SECONDS_MAX:
            raise LocalError(
                f"ahead seconds max must be at least {ROLL_SECONDS_MAX}, because agents may date"
                " headers that far ahead"
            )
        if self.retarget not in RETARGETS:
            raise LocalError(
                f"unknown retargeting {self.retarget!r}; choose from {', '.join(RETARGETS)}"
            )
        if self.version not in _INT32:
            raise LocalError(
                f"the version {shown(self.version)} does not fit a signed number of 32 bits"
            )
        if len(self.name.encode(errors="replace")) > NAME_BYTES_MAX:
            raise LocalError(f"the name is longer than {NAME_BYTES_MAX} bytes")

    @property
    def rules(self) -> str:
        """The options that decide which blocks are valid; see `cli.serving.ChainRules`."""
        rules = f"--target 0x{self.target} --retarget {self.retarget}"
        if self.retarget != "none":
            rules += f" --spacing-seconds {self.spacing_seconds}"
        if self.retarget == "bitcoin":
            rules += f" --period-blocks {self.period_blocks}"
        if self.retarget == "aserti":
            rules += f" --half-life-seconds {self.half_life_seconds}"
        return rules


class AgentSettings(Settings, frozen=True):
    """The settings of an agent."""

    roll_seconds_max: Annotated[int, Setting(least=0, most=ROLL_SECONDS_MAX)] = ROLL_SECONDS_MAX
    """How far past the coordinator's clock an agent dates a header if it runs out of nonces."""

    retry_seconds_min: Annotated[float, SECONDS] = 0.1
    retry_seconds_max: Annotated[float, SECONDS] = 5.0
    """First and longest wait before an agent connects again. It doubles with each attempt."""

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.retry_seconds_min > self.retry_seconds_max:
            raise LocalError("retry seconds min must be at most retry seconds max")
