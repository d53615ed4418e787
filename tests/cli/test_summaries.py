"""What a terminal says of a network that has nothing to report."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from nonsuch.web.picture import Picture
from nonsuch.web.rows import About
from tests.helpers.parts import simulated_of

FIRST = {
    "pool": "No job is running; 0 miners are connected.",
    "gossip": "No block yet. Estimate: one every 2.0 s, if this machine is not busy.",
    "race": "No race yet: a transaction starts one.",
    "coordinator": "No block yet. Estimate: one every 2.0 s, if this machine is not busy."
    " 0 agents connected.",
    "bitcoin": "The Bitcoin node has not sent a block template yet.",
}
LATER = {
    "pool": r"Job '\w+ pays \w+ \d+': \d+% done at [\d.]+ k?H/s, .* left; 3 miners are connected.",
    "gossip": r"Height \d+: 3 of 3 nodes agree; \d+ of \d+ blocks? stale.",
    "race": r"\d+ races; Node\d won the last.",
    "coordinator": r"\d+ blocks solved; 3 agents connected, \d+ stale answers.",
    "bitcoin": r"Block [\d,]+ is searched by 3 miners at an estimated [\d.]+ k?H/s;"
    r" \d+ shares, \d+ blocks won.",
}


def summary(picture):
    picture.take()
    return picture.part.summary()


@pytest.mark.parametrize("network", FIRST)
async def test_a_summary_says_what_goes_on(network: str, tmp_path: Path) -> None:
    assert summary(Picture(About(network, block_seconds=2.0))) == FIRST[network]
    fleet = simulated_of(network)(3, seed=1, speed=50, recordings=tmp_path)
    await fleet.start()
    if network in ("gossip", "coordinator"):
        assert summary(fleet.feed.picture).startswith("No block yet. On average, one takes ")
    fleet.advance(20 if network == "pool" else 200)
    text = summary(fleet.feed.picture)
    assert re.fullmatch(LATER[network], text), text
