"""`nonsuch.Simulation`: a network that a script or a cell runs step by step, and its pictures."""

import copy
import itertools
import math
import re
import signal
import statistics
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xml.etree import ElementTree

import pytest
from hypothesis import given
from hypothesis import strategies as st

import nonsuch
from nonsuch import LocalError, Simulation, registry
from nonsuch.fleets import notebook
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.study import theory
from nonsuch.support.system.signals import install_handler
from nonsuch.web.pictures import chain
from nonsuch.web.pictures.tree_svg import BOX_HEIGHT, BOX_WIDTH, tree_svg
from nonsuch.web.rows import Block, Node


def elements(svg, tag):
    return list(ElementTree.fromstring(svg).iter(f"{{http://www.w3.org/2000/svg}}{tag}"))


def texts(svg):
    return [each.text for each in elements(svg, "text")]


def boxes(svg):
    return [each for each in elements(svg, "rect") if each.get("width") == str(BOX_WIDTH)]


@pytest.fixture(scope="module")
def forked():
    """As in the guide: one of three miners was cut off for three minutes, and is back."""
    network = Simulation("gossip", nodes=3, seed=9)
    network.run(60)
    assert network.cut("node-2") == "node-2 was cut off from all others."
    apart = network.run(180)
    network.heal()
    assert "2 of 3 nodes agree" in apart
    assert "3 of 3 nodes agree" in network.run(60)
    return network


def test_miners_that_wait_for_the_genesis_are_up():
    assert {row["state"] for row in Simulation("gossip", nodes=3).nodes()} == {"up"}


def test_a_fork_at_height_one_is_drawn_with_its_genesis():
    rows = {name: Block(name, "first", 1, name, 0.0) for name in "ab"}
    svg = tree_svg("", "", rows, [], None)
    assert len(boxes(svg)) == 3
    assert "genesis" in texts(svg)


def test_a_node_that_was_cut_off_leaves_a_branch(forked):
    blocks = forked.blocks()
    best = [each for each in blocks if each["best"]]
    assert [each["height"] for each in best] == list(range(len(best)))
    assert all(child["parent"] == parent["id"] for parent, child in itertools.pairwise(best))
    assert len(best) < len(blocks)
    assert {each["tip"] for each in forked.nodes()} == {best[-1]["id"]}
    assert {each["block"] for each in forked.facts("block mined")} == {b["id"] for b in blocks}
    assert all(each["at"] > 240 for each in forked.facts("reorganised")[-1:])
    assert forked.facts("node cut") == [
        {"at": 60, "node": "", "fact": "node cut", "name": "node-2"}
    ]


def test_a_dead_node_does_not_count_as_one_that_disagrees():
    network = Simulation(nodes=3, delay=0.001)
    assert "3 of 3 nodes agree" in network.run(10)
    network.kill("node-1")
    assert "2 of 2 nodes agree" in network.run(60)


def test_the_tree_has_a_box_for_each_block(forked):
    svg, blocks = forked.picture().svg, forked.blocks()
    dashed = [each.get("fill") == "none" for each in boxes(svg)]
    assert dashed == [not each["best"] for each in blocks]
    assert forked.summary() in texts(svg)
    assert len(boxes(forked.picture(range(1)).svg)) == 1


def test_the_guide_shows_this_tree(forked):
    shown = Path(__file__).parents[2] / "docs" / "pictures" / "simulation-tree.svg"
    assert shown.read_text("utf-8") == forked.picture().svg, "save the guide's picture again"


