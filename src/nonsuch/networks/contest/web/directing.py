"""Between a contest and a dashboard: what the contest reports, and what the buttons mean.

The contest's own page and those of `nonsuch up` use both.
"""

from __future__ import annotations

from collections.abc import Mapping

from nonsuch.errors import LocalError
from nonsuch.networks.contest import controls
from nonsuch.networks.contest.contest import Contest
from nonsuch.web.reports import BLOCKS_MAX, BlockSeen, ChainSeen
from nonsuch.web.rows import Direction

BUTTONS: dict[str, Direction] = {
    "start": "begin",
    "pause": "pause",
    "next": "next",
    "new": "again",
    "mute": "mute",
    "unmute": "unmute",
}
"""By the first word on a button, which the lecturer types if the contest has no page."""

_DONE: dict[Direction, tuple[controls.Control, str]] = {
    "begin": (controls.Begin(), "The contest goes on."),
    "pause": (controls.Pause(), "The contest is paused: blocks do not count now."),
    "next": (controls.NextTask(), "The next task begins."),
    "again": (controls.NewRound(), "A new round begins, with all points at zero."),
}


def control_of(
    direction: Direction, word: str, names: Mapping[str, str]
) -> tuple[controls.Control, str]:
    """The message for the core, and the sentence for the lecturer.

    `names` has the names of people by their names in blocks. Raises `LocalError` for another name.
    """
    if direction in _DONE:
        return _DONE[direction]
    if word not in names:
        raise LocalError(f"there is no person {word[:40]!r} in this contest")
    is_muted = direction == "mute"
    result = "is muted" if is_muted else "can take part again"
    return controls.Mute(word, is_muted), f"{names[word]} {result}."


def reports_of(core: Contest, now: float) -> tuple[object, ...]:
    """The table and the last blocks, without those with which the contest has begun the chain."""
    last = ((each.height, each.block) for each in core.marks.last(BLOCKS_MAX))
    blocks = tuple(
        BlockSeen(block.id.hex(), block.parent.hex(), height, block.name, block.at)
        for height, block in last
        if block.name in core.people.by_word
    )
    return core.statistics(now), ChainSeen(blocks)
