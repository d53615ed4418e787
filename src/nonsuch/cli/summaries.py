"""One sentence about what a network is doing now, for people that see no dashboard.

Sentences about events say nothing while all goes well: a chain grows without one. So a terminal
also gets a summary a few seconds after the start, and later less and less often.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from nonsuch.web.picture import Picture

FIRST_SECONDS = 4.0
"""When the first summary comes: people wait some five seconds before they suspect a fault."""

PAUSE_SECONDS_MAX = 60.0
"""The pause doubles up to this."""


class Summaries:
    """Prints a summary from time to time, if it has changed. Call `wake` at each observation."""

    def __init__(self, picture: Picture, say: Callable[[str], None]) -> None:
        self._picture = picture
        self._say = say
        self._pause = FIRST_SECONDS
        self._last = ""
        self._timer: asyncio.TimerHandle | None = None

    def wake(self) -> None:
        """Plan the next summary, unless it is planned already."""
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(self._pause, self._tell)

    def _tell(self) -> None:
        self._timer = None
        self._pause = min(2 * self._pause, PAUSE_SECONDS_MAX)
        self._picture.take()  # Its changes have no reader, and would take more and more memory.
        text = self._picture.part.summary()
        if text != self._last:
            self._last = text
            self._say(text)
