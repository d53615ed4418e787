"""`LocalPeers(mine=False)`: a program stages forks at real peers."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor

import pytest

from nonsuch import LocalError, LocalPeers
from tests.cli.conftest import run_here
from tests.networks.peer.coins import ALICE, BOB, CAROL

pytestmark = pytest.mark.timeout(300)


def test_a_tie_and_rival_payments_are_named_until_a_block_decides():
    with LocalPeers(2, pay_to=ALICE, mine=False) as peers:
        peers[1].cut()
        assert peers[0].mine() != peers[1].mine()
        peers[1].mend()
        with pytest.raises(LocalError, match=r"height 1 \(peer-1 has \w+, peer-2 has"):
            peers.sync()
        [tip] = peers[1].mine()
        peers.sync()
        assert peers[0].statistics().tip == tip
        peers[1].cut()
        first, second = peers[0].pay(ALICE, BOB, 5), peers[1].pay(ALICE, CAROL, 5)
        peers.sync()  # A peer that is cut off does not count.
        peers[1].mend()
        peers.wait_for_consensus()
        with pytest.raises(LocalError, match="mempools; peer-1 has 1, peer-2 has 1") as rivals:
            peers.sync(timeout=None)
        assert isinstance(rivals.value, TimeoutError)
        assert first.id in str(rivals.value)
        assert second.id in str(rivals.value)
        for wait in first.wait, peers[0].wait_for_height:
            with pytest.raises(TimeoutError, match="only a call of mine"):
                wait(9, timeout=2)
        peers[1].freeze()
        with pytest.raises(LocalError, match="is frozen"):
            peers[1].mine()
        peers[1].thaw()
        peers[1].mine()
        peers.sync()
        assert (first.state, second.state) == ("replaced", "confirmed")
        peers[1].cut()
        peers[0].pay(ALICE, BOB, 5)
        peers[1].mend()
        peers.sync()  # The peers still know the rivals, but these wait no more.


def test_sync_names_rivals_that_come_from_a_folder_and_have_successors(tmp_path):
    with LocalPeers(3, pay_to=ALICE, mine=False, data=tmp_path) as peers:
        peers[0].mine()
        peers.sync()
        peers[2].cut()
        first, second = peers[0].pay(ALICE, BOB, 10), peers[2].pay(ALICE, CAROL, 50)
        peers[0].pay(ALICE, BOB, 40)
    with LocalPeers(3, pay_to=ALICE, mine=False, data=tmp_path) as peers:
        with pytest.raises(LocalError, match=f"(?=.*{first.id})(?=.*{second.id}).*mine a block"):
            peers.sync(timeout=None)
        peers[2].mine()
        peers.sync()
        assert peers[0].balance(CAROL) == 50


def test_a_thousand_blocks_are_valid_and_reach_a_peer_that_was_down(tmp_path):
    with LocalPeers(2, pay_to=[ALICE, None], mine=False, data=tmp_path) as peers:
        peers[1].kill()
        with ThreadPoolExecutor(2) as threads:
            ids = [block for half in threads.map(peers[0].mine, [500, 500]) for block in half]
        payments = [peers[0].pay(ALICE, BOB, 1) for _ in range(30)]
        peers[1].restart()
        peers.sync()
        assert sorted(block.id for block in peers[1].blocks(1)) == sorted(ids)
        assert peers[1].transaction(payments[-1].id).state == "waiting"
        peers[0].mine()  # A long block, which travels compactly.
        peers.sync()
        assert (peers[1].balance(ALICE), peers[1].balance(BOB)) == (50 * 1001 - 30, 30)
        with pytest.raises(LocalError, match="only validates: give it an address in pay_to"):
            peers[1].mine()
    done = run_here("journal", "verify", str(tmp_path / "peer-2.journal"), "--json")
    assert (done.code, json.loads(done.output)["height"]) == (0, 1001)
    assert (
        run_here("journal", "verify", str(tmp_path / "peer-2.journal"), "--reward", "7").code == 1
    )
    with pytest.raises(LocalError, match="was made with mine=False"):
        LocalPeers(1, pay_to=ALICE, data=tmp_path)


def test_without_coins_blocks_come_while_five_transactions_wait():
    with LocalPeers(2, mine=False) as peers:
        sent = [peers[0].transact(f"number {number}") for number in range(12)]
        peers.sync()
        assert (peers[1].height, peers[1].mine(0)) == (0, [])
        with pytest.raises(LocalError, match="2 of 3 blocks: a block needs 5 transactions, and 2"):
            peers[1].mine(3)
        peers.sync()
        assert [one.confirmations for one in sent] == [2] * 5 + [1] * 5 + [0] * 2


def test_blocks_on_demand_exclude_other_miners():
    with pytest.raises(LocalError, match="leave pool out"):
        LocalPeers(mine=False, pool="9000")
    with pytest.raises(LocalError, match="True or False"):
        LocalPeers(mine="False")
    with LocalPeers(1) as [peer]:
        with pytest.raises(LocalError, match="count"):
            peer.mine(-1)
        with pytest.raises(LocalError, match="mine=False"):
            peer.mine()
