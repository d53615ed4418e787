"""The roles `agent` and `coordinator`: each usual mistake is named, and nothing else is."""

import asyncio
from hashlib import sha256
from random import Random

import pytest

from nonsuch import Target
from nonsuch.checking import Role, histories, step
from nonsuch.extras.homework.coordinator import agent_histories, coordinator, coordinator_histories
from nonsuch.extras.homework.coordinator.agent import _MockCoordinator
from nonsuch.extras.homework.coordinator.coordinator import CoordinatorRole
from nonsuch.extras.homework.coordinator.coordinator_histories import (
    Departure,
    Joins,
    Leaves,
    Lie,
    Lies,
    Solves,
    Waits,
)
from nonsuch.extras.homework.coordinator.history_player import AgentsPlayer, _forge_answer
from nonsuch.extras.homework.coordinator.model import misses_a_header
from nonsuch.extras.homework.runner import CheckOrder, check
from nonsuch.networks.coordinator.header import STOCK_TARGET, Header
from nonsuch.search.shortcuts import first
from nonsuch.support.system.sockets import closed_socket_flags
from tests.extras.homework.checks import (
    CROWD,
    NONSUCH,
    all_checked,
    assert_named,
    checked,
    python,
    told,
)
from tests.helpers.ports import free_port

EASY = Target.from_zero_bits(8)

AGENTS = {
    **dict.fromkeys(("right", "slow", "rolls-time", "answers-twice", "two-links")),
    **dict.fromkeys(("reconnects", "random-start")),
    "absent": ("wrong", "answers", "does not connect to port"),
    "nonce-only": ("wrong", "answers", "only a nonce"),
    "hex": ("wrong", "answers", "sends hex digits"),
    "line": ("wrong", "answers", "has sent 109 bytes"),
    "changes-root": ("wrong", "answers", "in these fields: Merkle root."),
    "answers-once": ("wrong", "answers", "stops answering"),
    "hashes-once": ("wrong", "work", "SHA-256 is applied once"),
    "hashes-hex": ("wrong", "work", "the second SHA-256 gets hex digits"),
    "reversed-hash": ("wrong", "work", "the hash is read little-endian"),
    "reversed-nonce": ("wrong", "work", "the bytes of the nonce are reversed"),
    "off-by-one": ("wrong", "work", "the nonce is one less"),
    "changes-time": ("wrong", "work", "Change no field after you have hashed it"),
    "no-search": ("wrong", "work", "with nonce 0"),
    "few-zeros": ("wrong", "work", "4 or more zero bits"),
    "guesses": ("wrong", "work", "no usual mistake"),
    "short-read": ("wrong", "pieces", "read until you have 108 bytes"),
    "drops-second": ("wrong", "newest", "does not answer the second"),
    "fixed-target": ("advice", "target", "Read the target from each header"),
    "from-zero": ("advice", "nonce", "Count upwards from the nonce in the header"),
    "loses-zero": ("wrong", "histories", "does not answer the newest header"),
    "same-parent": ("wrong", "histories", "does not answer the newest header"),
    "as-text": ("wrong", "histories", "in these fields: previous hash, Merkle root."),
}

COORDINATORS = {
    **dict.fromkeys(("right", "greets", "strict", "late")),
    "silent": ("wrong", "header", "sends no header"),
    "one-agent": ("wrong", "header", "Only one of two agents"),
    "hex": ("wrong", "header", "sends hex digits"),
    "no-target": ("wrong", "header", "has sent 80 bytes"),
    "big-version": ("wrong", "header", "version is written big-endian"),
    "big-time": ("wrong", "header", "time is written big-endian"),
    "little-target": ("wrong", "header", "writes it big-endian"),
    "nonce": ("wrong", "header", "has the nonce 1"),
    "version": ("advice", "header", "has version 1"),
    "hard": ("cannot tell", "next", "too hard for the checker"),
    "ignores": ("wrong", "next", "do not name the hash of a valid solution"),
    "names-once": ("wrong", "next", "hash only if SHA-256 is applied once"),
    "names-reversed": ("wrong", "next", "hash only if the hash is read little-endian"),
    "names-unsolved": ("wrong", "next", "Hash the agent's solved header"),
    "hashes-once": ("wrong", "next", "only if SHA-256 is applied once"),
    "reads-reversed": ("wrong", "next", "valid only if the hash is read little-endian"),
    "unchecked": ("wrong", "false", "above the target"),
    "any-hash": ("wrong", "false", "above the target"),
    "few-zeros": ("wrong", "false", "above the target"),
    "crashes": ("wrong", "false", "has exited with code 1"),
    "any-parent": ("advice", "parent", "Accept only answers that name your latest block"),
}

