"""The connections that `PeerClient` keeps, with real peers."""

import gc
import itertools
import logging
import pickle
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import psutil
import pytest

from nonsuch import LocalError, PeerClient, PeerUnavailable
from nonsuch.networks.peer.clients import client
from nonsuch.networks.peer.submitting import connections, turns
from tests.helpers.ports import free_port
from tests.networks.peer.coins import ALICE, BOB, FUNDED, pay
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
    assert {peer.balance(BOB) for _ in range(600)} == {0}
    assert "trying again" not in caplog.text
    assert peer.statistics().errors == 0


def test_a_long_chain_is_read_without_an_error_of_the_client(network):
    payments = [pay(ALICE, ALICE, 1, sequence, note="x" * 70) for sequence in range(1000)]
    peer = PeerClient(CoinPeer(network, "A", FUNDED.mine(*payments)).port)
    assert {next(peer.blocks()).height for _ in range(100)} == {0}  # Each answer has all blocks.
    assert [len(block.transactions) for block in peer.blocks(1)] == [1, 1001]
    assert peer.statistics().errors == 0


def test_busy_threads_do_not_starve_another_one(node):
    peer, is_over, counts = PeerClient(node.port, timeout=None), threading.Event(), []

    def keep_asking():
        while not is_over.is_set():
            counts.append(peer.height)

    with ThreadPoolExecutor(8) as threads:
        for _ in range(8):
            threads.submit(keep_asking)
        try:
            assert [peer.balance(BOB) for _ in range(100)] == [0] * 100
        finally:
            is_over.set()
    assert len(counts) < 100 * 100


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


@pytest.fixture
def handler(monkeypatch):
    """It gets the warnings of the package, and the records of the logger "shop"."""
    handler = logging.Handler()
    for name in "nonsuch", "shop":
        monkeypatch.setattr(logging.getLogger(name), "handlers", [handler])
    return handler


def test_a_log_handler_runs_in_the_caller_and_can_call_a_client(node, handler):
    calls = []
    handler.emit = lambda _: calls.append((threading.get_ident(), PeerClient(node.port).height))
    with pytest.raises(PeerUnavailable):
        PeerClient(free_port(), timeout=1).statistics()
    assert calls == [(threading.get_ident(), PeerClient(node.port).height)]


def test_a_handler_that_sends_each_record_to_an_absent_peer_ends(handler):
    absent, names = PeerClient(free_port(), timeout=1), []

    def emit(record):
        names.append(record.name)
        with pytest.raises(PeerUnavailable):
            absent.transact("a record")

    handler.emit = emit
    logging.getLogger("shop").warning("order 7 is paid")
    assert names == ["shop", "nonsuch"]


@pytest.mark.parametrize("error", [SystemExit(7), TimeoutError("mine"), LocalError("mine")])
def test_what_a_handler_raises_reaches_the_caller_and_costs_no_turn(handler, error):
    def emit(_record):
        raise error

    handler.emit, absent = emit, PeerClient(free_port(), timeout=None)
    for _ in range(2 * connections.CONNECTIONS_MAX):
        with pytest.raises(type(error)) as raised:
            absent.statistics()
        assert raised.value is error


def test_a_handler_does_not_wait_for_threads_that_wait_for_it(node, handler):
    """They have all connections and the payer's turn, and want to log that the peer is down."""
    peer, waiting = PeerClient(node.port, timeout=None), itertools.count()
    arrived = threading.Barrier(connections.CONNECTIONS_MAX + 1)

    def before_lock(record):
        if record.name == "nonsuch" and next(waiting) < connections.CONNECTIONS_MAX:
            arrived.wait(EVENT_SECONDS)
        return True

    def emit(record):
        if record.name == "shop":
            calls.extend(threads.submit(peer.statistics) for _ in range(arrived.parties - 2))
            calls.append(threads.submit(peer.pay, ALICE, BOB, 1))
            arrived.wait(EVENT_SECONDS)
            node.start()
            peer.pay(ALICE, BOB, 2)

    handler.addFilter(before_lock)
    handler.emit, calls = emit, []
    node.process.kill()
    with ThreadPoolExecutor(connections.CONNECTIONS_MAX) as threads:
        logging.getLogger("shop").warning("order 7 is paid")
    assert all(call.result() for call in calls)
    assert peer.statistics().waiting == 2


def test_a_payment_that_waits_for_its_wallet_keeps_its_timeout_and_delays_no_other(node, caplog):
    with ThreadPoolExecutor(1) as threads:
        node.process.kill()
        patient = threads.submit(PeerClient(node.port, timeout=None).pay, ALICE, BOB, 1)
        wait_until(lambda: "trying again" in caplog.text)
        try:
            for payer in ALICE, BOB:
                with pytest.raises(PeerUnavailable, match=r"connection refused|no answer"):
                    PeerClient(node.port, timeout=0.2).pay(payer, BOB, 1)
        finally:
            node.start()
        assert patient.result().state == "waiting"


def test_without_threads_a_call_works_and_keeps_no_connection(node, monkeypatch):
    def refuse(_thread):
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(connections, "_timer_process", 0)
    monkeypatch.setattr(threading.Thread, "start", refuse)
    assert PeerClient(node.port).balance(BOB) == 0
    assert not our_ports(node)


