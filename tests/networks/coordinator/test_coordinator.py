"""A coordinator, moved by hand: whom it serves, what it takes, and what it shrugs off."""

from __future__ import annotations

import random
import tracemalloc
from hashlib import sha256
from itertools import count, pairwise
from statistics import median_high

import msgspec
import pytest

from nonsuch.chain.retarget import Periodic
from nonsuch.chain.validation import TimestampTooOld
from nonsuch.errors import LocalError
from nonsuch.networks.coordinator import facts
from nonsuch.networks.coordinator import ledger as ledger_module
from nonsuch.networks.coordinator.coordinator import AGENTS_DESCRIBED_MAX, Coordinator
from nonsuch.networks.coordinator.header import (
    HEADER_BYTES,
    ROOT,
    STOCK_TARGET,
    VERSION,
    Half,
    Header,
    HeaderBlock,
)
from nonsuch.networks.coordinator.ledger import HeaderLedger
from nonsuch.networks.coordinator.scenarios.cheats import solve_header
from nonsuch.networks.coordinator.scenarios.coordinator import check_chain
from nonsuch.networks.coordinator.settings import (
    RETARGETS,
    AgentSettings,
    CoordinatorSettings,
    RetargetName,
)
from nonsuch.networks.coordinator.statistics import CoordinatorStatistics, SessionStatistics
from nonsuch.networks.coordinator.template import merkle_root
from nonsuch.networks.coordinator.wire import HeaderWire
from nonsuch.node import (
    LOCAL,
    Clock,
    Close,
    Disconnected,
    Emit,
    Persist,
    Received,
    Send,
    Started,
    Tick,
)
from nonsuch.work.target import Target
from tests.networks.bench import told
from tests.networks.coordinator.bench import (
    EASY,
    UNIX,
    CoordinatorBench,
    closed,
    sent,
    stock_answer,
)

WORTHLESS = Header(b"\xff" * HEADER_BYTES)


def of(kind: type, effects: list[object]) -> list[object]:
    return [each for each in effects if isinstance(each, kind)]


# Headers go out.


def test_an_agent_is_sent_a_header_at_once() -> None:
    bench = CoordinatorBench(agents=0)
    header = sent(bench.join(1))[1]
    assert (header.version, header.parent, header.timestamp) == (VERSION, ROOT, UNIX)
    assert header.target == EASY
    assert bench.facts == [facts.AgentJoined("agent-1:1", 1)]


def test_each_agent_begins_at_another_nonce() -> None:
    bench = CoordinatorBench(agents=500)
    assert len({header.nonce for header in bench.headers.values()}) == 500


def test_time_goes_on_in_headers_though_no_block_is_found() -> None:
    bench = CoordinatorBench(agents=3)
    before = dict(bench.headers)
    assert not bench.waits(14.9)
    effects = bench.waits(0.2)
    assert sent(effects).keys() == {1, 2, 3}
    for number, header in sent(effects).items():
        assert header == before[number].with_timestamp(int(UNIX) + 15)
    assert len(sent(bench.waits(14.0))) == 0


def test_a_new_agent_takes_the_place_of_one_that_left() -> None:
    bench = CoordinatorBench(agents=3)
    left = bench.headers[2]
    assert told(bench.happens(Disconnected(2, "it hung up"))) == [
        facts.AgentLeft("agent-2:1", "it hung up", 2)
    ]
    bench.now = 5.0
    assert sent(bench.join(4))[4] == left.with_timestamp(int(UNIX) + 5), "later, so not the same"


def test_new_agents_get_the_lowest_free_strides():
    bench = CoordinatorBench(agents=4)
    for number in (3, 1, 2):
        bench.happens(Disconnected(number, "it hung up"))
    nonces = [sent(bench.join(number))[number].nonce for number in range(5, 9)]
    assert nonces == [index * 2**21 for index in (0, 1, 2, 4)]


def test_a_root_has_the_height_and_an_extranonce_whose_upper_half_is_random():
    bench = CoordinatorBench(1, settings=CoordinatorSettings(target=EASY, agents_max=1), seed=7)
    extranonce = random.Random(7).getrandbits(32) * 2**32
    for height in range(3):
        assert bench.headers[1].root == merkle_root("coordinator", height, extranonce)
        bench.solve(1)


@pytest.mark.parametrize(("rounds", "times"), [(False, [15, 30]), (True, [19, 34])])
def test_only_the_first_agent_of_the_first_round_moves_the_next_headers(rounds, times):
    bench = CoordinatorBench(0, settings=CoordinatorSettings(target=EASY, rounds=rounds))
    for number in (1, 2):
        assert not bench.waits(4)
        bench.join(number)
    assert [sent(bench.ticks())[1].timestamp - UNIX for _ in times] == times


