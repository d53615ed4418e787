"""The connections that `PeerClient` keeps, with real peers."""

import logging
import pickle
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest

from nonsuch import PeerClient, PeerUnavailable
from nonsuch.networks.peer import client
from nonsuch.networks.peer.submitting import connections
from tests.networks.peer.coins import ALICE, BOB, FUNDED
from tests.ports import free_port
from tests.processes.conftest import EVENT_SECONDS
from tests.processes.test_coins import CoinPeer, wait_until

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def node(network, monkeypatch):
    """Connections to it stay open, however slow this machine is."""
    monkeypatch.setattr(connections, "IDLE_SECONDS", EVENT_SECONDS)
    return CoinPeer(network, "A", FUNDED.grow(6, miner=ALICE))


def our_ports(node):
    ours = psutil.Process().net_connections("tcp")
    return {one.laddr.port for one in ours if one.raddr and one.raddr.port == node.port}


def output_of(program, *arguments):
    command = sys.executable, "-X", "dev", "-W", "ignore::DeprecationWarning", "-c", program
    done = subprocess.run(
        [*command, *map(str, arguments)], capture_output=True, timeout=EVENT_SECONDS, check=False
    )
    assert (done.returncode, done.stderr.decode()) == (0, "")
    return done.stdout.decode().split()


def test_all_clients_and_their_pickles_use_one_connection(node):
    payment = PeerClient(node.port).pay(ALICE, BOB, 1)
    [port] = our_ports(node)
    for _ in range(20):
        assert pickle.loads(pickle.dumps(payment)).state == "waiting"
        assert PeerClient(node.port).statistics().connections == 1
    assert our_ports(node) == {port}


def test_a_fast_loop_does_not_notice_the_limits_of_a_connection(node, caplog):
    peer = PeerClient(node.port)
    for _ in range(300):
        peer.pay(ALICE, BOB, 1)
    assert {peer.statistics().waiting for _ in range(500)} == {300}
    assert "trying again" not in caplog.text


def test_threads_get_their_own_answers_on_few_connections_beside_a_wait(node):
    peer = PeerClient(node.port)
    balances = [(ALICE, peer.balance(ALICE)), (BOB, 0)] * 40
    with ThreadPoolExecutor(20) as threads:
        waiting = threads.submit(peer.pay(ALICE, BOB, 1).wait, timeout=EVENT_SECONDS)
        assert all(threads.map(lambda pair: peer.balance(pair[0]) == pair[1], balances))
        assert len(our_ports(node)) <= connections.CONNECTIONS_MAX
        node.command += "--pay-to", BOB.address
        node.kill_and_start()
        waiting.result()


def test_a_restart_between_two_payments_is_not_noticed(node, caplog):
    peer = PeerClient(node.port)
    peer.pay(ALICE, BOB, 1)
    node.kill_and_start()
    peer.pay(ALICE, BOB, 1)
    assert peer.statistics().waiting == 2
    assert "trying again" not in caplog.text


@pytest.mark.posix
def test_a_call_that_gives_up_ends_its_connection(node, monkeypatch):
    monkeypatch.setattr(client, "ASK_AGAIN_SECONDS", 10 * EVENT_SECONDS)
    peer, process = PeerClient(node.port), psutil.Process(node.process.process.pid)
    assert peer.balance(ALICE)
    process.suspend()
    with pytest.raises(PeerUnavailable):
        PeerClient(node.port, timeout=0.1).balance(ALICE)
    wait_until(lambda: not our_ports(node))
    process.resume()
    assert peer.balance(BOB) == 0


def test_a_log_handler_can_call_a_client(node, monkeypatch):
    heights, handler = [], logging.Handler()
    handler.emit = lambda _: heights.append(PeerClient(node.port).height)
    monkeypatch.setattr(logging.getLogger("nonsuch"), "handlers", [handler])
    with pytest.raises(PeerUnavailable):
        PeerClient(free_port(), timeout=1).statistics()
    assert heights == [PeerClient(node.port).height]


DROPPING = """
import sys, threading, time, psutil, nonsuch
from nonsuch.networks.peer.submitting import connections

connections.IDLE_SECONDS = 0.05
for _ in range(2):
    print(len({nonsuch.PeerClient(sys.argv[1]).height for _ in range(300)}))
    while threading.active_count() > 1 or psutil.Process().net_connections("all"):
        time.sleep(0.01)
"""


def test_the_thread_and_the_connections_end_when_no_call_comes(node):
    assert output_of(DROPPING, node.port) == ["1", "1"]


FORKING = """
import gc, os, sys, threading, nonsuch
from nonsuch.networks.peer.submitting import connections

connections.IDLE_SECONDS = 3600
peer = nonsuch.PeerClient(sys.argv[1])
blocks = peer.blocks()
threading.Thread(target=peer.wait_for_height, args=[10**6], daemon=True).start()
next(blocks)
if child := os.fork():
    os.waitpid(child, 0)
gc.collect()
print(len([*blocks]) == peer.height, flush=True)
"""


@pytest.mark.linux
def test_a_fork_connects_anew_and_a_program_ends_silently_during_a_wait(node):
    assert output_of(FORKING, node.port) == ["True", "True"]


LATE = """
import sys, nonsuch

class Report:
    def __init__(self):
        self.peer = nonsuch.PeerClient(sys.argv[1])
        self.peer.statistics()

    def __del__(self, error=nonsuch.LocalError):
        try:
            self.peer.statistics()
        except error:
            print("refused")

report = Report()
"""


def test_a_call_while_python_shuts_down_raises_an_error(node):
    assert output_of(LATE, node.port) == ["refused"]


INTERRUPTED = """
import asyncio, os, signal, sys, nonsuch
from nonsuch.networks.peer.submitting.connections import run_call

async def work():
    try:
        os.kill(os.getpid(), signal.SIGINT)
        await asyncio.Event().wait()
    finally:
        await asyncio.sleep(0.1)
        print("ended")

signal.signal(signal.SIGINT, signal.default_int_handler)
peer = nonsuch.PeerClient(sys.argv[1])
height = peer.height
try:
    run_call(work())
except KeyboardInterrupt:
    print("raised", peer.height == height)
"""


@pytest.mark.posix
def test_ctrl_c_is_raised_when_the_call_can_send_nothing_more(node):
    assert output_of(INTERRUPTED, node.port) == ["ended", "raised", "True"]


GEVENT = """
import gevent.monkey; gevent.monkey.patch_all()
import asyncio, sys, nonsuch

print(nonsuch.PeerClient(sys.argv[1]).balance(sys.argv[2]), asyncio.run(asyncio.sleep(0, "free")))
"""


@pytest.mark.linux
def test_under_gevent_a_call_leaves_no_event_loop_running(node):
    assert output_of(GEVENT, node.port, BOB.address) == ["0", "free"]
