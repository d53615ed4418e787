"""The blocks behind a result: the same as in its run, and what each miner did with them."""

from __future__ import annotations

import pytest

from nonsuch import LocalError
from nonsuch.study.block_history import play_history, why_no_history
from nonsuch.study.experiments.doublespend import DoubleSpending
from nonsuch.study.experiments.played import play
from nonsuch.study.experiments.selfish import SelfishMining
from nonsuch.study.loading import built_in
from nonsuch.study.parameter_values import Given, points_of
from tests.study.coin import Coin


def point(experiment, **values):
    given = {name: Given(value, name) for name, value in values.items()}
    (only,) = points_of(experiment, given)
    return only


def test_a_history_has_the_first_blocks_of_the_run():
    selfish = SelfishMining()
    chosen = point(selfish, attacker=0.4, miners=5)
    history = play_history(selfish, chosen, 1_000_003)
    fast = play(selfish.setup(chosen), 1_000_003, 1_000)
    numbers = {block.block: number for number, block in enumerate(history.blocks, 1)}
    parents = [numbers.get(block.parent, 0) for block in history.blocks]
    assert parents == list(fast.parent)[1 : len(parents) + 1]
    assert [block.sent for block in history.blocks[:100]] == list(fast.sent)[1:101]

    assert history.plotters == ["attacker"]
    assert history.shares["attacker"] == pytest.approx(0.4)
    secret = {block.finder for block in history.blocks if block.was_secret}
    assert secret == {"attacker"}
    stale = sum(not block.best for block in history.blocks)
    assert history.run.measures["stale"] == (stale, len(history.blocks))


def test_an_attack_that_fails_is_never_shown():
    attack = DoubleSpending()
    history = play_history(attack, point(attack, attacker=0.1, confirmations=6), 1_000_000)
    kept = [block for block in history.blocks if block.sent is None]
    assert kept
    assert not any(block.best for block in kept)
    assert {block.finder for block in history.blocks} == {"attacker", "others"}


def test_a_history_ends_when_all_have_its_last_block():
    stale = built_in()["stale"]
    history = play_history(stale, point(stale, miners=6, delay=30), 1)
    last = history.blocks[-1].block
    assert sum(getattr(each.fact, "block", "") == last for each in history.reports) == 6


def test_some_points_have_no_history_and_the_reason_is_told():
    stale = built_in()["stale"]
    with pytest.raises(LocalError, match=r"has 1,000 miners, but .* up to 300: choose a point"):
        play_history(stale, point(stale, miners=1000, delay=6), 1)
    with pytest.raises(LocalError, match="coin has no history to show"):
        play_history(Coin(), point(Coin(), chance=0.5), 1)
    without = [name for name, each in built_in().items() if why_no_history(each)]
    assert without == ["propagation", "difficulty", "partition"]
