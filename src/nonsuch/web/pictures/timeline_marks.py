"""The marks on a timeline: forks, reorganisations and faults, to which people want to go back."""

from __future__ import annotations

from nonsuch.web.rows import MarkKind, TimelineMark, Told, Weight
from nonsuch.web.tables import Table

MARKS_MAX = 200
"""The newest marks that are kept. A timeline has no room for more."""


class Marks(Table[TimelineMark]):
    """The marks of a picture, the oldest first."""

    __slots__ = ("_follows",)

    def __init__(self) -> None:
        super().__init__("marks", TimelineMark, MARKS_MAX)
        self._follows = False

    def add(self, at: float, kind: MarkKind, text: str) -> None:
        """Mark an event."""
        if not self._follows:
            self.append(TimelineMark(at, kind, text))

    def add_if_trouble(self, sentence: Told) -> None:
        """Mark a new sentence if it is about a fault, or about a loss such as a reorganisation."""
        if sentence.kind in ("bad", "fault") and sentence.weight > Weight.ROUTINE:
            self.add(sentence.at, "fault" if sentence.kind == "fault" else "bad", sentence.text)

    def follow(self, newest: Marks) -> None:
        """In a picture of the past: have the marks of a later picture, and add no others."""
        self._follows = True
        self.replace(newest.rows)
