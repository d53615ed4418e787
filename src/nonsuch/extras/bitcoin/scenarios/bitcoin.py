"""A Stratum pool, a Bitcoin node and miners of five sizes, with random faults for half a minute.

One or two miners speak Stratum V2, and the others Stratum v1.

A seed draws the network, the kind of chain, the miners' addresses and the faults. The pool crashes,
often just after a miner has found a block, and starts again from its journal. Miners crash, freeze
and are cut off, sometimes all at once. The node answers late or not at all, and its chain changes.
In some seeds, the pool then soon closes its port. At last all faults end, and these must hold:

* the pool finds blocks again, and all miners search the next block of the node's chain;
* every accepted share is on the pool's disk, and none is there twice;
* every block that was found is at the node, is valid, and pays the right addresses: its finder, or
  in some seeds all miners for the work that the journal has;
* the pool knows which of its blocks are in the node's chain;
* no two miners have searched the same header, and no miner has searched one twice;
* the pool has refused no shares but stale ones;
* every core's own `check_invariants` held after every event.

During the whole run, miners must get new jobs, and the node must get each block (`_pending_waits`).
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from nonsuch.extras.bitcoin.difficulty import HASHES, REGTEST_BITS
from nonsuch.extras.bitcoin.miner import facts as miner_facts
from nonsuch.extras.bitcoin.miner.link import Login
from nonsuch.extras.bitcoin.miner.miner import StratumMiner
from nonsuch.extras.bitcoin.plan import PLAN
from nonsuch.extras.bitcoin.pool import facts as pool_facts
from nonsuch.extras.bitcoin.pool.pool import StratumPool
from nonsuch.extras.bitcoin.pool.records import BlockKept, SharesCounted, WindowWork
from nonsuch.extras.bitcoin.pool.settings import PoolSettings
from nonsuch.extras.bitcoin.pool.share_audit import shared_blocks, unexplained_blocks
from nonsuch.extras.bitcoin.scenarios.miners import PLAIN_WIRES, LoggedMiner, WorkLog
from nonsuch.extras.bitcoin.scenarios.node import Follower, SimulatedNode
from nonsuch.extras.bitcoin.stratum2.keys import PoolAddress
from nonsuch.scenarios.base import SYNC_SECONDS, BaseStory, Broken, Scenario, random_clock
from nonsuch.sim.connection import Wires
from nonsuch.sim.world import Ranks, Told
from nonsuch.work.target import Target

MENDED_SECONDS = 150.0
"""After the faults, longest time until the pool finds a block, and until all miners have work.
Miners wait up to 30 seconds before they connect again."""

WAIT_SECONDS_MAX = 30.0
"""Longest wait without a fault, for a connected miner or a block: two slow answers of the node take
5 s, and a hostile line is blocked for the other 25 s once in 270,000 times."""

REST_SECONDS = 20.0
"""Time for the last shares and blocks to reach the disk and the node."""

POOL = "pool"

HASH_RATES = (1.0, 3.0, 10.0, 30.0, 100.0)
WORKERS = 4
"""In some seeds, the fastest machine searches on this number of workers."""

BLOCK_WORK = 1000
"""Expected hashes for a block: all miners together need some seven seconds."""

SHARING_EVERY = 3
"""In every third seed, the miners share their blocks."""

STRATUM2_EVERY = 3
"""Every third miner speaks Stratum V2; the seed says which."""

IMPATIENT_EVERY = 4
OUTAGE_SECONDS = 3.0
"""In every fourth seed, the pool closes its port after this short time without its node."""

WINDOWS = (2.0 * BLOCK_WORK, 1e9)
"""The window of their work is soon full, or never."""

DIFFICULTY = 16 / HASHES
DIFFICULTY_MIN = 4 / HASHES

ANSWER_SECONDS_MAX = (0.1, 2.0)
"""The node is fast or slow."""

CHUNK_NONCES = 32
"""Nonces that are hashed together. Most searches end early, because there is a new job."""

ADVANCED_SECONDS = 2.0
"""How often miners learn how far a search is. Few events make a seed fast."""

OWNER = "bc1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqzk5jj0"
OWNER_SCRIPT = "512079be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"
SCRIPTS = {
    "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4": "0014751e76e8199196d454941c45d1b3a323f1433bd6",
    "1A1zP1eP5QGefi2DMPTfTL5SLmv7DivfNa": "76a91462e907b15cbf27d5425399ebf6f0fb50ebb88f1888ac",
    "alice": OWNER_SCRIPT,
}
"""The output scripts that the blocks of these accounts must pay. The addresses are from BIP 350 and
from the first block."""


class BitcoinStory(BaseStory, frozen=True):
    """The result of a successful run: blocks of the pool, stale shares, and starts from disk.

    `shared` are the blocks that pay several addresses.
    """

    blocks: int
    shared: int
    stale: int
    restored: int


class BitcoinScenario(Scenario[BitcoinStory]):
    """One run of the scenario. `stratum2` are the wires for the miners that speak Stratum V2."""

    network = "bitcoin"
    plan = PLAN
    trouble_seconds = 30.0
    faults_max = 16

    def __init__(self, seed: int, stratum2: Wires = PLAIN_WIRES) -> None:
        super().__init__(seed, Ranks(CHUNK_NONCES))
        rng, world = self.rng, self.world
        world.sync_seconds_mean = rng.choice(SYNC_SECONDS)
        world.advanced_seconds = ADVANCED_SECONDS
        self._settings = PoolSettings(
            chain=rng.choice(["main", "main", "regtest"]),
            address=OWNER,
            difficulty=DIFFICULTY,
            difficulty_min=DIFFICULTY_MIN,
            share_seconds=3.0,
            job_seconds=rng.choice([5.0, 30.0]),
            block_seconds=5.0,
            share=seed % SHARING_EVERY == 0,
            share_window=WINDOWS[seed // SHARING_EVERY % 2],
        )
        if seed % IMPATIENT_EVERY == 1:
            self._settings = replace(self._settings, outage_seconds=OUTAGE_SECONDS)
        bits = REGTEST_BITS if self._settings.is_regtest else Target.from_work(BLOCK_WORK).bits
        self._node = SimulatedNode(world, bits, rng.choice(ANSWER_SECONDS_MAX))
        self._log = WorkLog(self._on_block_found)
        self._finders: dict[str, str] = {}
        names = self.member_names(len(HASH_RATES))
        self._users = {name: f"{rng.choice(list(SCRIPTS))}.{name}" for name in names}
        self._cluster = names[-1] if rng.random() < 0.3 else None
        self._add_nodes(names[seed % STRATUM2_EVERY :: STRATUM2_EVERY], stratum2)

    def _add_nodes(self, speakers: Sequence[str], stratum2: Wires) -> None:
        """Add the pool and the miners. The `speakers` speak Stratum V2."""
        world, clock = self.world, random_clock(self.world.rng)
        world.add(POOL, self._create_pool, listens=True, local=self._send_to_node, **clock)
        for (name, user), rate in zip(self._users.items(), HASH_RATES, strict=True):
            difficulty = self.rng.choice([None, None, 2 * DIFFICULTY])
            rolls, address, wires = difficulty is not None, None, self.plan.wires
            if name in speakers:  # Without a difficulty, it would name the rate of a real machine.
                difficulty, wires = difficulty or DIFFICULTY, stratum2
                address = PoolAddress(POOL, 0)
            login = Login(user, difficulty=difficulty, rolls_versions=rolls)
            miner, clock = partial(self._create_miner, login, address), random_clock(world.rng)
            world.add(name, miner, hash_rate=rate, dials=POOL, wires=wires, **clock)
        self._set_cluster_rate(HASH_RATES[-1] / WORKERS)

    def _create_pool(self) -> StratumPool:
        pool = StratumPool(self._settings, self.world.new_rng())
        self._follower = Follower(self._node, POOL, pool)
        return pool

    def _send_to_node(self, message: object) -> None:
        self._follower.send(message)

    def _create_miner(self, login: Login, stratum2: PoolAddress | None) -> LoggedMiner:
        miner = StratumMiner(login, self.world.new_rng(), stratum2)
        return LoggedMiner(miner, login.user, self._log)

    def _set_cluster_rate(self, rate: float) -> None:
        if self._cluster is not None:
            self.world.set_workers(self._cluster, [rate] * WORKERS)

    def play(self) -> BitcoinStory:
        """See `Scenario`."""
        node = self._node
        self.bound_waits(self._pending_waits, WAIT_SECONDS_MAX)
        self.bound_waits(partial(self._pending_waits, jobless=True), MENDED_SECONDS)
        self.run_faults()
        node.leave(0)
        self.end_faults((POOL, *self._users))
        before = len(node.mined)
        self.wait_until(
            lambda: len(node.mined) > before, MENDED_SECONDS, "the pool finds no more blocks"
        )
        self._stop_and_drain()
        self.wait_until(
            lambda: not self.progress(), MENDED_SECONDS, "miners do not search the next block"
        )
        self._check_shares_on_disk()
        self._check_blocks()
        self.note_held("no accepted share or block is lost", "each block pays the right addresses")
        return BitcoinStory(
            *self.story_fields(),
            len(node.mined),
            sum(len(block.outputs) > 1 for block in node.mined.values()),
            self.count_facts(pool_facts.ShareRefused),
            self.count_facts(pool_facts.Restored),
        )

    def _stop_and_drain(self) -> None:
        """Stop all searches, so that the last shares and blocks arrive."""
        for name in self._users:
            self.world.set_hash_rate(name, 0)
        self._set_cluster_rate(0)
        self.world.run(self.world.seconds + REST_SECONDS)

    # Faults.

    def draw_fault(self) -> Callable[[], object]:
        """See `Scenario`."""
        rng, node = self.rng, self._node
        nodes = [POOL, *self._users]
        victim = rng.choice(nodes)
        seconds = rng.uniform(0.1, 10)
        silent = rng.random() < 0.5

        acts: list[Callable[[], object]] = [
            partial(self.crash, victim, seconds, silent=silent),
            partial(self.freeze, victim, seconds),
            partial(self.partition, {victim}, nodes, seconds, silent=silent),
            self._disconnect_all_miners,
            partial(self.plan_crash, seconds),
            partial(node.leave, seconds),
            node.reorganise,
            node.grow,
            node.grow,
        ]
        return rng.choice(acts)

    def _disconnect_all_miners(self) -> None:
        """Cut all connections, so that all miners come back at once."""
        for name in self._users:
            self.world.cut(name, POOL)

    def hear(self, emitted: Told) -> None:
        """Check each refused share."""
        fact = emitted.fact
        if isinstance(fact, pool_facts.ShareRefused) and fact.cause != "stale":
            raise Broken(f"the share of an honest miner was refused: {fact}")

    def _on_block_found(self, block: str, user: str) -> None:
        """A miner has found a block: perhaps crash the pool soon."""
        self._finders[block] = user
        self.decided(POOL)

    # Checks.

    def _pending_waits(self, *, jobless: bool = False) -> Iterator[str]:
        """Miners on an old tip, or else the `jobless` ones, and blocks that the node lacks."""
        if not self._node.answers or not self.world.in_touch(POOL):
            return
        for name in self.progress():
            parent = self.world.core_of(name, LoggedMiner).parent
            if bool(parent) != jobless and self.world.in_touch(name, POOL):
                yield f"{name} stays on {parent[::-1].hex()}" if parent else f"{name} has no job"
        if not self._settings.is_regtest:
            for block in sorted(self._log.blocks - self._node.mined.keys()):
                yield f"the node lacks the block {block}"

    def progress(self) -> list[str]:
        """The miners that do not search the block after the node's last one."""
        parents = {name: self.world.core_of(name, LoggedMiner).parent for name in self._users}
        return [name for name, parent in parents.items() if parent != self._node.tip]

    def _check_shares_on_disk(self) -> None:
        """Check that the accepted shares of each miner are on disk, and not more than it sent."""
        on_disk: Counter[str] = Counter()
        for record in self.world.records(POOL):
            if isinstance(record, SharesCounted):
                on_disk[record.worker] += record.shares
        accepted = Counter(
            self._users[name] for name, _ in self.facts_of(miner_facts.ShareAccepted)
        )
        for user in self._users.values():
            if not accepted[user] <= on_disk[user] <= self._log.sent[user]:
                raise Broken(
                    f"{user} sent {self._log.sent[user]} shares, the pool accepted"
                    f" {accepted[user]}, and its disk has {on_disk[user]}"
                )

    def _check_blocks(self) -> None:
        """Check that the node and the disk have all blocks, and what became of each."""
        mined = self._node.mined
        hashes = {fact.block for _, fact in self.facts_of(pool_facts.BlockFound)}
        if not self._settings.is_regtest:  # There, only some of many possible blocks are sent.
            hashes |= self._log.blocks
        if lost := sorted(hashes - set(mined)):
            raise Broken(f"the node never got these blocks: {', '.join(lost)}")
        records = self.world.records(POOL)
        on_disk = {record.hash: record for record in records if isinstance(record, BlockKept)}
        if lost := sorted(name for name in mined if self._node.has(name) and name not in on_disk):
            raise Broken(f"the chain has these blocks, and the disk has not: {', '.join(lost)}")
        for record in on_disk.values():
            result = "won" if self._node.has(record.hash) else "lost"
            if record.result != result:
                raise Broken(f"the block {record.hash} is {result}, not {record.result}")
        if self._settings.share:
            self._check_share_window(records)
            self._check_shared_payouts(records)
        else:
            self._check_finders_paid()

    def _check_finders_paid(self) -> None:
        for block, mined in self._node.mined.items():
            user = self._finders[block]
            if [script for _, script in mined.outputs] != [_payout_script_of(user)]:
                raise Broken(f"the block {block} of {user} pays {mined.outputs}")

    def _check_share_window(self, records: Iterable[object]) -> None:
        """Check that the window has the work of all shares, or the latest if there is more."""
        shares: defaultdict[bytes, float] = defaultdict(float)
        window: defaultdict[bytes, float] = defaultdict(float)
        for record in records:
            if isinstance(record, SharesCounted):
                shares[_payout_script_of(record.worker)] += record.work * HASHES
            elif isinstance(record, WindowWork):
                for script, work in record.works:
                    window[script] += work * HASHES
        pool, length = self.world.core_of(POOL, StratumPool), self._settings.share_window
        is_full = sum(window.values()) >= length
        sharing = pool.statistics(pool.now).sharing
        filled = min(1.0, sum(window.values()) / length)
        if sharing is None or abs(sharing.filled - filled) * length > 1:
            raise Broken(f"the window on disk is not that of the pool: {filled}, {sharing}")
        for script, work in shares.items():
            missing = work - window[script]
            if missing < -1 or (missing > 1 and not is_full):
                raise Broken(f"the shares on disk have the work {shares}, and the window {window}")

    def _check_shared_payouts(self, records: Sequence[object]) -> None:
        """Check that each block pays all addresses for the work that the journal has."""
        unknown = {block.hash for block in unexplained_blocks(records)}
        shared = {audit.block.hash: audit for audit in shared_blocks(records)}
        for block, mined in self._node.mined.items():
            if block not in shared:
                if self._node.has(block) and block not in unknown:
                    raise Broken(f"the journal does not say whom the block {block} must pay")
                continue
            works = dict(shared[block].shared.works)
            reward, total = sum(value for value, _ in mined.outputs), sum(works.values())
            paid = {script: value for value, script in mined.outputs}
            if problems := shared[block].problems(self._node.parent_of(block), mined.outputs):
                raise Broken(f"the block {block}: {', '.join(problems)}")
            if any(abs(paid.get(key, 0) - reward * works[key] / total) > 1 for key in works):
                raise Broken(f"the block {block} pays {paid} for the work {works}")


def _payout_script_of(user: str) -> bytes:
    return bytes.fromhex(SCRIPTS[user.partition(".")[0]])
