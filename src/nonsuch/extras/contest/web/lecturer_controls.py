"""Between a contest and a dashboard: what the contest reports, and what the buttons mean.

The contest's own page and those of `nonsuch up` use both.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import takewhile

import msgspec

from nonsuch.chain.tree import BlockTree, Entry, branch
from nonsuch.errors import LocalError
from nonsuch.extras.contest import controls
from nonsuch.extras.contest.blocks import TextBlock
from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.marks import FIND, TASKS
from nonsuch.extras.contest.records import Stage
from nonsuch.extras.contest.web.actions import Direction

BUTTONS: dict[str, Direction] = {
    "start": "begin",
    "pause": "pause",
    "next": "next",
    "task": "task",
    "new": "again",
    "finish": "finish",
    "mute": "mute",
    "unmute": "unmute",
}
"""By the first word on a button, which the lecturer types if the contest has no page."""

FINISHED = "The contest is finished: all points are final."

_PLAIN: dict[Direction, controls.Control] = {
    "begin": controls.Begin(),
    "pause": controls.Pause(),
    "next": controls.NextTask(),
    "again": controls.NewRound(),
    "finish": controls.Finish(),
}


BLOCKS_MAX = 40
"""The last blocks that a report has: more than a projector shows in one line."""


class BlockSeen(msgspec.Struct, frozen=True):
    """A block and its finder. Beside the best chain, its branch `ties` if it has as much work."""

    id: str
    parent: str
    height: int
    finder: str
    at: float
    ties: bool = False


class ChainSeen(msgspec.Struct, frozen=True):
    """The last blocks of the best chain, the tip last."""

    blocks: tuple[BlockSeen, ...]


class LostSeen(msgspec.Struct, frozen=True):
    """The blocks beside the last ones of the chain, one for each height at most."""

    blocks: tuple[BlockSeen, ...]


class RefusalsSeen(msgspec.Struct, frozen=True):
    """Why the last lines were refused, the newest first and without their senders."""

    reasons: tuple[str, ...]


def control_of(
    direction: Direction, word: str, names: Mapping[str, str], stage: Stage
) -> tuple[controls.Control, str]:
    """The message for a core at this `stage`, and the sentence for the lecturer.

    `word` is the number of a task, or a person's name in blocks, by which `names` has its name.
    Raises `LocalError` for an unknown task or person.
    """
    if direction in _PLAIN:
        return _PLAIN[direction], _describe_button_effect(direction, stage)
    if direction == "task":
        if word not in map(str, TASKS):
            raise LocalError(f"there is no task {word[:40]!r}; choose one from 1 to {len(TASKS)}")
        return controls.ChooseTask(int(word)), _task_begins_sentence(int(word), stage)
    if word not in names:
        raise LocalError(f"there is no person {word[:40]!r} in this contest")
    is_muted = direction == "mute"
    result = "is muted" if is_muted else "can take part again"
    return controls.Mute(word, is_muted), f"{names[word]} {result}."


def _describe_button_effect(direction: Direction, stage: Stage) -> str:
    match direction:
        case "again":
            return _task_begins_sentence(stage.task, stage)
        case "begin" | "next" if stage.finished:
            return _task_begins_sentence(FIND, stage)
        case "begin":
            return "The contest continues."
        case "next" if stage.task + 1 in TASKS:
            return _task_begins_sentence(stage.task + 1, stage)
        case "pause" if not stage.finished:
            return "The contest is paused: blocks do not count now."
        case _:
            return FINISHED


def _task_begins_sentence(task: int, stage: Stage) -> str:
    if (round_ := stage.round_of(task)) != stage.round:
        return f"Round {round_} begins with task {task}, and with all points at zero."
    return f"Task {task} begins: {TASKS[task]}."


def reports_of(core: Contest, now: float) -> tuple[object, ...]:
    """The table and the last blocks, without those with which the contest has begun the chain."""

    def seen(entries: Iterable[tuple[Entry[TextBlock], bool]]) -> tuple[BlockSeen, ...]:
        return tuple(
            BlockSeen(block.id.hex(), block.parent.hex(), entry.height, block.name, block.at, ties)
            for entry, ties in entries
            if (block := entry.block).name in core.people.by_word
        )

    marks = core.shown
    chain = seen((entry, False) for entry in marks.last(BLOCKS_MAX))
    lost = seen(_side_blocks(marks.tree))
    return core.statistics(now), ChainSeen(chain), LostSeen(lost)


def _side_blocks(tree: BlockTree[TextBlock]) -> Iterable[tuple[Entry[TextBlock], bool]]:
    """The blocks of the last branches beside the chain, and whether their branch ties with it.

    Of two branches that overlap, the longer one.
    """
    lowest = tree.height - BLOCKS_MAX

    def is_lost(entry: Entry[TextBlock]) -> bool:
        return entry.height > lowest and not tree.on_best(entry)

    branches = [list(takewhile(is_lost, branch(leaf))) for leaf in reversed(tree.leaves())]
    by_height: dict[int, tuple[Entry[TextBlock], bool]] = {}
    for entries in sorted(branches, key=len, reverse=True):
        if entries and not any(entry.height in by_height for entry in entries):
            ties = tree.tip is not None and entries[0].chainwork >= tree.tip.chainwork
            by_height |= {entry.height: (entry, ties) for entry in entries}
    return by_height.values()
