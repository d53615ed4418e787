"""Gossip miners among malicious ones, with random faults for a minute.

A seed draws the network (datagrams may be lost, doubled, late or damaged), the miners, their
features and some cheats. Each miner has a user who gives it payloads. Besides the faults of
`faults.py`, a miner may reach only cheats, become faster, or get an address which no other knows.
Then all faults end, except that moved miners stay where they are. Only one miner continues to mine,
and these must hold (`judge.py`):

* all honest miners have the same tip, also after a restart, and each block of its chain has work;
* that chain is at least as long as any that they had stored when the faults ended;
* each payload is in the chain or in its miner's queue, and only once. A restart may lose only a
  payload that was typed and has no block yet. Before a restart, the user may move the file, or
  write a new one that begins with the same line.

Miners that have only their files to mine all continue, and must agree without a further block.
Without cheats, no miner may say that it is apart from third-party miners, also after a long cut.

At all times, a block becomes a miner's tip exactly if its branch is longer. A payload that was
sent or reported as mined is on the disk. Each miner must get the blocks of a better chain. It must
search for one block, unless it has just started or was shown work to wait for: no lie stops it.

`stale_share` measures the same miners with no fault but lost datagrams.
"""

from __future__ import annotations

import itertools
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial

from msgspec.structs import replace

from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import (
    DATA_BYTES_MAX,
    ROOT,
    Announcement,
    FileEnd,
    FileStart,
    Payload,
)
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.scenarios import judge
from nonsuch.networks.gossip.scenarios.cheats import (
    CHEATS,
    MINING_CHEATS,
    GossipCheat,
    HeightLiar,
    mine,
)
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.node import LOCAL, Cancel, Core, Effect, Received, Search
from nonsuch.scenarios.base import STREAMS, BaseStory, Broken, random_clock
from nonsuch.scenarios.faults import Fault, FaultScenario
from nonsuch.sim.access import AccessLink
from nonsuch.sim.machine import Write
from nonsuch.sim.network import TORTURE, Conditions
from nonsuch.sim.world import Ranks, Told, World
from nonsuch.work.target import Target

MENDED_SECONDS = 120.0
"""After the faults, longest time until all agree, while only one of them mines. Equal branches need
its next block, which takes over a minute in one of 8,000 seeds."""

WAIT_SECONDS_MAX = 45.0
"""Longest wait without a fault: a silent peer is called after 5 s, a call fails after 10 s, and the
next one follows within 30 s."""

IDLE_SECONDS_MAX = 1.0
"""Longest time without a search, and without a reason."""

FILE_LINES, TYPED_SECONDS = 5, 10.0
"""A user has a file with this many payloads, or types one after this mean time."""

LONG_CUT_SECONDS = 70.0
"""In every tenth seed. After a minute without echoes, a miner no longer knows a peer's program."""

CASE_SECONDS, FORK_BEGIN_SECONDS, FORK_SECONDS = 7.5, 3.0, 3.5
"""The length of a tiny case, and the time in which its miners are apart."""

STALE_PAYLOAD, LINES_SKIPPED = "a payload in a stale block", "a file that is read again"
NEW_FILE, MOVED_FILE = "a new file with the same first line", "a file that has moved"
LIAR_MINES = "a block of a miner that lies about its height"

TARGET = Target.from_work(400)
HASH_RATE = 60.0
"""Hash rate of one honest miner. Three of them find a block in some two seconds."""

CHUNK_NONCES = 32
"""Nonces that are hashed together. A miner tries some dozens before the next block comes."""

CHEAT_BLOCK_SECONDS = 5.0
FORGED_TARGET = Target.from_work(80)
"""With it, a forger is faster than five honest miners."""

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


def _genesis_data(seed: int) -> bytes:
    """A hash depends on the contents alone. With the same genesis, all seeds would begin alike."""
    return f"genesis of seed {seed}".encode()


