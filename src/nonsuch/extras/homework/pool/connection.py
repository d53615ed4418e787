"""What the three roles share: a connection with LiteMiner's messages, and the hashes of nonces."""

from __future__ import annotations

import functools
import itertools

from nonsuch.checking import Link, Trial
from nonsuch.networks.pool.liteminer.gob import Decoder, Encoder, GobMessage, MessageType
from nonsuch.work.presets import liteminer

TEXT, WINNER, LAST = "grape", 8044, 20_000
"""A job, and the nonce with the lowest hash from 0 to `LAST`."""

SILENCE_SECONDS = 3.0
"""The task's time after which a pool gives up a miner that has work and sends nothing."""

PIECE_SECONDS = 0.02
"""Time in which a waiting program reads a piece of a message."""


class GobLink:
    """One end of a connection. Make it before the first bytes come."""

    def __init__(self, link: Link) -> None:
        self.link = link
        self._encoder = Encoder()
        link.reader = link.reader or Decoder().feed

    def send_one(self, kind: MessageType, data: str = "", **numbers: int) -> None:
        """Send a message."""
        message = GobMessage(int(kind), data, **numbers)
        self.link.send(self._encoder.encode(message), message)

    async def send(self, trial: Trial, *messages: GobMessage, is_split: bool = False) -> None:
        """Send messages at once; or in pieces, which end in the length, the middle and a number."""
        data = b"".join(map(self._encoder.encode, messages))
        cuts = (1, len(data) // 2, len(data) - 2) if is_split else ()
        for start, stop in itertools.pairwise((0, *cuts)):
            self.link.send(data[start:stop], f"bytes {start + 1} to {stop} of {len(data)}")
            await trial.pause(PIECE_SECONDS)
        self.link.send(data[max(cuts, default=0) :], " and ".join(map(str, messages)))

    def next(self, *kinds: MessageType) -> GobMessage | None:
        """Take the next message that has come; with `kinds`, skip those of other kinds."""
        while self.link.messages:
            message = self.link.messages.popleft()
            if isinstance(message, GobMessage) and (not kinds or message.type in kinds):
                return message
        return None


async def launch(trial: Trial, typed: str = "", **values: object) -> GobLink:
    """Start the program, type a line if there is one, and wait for a message to its pool.

    A program may first connect only to see whether the pool is there.
    """
    ends: list[GobLink] = []
    await trial.called("pool", lambda link: ends.append(GobLink(link)), typed, **values)
    missing = "Your program connects, but sends no complete message. It must begin with its hello."
    return await trial.expect(
        lambda: next((end for end in ends if end.link.messages), None), missing
    )


@functools.lru_cache(maxsize=8)
def hashes(text: str, nonces: range) -> dict[int, int]:
    """The field Hash for each of these nonces."""
    puzzle = liteminer(text)
    return dict(zip(nonces, map(puzzle.compared, puzzle.digests(nonces)), strict=True))


def hash_of(text: str, nonce: int) -> int:
    """The field Hash for one nonce."""
    puzzle = liteminer(text)
    return puzzle.compared(puzzle.digest(nonce))
