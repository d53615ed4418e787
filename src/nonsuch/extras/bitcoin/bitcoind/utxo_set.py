"""The coins of a regtest chain: all outputs that no block has spent."""

from __future__ import annotations

from msgspec import Struct

from nonsuch.extras.bitcoin.bitcoind.regtest import Regtest
from nonsuch.extras.bitcoin.bitcoind.transactions import Point, read_block
from nonsuch.extras.bitcoin.coinbase import MATURITY

_NO_COIN = b"\x6a"
"""OP_RETURN: a script that begins with it can never be spent."""


class Coin(Struct, frozen=True):
    """Satoshis, the script that can spend them, and the first height at which it may."""

    value: int
    script: bytes
    usable_from: int


class UtxoSet:
    """The coins after the last block that `read` has read."""

    def __init__(self, chain: Regtest) -> None:
        self._chain = chain
        self.all: dict[Point, Coin] = {}
        self.height = 0
        self.tip = ""

    def read(self) -> None:
        """Read the blocks that are new, or all if the chain has changed its branch."""
        chain = self._chain
        if chain.tip.hash == self.tip:
            return
        if self.height > chain.height or chain.at(self.height).hash != self.tip:
            self.all.clear()
            self.height = 0
        for block in chain.active(self.height + 1):
            self.height += 1
            self._apply_block(block)
        self.tip = chain.tip.hash

    def _apply_block(self, block: bytes) -> None:
        usable_from = self.height + MATURITY
        for tx in read_block(block):
            for txin in tx.inputs:
                self.all.pop(txin.spent, None)
            for index, output in enumerate(tx.outputs):
                if not output.script.startswith(_NO_COIN):
                    self.all[tx.id, index] = Coin(output.value, output.script, usable_from)
            usable_from = self.height + 1  # All but the first can be spent at once.