HISTORIES = {
    **dict.fromkeys(("strict", "own-timers", "current-only")),
    "own-target": ("wrong", "histories", "a target which the agent has chosen"),
    "one-block": ("wrong", "histories", "do not name the hash of a valid solution"),
    "too-strict": ("wrong", "histories", "do not name the hash of a valid solution"),
    "short-read": ("wrong", "histories", "do not name the hash of a valid solution"),
    "deaf-to-liars": ("wrong", "histories", "do not name the hash of a valid solution"),
    "five-agents": ("wrong", "histories", "Only some agents get a header"),
}


@pytest.fixture(autouse=True)
def _without_shrinking(monkeypatch):
    monkeypatch.setattr(histories, "SHRINK_SECONDS", 0)


@CROWD
@pytest.mark.timeout(600)
async def test_each_mistake_of_an_agent_is_named():
    commands = {each: python("agent.py", each, "{port}") for each in AGENTS}
    assert_named(await all_checked("agent", commands, at_once=6, target=EASY, patience=0.2), AGENTS)


@CROWD
@pytest.mark.timeout(600)
async def test_each_mistake_of_a_coordinator_is_named():
    commands = {each: python("coordinator.py", each, "{port}") for each in COORDINATORS}
    reports = await all_checked("coordinator", commands, at_once=8, only=("parent",), patience=0.2)
    assert_named(reports, COORDINATORS)


@CROWD
@pytest.mark.timeout(600)
async def test_histories_find_what_the_plain_rounds_of_a_coordinator_do_not(monkeypatch):
    """Each coordinator counts as slow, and so gets only the opening."""
    monkeypatch.setattr(coordinator, "ROUNDS_BY_PERIOD", {})
    monkeypatch.setattr(coordinator, "PROMPT_SECONDS", -1)
    commands = {each: python("coordinator.py", each, "{port}", "0.5") for each in HISTORIES}
    assert_named(await all_checked("coordinator", commands, 5, patience=0.2), HISTORIES)


@pytest.mark.timeout(300)
async def test_a_crash_at_an_unknown_parent_costs_no_points():
    command = python("coordinator.py", "looks-up-parent", "{port}")
    report = await checked("coordinator", command, patience=0.2)
    assert_named({0: report}, {0: ("advice", "parent", "has exited with code 1")})
    assert report.points == report.points_max


@pytest.mark.parametrize("lie", [Lie.HASHED_ONCE, Lie.REVERSED])
async def test_a_header_for_one_mistake_is_not_valid_by_the_other_one(lie):
    target = Target.from_work(4)
    for time in range(50):
        answer = await _forge_answer(Header.of(4, bytes(32), bytes(32), time, target, 0), lie)
        once = sha256(answer.data).digest()
        digests = once, sha256(once).digest()[::-1], sha256(once).digest()
        valid = [int.from_bytes(digest) <= target.value for digest in digests]
        assert valid == [lie is Lie.HASHED_ONCE, lie is Lie.REVERSED, False]


async def test_an_agent_that_still_answers_earlier_headers_is_not_idle():
    """Each answer takes 0.4 s, and all take three times as long as the check waits for one."""
    offer = agent_histories.Offer(0, (agent_histories.HeaderKind.NEW,) * 8)

    class Backlog(Role):
        arguments = ("{port}",)

        @step("")
        async def plays(self, trial):
            await (await _MockCoordinator.of(trial, EASY)).get_answer(offer, "No answer.")

    command = python("agent.py", "slow", "{port}")
    assert_named({0: await check(CheckOrder("agent", Backlog, command, patience=0.2))}, {0: None})


