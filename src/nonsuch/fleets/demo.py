"""What the fleets of `nonsuch up --demo` share: they read their nodes' facts, and print steps."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
from collections.abc import Callable
from functools import cached_property
from typing import ClassVar

import msgspec

from nonsuch.errors import LocalError
from nonsuch.fleets.processes import Demonstrated, ProcessFleet
from nonsuch.support.system.timers import timeout
from nonsuch.web.fleet import ProcessEnded
from nonsuch.web.observations import Observation, event_name


class DemoFleet(ProcessFleet):
    """A fleet whose `run` tells a story, and returns."""

    step_seconds_max: ClassVar[float | None] = None
    """How long a wait for a fact may take; None if that depends on the machine's hash rate."""

    @cached_property
    def _read_facts(self) -> list[Observation]:
        return []

    @cached_property
    def _unread_facts(self) -> asyncio.Queue[Observation]:
        return asyncio.Queue()

    def observe(self, observation: Observation) -> None:
        """See `ControlledFleet`."""
        super().observe(observation)
        self._unread_facts.put_nowait(observation)

    async def _wait_for_fact[F](
        self, kind: type[F], node: str = "", fits: Callable[[F], bool] = bool, *, count: int = 1
    ) -> F:
        """`_wait_until`, for facts of this kind from this node or any."""

        def is_wanted(seen: Observation) -> bool:
            is_of_kind = seen.fact == event_name(kind) and node in ("", seen.node)
            return is_of_kind and fits(msgspec.convert(seen.values, kind))

        found = await self._wait_until(node or "a node", event_name(kind), is_wanted, count)
        return msgspec.convert(found.values, kind)

    async def _wait_until(
        self, node: str, event: str, fits: Callable[[Observation], bool], count: int = 1
    ) -> Observation:
        """The last of the first `count` facts that fit. `node` and `event` are for the error.

        Past facts count too, because those of two processes may arrive in any order.
        """
        with contextlib.suppress(TimeoutError):
            async with timeout(self.step_seconds_max):
                for index in itertools.count():
                    if index == len(self._read_facts):
                        self._read_facts.append(await self._unread_facts.get())
                    count -= fits(seen := self._read_facts[index])
                    if not count:
                        return seen
                    self._raise_if_failed(seen)
        raise LocalError(
            f"{node} has not reported the expected {event!r} for {self.step_seconds_max:g} s: add"
            " --json to see all events"
        )

    def _raise_if_failed(self, observation: Observation) -> None:
        """Raise `LocalError` if the story cannot go on after this fact."""
        if observation.fact == event_name(ProcessEnded):
            ended = msgspec.convert(observation.values, ProcessEnded)
            raise LocalError(f"{ended.name} exited unexpectedly: {ended.why}")

    def _report_step(self, label: str, text: str) -> None:
        self.tell(Demonstrated(f"{label:9}{text}"))
