"""Seeds of the coordinator scenario: every one of them is trouble, and a chain that grows on."""

from __future__ import annotations

import functools
import random

import pytest

from nonsuch.networks.coordinator.coordinator import Coordinator
from nonsuch.networks.coordinator.header import ROOT, VERSION, Header, HeaderBlock
from nonsuch.networks.coordinator.scenarios.cheats import CHEATS, solve_header
from nonsuch.networks.coordinator.scenarios.coordinator import (
    Broken,
    CoordinatorScenario,
    CoordinatorStory,
    check_chain,
)
from nonsuch.work.target import Target
from tests.scenarios.histories import hashes_elsewhere

SEEDS = 60
EASY = Target.from_work(8)


@functools.cache
def story(seed: int) -> CoordinatorStory:
    return CoordinatorScenario(seed).run()


@pytest.mark.parametrize("first", range(0, SEEDS, 20))
def test_after_all_trouble_there_is_one_chain_and_it_grows(first: int) -> None:
    stories = [story(seed) for seed in range(first, first + 20)]
    assert all(story.height >= 2 for story in stories)


def test_a_cheat_that_faults_kept_away_is_caught_afterwards() -> None:
    assert story(32661).dropped >= 3


def test_the_seeds_have_something_to_get_over() -> None:
    stories = [story(seed) for seed in range(SEEDS)]
    assert {cheat for story in stories for cheat in story.cheats} == set(CHEATS)
    assert sum(story.stale for story in stories) > 30
    assert all(story.dropped > 0 for story in stories if story.cheats)


@pytest.mark.quick
def test_a_seed_is_one_history_on_every_machine() -> None:
    assert hashes_elsewhere(CoordinatorScenario, [3]) == [story(3).trace_hash]


@pytest.mark.parametrize("method", ["_process_answer", "_broadcast_headers"])
def test_a_coordinator_that_stalls_for_a_while_is_found(
    monkeypatch: pytest.MonkeyPatch, method: str
) -> None:
    works = getattr(Coordinator, method)
    monkeypatch.setattr(Coordinator, method, lambda core, *rest: core.now < 8 or works(core, *rest))
    with pytest.raises(Broken, match=r"no progress .* waits for header"):
        [CoordinatorScenario(seed).run() for seed in range(SEEDS)]


# The judge is code too: it must see what it is there to see.


def chain(length: int = 13) -> list[Header]:
    """A chain, a second a block."""
    headers: list[Header] = []
    rng = random.Random(1)
    for height in range(length):
        parent = HeaderBlock(headers[-1]).id if headers else ROOT
        header = Header.of(VERSION, parent, rng.randbytes(32), 1000 + height, EASY, 0)
        headers.append(solve_header(header))
    return headers


def test_a_chain_is_one() -> None:
    headers = chain()
    ids = check_chain([each.data for each in headers], EASY)
    assert ids == [HeaderBlock(each).id.hex() for each in headers]


@pytest.mark.parametrize(
    ("rule", "fields"),
    [
        ("version", {"version": 5}),
        ("parent", {"parent": bytes(32)}),
        ("work", {"nonce": 0}),
        ("target", {"target": Target.from_work(7)}),
        ("time", {"timestamp": 1005}),
    ],
)
def test_a_block_that_breaks_a_rule_is_seen(rule: str, fields: dict[str, int]) -> None:
    *headers, last = chain()
    names = ("version", "parent", "root", "timestamp", "target", "nonce")
    changed = Header.of(**{**{name: getattr(last, name) for name in names}, **fields})
    if rule == "work":
        changed = next(
            each
            for each in map(changed.with_nonce, range(100))
            if not EASY.admits(HeaderBlock(each).rank)
        )
    else:
        changed = solve_header(changed)
    with pytest.raises(Broken, match=f"height 12 breaks a rule: {rule}"):
        check_chain([each.data for each in [*headers, changed]], EASY)
