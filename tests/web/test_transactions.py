"""The picture follows a transaction of the user, and opens blocks. The peers' ledgers check it."""

from __future__ import annotations

import hashlib
import random
import struct
from contextlib import suppress

import pytest

from nonsuch import LocalError, Simulation, Target
from nonsuch.chain.tree import branch
from nonsuch.networks.peer.web.picture import TRAILS_MAX
from nonsuch.web.observations import Observation
from nonsuch.web.picture import Picture
from nonsuch.web.rows import About

OTHER = "abcd1234"


def quiet_peers(nodes=3, seed=1):
    network = Simulation("peer", nodes=nodes, seed=seed, traffic=False)
    network.run(5)
    return network


def fill(network, peer, count):
    for number in range(count):
        network.transact(f"Payment {number}", to=peer, sender=OTHER)


def until(network, state):
    """Run until the first transaction has this state, and return its row."""
    for _ in range(60_000):
        if (row := network.transactions()[0])["state"] == state:
            return row
        network.run(0.01)
    raise AssertionError(f"not {state}: {row}")


def mempools(network):
    return {row["node"]: (row["waiting"], row["own"]) for row in network.table("mempools")}


def test_a_transaction_waits_for_four_more_and_the_summary_says_so():
    network = quiet_peers()
    network.transact("Alice pays Bob 5", to="peer-2")
    network.run(0.03)  # The disk is faster than the network.
    assert network.transactions()[0]["text"] == "In the mempool of peer-2."
    assert mempools(network) == {"peer-1": (0, ()), "peer-2": (1, (1,)), "peer-3": (0, ())}
    fill(network, "peer-1", 2)
    needs = "No block yet. A block needs 5 transactions, and the fullest mempool has 3."
    assert network.run(60) == needs
    [row] = network.transactions()
    assert (row["state"], row["text"]) == ("passed on", "In the mempool of all 3 peers.")
    fill(network, "peer-1", 7)
    network.run(200)
    [row] = network.transactions()
    assert (row["state"], row["height"], row["confirmations"]) == ("confirmed", 1, 2)
    [block] = (block for block in network.blocks() if block["id"] == row["block"])
    assert "user0001: Alice pays Bob 5" in block["data"].splitlines()
    assert network.picture().svg.count("★") >= 2  # On the block, and in the key.


def test_a_reorganisation_returns_it_to_the_mempool_and_a_new_block_takes_it():
    network = quiet_peers()
    network.cut("peer-1")
    network.transact("Alice pays Bob 5", to="peer-1")
    fill(network, "peer-1", 4)
    network.run(200)
    [row] = network.transactions()  # No other peer has a block, so this one has the most work.
    assert (row["state"], row["confirmations"]) == ("confirmed", 1)
    assert row["sides"] == {"peer-1": 1, "peer-2": 0, "peer-3": 0}
    fill(network, "peer-2", 10)
    network.run(200)
    [row] = network.transactions()
    assert (row["state"], row["confirmations"]) == ("in a block", 0)
    assert row["text"] == (
        "At peer-1 in block 1, which is not on the best chain."
        " It has 0 confirmations at peer-2 and peer-3; 1 confirmation at peer-1."
        " The branch of peer-2 and peer-3 has the most work, and would win."
    )
    network.mend("peer-1")
    until(network, "back in the mempool")
    assert mempools(network)["peer-1"] == (5, (1,))
    row = until(network, "confirmed")
    assert row["steps"][:3] == ("waiting", "block 1 by peer-1", "back in the mempool")
    assert (row["height"], row["confirmations"]) == (3, 1)
    back = "Your transaction 1 is back in the mempool of peer-1: block 1 has left its chain."
    assert back in [row["text"] for row in network.table("told")]