class _HonestMiners:
    """Honest miners in a simulation. Each is a peer of all others and of `others`.

    `changes` has the unusual settings of some miners.
    """

    def __init__(
        self,
        world: World,
        names: Sequence[str],
        hash_rate: float,
        others: Sequence[str] = (),
        changes: Mapping[str, Mapping[str, object]] | None = None,
    ) -> None:
        self.world = world
        self.names = list(names)
        self._others = list(others)
        self.settings: dict[str, GossipSettings] = {}
        usual = GossipSettings(target=TARGET, genesis_data=_genesis_data(world.seed), calls=True)
        for name in names:
            own = (changes or {}).get(name, {})
            settings = replace(usual, name=name, genesis=name == names[0], **own)
            self.settings[name] = settings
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
        ids = {None if tip is None else (tip.block.id, tip.height) for tip in tips}
        return len(ids) == 1 and None not in ids

    def leave_one_mining(self) -> None:
        """Let only one miner continue: equal branches are decided by its next block."""
        for name in self.names[1:]:
            self.world.set_hash_rate(name, 0)
        self.world.set_hash_rate(self.names[0], HASH_RATE)


class GossipScenario(FaultScenario[GossipStory]):
    """One run of the scenario. `promises` has the payloads' blocks that were reported or sent."""

    network = "gossip"
    plan = PLAN
    conditions = CONDITIONS
    required = (*FaultScenario.required, STALE_PAYLOAD, LINES_SKIPPED, LIAR_MINES)
    cases = {"fork": ("files of payloads",)}  # noqa: RUF012

    def __init__(self, seed: int, case: str = "") -> None:
        super().__init__(seed, Ranks(CHUNK_NONCES), case)
        rng = self.rng
        count = 0 if case else rng.choice([0, 1, 1, 2, 2, 3])
        self.cheats = tuple(rng.sample((*CHEATS, *MINING_CHEATS), count))
        self._names = names = self.member_names(2 if case else rng.randint(2, 5))
        self.victims, self.forgetful = [*names], [*names]
        self._has_files = self.feature("files of payloads")
        self._counts = not (self._has_files and self.feature("nothing else to mine", 0.4))
        self._files: dict[str, judge.PayloadFile] = {}
        self._group = self._add_miners()
        for kind in self.cheats:
            self._add_cheat(kind)
        # A pool may find any valid nonce, so its genesis cannot be pinned beforehand. Its simulated
        # connections would lose half of their messages, which TCP never does.
        may_use_pool = "founder" not in self.cheats and self.run_report.links != "half"
        if may_use_pool and self.feature("--pool", 0.3):
            self.add_pool(names[:2])
        self._runs = defaultdict[str, judge.Run](judge.Run)
        self._geneses: set[str] = set()
        self._adopters: set[str] = set()
        self._numbers = itertools.count()

    def _add_miners(self) -> _HonestMiners:
        names = self._names
        changes: dict[str, dict[str, object]] = {name: {"counts": self._counts} for name in names}
        if self.feature("a pause between blocks", 0.2):
            changes[names[0]]["block_seconds"] = IDLE_SECONDS_MAX / 2
        if len(names) > 2 and self.feature("a miner that only relays", 0.2):
            changes[names[-1]]["mines"] = False
        if "founder" in self.cheats:
            for name in names:
                changes[name]["genesis_hash"] = mine(_genesis_data(self.seed), ROOT, TARGET).id
        known = [kind for kind in self.cheats if kind != "liar"]
        return _HonestMiners(self.world, names, HASH_RATE * (3 if self.case else 1), known, changes)

    def play(self) -> GossipStory:
        """See `Scenario`."""
        world, group, names = self.world, self._group, self._names
        self.bound_waits(self._stalled_miners, WAIT_SECONDS_MAX)
        self.bound_waits(self._miners_idle_without_reason, IDLE_SECONDS_MAX)
        if self.case:
            self._plan_fork()
        elif self.seed % 10 == 5:
            self.after(CASE_SECONDS, partial(self.partition, names[:1], names, LONG_CUT_SECONDS))
            world.run(2 * CASE_SECONDS + LONG_CUT_SECONDS)
        self.run_faults()
        self.end_faults(leaving=self.cheats)
        if self._counts:
            group.leave_one_mining()
        for name in () if self._counts else names:  # Their whole files may still wait.
            world.set_hash_rate(name, 5 * HASH_RATE)
        world.run(world.seconds)  # Miners that were down read their disks.
        most = max(len(judge.longest_chain(self._stored(name))) for name in names)
        self._await_same_tip()
        if not self._counts:
            self._tie_last_blocks()
        for name in names:
            self._check_final_chain(name, most)
        reorgs = max(group.miner(name).statistics().reorgs for name in names)
        height = group.miner(names[0]).tree.height
        self.note_incident(f"{len(names)} honest miners agree on block {height}")
        self.note_held("all honest miners reach the same tip", "no branch with more work is lost")
        self.note_held("the final chain is valid", "each payload is in the chain or queue once")
        return GossipStory(*self.story_fields(), height, reorgs)

    def _await_same_tip(self) -> None:
        reason = "the miners have different tips"
        self.wait_until(self._have_stored_same_tip, MENDED_SECONDS, reason)

    def _tie_last_blocks(self) -> None:
        """Two miners find their last blocks while they are apart."""
        self.partition(self._names[:1], self._names, FORK_SECONDS)
        for name in self._names[:2]:
            self._give_payload(name)
        self._await_same_tip()

    def _plan_fork(self) -> None:
        """In a tiny case, both miners find blocks while they are apart."""
        self.trouble_seconds = CASE_SECONDS
        self.after(
            FORK_BEGIN_SECONDS, partial(self.partition, self._names[:1], self._names, FORK_SECONDS)
        )

    # The users.

    def on_start(self, name: str) -> None:
        """The user gives the same file again, but a new one to a miner with an empty disk."""
        super().on_start(name)
        if name not in self._names:
            return
        stored, before = self._stored(name), self._runs[name].payloads
        on_disk = {block.data for block in stored.values()}
        kept = [data for data in before if stored and (self._has_files or data in on_disk)]
        height = len(judge.longest_chain(stored)) - 1
        self._runs[name] = judge.Run(self.world.seconds, height, kept)
        if not kept:
            self._files.pop(name, None)
        self._call_later(name, 0.0, self._give_file if self._has_files else self._type_payload)

    def _call_later(self, name: str, seconds: float, act: Callable[[str], None]) -> None:
        world = self.world
        world.at_process(name, world.core(name), world.seconds + seconds, partial(act, name))

    def _new_payload(self) -> bytes:
        return b"payload %d" % next(self._numbers)

    def _give_file(self, name: str) -> None:
        file = self._files[name] = self._choose_file(name)
        self.world.deliver(name, Received(LOCAL, FileStart(file.path, file.earlier)))
        for data in (*file.lines, bytes(DATA_BYTES_MAX + 1)):
            self.world.deliver(name, Received(LOCAL, Payload(data, from_file=True)))
        self.world.deliver(name, Received(LOCAL, FileEnd()))

    def _choose_file(self, name: str) -> judge.PayloadFile:
        file, path = self._files.get(name), b"file %d" % next(self._numbers)
        lines = [self._new_payload() for _ in range(FILE_LINES)]
        if file is None:
            file = judge.PayloadFile(path, lines)
        elif self.case or (chance := self.rng.random()) < 0.4:
            return file
        elif chance < 0.8 and file.lines[-1] in (b.data for b in self._stored(name).values()):
            self.note_situation(NEW_FILE)
            file = judge.PayloadFile(path, [file.lines[0], *lines], file.earlier | {file.path})
        else:
            self.note_situation(MOVED_FILE)
            return file._replace(path=path)
        self._runs[name].payloads += file.lines
        return file

    def _type_payload(self, name: str) -> None:
        self._call_later(name, self.rng.uniform(0, 2 * TYPED_SECONDS), self._type_payload)
        self._give_payload(name)

    def _give_payload(self, name: str) -> None:
        self._runs[name].payloads.append(data := self._new_payload())
        self.world.deliver(name, Received(LOCAL, Payload(data)))

    # What the miners report, and what they have stored.

    def hear(self, emitted: Told) -> None:
        """See `Scenario`."""
        _, name, fact = emitted
        if name not in self._names:
            return
        match fact:
            case facts.BlockMined() | facts.BlockAccepted():
                self._on_block_reported(name, fact)
            case facts.GenesisSeen():
                self._geneses.add(fact.block)
            case facts.PayloadsSkipped():
                self.note_situation(LINES_SKIPPED)
            case facts.ApartFromMiners() if not self.cheats:
                raise Broken(f"{name} advises a new store, but there is no third-party miner")
            # Only these cheats make invalid blocks. Others forward them, or a link damages theirs.
            case facts.PeerMisbehaves(peer="lazy" | "forger" | "founder"):
                self.note_caught(name, fact.peer, fact.reason)
            case _:
                pass

    def _on_block_reported(self, name: str, fact: facts.BlockMined | facts.BlockAccepted) -> None:
        run, is_own = self._runs[name], isinstance(fact, facts.BlockMined)
        is_tip = isinstance(fact, facts.BlockMined) or fact.best
        if fact.height == 1 and fact.parent not in self._geneses:
            self._adopters.add(name)  # Its heights may change without a report.
        is_free = name in self._adopters or (fact.height == run.height and not self._counts)
        if is_tip != (fact.height > run.height) and not is_free:
            raise Broken(f"{name} breaks the longest-chain rule at height {run.height}: {fact}")
        run.height = max(run.height, fact.height)
        run.searches &= not is_own
        run.accepted, run.accepted_at = 0 if is_own else run.accepted + 1, self.world.seconds
        if is_own and fact.data.encode() in run.payloads:
            self.promises[name][bytes.fromhex(fact.block)] = fact.data
        if is_tip and fact.data.startswith("liar"):
            self.note_situation(LIAR_MINES)

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """If a miner forgot the block of a payload that others have, it would mine it twice."""
        if isinstance(message, Announcement) and message.data in self._runs[name].payloads:
            self.promises[name] |= dict.fromkeys(judge.hashed([message]), message.data.decode())

    def before_step(self, name: str, step: Effect | Write) -> None:
        """A search for a stale block would take half of the hash rate."""
        if isinstance(step, Search | Cancel) and name in self._names:
            run = self._runs[name]
            if run.searches and isinstance(step, Search):
                raise Broken(f"{name} begins a search, but has not stopped the last one")
            run.searches, run.task = isinstance(step, Search), step.task
        super().before_step(name, step)

    def _stored(self, name: str) -> judge.Blocks:
        return judge.hashed(self.world.records(name))

    def check_restart(self, name: str) -> None:
        """See `FaultScenario`."""
        judge.check_promises(self.world, name, self.promises[name])
        self._check_store(name)

    def _check_store(self, name: str) -> judge.Blocks:
        is_first_seen = self._counts and name not in self._adopters
        return judge.check_store(self.world, name, TARGET, is_first_seen=is_first_seen)

    def open_work(self, name: str) -> str:
        """See `FaultScenario`."""
        waits = name in self._names and self._group.miner(name).statistics().payloads
        return "waiting payloads" if waits and self.promises.get(name) else ""

    def _have_stored_same_tip(self) -> bool:
        is_mining = not self._counts and any(self._group.miner(n).searches for n in self._names)
        is_busy = is_mining or any(map(self.world.is_writing, self._names))
        return self._group.have_same_tip() and not is_busy

    def _check_final_chain(self, name: str, most: int) -> None:
        miner = self._group.miner(name)
        chain, statistics = self._check_store(name), miner.statistics()
        if statistics.tip not in [block.hex() for block in chain][-1:]:
            raise Broken(f"a restart would change the tip of {name}: {self.progress()}")
        if any(block.data.startswith(b"founder") for block in chain.values()):
            raise Broken(f"the chain of {name} does not begin with the pinned genesis")
        if len(chain) < most:
            raise Broken(f"a branch with more work, {most} blocks, was lost: {self.progress()}")
        judge.check_payloads(name, self._runs[name].payloads, chain, statistics.payloads)
        judge.check_neighbours(name, miner.neighbours(self.world.now(name)), chain)
        if self.promises[name].keys() - chain.keys():
            self.note_situation(STALE_PAYLOAD)

    # Cheats and faults.

    def _add_cheat(self, kind: str) -> None:
        rates = {"liar": HASH_RATE, "forger": HASH_RATE, "founder": len(self._names) * HASH_RATE}
        self._group.add(kind, partial(self._create_cheat, kind), rates.get(kind, 0.0))
        if kind == "liar":
            self.world.set_access(kind, AccessLink(datagram_bytes_max=1))

    def _create_cheat(self, kind: str) -> Core:
        settings = GossipSettings(kind, TARGET, calls=True)
        match kind:
            case "liar":
                return HeightLiar(Miner(settings))
            case "forger":
                return Miner(replace(settings, target=FORGED_TARGET))
            case "founder":
                pinned = mine(settings.genesis_data, ROOT, TARGET).id
                return Miner(replace(settings, genesis=True, genesis_hash=pinned))
            case _:
                rng = self.world.new_rng()
                return GossipCheat(kind, TARGET, CHEAT_BLOCK_SECONDS, rng, self._send_forgery)

    def _send_forgery(self) -> None:
        core, rng = self.world.core_of("spoofer", GossipCheat), self.world.rng
        target, source = rng.choice(self._group.names), rng.choice(self._group.names)
        data = rng.randbytes(40)
        if core.heard and rng.random() < 0.8:
            data = GossipWire().encode(rng.choice(core.heard))
        self.world.send_datagram("spoofer", target, data, source=source)

    def own_faults(self, victim: str, seconds: float) -> Mapping[str, Fault]:
        """See `FaultScenario`."""
        names, faults = self._names, dict[str, Fault]()
        if victim in names:
            faults["only cheats"] = partial(self.partition, {victim}, names, seconds)
            faults["fast processor"] = partial(self._speed_up, victim)
        if victim in names[1:]:  # If all had moved, none could find another.
            faults["move"] = partial(self._move, victim)
        return faults

    def _speed_up(self, name: str) -> None:
        self.note_incident(f"{name} hashes five times as fast from now on", "fast processors")
        self.world.set_hash_rate(name, 5 * HASH_RATE)

    def _move(self, name: str) -> None:
        self.note_incident(f"{name} gets an address that no other node knows", "new addresses")
        self.world.move(name)

    # Waits.

    def _idle_miners(self) -> Iterator[str]:
        """Miners that could search but do not."""
        for name in self._names:
            miner = self._group.miner(name)
            is_idle = miner.tree.tip and not miner.searches and self._group.settings[name].mines
            has_work = self._counts or miner.statistics().payloads
            if is_idle and has_work and self.world.in_touch(name):
                yield name

    def _miners_idle_without_reason(self) -> Iterator[str]:
        for name in self._idle_miners():
            if not (run := self._runs[name]).may_wait(self.world.seconds):
                yield f"{name} does not search after task {run.task}, but was shown no work"

    def _stalled_miners(self) -> Iterator[str]:
        """Miners that do not search, and those that get no further on a chain with more work."""
        world, group = self.world, self._group
        yield from (f"{name} does not search" for name in self._idle_miners())
        for name, other in itertools.permutations(group.names, 2):
            moved = world.network.has_moved(name) and world.network.has_moved(other)
            is_behind = self._chainwork_of(name) < self._chainwork_of(other)
            if is_behind and not moved and world.in_touch(name, other):
                tree = group.miner(other).tree
                chain = filter(tree.on_best, tree)
                count = sum(entry.block.id in group.miner(name).tree for entry in chain)
                yield f"{name} lacks the blocks of {other} after the first {count}"

    def _chainwork_of(self, name: str) -> int:
        tip = self._group.miner(name).tree.tip
        return 0 if tip is None else tip.chainwork

    def progress(self) -> dict[str, str]:
        """See `Scenario`."""
        return {name: repr(self._group.miner(name).tree.tip) for name in self._group.names}
