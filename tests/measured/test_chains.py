"""The numbers of peers and gossip miners, against their disks, messages and processors."""

from __future__ import annotations

import asyncio
import hashlib
import math
from collections import Counter
from typing import NamedTuple

import pytest

from nonsuch.networks.gossip.messages import Announcement
from nonsuch.networks.gossip.statistics import GossipStatistics
from nonsuch.networks.gossip.statistics import NeighbourStatistics as GossipNeighbour
from nonsuch.networks.peer.block import Block, BlockForm, Header
from nonsuch.networks.peer.cli.requests import _status_text
from nonsuch.networks.peer.fleets.simulated import CoinSimulation
from nonsuch.networks.peer.messages import Heartbeat
from nonsuch.networks.peer.records import BlockKept, TransactionPooled
from nonsuch.networks.peer.statistics import NeighbourStatistics, PeerStatistics
from nonsuch.networks.peer.web import rows as peer_rows
from nonsuch.web import rows
from nonsuch.web.tables import whole
from tests.measured.outside import Compared, Outside, compare_machine, compare_share, roughly, soon
from tests.networks.peer.coins import verified_balances

RATES = [40, 30, 20, 10]


class Stored(NamedTuple):
    """A block that a node has written to its disk."""

    at: float
    node: str
    id: str
    parent: str
    nonce: int


class Disks:
    """The block tree on all disks, and each node's way through it by the longest-chain rule."""

    def __init__(self, stored: list[Stored], first_height: int, *, lower_wins: bool) -> None:
        """Of two equal branches, the first one stays, unless the `lower_wins` by its id."""
        self._lower_wins = lower_wins
        self.stored, self.first = stored, {}
        self.heights, self.tips, self.reorgs = {}, {}, []
        for block in stored:
            self.first.setdefault(block.id, block)
            self.heights[block.id] = self.heights.get(block.parent, first_height - 1) + 1
            self._adopt(block.at, block.node, block.id)

    def _adopt(self, at: float, name: str, block: str) -> None:
        before = self.tips.get(name, block)
        rivals = sorted([before, block]) if self._lower_wins else [before, block]
        self.tips[name] = max(rivals, key=self.heights.get)
        old, new = self.chain(before), self.chain(self.tips[name])
        if left := len(old - new):
            height = self.heights[self.tips[name]]
            self.reorgs.append((at, name, left, len(new - old), height - len(new - old), height))

    def chain(self, tip: str | None) -> set[str]:
        return {tip} | self.chain(self.first[tip].parent) if tip in self.first else set()

    def of(self, name: str) -> list[Stored]:
        return [block for block in self.stored if block.node == name]


def with_a_partition(monkeypatch, network: str, alone: str) -> Outside:
    """A node mines alone for a while, and then all agree again."""
    outside = Outside(monkeypatch, network, rate=RATES, interval=10, delay=0.2)
    outside.network.run(60)
    outside.network.cut(alone)
    for number in range(40 * (network == "peer")):  # A peer mines only with transactions.
        outside.network.transact(f"payment {number}")
    outside.network.run(60)
    outside.network.mend(alone)
    outside.network.run(100)
    outside.run_until(lambda: outside.now > max(s.ended or 0 for s in outside.searches()) + 3)
    return outside


def compare_page(compare: Compared, outside: Outside, disks: Disks, *, downloads=True) -> None:
    [tip] = set(disks.tips.values())
    best, nodes = disks.chain(tip), outside.table("nodes")
    totals = outside.table("block_totals")["totals"]
    compare(totals, blocks=len(disks.first), stale=len(disks.first) - len(best), undecided=0)
    for name, block in disks.first.items():
        row = outside.table("blocks")[name]
        times = [each.at - block.at for each in disks.stored if each.id == name]
        t50, t90 = (
            [*times, *[None] * len(nodes)][math.ceil(part * len(nodes)) - 1] for part in (0.5, 0.9)
        )
        compare(
            row, height=disks.heights[name], at=soon(block.at), nonce=whole(block.nonce), sent=None
        )
        compare(row, best=name in best, miner=block.node)
        compare(row, seen=len(times), t50=soon(t50), t90=soon(t90))
    assert disks.reorgs
    for row, (at, *reorg) in zip(outside.table("reorgs").values(), disks.reorgs, strict=True):
        names = ("node", "left", "joined", "fork_height", "height")
        compare(row, at=soon(at), **dict(zip(names, reorg, strict=True)))
        # The blocks of one download come in one message. Gossip miners have no downloads.
        together = (disks.heights[block.id] for block in disks.of(row.node) if block.at == at)
        compare(row, further=max(together) - row.height if downloads else 0)
    found = [block for block in disks.first.values() if disks.heights[block.id] > 0]
    mined = Counter(block.node for block in found)
    kept = Counter(block.node for block in found if block.id in best)
    rates = {name: outside.rate(outside.searches(name)) for name in nodes}
    for name, row in nodes.items():
        compare_machine(compare, outside, row)
        compare_share(compare, row, kept[name], kept.total())
        compare(row, height=disks.heights[tip], mined=mined[name])
        compare(row, share_expected=roughly(rates[name] / sum(rates.values())))
    compare.elsewhere(rows.Block, "own")  # Indices of transactions, no count.


def compare_standing(compare: Compared, disks: Disks, name: str, now) -> None:
    compare(now, height=disks.heights[disks.tips[name]], tip=disks.tips[name])
    compare(now, mined=sum(block.node == name for block in disks.first.values()))
    compare(now, reorgs=sum(reorg[1] == name for reorg in disks.reorgs))


def gossip_id(block: Announcement) -> str:
    return hashlib.sha256(block.data + block.previous + block.p_o_w).hexdigest()


