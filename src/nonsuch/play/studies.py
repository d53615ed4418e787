"""A study in a tab: one thread plays it, so it has few points and few runs."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from pathlib import Path

from nonsuch.play.launcher import Setting, Show
from nonsuch.study.experiment import Experiment
from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.study.loading import find
from nonsuch.study.parameter_values import Given, check_name, points_of
from nonsuch.study.runner import FIRST_RUNS, ONE_LOOK, Study
from nonsuch.study.runs import Here, Job
from nonsuch.study.web.fleet import StudyFleet
from nonsuch.text.quantities import parse_number, parse_quantity

REST_SECONDS = 0.06
"""Pause after each run, in which the page gets the plot and can ask for something."""

MINERS = 20
"""A click on a point plays each message between all miners: with 100, a tab needs half a minute."""

_OWN = {
    "precision": Setting(
        "", f"Half the width of the confidence intervals; without it, {FIRST_RUNS} runs"
    ),
    "seed": Setting("1", "The same seed gives the same results"),
}


def study_show(name: str, given: Mapping[str, str], own: Path | None) -> Show:
    """Prepare a study as `study --serve` does. With `own`, it is the class in that file."""
    if own is None:
        check_name(name, EXPERIMENTS, f"there is no experiment {name[:80]!r}")  # Never a file.
    experiment = find(name if own is None else str(own))
    usual = _few_points(experiment) | _OWN
    for key in given if own is None else ():  # The person may have changed the parameters.
        check_name(key, usual, f"{key[:80]!r} is no parameter of {name}")
    settings = {key: each._replace(value=given.get(key, each.value)) for key, each in usual.items()}
    values = {key: Given(each.value, key) for key, each in settings.items() if key not in _OWN}
    jobs = [Job(experiment, point) for point in points_of(experiment, values)]
    seed, precision = parse_number(settings["seed"].value, "seed"), settings["precision"].value
    unit = experiment.measures[0].unit
    study = Study(
        jobs, parse_quantity(precision, "precision", unit) if precision else ONE_LOOK, seed
    )
    fleet = StudyFleet(name if own is None else own.name, jobs, seed)

    async def run() -> None:
        fleet.draw("The first run is being simulated …", {})
        try:
            await asyncio.sleep(REST_SECONDS)
            for progress in study.play(Here(jobs)):
                fleet.tell(progress)
                await asyncio.sleep(REST_SECONDS)
                await fleet.rest()
        except BaseException:
            fleet.draw("The study has stopped before its end.", fleet.feed.drawn.panels)
            raise
        fleet.finish(study.results())

    return Show(fleet, fleet.feed, run, fleet.close, settings)


def _few_points(experiment: Experiment) -> dict[str, Setting]:
    """Three usual values of the parameter that has the most, and the middle one of the others."""
    most = max(experiment.parameters, key=lambda each: len(each.usual), default=None)
    settings = {}
    for each in experiment.parameters:
        first, middle, last = each.usual[0], each.usual[len(each.usual) // 2], each.usual[-1]
        if each.name == "miners" and isinstance(middle, int):
            middle = min(middle, MINERS)
        values = dict.fromkeys((first, middle, last) if each is most else (middle,))
        texts = (value if isinstance(value, str) else f"{value:.15g}" for value in values)
        settings[each.name] = Setting(",".join(texts), each.help)
    return settings