@given(st.lists(st.integers(0, 3), max_size=40), st.integers(1, 12))
def test_no_boxes_overlap_and_each_link_ends_at_the_parent(steps_back, nodes):
    rows = [Block("0", "", 0, "<a&b>", 0.0, best=True)]
    for back in steps_back:
        parent = rows[max(0, len(rows) - 1 - back)]
        best = parent.best and not any(row.best and row.parent == parent.id for row in rows)
        rows.append(Block(str(len(rows)), parent.id, parent.height + 1, "n0", 0.0, best=best))
    miners = [Node(f"n{number}", "miner", tip=rows[-1].id) for number in range(nodes)]
    svg = tree_svg("", "", {row.id: row for row in rows}, miners, range(50))
    places = [(int(box.get("x")), int(box.get("y"))) for box in boxes(svg)]
    assert len(set(places)) == len(rows)
    assert "<a&b>" in texts(svg)
    links = {}
    for path in elements(svg, "path"):
        if found := re.fullmatch(r"M(\d+),(\d+)c.* (-?\d+),(-?\d+)", path.get("d")):
            x, y, left, up = map(int, found.groups())
            links[x, y - BOX_HEIGHT // 2] = x + left - BOX_WIDTH, y + up - BOX_HEIGHT // 2
    for row, place in zip(rows, places, strict=True):
        if row.height % 12:
            assert links[place] == places[int(row.parent)]


def test_a_pool_that_loses_a_miner_finds_the_lowest_hash():
    pool = Simulation("pool", nodes=3, traffic=False)
    assert "No job is running; 0 miners are connected." in texts(pool.picture().svg)
    pool.submit("<b>$1</b>", 1e3)
    pool.run(5)
    pool.kill("miner-2")
    pool.run(60)
    (job,) = pool.table("jobs")
    lowest = nonsuch.solve("<b>$1</b>", upto=1000)
    assert (job["nonce"], job["hash"]) == (lowest.nonce, lowest.digest.hex())
    svg = pool.picture(job["job"]).svg
    assert {"miner-2 (dead)", f"Job {job['job']}, '<b>$1</b>': finished"} <= set(texts(svg))
    bars = elements(svg, "rect")[1:]
    lost = [bar for bar in bars if bar.get("fill") == "none"]
    assert {bar.get("class") for bar in lost} == {"s1"}
    assert len(bars) - len(lost) == len(pool.table("shards"))


@pytest.mark.parametrize("name", registry.built_in())
def test_the_seed_decides_the_events_however_time_is_cut(name):
    whole, cut, other = (Simulation(name, nodes=2, seed=seed) for seed in (7, 7, 8))
    whole.run(12)
    other.run(12)
    for seconds in (0.1, 0.2, 4.7, 7):
        cut.run(seconds)
        assert cut._repr_html_()
    assert cut.seconds == 12
    assert whole.facts() == cut.facts() != other.facts()
    assert repr(whole) == repr(cut)


def test_the_other_actions_change_the_nodes():
    network = Simulation("peer", nodes=3, traffic=False)
    network.freeze("peer-1"), network.cut("peer-2"), network.lie("peer-3"), network.add()
    network.run(1)
    assert [each["state"] for each in network.nodes()] == ["frozen", "cut", "up", "up"]
    assert [each["name"] for each in network.nodes() if each["lies"]] == ["peer-3"]
    network.thaw("peer-1"), network.mend("peer-2"), network.restart("peer-3")
    network.transact("Ada pays Bob")
    network.run(40)
    assert {(each["state"], each["lies"]) for each in network.nodes()} == {("up", False)}
    assert len({each["node"] for each in network.facts("transaction accepted")}) == 4


def test_the_delay_the_rate_and_losses_are_those_asked_for():
    quick, slow = (Simulation(nodes=2, rate=5, delay=delay) for delay in (0.01, 3))
    deaf = Simulation(nodes=2, rate=5, delay=0.01, settings={"calls": False})
    deaf.lose(1)
    for each in (quick, slow, deaf):
        each.run(20)
    assert [each.blocks()[0]["t90"] for each in (quick, slow)] == pytest.approx([0.01, 3], abs=0.01)
    assert deaf.blocks()[0]["seen"] == 1
    assert sum(each["rate"] for each in quick.nodes()) == pytest.approx(10)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "delay"), [("gossip", 2), ("peer", 0.5)])
def test_as_many_blocks_are_stale_as_the_theory_of_the_study_says(name, delay):
    network = Simulation(name, rate=4 * [20], interval=1, delay=delay)
    network.run(400)
    settled = [each for each in network.blocks() if 20 < each["at"] < 370]
    assert len(settled) == pytest.approx(350, abs=3 * math.sqrt(350))
    assert round(statistics.median(each["t50"] or math.inf for each in settled), 1) == delay
    stale = sum(not each["best"] for each in settled) / len(settled)
    assert stale == pytest.approx(theory.stale(4, delay), abs=0.05)


@pytest.mark.parametrize(("rates", "losers"), [([30, 10, 0], {2, 3}), ([10, 30, 0], {1})])
def test_the_side_with_more_hash_rate_replaces_the_other_branch(rates, losers):
    network = Simulation(rate=rates, interval=2, delay=0.01)
    network.run(5), network.cut("node-1"), network.run(60), network.heal(), network.run(30)
    deep = {each["node"] for each in network.facts("reorganised") if each["left"] > 2}
    assert deep == {f"node-{number}" for number in losers}
    assert network.nodes()[2]["mined"] == 0
    network.add()
    assert [each["rate"] for each in network.nodes()] == [*rates, 40 / 3]