def test_where_there_is_no_room_one_is_told_to_go_and_people_are_told_once() -> None:
    bench = CoordinatorBench(agents=2, settings=CoordinatorSettings(target=EASY, agents_max=2))
    effects = bench.join(3)
    assert closed(effects) == {3: "agent limit reached (2)"}
    assert told(effects) == [facts.AgentDropped("agent-3:1", "agent limit reached (2)")]
    assert closed(bench.join(4)).keys() == {4}
    assert not told(bench.join(5))
    assert not bench.answer(3, solve_header(bench.headers[1]))
    bench.happens(Disconnected(1, "it hung up"))
    assert sent(bench.join(6)).keys() == {6}


# Answers come in.


def test_the_first_good_answer_is_on_disk_before_any_agent_hears_of_it() -> None:
    bench = CoordinatorBench(agents=3)
    bench.now = 2.0
    answer = solve_header(bench.headers[2])
    effects = bench.answer(2, answer)
    kinds = [type(effect) for effect in effects]
    assert kinds == [Persist, Send, Send, Send, Emit]
    assert effects[0] == Persist("chain", answer)
    block = HeaderBlock(answer)
    for header in sent(effects).values():
        assert header.parent == block.id
        assert header.timestamp == UNIX + 2
    name, nonce = block.id.hex(), answer.nonce
    accepted = facts.BlockAccepted(name, 0, nonce, "agent-2:1", 2.0, answer.data.hex())
    assert told(effects) == [accepted]
    # And the next broadcast is a whole time later.
    assert not sent(bench.waits(14.9))
    assert sent(bench.waits(0.2))


def test_the_second_good_answer_is_stale_and_that_is_no_fault() -> None:
    bench = CoordinatorBench(agents=2)
    late = solve_header(bench.headers[2])
    bench.solve(1)
    assert bench.answer(2, late) == [Emit(facts.AnswerStale("agent-2:1", 0, late.data.hex()))]
    for _ in range(3):
        late = solve_header(bench.headers[2])
        bench.solve(1)
        assert told(bench.answer(2, late)) == [
            facts.AnswerStale("agent-2:1", bench.core.ledger.height, late.data.hex())
        ]
    assert bench.core.ledger.height == 3
    one, other = bench.core.statistics(10.0).agents_described
    assert (one.accepted, one.stale, one.errors) == (4, 0, 0)
    assert (other.accepted, other.stale, other.errors) == (0, 4, 0)
    assert one.rate_estimate == other.rate_estimate == 4 * EASY.work / 10.0


def test_an_answer_to_an_earlier_header_on_the_same_tip_is_as_good() -> None:
    bench = CoordinatorBench()
    early = solve_header(bench.headers[1])
    bench.waits(100.0)
    assert of(Persist, list(bench.answer(1, early)))


def test_an_agent_may_date_its_header_anew() -> None:
    bench = CoordinatorBench()
    answer = solve_header(bench.headers[1].with_timestamp(int(UNIX) + 60))
    assert of(Persist, list(bench.answer(1, answer)))
    assert bench.headers[1].timestamp == UNIX + 60, "the median of one block"


def test_stock_agents_are_served() -> None:
    bench = CoordinatorBench(agents=2, settings=CoordinatorSettings())
    wire, agents_wire = HeaderWire(), HeaderWire()
    for _ in range(3):
        data = stock_answer(agents_wire.encode(bench.headers[1]))
        (answer,) = wire.feed(data)
        assert of(Persist, list(bench.happens(Received(1, answer))))
    assert bench.core.ledger.target == STOCK_TARGET
    check_chain([each.data for each in bench.disk.read() if isinstance(each, Header)], STOCK_TARGET)


def test_many_blocks_may_be_found_in_one_second() -> None:
    bench = CoordinatorBench(agents=1)
    for _ in range(100):
        assert of(Persist, list(bench.solve(1)))
    assert bench.headers[1].timestamp == UNIX
    check_chain([each.data for each in bench.disk.read() if isinstance(each, Header)], EASY)


def test_a_clock_that_is_set_back_stops_nothing() -> None:
    bench = CoordinatorBench(agents=1)
    for _ in range(20):
        bench.solve(1)
    bench.happens(Received(LOCAL, Clock(UNIX - 100_000)))
    for _ in range(20):
        assert of(Persist, list(bench.solve(1)))
    bench.happens(Received(LOCAL, Clock(UNIX + 100_000)))
    for _ in range(20):
        assert of(Persist, list(bench.solve(1)))
    assert bench.headers[1].timestamp == UNIX + 100_000
    bench.happens(Received(1, Clock(0.0)))
    assert sent(bench.waits(15.0))[1].timestamp >= UNIX + 100_000, "only its own user is heard"


