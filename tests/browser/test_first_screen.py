"""What a small laptop shows without scrolling, the layout for a projector, and the colours."""

from __future__ import annotations

import itertools
import json
import math
import re

import pytest
from playwright.sync_api import Page, expect

from nonsuch import Simulation, registry
from nonsuch.support.text import svg
from tests.browser.conftest import DRAWN, Visit, with_statistics
from tests.browser.pictures import STARTED, chain, node, pool
from tests.browser.stage import Stage

NODES = 5
CONTEST_ASKS = {"api/access": '{"change": false}', "api/link": '{"link": ""}'}
LARGEST = """element => Math.max(...[element, ...element.querySelectorAll('*')]
    .map(part => parseFloat(getComputedStyle(part).fontSize)))"""
"""The size of the largest letters in an element, in pixels."""


def _laptop(visit: Visit) -> Page:
    page = visit(width=1366, still=True)
    page.set_viewport_size({"width": 1366, "height": 768})
    page.evaluate("scrollTo(0, 0)")
    page.evaluate(DRAWN)
    return page


def _simulate(stage: Stage, network: str) -> list[str]:
    """Show a network with control, whose last node was killed. Return the names of its nodes."""
    simulation = Simulation(network, nodes=NODES)
    simulation.run(40)
    names = [str(row["name"]) for row in simulation.nodes() if row["role"] != "client"]
    simulation.kill(names[-1])
    simulation.run(1)
    picture = json.loads(simulation._fleet.feed.whole())
    picture["set"]["about"]["about"]["control"] = True
    stage.tell(picture["at"], picture["set"])
    return names


@pytest.mark.parametrize("network", registry.built_in())
def test_a_laptop_shows_the_picture_the_nodes_the_network_and_the_events_at_once(
    stage: Stage, visit: Visit, network: str
) -> None:
    *alive, dead = _simulate(stage, network)
    stage.files |= CONTEST_ASKS
    page = _laptop(visit)
    buttons = [*(f"Kill {name}" for name in alive), f"Restart {dead}"]
    for part in (
        page.locator("#hero"),
        *(page.get_by_role("button", name=name, exact=True) for name in buttons),
        page.locator("#links").get_by_role("img"),
        page.locator(".told li").first,
        *page.locator("#view form:visible").all(),
    ):
        expect(part).to_be_in_viewport(ratio=0.99)  # Not 1: a box ends between two pixels.
    expect(page.locator("#view :is(.figures, .plot, .interval):visible")).to_have_count(0)
    assert page.locator("#news").evaluate(LARGEST) <= page.locator("#hero h2").last.evaluate(
        LARGEST
    )
    assert page.evaluate("document.documentElement.scrollWidth") == 1366
    rows = page.locator(".nodes li").count()
    expect(page.locator("#nodes .head")).to_contain_text(f"{rows} nodes: ")


def test_a_laptop_shows_eight_blocks_and_a_table_down_to_its_edge(
    stage: Stage, visit: Visit
) -> None:
    tables = chain(nodes=4, blocks=40)
    best = {key: row for key, row in tables["blocks"].items() if row["best"]}
    stage.tell(STARTED + 50, {**tables, "blocks": best})
    page = _laptop(visit)
    expect(page.locator(".block").nth(-8)).to_be_in_viewport(ratio=0.99)
    table = page.get_by_role("group", name="The newest blocks").bounding_box()
    assert table["y"] < 0.7 * 768 < 0.9 * 768 < table["y"] + table["height"]


def test_a_laptop_cuts_no_title_and_counts_the_client(stage: Stage, visit: Visit) -> None:
    tables = pool()
    tables["about"]["about"]["title"] = "A simulated ledger among peers: 50 peers, seed 2180414010"
    tables["nodes"] = {role: node(role, role) for role in ("pool", "miner", "client")}
    for job in tables["jobs"].values():
        job["message"] = "the very first job of this pool"
    stage.tell(STARTED + 33, tables)
    page = _laptop(visit)
    expect(page.locator("#nodes .head")).to_contain_text("3 up")
    for title in ("h1", "#hero .message", "#hero .idea"):
        assert page.locator(title).evaluate("it => it.scrollWidth <= it.clientWidth"), title


