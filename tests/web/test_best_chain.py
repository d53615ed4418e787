"""The best chain of a picture has the most work. The nodes' own ledgers check that."""

from __future__ import annotations

import pytest

from nonsuch import Simulation
from nonsuch.chain.tree import branch
from nonsuch.networks.peer import facts
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.pictures.chain import format_names
from tests.web.test_transactions import confirmations, fill, folded, quiet_peers


def ledgers(network):
    return {name: peer.ledger for name, peer in network._fleet._peers.items()}


def chain_of(ledger):
    return {entry.block.id.hex() for entry in branch(ledger.tip) if entry.height}


def best_of(network):
    return {row["id"] for row in network.blocks() if row["best"]}


def split(rates=(10, 10, 10, 70), seed=1):
    """Alice pays Bob on the side of three peers, and Carol on the side of `peer-4`."""
    network = Simulation("peer", coins=True, rate=list(rates), seed=seed)
    network.run(200)
    network.cut("peer-4")
    network.pay("Alice", "Bob", 5, to="peer-1")
    network.run(0.1)  # The picture numbers them in the order of the peers' reports.
    network.pay("Alice", "Carol", 5, to="peer-4")
    network.run(200)
    return network


def test_one_peer_with_more_work_beats_three_and_each_side_has_its_confirmations():
    network = split()
    peers, (bob, carol) = ledgers(network), network.transactions()
    assert best_of(network) == chain_of(peers["peer-4"])
    for row in (bob, carol):
        counts = {name: confirmations(ledger, row["content"]) for name, ledger in peers.items()}
        assert row["sides"] == counts
        assert row["confirmations"] == counts["peer-4"]
        assert row["text"].endswith("The branch of peer-4 has the most work, and would win.")
    assert f"{bob['sides']['peer-1']} confirmations at peer-1, peer-2 and peer-3" in bob["text"]
    assert (bob["state"], carol["state"]) == ("in a block", "confirmed")
    network.heal()
    network.run(60)
    bob, carol = network.transactions()
    assert (bob["state"], carol["state"], carol["sides"]) == ("dropped", "confirmed", {})
    assert "would win" not in carol["text"] + network.summary()


def test_of_three_sides_each_counts_a_payment_from_before_the_split():
    network = Simulation("peer", coins=True, rate=[10, 10, 30, 50], seed=1)
    network.run(200)
    network.pay("Alice", "Bob", 5)
    network.run(60)
    network.cut("peer-3")
    network.cut("peer-4")
    network.run(200)
    [row] = network.transactions()
    counts = {name: confirmations(one, row["content"]) for name, one in ledgers(network).items()}
    assert row["sides"] == counts
    assert len(set(counts.values())) == 3
    assert all(f"{count} confirmations at" in row["text"] for count in counts.values())


@pytest.mark.slow
def test_fewer_blocks_win_if_their_targets_were_harder():
    network = Simulation("peer", coins=True, rate=[30, 70], seed=1, traffic=False)
    network.run(100)
    network.cut("peer-2")
    network.run(1500)
    network.freeze("peer-2")
    weak, strong = ledgers(network).values()
    while weak.tip.height <= strong.tip.height:
        network.run(10)
    assert weak.tip.chainwork < strong.tip.chainwork
    assert best_of(network) == chain_of(strong)
    assert network.summary().endswith("The branch of peer-2 has the most work, and would win.")


def test_a_dead_peer_with_the_most_work_is_named_but_does_not_decide():
    network = split()
    network.kill("peer-4")
    assert best_of(network) == chain_of(ledgers(network)["peer-1"])
    warning = "peer-4 is down, but its branch has the most work, and would win."
    assert network.transactions()[0]["text"].endswith(warning)
    for number in (1, 2, 3):
        network.kill(f"peer-{number}")
    assert best_of(network) == chain_of(ledgers(network)["peer-4"])  # As a recording ends.
    network.restart("peer-4")
    network.restart("peer-1")
    network.run(1)
    assert best_of(network) == chain_of(ledgers(network)["peer-4"])


def test_the_refused_branch_of_a_cheat_is_not_the_best_chain_although_it_has_more_work():
    network = Simulation("peer", coins=True, rate=[10, 10, 80], seed=1)
    network.run(100)
    network.lie("peer-3")
    network.run(200)
    peers = ledgers(network)
    assert peers["peer-3"].tip.chainwork > peers["peer-1"].tip.chainwork
    assert best_of(network) == chain_of(peers["peer-1"])
    assert "peer-3" not in network.summary()
    network.restart("peer-3")  # It is honest now, but its journal has the forged payments.
    network.run(60)
    peers = ledgers(network)
    assert peers["peer-3"].tip.chainwork > peers["peer-1"].tip.chainwork
    assert best_of(network) == chain_of(peers["peer-1"])


def test_a_former_cheat_counts_again_when_the_others_have_accepted_its_chain():
    network = Simulation("peer", rate=[10, 10, 80], seed=1)
    network.lie("peer-3")
    network.run(60)
    network.restart("peer-3")
    network.run(100)
    network.cut("peer-3")
    fill(network, "peer-3", 200)
    network.run(200)
    assert best_of(network) == chain_of(ledgers(network)["peer-3"])


@pytest.mark.parametrize("seed", range(4))
def test_without_coins_the_forecast_of_a_tie_is_what_the_peers_then_do(seed):
    network = quiet_peers(seed=seed)
    network.cut("peer-1")
    for peer in ("peer-1", "peer-2"):
        fill(network, peer, 5)
        network.run(200)
    forecast = best_of(network)
    assert network.summary().endswith("ties in work, and would win by its smaller hash.")
    network.heal()
    network.run(200)
    assert all(forecast <= chain_of(ledger) for ledger in ledgers(network).values())


def test_with_coins_a_tie_has_no_winner_and_the_first_branch_stays():
    tips = [("a", "ff"), ("b", "00"), ("c", "00")]
    rows = folded(
        observed_fact(facts.TipMoved(tip, 1, 0, work=9), node, float(at))
        for at, (node, tip) in enumerate(tips)
    )
    assert [row.id for row in rows["blocks"].values() if row.best] == ["ff"]
    assert rows["block_totals"]["totals"].split.endswith("so the next block decides.")


def test_a_page_that_has_not_seen_the_ancestors_knows_the_work_from_the_tips():
    network = split()
    rows = folded(seen for seen in network._facts if seen.at > 300)
    assert min(row.height for row in rows["blocks"].values()) > 20
    best = {row.id for row in rows["blocks"].values() if row.best}
    assert best == chain_of(ledgers(network)["peer-4"]) & rows["blocks"].keys() != set()


def test_in_an_old_recording_and_in_a_dialect_the_heights_decide():
    rows = folded(
        Observation(1.0, node, "tip moved", {"tip": tip, "height": height, "waiting": 0})
        for node, tip, height in [("a", "01", 3), ("b", "01", 3), ("c", "02", 4)]
    )
    assert [row.id for row in rows["blocks"].values() if row.best] == ["02"]


def test_a_sentence_names_three_nodes_at_most():
    texts = [format_names(names) for names in ("a", "ab", "abc", "abcd")]
    assert texts == ["a", "a and b", "a, b and c", "a and 3 others"]
