"""Both versions of Stratum at one port, with a chain that Bitcoin Core's own code judges."""

from __future__ import annotations

import pytest

pytest.importorskip("pbk", reason="the extra `bitcoin` is not installed", exc_type=ImportError)

from tests.extras.bitcoin.processes.test_bitcoin import start
from tests.processes.conftest import Network, Process

pytest.importorskip("coincurve", reason="needs the extra stratum2", exc_type=ImportError)


def miner(network: Network, address: str, user: str) -> Process:
    return network.start("bitcoin", "miner", address, "--user", user, "--threads", "1", "--json")


def test_both_versions_find_blocks_and_a_lost_key_is_explained_on_both_sides(network: Network):
    pool = start(network, "--no-miner", "--headless")
    served = pool.wait_for("stratum2 served")
    assert served["address"] == f"stratum2+tcp://{network.address}/{served['key']}"
    new = miner(network, served["address"], "new+0.0001")
    pool.wait_for("block won", worker="new")
    new.freeze()
    old = miner(network, network.address, "old+0.0001")
    pool.wait_for("block won", worker="old")
    assert pool.has_seen("miner joined")[-1]["miners"] == 2
    old.kill()
    pool.kill()
    new.thaw()

    key = network.folder / "chain" / "stratum2.key"
    backup = key.rename(network.folder / "backup")
    pool = start(network, "--no-miner", "--headless")
    changed = pool.wait_for("key changed", before=served["key"])
    assert f"type {changed['key']} into" in pool.first("miner refused")["reason"]
    while "lost or replaced that key" not in new.wait_for("connection lost")["why"]:
        pass
    late = miner(network, served["address"], "late")
    assert late.wait() == 2
    assert f"does not have the key {served['key']}" in late.errors
    pool.kill()

    pool = start(network, "--no-miner", "--headless", "--key-file", str(backup))
    assert pool.wait_for("stratum2 served")["key"] == served["key"]
    trusting = miner(network, f"stratum2+tcp://{network.address}", "trusting+0.0001")
    trusting.wait_for("pool unchecked")
    trusting.wait_for("share accepted")
