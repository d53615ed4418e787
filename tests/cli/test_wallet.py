"""Wallet files, also with OpenSSL, and the mistakes that `nonsuch wallet` finds without a peer."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.networks.peer.cli.wallet import read_key
from nonsuch.networks.peer.wallet_files import create_wallet, read_wallet
from tests.cli.conftest import run_here
from tests.networks.peer.coins import BOB, GENESIS, pay

FILE = Path("a.wallet")


@pytest.fixture(autouse=True)
def wallet(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return create_wallet(FILE)


def test_a_new_wallet_is_private_and_is_never_overwritten():
    address = json.loads(run_here("wallet", "new", "b", "--json").output)["address"]
    again = run_here("wallet", "new", "b")
    assert (again.code, again.output) == (2, "")
    assert read_wallet(Path("b")).address == address
    assert sys.platform == "win32" or Path("b").stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_wallet_opens_after_an_editor_has_saved_it(wallet, encoding):
    FILE.write_bytes(FILE.read_bytes().decode().replace("\n", " \r\n\r\n  ").encode(encoding))
    assert read_wallet(FILE).key == wallet.key


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("form", ["{}", " {} \r\n\r\n", "Address: {}\n"])
def test_a_file_with_only_an_address_stands_for_it(form, encoding, capsys):
    Path("bob").write_bytes(form.format(BOB.address).encode(encoding))
    assert (read_key("bob"), capsys.readouterr().err) == (BOB.key, "")


def test_no_changed_character_gives_another_key(wallet):
    content, refused = FILE.read_bytes(), 0
    for at, byte in enumerate(content):
        FILE.write_bytes(content[:at] + bytes([byte ^ 1]) + content[at + 1 :])
        try:
            assert read_wallet(FILE).key == wallet.key
        except LocalError:
            refused += 1
    assert refused > 150


@pytest.mark.linux
@pytest.mark.skipif(not shutil.which("openssl"), reason="needs openssl")
def test_openssl_reads_a_wallet_verifies_its_payment_and_makes_one(wallet):
    def openssl(line):
        return subprocess.run(["openssl", *line.split()], capture_output=True, check=False)

    data = pay(wallet, BOB, 5, note="tea")
    Path("signature").write_bytes(data[-64:])
    assert openssl(f"pkey -in {FILE} -pubout -out public").returncode == 0
    for genesis, code in ((GENESIS.id, 0), (bytes(32), 1)):
        Path("signed").write_bytes(genesis + data[:-64])
        line = "pkeyutl -verify -pubin -inkey public -rawin -in signed -sigfile signature"
        assert openssl(line).returncode == code
    openssl("genpkey -algorithm ed25519 -out own")
    assert read_wallet(Path("own")).key == openssl("pkey -in own -pubout -outform DER").stdout[-32:]
    for options, words in {
        "x25519": "not a wallet",
        "ed25519 -aes128 -pass pass:word": "password",
    }.items():
        openssl(f"genpkey -algorithm {options} -out own")
        with pytest.raises(LocalError, match=words):
            read_wallet(Path("own"))


@pytest.mark.parametrize(
    ("line", "words"),
    [
        (f"wallet pay a.wallet {BOB.address[:-1]} 5", "missing or wrong character"),
        ("wallet pay a.wallet bob 5", "'bob' is not an address"),
        ("wallet pay cut a.wallet 5", "cut is damaged"),
        ("wallet pay address a.wallet 5", "address has only an address"),
        ("wallet pay ssh a.wallet 5", "ssh is an SSH key"),
        ("wallet balance ssh.pub", "ssh.pub is an SSH key"),
        ("wallet cancel a.wallet 12ab", "64 hex digits"),
        ("wallet pay a.wallet a.wallet 0", "AMOUNT must"),
        ("wallet pay a.wallet a.wallet 5 --note a|b", "--note is invalid"),
        ("wallet balance missing.wallet", "cannot read missing.wallet"),
        ("wallet payment 12ab", "64 hex digits"),
        ("peer A 0 B@1 --pay-to a.wallet", "add --coins"),
        ("peer A 0 B@1 --coins --pay-to ns1qq", "missing or wrong character"),
        ("peer A 0 B@1 --coins --dialect text", "--coins needs the dialect nonsuch"),
        ("peer A 0 B@1 --coins --block-seconds 0", "--block-seconds must"),
        (f"peer A 0 B@1 --coins --watch A=a.wallet --watch A={BOB.address}", "twice"),
        ("peer A 0 --coins --watch A=a.wallet,B=address", "--watch takes one wallet"),
        ("peer A 0 --coins --watch A=address;B=a.wallet", "--watch takes one wallet"),
        (f"peer A 0 --coins --watch {BOB.address},A=a.wallet", "--watch takes one wallet"),
        ("peer A 0 --coins --watch Lee,Ann=a.wallet --watch Lee,Ann=address", "twice"),
        ("up --coins", "use --network peer"),
    ],
)
def test_a_mistake_gets_one_sentence(line, words):
    Path("cut").write_bytes(FILE.read_bytes()[:130])
    Path("address").write_text(BOB.address)
    Path("ssh").write_text("-----BEGIN OPENSSH PRIVATE KEY-----\n")
    Path("ssh.pub").write_text("ssh-ed25519 AAAA me@here\n")
    answer = run_here(*line.split())
    assert (answer.code, answer.output, answer.errors.count("\n")) == (2, "", 1)
    assert words in answer.errors


@pytest.mark.slow
@pytest.mark.parametrize(
    "line", ["wallet new b", "wallet pay a.wallet a.wallet 1", "peer A 0 B@1 --coins"]
)
def test_without_cryptography_a_command_says_what_to_install(line):
    script = "import sys; sys.modules['cryptography'] = None; import nonsuch.cli as c; c.main()"
    command = [sys.executable, "-c", script, *line.split()]
    ended = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert (ended.returncode, ended.stderr.count("\n")) == (2, 1)
    assert "coins need the package cryptography" in ended.stderr
    assert not Path("b").exists()
