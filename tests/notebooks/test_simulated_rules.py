"""A `Simulation` runs the rules of real nodes, unless its user changes them."""

import ast
import csv
import math
import re
import runpy
import statistics
from pathlib import Path

import msgspec
import numpy as np
import pytest

import nonsuch
from nonsuch import LocalError, Simulation, Target
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.fleets.simulated_settings import ChangedSettings
from nonsuch.study import theory

CENTRE = ["pool", "race", "peer", "gossip", "coordinator"]

OF_THIS_NODE = {
    *("name", "neighbours", "genesis", "genesis_data", "has_keeper", "zone"),
    *("target", "difficulty"),
    "calls",  # `nonsuch gossip` sets it too.
}
"""Settings in which a simulated node may differ from the defaults."""


def settings_of_nodes(monkeypatch, make):
    """The settings that the cores of a simulation get."""
    made, apply = [], ChangedSettings.apply
    monkeypatch.setattr(
        ChangedSettings, "apply", lambda *given: made.append(apply(*given)) or made[-1]
    )
    make()
    return made


@pytest.mark.parametrize("name", CENTRE)
def test_many_slow_nodes_have_the_defaults_of_real_ones(name, monkeypatch):
    made = settings_of_nodes(monkeypatch, lambda: Simulation(name, nodes=60, delay=1))
    assert {type(each) for each in made} == set(SimulatedFleet.of(name).settings_classes)
    for settings in made:
        fields = msgspec.structs.fields(settings)
        changed = {each.name for each in fields if getattr(settings, each.name) != each.default}
        assert changed <= OF_THIS_NODE


@pytest.mark.parametrize("name", [*CENTRE, "bitcoin", "contest"])
def test_each_name_that_the_error_lists_can_be_set(name):
    with pytest.raises(LocalError, match="has no setting 'speed': choose from ") as error:
        Simulation(name, settings={"speed": 1})
    listed = str(error.value).partition("choose from ")[2].split(", ")
    kind = SimulatedFleet.of(name)
    defaults = {
        field.name: field.default
        for each in kind.settings_classes
        for field in msgspec.structs.fields(each)
    }
    assert {*listed, *kind.fixed_settings} == set(defaults)
    Simulation(name, nodes=2, settings={each: defaults[each] for each in listed}).run(1)


