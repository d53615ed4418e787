"""What nodes report to people: the base of all facts, and the marks of statistics.

The class of a fact is its only declaration: log lines, recordings and the dashboard take the
event's name and values from it. The same holds for a number in a node's statistics. Its mark makes
it a metric, with a description for people:

    class PoolStatistics(msgspec.Struct, frozen=True):
        metrics_prefix: ClassVar = "nonsuch_pool"
        miners: Annotated[int, Gauge("Miners connected")]
"""

from __future__ import annotations

from typing import ClassVar, Literal, NamedTuple, Protocol

import msgspec


class Sentence(NamedTuple):
    """What people read about a fact, after the name of its node. `{reason}` is the field `reason`.

    Facts with the same text are merged into one sentence. With `cause`, only this field must be the
    same, and its numbers may differ.
    """

    after: str
    kind: Literal["info", "good", "bad", "fault"] = "info"
    cause: str = ""


class Fact(msgspec.Struct, frozen=True):
    """Something that happened to a node. Every field can be shown as it is."""

    is_frequent: ClassVar[bool] = False
    """Whether logs leave it out without --verbose."""

    sentence: ClassVar[Sentence | None] = None
    """For dashboards, if the fact changes nothing else there."""

    def for_people(self) -> dict[str, object]:
        """Values that a log line for people has in place of the fields; None leaves one out."""
        return {}


class Gauge(NamedTuple):
    """Marks a number that rises and falls, or a mapping from the values of `labels` to numbers."""

    description: str
    labels: tuple[str, ...] = ("cause",)


class Counter(NamedTuple):
    """Marks a number that only grows, or a mapping to such numbers."""

    description: str
    labels: tuple[str, ...] = ("cause",)


class Measured(Protocol):
    """Statistics whose marked fields are metrics.

    They may have an `outage`: a text that says why the node cannot do its work, or is empty.
    """

    metrics_prefix: ClassVar[str]
    """The beginning of each metric's name."""
