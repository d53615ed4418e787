"""Which of its driver's variants is the fastest on a card: timed once, and kept in the cache.

How fast a card multiplies depends on its model in ways that no attribute shows. So each variant is
timed in turn with the best one so far, until one is clearly slower. Identical cards share a result.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import NamedTuple

from nonsuch.search.cache import read_cache, write_cache
from nonsuch.search.gpu.buffers import TimingJob
from nonsuch.search.gpu.driver import Card
from nonsuch.search.gpu.process import Program
from nonsuch.search.trace.layouts import Layout
from nonsuch.version import __version__

ROUNDS = 3
"""Runs of each of two variants. The shortest counts, since a disturbance only adds time."""

GAIN_MIN = 1.005
LOSS_MAX = 1.05
"""A variant must be this much faster to win, and this much slower to end the timing."""


class _Subject(NamedTuple):
    """All that a choice depends on. Layouts with the same blocks have about the same operations."""

    card: str
    driver: str
    version: str
    function: str
    is_double: bool
    blocks: int


def _subject(card: Card, layout: Layout) -> _Subject:
    function = layout.algorithm.whole.name
    return _Subject(
        card.name, card.driver_name, __version__, function, layout.double, layout.blocks
    )


_cached: dict[_Subject, str | None] = {}
_timed: dict[_Subject, str] = {}


def known_variant(card: Card, layout: Layout) -> str | None:
    """The fastest one; None if that is not known yet."""
    if len(variants := card.driver.variants) == 1:
        return variants[0]
    if (subject := _subject(card, layout)) not in _cached:
        name = (read_cache("variant", repr(subject)) or b"").decode()
        _cached[subject] = name if name in variants else None
    return _timed.get(subject) or _cached[subject]


def timed_variant(
    card: Card,
    layout: Layout,
    program: Callable[[str], Program],
    alone: Callable[[], AbstractContextManager[None]],
) -> str:
    """Time the variants, unless this process has done so. Raises `DriverFailed`.

    `program` compiles a variant. In the context `alone`, the card has no other job of ours.
    """
    if (subject := _subject(card, layout)) in _timed:
        return _timed[subject]
    best, *others = card.driver.variants
    sources, job = {card.driver.source(layout, best)}, TimingJob(layout)
    for variant in others:
        if (source := card.driver.source(layout, variant)) in sources:
            continue  # The function has none of the operations in which the variants differ.
        sources.add(source)
        programs = program(best), program(variant)
        with alone():
            old, new = job.seconds(programs, ROUNDS)
        if new > LOSS_MAX * old:
            break
        best = variant if GAIN_MIN * new < old else best
    _timed[subject] = best
    write_cache("variant", repr(subject), best.encode())
    return best
