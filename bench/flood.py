"""Measure how long a node lets a calm client wait while fifty others ask as much as they can.

    python3 dev.py bench flood             all nodes, about three minutes
    python3 dev.py bench flood pool        one: peer, peer-pickle, peer-text, pool, coordinator,
                                           keeper, bitcoin

Each node is a real process. The calm client connects once a second and waits for an answer: first
alone, then beside the others. They run in a process of their own. They read answers, but do not
wait for them, and connect again if the node disconnects them. They ask peers for a long chain. A
coordinator has no questions, so they send it invalid headers.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from multiprocessing import get_context
from pathlib import Path
from typing import NamedTuple, Protocol

from logs import wait_for_port
from peer import write_journal

from nonsuch.extras.bitcoin import messages as stratum
from nonsuch.extras.bitcoin.stratum import MinerWire
from nonsuch.live.journal import Journal
from nonsuch.networks.coordinator.header import HEADER_BYTES, Header
from nonsuch.networks.coordinator.wire import HeaderWire
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.dialects import ledger as dialect_records
from nonsuch.networks.peer.dialects import messages as dialect
from nonsuch.networks.peer.dialects.pickle import PickleClientWire
from nonsuch.networks.peer.dialects.text import TextClientWire
from nonsuch.networks.peer.original import next_proof
from nonsuch.networks.peer.original_chain import OriginalChain
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.networks.pool import messages as pool
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.networks.race import messages as race
from nonsuch.networks.race.wire import KeeperWire
from nonsuch.node import Persist
from nonsuch.work.target import Target

CLIENTS = 50
QUESTIONS = 10
"""Questions of the calm client, alone and beside the others."""

PAUSE_SECONDS = 1.0
PIECE_BYTES = 2**16
PATIENCE_SECONDS = 60.0
EASY = Target.from_bits(Target.from_work(4).bits)
BLOCKS = 4000
DATE = "2026-01-01 00:00:00.000000"
LINE = "  {:12}{:>12}{:>12}{:>12}{:>12}"


class Wire(Protocol):
    """A client's end of a connection."""

    def encode(self, message: object) -> bytes: ...

    def feed(self, data: bytes) -> list[object]: ...


class Service(NamedTuple):
    """A node, and how its clients ask."""

    command: Callable[[Path], list[str]]
    wire: Callable[[], Wire]
    hello: tuple[object, ...]
    question: object
    calm: object
    answer: type


def peer_command(folder: Path, *options: str) -> list[str]:
    (folder / "config").write_text("0\n")
    command = ["peer", "A", "0", str(folder / "config"), "--no-mine", *options]
    return [*command, "--journal", str(folder / "journal")]


def own_peer(folder: Path) -> list[str]:
    write_journal(folder / "journal", BLOCKS)
    return peer_command(folder, "--target", str(EASY.value))


def dialect_peer(name: str) -> Callable[[Path], list[str]]:
    """A peer whose whole chain is in one answer."""

    def command(folder: Path) -> list[str]:
        chain = OriginalChain(name, DATE)
        proofs: dict[int, int] = {}
        while chain.height < BLOCKS and chain.has_room:
            last = chain.tip.proof
            proofs[last] = proofs.get(last) or next_proof(last)
            said = [(f"tx|abcd1234|{chain.height} {each}", DATE) for each in range(5)]
            chain.append(chain.next_block(said, proofs[last], DATE))
        journal = Journal(
            folder / "journal", dialect_records.encode_record, dialect_records.decode_record
        )
        journal.commit(
            Persist(dialect_records.block_subject(block.index), dialect_records.ChainBlock(block))
            for block in chain.blocks
        )
        journal.close()
        return peer_command(folder, "--dialect", name)

    return command


