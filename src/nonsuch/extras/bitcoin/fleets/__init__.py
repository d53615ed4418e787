"""A Bitcoin node, a pool and its miners for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

import hashlib
from abc import abstractmethod

from nonsuch.extras.bitcoin.address import format_address
from nonsuch.extras.bitcoin.plan import PLAN
from nonsuch.extras.bitcoin.web.actions import Reorganising
from nonsuch.fleets.base import ControlledFleet
from nonsuch.support.text.formatting import plural
from nonsuch.web.fleet import Asked

REPLACED_BLOCKS = 3
"""Blocks that one reorganisation replaces."""

KEY_HASH = b"\x00\x14"
"""How an output script begins that pays the hash of a key, which has 20 bytes (BIP 141)."""


def stratum_user(miner: str) -> str:
    """The user name of a miner at a Stratum pool: an address of its own, then its name.

    The address is one for tests. It has no key, so the reward can never be spent.
    """
    digest = hashlib.sha256(miner.encode()).digest()
    return f"{format_address(KEY_HASH + digest[:20], 'regtest')}.{miner}"


class BitcoinFleet(Reorganising, ControlledFleet):
    """A fleet whose chain can be reorganised."""

    plan = PLAN

    async def reorganise(self) -> str:
        """See `Reorganising`."""
        async with self._acting:
            self._check_awake(PLAN.source)
            blocks = await self._force_reorg()
            text = f"{plural(blocks, 'block')} gave way to a longer branch of {blocks + 1}."
            self.tell(Asked(f"The chain was reorganised: {text}"))
        return f"The chain was reorganised: {text}"

    @abstractmethod
    async def _force_reorg(self) -> int:
        """Replace the last blocks of the chain by a longer branch. Returns how many."""
