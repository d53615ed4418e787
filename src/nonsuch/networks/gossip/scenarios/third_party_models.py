"""A model of the homework's miners as students have published them, with their faults.

It was written from what these programs do on the wire. It shares no code with our own miner: it
reads and writes datagrams with `json`, and hashes with `hashlib`.

* It sends each of its blocks once, to all peers, and answers nothing. It keeps nothing on disk.
* Any valid datagram ends its search, also a block that it knows or has made itself. It searches
  again only when its longest branch has changed.
* It drops a block whose parent it does not have. The first datagram is its genesis, whatever the
  parent.
* Of two branches with the same length, it takes one at random.
* Some programs read only `previous` and some only `previous_hash`. A datagram without their field
  ends the thread that listens: they are deaf from then on.
* Some programs send from their own port, others from a temporary one.
"""

from __future__ import annotations

import base64
import hashlib
import json
import random
from collections.abc import Callable
from typing import NamedTuple

from nonsuch.core import BaseCore
from nonsuch.node import Cancel, Connected, Received, Search, Searched, Started
from nonsuch.work.goals import First
from nonsuch.work.presets import gossip
from nonsuch.work.target import Target

FIELDS = ("previous", "previous_hash")
"""Names of the parent's field. Each program knows one of them."""

ZEROS = bytes(32)


class BlockModel(NamedTuple):
    """A block as these programs keep it."""

    data: bytes
    previous: bytes
    p_o_w: bytes

    def hash(self) -> bytes:
        """SHA-256 of the three."""
        return hashlib.sha256(self.data + self.previous + self.p_o_w).digest()


class MinerModel(BaseCore):
    """A third-party miner that knows the parent's field as `field`, one of `FIELDS`.

    With `begins` it makes the genesis. `on_mined` gets each block that it has made. For each valid
    block that it has read, `on_read` gets the sender, the block, the tip before it, and whether the
    search has stopped.
    """

    def __init__(
        self,
        name: str,
        target: Target,
        rng: random.Random,
        *,
        field: str,
        begins: bool,
        on_mined: Callable[[BlockModel], object],
        on_read: Callable[[str, BlockModel, bytes, bool], object],
    ) -> None:
        super().__init__()
        self._name = name
        self._target = target
        self._rng = rng
        self._field = field
        self._begins = begins
        self._on_mined = on_mined
        self._on_read = on_read
        self._peers: dict[int, str] = {}
        self._lengths: dict[bytes, int] = {}
        self._task = 0
        self._sought = (b"", ZEROS)
        self.searches = False
        self.tip = ZEROS
        self.deaf = False
        self.mined = 0

    def on_started(self, event: Started) -> None:
        """Search for the genesis."""
        if self._begins:
            self._start_search()

    def on_connected(self, event: Connected) -> None:
        """A peer is there."""
        self._peers[event.peer] = event.address

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert not self._lengths or self._lengths[self.tip] == max(self._lengths.values())

    def knows(self, block_id: bytes) -> bool:
        """Whether it has this block."""
        return block_id in self._lengths

    def on_received(self, event: Received) -> None:
        """Take a datagram."""
        if self.deaf:
            return
        assert isinstance(event.message, bytes)
        try:
            fields = json.loads(event.message)
            block = BlockModel(
                base64.b64decode(fields["data"]),
                bytes.fromhex(fields[self._field]),
                bytes.fromhex(fields["p_o_w"]),
            )
        except (ValueError, KeyError, TypeError):
            self.deaf = True
            return
        if int.from_bytes(block.hash(), "big") > self._target.value:
            return
        before, searched = self.tip, self.searches
        if searched:
            self.searches = False
            self.do(Cancel(self._task))
        if self._add_block(block):
            self._start_search()
        sender = self._peers.get(event.peer, "")
        self._on_read(sender, block, before, searched and not self.searches)

    def _add_block(self, block: BlockModel) -> bool:
        """Keep a block if its parent is known. Returns whether the longest branch has changed."""
        block_id, longest = block.hash(), self._lengths.get(self.tip, 0)
        if block_id in self._lengths or (self._lengths and block.previous not in self._lengths):
            return False
        length = self._lengths[block_id] = self._lengths.get(block.previous, 0) + 1
        if length < longest or (length == longest and self._rng.random() < 0.5):
            return False
        self.tip = block_id
        return True

    def _start_search(self) -> None:
        data = f"{self._name} {self.mined} {self._rng.getrandbits(32):08x}".encode()
        self._task += 1
        self.searches = True
        self._sought = (data, self.tip)
        self.do(Search(self._task, gossip(*self._sought), range(2**63), First(self._target)))

    def on_searched(self, event: Searched) -> None:
        """Send the block."""
        if event.task != self._task or not self.searches or not event.nonces:
            return
        data, previous = self._sought
        block = BlockModel(data, previous, event.nonces[0].to_bytes(8, "big"))
        self.mined += 1
        self._on_mined(block)
        self._add_block(block)
        fields = {
            "data": base64.b64encode(data).decode(),
            self._field: previous.hex(),
            "p_o_w": block.p_o_w.hex(),
        }
        datagram = json.dumps(fields).encode()
        for peer in self._peers:
            self.send(peer, datagram)
        self._start_search()