def test_a_cut_before_the_genesis_block_has_spread_gets_a_warning():
    network = Simulation(rate=[1, 99])
    network.cut("node-1")
    with pytest.warns(UserWarning, match="cannot mine until it gets the genesis block"):
        network.run(1)


@pytest.mark.parametrize("name", ["coordinator", "contest"])
def test_a_hub_follows_the_interval(name):
    network = Simulation(name, rate=[16, 16], interval=1)
    network.run(40)
    assert 20 < sum(each["kept"] for each in network.nodes()) < 60


@pytest.mark.parametrize(
    ("name", "delay", "event"),
    [("peer", 20, "synchronised"), ("pool", 4, "best improved"), ("race", 4, "race won")],
)
def test_nodes_with_longer_timeouts_wait_for_slow_messages(name, delay, event):
    settings = dict.fromkeys(SimulatedFleet.of(name).timeouts, 3 * delay)
    network = Simulation(name, nodes=2, delay=delay, settings=settings, traffic=name != "race")
    network.run(30)
    if name == "race":
        network.transact("a")
    network.run(10 * delay)
    assert network.facts(event)


def test_a_delay_beyond_the_timeouts_and_a_late_refusal_get_warnings():
    with pytest.warns(UserWarning, match="can time out: choose at most 4 s"):
        race = Simulation("race", nodes=1, delay=6, traffic=False)
    race.transact("a")
    with pytest.warns(UserWarning, match="Node1 refused a transaction"):
        race.run(30)


def test_transactions_of_one_moment_all_count_and_a_race_counts_its_proofs():
    race, peer = (Simulation(name, rate=[900, 9], traffic=False) for name in ("race", "peer"))
    for network in (race, peer):
        for _ in range(5):
            network.transact("Ada pays Bob")
        network.run(30)
    assert [(row["mined"], row["kept"], row["share"]) for row in race.nodes()[1:]] == [
        (5, 5, 1),
        (0, 0, 0),
    ]
    assert len(peer.facts("transaction accepted")) == 2 * 5


@pytest.mark.slow
def test_the_largest_network_has_a_row_for_each_node():
    assert len(Simulation("bitcoin", nodes=1000).nodes()) == 1002


@pytest.mark.parametrize(
    ("act", "message"),
    [
        (lambda _: Simulation("peer").transact("x" * 100), "refused the transaction: "),
        (lambda _: Simulation("race").transact(" "), "The transaction is empty"),
        (lambda _: Simulation("race").transact("x" * 10**6), "The transaction is longer than"),
        (lambda _: Simulation(nodes=10**5000), "nodes, not a number of 16610 bits"),
        (lambda _: Simulation(seed=10**5000), "the seed may have at most 4096 bits"),
        (lambda _: Simulation(delay=1e308), "the delay must be a number of at most"),
        (lambda _: Simulation(rate=1e12), "a total rate of 5e+12 is too high"),
        (lambda _: Simulation(rate=[0.51, 0.49]), "write numbers such as [51, 49]"),
        (lambda _: Simulation(rate=[5, -1]), "each rate must be a number of at least 0, not -1"),
        (lambda _: Simulation(rate=itertools.count()), "must have 1 to 1,000 rates"),
        (lambda _: Simulation(rate={1: 5}), "a list in the order of the nodes"),
        (lambda _: Simulation(rate=[5, 5], nodes=3), "nodes is 3, but the rates are for 2"),
        (lambda _: Simulation(interval=0.1), "raise the average rate to 100"),
        (lambda _: Simulation("pool", interval=5), "has no blocks: leave out the interval"),
        (lambda network: network.run(10**400), "at most 1e+100, not a number of 1329 bits"),
        (lambda _: Simulation("chain"), "there is no network 'chain': choose from pool, race"),
        (lambda _: Simulation("study"), "'study' has no simulation: choose from pool, race"),
        (lambda _: Simulation(nodes=2.5), "nodes must be a whole number, not 2.5"),
        (lambda _: Simulation(nodes=0), "1 to 1,000 nodes, not 0"),
        (lambda _: Simulation(rate=0), "the rate must be a number of at least 1, not 0"),
        (lambda _: Simulation(delay="1s"), "the delay must be a number of at least 0, not '1s'"),
        (lambda _: Simulation("race").picture(), "race has no picture: use nodes()"),
        (lambda _: Simulation("pool").blocks(), "no table 'blocks': give table() one of"),
        (lambda network: network.picture(10**5000), "range(10, 30), not <huge int>"),
        (lambda _: Simulation("pool").picture("abc"), "no picture of a job 'abc'"),
        (lambda _: Simulation("pool").submit("a", -1), "upto must be from 0 to"),
        (lambda network: network.run(-1), "the time must be a number of at least 0, not -1"),
        (lambda network: network.run(float("inf")), "not inf"),
        (lambda network: network.kill("node-9"), "the nodes are node-1, node-2, node-3"),
        (lambda network: network.kill(2), "a node's name must be a str, not 2"),
        (lambda network: network.submit("a", 1), "cannot take jobs"),
        (lambda network: network.facts("mined"), "no log event 'mined'; so far there are 'block"),
        (lambda network: network.picture(5), "heights such as range(10, 30), not 5"),
        (lambda network: network.picture(range(90, 99)), "the heights are 0 to"),
    ],
)
def test_a_mistake_is_named(forked, act, message):
    with pytest.raises(LocalError, match=re.escape(message)):
        act(forked)