# What no honest agent sends.


@pytest.mark.parametrize(
    ("rule", "fields"),
    [
        ("parent", {"parent": b"\x11" * 32}),
        ("version", {"version": 5}),
        ("version", {"version": -4}),
        ("target", {"target": Target.from_work(7)}),
        ("target", {"target": Target.from_work(9)}),
        ("root", {"root": b"\x22" * 32}),
        ("old", {"timestamp": int(UNIX) - 1}),
        ("new", {"timestamp": int(UNIX) + 121}),
    ],
)
def test_low_hashes_alone_are_worth_nothing(rule: str, fields: dict[str, object]) -> None:
    bench = CoordinatorBench()
    forged = bench.forge(1, **fields)
    while not EASY.admits(HeaderBlock(forged).rank):  # An easier target: low enough all the same.
        forged = solve_header(forged, forged.nonce + 1)
    effects = bench.answer(1, forged)
    refused = told(effects)[0]
    assert isinstance(refused, facts.AnswerRefused)
    assert (refused.agent, refused.rule) == ("agent-1:1", rule)
    assert bench.core.ledger.height == -1
    assert not bench.disk.read()
    # All but a date too late end the connection.
    assert bool(closed(effects)) == (rule != "new")
    # The other agent is served as ever.
    assert of(Persist, list(bench.solve(2)))


@pytest.mark.parametrize("garbage", [WORTHLESS, Header(bytes(HEADER_BYTES))])
def test_garbage_costs_one_hash_and_ends_the_connection(garbage: Header) -> None:
    bench = CoordinatorBench()
    effects = bench.answer(1, garbage)
    (why,) = closed(effects).values()
    assert "is above the target" in why
    assert not bench.answer(1, solve_header(bench.headers[1])), "it was told to go"
    assert not bench.happens(Disconnected(1, "hung up"))


def hashed_once(header: Header) -> Header:
    """The answer of an agent that applies SHA-256 only once."""
    answers = map(header.with_nonce, count())
    return next(each for each in answers if sha256(each.data).digest() <= header.threshold)


def test_the_first_refusal_of_a_connection_names_a_usual_mistake() -> None:
    bench = CoordinatorBench(settings=CoordinatorSettings(error_budget=10_000))
    answer = hashed_once(bench.headers[1])
    first, second = (told(bench.answer(1, answer), facts.AnswerRefused)[0] for _ in range(2))
    assert first.rule == second.rule == "work"
    assert first.reason == (
        f"{second.reason}; it meets the target only if SHA-256 is applied once."
        " The task applies it twice."
    )


def test_an_answer_with_an_unknown_parent_gets_no_diagnosis() -> None:
    bench = CoordinatorBench(settings=CoordinatorSettings())
    foreign = Header.of(VERSION, b"x" * 32, ROOT, int(UNIX), STOCK_TARGET, 0)
    (why,) = closed(bench.answer(1, hashed_once(foreign))).values()
    assert why.endswith(f"is above the target {STOCK_TARGET}")


def test_a_target_of_zero_in_a_low_hash_is_refused_like_any_wrong_one() -> None:
    bench = CoordinatorBench(agents=1, settings=CoordinatorSettings(target=Target(2**256 - 1)))
    data = bench.headers[1].data
    zero = Header(data[:72] + bytes(32) + data[104:])
    assert isinstance(told(bench.answer(1, zero))[0], facts.AnswerRefused)
    assert bench.core.ledger.height == -1


def test_an_agent_that_dates_headers_ahead_is_disconnected_in_the_end() -> None:
    bench = CoordinatorBench(agents=2, settings=CoordinatorSettings(target=EASY, error_budget=300))
    ends = list[bool]()
    for _ in range(3):
        ends.append(bool(closed(bench.answer(1, bench.forge(1, timestamp=int(UNIX) + 9999)))))
        bench.solve(2)
    assert ends == [False, False, True]


