"""The form and the buttons for jobs: with real pools, and with pictures that are rare there."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, FrameLocator, Locator, Page, expect

import nonsuch
from nonsuch.networks.pool.facts import CAUGHT
from tests.browser.conftest import Visit
from tests.browser.pictures import STARTED, about, pool
from tests.browser.stage import Stage
from tests.browser.test_server import _visit
from tests.helpers.ports import free_port
from tests.processes.conftest import Network
from tests.processes.test_trial import faulty_miner
from tests.processes.test_up import Command

MARKUP = "<img src=x onerror=alert(1)>"


def line_of(page: Page | FrameLocator, message: str) -> Locator:
    return page.locator(".jobs tbody tr", has_text=message)


def press(page: Page | FrameLocator, message: str, verb: str, state: str) -> None:
    line_of(page, message).get_by_role("button", name=f"{verb} the job").click()
    expect(line_of(page, message).locator(".job-state")).to_have_text(state)


def press_each_button(page: Page | FrameLocator, message: str, resumed: str = "running") -> None:
    """The page must accept dialogs."""
    press(page, message, "Pause", "paused")
    press(page, message, "Resume", resumed)
    press(page, message, "Cancel", "cancelled")
    expect(line_of(page, message).get_by_role("button")).to_have_count(1)


def submit(page: Page | FrameLocator, message: str, zeros: int) -> None:
    page.get_by_label("Message", exact=True).fill(message)
    page.get_by_label("Leading zeros").fill(str(zeros))
    page.get_by_role("button", name="Submit").click()
    expect(page.get_by_label("Message", exact=True)).to_have_value("")


def submit_endless(page: Page | FrameLocator, message: str) -> None:
    submit(page, message, 15)
    expect(line_of(page, message)).to_contain_text("0 % of expected")


# Real pools.


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    with contextlib.closing(Network(tmp_path)) as made:
        yield made


@contextlib.contextmanager
def up(chromium: Browser, folder: Path, *options: str) -> Iterator[tuple[Command, Page]]:
    arguments = "up", "--control", "--nodes", "1", "--no-traffic", "--port", "0", *options
    with contextlib.closing(Command(folder, *arguments)) as command:
        command.open()
        with _visit(chromium, f"http://127.0.0.1:{command.port}/?token={command.token}") as page:
            page.on("dialog", lambda dialog: dialog.accept())
            yield command, page


def test_up_changes_its_own_jobs_and_those_of_other_clients(chromium, network, tmp_path) -> None:
    with up(chromium, tmp_path, "--threads", "1") as (command, page):
        submit(page, "short", 3)
        answer = nonsuch.first("short", nonsuch.Target.from_zero_digits(3))
        expect(page.locator(".result")).to_contain_text(f"Answer: nonce {answer.nonce:,}")
        network.start("submit", command.see().nodes["pool"].address, MARKUP, "--zeros", "15")
        expect(page.locator("#hero h2")).to_contain_text(MARKUP)
        expect(page.locator(".progress")).to_have_text("0 %of the expected work")
        press_each_button(page, MARKUP)
        submit_endless(page, "ours")
        press(page, "ours", "Pause", "paused")
        command.do("nodes/pool/restart")
        command.see_told("1 job to continue")
        expect(page.locator(".advice")).to_contain_text("The job is paused")
        press(page, "ours", "Resume", "running")
        press(page, "ours", "Cancel", "cancelled")
        assert not any("refused" in row.text for row in command.see().told.values())


def test_each_node_has_one_row_with_its_block(chromium, network) -> None:
    pool, _ = network.pool("--dashboard", "0", "--verbose"), network.miner()
    options = "--journal", "off", "--target", "2**200", "--pool", network.address
    coins = "--coins", "--pay-to", nonsuch.Wallet(bytes(32)).address
    for name in "AB":
        network.start("peer", name, "0", f"X@{free_port()}", *coins, *options)
    with _visit(chromium, pool.first("dashboard served")["url"]) as page:
        for _ in range(8):
            pool.wait_for("job ended")
        for name in "AB":
            expect(line_of(page, f"block 1 for peer {name}")).to_contain_text("running")
        expect(page.locator(".jobs tbody tr")).to_have_count(2)
        expect(page.locator("#hero h2")).to_contain_text("block 1 for peer")


@pytest.mark.parametrize("is_up", [False, True])
def test_the_page_says_that_the_pool_catches_its_only_miner(chromium, network, tmp_path, is_up):
    with contextlib.ExitStack() as stack:
        if is_up:
            command, page = stack.enter_context(up(chromium, tmp_path, "--threads", "1"))
            command.do("nodes/miner-1/kill")
            network.port = int(command.see().nodes["pool"].address.rpartition(":")[2])
            submit_endless(page, "stands still")
        else:
            link = network.pool("--dashboard", "0").first("dashboard served")["url"]
            page = stack.enter_context(_visit(chromium, link))
            network.start("submit", network.address, "stands still", "--zeros", "15")
        faulty_miner(network, "KernelScanner")
        expect(page.locator("#hero")).to_contain_text(CAUGHT, timeout=40_000)


def test_a_simulation_changes_its_jobs(chromium, tmp_path) -> None:
    with up(chromium, tmp_path, "--sim") as (_, page):
        submit_endless(page, "simulated")
        press_each_button(page, "simulated")


def test_a_pool_with_a_token_and_tls_keeps_a_pause_through_a_restart(chromium, network) -> None:
    certificate, key = network.certificate()
    token = {"NONSUCH_TOKEN": "open-sesame-open-sesame"}
    options = "--dashboard", "0", "--control", "--tls-cert", str(certificate), "--tls-key", str(key)

    @contextlib.contextmanager
    def started() -> Iterator[Page]:
        with contextlib.closing(network.pool(*options, **token)) as process:
            url = process.first("dashboard served")["url"].partition("?")[0]
            with _visit(chromium, f"{url}?token={token['NONSUCH_TOKEN']}") as page:
                page.on("dialog", lambda dialog: dialog.accept())
                yield page

    with started() as page:
        goal = "--zeros", "15", "--tls-ca", str(certificate)
        client = network.start("submit", network.address, "theirs", *goal, **token)
        press_each_button(page, "theirs", "queued")  # This pool has no miner.
        assert client.wait() != 0
        submit_endless(page, "ours")
        press(page, "ours", "Pause", "paused")
    with started() as page:
        expect(line_of(page, "ours")).to_contain_text("dashboardpaused0 % of expected")
        press(page, "ours", "Resume", "queued")


# Pictures.


def with_job(**changes: object) -> dict:
    tables = pool()
    tables["jobs"]["a"] |= changes
    return tables


def test_the_form_says_what_a_target_costs_and_refuses_other_text(
    stage: Stage, visit: Visit
) -> None:
    stage.tell(STARTED, pool())
    page = visit()
    zeros, upto = page.get_by_label("Leading zeros"), page.get_by_label("Highest nonce")
    for text in ("0", "64", "five"):
        zeros.fill(text)
        assert "from 1 to 63" in zeros.evaluate("field => field.validationMessage")
    zeros.fill("8")
    expect(page.locator(".work")).to_contain_text("4.29 G hashes on average: about 1 min 57 s")
    expect(upto).to_have_attribute("placeholder", "no limit")
    submit(page, "hello", 8)
    assert stage.next_asked() == ("/api/jobs/target", {"message": "hello", "zeros": 8})
    upto.fill("1e6")
    submit(page, "hello", 8)
    assert stage.next_asked()[1] == {"message": "hello", "zeros": 8, "upto": 1_000_000}


def test_a_job_with_a_target_shows_its_proofs_and_the_start_of_its_range(
    stage: Stage, visit: Visit
) -> None:
    whole = {"last": str(2**64 - 1), "total": str(2**64), "mapped": 10**9, "expected": 4e8}
    wishes = {"wanted": "a hash that begins with 000", "count": 5, "found": 3, "priority": -2}
    stage.tell(STARTED + 33, with_job(**whole, **wishes, owner=MARKUP))
    page = visit()
    expect(page.locator(".progress")).to_have_text("118 %of the expected work")
    expect(page.locator(".result")).to_contain_text("3 of 5 proofs")
    expect(page.locator("#hero h2")).to_contain_text("Shown: nonces 0 to 999,999,999.")
    expect(page.get_by_role("img", name="being searched 6.4 %")).to_be_visible()
    cells = [MARKUP, "running, priority -2", "118 % of expected", "3 of 5 proofs"]
    expect(line_of(page, "Alice").locator("td")).to_contain_text(cells)


def test_a_job_is_cancelled_only_after_a_question(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED, pool())
    page, questions = visit(), []
    page.once("dialog", lambda dialog: (questions.append(dialog.message), dialog.dismiss()))
    for verb in ("Cancel", "Pause"):
        page.get_by_role("button", name=f"{verb} the job “Alice").click()
    assert stage.next_asked() == ("/api/jobs/pause", {"job": "a"})
    assert questions[0].startswith("Cancel the job “Alice pays Bob 5")


@pytest.mark.parametrize("mode", [{"control": False}, {"replay": True, "begin": 0, "end": 9}])
def test_without_control_a_job_has_no_buttons(stage: Stage, visit: Visit, mode) -> None:
    stage.tell(STARTED, with_job(paused=True) | {"about": about("pool", **mode)})
    page = visit()
    expect(line_of(page, "Alice")).to_contain_text("paused")
    buttons = page.get_by_role("button", name=re.compile("(Pause|Resume|Cancel) the job"))
    expect(buttons).to_have_count(0)


@pytest.mark.parametrize("width", [390, 1400])
def test_the_last_of_many_jobs_has_buttons_and_further_ones_are_counted(
    stage: Stage, visit: Visit, width: int
) -> None:
    tables = pool()
    for number in range(299):
        changes = {"job": f"j{number}", "message": f"block {number}", "submitted": STARTED + number}
        tables["jobs"][f"j{number}"] = tables["jobs"]["a"] | changes
    stage.tell(STARTED + 300, tables | {"job_totals": {"totals": {"unlisted": 700}}})
    page = visit(width=width)
    expect(page.locator(".jobs")).to_contain_text("300 open jobs, and leaves out 700 newer jobs")
    page.get_by_label("Pause the job “block 298”").click()
    assert stage.next_asked() == ("/api/jobs/pause", {"job": "j298"})
    assert page.evaluate("document.documentElement.scrollWidth") <= width
