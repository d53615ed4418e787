"""The homework's own names: blocks, a chain of them, and a miner that can be run."""

from __future__ import annotations

import contextlib
import gc
import hashlib
import json
import multiprocessing
import pickle
import signal
import socket
import subprocess
import sys
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.faces.com402 import TARGET, Block, BlockChain, Miner
from tests.helpers.ports import free_port

VECTORS = json.loads((Path(__file__).parents[1] / "data" / "gossip.json").read_text("utf-8"))
EASY = 2**250


def chain(count: int, parent: Block, name: bytes = b"block") -> list[Block]:
    blocks: list[Block] = []
    for number in range(count):
        before = blocks[-1] if blocks else parent
        blocks.append(Block(b"%b %d" % (name, number), before.hash()).mine(EASY))
    return blocks


def test_a_block_hashes_as_the_handout_says_before_and_after_the_proof_of_work() -> None:
    block = Block(b"genesis")
    assert block.hash().hex() == VECTORS["without_p_o_w"]
    hardest = VECTORS["vectors"][-1]
    assert block.mine(2 ** hardest["target_log2"]).p_o_w.hex() == hardest["p_o_w"]
    assert block.mine().hash().hex() == hardest["hash"]
    assert TARGET == 2**235


def test_a_block_travels() -> None:
    block = Block(b"some data", bytes(range(32))).mine(EASY)
    assert Block.decode(block.encode()) == block
    assert list(json.loads(block.encode())) == ["data", "previous", "previous_hash", "p_o_w"]
    with pytest.raises(RemoteProtocolError):
        Block.decode(b"{}")
    not_mined = Block(b"not mined")
    assert "p_o_w" not in json.loads(not_mined.encode())
    assert Block.decode(not_mined.encode()) == not_mined


def test_a_block_can_be_mined_while_it_is_in_a_set() -> None:
    block = Block(b"some data", previous=bytes(range(32)))
    blocks = {block}
    block.p_o_w = bytearray(8)
    assert block in blocks
    assert block == Block(b"some data", bytes(range(32)), bytes(8)) != Block(b"some data")
    block.p_o_w = None
    assert block == pickle.loads(pickle.dumps(block)) == replace(block)
    assert Block(b"genesis", None) == Block(b"genesis", bytes(32))


@pytest.mark.parametrize(
    ("field", "value", "message"),
    [
        ("data", bytes(4097), "4097 bytes"),
        ("data", "text", "must be bytes, .* not 'text'"),
        ("previous_hash", bytes(31), "32 bytes, not 31"),
        ("previous_hash", "00" * 32, r"previous\.hash\(\)"),
        ("p_o_w", bytes(7), "8 bytes, not 7"),
        ("p_o_w", 5, r"n\.to_bytes"),
    ],
)
def test_what_cannot_be_a_block_is_refused(field: str, value: object, message: str) -> None:
    block = Block(b"")
    with pytest.raises(LocalError, match=message):
        Block(**{"data": b"", field: value})
    with pytest.raises(LocalError, match=message):
        setattr(block, field, value)
    assert block == Block(b"")


def test_a_chain_keeps_what_leads_to_its_root() -> None:
    genesis = Block(b"genesis").mine(EASY)
    kept = BlockChain(genesis, EASY)
    one, two = chain(2, genesis)
    assert kept.root == genesis
    assert kept.append(two) is None, "its parent is not here"
    assert kept.append(one) == one
    assert kept.tip == two, "it was waiting"
    assert kept.blocks() == [genesis, one, two]
    assert kept.append(two) == two, "a program that tries it again, as the handout's would"
    assert [kept.append(known) for known in (genesis, one, two)] == [None] * 3
    assert kept.append(Block(b"another genesis").mine(EASY)) is None
    assert kept.append(Block(b"no work", two.hash())) is None
    longer = chain(3, genesis, b"longer")
    for block in longer:
        assert kept.append(block) == block
    assert kept.tip == longer[-1]
    assert len(kept) == 4


def test_the_steps_before_the_proof_of_work_have_chains_too() -> None:
    genesis = Block(b"genesis")
    kept = BlockChain(genesis)
    one = Block(b"one", genesis.hash())
    assert kept.append(one) == one
    with pytest.raises(LocalError, match="no parent"):
        BlockChain(Block(b"has a parent", bytes(range(32))))
    with pytest.raises(LocalError, match="does not meet the target"):
        BlockChain(Block(b"no work", p_o_w=bytes(8)))


class OwnBlock:
    """The class of a student who has done the handout's first step."""

    def __init__(self, data, previous):
        self.data = data
        self.previous_hash = previous

    def hash(self):
        return hashlib.sha256(self.data + self.previous_hash).digest()


def test_chains_and_miners_take_blocks_of_a_student_s_own_class() -> None:
    genesis = OwnBlock(b"genesis", bytes(32))
    kept = BlockChain(genesis)
    one = OwnBlock(b"one", genesis.hash())
    assert kept.append(one) is kept.tip is one
    assert kept.append(OwnBlock(b"another genesis", bytes(32))) is None
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", 0))
        other.settimeout(20)
        Miner("127.0.0.1", 5000, [other.getsockname()]).broadcast(one)
        assert Block.decode(other.recv(8192)) == Block(b"one", genesis.hash())


