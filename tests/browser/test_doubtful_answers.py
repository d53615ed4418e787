"""The page marks an answer whose miner the pool has caught later."""

import contextlib

import pytest
from playwright.sync_api import expect

from tests.browser.test_pool_jobs import line_of, network, up  # noqa: F401  # A fixture.
from tests.browser.test_server import _visit
from tests.browser.test_stored import replay_of, visit
from tests.processes.test_doubtful_answers import MESSAGE, spoil_answer
from tests.processes.test_up import start  # noqa: F401  # A fixture.

pytestmark = pytest.mark.timeout(300)


def expect_mark(page):
    line = line_of(page, MESSAGE)
    expect(line.locator(".job-state")).to_have_text("doubtful")
    line.get_by_role("button", name="Show the job").click()
    expect(page.locator(".advice")).to_contain_text("submit the job again")


def test_the_mark_is_on_each_page_that_shows_the_answer(chromium, network, start):  # noqa: F811
    for is_restart in False, True:
        with (
            contextlib.closing(network.pool("--dashboard", "0", "--audit", "0")) as pool,
            _visit(chromium, pool.first("dashboard served")["url"]) as page,
        ):
            if not is_restart:
                spoil_answer(network, pool)
                expect(page.get_by_text("Their answers are doubtful").last).to_be_visible()
                expect(page.locator(".before")).to_contain_text("Previous answer (doubtful)")
            expect_mark(page)
    with up(chromium, network.folder, "--data", str(network.folder)) as (command, page):
        expect_mark(page)
        page.goto("about:blank")
        replay = replay_of(command, start)
    with visit(chromium, replay) as page:
        expect_mark(page)