async def test_a_winner_that_then_lies_may_be_disconnected_and_its_end_keeps_no_port():
    history = Joins(1), Joins(2), Waits(), Solves(1), Lies(1, Lie.ABOVE), Waits()
    history += Solves(2), Waits(), Leaves(1, Departure.CLOSES)

    class Short(Role):
        usual_port = free_port()

        @step("")
        async def plays(self, trial):
            await (player := AgentsPlayer(trial, is_thorough=True)).start()
            await player.play(history)

    command = python("coordinator.py", "strict", str(Short.usual_port), "0.5")
    assert_named({0: await check(CheckOrder("coordinator", Short, command))}, {0: None})
    assert not any(closed_socket_flags(Short.usual_port))


@pytest.mark.parametrize("seed", range(1, 30))
def test_the_opening_for_a_coordinator_has_each_kind_of_event(seed):
    history = coordinator_histories.draw(Random(seed))
    assert CoordinatorRole.histories.histories.of_seed(seed) == tuple(history)
    opening = coordinator_histories.first_rounds(history, coordinator_histories.OPENING_ROUNDS)
    assert opening.count(Waits()) == 4, "with the task's 15 s, a fifth header comes after 68 s"
    assert {event.way for event in opening if isinstance(event, Leaves)} == set(Departure)
    lies = {event.lie for event in opening if isinstance(event, Lies)}
    assert lies == set(Lie) - {Lie.REPEATED, Lie.HASHED_ONCE, Lie.REVERSED}
    one, two = (event for event in opening if isinstance(event, Solves))
    assert (one.agent, len(one.cuts), two.after, two.is_narrow) == (two.agent, 2, Lie.LATE, True)


def test_later_rounds_have_rivals_and_many_winners():
    solves = [
        e
        for seed in (1, 2, 3)
        for e in coordinator_histories.draw(Random(seed))
        if isinstance(e, Solves)
    ]
    assert any(event.rival and event.cuts for event in solves)
    assert {event.start for event in solves} == set(coordinator_histories.STARTS)
    assert len({event.agent for event in solves}) > 5


def test_an_agent_must_have_joined_and_a_late_solution_needs_a_block():
    joins, late = coordinator_histories.Joins(1), Lies(1, Lie.LATE)
    history = [Solves(1), joins, late, Solves(1, rival=2), Solves(1), Solves(1), Waits(), late]
    assert coordinator_histories.drop_impossible(history) == [joins, Solves(1), Waits(), late]


def test_a_missing_header_differs_from_a_timer_for_each_agent():
    assert misses_a_header([0, 30, 45], [0, 15, 30, 45])
    assert not any(misses_a_header([at, at + 17, at + 30], [0, 15, 30, 45]) for at in range(15))


def test_the_history_for_an_agent_has_each_header_and_one_comes_during_a_long_search():
    history = agent_histories.draw(Random(histories.FIRST_SEED))
    unused = set(agent_histories.HeaderKind) - {kind for offer in history for kind in offer.kinds}
    assert unused == {agent_histories.HeaderKind.STARTED}, "the task's headers have the nonce 0"
    (offer,) = (offer for offer in history if offer.cuts == (108,))
    header = offer.headers(None, STOCK_TARGET)[0]
    assert first(header.puzzle, STOCK_TARGET, threads=1).nonce > 4 * STOCK_TARGET.work


async def test_our_nodes_pass():
    agent = *NONSUCH, "agent", "{address}", "--threads", "1"
    port = free_port()  # As a fixed port, which the command does not get from the checker.
    quick = "--journal", "off", "--block-seconds", "0.3"
    reports = await asyncio.gather(
        checked("agent", agent, target=EASY),
        checked(
            "coordinator",
            (*NONSUCH, "coordinator", "--port", str(port), *quick),
            port=port,
            patience=0.2,
        ),
    )
    assert [(each.verdict, told(each)) for each in reports] == [("right", "")] * 2
