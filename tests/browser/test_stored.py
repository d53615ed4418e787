"""A page begins with what its nodes have stored, and a recording with what the page shows."""

from __future__ import annotations

import json
import re
import time
from contextlib import contextmanager

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import WAIT_MS
from tests.helpers.ports import free_port
from tests.processes.test_up import HAPPENS_SECONDS, start, up  # noqa: F401  # Fixtures.

pytestmark = pytest.mark.timeout(600)

EASY = 2**238
"""A target of some 260,000 hashes."""

SLOWER = 2**234
"""For nodes that always mine: new blocks must not push the stored ones out of the picture."""


@contextmanager
def visit(chromium, command):
    complaints = []
    with chromium.new_context(viewport={"width": 1400, "height": 900}) as context:
        context.set_default_timeout(WAIT_MS)
        page = context.new_page()
        page.on("console", lambda message: complaints.append(message.text))
        page.on("pageerror", lambda error: complaints.append(str(error)))
        query = f"?token={command.token}" if command.token else ""
        page.goto(f"http://127.0.0.1:{command.port}/{query}")
        yield page
    assert complaints == []


def rows_when(command, table, holds):
    """The rows of a table, once this holds for them."""
    until = time.monotonic() + HAPPENS_SECONDS
    while True:
        rows = [*json.loads(command.ask("GET", "/api/picture")[1])["set"][table].values()]
        if holds(rows):
            return rows
        assert time.monotonic() < until, rows
        time.sleep(0.1)


def replay_of(command, start):  # noqa: F811
    """Record a moment, stop the network, and replay the beginning."""
    path = command.do("recording", {"on": True}).split(" to ", 1)[1].removesuffix(".")
    command.stop()
    return alone(start, "replay", path, "--speed", "0.01", "--port", str(free_port()))


def alone(start, *arguments):  # noqa: F811
    command = start(*arguments)
    command.open()
    return command


@pytest.fixture
def network(up, tmp_path):  # noqa: F811
    """Starts a network in the same folder each time."""
    options = "--nodes", "1", "--threads", "1", "--control", "--no-traffic"
    return lambda *kind: up("--network", *kind, *options, "--data", str(tmp_path / "data"))


@pytest.fixture
def pages(network, start, tmp_path):  # noqa: F811
    """The commands that show a stopped network's work: `up`, its recording, and a single node."""

    def commands(kind, *node):
        again = network(kind)
        yield again
        yield replay_of(again, start)
        yield alone(start, *node, "--dashboard", "0")

    return commands


def is_stored(block):
    return block["stored"] and bool(block["data"])


def set_target(tmp_path, name, target):
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "network.json").write_text(
        json.dumps({"network": name, "target": str(target)})
    )


def test_a_pool_shows_its_answers(chromium, network, pages, start):  # noqa: F811
    first = network("pool")
    first.do("jobs", {"message": "yesterday", "upto": 100_000})
    job = first.see_done("yesterday")
    first.stop()
    port = str(free_port())
    for command in pages("pool", "pool", "--port", port, "--journal", "data/pool.journal"):
        with visit(chromium, command) as page:
            expect(page.locator(".result")).to_contain_text(f"nonce {job.nonce:,}")
            expect(page.locator(".result")).to_contain_text(job.hash)
            expect(page.locator(".jobs tbody tr")).to_contain_text("yesterday")
            expect(page.get_by_role("log")).not_to_contain_text("has its answer")
    status = start("status", port)
    assert status.wait_for_line(lambda line: line.startswith("jobs")).endswith("0 open, 1 finished")


@pytest.mark.parametrize("kind", [("--no-traffic",), ("--no-traffic", "--sim")])
def test_a_recording_begins_with_the_open_job(chromium, up, start, kind):  # noqa: F811
    command = up("--nodes", "1", "--control", *kind)
    command.do("jobs", {"message": "under way", "upto": 10**12})
    command.see_until(lambda now: (job := now.job("under way")) and job.best_hash and job.done)
    with visit(chromium, replay_of(command, start)) as page:
        expect(page.locator("body")).to_contain_text("Nonces 0 to 1,000,000,000,000")
        expect(page.locator(".jobs tbody tr")).to_contain_text(re.compile("under way.*running"))
        expect(page.locator("body")).to_contain_text("Lowest hash so far")


