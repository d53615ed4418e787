"""`nonsuch journal verify` reads the journals of running nodes, and the rules beside them."""

from __future__ import annotations

import json

from nonsuch.cli.commands import run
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


def test_a_peer_with_coins(network, tmp_path, capsys):
    (config := tmp_path / "alone.txt").write_text("0\n")
    rules = "--coins", "--pay-to", MINER.address, "--block-seconds", "1", "--network", "our class"
    command = "peer", "A", str(network.port), str(config), *rules, *USUAL
    network.start(*command, XDG_STATE_HOME=str(tmp_path)).wait_for("block mined", height=20)
    result = verified(tmp_path, capsys)
    assert result["valid"]
    assert result["height"] > 0
