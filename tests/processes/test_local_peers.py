"""`LocalPeers`, `PeerClient` and `Wallet`, with real processes."""

from __future__ import annotations

import asyncio
import gc
import json
import multiprocessing
import pickle
import subprocess
import sys
import urllib.request
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from itertools import islice
from types import SimpleNamespace

import pytest

from nonsuch import (
    Client,
    LocalError,
    LocalPeers,
    LocalPool,
    PeerClient,
    PeerUnavailable,
    TransactionFailed,
    Wallet,
)
from nonsuch.chain.validation import merkle_root
from nonsuch.networks.peer.clients import client_session
from nonsuch.work.target import Target
from tests.cli.conftest import run_here
from tests.helpers import controls
from tests.helpers.ports import free_port
from tests.networks.peer.coins import ALICE, BOB, CAROL, FUNDED, Chain, pay
from tests.processes.test_coins import CoinPeer, wait_until

pytestmark = pytest.mark.timeout(300)


def test_of_a_double_spend_one_payment_stays_and_the_journal_is_valid(tmp_path):
    with LocalPeers(2, pay_to=ALICE.address, mine=False, data=tmp_path) as peers:
        peers[1].mine()
        peers.sync()
        peers[1].cut()
        loser, winner = peers[0].pay(ALICE, BOB, 50), peers[1].pay(ALICE, CAROL, 50)
        peers[1].mine(2)
        assert (peers[1].balance(CAROL), peers[0].transaction(winner.id).state) == (50, "unknown")
        peers[0].mine()
        loser.wait()
        peers[1].mend()
        peers.wait_for_consensus()
        peers[0].kill()
        with pytest.raises(PeerUnavailable, match="restart"):
            peers[0].balance(BOB)
        peers[0].restart()
        assert (loser.state, winner.state) == ("replaced", "confirmed")
        with pytest.raises(TransactionFailed, match="a rival payment"):
            loser.wait()
        assert [(peer.balance(BOB), peer.balance(CAROL)) for peer in peers] == [(0, 50)] * 2
    done = run_here("journal", "verify", str(tmp_path / "peer-1.journal"), "--json")
    assert (done.code, json.loads(done.output)["stale"]) == (0, 1)


def test_peers_that_mine_keep_their_chain_and_its_interval(tmp_path):
    with LocalPeers(2, pay_to=[None, ALICE.address], data=tmp_path) as peers:
        peers[0].wait_for_height(1)
        payment = peers[0].pay(ALICE, BOB, 5)
        payment.wait()
        peers.sync()
    with LocalPeers(1, pay_to=[None], data=tmp_path) as [peer]:
        assert peer.transaction(payment.id).state == "confirmed"
        assert not peer.statistics().mining
    with pytest.raises(LocalError, match="was made with block_seconds=1: use that value, or"):
        LocalPeers(1, pay_to=ALICE, block_seconds=2, data=tmp_path)
    with pytest.raises(LocalError, match="was made with an address in pay_to: use that value, or"):
        LocalPeers(1, data=tmp_path)


def test_a_folder_without_coins_names_the_argument_that_fits(tmp_path):
    LocalPeers(1, mine=False, data=tmp_path).close()
    with pytest.raises(LocalError, match="was made with pay_to=None: use that value, or"):
        LocalPeers(1, pay_to=ALICE, mine=False, data=tmp_path)


def test_a_pool_mines_plain_transactions_and_a_wait_says_what_is_missing(monkeypatch, caplog):
    monkeypatch.setattr(client_session, "REMIND_POLLS", 1)
    with LocalPool(0, token="secret") as pool, LocalPeers(2, pool=pool, dashboard=0) as peers:
        *five, sixth = [peers[0].transact("the same text") for _ in range(6)]
        wait_until(lambda: "the pool has no miners" in caplog.text)
        assert peers[0].height == 0
        pool.add_miner()
        peers[1].transaction(five[0].id).wait()
        _genesis, block = peers[1]
        assert {one["id"] for one in block.transactions} == {one.id for one in five}
        with pytest.raises(TimeoutError, match="a block needs five"):
            sixth.wait(timeout=3)
        assert "still waiting" in caplog.text
        with pytest.raises(PeerUnavailable, match="has no coins"):
            peers[0].balance(BOB)
        browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor())
        with browser.open(peers.dashboard) as page:
            assert page.status == 200
        caplog.clear()
    assert not caplog.text


