"""Cases that take minutes: `dev.py realnode --long` plays them."""

from __future__ import annotations

import random
import time

import pytest

from nonsuch.extras.bitcoin.bitcoind.rpc_client import ANSWER_SECONDS
from tests.extras.bitcoin.realnode.conftest import Pool, RealNode
from tests.extras.bitcoin.realnode.relay import Relay
from tests.extras.bitcoin.realnode.test_trouble import Find
from tests.processes.conftest import EVENT_SECONDS

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

KILLS = 40


def wait_for(pool: Pool, event: str) -> None:
    """Wait for something that comes only after the node has not answered for a while."""
    until = time.monotonic() + ANSWER_SECONDS + EVENT_SECONDS
    while not pool.process.has_seen(event):
        assert time.monotonic() < until, f"no {event!r} in {pool.process.facts}"
        time.sleep(0.1)


def test_a_block_arrives_although_the_node_has_not_answered(
    pool: Pool, node: RealNode, relay: Relay
) -> None:
    pool.start()
    find = Find(pool)
    find.send_through(relay, is_passed_on=False)
    relay.kept.clear()
    wait_for(pool, "block won")
    find.check()


def test_miners_get_a_new_block_though_the_answer_to_a_wait_is_lost(
    pool: Pool, node: RealNode, relay: Relay
) -> None:
    relay.keep("waitforblockheight", is_passed_on=False)
    pool.start()
    with (device := pool.device("alice")).socket:
        relay.wait_until_kept()
        node.grow_to(node.height + 1)
        device.wait_for_job(node.best)


def test_a_pool_tells_that_its_node_hangs_and_goes_on_with_it(pool: Pool, node: RealNode) -> None:
    pool.start()
    node.pause()
    wait_for(pool, "node lost")
    assert "has not answered" in pool.process.first("node lost")["why"]
    node.go_on()
    pool.process.wait_for("node reached")
    assert pool.mine()["height"] == node.height


def test_a_pool_leaves_a_node_without_peers_for_its_spare_and_returns(
    pool: Pool, node: RealNode, second_node: RealNode
) -> None:
    pool.login = (*Pool(pool.network, second_node).login, "--node", *pool.login)
    pool.start()
    node.disconnect(second_node)
    node.grow_to(node.height + 2)
    wait_for(pool, "node changed")
    assert f"still lacks block {node.height} " in pool.process.first("node changed")["why"]
    assert pool.mine()["height"] == second_node.height + 3
    node.connect(second_node)
    pool.process.wait_for("node changed", why="it works again")


def test_a_pool_knows_its_blocks_after_many_kills_at_any_moment(pool: Pool, node: RealNode) -> None:
    rng, user, first = random.Random(0), node.new_address(), node.height + 1
    for _ in range(KILLS):
        pool.start()
        with (device := pool.device(user)).socket:
            for _ in range(rng.randrange(1, 4)):
                device.wait_for_job(node.best)
                device.find()
            time.sleep(rng.random() / 50)
            pool.process.kill()
    won = won_after_a_restart(pool)  # Too short for a look at the chain.
    blocks = {node.ask("getblockhash", height) for height in range(first, node.height + 1)}
    pool.start()
    for each in blocks - won:
        pool.process.first("block won", block=each)
    pool.stop()
    assert won_after_a_restart(pool) == blocks


def won_after_a_restart(pool: Pool) -> set[str]:
    """The blocks that have won, by the pool's journal."""
    pool.start()
    return {each for each, (found, _) in pool.stop().items() if found.result == "won"}
