"""The parameters of a chain: all that its peers must agree on, beside the rule itself.

Each parameter is in the genesis block. So peers with different values have different chains, and
refuse each other at the hello.
"""

from __future__ import annotations

from typing import Literal

import msgspec

from nonsuch.work.target import Target

Retarget = Literal["wtema", "none"]

REWARD = 50
"""New coins in each block, unless a chain has another reward."""

_RELEASED = {"retarget": "wtema", "reward": 50}
"""Earlier releases had only these values, and no leaves for them. Never change them, not even with
the defaults: the chains of those releases would get other ids."""


class ChainParameters(msgspec.Struct, frozen=True):
    """The `network`'s name and the `target` of its genesis, rounded to compact form.

    The others count only with coins. The rule `retarget` adjusts the target, so that a block takes
    `block_seconds`. All balances add up to the `reward` times the height.
    """

    network: str
    target: Target
    block_seconds: int
    retarget: Retarget
    reward: int

    @property
    def adjusts(self) -> bool:
        """Whether the target follows the hash rate. Without coins, it never does."""
        return self.retarget != "none"

    @property
    def changed(self) -> dict[str, object]:
        """The parameters that differ from those of all earlier chains, by name."""
        values = {name: getattr(self, name) for name in _RELEASED}
        return {name: value for name, value in values.items() if value != _RELEASED[name]}

    def coin_leaves(self) -> list[bytes]:
        """The Merkle leaves that follow the network's name in a genesis with coins."""
        changed = (f"{name}={value}".encode() for name, value in self.changed.items())
        return [self.block_seconds.to_bytes(8, "big"), *changed]
