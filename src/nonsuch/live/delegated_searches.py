"""`Search` effects, carried out by a second core in the same event loop: the client of a pool.

That core gets each `Search` and `Cancel` from `LOCAL`, and sends the events of searches to `LOCAL`.
The node gets its other messages from `LOCAL`: they say whether the pool searches.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING

from nonsuch.live.tcp import Address
from nonsuch.node import LOCAL, Advanced, Cancel, Core, Event, Received, Search, Searched, Stopping

if TYPE_CHECKING:
    from nonsuch.live.search_effects import EventTarget
    from nonsuch.tally import Tally


class DelegatedSearches:
    """Like `Searches`. A second node runs `core`, with `on_ready` and `on_event`."""

    def __init__(self, core: Core, dial: Address | Mapping[str, Address]) -> None:
        self.core, self.dial = core, dial
        self._client: EventTarget | None = None
        self._tally: Tally | None = None
        self._running: dict[int, Search] = {}
        self._hashes: dict[int, int] = {}

    def attach(self, deliver: Callable[[Iterable[Event]], None], tally: Tally | None) -> None:
        """Called before the first search; see `Searches`."""
        self._deliver, self._tally = deliver, tally

    def on_ready(self, client: EventTarget) -> None:
        """The second node has started."""
        self._client = client
        self._send(*self._running.values())

    def _send(self, *effects: Search | Cancel) -> None:
        if self._client is not None:
            self._client.deliver(Received(LOCAL, effect) for effect in effects)

    def start(self, effect: Search) -> None:
        """Begin a search."""
        self._running[effect.task], self._hashes[effect.task] = effect, 0
        if self._tally is not None:
            self._tally.begin(effect, lambda: self._hashes[effect.task])
        self._send(effect)

    def cancel(self, task: int, *, is_renewed: bool = False) -> None:
        """Stop a search. Unless it `is_renewed`, the core gets no more events of it."""
        if task in self._running:
            if not is_renewed or self._client is None:
                self._forget(task)
            self._send(Cancel(task, is_renewed))

    def on_event(self, event: object) -> None:
        """Pass on what `core` sends to `LOCAL`."""
        if not isinstance(event, Advanced | Searched):
            self._deliver([Received(LOCAL, event)])
            return
        if event.task not in self._running:
            return
        if isinstance(event, Advanced):
            self._hashes[event.task] = event.hashes
        else:
            self._forget(event.task)
        self._deliver([event])

    def _forget(self, task: int) -> None:
        if self._tally is not None:
            self._tally.end(task)
        del self._running[task], self._hashes[task]

    def close(self) -> None:
        """Stop all searches, and the second core."""
        for task in [*self._running]:
            self.cancel(task)
        if self._tally is not None:
            self._tally.close()
        if self._client is not None:
            self._client.deliver([Stopping()])
