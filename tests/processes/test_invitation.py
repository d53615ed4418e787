"""`pool --invite`: its guests, its owner, and other servers in its place."""

import json
import re
import shutil
import socket
import ssl
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from urllib.request import Request, urlopen

import pytest

import nonsuch
from nonsuch.live.pool_credentials import PoolCredentials
from nonsuch.support.system.locks import is_locked, try_lock
from nonsuch.support.system.permissions import hiding_commands
from tests.cli.conftest import run_here
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, state_in

pytest.importorskip("cryptography")

pytestmark = pytest.mark.usefixtures("own_state")

HELLO = ("hello", "--upto", "999", "--json")


def invite(network, *options, **variables):
    """A pool, and the invitation that it prints."""
    pool = network.pool("--invite", "--host", "127.0.0.1", *options, **variables)
    pool.wait_for_complaint("On each other machine:  nonsuch miner ")
    return pool, re.search(r"nonsuch://\S+", pool.errors)[0]


def test_it_stands_wherever_an_address_does(network, other_user, monkeypatch):
    pool, invitation = invite(network, "--verbose", **other_user)
    saved = f"file:{next(network.folder.rglob('*.invitation'))}"
    relay = network.start("pool", "--upstream", invitation, "--port", "0", "--json", "-v")
    network.start("miner", relay.wait_for("listening")["address"], "-t", "1")
    assert nonsuch.solve("hello", 999, pool=invitation).nonce == 227
    miner = network.start("miner", "-t", "1", "--name", "anna", "-v", NONSUCH_POOL=invitation)
    pool.wait_for("miner joined", miner="anna")
    monkeypatch.setenv("NONSUCH_POOL", invitation)
    answers = [
        run_here("submit", *HELLO),
        run_here("submit", invitation, *HELLO),
        run_here("submit", saved, *HELLO[1:], stdin=b"hello"),
        run_here("solve", *HELLO, "--pool", "env:NONSUCH_POOL"),
    ]
    assert [json.loads(done.output)["nonce"] for done in answers] == [227] * 4
    with nonsuch.Client(saved) as client:
        assert client.submit("hello", upto=999).result().nonce == 227
        assert client.address == network.address
    detached = run_here("submit", invitation, *HELLO[:3], "--detach")
    assert "nonsuch status INVITATION " in detached.errors
    assert "227" in run_here("status", detached.output.strip(), "--wait").output
    for printed in (relay, miner, detached, run_here("status", invitation), *answers):
        assert invitation[-8:] not in printed.output + printed.errors
    assert (pool.output + pool.errors).count(invitation[-8:]) == 1


def test_the_owner_needs_no_option_and_has_all_rights(network, other_user, tmp_path):
    miner = network.miner("early")
    miner.wait_for("connection lost")
    pool, invitation = invite(network)
    own = PoolCredentials(network.port)
    assert network.answer("hello", 999, NONSUCH_TOKEN="of another pool").nonce == 227
    assert nonsuch.submit(network.address, "hello", upto=999).nonce == 227
    assert own.token() not in pool.log
    assert not any(map(hiding_commands, (own.token_file, own.certificate, own.invitation_file)))
    assert "needs its invitation" in run_here("status", network.address, **other_user).errors

    endless = ("submit", invitation, "long", "--zeros", "30", "--detach")
    first, second = (run_here(*endless, **other_user).output.strip() for _ in range(2))
    third_user = state_in(tmp_path / "third")
    assert run_here("cancel", invitation, first, **third_user).code == 2
    assert run_here("cancel", network.address, first).code == 0
    with_token = ("--token-file", str(own.token_file))
    assert run_here("cancel", invitation, second, *with_token, **third_user).code == 0

    pool.kill()
    network.pool()  # The files stay, and this pool has no TLS.
    assert network.answer("hello", 999).nonce == 227