def test_a_replay_of_the_last_block_is_stale_and_then_too_much() -> None:
    bench = CoordinatorBench(agents=2)
    for _ in range(3):
        bench.solve(2)
    answer = solve_header(bench.headers[1])
    bench.answer(1, answer)
    # It was sent five headers, and has answered one.
    for _ in range(4):
        assert told(bench.answer(1, answer)) == [
            facts.AnswerStale("agent-1:1", 3, answer.data.hex())
        ]
    rules = [told(bench.answer(1, answer))[0] for _ in range(10)]
    assert {fact.rule for fact in rules if isinstance(fact, facts.AnswerRefused)} == {"unasked"}
    assert not bench.answer(1, answer), "it was let go"
    assert bench.core.ledger.height == 3
    assert bench.core.statistics(1.0).agents_described[0].agent == "agent-2:1"


def test_a_flood_of_stale_answers_that_took_work_is_a_flood_all_the_same() -> None:
    bench = CoordinatorBench(agents=2)
    first = bench.headers[1]
    bench.solve(2)
    nonce, answers, ended = 0, 0, False
    while not ended:
        answer = solve_header(first, nonce)
        nonce = answer.nonce + 1
        answers += 1
        ended = bool(closed(bench.answer(1, answer)))
    assert answers == 2 + 10
    assert bench.core.ledger.height == 0


def test_a_stale_answer_must_have_its_work_too() -> None:
    bench = CoordinatorBench()
    header = bench.headers[1]
    bench.solve(2)
    lazy = next(
        h for h in map(header.with_nonce, range(99)) if not EASY.admits(HeaderBlock(h).rank)
    )
    (refused, _) = told(bench.answer(1, lazy))
    assert isinstance(refused, facts.AnswerRefused)
    assert refused.rule == "work"


def test_errors_are_forgiven_within_an_hour() -> None:
    bench = CoordinatorBench(settings=CoordinatorSettings(target=EASY, error_budget=1500))
    for _ in range(5):
        assert not closed(bench.answer(1, WORTHLESS))
        bench.waits(3600.0)
    bench.answer(1, WORTHLESS)
    assert closed(bench.answer(1, WORTHLESS))


def test_a_header_that_begins_and_does_not_end_costs_its_sender() -> None:
    bench = CoordinatorBench(agents=3)
    bench.happens(Received(1, Half()))
    bench.waits(5.0)
    bench.happens(Received(2, Half()))
    bench.happens(Received(3, Half()))
    bench.happens(Received(9, Half()))
    bench.solve(3)
    bench.happens(Disconnected(2, "it hung up"))
    effects = bench.waits(4.9)
    assert not closed(effects)
    effects = bench.waits(0.2)
    assert closed(effects) == {1: "a header was not complete within 10 s"}
    assert not closed(bench.waits(100.0))


def test_only_a_complete_header_or_the_end_of_the_connection_stops_the_time_limit():
    bench = CoordinatorBench(agents=3)
    for _ in range(2):
        for number in (1, 2, 3):
            bench.happens(Received(number, Half()))
        bench.waits(4)
    bench.happens(Disconnected(2, "it hung up"))
    bench.solve(3)
    reason = "a header was not complete within 10 s"
    assert told(bench.waits(2)) == [
        facts.AnswerRefused("agent-1:1", "half", reason),
        facts.AgentDropped("agent-1:1", reason),
    ]


def test_an_agent_that_has_answered_every_header_may_send_a_new_block_but_no_old_one():
    bench = CoordinatorBench()
    answer = solve_header(bench.headers[1])
    for _ in range(3):
        bench.answer(1, answer)
    assert bench.facts[-1] == facts.AnswerRefused("agent-1:1", "unasked", "3 answers to 2 headers")
    assert told(bench.solve(1), facts.BlockAccepted)
    statistics = bench.core.statistics(0.5)
    assert statistics.stale == 1
    assert statistics.agents_described[0].rate_estimate == 2 * EASY.work, "a replay is no work"


def test_messages_from_unknown_peers_are_ignored() -> None:
    bench = CoordinatorBench()
    assert not bench.answer(7, solve_header(bench.headers[1]))
    assert not bench.happens(Disconnected(7, "who?"))
    assert not bench.happens(Received(1, "what?"))
    assert not bench.happens(Tick())


# A life ends, and another begins.


