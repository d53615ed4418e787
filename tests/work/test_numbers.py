"""NumPy's numbers and whole floats do what an `int` does, in all public functions.

Each call gets `n`, which turns an `int` into another kind of number. Results are compared as
pickles, which differ if a number of that kind is stored anywhere.
"""

import asyncio
import math
import pickle
from dataclasses import replace
from types import SimpleNamespace

import msgspec
import numpy as np
import pytest

import nonsuch
from nonsuch import Hex, LocalError, Lowest, Proof, Puzzle, RangeSet, Raw, Target, presets, study
from nonsuch.chain.index import CandidateIndex
from nonsuch.chain.mempool import Mempool
from nonsuch.chain.retarget import Asert, Periodic
from nonsuch.chain.tree import BlockTree
from nonsuch.core import BaseCore
from nonsuch.networks.pool import submitting
from nonsuch.networks.pool.client import request_of
from nonsuch.sim.network import Conditions
from nonsuch.sim.world import World
from nonsuch.study import Network, theory
from nonsuch.support.basics.token_buckets import Budget
from nonsuch.work.questions import Subject

KINDS = [
    *(np.int8, np.uint8, np.int16, np.uint16, np.int32, np.uint32, np.int64, np.uint64),
    *(float, np.float32, np.float64),
]

PUZZLE, EASY, LIMIT = Puzzle("hello"), Target.from_zero_bits(4), Target.from_bits(0x1D00FFFF)
NOTE = {"pubkey": "ab" * 32, "created_at": 100, "kind": 1, "content": "hello"}
STAMP = "1:20:260101:anna@example.org::abc:"
ENCODINGS = [nonsuch.Decimal(), Hex(4), Raw(4, "big"), nonsuch.SquareDifference(100)]


def ranges(n):
    numbers = RangeSet()
    numbers.add(n(0), n(127))
    numbers.remove(n(100), n(120))
    gaps = list(numbers.gaps(n(0), n(127)))
    taken = numbers.take(n(100)), numbers.take(n(100))
    numbers.add(n(1), n(127))
    return numbers, gaps, taken, numbers.covers(n(1), n(9)), n(127) in numbers


def job(n):
    question = submitting._validated_question(Subject.of("hello"), None, n(5), n(127))
    return msgspec.json.encode(request_of(question, "job"))


def retargets(n):
    def ancestor(height):
        return SimpleNamespace(timestamp=n(height), target=LIMIT)

    rules = Periodic(LIMIT, n(100), n(2)), Asert(LIMIT, LIMIT, n(0), n(1), n(120), n(127))
    return rules, [rule.next_target(n(100), ancestor) for rule in rules]


def tree(n):
    blocks = BlockTree(b"0", lambda _block, _parent: None, siblings_max=n(2))
    for height in (4, 3, 2, 1):
        names = {"id": b"%d" % height, "parent": b"%d" % (height - 1)}
        blocks.connect(SimpleNamespace(**names, work=n(100), size=n(100)), source=1, now=0)
        if height == 2:
            waiting = blocks.orphans.bytes, blocks.orphans.missing(n(1))
    found = blocks.best(n(1)).block, blocks.ancestor(blocks.tip, n(2)).block
    found += tuple(blocks.successors(b"1", n(127)))
    return waiting, [each.id for each in found], int(blocks.tip.chainwork), blocks.locator(n(2))


def adopted_branch(n):
    blocks = BlockTree(b"0", lambda _block, _parent: None)

    def connect(height):
        names = {"id": b"%d" % height, "parent": b"%d" % (height - 1)}
        blocks.connect(SimpleNamespace(**names, work=n(100), size=n(100)), source=1, now=0)

    connect(1), connect(3), connect(4), connect(5)
    awaiting = blocks.orphans.awaiting(b"2")
    blocks.adopt(b"2")
    connect(2)
    return int(awaiting.work), int(blocks.tip.chainwork)  # Work that is a float stays one.


def stores(n):
    pool, index, budget = Mempool(n(9), 1e3), CandidateIndex(), Budget(n(1), 1_000)
    pool.add("a", "A", n(127))
    pool.restore([("b", "B", n(127)), ("c", "C", n(127))])
    index.add([bytes(32), b"x" * 32], n(127))
    index.remove([bytes(32)], n(127))
    return pool.bytes, pool.first(n(2)), len(index), budget.spend(0, n(127)), budget.left(0)


