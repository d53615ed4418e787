"""Searches in virtual time: exact, and as slow as their machine."""

from __future__ import annotations

import random
from collections.abc import Iterator
from unittest.mock import ANY

import pytest

from nonsuch.node import Advanced, Cancel, Persist, Search, Searched, Started
from nonsuch.sim.network import PERFECT
from nonsuch.sim.surroundings import CHUNK_NONCES
from nonsuch.sim.world import World
from nonsuch.work.goals import First, Goal, Lowest, Shares
from nonsuch.work.nonce import Decimal, NonceEncoding, Raw
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target
from tests.sim.puppets import PUZZLE, Puppet, order, puppet

# Searches.


def searching(
    goal: Goal, nonces: range, puzzle: Puzzle = PUZZLE, *, rate: float = 1000.0, seed: int = 1
) -> tuple[World, Puppet]:
    """A node that begins this search, as its task 1, at 1 s."""
    world = World(seed, PERFECT)
    world.add("a", Puppet, hash_rate=rate)
    world.run(until=1)
    order(world, "a", Search(1, puzzle, nonces, goal))
    return world, puppet(world, "a")


def searched(core: Puppet) -> list[Searched]:
    return [event for event in core.events if isinstance(event, Searched)]


def expected(puzzle: Puzzle, nonces: range, goal: Goal) -> tuple[int, tuple[int, ...]]:
    """`stop` and `nonces` by brute force, from the words of `nonsuch.node.Searched`."""
    ranks = {nonce: puzzle.prove(nonce).rank for nonce in nonces}
    match goal:
        case Lowest():
            best = min(ranks, key=lambda nonce: (ranks[nonce], nonce), default=None)
            return nonces.stop, () if best is None else (best,)
        case First(target=target):
            hits = [nonce for nonce in nonces if target.admits(ranks[nonce])]
            return (hits[0] + 1, (hits[0],)) if hits else (nonces.stop, ())
        case Shares(limit=limit, until=until):
            ends = [nonce for nonce in nonces if until and until.admits(ranks[nonce])]
            stop = ends[0] + 1 if ends else nonces.stop
            shares = [nonce for nonce in range(nonces.start, stop) if limit.admits(ranks[nonce])]
            return stop, tuple(sorted({*shares, *ends[:1]}))


def some_searches() -> Iterator[tuple[Puzzle, range, Goal]]:
    rng = random.Random(11)
    encodings: list[NonceEncoding] = [Decimal(), Raw(2, "big"), Raw(8, "little")]
    for number in range(120):
        puzzle = Puzzle(
            b"puzzle %d" % (number % 6),
            rng.choice(encodings),
            hash=rng.choice(["sha256", "sha256d"]),
            order=rng.choice(["big", "little"]),
            rank_bits=rng.choice([256, 64, 9, 3]),
        )
        start = rng.choice([0, rng.randrange(3000), 2**16 - 400])
        nonces = range(start, min(2**16, start + rng.choice([0, 1, rng.randrange(2000)])))
        target = Target.from_work(rng.choice([1, 8, 300, 10_000]))
        limit = Target.from_work(rng.choice([8, 100, 300]))
        yield puzzle, nonces, First(target)
        yield puzzle, nonces, Lowest()
        yield puzzle, nonces, Shares(limit, rng.choice([None, target, limit]))


@pytest.mark.slow
def test_searches_are_exact_for_every_goal() -> None:
    for puzzle, nonces, goal in some_searches():
        world, core = searching(goal, nonces, puzzle, rate=987.6)
        world.run(until=10)
        stop, found = expected(puzzle, nonces, goal)
        assert searched(core) == [Searched(1, stop, found)], (puzzle, nonces, goal)


@pytest.mark.slow
@pytest.mark.parametrize("goal", [Lowest(), Shares(Target.from_work(100)), First(Target(1))])
def test_a_search_takes_its_time_give_or_take_a_quarter(goal: Goal) -> None:
    took = []
    for seed in range(60):
        world, core = searching(goal, range(2000), seed=seed)
        world.run(until=10)
        took += [time - 1 for time in core.times(Searched)]
    assert len(took) == 60
    assert 1.6 <= min(took) < 1.8 < 2.2 < max(took) <= 2.5


def test_a_first_search_ends_when_its_proof_is_reached() -> None:
    target = Target.from_work(3000)
    stop, (nonce,) = expected(PUZZLE, range(20_000), First(target))
    world, core = searching(First(target), range(20_000))
    world.run(until=100)
    (ended,) = core.times(Searched)
    assert searched(core) == [Searched(1, stop, (nonce,))]
    assert (nonce + 1) / 1250 <= ended - 1 <= (nonce + 1) / 800


def test_a_search_tells_every_half_second_how_far_it_is() -> None:
    world, core = searching(Lowest(), range(3000))
    world.run(until=10)
    advances = [event for event in core.events if isinstance(event, Advanced)]
    assert core.times(Advanced) == [1.5 + 0.5 * step for step in range(len(advances))]
    assert 4 <= len(advances) <= 7
    step = advances[0].hashes
    assert all(abs(event.hashes - step * turn) <= turn for turn, event in enumerate(advances, 1))
    assert core.times(Searched)[0] == core.heard[-1][0]