@pytest.mark.parametrize("retarget", RETARGETS)
def test_after_a_restart_the_chain_goes_on_where_it_was(retarget: RetargetName) -> None:
    settings = CoordinatorSettings(
        target=EASY, retarget=retarget, period_blocks=5, spacing_seconds=2, half_life_seconds=20
    )
    bench = CoordinatorBench(settings=settings)
    rng = random.Random(5)
    for _ in range(40):
        bench.waits(rng.expovariate(1.0))
        assert of(Persist, list(bench.solve(rng.choice([1, 2]))))
    ledger = bench.core.ledger
    again = CoordinatorBench(agents=0, records=bench.disk.read(), settings=settings, seed=1)
    assert (again.core.ledger.tip, again.core.ledger.target) == (ledger.tip, ledger.target)
    assert again.core.ledger.height == 39
    assert again.core.ledger.earliest == ledger.earliest
    assert again.effects == [Emit(facts.Restored(40, 39, ledger.tip.hex()))]
    again.now = bench.now
    header = sent(again.join(1))[1]
    assert header.parent == ledger.tip
    assert header.root not in {each.root for each in bench.headers.values()}, "nothing twice"
    assert of(Persist, list(again.solve(1)))
    blocks = [
        each.data for each in [*bench.disk.read(), *again.disk.read()] if isinstance(each, Header)
    ]
    assert len(check_chain(blocks, EASY)) == 41
    targets = {Header(data).threshold for data in blocks}
    assert (len(targets) > 1) == (retarget != "none")


def test_what_is_on_disk_is_checked_like_what_strangers_send() -> None:
    bench = CoordinatorBench()
    for _ in range(5):
        bench.solve(1)
    good = list(bench.disk.read())
    assert told(CoordinatorBench(agents=0).happens(Tick())) == []
    missing = [*good[:2], *good[3:]]
    with pytest.raises(LocalError, match="record 2 of the journal is invalid: the block f"):
        CoordinatorBench(records=missing)
    last = good[-1]
    assert isinstance(last, Header)
    with pytest.raises(LocalError, match=r"record 4 .*is above the target"):
        CoordinatorBench(records=[*good[:-1], last.with_timestamp(1)])
    with pytest.raises(LocalError, match=r"record 5 .* is before 1700000000, the median of the 5"):
        CoordinatorBench(records=[*good, bench.forge(timestamp=int(UNIX) - 1)])
    with pytest.raises(LocalError, match=r"made with other rules: block 0 has the target 1f+, "):
        CoordinatorBench(records=good, settings=CoordinatorSettings(target=Target.from_work(1)))
    with pytest.raises(LocalError, match=r"record 0 .*the version is 4, and must be 5"):
        CoordinatorBench(records=good, settings=CoordinatorSettings(target=EASY, version=5))
    with pytest.raises(LocalError) as raised:
        CoordinatorBench(records=["header"])
    assert str(raised.value) == "record 0 of the journal is invalid: str is not a header"


def extend(ledger, timestamp):
    header = Header.of(VERSION, ledger.tip, ROOT, timestamp, ledger.target, 0)
    ledger.append(HeaderBlock(solve_header(header)))


def test_a_block_may_be_as_old_as_the_median_of_the_last_eleven():
    ledger, timestamps = HeaderLedger(CoordinatorSettings(target=EASY)), []
    for timestamp in (0, 10, 90, 20, 80, 30, 70, 40, 60, 50, 100, 110, 120, 130, 70):
        extend(ledger, timestamp)
        timestamps.append(timestamp)
        median = median_high(timestamps[-11:])
        if median:
            with pytest.raises(TimestampTooOld, match=f"{median - 1} is before {median},"):
                extend(ledger, median - 1)
        assert ledger.earliest == median


# A chain that is longer than the memory.


@pytest.mark.slow
@pytest.mark.parametrize("retarget", RETARGETS)
def test_a_longer_chain_takes_no_more_memory(retarget):
    settings = CoordinatorSettings(target=Target(2**256 - 1), retarget=retarget)
    ledger, held = HeaderLedger(settings), []
    tracemalloc.start()
    try:
        for _ in range(2):
            for _ in range(10_000):
                extend(ledger, 16 * ledger.height + 100)
            held.append(tracemalloc.get_traced_memory()[0])
    finally:
        tracemalloc.stop()
    assert held[1] - held[0] < 10 * 10_000, "less than ten bytes for a block"


def test_an_agent_is_not_charged_however_late_it_answers(monkeypatch):
    monkeypatch.setattr(ledger_module, "RECENT_BLOCKS", 4)
    bench, queued = CoordinatorBench(), []
    for _ in range(8):
        queued.append(bench.headers[2])
        bench.solve(1)
    answers = [told(bench.answer(2, solve_header(header))) for header in queued]
    assert [(type(fact), fact.height) for (fact,) in answers] == [
        (facts.AnswerStale, height) for height in (-1, -1, -1, -1, -1, 5, 6, 7)
    ]
    assert bench.core.statistics(1).work == 8 * EASY.work
    bench.answer(2, solve_header(queued[0]))
    (refused,) = told(bench.answer(2, solve_header(queued[0])))
    assert refused.rule == "unasked", "a flood of old answers ends as before"


