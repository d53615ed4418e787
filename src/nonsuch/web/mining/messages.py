"""The messages between this server and the page of a device that mines.

    page   → server   Visit · Report
    server → page     BrowserTask · Halt · TabState

All are JSON objects. The page comes from the same server, so both have the same version. Each field
has a limit, because a page can be changed by its user.
"""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from nonsuch.search.browser.webassembly import Portion
from nonsuch.search.engines.distributed_search import OVERDUE_A_SLOT_MAX
from nonsuch.search.engines.pieces import WINDOW
from nonsuch.web.tables import Whole

SLOTS_MAX = 32
"""Workers of a page that count. Browsers report at most as many processors as the device has."""

TASKS_MAX = (WINDOW + OVERDUE_A_SLOT_MAX) * SLOTS_MAX
"""Tasks that a page may have at once: as many as the spreader sends."""

CANDIDATES_MAX = 1024
"""Nonces that a page may name for one task. An honest page names some dozens."""

_TEXT_MAX = 200
_PERSON_MAX = 64
_PORTIONS_MAX = 64
_NONCES_MAX = 2**40

Text = Annotated[str, Meta(max_length=_TEXT_MAX)]
Slots = Annotated[int, Meta(ge=1, le=SLOTS_MAX)]
Candidate = tuple[
    Annotated[int, Meta(ge=0, lt=_PORTIONS_MAX)], Annotated[int, Meta(ge=0, lt=_NONCES_MAX)]
]
"""A nonce: the index of its portion in the task, and its own offset in the portion."""


# From the page.


class Visit(msgspec.Struct, frozen=True):
    """A person wants to mine with this page, which has `slots` workers.

    `tab` is the id of an earlier visit of the page. `person` is a random text that the browser
    keeps.
    """

    name: Text = ""
    tab: Text = ""
    slots: Slots = 1
    person: Annotated[str, Meta(max_length=_PERSON_MAX)] = ""


class TaskProgress(msgspec.Struct, frozen=True):
    """What a worker has found since the last report, and whether its task is `done`.

    `seconds` is the time that the whole task took. An `error` says why it cannot be searched.
    """

    task: int
    found: Annotated[tuple[Candidate, ...], Meta(max_length=CANDIDATES_MAX)] = ()
    done: bool = False
    seconds: Annotated[float, Meta(ge=0)] = 0.0
    error: Text = ""


class Report(msgspec.Struct, frozen=True):
    """The page is alive, has `slots` workers, and its `tasks` have made this progress."""

    slots: Slots
    tasks: Annotated[tuple[TaskProgress, ...], Meta(max_length=TASKS_MAX)] = ()


# To the page.


class BrowserTask(msgspec.Struct, frozen=True):
    """Search these portions for nonces whose hash begins with a word not above `limit`."""

    task: int
    limit: int
    portions: tuple[Portion, ...]


class Halt(msgspec.Struct, frozen=True):
    """Stop this task: its result is not needed any more."""

    halt: int


PoolState = Literal["connecting", "reached", "lost", "refused"]


class TabState(msgspec.Struct, frozen=True):
    """What the page shows besides its own rate.

    `why` is the reason if the pool is lost or refuses the device. Of the job with the text `job`,
    the device has searched `done` of `total` nonces. `best` is the lowest hash that it has found.
    Browsers have no code for `declined` of the pool's open jobs. In a contest, `counted` of its
    answers have counted.
    """

    name: str
    pool: PoolState
    why: str = ""
    job: str = ""
    done: Whole = 0
    total: Whole = 0
    best: str = ""
    counted: int = 0
    declined: int = 0
