"""What a node says when it starts: how people on other machines take part."""

from __future__ import annotations

import shutil
import socket
import subprocess
from pathlib import Path

import click
import pytest

from nonsuch.cli.commands import app
from nonsuch.cli.join_instructions import invitation
from nonsuch.live.sockets.interfaces import OwnIp
from nonsuch.protocols.tokens import key_of

HERE = [OwnIp("192.168.1.20", "eth0")]


def told(
    port: int,
    *arguments: str,
    host: str = "0.0.0.0",
    own: list[OwnIp] = HERE,
    more: tuple[int, ...] = (),
) -> list[str]:
    """The lines of a command that listens on this host and port, and on `more` ports."""
    command, rest = app(), [*arguments]
    context = command.make_context("nonsuch", [], resilient_parsing=True)
    while isinstance(command, click.Group) and rest and rest[0] in command.commands:
        name = rest.pop(0)
        command = command.commands[name]
        context = command.make_context(name, [*rest], parent=context)
    return invitation(context, [(host, each) for each in (port, *more)], own)


@pytest.fixture(autouse=True)
def _outside(monkeypatch: pytest.MonkeyPatch) -> None:
    """Neither in a container nor with a token in the environment."""
    monkeypatch.setattr("nonsuch.live.sockets.interfaces.CONTAINER_MARKS", ())
    monkeypatch.delenv("NONSUCH_TOKEN", raising=False)


@pytest.mark.parametrize(
    ("command", "typed"),
    [
        (["pool"], "nonsuch miner 192.168.1.20:7000 --name NAME"),
        (["coordinator"], "nonsuch agent 192.168.1.20:7000"),
        (["contest", "--namechain"], "nc 192.168.1.20 7000"),
        (["bitcoin"], "nonsuch bitcoin miner 192.168.1.20:7000 --user NAME"),
        (["bitcoin", "pool", "--node", "localhost"], "stratum+tcp://192.168.1.20:7000"),
        (
            ["race", "node", "Node1", "7000"],
            'nonsuch race send "Your transaction data" 192.168.1.20:7000',
        ),
        (
            ["race", "keeper", "--difficulty", "3"],
            "nonsuch race node NAME 5000 --keeper 192.168.1.20:7000 --difficulty 3",
        ),
        (
            ["gossip", "0.0.0.0:7000", "--target", "2**240"],
            'nonsuch gossip 0.0.0.0 192.168.1.20:7000 --target "2**240"',
        ),
        (
            ["peer", "A", "7000", "a.txt", "--network", "class 3"],
            "nonsuch peer NAME 6000 A@192.168.1.20:7000 --discover --host 0.0.0.0 --insecure"
            ' --network "class 3"',
        ),
        (
            ["peer", "A", "7000", "a.txt", "--dialect", "text"],
            "nonsuch peer NAME 6000 A@192.168.1.20:7000 --dialect text",
        ),
    ],
    ids=[
        "pool",
        "coordinator",
        "contest",
        "bitcoin",
        "bitcoin pool",
        "race node",
        "race keeper",
        "gossip",
        "peer",
        "peer of a dialect",
    ],
)
def test_every_node_says_what_others_type_and_how_to_let_them_in(
    command: list[str], typed: str
) -> None:
    heading, line, *_ = told(7000, *command)
    assert heading.endswith(" on other machines type:")
    assert line == f"  {typed}"
    (closed,) = told(7000, *command, host="127.0.0.1")
    assert "on this machine can connect; " in closed
    assert "0.0.0.0" in closed


def test_the_usual_port_need_not_be_typed() -> None:
    assert told(7270, "pool")[1] == "  nonsuch miner 192.168.1.20 --name NAME"
    assert told(3000, "coordinator", host="192.168.7.7")[1] == "  nonsuch agent 192.168.7.7"
    _, line, devices = told(3333, "bitcoin")
    assert line == "  nonsuch bitcoin miner 192.168.1.20 --user NAME"
    assert devices.endswith("connect to port 3333 of 192.168.1.20")


