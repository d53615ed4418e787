"""Browsers in a contest: a phone or laptop without a program of its own takes part by its page.

For each page, this server runs a player like that of any other program. It says the code or the
name that the person has typed, and its search engine is the page.
"""

from __future__ import annotations

import asyncio
import random
import secrets

from msgspec import structs

from nonsuch.extras.class_lists.cells import word_of
from nonsuch.extras.contest.blocks import Refusal
from nonsuch.extras.contest.people import People
from nonsuch.extras.contest.player import (
    AnswerCounted,
    ContestLost,
    ContestPlayer,
    ContestReached,
)
from nonsuch.extras.contest.records import BROWSER
from nonsuch.extras.contest.web.projector import aliases
from nonsuch.live.tcp import Address
from nonsuch.web.fleet import NotAdmitted
from nonsuch.web.mining.messages import TabState, Visit
from nonsuch.web.mining.tabs import MinerCore, Mining, Tab


class ContestTab(Tab):
    """A page that may take part in a contest."""

    def __init__(self, mining: ContestMining) -> None:
        super().__init__(mining)
        self._people = mining.people
        self.code = ""
        self._counted = 0
        self._player: ContestPlayer | None = None

    def greet(self, visit: Visit) -> None:
        """Set the code of the person, which is no name for others."""
        super().greet(structs.replace(visit, name=""))
        self.code = visit.name

    def _create_miner(self, size: int) -> MinerCore:
        rng = random.Random(secrets.randbits(64))
        self._player = ContestPlayer(self.code, rng, agent=BROWSER)
        return self._player

    def _on_miner_fact(self, fact: object) -> None:
        match fact:
            case ContestReached():
                self._set_pool_state("reached")
            case ContestLost(why=why):
                self._set_pool_state("lost", why)
            case AnswerCounted():
                self._counted += 1
            case _:
                pass

    def _page_state(self) -> TabState:
        word = "" if self._player is None else self._player.statistics().name
        alias = aliases(self._people).get(word)  # The name in blocks may be the full name.
        name = self.name if alias is None else alias.name
        return structs.replace(super()._page_state(), name=name, counted=self._counted)


class ContestMining(Mining):
    """Lets the pages of a dashboard take part in the contest at `contest`, which has `people`."""

    kind = ContestTab

    def __init__(self, contest: Address, people: People) -> None:
        super().__init__(contest)
        self.people = people

    def visit(self, visit: Visit, host: str = "") -> Tab:
        """The page of this visit. Raises `NotAdmitted` for a wrong code, or the name of another.

        Both are checked here, because the contest sees only the address of this server.
        """
        try:
            self.people.validate_code(visit.name, host, asyncio.get_running_loop().time())
        except Refusal as refusal:
            raise NotAdmitted(str(refusal)) from None
        word = "" if self.people.has_code(visit.name) else word_of(visit.name)
        if word and self._is_name_taken(word, visit):
            raise NotAdmitted(f"{word} plays on another device now; choose another name")
        return super().visit(visit)

    def _is_name_taken(self, word: str, visit: Visit) -> bool:
        """Whether the page of another person takes part with this name in blocks."""
        others = (
            tab.code
            for tab in self._tabs.values()
            if isinstance(tab, ContestTab)
            and tab.is_open
            and tab.id != visit.tab
            and tab.person != visit.person
        )
        return word in map(word_of, others)