def test_a_search_that_would_never_end_costs_only_what_it_covers() -> None:
    world, core = searching(Lowest(), range(2**40), rate=100)
    world.run(until=60)
    assert 100 < len([event for event in core.events if isinstance(event, Advanced)]) < 120
    assert not searched(core)


def test_a_search_that_is_cancelled_ends_without_a_word() -> None:
    world, core = searching(Lowest(), range(3000))
    world.run(until=1.2)
    order(world, "a", Cancel(1), Cancel(7))
    world.run(until=10)
    assert core.events == [Started()]


def test_a_crash_drops_all_searches_and_their_numbers() -> None:
    world, _ = searching(Lowest(), range(3000))
    world.run(until=2)
    world.restart("a")
    world.run(until=2.1)
    order(world, "a", Search(1, PUZZLE, range(10), Lowest()))
    world.run(until=10)
    assert searched(puppet(world, "a")) == [Searched(1, *expected(PUZZLE, range(10), Lowest()))]
    assert len(puppet(world, "a").events) == 2


def test_the_searches_of_a_frozen_node_stand_still() -> None:
    world, core = searching(Lowest(), range(2000), seed=5)
    world.run(until=1.3)
    world.freeze("a")
    world.run(until=100)
    world.thaw("a")
    assert core.events == [Started()]
    world.run(until=200)
    assert 100.2 <= core.times(Advanced)[0] <= 100.2001
    assert 100 + 1.6 - 0.3 <= core.times(Searched)[0] <= 100 + 2.5 - 0.3


def test_a_machine_can_become_slower_and_stand_still() -> None:
    world, core = searching(Lowest(), range(2000))
    world.at(2, lambda: world.set_hash_rate("a", 0))
    world.at(50, lambda: world.set_hash_rate("a", 100))
    world.run(until=300)
    # 800 to 1250 are done at 2; the others take ten times as long.
    assert 50 + 6.0 <= core.times(Searched)[0] <= 50 + 15.0
    assert searched(core) == [Searched(1, *expected(PUZZLE, range(2000), Lowest()))]


def test_a_machine_that_becomes_slower_at_the_end_of_a_search_ends_it_later() -> None:
    world, core = searching(Lowest(), range(300))
    world.at(1.1, lambda: world.set_hash_rate("a", 10))
    world.run(until=100)
    assert 1 + 12.0 < core.times(Searched)[0] < 1 + 30.0
    assert len(searched(core)) == 1


def test_two_searches_share_the_machine() -> None:
    took: dict[int, float] = {}
    for seed in range(20):
        world, core = searching(Lowest(), range(2000), seed=seed)
        order(world, "a", Search(2, PUZZLE, range(500), Lowest()))
        world.run(until=20)
        assert sorted(event.task for event in searched(core)) == [1, 2]
        for event, when in zip(searched(core), core.times(Searched), strict=True):
            took[event.task] = took.get(event.task, 0.0) + (when - 1) / 20
    assert 0.9 < took[2] < 1.1, "500 nonces at half of the rate"
    assert 2.3 < took[1] < 2.7, "2000 nonces, 500 of them at half of the rate"


def test_a_task_number_is_used_once_and_a_wrong_search_is_the_cores_fault() -> None:
    world, _ = searching(Lowest(), range(10))
    world.run(until=2)
    with pytest.raises(AssertionError, match="task 1 was used before"):
        order(world, "a", Search(1, PUZZLE, range(10), Lowest()))
    with pytest.raises(AssertionError, match="one by one"):
        order(world, "a", Search(2, PUZZLE, range(0, 10, 2), Lowest()))


def test_nonces_are_hashed_once_however_often_they_are_searched(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    hashed: list[int] = []
    digests = Puzzle.digests

    def counted(puzzle: Puzzle, nonces: range) -> list[bytes]:
        hashed.extend(nonces)
        return digests(puzzle, nonces)

    monkeypatch.setattr(Puzzle, "digests", counted)
    world, core = searching(Lowest(), range(2000))
    order(world, "a", Search(2, PUZZLE, range(100, 1900), Shares(Target.from_work(50))))
    order(world, "a", Search(3, PUZZLE, range(2000), First(Target(1))))
    world.run(until=100)
    assert len(searched(core)) == 3
    assert hashed == list(range(-(-2000 // CHUNK_NONCES) * CHUNK_NONCES))


def test_a_search_ends_without_a_word_while_its_cancel_waits_for_the_disk() -> None:
    world, core = searching(Lowest(), range(3000))
    world.sync_seconds_mean = 100.0
    order(world, "a", Persist("slow", 1), Cancel(1), Search(2, PUZZLE, range(10), Lowest()))
    world.run(until=1000)
    assert core.events == [Started(), Searched(2, 10, ANY)]
