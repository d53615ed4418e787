"""What a program has changed in a module reaches all runs, and nothing else costs its workers."""

import builtins
import calendar
import copyreg
import decimal
import importlib
import math
import os
import random
import statistics
import sys
import textwrap

import cloudpickle
import pytest

from nonsuch import LocalError, study
from nonsuch.study import code_changes
from nonsuch.study.code_changes import Member, changes_to, state_of, watch
from nonsuch.study.experiments import selfish
from nonsuch.study.loading import find_experiment


@pytest.fixture
def module_of(tmp_path, monkeypatch):
    """Writes a file of the reader, and imports it."""
    names = []

    def module_of(name, text):
        (tmp_path / f"{name}.py").write_text(text, encoding="utf-8")
        names.append(name)
        importlib.invalidate_caches()
        return importlib.import_module(name)

    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    yield module_of
    for name in names:
        sys.modules.pop(name, None)


# What differs.

SETTINGS = """
import contextvars, functools, logging, threading
from random import Random, random
from sys import stderr
class Settings:
    lead = 1
    class Inner:
        lead = 1
TABLE, OBJECT, LIMIT = {"chances": [0.2]}, Settings(), 3
LOCK, LOG, RNG, LOCAL = threading.Lock(), logging.getLogger("mine"), Random(), threading.local()
VARIABLE = contextvars.ContextVar("lead", default=1)
@functools.cache
def double(number):
    return 2 * number
def chance(lead=1):
    return TABLE, OBJECT, random, stderr, (LIMIT for _ in TABLE)
"""


@pytest.mark.parametrize(
    ("change", "name"),
    [
        ("TABLE['chances'][0] = 0.5", "settings.TABLE"),
        ("OBJECT.chance = 0.5", "settings.OBJECT"),
        ("LIMIT = None", "settings.LIMIT"),
        ("LIMIT = 3.0", "settings.LIMIT"),
        ("del LIMIT", "settings.LIMIT"),
        ("NEW = None", "settings.NEW"),
        ("RNG = None", "settings.RNG"),
        ("LOCAL.lead = 2", "settings.LOCAL"),
        ("VARIABLE.set(2)", "settings.VARIABLE"),
        ("Settings.lead = 2", "Settings.lead"),
        ("Settings.Inner.lead = 2", "Settings.Inner.lead"),
        ("chance.value = 0.25", "settings.chance"),
        ("double.value = 0.25", "settings.double"),
        ("chance.__defaults__ = (2,)", "settings.chance"),
        ("def chance(lead=1): pass", "settings.chance"),
    ],
)
def test_any_change_in_a_module_of_the_reader_is_refused(module_of, change, name):
    settings, imported = module_of("settings", SETTINGS), state_of(["settings"])
    exec(change, vars(settings))
    with pytest.raises(LocalError, match=f"^{name} is not as in its file"):
        list(changes_to(imported))


@pytest.mark.parametrize(
    "use",
    [
        "random(), RNG.random(), double(2), LOCK.acquire(), LOG.info('begun')",
        SETTINGS[SETTINGS.index("def chance") :],  # %autoreload compiles a function alone.
    ],
)
def test_the_use_of_a_module_and_moved_lines_are_no_change(module_of, use):
    settings, imported = module_of("settings", SETTINGS), state_of(["settings"])
    exec(use, vars(settings))
    assert not list(changes_to(imported))


def test_a_function_that_a_reload_has_left_is_only_watched(module_of):
    settings = module_of("settings", "def old(): pass")
    importlib.reload(module_of("settings", "def new(): pass"))
    old = vars(settings).pop("old")
    imported, settings.old = state_of(["settings"]), old
    assert [member.path for member in changes_to(imported)] == ["old"]


def test_data_that_is_too_large_to_compare_counts_as_changed(module_of, monkeypatch):
    monkeypatch.setattr(code_changes, "PARTS_MAX", 50)
    module_of("settings", "TABLE = list(range(100))")
    with monkeypatch.context() as worker:
        worker.setattr("os.getpid", lambda: 0)
        imported = state_of(["settings"])
    with pytest.raises(LocalError, match="TABLE is not as in its file"):
        list(changes_to(imported))


@pytest.mark.parametrize(
    ("place", "name", "value"),
    [
        (math, "pi", 3),
        (builtins, "round", math.floor),
        (calendar, "mdays", []),
        (statistics, "mean", statistics.median),
        (random, "TWOPI", 6),
        (textwrap.TextWrapper, "unicode_whitespace_trans", {}),
        (cloudpickle.cloudpickle, "_PICKLE_BY_VALUE_MODULES", {"mine"}),
        (selfish, "STRATEGIES", {**selfish.STRATEGIES, "selfish": study.Strategy}),
        (study.Selfish, "heard", study.Strategy.heard),
        (study.Selfish, "found", lambda _self, _block: None),
    ],
)
def test_a_change_in_any_other_module_is_watched(monkeypatch, place, name, value):
    is_class = isinstance(place, type)
    imported = state_of([place.__module__ if is_class else place.__name__])
    with monkeypatch.context() as patch:
        patch.setattr(place, name, value)
        paths = [member.path for member in changes_to(imported)]
    assert paths == [f"{place.__name__}.{name}" if is_class else name]


