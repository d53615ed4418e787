"""The pool is killed, the node hangs, starts again or allows little, and no block is lost."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from nonsuch.extras.bitcoin.cli.node_access import PASSWORD_VARIABLE
from tests.cli.conftest import run_here
from tests.extras.bitcoin.realnode.conftest import LOGIN, PASSWORD, Pool, RealNode, outputs, subsidy
from tests.extras.bitcoin.realnode.relay import Relay


class Find:
    """A device that sends a block, which must become the next one of the chain."""

    def __init__(self, pool: Pool) -> None:
        self.pool = pool
        self.height = pool.node.height + 1
        self.user = pool.node.new_address()
        self.device = pool.device(self.user)

    def send(self) -> None:
        """Send the share, without waiting for the answer."""
        self.device.find()

    def send_through(self, relay: Relay, *, is_passed_on: bool) -> None:
        """Send the share, and wait until the relay keeps the pool's block or the answer to it."""
        relay.keep("submitblock", is_passed_on=is_passed_on)
        self.send()
        relay.wait_until_kept()

    def check(self) -> None:
        """The pool wins the block. The chain and the journal have it once, and it pays the user."""
        self.device.socket.close()
        won = self.pool.process.first("block won", height=self.height)
        block = self.pool.node.block(won["block"])
        assert block["confirmations"] == 1  # It is the last block of the best chain.
        assert outputs(block) == {self.user: subsidy(self.height)}
        kept = self.pool.stop()
        assert [(each, found.result, paid.pays) for each, (found, paid) in kept.items()] == [
            (block["hash"], "won", self.user)
        ]


def test_a_pool_is_killed_before_it_hears_that_its_node_has_a_block(
    pool: Pool, node: RealNode, relay: Relay
) -> None:
    pool.start()
    find = Find(pool)
    find.send_through(relay, is_passed_on=True)
    pool.process.kill()
    assert node.height == find.height
    relay.kept.clear()
    pool.start()
    find.check()


def test_a_pool_is_killed_while_its_node_hangs(pool: Pool, node: RealNode) -> None:
    pool.start()
    find = Find(pool)
    node.pause()
    find.send()
    find.device.wait_until_accepted()
    pool.process.kill()
    node.go_on()
    pool.start()
    find.check()


def test_a_block_waits_for_a_node_that_hangs(pool: Pool, node: RealNode) -> None:
    pool.start()
    find = Find(pool)
    node.pause()
    find.send()
    find.device.wait_until_accepted()
    assert not pool.process.has_seen("block won")
    node.go_on()
    find.check()


def test_a_node_that_starts_again_with_one_thread_gets_each_block(
    pool: Pool, node: RealNode
) -> None:
    pool.start()
    find = Find(pool)
    node.stop()
    pool.process.wait_for("node lost")
    find.send()
    find.device.wait_until_accepted()
    node.start("-rpcthreads=1")
    find.check()

    # A killed pool leaves a call behind, which must not keep the thread.
    pool.start()
    pool.process.kill()
    pool.start()
    with (device := pool.device("alice")).socket:
        device.find()
        pool.process.wait_for("block won")
    node.stop()


def test_a_pool_needs_only_few_calls(
    pool: Pool, node: RealNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(PASSWORD_VARIABLE, PASSWORD)
    pool.login = (f"http://pool@127.0.0.1:{node.rpc_port}",)
    pool.start()
    with (device := pool.device("alice")).socket:
        node.grow_to(node.height + 1)
        device.wait_for_job(node.best)
    assert outputs(pool.mine()).keys() == {node.address}


def test_doctor_has_all_rights_of_the_guide_and_names_each_that_is_missing(
    node: RealNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    guide = (Path(__file__).parents[4] / "docs/howto/home-pool.md").read_text(encoding="utf-8")
    (rights,) = re.findall("^rpcwhitelist=pool:(.*)", guide, re.MULTILINE)
    users = {"guide": rights, "mute": rights.replace("submitblock,", "")}
    node.stop()
    node.start(
        *(f"-rpcauth={user}:{LOGIN}" for user in users),
        *(f"-rpcwhitelist={user}:{methods}" for user, methods in users.items()),
    )
    monkeypatch.setenv(PASSWORD_VARIABLE, PASSWORD)
    whole, mute, least = (
        run_here("bitcoin", "doctor", "--node", f"http://{user}@127.0.0.1:{node.rpc_port}")
        for user in (*users, "pool")
    )
    assert (whole.code, mute.code, least.code) == (0, 1, 0)
    assert whole.output.endswith("a pool can use this node\n")
    assert "problem  this user may not call submitblock" in mute.output
    assert "warning  this user may not call getdeploymentinfo" in least.output


def test_miners_go_on_with_a_second_node_after_the_first_is_killed(
    pool: Pool, node: RealNode, second_node: RealNode
) -> None:
    pool.login = (*Pool(pool.network, second_node).login, "--node", *pool.login)
    pool.start()
    shared = pool.mine("alice")
    second_node.until(lambda: second_node.best == shared["hash"], "both nodes have the block")
    second_node.kill()
    pool.process.wait_for("node changed")
    block = pool.mine("alice")
    assert block["previousblockhash"] == shared["hash"]
    assert outputs(block) == {node.address: subsidy(block["height"])}