def test_a_dead_peer_keeps_it_on_disk_and_brings_it_back():
    network = quiet_peers()
    network.cut("peer-1")
    network.transact("Alice pays Bob 5", to="peer-1")
    network.run(5)
    network.kill("peer-1")
    assert network.transactions()[0]["text"] == "No running peer has it."
    with pytest.raises(LocalError, match="peer-1 is not running"):
        network.transact("Bob pays Carol 1", to="peer-1")
    network.restart("peer-1")
    network.heal()
    network.run(60)
    assert network.transactions()[0]["text"] == "In the mempool of all 3 peers."


@pytest.mark.parametrize(
    ("text", "why"), [("a|b", "a bar"), ("x" * 60_000, "70 characters")], ids=["bar", "long"]
)
def test_a_refused_transaction_says_why(text, why):
    network = quiet_peers()
    with pytest.raises(LocalError, match=why):
        network.transact(text)
    [row] = network.transactions()
    assert row["state"] == "refused"
    assert why in row["text"]
    assert text.startswith(row["content"])
    assert len(row["content"]) < 200


def test_only_peers_have_a_receiver_and_a_sender():
    with pytest.raises(LocalError, match="cannot take a transaction for one node"):
        Simulation("race", traffic=False).transact("text", to="node-1")


def test_only_the_latest_transactions_are_followed_however_late_the_others_are_relayed():
    network = quiet_peers()
    for number in range(TRAILS_MAX + 50):
        network.transact(f"Payment {number + 1}", to="peer-1")
    network.run(20)
    with pytest.warns(UserWarning, match="only its newest 100 rows"):
        rows = network.transactions()
    expected = [(number, f"Payment {number}") for number in range(51, 151)]
    assert [(row["number"], row["content"]) for row in rows] == expected


def assert_true_to_the_ledgers(network, sent):
    """Hold each row against the cores themselves, which the picture never sees."""
    fleet = network._fleet
    ledgers = {name: fleet._peers[name].ledger for name in fleet.running}
    tips = {row["name"]: row["tip"] for row in network.nodes()}
    for name, ledger in ledgers.items():
        waiting = {entry.content for entry in ledger.waiting}
        own = tuple(number for number, text in enumerate(sent, 1) if text in waiting)
        assert mempools(network)[name] == (len(ledger.waiting), own), name
        assert tips[name] == ledger.tip.block.id.hex()
    for row, text in zip(network.transactions(), sent, strict=True):
        counts = {name: confirmations(ledger, text) for name, ledger in ledgers.items()}
        for name, ledger in ledgers.items():
            ends = (other.tip for other in ledgers.values())
            if not any(ledger.is_better(end.chainwork, end.block.id) for end in ends):
                assert row["confirmations"] == counts[name], row
        assert row["sides"] in ({}, counts), row


def confirmations(ledger, text):
    """What a peer counts for the transaction with this content."""
    for count, entry in enumerate(branch(ledger.tip), 1):
        if text in [ledger.rule.describe(one)[1] for one in entry.block.transactions]:
            return count
    return 0


@pytest.mark.parametrize("seed", range(4))
def test_every_number_is_that_of_the_ledgers_through_crashes_and_partitions(seed):
    network, rng, sent = Simulation("peer", nodes=4, seed=seed, interval=4), random.Random(seed), []
    network.run(1)
    for step in range(60):
        peer = f"peer-{rng.randint(1, 4)}"
        with suppress(LocalError):
            if step % 2:
                network.transact(f"Own {step}", to=peer)
                sent.append(f"Own {step}")
            else:
                rng.choice(
                    [
                        network.cut,
                        network.mend,
                        network.mend,
                        network.kill,
                        network.restart,
                        network.restart,
                    ]
                )(peer)
        network.run(rng.uniform(0.5, 6))
        try:
            assert_true_to_the_ledgers(network, sent)
        except AssertionError:  # A peer reports a change only when it is on disk.
            network.run(0.03)
            assert_true_to_the_ledgers(network, sent)
    for peer in range(1, 5):
        network.restart(f"peer-{peer}")
    network.heal()
    while {row["state"] for row in network.transactions()} != {"confirmed"}:
        network.run(10)
        assert network.seconds < 1000, "a transaction is lost"


