"""A node that cannot start names the file and the cause. The tests type its remedy."""

import os
import re
import signal

import pytest

from tests.cli.conftest import run_here
from tests.helpers.ports import free_port, free_ports

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    (tmp_path / "alone").write_text("0")


def refusal(command):
    answer = run_here(*command.split())
    assert answer.code == 2
    return answer.errors


def with_remedy(command, message):
    return f"{command} {re.search(r'with (--[a-z]+) (FILE|FOLDER)', message)[1]} other"


def start(network, command, event="listening"):
    node = network.start(*command.split(), "--json")
    node.wait_for(event)
    return node


def test_a_peer_with_other_rules_names_its_journal_and_the_earlier_target(network):
    command = f"peer A {network.port} alone -t 1 --journal first"
    peer = start(network, f"{command} --target 2**248")
    for number in range(5):
        peer.say(f"tx abcd1234 payment{number}")
    peer.wait_for("block mined")
    peer.say("cc")
    peer.wait()
    message = refusal(command)
    assert "cannot continue from first" in message
    command += re.search(r" --target \w+", message)[0]
    start(network, command, "restored").kill()
    command += " --network week2"
    message = refusal(command)
    assert "another --network than 'week2'" in message
    start(network, with_remedy(command, message))


@pytest.mark.parametrize(
    ("command", "event"),
    [
        ("coordinator --port {} --agents 1 --journal first", "block accepted"),
        ("gossip {} {} genesis -t 1 --store first", "block mined"),
    ],
)
def test_a_node_with_another_target_begins_a_new_chain(network, command, event):
    node = start(network, f"{command.format(*free_ports(2))} --target 2**240", event)
    node.signal(signal.SIGINT)
    node.wait()
    command = f"{command.format(*free_ports(2))} --target 2**200"
    message = refusal(command)
    assert re.search("cannot continue from first: .* --target", message)
    start(network, with_remedy(command, message))


@pytest.mark.parametrize(
    "command", ["pool --port 0 --insecure", "contest --port 0 --headless --data state/week"]
)
def test_a_node_without_a_folder_takes_another_one(network, tmp_path, command):
    (tmp_path / "state").touch()  # Unlike permissions, a file in the way stops root too.
    start(network, with_remedy(command, refusal(command)))


def test_a_race_has_the_option_that_its_nodes_name(network, tmp_path):
    (tmp_path / "state").touch()
    command = f"race --nodes 2 --port {free_ports(2)[0]}"
    failed = network.start(*command.split())
    assert failed.wait() == 2
    start(network, with_remedy(command, failed.log), "node started").wait_for("node started")
    assert (tmp_path / "other.Node2").exists()


def test_a_ledger_server_in_a_read_only_folder_takes_another_ledger(network, tmp_path, monkeypatch):
    (tmp_path / ".ledger.json.lock").mkdir()
    command = f"race keeper --port {free_port()}"
    with monkeypatch.context() as patch:
        patch.setattr(os, "access", lambda *_: False)
        message = refusal(command)
    start(network, with_remedy(command, message))


def test_ask_names_the_dialect_of_a_peer_that_mines_without_a_warning(network):
    peer = start(network, f"peer A {network.port} alone --dialect pickle")
    for _ in range(5):
        peer.say("tx abcd1234 coffee")
    peer.wait_for("block mined")
    remedy = re.search(r"--dialect \w+", refusal(f"ask {network.port} pb"))[0]
    assert "proof 5" in run_here("ask", str(network.port), "pb", *remedy.split()).output
    assert "slower" not in peer.log