def test_a_crowd_of_nodes_leaves_room_for_the_network_and_the_events(
    stage: Stage, visit: Visit
) -> None:
    stage.tell(STARTED + 33, chain(nodes=200))
    page = _laptop(visit)
    expect(page.get_by_role("button", name="Kill node-5", exact=True)).to_be_in_viewport(ratio=0.99)
    expect(page.locator("#links").get_by_role("img")).to_be_in_viewport(ratio=0.99)
    expect(page.locator(".told li").first).to_be_in_viewport(ratio=0.99)


def test_one_click_kills_a_node_and_the_same_button_restarts_it(stage: Stage, visit: Visit) -> None:
    tables = pool()
    stage.tell(STARTED + 33, tables)
    page = visit()
    page.get_by_role("button", name="Kill miner-2").click()
    assert stage.next_asked() == ("/api/nodes/miner-2/kill", {})
    stage.tell(
        STARTED + 34, {"nodes": {"miner-2": {**tables["nodes"]["miner-2"], "state": "dead"}}}
    )
    expect(page.get_by_role("button", name="Restart miner-2")).to_be_focused()
    expect(page.locator(":focus")).to_be_enabled()
    page.keyboard.press("Enter")
    assert stage.next_asked() == ("/api/nodes/miner-2/restart", {})


@pytest.mark.parametrize("network", ["gossip", "bitcoin"])
def test_the_statistics_open_and_no_table_hides_a_miner(
    stage: Stage, visit: Visit, network: str
) -> None:
    _simulate(stage, network)
    page = with_statistics(_laptop(visit))
    expect(page.locator(".statistics .plot").first).to_be_visible()
    expect(page.locator(".statistics tbody:visible").first.locator("tr").nth(3)).to_be_visible()
    page.evaluate(DRAWN)
    page.wait_for_function("""() => [...document.querySelectorAll('.statistics .scroll')]
        .every(box => box.scrollHeight <= box.clientHeight + 1)""")


def test_the_layout_for_a_projector_is_a_choice_that_is_remembered(
    stage: Stage, visit: Visit
) -> None:
    stage.tell(STARTED + 33, pool())
    page = visit(width=1366, anew=True)
    button, headline = page.get_by_role("button", name="Projector"), page.locator("#news b")
    expect(headline).not_to_be_empty()
    calm = headline.evaluate(LARGEST)
    button.click()
    page.reload()
    expect(button).to_have_attribute("aria-pressed", "true")
    expect(headline).not_to_be_empty()
    assert headline.evaluate(LARGEST) > 1.25 * calm
    expect(page.locator("#hero")).to_have_css("width", "1366px")
    button.click()
    page.reload()
    expect(button).to_have_attribute("aria-pressed", "false")

    page.goto(f"{stage.url}?projector")
    expect(button).to_have_attribute("aria-pressed", "true")
    button.click()
    expect(page).to_have_url(stage.url)


Colour = tuple[float, ...]
"""Red, green and blue in linear light, from 0 to 1."""

HUES = """() => [0, 1, 2, 3, 4, 5, 6, 7].map(number => {
    const probe = document.body.appendChild(document.createElement('b'));
    probe.className = `hue hue-${number}`;
    Object.assign(probe.style, {
        background: 'var(--hue)', color: 'var(--on-hue)', outlineColor: 'var(--panel)' });
    const { backgroundColor, color, outlineColor } = getComputedStyle(probe);
    probe.remove();
    return [backgroundColor, color, outlineColor];
})"""

