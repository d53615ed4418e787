"""The chain under the pool: rewards halve, and another node has a longer branch."""

from __future__ import annotations

from contextlib import closing

from nonsuch.search.cpu.backends import FEATURES_VARIABLE, NO_FEATURES
from tests.extras.bitcoin.realnode.conftest import HALVING, Pool, RealNode, outputs, subsidy
from tests.processes.test_dashboards import Browser


def test_the_reward_halves_while_miners_search(pool: Pool, node: RealNode) -> None:
    halving = ((node.height + 2) // HALVING + 1) * HALVING
    node.grow_to(halving - 2)
    pool.start()
    address = node.new_address()
    pool.network.start(
        *("bitcoin", "miner", pool.network.address, "--user", address, "--threads", "1"),
        "--json",
        **{FEATURES_VARIABLE: NO_FEATURES},
    )
    pool.process.wait_for("block won", height=halving + 1)
    paid = [outputs(node.block(height)) for height in range(halving - 1, halving + 2)]
    before, after = subsidy(halving - 1), subsidy(halving)
    assert before == 2 * after
    assert paid == [{address: before}, {address: after}, {address: after}]


def test_a_longer_branch_of_another_node_replaces_a_block_until_it_is_shorter_again(
    pool: Pool, node: RealNode, second_node: RealNode
) -> None:
    other = second_node
    node.disconnect(other)
    pool.start("--dashboard", "0")
    ours = pool.mine("alice")
    other.grow_to(ours["height"] + 1)
    node.connect(other)
    lost = pool.process.wait_for("block lost")
    assert (lost["block"], lost["height"]) == (ours["hash"], ours["height"])
    assert node.best == other.best
    with closing(Browser(pool.process)) as page:
        page.until(lambda now: [row["state"] for row in now["found_blocks"].values()] == ["lost"])

        # The pool goes on at once on the branch of the other node.
        second = pool.mine("bob")
        assert second["previousblockhash"] == other.block(ours["height"] + 1)["hash"]
        page.until(
            lambda now: [row["state"] for row in now["found_blocks"].values()] == ["lost", "won"]
        )

        # The node's owner rejects the other branch, so the first block is the best again.
        node.ask("invalidateblock", other.ask("getblockhash", ours["height"]))
        assert node.best == ours["hash"]
        page.until(
            lambda now: [row["state"] for row in now["found_blocks"].values()] == ["won", "lost"]
        )
    kept = pool.stop()
    assert {each: found.result for each, (found, _) in kept.items()} == {
        ours["hash"]: "won",
        second["hash"]: "lost",
    }
