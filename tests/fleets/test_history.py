"""The clock of a simulation: pause, step, speed and the way back leave its events as they are."""

from __future__ import annotations

import asyncio
import contextlib
import json
import sys
from collections.abc import AsyncIterator, Callable
from pathlib import Path

import msgspec
import pytest

from nonsuch import registry
from nonsuch.errors import LocalError
from nonsuch.fleets import history
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.support.text.user_scripts import MODULE
from nonsuch.web import timeline
from nonsuch.web.actions import PAUSED, InThePast, perform
from nonsuch.web.fleet import Unsupported
from nonsuch.web.metrics import metrics_text
from nonsuch.web.observations import Observation
from nonsuch.web.recording import read_recording
from tests.helpers.parts import simulated_of

PRESENT = 1e15


def made(network: str = "gossip", **options: object) -> SimulatedFleet:
    options = {"speed": 10, "rate": 20.0, "recordings": Path(), "control": True} | options
    return simulated_of(network)(3, seed=1, **options)


async def started(network: str = "gossip", **options: object) -> SimulatedFleet:
    fleet = made(network, **options)
    fleet.keep_history()
    await fleet.start()
    return fleet


@contextlib.asynccontextmanager
async def running(fleet: SimulatedFleet) -> AsyncIterator[Callable]:
    """Runs the fleet, and gives a function that waits for a condition."""
    task = asyncio.ensure_future(fleet.run())

    async def until(condition: Callable[[], object]) -> None:
        while not condition():
            assert not task.done(), task.result()
            await asyncio.sleep(0.005)

    try:
        yield until
    finally:
        task.cancel()
        await asyncio.wait([task])


async def post(fleet: SimulatedFleet, path: str, **body: object) -> str:
    return await perform(fleet, path, json.dumps(body).encode(), control=True)


def shown(fleet: SimulatedFleet) -> dict[str, object]:
    """All tables but those of the timeline itself."""
    whole = msgspec.json.decode(msgspec.json.encode(fleet.feed.picture.whole()))
    return {name: rows for name, rows in whole.items() if name not in ("about", "marks")}


@pytest.mark.parametrize("network", registry.built_in())
async def test_moving_the_clock_does_not_change_what_a_seed_gives(network: str) -> None:
    moved: list[Observation] = []
    fleet = await started(network, hear=moved.append)
    async with running(fleet) as until:
        await fleet.replay(None, None, 400.0)
        await until(lambda: fleet.world.seconds > 30)
        for _ in range(4):
            await fleet.step()
        paused_at = fleet.world.seconds
        await fleet.replay(paused_at / 2, None, 7.0)
        assert fleet.about().past
        await fleet.step()
        await fleet.replay(0.0, False, 500.0)  # It plays into the present, and goes on.
        await until(lambda: fleet.world.seconds > paused_at + 30)
        assert not fleet.about().past
    untouched: list[Observation] = []
    other = made(network, hear=untouched.append)
    await other.start()
    other.advance(fleet.world.seconds)
    assert moved == untouched
    assert (fleet.world.events, fleet.world.rng.random()) == (
        other.world.events,
        other.world.rng.random(),
    )


async def test_a_paused_simulation_stands_and_takes_actions_at_that_moment() -> None:
    fleet = await started(speed=1000)
    async with running(fleet) as until:
        await until(lambda: fleet.world.seconds > 1)
        await post(fleet, "/api/replay", paused=True)
        at = fleet.world.seconds
        await asyncio.sleep(0.05)  # A clock that runs would be further.
        assert await post(fleet, "/api/nodes/node-2/kill") == f"node-2 was killed. {PAUSED}"
        assert fleet.world.seconds == fleet.feed.at == at
        assert shown(fleet)["nodes"]["node-2"]["state"] == "dead"


async def test_a_step_ends_when_a_block_is_found_or_arrives_and_not_at_a_heartbeat() -> None:
    fleet = await started()
    fleet.advance(60)
    while len({row["tip"] for row in shown(fleet)["nodes"].values()}) > 1:
        await fleet.step()
    holders = []
    for _ in range(3):
        await fleet.step()
        holders.append([*shown(fleet)["blocks"].values()][-1]["seen"])
    assert holders == [1, 2, 3]


async def test_a_step_says_if_nothing_happens() -> None:
    fleet = await started("peer", traffic=False)
    fleet.advance(20)
    with pytest.raises(LocalError, match="nothing has happened in 300 s"):
        await fleet.step()
    assert fleet.world.seconds == 320


