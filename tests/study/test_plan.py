"""The plan of a history: drawn once, and the same for every engine."""

from __future__ import annotations

import pytest

from nonsuch import LocalError
from nonsuch.study.block_schedule import finds, stream


def test_blocks_come_at_the_interval_and_to_miners_by_their_hash_rates() -> None:
    plan = list(finds(1, 20_000, 600.0, [1, 0, 3, 0]))
    assert plan[-1].seconds / len(plan) == pytest.approx(600, rel=0.03)
    found = [sum(find.node == node for find in plan) for node in range(4)]
    assert found[1] == found[3] == 0, "they have no hash rate"
    assert found[2] / len(plan) == pytest.approx(0.75, abs=0.013)


def test_a_use_of_random_numbers_does_not_change_the_others() -> None:
    assert stream(1, "mining").random() == stream(1, "mining").random()
    assert len({stream(seed, use).random() for seed in (1, 2) for use in ("mining", "links")}) == 4


@pytest.mark.parametrize(
    ("blocks", "interval", "weights", "reason"),
    [
        (-1, 1.0, [1], "blocks is -1"),
        (1, 0.0, [1], "interval is 0"),
        (1, float("nan"), [1], "interval is nan"),
        (1, 1.0, [], "one of them above 0"),
        (1, 1.0, [0, 0], "one of them above 0"),
        (1, 1.0, [2, -1], "at least 0"),
    ],
)
def test_an_impossible_plan_is_refused(blocks, interval, weights, reason) -> None:
    with pytest.raises(LocalError, match=reason):
        finds(1, blocks, interval, weights)
