"""A pool without options is its owner's. Another account is a process with another state folder."""

import json
import os
import re
import socket
import urllib.error
import urllib.request
from contextlib import ExitStack

import pytest

import nonsuch
from nonsuch.live import owner_token
from nonsuch.networks.pool.cli import inviting
from nonsuch.support.system.durable_files import state_folder
from nonsuch.support.system.permissions import hiding_commands
from tests.cli.conftest import run_here
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, state_in

pytestmark = [pytest.mark.loopback, pytest.mark.usefixtures("own_state")]

SECRET = "a secret text"


def as_stranger(network, variables, *words):
    process = network.start(*words, **variables)
    return process.wait(), " ".join((process.output + process.errors).split())


def assert_strangers_stay_out(network, address, variables):
    job = run_here("submit", address, SECRET, "--zeros", "15", "--detach").output.strip()
    for words in ("status",), ("cancel", job), ("submit", "x", "--upto", "9"), ("miner",):
        code, text = as_stranger(network, variables, words[0], address, *words[1:])
        assert (code, SECRET in text) == (2, False)
        assert "--invite, --token-file or --insecure" in text
    assert SECRET in run_here("status", address, NONSUCH_TOKEN="of another pool").output
    with nonsuch.Client(address) as client:
        assert client.submit("hello", upto=999, priority=1).result().nonce == 227
    assert run_here("cancel", address, job).code == 0


def status_of(url, **headers):
    try:
        with urllib.request.urlopen(urllib.request.Request(url, headers=headers)) as answer:
            return answer.status
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def assert_page_needs_its_link(link):
    url, _, token = link.partition("?token=")
    assert status_of(f"{url}api/picture") == 401
    assert status_of(f"{url}api/picture", Authorization=f"Bearer {token}") == 200


def link_of(process, name="dashboard"):
    process.wait_for_complaint(f"{name} ")
    return re.search(rf"{name} +(http\S+)", process.errors)[1]


def pool_of(up):
    return re.search(r"^  pool +(\S+)", up.errors, re.MULTILINE)[1]


def test_other_accounts_can_neither_read_nor_cancel(network, other_user):
    miner = network.miner()  # It runs before the pool has a token.
    pool = network.pool("--dashboard", "0")
    assert_strangers_stay_out(network, network.address, other_user)
    assert_page_needs_its_link(pool.first("dashboard served")["url"])
    assert miner.process.poll() is None
    assert not any(map(hiding_commands, state_folder().glob("pool-*")))


def test_nor_those_of_a_relay(network, other_user):
    network.pool()
    relay = network.start("pool", "--upstream", network.address, "--port", "0", "--json")
    address = relay.wait_for("listening")["address"]
    network.start("miner", address, "--threads", "1")
    assert network.answer("hello", 999).nonce == 227
    assert as_stranger(network, other_user, "status", address)[0] == 2


def test_nor_those_of_a_local_pool(network, other_user):
    with nonsuch.LocalPool(miners=1, dashboard=0) as pool:
        assert_strangers_stay_out(network, pool.address, other_user)
        assert_page_needs_its_link(pool.dashboard)
    assert not [*state_folder().glob("pool-*")]


def test_nor_those_of_up(network, other_user):
    up = network.start("up", "--nodes", "1", "--no-traffic", "--port", "0", "--json")
    assert_page_needs_its_link(link_of(up))
    assert_strangers_stay_out(network, pool_of(up), other_user)


def test_the_advice_lets_others_in(network, other_user):
    pool = network.pool()
    token = ("--token-file", str(state_folder() / f"pool-{network.port}.token"))
    for _ in range(2):  # The token stays.
        assert as_stranger(network, other_user, "status", network.address, *token)[0] == 0
        pool.kill()
        pool = network.pool()
    assert len([*state_folder().glob("*.running")]) == 1
    pool.kill()
    pool = network.pool("--insecure", "--dashboard", "0", "--control")
    assert as_stranger(network, other_user, "status", network.address)[0] == 0
    assert run_here("status", network.address).code == 0
    assert status_of(pool.first("dashboard served")["url"] + "api/picture") == 200


def test_the_first_invitation_keeps_the_token(network):
    network.pool().kill()
    token = (file := state_folder() / f"pool-{network.port}.token").read_text()
    network.pool("--invite", "--host", "127.0.0.1")
    assert file.read_text() == token
    assert run_here("status", network.address).code == 0


def test_a_pool_with_a_given_token_says_how_to_send_it(network):
    file = network.folder / "given.token"
    assert run_here("token", str(file)).code == 0
    network.pool("--token-file", str(file))
    assert "with --token-file" in " ".join(run_here("status", network.address).errors.split())
    assert run_here("status", network.address, "--token-file", str(file)).code == 0


