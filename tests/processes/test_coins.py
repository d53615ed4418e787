"""Wallets and peers with coins as real processes, also with `kill -9`."""

from __future__ import annotations

import contextlib
import json
import pickle
import re
import select
import signal
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from nonsuch import PeerClient, PeerUnavailable
from nonsuch.live.journal import Journal
from nonsuch.networks.peer import messages, records
from nonsuch.networks.peer.block import key_of
from nonsuch.networks.peer.cli import wallet as wallet_commands
from nonsuch.networks.peer.submitting import RemotePeer, run_call
from nonsuch.networks.peer.wallet_files import create_wallet
from nonsuch.node import Persist
from nonsuch.support.text.addresses import HostPort
from tests.cli.conftest import run_here
from tests.helpers.ports import free_port
from tests.networks.peer import coin_verifier
from tests.networks.peer.coins import ALICE, BOB, CAROL, EASIEST, FUNDED, Chain, pay
from tests.processes.conftest import EVENT_SECONDS
from tests.processes.test_up import Command


class CoinPeer:
    """A peer whose journal has this chain."""

    def __init__(self, network, name, chain, *options, neighbour=None):
        self.network, self.port, path = network, free_port(), network.folder / name
        with contextlib.closing(
            Journal(path, records.encode_record, records.decode_record)
        ) as file:
            file.commit(Persist(records.CHAIN_SUBJECT, record) for record in chain.records)
        config = network.folder / f"{name}.config"
        config.write_text(f"1\nA {neighbour.port}" if neighbour else "0")
        self.command = ["peer", name, str(self.port), str(config), "--journal", str(path), "--json"]
        self.command += ["--coins", "--target", str(EASIEST.value), *options]
        self.start()

    def start(self):
        self.process = self.network.start(*self.command)
        self.process.wait_for("listening")

    def kill_and_start(self):
        self.process.kill()
        self.start()

    def ask(self, request):
        peer = RemotePeer(HostPort("127.0.0.1", self.port), repr, repr, EVENT_SECONDS)
        return run_call(peer.ask(request, messages.Answer))

    def state(self, data):
        return self.ask(messages.AskPayment(key_of(data))).state

    def wallet(self, *words):
        return "wallet", *map(str, words), "--peer", str(self.port)

    def verified_balances(self):
        blocks = []
        while forms := self.ask(messages.AskChain(len(blocks), 64)).blocks:
            blocks += [(form.header, [*form.transactions]) for form in forms]
        return coin_verifier.balances(blocks)


def wait_until(condition):
    until = time.monotonic() + EVENT_SECONDS
    while not condition():
        assert time.monotonic() < until
        time.sleep(0.05)


def test_a_lone_payment_is_confirmed_and_four_equal_commands_each_pay_once(network):
    file, rules = network.folder / "a.wallet", ("--block-seconds", "1")
    address = run_here("wallet", "new", str(file)).output.strip()
    miner = CoinPeer(network, "A", Chain(), *rules, "--pay-to", address)
    other = CoinPeer(network, "B", Chain(), *rules, neighbour=miner)
    other.process.wait_for("block accepted")
    line = other.wallet("pay", file, BOB.address, 5, "--wait", 3, "--json")
    commands = [network.start(*line) for _ in range(4)]
    assert [command.wait() for command in commands] == [0] * 4
    paid = [json.loads(command.output) for command in commands]
    assert [command.errors.split()[0] for command in commands] == [one["id"] for one in paid]
    assert min(payment["confirmations"] for payment in paid) >= 3
    account = json.loads(run_here(*miner.wallet("balance", BOB.address, "--json")).output)
    assert (account["address"], account["balance"]) == (BOB.address, 5 * len(paid))
    assert {one["id"] for one in account["payments"]} == {one["id"] for one in paid}
    assert "confirmations, in block" in run_here(*miner.wallet("payment", paid[0]["id"])).output
    chain = json.loads(
        run_here("ask", str(miner.port), "pb", str(paid[0]["height"]), "--json").output
    )
    coinbase, payment, *_ = chain["blocks"][0]["transactions"]
    assert (coinbase["miner"], payment["payee"]) == (address, BOB.address)
    poor = run_here(*other.wallet("pay", file, BOB.address, 10**9))
    assert (poor.code, poor.output) == (1, "")
    assert "nothing was paid: the payer can spend" in poor.errors