def test_an_ipv6_address_has_quotes_and_a_port_and_others_listen_on_ipv6_too() -> None:
    def typed(port: int, *command: str) -> str:
        return told(port, *command, host="fd00::5:1234")[1].strip()

    assert typed(7270, "pool") == 'nonsuch miner "[fd00::5:1234]:7270" --name NAME'
    assert typed(5000, "gossip", "::") == 'nonsuch gossip :: "[fd00::5:1234]:5000"'
    assert typed(7, "bitcoin", "pool", "--node", "localhost") == "stratum+tcp://[fd00::5:1234]:7"
    assert typed(7, "peer", "A", "7") == (
        'nonsuch peer NAME 6000 "A@[fd00::5:1234]:7" --discover --host :: --insecure'
    )


def test_the_command_for_a_peer_needs_no_wallet_and_has_no_wrong_id() -> None:
    assert told(7000, "peer", "Anna Lee", "7000", "--coins")[1] == (
        "  nonsuch peer NAME 6000 192.168.1.20:7000 --discover --host 0.0.0.0 --insecure --coins"
    )


def test_a_race_on_this_machine_gets_a_transaction_at_all_its_ports() -> None:
    (_heading, line) = told(5000, "race", more=(5001,))
    assert line == '  nonsuch race send "Your transaction data" 192.168.1.20:5000 192.168.1.20:5001'


