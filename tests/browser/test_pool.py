"""What people see of a pool."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import Page, expect

from nonsuch import Simulation
from tests.browser.conftest import Visit, with_statistics
from tests.browser.pictures import STARTED, node, pool, proof, tables_of, told
from tests.browser.stage import Stage


def _expect_range(page: Page, words: str) -> None:
    expect(page.get_by_role("img", name=words)).to_be_visible()


AREAS = """parts => parts.map(part => [...document.querySelector(part).getAttribute('d')
    .matchAll(/h([\\d.]+)v([\\d.]+)/g)].reduce((sum, box) => sum + box[1] * box[2], 0))"""


def test_the_picture_shows_what_became_of_each_part_of_the_range(
    stage: Stage, visit: Visit
) -> None:
    stage.tell(STARTED + 33, pool())
    page = visit()
    hero = page.locator("#hero")
    expect(hero.get_by_text("“Alice pays Bob 5; Bob pays Carol 3”")).to_be_visible()
    _expect_range(page, "The range 0 to 999,999,999")
    for words in ("being searched 6.4 %", "failed an audit 0.8 %", "free 46.4 %"):
        _expect_range(page, words)
    expect(hero.locator(".numbers text").first).to_be_visible()
    # The drawing says the same, but for the gaps between shards.
    drawn, whole = page.evaluate(AREAS, [".shards.leased", ".shards.free"])
    assert 0.059 < drawn / whole < 0.064
    expect(hero.locator(".zeros")).to_have_text("0000000")
    # Nonce 445,120,077 is in the second of four lines, at 78 % of its width.
    sheet, star = hero.locator(".range").bounding_box(), hero.locator(".pin.best").bounding_box()
    assert sheet
    assert star
    x, y = star["x"] + star["width"] / 2, star["y"] + star["height"] / 2
    assert abs((x - sheet["x"]) / sheet["width"] - 0.78) < 0.01
    page.mouse.move(x, y)
    miner = pool()["shards"]["a:440000000"]["node"]
    expect(hero).to_contain_text(f"440,000,000 to 447,999,999: searched, {miner}")
    expect(hero).to_contain_text(f"nonce 445,120,077, in a shard of {miner}")


def test_a_liars_shards_stay_marked_when_others_have_searched_them(
    stage: Stage, visit: Visit
) -> None:
    tables = pool()
    stage.tell(STARTED + 33, tables)
    page = visit()
    expect(page.locator(".pin.lied")).to_have_count(0)
    taken = {"node": "miner-1", "lost_by": "miner-3", "lied": True}
    keys = ("a:0", "a:80000000")
    stage.tell(STARTED + 34, {"shards": {key: {**tables["shards"][key], **taken} for key in keys}})
    expect(page.locator(".pin.lied")).to_have_count(2)
    expect(page.locator(".losses")).to_have_text("✕ miner-3 cheated: shards searched again")


def test_a_killed_miners_shards_go_back(stage: Stage, visit: Visit) -> None:
    tables = pool()
    stage.tell(STARTED + 33, tables)
    page = visit()
    lost = {key: row for key, row in tables["shards"].items() if row["node"] == "miner-1"}
    lost = {key: row for key, row in lost.items() if row["state"] == "leased"}
    back = {"state": "returned", "lost_by": "miner-1"}
    sentence = f"miner-1 was killed: its {len(lost)} leases went back into the queue."
    stage.tell(
        STARTED + 34,
        {
            "nodes": {"miner-1": {**tables["nodes"]["miner-1"], "state": "dead", "rate": None}},
            "shards": {key: {**row, **back} for key, row in lost.items()},
            "told": {"5": told((34, "", sentence, "fault"))["1"]},
        },
    )
    expect(page.locator(".losses")).to_have_text("↺ shards of miner-1 went back")
    expect(page.locator(".pin.gone")).to_have_count(len(lost))
    _expect_range(page, f"back in the queue {0.8 + 0.8 * len(lost):.1f} %")
    expect(page.locator(".told li").first).to_contain_text(sentence)
    expect(page.get_by_role("log")).to_contain_text(sentence)
    expect(page.locator(".nodes li", has_text="miner-1")).to_contain_text("dead")


def test_a_failed_audit_is_not_shown_as_passed(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED + 33, pool())
    page = with_statistics(visit())
    expect(page.get_by_role("row", name="2 of 31 were left out")).to_contain_text("✕ failed")
    expect(page.get_by_text("✓ passed")).to_have_count(6)
    expect(page.get_by_text("6 audits found nothing missing, 1 failed.")).to_be_visible()


def test_a_job_ends_with_an_answer_that_is_not_called_verified(stage: Stage, visit: Visit) -> None:
    tables = pool()
    stage.tell(STARTED + 33, tables)
    page = visit()
    expect(page.locator(".result")).to_contain_text("Lowest hash so far")
    done = {
        "state": "done",
        "done": 1_000_000_000,
        "nonce": 830_111_222,
        "hash": proof("the answer", 30),
        "verified": True,
        "finished": STARTED + 41.5,
    }
    stage.tell(STARTED + 41.5, {"jobs": {"a": {**tables["jobs"]["a"], **done}}})
    result = page.locator(".result")
    expect(result).to_contain_text("Answer")
    expect(result).to_contain_text("nonce 830,111,222")
    expect(result).to_contain_text(proof("the answer", 30))
    expect(page.get_by_text("verified")).to_have_count(0)
    expect(page.locator(".progress")).to_have_text("100 %searched in 41.5 s")
    expect(page.get_by_role("img", name=", free")).to_have_count(0)  # all of it was searched


def test_other_puzzles_have_their_characters_and_no_zero_bits(stage: Stage, visit: Visit) -> None:
    tables = pool()
    tables["jobs"]["a"] |= {"characters": "'k7Qz'", "prefers_low": False}
    tables["jobs"]["a"]["wanted"] = "a hash that ends with c0ffe"
    tables["jobs"]["b"] |= {"characters": "'0005E22D'", "prefers_low": False}
    stage.tell(STARTED + 33, tables)
    page = visit()
    expect(page.locator(".result")).to_contain_text("Closest hash so far: nonce 'k7Qz'")
    expect(page.locator(".before")).to_contain_text("nonce '0005E22D'")
    expect(page.locator("#hero h2")).to_contain_text("Wanted: a hash that ends with c0ffe.")
    expect(page.locator(".before .hash")).to_have_text(tables["jobs"]["b"]["hash"])
    expect(page.get_by_role("cell", name="'0005E22D'")).to_be_visible()


def test_a_number_that_a_double_would_round_is_shown_whole(stage: Stage, visit: Visit) -> None:
    tables = pool()
    nonce = str(2**63 + 1)
    answer = {"last": str(2**64 - 1), "total": str(2**64), "best_nonce": nonce}
    stage.tell(STARTED, {**tables, "jobs": {"a": {**tables["jobs"]["a"], **answer}}, "shards": {}})
    page = visit()
    expect(page.locator(".result")).to_contain_text("nonce 9,223,372,036,854,775,809")
    expect(page.locator("#hero h2")).to_contain_text("18,446,744,073,709,551,615")


def test_a_job_is_submitted(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED, pool())
    page = visit()
    page.get_by_label("Message", exact=True).fill("Alice pays Bob 7")
    page.get_by_label("Highest nonce").fill("1e6")
    page.get_by_role("button", name="Submit").click()
    expect(page.get_by_role("status").get_by_text("It was done.")).to_be_visible()
    asked = stage.next_asked()
    assert asked == ("/api/jobs", {"message": "Alice pays Bob 7", "upto": 1_000_000})
    expect(page.get_by_label("Message", exact=True)).to_have_value("")


def test_an_empty_form_submits_what_it_shows(stage: Stage, visit: Visit) -> None:
    """At 36.6 MH/s, the range that it shows takes about a minute."""
    tables = pool()
    stage.tell(STARTED, tables)
    page = visit()
    upto = page.get_by_label("Highest nonce")
    expect(upto).to_have_attribute("placeholder", "2,000,000,000")
    slow = {name: row | {"rate": 100.0} for name, row in tables["nodes"].items()}
    stage.tell(STARTED, {"nodes": slow})
    expect(upto).to_have_attribute("placeholder", "20,000")
    page.get_by_role("button", name="Submit").click()
    asked = stage.next_asked()
    assert asked == ("/api/jobs", {"message": "Your transaction data", "upto": 20_000})


def test_an_answer_is_never_covered_by_a_job_without_one(stage: Stage, visit: Visit) -> None:
    """The class's job `a` runs. A student submits two jobs, and cancels one."""
    tables = pool()
    ours = tables["jobs"]["a"]
    student = ours | {"submitted": STARTED + 5, "best_nonce": None, "best_hash": None}
    cancelled = student | {"job": "c", "message": "mine", "state": "ended", "finished": STARTED + 9}
    stage.tell(STARTED + 33, tables | {"jobs": {"a": ours, "c": cancelled}})
    page = visit()
    job = page.get_by_role("region", name="Job", exact=True)
    before = page.locator(".before")
    expect(job).to_contain_text(ours["message"])
    expect(before).not_to_contain_text("830,111,222")
    answer = {"state": "done", "finished": STARTED + 41, "nonce": 830_111_222}
    answer["hash"] = proof("the answer", 30)
    stage.tell(STARTED + 41, {"jobs": {"a": ours | answer}})
    expect(job).to_contain_text("nonce 830,111,222")
    stage.tell(STARTED + 42, {"jobs": {"d": student | {"job": "d", "message": "mine again"}}})
    expect(job).to_contain_text("mine again")
    expect(before).to_contain_text("nonce 830,111,222")


