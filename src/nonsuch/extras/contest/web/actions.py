"""The action of a contest's dashboard: what the lecturer's buttons ask for."""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Annotated, Literal

from msgspec import Meta

from nonsuch.web.actions import NAME_CHARACTERS_MAX, Action, ApiRequest
from nonsuch.web.fleet import Fleet

Direction = Literal["begin", "pause", "next", "task", "again", "finish", "mute", "unmute"]


class Directed(ApiRequest, frozen=True):
    """What a contest should do, the person whom it should mute, and the task that should begin."""

    to: Direction
    person: Annotated[str, Meta(max_length=NAME_CHARACTERS_MAX)] = ""
    task: int = 0


class Directing(Fleet, ABC):
    """A fleet with the lecturer's buttons."""

    @abstractmethod
    async def direct(self, direction: Direction, word: str) -> str:
        """Direct the contest. `word` is a task's number, or a person's name in blocks."""


async def _direct(fleet: Fleet, body: Directed) -> str:
    if not isinstance(fleet, Directing):
        raise fleet.unsupported("be directed: only a contest can")
    return await fleet.direct(body.to, str(body.task) if body.to == "task" else body.person)


ACTIONS = {
    "/api/contest": Action(
        "direct",
        "Begin, pause or finish a contest, go on to another task or round, or mute a person.",
        Directed,
        _direct,
    )
}
