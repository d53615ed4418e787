"""A dashboard says what it shows and what to try, to people who ask for it."""

from __future__ import annotations

from playwright.sync_api import expect

from nonsuch import registry
from tests.browser.conftest import Visit
from tests.browser.pictures import STARTED, about, pool
from tests.browser.stage import Stage

TRIES = """async rows => {
    const { triesOf } = await import('/panels/guide.js');
    const { load } = await import('/views.js');
    const views = await Promise.all(rows.map(about => load(about.network)));
    return views.map((view, index) => [view.shows, triesOf(view, rows[index])]);
}"""
MODES = ({}, {"control": False}, {"reporter": "here"}, {"replay": True})


def test_each_network_has_three_sentences_and_three_things_to_try_in_every_mode(
    stage: Stage, visit: Visit
) -> None:
    stage.tell(STARTED, pool())
    rows = [about(each, **mode)["about"] for each in registry.built_in() for mode in MODES]
    for row, texts in zip(rows, visit().evaluate(TRIES, rows), strict=True):
        assert [len(set(each)) for each in texts] == [3, 3], row


def test_it_is_closed_until_a_person_asks(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED, pool())
    page = visit(anew=True)
    button = page.get_by_role("button", name="What is this?")
    guide = page.get_by_role("region", name="What is this?")
    expect(guide).to_be_hidden()
    button.click()
    expect(guide).to_contain_text("Kill a miner")
    stage.tell(STARTED + 1, {"about": about("pool", control=False)})
    expect(guide).not_to_contain_text("Kill a miner")
    expect(guide.get_by_role("listitem")).to_have_count(6)
    guide.get_by_role("button", name="Close").click()
    expect(guide).to_be_hidden()
    expect(button).to_be_focused()