def test_every_number_of_gossip_miners_is_counted_from_outside_too(monkeypatch) -> None:
    outside, compare = with_a_partition(monkeypatch, "gossip", "node-2"), Compared()
    stored = [
        Stored(at, name, gossip_id(block), block.previous.hex(), int.from_bytes(block.p_o_w))
        for at, name, _, block in outside.kept(Announcement)
    ]
    del outside._searches[0]  # The simulation speeds up the search for block 0.
    disks = Disks(stored, first_height=0, lower_wins=False)
    compare_page(compare, outside, disks, downloads=False)
    for name in disks.tips:
        miner, received = outside.world.core(name), outside.received(Announcement, name)
        now = miner.statistics()
        compare_standing(compare, disks, name, now)
        compare(now, blocks=len(disks.of(name)), peers=len(outside.peers[name]))
        waiting = {gossip_id(seen.what) for seen in received} - {each.id for each in disks.of(name)}
        compare(now, received=len(received), orphans=len(waiting), invalid=0, payloads=0)
        for other in miner.neighbours(outside.now):
            sent = [gossip_id(seen.what) for seen in received if seen.other == other.address]
            compare(other, height=disks.heights[sent[-1]] if sent else None)
    assert compare.missing(outside, GossipStatistics, GossipNeighbour) == []


def form_of(record: BlockKept) -> BlockForm:
    return Block(record.data, b"", 0).form


def test_every_number_of_peers_is_counted_from_outside_too(monkeypatch) -> None:
    outside, compare = with_a_partition(monkeypatch, "peer", "peer-2"), Compared()
    headers = [(seen, Header(form_of(seen.what).header)) for seen in outside.kept(BlockKept)]
    stored = [Stored(s.at, s.node, h.id.hex(), h.parent.hex(), h.nonce) for s, h in headers]
    disks = Disks(stored, first_height=1, lower_wins=True)
    compare_page(compare, outside, disks)
    for name in disks.tips:
        compare_peer(compare, outside, disks, name)
    # The tests of a followed transaction and of balances compare these.
    for kind in (peer_rows.Mempool, peer_rows.OwnTransaction, peer_rows.Balances):
        compare.elsewhere(kind, *kind.__struct_fields__)
    assert compare.missing(outside, PeerStatistics, NeighbourStatistics) == []


def test_the_balances_on_the_page_are_those_of_the_verifier(tmp_path) -> None:
    async def run():
        fleet = CoinSimulation(3, seed=1, speed=1, rate=20.0, recordings=tmp_path, control=True)
        await fleet.start()
        await fleet.cut("peer-3")
        fleet.advance(200)
        return fleet

    fleet = asyncio.run(run())
    rows = fleet.feed.picture.part.balances.rows
    assert rows["peer-1"].coins["Erika"] > rows["peer-3"].coins["Erika"]
    for node, row in rows.items():
        shown = {fleet._key_of(name): coins for name, coins in row.coins.items() if coins}
        assert shown == verified_balances(fleet.world.core(node).ledger)


def compare_peer(compare: Compared, outside: Outside, disks: Disks, name: str) -> None:
    peer, others = outside.world.core(name), list(outside.peers[name].values())
    now, height = peer.statistics(outside.now), disks.heights[disks.tips[name]]
    compare_standing(compare, disks, name, now)
    # The genesis block is on no disk, and counts like any other.
    work = outside.network._fleet.target.work
    compare(now, blocks=len(disks.of(name)) + 1, work=pytest.approx((height + 1) * work, rel=1e-3))
    pooled = [each for each in outside.world.records(name) if isinstance(each, TransactionPooled)]
    compare(now, waiting=len(pooled), accepted=len(outside.kept(TransactionPooled, name)))
    compare(now, refused=0, errors=0, dropped=outside.closed[name], seconds=outside.age(name))
    dialled = [other for other in others if other in outside.network._fleet._members[name].calls]
    compare(now, connections=len(others), peers=len(others), callers=len({*others} - {*dialled}))
    compare(now, neighbours=len({*dialled}), neighbours_reached=len({*dialled}))
    compare(now, discovered=0)  # No peer of this fleet has `--discover`.
    assert f" {len({*others})} of {len({*others})} neighbours " in _status_text(now)
    for other in peer.neighbours():
        beats = [
            seen.what for seen in outside.received(Heartbeat, name) if seen.other == other.name
        ]
        compare(other, height=beats[-1].height)


def test_a_peer_shows_a_rate_only_while_it_has_five_transactions(monkeypatch) -> None:
    outside = Outside(monkeypatch, "peer", nodes=1, traffic=False)
    [row] = outside.table("nodes").values()
    for number in range(5):
        assert row.searching is False
        outside.network.transact(f"payment {number}")
        outside.network.run(0.2)
    assert row.searching is True
    outside.run_until(lambda: row.mined == 1)
    outside.network.run(0.2)
    assert row.searching is False


def test_a_dead_miner_has_no_share_of_the_hash_rate(monkeypatch) -> None:
    outside = Outside(monkeypatch, "gossip", rate=RATES, interval=10)
    outside.network.run(60)
    outside.network.kill("node-1")
    outside.network.run(100)
    shares = [row["share_expected"] for row in outside.network.nodes()]
    assert shares == [None, *(pytest.approx(rate / 60) for rate in RATES[1:])]


def test_a_peer_that_another_has_dialled_counts_it_as_a_neighbour(monkeypatch) -> None:
    outside = Outside(monkeypatch, "peer", nodes=1, traffic=False)
    outside.network.add()
    outside.network.run(10)
    assert list(outside.peers["peer-1"].values()) == ["peer-2"]
    now = outside.world.core("peer-1").statistics(outside.now)
    assert (now.neighbours, now.callers) == (0, 1)
    assert " 1 of 1 neighbours " in _status_text(now)