def test_a_race_numbers_its_entries_as_the_ledger_does(chromium, network, pages, tmp_path):
    (tmp_path / "data").mkdir()
    entries = [{"node": "Anna", "transaction_data": f"text {number}"} for number in range(1, 8)]
    (tmp_path / "data" / "ledger.json").write_text(json.dumps(entries))
    first = network("race")
    with visit(chromium, first) as page:
        expect(page.locator(".winner")).to_contain_text(re.compile("entry 7.*Anna.*text 7"))
        first.see_told("joined the ledger server")
        first.do("transactions", {"text": "text 8"})
        rows_when(first, "ledger", lambda rows: len(rows) == 8)
        expect(page.locator(".winner")).to_contain_text(re.compile("entry 8.*Node1.*text 8"))
    first.stop()
    node = "race", "node", "Ben", str(free_port()), "--ledger", "data/ledger.json"
    for command in pages("race", *node, "--journal", "off"):
        with visit(chromium, command) as page:
            expect(page.locator(".winner")).to_contain_text(re.compile("entry 8.*Node1.*text 8"))
            numbers = page.get_by_role("group", name="Ledger").locator("tbody td:first-child")
            expect(numbers).to_have_text([*"87654321"])
            expect(page.get_by_role("log")).not_to_contain_text("won the race")


def test_a_coordinator_shows_its_blocks(chromium, network, pages, tmp_path):
    set_target(tmp_path, "coordinator", SLOWER)
    first = network("coordinator")
    block, *_ = rows_when(first, "rounds", lambda rows: len(rows) > 1)
    first.stop()
    journal = "--journal", "data/coordinator.journal", "--target", str(SLOWER)
    for command in pages("coordinator", "coordinator", "--port", str(free_port()), *journal):
        rows_when(command, "rounds", lambda rows: block["hash"] in [row["hash"] for row in rows])
        with visit(chromium, command) as page:
            expect(page.locator(".solved li").last).to_be_attached()
            expect(page.locator(".no-block")).to_have_text("")
            if command.arguments[0] == "coordinator":  # Here no agent adds blocks.
                expect(page.locator(".solved li").first).to_contain_text("from disk")


@pytest.mark.parametrize("kind", ["peer", "gossip"])
def test_a_chain_has_its_blocks_with_parents_and_contents(chromium, network, pages, tmp_path, kind):
    set_target(tmp_path, kind, SLOWER if kind == "gossip" else EASY)
    first = network(kind)
    if kind == "peer":
        for number in range(10):
            first.do("transactions", {"text": f"text {number}"})
        rows_when(first, "blocks", lambda rows: len(rows) == 2)
        rules = "--target", str(EASY), "--network", "dashboard"
        node = "peer", "peer-1", str(free_port()), "--journal", "data/peer-1.journal", *rules
    else:
        rows_when(first, "blocks", lambda rows: len(rows) > 2)
        store = "--store", "data/node-1.store", "--target", str(SLOWER), "--no-mine"
        node = "gossip", f"127.0.0.1:{free_port()}", f"127.0.0.1:{free_port()}", *store
    first.stop()
    stopped = time.time()
    for command in pages(kind, *node):
        rows = rows_when(command, "blocks", lambda rows: sum(map(is_stored, rows)) > 1)
        stored = [row for row in rows if row["stored"]]
        assert all(row["parent"] and row["t50"] is None for row in stored)
        if kind == "peer":
            assert [row["at"] <= stopped for row in stored] == [True] * 3
            with visit(chromium, command) as page:
                expect(page.locator("svg .block")).to_have_count(3)
                page.locator("svg .block").last.click()
                expect(page.locator("body")).to_contain_text("text 9")
                expect(page.get_by_role("log")).not_to_contain_text("found block")
        else:
            with visit(chromium, command) as page:
                expect(page.locator("svg .block").nth(2)).to_be_attached()
