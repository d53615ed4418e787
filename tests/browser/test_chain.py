"""What people see of a chain: a fork, how it is resolved, and how a block is read about."""

from __future__ import annotations

import pytest
from playwright.sync_api import Locator, Page, expect

from nonsuch.networks.gossip.fleets import FIRST
from nonsuch.web.fleet import NodeCut
from tests.browser.conftest import Visit, with_statistics
from tests.browser.pictures import STARTED, about, block, chain, node, tables_of
from tests.browser.stage import Row, Stage
from tests.web.test_pictures import Story, mined


def _fork() -> dict[str, dict[str, Row]]:
    """Two nodes, each with a block of its own on the same parent."""
    root = block("root", "", 0, "node-1")
    left = block("left", str(root["id"]), 1, "node-1")
    right = block("right", str(root["id"]), 1, "node-2", best=False)
    return {
        "about": about("gossip"),
        "nodes": {
            "node-1": node("node-1", "gossip", tip=left["id"], height=1, mined=2, kept=2, share=1),
            "node-2": node("node-2", "gossip", tip=right["id"], height=1, mined=1),
        },
        "blocks": {str(row["id"]): row for row in (root, left, right)},
    }


def _at(page: Page, row: Row) -> Locator:
    return page.locator(f".block[data-id='{row['id']}']")


def _level(drawn: Locator) -> float:
    """How far below the top of the tree it is. What is above the tree may still grow."""
    return float(
        drawn.evaluate("""g =>
            g.getBoundingClientRect().top - g.ownerSVGElement.getBoundingClientRect().top""")
    )


def test_a_fork_and_its_resolution(stage: Stage, visit: Visit) -> None:
    tables = _fork()
    stage.tell(STARTED + 2, tables)
    page = with_statistics(visit(still=True, anew=True))
    root, left, right = tables["blocks"].values()
    stale = page.locator(".block.stale")
    expect(stale).to_have_count(1)
    assert _level(_at(page, left)) == _level(_at(page, root))
    assert _level(_at(page, right)) > _level(_at(page, root))
    expect(page.locator("#hero h2")).to_contain_text("no two nodes have the same tip")
    expect(page.locator(".flag")).to_have_count(2)

    # node-2 finds the next block on its own: the other branch is now the longer one.
    further = block("further", str(right["id"]), 2, "node-2")
    moved = {"tip": further["id"], "height": 2}
    stage.tell(
        STARTED + 3,
        {
            "blocks": {
                str(left["id"]): {**left, "best": False},
                str(right["id"]): {**right, "best": True},
                str(further["id"]): further,
            },
            "nodes": {name: {**row, **moved} for name, row in tables["nodes"].items()},
            "reorgs": {
                "1": {
                    "at": STARTED + 3,
                    "node": "node-1",
                    "left": 1,
                    "joined": 2,
                    "fork_height": 0,
                    "height": 2,
                }
            },
        },
    )
    expect(_at(page, further)).to_have_count(1)
    expect(_at(page, left)).to_have_class("block hue hue-0 stale")
    assert _level(_at(page, right)) == _level(_at(page, root)) == _level(_at(page, further))
    assert _level(_at(page, left)) != _level(_at(page, root))
    expect(page.locator("#hero h2")).to_contain_text("all 2 nodes agree on block 2")
    reorg = page.get_by_role("group", name="Reorganisations").locator("tbody tr")
    expect(reorg).to_have_count(1)
    expect(reorg).to_contain_text("node-1")


def test_branches_meet_at_a_genesis_that_has_no_row(stage: Stage, visit: Visit) -> None:
    tables = _fork()
    root, left, right = tables["blocks"].values()
    left = {**left, "id": "0" * 10 + "abcdef" * 9}
    stage.tell(STARTED + 2, {**tables, "blocks": {row["id"]: row for row in (left, right)}})
    page = visit(still=True)
    starts = page.locator(".tree .link").evaluate_all("all => all.map(it => it.getAttribute('d'))")
    assert starts[0].split("C")[0] == starts[1].split("C")[0]
    _at(page, root).click()
    expect(page.locator(".detail")).to_contain_text("Height 0: the genesis block")
    expect(_at(page, left).locator(".note")).to_have_text("…0000abcd…")
    page.set_viewport_size({"width": 320, "height": 900})
    expect(_at(page, left).locator(".note")).to_contain_text("0abcd…")


