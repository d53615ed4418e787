"""The page of `nonsuch contest`: the class reads it, and the lecturer directs the contest there.

Without a page, the lecturer types what its buttons say.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

from nonsuch.cli.access import read_token
from nonsuch.cli.dashboards import new_token
from nonsuch.cli.input_lines import read_texts
from nonsuch.cli.join_instructions import typed_elsewhere
from nonsuch.cli.logs import Logger
from nonsuch.cli.node_dashboard import POLL_SECONDS, Page
from nonsuch.cli.node_options import HeadlessOptions
from nonsuch.cli.options import flag, refuse_useless
from nonsuch.cli.terminal import errors, printable
from nonsuch.errors import LocalError
from nonsuch.extras.contest.cli.marks_tables import title_of
from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.web.actions import Directing, Direction
from nonsuch.extras.contest.web.lecturer_controls import BUTTONS, control_of, reports_of
from nonsuch.extras.contest.web.projector import public_facts
from nonsuch.extras.contest.wire import PlayerWire
from nonsuch.live.child_processes import has_parent
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address
from nonsuch.node import LOCAL, Received
from nonsuch.support.system.durable_files import write_private
from nonsuch.support.text.addresses import HostPort, is_loopback, own_host
from nonsuch.web.rows import About

if TYPE_CHECKING:
    from nonsuch.web.mining import Mining

TOKEN = "token"
"""The file in the folder of a contest that has the token of its page."""

_TYPED = "start, pause, next task, task NUMBER, new round, finish, mute NAME, unmute NAME"


def lasting_token(host: str, folder: Path | None) -> str:
    """A token that stays the same, so the lecturer's page still works after a restart.

    It is kept in `folder`.
    """
    token = new_token(host, is_private=True)
    if not token or folder is None:
        return token
    path = folder / TOKEN
    if path.exists():
        return read_token(path)
    write_private(path, token.encode())
    return token


@dataclass
class LecturerOptions(HeadlessOptions):
    """The options for watching a contest."""

    headless: Annotated[bool, flag("Typed commands instead of a dashboard", "--headless")] = False
    full_names: Annotated[
        bool, flag("Full names, absences and mistakes for all readers", "--full-names")
    ] = False

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.headless:
            refuse_useless(self.context, {"full_names": "--headless has no dashboard"})


class Lecturer:
    """Directs a contest, from its page or from standard input."""

    def __init__(self, core: Contest, watching: LecturerOptions, log: Logger) -> None:
        self._core, self._watching, self._log = core, watching, log
        self._node: Node | None = None

    def page(self, host: str, folder: Path | None) -> Page:
        """The dashboard. With --full-names, readers without the token see all of it."""
        core, watching = self._core, self._watching
        return Page(
            "contest",
            "contest",
            "pool",
            "Contest" if folder is None else title_of(folder.resolve().name),
            watching.token or lasting_token(host, folder),
            control=True,
            is_open=True,
            # A log must not have a token that lets other machines in.
            link_has_token=not watching.token and is_loopback(host),
            is_optional=not watching.dashboard,
            look=partial(reports_of, core),
            public=None if watching.full_names else partial(public_facts, core.people),
            fleet=lambda about, _: _LecturerButtons(about, self),
            mining=self._new_browser_mining,
            join=_command_for_joining,
        )

    async def serve(self, node: Node) -> None:
        """The job beside the contest. Without a page, it reads what the lecturer types."""
        self._node = node
        if self._watching.headless:
            reports = [self._emit_reports_forever()] if has_parent() else []
            await asyncio.gather(self._read_typed_commands(), *reports)

    async def _emit_reports_forever(self) -> None:
        """Log the table again and again, for the dashboard of `nonsuch up`."""
        while True:
            for fact in reports_of(self._core, asyncio.get_running_loop().time()):
                self._log(fact)
            await asyncio.sleep(POLL_SECONDS)

    async def _read_typed_commands(self) -> None:
        if sys.stdin is None or sys.stdin.closed:
            return
        if sys.stdin.isatty():
            errors.print(f"to control the contest, type: {_TYPED}", dim=True)
        async for line in read_texts(sys.stdin.fileno(), errors.print):
            errors.print(printable(self._run_typed_command(*line.lower().split())))

    def _run_typed_command(self, button: str, word: str = "", *_: str) -> str:
        """Do what a line says; what people read about it."""
        if button not in BUTTONS:
            return f"{button[:40]!r} is unknown; type {_TYPED}"
        try:
            return self.direct(BUTTONS[button], word)
        except LocalError as error:
            return str(error)

    def _new_browser_mining(self, contest: HostPort) -> Mining:
        from nonsuch.extras.contest.web.browser_miners import (
            ContestMining,  # It imports a web server.
        )

        return ContestMining(Address(*contest, PlayerWire), self._core.people)

    def direct(self, direction: Direction, word: str) -> str:
        """Send the lecturer's command to the core. Returns a sentence about it."""
        core = self._core
        control, sentence = control_of(direction, word, core.people.names, core.marks.stage)
        assert self._node is not None
        self._node.deliver((Received(LOCAL, control),))
        return sentence


def _command_for_joining(addresses: Sequence[tuple[str, int]]) -> str:
    """On a machine alone, a person can still practise."""
    host, port = addresses[0]
    return typed_elsewhere(addresses) or f"nc {own_host(host)} {port}"


class _LecturerButtons(Directing):
    """Does what the buttons of the page say."""

    def __init__(self, about: About, lecturer: Lecturer) -> None:
        super().__init__(about)
        self._lecturer = lecturer

    async def direct(self, direction: Direction, word: str) -> str:
        """Direct the contest."""
        return self._lecturer.direct(direction, word)