SERVICES = {
    "peer": Service(
        own_peer,
        lambda: PeerWire(dialled=True),
        (messages.Hello("client"),),
        messages.AskChain(0, messages.CHAIN_BLOCKS_MAX),
        messages.AskStatus(),
        messages.Status,
    ),
    "peer-pickle": Service(
        dialect_peer("pickle"),
        PickleClientWire,
        (),
        dialect.GetChain(),
        dialect.GetProof(),
        dialect.Proof,
    ),
    "peer-text": Service(
        dialect_peer("text"),
        TextClientWire,
        (),
        dialect.GetChain(),
        dialect.GetProof(),
        dialect.Proof,
    ),
    "pool": Service(
        lambda folder: ["pool", "--insecure", "--port", "0", "--journal", str(folder / "journal")],
        lambda: PoolWire(accepts_puzzles=True),
        (pool.Hello("client"),),
        pool.Ask(),
        pool.Ask(),
        pool.Report,
    ),
    "coordinator": Service(
        lambda folder: ["coordinator", "--port", "0", "--journal", str(folder / "journal")],
        HeaderWire,
        (),
        Header(bytes(HEADER_BYTES)),
        None,
        Header,
    ),
    "keeper": Service(
        lambda folder: ["race", "keeper", "--port", "0", "--ledger", str(folder / "ledger.json")],
        lambda: KeeperWire(dialled=True),
        (race.Hello("bench", 2),),
        race.Join(0),
        race.Join(0),
        race.Joined,
    ),
    "bitcoin": Service(
        lambda folder: ["bitcoin", "--headless", "--port", "0", "--data", str(folder / "data")],
        lambda: MinerWire("127.0.0.1"),
        (stratum.Subscribe(b"1", "bench"),),
        stratum.Authorize(b"2", "alice", "x"),
        stratum.Authorize(b"2", "alice", "x"),
        stratum.Notify,
    ),
}


@contextlib.contextmanager
def running(service: Service, folder: Path) -> Iterator[int]:
    """The port of a running node."""
    command = [sys.executable, "-m", "nonsuch", *service.command(folder), "--json"]
    log = folder / "log"
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output)
    try:
        yield wait_for_port(process, log)
    finally:
        process.kill()
        process.wait()


def ask(service: Service, port: int) -> float:
    """Seconds from the first attempt to connect until the answer is complete."""
    began = time.perf_counter()
    until = began + PATIENCE_SECONDS
    while time.perf_counter() < until:
        wire = service.wire()
        with (
            contextlib.suppress(OSError),
            socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS) as client,
        ):
            client.sendall(b"".join(map(wire.encode, (*service.hello, service.calm))))
            while data := client.recv(2**18):
                if any(isinstance(each, service.answer) for each in wire.feed(data)):
                    return time.perf_counter() - began
    return PATIENCE_SECONDS


class Busy(asyncio.Protocol):
    """A client that asks as much as its connection takes, and reads all answers."""

    def __init__(self, hello: bytes, questions: bytes) -> None:
        self.hello = hello
        self.questions = questions
        self.may_write = True
        self.lost = asyncio.Event()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        transport.write(self.hello)
        self._say()

    def _say(self) -> None:
        if self.may_write and not self.transport.is_closing():
            self.transport.write(self.questions)
            asyncio.get_running_loop().call_soon(self._say)

    def pause_writing(self) -> None:
        self.may_write = False

    def resume_writing(self) -> None:
        self.may_write = True
        self._say()

    def connection_lost(self, _error: Exception | None) -> None:
        self.lost.set()


def flood(name: str, port: int) -> None:
    """Fifty busy clients, until this process is ended."""
    service = SERVICES[name]
    hello = b"".join(map(service.wire().encode, service.hello))
    question = service.wire().encode(service.question)
    questions = question * (PIECE_BYTES // len(question))

    async def client() -> None:
        loop = asyncio.get_running_loop()
        while True:
            with contextlib.suppress(OSError):
                _, busy = await loop.create_connection(
                    lambda: Busy(hello, questions), "127.0.0.1", port
                )
                await busy.lost.wait()
            await asyncio.sleep(0.01)

    async def clients() -> None:
        await asyncio.gather(*(client() for _ in range(CLIENTS)))

    asyncio.run(clients())


def waits(service: Service, port: int) -> list[float]:
    """What a calm client waits for each of its questions."""
    found = []
    for _ in range(QUESTIONS):
        found.append(ask(service, port))
        time.sleep(max(0.0, PAUSE_SECONDS - found[-1]))
    return found


def measure(name: str) -> None:
    service = SERVICES[name]
    with tempfile.TemporaryDirectory() as folder, running(service, Path(folder)) as port:
        alone = waits(service, port)
        others = get_context("spawn").Process(target=flood, args=(name, port), daemon=True)
        others.start()
        time.sleep(3 * PAUSE_SECONDS)  # Until all of them ask.
        beside = waits(service, port)
        others.kill()
        others.join()
    shown = (statistics.median(alone), max(alone), statistics.median(beside), max(beside))
    print(LINE.format(name, *(f"{1000 * each:,.0f} ms" for each in shown)), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else "")
    parser.add_argument("nodes", nargs="*", choices=[[], *SERVICES], default=[])
    print(LINE.format("", "alone", "longest", f"{CLIENTS} others", "longest"))
    for name in parser.parse_args().nodes or SERVICES:
        measure(name)


if __name__ == "__main__":
    main()
