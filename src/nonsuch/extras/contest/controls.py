"""What the lecturer can do: messages from `LOCAL`, for example from the page of the contest."""

from __future__ import annotations

import msgspec


class Begin(msgspec.Struct, frozen=True):
    """Begin, or go on after a pause. After `Finish`, begin a new round."""


class Pause(msgspec.Struct, frozen=True):
    """Refuse all blocks until `Begin`."""


class NextTask(msgspec.Struct, frozen=True):
    """Begin the next task; after the last one, `Finish`. After that, begin a new round."""


class ChooseTask(msgspec.Struct, frozen=True):
    """Begin this task, 1 to 4: in a new round if it is not after the present one."""

    task: int


class Finish(msgspec.Struct, frozen=True):
    """End the round. Its points are final, and the page shows those of all rounds."""


class NewRound(msgspec.Struct, frozen=True):
    """Begin the present task again, with all points of the new round at zero."""


class Mute(msgspec.Struct, frozen=True):
    """Refuse the answers of the person with this name in blocks, or take them again."""

    word: str
    muted: bool = True


Control = Begin | Pause | NextTask | ChooseTask | NewRound | Finish | Mute
