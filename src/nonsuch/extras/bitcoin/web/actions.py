"""The action of a Bitcoin pool's dashboard: a reorganisation of its chain."""

from __future__ import annotations

from abc import ABC, abstractmethod

from nonsuch.web.actions import Action
from nonsuch.web.fleet import Fleet


class Reorganising(Fleet, ABC):
    """A fleet that controls a Bitcoin node."""

    @abstractmethod
    async def reorganise(self) -> str:
        """Replace the last blocks of the chain by a longer branch."""


async def _reorganise(fleet: Fleet, _request: None) -> str:
    if not isinstance(fleet, Reorganising):
        raise fleet.unsupported("reorganise a chain")
    return await fleet.reorganise()


ACTIONS = {
    "/api/reorganise": Action(
        "reorganise",
        "Replace the last blocks of a Bitcoin chain by a longer branch.",
        None,
        _reorganise,
    )
}
