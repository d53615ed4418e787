"""The units for systemd do their work with the few rights that they leave their commands."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
from importlib import resources
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nonsuch.cli.commands.files import SAMPLES
from nonsuch.support.system.priority import NICENESS
from tests.cli.conftest import run_here
from tests.helpers.needs import lacks
from tests.lab.test_pool import READ, TOKEN
from tests.processes.conftest import answer_of, exact

if TYPE_CHECKING:
    from tests.lab.machines import Lab, Machine
    from tests.processes.conftest import Process

POOL, MINER, BITCOIN = UNITS = [f"nonsuch-{name}.service" for name in ("pool", "miner", "bitcoin")]

GUIDE = Path(__file__).parents[2] / "docs/howto/services.md"

ALARMS = resources.files("nonsuch") / "samples" / "nonsuch-alarms.yaml"

ADDRESS = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"


@pytest.fixture
def units(tmp_path: Path) -> dict[str, str]:
    """The text of each unit, as `nonsuch files` writes it."""
    if shutil.which("systemd-analyze") is None:
        lacks("systemd", "systemd-analyze is not installed")
    for name in UNITS:
        assert run_here("files", name, "--to", str(tmp_path)).code == 0
    return {name: (tmp_path / name).read_text() for name in UNITS}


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


def with_token(units: dict[str, str], pool: str) -> tuple[str, str]:
    """The units of a pool and a miner, with the drop-in files of "Services with a token"."""
    page = GUIDE.read_text().replace("pool.example", pool)
    for_pool, for_miner = re.findall(r"(?s)```ini\n(.*?)```", page)
    return units[POOL] + for_pool, units[MINER] + for_miner


def invitation_of(pool: Process) -> str:
    pool.wait_for_complaint("the invitation is in")
    return re.findall(r"On each other machine:.* (\S+)", pool.errors)[0]


def test_each_unit_has_a_test_here() -> None:
    assert {name for name in SAMPLES if name.endswith(".service")} == set(UNITS)


@pytest.mark.parametrize("name", UNITS)
def test_systemd_knows_each_setting(units: dict[str, str], tmp_path: Path, name: str) -> None:
    file = tmp_path / name
    file.write_text(units[name].replace("/opt/nonsuch/bin/nonsuch", sys.executable))
    done = subprocess.run(["systemd-analyze", "verify", file], capture_output=True, text=True)
    assert (done.returncode, name in done.stderr) == (0, False), done.stderr


def test_an_invited_miner_has_a_low_priority_and_returns_after_a_restart(
    lab: Lab, units: dict[str, str]
) -> None:
    server, other = lab.machine("server"), lab.machine("other")
    pool = server.start_unit(units[POOL])
    invitation = invitation_of(pool)
    configure(other, "nonsuch-miner.invitation", f"{invitation}\n")
    miner = other.start_unit(units[MINER])
    pool.wait_for("miner joined")
    assert os.getpriority(os.PRIO_PROCESS, miner.process.pid) >= NICENESS
    stop(pool)

    pool = server.start_unit(units[POOL])
    assert invitation_of(pool) == invitation
    token = server.folder / "state" / re.findall(r"/var/lib/(\S+\.token)", GUIDE.read_text())[0]
    job = ("submit", invitation, "invited", "--upto", "200000", "--json")
    answer = answer_of(server.start(*job, "--token-file", str(token)))
    assert answer.nonce == exact("invited", 200_000).nonce
    stop(miner)
    stop(pool)
    assert list(other.folder.glob("state/nonsuch-miner/**/person")), "it stays the same miner"


@pytest.mark.parametrize("name", [POOL, MINER])
def test_a_copy_of_a_unit_may_run_a_nice_miner_with_processes(
    lab: Lab, units: dict[str, str], name: str
) -> None:
    server, other = lab.machine("server"), lab.machine("other")
    pool = server.start_unit(units[POOL])
    invitation = invitation_of(pool)
    configure(other, "nonsuch-miner.invitation", invitation)
    command = f"/opt/nonsuch/bin/nonsuch miner {invitation} --nice --engine processes --threads 1"
    miner = other.start_unit(f"{units[name]}ExecStart=\nExecStart={command}\n")
    pool.wait_for("miner joined")
    answer = answer_of(other.start("submit", invitation, "nice", "--upto", "200000", "--json"))
    assert answer.nonce == exact("nice", 200_000).nonce
    stop(miner)


def test_a_pool_and_a_miner_do_a_job_with_a_token(lab: Lab, units: dict[str, str]) -> None:
    server, other = lab.machine("server"), lab.machine("other")
    token = configure(server, "nonsuch-pool.token", TOKEN)
    configure(other, token.name, TOKEN)
    pool_unit, miner_unit = with_token(units, server.address)
    pool, miner = server.start_unit(pool_unit), other.start_unit(miner_unit)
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
    assert list(other.folder.glob("cache/nonsuch-miner/**/*.*")), (
        "the miner keeps its compiled code"
    )
    assert (server.folder / "state/nonsuch-pool/pool.journal").stat().st_size


def test_a_service_without_sockets_does_not_pretend_to_listen(
    lab: Lab, units: dict[str, str]
) -> None:
    server = lab.machine("server")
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