def simulated(n):
    world = World(n(7))
    world.add("a", BaseCore)
    world.at(n(100), lambda: world.crash("a"))
    world.partition({"a"}, seconds=n(100))
    world.run(n(120))
    world.run_until(lambda: False, n(120))
    return world.seed, world.seconds, world.trace_hash, world.rng.random()


def played(n):
    weights = np.array([n(100)] * 4)
    networks = [
        Network.complete(n(4), n(1)),
        Network.with_gamma(n(3), n(1), n(1)),
        Network.random(n(1), n(4), n(3), n(1), n(2)),
        Network.from_links(n(4), {(n(0), n(1)): n(1), (n(1), n(2)): n(1), (n(1), n(3)): n(1)}),
    ]
    plan = list(study.finds(n(1), n(50), n(100), weights))
    attacks = study.Stubborn(trail=n(1)), study.DoubleSpend(n(2), n(9))
    stored = attacks[0].trail, attacks[1].confirmations, attacks[1].give_up
    histories = (study.play(plan, each, {0: attacks[0]}, weights=weights) for each in networks)
    return plan, stored, [each.parent for each in histories], study.stream(n(1), "x").random()


class Coin(study.Experiment):
    parameters = (study.Parameter("tosses", "", np.int64(9)), study.Parameter("chance", "", 0.5))
    measures = (study.Measure("heads"),)

    def run(self, point, seed):
        heads = np.random.default_rng(seed).binomial(point.count("tosses"), point.number("chance"))
        tosses = np.int64(point["tosses"])
        return study.Run({"heads": study.Ratio(np.int64(heads), tosses)}, tosses)


def table(**values):
    return msgspec.json.encode(list(study.run(Coin, precision=math.inf, **values)))


CALLS = {
    "Target": lambda n: Target(n(100)),
    "from_zero_bits": lambda n: Target.from_zero_bits(n(100)),
    "from_zero_digits": lambda n: Target.from_zero_digits(n(63)),
    "from_work": lambda n: Target.from_work(n(100)),
    "Puzzle": lambda n: Puzzle("a", rank_bits=n(64), origin=n(0)),
    "origin": lambda n: Puzzle("a", origin=n(100)),
    "least": lambda n: PUZZLE.least(n(100)),
    "encodings": lambda n: (Hex(n(64)), Raw(n(8), "big"), nonsuch.SquareDifference(n(100))),
    "encode": lambda n: [replace(PUZZLE, nonce=each).preimage(n(127)) for each in ENCODINGS],
    "digests": lambda n: [
        replace(PUZZLE, nonce=each).digests(np.array([n(1), n(127)])) for each in ENCODINGS
    ],
    "prove": lambda n: PUZZLE.prove(n(127)),
    "Proof": lambda n: Proof(PUZZLE, n(127), PUZZLE.digest(n(127))),
    "presets": lambda n: (presets.peer(n(100)), presets.hashcash(STAMP, n(8))),
    "nostr": lambda n: presets.nostr({**NOTE, "created_at": n(100), "kind": n(1)}, n(8)),
    "RangeSet": ranges,
    "solve": lambda n: nonsuch.solve("hello", n(127), threads=n(2)),
    "first": lambda n: nonsuch.first("hello", EASY, start=n(5), stop=n(127), threads=n(1)),
    "search": lambda n: nonsuch.search("hello", range(9), Lowest(), threads=n(1)).proof,
    "solve_async": lambda n: asyncio.run(nonsuch.solve_async("hello", n(127), threads=n(1))),
    "first_async": lambda n: asyncio.run(nonsuch.first_async("hello", EASY, start=n(5))),
    "stamp": lambda n: nonsuch.stamp(STAMP, n(4), threads=n(1)),
    "submit": job,
    "retarget": retargets,
    "BlockTree": tree,
    "BlockTree.adopt": adopted_branch,
    "stores": stores,
    "World": simulated,
    "study.play": played,
    "study.run": lambda n: table(seed=n(100), processes=n(1), tosses=np.array([n(5), n(127)])),
    "theory": lambda n: (
        theory.double_spend(0.3, n(127)),
        theory.nakamoto(0.3, n(6)),
        theory.spread(n(127), n(100)),
        theory.spread_mean(n(127)),
        theory.bitcoin_ahead(n(100), n(3), n(127)),
        theory.reorganisations(0.3, 0.5, n(2), n(100)),
    ),
}


