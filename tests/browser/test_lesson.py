"""The first lesson, which hashes in the browser: its hashes and rules are those of the commands."""

from __future__ import annotations

import asyncio
import hashlib
import re
import shlex
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from urllib.parse import parse_qs, urlencode

import pytest
from playwright.sync_api import Browser, Locator, Page, Route, expect

from nonsuch import Target, first, presets
from nonsuch.chain.tree import BlockTree
from nonsuch.cli.commands import run
from nonsuch.networks.gossip.messages import ROOT, GossipBlock
from nonsuch.support.text.program_name import PROGRAM_VARIABLE
from nonsuch.web.api import Dashboard
from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet
from nonsuch.web.listener import listen
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About
from nonsuch.web.server import serve_on
from nonsuch.web.static import LESSON
from tests.browser.conftest import TWO_ROWS
from tests.browser.test_access import _serious

ABOUT = About("pool")
EASY = Target.from_zero_digits(2)
TYPED = "python3 dev.py run"
"""What the person has typed who has started the server."""

PAGES = ("why", "hash", "nonce", "chain?zeros=2", "peers?zeros=2")


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    """The address of a server that has the lesson, in a thread of its own."""
    addresses: list[str] = []
    ready = threading.Event()
    over: list[Callable[[], object]] = []

    async def serve_lesson() -> None:
        end = asyncio.Event()
        loop = asyncio.get_running_loop()
        over.append(lambda: loop.call_soon_threadsafe(end.set))
        app = Dashboard(Feed(Picture(ABOUT)), Fleet(ABOUT), first=LESSON)
        serving = await serve_on(app, listen("127.0.0.1", 0))
        addresses.append(serving.url)
        ready.set()
        await end.wait()
        await serving.close()

    thread = threading.Thread(target=asyncio.run, args=(serve_lesson(),))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(PROGRAM_VARIABLE, TYPED)
        thread.start()
        assert ready.wait(60)
    yield addresses[0]
    over[0]()
    thread.join()


Visit = Callable[..., Page]


@pytest.fixture
def visit(chromium: Browser, url: str) -> Iterator[Visit]:
    contexts = []
    complaints: list[str] = []

    def visit(place: str, width: int = 1280, **settings: object) -> Page:
        context = chromium.new_context(
            viewport={"width": width, "height": 720},
            reduced_motion="reduce",
            **settings,  # type: ignore[arg-type]
        )
        contexts.append(context)
        page = context.new_page()
        page.on("console", lambda message: complaints.append(message.text))
        page.on("pageerror", lambda error: complaints.append(str(error)))
        page.clock.install()
        page.goto(f"{url}#{place}")
        page.locator("h1").wait_for()
        return page

    yield visit
    for context in contexts:
        context.close()
    assert complaints == []


def command_of(page: Page) -> str:
    return page.locator(".command code").first.inner_text()


def printed(page: Page, capsys: pytest.CaptureFixture[str]) -> dict[str, str]:
    """What the command of the page prints, by the first word of each line."""
    before, program, command = command_of(page).partition(TYPED)
    assert (before, program) == ("", TYPED)
    assert run(shlex.split(command)) == 0
    return dict(line.split(maxsplit=1) for line in capsys.readouterr().out.splitlines())


def blocks_of(page: Page, name: str) -> list[GossipBlock]:
    """The blocks in the address, made by the gossip network's own class."""
    page.clock.run_for(1_000)  # the address follows a moment later
    parent, blocks = ROOT, []
    for text in parse_qs(page.evaluate("location.hash").partition("?")[2])[name]:
        nonce, _, data = text.partition(" ")
        blocks.append(GossipBlock(data.encode(), parent, int(nonce).to_bytes(8, "big"), EASY.work))
        parent = blocks[-1].id
    return blocks


def hashes_for(block: GossipBlock) -> int:
    return first(presets.gossip(block.data, block.parent), EASY).nonce + 1


def test_the_page_hashes_as_hashlib_does(visit: Visit) -> None:
    """Messages of one block to three, and nonces that get another digit on the way."""
    page = visit("hash")
    messages = [bytes(range(size)) for size in (0, 1, 55, 56, 63, 64, 119, 120, 150)]
    found = page.evaluate(
        "messages => messages.map(self.hashing.hash)", [list(each) for each in messages]
    )
    assert found == [hashlib.sha256(each).hexdigest() for each in messages]
    cases = [
        (presets.plain(b"hello"), 10, 0),
        (presets.plain(bytes(58)), 10, 9_990),
        (presets.gossip(b"Ann pays Bob 5"), 256, 250),
        (presets.gossip(b"a text that needs another block"), 256, 2**32 - 3),
    ]
    for puzzle, base, start in cases:
        scanned = page.evaluate(
            "([puzzle, start]) => self.hashing.scan(puzzle, start, start + 10_000)",
            [{"prefix": list(puzzle.prefix), "base": base, "target": str(EASY)}, start],
        )
        assert scanned == first(puzzle, EASY, start=start).nonce