def test_miners_say_that_they_wait_for_the_genesis(stage: Stage, visit: Visit) -> None:
    nodes = {f"node-{n}": node(f"node-{n}", "gossip", searching=n == 1) for n in (1, 2)}
    stage.tell(STARTED, {"about": about("gossip"), "nodes": nodes})
    page = visit()
    assert f"Only {FIRST} mines the genesis block" in page.locator(".waiting").inner_text()
    expect(page.locator(".nodes .note")).to_have_text(["", "It waits for the genesis block."])
    stage.tell(STARTED + 2, _fork())
    expect(page.locator(".nodes .note")).to_have_text(["", ""])


def test_a_block_moves_to_its_new_lane_and_arrives(stage: Stage, visit: Visit) -> None:
    tables = _fork()
    stage.tell(STARTED + 2, tables)
    page = visit()
    root, left, right = tables["blocks"].values()
    swapped = {str(left["id"]): {**left, "best": False}, str(right["id"]): {**right, "best": True}}
    stage.tell(STARTED + 3, {"blocks": swapped})
    expect(_at(page, left)).to_have_class("block hue hue-0 stale")
    page.wait_for_function(
        """ids => new Set(ids.map(id => document.querySelector(`[data-id='${id}']`)
            .getAttribute('transform').split(' ')[1])).size === 1""",
        arg=[root["id"], right["id"]],
    )


def test_the_tree_is_read_by_keyboard(stage: Stage, visit: Visit) -> None:
    tables = _fork()
    stage.tell(STARTED + 2, tables)
    page = visit()
    _, left, right = tables["blocks"].values()
    page.get_by_role("group", name="Block tree").focus()
    detail = page.locator(".detail")
    page.keyboard.press("ArrowRight")
    confirmed = "Height 1, on the best chain with 1 confirmation"
    expect(detail).to_contain_text(f"{confirmed}: mined by node-1")
    opened = page.get_by_role("region", name="The opened block").locator("code")
    expect(opened).to_have_text([left["id"], left["parent"]])
    expect(_at(page, left).locator(".note")).to_contain_text(left["id"][:5])  # With its zeros.
    page.keyboard.press("ArrowDown")
    expect(detail).to_contain_text("Height 1, stale: mined by node-2")
    expect(opened.first).to_have_text(right["id"])
    page.keyboard.press("ArrowLeft")
    expect(detail).to_contain_text("Height 0, on the best chain with 2 confirmations")
    page.keyboard.press("Escape")
    expect(detail).to_contain_text("arrow keys")


def test_a_long_chain_is_drawn_in_part_and_can_be_walked(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED, chain(nodes=200, blocks=1000))
    page = visit(still=True)
    blocks = page.locator(".block")
    assert blocks.count() < 60
    expect(page.locator(".block .height").last).to_have_text("999")
    expect(page.locator(".flag")).to_have_count(2)  # one a block, for two hundred nodes
    page.get_by_role("group", name="Block tree").focus()
    page.keyboard.press("Home")
    expect(page.locator(".block .height").first).to_have_text("0")
    follow = page.get_by_role("button", name="Follow the tip")
    expect(follow).to_have_attribute("aria-pressed", "false")
    follow.click()
    expect(page.locator(".block .height").last).to_have_text("999")


SIDES = """stage => {
    const room = stage.getBoundingClientRect();
    const boxes = [...stage.querySelectorAll('.block rect')].map(it => it.getBoundingClientRect());
    const isInside = boxes.every(box => box.top >= room.top - 2 && box.bottom <= room.bottom + 2);
    return isInside ? boxes[0].height / room.height : 0;
}"""
"""The side of a block as a part of the picture's height; 0 if a lane is cut off."""