def test_a_wallet_that_waits_sees_a_restart_a_reorganisation_and_a_rival(network):
    owner = create_wallet(file := network.folder / "a.wallet")
    funded = Chain().mine(miner=owner)
    peer = CoinPeer(network, "A", funded)
    command = network.start(*peer.wallet("pay", file, BOB.address, 5, "--wait", 9, "--json"))
    command.wait_for_complaint("waits in the mempool")
    peer.process.kill()
    command.wait_for_complaint("asking again")
    peer.start()
    [waiting] = peer.ask(messages.AskAccount(BOB.key)).payments
    rivalled = funded.grow(2).mine(pay(owner, CAROL, 50))
    steps = {
        "1 confirmation, in block 2": funded.mine(waiting.payment),
        "a reorganisation took it out of block 2\nwaits": funded.grow(2),
        "most work, and has 8 confirmations": rivalled.grow(7),
        "the payer can pay again": rivalled.grow(8),
    }
    for name, (words, chain) in zip("BCDE", steps.items(), strict=True):
        CoinPeer(network, name, chain, neighbour=peer)
        command.wait_for_complaint(words)
    assert (command.wait(), json.loads(command.output)["state"]) == (1, "replaced")


def test_a_held_payment_is_paid_when_its_coins_come(network):
    data, poor = pay(ALICE, BOB, 5), Chain().grow(3)
    peer = CoinPeer(network, "A", FUNDED.mine(data))
    CoinPeer(network, "B", poor, neighbour=peer)
    line = peer.wallet("payment", peer.process.wait_for("payment dropped")["key"], "--wait", 1)
    answer = run_here(*line[:3], *line[5:])
    assert (answer.code, "must not repeat it" in answer.errors) == (1, True)
    assert "dropped, and not paid so far: the payer can spend 0 coins" in answer.output
    command = network.start(*line)
    CoinPeer(network, "C", poor, "--pay-to", ALICE.address, neighbour=peer)
    assert command.wait() == 0
    assert peer.verified_balances()[BOB.key] == 5


def test_a_wallet_cancels_a_held_payment_and_is_warned_of_a_peer_that_is_alone(network):
    owner = create_wallet(file := network.folder / "a.wallet")
    data, poor = pay(owner, BOB, 5), Chain().grow(3)
    other = CoinPeer(network, "B", poor)
    peer = CoinPeer(network, "A", Chain().mine(miner=owner).mine(data), neighbour=other)
    key = peer.process.wait_for("payment dropped")["key"]
    other.process.kill()
    assert "is alone" in peer.process.wait_for("health warning")["advice"]
    lines = (
        ("pay", file, BOB.address, 1),
        ("balance", file),
        ("cancel", file, key),
        ("payment", key),
    )
    answers = refused, listed, cancelled, _ = [run_here(*peer.wallet(*line)) for line in lines]
    assert [(one.code, one.errors.count("is alone")) for one in answers] == [
        (code, 1) for code in (1, 0, 0, 1)
    ]
    assert (key in refused.errors, key in listed.output) == (True, True)
    peer.command += "--pay-to", owner.address
    peer.kill_and_start()
    assert run_here(*peer.wallet("payment", cancelled.output.split()[0], "--wait", 1)).code == 0
    assert run_here(*peer.wallet("payment", key, "--wait", 1)).code == 1
    assert BOB.key not in peer.verified_balances()


@pytest.mark.posix
@pytest.mark.parametrize("name", ["SIGINT", "SIGHUP"])
def test_a_signal_says_that_the_payment_goes_on(network, name):
    owner = create_wallet(file := network.folder / "a.wallet")
    peer = CoinPeer(network, "A", Chain().mine(miner=owner))
    command = network.start(*peer.wallet("pay", file, BOB.address, 5, "--wait", 2, "--json"))
    command.wait_for_complaint("waits in the mempool")
    command.signal(signal.Signals[name])
    assert command.wait() == 128 + signal.Signals[name]
    key = command.errors.split()[0]
    assert "the payment goes on" in command.errors
    key += peer.ask(messages.AskPayment(bytes.fromhex(key))).payment.hex()
    assert f"nonsuch wallet payment {key} --peer 127.0.0.1:{peer.port} --wait 2" in command.errors


@contextlib.contextmanager
def port_that_loses_payments(peer):
    """It leads to the peer, but hangs up when a payment comes."""

    def forward():
        with door, door.accept()[0] as near, socket.create_connection(target) as far:
            while data := (ready := select.select([near, far], [], [])[0][0]).recv(2**16):
                if ready is near and b"\xa3pay" in data:
                    return
                (far if ready is near else near).sendall(data)

    target = "127.0.0.1", peer.port
    with socket.create_server(("127.0.0.1", free_port())) as door:
        threading.Thread(target=forward, daemon=True).start()
        yield door.getsockname()[1]