def test_one_letter_changes_the_hash_and_undo_brings_it_back(visit: Visit) -> None:
    page = visit("hash")
    text, shown = page.get_by_label("Text"), page.locator(".digits").first
    before = shown.inner_text()
    text.press("End")
    text.press_sequentially("'s")
    expect(shown).to_have_text(hashlib.sha256(b"Hello's").hexdigest())
    old = hashlib.sha256(b"Hello'").hexdigest()
    differing = sum(a != b for a, b in zip(old, shown.inner_text(), strict=True))
    expect(page.get_by_role("status").first).to_contain_text(f"differ in {differing} of 64 digits")
    done = subprocess.run(["sh", "-c", command_of(page)], capture_output=True, check=True)
    assert done.stdout.decode().split()[0] == shown.inner_text()
    page.get_by_role("button", name="Undo").click()
    expect(shown).to_have_text(before)


def test_a_browser_on_windows_shows_commands_for_its_shells(visit: Visit) -> None:
    windows = "Mozilla/5.0 (Windows NT 10.0; Win64; x64)"
    page, text = visit("hash", user_agent=windows), 'Zoë\'s "5 $" 100%\\'
    page.get_by_label("Text").fill(text)
    expected = hashlib.sha256(text.encode()).hexdigest()
    expect(page.locator(".digits").first).to_have_text(expected)
    code = re.fullmatch(r'py -c "([^"$%`!]+)"', command_of(page))[1]
    assert subprocess.check_output([sys.executable, "-c", code], text=True).strip() == expected
    page = visit("nonce", user_agent=windows)
    for text, typed in (("Zoë pays 5", '"Zoë pays 5"'), ("5 $", "--hex 352024")):
        page.get_by_label("Text").fill(text)
        expect(page.locator(".command code").first).to_contain_text(f" {typed} --")


def test_a_nonce_is_found_by_keyboard_and_the_command_finds_the_same(
    visit: Visit, capsys: pytest.CaptureFixture[str]
) -> None:
    page = visit("nonce")
    page.get_by_role("slider").focus()
    page.keyboard.press("ArrowLeft")
    expect(page.get_by_text("Difficulty: 3 zeros")).to_be_visible()
    page.keyboard.press("Tab")
    expect(page.locator(":focus")).to_have_text("Find a nonce")
    past = []
    for start in (0, None):
        page.keyboard.press("Enter")
        expect(page.get_by_text(f"searches: {len(past) + 1}")).to_be_visible()
        proof = first("hello", Target.from_zero_digits(3), start=start or sum(past))
        past.append(proof.nonce + 1 - sum(past))
        expect(page.get_by_label("Nonce")).to_have_value(str(proof.nonce))
        numbers = page.locator(".figures dd:not(.quiet)").all_inner_texts()
        assert numbers[:2] == ["4,096", f"{past[-1]:,}"]
        assert printed(page, capsys)["hash"] == page.locator(".digits").inner_text()
    page.get_by_label("Nonce").fill("")
    page.get_by_label("Nonce").press_sequentially("1e3")
    expect(page.get_by_text("Hash of “hello1000”")).to_be_visible()
    page.get_by_label("Nonce").fill("0,001")
    expect(page.get_by_text("Write the nonce as a whole number")).to_be_visible()
    page.get_by_label("Nonce").fill("28")
    page.get_by_role("slider").fill("1")
    assert printed(page, capsys)["hash"] == page.locator(".digits").inner_text()


def test_it_begins_with_valid_blocks_and_one_change_breaks_them(visit: Visit) -> None:
    page = visit("")
    expect(page.locator("h1")).to_contain_text("proof of work")
    expect(page.get_by_role("banner")).to_contain_text("Nonsuch")
    states = page.locator(".blocks .verdict")
    expect(states).to_have_text(["✓ valid"] * 5)
    page.get_by_label("Data of block 4").fill("Eve pays Ann 0")
    expect(states).to_have_text(["✓ valid"] * 3 + ["✗ invalid"] * 2)
    expect(page.get_by_role("status")).to_contain_text("The proof of block 4 does not fit")


