"""Measure what a full block costs a class of peers with coins, in virtual time.

    python3 dev.py bench propagation                about four minutes
    python3 dev.py bench propagation --seeds 1      shorter

Each peer has a line of 10 Mbit/s, and all have the same 1,500 payments. The peers are the shipped
cores with their real frames. The bytes are those of all messages until the last peer has the block.
"""

from __future__ import annotations

import argparse
import functools
import random
import statistics
from typing import NamedTuple

from peer import report

from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.keys import Wallet
from nonsuch.networks.peer.coins.payment import Transfer
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.access import AccessLink
from nonsuch.sim.conditions import Conditions
from nonsuch.sim.world import Ranks, World
from nonsuch.work.target import Target

PEERS, PAYMENTS = 30, 1500
LINE = AccessLink(10_000_000 / 8)
WIRELESS = Conditions(delay_seconds_min=0.003, delay_seconds_mean=0.015)
TARGET = Target.from_work(4)
PAYER = Wallet(bytes(32))
ADDRESSES = [f"10.0.0.{number}:6000" for number in range(1, PEERS + 1)]
STEP_SECONDS, WAIT_SECONDS_MAX = 0.01, 120.0


class Cost(NamedTuple):
    """Copies of the block for each receiver, and their mean wait for it."""

    copies: float
    delay_seconds: float


class CountingWire(PeerWire):
    """Counts the bytes of all peers together."""

    sent_bytes = 0

    def encode(self, message: object) -> bytes:
        data = super().encode(message)
        CountingWire.sent_bytes += len(data)
        return data


def add_peer(world: World, address: str, *, discovers: bool) -> None:
    """A peer that discovers knows the first one. Otherwise all share one file of neighbours."""
    known = ADDRESSES[:1] if discovers else ADDRESSES
    settings = PeerSettings(
        address,
        tuple(other for other in known if other != address),
        target=TARGET,
        discover=discovers,
        address=address,
        coins=True,
        pay_to=PAYER.address,
    )
    world.add(
        address,
        lambda: Peer(settings, world.new_rng(), ORIGIN_SECONDS),
        hash_rate=0,
        listens=True,
        dials={other: other for other in ADDRESSES},
        wires=(lambda: CountingWire(dialled=True), lambda: CountingWire(dialled=False)),
    )


def mine_up_to(world: World, miner: str, height: int, rate: float) -> None:
    world.set_hash_rate(miner, rate)
    world.run_until(lambda: world.core(miner).ledger.tip.height >= height, world.seconds + 2000)
    world.set_hash_rate(miner, 0)


def funded_class(seed: int, *, discovers: bool) -> World:
    """The others join after the first peer has mined the payer's coins."""
    world = World(
        seed, WIRELESS, checks=False, events_max=10**9, ranks=Ranks(4), advanced_seconds=1.1
    )
    for address in ADDRESSES:
        add_peer(world, address, discovers=discovers)
    world.run(0.001)
    for address in ADDRESSES[1:]:
        world.crash(address)
    mine_up_to(world, ADDRESSES[0], 40, rate=3)
    for address in ADDRESSES[1:]:
        world.restart(address)
    world.run(world.seconds + 40 + random.Random(seed).uniform(0, 5))  # Any phase of heartbeats.
    return world


def measure(seed: int, *, discovers: bool, lacking: int = 0) -> Cost:
    """The cost of a full block, if this many peers lack one of its payments."""
    world, rng = funded_class(seed, discovers=discovers), random.Random(0)
    ledgers = [world.core(address).ledger for address in ADDRESSES]
    for address in ADDRESSES:
        world.set_access(address, LINE)
    for sequence in range(PAYMENTS):
        payment = Transfer(PAYER.key, PAYER.key, 1).sign(
            PAYER, ledgers[0].genesis.id, sequence, rng
        )
        for ledger in ledgers[lacking if sequence == PAYMENTS - 1 else 0 :]:
            ledger.rule.admit(payment.data, 0)
    for address in ADDRESSES[:lacking]:
        for session in world.core(address).peers():
            session.asks_at = float("inf")  # Or it would fetch the payment before the block.
    world.run(world.seconds + 1.2)  # The miner renews its template.
    height, CountingWire.sent_bytes = ledgers[-1].tip.height + 1, 0
    mine_up_to(world, ADDRESSES[-1], height, rate=300)
    began, delays = world.seconds, {}
    while len(delays) < PEERS - 1:
        assert world.seconds < began + WAIT_SECONDS_MAX, "the block has not reached all peers"
        world.run(world.seconds + STEP_SECONDS)
        for number, ledger in enumerate(ledgers[:-1]):
            if ledger.tip.height >= height:
                delays.setdefault(number, world.seconds - began)
    block = ledgers[-1].tree.best(height).block
    assert len(block.transactions) == 1 + PAYMENTS
    copies = CountingWire.sent_bytes / block.size / len(delays)
    return Cost(copies, statistics.mean(delays.values()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--seeds", type=int, default=5)
    seeds = range(parser.parse_args().seeds)
    rule.is_signed = functools.cache(rule.is_signed)  # Virtual time does not count it anyway.
    for layout, copies_max in ("--discover", 1), ("one shared file", 2):
        for lacking in 0, 3:
            costs = [measure(seed, discovers=copies_max == 1, lacking=lacking) for seed in seeds]
            copies, delay = map(statistics.mean, zip(*costs, strict=True))
            name = f"{layout}, {lacking} lack a payment" if lacking else layout
            goals = ("", "") if lacking else (f"≤ {copies_max}", "≤ 0.5 s")
            report(f"{name}: copies for each peer", f"{copies:.2f}", goals[0])
            report("… mean delay", f"{delay:.2f} s", goals[1])


if __name__ == "__main__":
    main()