def test_up_with_insecure_is_open(network, other_user):
    up = network.start("up", "--nodes", "1", "--control", "--port", "0", "--json", "--insecure")
    assert status_of(f"{link_of(up)}api/picture") == 200
    assert as_stranger(network, other_user, "status", pool_of(up))[0] == 0


@pytest.mark.parametrize(
    ("words", "needs_token"),
    [
        ("up --network race --nodes 1 --control", True),
        ("up --network race --nodes 1", False),
        ("up --sim --control", False),
    ],
)
def test_a_page_needs_the_token_if_it_controls_real_nodes(network, words, needs_token):
    link = link_of(network.start(*words.split(), "--port", "0", "--json"))
    if needs_token:
        assert_page_needs_its_link(link)
    else:
        assert status_of(f"{link}api/picture") == 200


def test_so_do_the_pages_of_peers_which_stay_on_this_machine(network):
    options = "--host", "0.0.0.0", "--insecure", "--dashboard", "0", "--control", "--json"
    peer = network.start("peer", "A", str(free_port()), *options)
    link = peer.wait_for("dashboard served")["url"]
    assert link.startswith("http://127.0.0.1:")
    assert_page_needs_its_link(link)
    with nonsuch.LocalPeers(1, dashboard=0) as peers:
        assert_page_needs_its_link(peers.dashboard)


def test_only_the_lecturer_directs_a_contest_on_this_machine(network):
    contest = network.start("contest", "--port", "0", "--dashboard", "0")
    url, _, token = link_of(contest, "control").partition("?token=")
    assert url == link_of(contest)
    for headers, may_change in ({}, False), ({"Authorization": f"Bearer {token}"}, True):
        with urllib.request.urlopen(
            urllib.request.Request(f"{url}api/access", None, headers)
        ) as page:
            assert json.load(page) == {"change": may_change}


# The token reaches no other server.


def first_bytes_at(network, host):
    """What the owner's miner sends to another account's server at the pool's port."""
    with socket.create_server((host, network.port)) as server:
        server.settimeout(EVENT_SECONDS)
        network.start("miner", f"{host}:{network.port}", "--threads", "1")
        with server.accept()[0] as connection:
            return connection.recv(4096)


@pytest.mark.linux
def test_a_server_at_another_address_or_after_the_pool_gets_no_token(network):
    pool = network.pool()
    token = (state_folder() / f"pool-{network.port}.token").read_bytes().strip()
    hellos = [first_bytes_at(network, "127.0.0.2")]
    pool.kill()
    hellos.append(first_bytes_at(network, "127.0.0.1"))
    assert all(b"hello" in hello and token not in hello for hello in hellos)


def test_a_pool_offers_no_token_at_a_port_that_another_server_has(network, monkeypatch):
    monkeypatch.setattr(inviting, "offer_token", lambda *_: pytest.fail("it offers the token"))
    with socket.create_server(("127.0.0.1", network.port)):
        assert "cannot listen" in run_here("pool", "--port", str(network.port)).errors


@pytest.mark.parametrize(
    ("name", "elsewhere"),
    [("is_own_process", lambda number: number != os.getpid()), ("loopback_id", lambda: "other")],
)
def test_a_pool_of_another_machine_with_the_same_home_does_not_count(monkeypatch, name, elsewhere):
    with ExitStack() as until:
        owner_token.offer_token("ours", until, "::1", 7270)
        assert owner_token.offered_token("::1", 7270) == "ours"
        monkeypatch.setattr(owner_token, name, elsewhere)
        assert owner_token.offered_token("::1", 7270) == ""
        owner_token.offer_token("next", until, "::1", 7271)
        assert len([*state_folder().glob("*.running")]) == 2  # Its lock keeps the first.


def test_an_owner_without_a_state_folder_is_let_in_too(network, tmp_path, monkeypatch):
    (tmp_path / "file").touch()
    for name, value in state_in(tmp_path / "file").items():
        monkeypatch.setenv(name, value)
    options = "--port", str(network.port), "--journal", "off", "--json"
    network.start("pool", *options, **state_in(tmp_path / "file")).wait_for("listening")
    assert run_here("status", network.address).code == 0
    with nonsuch.LocalPool(miners=1) as pool, nonsuch.Client(pool.address) as client:
        assert client.submit("hello", upto=999).result().nonce == 227
        monkeypatch.setattr(owner_token, "is_ours", lambda _: False)
        assert run_here("status", pool.address).code == 2