@pytest.mark.parametrize("block", [1, 2, 5])
def test_the_page_says_why_a_changed_block_is_invalid(visit: Visit, block: int) -> None:
    page = visit("chain")
    said = page.get_by_role("status").first
    expect(said).to_contain_text("All blocks are valid")
    page.get_by_label(f"Data of block {block}").fill("Ann pays Bob 500")
    expect(said).to_contain_text(f"Block {block} is invalid: its hash does not begin with 4 zeros")
    assert ("later block" in said.inner_text()) == (block < 5)


def test_a_change_breaks_the_chain_until_it_is_mined_again(
    visit: Visit, capsys: pytest.CaptureFixture[str]
) -> None:
    page = visit("chain?zeros=2")
    states = page.locator(".blocks .verdict")
    expect(states).to_have_text(["✓ valid"] * 5)
    mined = blocks_of(page, "block")
    assert all(EASY.admits(block.rank) for block in mined)
    assert printed(page, capsys)["hash"] == mined[-1].id.hex()

    page.get_by_label("Data of block 2").fill("Ann pays Bob 500")
    expect(states).to_have_text(["✓ valid"] + ["✗ invalid"] * 4)
    page.get_by_role("button", name="Undo").click()
    expect(states).to_have_text(["✓ valid"] * 5)
    page.get_by_label("Data of block 2").fill("Ann pays Bob 500")
    for number in range(2, 6):
        page.keyboard.press("Tab")
        page.keyboard.press("Enter")
        expect(states).to_have_text(["✓ valid"] * number + ["✗ invalid"] * (5 - number))
        expect(page.get_by_role("button", name=f"Mine block {number}")).to_be_focused()
        page.keyboard.press("Enter")  # A valid block is not mined or counted again.
        page.keyboard.press("Tab")
    again = blocks_of(page, "block")
    hashes = sum(hashes_for(block) for block in again[1:])
    expect(tile(page, "Hashes you tried")).to_have_text(f"{hashes:,}")
    expect(page.get_by_role("status").first).to_contain_text(f"again. Hashes tried: {hashes:,}.")
    assert [old.id == new.id for old, new in zip(mined, again, strict=True)] == [True] + [False] * 4
    page.reload()
    expect(states).to_have_text(["✓ valid"] * 5)
    expect(page.get_by_label("Data of block 2")).to_have_value("Ann pays Bob 500")


def test_a_block_that_is_mined_before_its_parent_must_be_mined_again(visit: Visit) -> None:
    page = visit("chain?zeros=2")
    said, third = page.get_by_role("status").first, page.get_by_label("Mine block 3")
    expect(said).to_contain_text("All blocks are valid")
    page.get_by_label("Data of block 2").fill("Ann pays Bob 500")
    third.click()
    expect(said).to_contain_text("Block 3 has its zeros, but is still invalid, because block 2")
    early = blocks_of(page, "block")[2]
    assert EASY.admits(early.rank)
    page.get_by_label("Mine block 2").click()
    expect(said).to_contain_text("work on block 3 is wasted")
    expect(third).to_have_accessible_description("Its parent changed: your work is wasted.")
    third.click()
    expect(said).to_contain_text("block 4 needs a new nonce too")
    expect(page.get_by_text("of them")).to_have_text(f"{hashes_for(early):,} of them wasted")

    page.get_by_role("slider").fill("7")
    third.click()
    page.get_by_label("Stop mining block 3").click()
    expect(said).to_contain_text("Block 1 is invalid")


def test_blocks_without_a_nonce_are_mined_before_anything_is_changed(visit: Visit) -> None:
    """So they are valid in each language, and with more zeros."""
    page = visit("chain?zeros=5")
    expect(page.locator(".blocks .verdict")).to_have_text(["✓ valid"] * 5)
    expect(page.get_by_role("button", name="Undo")).to_be_disabled()


