"""Which peers are still there: the pool checks from time to time when it last heard each of them.

`silence` says how long each kind of peer may be silent. A miner that is silent for longer loses its
leases and gets no others, and its rate does not count. It stays connected: it may come back, and
people can see that it is missing. A peer that is silent for `idle_seconds` is disconnected.
"""

from __future__ import annotations

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.server.leases import Leases
from nonsuch.networks.pool.server.profiles import MinerRecord
from nonsuch.networks.pool.server.roster import Peer
from nonsuch.networks.pool.server.state import State
from nonsuch.networks.pool.silence import idle_silence_seconds


class Presence:
    """Finds the peers that are silent for too long."""

    def __init__(self, pool: State, leases: Leases) -> None:
        self._pool = pool
        self._leases = leases

    def look(self, peer: Peer) -> float:
        """Act if this peer is silent for too long. Returns when to check again."""
        pool, settings, miner = self._pool, self._pool.settings, peer.miner
        now, heard_at = pool.now, peer.heard_at
        if miner is not None and miner.leases:
            frozen_at = max(heard_at, miner.busy_since) + settings.lease_seconds
            if now < frozen_at:
                self._leases.lose_overdue(miner)
                return frozen_at
            self._take_away(miner, now - heard_at)
            return heard_at + settings.idle_seconds
        late_at = (now if self._may_be_silent(peer) else heard_at) + settings.idle_seconds
        if now >= late_at:
            pool.drop(peer, f"silent for {settings.idle_seconds:g} s")
        elif miner is not None and miner.state != "silent":
            silent_at = heard_at + idle_silence_seconds(miner)
            if now < silent_at:
                return min(late_at, silent_at)
            self._call_silent(miner, now - heard_at)
        return late_at

    def _may_be_silent(self, peer: Peer) -> bool:
        """Whether it waits for an answer, or is a LiteMiner miner without work.

        The operating system finds out whether such a peer is still connected.
        """
        if peer.miner is not None:
            return not peer.miner.evidence and not peer.miner.leases
        return any(peer.number in job.watchers for job in self._pool.jobs.values())

    def _take_away(self, miner: MinerRecord, seconds: float) -> None:
        """Take all leases from a silent miner. One of LiteMiner's is disconnected."""
        if miner.evidence:
            self._call_silent(miner, seconds)
        allowed = f"{self._pool.settings.lease_seconds:g} s"
        self._leases.take_away(miner, "frozen", f"silent for {allowed} while it held leases")

    def _call_silent(self, miner: MinerRecord, seconds: float) -> None:
        roster = self._pool.roster
        roster.set_silent(miner, silent=True)
        miner.silent_since = self._pool.now - seconds
        self._pool.emit(facts.MinerSilent(miner.name, seconds, roster.silent, len(roster.miners)))

    def hear_again(self, miner: MinerRecord) -> None:
        """A silent miner has sent something."""
        roster, seconds = self._pool.roster, self._pool.now - miner.silent_since
        roster.set_silent(miner, silent=False)
        self._pool.emit(facts.MinerBack(miner.name, seconds, roster.silent, len(roster.miners)))
