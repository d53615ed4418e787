"""What all scenarios share: whatever a seed breaks, its command is named."""

from __future__ import annotations

import os

import pytest

from nonsuch import registry
from nonsuch.cli.commands.simulate import SEEDS_MAX, scenario
from nonsuch.scenarios.base import play_seed
from nonsuch.sim.world import World

SCENARIOS = [name for network in registry.built_in().values() for name in network.scenarios]

NEW_SEEDS = 10


@pytest.mark.full
@pytest.mark.parametrize("network", SCENARIOS)
def test_seeds_from_the_hash_of_the_commit_pass(network):
    """Each commit tries other seeds, and the same ones in each of its runs."""
    commit = os.environ.get("NONSUCH_TESTS_COMMIT") or pytest.skip(
        "NONSUCH_TESTS_COMMIT is not set"
    )
    first = int(commit, 16) % (SEEDS_MAX - NEW_SEEDS)
    stories = [scenario(network)(seed).run() for seed in range(first, first + NEW_SEEDS)]
    assert len({story.trace_hash for story in stories}) == NEW_SEEDS


@pytest.mark.parametrize("network", SCENARIOS)
def test_what_breaks_says_how_to_see_it_again(
    network: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delattr(World, "_run_actions")
    with pytest.raises(AttributeError) as caught:
        scenario(network)(3).run()
    *_, last = caught.value.__notes__
    assert last == f"repeat it with: nonsuch simulate --network {network} --seed 3"


@pytest.mark.slow
@pytest.mark.parametrize("network", SCENARIOS)
def test_each_scenario_reports_properties_of_its_own(network: str) -> None:
    report = play_seed(scenario(network), 3)
    assert not report.error
    assert len(report.held) >= 2


@pytest.mark.slow
@pytest.mark.parametrize("network", ["pool", "race", "peer", "gossip", "coordinator", "contest"])
def test_a_report_names_cheats_that_were_caught_and_no_honest_node(network: str) -> None:
    reports = (play_seed(scenario(network), seed) for seed in range(40))
    report = next(report for report in reports if report.caught)
    assert all(name.startswith((*report.cheats, "liteminer-liar")) for name in report.caught)
    assert sum("catches" in incident.text for incident in report.incidents) == len(report.caught)


def test_a_fault_without_an_effect_is_not_reported() -> None:
    run = scenario("gossip")(3)
    run.world.run(1)
    for fault in (run.freeze, run.freeze, run.crash, run.crash, run.freeze):
        fault("node-1", 5)
    run.partition({"node-1"}, {"node-1"}, 5)
    assert [incident.fault for incident in run.run_report.incidents] == ["freezes", "crashes"]