@pytest.mark.parametrize(
    ("end", "words"),
    [
        ({"state": "done", "wanted": "a hash that begins with 000"}, "No nonce meets the target."),
        ({"state": "ended", "cancelled": True}, "The job was cancelled."),
        ({"state": "ended"}, "cancelled before it was finished"),
    ],
)
def test_a_job_that_ends_without_an_answer_stays_in_the_picture(stage, visit, end, words) -> None:
    tables = pool()
    ours, earlier = tables["jobs"]["a"], tables["jobs"]["b"]
    stage.tell(STARTED + 33, tables)
    page = visit()
    stage.tell(STARTED + 41, {"jobs": {"a": ours | end | {"finished": STARTED + 41}}})
    job = page.get_by_role("region", name="Job", exact=True)
    expect(job).to_contain_text(words)
    expect(job).to_contain_text(ours["message"])
    expect(job.locator(".result.done")).to_have_count(0)
    expect(page.locator(".before")).to_contain_text(f"Previous answer“{earlier['message']}”")


def test_another_job_can_be_looked_at(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED, pool())
    page = visit()
    page.get_by_role("button", name="Show the job “The first transaction").click()
    expect(page.locator(".message")).to_have_text("“The first transaction of the day”")
    expect(page.locator(".result")).to_contain_text("nonce 117,201,913")


