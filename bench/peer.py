"""Measure peers on this machine: real processes, real sockets, real journals.

python3 dev.py bench peer                all of it, a minute
python3 dev.py bench peer sync           one part: sync, store, heartbeat, local
"""

from __future__ import annotations

import argparse
import asyncio
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec
from logs import wait_for, wait_for_port
from proxy import start_proxy

from nonsuch import LocalPeers, Wallet
from nonsuch.live.journal import Journal
from nonsuch.networks.peer.block import Template, Transaction, genesis_block
from nonsuch.networks.peer.records import (
    CHAIN_SUBJECT,
    BlockKept,
    decode_record,
    encode_record,
    transaction_subject,
)
from nonsuch.node import Persist
from nonsuch.work.target import Target

EASY = Target.from_bits(Target.from_work(4).bits)
BLOCKS = 10_000
STORED_BLOCKS = 100_000
ROUNDS = 3
WORDS = [
    "pay",
    "Ann",
    "Bob",
    "Čeněk",
    "seven",
    "eleven",
    "12.50",
    "AUD",
    "for",
    "lunch",
    "and",
    "thanks,",
]
SENDERS = [f"abcd{number:04}" for number in range(100)]
BEATS = 20
BEAT_SECONDS = 0.5
BEGINS = 1_600_000_000
LINE = "  {:58}{:>16}   {}"


def report(what: str, measured: str, wanted: str) -> None:
    print(LINE.format(what, measured, wanted), flush=True)


def write_journal(path: Path, count: int) -> None:
    """Write a chain of `count` blocks, each in its own row, as if they had come one by one."""
    journal = Journal(path, encode_record, decode_record)
    journal.commit(kept(count))
    journal.close()


def kept(count: int) -> Iterator[Persist]:
    """The effects of a peer for `count` blocks: keep each, and delete its waiting transactions."""
    rng = random.Random(1)
    parent = genesis_block("nonsuch", EASY)
    for height in range(1, count + 1):
        when = BEGINS + 10 * height
        transactions = [said(rng, when * 10**6 + number) for number in range(5)]
        template = Template(parent.id, transactions, when, EASY.bits)
        nonce = next(n for n in range(2**16) if EASY.admits(template.header(n).rank))
        parent = template.block(nonce)
        yield Persist(CHAIN_SUBJECT, BlockKept.of(parent))
        yield Persist(transaction_subject(transactions[0].key), None, replaces=True)


