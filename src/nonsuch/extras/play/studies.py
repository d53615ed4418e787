"""A study in a tab: one thread plays it, so it has few points and few runs."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from pathlib import Path

from nonsuch.extras.play.launcher import Launched, Setting, with_query
from nonsuch.study.experiment import Experiment
from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.study.loading import find_experiment
from nonsuch.study.parameter_values import Given, check_name, points_of
from nonsuch.study.runner import ANY_PRECISION, FIRST_RUNS, Study
from nonsuch.study.runs import LocalRunner, PointJob
from nonsuch.study.web.fleet import StudyFleet
from nonsuch.support.text.quantities import parse_number, parse_quantity

REST_SECONDS = 0.06
"""Pause after each run, in which the page gets the plot and can ask for something."""

MINERS = 20
"""A click on a point plays each message between all miners: with 100, a tab needs half a minute."""

_COMMON = {
    "precision": Setting(
        "", f"Half the width of the confidence intervals; without it, {FIRST_RUNS} runs"
    ),
    "seed": Setting("1", "The same seed gives the same results"),
}


def launch_study(name: str, query: Mapping[str, str], user_file: Path | None) -> Launched:
    """Prepare a study as `study --serve` does. With `user_file`, it is the class in that file."""
    if user_file is None:
        check_name(name, EXPERIMENTS, f"there is no experiment {name[:80]!r}")  # Never a file.
    experiment = find_experiment(name if user_file is None else str(user_file))
    defaults = _small_study_settings(experiment) | _COMMON
    for key in query if user_file is None else ():  # The person may have changed the parameters.
        check_name(key, defaults, f"{key[:80]!r} is no parameter of {name}")
    settings = with_query(defaults, query)
    values = {key: Given(settings[key].value, key) for key in settings if key not in _COMMON}
    jobs = [PointJob(experiment, point) for point in points_of(experiment, values)]
    seed, precision = parse_number(settings["seed"].value, "seed"), settings["precision"].value
    unit = experiment.measures[0].unit
    half_width = parse_quantity(precision, "precision", unit) if precision else ANY_PRECISION
    study = Study(jobs, half_width, seed)
    fleet = StudyFleet(name if user_file is None else user_file.name, jobs, seed)

    async def run() -> None:
        fleet.draw("The first run is being simulated …", {})
        try:
            await asyncio.sleep(REST_SECONDS)
            for progress in study.play(LocalRunner(jobs)):
                fleet.show_progress(progress)
                await asyncio.sleep(REST_SECONDS)
                await fleet.rest()
        except BaseException:
            fleet.draw("The study has stopped before its end.", fleet.feed.drawn.panels)
            raise
        fleet.finish(study.results())

    return Launched(fleet, fleet.feed, run, fleet.close, settings)


def _small_study_settings(experiment: Experiment) -> dict[str, Setting]:
    """Three usual values of the parameter that has the most, and the middle one of the others."""
    most = max(experiment.parameters, key=lambda parameter: len(parameter.usual), default=None)
    settings = {}
    for parameter in experiment.parameters:
        usual = parameter.usual
        first, middle, last = usual[0], usual[len(usual) // 2], usual[-1]
        if parameter.name == "miners" and isinstance(middle, int):
            middle = min(middle, MINERS)
        values = dict.fromkeys((first, middle, last) if parameter is most else (middle,))
        texts = (value if isinstance(value, str) else f"{value:.15g}" for value in values)
        settings[parameter.name] = Setting(",".join(texts), parameter.help)
    return settings
