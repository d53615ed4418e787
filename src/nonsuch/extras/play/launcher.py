"""What an address of the page asks for, and what is started for it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from pathlib import Path
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.text.quantities import parse_decimal, parse_number
from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet

USUAL_NODES = 5
"""Few enough that each has a colour of its own, and a row on the screen."""

STEP_SECONDS, SPEED_MAX = 3.0, 6.0
"""At the usual speed, a block or a race takes about this real time or more: people can follow."""


class Setting(NamedTuple):
    """A part of the address, as the page's form shows it."""

    value: str
    help: str


class Launched(NamedTuple):
    """A network or a study. `run` plays it, and its `settings` repeat it."""

    fleet: Fleet
    feed: Feed
    run: Callable[[], Awaitable[None]]
    close: Callable[[], Awaitable[None]]
    settings: Mapping[str, Setting]


def with_query(usual: Mapping[str, Setting], query: Mapping[str, str]) -> dict[str, Setting]:
    """The settings, with the values that the query has for them."""
    return {key: old._replace(value=query.get(key, old.value)) for key, old in usual.items()}


async def launch_network(name: str, query: Mapping[str, str], user_file: Path | None) -> Launched:
    """Start a network as `up --sim --control` does. `user_file` has a person's own node."""
    from nonsuch.fleets.simulated import SimulatedFleet  # A study does not need it.

    kind = SimulatedFleet.of(name)
    speed = min(SPEED_MAX, (kind.plan.block.virtual or kind.plan.traffic.virtual) / STEP_SECONDS)
    usual = {
        "nodes": Setting(str(USUAL_NODES), "Number of miners, peers or agents"),
        "seed": Setting("1", "The same seed gives the same events"),
        "speed": Setting(str(round(speed)), "Speed of virtual time, as a multiple of real time"),
    }
    if unknown := query.keys() - usual.keys():
        raise LocalError(f"a network has no {min(unknown)[:80]!r}: choose from {', '.join(usual)}")
    settings = with_query(usual, query)
    fleet = kind(
        parse_number(settings["nodes"].value, "nodes"),
        seed=parse_number(settings["seed"].value, "seed"),
        speed=parse_decimal(settings["speed"].value, "speed"),
        recordings=Path(),
        control=True,
    )
    fleet.adapt_to_page()
    if user_file is not None:
        fleet.use_own(user_file)
    fleet.keep_history()
    await fleet.start()
    return Launched(fleet, fleet.feed, fleet.run, fleet.close, settings)