@pytest.mark.parametrize(("share", "wins"), [(95, True), (5, False)])
def test_the_others_believe_the_chain_that_a_block_tree_chooses(
    visit: Visit, capsys: pytest.CaptureFixture[str], share: int, wins: bool
) -> None:
    page = visit(f"peers?zeros=2&share={share}")
    expect(page.get_by_text("Eve’s blocks are invalid")).to_be_visible()
    tree: BlockTree[GossipBlock] = BlockTree(ROOT, lambda _block, _parent: None)
    for block in blocks_of(page, "ours"):
        tree.connect(block)
    page.get_by_role("button", name="Let all three mine").click()
    page.clock.run_for(60_000)
    expect(page.get_by_text("Eve has won" if wins else "Eve gives up")).to_be_visible()
    for name in ("ours", "theirs"):
        for block in blocks_of(page, name):
            if not EASY.admits(block.rank):
                break
            tree.connect(block)
    assert tree.tip is not None
    assert tree.tip.block.id == blocks_of(page, "ours")[-1].id
    assert printed(page, capsys)["hash"] == tree.tip.block.id.hex()
    assert (b"Ann pays Eve 5" in [block.data for block in blocks_of(page, "ours")]) == wins


def test_each_peer_finds_its_part_of_the_blocks(visit: Visit) -> None:
    """So Eve needs more than half of the speed: a race is as good as the parts are right."""
    page = visit("peers?zeros=1")
    found = page.evaluate("""async () => {
        const { miner } = await import('/learn/race.js');
        const [mineOurs, mineTheirs] = [miner('a', 1), miner('b', 1)];
        return [mineOurs([], 3_000), mineTheirs([], 1_000)].map(blocks => blocks.length);
    }""")
    assert abs(found[0] - 3_000 / 16) < 60
    assert abs(found[1] - 1_000 / 16) < 35


def tile(page: Page, name: str) -> Locator:
    return page.locator(".figures > div", has_text=name).locator("dd").first


def test_the_same_blocks_have_the_same_work_on_both_pages(visit: Visit) -> None:
    """Also if the difficulty changes after a first look at the peers."""
    page = visit("chain")
    for zeros in (4, 2):
        work = f"{5 * Target.from_zero_digits(zeros).work:,}"
        page.get_by_role("slider").fill(str(zeros))
        expect(tile(page, "Work, in expected hashes")).to_have_text(work)
        page.get_by_role("link", name="4 Consensus").click()
        expect(page.locator(".work b").first).to_have_text(work)
        page.get_by_role("link", name="3 Blockchain").click()
        expect(page.locator("h1")).to_have_text("A change breaks the blockchain")
    page.get_by_label("Data of block 2").fill("Ann pays Eve 5")
    expect(tile(page, "Work, in expected hashes")).to_have_text("256")
    expect(tile(page, "Work still to do")).to_have_text("1,024")


def test_blocks_that_are_too_hard_for_a_race_are_mined_again_and_the_page_says_so(
    visit: Visit,
) -> None:
    page = visit("chain")
    page.get_by_role("slider").fill("7")
    page.get_by_role("link", name="4 Consensus").click()
    expect(page.locator(".rule")).to_contain_text("mined again. With 4 zeros")
    expect(page.locator(".work b").first).to_have_text("327,680")


def link_to_peers(zeros: int, ours: int, theirs: int) -> str:
    """Valid chains of these lengths, which differ from block 2 on. All releases write it so."""
    link, target = [("zeros", str(zeros))], Target.from_zero_digits(zeros)
    for name, length in (("ours", ours), ("theirs", theirs)):
        parent = ROOT
        for data in ["first"] + [name] * (length - 1):
            proof = first(presets.gossip(data, parent), target)
            link.append((name, f"{proof.nonce} {data}"))
            parent = bytes.fromhex(proof.hexdigest)
    return f"peers?{urlencode(link)}"


@pytest.mark.parametrize("zeros", [3, 5])
def test_a_link_to_the_peers_keeps_its_blocks_and_their_difficulty(
    visit: Visit, zeros: int
) -> None:
    link = link_to_peers(zeros, 2, 2)
    page = visit(link)
    expect(page.locator(".work b")).to_have_text([f"{2 * 16**zeros:,}"] * 3)
    expect(page.get_by_role("status").first).to_contain_text("have the same work")
    page.clock.run_for(1_000)
    assert page.url.partition("#")[2].replace("&share=25", "") == link


def test_a_hash_is_shown_from_its_first_digit_and_only_enough_zeros_look_valid(
    visit: Visit,
) -> None:
    page = visit("peers")
    blocks = blocks_of(page, "theirs")
    eve = page.locator(".peers > li").last
    expect(eve.locator(".digits")).to_have_text([f"{each.id.hex()[:8]}…" for each in blocks])
    expect(eve.locator(".met")).to_have_text(["0000"])
    expect(eve.locator(".invalid .missed")).to_have_count(4)
    page = visit("nonce?text=hello&nonce=28&zeros=2")
    expect(page.locator(".digits .missed")).to_have_text("02")
    page.get_by_role("slider").fill("1")
    expect(page.locator(".digits .met")).to_have_text("0")


