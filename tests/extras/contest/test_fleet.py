"""A simulated contest, and what the lecturer can do to it."""

from __future__ import annotations

from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from tests.fleets.test_simulated import watched


async def test_a_contest_is_directed_and_keeps_its_points_when_it_is_killed(tmp_path: Path) -> None:
    lesson = await watched("contest", 3, tmp_path)
    fleet = lesson.fleet

    def points() -> dict[str, float]:
        return {word: row.points for word, row in lesson.table("people").items()}

    lesson.pass_time(100)
    await fleet.direct("pause", "")
    lesson.pass_time(30)
    before = points()
    assert sum(before.values()) == len(lesson.table("blocks")) > 3
    assert fleet.feed.picture.part.summary().endswith(f"the most points: {max(before.values()):g}.")
    await fleet.kill("contest")
    with pytest.raises(LocalError, match="contest is not running: restart it first"):
        await fleet.direct("begin", "")
    await fleet.restart("contest")
    await fleet.add("miner")
    lesson.pass_time(30)
    assert points() == {**before, "player4": 0}
    assert all(lesson.node(name).linked for name in points())
    with pytest.raises(LocalError, match="there is no person 'eve'"):
        await fleet.direct("mute", "eve")
    await fleet.direct("next", "")
    lesson.pass_time(100)
    assert any(row.tasks[2] for row in lesson.table("people").values())
