"""Log handlers that call the client of a pool, or end the program. Its threads must go on."""

import logging
import subprocess
import sys
import threading

import pytest

from nonsuch.live import log_handlers
from tests.helpers import controls
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS
from tests.processes.test_client import pool_that_answers

pytestmark = pytest.mark.timeout(300)

BEGINNING = """
import asyncio, contextlib, logging, os, signal, sys, threading, nonsuch
from nonsuch.live import log_handlers
from nonsuch.networks.pool.submitting import client

address, shop = sys.argv[1], logging.getLogger("shop")

def handle(emit):
    handler = logging.Handler(logging.WARNING)
    handler.emit = emit
    logging.getLogger().addHandler(handler)
"""


def outcome_of(program, address=""):
    command = sys.executable, "-c", BEGINNING + program, str(address)
    done = subprocess.run(command, capture_output=True, timeout=EVENT_SECONDS, check=False)
    assert not done.stderr
    return done.returncode, controls.text_of(done.stdout).split()


ABSENT = """
def emit(record):
    if record.name == "shop":
        try:
            nonsuch.Client(address, timeout=1)
        except nonsuch.PoolUnavailable:
            print("unavailable")
    else:
        warned.set()

warned = threading.Event()
handle(emit)
shop.warning("order 7 is paid")
warned.wait()
"""


def test_a_handler_learns_that_its_pool_is_absent_and_gets_the_warning_afterwards():
    assert outcome_of(ABSENT, free_port()) == (0, ["unavailable"])


EACH_RECORD = """
def emit(record):
    with contextlib.suppress(nonsuch.PoolUnavailable):
        nonsuch.Client(address, timeout=1)
    print(record.name.partition(".")[0])

handle(emit)
shop.warning("order 7 is paid")
while handlers := [thread for thread in threading.enumerate() if thread.name == "nonsuch-log"]:
    handlers[0].join()
"""


def test_a_handler_that_calls_an_absent_pool_for_each_record_ends():
    assert outcome_of(EACH_RECORD, free_port()) == (0, ["shop", "nonsuch"])


CALLS = [
    "nonsuch.Client(address).submit('hello', upto=10**7).result()",
    "nonsuch.submit(address, 'hello', upto=10**7)",
    "asyncio.run(nonsuch.submit_async(address, 'hello', upto=10**7))",
]
EXITS = "handle(lambda _: sys.exit(7)); "


@pytest.mark.parametrize("call", CALLS)
@pytest.mark.parametrize("seconds", [0, 60])
def test_sys_exit_in_a_slow_or_quick_handler_ends_the_program(call, seconds):
    program = f"log_handlers.HANDLER_SECONDS = {seconds}; {EXITS}{call}"
    assert outcome_of(program, free_port()) == (7, [])


def test_sys_exit_in_a_handler_ends_the_program_at_an_unlikely_answer():
    with pool_that_answers(0) as pool:
        program = f"log_handlers.HANDLER_SECONDS = 60; {EXITS}{CALLS[1]}"
        assert outcome_of(program, pool) == (7, [])


def test_a_program_that_a_handler_ends_leaves_no_job_at_the_pool(network):
    pool = network.pool()
    assert outcome_of(EXITS + CALLS[1], network.address) == (7, [])
    pool.wait_for("job ended", reason="withdrawn")


STAMPS = """
def emit(_record):
    print(len(pool.jobs()), flush=True)
    pool.add_miner()
    print(pool.submit("hello", upto=999).result().nonce)
    stamped.set()

client.QUIET_SECONDS = 0
stamped = threading.Event()
handle(emit)
with nonsuch.LocalPool(0) as pool:
    pool.submit("waits for a miner", upto=999).result()
    stamped.wait()
"""


def test_the_handler_of_a_clients_own_warning_can_use_that_client():
    assert outcome_of(STAMPS) == (0, ["1", "227"])


CALLBACKS = """
def emit(record):
    if record.msg == "main":
        pool.submit("first", upto=999).add_done_callback(call_back)
        pool.add_miner()
        is_called.wait()
    job = pool.submit("hello", upto=999)
    print(record.msg, job.exception(), job.result().nonce)

def call_back(_job):
    is_called.set()
    shop.warning("callback")
    is_logged.set()

is_called, is_logged = threading.Event(), threading.Event()
client.QUIET_SECONDS = 3600
with nonsuch.LocalPool(0) as pool:
    handle(emit)
    shop.warning("main")
    is_logged.wait()
"""


def test_a_handler_gets_its_answer_while_a_callback_logs():
    assert outcome_of(CALLBACKS) == (0, ["main", "None", "227", "callback", "None", "227"])


EXITING_CALLBACKS = """
async def main(pool):
    jobs = pool.map(["hello", "other"], upto=999, detach=True)
    for job in jobs:
        job.add_done_callback(lambda _: shop.warning("done"))
    asyncio.get_running_loop().call_soon(getattr(pool, address))
    for outcome in await asyncio.gather(*jobs, return_exceptions=True):
        print(type(outcome).__name__)

handle(lambda record: record.name == "shop" and sys.exit(7))
with nonsuch.LocalPool(0) as pool:
    asyncio.run(main(pool))
"""


@pytest.mark.parametrize(("end", "kind"), [("add_miner", "Proof"), ("close", "PoolUnavailable")])
def test_sys_exit_in_a_callback_ends_only_that_callback(end, kind):
    assert outcome_of(EXITING_CALLBACKS, end) == (0, [kind, kind])


CRASH = """
def emit(_record):
    peer.restart()
    restarted.set()
    sys.exit(7)

restarted = threading.Event()
handle(emit)
with nonsuch.LocalPeers(1) as [peer]:
    os.kill(peer.pid, signal.SIGKILL)
    restarted.wait()
    peer.restart()
    print(peer.height)
"""


@pytest.mark.posix
def test_a_handler_can_restart_a_peer_that_has_crashed():
    assert outcome_of(CRASH) == (0, ["0"])


def test_only_some_warnings_wait_for_a_blocked_handler(monkeypatch):
    handler, texts, limit = logging.Handler(), [], log_handlers.WAITING_MAX
    handler.emit = lambda record: texts.append(record.msg)
    monkeypatch.setattr(logging.getLogger("nonsuch"), "handlers", [handler])
    monkeypatch.setattr(log_handlers, "HANDLER_SECONDS", 0.0)
    warnings = map(log_handlers.log_warning, map(str, range(2 * limit)))
    ours = threading.Thread(target=list, args=[warnings], name="nonsuch-loop")
    with handler.lock:
        ours.start()
        ours.join()
        waiting = [thread for thread in threading.enumerate() if thread.name == "nonsuch-log"]
    for thread in waiting:
        thread.join()
    assert sorted(map(int, texts)) == [*range(limit)]
