"""What nodes say of themselves on a terminal."""

from __future__ import annotations

import json
import re
from datetime import datetime

import pytest

from nonsuch.cli.access import HostPort
from nonsuch.extras.bitcoin.cli import miner as bitcoinminer
from nonsuch.extras.bitcoin.miner.share_counts import MinerStatistics
from nonsuch.networks.coordinator import cli as coordinator
from nonsuch.networks.coordinator.facts import BlockAccepted
from nonsuch.networks.coordinator.statistics import CoordinatorStatistics, SessionStatistics
from nonsuch.networks.race import facts
from nonsuch.networks.race.cli import node as racenode
from nonsuch.networks.race.cli import race
from nonsuch.networks.race.ledger import Entry
from nonsuch.web.observations import LINE

STOPPED_AT = datetime.fromisoformat("2025-02-13 19:16:00").timestamp()
ENTRY = Entry("Node2", "a text", 7, "00ab", 0.5, "begun", "done")


@pytest.mark.parametrize(
    ("fact", "line"),
    [
        (racenode.NodeStarted("Node1", 5000), "Node1 started on port 5000"),
        (facts.ClientConnected("127.0.0.1:4000"), "Node1 got connection from ('127.0.0.1', 4000)"),
        (
            facts.TransactionReceived("{node} pays 5", "127.0.0.1:4000", 1),
            "Node1 received transaction: {node} pays 5",
        ),
        (
            facts.RaceStopped("a text", 1, "Node2", 0.1, STOPPED_AT),
            "Node1 stopped POW at 2025-02-13 19:16:00.000000, because Node2 already won.",
        ),
        (
            facts.TransactionLate("a text", "127.0.0.1:1", 3, "Node2", STOPPED_AT),
            "Node1 got 'a text' too late: Node2 has won this race, in entry 3 of the ledger. If"
            " this is a new transaction and no node has accepted it, change its text, or send it"
            " again until a node accepts it.",
        ),
        (facts.LedgerUpdated(ENTRY), f"Ledger updated with: {ENTRY.as_dict()}"),
        (facts.Restored(1, 5), "Node1 continues with 1 transaction from its journal"),
        (facts.Restored(0, 5), ""),
        (facts.LedgerJoined(3), ""),
    ],
)
def test_a_node_of_a_race_uses_the_words_of_the_exercise(fact: object, line: str) -> None:
    assert racenode._format_fact("Node1", fact) == line


@pytest.mark.parametrize("fact", [facts.KeeperReached("a:1", 1), facts.NodeJoined("B", "b:2", 1)])
def test_with_a_keeper_a_node_says_that_arrival_decides(fact: object) -> None:
    assert "the claim that reaches the ledger server first wins" in racenode._format_fact(
        "Node1", fact
    )


def test_each_line_of_a_race_names_its_node() -> None:
    line = {"event": "race won", "number": 1, "timestamp": "2026-01-02T03:04:05Z"}
    assert json.loads(race._with_process_name(json.dumps(line), "Node2")) == {
        **line,
        "process": "Node2",
    }
    other = json.loads(race._with_process_name("Killed", "Node2"))
    assert other == {"event": LINE, "text": "Killed", "process": "Node2"}


def test_a_race_ends_if_a_node_cannot_begin(capsys: pytest.CaptureFixture[str]) -> None:
    nodes = race._NodeProcesses(json=False)
    nodes._running = 3
    nodes._on_exit("Node1", 1)
    assert (nodes.code, nodes._has_ended.is_set()) == (0, False)
    nodes._on_exit("Node2", 2)
    assert (nodes.code, nodes._has_ended.is_set()) == (2, True)
    assert capsys.readouterr().out.endswith("Node2 has exited with status 2\n")


@pytest.mark.parametrize(("verbose", "heights"), [(False, "048"), (True, "012345678")])
def test_without_a_terminal_a_coordinator_logs_one_block_a_second(
    capsys: pytest.CaptureFixture[str], verbose: bool, heights: str
) -> None:
    log = coordinator._BlockLog(json=False, verbose=verbose)
    for height in range(9):
        log(BlockAccepted("ab", height, 5, "127.0.0.1:4000", 0.25))
    assert re.findall(r"block accepted .*height=(\d)", capsys.readouterr().err) == list(heights)


def test_a_coordinator_shows_its_chain_and_some_of_its_agents() -> None:
    agent = SessionStatistics("127.0.0.1:4000", 61.0, 3, 1234, 1, 0, 2_345_678.0)
    now = CoordinatorStatistics(
        *("coordinator", 70.0, 1499, "ab", 1.0, 1.0),
        *(13, 9, 9, 9, 1, 0, 0),
        agents_described=(agent,) * 13,
    )
    last = BlockAccepted("0123456789abcdef" * 4, 1499, 5, "127.0.0.1:4000", 1.5)
    written = coordinator._status_table(now, last)
    title, _heading, *agents, more, caption = map(str.split, written.splitlines())
    assert " ".join(title) == "height 1,499 · 13 agents · 30.5 MH/s (estimate) · 1 stale answer"
    assert (
        agents == [["127.0.0.1:4000", "1,234", "1", "0", "2.35", "MH/s", "1", "min", "1", "s"]] * 12
    )
    assert " ".join(more) == "and 1 more"
    assert " ".join(caption) == "last block 0123456789abcdef… by 127.0.0.1:4000, after 1.500 s"
    (first, *_) = coordinator._dashboard_agents(now).nodes
    assert (first.name, first.address) == ("127.0.0.1", "127.0.0.1:4000")
    assert (first.role, first.rate) == ("agent", 2_300_000)


@pytest.mark.parametrize(
    ("pool", "difficulty", "line"),
    [
        ("", 0, "waiting for the pool at 127.0.0.1:3333"),
        ("127.0.0.1:3333", 0, "waiting for a job from 127.0.0.1:3333"),
        (
            "127.0.0.1:3333",
            0.5,
            "2.00 kH/s · 1,000 accepted · 3 refused · difficulty 0.5 · best 12,345",
        ),
    ],
)
def test_a_bitcoin_miner_shows_its_shares(pool: str, difficulty: float, line: str) -> None:
    refused = {"low difficulty": 2}
    now = MinerStatistics(pool, difficulty, 1000, 1, refused, 0, 0, 12_345.4, 10**6, 2000.0)
    assert bitcoinminer._status_line(now, HostPort("127.0.0.1", 3333)) == line
