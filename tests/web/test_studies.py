"""The dashboard of a study: its plot grows, and a point opens the blocks of one of its runs."""

from __future__ import annotations

import asyncio
import json

import pytest

from nonsuch import LocalError
from nonsuch.study.experiments.selfish import SelfishMining
from nonsuch.study.parameter_values import Given, points_of
from nonsuch.study.runs import PointJob
from nonsuch.study.web.fleet import StudyFleet
from nonsuch.study.web.plot import StudyPlot
from tests.study.coin import Coin


def _jobs(experiment, **values):
    given = {name: Given(value, name) for name, value in values.items()}
    return [PointJob(experiment, point) for point in points_of(experiment, given)]


def _fleet(jobs):
    return StudyFleet(jobs[0].experiment.name, jobs, 1)


def _picture(fleet):
    return json.loads(fleet.feed.whole())["set"]


def test_a_point_has_a_mark_as_soon_as_it_has_two_runs():
    jobs = _jobs(Coin(), chance=[0.2, 0.5], side=["heads", "tails"])
    plot = StudyPlot(jobs, 1)
    assert plot.names[:2] == ["chance 0.2, side heads", "chance 0.2, side tails"]
    runs = [[jobs[0].experiment.run(job.point, seed) for seed in range(4)] for job in jobs]
    assert plot.panels([runs[0][:1], [], [], []]) == {}
    first = plot.panels([runs[0][:2], [], [], []])["wins"]
    assert [mark.point for mark in first.marks] == [0]
    later = plot.panels(runs)["wins"]
    assert [(mark.point, mark.series) for mark in later.marks] == [(0, 0), (2, 0), (1, 1), (3, 1)]
    assert (later.series, len(later.lines)) == (first.series, 2)
    assert all(mark.low <= mark.y <= mark.high for mark in later.marks)


async def test_a_run_is_shown_beside_the_plot_and_can_be_watched_again():
    fleet = _fleet(_jobs(SelfishMining(), attacker=0.4, miners=5))
    fleet.draw("one point", {})
    assert "300 blocks of seed 1000002" in await fleet.play(0, 2)
    shown = _picture(fleet)
    assert shown["study"]["study"]["state"] == "one point"
    assert shown["history"]["study"]["command"].endswith(" --history 1000002 --serve")
    assert len(shown["blocks"]) == 301
    assert shown["nodes"]["attacker"]["share_expected"] == pytest.approx(0.4)

    # Before the attacker has shown its first block, the others have another best chain.
    sent = [row for row in shown["blocks"].values() if row["sent"]]
    first = min(sent, key=lambda row: row["at"])
    assert (first["miner"], first["secret"]) == ("attacker", False)
    await fleet.replay((first["at"] + first["sent"]) / 2, None, None)
    before = _picture(fleet)
    assert before["blocks"][first["id"]]["secret"]
    assert not before["blocks"][first["id"]]["best"]
    assert before["study"] == shown["study"]

    fleet.draw("two points", {})  # The study goes on meanwhile.
    assert _picture(fleet)["study"]["study"]["state"] == "two points"
    await fleet.close()


async def test_only_one_run_is_played_at_a_time():
    fleet = _fleet(_jobs(SelfishMining(), attacker=0.4, miners=2))
    first = asyncio.create_task(fleet.play(0, 0))
    await asyncio.sleep(0)
    with pytest.raises(LocalError, match="another run is being simulated"):
        await fleet.play(0, 1)
    await first
    with pytest.raises(LocalError, match="there is no point 1"):
        await fleet.play(1, 0)
    await fleet.close()


async def test_a_reader_who_waits_for_a_run_is_answered_when_the_dashboard_stops():
    fleet = _fleet(_jobs(SelfishMining(), attacker=0.4, miners=2))
    waiting = asyncio.create_task(fleet.play(0, 0))
    await asyncio.sleep(0)
    await fleet.close()
    with pytest.raises(LocalError, match="this dashboard is stopping"):
        await waiting


async def test_a_study_without_a_history_says_why():
    fleet = _fleet(_jobs(Coin(), chance=0.5))
    fleet.draw("", {})
    assert "coin has no history" in _picture(fleet)["study"]["study"]["why_not"]
    with pytest.raises(LocalError, match="coin has no history"):
        await fleet.play(0, 0)
    with pytest.raises(LocalError, match="choose a point of the plot first"):
        await fleet.replay(None, False, None)