def test_a_crowd_is_counted_and_a_part_of_it_is_listed(stage: Stage, visit: Visit) -> None:
    tables = pool()
    miners = {f"m{number}": node(f"m{number}", "miner") for number in range(300)}
    totals = {"totals": {"miners": 20_000, "rate": 4e9}}
    stage.tell(STARTED, {**tables, "nodes": miners, "jobs": {}, "pool_totals": totals})
    page = visit()
    expect(page.locator(".crew")).to_have_text("20,000miners")  # Without a job they are idle.
    expect(page.get_by_text("300 of 20,000 are listed")).to_be_visible()


def test_the_picture_has_the_job_that_runs_with_its_own_rate(stage: Stage, visit: Visit) -> None:
    tables = pool()
    [runs] = (row for row in tables["jobs"].values() if row["state"] == "running")
    runs |= {"message": "with SHA-256", "rate": 2_000.0}
    newer = {"job": "md5", "message": "with MD5", "function": "md5", "waiting": True}
    tables["jobs"]["md5"] = runs | newer | {"submitted": runs["submitted"] + 1}
    stage.tell(STARTED, {**tables, "pool_totals": {"totals": {"miners": 3, "rate": 20_000.0}}})
    page = visit()
    expect(page.locator(".message")).to_have_text("“with SHA-256”")
    expect(page.locator(".crew")).to_have_text("3miners, 2.00 kH/s")
    expect(page.locator(".job-state")).to_contain_text(["running", "queued"])