def test_eve_stays_in_the_picture_and_a_later_speed_does_not_explain_her_loss(
    visit: Visit,
) -> None:
    page = visit(link_to_peers(1, 11, 2) + "&share=5")
    ann, _, eve = page.locator(".cells").all()
    expect(ann.locator("b, .gap")).to_have_text(["2", "3", "…", "9", "10", "11"])
    expect(eve.locator("li")).to_have_text([re.compile("^2★0")])
    page.get_by_role("button", name="Let all three mine").click()
    page.clock.run_for(60_000)
    page.get_by_role("slider").fill("75")
    expect(page.get_by_role("status").first).to_contain_text("With less than half")


def test_eve_has_her_part_of_the_speed_if_a_block_needs_only_few_hashes(visit: Visit) -> None:
    page = visit("peers?zeros=1")
    page.evaluate("""async () => {
        let seed = 1;
        Math.random = () => (seed = (seed * 48271) % 2147483647) / 2147483647;
        const { race } = await import('/learn/race.js');
        const [ours, theirs] = ['a', 'b'].map(data => [{ data, nonce: 0 }]);
        self.found = { ours: 0, theirs: 0 };
        const state = { zeros: 1, share: 25, ours, theirs };
        race(() => state, '', new AbortController().signal, mined => {
            found[mined.hasWon || mined.theirs !== theirs ? 'theirs' : 'ours'] += 1;
        });
    }""")
    page.clock.run_for(100_000)
    found = page.evaluate("found")
    assert 0.17 < found["theirs"] / sum(found.values()) < 0.33


def test_a_short_search_gives_no_speed(visit: Visit) -> None:
    page = visit("nonce?zeros=1")
    page.get_by_role("button", name="Find a nonce").click()
    expect(tile(page, "Hashes tried")).to_have_text("29")
    expect(tile(page, "Hash rate of this device")).to_have_text("–")


def test_a_class_opens_the_lesson_by_a_code(visit: Visit) -> None:
    page = visit("why")
    link = {"link": "http://192.168.1.20:8000/", "address": "192.168.1.20:8000", "key": ""}
    asked: list[str] = []

    def answer(route: Route) -> None:
        asked.append(route.request.url)
        route.fulfill(json=link | {"remarks": [], "is_local": False, "command": ""})

    page.route("**/api/link?page=", answer)
    page.get_by_role("button", name="QR code").click()
    dialog = page.get_by_role("dialog", name="The lesson on your own device")
    expect(dialog.get_by_text("192.168.1.20:8000", exact=True)).to_be_visible()
    code = dialog.get_by_role("img")
    expect(code).to_be_visible()
    assert code.evaluate("image => image.decode().then(() => image.naturalWidth > 0)")
    assert len(asked) == 1


def test_it_is_one_click_from_a_dashboard(visit: Visit, url: str) -> None:
    page = visit("hash")
    page.goto(f"{url}index.html")
    page.get_by_role("link", name="Learn").click()
    expect(page.get_by_role("heading", name="What proof of work is good for")).to_be_visible()


def test_a_link_can_hold_anything(visit: Visit) -> None:
    page = visit("chain?zeros=99&block=1e9+x&block=7+%3Cimg+src=x%3E&block=" + "9" * 500)
    expect(page.get_by_text("Difficulty: 4 zeros")).to_be_visible()
    expect(page.get_by_label("Data of block 2")).to_have_value("<img src=x>")
    expect(page.get_by_label("Data of block 3")).to_have_value("9" * 100)


def test_axe_finds_nothing_serious_and_a_phone_is_wide_enough(visit: Visit) -> None:
    page = visit(PAGES[0], 320)
    for place in PAGES:
        name = place.partition("?")[0]
        page.goto(f"{page.url.partition('#')[0]}#{place}")
        expect(page.locator("nav [aria-current]")).to_have_attribute("href", f"#{name}")
        assert _serious(page) == []
        assert page.evaluate("document.documentElement.scrollWidth") == 320
        assert page.get_by_role("banner").bounding_box()["height"] < TWO_ROWS
    page.set_viewport_size({"width": 901, "height": 720})  # The narrowest header of one row.
    assert page.evaluate("document.documentElement.scrollWidth") == 901