def said(rng: random.Random, timestamp: int) -> Transaction:
    """A transaction of the usual length: up to seventy characters, 35 on average."""
    length = round(rng.triangular(4, 70, 31))
    words = " ".join(rng.choices(WORDS, k=1 + length // 4))
    return Transaction(rng.choice(SENDERS), words[:length].strip(), timestamp)


def processor_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


class PeerProcess:
    """`nonsuch peer` on a free port, with at most one neighbour."""

    def __init__(
        self, folder: Path, name: str, journal: Path, neighbour: int | None, *options: str
    ) -> None:
        config = folder / f"{name}.config"
        config.write_text("0\n" if neighbour is None else f"1\nother {neighbour}\n")
        command = [sys.executable, "-m", "nonsuch", "peer", name, "0", str(config), "--json"]
        command += ["--journal", str(journal), "--target", str(EASY.value), "--no-mine"]
        command += ["--heartbeat-seconds", str(BEAT_SECONDS), *options]
        self.log = folder / f"{name}.log"
        with self.log.open("wb") as file:
            self.process = subprocess.Popen(command, stdout=file, stdin=subprocess.DEVNULL)
        self.began = time.perf_counter()
        self.port = wait_for_port(self.process, self.log)

    def wait_for(self, event: str) -> dict[str, object]:
        return wait_for(event, self.process, self.log)

    @property
    def resident_bytes(self) -> int:
        pages = int(Path(f"/proc/{self.process.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE")

    @property
    def processor_seconds(self) -> float:
        return processor_seconds(self.process.pid)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(20)


async def sync() -> None:
    """An empty peer gets another peer's chain, checks it and writes it to disk."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        journal = folder / "full.journal"
        write_journal(journal, BLOCKS)
        full = PeerProcess(folder, "full", journal, None)
        opened = time.perf_counter() - full.began
        times = []
        for number in range(ROUNDS):
            empty = PeerProcess(folder, f"empty{number}", folder / f"{number}.journal", full.port)
            fact = empty.wait_for("synchronised")
            times.append(time.perf_counter() - empty.began)
            assert fact["height"] == BLOCKS, fact
            empty.stop()
        full.stop()
    report(
        f"{BLOCKS:,} blocks, start to synchronised", f"{statistics.median(times):.2f} s", "≤ 5 s"
    )
    report("… opened from a journal, start to listening", f"{opened:.2f} s", "")


class Opened(msgspec.Struct, frozen=True):
    """Time and memory for opening a journal, until the peer listens."""

    seconds: float
    processor_seconds: float
    resident_bytes: float

    @classmethod
    def median(cls, folder: Path, journal: Path) -> Opened:
        """The medians of several processes, one after another."""
        return cls.of([cls.once(folder, journal) for _ in range(ROUNDS)])

    @classmethod
    def of(cls, each: list[Opened]) -> Opened:
        names = cls.__struct_fields__
        return cls(*(statistics.median(getattr(one, name) for one in each) for name in names))

    @classmethod
    def once(cls, folder: Path, journal: Path) -> Opened:
        peer = PeerProcess(folder, "opened", journal, None)
        seconds = time.perf_counter() - peer.began
        opened = cls(seconds, peer.processor_seconds, peer.resident_bytes)
        peer.stop()
        return opened


async def store() -> None:
    """A peer opens a long chain from its journal, and checks each block again."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        journal = folder / "full.journal"
        write_journal(journal, STORED_BLOCKS)
        none = Opened.median(folder, folder / "empty.journal")
        full = Opened.median(folder, journal)
    report(
        f"{STORED_BLOCKS:,} blocks opened (less the start of an empty peer)",
        f"{full.seconds - none.seconds:.2f} s",
        "≤ 2 s",
    )
    seconds = full.processor_seconds - none.processor_seconds
    report("… processor time", f"{seconds:.2f} s", "")
    report("… the start of an empty peer", f"{none.seconds:.2f} s", "")
    each = (full.resident_bytes - none.resident_bytes) / STORED_BLOCKS
    report("memory of the process per block", f"{each:,.0f} B", "≤ 1,024 B")


async def heartbeat() -> None:
    """The traffic between two peers with the same chain, in both directions."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        journal = folder / "full.journal"
        write_journal(journal, 100)
        full = PeerProcess(folder, "full", journal, None)
        passed = bytearray()
        port = await start_proxy(full.port, passed.extend, passed.extend)
        other = await asyncio.to_thread(
            PeerProcess, folder, "other", folder / "other.journal", port
        )
        await asyncio.to_thread(other.wait_for, "synchronised")
        await asyncio.sleep(2)
        before = len(passed)
        await asyncio.sleep(BEATS * BEAT_SECONDS)
        each = (len(passed) - before) / BEATS
        other.stop()
        full.stop()
    report("heartbeat of a pair in step, both directions", f"{each:.0f} bytes", "≤ 1,024")


def double_spend_by_luck(peers: LocalPeers, payer: Wallet) -> None:
    peers[2].wait_for_height(1)
    peers.wait_for_consensus()
    peers[2].cut()
    peers[0].pay(payer, Wallet(), 50).wait()
    peers[2].pay(payer, Wallet(), 50).wait()
    peers[2].mend()
    peers.wait_for_consensus()


def double_spend_on_demand(peers: LocalPeers, payer: Wallet) -> None:
    peers[0].mine(1)
    peers.sync()
    peers[2].cut()
    peers[0].pay(payer, Wallet(), 50)
    peers[2].pay(payer, Wallet(), 50)
    peers[0].mine(1)
    peers[2].mine(2)
    peers[2].mend()
    peers.sync()


def thousand_blocks(peers: LocalPeers, _payer: Wallet) -> None:
    peers[0].mine(1000)
    peers.sync()


def cost_of(test, *, mine: bool) -> tuple[float, float, float]:
    """Processor time of all processes for the starts and for the test, and the test's real time."""
    payer, own = Wallet(), time.process_time()
    with LocalPeers(3, pay_to=payer, mine=mine) as peers:

        def spent() -> float:
            return time.process_time() - own + sum(processor_seconds(peer.pid) for peer in peers)

        starts, began = spent(), time.perf_counter()
        test(peers, payer)
        return starts, spent() - starts, time.perf_counter() - began


async def local() -> None:
    """A test on three `LocalPeers` with coins, beyond their starts."""
    tests = {
        "a double spend, with peers that mine": (double_spend_by_luck, True, ""),
        "a double spend, with blocks on demand": (double_spend_on_demand, False, "≤ 1 s"),
        "1,000 blocks on demand": (thousand_blocks, False, ""),
    }
    for name, (test, mine, goal) in tests.items():
        rounds = [cost_of(test, mine=mine) for _ in range(ROUNDS)]
        starts, spent, real = map(statistics.median, zip(*rounds, strict=True))
        report(f"{name}: processor time", f"{spent:.2f} s", goal)
        report("… real time", f"{real:.2f} s", "")
        report("… processor time of the starts", f"{starts:.2f} s", "")


PARTS = {"sync": sync, "store": store, "heartbeat": heartbeat, "local": local}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n")[0])
    parser.add_argument("parts", nargs="*", choices=[[], *PARTS], help="default: all")
    for name in parser.parse_args().parts or list(PARTS):
        print(f"{name}: {PARTS[name].__doc__}")
        asyncio.run(PARTS[name]())


if __name__ == "__main__":
    main()