def test_silent_miners_are_told_from_those_that_left(stage: Stage, visit: Visit) -> None:
    tables = pool()
    silent = {**tables["nodes"]["miner-1"], "state": "silent"}
    stage.tell(STARTED, {**tables, "nodes": {**tables["nodes"], "miner-1": silent}})
    page = visit()
    expect(page.locator(".crew b")).to_have_text("2")
    expect(page.locator(".nodes li", has_text="miner-1")).to_contain_text("silent")
    waits = page.get_by_text("The job is queued, because no miner is connected.")
    expect(waits).to_have_count(0)
    miners = {name: row for name, row in tables["nodes"].items() if row["role"] == "miner"}
    dead = {name: {**row, "state": "dead"} for name, row in miners.items()}
    stage.tell(STARTED + 1, {"nodes": dead})
    expect(waits).to_be_visible()


@pytest.mark.parametrize(
    ("fault", "words"), [("freeze", "frozen"), ("kill", "not running"), ("cut", "cut off")]
)
def test_without_its_pool_a_job_waits_and_nothing_has_a_speed(stage, visit, fault, words) -> None:
    network = Simulation("pool", nodes=2, traffic=False)
    network.submit("hello", 10**6)
    network.run(20)
    stage.tell(*tables_of(network._picture))
    page = with_statistics(visit())
    expect(page.locator(".progress")).to_contain_text("left")
    speeds = page.get_by_role("region", name="Hash rate by miner")
    expect(speeds).to_contain_text(re.compile(r"miner-1 [1-9]"))
    getattr(network, fault)("pool")
    network.run(2)  # The miners still end their shards.
    stage.tell(*tables_of(network._picture))
    expect(page.locator(".advice")).to_have_text(f"The job is queued, because the pool is {words}.")
    expect(page.locator(".job-state")).to_have_text("queued")
    expect(page.locator(".progress p")).to_have_text("searched")
    expect(page.locator(".crew")).not_to_contain_text("H/s")
    expect(speeds).to_contain_text("miner-1 0 H/s")


def test_a_miner_keeps_its_speed_while_it_searches_a_long_shard(stage: Stage, visit: Visit) -> None:
    tables = pool()
    stage.tell(STARTED + 45, tables)  # the last shards ended twelve seconds ago
    page = with_statistics(visit())
    speeds = page.get_by_role("region", name="Hash rate by miner")
    expect(speeds).to_contain_text("miner-2 12.2 MH/s")
    expect(speeds).to_contain_text("miner-4 0 H/s")
    done = {key: {**row, "state": "done"} for key, row in tables["jobs"].items()}
    stage.tell(STARTED + 47, {"jobs": done, "rates": tables["rates"]})
    expect(speeds).to_contain_text("miner-2 0 H/s")


def test_after_all_miners_have_left_no_part_of_the_page_shows_a_speed(
    stage: Stage, visit: Visit
) -> None:
    """Their last reports come within one second, and then nothing changes any more."""
    tables = pool()
    stage.tell(STARTED + 33, tables)
    page = with_statistics(visit())
    speeds = page.get_by_role("region", name="Hash rate by miner")
    expect(speeds).to_contain_text("miner-2 12.1 MH/s")
    miners = {name: row for name, row in tables["nodes"].items() if row["role"] == "miner"}
    left = {name: {**row, "state": "left", "rate": 0.0} for name, row in miners.items()}
    jobs = {key: {**row, "rate": 0.0, "seconds_left": None} for key, row in tables["jobs"].items()}
    stage.tell(STARTED + 33.1, {"nodes": left, "jobs": jobs})
    expect(speeds).to_contain_text("miner-2 0 H/s")
    expect(page.locator(".crew")).to_have_text("0miners")
