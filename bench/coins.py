"""Measure peers with coins beside a bare loop of the library's `verify`, by processor time.

    python3 dev.py bench coins                      about ten minutes
    python3 dev.py bench coins --payments 20000     shorter
    python3 dev.py bench coins pay                  only `PeerClient.pay`, in some seconds

The peers are real processes with journals and `--json` logs. The time and memory of an empty peer
are subtracted. Each payment goes to a new address, which takes the most memory. The speed of a
machine may change within seconds, so the loop runs in short turns while the peer works.
"""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import itertools
import random
import socket
import statistics
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec
import psutil
from peer import BEGINS, EASY, ROUNDS, PeerProcess, report

import nonsuch
from nonsuch.live.journal import Journal
from nonsuch.networks.peer import messages, records
from nonsuch.networks.peer.block import Template
from nonsuch.networks.peer.blockchain.chain_parameters import REWARD
from nonsuch.networks.peer.coins.keys import SIGNATURE_BYTES, Wallet
from nonsuch.networks.peer.coins.payment import COINBASE, Transfer
from nonsuch.networks.peer.coins.rule import VERSION
from nonsuch.networks.peer.server.shared_state import new_ledger
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import Persist
from nonsuch.work.target import Target

PAYER = Wallet(bytes(32))
GENESIS = new_ledger(PeerSettings(coins=True, target=EASY)).genesis.id
BLOCK_PAYMENTS = 1000
TURN_PAYMENTS = 200
CLIENT_PAYMENTS = 1500


class VerifyLoop:
    """The library alone, with a key that is already loaded."""

    def __init__(self, payments: list[bytes]) -> None:
        cut = -SIGNATURE_BYTES
        self._pairs = [(data[cut:], GENESIS + data[:cut]) for data in payments[:TURN_PAYMENTS]]
        self._seconds: list[float] = []

    def take_turn(self) -> None:
        verify, began = PAYER.private_key.public_key().verify, time.process_time()
        for signature, signed in self._pairs:
            verify(signature, signed)
        self._seconds.append(time.process_time() - began)

    @property
    def rate(self) -> float:
        return len(self._pairs) / statistics.mean(self._seconds)


def nonce_for(prefix: bytes, bits: int) -> int:
    target = Target.from_bits(bits).value.to_bytes(32)
    digests = (hashlib.sha256(prefix + nonce.to_bytes(8)).digest() for nonce in itertools.count())
    return next(nonce for nonce, digest in enumerate(digests) if digest <= target)


def batches(payments: list[bytes]) -> list[list[bytes]]:
    return [payments[at : at + BLOCK_PAYMENTS] for at in range(0, len(payments), BLOCK_PAYMENTS)]