def pickled(value: object) -> bytes:
    """Pickles also say which parts are one object; after a round they agree on that."""
    return pickle.dumps(pickle.loads(pickle.dumps(value)))


@pytest.mark.parametrize("name", CALLS)
def test_each_kind_of_number_gives_what_an_int_gives(name: str) -> None:
    wanted = pickled(CALLS[name](int))
    for kind in KINDS:
        assert pickled(CALLS[name](kind)) == wanted, kind


@pytest.mark.parametrize("wrong", [1.5, math.nan, np.float64("inf")])
def test_the_error_names_a_number_that_is_not_whole(wrong: float) -> None:
    for call in CALLS.values():
        with pytest.raises(LocalError, match=str(wrong)):
            call(lambda _: wrong)


def test_the_widest_numbers_lose_nothing() -> None:
    last = np.uint64(2**64 - 1)
    assert Target.from_bits(np.uint32(0x1D00FFFF)) == LIMIT
    assert PUZZLE.prove(last) == PUZZLE.prove(2**64 - 1)
    assert nonsuch.first("hello", Target(2**256 - 1), start=last, threads=np.int8(1)).nonce == last
    assert last in RangeSet([range(2**64)])


def test_a_large_float_may_be_an_amount_but_not_a_nonce_or_a_seed() -> None:
    assert Target.from_work(1e30).work == pytest.approx(1e30)
    assert Target(2**256 / 1024) == Target(2**246)
    assert nonsuch.first("hello", EASY, stop=1e19) == nonsuch.first("hello", EASY)
    assert PUZZLE.prove(2.0**53 - 1).nonce == 2**53 - 1
    for call in (PUZZLE.prove, presets.peer, World, lambda each: Puzzle(origin=each)):
        for rounded in (float(2**53 + 1), np.float32(2**24 + 1)):
            with pytest.raises(LocalError, match="must be exact, but a float as large as"):
                call(rounded)


def test_true_is_one_and_a_seed_may_be_a_text() -> None:
    assert pickled(PUZZLE.prove(True)) == pickled(PUZZLE.prove(1))
    assert World("text").rng.random() == World("text").rng.random()


@pytest.mark.parametrize("kind", [np.float16, np.float32, np.float64])
def test_numpy_s_floats_are_shares_delays_and_difficulties(kind: type) -> None:
    def results(n):
        world = World(1, Conditions(loss=n(0.25)))
        world.add("a", BaseCore, hash_rate=n(100.0))
        world.set_hash_rate("a", n(0.5))
        world.set_workers("a", np.array([n(0.5), n(2.0)]))
        rows = table(processes=1, chance=np.array([n(0.25), n(0.5)]), tosses=range(1, 3))
        values = theory.selfish(n(0.25), n(0.5)), theory.stale(n(8.0), n(0.125))
        return Target.from_difficulty(n(0.25)), world.trace_hash, rows, values

    assert pickled(results(kind)) == pickled(results(float))


def test_a_difficulty_may_be_numpy_s_integer_and_a_formula_takes_an_array() -> None:
    assert Target.from_difficulty(np.int8(100)) == Target.from_difficulty(100)
    shares = [0.1, 0.4]
    wanted = [theory.selfish(each, 0.5) for each in shares]
    assert list(theory.selfish(np.array(shares), 0.5)) == pytest.approx(wanted)


def test_the_columns_of_a_data_frame_are_numbers_and_lists_of_values() -> None:
    frame = pytest.importorskip("pandas").DataFrame({"nonce": [3, 5], "chance": 0.5}, index=[7, 8])
    assert PUZZLE.digests(frame.nonce) == PUZZLE.digests([3, 5])
    assert pickled(PUZZLE.prove(frame.loc[7].nonce)) == pickled(PUZZLE.prove(3))  # a float by now
    assert table(processes=1, tosses=frame.nonce) == table(processes=1, tosses=[3, 5])
