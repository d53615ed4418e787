"""`Simulation("peer", coins=True)`."""

import pytest

from nonsuch import LocalError, Simulation


def test_each_side_of_a_cut_believes_its_own_payment_until_the_network_heals():
    network = Simulation("peer", coins=True, rate=[40, 40, 20], traffic=False)

    def shown():
        return [(row["Bob"], row["Carol"]) for row in network.balances()]

    network.run(60)
    network.cut("peer-3")
    network.pay("Alice", "Bob", 5, fee=1)
    network.pay("Alice", "Carol", 5, to="peer-3")
    network.run(200)
    assert shown() == [(5, 0), (5, 0), (0, 5)]
    network.heal()
    network.run(60)
    assert shown() == [(5, 0)] * 3
    with pytest.raises(LocalError, match="can spend 0 coins"):
        network.pay("Carol", "Bob", 1)
    with pytest.raises(LocalError, match="no wallet 'Zoe'"):
        network.pay("Alice", "Zoe", 1)


def test_alice_gets_rewards_so_a_program_can_pay_large_amounts():
    network = Simulation("peer", coins=True, nodes=1)
    network.run(100)
    assert network.pay("Alice", "Bob", 200) == "peer-1 accepted the payment."


def test_other_simulations_have_no_coins():
    with pytest.raises(LocalError, match="has no coins"):
        Simulation("gossip", coins=True)
    with pytest.raises(LocalError, match="coins=True"):
        Simulation("peer").balances()