async def test_the_moment_before_a_fork_is_one_step_before_it() -> None:
    fleet = await started()
    fleet.advance(60)
    await fleet.cut("node-2")
    fleet.advance(400)
    await fleet.mend("node-2")
    fleet.advance(500)
    present, metrics = shown(fleet), metrics_text(fleet.feed)
    cut, fork, *_, last = marks = [*fleet.feed.picture.board.marks.rows.values()]
    assert (cut.kind, fork.kind, last.kind) == ("fault", "fork", "bad")
    assert "reorganised" in last.text

    def has_fork() -> bool:
        parents = [row["parent"] for row in shown(fleet)["blocks"].values()]
        return len(set(parents)) < len(parents)

    await fleet.replay(fork.at - 1e-6, True, None)
    assert not has_fork()
    assert (fleet.about().past, fleet.about().end) == (True, 500)
    assert (await fleet.step()).startswith("The simulation shows the past and is paused")
    assert (has_fork(), fleet.feed.at) == (True, fork.at)
    assert [*fleet.feed.picture.board.marks.rows.values()] == marks
    assert metrics_text(fleet.feed) == metrics
    with pytest.raises(InThePast, match="click “Now” first"):
        await post(fleet, "/api/nodes/node-1/kill")
    await fleet.replay(PRESENT, None, None)
    assert (shown(fleet), fleet.feed.at, fleet.about().end) == (present, 500, None)


async def test_steps_lead_from_the_past_into_the_future() -> None:
    fleet = await started()
    times = []
    for _ in range(12):
        await fleet.step()
        times.append(fleet.feed.at)
    await fleet.replay(times[5], None, None)
    for at in times[6:]:
        await fleet.step()
        assert fleet.feed.at == at
    assert fleet.world.seconds == times[-1]


async def test_a_full_history_loses_its_oldest_part_and_shows_the_rest_as_it_was(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(history, "HISTORY_BYTES_MAX", 140_000)
    fleet = await started("race")
    await fleet.replay(None, True, None)
    seen = {}
    for at in range(10, 400, 10):
        fleet.advance(at)
        seen[at] = shown(fleet)
        assert fleet._history.size <= 140_000
    begin = fleet.feed.picture.about.begin
    assert 10 < begin < 370
    for at in (at for at in seen if at >= begin):
        await fleet.replay(at, None, None)
        assert shown(fleet) == seen[at], at
    await fleet.replay(0.0, None, None)
    assert fleet.feed.at == begin


async def test_a_recording_has_each_event_once_and_no_pause(tmp_path: Path) -> None:
    heard: list[Observation] = []
    fleet = await started(hear=heard.append, recordings=tmp_path)
    await fleet.step()
    await post(fleet, "/api/recording", on=True)
    first = fleet.recordings._recorder.observations  # These have the state at its beginning.
    heard.clear()
    fleet.advance(100)
    await fleet.replay(0.0, None, None)
    present = fleet.feed.present.observations
    await fleet.step()
    await fleet.cut("node-1")  # As a report of the fleet would, which comes at any time.
    assert fleet.feed.present.observations == present + 1
    assert not shown(fleet)["nodes"]["node-1"]["cut"]
    await fleet.close()
    recording = read_recording(fleet.recording())
    recorded = [recording[number] for number in range(first, len(recording))]
    assert msgspec.json.encode(recorded) == msgspec.json.encode(heard)


async def test_a_node_that_fails_in_a_step_ends_the_simulation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    monkeypatch.setattr(sys, "path", list(sys.path))
    request.addfinalizer(lambda: sys.modules.pop(MODULE, None))
    (tmp_path / "own.py").write_text(
        "class Node:\n"
        "    def __init__(self, honest): pass\n"
        "    def deadline(self): return 0.0\n"
        "    def handle(self, event, now): return 1 / 0\n"
    )
    fleet = made()
    fleet.use_own(tmp_path / "own.py")
    fleet.keep_history()
    await fleet.start()
    for go_on in (fleet.step, fleet.step, fleet.run):
        with pytest.raises(LocalError, match=r"ZeroDivisionError.*line 4"):
            await go_on()


async def test_a_picture_that_cannot_be_copied_runs_without_a_way_back(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(timeline, "CHECKPOINT_OBSERVATIONS", 5)
    fleet = made()
    fleet.feed.picture.part.of_a_plug_in = lambda: None
    fleet.keep_history()
    await fleet.start()
    fleet.advance(60)
    await fleet.step()
    with pytest.raises(LocalError, match="cannot go back"):
        await fleet.replay(1.0, None, None)
    assert not fleet.about().past


async def test_invalid_requests_leave_the_clock_alone() -> None:
    with pytest.raises(Unsupported, match="add --control"):
        await made().step()
    fleet = await started()
    before = fleet.about()
    for at, speed in ((None, 0.0), (None, 10_001.0), (float("nan"), 5.0)):
        with pytest.raises(LocalError):
            await fleet.replay(at, True, speed)
    assert fleet.about() == before