def test_a_thousand_payments_of_two_threads_survive_a_kill(network):
    node = CoinPeer(network, "A", FUNDED.grow(25, miner=ALICE))
    peer = PeerClient(node.port, timeout=None)
    with ThreadPoolExecutor(2) as threads:
        sending = threads.map(lambda _: peer.pay(ALICE, BOB.address, 1), range(1000))
        payments = [*islice(sending, 500)]
        node.kill_and_start()
        payments += sending
    node.command += "--pay-to", CAROL.address
    node.kill_and_start()
    for payment in payments[-2:]:
        payment.wait()
    assert len({payment.id for payment in payments}) == node.verified_balances()[BOB.key] == 1000
    with pytest.raises(TransactionFailed, match="can spend 1,000 coins"):
        peer.pay(BOB, ALICE, 1000, fee=1)
    with pytest.raises(TransactionFailed, match="only signed payments"):
        peer.transact("hello")


def test_a_wait_outlasts_the_time_in_which_a_payment_is_held(network):
    node, poor = CoinPeer(network, "A", FUNDED), Chain().grow(3)
    payment = PeerClient(node.port).pay(ALICE, BOB, 5)
    CoinPeer(network, "B", poor, neighbour=node)
    wait_until(lambda: payment.state == "dropped")
    CoinPeer(network, "C", poor, "--pay-to", ALICE.address, neighbour=node)
    payment.wait(timeout=120)
    assert node.verified_balances()[BOB.key] == 5


def test_a_held_payment_is_cancelled_and_a_peer_that_is_alone_says_so(network, caplog):
    node = CoinPeer(network, "A", FUNDED, neighbour=SimpleNamespace(port=free_port()))
    peer, poor = PeerClient(node.port), Chain().grow(3)
    payment = peer.pay(ALICE, BOB, 5)
    assert peer.balance(BOB) == 0
    assert caplog.text.count(peer.health) == 1
    with pytest.raises(LocalError, match="nothing was cancelled: only a held") as refused:
        payment.cancel()
    assert refused.type is not TransactionFailed
    CoinPeer(network, "B", poor, neighbour=node)
    wait_until(lambda: payment.state == "dropped")
    with pytest.raises(TransactionFailed, match=payment.id):
        peer.pay(ALICE, BOB, 5)
    with pytest.raises(LocalError, match="must be a Wallet"):
        pickle.loads(pickle.dumps(payment)).cancel()
    rival = payment.cancel()
    node.command += "--pay-to", ALICE.address
    node.kill_and_start()
    rival.wait(2, timeout=120)
    with pytest.raises(TransactionFailed, match="a rival payment"):
        payment.wait(2, timeout=120)


def test_a_cancellation_that_loses_does_not_say_that_the_payment_has_failed(network):
    data, poor = pay(ALICE, BOB, 5), Chain().grow(3)
    node = CoinPeer(network, "A", FUNDED.mine(data))
    CoinPeer(network, "B", poor, neighbour=node)
    rival = (
        PeerClient(node.port)
        .transaction(node.process.wait_for("payment dropped")["key"])
        .cancel(ALICE)
    )
    CoinPeer(network, "C", poor.mine(miner=ALICE).mine(data), neighbour=node)
    with pytest.raises(LocalError, match="look the payment itself up") as failed:
        rival.wait(timeout=120)
    assert failed.type is not TransactionFailed


def pay_many(port, wallet):
    return [PeerClient(port).pay(wallet, BOB.address, 1) for _ in range(25)]


def test_four_processes_with_one_wallet_each_pay_once(network):
    node = CoinPeer(network, "A", FUNDED.mine(miner=ALICE), "--pay-to", CAROL.address)
    with ProcessPoolExecutor(4, multiprocessing.get_context("spawn")) as processes:
        for payments in [*processes.map(pay_many, [node.port] * 4, [ALICE] * 4)]:
            payments[-1].wait(timeout=120)
    assert node.verified_balances()[BOB.key] == 100