def test_it_survives_a_restart_until_the_owner_replaces_it(network):
    pool, first = invite(network)
    refused = run_here("pool", "--new-invitation", "--port", str(network.port))
    assert "is already running: stop it" in refused.errors
    pool.kill()
    pool, again = invite(network)
    assert again == first
    pool.kill()
    pool, new = invite(network, "--new-invitation")
    assert run_here("status", new).code == 0
    assert "is not the pool of this invitation" in run_here("status", first).errors
    assert "the token is wrong" in run_here("status", new[:-8] + first[-8:]).errors


@pytest.mark.parametrize("caller", [("miner", "-t", "1"), ("pool", "--port", "0", "--upstream")])
def test_a_miner_follows_its_file_to_a_new_invitation_and_a_new_address(network, tmp_path, caller):
    pool, first = invite(network)
    file = tmp_path / "pool.txt"
    file.write_text(first)
    miner = network.start(*caller, f"file:{file}", "--json")
    pool.first("miner joined")
    file.unlink()
    pool.kill()
    miner.wait_for_complaint(f"cannot read {file}")
    pool, second = invite(network, "--new-invitation")
    miner.wait_for_complaint("is not the pool of this invitation")
    file.write_text(second[:-3])
    miner.wait_for_complaint("is cut off or changed")
    file.write_text(second)
    pool.first("miner joined")

    network.port = free_port()
    moved, third = invite(network, "--journal", "off")
    file.write_text(third)
    pool.kill()
    moved.first("miner joined")
    file.write_text("")
    moved.kill()
    invite(network)[0].first("miner joined")
    assert not any(text[-8:] in miner.output + miner.errors for text in (first, second, third))


def test_a_miner_waits_if_its_file_is_outdated_at_the_start_and_a_client_does_not(network):
    pool, first = invite(network)
    pool.kill()
    pool, second = invite(network, "--new-invitation")
    file = network.folder / "pool.txt"
    file.write_text(first)
    assert "is not the pool of this invitation" in run_here("status", f"file:{file}").errors
    network.start("miner", f"file:{file}", "-t", "1").wait_for_complaint("; trying again")
    file.write_text(second)
    pool.first("miner joined")


def test_the_key_in_a_file_does_not_replace_the_token_of_an_option(network, other_user):
    _pool, invitation = invite(network)
    own = PoolCredentials(network.port)
    job = run_here("submit", invitation, "long", "--zeros", "30", "--detach").output.strip()
    cancel = ("cancel", f"file:{own.invitation_file}", job)
    assert run_here(*cancel, **other_user).code == 2
    assert run_here(*cancel, "--token-file", str(own.token_file), **other_user).code == 0


def test_it_keeps_the_name_of_the_host(network):
    invitation = invite(network, "--host", "localhost")[1]
    assert invitation.startswith(f"nonsuch://localhost:{network.port}/")
    assert run_here("status", invitation).code == 0


def test_a_journal_without_its_secrets_gets_a_warning(network, tmp_path):
    pool, first = invite(network)
    pool.kill()
    assert "warning" not in pool.errors
    (tmp_path / "mine").rename(tmp_path / "backup")
    pool, second = invite(network)
    pool.kill()
    assert re.search(rf"warning: .*pool-{network.port}.pem.* its invitation is new", pool.errors)
    shutil.copytree(tmp_path / "backup", tmp_path / "mine", dirs_exist_ok=True)
    pool, third = invite(network)
    assert (first == third != second, "warning" in pool.errors) == (True, False)


@pytest.mark.parametrize("why", ["it has another certificate", "it does not speak TLS"])
def test_another_pool_in_its_place_gets_no_guest(network, other_user, why):
    pool, invitation = invite(network)
    miner = network.start("miner", invitation, "-t", "1")
    assert run_here("submit", invitation, *HELLO).code == 0
    pool.kill()
    second = network.pool() if "TLS" in why else invite(network, **other_user)[0]
    sentence = f"{network.address} is not the pool of this invitation ({why}), so nothing was sent"
    done = run_here("submit", invitation, *HELLO)
    assert (done.code, done.errors.count("\n"), sentence in done.errors) == (2, 1, True)
    with pytest.raises(nonsuch.LocalError, match=re.escape(sentence)):
        nonsuch.Client(invitation)
    relay = network.start("pool", "--upstream", invitation, "--port", "0")
    assert (relay.wait(), sentence in relay.errors) == (2, True)
    miner.wait_for_complaint(sentence)
    assert not second.has_seen("miner joined")
    second.kill()
    invite(network)[0].first("miner joined")
    assert miner.errors.count(sentence) == 1


