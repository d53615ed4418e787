"""Difficulties and the targets that they stand for."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.difficulty import (
    DIFFICULTY_MAX,
    DIFFICULTY_MIN,
    bdiff_target,
    pdiff_target,
    plain_digits,
    read_difficulty,
    share_difficulty,
)
from nonsuch.work.target import TARGET_MAX, Target

JOBS = json.loads((Path(__file__).parents[3] / "data" / "stratum.json").read_text("utf-8"))["jobs"]


def test_a_miner_that_rounds_the_target_of_difficulty_1_is_accepted() -> None:
    rank = 1 << 224
    assert pdiff_target(1).admits(rank)
    assert not bdiff_target(1).admits(rank)
    assert not pdiff_target(1).admits(rank + 1)


def test_a_real_share_has_the_difficulty_that_the_node_computed() -> None:
    rank = int(JOBS[1]["hash"], 16)
    difficulty = share_difficulty(rank)
    assert difficulty == JOBS[1]["difficulty"]
    assert pdiff_target(difficulty).admits(rank)
    assert not pdiff_target(difficulty * 1.001).admits(rank)


def test_the_lowest_difficulty_admits_every_hash_and_the_highest_almost_none() -> None:
    assert pdiff_target(DIFFICULTY_MIN) == Target(TARGET_MAX)
    assert bdiff_target(DIFFICULTY_MAX) == pdiff_target(DIFFICULTY_MAX) == Target(1)
    assert share_difficulty(0) == DIFFICULTY_MAX
    # What `getblockchaininfo` of Bitcoin Core shows on regtest.
    regtest = share_difficulty(Target.from_bits(0x207FFFFF).value)
    assert regtest == pytest.approx(4.656542373906925e-10, rel=1e-15)


@pytest.mark.parametrize("difficulty", [0, -1, float("inf"), float("nan"), 2 * DIFFICULTY_MAX])
def test_an_impossible_difficulty_is_an_error(difficulty: float) -> None:
    for target in (bdiff_target, pdiff_target):
        with pytest.raises(LocalError):
            target(difficulty)
    assert read_difficulty(difficulty) is None


@pytest.mark.parametrize(
    ("number", "digits"),
    [(42.0, "42"), (0.0001, "0.0001"), (1e-9, "0.000000001"), (2.0**70, str(2**70)), (0.5, "0.5")],
)
def test_devices_get_a_difficulty_in_plain_digits(number: float, digits: str) -> None:
    assert plain_digits(number) == digits
    assert read_difficulty(digits) == number


@pytest.mark.parametrize(
    ("text", "difficulty"),
    [
        ("512", 512),
        (".001", 0.001),
        ("1e-4", 0.0001),
        ("1e-30", DIFFICULTY_MIN),
        ("0", None),
        ("1e999", None),
        ("-1", None),
        ("nan", None),
        ("1_000", 1000),
        ("1,000", 1000),
        ("12 500.5", 12500.5),
        ("1'000'000", 1_000_000),
        ("0,001", 0.001),
        ("1,00", None),
        (" 512 ", 512),
        ("16k", 16_000),
        ("4.29 G", 4.29e9),
        ("", None),
    ],
)
def test_people_write_a_difficulty_as_they_like(text: str, difficulty: float | None) -> None:
    assert read_difficulty(text) == difficulty