def test_an_iteration_has_all_blocks_and_never_mixes_two_branches(network):
    node = CoinPeer(network, "A", chain := Chain().grow(70))
    peer = PeerClient(f"localhost:{node.port}")
    assert [block.height for block in peer] == [*range(71)]
    assert [block.id for block in peer.blocks(70)] == [peer.statistics().tip]
    assert not [*peer.blocks(99)]
    [last] = peer.blocks(70)
    assert len(last) == 6  # Programs unpack it.
    assert last.id <= last.target == str(Target.from_bits(chain.tip.header.bits))
    assert last.root == merkle_root([bytes.fromhex(last.transactions[0]["id"])]).hex()
    next(blocks := peer.blocks())
    CoinPeer(network, "B", FUNDED.grow(80), neighbour=node)
    peer.wait_for_height(80)
    with pytest.raises(LocalError, match="block 63 has left the chain"):
        list(blocks)


def test_no_call_hangs_at_a_frozen_or_absent_peer_even_in_an_event_loop():
    async def notebook():
        with LocalPeers(1) as [peer]:
            peer.freeze()
            with pytest.raises(TimeoutError, match="does not answer"):
                peer.wait_for_height(1, timeout=0.2)
            with pytest.raises(PeerUnavailable, match="do not repeat it") as lost:
                PeerClient(peer.address, timeout=0.2).transact("hello")
            peer.kill()
            peer.restart()
            again = peer.transaction(lost.value.long_id)
            assert again.state == "unknown"
            again.wait(0)
            assert peer.transaction(again.id).state == "waiting"
        with pytest.raises(LocalError, match="is closed"):
            peer.restart()
        with pytest.raises(PeerUnavailable, match="cannot use the peer"):
            PeerClient(free_port(), timeout=0.2).statistics()

    asyncio.run(notebook())


@pytest.mark.parametrize("end", ["pass", "os._exit(0)"])
def test_the_processes_end_with_the_program(end):
    code = f"import nonsuch, os; [a] = nonsuch.LocalPeers(1); print(a.pid, flush=True); {end}"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, check=True)
    assert not done.stderr
    wait_until(lambda: not controls.living([int(done.stdout)]))


def test_the_processes_end_with_the_last_reference():
    [peer] = LocalPeers(1)
    gc.collect()
    assert peer.height == 0
    pid = peer.pid
    del peer
    gc.collect()
    wait_until(lambda: not controls.living([pid]))


def test_a_wallet_shares_its_file_with_the_commands(tmp_path):
    address = run_here("wallet", "new", str(tmp_path / "a")).output.strip()
    Wallet.load(tmp_path / "a").save(str(tmp_path / "b"))
    assert repr(Wallet.load(tmp_path / "b")) == f"<Wallet {address}>" != repr(Wallet())
    with pytest.raises(LocalError, match="exists"):
        Wallet().save(tmp_path / "a")


@pytest.mark.parametrize(
    ("call", "words"),
    [
        (lambda _: Wallet("alice.wallet"), "Wallet.load"),
        (lambda _: PeerClient(None), "the peer's address must be .* not None"),
        (lambda _: PeerClient(True), "the peer's address must be .* not True"),
        (lambda _: Client(None), "the pool's address must be .* not None"),
        (lambda _: LocalPeers(0), "count"),
        (lambda _: LocalPeers(block_seconds=0.5), "block_seconds"),
        (lambda _: LocalPeers(pay_to="Alice"), "not an address"),
        (lambda _: LocalPeers(pay_to=[ALICE, BOB]), "one for each"),
        (lambda _: LocalPeers(pool=7), "the pool's address"),
        (lambda peer: peer.pay(ALICE.address, BOB, 1), "must be a Wallet"),
        (lambda peer: peer.pay(ALICE, BOB, 1.5), "amount"),
        (lambda peer: peer.pay(ALICE, BOB, 1, fee=-1), "fee"),
        (lambda peer: peer.pay(ALICE, BOB, 1, note="a|b"), "note"),
        (lambda peer: peer.transact("x" * 71), "at most 70"),
        (lambda peer: peer.transaction("ab"), "64 hex digits"),
        (lambda peer: peer.wait_for_height(1, timeout=-1), "timeout"),
    ],
)
def test_a_wrong_argument_is_refused_before_anything_starts(call, words):
    with pytest.raises(LocalError, match=words):
        call(PeerClient(free_port()))
