"""Measure a peer with `--pool` and two miners beside a peer with two threads of its own.

    python3 dev.py bench pooled                 about eight minutes
    python3 dev.py bench pooled --seconds 10    shorter

A hash is useful if it lies before the nonce of a block in its search. The rate is these hashes
divided by the time from the peer's request to the answer, so luck does not change it. With coins,
the peer renews its search each second. Only the searches that find a block count, which are the
shorter ones, so that row understates the pool. The pool and its miners are real processes.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import statistics
import tempfile
from pathlib import Path

from peer import report

import nonsuch
from nonsuch.cli import serving
from nonsuch.cli.access import Access
from nonsuch.fleets.localhost import hash_rate
from nonsuch.live.delegated_searches import DelegatedSearches
from nonsuch.networks.peer import messages, records
from nonsuch.networks.peer.coins.keys import Wallet
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.pool.cli.requests import search_client
from nonsuch.node import LOCAL, Received, Search, Searched

THREADS = 2
BLOCK_SECONDS = 2
ROUNDS = 4


class TimedPeer(Peer):
    """A peer that notes the hashes and the seconds of each search that finds a block."""

    def __init__(self, settings: PeerSettings) -> None:
        super().__init__(settings, random.Random(), serving.origin_seconds())
        self.found: list[tuple[int, float]] = []

    def do(self, *effects) -> None:
        super().do(*effects)
        if isinstance(effects[0], Search):
            self.first_nonce, self.asked_at = effects[0].nonces.start, self.now

    def on_searched(self, event: Searched) -> None:
        self.found.append((event.stop - self.first_nonce, self.now - self.asked_at))
        super().on_searched(event)


def useful_rate(settings: PeerSettings, seconds: float, pool: str | None) -> float:
    peer = TimedPeer(settings)

    async def mine(node) -> None:
        texts = map(str, range(0 if settings.coins else 2000))
        node.deliver(Received(LOCAL, messages.SubmitTransaction("abcd1234", one)) for one in texts)
        await asyncio.sleep(seconds)
        while len(peer.found) < 3:
            await asyncio.sleep(1)
        node.stop()

    searches = pool and DelegatedSearches(*search_client(Access.found(pool)))
    with tempfile.TemporaryDirectory() as folder:
        journal = serving.open_journal(Path(folder) / "journal", records, "peer")
        serving.Service(peer, id, mine, journal=journal, threads=THREADS, pool=searches).run()
    hashes, times = zip(*peer.found[1:], strict=True)  # The first search may compile.
    return sum(hashes) / sum(times)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--seconds", type=float, default=30.0)
    seconds = parser.parse_args().seconds
    target = nonsuch.Target.from_work(int(THREADS * BLOCK_SECONDS * hash_rate(double=False)))
    coins = {"coins": True, "pay_to": Wallet(bytes(32)).address, "block_seconds": BLOCK_SECONDS}
    with nonsuch.LocalPool(THREADS, threads=1) as pool:
        for name, rule in {"peer": {}, "peer --coins": coins}.items():
            settings = PeerSettings(target=target, **rule)
            rounds = [
                [useful_rate(settings, seconds, address) for address in (None, pool.address)]
                for _ in range(ROUNDS)
            ]
            own = statistics.median(own for own, _ in rounds)
            ratios = sorted(pooled / own for own, pooled in rounds)
            report(f"{name}: two threads", f"{own / 1e6:.1f} MH/s", "")
            spread = f"({ratios[0]:.2f} to {ratios[-1]:.2f})"
            report(f"… two miners ÷ that {spread}", f"{statistics.median(ratios):.2f}", "≥ 0.85")


if __name__ == "__main__":
    main()
