"""Browsers that mine for a pool. To the pool, each page is a miner like any other."""

from __future__ import annotations

import random
import secrets
import time
from collections.abc import Sized

from msgspec import structs

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import Hello
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.web.rows import Job
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.web.mining.engine import can_search
from nonsuch.web.mining.messages import TabState
from nonsuch.web.mining.tabs import MinerCore, Mining, Tab
from nonsuch.web.observations import observed_fact
from nonsuch.web.tables import whole

LEASE_SECONDS = 3.0
"""Length of the leases. Each one costs this server the same, and phones have many workers."""

RATE_GUESSED = 1_000_000.0
"""Hashes a second of one worker of a slow phone. The pool soon measures the true rate."""

JOBS_MAX = 16
"""Jobs whose searched nonces are counted: those that take turns now."""


class PoolTab(Tab):
    """A page that may mine for a pool."""

    def __init__(self, mining: Mining) -> None:
        super().__init__(mining)
        self._job = ""
        self._done = BoundedDict[str, int](JOBS_MAX)
        self._declined: Sized = ()

    def _create_miner(self, size: int) -> MinerCore:
        rate = RATE_GUESSED * size
        token, person, self.name = self._mining.token, self.person, self._wanted
        hello = Hello("miner", token=token, name=self.name, threads=size, rate=rate, person=person)
        rng = random.Random(secrets.randbits(64))
        miner = Miner(hello, rng, lease_seconds=LEASE_SECONDS, can_search=can_search)
        self._declined = miner.declined
        return miner

    def _on_miner_fact(self, fact: object) -> None:
        match fact:
            case facts.PoolReached() | facts.RelayReconnected():
                self._set_pool_state("reached")
            case facts.RelayCutOff():
                self._set_pool_state("refused", "the relay does not reach its upstream pool")
            case facts.Renamed(name=name):
                self.name = name
            case facts.ConnectionLost(why=why):
                self._set_pool_state("lost", why)
            case facts.ShardTaken(job=job):
                self._job = job
            case facts.Worked(job=job, start=start, stop=stop):
                self._done[job] = self._done.get(job, 0) + stop - start
            case _:
                pass
        self._mining.observe(observed_fact(fact, self.name, time.time()))

    def _page_state(self) -> TabState:
        feed = self._mining.feed
        row = None if feed is None else feed.picture.whole().get("jobs", {}).get(self._job)
        job = row if isinstance(row, Job) else Job(self._job)
        done, declined = whole(self._done.get(self._job, 0)), len(self._declined)
        return structs.replace(
            super()._page_state(), job=job.message, done=done, total=job.total, declined=declined
        )


class PoolMining(Mining):
    """Lets the pages of a dashboard mine for a pool."""

    kind = PoolTab