@pytest.mark.parametrize("has_rival", [False, True])
def test_the_advice_of_a_command_decides_a_payment_that_no_peer_has(network, has_rival):
    owner = create_wallet(file := network.folder / "a.wallet")
    peer = CoinPeer(network, "A", Chain().mine(miner=owner))
    with port_that_loses_payments(peer) as port:
        command = network.start("wallet", "pay", str(file), BOB.address, "5", "--peer", str(port))
        command.wait_for_complaint("--wait 3")
        command.kill()
    [long_id] = {*re.findall(r"nonsuch wallet payment (\w+)", command.errors)}
    assert "unknown" in run_here(*peer.wallet("payment", long_id)).output
    if has_rival:
        assert run_here(*peer.wallet("cancel", file, long_id)).code == 0
    peer.command += "--pay-to", CAROL.address
    peer.kill_and_start()
    answer = run_here(*peer.wallet("payment", long_id, "--wait", 3))
    assert (answer.code, "can pay again" in answer.errors) == (has_rival, has_rival)
    assert peer.verified_balances().get(BOB.key, 0) == (0 if has_rival else 5)


def test_a_command_that_gives_up_hands_its_payment_over(network, monkeypatch):
    async def ask(peer, request, kind, ask=RemotePeer.ask):
        if isinstance(request, messages.SubmitPayment):
            raise PeerUnavailable("another program has the port")
        return await ask(peer, request, kind)

    owner = create_wallet(file := network.folder / "a.wallet")
    peer = CoinPeer(network, "A", Chain().mine(miner=owner))
    monkeypatch.setattr(RemotePeer, "ask", ask)
    answer = run_here(*peer.wallet("pay", file, BOB.address, 5, "--json"))
    fields = json.loads(answer.output)
    assert (answer.code, fields["state"], fields["amount"]) == (2, "unknown", 5)
    assert re.search(f"may go on, .* payment {fields['id']}{fields['payment']} ", answer.errors)


def test_the_advice_leads_through_the_cancellation_of_three_payments(network):
    owner = create_wallet(file := network.folder / "a.wallet")
    payments = [pay(owner, BOB, coins, sequence) for sequence, coins in enumerate((30, 2, 2))]
    poorer = FUNDED.mine(pay(ALICE, owner, 9)).grow(2)
    other = CoinPeer(network, "B", poorer)
    peer = CoinPeer(network, "A", Chain().mine(miner=owner).mine(*payments), neighbour=other)
    peer.process.wait_for("synchronised")
    advice, named = run_here(*peer.wallet("pay", file, BOB.address, 1)).errors, []
    while keys := re.findall(r"\b[0-9a-f]{64}\b", advice):
        named.append(keys[-1])
        advice = run_here(*peer.wallet("cancel", file, keys[-1])).errors
    assert named == [key_of(data).hex() for data in reversed(payments)]
    assert peer.ask(messages.AskAccount(owner.key)).spendable == 6


def test_the_exception_of_a_program_decides_a_payment_that_no_peer_has(network):
    node = CoinPeer(network, "A", FUNDED)
    with port_that_loses_payments(node) as port, pytest.raises(PeerUnavailable) as lost:
        PeerClient(port, timeout=2).pay(ALICE, BOB, 5)
    assert f'transaction("{lost.value.long_id}").wait()' in str(lost.value)
    payment = PeerClient(node.port).transaction(pickle.loads(pickle.dumps(lost.value)).long_id)
    with pytest.raises(TimeoutError, match=payment.long_id):  # A note has it.
        payment.wait(timeout=0.01)
    node.process.kill()
    with pytest.raises(PeerUnavailable) as lost:
        PeerClient(node.port, timeout=0.1).transaction(payment.long_id).wait()
    assert lost.value.long_id == payment.long_id
    node.command += "--pay-to", CAROL.address
    node.start()
    payment.wait()
    assert node.verified_balances()[BOB.key] == 5


def test_a_wait_for_a_mistyped_id_ends(network, monkeypatch):
    monkeypatch.setattr(wallet_commands, "UNKNOWN_SECONDS", 0.5)
    answer = run_here(*CoinPeer(network, "A", FUNDED).wallet("payment", "ab" * 32, "--wait", 1))
    assert (answer.code, "it may still be paid" in answer.errors) == (1, True)
    assert "check the id and --peer" in answer.errors


