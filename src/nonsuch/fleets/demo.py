"""What the fleets of `nonsuch up --demo` share: they read their nodes' facts, and print steps."""

from __future__ import annotations

import asyncio
from functools import cached_property

import msgspec

from nonsuch.errors import LocalError
from nonsuch.fleets.processes import Demonstrated, ProcessFleet
from nonsuch.web.fleet import ProcessEnded
from nonsuch.web.observations import Observation, event_name


class DemoFleet(ProcessFleet):
    """A fleet whose `run` tells a story, and returns."""

    @cached_property
    def _unread_facts(self) -> asyncio.Queue[Observation]:
        return asyncio.Queue()

    def observe(self, observation: Observation) -> None:
        """See `ControlledFleet`."""
        super().observe(observation)
        self._unread_facts.put_nowait(observation)

    async def _next_observation(self) -> Observation:
        """Raises `LocalError` if a process has ended by itself."""
        observation = await self._unread_facts.get()
        if observation.fact == event_name(ProcessEnded):
            ended = msgspec.convert(observation.values, ProcessEnded)
            raise LocalError(f"{ended.name} exited unexpectedly: {ended.why}")
        return observation

    def _report_step(self, label: str, text: str) -> None:
        self.tell(Demonstrated(f"{label:9}{text}"))
