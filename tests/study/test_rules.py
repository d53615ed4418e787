"""Difficulty rules: each by the vectors of a chain that uses it, and all of them by name."""

from __future__ import annotations

import json
from pathlib import Path
from typing import NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nonsuch.errors import LocalError
from nonsuch.study.retargeting.rules import RULES, Digishield, Lwma, Sma, rule
from nonsuch.work.target import Target

DATA = Path(__file__).parents[1] / "data"
VECTORS = json.loads((DATA / "study.json").read_text())["lwma"]
OUTSIDE = json.loads((DATA / "difficulty.json").read_text())
ZCASH_LIMIT = Target(2**243 - 1)
LIMIT = Target(2**244 - 1)


class Block(NamedTuple):
    timestamp: int
    target: Target


def test_lwma_adjusts_as_the_tests_of_susucoin_say():
    lwma, start = Lwma(LIMIT, spacing_seconds=120), Target(2**240 - 1)
    chain = [Block(1_269_211_443, Target.from_bits(start.bits))]
    after = chain[0].target
    for intervals, expected in VECTORS:
        for seconds in intervals:
            chain.append(Block(chain[-1].timestamp + seconds, after))
            if len(chain) > 61:
                after = lwma.next_target(len(chain), chain.__getitem__)
        assert f"{after.bits:08x}" == expected


@given(st.lists(st.integers(-(2**40), 2**40), min_size=4, max_size=4), st.integers(1, 2**244 - 1))
def test_lwma_has_a_next_target_whatever_the_timestamps(timestamps, value):
    chain = [Block(each, Target(value)) for each in timestamps]
    assert 1 <= Lwma(LIMIT, window=3).next_target(4, chain.__getitem__).value <= LIMIT.value


def test_lwma_begins_at_the_limit_until_it_has_a_window_of_intervals():
    chain = [Block(600 * height, Target(2**230)) for height in range(61)]
    lwma = Lwma(LIMIT)
    assert lwma.next_target(60, chain.__getitem__).bits == LIMIT.bits
    assert lwma.next_target(61, chain.__getitem__).value == pytest.approx(2**230, rel=1e-4)


def target_of(bits: str) -> Target:
    return Target.from_bits(int(bits, 16))


def test_digishield_gives_the_bits_of_real_zcash_blocks():
    chain = [Block(timestamp, target_of(bits)) for timestamp, bits in OUTSIDE["zcash_headers"]]
    digishield = Digishield(ZCASH_LIMIT, spacing_seconds=75)
    found = [digishield.next_target(height, chain.__getitem__) for height in range(28, 32)]
    assert found == [each.target for each in chain[28:]]


@pytest.mark.parametrize(("spacing", "average", "seconds", "expected"), OUTSIDE["digishield"])
def test_digishield_adjusts_as_the_tests_of_zcash_say(spacing, average, seconds, expected):
    chain = [Block(each, target_of(average)) for each in [0] * 11 + [seconds] * 17]
    found = Digishield(ZCASH_LIMIT, spacing).next_target(28, chain.__getitem__)
    assert f"{found.bits:08x}" == expected


def test_sma_adjusts_as_the_tests_of_bitcoin_abc_say():
    sma, after = Sma(Target(2**224 - 1)), target_of("1c0fffff")
    chain = [Block(1_269_211_443 + 600 * height, after) for height in range(2_050)]
    for blocks, seconds, expected in OUTSIDE["sma"]:
        for _ in range(blocks):
            chain.append(Block(chain[-1].timestamp + seconds, after))
            after = sma.next_target(len(chain), chain.__getitem__)
        assert f"{after.bits:08x}" == expected


def test_of_two_blocks_with_the_same_timestamp_sma_takes_the_one_that_bitcoin_abc_takes():
    # By GetSuitableBlock, the timestamps 1, 1, 0 end the window at the second of the three blocks.
    # A stable sort would end it at the first, and the window would have 143 blocks.
    timestamps = [600 * height for height in range(144)] + [87_000, 87_000, 86_999]
    chain = [Block(each, target_of("1c0fffff")) for each in timestamps]
    assert Sma(LIMIT).next_target(147, chain.__getitem__) == target_of("1c0fffff")


@pytest.mark.parametrize(("name", "needed"), [("digishield", 18), ("sma", 147)])
def test_a_rule_begins_at_the_limit_until_it_has_its_window(name, needed):
    chain = {height: Block(600 * height, Target(2**230)) for height in range(needed)}
    chosen = rule(name, LIMIT, LIMIT, 600)
    assert chosen.next_target(needed - 1, chain.__getitem__).bits == LIMIT.bits
    assert chosen.next_target(needed, chain.__getitem__).value == pytest.approx(2**230, rel=0.1)


@pytest.mark.parametrize("name", ["digishield", "sma"])
@given(
    timestamps=st.lists(st.integers(-(2**40), 2**40), min_size=7, max_size=7),
    value=st.sampled_from([1, 2**200, 2**256 - 1]),
)
def test_a_rule_has_a_next_target_whatever_the_timestamps(name, timestamps, value):
    chain = [Block(each, Target(value)) for each in timestamps * 21]
    found = rule(name, LIMIT, LIMIT, 600).next_target(147, chain.__getitem__)
    assert 1 <= found.value <= LIMIT.value


@pytest.mark.parametrize("name", RULES)
def test_every_rule_keeps_the_target_of_a_chain_that_is_on_time(name):
    start = Target.from_bits(0x1A7FFFFF)
    chain = [Block(600 * height, start) for height in range(2017)]
    found = rule(name, LIMIT, start, 600).next_target(2017, chain.__getitem__)
    assert found.value == pytest.approx(start.value, rel=1e-4)


def test_impossible_rules_are_refused():
    with pytest.raises(LocalError, match="choose from bitcoin, asert, lwma, digishield, sma"):
        rule("gravity", LIMIT, LIMIT, 600)
    with pytest.raises(LocalError, match="a window of at least 1 block"):
        Lwma(LIMIT, window=0)
    for name in ("digishield", "sma"):
        with pytest.raises(LocalError, match="a spacing is 0"):
            rule(name, LIMIT, LIMIT, 0)