# Machado, Oliveira and Fernandes (2009), table 1, severity 1.
PROTAN = (0.152286, 1.052583, -0.204868, 0.114503, 0.786281, 0.099216, -0.003882, -0.048116, 1.052)
DEUTAN = (0.367322, 0.860646, -0.227968, 0.280085, 0.672501, 0.047413, -0.01182, 0.04294, 0.968881)
TRITAN = (1.255528, -0.076749, -0.178779, -0.078411, 0.930809, 0.147602, 0.004733, 0.691367, 0.3039)
NORMAL = (1, 0, 0, 0, 1, 0, 0, 0, 1)
# Ottosson (2020), "A perceptual color space for image processing".
CONES = (0.412221, 0.536333, 0.051446, 0.211903, 0.6807, 0.107397, 0.088302, 0.281719, 0.629979)
OKLAB = (0.210454, 0.793618, -0.004072, 1.977998, -2.428592, 0.450594, 0.025904, 0.782772, -0.80868)


def _bytes(css: str) -> bytes:
    return bytes.fromhex(css[1:]) if css[0] == "#" else bytes(map(int, re.findall(r"\d+", css)))


def _linear(css: str) -> Colour:
    shares = [byte / 255 for byte in _bytes(css)]
    return tuple(x / 12.92 if x <= 0.04045 else ((x + 0.055) / 1.055) ** 2.4 for x in shares)


def _times(matrix: tuple[float, ...], colour: Colour) -> Colour:
    return tuple(sum(matrix[row + at] * colour[at] for at in range(3)) for row in (0, 3, 6))


def _seen(vision: tuple[float, ...], css: str) -> Colour:
    light = tuple(min(1, max(0, x)) for x in _times(vision, _linear(css)))
    return _times(OKLAB, tuple(x ** (1 / 3) for x in _times(CONES, light)))


def _contrast(*colours: str) -> float:
    """WCAG 2.2, "contrast ratio"."""
    dark, light = sorted(0.2126 * r + 0.7152 * g + 0.0722 * b for r, g, b in map(_linear, colours))
    return (light + 0.05) / (dark + 0.05)


@pytest.mark.parametrize(("scheme", "drawn"), [("light", svg.LIGHT), ("dark", svg.DARK)])
def test_each_hue_has_readable_text_and_differs_from_the_others_also_with_colour_blindness(
    stage: Stage, visit: Visit, scheme: str, drawn: tuple[str, ...]
) -> None:
    stage.tell(STARTED + 33, pool())
    hues = visit(scheme).evaluate(HUES)
    for number, (hue, text, ground) in enumerate(hues):
        assert _bytes(hue) == _bytes(drawn[number]), "the SVG pictures have the same hues"
        # Black on a middle tone is hard to read, although it meets the 4.5 of WCAG.
        assert _contrast(hue, text) >= (4.5 if any(_bytes(text)) else 6.5), number
        assert _contrast(hue, ground) >= 2.995, number
    for vision, least in ((NORMAL, 0.12), (PROTAN, 0.075), (DEUTAN, 0.075), (TRITAN, 0.06)):
        for one, other in itertools.combinations(drawn, 2):
            assert math.dist(_seen(vision, one), _seen(vision, other)) >= least, (one, other)
    if scheme == "light":
        for number, hue in enumerate(drawn):
            assert _contrast(hue, svg.FILLS[svg.label_kind_on(number)]) >= 4.5, number


def test_a_page_says_if_its_nodes_differ_from_real_ones(stage: Stage, visit: Visit) -> None:
    simulation = Simulation("pool", nodes=40, traffic=False)
    for words in ("", "Unlike in a real network, shards and timeouts take 2 times as long."):
        picture = json.loads(simulation._fleet.feed.whole())
        stage.tell(picture["at"], picture["set"])
        remark = visit(width=390).locator("#remark")
        expect(remark).to_have_text(words)
        expect(remark).to_be_in_viewport(ratio=1) if words else expect(remark).to_be_hidden()
        simulation._fleet.adapt_to_page()
