"""What both roles need: the headers that a program sends, and what is wrong with other bytes."""

from __future__ import annotations

import itertools
import re
from collections.abc import Callable, Sequence

from nonsuch.checking import Trial, Wrong
from nonsuch.checking.links import shown
from nonsuch.checking.trial import COMPUTING_SECONDS, HASH_RATE_MIN
from nonsuch.networks.coordinator.header import HEADER_BYTES, NONCE_BYTES, Header
from nonsuch.networks.coordinator.wire import HeaderWire
from nonsuch.support.text.formatting import plural

SEARCH_SECONDS_MAX = 130.0
"""Enough to prove an endless loop with the task's target."""

_HEX_DIGITS = re.compile(rb"[0-9a-fA-F]{64}")


class Inbox:
    """The reader of one connection. It keeps the bytes too, as evidence."""

    def __init__(self) -> None:
        self.headers: list[Header] = []
        self.data = bytearray()
        self._wire = HeaderWire()

    def __call__(self, data: bytes) -> list[Header]:
        """The headers that these bytes complete."""
        self.data += data
        headers = [m for m in self._wire.feed(data) if isinstance(m, Header)]
        self.headers += headers
        return headers

    @property
    def is_whole(self) -> bool:
        """Whether no header is incomplete."""
        return not len(self.data) % HEADER_BYTES

    def check(self) -> None:
        """Raise `Wrong` unless the bytes so far are whole headers."""
        if _HEX_DIGITS.match(self.data):
            text = f"Your program sends hex digits. Send the {HEADER_BYTES} bytes themselves."
        elif len(self.data) == NONCE_BYTES:
            text = f"Your program sends only a nonce. Send the whole header, {HEADER_BYTES} bytes."
        elif not self.is_whole:
            text = (
                f"Your program has sent {plural(len(self.data), 'byte')}. A header has"
                f" {HEADER_BYTES}, without a length before it or a newline after it."
            )
        else:
            return
        raise Wrong(text, came=shown(self.data))


def pieces_of(data: bytes, cuts: Sequence[int], message: str) -> list[tuple[bytes, str]]:
    """The parts of the data between the cuts, each with its text for the log."""
    return [
        (data[start:end], f"bytes {start + 1} to {end} of: " * bool(cuts) + message)
        for start, end in itertools.pairwise((0, *cuts, len(data)))
    ]


async def expect_whole[T](
    trial: Trial,
    inboxes: Sequence[Inbox],
    condition: Callable[[], T | None],
    missing: str,
    *,
    hashes: int | None = None,
) -> T:
    """`Trial.expect`, until all headers are whole too. Invalid bytes explain a silence.

    A program that searches gets the time for `hashes`.
    """
    seconds = min(max(1.1 * (hashes or 0) / HASH_RATE_MIN, COMPUTING_SECONDS), SEARCH_SECONDS_MAX)

    def is_met() -> T | None:
        value = condition()
        return value if all(inbox.is_whole for inbox in inboxes) else None

    try:
        value = await trial.expect(
            is_met, missing, seconds=seconds, searches=bool(hashes), hashes=hashes
        )
    except Wrong:
        _check_inboxes(inboxes)
        raise
    _check_inboxes(inboxes)
    return value


def _check_inboxes(inboxes: Sequence[Inbox]) -> None:
    for inbox in inboxes:
        inbox.check()
