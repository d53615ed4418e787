"""`nonsuch journal verify` reads the journals of running nodes, which have their rules."""

from __future__ import annotations

import json

import pytest

from nonsuch.cli.commands import run
from tests.helpers.ports import free_ports
from tests.networks.peer.coins import MINER

USUAL = "--target", "2**244", "--json"


def verified(folder, capsys, *options):
    [journal] = folder.rglob("*.journal")
    run(["journal", "verify", str(journal), "--json", *options])
    return json.loads(capsys.readouterr().out)


def test_a_coordinator_that_retargets(network, tmp_path, capsys):
    rules = "--retarget", "bitcoin", "--period-blocks", "4", "--spacing-seconds", "60"
    command = "coordinator", "--port", str(network.port), "--agents", "1", *rules, *USUAL
    node = network.start(*command, XDG_STATE_HOME=str(tmp_path))
    node.wait_for("block accepted", height=6)
    result = verified(tmp_path, capsys)
    assert result["valid"]
    node.first("block accepted", height=result["height"], block=result["tip"])
    result = verified(tmp_path, capsys, "--retarget", "none")
    assert not result["valid"]
    assert result["rule"] == "target"


def test_a_gossip_miner(network, tmp_path, capsys):
    own, other = map(str, free_ports(2))
    store = "--store", str(tmp_path / "blocks.journal"), "--block-seconds", "0.05"
    node = network.start("gossip", own, other, "genesis", *store, *USUAL)
    node.wait_for("block mined", height=9)
    result = verified(tmp_path, capsys)
    assert result["valid"]
    assert result["work"] == (result["height"] + 1) * (2**256 // (2**244 + 1)) > 0


@pytest.mark.parametrize("is_named", [False, True])
def test_a_peer_with_coins_and_its_backup(network, tmp_path, capsys, is_named):
    (config := tmp_path / "alone.txt").write_text("0\n")
    rules = "--coins", "--pay-to", MINER.address, "--block-seconds", "1", "--network", "our class"
    command = "peer", "A", str(network.port), str(config), *rules, *USUAL
    command += ("--journal", str(tmp_path / "named.journal")) * is_named
    network.start(*command, XDG_STATE_HOME=str(tmp_path)).wait_for("block mined", height=20)
    assert verified(tmp_path, capsys)["valid"]
    [journal], copy = tmp_path.rglob("*.journal"), tmp_path / "copies" / "monday.journal"
    assert run(["journal", "backup", str(journal), str(copy)]) == 0
    capsys.readouterr()
    result = verified(copy.parent, capsys)
    assert result["valid"]
    assert result["height"] > 0