def test_a_copy_and_a_number_as_the_name_are_refused_in_words(forked):
    with pytest.raises(TypeError, match="make another with the same seed"):
        copy.deepcopy(forked)
    with pytest.raises(LocalError, match="the network's name must be a str, not 5"):
        Simulation(5)


def test_rows_that_were_dropped_are_not_dropped_in_silence(monkeypatch):
    monkeypatch.setattr(notebook, "FACTS_MAX", 5)
    monkeypatch.setattr(chain, "BLOCKS_MAX", 2)
    network = Simulation("peer", nodes=2)
    network.run(60)
    with pytest.warns(UserWarning, match="only the newest 5 log events"):
        assert len(network.facts()) == 5
    with pytest.warns(UserWarning, match="only its newest 2 rows"):
        assert len(network.blocks()) == 2


def test_it_runs_in_any_thread_and_leaves_the_signal_handler():
    before, network = signal.getsignal(signal.SIGINT), Simulation(nodes=1)
    with ThreadPoolExecutor(1) as thread:
        thread.submit(network.run, 1).result()
    assert (network.seconds, signal.getsignal(signal.SIGINT)) == (1, before)


def test_a_program_that_handles_ctrl_c_gets_it_between_two_seconds_and_the_run_goes_on():
    network, seen = Simulation(nodes=1), []
    network._fleet.world.at(2.5, lambda: signal.raise_signal(signal.SIGINT))
    restore = install_handler(signal.SIGINT, lambda _: seen.append(network.seconds))
    try:
        network.run(5)
    finally:
        restore()
    assert (seen, network.seconds) == ([3], 5)


def test_ctrl_c_at_the_moment_when_the_run_sets_its_handler_interrupts_it(monkeypatch):
    network, set_handler = Simulation(nodes=1), signal.signal

    def set_and_interrupt(number, handler):
        monkeypatch.setattr(signal, "signal", set_handler)
        before = set_handler(number, handler)
        signal.raise_signal(number)
        return before

    seen = []
    restore = install_handler(signal.SIGINT, lambda _: seen.append(network.seconds))
    try:
        monkeypatch.setattr(signal, "signal", set_and_interrupt)
        network.run(5)
    finally:
        restore()
    assert (seen, network.seconds) == ([1], 5)


CELL = """
import numpy, nonsuch
def started():
    network = nonsuch.Simulation("gossip", nodes=numpy.int64(3), seed=numpy.uint8(4))
    network.run(numpy.float32(20))
    network.kill(numpy.array(["node-3"])[0])
    return network
network = started()
network
"""


def test_a_cell_shows_it_and_an_interrupt_changes_no_event(kernel):
    assert kernel.run(CELL).shown["text/html"].startswith('<img src="data:image/svg+xml')
    endless = "print('running', flush=True); network.run(1e9)"
    assert kernel.run(endless, interrupt_at="running", may_fail=True).error == "KeyboardInterrupt"
    kernel.run("network.run(30); again = started(); again.run(network.seconds - 20)")
    kernel.run("assert network.facts().dataframe().equals(again.facts().dataframe())")
    mined = kernel.run("int(network.blocks().dataframe().groupby('miner').size().sum())").shown
    assert int(mined["text/plain"]) > 0


def test_both_pictures_are_saved_for_a_paper(forked, tmp_path):
    pool = Simulation("pool", nodes=30, rate=2)
    pool.run(3)
    assert "7 others" in texts(pool.picture().svg)
    for network in (forked, pool):
        assert network.picture().save(tmp_path / "a.pdf").read_bytes().startswith(b"%PDF")