def test_the_health_of_a_peer_names_the_present_trouble_of_its_pool(network):
    options = "--block-seconds", "1", "--pay-to", BOB.address, "--pool", str(network.port)
    # A pool hashes one nonce of each job itself. With the easiest target, it would need no miner.
    options += "--target", "2**240"
    peer = PeerClient(CoinPeer(network, "A", Chain(), *options).port)
    wait_until(lambda: "is waiting for its pool (cannot reach" in peer.health)
    network.start("pool", "--port", str(network.port), "--journal", "off")
    wait_until(lambda: "(the pool has no miners)" in peer.health)
    network.miner()
    peer.wait_for_height(1, timeout=EVENT_SECONDS)
    assert peer.health == ""


def test_kills_during_payments_lose_none_and_pay_none_twice(network):
    peer = CoinPeer(network, "A", FUNDED.grow(5, miner=ALICE), "--pay-to", CAROL.address)
    payments = [pay(ALICE, BOB, 1, sequence) for sequence in range(200)]
    with ThreadPoolExecutor(1) as wallet:
        verdicts = wallet.map(peer.ask, map(messages.SubmitPayment, payments))
        for count in (3, 7, 13, 20):
            for _ in range(count):
                assert next(verdicts).accepted
            peer.kill_and_start()
        assert all(verdict.accepted for verdict in verdicts)
    peer.kill_and_start()
    wait_until(lambda: peer.state(payments[-1]) == "confirmed")
    assert peer.verified_balances()[BOB.key] == 200


@pytest.mark.parametrize("event", ["peer joined", "reorganised"])
def test_a_kill_during_a_reorganisation_loses_no_payment(network, event):
    common, payments = FUNDED.mine(miner=CAROL), [pay(ALICE, BOB, 1, at) for at in range(30)]
    loser, rival = pay(CAROL, BOB, 50), pay(CAROL, ALICE, 50)
    peer = CoinPeer(network, "A", common.mine(*payments[:20]).grow(500))
    assert all(peer.ask(messages.SubmitPayment(data)).accepted for data in (*payments, loser))
    heavier = common.mine(*payments[:10], rival).grow(2000)
    CoinPeer(network, "B", heavier, neighbour=peer)
    peer.process.wait_for(event)
    peer.kill_and_start()
    wait_until(lambda: peer.ask(messages.AskAccount(BOB.key)).height == len(heavier.blocks))
    assert [*map(peer.state, (*payments, loser))] == ["confirmed"] * 10 + ["waiting"] * 20 + [
        "replaced"
    ]
    peer.command += ["--pay-to", CAROL.address]
    peer.kill_and_start()
    wait_until(lambda: peer.state(payments[-1]) == "confirmed")
    assert peer.verified_balances()[BOB.key] == 30


def test_a_wallet_at_a_peer_without_coins_says_so(network):
    network.start("peer", "A", str(network.port), f"B@{free_port()}", "--journal", "off")
    answer = run_here("wallet", "balance", BOB.address, "--peer", str(network.port))
    assert answer.code == 2
    assert "this peer has no coins: use one that runs with --coins" in answer.errors


def test_up_pays_from_its_page_and_keeps_its_wallets(tmp_path):
    def coins(name):
        rows = json.loads(up.ask("GET", "/api/picture")[1])["set"].get("balances", {})
        return rows["peer-1"]["coins"][name] if "peer-1" in rows else 0

    line = "up --network peer --coins --control --nodes 1 --data kept --port 0"
    order = {"payer": "Alice", "payee": "Bob", "amount": 5}
    for total in (5, 10):
        with contextlib.closing(Command(tmp_path, *line.split())) as up:
            up.open()
            wait_until(lambda total=total: coins("Alice") == 55 - total)
            assert b"signature" in up.ask("POST", "/api/payments", order | {"forged": True})[1]
            assert b"no wallet" in up.ask("POST", "/api/payments", order | {"payee": "Eve"})[1]
            assert up.do("payments", order) == "peer-1 accepted the payment."
            wait_until(lambda total=total: coins("Bob") == total)
            up.do("nodes/peer-1/kill")


def test_up_gives_alice_one_reward_again_after_she_has_spent_it(tmp_path):
    def coins():
        rows = json.loads(up.ask("GET", "/api/picture")[1])["set"].get("balances", {})
        return [(row["coins"]["Alice"], row["coins"]["Bob"]) for row in rows.values()]

    line = "up --network peer --coins --control --no-traffic --nodes 1 --port 0"
    with contextlib.closing(Command(tmp_path, *line.split())) as up:
        up.open()
        wait_until(lambda: coins() == [(50, 0)])
        up.do("payments", {"payer": "Alice", "payee": "Bob", "amount": 50})
        wait_until(lambda: coins() == [(0, 50)])
        wait_until(lambda: coins() == [(50, 50)])
