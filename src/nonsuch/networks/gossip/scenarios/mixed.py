"""Our miners in a network of third-party ones, with random faults for a minute.

A seed draws the miners of both kinds and their speeds, which of them makes the genesis, and the
faults. The others start late. Datagrams are lost, and both kinds get the faults of `faults.py`; a
third-party miner that crashes has lost its chain. Then all faults end, and these must hold:

* all miners end on one chain, and each searches for its next block;
* from then on, each miner's share of the blocks fits its share of the speed;
* each payload that ours have accepted is in the chain, and only once. There is one exception: a
  miner that continues without the beginning of a branch cannot know whether this has its
  payloads. Then it mines those again on which it has not seen six blocks of third-party miners.

A third-party miner stands still for good if it has missed a block that none of ours has. Its owner
must start it again, and so does this scenario. If ours report that they are apart, the scenario
follows their advice, and starts them with empty disks.

**At every moment** after all have joined, `MixedNetwork` judges what ours do to third-party miners.
It pauses from the first fault that ours cannot notice until all agree again: lost or overtaken
datagrams, a cut line, a slow disk, a late timer, a fault of a third-party miner.

A third-party miner that is alone never stands still. So ours break a rule if

* a block that they send leaves a third-party miner without a search at two checks in a row,
  which is certain after `STILL_SECONDS`. A run of old blocks, each the child of the one before,
  may take longer: after a long pause, it has all that were withheld;
* a branch that they send replaces more than `REPLACED_MAX` blocks of third-party miners.

These cases are excepted, since this wire has no way to ask a miner where it is:

* Ours may find a block just when a third-party miner has found one of the same height, or when that
  one was lost. Third-party miners stop each other in the same way.
* Two of ours may find blocks at almost the same time, and the older block may arrive last.
* One of ours may be killed or frozen in the milliseconds between old blocks and its new one.

Ours must search, also during faults, except for some seconds after a start or in a download.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from functools import partial
from typing import NamedTuple

from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import Payload
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.scenarios import judge
from nonsuch.networks.gossip.scenarios.third_party_models import FIELDS, BlockModel, MinerModel
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.third_party import LAST_PACE_SECONDS, PACE_SECONDS
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.base import WATCH_SECONDS, BaseStory, Broken, random_clock
from nonsuch.scenarios.block_shares import Share, is_share_likely
from nonsuch.scenarios.cores import RawBytesWire
from nonsuch.scenarios.faults import FaultScenario
from nonsuch.sim.conditions import LAN, Conditions
from nonsuch.sim.datagrams import Datagrams
from nonsuch.sim.world import Ranks, Told
from nonsuch.work.target import Target

TARGET = Target.from_work(100)
HASH_RATES = (10.0, 20.0, 40.0)
"""Each miner finds a block in 2.5 to 10 seconds."""

JOINED_SECONDS = 20.0
"""The latest time at which a miner starts."""

FOUND_SECONDS = 300.0
"""Longest time until all have a chain, and after the faults until all have the same one."""

STUCK_SECONDS = 60.0
"""Time after the faults until third-party miners that still lack blocks are started again."""

FAIR_BLOCKS = 200
"""Blocks by which the shares are compared with the speeds."""

PAYLOADS = 5
"""Payloads during the faults, and as many afterwards."""

CHUNK_NONCES = 32

CONDITIONS: Mapping[str, Conditions] = {
    "lan": LAN,
    "lossy": Conditions(delay_seconds_min=0.0005, delay_seconds_mean=0.002, loss=0.01),
}

STILL_SECONDS = 0.5
"""Time for old blocks that go before a new one, and for a block that is on its way."""

REPLACED_MAX = 5
"""Users of Bitcoin trust a block if it and its successors are six."""

APART = "a miner that is apart, and follows its advice"

UNNOTICED = ("partitions", "one-way partitions", "slow disks", "late timers")
"""Faults that lose or delay a block of ours after the decision to send it."""


class MinedBlock(NamedTuple):
    """A block, the miner that has made it, and when."""

    parent: bytes
    data: bytes
    miner: str
    seconds: float


class MixedGossipStory(BaseStory, frozen=True):
    """The result of a successful run.

    `shares` has the last blocks of each miner, and `chance` is the share of the third-party miners
    in the speed. `adopted` counts branches that ours have accepted without a beginning.
    """

    adopted: int
    shares: dict[str, int]
    chance: float


class MixedNetwork[S: BaseStory](FaultScenario[S]):
    """A network with up to `miners_max` miners of each kind, which judges ours.

    A scenario puts the ids of the blocks that it drops into `_lost`. `_judges` is false during
    faults that ours cannot notice. The `_steady` miner keeps its disk.
    """

    plan = PLAN
    faults_max = 6

    def __init__(self, seed: int, miners_max: int) -> None:
        super().__init__(seed, Ranks(CHUNK_NONCES))
        rng = self.rng
        self._ours = [f"ours-{number}" for number in range(rng.randint(1, miners_max))]
        self._theirs = [f"theirs-{number}" for number in range(rng.randint(1, miners_max))]
        self._all = [*self._ours, *self._theirs]
        self._rates = {name: rng.choice(HASH_RATES) for name in self._all}
        self._field, self._temporary = rng.choice(FIELDS), rng.random() < 0.5
        self._first = rng.choice(self._all)
        self._blocks: dict[bytes, MinedBlock] = {}
        self._lost: set[bytes] = set()
        self._steady, self.forgetful = self._ours[0], self._ours[1:]
        self._judges = True
        self._apart: set[str] = set()
        self._starts = Counter[str]()
        self._stopped_at: dict[str, float] = {}
        self._orphaned_at: dict[tuple[str, bytes], float] = {}
        self._last_read: dict[str, bytes] = {}
        self._run_ends_at: dict[str, float] = {}
        self._heard_of_theirs = defaultdict[str, set[bytes]](set)
        # A wait may begin just after one check, and end just before another.
        self.bound_waits(self._miners_we_stopped, STILL_SECONDS - 2 * WATCH_SECONDS)
        self.bound_waits(self._our_idle_miners, judge.STARTED_SECONDS + judge.DOWNLOAD_SECONDS)

    def _add_miner(self, name: str) -> None:
        peers = [peer for peer in self._all if peer != name]
        links = PLAN.links(peers)
        make = self._create_our_miner if name in self._ours else self._create_their_miner
        if name in self._theirs:
            links = {"datagrams": Datagrams(tuple(peers), RawBytesWire, self._temporary)}
        rate = self._rates[name]
        clock = random_clock(self.rng)
        self.world.add(name, partial(make, name), hash_rate=rate, **links, **clock)

    def _create_our_miner(self, name: str) -> Core:
        genesis = f"genesis of seed {self.seed}".encode()
        begins = name == self._first and not self._blocks
        self._starts[name] += 1
        return Miner(GossipSettings(name, TARGET, genesis=begins, genesis_data=genesis, calls=True))

    def _create_their_miner(self, name: str) -> Core:
        return MinerModel(
            name,
            TARGET,
            self.world.new_rng(),
            field=self._field,
            begins=name == self._first and not self._blocks,
            on_mined=partial(self._on_their_block_mined, name),
            on_read=partial(self._on_their_block_read, name),
        )

    def _on_their_block_mined(self, name: str, block: BlockModel) -> None:
        mined = MinedBlock(block.previous, block.data, name, self.world.seconds)
        self._on_mined(block.hash(), mined)

    def hear(self, report: Told) -> None:
        """See `Scenario`."""
        if isinstance(report.fact, facts.ApartFromMiners):
            self._apart.add(report.node)
        elif isinstance(report.fact, facts.BeginningMissing):
            self._apart.discard(report.node)
        if isinstance(fact := report.fact, facts.BlockAccepted):
            if fact.best and fact.peer in (*self._theirs, "strangers"):
                self._heard_of_theirs[report.node].add(bytes.fromhex(fact.block))
        elif isinstance(fact, facts.BlockMined):
            block, parent = bytes.fromhex(fact.block), bytes.fromhex(fact.parent)
            mined = MinedBlock(parent, fact.data.encode(), report.node, report.seconds)
            self._on_mined(block, mined)
            if fact.data.startswith("payload"):
                self.promises[report.node][block] = fact.data
                self._check_repetition(mined)

    def _check_repetition(self, mined: MinedBlock) -> None:
        """The miner must not repeat a payload if it has stored enough of their blocks on it."""
        heard = self._heard_of_theirs[mined.miner]
        stored, built = judge.hashed(self.world.records(mined.miner)), 0
        for block in reversed(self._chain_ids(mined.parent)):
            if self._blocks[block].data == mined.data and built > REPLACED_MAX:
                raise Broken(f"{mined.miner} repeats {mined.data!r}, below {built} of their blocks")
            built = built + (block in heard) if block in stored else 0

    def _on_mined(self, block: bytes, made: MinedBlock) -> None:
        self._blocks[block] = made

    def _tip_of(self, name: str) -> bytes:
        core = self.world.core(name)
        if isinstance(core, MinerModel):
            return core.tip if core.knows(core.tip) else b""
        assert isinstance(core, Miner)
        return b"" if core.tree.tip is None else core.tree.tip.block.id

    def _have_same_tip(self) -> bool:
        tips = {self._tip_of(name) for name in self._all}
        return len(tips) == 1 and b"" not in tips

    def progress(self) -> dict[str, str]:
        """See `Scenario`."""
        return {name: self._tip_of(name).hex()[:12] for name in self._all}

    # Random faults.

    def _agree_after_faults(self, seconds: float) -> None:
        """Let faults happen, and wait for consensus. Restart third-party miners that are stuck."""
        world, self.victims = self.world, self._all
        self.run_faults()
        self.end_faults()
        world.network.conditions = LAN
        # Even without a fault, a datagram may overtake its parent on the way to a restarted miner.
        for wait_seconds in (STUCK_SECONDS, seconds):
            if self._reach_same_tip(wait_seconds):
                return
            best = self._tip_of(self._steady)
            for name in self._theirs:
                if not world.core_of(name, MinerModel).knows(best):
                    world.restart(name)
        self.wait_until(self._have_same_tip, seconds, "the miners have different tips")

    def _reach_same_tip(self, seconds: float) -> bool:
        """Wait for consensus. If ours have reported that they are apart, do what they advise."""
        world = self.world
        world.run_until(lambda: self._have_same_tip() or bool(self._apart), seconds)
        if self._apart and not world.run_until(self._have_same_tip, STUCK_SECONDS):
            self.wait_until(self._may_ours_leave, seconds, "blocks are always on their way")
            self.note_situation(APART)
            for name in self._ours:
                self.crash(name, 0.0, keep_disk=False)
            world.run(world.seconds + WATCH_SECONDS)
            self.wait_until(
                lambda: all(map(self._tip_of, self._ours)), FOUND_SECONDS, "ours do not join"
            )
            world.run_until(self._have_same_tip, seconds)
        self._apart.clear()
        return self._have_same_tip()

    def _may_ours_leave(self) -> bool:
        """Without their stores, ours cannot start third-party miners that a tie has stopped."""
        return any(self.world.core_of(name, MinerModel).searches for name in self._theirs)

    def note_incident(self, text: str, fault: str = "") -> None:
        """See `Scenario`."""
        self._judges &= fault not in UNNOTICED
        super().note_incident(text, fault)

    def freeze(self, name: str, seconds: float) -> None:
        """See `Scenario`."""
        self.before_end(name)
        super().freeze(name, seconds)

    def before_end(self, name: str) -> None:
        """Old blocks may have left while the new one, and its report, wait for the disk."""
        if name in self.victims:
            unreported = self.world.unreported_facts(name)
            is_sending = any(isinstance(fact, facts.BlockMined) for fact in unreported)
            is_sending |= name in self._our_recent_senders(self.world.seconds)
            self._judges &= name in self._ours and not is_sending

    def open_work(self, name: str) -> str:
        """See `FaultScenario`."""
        if name in self._theirs:
            return ""
        statistics = self.world.core_of(name, Miner).statistics()
        return "a gap" if statistics.orphans else "waiting payloads" * bool(statistics.payloads)

    def check_restart(self, name: str) -> None:
        """See `FaultScenario`."""
        judge.check_promises(self.world, name, self.promises[name])

    # Checks at every moment.

    def _chain_ids(self, tip: bytes) -> list[bytes]:
        """The ids of all blocks that lead to this one, the first one first."""
        ids = []
        while tip in self._blocks:
            ids.append(tip)
            tip = self._blocks[tip].parent
        return ids[::-1]

    def _on_their_block_read(
        self, name: str, sender: str, read: BlockModel, before: bytes, stopped: bool
    ) -> None:
        """A third-party miner has read a block. Its tip was `before`; its search has `stopped`."""
        miner, now = self.world.core_of(name, MinerModel), self.world.seconds
        block = read.hash()
        # Our miner's report of its block may still wait for the disk.
        self._blocks.setdefault(block, MinedBlock(read.previous, read.data, sender, now))
        if now < self._orphaned_at.get((name, block), -math.inf) + PACE_SECONDS / 2:
            self._judges = False  # Its child has overtaken it, and is lost like a datagram.
        if not miner.knows(read.previous):
            self._orphaned_at[name, read.previous] = now
        if read.previous == self._last_read.get(name):
            self._run_ends_at[name] = now + 2 * LAST_PACE_SECONDS
        self._last_read[name] = block
        if miner.searches:
            self._stopped_at.pop(name, None)
        if not self._judges or sender not in self._ours:
            return
        if self._is_tie(block, miner.tip):
            self._stopped_at.pop(name, None)
        elif stopped:
            self._stopped_at[name] = now
        if read.previous != before:
            self._check_reorg_depth(name, before, miner.tip)

    def _our_recent_senders(self, since: float) -> set[str]:
        """Those of ours that may still have been sending a block at this time, or later."""
        recent = (made for made in self._blocks.values() if made.seconds > since - STILL_SECONDS)
        return {made.miner for made in recent if made.miner in self._ours}

    def _is_tie(self, block: bytes, tip: bytes) -> bool:
        """Whether both are equally high, and the block was made before the tip could be known."""
        is_unknown = tip in self._lost or (
            self.world.seconds < self._blocks[tip].seconds + STILL_SECONDS
        )
        is_rival = block != tip and is_unknown
        return is_rival and len(self._chain_ids(block)) == len(self._chain_ids(tip))

    def _miners_we_stopped(self) -> Iterator[str]:
        for name, since in self._stopped_at.items():
            is_in_run = self.world.seconds < self._run_ends_at.get(name, 0.0)
            if self._judges and not is_in_run and len(self._our_recent_senders(since)) < 2:
                yield f"{name} stands still since {since:.3f} s, stopped by a block from ours"

    def _our_idle_miners(self) -> Iterator[str]:
        for name in self._ours:
            miner = self.world.core_of(name, Miner)
            if not miner.searches and miner.tree.tip and self.world.in_touch(name):
                yield f"{name} does not search in its run {self._starts[name]}"

    def _check_reorg_depth(self, name: str, before: bytes, tip: bytes) -> None:
        left = {*self._chain_ids(before)} - {*self._chain_ids(tip)} if tip != before else set()
        replaced = sum(self._blocks[block].miner not in self._ours for block in left)
        if replaced > REPLACED_MAX:
            raise Broken(f"ours have replaced {replaced} blocks of third-party miners at {name}")


class MixedGossipScenario(MixedNetwork[MixedGossipStory]):
    """One run."""

    network = "gossip-published"
    conditions = CONDITIONS

    def __init__(self, seed: int) -> None:
        super().__init__(seed, miners_max=3)
        self._payloads: list[bytes] = []

    def play(self) -> MixedGossipStory:
        """See `Scenario`."""
        world, others = self.world, [name for name in self._all if name != self._first]
        self._judges = False
        for name in self._all:
            self._add_miner(name)
        for name in others:
            world.crash(name)
        self.wait_until(
            lambda: bool(self._tip_of(self._first)), FOUND_SECONDS, "there is no genesis"
        )
        for name in others:
            self.after(self.rng.uniform(0, JOINED_SECONDS), partial(world.restart, name))
        world.run(world.seconds + JOINED_SECONDS)
        self.wait_until(
            lambda: all(map(self._tip_of, self._all)), FOUND_SECONDS, "a miner has no chain"
        )
        self._judges = self._have_same_tip() and not world.network.conditions.loss
        self._submit_payloads()
        self._agree_after_faults(FOUND_SECONDS)
        world.run(world.seconds + STILL_SECONDS)  # Answers to an old tip may still be on their way.
        self._judges = True
        shares = self._check_block_shares()
        # A slow miner needs some time for its last payloads.
        self.wait_until(self._are_payloads_mined, FOUND_SECONDS, "payloads still wait")
        self._check_payloads()
        self.note_held("all miners reach the same tip", "no accepted payload is lost")
        adopted = self.count_facts(facts.BeginningMissing)
        chance = sum(self._rates[name] for name in self._theirs) / sum(self._rates.values())
        return MixedGossipStory(*self.story_fields(), adopted, shares, chance)

    def _check_block_shares(self) -> dict[str, int]:
        since = len(self._chain_ids(self._tip_of(self._steady)))
        self._submit_payloads()
        speed = sum(self._rates.values())
        seconds = FAIR_BLOCKS * TARGET.work / speed
        self.world.run(self.world.seconds + seconds)
        self.wait_until(self._have_same_tip, FOUND_SECONDS, "the miners part without any fault")
        blocks = self._chain_ids(self._tip_of(self._steady))[since:]
        counts = Counter(self._blocks[block].miner for block in blocks)
        for name in self._all:
            chances = (self._rates[name] / speed,) * len(blocks)
            if not is_share_likely(Share(name, counts[name], chances)):
                raise Broken(f"{name} has {counts[name]} of {len(blocks)} blocks: {self._rates}")
        return dict(counts)

    def _submit_payloads(self) -> None:
        first = len(self._payloads)
        self._payloads += [
            b"payload %d of seed %d" % (first + n, self.seed) for n in range(PAYLOADS)
        ]
        self._give_lines(first)

    def _give_lines(self, first: int = 0) -> None:
        for data in self._payloads[first:]:
            self.world.deliver(self._steady, Received(LOCAL, Payload(data, from_file=True)))

    def on_start(self, name: str) -> None:
        """The payloads are lines of a file, which the miner reads again."""
        super().on_start(name)
        if name == self._steady and self._payloads:
            world = self.world
            world.at_process(name, world.core(name), world.seconds, self._give_lines)

    def _are_payloads_mined(self) -> bool:
        miner = self.world.core_of(self._steady, Miner)
        return self._have_same_tip() and not miner.statistics().payloads

    def _check_payloads(self) -> None:
        chain = self._chain_ids(self._tip_of(self._steady))
        counts = Counter(self._blocks[block].data for block in chain)
        unsure = [name for name, _ in self.facts_of(facts.BeginningMissing)].count(self._steady)
        most = 1 + unsure
        wrong = {data: counts[data] for data in self._payloads if not 1 <= counts[data] <= most}
        if wrong:
            raise Broken(f"payloads are not in the chain once: {wrong}")