def test_a_library_that_only_the_parent_has_imported_is_no_change(monkeypatch):
    imported = state_of(["copyreg"])
    monkeypatch.setitem(copyreg.dispatch_table, calendar.Calendar, repr)  # As NumPy does.
    assert not list(changes_to(imported))


LIBRARY = """
RATE, OTHER = 1, 2
def rate():
    return RATE
class Base:
    rate = 1
class Child(Base):
    pass
"""


@pytest.mark.parametrize(
    ("path", "reading"),
    [
        ("RATE", "library.rate()"),
        ("RATE", "getattr(library, 'rate'.upper())"),
        ("RATE", "vars(library)['RATE']"),
        ("RATE", "eval('RATE', vars(library))"),
        ("ADDED", "getattr(library, 'ADDED', 1)"),
        ("Base.rate", "library.Child().rate"),
        ("Base.added", "getattr(library.Child, 'added', 1)"),
    ],
)
def test_a_watched_member_is_noted_in_whatever_way_it_is_looked_up(module_of, path, reading):
    names, used = {"library": module_of("library", LIBRARY)}, set()
    read = eval(f"lambda: {reading}", names)
    for _ in range(100):  # Python then remembers where it has found the name.
        read()
    watch(member := Member("library", path, b"of the parent"), used.add)
    assert (names["library"].OTHER, used) == (2, set())
    assert (read(), used) == (1, {member})


# Whole studies.

RARE = """
import calendar, os
from nonsuch import study

class Rare(study.Experiment):
    measures = study.Measure("value"), study.Measure("process")

    def run(self, point, seed):
        value = {reading} if seed % 10 == 7 else 0
        return study.Run(dict(value=study.Ratio(value, 1), process=study.Ratio(os.getpid(), 1)), 1)
"""


@pytest.mark.parametrize(
    ("reading", "name"),
    [
        ("getattr(calendar, 'mdays')[1]", "calendar.mdays"),
        ("__import__('colorsys').ONE_THIRD", "colorsys.ONE_THIRD"),
        ("max(vars(__import__('late')).get('LEADS'))", "late.LEADS"),
    ],
)
def test_a_change_that_one_seed_of_ten_shows_gives_the_table_of_one_process(
    module_of, monkeypatch, caplog, reading, name
):
    module_of("late", "LEADS = [0]").LEADS.append(50)
    monkeypatch.setattr(calendar, "mdays", [0, 50])
    monkeypatch.setattr("colorsys.ONE_THIRD", 50)
    rare = module_of("rare", RARE.format(reading=reading)).Rare
    one, two = (study.run(rare, precision=99, processes=count)[0] for count in (1, 2))
    assert (two, two["value"]) == (one, 5)
    assert f"runs in one: {name} is not as in its file" in caplog.text


def test_an_ordinary_experiment_runs_in_workers_though_a_library_has_changed(
    module_of, monkeypatch, caplog
):
    pytest.importorskip("numpy")
    text = f"{SETTINGS}import numpy\nARRAY, DICE = numpy.ones(9), numpy.random.default_rng()"
    settings = module_of("settings", text)
    settings.double(2), settings.RNG.random(), settings.DICE.random()
    monkeypatch.setattr(calendar, "mdays", [])
    reading = "__import__('settings').ARRAY.sum() + __import__('settings').double(3)"
    rare = module_of("rare", RARE.format(reading=reading)).Rare
    value, process = study.run(rare, precision=99, processes=2)
    assert (value["value"], caplog.text) == (1.5, "")
    assert process["value"] != os.getpid()


@pytest.mark.parametrize(
    "use",
    [
        "numpy.random.default_rng(seed).integers(1, 2)",
        "numpy.arange(5, dtype='int16').clip(1, 3)[0]",
        "numpy.fft.fft([1, 0])[0].real",
    ],
)
def test_what_numpy_has_cached_in_the_parent_is_no_change(module_of, caplog, use):
    numpy = pytest.importorskip("numpy")
    eval(use, {"numpy": numpy, "seed": 0})
    numpy.arange(5, dtype="uint16").clip(1, 3)
    # The workers watch NumPy from their start, and import its submodules in a run.
    rare = module_of("rare", "import numpy\n" + RARE.format(reading=f"float({use})")).Rare
    value, process = study.run(rare, precision=99, processes=2)
    assert (value["value"], caplog.text) == (0.1, "")
    assert process["value"] != os.getpid()


LEAD = 0.25


def test_a_class_that_is_sent_without_its_module_cannot_search_its_globals(caplog):
    class Searching(study.Experiment):
        measures = (study.Measure("lead"),)

        def run(self, point, seed):
            return study.Run({"lead": study.Ratio(globals().get("LEAD", 0), 1)}, 1)

    assert study.run(Searching, processes=2)[0]["value"] == LEAD
    assert "Searching.run calls globals(): move it to a module" in caplog.text


def test_a_changed_constant_of_ours_holds_in_all_runs(monkeypatch, caplog):
    monkeypatch.setattr(selfish, "DELAY", 200.0)
    experiment = find_experiment("selfish")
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