@pytest.mark.parametrize("rule", ["parent", "work"])
def test_a_very_late_answer_needs_work_in_itself_and_in_its_parent(monkeypatch, rule):
    monkeypatch.setattr(ledger_module, "RECENT_BLOCKS", 4)
    bench = CoordinatorBench()
    old = map(bench.headers[2].with_nonce, count())
    for _ in range(8):
        bench.solve(1)
    lazy = next(header for header in old if not EASY.admits(HeaderBlock(header).rank))
    answer = lazy if rule == "work" else bench.forge(2, parent=b"\xee" * 32)
    assert told(bench.answer(2, answer))[0].rule == rule


def test_a_period_may_be_longer_than_the_recent_blocks(monkeypatch):
    monkeypatch.setattr(ledger_module, "RECENT_BLOCKS", 4)
    rule = {"retarget": "bitcoin", "period_blocks": 20, "spacing_seconds": 10}
    ledger, blocks = HeaderLedger(CoordinatorSettings(target=EASY, **rule)), []
    for height in range(70):
        assert ledger.target == Periodic(EASY, 20, 10).next_target(height, blocks.__getitem__)
        timestamp = 5 * height + height**2 // 20
        blocks.append(Header.of(VERSION, ROOT, ROOT, timestamp, ledger.target, 0))
        extend(ledger, timestamp)
    assert len({block.target for block in blocks}) == 4


# Targets change.


def test_aserti_makes_blocks_harder_when_they_come_too_fast() -> None:
    settings = CoordinatorSettings(
        target=EASY, retarget="aserti", spacing_seconds=10, half_life_seconds=100
    )
    bench = CoordinatorBench(settings=settings)
    works = list[int]()
    for _ in range(60):
        bench.now += 2.0
        bench.solve(1)
        works.append(bench.core.ledger.target.work)
    assert all(before <= after for before, after in pairwise(works))
    assert works[-1] > 16 * works[0]
    # Then nobody is there for a while.
    bench.now += 2000.0
    bench.waits(16.0)
    bench.solve(1)
    assert bench.core.ledger.target.work == EASY.work, "the easiest that there may be"


@pytest.mark.parametrize(
    ("retarget", "timestamps", "bits"),
    [
        ("aserti", (100, 100, 100, 120, 160, 160), [253, 252, 251, 251, 252, 251]),
        ("bitcoin", (100, 110, 130, 140, 150, 200), [253, 253, 252, 252, 252, 252]),
    ],
)
def test_the_target_follows_the_spacing_from_the_first_block_on(retarget, timestamps, bits):
    rule = {
        "retarget": retarget,
        "spacing_seconds": 20,
        "half_life_seconds": 20,
        "period_blocks": 3,
    }
    ledger = HeaderLedger(CoordinatorSettings(target=Target(2**253), **rule))
    for timestamp, exponent in zip(timestamps, bits, strict=True):
        extend(ledger, timestamp)
        assert ledger.target == Target(2**exponent)


def test_an_answer_is_judged_and_credited_by_the_target_of_its_own_height():
    rule = {"retarget": "aserti", "spacing_seconds": 1, "half_life_seconds": 1}
    bench = CoordinatorBench(settings=CoordinatorSettings(target=EASY, **rule))
    headers = []
    for _ in range(4):
        headers.append(bench.headers[2])
        bench.solve(1)
        assert bench.core.ledger.target_after(ROOT) == headers[0].target
    for height, header in enumerate(headers):
        late = solve_header(header)
        while bench.core.ledger.target.admits(HeaderBlock(late).rank):
            late = solve_header(late, late.nonce + 1)
        assert told(bench.answer(2, late)) == [
            facts.AnswerStale("agent-2:1", height, late.data.hex())
        ]
    statistics, work = bench.core.statistics(1), sum(header.target.work for header in headers)
    assert [agent.rate_estimate for agent in statistics.agents_described] == [work, work]
    assert (statistics.work, statistics.block_work) == (work, bench.headers[1].target.work)


def test_bitcoins_rule_looks_back_once_a_period() -> None:
    settings = CoordinatorSettings(
        target=EASY, retarget="bitcoin", spacing_seconds=10, period_blocks=4
    )
    bench = CoordinatorBench(settings=settings)
    works = [bench.core.ledger.target.work]
    for _ in range(9):
        bench.now += 5.0
        bench.solve(1)
        works.append(bench.core.ledger.target.work)
    assert works[0] == works[3] < works[4] == works[7] < works[8]


# What is seen, and what cannot be.


