"""Gossip miners among malicious ones, with random faults for a minute.

A seed draws the network (datagrams may be lost, doubled, late or damaged), the miners, their
clocks, some cheats and the faults: crashes with and without loss of the disk, frozen processes,
partitions, a node that can reach only cheats, and nodes that get an address which no other knows.
Then all faults end, except that moved nodes stay where they are. Only one miner continues to mine,
and these must hold:

* all honest miners have the same tip;
* its branch has at least as much work as any that they knew when the faults ended;
* every core's own `check_invariants` held after every event.

At all times, each miner must search, and get the blocks of a better chain (`_stalled_miners`).

`stale_share` measures the same miners with no fault but lost datagrams.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial

from nonsuch.networks.gossip.facts import MiningPaused, PeerMisbehaves
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.scenarios.cheats import CHEATS, GossipCheat
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.node import Core
from nonsuch.scenarios.base import STREAMS, BaseStory, Broken, Scenario, random_clock
from nonsuch.sim.network import TORTURE, Conditions
from nonsuch.sim.world import Ranks, Told, World
from nonsuch.work.target import Target

MENDED_SECONDS = 120.0
"""After the faults, longest time until all agree, while only one of them mines. Equal branches need
its next block, which takes over a minute in one of 8,000 seeds."""

WAIT_SECONDS_MAX = 45.0
"""Longest wait without a fault: a silent peer is called after 5 s, a call fails after 10 s, and the
next one follows within 30 s."""

TARGET = Target.from_work(400)
HASH_RATE = 60.0
"""Hash rate of one honest miner. Three of them find a block in some two seconds."""

CHUNK_NONCES = 32
"""Nonces that are hashed together. A miner tries some dozens before the next block comes."""

CHEAT_BLOCK_SECONDS = 5.0

CONDITIONS: Mapping[str, Conditions] = {
    **STREAMS,
    "torture": TORTURE,
    "half": Conditions(loss=0.5, duplication=0.2, reordering=0.5, delay_seconds_mean=0.05),
}

MEASURED_SECONDS = 600.0
MEASURED_RATE = 400 / 15
"""Hash rate at which three miners find a block every five seconds, like the homework's."""


class GossipStory(BaseStory, frozen=True):
    """The result of a successful run."""

    height: int
    reorgs: int


def stale_share(loss: float, seeds: Iterable[int]) -> tuple[float, int]:
    """The share of blocks that are not in the final chain, and the number of blocks.

    Three miners mine for ten minutes with each seed. `loss` in [0, 1) is the probability that a
    datagram is lost.
    """
    beside = total = 0
    for seed in seeds:
        group = _HonestMiners(World(seed, Conditions(loss=loss)), ["a", "b", "c"], MEASURED_RATE)
        group.world.run(MEASURED_SECONDS)
        group.leave_one_mining()
        blocks = {entry.block.id for name in group.names for entry in group.miner(name).tree}
        total += len(blocks)
        beside += len(blocks) - group.miner("a").tree.height - 1
    return beside / total, total


class _HonestMiners:
    """Honest miners in a simulation. Each is a peer of all others and of `others`."""

    def __init__(
        self, world: World, names: Sequence[str], hash_rate: float, others: Sequence[str] = ()
    ) -> None:
        self.world = world
        self.names = list(names)
        self._others = list(others)
        # A hash depends on the contents alone. With the same genesis, all seeds would begin alike.
        genesis = f"genesis of seed {world.seed}".encode()
        for number, name in enumerate(names):
            settings = GossipSettings(
                name=name, target=TARGET, genesis=number == 0, genesis_data=genesis, calls=True
            )
            self.add(name, partial(Miner, settings), hash_rate * world.rng.uniform(0.7, 1.3))

    def add(self, name: str, factory: Callable[[], Core], hash_rate: float) -> None:
        """Add a machine that knows all others."""
        peers = [peer for peer in (*self.names, *self._others) if peer != name]
        self.world.add(
            name, factory, hash_rate=hash_rate, **PLAN.links(peers), **random_clock(self.world.rng)
        )

    def miner(self, name: str) -> Miner:
        return self.world.core_of(name, Miner)

    def have_same_tip(self) -> bool:
        tips = (self.miner(name).tree.tip for name in self.names)
        ids = {None if tip is None else tip.block.id for tip in tips}
        return len(ids) == 1 and None not in ids

    def leave_one_mining(self) -> None:
        """Let only one miner continue: equal branches are decided by its next block."""
        for name in self.names[1:]:
            self.world.set_hash_rate(name, 0)
        self.world.set_hash_rate(self.names[0], HASH_RATE)


