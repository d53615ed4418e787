"""The built-in experiments agree with theory, and a reader's attack takes fifteen lines."""

from __future__ import annotations

from importlib import import_module

import pytest

from nonsuch.errors import LocalError
from nonsuch.study import fast_engine, run, world_engine
from nonsuch.study.experiment import Experiment, Point, Theory
from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.study.experiments.played import Played, play
from nonsuch.study.experiments.selfish import SelfishMining
from nonsuch.study.parameter_values import points_of
from nonsuch.study.statistics import distance, estimate
from nonsuch.study.strategies import Selfish, Strategy
from nonsuch.study.table import best_estimate

RUNS = 4
Z_MAX = 4


def made(name: str) -> Experiment:
    module, _, chosen = EXPERIMENTS[name].partition(":")
    return shortened(getattr(import_module(module), chosen)())


def shortened(experiment: Experiment) -> Experiment:
    """Runs of a tenth of a second."""
    if isinstance(experiment, Played):
        experiment.blocks = 20_000
    return experiment


def usual(experiment: Experiment, **chosen: float | str) -> Point:
    """The middle one of the values that the experiment plays if a reader chooses none."""
    values = {each.name: each.usual[len(each.usual) // 2] for each in experiment.parameters}
    point = experiment.points_for(Point(values | chosen))[0]
    experiment.check(point)
    return point


def distances(experiment: Experiment, point: Point, seed: int = 100) -> dict[str, float | None]:
    """How many standard deviations each measure is from theory."""
    runs = [experiment.run(point, seed + each) for each in range(RUNS)]
    found = {}
    scales = {each.name: each.scale for each in experiment.measures}
    for name, theory in experiment.theory(point).items():
        measured = estimate([run.measures[name] for run in runs])
        assert measured is not None
        found[name] = distance(measured.times(scales[name]), theory)
    return found


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_an_experiment_agrees_with_theory(name):
    experiment = made(name)
    assert experiment.name == name
    exact = {"rule": "asert"} if name == "difficulty" else {}
    found = distances(experiment, usual(experiment, **exact))
    assert set(found) == {each.name for each in experiment.measures}
    assert all(z is None or abs(z) < Z_MAX for z in found.values()), found


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_every_usual_point_is_possible_and_has_a_theory(name):
    experiment = made(name)
    for point in points_of(experiment, {}):
        assert all(theory.holds for theory in experiment.theory(point).values())


class OneAhead(Strategy):
    """Hides a single block, and shows it with the next one, or when others find a block."""

    hidden = None
    races = False

    def found(self, block: int) -> None:
        self.tip = block
        if self.hidden is None and not self.races:
            self.hidden = block
        else:
            self.view.send([block])  # With its parent, if others lack it.
            self.hidden, self.races = None, False

    def heard(self, block: int) -> None:
        if self.view.height(block) > self.view.height(self.tip):
            self.tip, self.races = block, False
        elif self.hidden is not None:
            self.view.send([self.hidden])
            self.hidden, self.races = None, True


@pytest.mark.parametrize("gamma", [0, 1])
def test_a_reader_plays_an_attack_of_fifteen_lines(gamma):
    experiment = shortened(SelfishMining(OneAhead))
    point = usual(experiment, attacker=0.3, gamma=float(gamma))
    runs = [experiment.run(point, seed) for seed in range(RUNS)]
    measured = estimate([run.measures["revenue"] for run in runs])
    # By hand: what one attack earns, from the first hidden block on. It ends after one more block
    # of the attacker, or in a race that the next block decides.
    share, honest, heard = 0.3, 0.7, gamma * 0.99
    own = share * (2 * share + honest * (2 * share + honest * heard))
    others = honest + share * honest * honest * (2 - heard)
    expected = own / (own + others)
    assert abs(measured.value - expected) < 4 * measured.error
    assert experiment.name == "OneAhead"
    assert expected < experiment.theory(point)["revenue"].value


def test_an_attacker_that_follows_the_rules_is_paid_for_what_it_finds():
    experiment = made("selfish")
    experiment.blocks = 2_000
    point = usual(experiment, strategy="honest")
    run = experiment.run(point, 1)
    own, chain = run.measures["revenue"]
    assert (own / chain, run.measures["stale"].part) == (run.luck.found, 0)
    expected = {name: theory.value for name, theory in experiment.theory(point).items()}
    assert expected == {"revenue": point["attacker"], "stale": 0}


@pytest.mark.parametrize(
    ("experiment", "chosen"),
    [
        (made("stale"), {"delay": 300.0}),
        (SelfishMining(OneAhead), {"miners": 8, "attacker": 0.4}),
        (made("selfish"), {"miners": 8, "attacker": 0.4, "strategy": "trail-stubborn"}),
        (made("selfish"), {"miners": 8, "attacker": 0.4, "strategy": "optimal"}),
        (made("doublespend"), {"confirmations": 1}),
        (made("shares"), {"delay": 300.0}),
        (made("eclipse"), {"confirmations": 1}),
        (made("pools"), {"delay": 300.0}),
    ],
    ids=lambda each: getattr(each, "name", ""),
)
def test_the_products_own_miners_play_the_same_run(experiment, chosen):
    point = usual(experiment, **chosen)
    fast, judged = (
        play(experiment.setup(point), 7, 300, each)
        for each in (fast_engine.play, world_engine.play)
    )
    assert list(fast.parent) == list(judged.parent)
    assert max(fast.height) < 300, "some blocks were stale"


def test_the_limit_of_all_strategies_is_not_below_the_optimal_one():
    point = usual(made("selfish"), attacker=0.45, gamma=0.0, strategy="trail-stubborn")
    limit = made("selfish").theory(point)["revenue"]
    assert limit.value == pytest.approx(0.67006, abs=0.000005)


@pytest.mark.parametrize(("gamma", "selfish"), [(0.0, 0.65177), (1.0, 0.70885)])
def test_the_optimal_strategy_gets_the_limit(gamma, selfish):
    experiment = made("selfish")
    point = usual(experiment, attacker=0.45, gamma=gamma, strategy="optimal")
    runs = [experiment.run(point, seed) for seed in range(8)]
    measured = best_estimate(runs, experiment.measures[0])
    assert abs(distance(measured, experiment.theory(point)["revenue"])) < Z_MAX
    assert measured.low > selfish


@pytest.mark.parametrize("own", [None, Selfish], ids=["built in", "of a reader"])
def test_a_run_goes_on_until_the_hidden_blocks_are_published(own):
    # Otherwise these short runs would give the attacker a tenth of the chain less.
    experiment = SelfishMining(own)
    experiment.blocks = 50
    point = usual(experiment, attacker=0.45, gamma=0.0, miners=1)
    runs = [experiment.run(point, seed).measures["revenue"] for seed in range(500)]
    assert abs(distance(estimate(runs), Theory(0.65177))) < Z_MAX


def test_the_note_names_the_gamma_that_is_played():
    experiment = made("selfish")
    experiment.blocks = 100
    rows = run(experiment, attacker=0.3, gamma=[0, 0.6], precision=1, processes=1)
    assert ["simulated" in row["note"] for row in rows] == [False, False, True, True]
    assert rows[2]["note"].endswith("; gamma 0.6 is simulated as 0.594 with --miners 100")


def test_the_last_attack_of_a_run_counts_too():
    # In runs as short as an attack, all attacks that end are successes.
    experiment = made("doublespend")
    experiment.blocks = 60
    point = usual(experiment, attacker=0.4, confirmations=1)
    runs = [experiment.run(point, seed).measures["success"] for seed in range(1_000)]
    assert abs(distance(estimate(runs), experiment.theory(point)["success"])) < 4


def test_runs_without_a_lost_block_do_not_contradict_a_rare_loss():
    experiment = made("partition")
    point = usual(experiment, duration=1.0)
    runs = [experiment.run(point, seed).measures["lost"] for seed in range(RUNS)]
    measured, expected = estimate(runs), experiment.theory(point)["lost"]
    assert measured.value == 0 < expected.value < measured.high
    assert abs(distance(measured, expected)) < 1


def test_only_the_world_plays_lost_messages():
    experiment = made("stale")
    experiment.blocks = 150
    lossy = {"miners": 2, "delay": 6.0, "loss": 0.9}
    with pytest.raises(LocalError, match="only --engine world can simulate lost messages"):
        usual(experiment, **lossy)
    point = usual(experiment, engine="world", **lossy)
    stale, theory = experiment.run(point, 1).measures["stale"], experiment.theory(point)["stale"]
    assert stale.part / stale.whole > 10 * theory.value
    assert not theory.holds


def test_a_stubborn_miner_never_beats_the_optimal_one():
    experiment = made("selfish")
    point = usual(experiment, strategy="lead-stubborn", attacker=0.35, gamma=0.9)
    assert distances(experiment, point) == {"revenue": 0.0}


def test_fewer_links_and_larger_blocks_are_slower(monkeypatch):
    monkeypatch.setattr("nonsuch.study.experiments.propagation.LINKS", 20_000)
    experiment = made("propagation")
    point = usual(experiment, nodes=100, links=8, size=1e5, bandwidth=1e6)
    assert set(distances(experiment, point).values()) == {0.0}


@pytest.mark.parametrize(
    ("name", "chosen", "measure", "reason"),
    [
        ("stale", {"delay": 3_000.0}, "stale", "up to a delay of 2 block intervals"),
        (
            "difficulty",
            {"rule": "bitcoin", "step": 4.0},
            "ahead",
            "the largest change is just enough",
        ),
        ("difficulty", {"rule": "lwma"}, "interval", "measured, not proved"),
        ("shares", {"delay": 60.0}, "paid", "first order in the delay"),
        ("shares", {"delay": 61.0}, "paid", "a delay of at most 0.1 block intervals"),
        ("shares", {"delay": 600.0}, "dry", "a delay of at most 0.1 block intervals"),
        ("selfish", {"strategy": "optimal"}, "revenue", "if each race is independent"),
    ],
)
def test_theory_says_where_it_is_not_exact(name, chosen, measure, reason):
    experiment = made(name)
    found = experiment.theory(usual(experiment, **chosen))[measure]
    assert not found.holds or found.bound == "about"
    assert reason in found.why


@pytest.mark.parametrize(
    ("name", "chosen", "reason"),
    [
        ("eclipse", {"attacker": 0.6, "victim": 0.4}, "have 1 of the hash rate together"),
        ("partition", {"duration": 1e6, "interval": 1.0}, "choose a shorter --duration"),
        ("propagation", {"nodes": 5_000}, "choose fewer --links"),
    ],
)
def test_impossible_points_are_refused(name, chosen, reason):
    with pytest.raises(LocalError, match=reason):
        usual(made(name), **chosen)