def test_a_miner_runs_hears_broadcasts_and_stops() -> None:
    ports = free_port(), free_port()
    miner = Miner("127.0.0.1", ports[0], [f"127.0.0.1:{ports[1]}"], target=EASY, mines=False)
    genesis = Block(b"genesis").mine(EASY)
    one, two = chain(2, genesis)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", ports[1]))
        other.settimeout(20)
        miner.broadcast(genesis)
        assert Block.decode(other.recv(8192)) == genesis, "before it runs, it only sends"

        def talk() -> None:
            try:
                other.settimeout(0.1)
                while len(miner.chain) < 2:  # It may not listen yet.
                    for block in (genesis, one):
                        other.sendto(block.encode(), ("127.0.0.1", ports[0]))
                    with contextlib.suppress(TimeoutError):
                        other.recv(8192)
                other.settimeout(20)
                miner.broadcast(two)
                while Block.decode(other.recv(8192)) != two:
                    pass
            finally:
                miner.stop()

        talking = threading.Thread(target=talk)
        talking.start()
        miner.run()
        talking.join()
    assert miner.chain == [genesis, one, two]


def test_a_broadcast_reaches_the_others_though_one_is_not_known_yet() -> None:
    block = Block(b"genesis").mine(EASY)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", 0))
        other.settimeout(20)
        miners = ["later.invalid", f"localhost:{other.getsockname()[1]}"]
        Miner("127.0.0.1", 5000, miners, parent_field="previous_hash").broadcast(block)
        datagram = other.recv(8192)
    assert Block.decode(datagram) == block
    assert list(json.loads(datagram)) == ["data", "previous_hash", "p_o_w"]


def test_other_miners_are_named_in_each_way_that_programs_have_them() -> None:
    block = Block(b"before the proof of work")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.1", 0))
        other.settimeout(20)
        host, port = other.getsockname()
        own = f"{host}:5000"
        for miners in (
            [(host, port)],
            [(host, str(port))],
            [f"{host}:{port}"],
            f"{own},{host}:{port}",
        ):
            Miner(host, "5000", miners).broadcast(block)
            assert Block.decode(other.recv(8192)) == block
        Miner(host, port, [(host, port)]).broadcast(block)
        other.setblocking(False)
        with pytest.raises(BlockingIOError):
            other.recv(8192)  # A miner is not one of the others.
    with pytest.raises(LocalError, match="a miner is HOST:PORT"):
        Miner(host, 5000, [(host, 70_000)])


def test_arguments_have_the_handout_s_names() -> None:
    genesis = Block(data=b"genesis", previous=bytes(32))
    one, two = (Block(data, genesis.hash()) for data in (b"one", b"two"))
    assert Block.decode(b=one.encode()) == one
    kept = BlockChain(genesis_block=genesis)
    assert (kept.append(new_block=one), kept.append(two)) == (one, two)
    Miner(host="127.0.0.1", port=5000, miners=[], genesis=False).broadcast(block=one)


# The handout's step "Concurrency".


@pytest.fixture
def other():
    """The socket of another miner."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as bound:
        bound.bind(("127.0.0.1", 0))
        bound.settimeout(40)
        yield bound


def test_miners_run_in_threads(other) -> None:
    threshold = gc.get_threshold()
    miners = [
        Miner("127.0.0.1", free_port(), [other.getsockname()], True, target=EASY) for _ in range(2)
    ]
    threads = [threading.Thread(target=each.run, daemon=True) for each in miners]
    senders = set()
    for thread in threads:
        thread.start()
    while len(senders) < len(miners):
        senders.add(other.recvfrom(8192)[1])
    for miner, thread in zip(miners, threads, strict=True):
        miner.stop()
        thread.join()
        assert miner.chain[0].previous_hash == bytes(32)
    assert gc.get_threshold() == threshold


def test_a_miner_that_is_stopped_before_its_thread_has_begun_ends() -> None:
    miner = Miner("127.0.0.1", free_port(), [], False)
    miner.stop()
    thread = threading.Thread(target=miner.run, daemon=True)
    thread.start()
    thread.join(40)
    assert not thread.is_alive()


def test_a_miner_in_a_thread_says_so_if_the_main_thread_does_not_wait() -> None:
    script = (
        "import threading; from nonsuch.faces.com402 import Miner;"
        f"threading.Thread(target=Miner('127.0.0.1', {free_port()}, [], True).run).start()"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, timeout=40)
    assert b"call join() on its thread" in done.stderr


def test_a_miner_runs_in_a_spawned_process(other) -> None:
    miner = Miner("127.0.0.1", free_port(), [other.getsockname()], True, target=EASY)
    process = multiprocessing.get_context("spawn").Process(target=miner.run, daemon=True)
    process.start()
    try:
        assert int.from_bytes(Block.decode(other.recv(8192)).hash(), "big") <= EASY
    finally:
        process.terminate()
        process.join()
    assert process.exitcode == (-signal.SIGTERM if sys.platform == "win32" else 0)  # A kill there.


def test_a_long_chain_can_be_passed_to_another_process() -> None:
    kept = BlockChain(Block(b"genesis"))
    for number in range(2000):
        kept.append(Block(b"%d" % number, kept.tip.hash()))
    parent = Block(b"comes late", kept.tip.hash())
    child = Block(b"comes early", parent.hash())
    kept.append(child)
    copy = pickle.loads(pickle.dumps(kept))
    assert copy.blocks() == kept.blocks()
    assert copy.append(parent) == parent
    assert copy.tip == child
