"""The page "How it works" names real tests and messages, and its numbers follow from the code."""

import re
import runpy
from typing import get_args

import pytest

from nonsuch.networks.pool.heartbeats import BEATS_A_LEASE
from nonsuch.networks.pool.messages import Message
from nonsuch.networks.pool.server.audit_policy import UNAUDITED_MAX
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.shares import SHARES_EXPECTED, shares_least
from tests.manual.test_readme import ROOT

DOCS = ROOT / "docs"
PAGE = (DOCS / "how-it-works.md").read_text(encoding="utf-8")
SCRIPT = runpy.run_path(str(DOCS / "diagrams.py"))


@pytest.mark.parametrize("name", SCRIPT["DIAGRAMS"])
def test_a_diagram_is_current_and_shows_messages_of_the_protocol(name):
    diagram, path = SCRIPT["DIAGRAMS"][name], f"pictures/sequence-{name}.svg"
    assert f"]({path})" in PAGE
    picture = (DOCS / path).read_text(encoding="utf-8")
    assert picture == SCRIPT["svg_of"](diagram), "run python docs/diagrams.py"
    shown = set(re.findall(r" > [^:]+: (\w+):", diagram))
    assert {"lease"} <= shown <= {kind.__struct_config__.tag for kind in get_args(Message)}


def test_each_guarantee_names_a_test_that_exists():
    table = PAGE.partition("## What is guaranteed")[2].partition("\n## ")[0]
    tests = re.findall(r"\[([\w ]+)\]\((\S+\.py)\) \|$", table, re.MULTILINE)
    assert len(tests) == table.count("\n| ") - 1 > 0
    for name, path in tests:
        assert f"def test_{name.replace(' ', '_')}(" in (DOCS / path).read_text(encoding="utf-8")


def test_the_numbers_are_those_of_the_pool():
    settings = PoolSettings()
    for text in (
        f"| {settings.shard_seconds:g} s per shard |",
        f"| {settings.lease_seconds:g} s of silence |",
        f"| {SHARES_EXPECTED} shares per shard |",
        f"| {shares_least(SHARES_EXPECTED)} shares at least |",
        f"| {UNAUDITED_MAX} shards without an audit |",
    ):
        assert text in PAGE
    assert settings.lease_seconds / BEATS_A_LEASE == 1, "a heartbeat every second"
