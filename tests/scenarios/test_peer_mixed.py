"""Our peers among published programs: one chain, nothing lost, nothing twice, and fair shares."""

from __future__ import annotations

import functools
import math
from collections import Counter
from collections.abc import Mapping

import pytest

from nonsuch.networks.peer import facts
from nonsuch.networks.peer.dialects.ledger import DialectLedger
from nonsuch.networks.peer.dialects.messages import Transaction, Verdict
from nonsuch.networks.peer.dialects.peer import DialectPeer
from nonsuch.networks.peer.dialects.proofs import Proofs
from nonsuch.networks.peer.scenarios.mixed import WIRES, MixedPeerScenario, chances
from nonsuch.networks.peer.scenarios.third_party_models import (
    PROGRAMS,
    ThirdPartyClient,
    ThirdPartyMiner,
    ThirdPartyPicklePeer,
    ThirdPartyTextPeer,
)
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import LOCAL, Received
from nonsuch.scenarios.block_shares import Share, is_share_likely
from nonsuch.scenarios.cores import RawBytesWire
from nonsuch.sim.network import LAN
from nonsuch.sim.world import World
from tests.scenarios.seeds import first_error

SEEDS = 16
CHUNK = 8

HOURS = 3600.0
UNIX = 1_700_000_000.0

DEVIATIONS = 4.9
"""A fair sum is farther from its mean than this many standard deviations with a probability of one
in a million."""


@functools.cache
def played(seed):
    scenario = MixedPeerScenario(seed)
    scenario.world.skip_trace_hash()
    return scenario.run(), scenario.run_report.situations


def story(seed):
    return played(seed)[0]


@pytest.mark.parametrize("first", range(0, SEEDS, CHUNK))
def test_every_seed_ends_well(first: int) -> None:
    for seed in range(first, first + CHUNK):
        assert story(seed).height > 0 or not story(seed).accepted


def test_the_seeds_are_about_everything() -> None:
    stories = [story(seed) for seed in range(SEEDS)]
    assert {each.dialect for each in stories} == {"pickle", "text"}
    assert sum(each.accepted for each in stories) > 150
    assert set().union(*(played(seed)[1] for seed in range(SEEDS))) >= {*MixedPeerScenario.required}


def test_over_all_seeds_miners_get_what_their_speed_says() -> None:
    """One run shows only a miner that gets nothing; together they show a small advantage."""
    sums: dict[str, list[float]] = {}
    for each in map(story, range(SEEDS)):
        for number, share in enumerate(each.shares):
            is_search = number == len(each.shares) - 1
            place = "ours" if "peer-" in share.miner else "theirs"
            total = sums.setdefault(f"{place}, {'search' if is_search else number}", [0.0, 0.0])
            total[0] += share.blocks - sum(share.chances)
            total[1] += sum(chance * (1 - chance) for chance in share.chances)
    assert len(sums) >= 5
    for miner, (more, variance) in sums.items():
        assert abs(more) <= DEVIATIONS * math.sqrt(variance), miner


def test_the_chances_of_a_race() -> None:
    assert chances([0.2, 0.2], math.inf) == pytest.approx((0.5, 0.5, 0.0))
    assert chances([0.0], 0.25) == pytest.approx((0.25, 0.75))
    assert chances([0.0, 1.5], math.inf) == pytest.approx((1.0, 0.0, 0.0))
    # Half a second behind: it is first if it asks early and the other late, 1/2 · 1/2 · 1/2.
    assert chances([0.0, 0.5], math.inf) == pytest.approx((0.875, 0.125, 0.0), abs=0.01)


def test_a_miner_without_blocks_is_noticed() -> None:
    assert not is_share_likely(Share("m", 0, (0.55,) * 20))
    assert not is_share_likely(Share("m", 20, (0.45,) * 20))
    assert all(is_share_likely(Share("m", blocks, (0.5,) * 20)) for blocks in range(3, 18))


# The scenario has teeth.


def _first_failure() -> str:
    return first_error(MixedPeerScenario)


def test_a_peer_that_stores_no_transaction_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(DialectLedger, "_save_entry", lambda *_: None)
    assert "times, and kept 0" in _first_failure()


def test_a_peer_that_takes_any_chain_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("nonsuch.networks.peer.original.proves", lambda *_: True)
    seeds = (seed for seed in range(100) if MixedPeerScenario(seed).cheats)
    assert "has no proof of work" in first_error(MixedPeerScenario, seeds)


def test_a_peer_that_forgets_rewarded_proofs_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Proofs, "keep", lambda *_: None)
    failure = _first_failure()
    assert "makes no block" in failure or "blocks" in failure