def write_chain(path: Path, coins: int, payments: list[bytes]) -> int:
    """Write empty blocks that give the payer `coins`, and then the payments. Returns the height."""
    parent, kept = GENESIS, []
    for height, batch in enumerate([[]] * (coins // REWARD + 1) + batches(payments), 1):
        transactions = [COINBASE.pack(PAYER.key, height), *batch]
        template = Template(parent, transactions, BEGINS + 10 * height, EASY.bits, VERSION)
        block = template.block(nonce_for(template.prefix, EASY.bits))
        kept.append(Persist(records.CHAIN_SUBJECT, records.BlockKept.of(block)))
        parent = block.id
    with contextlib.closing(Journal(path, records.encode_record, records.decode_record)) as journal:
        journal.commit(kept)
    return len(kept)


def ask(peer: PeerProcess, *requests: object) -> list:
    wire, answers = PeerWire(dialled=True), []
    with socket.create_connection(("127.0.0.1", peer.port), 60) as line:
        line.sendall(b"".join(map(wire.encode, (messages.Hello("client"), *requests))))
        while len(answers) <= len(requests):
            data = line.recv(2**16)
            assert data, answers[-1:]
            answers += wire.feed(data)
    return answers[1:]


def height_of(peer: PeerProcess) -> int:
    return msgspec.json.decode(ask(peer, messages.AskStatus())[0].statistics)["height"]


@contextlib.contextmanager
def running(journal: Path, neighbour: int | None = None, *more: str) -> Iterator[PeerProcess]:
    options = "--coins", "--pay-to", PAYER.address, *more
    peer = PeerProcess(journal.parent, journal.name, journal, neighbour, *options)
    try:
        yield peer
    finally:
        peer.stop()


def newcomer(folder: Path, payments: list[bytes]) -> dict[str, float]:
    """An empty peer validates a chain with these payments, and is then started again."""
    height, loop = write_chain(folder / "full", len(payments), payments), VerifyLoop(payments)
    with running(folder / "empty") as empty:
        height_of(empty)
        start_seconds, start_bytes = empty.processor_seconds, empty.resident_bytes
    with running(folder / "full") as full, running(folder / "new", full.port) as new:
        while height_of(new) < height:
            loop.take_turn()
        seconds, size = new.processor_seconds - start_seconds, new.resident_bytes - start_bytes
    with running(folder / "new") as again:
        assert height_of(again) == height
        restart = again.processor_seconds / (seconds + start_seconds)
    rate, memory = len(payments) / seconds, size / len(payments)
    return {"verify": loop.rate, "ratio": rate / loop.rate, "restart": restart, "memory": memory}


def newcomers(folder: Path, payments: list[bytes]) -> dict[str, float]:
    """Validate all payments once, between ten validations of a tenth: one of those is too short."""
    tenths = [payments[: len(payments) // 10]] * 5
    runs = [
        newcomer(Path(tempfile.mkdtemp(dir=folder)), one) for one in (*tenths, payments, *tenths)
    ]
    whole = runs.pop(len(tenths))
    tenth_ratio = statistics.harmonic_mean(run["ratio"] for run in runs)
    return whole | {"growth": 10 * tenth_ratio / whole["ratio"]}


def mining_peer(folder: Path, payments: list[bytes]) -> dict[str, float]:
    """A client sends payments in batches, and mines a block for each with `gp` and `up`."""
    write_chain(folder / "peer", len(payments), [])
    loop = VerifyLoop(payments)
    with running(folder / "peer") as peer:
        began = peer.processor_seconds
        for batch in batches(payments):
            *_, work = ask(peer, *map(messages.SubmitPayment, batch), messages.AskTemplate())
            ask(peer, messages.OfferProof(work.number, nonce_for(work.prefix, work.bits)))
            loop.take_turn()
        seconds = peer.processor_seconds - began
        [account] = ask(peer, messages.AskAccount(PAYER.key))
    assert (account.sequence, account.spendable) == (len(payments), account.balance)
    return {"ratio": len(payments) / seconds / loop.rate}


def paying_client(folder: Path, payments: list[bytes]) -> dict[str, float]:
    """A program calls `pay` in a loop. No block comes, so the mempool grows.

    A connection serves 200 requests, which are 100 payments.
    """
    write_chain(folder / "peer", CLIENT_PAYMENTS, [])
    loop, payee = VerifyLoop(payments), nonsuch.Wallet().address
    usual_heartbeat = f"--heartbeat-seconds={PeerSettings().heartbeat_seconds}"
    with running(folder / "peer", None, usual_heartbeat) as peer:
        client, payer = nonsuch.PeerClient(peer.port), nonsuch.Wallet(bytes(32))
        client.pay(payer, payee, 1)
        loop.take_turn()
        began, peer_began = time.process_time(), peer.processor_seconds
        for _ in range(CLIENT_PAYMENTS):
            client.pay(payer, payee, 1)
        seconds, peer_seconds = time.process_time() - began, peer.processor_seconds - peer_began
        loop.take_turn()
        ports = ports_in_time_wait(peer.port)
    ours, theirs = seconds / CLIENT_PAYMENTS, peer_seconds / CLIENT_PAYMENTS
    return {"client": ours, "peer": theirs, "ratio": (ours + theirs) * loop.rate, "ports": ports}


def ports_in_time_wait(port: int) -> int:
    ended = (one for one in psutil.net_connections("tcp") if one.status == psutil.CONN_TIME_WAIT)
    return sum(port in (one.laddr.port, one.raddr.port) for one in ended)


def medians(measure, payments: list[bytes]) -> dict[str, float]:
    rounds = []
    for _ in range(ROUNDS):
        with tempfile.TemporaryDirectory() as folder:
            rounds.append(measure(Path(folder), payments))
    return {name: statistics.median(figures[name] for figures in rounds) for name in rounds[0]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--payments", type=int, default=100_000)
    parser.add_argument("part", nargs="?", choices=["pay"], help="only this one")
    options, rng = parser.parse_args(), random.Random(1)
    count = TURN_PAYMENTS if options.part else options.payments
    transfers = (Transfer(PAYER.key, rng.randbytes(32), 1) for _ in range(count))
    payments = [one.sign(PAYER, GENESIS, at, rng).data for at, one in enumerate(transfers)]
    paid = medians(paying_client, payments)
    times = f"{1000 * paid['client']:.2f} + {1000 * paid['peer']:.2f} ms"
    report("PeerClient.pay, client and peer", times, "≤ 3.4 ms")
    report("… ÷ the time of one verify", f"{paid['ratio']:.1f}", "")
    report(f"… ports in TIME_WAIT after {CLIENT_PAYMENTS:,} calls", f"{paid['ports']:,}", "≤ 15")
    if options.part:
        return
    whole = medians(newcomers, payments)
    report("the library's verify", f"{whole['verify']:,.0f} /s", "")
    report(f"a newcomer validates {count:,} payments ÷ verify", f"{whole['ratio']:.2f}", "≥ 0.7")
    report("… its time ÷ that for a tenth", f"{whole['growth']:.1f}", "≤ 11")
    report("… memory per payment", f"{whole['memory']:.0f} B", "≤ 500 B")
    report("a restart ÷ that validation, both with the start", f"{whole['restart']:.2f}", "≤ 0.2")
    taken = medians(mining_peer, payments)
    report("a running peer takes them into blocks ÷ verify", f"{taken['ratio']:.2f}", "≥ 0.4")


if __name__ == "__main__":
    main()