def shard_and_silence_seconds(miners, **settings):
    pool = Simulation("pool", rate=[20] * miners, settings=settings, traffic=False)
    pool.submit("x", 10**6)
    pool.run(12)
    pool.freeze("miner-1")
    pool.run(8)
    sizes = [each["stop"] - each["start"] for each in pool.facts("shard taken")]
    return statistics.median(sizes[len(sizes) // 2 :]) / 20, pool.facts("lease lost")[0]["at"] - 12


@pytest.mark.parametrize("miners", [3, pytest.param(100, marks=pytest.mark.slow)])
def test_a_pool_has_the_times_of_the_manual_or_those_of_its_user(miners):
    shard, silence = shard_and_silence_seconds(miners)
    assert (shard, silence) == (pytest.approx(2, abs=0.2), pytest.approx(2.6, abs=0.6))
    shard, silence = shard_and_silence_seconds(miners, shard_seconds=np.int8(1), lease_seconds=7)
    assert (shard, silence) == (pytest.approx(1, abs=0.2), pytest.approx(6.6, abs=0.6))


def test_the_miners_and_clients_of_a_pool_know_its_token():
    pool = Simulation("pool", nodes=2, settings={"token": "t"}, traffic=False)
    pool.submit("x", 100)
    pool.run(20)
    assert pool.table("jobs")[0]["nonce"] == nonsuch.solve("x", upto=100).nonce


def test_a_target_replaces_that_of_the_interval():
    network = Simulation(rate=[20, 20], settings={"target": Target.from_work(40)}, delay=0.01)
    assert network.summary() == "No block yet."
    network.run(100)
    assert len(network.blocks()) == pytest.approx(100, abs=35)


def test_peers_with_coins_begin_with_the_block_seconds_of_their_settings():
    arguments = {"settings": {"block_seconds": 2}}, {"interval": 2}, {}
    networks = [Simulation("peer", nodes=2, coins=True, **each) for each in arguments]
    for network in networks:
        network.run(20)
    by_setting, by_argument, usual = (network.blocks()[0]["target"] for network in networks)
    assert by_setting == by_argument != usual


@pytest.mark.parametrize(("settings", "tips"), [(None, 1), ({"calls": False}, 2)])
def test_gossip_miners_use_tcp_if_no_datagram_arrives(settings, tips):
    network = Simulation(rate=[20, 20], interval=5, delay=0.01, settings=settings)
    network.run(10), network.lose(1), network.run(60)
    assert len({each["tip"] for each in network.nodes()}) == tips


def test_links_name_only_nodes_that_exist_and_more_can_join():
    network = Simulation(rate=[20, 20], interval=5, delay=0.01)
    network.run(20)
    assert network.table("links") == [
        {"node": "node-1", "to": ("node-2",)},
        {"node": "node-2", "to": ("node-1",)},
    ]
    for _ in range(6):
        network.add()
    assert "8 of 8 nodes agree" in network.run(40)
    assert any(each["kept"] for each in network.nodes()[2:])


@pytest.mark.parametrize("name", ["gossip", "peer"])
@pytest.mark.parametrize(("neighbours", "links"), [(None, 8), (2, 2), (3, 3), ("all", 11)])
def test_each_node_has_as_many_neighbours_as_asked_for(name, neighbours, links):
    rows = Simulation(name, nodes=12, neighbours=neighbours).table("links")
    pairs = {frozenset((row["node"], other)) for row in rows for other in row["to"]}
    assert 2 * len(pairs) / 12 == pytest.approx(links, abs=0.35)


def stale_share(neighbours):
    network = Simulation(rate=[20] * 12, interval=1, delay=0.4, neighbours=neighbours)
    network.run(500)
    settled = [each for each in network.blocks() if 20 < each["at"] < 490]
    return sum(not each["best"] for each in settled) / len(settled), len(settled)


@pytest.mark.slow
def test_with_all_neighbours_as_many_blocks_are_stale_as_in_a_study():
    (linked, blocks), (sparse, _) = stale_share("all"), stale_share(2)
    expected = theory.stale(12, 0.4)
    error = 2 * math.sqrt(expected * (1 - expected) / blocks)
    assert linked == pytest.approx(expected, abs=error)
    assert sparse > expected + error


@pytest.mark.parametrize(
    ("name", "delay", "harm"),
    [("pool", 1.5, "lease lost"), ("peer", 20, "neighbour lost"), ("race", 4, "keeper refused")],
)
def test_the_settings_that_a_warning_advises_prevent_the_timeouts(name, delay, harm):
    with pytest.warns(UserWarning, match="can time out: add settings=") as warned:
        hasty = Simulation(name, nodes=2, delay=delay, traffic=name == "pool")
    settings = ast.literal_eval(re.search(r"\{.*\}", str(warned[0].message))[0])
    patient = Simulation(name, nodes=2, delay=delay, traffic=name == "pool", settings=settings)
    for network, is_harmed in ((hasty, True), (patient, False)):
        network.run(20 + 4 * delay)
        assert (harm in {each["fact"] for each in network.facts()}) == is_harmed


def test_a_race_warns_if_its_ledger_server_refuses_nodes():
    with pytest.warns(UserWarning, match=re.escape("add settings={'connections_max': 6}")):
        Simulation("race", nodes=3, settings={"connections_max": 2})


@pytest.mark.parametrize(
    ("name", "arguments", "message"),
    [
        ("pool", {"settings": ["shard_seconds"]}, "must be a dict of names and values, not ["),
        ("pool", {"settings": {"shard_seconds": 0}}, "shard seconds must be above 0, not 0"),
        ("pool", {"settings": {"shard_seconds": "2 s"}}, "needs the type float, not '2 s'"),
        ("pool", {"settings": {"shard_nonces": 2.5}}, "needs the type int | None, not 2.5"),
        ("pool", {"neighbours": 3}, "in a pool, nodes have no neighbours"),
        ("gossip", {"settings": {"echo_seconds": 1e-9}}, "must be at least 0.001 here, not 1e-09"),
        ("gossip", {"settings": {"genesis_data": "abcd"}}, "needs the type bytes, not 'abcd'"),
        ("gossip", {"settings": {"name": "a"}}, "sets each node's 'name' itself: choose from"),
        ("gossip", {"settings": {"target": 2**250}}, "needs the type Target, not 1809"),
        ("gossip", {"settings": {"target": 1}, "interval": 5}, "leave out one of the two"),
        ("gossip", {"settings": {"interval": 2}}, "write interval=…, outside settings"),
        ("gossip", {"neighbours": 1}, "neighbours must be from 2 to 1,000, not 1"),
        ("gossip", {"neighbours": "many"}, "a number or \"all\", not 'many'"),
        ("peer", {"nodes": 70, "neighbours": "all"}, "can call at most 64 neighbours, not 69"),
    ],
)
def test_a_mistake_is_named(name, arguments, message):
    with pytest.raises(LocalError, match=re.escape(message)):
        Simulation(name, **arguments)


@pytest.mark.slow
def test_the_sample_measures_what_its_page_says(tmp_path, monkeypatch):
    script = Path(nonsuch.__file__).parent / "samples" / "kills.py"
    assert len(script.read_text("utf-8").splitlines()) < 30  # `nonsuch files` adds a line.
    monkeypatch.chdir(tmp_path)
    runpy.run_path(str(script))
    rows = list(csv.DictReader(Path("kills.csv").read_text("utf-8").splitlines()))
    assert len({(row["shard_seconds"], row["kills_per_minute"], row["seed"]) for row in rows}) == 80

    def mean(shard, kills):
        chosen = (row for row in rows if [*row.values()][:2] == [shard, kills])
        return statistics.mean(float(row["seconds"]) for row in chosen)

    means = [mean(shard, kills) for kills in ("0", "24") for shard in ("2", "10")]
    assert means == pytest.approx([61, 61, 66, 72], abs=1)
    assert Path("kills.png").read_bytes().startswith(b"\x89PNG")
