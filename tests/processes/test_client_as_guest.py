"""A `Client` inside other programs: web servers that fork, event loops and notebooks."""

import asyncio
import gc
import queue
import socket
import subprocess
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest

import nonsuch
from nonsuch import Client
from nonsuch.networks.pool.submitting.session import UNUSED_POLL_SECONDS
from tests.processes.conftest import EVENT_SECONDS
from tests.processes.test_futures import first, until

WEB_APP = """
import os, nonsuch

client = nonsuch.Client({address!r})
before = client.submit("of the parent", zeros=15, priority=-1)
client.jobs()

def app(request, respond):
    text = request["PATH_INFO"][1:]
    try:
        job = before if text == "before" else client.submit(text, zeros=2)
        body = f"{{job.result().nonce}} {{os.getpid()}}"
    except nonsuch.LocalError as error:
        body = str(error)
    respond("200 OK", [])
    return [body.encode()]
"""


@pytest.mark.posix
@pytest.mark.parametrize("options", [("--max-requests", "3"), ("--threads", "4")])
def test_the_workers_of_gunicorn_use_a_client_of_their_parent(network, tmp_path, options):
    network.pool("--shard-seconds", "0.1")
    network.miner()
    (tmp_path / "web_app.py").write_text(WEB_APP.format(address=network.address))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def get(text):
        with opener.open(f"http://127.0.0.1:{port}/{text}", timeout=EVENT_SECONDS) as response:
            return response.read().decode()

    with socket.create_server(("127.0.0.1", 0)) as listener, Client(network.address) as client:
        port, number = listener.getsockname()[1], listener.fileno()
        words = "--preload", "--workers", "2", *options, "--bind", f"fd://{number}", "web_app:app"
        command = sys.executable, "-m", "gunicorn", *words
        with subprocess.Popen(
            command, cwd=tmp_path, pass_fds=[number], stderr=subprocess.PIPE
        ) as server:
            try:
                with ThreadPoolExecutor(4) as threads:
                    nonces = [int(body.split()[0]) for body in threads.map(get, "abcdefghij")]
                assert nonces == [first(text, 2) for text in "abcdefghij"]
                assert "belongs to the parent process" in get("before")
                assert [job.text for job in client.jobs()] == ["of the parent"]
            finally:
                server.terminate()
                errors = server.communicate(timeout=EVENT_SECONDS)[1].decode()
        assert "nonsuch" not in errors.replace(str(tmp_path), "").partition("Traceback")[2]
        assert client.jobs() == []


FORKING = """
import multiprocessing, sys, nonsuch

def work():
    client.map(["a", "b"], zeros=15)
    print(len(client.jobs()), flush=True)

with nonsuch.Client(sys.argv[1]) as client:
    worker = multiprocessing.get_context("fork").Process(target=work)
    worker.start()
    worker.join()
    print(len(client.jobs()))
"""


@pytest.mark.linux
def test_the_jobs_of_a_worker_of_multiprocessing_end_with_it(network):
    network.pool()
    command = sys.executable, "-W", "ignore", "-c", FORKING, network.address
    assert subprocess.check_output(command, timeout=EVENT_SECONDS).split() == [b"2", b"0"]


ENDING = """
import sys, time, nonsuch

def submit_another(job):
    if not job.cancelled():
        client.submit("a", upto=0).add_done_callback(submit_another)
        time.sleep(0.2)

client = nonsuch.Client(sys.argv[1])
job = client.submit("a", zeros=1)
job.add_done_callback(submit_another)
job.add_done_callback(lambda _: print("called"))
print("ready", flush=True)
job.result()
"""


def test_a_program_ends_after_its_callback_although_further_answers_keep_coming(network):
    network.pool()
    command = sys.executable, "-c", ENDING, network.address
    with subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=0) as program:
        try:
            program.stdout.readline()
            network.miner()
            assert program.communicate(timeout=EVENT_SECONDS)[0].split() == [b"called"]
        finally:
            program.kill()


async def test_asyncio_waits_for_open_and_for_finished_jobs(network):
    network.pool()
    with Client(network.address) as client:
        jobs, endless = client.map(["a", "b"], zeros=2), client.submit("c", zeros=15)
        assert await asyncio.wait(jobs, timeout=0.01) == (set(), {*jobs})
        network.miner()
        for _ in range(2):
            assert await asyncio.wait(jobs) == ({*jobs}, set())
        waited = await asyncio.wait([*jobs, endless], return_when=asyncio.FIRST_COMPLETED)
        assert waited == ({*jobs}, {endless})
        threading.Timer(0.05, endless.cancel).start()
        assert await asyncio.wait([endless]) == ({endless}, set())


