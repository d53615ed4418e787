"""Compares the warnings of honest peers with what the simulator knows.

A peer names only one cause. So a cause requires any warning, and a warning requires its own cause.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.scenarios.judge import require
from nonsuch.networks.peer.scenarios.tips import TipHistory
from nonsuch.scenarios.base import BaseStory
from nonsuch.scenarios.faults import FaultScenario

WARN_SECONDS, WALLET_SECONDS = 25.0, 8.0
"""Longest time from a cause to a warning, and from a cut to a warning for a wallet that waits. The
manual promises 15 s and 3 s; the log takes 4 s more, and a bad network the rest."""

FRESH_SECONDS = 2.0
"""An answer counts for this long. Users ask each second."""

LINKED_SECONDS = 6.0
"""Two peers are linked if each has sent the other a heartbeat within this time."""

START_SECONDS = 9.0
"""For this long after its start, a peer must not trust a chain that it has not compared."""

_POOL = "pool", "relay", "pool-miner-1"


class HealthJudge:
    """The honest peers are those with `tips`. `names` also has the cheats."""

    def __init__[S: BaseStory](
        self, scenario: FaultScenario[S], tips: Mapping[str, TipHistory], names: list[str]
    ) -> None:
        self._scenario, self._world = scenario, scenario.world
        self._tips, self._names = tips, names
        self._logged: dict[str, str] = {}
        self._answered: dict[str, tuple[float, str]] = {}
        self._started_at: dict[str, float] = {}
        self._tip_at: dict[str, float] = {}
        self._least_claims: dict[str, int] = {}
        self._has_met: set[str] = set()
        self._heartbeats: dict[str, dict[str, float]] = {name: {} for name in tips}
        self._linked_max: dict[str, int] = {}

    def on_start(self, name: str) -> None:
        """An honest peer starts."""
        self._logged[name], self._started_at[name] = "", self._world.seconds
        self._least_claims.pop(name, None)
        self._has_met.discard(name)
        self._heartbeats[name], self._linked_max[name] = {}, 0

    def hear(self, name: str, fact: object) -> None:
        """An honest peer reports a fact."""
        if isinstance(fact, facts.HealthWarning | facts.HealthRestored):
            self._logged[name] = getattr(fact, "advice", "")
        elif isinstance(fact, facts.NeighbourLost):  # It cannot compare chains with that one.
            self._started_at[name] = -START_SECONDS
        elif isinstance(fact, facts.TipMoved):
            self._tip_at[name] = self._world.seconds
        elif isinstance(fact, facts.BlockAccepted) and not self._scenario.ahead_seconds:
            self._has_met.add(name)

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """Note the claims that a peer gets, and judge its first answers."""
        if isinstance(message, messages.Heartbeat):
            work = int.from_bytes(message.work)
            self._least_claims[receiver] = min(work, self._least_claims.get(receiver, work))
            if name in self._tips and receiver in self._tips:
                self._note_link(name, receiver)
        elif isinstance(message, messages.LookupAnswer) and receiver and name in self._tips:
            self._answered[name] = self._world.seconds, message.health
            peer, claim = self._world.core_of(name, Peer), self._least_claims.get(name, 0)
            is_new = self._world.seconds < self._started_at[name] + START_SECONDS
            if is_new and peer.links and not (message.health or self._scenario.ahead_seconds):
                require(peer.ledger.tip.chainwork >= claim, f"{name} trusts an outdated chain")

    def _note_link(self, name: str, receiver: str) -> None:
        """Count the peers that had their heartbeats in both directions before this one."""
        world, sent = self._world, self._heartbeats
        since = world.seconds - LINKED_SECONDS
        linked = (one for one, at in sent[name].items() if min(at, sent[one].get(name, 0)) > since)
        count = sum(world.in_touch(name, one) for one in linked)
        self._linked_max[name] = max(self._linked_max[name], count)
        sent[name][receiver] = world.seconds

    def _warnings(self) -> Iterator[tuple[str, str, str]]:
        """Each peer that runs, a reader, and the warning that this reader has."""
        for name in filter(self._world.in_touch, self._tips):
            yield name, "its log", self._logged[name]
            seconds, health = self._answered.get(name, (-FRESH_SECONDS, ""))
            if self._world.seconds < seconds + FRESH_SECONDS:
                yield name, "a wallet", health

    def missing_warnings(self) -> Iterator[str]:
        """The causes that a peer does not name at present."""
        for name, reader, warning in self._warnings():
            causes = self._sure_causes(name) if not warning else {}
            yield from (f"{name} hides from {reader} that {one}" for one in causes if causes[one])

    def hidden_cuts(self) -> Iterator[str]:
        """Those of them that a wallet must learn quickly."""
        return (one for one in self.missing_warnings() if one.endswith("wallet that it is alone"))

    def false_warnings(self) -> Iterator[str]:
        """The warnings that have no cause at present."""
        for name, reader, warning in self._warnings():
            causes = self._possible_causes(name) if warning else {}
            for words in (words for words in causes if words in warning and not causes[words]):
                yield f"{name} wrongly says {words!r} to {reader}"

    def _sure_causes(self, name: str) -> dict[str, bool]:
        world, peer = self._world, self._world.core_of(name, Peer)
        others = (one for one in self._names if one != name)
        is_cut_off = all(world.network.between(one, name) for one in others if world.in_touch(one))
        heard = sum(one != name and not world.network.between(one, name) for one in self._names)
        skew_seconds = min(self._skews(name)) * self._is_linked(name)
        return {
            "it is alone": is_cut_off and bool(peer.links or name in self._has_met),
            "it is in a minority": 2 * heard < self._linked_max[name],
            "its clock is wrong": skew_seconds > peer.ledger.terms.ahead_seconds_max,
            "no block comes": peer.settings.coins and self._intervals_without_block(name) > 12,
        }

    def _possible_causes(self, name: str) -> dict[str, bool]:
        """By the words of their warnings."""
        world, work = self._world, self._tips[name].tip.work
        has_cheats = len(self._names) > len(self._tips)
        pool = {*_POOL} & {*world.names} if f"{name}-client" in world.names else set()
        is_pool_away = bool(pool) and not world.in_touch(f"{name}-client", *pool)
        return {
            "behind:": has_cheats or any(one.tip.work > work for one in self._tips.values()),
            "is alone": not self._is_linked(name),
            "in a minority": has_cheats or not world.in_touch(*self._tips),
            "the wrong clock": max(self._skews(name)) > 0,
            "ahead of its clock": self._tips[name].tip.times[-1] > self._scenario.unix(name),
            "its pool": is_pool_away or (bool(pool) and "pool-cheat" in world.names),
            "too hard": self._intervals_without_block(name) > 11 and not is_pool_away,
        }

    def _is_linked(self, name: str) -> bool:
        def calls(one: str, other: str) -> bool:
            return other in self._world.core_of(one, Peer).links

        linked = (other for other in self._tips if calls(name, other) or calls(other, name))
        return any(self._world.in_touch(name, other) for other in linked)

    def _skews(self, name: str) -> list[float]:
        unix = self._scenario.unix
        return [abs(unix(name) - unix(other)) for other in self._names if other != name]

    def _intervals_without_block(self, name: str) -> float:
        seconds = self._world.seconds - self._tip_at.get(name, 0.0)
        return seconds / self._world.core_of(name, Peer).settings.block_seconds
