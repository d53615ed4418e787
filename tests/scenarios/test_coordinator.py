"""Seeds of the coordinator scenario: every one of them is trouble, and a chain that grows on."""

from __future__ import annotations

import functools
import random

import pytest

from nonsuch.networks.coordinator.coordinator import Coordinator
from nonsuch.networks.coordinator.header import ROOT, VERSION, Header, HeaderBlock
from nonsuch.networks.coordinator.scenarios.cheats import CHEATS, solve_header
from nonsuch.networks.coordinator.scenarios.coordinator import CoordinatorScenario
from nonsuch.networks.coordinator.scenarios.judge import check_chain
from nonsuch.networks.coordinator.template import HeaderTemplate
from nonsuch.scenarios.base import Broken
from nonsuch.scenarios.every_step import PAIRS
from nonsuch.work.target import Target
from tests.scenarios.histories import hashes_elsewhere
from tests.scenarios.seeds import assert_seeds_pass, first_error, first_step_error

SEEDS = range(24)
EASY = Target.from_work(8)


def test_after_all_trouble_there_is_one_chain_and_it_grows() -> None:
    reports = assert_seeds_pass(CoordinatorScenario, SEEDS)
    assert {cheat for report in reports for cheat in report.caught} == set(CHEATS)
    assert {feature for report in reports for feature in report.features} >= {"--pool", "--rounds"}


@pytest.mark.parametrize("pairs", [0, pytest.param(PAIRS, marks=pytest.mark.full)])
def test_every_fault_at_every_step_ends_well(pairs: int) -> None:
    assert not first_step_error(CoordinatorScenario, "two agents", pairs)


def test_a_cheat_that_faults_kept_away_is_caught_afterwards() -> None:
    run = next(run for run in map(CoordinatorScenario, SEEDS) if run.cheats)
    run.partition(run.cheats, run.world.names, 2 * run.trouble_seconds)
    run.run()
    stories = [incident.text for incident in run.run_report.incidents]
    assert sum("catches" in text for text in stories[stories.index("the faults end") :]) == len(
        run.cheats
    )


@pytest.mark.quick
def test_a_seed_is_one_history_on_every_machine() -> None:
    assert hashes_elsewhere(CoordinatorScenario, [3]) == [CoordinatorScenario(3).run().trace_hash]


def test_headers_that_stand_still_with_the_clock_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Coordinator, "_advance_time", lambda core: core.unix)
    assert "the same header comes again" in first_error(CoordinatorScenario, range(22, 122))


def test_a_header_before_the_disk_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    hasty = functools.partialmethod(Coordinator.send, at_once=True)
    monkeypatch.setattr(Coordinator, "send", hasty)
    assert "agents have mined on" in first_step_error(CoordinatorScenario, "two agents")


def test_a_coordinator_that_takes_any_root_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    def gullible(template: HeaderTemplate, header: Header, unix: float) -> None:
        template._roots.add(header.root)
        check(template, header, unix)

    check = HeaderTemplate.check
    monkeypatch.setattr(HeaderTemplate, "check", gullible)
    assert "a block of root was accepted" in first_error(CoordinatorScenario)


@pytest.mark.parametrize("method", ["_process_answer", "_broadcast_headers"])
def test_a_coordinator_that_stalls_for_a_while_is_found(
    monkeypatch: pytest.MonkeyPatch, method: str
) -> None:
    works = getattr(Coordinator, method)
    monkeypatch.setattr(
        Coordinator, method, lambda core, *rest: core.now < core._began + 8 or works(core, *rest)
    )
    assert "waits for header" in first_error(CoordinatorScenario)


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
