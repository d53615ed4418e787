"""Miners whose searches run on Dask: real pools, schedulers and workers, and some are killed."""

from __future__ import annotations

import signal
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

from tests.helpers import controls
from tests.processes.conftest import Answer, Network, Process

pytest.importorskip("distributed", reason="the extra `dask` is not installed")

import psutil

from tests.cli.conftest import run_here
from tests.processes.conftest import answer_of, exact
from tests.search.engines.dask_processes import DaskProcesses, dask_processes, wait_until

pytestmark = pytest.mark.timeout(240)

SHARDS = 16
"""The shards of a job have a fixed size. On a busy machine, the way through Dask alone takes longer
than a short `--shard-seconds`, and the pool would shrink its shards down to one nonce."""


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[DaskProcesses]:
    folder = tmp_path / "dask"
    folder.mkdir()
    with dask_processes(folder) as made:
        yield made


# To start a cluster takes seconds of processor time, which all that is going on here has to share.
# So these wait as long as the cluster itself is waited for, and not as long as for one event.


def heard(process: Process, event: str, count: int = 1) -> None:
    """Wait until a process has told of an event `count` times since it began."""
    wait_until(lambda: len(process.has_seen(event)) >= count, f"{count} of {event!r}")


def exit_code_of(process: Process) -> int:
    """The exit code of a process, once it has ended."""
    wait_until(lambda: process.process.poll() is not None, "its end")
    return process.wait()


def patient_answer_of(client: Process) -> Answer:
    """The answer of a client, once it has one."""
    exit_code_of(client)
    return answer_of(client)


def workers_of(miner: int) -> list[int]:
    """The worker processes of a cluster that is the miner's own: copies of one of its children."""
    (server,) = [
        each
        for each in psutil.Process(miner).children()
        if "multiprocessing.forkserver" in " ".join(each.cmdline())
    ]
    return [each.pid for each in server.children()]


def test_a_cluster_of_this_machine_survives_its_workers(
    network: Network, hash_count: Callable[[float], int]
) -> None:
    upto = hash_count(1)
    pool = network.pool("--shard-nonces", str(upto // SHARDS))
    miner = network.start(
        "miner", network.address, "--engine", "dask", "--threads", "2", "--json", "--verbose"
    )
    heard(pool, "miner joined")
    client = network.submit("a worker dies", upto)
    heard(miner, "worked")
    first, *_ = workers = workers_of(miner.process.pid)
    assert len(workers) == 2
    controls.kill(first)
    answer = patient_answer_of(client)
    assert answer.verified
    assert answer.nonce == exact("a worker dies", upto).nonce
    miner.signal(signal.SIGINT)
    assert exit_code_of(miner) == 0
    # Each worker says that it searches with hashlib; nothing else went wrong.
    assert all("which is slower" in line for line in miner.errors.splitlines()), miner.errors
    assert not any(psutil.pid_exists(worker) for worker in workers)


def test_a_miner_survives_the_scheduler_and_its_workers(
    network: Network, cluster: DaskProcesses, hash_count: Callable[[float], int]
) -> None:
    upto = hash_count(1)
    scheduler, workers = cluster.scheduler(), [cluster.worker(), cluster.worker()]
    pool = network.pool("--shard-nonces", str(upto // SHARDS))
    miner = network.start(
        "miner", network.address, "--engine", cluster.address, "--json", "--verbose"
    )
    heard(pool, "miner joined")
    client = network.submit("the scheduler dies", upto)
    heard(miner, "worked")
    workers[0].kill()
    heard(miner, "worked", 2)
    scheduler.kill()
    workers[1].kill()
    cluster.scheduler()
    cluster.worker()
    cluster.worker()
    answer = patient_answer_of(client)
    assert answer.verified
    assert answer.nonce == exact("the scheduler dies", upto).nonce
    miner.signal(signal.SIGINT)
    assert exit_code_of(miner) == 0


def test_solve_on_a_cluster_and_what_cannot_be(
    network: Network, cluster: DaskProcesses, hash_count: Callable[[float], int]
) -> None:
    nobody = network.start("solve", "hello", "--upto", "99", "--engine", cluster.address)
    assert exit_code_of(nobody) == 2
    assert f"cannot reach the cluster at {cluster.address}" in nobody.errors
    cluster.scheduler()
    cluster.worker()
    upto = hash_count(0.5)
    solved = network.start("solve", "hello", "--upto", str(upto), "--engine", cluster.address)
    assert exit_code_of(solved) == 0, solved.errors
    assert str(exact("hello", upto).nonce) in solved.output
    # Not an address of this machine alone, though it leads to the same scheduler.
    open_to_all = cluster.address.replace("127.0.0.1", "0.0.0.0")
    afar = run_here("solve", "hello", "--upto", "99", "--engine", open_to_all)
    assert afar.code == 2
    assert "could run code" in afar.errors


def test_a_miner_that_is_killed_leaves_no_worker(network: Network) -> None:
    pool = network.pool()
    miner = network.start("miner", network.address, "--engine", "dask", "--threads", "2", "--json")
    heard(pool, "miner joined")
    assert len(workers_of(miner.process.pid)) == 2
    children = psutil.Process(miner.process.pid).children(recursive=True)
    miner.kill()
    wait_until(lambda: not any(each.is_running() for each in children), "all that it started ends")