def folded(observations, **about):
    picture = Picture(About("peer", virtual=True, **about))
    for observation in observations:
        picture.fold(observation)
    return picture.whole()


def test_a_replay_follows_payments_although_a_recording_names_no_wallets():
    network = Simulation("peer", coins=True, seed=1)
    network.run(200)
    network.pay("Alice", "Bob", 5)
    network.run(100)
    assert [row.content for row in folded(network._facts)["transactions"].values()] == [
        "Alice pays Bob 5"
    ]


def test_a_replay_has_the_same_rows_although_it_looks_only_at_the_end():
    network = Simulation("peer", nodes=3, seed=1)
    network.cut("peer-1")
    network.transact("Alice pays Bob 5", to="peer-1")
    network.run(120)
    network.heal()
    network.run(120)
    rows = folded(network._facts)
    assert "back in the mempool" in rows["transactions"]["1"].steps
    live = network._picture.whole()
    assert (rows["transactions"], rows["mempools"]) == (live["transactions"], live["mempools"])


def test_the_page_of_one_peer_follows_what_its_clients_have_sent():
    network = quiet_peers()
    network.transact("To another peer", to="peer-2")
    network.transact("To this peer", to="peer-1", sender=OTHER)
    fill(network, "peer-2", 3)
    network.run(100)
    rows = folded((seen for seen in network._facts if seen.node == "peer-1"), reporter="peer-1")
    [row] = rows["transactions"].values()
    assert (row.content, row.state, row.confirmations) == ("To this peer", "confirmed", 1)


def test_an_old_recording_shows_no_mempool_since_it_does_not_know_what_blocks_took_out():
    values = {"sender": "user0001", "content": "x", "waiting": 4, "peer": "local"}
    rows = folded([Observation(1.0, "peer-1", "transaction accepted", values)])
    assert not rows["mempools"]
    assert not rows["transactions"]


# An opened block has all that its hash needs.


def test_a_gossip_block_has_the_hash_of_its_data_parent_and_nonce():
    network = Simulation("gossip", nodes=3)
    network.run(200)
    assert len(network.blocks()) > 3
    for block in network.blocks():
        hashed = (
            block["data"].encode()
            + bytes.fromhex(block["parent"])
            + block["nonce"].to_bytes(8, "big")
        )
        assert hashlib.sha256(hashed).hexdigest() == block["id"]


def test_a_coordinators_block_has_the_hash_of_its_fields():
    network = Simulation("coordinator", nodes=2)
    network.run(200)
    rounds = [row for row in network.table("rounds") if row["winner"]]
    assert len(rounds) > 3
    for row in rounds:
        parent, root, target = (bytes.fromhex(row[name]) for name in ("header", "root", "target"))
        header = struct.pack(
            "<i32s32sI32sI", 4, parent, root, row["timestamp"], target, row["nonce"]
        )
        assert hashlib.sha256(hashlib.sha256(header).digest()).hexdigest() == row["hash"]


def test_a_peers_block_has_the_nonce_and_the_transactions_of_the_ledger():
    network = Simulation("peer", nodes=2)
    network.run(100)
    tree = network._fleet._peers["peer-1"].ledger.tree
    assert tree.height > 3
    rows = {row["id"]: row for row in network.blocks()}
    for height in range(1, tree.height + 1):
        block = tree.best(height).block
        row = rows[block.id.hex()]
        assert (row["parent"], row["nonce"]) == (block.parent.hex(), block.header.nonce)
        assert row["target"] == f"{Target.from_bits(block.header.bits).value:064x}"
        assert row["data"].splitlines() == [
            f"{entry.sender}: {entry.content}" for entry in block.transactions
        ]
