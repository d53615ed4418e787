"""Which miner has searched which nonces, as the pool's messages and facts show it."""

from __future__ import annotations

from collections import defaultdict

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import Hello, Lease, Welcome
from nonsuch.scenarios.base import Broken
from nonsuch.work.ranges import RangeSet
from nonsuch.work.shares import SHARES_EXPECTED


class AuditJudge:
    """Has the `audited` nonces of each job of "pool", and counts the audits `of_nodes`.

    The leases of a caught cheat are `voided`: those since its last passed audit, of open jobs.
    """

    def __init__(self) -> None:
        self.audited = defaultdict[str, RangeSet](RangeSet)
        self.voided: set[Lease] = set()
        self._lives: dict[str, int] = {}
        self._leases = defaultdict[str, dict[Lease, int]](dict)
        """By job: each lease, and the `life` of its miner."""
        self._unconfirmed: dict[str, list[Lease]] = {}
        """By a miner's address. `_unconfirmed_by_name` has the same lists."""
        self._unconfirmed_by_name = defaultdict[str, list[Lease]](list)
        self._finished: set[str] = set()
        self._node_jobs: set[str] = set()
        self.of_nodes = 0

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """Take a message of any node."""
        if isinstance(message, Hello):
            self._lives[name] = message.life
        elif name == "pool" and isinstance(message, Welcome):
            self._unconfirmed.pop(receiver, None)  # Facts of its last connection may still come.
        elif name == "pool" and isinstance(message, Lease):
            # LiteMiner's wire has no `life`, so the pool cannot know such a miner again.
            life = self._lives.get(receiver, 0) if message.share_bits else message.lease
            self._leases[message.job][message] = life
            # The pool hashes all nonces of the shortest leases of a trial itself.
            if not (message.stands_for and message.count <= SHARES_EXPECTED):
                self._unconfirmed.get(receiver, []).append(message)

    def hear(self, fact: object) -> None:
        """Take a fact of the pool. Raises `Broken` if a miner has audited its own shard."""
        if isinstance(fact, facts.MinerJoined):
            self._unconfirmed[fact.address] = self._unconfirmed_by_name[fact.miner] = []
        elif isinstance(fact, facts.JobAccepted) and fact.node:
            self._node_jobs.add(fact.job)
        elif isinstance(fact, facts.JobFinished):
            self._finished.add(fact.job)
        elif isinstance(fact, facts.Cheated):
            leases = self._unconfirmed.pop(fact.address, [])
            self.voided.update(lease for lease in leases if lease.job not in self._finished)
        elif isinstance(fact, facts.AuditPassed | facts.AuditFailed):
            self.audited[fact.job].add(fact.start, fact.stop)
            self.of_nodes += fact.job in self._node_jobs
            if isinstance(fact, facts.AuditPassed):
                self._unconfirmed_by_name[fact.miner].clear()
            sent = self._leases[fact.job].items()
            lives = {life for lease, life in sent if 0 <= fact.start - lease.start < lease.count}
            if fact.auditor != "the pool" and len(lives) == 1:
                raise Broken(f"a miner has audited its own shard: {fact}")

    def searched(self, job: str) -> RangeSet:
        """The nonces that were audited, or in a lease that is not voided."""
        leases = self._leases[job].keys() - self.voided
        nonces = (range(lease.start, lease.start + lease.count) for lease in leases)
        return RangeSet((*self.audited[job], *nonces))