@pytest.mark.filterwarnings("ignore::RuntimeWarning", "ignore::ResourceWarning")
def test_ctrl_c_at_any_step_of_a_call_costs_no_turn_and_mixes_no_answers(node):
    """Python handles a signal when a function begins, and when a function in C returns."""
    peer = PeerClient(node.port)

    def is_interrupted(step):
        steps = itertools.count()

        def interrupt(_frame, event, _function):
            if event in ("call", "c_return") and next(steps) == step:
                raise KeyboardInterrupt

        assert peer.balance(BOB) == 0
        try:
            sys.setprofile(interrupt)
            peer.balance(ALICE)
        except KeyboardInterrupt:
            assert not turns.calls
        finally:
            sys.setprofile(None)
        return next(steps) > step

    assert len([*itertools.takewhile(is_interrupted, itertools.count())]) > 100
    gc.collect()


CROWD = """
import sys, threading, nonsuch

peer, start, started = nonsuch.PeerClient(sys.argv[1]), threading.Thread.start, []
together, counts = threading.Barrier(100), []
sys.setswitchinterval(1e-5)
threading.Thread.start = lambda thread: (started.append(thread.name), start(thread))

def ask():
    together.wait()
    counts.append(peer.statistics().connections)

threads = [threading.Thread(target=ask) for _ in range(100)]
[*map(start, threads), *map(threading.Thread.join, threads)]
print(len(counts), max(counts) <= 4, *(name for name in started if name != "nonsuch-call"))
"""


def test_a_hundred_first_calls_start_one_timer_and_four_connections(node):
    assert output_of(CROWD, node.port) == ["100", "True", "nonsuch-idle"]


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


FORK_STAYS = """
import os, sys, time, nonsuch
from nonsuch.networks.peer.submitting import connections

connections.IDLE_SECONDS = 3600
peer = nonsuch.PeerClient(sys.argv[1])
peer.statistics()
if os.fork():
    os._exit(0)
while peer.statistics().connections > 1:
    time.sleep(0.05)
print("ended")
"""


@pytest.mark.linux
def test_a_fork_does_not_keep_the_connections_of_its_parent_open(node):
    assert output_of(FORK_STAYS, node.port) == ["ended"]


FORK_IN_C = """
import os, sys, nonsuch
from nonsuch.networks.peer.submitting import connections

connections.IDLE_SECONDS = 3600
peer = nonsuch.PeerClient(sys.argv[1])
peer.statistics()
os.getpid = lambda parent=os.getpid(): parent + 1  # After a fork in C, nothing else has changed.
print(peer.statistics().connections)
"""


def test_a_fork_that_python_does_not_notice_makes_its_own_connection(node):
    assert output_of(FORK_IN_C, node.port) == ["2"]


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
import logging, os, signal, sys, nonsuch
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.wire import PeerWire

def interrupt(*_):
    raise eval(sys.argv[3])

def encode(wire, message, encode=PeerWire.encode):
    if isinstance(message, messages.SubmitPayment):
        os.kill(int(sys.argv[2]), signal.SIGSTOP)
        signal.setitimer(signal.ITIMER_REAL, 0.2)
    return encode(wire, message)

logging.basicConfig(stream=sys.stdout, format="%(message)s")
signal.signal(signal.SIGALRM, interrupt)
PeerWire.encode = encode
peer, alice = nonsuch.PeerClient(sys.argv[1]), nonsuch.Wallet(bytes([1]) * 32)
try:
    peer.pay(alice, alice, 1)
except eval(sys.argv[3]):
    os.kill(int(sys.argv[2]), signal.SIGCONT)
    print(peer.balance(alice))
"""


@pytest.mark.posix
@pytest.mark.parametrize("error", ["KeyboardInterrupt", "TimeoutError"])
def test_a_signal_ends_a_payment_with_advice_and_the_next_call_gets_its_own_answer(node, error):
    *advice, call, balance = output_of(INTERRUPTED, node.port, node.process.process.pid, error)
    assert "the payment may go on; do not repeat it, but follow it" in " ".join(advice)
    assert balance == "350"
    wait_until(lambda: PeerClient(node.port).transaction(call.split('"')[1]).state == "waiting")


GEVENT = """
import gevent.monkey; gevent.monkey.patch_all()
import asyncio, sys, gevent, nonsuch

peer, alice = nonsuch.PeerClient(f"localhost:{sys.argv[1]}"), nonsuch.Wallet(bytes([1]) * 32)
print(peer.balance(sys.argv[2]), asyncio.run(asyncio.sleep(0, "free")))
waiting = gevent.spawn(peer.wait_for_height, 10**6)
with nonsuch.Client(sys.argv[3]):
    calls = [gevent.spawn(peer.pay, alice, alice, 1) for _ in range(10)]
    calls += [gevent.spawn(peer.statistics) for _ in range(100)]
    gevent.joinall(calls, raise_error=True)
waiting.kill()
print(peer.statistics().waiting, max(call.value.connections for call in calls[10:]) <= 4)
"""


@pytest.mark.linux
def test_greenlets_share_a_client_beside_that_of_a_pool_and_need_no_event_loop(node, network):
    network.pool()
    assert output_of(GEVENT, node.port, BOB.address, network.address) == ["0", "free", "10", "True"]