def test_blocks_shrink_to_make_room_for_branches(stage: Stage, visit: Visit) -> None:
    tables = chain(nodes=4, blocks=5)
    stage.tell(STARTED, tables)
    page = visit(still=True)
    picture = page.locator("#hero").get_by_role("group", name="Block tree")
    *_, before, tip = tables["blocks"].values()
    expect(_at(page, tip).locator(".height")).to_have_text("4")
    expect(_at(page, tip).locator(".finder")).to_have_text(str(tip["miner"]))
    expect(page.locator("#hero h2")).to_contain_text("3 of 4 nodes agree on block 4")
    large = picture.evaluate(SIDES)
    assert 0.35 < large < 0.5
    page.get_by_role("button", name="Smaller").click()
    page.wait_for_function(
        f"stage => ({SIDES})(stage) < {large * 0.8}", arg=picture.element_handle()
    )
    page.get_by_role("button", name="Larger").click()
    rivals = [
        block(f"rival {each}", str(before["id"]), 4, "node-1", best=False) for each in range(9)
    ]
    stage.tell(STARTED + 1, {"blocks": {str(row["id"]): row for row in rivals}})
    expect(page.locator(".block.stale")).to_have_count(9)
    assert 0.04 < picture.evaluate(SIDES) < 0.1
    expect(page.locator(".heights text").first).to_have_text("0")  # The blocks have no room for it.


def test_a_block_shows_its_zeros_and_the_time_since_its_parent(stage: Stage, visit: Visit) -> None:
    tables = _fork()
    root, left, _ = tables["blocks"].values()
    left = {**left, "id": "000" + "a" * 61, "at": root["at"] + 12.5}
    stage.tell(STARTED + 20, {**tables, "blocks": {row["id"]: row for row in (root, left)}})
    page = visit(still=True)
    expect(_at(page, left).locator(".zeros")).to_have_text("000")
    expect(page.locator(".block .time")).to_have_text(["", "after 12.5 s"])
    stage.tell(STARTED + 21, {"about": about("gossip", reporter="node-2")})
    expect(page.locator(".block .time")).to_have_text(["", ""])


def test_a_node_that_is_behind_stays_in_sight(stage: Stage, visit: Visit) -> None:
    tables = chain(nodes=4, blocks=40)
    old = next(row for row in tables["blocks"].values() if row["height"] == 30)
    tables["nodes"]["node-1"] = node("node-1", "gossip", tip=old["id"], height=30)
    stage.tell(STARTED, tables)
    page = visit(still=True)
    expect(page.locator("#hero h2")).to_contain_text("on block 39, and node-1 is at 30")
    flag, below = page.locator(".flag.hue-0").bounding_box(), _at(page, old).bounding_box()
    assert flag is not None
    assert below is not None
    assert 0 < below["x"] < flag["x"] < below["x"] + below["width"]
    assert flag["y"] + flag["height"] == pytest.approx(below["y"], abs=3)


def test_the_tree_is_a_table_too(stage: Stage, visit: Visit) -> None:
    tables = _fork()
    stage.tell(STARTED, tables)
    page = visit()
    rows = page.get_by_role("group", name="The newest blocks").locator("tbody tr")
    expect(rows).to_have_count(3)
    expect(rows.filter(has_text="stale")).to_have_count(1)
    expect(rows.filter(has_text="stale")).to_contain_text("node-2")


def test_shares_have_their_error_bars_and_what_was_expected(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED, chain())
    page = with_statistics(visit())
    row = page.get_by_role("group", name="Blocks by miner").locator("tr", has_text="node-2")
    expect(row).to_contain_text("15.0 %")
    expect(row).to_contain_text("20.0 %")
    low, high, dot, expected = row.evaluate("""row => {
        const [error, dot, expected] = ['.error', 'circle', '.expected']
            .map(part => row.querySelector(part).getBBox());
        return [error.x, error.x + error.width, dot.x, expected.x];
    }""")
    assert low < dot < expected < high


def test_the_tree_is_moved_by_hand(stage: Stage, visit: Visit) -> None:
    stage.tell(STARTED, chain(blocks=200))
    page = visit(still=True)
    last = page.locator(".block .height").last
    expect(last).to_have_text("199")
    box = page.get_by_role("group", name="Block tree").bounding_box()
    assert box is not None
    page.mouse.move(box["x"] + 100, box["y"] + 60)
    page.mouse.down()
    page.mouse.move(box["x"] + 700, box["y"] + 60, steps=5)
    page.mouse.up()
    expect(page.get_by_role("button", name="Follow the tip")).to_have_attribute(
        "aria-pressed", "false"
    )
    expect(last).not_to_have_text("199")
    page.mouse.wheel(10_000, 0)
    expect(last).to_have_text("199")


