"""The units for systemd do their work with the few rights that they leave their commands."""

from __future__ import annotations

import re
import shutil
import signal
from importlib import resources
from importlib.util import find_spec
from typing import TYPE_CHECKING

import pytest

from nonsuch.cli.commands.files import SAMPLES
from tests.cli.conftest import run_here
from tests.lab.test_pool import READ, TOKEN
from tests.needs import lacks
from tests.processes.conftest import answer_of, exact

if TYPE_CHECKING:
    from pathlib import Path

    from tests.lab.machines import Lab, Machine
    from tests.processes.conftest import Process

POOL, BITCOIN = "nonsuch-pool.service", "nonsuch-bitcoin.service"

ALARMS = resources.files("nonsuch") / "samples" / "nonsuch-alarms.yaml"

ADDRESS = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"


@pytest.fixture
def units(lab: Lab, tmp_path: Path) -> dict[str, str]:
    """The text of each unit, as `nonsuch files` writes it."""
    if shutil.which("systemd-analyze") is None:
        lacks("systemd", "systemd-analyze is not installed")
    for name in (POOL, BITCOIN):
        assert run_here("files", name, "--to", str(tmp_path)).code == 0
    return {name: (tmp_path / name).read_text() for name in (POOL, BITCOIN)}


def configure(machine: Machine, name: str, text: str) -> Path:
    """Write a file of /etc."""
    file = machine.folder / "etc" / name
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)
    file.chmod(0o600)
    return file


def stop(service: Process) -> None:
    """As `systemctl stop` does it. A forbidden call would end it with SIGSYS."""
    service.signal(signal.SIGINT)
    assert service.wait() == 0, service.errors


def for_a_miner(unit: str, pool: str) -> str:
    """The pool's unit with the changes of "A miner as a service"."""
    command = f"nonsuch miner {pool} --token-file %d/token --json"
    unit = re.sub(r"nonsuch pool (.*\\\n)*.*", command, unit)
    unit = re.sub(r"(MemoryDenyWriteExecute|StateDirectory|StateDirectoryMode)=.*\n", "", unit)
    return unit.replace("NONSUCH_CACHE=off", "NONSUCH_CACHE=%C/nonsuch\nCacheDirectory=nonsuch")


def test_each_unit_has_a_test_here() -> None:
    assert {name for name in SAMPLES if name.endswith(".service")} == {POOL, BITCOIN}


def test_a_pool_and_a_miner_do_a_job_as_services(lab: Lab, units: dict[str, str]) -> None:
    server, other = lab.machine("server"), lab.machine("other")
    token = configure(server, "nonsuch-pool.token", TOKEN)
    configure(other, token.name, TOKEN)
    pool = server.start_unit(units[POOL])
    miner = other.start_unit(for_a_miner(units[POOL], server.address))
    pool.wait_for("miner joined")
    job = ("submit", server.address, "a service", "--upto", "200000", "--json")
    answer = answer_of(other.start(*job, "--token-file", str(token)))
    assert answer.nonce == exact("a service", 200_000).nonce
    metrics = server.run("-c", READ, "http://127.0.0.1:9400/metrics")
    watched = re.findall(r"nonsuch_\w+", ALARMS.read_text())
    assert watched
    assert [name for name in watched if f"# TYPE {name} " not in metrics] == []
    stop(miner)
    stop(pool)
    assert list(other.folder.glob("cache/nonsuch/**/*.*")), "the miner keeps its compiled code"
    assert (server.folder / "state/nonsuch-pool/pool.journal").stat().st_size


def test_a_service_without_sockets_does_not_pretend_to_listen(
    lab: Lab, units: dict[str, str]
) -> None:
    server = lab.machine("server")
    configure(server, "nonsuch-pool.token", TOKEN)
    pool = server.start_unit(units[POOL].replace("AF_INET AF_INET6 AF_UNIX", "AF_UNIX"))
    assert pool.wait() == 2
    assert not pool.has_seen("listening")
    assert "cannot listen on 0.0.0.0:7270: address family not supported" in pool.errors


def test_a_bitcoin_pool_wins_a_block_as_a_service(lab: Lab, units: dict[str, str]) -> None:
    pytest.importorskip("pbk", exc_type=ImportError)
    server, device = lab.machine("server"), lab.machine("device")
    cookie = server.folder / "cookie"
    node = server.start("bitcoin", "node", "--port", "8332", "--cookie", str(cookie), "--json")
    node.wait_for("node served")
    user, _, password = cookie.read_text().partition(":")
    configure(server, "nonsuch-bitcoin.password", password)
    unit = units[BITCOIN].replace("ADDRESS", ADDRESS).replace("//pool@", f"//{user}@")
    pool = server.start_unit(unit)
    pool.wait_for_complaint(f"{server.address}:3333")  # What people type into their devices.
    address = server.address
    if find_spec("coincurve"):
        pool.wait_for_complaint("stratum2+tcp://")
        (address,) = re.findall(r"stratum2\+tcp://\S+", pool.errors)
    device.start("bitcoin", "miner", address, "--user", "alice", "--threads", "1")
    pool.wait_for_complaint("block won")
    stop(pool)