def rounds_seconds(bench: CoordinatorBench, number: int) -> float:
    """How long the round took that this agent ends."""
    (fact,) = (each for each in told(bench.solve(number)) if isinstance(each, facts.BlockAccepted))
    return fact.seconds


def test_the_first_round_begins_when_an_agent_gets_its_header() -> None:
    bench = CoordinatorBench(agents=0)
    bench.waits(70.0)
    bench.join(1)
    bench.waits(2.0)
    bench.join(2)
    bench.waits(1.0)
    assert rounds_seconds(bench, 2) == 3.0
    bench.waits(4.0)
    assert rounds_seconds(bench, 1) == 4.0


def test_so_does_the_first_round_of_one_that_was_started_again() -> None:
    before = CoordinatorBench()
    before.solve(1)
    bench = CoordinatorBench(agents=0, records=before.disk.read())
    bench.waits(70.0)
    bench.join(1)
    bench.waits(2.0)
    assert rounds_seconds(bench, 1) == 2.0


def test_a_new_coordinator_counts_from_its_start():
    core = Coordinator(CoordinatorSettings(target=EASY, name="ours"), random.Random(0))
    assert not core.handle(Started(), 100)
    assert core.unix == 100
    assert core.statistics(107) == CoordinatorStatistics("ours", 7, -1, "", 0, 8, *[0] * 7, ())


def test_statistics_count_each_kind_of_answer():
    bench = CoordinatorBench(agents=0)
    bench.waits(2)
    for number in (1, 2, 3):
        bench.join(number)
    bench.answer(3, WORTHLESS)
    for _ in range(4):
        late = solve_header(bench.headers[2])
        bench.solve(1)
        bench.answer(2, late)
    bench.solve(2)
    for _ in range(2):
        bench.answer(2, bench.forge(2, timestamp=int(UNIX) + 999))
    counts = {"agents": 2, "headers": 13, "answers": 12, "accepted": 5, "stale": 4, "errors": 3}
    agents = (
        SessionStatistics(
            "agent-1:1", 8, answers=4, accepted=4, stale=0, errors=0, rate_estimate=4
        ),
        SessionStatistics(
            "agent-2:1", 8, answers=7, accepted=1, stale=4, errors=2, rate_estimate=5
        ),
    )
    tip = bench.headers[1].parent.hex()
    assert bench.core.statistics(10) == CoordinatorStatistics(
        "coordinator", 10, 4, tip, 40, 8, **counts, dropped=1, agents_described=agents
    )


def test_statistics_describe_the_first_hundred_agents() -> None:
    bench = CoordinatorBench(agents=150)
    bench.now = 4.0
    bench.solve(1)
    statistics = bench.core.statistics(4.0)
    assert (statistics.agents, statistics.height, statistics.accepted) == (150, 0, 1)
    assert statistics.headers == 300
    assert statistics.block_work == statistics.work == EASY.work
    assert len(statistics.agents_described) == AGENTS_DESCRIBED_MAX
    first = statistics.agents_described[0]
    assert (first.agent, first.seconds, first.answers) == ("agent-1:1", 4.0, 1)
    assert msgspec.json.decode(msgspec.json.encode(statistics))["tip"] == statistics.tip


@pytest.mark.parametrize(
    "fields",
    [
        {"block_seconds": 0.0},
        {"half_seconds": float("inf")},
        {"agents_max": 0},
        {"error_budget": 0},
        {"ahead_seconds_max": 59},
        {"retarget": "often"},
        {"version": 2**31},
        {"name": "é" * 33},
    ],
)
def test_settings_that_cannot_be_are_refused(fields: dict[str, object]) -> None:
    with pytest.raises(LocalError):
        CoordinatorSettings(**fields)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    "fields",
    [{"roll_seconds_max": 61}, {"retry_seconds_min": 0.0}, {"retry_seconds_max": 0.01}],
)
def test_agents_settings_that_cannot_be_are_refused(fields: dict[str, float]) -> None:
    with pytest.raises(LocalError):
        AgentSettings(**fields)  # type: ignore[arg-type]


def test_a_rule_that_cannot_be_is_refused() -> None:
    with pytest.raises(LocalError, match="a half life is 0, but must be 1 second"):
        CoordinatorBench(settings=CoordinatorSettings(retarget="aserti", half_life_seconds=0))


def test_the_end_of_a_connection_causes_no_message_to_others() -> None:
    bench = CoordinatorBench()
    effects = bench.answer(1, WORTHLESS)
    assert [type(each) for each in effects] == [Emit, Close, Emit]


