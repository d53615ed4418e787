"""A client that mines for a peer: it asks for a template, and offers a proof."""

from __future__ import annotations

from itertools import count

from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import NONCE_BYTES, Header, target_of_bits
from nonsuch.node import Connected, Received
from nonsuch.scenarios.cores import PeriodicClient


def mined_header(prefix: bytes, bits: int) -> Header:
    """The first header with this prefix that meets the target."""
    headers = (Header(prefix + nonce.to_bytes(NONCE_BYTES)) for nonce in count())
    return next(header for header in headers if target_of_bits(bits).admits(header.rank))


class MiningClient(PeriodicClient):
    """It makes one offer at a time, for the block with the id `offered`."""

    offered = b""
    _is_waiting = False

    def on_connected(self, event: Connected) -> None:
        """Say hello."""
        super().on_connected(event)
        self._is_waiting = False
        self.send(self.peer, messages.Hello("client"))

    def speak(self) -> None:
        """See `PeriodicClient`."""
        if not self._is_waiting:
            self._is_waiting = True
            self.send(self.peer, messages.AskStatus())
            self.send(self.peer, messages.AskTemplate())

    def on_received(self, event: Received) -> None:
        """Solve a template."""
        answer = event.message
        if isinstance(answer, messages.Template) and answer.number:
            header = mined_header(answer.prefix, answer.bits)
            self.offered = header.id
            self.send(self.peer, messages.OfferProof(answer.number, header.nonce))
        elif isinstance(answer, messages.Template | messages.Reward):
            self._is_waiting = False
