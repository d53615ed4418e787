"""What a program has changed in a module reaches all runs, and nothing else costs its workers."""

import builtins
import calendar
import copyreg
import decimal
import math
import random
import statistics
import textwrap

import cloudpickle
import pytest

from nonsuch import study
from nonsuch.study.changes import members_of
from nonsuch.study.experiments import selfish
from nonsuch.study.finding import find, with_own


def uses_libraries():
    import calendar

    ours = selfish.STRATEGIES, round(math.pi), calendar.mdays, statistics.mean, textwrap.wrap
    return ours, random.gauss, cloudpickle.list_registry_pickle_by_value()


@pytest.mark.parametrize(
    ("place", "name", "value"),
    [
        (math, "pi", 3),
        (builtins, "round", math.floor),
        (calendar, "mdays", []),  # Imported in the function.
        (statistics, "mean", statistics.median),
        (random, "TWOPI", 6),  # Only the library names the next three.
        (textwrap.TextWrapper, "unicode_whitespace_trans", {}),
        (cloudpickle.cloudpickle, "_PICKLE_BY_VALUE_MODULES", {"mine"}),
        (selfish, "STRATEGIES", {**selfish.STRATEGIES, "selfish": study.Strategy}),
        (study.Selfish, "heard", study.Strategy.heard),
    ],
)
def test_a_change_in_any_module_is_noticed(monkeypatch, place, name, value):
    with monkeypatch.context() as patch:
        patch.setattr(place, name, value)
        members = members_of(uses_libraries)
    assert [each.name for each in members if each.differs] == [name]


def test_a_library_that_only_the_parent_has_imported_is_no_change(monkeypatch):
    experiment, _ = with_own(find("selfish"), {"strategy": study.Selfish()})
    with monkeypatch.context() as patch:
        patch.setitem(copyreg.dispatch_table, calendar.Calendar, repr)  # As NumPy does.
        members = members_of(experiment)
    assert not [each for each in members if each.differs]


def test_a_changed_constant_of_ours_holds_in_all_runs(monkeypatch, caplog):
    monkeypatch.setattr(selfish, "DELAY", 200.0)
    experiment = find("selfish")
    experiment.blocks = 500
    revenue, _ = study.run(experiment, attacker=0.3, miners=4, precision=1, processes=2)
    assert revenue["value"] == pytest.approx(0.358, abs=0.005), "0.315 without the change"
    assert "selfish.DELAY is not as in its file" in caplog.text


def test_workers_get_the_precision_of_decimals(caplog):
    class Third(study.Experiment):
        measures = (study.Measure("third"),)

        def run(self, point, seed):
            return study.Run({"third": study.Ratio(float(decimal.Decimal(1) / 3), 1)}, 1)

    with decimal.localcontext(prec=2):
        assert study.run(Third, processes=2)[0]["value"] == 0.33
    assert not caplog.text
