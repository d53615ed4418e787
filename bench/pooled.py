"""Measure a peer with `--pool` and two miners beside a peer with two threads of its own.

    python3 dev.py bench pooled                 about eight minutes
    python3 dev.py bench pooled --seconds 5     shorter

A hash is useful if it would have given the peer a block, had it met the target. Counting blocks
would take hours, so the benchmark has two bounds that luck does not change. The lower one counts
only finished shards. It misses those that a block, or the renewal of the search with coins, cuts
short. The upper one counts all hashes of the miners, also audits and those during a revocation.
All hashes of the peer's own threads count. The pool and its miners are real processes.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from peer import report

import nonsuch
from nonsuch.cli import serving
from nonsuch.cli.access import Access
from nonsuch.fleets.localhost import hash_rate
from nonsuch.live.delegated_searches import DelegatedSearches
from nonsuch.live.driver import Node
from nonsuch.networks.peer import messages, records
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.pool.cli.requests import search_client
from nonsuch.networks.pool.messages import Status, Watch
from nonsuch.networks.pool.search_client import SearchClient
from nonsuch.node import LOCAL, Cancel, Received
from nonsuch.tally import COUNT_VARIABLE

THREADS = 2
ROUNDS = 7

BLOCK_SECONDS = 2

Samples = list[tuple[float, int]]


class CountingClient(SearchClient):
    """It notes the `hashes` that the pool knows of each job."""

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self.hashes: dict[str, int] = {}

    def on_local(self, message) -> None:
        if isinstance(message, Cancel):
            self.link.send(Watch(f"{self._prefix}{message.task}"))
        super().on_local(message)

    def take(self, message) -> None:
        if isinstance(message, Status) and not message.is_last:
            self.hashes[message.job] = message.done
        super().take(message)

    def _on_answer(self, answer) -> None:
        self.hashes[answer.job] = answer.hashes
        super()._on_answer(answer)


@contextlib.contextmanager
def counting_miner(pool: str):
    """A miner of one thread. Gives a growing list of times, each with its hashes so far."""
    command = sys.executable, "-m", "nonsuch", "miner", pool, "--threads", "1", "--json"
    environment, samples = os.environ | {COUNT_VARIABLE: "1"}, []

    def read() -> None:
        for fact in map(json.loads, miner.stdout):
            if fact["event"] == "hashes counted":
                samples.append((time.perf_counter(), fact["hashes"]))  # noqa: PERF401

    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE) as miner:
        (reader := threading.Thread(target=read)).start()
        try:
            yield samples
        finally:
            miner.terminate()
            reader.join()


def rate_of(samples: Samples) -> float:
    (began, before), *_, (ended, after) = samples
    return (after - before) / (ended - began)


async def mine(settings: PeerSettings, seconds: float, pool: str | None) -> Samples:
    usual, dial = search_client(Access.found(pool or "localhost"))
    client = CountingClient(usual.link.hello, random.Random())
    searches, samples = DelegatedSearches(client, dial) if pool else None, []

    def note(counted) -> None:
        if len(counted.searches) > 1:  # A search has just ended, so the counts are complete.
            hashes = sum(client.hashes.values()) if pool else counted.hashes
            samples.append((time.perf_counter(), hashes))

    def fill_mempool(node: Node) -> None:
        texts = map(str, range(0 if settings.coins else 2000))
        node.deliver(Received(LOCAL, messages.SubmitTransaction("abcd1234", one)) for one in texts)

    with tempfile.TemporaryDirectory() as folder:
        peer = Peer(settings, random.Random(), serving.origin_seconds())
        journal = serving.open_journal(Path(folder) / "journal", records, "peer")
        options = {"threads": THREADS, "pool": searches, "counted": note, "ready": fill_mempool}
        nodes = [Node(peer, journal=journal, **options)]
        if searches:
            nodes.append(Node(client, dial=dial, ready=searches.on_ready, local=searches.on_event))
        running = asyncio.gather(*(node.run() for node in nodes))
        while not (running.done() or (samples and samples[-1][0] > samples[0][0] + seconds)):
            await asyncio.wait([running], timeout=0.5)
        for node in nodes:
            node.stop()
        await running
    return samples


def one_round(settings: PeerSettings, seconds: float, pool: str, miners: list[Samples]):
    """The rate of the peer's threads, and the pool's two bounds as parts of it."""
    own = rate_of(asyncio.run(mine(settings, seconds, None)))
    pooled = asyncio.run(mine(settings, seconds, pool))
    during = ([one for one in miner if pooled[0][0] <= one[0] <= pooled[-1][0]] for miner in miners)
    return own, rate_of(pooled) / own, sum(map(rate_of, during)) / own


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--seconds", type=float, default=15.0)
    seconds = parser.parse_args().seconds
    target = nonsuch.Target.from_work(int(THREADS * BLOCK_SECONDS * hash_rate(double=False)))
    with nonsuch.LocalPool(0) as pool, contextlib.ExitStack() as stack:
        miners = [stack.enter_context(counting_miner(pool.address)) for _ in range(THREADS)]
        for coins in False, True:
            rules = {"target": target, "coins": coins, "block_seconds": BLOCK_SECONDS}
            settings = PeerSettings(**rules, pay_to=nonsuch.Wallet().address)
            rounds = [one_round(settings, seconds, pool.address, miners) for _ in range(ROUNDS)]
            own, least, most = map(statistics.median, zip(*rounds, strict=True))
            report(f"peer{' --coins' * coins}: two threads", f"{own / 1e6:.1f} MH/s", "")
            report("… two miners ÷ that, between", f"{least:.2f}, {most:.2f}", "≥ 0.85")


if __name__ == "__main__":
    main()