def test_a_container_must_publish_its_port(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nonsuch.live.sockets.interfaces.CONTAINER_MARKS", (Path("/"),))
    assert "this is a container: publish port 7270, and give" in told(7270, "pool")[-1]


def test_a_machine_in_several_networks_names_its_other_addresses() -> None:
    own = [*HERE, OwnIp("10.20.3.4", "wlan0"), OwnIp("10.8.0.2", "tun0")]
    last = told(7270, "pool", own=own)[-1]
    assert last.endswith("192.168.1.20 does not answer, try 10.20.3.4 (wlan0) or 10.8.0.2 (tun0)")
    (alone,) = told(7270, "pool", own=[])
    assert "once this one has a network" in alone


def test_a_node_that_keeps_the_ledger_says_how_its_clients_and_other_nodes_come_in() -> None:
    lines = told(5000, "race", "node", "Node1", "5000", "--keep", "0.0.0.0:5010")
    assert lines[1].endswith('data" 192.168.1.20:5000')
    assert lines[3] == "  nonsuch race node NAME 5000 --keeper 192.168.1.20"


def test_a_node_on_a_name_of_its_own_machine_alone_says_what_to_type(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """With a token it starts all the same: miners of this machine may call it by that name."""
    resolve = socket.getaddrinfo

    def answer(host: str, *rest: object, **more: object) -> object:
        return resolve("127.0.1.1" if host == "lect" else host, *rest, **more)  # type: ignore[arg-type]

    monkeypatch.setattr(socket, "getaddrinfo", answer)
    (line,) = told(7270, "pool", "--host", "lect", host="127.0.1.1")
    assert line.startswith("nonsuch: lect is 127.0.1.1 on this machine")
    (_clients, nodes) = told(5000, "race", "node", "a", "1", "--keep", "lect", host="127.0.0.1")
    assert nodes == line


def test_others_type_the_key_of_the_token(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The token itself lets its owner cancel all jobs, so the lecturer keeps it."""
    token = tmp_path / "the token.txt"
    token.write_text("a secret\n")
    token.chmod(0o600)
    heading, line = told(7270, "pool", "--token-file", str(token))
    assert heading.endswith("miners on other machines type:")
    assert line == f"  nonsuch miner 192.168.1.20 --name NAME --key {key_of('a secret')}"
    monkeypatch.setenv("NONSUCH_TOKEN", "'a secret'")
    assert told(7270, "pool")[1] == line
    (_heading, node) = told(5010, "race", "keeper")
    assert node.endswith(f"--keeper 192.168.1.20 --key {key_of('a secret')}")


class Certificates:
    """Makes certificates that have signed themselves."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def make(self, names: str, *more: str, key: str = "pool.key") -> tuple[str, ...]:
        """The options of a pool that shows one with these names. `more` goes to openssl."""
        paths = str(self._folder / "pool.crt"), str(self._folder / key)
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt"]
        command += ["ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=a pool"]
        # The OpenSSL of some Pythons for Windows has no file of settings.
        settings = self._folder / "openssl.cnf"
        settings.write_text(
            "[req]\ndistinguished_name=req\nx509_extensions=ca\n[ca]\nbasicConstraints=CA:TRUE"
        )
        command += ["-config", str(settings), "-addext", f"subjectAltName={names}"]
        subprocess.run([*command, "-out", paths[0], "-keyout", paths[1], *more], check=True)
        return "--tls-cert", paths[0], "--tls-key", paths[1]


@pytest.fixture
def certificates(tmp_path: Path) -> Certificates:
    if shutil.which("openssl") is None:
        pytest.skip("there is no openssl command here")
    return Certificates(tmp_path)


@pytest.mark.parametrize(
    ("names", "host"),
    [
        ("DNS:localhost,IP:192.168.1.20", "192.168.1.20"),
        ("DNS:localhost,IP:10.20.3.4", "10.20.3.4"),
        ("DNS:*.example,DNS:lect.example,IP:127.0.0.1", "lect.example"),
    ],
)
def test_others_call_a_pool_by_a_name_in_its_certificate(
    certificates: Certificates, names: str, host: str
) -> None:
    own = [*HERE, OwnIp("10.20.3.4", "wlan0")]
    heading, line, *_ = told(7270, "pool", *certificates.make(names), own=own)
    assert "need pool.crt, and type" in heading
    assert line == f"  nonsuch miner {host} --name NAME --tls-ca pool.crt"


def test_others_may_trust_a_certificate_that_an_authority_has_signed(
    certificates: Certificates, tmp_path: Path
) -> None:
    _option, *files = certificates.make("DNS:authority.example")
    authority, key = (Path(file).rename(tmp_path / file[-3:]) for file in files[::2])
    signing = "-subj", "/CN=lect", "-CA", str(authority), "-CAkey", str(key)
    signed = certificates.make("DNS:lect.example", *signing)
    heading, line, remark = told(7270, "pool", *signed)
    assert heading.endswith("miners on other machines type:")
    assert line == "  nonsuch miner HOST --name NAME --tls"
    assert remark.startswith("nonsuch: HOST is a name in pool.crt; machines that do not trust")
    itself = certificates.make("IP:192.168.1.20", "-addext", "basicConstraints=CA:FALSE")
    assert told(7270, "pool", *itself)[-1] == remark
    assert "need a copy of the one that has signed it, and --tls-ca COPY" in remark


def test_a_stratum_pool_with_a_certificate_tells_its_miners_to_use_tls() -> None:
    certificate = ("--node", "localhost", "--tls-cert", "pool.crt")
    assert told(3333, "bitcoin", "pool", *certificate)[1] == "  stratum+tcps://192.168.1.20:3333"


def test_a_certificate_that_names_only_its_own_machine_is_told_of(
    certificates: Certificates,
) -> None:
    remark = told(7270, "pool", *certificates.make("DNS:localhost,IP:127.0.0.1"))[-1]
    assert "pool.crt names only localhost and 127.0.0.1, so other machines refuse it" in remark
    assert remark.endswith("make a certificate that names 192.168.1.20")


def test_the_printed_command_does_not_share_a_private_key(certificates: Certificates) -> None:
    _option, path, *_ = certificates.make("IP:192.168.1.20")
    heading, line = told(7270, "pool", "--tls-cert", path)
    assert "need public-pool.crt (openssl x509 -in pool.crt -out public-pool.crt), and" in heading
    assert line.endswith("--tls-ca public-pool.crt")
