"""The file with a pool's key for Stratum V2, and the address that a miner gets."""

from __future__ import annotations

import ssl
import stat
import sys
from pathlib import Path

import pytest

from nonsuch import LocalError
from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin.cli.stratum2_key import KeyMade, KeyNotKept, StratumVersions
from tests.cli.conftest import run_here

pytest.importorskip("coincurve", reason="needs the extra stratum2", exc_type=ImportError)

from tests.extras.bitcoin.cores.stratum2.peers import DATA, RANDOM

PUBLIC, SECRET = DATA["example_keys"]["public"], DATA["example_keys"]["secret"]


@pytest.fixture
def _without_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    package = "nonsuch.extras.bitcoin.stratum2"
    monkeypatch.setitem(sys.modules, "coincurve", None)
    for name in ("noise", "wires"):
        monkeypatch.delitem(sys.modules, f"{package}.{name}")
        monkeypatch.delattr(sys.modules[package], name)


def test_the_key_is_made_once_beside_the_journal_for_its_owner_alone(tmp_path: Path) -> None:
    folder, log = tmp_path / "new", []
    key = StratumVersions(None, folder / "pool.journal", log.append).key
    assert StratumVersions(None, folder / "another.journal", log.append).key == key
    (file,) = folder.iterdir()
    assert log == [KeyMade(str(file))]
    assert file.name == "stratum2.key"
    assert stat.S_IMODE(file.stat().st_mode) == 0o600 or sys.platform == "win32"
    assert StratumVersions(tmp_path / "named", folder / "pool.journal", log.append).key != key


def test_pools_with_the_usual_journal_or_none_have_one_key(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    assert StratumVersions(None, None, print).key == StratumVersions(None, None, print).key
    assert (tmp_path / "nonsuch" / "stratum2.key").exists()


@pytest.mark.parametrize("encoding", ["ascii", "utf-8-sig", "utf-16"])
def test_a_key_file_may_come_from_any_editor(tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "key"
    file.write_bytes(f" {SECRET}\r\n\r\n".encode(encoding))
    assert StratumVersions(file, None, print).key == PUBLIC


@pytest.mark.parametrize("content", ["", "12ab", PUBLIC, "\0" * 65])
def test_a_damaged_key_is_never_replaced(tmp_path: Path, content: str) -> None:
    file = tmp_path / "stratum2.key"
    file.write_text(content)
    with pytest.raises(LocalError, match=r"stratum2\.key.*restore it from a backup, or delete it"):
        StratumVersions(None, tmp_path / "pool.journal", print)
    assert file.read_text() == content


@pytest.mark.posix  # Most users of Windows may not make links.
def test_a_key_on_a_missing_disk_or_in_a_mistyped_folder_is_not_made_anew(tmp_path: Path) -> None:
    (tmp_path / "stratum2.key").symlink_to(tmp_path / "disk" / "key")
    with pytest.raises(LocalError, match=r"cannot read the key .* check that it is a file"):
        StratumVersions(None, tmp_path / "pool.journal", print)
    with pytest.raises(LocalError, match="No such file or directory; name another file"):
        StratumVersions(tmp_path / "bakcup" / "key", None, print)


@pytest.mark.parametrize("address", ["stratum2://pool:1", f"stratum+tcp://pool:1/{PUBLIC}"])
def test_a_miner_with_a_wrong_scheme_is_not_sent_to_stratum_v1(address: str) -> None:
    done = run_here("bitcoin", "miner", address, "--user", "me")
    assert (done.code, "type stratum2+tcp://HOST:PORT/KEY" in done.errors) == (2, True)


def test_a_pool_starts_without_a_place_for_its_key_unless_one_was_named(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    place, log = tmp_path / "file" / "key", []
    assert StratumVersions(None, place, log.append).key
    assert [type(each) for each in log] == [KeyNotKept]
    with pytest.raises(LocalError, match=r"cannot keep the key .* name another file"):
        StratumVersions(place, None, print)


def test_a_port_with_tls_has_no_key(tmp_path: Path) -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    assert not StratumVersions(None, tmp_path / "pool.journal", print, tls).key
    with pytest.raises(LocalError, match="cannot use a TLS port"):
        StratumVersions(tmp_path / "key", None, print, tls)
    assert not list(tmp_path.iterdir())


@pytest.mark.usefixtures("_without_extra")
def test_without_the_extra_each_hint_names_it(tmp_path: Path) -> None:
    versions = StratumVersions(None, tmp_path / "pool.journal", print)
    assert (versions.key, list(tmp_path.iterdir())) == ("", [])
    with pytest.raises(RemoteProtocolError, match="install the extra `stratum2`"):
        versions.listener("", 0).wire().feed(RANDOM(64))
    with pytest.raises(LocalError, match="install the extra `stratum2`"):
        StratumVersions(tmp_path / "key", None, print)
    done = run_here("bitcoin", "miner", "stratum2+tcp://127.0.0.1:1", "--user", "me")
    assert (done.code, "install the extra `stratum2`" in done.errors) == (2, True)


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        ((f"127.0.0.1:1/{PUBLIC[:-1]}",), "has 50 characters"),
        ((f"127.0.0.1:70000/{PUBLIC}",), "a port from 1 to"),
        (("127.0.0.1:1", "--password", "d=5"), "as in NAME+512"),
        (("127.0.0.1:1", "--tls"), "an encryption of its own"),
    ],
)
def test_a_miner_refuses_what_stratum_v2_cannot_use(arguments: tuple[str, ...], why: str) -> None:
    address, *options = arguments
    done = run_here("bitcoin", "miner", f"stratum2+tcp://{address}", "--user", "me", *options)
    assert (done.code, why in done.errors) == (2, True), done.errors