def test_a_callback_that_waits_for_another_job_gets_an_error(network, caplog):
    network.pool()
    with Client(network.address) as client:
        job, other = client.submit("a", zeros=1), client.submit("b", zeros=15)
        job.add_done_callback(lambda _: other.result())
        network.miner()
        until(lambda: "a callback cannot wait" in caplog.text)


def test_a_dropped_client_ends_after_the_jobs_that_are_still_in_use(network):
    network.pool()
    before, called = set(threading.enumerate()), queue.SimpleQueue()
    kept = Client(network.address).submit("a", zeros=2)
    Client(network.address).submit("b", zeros=2).add_done_callback(called.put)
    with Client(network.address) as observer:
        dropped = Client(network.address)
        dropped.submit("endless", zeros=15)
        until(lambda: len(observer.jobs()) == 3)
        del dropped
        gc.collect()
        until(lambda: len(observer.jobs()) == 2)
        network.miner()
        assert kept.result(EVENT_SECONDS).nonce == first("a", 2)
        assert called.get(timeout=EVENT_SECONDS).result().nonce == first("b", 2)
        until(lambda: observer.statistics().connections == 2)
    until(
        lambda: not any("nonsuch" in thread.name for thread in set(threading.enumerate()) - before)
    )


def test_a_local_pool_ends_if_its_variable_gets_another_value(caplog):
    pool = nonsuch.LocalPool(1, threads=1)
    processes = [psutil.Process(pid) for pid in (pool.pid, pool.miners[0].pid)]
    with pytest.raises(TimeoutError) as kept_by_a_notebook:
        pool.submit("hello", zeros=15).result(0.1)
    assert "1 of 1 miner" in repr(pool) + pool._repr_html_()
    pool = None
    until(lambda: not any(process.is_running() for process in processes))
    assert kept_by_a_notebook.tb
    assert "was not closed" in caplog.text


def drop_a_client(address):
    """Returns when a further client was dropped and has closed, so earlier ones have had time."""
    closed, client = threading.Event(), Client(address)
    client._connection.resources.callback(closed.set)
    del client  # Only now, or it could close before it has the callback.
    gc.collect()
    assert closed.wait(EVENT_SECONDS)
    time.sleep(2 * UNUSED_POLL_SECONDS)


def listed_id(address, jobs_of):
    client = Client(address)
    client.submit("listed", zeros=2)
    until(lambda: len(jobs_of(client)) == 2)
    return jobs_of(client)[1].job


@pytest.mark.parametrize(
    "jobs_of",
    [Client.jobs, lambda client: client.statistics().jobs_described],
    ids=["jobs", "statistics"],
)
def test_a_job_stays_if_the_program_has_kept_only_its_id(network, jobs_of):
    network.pool()
    with Client(network.address) as observer:
        read = Client(network.address).submit("read", zeros=2).id
        until(observer.jobs)
        listed = listed_id(network.address, jobs_of)
        drop_a_client(network.address)
        assert observer.statistics().jobs == 2
        network.miner()
        nonces = [observer.job(name).result(EVENT_SECONDS).nonce for name in (read, listed)]
        assert nonces == [first("read", 2), first("listed", 2)]
        until(lambda: observer.statistics().connections == 2)


def test_a_job_that_has_failed_in_an_outage_goes_on_for_the_next_client(network):
    pool = network.pool()
    client = Client(network.address, timeout=1)
    job, close = client.submit("hello", zeros=2), client._connection.close
    until(lambda: job.progress.hashes)
    pool.kill()
    assert "goes on when the pool is back" in str(job.exception(EVENT_SECONDS))
    network.pool()
    name, job, client = job.id, None, Client(network.address)
    with client:
        drop_a_client(network.address)
        network.miner()
        assert client.job(name).result(EVENT_SECONDS).nonce == 227
    close()


@pytest.mark.parametrize("name", ["address", "dashboard"])
def test_a_local_pool_stays_if_the_program_has_kept_only_its_address(name, caplog):
    pool = nonsuch.LocalPool(1, threads=1, dashboard=0 if name == "dashboard" else False)
    assert name == "dashboard" or pool.address
    address, close, pool = pool._address, pool._connection.close, None
    try:
        drop_a_client(address)
        with Client(address, timeout=5) as client:
            assert client.submit("hello", zeros=2).result(EVENT_SECONDS).nonce == 227
    finally:
        close()
    assert "was not closed" not in caplog.text
