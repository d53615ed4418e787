"""What a picture makes of the work that nodes have stored."""

from __future__ import annotations

import pytest

from nonsuch import Simulation
from nonsuch.chain.facts import BlockContent, BlockMined, Restored
from nonsuch.networks.coordinator import facts as coordinator
from nonsuch.networks.race import facts as race
from nonsuch.networks.race.ledger import Entry, shown_entry
from nonsuch.web.node_reports import BlockStored
from nonsuch.web.picture import Picture
from tests.web.test_pictures import Story


def entry(number):
    return Entry("a", f"text {number}", number, f"{number:064x}", 1.0, "start", f"end {number}")


def ledger(count):
    return race.LedgerStored(count, tuple(map(entry, range(max(1, count - 2), count + 1))))


def numbers(story):
    return {int(key): row.nonce for key, row in story.table("ledger", Entry).items()}


@pytest.mark.parametrize("order", [1, -1])
def test_a_new_entry_follows_the_stored_ones_whichever_node_reports_it_first(order):
    story = Story("race")
    story.tells("keeper", ledger(7))
    for fact in (race.LedgerUpdated(entry(8)), ledger(8))[::order]:
        story.tells("a", fact)
    story.tells("slow", ledger(7))
    assert numbers(story) == {5: 5, 6: 6, 7: 7, 8: 8}
    assert story.picture.part.totals.row.entries == 8


def test_the_file_corrects_the_number_of_an_entry_that_follows_that_of_a_stranger():
    story = Story("race")
    for fact in (ledger(1), race.LedgerUpdated(entry(3)), ledger(3)):
        story.tells("a", fact)
    assert numbers(story) == {1: 1, 2: 2, 3: 3}


def test_a_replaced_ledger_replaces_the_entries():
    story = Story("race")
    for fact in (ledger(7), race.LedgerStored(1, (entry(9),))):
        story.tells("a", fact)
    assert numbers(story) == {1: 9}


def test_an_entry_of_another_program_is_shown_as_far_as_it_fits():
    shown = shown_entry({"node": "\ud800", "transaction_data": "x" * 9_999, "nonce": 2**99})
    assert (shown.node, len(shown.transaction_data), shown.nonce) == ("?", 210, 0)


def test_no_search_begins_before_its_text_has_arrived_in_an_old_recording():
    story = Story("race")
    story.tells("a", race.TransactionReceived("text", "client", 1))
    story.tells("a", race.PowStarted("text", 1, story.now - 0.002))
    lane = story.picture.whole()["races"]["text#1"].lanes["a"]
    assert lane.received == lane.started


def test_agents_count_once_in_a_round_that_outlives_its_coordinator():
    story = Story("coordinator")
    for _start in range(2):
        story.tells("coordinator", coordinator.Restored(1, 0, "tip"))
        for count, agent in enumerate("ab", 1):
            story.tells("coordinator", coordinator.AgentJoined(agent, count))
    assert story.picture.whole()["rounds"]["1"].sent == 2


def test_stored_blocks_count_in_no_share_and_no_propagation_time():
    story = Story("gossip")
    story.begins("a", role="gossip")
    story.tells("a", Restored(3, 2, "b2"))
    story.picture.take()
    for height in (1, 2):
        story.tells("a", BlockStored(f"b{height}", height, f"b{height - 1}"))
    story.tells("a", BlockContent("b2", 2, "b1", 7, "data", fields={"timestamp": 50}))
    story.tells("a", BlockMined("b3", 3, "b2"))
    story.tells("a", BlockStored("b3", 3, "b2"))  # The node was killed and started again.
    blocks = story.picture.whole()["blocks"]
    assert [(blocks[name].best, blocks[name].t50) for name in ("b1", "b2", "b3")] == [
        (True, None),
        (True, None),
        (True, 0.0),
    ]
    assert (blocks["b2"].at, story.nodes["a"].share) == (50, 1.0)


SAME = {
    "pool": ("jobs", "message first last state done nonce hash best_hash wanted found"),
    "race": ("ledger", "node transaction_data nonce hash"),
    "coordinator": ("rounds", "height header at hash winner solved"),
    "gossip": ("blocks", "parent height miner at best seen data nonce"),
    "peer": ("blocks", "parent height miner at best seen data nonce fields"),
}


@pytest.mark.parametrize("network", SAME)
def test_a_recording_begins_with_the_work_of_the_picture(network):
    simulation = Simulation(network, nodes=3, seed=1)
    simulation.run(150)
    live = simulation._fleet.feed.picture
    replayed = Picture(live.about)
    for observation in live.part.stored(live.at):
        replayed.fold(observation)
    replayed.check_invariants()
    table, fields = SAME[network]
    expected, found = (
        {key: [getattr(row, name) for name in fields.split()] for key, row in rows.items()}
        for rows in (live.whole()[table], replayed.whole()[table])
    )
    assert len(expected) > 1
    assert found == expected
    assert not replayed.unreadable
    assert not replayed.board.sentences.count
