"""A pool and a ledger server answer a probe, and leave time for the hello behind it."""

from __future__ import annotations

import random

import pytest

from nonsuch.networks.pool import messages as pool_messages
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.race import messages as race_messages
from nonsuch.networks.race.ledger_server import Keeper
from nonsuch.networks.race.settings import KeeperSettings
from nonsuch.node import Close, Connected, Received, Send, Started, Tick
from nonsuch.protocols.tls_probe import Plaintext, Probe

SERVERS = {
    "pool": (lambda: Pool(PoolSettings(), random.Random(1)), pool_messages.Hello("client")),
    "ledger server": (
        lambda: Keeper(KeeperSettings(difficulty=3)),
        race_messages.Hello("node", 3),
    ),
}


def wait(core, until: float) -> list:
    effects = []
    while (when := core.deadline()) is not None and when <= until:
        effects += core.handle(Tick(), when)
    return effects


def probed(make):
    core = make()
    core.handle(Started(), 0.0)
    core.handle(Connected(1, "192.0.2.7:50000", "nonsuch"), 0.0)
    assert core.handle(Received(1, Probe()), 0.0) == [Send(1, Plaintext(), at_once=True)]
    return core


@pytest.mark.parametrize(("make", "hello"), SERVERS.values(), ids=SERVERS)
def test_a_hello_may_follow_after_a_round_trip_of_nine_seconds(make, hello) -> None:
    core = probed(make)
    effects = wait(core, 9.0) + core.handle(Received(1, hello), 9.0)
    (sent,) = [effect.message for effect in effects if isinstance(effect, Send)]
    assert type(sent).__name__ == "Welcome"


@pytest.mark.parametrize("make", [make for make, _ in SERVERS.values()], ids=SERVERS)
def test_more_probes_do_not_keep_a_connection_open(make) -> None:
    core = probed(make)
    core.handle(Received(1, Probe()), 9.0)
    assert Close(1, "no hello within 5 s") in wait(core, 10.0)