def test_tiles_count_blocks_whose_rows_have_gone(stage: Stage, visit: Visit) -> None:
    totals = {"totals": {"blocks": 4000, "stale": 100}}
    stage.tell(STARTED + 40, {**chain(), "block_totals": totals})
    page = with_statistics(visit())
    for text in ("2.5 %", "100 of 4,000"):
        expect(page.get_by_text(text, exact=True)).to_be_visible()


def test_a_block_that_few_nodes_have_yet_is_not_stale(stage: Stage, visit: Visit) -> None:
    tables = _fork()
    root, left, _ = tables["blocks"].values()
    young = block("young", str(left["id"]), 2, "node-1", best=False, undecided=True)
    blocks = {str(row["id"]): row for row in (root, left, young)}
    totals = {"totals": {"blocks": 3, "stale": 0, "undecided": 1}}
    stage.tell(STARTED + 2, {**tables, "blocks": blocks, "block_totals": totals})
    page = with_statistics(visit(still=True))
    expect(page.get_by_text("0 of 3, 1 undecided", exact=True)).to_be_visible()
    assert _level(_at(page, young)) == pytest.approx(_level(_at(page, root)), abs=3)
    _at(page, young).click()
    expect(page.locator(".tree-box .detail")).to_contain_text("Height 2, undecided:")


def _two_miners(network: str) -> Story:
    story = Story(network)
    story.begins("node-1", "node-2", role=network)
    mined(story, "node-1", "0", "", 0, "node-2")
    return story


@pytest.mark.parametrize("network", ["gossip", "peer"])
def test_in_a_tie_no_block_is_stale_until_the_next_one(stage, visit, network) -> None:
    story = _two_miners(network)
    mined(story, "node-1", "1", "0", 1)
    mined(story, "node-2", "rival", "0", 1)
    stage.tell(*tables_of(story.picture))
    page = with_statistics(visit(still=True))
    rival, line = _at(page, {"id": "rival"}), page.locator(".block-list tr", has_text="rival")
    rival.click()
    for word, counts in (("undecided", "0 of 3, 1 undecided"), ("stale", "1 of 4")):
        expect(rival.locator(".note")).to_have_text(word)
        expect(page.locator(f".block.{word}")).to_have_count(1)
        expect(line).to_contain_text(word)
        expect(page.locator(".tree-box .detail")).to_contain_text(f"Height 1, {word}:")
        expect(page.get_by_text(counts, exact=True)).to_be_visible()
        mined(story, "node-1", "2", "1", 2)
        stage.tell(*tables_of(story.picture))


@pytest.mark.parametrize(("network", "width"), [("gossip", 1400), ("peer", 390)])
def test_a_node_far_behind_stays_at_the_edge_of_the_tree(stage, visit, network, width) -> None:
    story = _two_miners(network)
    mined(story, "node-1", "1", "0", 1, "node-2")
    story.tells("", NodeCut("node-2"))
    stage.tell(*tables_of(story.picture))
    page = visit(width=width, still=True)
    mark = page.get_by_role("button", name="node-2 at block 1")
    expect(page.locator(".flag")).to_have_count(2)
    expect(mark).to_be_hidden()
    for height in range(2, 40):
        mined(story, "node-1", str(height), str(height - 1), height)
    stage.tell(*tables_of(story.picture))
    mark.click()
    expect(page.locator(".flag", has_text="2")).to_be_in_viewport(ratio=0.99)
    expect(page.locator(".tree-box .detail")).to_contain_text("Height 1,")
    expect(mark).to_be_hidden()
    page.keyboard.press("End")
    expect(mark).to_be_visible()
    mined(story, "node-1", "40", "39", 40, "node-2")
    stage.tell(*tables_of(story.picture))
    expect(page.locator(".behind")).to_be_hidden()


def test_the_first_block_that_travels_is_no_statistic(stage: Stage, visit: Visit) -> None:
    first = block("first", "", 0, "node-1")
    stage.tell(STARTED + 40, {**chain(), "blocks": {str(first["id"]): first}})
    caption = visit().locator(".caption", has_text="90 % after")
    expect(caption).to_contain_text("The first block that propagated: half of the nodes had it")
