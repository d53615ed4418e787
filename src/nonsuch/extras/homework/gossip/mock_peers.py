"""The other miners that a step plays: they send prepared blocks, and wait for the miner's."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from nonsuch.checking import Datagrams, Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.checking.trial import COMPUTING_SECONDS, HASH_RATE_MIN, HOST, START_SECONDS
from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.gossip.messages import Announcement, GossipBlock
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.work.target import Target

READ_SECONDS = 2.0
"""Time in which a miner reads our datagrams, and may build on any branch."""

HASHES_SECOND_MIN = 15_000
"""A block may take as long as at this speed. A miner in Python has at least 15 times as much."""

BAD_LUCK = 40
"""A search takes this many times its mean less than once in a million checks, even if the mean is
measured with only 12 blocks."""

_MISREAD = {
    b"\x80": "It looks like a pickle; send JSON.",
    b"{'": "It looks like str() of a dict; use json.dumps.",
    b'{"data": "b\'': "It has str() of bytes; use their method decode.",
}


def decode_block(datagram: bytes) -> GossipBlock:
    """The block in a datagram of the miner. Raises `Wrong` if it is invalid."""
    try:
        (message,) = GossipWire().feed(datagram)
    except RemoteProtocolError as error:
        form = "The task asks for a JSON object with the strings data, previous and p_o_w."
        hint = next((text for sign, text in _MISREAD.items() if datagram.startswith(sign)), form)
        why = str(error)
        raise Wrong(f"{why[0].upper()}{why[1:]}. {hint}", came=shown(datagram)) from None
    assert isinstance(message, Announcement)
    return GossipBlock.of(message, 1)


@dataclass
class MockPeers:
    """The `sockets` of all, for one start of a miner at this `port` and with this `target`.

    The miner has at least the `hash_rate`, per second of processor time.
    """

    trial: Trial
    target: Target
    port: int
    sockets: Sequence[Datagrams]
    hash_rate: float
    _address: tuple[str, int] | None = None

    @classmethod
    async def started(
        cls,
        trial: Trial,
        target: Target,
        hash_rate: float = 0,
        *,
        genesis: bool = False,
        count: int = 2,
    ) -> MockPeers:
        """Start the miner anew, with `count` peers."""
        port = trial.port()
        sockets = [await trial.datagrams(f"peer {number + 1}") for number in range(count)]
        addresses = ",".join(f"{HOST}:{peer.port}" for peer in sockets)
        await trial.start(port, peers=addresses, genesis="genesis" * genesis, target=target.value)
        return cls(trial, target, port, sockets, max(hash_rate, HASH_RATE_MIN))

    @property
    def received(self) -> list[bytes]:
        """The datagrams of the peer that has got the most."""
        return max((peer.received for peer in self.sockets), key=len)

    async def send(
        self, wire: GossipWire, blocks: Iterable[GossipBlock | bytes], *, is_frozen: bool = False
    ) -> None:
        """Send blocks when the miner listens. A frozen miner gets them all at once."""
        self._address = self._address or await self.trial.listening(self.port, "udp")
        with self.trial.program.frozen() if is_frozen else contextlib.nullcontext():
            for block in blocks:
                if isinstance(block, bytes):
                    self.sockets[0].send(block, self._address)
                else:
                    datagram = wire.encode(block.announcement)
                    self.sockets[0].send(datagram, self._address, _describe_block(block))

    async def expect[T](
        self, condition: Callable[[], T | None], missing: str = "Your miner sends no further block."
    ) -> T:
        """Wait for something that takes the miner one search."""
        seconds = max(COMPUTING_SECONDS, self.target.work / HASHES_SECOND_MIN)
        hashes = BAD_LUCK * self.target.work * HASH_RATE_MIN / self.hash_rate  # At the least rate.
        return await self.trial.expect(
            condition, missing, idle=START_SECONDS, seconds=seconds, searches=True, hashes=hashes
        )

    async def await_count(self, count: int) -> None:
        """Wait until a peer has this number of datagrams."""
        missing = f"Your miner sends no block number {count}."
        await self.expect(lambda: len(self.received) >= count, missing)


def _describe_block(block: GossipBlock) -> str:
    return f"block {block.id.hex()[:12]} on {block.parent.hex()[:12]}: {shown(block.data[:16])}"
