"""What all scenarios share: whatever a seed breaks, its command is named."""

from __future__ import annotations

import os

import pytest

from nonsuch import registry
from nonsuch.cli.commands.simulate import SEEDS_MAX, scenario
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
    assert last == f"repeat it with: nonsuch simulate --network {network} --first 3 --seeds 1"
