"""What a network declares for `nonsuch journal verify`, and the two possible results."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple

import msgspec


class ValidChain(msgspec.Struct, frozen=True):
    """The best chain, and the number of `stale` blocks beside it. Without blocks: height -1.

    `unchecked` names each rule that the journal cannot show, and why.
    """

    height: int = -1
    tip: str = ""
    work: int = 0
    stale: int = 0
    unchecked: tuple[str, ...] = ()


class BrokenRule(msgspec.Struct, frozen=True):
    """The first invalid block. It has no height if its parent is unknown."""

    height: int | None
    block: str
    rule: str
    reason: str


class StoredChain(NamedTuple):
    """A journal's kind of node and records, the options for its rules, and the time now."""

    owner: str
    records: Iterable[object]
    options: Mapping[str, object]
    unix: float


class Verifier(NamedTuple):
    """How to check the journal of one kind of node.

    `options` names the settings of its rules. With wrong options, a valid chain can break the
    `option_rules`.
    """

    verify: Callable[[StoredChain], ValidChain | BrokenRule]
    decode_record: Callable[[bytes], object]
    options: tuple[str, ...]
    option_rules: tuple[str, ...] = ()