class GossipScenario(Scenario[GossipStory]):
    """One run of the scenario."""

    network = "gossip"
    plan = PLAN
    conditions = CONDITIONS

    def __init__(self, seed: int) -> None:
        super().__init__(seed, Ranks(CHUNK_NONCES))
        rng = self.rng
        self.cheats = tuple(rng.sample(CHEATS, rng.choice([0, 0, 1, 1, 2, 3])))
        names = self.member_names(rng.randint(2, 5))
        self._group = _HonestMiners(self.world, names, HASH_RATE, self.cheats)
        for kind in self.cheats:
            self._group.add(kind, partial(self._create_cheat, kind), 0.0)

    def play(self) -> GossipStory:
        """See `Scenario`."""
        group = self._group
        self.bound_waits(self._stalled_miners, WAIT_SECONDS_MAX)
        self.run_faults()
        self.end_faults(group.names, self.cheats)
        group.leave_one_mining()
        most = max(self._chainwork_of(name) for name in group.names)
        self.wait_until(group.have_same_tip, MENDED_SECONDS, "the miners have different tips")
        if min(self._chainwork_of(name) for name in group.names) < most:
            raise Broken(f"a branch with more work, {most}, was lost: {self.progress()}")
        reorgs = max(group.miner(name).statistics().reorgs for name in group.names)
        height = group.miner(group.names[0]).tree.height
        self.note_incident(f"{len(group.names)} honest miners agree on block {height}")
        self.note_held("all honest miners reach the same tip", "no branch with more work is lost")
        return GossipStory(*self.story_fields(), height, reorgs)

    def hear(self, emitted: Told) -> None:
        """Report the cheats that are caught."""
        _, node, fact = emitted
        # Only this cheat makes invalid blocks. Others forward them, or a link damages theirs.
        if isinstance(fact, PeerMisbehaves) and fact.peer == "lazy":
            self.note_caught(node, fact.peer, fact.reason)

    def _create_cheat(self, kind: str) -> Core:
        rng = self.world.new_rng()
        return GossipCheat(kind, TARGET, CHEAT_BLOCK_SECONDS, rng, self._send_forgery)

    def _send_forgery(self) -> None:
        core, rng = self.world.core_of("spoofer", GossipCheat), self.world.rng
        target, source = rng.choice(self._group.names), rng.choice(self._group.names)
        data = rng.randbytes(40)
        if core.heard and rng.random() < 0.8:
            data = GossipWire().encode(rng.choice(core.heard))
        self.world.send_datagram("spoofer", target, data, source=source)

    def draw_fault(self) -> Callable[[], object]:
        """See `Scenario`."""
        rng, names = self.rng, self._group.names
        victim = rng.choice(names)
        seconds = rng.uniform(0.1, 15)
        keep_disk = rng.random() < 0.7
        faults: list[Callable[[], object]] = [
            partial(self.crash, victim, seconds, keep_disk=keep_disk),
            partial(self.freeze, victim, seconds),
            partial(self.partition, {victim}, (*names, *self.cheats), seconds),
            partial(self.partition, {victim}, names, seconds),  # Only cheats reach it.
            partial(self.world.set_hash_rate, victim, 5 * HASH_RATE),
        ]
        if victim != names[0]:  # If all had moved, none could find another.
            faults.append(partial(self.world.move, victim))
        return rng.choice(faults)

    def _stalled_miners(self) -> Iterator[str]:
        """Miners that do not search, and those that get no further on a chain with more work."""
        world, group = self.world, self._group
        for name in group.names:
            miner = group.miner(name)
            is_idle = miner.tree.tip and not miner.searches and world.in_touch(name)
            # A cheat that poses as a third-party miner can cause a pause; see `missed_blocks.py`.
            if is_idle and not (self.cheats and name in dict(self.facts_of(MiningPaused))):
                yield f"{name} does not search"
            for other in group.names:
                moved = world.network.has_moved(name) and world.network.has_moved(other)
                is_behind = self._chainwork_of(name) < self._chainwork_of(other)
                if is_behind and not moved and world.in_touch(name, other):
                    tree = group.miner(other).tree
                    chain = filter(tree.on_best, tree)
                    count = sum(entry.block.id in miner.tree for entry in chain)
                    yield f"{name} lacks the blocks of {other} after the first {count}"

    def _chainwork_of(self, name: str) -> int:
        tip = self._group.miner(name).tree.tip
        return 0 if tip is None else tip.chainwork

    def progress(self) -> dict[str, str]:
        """See `Scenario`."""
        return {name: repr(self._group.miner(name).tree.tip) for name in self._group.names}
