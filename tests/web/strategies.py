"""Observations of every kind, sensible and not."""

from __future__ import annotations

import functools
from typing import get_args, get_origin

import msgspec
from hypothesis import strategies as st

from nonsuch.web.observations import Observation
from nonsuch.web.picture import Picture
from nonsuch.web.pictures.board import Handler
from nonsuch.web.rows import About

NETWORKS: tuple[str, ...] = (
    "pool",
    "gossip",
    "peer",
    "race",
    "coordinator",
    "bitcoin",
    "study",
    "contest",
)

NAMES = ("", "a", "b", "c", "miner-1", "miner-2", "pool")
WORDS = st.sampled_from((*NAMES, "miner", "agent", "left", "cheated", "0a", "1b", "2c", "x" * 300))
TIMES = st.one_of(st.integers(0, 30).map(float), st.floats(allow_nan=False))
NUMBERS = st.one_of(st.integers(-1, 12), st.integers(-(2**70), 2**70))


# Hypothesis takes longer to make a strategy than to draw from it, so each is made once.


@functools.cache
def values_of_kind(kind: type[msgspec.Struct]) -> st.SearchStrategy[dict[str, object]]:
    """Values that this fact can have."""
    fields = msgspec.structs.fields(kind)
    return st.fixed_dictionaries({field.name: values_of_type(field.type) for field in fields})


def values_of_type(kind: object) -> st.SearchStrategy[object]:
    """Values of the types that facts have; anything for any other."""
    plain: dict[object, st.SearchStrategy[object]] = {
        int: NUMBERS,
        str: WORDS,
        float: TIMES,
        bool: st.booleans(),
        int | None: st.none() | NUMBERS,
        float | None: st.none() | TIMES,
    }
    if kind in plain:
        return plain[kind]
    if get_origin(kind) is tuple:
        return st.lists(values_of_type(get_args(kind)[0]), max_size=3)
    if get_origin(kind) is dict:
        return st.dictionaries(WORDS, values_of_type(get_args(kind)[1]), max_size=3)
    if isinstance(kind, type) and issubclass(kind, msgspec.Struct):
        return values_of_kind(kind)
    return ANYTHING


ANYTHING = st.recursive(
    st.none() | st.booleans() | NUMBERS | WORDS | TIMES,
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(WORDS, inner, max_size=2),
    max_leaves=4,
)


def kinds_of(network: str) -> list[tuple[str, type[msgspec.Struct]]]:
    """The facts that a picture of this network understands."""
    picture = Picture(About(network))
    handlers = {**picture.board.handlers, **picture.part.handlers}
    return [
        (name, handler.kind) for name, handler in handlers.items() if isinstance(handler, Handler)
    ]


@functools.cache
def observations_of_kind(name: str, kind: type[msgspec.Struct]) -> st.SearchStrategy[Observation]:
    """Observations of one kind of fact."""
    node = st.sampled_from(NAMES)
    return st.builds(Observation, TIMES, node, st.just(name), values_of_kind(kind))


@functools.cache
def observations(network: str) -> st.SearchStrategy[Observation]:
    """An observation: mostly of a kind that is understood, with its own values."""
    kinds = st.sampled_from(kinds_of(network))
    known = kinds.flatmap(lambda kind: observations_of_kind(*kind))
    words = st.sampled_from([name for name, _ in kinds_of(network)] + ["line", "something else"])
    other = st.builds(
        Observation,
        TIMES,
        st.sampled_from(NAMES),
        words,
        st.dictionaries(WORDS, ANYTHING, max_size=3),
    )
    return st.one_of(known, known, known, other)