def test_with_rounds_each_fifteen_seconds_have_one_block() -> None:
    bench = CoordinatorBench(0, settings=CoordinatorSettings(target=EASY, rounds=True))
    bench.waits(10)
    assert set(sent([*bench.join(1), *bench.join(2)])) == {1, 2}, "the first round begins now"
    for height in range(3):
        bench.waits(1)
        parent, late = bench.core.ledger.tip, 3 + height
        after = [*bench.solve(1), *bench.solve(2)]
        assert sent(bench.join(late))[late].parent == parent, "it gets the header of this round"
        after += [*bench.solve(late), *bench.waits(13)]
        assert (sent(after), bench.core.ledger.height) == ({}, height)
        headers = sent(bench.waits(1))
        assert set(headers) == set(range(1, 4 + height))
        assert {header.parent for header in headers.values()} == {bench.core.ledger.tip}
    assert bench.core.statistics(bench.now).stale == 6


# A wrong clock.


def set_clock(bench, ahead_seconds):
    bench.happens(Received(LOCAL, Clock(UNIX + bench.now + ahead_seconds)))


def mine_slowly(bench, blocks):
    """One block every 15 s. Returns their headers."""
    headers = []
    for _ in range(blocks):
        headers.append(sent(bench.waits(15))[1])
        assert told(bench.solve(1), facts.BlockAccepted)
    return headers


@pytest.mark.parametrize("restarts", [False, True])
def test_headers_stay_new_while_the_clock_is_behind_the_chain_and_the_log_says_so(restarts):
    bench = CoordinatorBench(agents=1)
    set_clock(bench, 3600)
    mine_slowly(bench, 12)
    if restarts:
        bench = CoordinatorBench(1, bench.disk.read())
    set_clock(bench, 0)
    assert len({sent(bench.waits(15))[1] for _ in range(20)}) == 20
    (fact,) = bench.told(facts.ClockBehind)
    assert 3500 < fact.seconds < 3800
    header = bench.headers[1]
    assert told(bench.answer(1, bench.forge(timestamp=header.timestamp + 60)), facts.BlockAccepted)


@pytest.mark.parametrize("retarget", ["aserti", "bitcoin"])
def test_a_clock_that_is_set_back_does_not_make_blocks_much_harder(retarget):
    rule = {"retarget": retarget, "half_life_seconds": 150, "period_blocks": 20}
    bench = CoordinatorBench(1, settings=CoordinatorSettings(target=EASY, **rule))
    mine_slowly(bench, 12)
    set_clock(bench, -5e7)
    assert mine_slowly(bench, 40)[-1].target.work < 1.5 * EASY.work


@pytest.mark.parametrize(("ahead_seconds", "blocks", "later"), [(5e7, 3, 2), (130, 12, 100)])
def test_headers_return_to_the_clock_as_soon_as_the_chain_allows_it(ahead_seconds, blocks, later):
    bench = CoordinatorBench(agents=1)
    mine_slowly(bench, 12)
    set_clock(bench, ahead_seconds)
    mine_slowly(bench, blocks)
    set_clock(bench, 0)
    assert mine_slowly(bench, later)[-1].timestamp == UNIX + bench.now


def test_an_agent_cannot_push_the_time_further_and_further_ahead():
    bench = CoordinatorBench(agents=1)
    for _ in range(12):
        bench.answer(1, bench.forge(timestamp=int(UNIX) + 120))
    assert told(bench.answer(1, bench.forge(timestamp=int(UNIX) + 121)), facts.AnswerRefused)


@pytest.mark.parametrize("rounds", [False, True])
def test_headers_stay_new_after_an_agent_has_dated_the_chain_ahead(rounds):
    bench = CoordinatorBench(1, settings=CoordinatorSettings(target=EASY, rounds=rounds))
    assert told(bench.answer(1, bench.forge(timestamp=int(UNIX) + 120)), facts.BlockAccepted)
    assert len({sent(bench.waits(15))[1] for _ in range(10)}) == 10


def test_with_rounds_a_block_from_a_wrong_clock_leaves_agents_room_to_raise_the_time():
    bench = CoordinatorBench(1, settings=CoordinatorSettings(target=EASY, rounds=True))
    set_clock(bench, 3600)
    assert told(bench.answer(1, bench.forge(timestamp=int(UNIX) + 3600)), facts.BlockAccepted)
    bench.waits(5)
    set_clock(bench, 0)
    bench.join(2)
    timestamp = sent(bench.waits(10))[1].timestamp
    assert told(bench.answer(1, bench.forge(timestamp=timestamp + 60)), facts.BlockAccepted)