def test_a_peer_that_hands_published_peers_what_it_mines_is_found(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(DialectPeer, "_can_make_blocks", lambda *_: False)
    assert "in the chain 2 times" in _first_failure()


@pytest.mark.parametrize("dialect", ["pickle", "text"])
def test_a_peer_that_accepts_a_repeated_payment_and_drops_it_is_found(
    dialect: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    submit = DialectPeer._submit_transaction

    def dropping(peer, request, session):
        texts = {*peer.chain.confirmed, *(text for text, _ in peer.waiting)}
        drops = peer._dialect == dialect and request.text in texts
        return Verdict(True) if drops else submit(peer, request, session)

    monkeypatch.setattr(DialectPeer, "_submit_transaction", dropping)
    assert "times, and kept 1" in _first_failure()


# Stories with one of ours, "a", and one published peer, "x".


class Pair:
    """Each calls the other. `ahead` is by how much the clock of ours is wrong."""

    def __init__(
        self, dialect: str, *, program: int = 0, ahead: float = 0.0, mines: bool = True
    ) -> None:
        self.world = world = World(1, LAN)
        self.dialect = dialect
        self.accepted: Mapping[str, list[str]] = {"a": [], "x": []}
        self.sent = 0
        settings = PeerSettings(neighbours=("x",), mines=mines)
        client, server = WIRES[dialect]

        def ours() -> DialectPeer:
            return DialectPeer(dialect, settings, world.new_rng(), UNIX + ahead)

        def theirs() -> ThirdPartyTextPeer | ThirdPartyPicklePeer:
            rest = ["a"], lambda: UNIX + world.seconds, world.new_rng()
            if dialect == "pickle":
                return ThirdPartyPicklePeer(*rest)
            return ThirdPartyTextPeer(PROGRAMS[program], *rest)

        self._add("a", ours, "x", (client, RawBytesWire), hash_rate=1000)
        self._add("x", theirs, "a", (RawBytesWire, server), storage=False)
        if dialect == "text":  # In `pickle` a published peer mines by itself.
            self.add_miner("x")
        self._client("a", server)
        self._client("x", RawBytesWire)

    def _add(self, name, factory, calls, wires, **options) -> None:
        dials = {calls: calls}
        self.world.add(name, factory, listens=True, dials=dials, wires=wires, **options)

    def _client(self, peer, server) -> None:
        self._add(
            f"to {peer}", lambda: ThirdPartyClient(peer, self.dialect), peer, (RawBytesWire, server)
        )

    def add_miner(self, peer) -> None:
        server = RawBytesWire if peer == "x" else WIRES[self.dialect][1]
        rng, rate = self.world.new_rng(), 1000.0
        self._add(
            f"miner of {peer}",
            lambda: ThirdPartyMiner(peer, self.dialect, rate, rng),
            peer,
            (RawBytesWire, server),
        )

    def send(self, peer: str, count: int, pause: float = 0.5) -> None:
        for _ in range(count):
            self.sent += 1
            text = f"tx|abcd{self.sent:04}|hello"
            self.world.deliver(f"to {peer}", Received(LOCAL, text))
            self.world.run(self.world.seconds + pause)

    def ends_well(self) -> None:
        """Every accepted transaction is in the one chain, once."""
        accepted = {text for peer in "ax" for text in self.world.core(f"to {peer}").accepted}
        for _ in range(10):
            self.send("a", 5)
            self.world.run(self.world.seconds + 10)
            if accepted <= set(self.count) and self.contents == self.world.core("x").contents:
                break
        assert accepted <= set(self.count), sorted(accepted - set(self.count))
        assert self.contents == self.world.core("x").contents
        assert max(self.count.values()) == 1

    @property
    def contents(self) -> list[tuple[str, ...]]:
        return [block.transactions for block in self.world.core("a").chain.blocks]

    @property
    def count(self) -> Counter[str]:
        return Counter(text for block in self.contents for text in block)


PAIRS = [("pickle", 0), ("text", 0), ("text", 1), ("text", 2)]


@pytest.mark.parametrize(("dialect", "program"), PAIRS)
@pytest.mark.parametrize("longer", ["a", "x"])
def test_two_chains_become_one_and_what_was_confirmed_stays(
    dialect: str, program: int, longer: str
) -> None:
    """Their first blocks differ. The published peer forgets its chain when it takes ours."""
    pair = Pair(dialect, program=program)
    pair.world.partition({"a"}, {"x"})
    pair.send("a", 15 if longer == "a" else 10)
    for _ in range(2 if longer == "a" else 3):
        pair.send("x", 5)
        pair.world.run(pair.world.seconds + 5)  # Meanwhile it would drop a sixth transaction.
    heights = {"a": len(pair.contents), "x": len(pair.world.core("x").contents)}
    assert max(heights, key=heights.__getitem__) == longer
    pair.world.heal()
    pair.ends_well()


@pytest.mark.parametrize("ahead", [-3 * HOURS, 0.0, 3 * HOURS])
@pytest.mark.parametrize("alone", [0, 12])
def test_a_wrong_clock_costs_no_transaction_and_people_hear_of_it(ahead: float, alone: int) -> None:
    """A published peer drops what is older than its last block, and mines what is newer again."""
    pair = Pair("pickle", ahead=ahead)
    if alone:
        pair.world.crash("x")
        pair.send("a", alone)
        pair.world.restart("x")
        pair.world.run(pair.world.seconds + 2)
    for peer in "axxaxaaxxxaaxaxaxaaxxa":
        pair.send(peer, 1, pause=1.7)
    pair.ends_well()
    told = [each.fact for each in pair.world.facts if isinstance(each.fact, facts.ClocksDiffer)]
    assert len(told) == (1 if ahead else 0)
    assert all(abs(fact.seconds + ahead) < 60 for fact in told)


@pytest.mark.parametrize("dialect", ["pickle", "text"])
def test_a_peer_that_makes_no_blocks_hands_its_transactions_over(dialect: str) -> None:
    pair = Pair(dialect, mines=False)
    pair.world.run(15)
    for _ in range(6):
        pair.world.deliver("a", Received(LOCAL, Transaction("ours0001", f"at {pair.sent}")))
        pair.send("x", 1, pause=3)
    pair.world.run(pair.world.seconds + 10)
    assert {f"tx|ours0001|at {number}" for number in range(2)} <= set(pair.count)


def test_a_published_text_peer_reads_any_content() -> None:
    content = 'it\'s None, "or" \\ ž'
    for program in range(len(PROGRAMS)):
        pair = Pair("text", program=program)
        pair.world.run(2)
        pair.world.deliver("a", Received(LOCAL, Transaction("ours0001", content)))
        pair.send("a", 4)
        pair.world.run(pair.world.seconds + 12)
        assert pair.world.core("x").contents[1][0] == f"tx|ours0001|{content}"
