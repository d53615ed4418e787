"""Our peers in a network of third-party programs, with random faults for a minute.

The third-party programs begin, and ours join late. The shared faults hit both sides; a third-party
program that crashes loses all that it knew. Clocks may be hours wrong. Some seeds have a pool, or a
cheat that shows longer chains. After each restart, a peer of ours has all that it has accepted.
Then all faults end, transactions keep coming for a while, and these must hold:

* all peers end on one chain, and each chain that one of ours stores is valid;
* no peer of ours has accepted a transaction and dropped it, also if a payment was sent again;
* each transaction that one of our peers has accepted is in the chain, once;
* no block of ours repeats a transaction;
* the miners of one of the peers share its next blocks as their speeds say.

During the whole run, the chains of ours must grow if they can (`_stalled_peers`). All connections
carry the bytes of the dialect. Some seeds end with visitors (`visitors.py`).

Proofs do not depend on blocks, and repeat in a cycle. All miners search for the same number n, from
0 or 1 up, and n is below 400. So a faster processor saves less than a second, and no miner is ahead
by luck. **The speed of a miner is how soon after a new block it offers the next proof:**

* A miner program asks for the last proof once a second. It needs the rest of that second, which is
  random, and n / (hashes per second).
* Our own search begins when five transactions wait, and needs n / (hashes per second).

The first one gets the next block. `chances` computes how often each is first.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from itertools import zip_longest

from nonsuch.networks.peer import facts
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS
from nonsuch.networks.peer.dialects.messages import CloseConnection, Heartbeat, HeartbeatAnswer
from nonsuch.networks.peer.dialects.peer import DialectPeer
from nonsuch.networks.peer.dialects.pickle import PICKLE, PickleClientWire, PickleServerWire
from nonsuch.networks.peer.dialects.text import TEXT, TextClientWire, TextServerWire
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.scenarios.cheats import ChainForger
from nonsuch.networks.peer.scenarios.judge import check_original_chain
from nonsuch.networks.peer.scenarios.third_party_models import (
    PROGRAMS,
    ThirdPartyClient,
    ThirdPartyMiner,
    ThirdPartyPicklePeer,
    ThirdPartyTextPeer,
    next_proof,
)
from nonsuch.networks.peer.scenarios.visitors import DIALECT_VISITORS, GARBAGE, Visits
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import LOCAL, Core, Effect, Received, Wire
from nonsuch.scenarios.base import BaseStory, Broken
from nonsuch.scenarios.block_shares import Share, is_share_likely
from nonsuch.scenarios.cores import NodeCopy, RawBytesWire
from nonsuch.scenarios.faults import FaultScenario
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.connection import Wires
from nonsuch.sim.machine import Write
from nonsuch.sim.network import LAN

WRONG_SECONDS = (0.0, 0.0, -3 * 3600.0, 3 * 3600.0)
"""How far a clock may be ahead."""

FORGER = "forges"

HASH_RATE = 400.0
JOINED_SECONDS = 30.0
"""The latest time at which one of our peers starts."""

WAIT_SECONDS_MAX = 40.0
"""Longest wait without a fault: a call fails after 10 s, the next follows within 5 s, a neighbour's
chain is read within three heartbeats of 5 s, and a hostile line may be blocked for 10 s."""

RESTORED_SECONDS = 1.0
"""After this time, a peer that was started has read its journal."""

RACES = 20
"""Blocks for which the miners of one peer race at the end."""

SETTLED_SECONDS = 2.5
"""After this time, each miner program has offered its proof."""

REWARDED_SECONDS = 0.1
"""After this time, the answer to a proof has arrived."""

STEPS = 100
"""Parts of a second for which the chances are computed."""

ROUND_SECONDS = 12.0
ROUNDS_MAX = 30
"""After the faults, five transactions come in each round until all peers agree. The rounds get
longer: third-party `pickle` peers show their chain only now and then, so a block may need a minute
to pass three of them, and blocks at both ends would keep two branches equal."""

REPEATED_EVERY = 3
"""During the faults, one in this many transactions to our peers is the same payment again."""

WIRES: Mapping[str, Wires] = {
    TEXT: (TextClientWire, TextServerWire),
    PICKLE: (PickleClientWire, PickleServerWire),
}
"""The wires of our peers, by dialect: at the end that calls, and at the end that is called."""


class MixedPeerStory(BaseStory, frozen=True):
    """The result of a successful run."""

    dialect: str
    height: int
    accepted: int
    shares: tuple[Share, ...]


class MixedPeerScenario(FaultScenario[MixedPeerStory]):
    """One run of the scenario."""

    network = "peer-published"
    plan = PLAN

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        rng = self.rng
        self._dialect = rng.choice([TEXT, PICKLE])
        self._theirs = [f"published-{number + 1}" for number in range(rng.randint(1, 3))]
        self._ours = self.member_names(rng.randint(1, 3))
        self._program = rng.choice(PROGRAMS)
        self.cheats = (FORGER,) * self.feature("a cheat", 0.3)
        self._clients: dict[str, str] = {}
        self._sent: Counter[str] = Counter()
        self._lost_disks: set[str] = set()
        self._add_nodes()
        self.victims = [*self._theirs, *self._ours]
        self.clocks, self.forgetful = self._ours, self._ours
        self._has_pool = self.feature("a pool", 0.2)
        if self._has_pool:
            self.add_pool(self._ours)

    def play(self) -> MixedPeerStory:
        """See `Scenario`."""
        world = self.world
        self.bound_waits(self._stalled_peers, WAIT_SECONDS_MAX)
        self.run_faults()
        self.end_faults(leaving=self.cheats)
        world.run(world.seconds + RESTORED_SECONDS)
        self._check_nothing_lost()
        self._due = self._accepted_payments(*self._ours)
        for number in range(ROUNDS_MAX):
            until = world.seconds + ROUND_SECONDS * (1 + number / 2)
            while not self._have_same_chain() and world.seconds < until:
                world.run(world.seconds + 1.0)
            if self._have_same_chain():
                break
            # One peer gets them, so that no two make a block at once.
            for _ in range(5):
                self._send_transaction(f"client-{self._ours[number % len(self._ours)]}")
        else:
            raise Broken(f"the peers do not agree: {self.progress()}")
        self._check_final_chain()
        self.note_held("all peers reach the same chain", "no transaction is lost or mined twice")
        height = len(self._payments_by_block(self._ours[0])) - 1
        accepted = self._accepted_payments(*self._ours).total()
        if not world.network.conditions.cut and self.feature("visitors", 0.4):
            self._receive_visitors(self._ours[0])
        shares = self._race_miners()
        return MixedPeerStory(*self.story_fields(), self._dialect, height, accepted, shares)

    def _receive_visitors(self, host: str) -> None:
        visits = Visits(self.world, host, WIRES[self._dialect])
        for data in GARBAGE[self._dialect]:
            visits.add_garbage(data)
        visits.receive(DIALECT_VISITORS, CloseConnection())

    # Nodes.

    def _add_nodes(self) -> None:
        rng, world = self.rng, self.world
        names = [*self._theirs, *self._ours]
        rng.shuffle(names)
        links: dict[str, set[str]] = {name: set() for name in names}
        for number, name in enumerate(names):
            # A line through all peers connects them; some further links are drawn.
            for other in names[:number]:
                if other == names[number - 1] or rng.random() < 0.4:
                    links[name].add(other)
                    links[other].add(name)
        self._miners: dict[str, str] = {}
        self._rates: dict[str, float] = {}
        self._mines: dict[str, bool] = {}
        for name in self._theirs:
            self._add_third_party_peer(name, sorted(links[name]))
        for name in self._ours:
            self._add_our_peer(name, [*sorted(links[name]), *self.cheats])
        for name in self.cheats:
            settings = PeerSettings(name, tuple(self._ours), mines=False)
            self._add_node(name, partial(self._create_peer, settings), self._ours)
        for name in names:
            for says_gp in (True, False):
                self._add_client(name, says_gp=says_gp)
        for number in range(rng.randint(0, 80)):
            client = rng.choice(list(self._clients))
            repeats = self._clients[client] in self._ours and number % REPEATED_EVERY == 0
            send = self._repeat_payment if repeats else self._send_transaction
            world.at(rng.uniform(0, self.trouble_seconds), partial(send, client))

    def _draw_clock(self) -> Callable[[], float]:
        ahead_seconds = self.rng.choice(WRONG_SECONDS)
        return lambda: ORIGIN_SECONDS + ahead_seconds + self.world.seconds

    def _add_third_party_peer(self, name: str, neighbours: list[str]) -> None:
        clock = self._draw_clock()

        def create() -> Core:
            if self._dialect == PICKLE:
                return ThirdPartyPicklePeer(neighbours, clock, self.world.new_rng())
            return ThirdPartyTextPeer(self._program, neighbours, clock, self.world.new_rng())

        self._add_node(name, create, neighbours)
        for number in range(self.rng.randint(1, 2) if self._dialect == TEXT else 0):
            self._add_miner(f"miner-{name}-{number + 1}", name)

    def _add_our_peer(self, name: str, neighbours: list[str]) -> None:
        rng = self.rng
        miners = rng.choice([0, 0, 1, 2])
        self._mines[name] = not miners or rng.random() < 0.5
        settings = PeerSettings(name=name, neighbours=tuple(neighbours), mines=self._mines[name])
        self.ahead_seconds[name] = rng.choice(WRONG_SECONDS)
        self._add_node(name, partial(self._create_peer, settings), neighbours)
        self.world.at(0, partial(self.world.crash, name))
        joins = rng.uniform(0, JOINED_SECONDS)
        self.world.at(joins, partial(self.restart, name))
        for number in range(miners):
            self._add_miner(f"miner-{name}-{number + 1}", name)

    def _create_peer(self, settings: PeerSettings) -> Core:
        origin = self.origin_seconds(settings.name)
        peer = DialectPeer(self._dialect, settings, self.world.new_rng(), origin)
        return ChainForger(peer, self.world.new_rng()) if settings.name in self.cheats else peer

    def _add_miner(self, name: str, peer: str) -> None:
        rng = self.rng
        rate, blank = HASH_RATE * 2 ** rng.uniform(-0.5, 3), rng.choice(["", "", " "])
        self._miners[name], self._rates[name] = peer, rate
        make = partial(ThirdPartyMiner, peer, self._dialect, rate, blank=blank)
        self._add_node(name, lambda: make(self.world.new_rng()), [peer])

    def _add_client(self, peer: str, *, says_gp: bool) -> None:
        name = f"client-{peer}" + "-gp" * says_gp
        self._clients[name] = peer
        make = partial(ThirdPartyClient, peer, self._dialect, says_gp=says_gp)
        self._add_node(name, make, [peer])

    def _add_node(self, name: str, factory: Callable[[], Core], calls: list[str]) -> None:
        self.world.add(
            name,
            factory,
            hash_rate=HASH_RATE,
            listens=name in (*self._ours, *self._theirs, *self.cheats),
            dials={peer: peer for peer in calls},
            wires={peer: self._wires_between(name, peer) for peer in calls},
            storage=name in self._ours,
        )

    def _wires_between(self, dialler: str, listener: str) -> Wires:
        def end(name: str, number: int) -> Callable[[], Wire]:
            is_ours = name in (*self._ours, *self.cheats)
            return WIRES[self._dialect][number] if is_ours else RawBytesWire

        return end(dialler, 0), end(listener, 1)

    def _send_transaction(self, client: str, text: str = "") -> None:
        text = text or f"tx|abcd{self._sent.total() + 1:04}|hello"
        self._sent[text] += 1
        self.world.deliver(client, Received(LOCAL, text))

    def _repeat_payment(self, client: str) -> None:
        """Send the same payment again. In `text`, equal requests to two peers are one payment."""
        payee = self._clients[client] if self._dialect == TEXT else "all"
        self._send_transaction(client, f"tx|same0000|one coffee for {payee}")

    # Faults.

    def open_work(self, name: str) -> str:
        """See `FaultScenario`."""
        core = self.world.core(name)
        return "waiting transactions" if isinstance(core, DialectPeer) and core.waiting else ""

    def restart(self, name: str, *, keep_disk: bool = True) -> None:
        """See `FaultScenario`. The clients know what their peer has promised."""
        if not (keep_disk or self.world.is_up(name)):
            self._lost_disks.add(name)
        if name in self._ours:
            self.promises[name] = self._accepted_payments(name)
        super().restart(name, keep_disk=keep_disk)

    def check_restart(self, name: str) -> None:
        """See `FaultScenario`."""
        [answer] = NodeCopy(self.world, name).ask(Heartbeat(), LOCAL)
        assert isinstance(answer, HeartbeatAnswer)
        held = Counter(text for block in answer.chain or () for text in block.transactions)
        self._check_held(name, held + Counter(text for text, _ in answer.pool or ()))

    def before_step(self, name: str, step: Effect | Write) -> None:
        """Validate each chain that a peer of ours stores."""
        if isinstance(step, Write) and name in self._ours:
            check_original_chain(self.world.core_of(name, DialectPeer).chain.blocks)
        super().before_step(name, step)

    # The shares of miners.

    def _race_miners(self) -> tuple[Share, ...]:
        """Let the miners of one peer race, without all other nodes. Returns their shares."""
        rng, world = self.rng, self.world
        racers = {
            peer: [name for name, at in self._miners.items() if at == peer]
            for peer in (*self._ours, *self._theirs)
        }
        raced = [peer for peer, programs in racers.items() if len(programs) > 1]
        if not raced or self._has_pool:  # The time of a pool's search is not known.
            return ()
        peer = rng.choice(raced)
        programs = racers[peer]
        client = f"client-{peer}"
        for name in (*racers, *self._miners, *self._clients):
            if name not in (peer, client, *programs):
                world.crash(name)
        world.network.conditions = LAN
        world.run(world.seconds + 5.0)
        blocks = dict.fromkeys([*programs, peer], 0)
        expected = []
        for _ in range(RACES):
            winner, fair = self._race_once(peer, client, programs)
            blocks[winner] += 1
            expected.append(fair)
        shares = tuple(map(Share, blocks, blocks.values(), zip(*expected, strict=True)))
        for share in shares:
            if not is_share_likely(share):
                raise Broken(f"{share.miner} has made {share.blocks} of {RACES} blocks: {shares}")
        return shares

    def _race_once(
        self, peer: str, client: str, programs: list[str]
    ) -> tuple[str, tuple[float, ...]]:
        """Let the miners race for one block. Returns the winner, and the chances of all."""
        world, rng = self.world, self.rng
        # A first block begins the race. Its time is random for the programs, which ask in turn.
        world.run(world.seconds + SETTLED_SECONDS + rng.random())
        self._await_block(peer, client)
        begun, proof = world.seconds, next_proof(self._last_proof(peer))
        pause = rng.random()
        world.run(begun + pause)
        self._await_block(peer, client)
        core, own_seconds = world.core(peer), math.inf
        if isinstance(core, DialectPeer) and self._mines[peer]:
            own_seconds = pause + proof / HASH_RATE
        fair = chances([proof / self._rates[name] for name in programs], own_seconds)
        world.run(world.seconds + REWARDED_SECONDS)
        first = {name: self._reward_time(name, begun, proof) for name in programs}
        winner = min(first, key=first.__getitem__)
        return (winner if first[winner] < math.inf else peer), fair

    def _await_block(self, peer: str, client: str) -> None:
        height = len(self._payments_by_block(peer))
        for _ in range(5):
            self._send_transaction(client)
        self.wait_until(
            lambda: len(self._payments_by_block(peer)) > height,
            ROUND_SECONDS,
            f"{peer} makes no block of five transactions",
        )

    def _last_proof(self, peer: str) -> int:
        core = self.world.core(peer)
        if isinstance(core, DialectPeer):
            return core.chain.tip.proof
        assert isinstance(core, ThirdPartyTextPeer)
        return core.last_proof

    def _reward_time(self, miner: str, begun: float, proof: int) -> float:
        rewards = self.world.core_of(miner, ThirdPartyMiner).rewards
        return min((at for at, paid in rewards if at > begun and paid == proof), default=math.inf)

    # Checks.

    def _stalled_peers(self) -> Iterator[str]:
        """Those of ours whose chain could grow: by a block of their own, or from a neighbour."""
        for name in self._ours:
            peer = self.world.core_of(name, DialectPeer)
            stays = f"{name} stays at height {peer.chain.height}"
            if self.world.in_touch(name) and len(peer.waiting) >= BLOCK_TRANSACTIONS:
                yield f"{stays}, although transactions wait"
            for other in sorted(peer.links.keys() - self.cheats):
                is_longer = len(self._payments_by_block(other)) > len(peer.chain.blocks)
                if is_longer and self.world.in_touch(name, other):
                    yield f"{stays}, behind {other}"

    def _payments_by_block(self, name: str) -> list[tuple[str, ...]]:
        core = self.world.core(name)
        if isinstance(core, DialectPeer):
            return [block.transactions for block in core.chain.blocks]
        assert isinstance(core, ThirdPartyTextPeer | ThirdPartyPicklePeer)
        return core.contents

    def _payments_in_chain(self, name: str) -> Counter[str]:
        return Counter(text for block in self._payments_by_block(name) for text in block)

    def _accepted_payments(self, *peers: str) -> Counter[str]:
        """How often these peers have answered `Accepted` to each transaction of a client."""
        return Counter(
            text
            for name, peer in self._clients.items()
            if peer in peers and peer not in self._lost_disks
            for text in self.world.core_of(name, ThirdPartyClient).accepted
        )

    def _check_nothing_lost(self) -> None:
        for name in self._ours:
            waiting = self.world.core_of(name, DialectPeer).waiting
            self._check_held(name, self._payments_in_chain(name) + Counter(t for t, _ in waiting))

    def _check_held(self, name: str, held: Counter[str]) -> None:
        for text, count in self._accepted_payments(name).items():
            if held[text] < count:
                raise Broken(f"{name} has accepted {text} {count} times, and kept {held[text]}")

    def _have_same_chain(self) -> bool:
        first, *others = (self._payments_by_block(name) for name in (*self._ours, *self._theirs))
        if any(other != first for other in others):
            return False
        return self._payments_in_chain(self._ours[0]) >= self._due

    def progress(self) -> str:
        """See `Scenario`."""
        stands = {name: len(self._payments_by_block(name)) for name in (*self._ours, *self._theirs)}
        missing = sorted(self._due - self._payments_in_chain(self._ours[0]))
        return f"{stands}, missing: {missing[:10]}"

    def _check_final_chain(self) -> None:
        self._check_nothing_lost()
        chain = self.world.core_of(self._ours[0], DialectPeer).chain.blocks
        count = self._payments_in_chain(self._ours[0])
        for text in self._accepted_payments(*self._ours):
            # A crash may lose the answer to a transaction that the peer has kept.
            if count[text] > (1 if self._dialect == TEXT else self._sent[text]):
                raise Broken(f"{text} was accepted, and is in the chain {count[text]} times")
        ours = {fact.block for _, fact in self.facts_of(facts.BlockMined)}
        earlier: set[tuple[str, str | None]] = set()
        for block in chain:
            entries = set(zip_longest(block.transactions, block.times))
            if block.current_hash in ours and not earlier.isdisjoint(entries):
                raise Broken(f"block {block.index} of ours repeats a transaction")
            earlier |= entries


def chances(programs: Sequence[float], own_seconds: float) -> tuple[float, ...]:
    """The chance of each miner program to be first, and in the end that of our own search.

    `programs` are the seconds that the programs search. `own_seconds` is when our search ends.
    """
    wins = [0.0] * len(programs)
    for step in range(STEPS):
        for number, searches in enumerate(programs):
            at = (step + 0.5) / STEPS + searches
            if at < own_seconds:
                chance = 1.0 / STEPS
                for other in (*programs[:number], *programs[number + 1 :]):
                    chance *= min(1.0, max(0.0, 1.0 - (at - other)))
                wins[number] += chance
    return (*wins, max(0.0, 1.0 - sum(wins)))