@pytest.mark.parametrize("command", [("status",), ("pool", "--port", "0", "--upstream")])
@pytest.mark.parametrize("fits", [True, False])
def test_a_server_gets_bytes_only_with_the_fingerprint_that_openssl_prints(network, command, fits):
    """A relay runs on uvloop, which has its own code for TLS."""
    certificate, key = network.certificate()
    asking = ["openssl", "x509", "-noout", "-fingerprint", "-sha256", "-in", certificate]
    digits = subprocess.check_output(asking, text=True).strip().split("=")[1].replace(":", "")
    fingerprint = digits if fits else f"{int(digits, 16) ^ 1:064x}"
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    received = b""
    with socket.create_server(("127.0.0.1", network.port)) as server:
        server.settimeout(EVENT_SECONDS)
        network.start(*command, f"nonsuch://{network.address}/{fingerprint}/key-abcdefgh")
        raw = server.accept()[0]
        raw.settimeout(EVENT_SECONDS)
        with (
            suppress(ConnectionError, ssl.SSLError),
            context.wrap_socket(raw, server_side=True) as connection,
        ):
            received = connection.recv(4096)
    assert b"abcdefgh" in received if fits else received == b""


def test_the_page_of_a_relay_does_not_show_it(network):
    upstream = ("--upstream", invite(network)[1])
    relay = network.start("pool", *upstream, "--port", "0", "--dashboard", "0", "--json")
    url, _, token = relay.first("dashboard served")["url"].partition("?token=")
    request = Request(f"{url}api/link", headers={"Authorization": f"Bearer {token}"})
    with urlopen(request, None, EVENT_SECONDS) as page:
        assert "--upstream INVITATION " in json.load(page)["command"]


def test_its_dashboard_submits_jobs(network):
    pool, _invitation = invite(network, "--dashboard", "0", "--control")
    url, token = pool.first("dashboard served")["url"], PoolCredentials(network.port).token()
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    job = json.dumps({"message": "hello", "upto": 999}).encode()
    with urlopen(
        Request(f"{url}api/jobs", job, headers | {"X-Nonsuch": "1"}), timeout=EVENT_SECONDS
    ):
        pool.first("job accepted")


@pytest.mark.parametrize("name", ["token_file", "certificate"])
@pytest.mark.parametrize("damage", [Path.unlink, lambda file: file.write_bytes(b"")])
def test_a_damaged_file_is_not_replaced_in_silence(network, name, damage):
    invite(network)[0].kill()
    damage(getattr(own := PoolCredentials(network.port), name))
    pool = network.start("pool", "--invite", "--port", str(network.port))
    assert pool.wait() == 2
    assert re.search(f"{getattr(own, name).name}.*--new-invitation", pool.errors)


def test_only_a_new_invitation_needs_cryptography(network, monkeypatch):
    _pool, invitation = invite(network)
    monkeypatch.setitem(sys.modules, "cryptography", None)
    assert run_here("status", invitation).code == 0
    done = run_here("pool", "--invite", "--port", str(free_port()))
    assert "needs the package cryptography" in done.errors


def test_clients_that_look_at_the_lock_do_not_take_each_other_for_the_pool():
    with (own := PoolCredentials(7270)).in_use(renew=False):
        assert is_locked(own.lock)
    with own.lock.open("rb") as file:
        assert try_lock(file.fileno(), is_shared=True)
        assert not is_locked(own.lock)


def test_a_python_client_follows_its_file(network):
    pool, first = invite(network)
    (file := network.folder / "pool.txt").write_text(first)
    with nonsuch.Client(f"file:{file}") as client:
        job = client.submit("hello", upto=999)
        pool.first("job accepted")
        pool.kill()
        network.port = free_port()
        file.write_text(invite(network, "--new-invitation")[1])
        network.miner()
        assert job.result(EVENT_SECONDS).nonce == 227
