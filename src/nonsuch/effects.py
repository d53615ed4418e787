"""The queue of effects: no effect is carried out before the records ahead of it are on disk.

The live driver and the simulator both use it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from itertools import islice

from nonsuch.node import Advanced, Cancel, Effect, Event, Persist, Searched, Send


class EffectQueue:
    """Calls `carry_out` for each effect in order, until a record must be written first.

    The driver then writes the records of `begin_commit()` to disk and calls `committed`. Effects
    that are added meanwhile wait, and their records share the next commit; only a `Send` that is
    `at_once` does not wait. If `keeps` is false, records are not written and nothing waits.
    `waiting` are the effects that wait for the disk.
    """

    __slots__ = ("_adding", "_cancelled", "_carry_out", "_committing", "_keeps", "waiting")

    def __init__(self, carry_out: Callable[[Effect], None], *, keeps: bool) -> None:
        self.waiting: deque[Effect] = deque()
        self._adding: deque[Effect] = deque()
        self._cancelled: set[int] = set()
        self._carry_out = carry_out
        self._keeps = keeps
        self._committing = 0

    def add(self, effects: Iterable[Effect]) -> None:
        """Add effects behind all earlier ones, and carry out those that need not wait."""
        adding, waiting = self._adding, self.waiting
        is_nested = bool(adding)  # An effect has added these: the call that carried it out goes on.
        adding += effects
        if is_nested:
            return
        keeps, carry_out = self._keeps, self._carry_out
        while adding:
            effect = adding.popleft()
            must_wait = waiting or (keeps and isinstance(effect, Persist))
            if must_wait and not (isinstance(effect, Send) and effect.at_once):
                waiting.append(effect)
                if isinstance(effect, Cancel) and not effect.is_renewed:
                    self._cancelled.add(effect.task)
            else:
                carry_out(effect)

    def is_cancelled(self, event: Event) -> bool:
        """Whether this is an event of a search whose `Cancel` waits. The driver must drop it."""
        return isinstance(event, (Searched, Advanced)) and event.task in self._cancelled

    def begin_commit(self) -> list[Persist]:
        """The records to write now. Empty if there are none, or if others are being written."""
        if self._committing:
            return []
        records = self.records()
        self._committing = len(self.waiting)
        return records

    def records(self) -> list[Persist]:
        """All records except those that are being written."""
        behind = islice(self.waiting, self._committing, None)
        return [effect for effect in behind if isinstance(effect, Persist)]

    def committed(self) -> None:
        """The records are on disk: carry out the effects that waited for them."""
        waiting, carry_out = self.waiting, self._carry_out
        for _ in range(self._committing):
            effect = waiting.popleft()
            if not isinstance(effect, Persist):
                carry_out(effect)
                if not self._committing:
                    return  # This effect ended the core, and `clear` was called.
        self._committing = 0
        while waiting and not isinstance(waiting[0], Persist):
            carry_out(waiting.popleft())
        if self._cancelled:
            self._cancelled &= {effect.task for effect in waiting if isinstance(effect, Cancel)}

    def clear(self) -> None:
        """Discard all effects, since the core has ended."""
        self._adding.clear()
        self._cancelled.clear()
        self.waiting.clear()
        self._committing = 0
