"""The miner's core, by hand: the share of a real miner, and pools with all their habits."""

from __future__ import annotations

import json
import random
from pathlib import Path

import msgspec
import pytest

from nonsuch.chain.validation import InsufficientWork
from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.difficulty import bdiff_target
from nonsuch.extras.bitcoin.messages import (
    Accepted,
    Answer,
    Authorize,
    Code,
    GetVersion,
    Invalid,
    Notify,
    Ping,
    Reconnect,
    Refused,
    SetDifficulty,
    SetExtranonce,
    SetVersionMask,
    ShowMessage,
    Submit,
    Subscribe,
    Subscribed,
    SubscribeExtranonce,
    SuggestDifficulty,
)
from nonsuch.extras.bitcoin.miner import facts
from nonsuch.extras.bitcoin.miner.headers import Extranonce, Work
from nonsuch.extras.bitcoin.miner.link import SILENCE_SECONDS, Login, Stratum1Link
from nonsuch.extras.bitcoin.miner.miner import (
    BATCH_SHARES,
    OLD_SECONDS,
    SLOTS_MAX,
    UNANSWERED_MAX,
    StratumMiner,
)
from nonsuch.extras.bitcoin.miner.share_counts import REFUSED_REPORTED
from nonsuch.extras.bitcoin.stratum import MinerWire
from nonsuch.node import (
    LOCAL,
    Advanced,
    Cancel,
    Capacity,
    Close,
    Connected,
    Dial,
    Disconnected,
    Effect,
    Emit,
    Erred,
    Event,
    Finish,
    Received,
    Search,
    Searched,
    Send,
    Started,
    Stopping,
    Tick,
)
from nonsuch.work.goals import Shares

DATA = json.loads((Path(__file__).parents[3] / "data" / "bitcoin_stratum.json").read_text("utf-8"))
SHARE = DATA["share"]
FIRST, SIZE = bytes.fromhex(SHARE["extranonce1"]), SHARE["extranonce2_size"]
NONCE = int(SHARE["submit"]["nonce"], 16)
EASY = 0.001
"""The known share meets this difficulty."""


def known_job() -> Notify:
    """The job of the known share, as the wire reads it."""
    line = {"id": None, "method": "mining.notify"}
    fields = SHARE["notify"]
    params = ["1", *(fields[each] for each in ("prevhash", "coinb1", "coinb2", "branches"))]
    params += [fields["version"], fields["nbits"], fields["ntime"], True]
    (job,) = MinerWire("pool").feed(json.dumps({**line, "params": params}).encode() + b"\n")
    assert isinstance(job, Notify)
    return job


JOB = known_job()


def later(job: str, **changes: object) -> Notify:
    return msgspec.structs.replace(JOB, job=job, **changes)


class Bench:
    """A miner, its clock and its pool, with `check_invariants` after every event."""

    def __init__(self, *, subscribed: bool = True, login: Login | None = None) -> None:
        self.miner = StratumMiner(login or Login("me.pc", "secret"), random.Random(0))
        self.now = 100.0
        self.peer = 0
        self.happens(Started())
        if subscribed:
            self.connect()
            self.answer(Subscribe, lambda request: Subscribed(request, "s1", FIRST, SIZE))
            self.answer(Authorize, Accepted)
            self.answer(SubscribeExtranonce, Accepted)

    def happens(self, event: Event) -> list[Effect]:
        effects = self.miner.handle(event, self.now)
        self.miner.check_invariants()
        self.asked = [each.message for each in effects if isinstance(each, Send)] or self.asked
        return effects

    asked: list[object] = []  # noqa: RUF012  # replaced, never changed

    def connect(self) -> list[Effect]:
        self.peer += 1
        return self.happens(Connected(self.peer, "pool:3333"))

    def hears(self, message: object) -> list[Effect]:
        return self.happens(Received(self.peer, message))

    def answer(self, kind, make) -> list[Effect]:
        """Answer the last request of this kind."""
        request = [each for each in self.asked if isinstance(each, kind)][-1]
        return self.hears(make(request.id))

    def finds(self, search: Search, *nonces: int) -> list[Effect]:
        stop = nonces[-1] + 1 if nonces else search.nonces.stop
        return self.happens(Searched(search.task, stop, nonces))

    def passes(self, seconds: float) -> list[Effect]:
        """Wait, with a tick at the deadline if it comes before."""
        until = self.now + seconds
        effects: list[Effect] = []
        while (deadline := self.miner.deadline()) is not None and deadline <= until:
            self.now = deadline
            effects += self.happens(Tick())
        self.now = until
        return effects


def searches(effects: list[Effect]) -> list[Search]:
    return [each for each in effects if isinstance(each, Search)]


def said(effects: list[Effect]) -> list[object]:
    return [each.message for each in effects if isinstance(each, Send)]


def told(effects: list[Effect]) -> list[object]:
    return [each.fact for each in effects if isinstance(each, Emit)]


def at_work(**options) -> tuple[Bench, Search]:
    """A miner that searches the known job for the known share."""
    bench = Bench(**options)
    bench.hears(SetDifficulty(EASY))
    (search,) = searches(bench.hears(JOB))
    return bench, search


# The way to a share.


def test_a_miner_logs_in_step_by_step() -> None:
    bench = Bench(subscribed=False, login=Login("me.pc", "secret", 0.5, "nonsuch/1"))
    assert said(bench.connect()) == [Subscribe(b"1", "nonsuch/1")]
    effects = bench.hears(Subscribed(b"1", "s1", FIRST, SIZE))
    assert said(effects) == [Authorize(b"2", "me.pc", "secret")]
    assert told(effects) == [facts.PoolReached("pool:3333", 1)]
    wishes = said(bench.hears(Accepted(b"2")))
    assert wishes == [SubscribeExtranonce(b"3"), SuggestDifficulty(b"4", 0.5)]


def test_it_finds_the_block_that_bitcoin_core_accepted() -> None:
    bench, search = at_work()
    assert search.puzzle.prefix.hex() == SHARE["header"][:152]
    assert search.nonces == range(2**32)
    limit = bdiff_target(EASY)
    assert search.goal == Shares(limit, until=limit), "the share must not wait for others"
    bench.now += 2.0
    effects = bench.finds(search, NONCE)
    (share,) = said(effects)
    wanted = [SHARE["submit"][each] for each in ("extranonce2", "ntime", "nonce")]
    line = json.loads(MinerWire("pool").encode(share))
    assert line["params"] == ["me.pc", "1", *wanted]
    assert not told(effects), "on regtest every share is a block"
    (accepted,) = told(bench.hears(Accepted(share.id)))
    assert accepted == facts.ShareAccepted("1", pytest.approx(SHARE["difficulty"]))
    state = bench.miner.statistics(bench.now)
    assert (state.accepted, state.blocks, state.unanswered) == (1, 1, 0)
    assert state.best == pytest.approx(SHARE["difficulty"])


def test_it_reports_a_block_where_few_shares_are_one() -> None:
    bench = Bench()
    bench.hears(SetDifficulty(1e-6))
    (search,) = searches(bench.hears(later("2", bits=0x1F00FFFF)))
    nonce = 142_260
    block = search.puzzle.prove(nonce).hexdigest
    assert told(bench.finds(search, nonce)) == [facts.BlockFound(block, "2")]


def test_after_a_share_it_goes_on_behind_it() -> None:
    bench, search = at_work()
    bench.now += 6000.0
    (following,) = searches(bench.finds(search, NONCE))
    assert following.puzzle == search.puzzle
    assert following.nonces == range(NONCE + 1, 2**32)
    bench.now += 6000.0
    (fresh,) = searches(bench.finds(following))
    assert fresh.puzzle != search.puzzle
    assert fresh.nonces == range(2**32)


def test_a_hash_above_the_limit_is_an_error_of_ours_and_never_sent() -> None:
    bench, search = at_work()
    with pytest.raises(InsufficientWork):
        bench.finds(search, NONCE + 1)


def test_shares_that_come_fast_are_sent_together_but_a_block_at_once() -> None:
    bench, search = at_work()
    bench.now += 0.001
    bench.finds(search, NONCE)  # a very fast machine
    (regtest,) = searches(bench.hears(later("2")))
    assert regtest.goal == Shares(bdiff_target(EASY), until=bdiff_target(EASY))
    (following,) = searches(bench.hears(later("3", bits=0x1D00FFFF)))
    assert following.goal == Shares(bdiff_target(EASY), until=bdiff_target(1))
    count = following.nonces.stop - following.nonces.start
    assert count == BATCH_SHARES * bdiff_target(EASY).work
    bench.now += 0.001
    (further,) = searches(bench.finds(following))
    assert further.nonces.start == following.nonces.stop


def test_it_waits_for_a_pool_that_falls_behind_with_its_answers() -> None:
    bench = Bench()
    bench.hears(SetDifficulty(2.0**-32))
    (search,) = searches(bench.hears(JOB))
    sent: list[Submit] = []
    for _ in range(UNANSWERED_MAX):
        effects = bench.finds(search, *range(search.nonces.start, search.nonces.start + 64))
        sent += said(effects)
        if not searches(effects):
            break
        (search,) = searches(effects)
    assert len(sent) == UNANSWERED_MAX
    assert searches(bench.hears(Accepted(sent[0].id)))


# Fresh headers.


@pytest.mark.parametrize("size", [1, 4])
def test_no_two_headers_are_the_same(size: int) -> None:
    work = Work(JOB, Extranonce(FIRST, size), bdiff_target(1), 700, 0.0)
    headers = [work.header(number) for number in range(700, 700 + 5 * 256)]
    assert len({each.puzzle for each in headers}) == len(headers)
    seconds = {each.timestamp - JOB.timestamp for each in headers}
    assert seconds == ({*range(5)} if size == 1 else {0})


def test_it_leaves_the_version_as_the_pool_sends_it() -> None:
    """Pools differ in how they read changed bits, and public-pool has them in its own version."""
    bench = Bench()
    bench.hears(SetVersionMask(0x1FFFE000))
    bench.hears(SetDifficulty(2.0**-32))
    (search,) = searches(bench.hears(later("2", version=0x3FFFE000)))
    assert search.puzzle.prefix[:4].hex() == "00e0ff3f"
    (share,) = said(bench.finds(search, 0))
    assert share.version_bits is None
    assert len(json.loads(MinerWire("pool").encode(share))["params"]) == 5


def test_a_cluster_gets_two_different_searches_for_each_slot() -> None:
    bench, first = at_work()
    more = searches(bench.happens(Received(LOCAL, Capacity(SLOTS_MAX, 64))))
    assert len({each.puzzle for each in (first, *more)}) == 2 * SLOTS_MAX
    assert not searches(bench.happens(Received(LOCAL, Capacity(0))))


# Jobs and what counts from the next one.


def test_a_clean_job_ends_every_search() -> None:
    bench, first = at_work()
    more = searches(bench.happens(Received(LOCAL, Capacity(4, 1))))
    effects = bench.hears(later("2", parent=bytes(32)))
    assert {each.task for each in effects if isinstance(each, Cancel)} == {
        each.task for each in (first, *more)
    }
    assert len(searches(effects)) == 8
    assert not bench.finds(first, NONCE), "it comes too late"


def test_a_cluster_goes_on_with_a_job_for_a_while() -> None:
    bench, first = at_work()
    bench.happens(Received(LOCAL, Capacity(4, 1)))
    assert not searches(bench.hears(later("2", is_clean=False)))
    bench.now += 1
    (following,) = searches(bench.finds(first, NONCE))
    assert following.puzzle != first.puzzle, "what ends goes over to the new job"
    bench.now += OLD_SECONDS
    assert len(searches(bench.hears(later("3", is_clean=False)))) == 8


def test_a_new_difficulty_counts_from_the_next_job() -> None:
    bench, search = at_work()
    assert told(bench.hears(SetDifficulty(2.0))) == [facts.DifficultySet(2.0)]
    bench.now += 60
    assert said(bench.finds(search, NONCE)), "this job still has the old one"
    (search,) = searches(bench.hears(later("2", is_clean=False)))
    assert search.goal.limit == bdiff_target(2.0)


def test_a_new_extranonce_counts_from_the_next_job() -> None:
    bench, search = at_work()
    assert not bench.hears(SetExtranonce(b"\7\7", 2))
    (search,) = searches(bench.hears(later("2")))
    header = bench.miner._searches[search.task].header
    assert header.work.extranonce == Extranonce(b"\7\7", 2)
    assert len(header.extranonce2) == 2


def test_an_impossible_job_ends_the_search_only_if_it_is_clean() -> None:
    bench, search = at_work()
    effects = bench.hears(later("2", bits=0, is_clean=False))
    assert [type(fact) for fact in told(effects)] == [facts.JobRefused]
    assert effects == [Emit(fact) for fact in told(effects)]
    assert said(bench.finds(search, NONCE))


def test_a_job_before_the_answer_to_subscribe_waits_for_it() -> None:
    bench = Bench(subscribed=False)
    bench.connect()
    bench.hears(SetDifficulty(EASY))
    assert not bench.hears(later("0", bits=0x1D00FFFF))
    assert not bench.hears(JOB)
    effects = bench.answer(Subscribe, lambda request: Subscribed(request, "s1", FIRST, SIZE))
    (search,) = searches(effects)
    assert search.puzzle.prefix.hex() == SHARE["header"][:152], "the newest job"
    assert search.goal.limit == bdiff_target(EASY)
    bench.now += 1
    assert [type(each) for each in said(effects) + said(bench.finds(search, NONCE))] == [
        Authorize,
        Submit,
    ]


def test_a_job_that_waited_is_forgotten_with_its_connection() -> None:
    bench = Bench(subscribed=False)
    bench.connect()
    bench.hears(JOB)
    bench.happens(Disconnected(1, "reset"))
    bench.connect()
    assert not searches(bench.answer(Subscribe, lambda each: Subscribed(each, "s", FIRST, SIZE)))


def test_jobs_without_an_answer_to_subscribe_do_not_keep_a_connection() -> None:
    bench = Bench(subscribed=False)
    bench.connect()
    effects = [each for _ in range(4) for each in bench.hears(JOB) + bench.passes(10)]
    assert effects == [Close(1, "the pool does not answer")]


def test_an_impossible_job_is_told_in_one_line() -> None:
    bench, search = at_work()
    effects = bench.hears(later("2", bits=0))
    assert effects[0] == Cancel(search.task)
    (fact,) = told(effects)
    assert "target of zero" in fact.reason
    assert not bench.hears(later("3", bits=0))
    assert not bench.hears(Invalid(b"null", "mining.notify", "too short"))
    assert searches(bench.hears(later("4")))
    assert told(bench.hears(Invalid(b"null", "mining.notify", "too short")))


# What the pool answers.


def test_refused_shares_are_counted_by_their_reasons() -> None:
    bench = Bench()
    bench.hears(SetDifficulty(2.0**-32))  # every hash is a share
    (search,) = searches(bench.hears(JOB))
    answers = [(Code.STALE, "Job not found"), *[(Code.LOW_DIFFICULTY, "Low difficulty")] * 9]
    effects: list[Effect] = []
    for code, reason in answers:
        following = bench.finds(search, search.nonces.start)
        (search,) = searches(following)
        effects = bench.hears(Refused(said(following)[0].id, code, reason))
    assert told(effects)[-1] == facts.SharesRefused(REFUSED_REPORTED, "Low difficulty")
    state = bench.miner.statistics(bench.now)
    assert (state.accepted, state.stale, state.refused) == (0, 1, {"Low difficulty": 9})


def test_a_pool_that_refuses_the_user_ends_the_miner() -> None:
    bench = Bench(subscribed=False)
    bench.connect()
    bench.answer(Subscribe, lambda request: Subscribed(request, "s1", FIRST, SIZE))
    effects = bench.answer(Authorize, lambda request: Refused(request, 24, "no such user"))
    assert effects == [Finish()]
    assert bench.miner.failure == "no such user"


def test_a_pool_that_knew_the_user_before_is_tried_again() -> None:
    bench, _ = at_work()
    bench.happens(Disconnected(1, "reset"))
    bench.connect()
    bench.answer(Subscribe, lambda request: Subscribed(request, "s2", FIRST, SIZE))
    (close,) = bench.answer(Authorize, lambda request: Refused(request, 24, "database is down"))
    assert isinstance(close, Close)
    assert bench.miner.failure is None


def test_it_answers_what_pools_ask() -> None:
    bench = Bench(login=Login("me", agent="nonsuch/1"))
    assert said(bench.hears(Ping(b"7"))) == [Answer(b"7", "pong")]
    assert said(bench.hears(GetVersion(b"8"))) == [Answer(b"8", "nonsuch/1")]
    assert told(bench.hears(ShowMessage("hello"))) == [facts.PoolMessage("hello")]
    unknown = Invalid(b"9", "mining.dance", "unknown method")
    assert told(bench.hears(unknown)) == [facts.RequestIgnored("mining.dance", "unknown method")]
    assert not bench.hears(unknown)


# The connection.


def test_it_comes_back_with_its_session_and_searches_nothing_twice() -> None:
    bench, search = at_work()
    effects = bench.happens(Disconnected(1, "reset"))
    assert effects == [Cancel(search.task), Emit(facts.ConnectionLost("reset"))]
    assert bench.passes(1.0) == [Dial()]
    assert not told(bench.happens(Disconnected(0, "refused"))), "told once"
    assert bench.passes(2.0) == [Dial()]
    (subscribe,) = said(bench.connect())
    assert subscribe.session == "s1"
    bench.answer(Subscribe, lambda request: Subscribed(request, "s1", FIRST, SIZE))
    (again,) = searches(bench.hears(JOB))
    assert again.puzzle != search.puzzle


def log_in(bench: Bench) -> list[type]:
    """Connect up to the first job. Returns the optional requests."""
    bench.connect()
    bench.answer(Subscribe, lambda request: Subscribed(request, "s", FIRST, SIZE))
    wishes = said(bench.answer(Authorize, Accepted))
    assert searches(bench.hears(JOB))
    return [type(each) for each in wishes]


def test_a_pool_that_hangs_up_after_each_job_is_called_ever_more_rarely() -> None:
    bench = Bench(subscribed=False)
    began, connected = bench.now, []
    while bench.now < began + 600:
        log_in(bench)
        connected.append(bench.now - began)
        bench.happens(Disconnected(bench.peer, "it hung up"))
        while Dial() not in bench.passes(0.1):
            pass
    assert sum(seconds <= 7 for seconds in connected) <= 5
    assert sum(seconds > 300 for seconds in connected) <= 20, "at most one in 15 seconds"
    log_in(bench)
    bench.passes(60)
    bench.happens(Disconnected(bench.peer, "restarted"))
    assert Dial() in bench.passes(0.5), "a pool that worked for a while is called at once"


def test_an_optional_request_that_a_pool_hangs_up_at_is_left_out() -> None:
    bench = Bench(subscribed=False, login=Login("me", difficulty=0.5))
    assert log_in(bench) == [SubscribeExtranonce, SuggestDifficulty]
    assert facts.RequestLeftOut("mining.extranonce.subscribe") in told(
        bench.happens(Disconnected(1, "it hung up"))
    )
    assert log_in(bench) == [SuggestDifficulty]
    assert facts.RequestLeftOut("mining.suggest_difficulty") in told(
        bench.happens(Disconnected(2, "it hung up"))
    )
    assert log_in(bench) == []


def test_a_request_that_was_answered_or_ignored_for_long_is_sent_again() -> None:
    bench = Bench(subscribed=False)
    log_in(bench)
    bench.answer(SubscribeExtranonce, lambda request: Refused(request, 20, "Not supported."))
    bench.happens(Disconnected(1, "restarted"))
    assert log_in(bench) == [SubscribeExtranonce]
    bench.passes(60)
    bench.happens(Disconnected(2, "restarted"))
    assert log_in(bench) == [SubscribeExtranonce]


def test_a_pool_that_forgot_the_session_is_asked_without_it() -> None:
    bench, _ = at_work()
    bench.happens(Disconnected(1, "reset"))
    bench.connect()
    (subscribe,) = said(bench.answer(Subscribe, lambda request: Refused(request, 20, "unknown")))
    assert subscribe.session == ""
    (close,) = bench.answer(Subscribe, lambda request: Refused(request, 20, "full"))
    assert "full" in close.why


def test_a_silent_pool_is_called_again() -> None:
    bench = Bench(subscribed=False)
    bench.connect()
    assert bench.passes(40.0) == [Close(1, "the pool does not answer")]
    bench, search = at_work()
    bench.passes(SILENCE_SECONDS - 1)
    bench.hears(Ping(b"1"))
    assert not bench.passes(SILENCE_SECONDS - 1)
    assert bench.passes(2.0) == [Close(1, "the pool does not answer"), Cancel(search.task)]


def test_a_pool_that_does_not_answer_shares_is_called_again() -> None:
    bench, search = at_work()
    bench.now += 60
    bench.finds(search, NONCE)
    bench.now += Stratum1Link.share_seconds_max - 1
    (search,) = searches(bench.hears(later("2")))
    late = Close(1, "the pool does not answer shares")
    assert bench.passes(2.0) == [late, Cancel(search.task)]


def test_a_pool_can_send_it_to_another_port() -> None:
    bench, search = at_work()
    effects = bench.hears(Reconnect(port=4444, wait_seconds=20))
    assert told(effects) == [facts.PoolMoved(4444, 20)]
    assert isinstance(effects[-2], Close)
    assert effects[-1] == Cancel(search.task)
    bench.happens(Disconnected(1, "moved"))
    assert not bench.passes(19)
    assert bench.passes(2) == [Dial("4444")]
    bench.happens(Disconnected(0, "refused", "4444"))
    assert bench.passes(5) == [Dial("")]
    bench.connect()
    assert told(bench.hears(Reconnect())) == [facts.PoolMoved(0, 0)]
    bench.happens(Disconnected(2, "moved"))
    assert Dial("") in bench.passes(5), "without a port it stays the same"


def test_a_pool_that_answers_twice_gets_one_authorization() -> None:
    bench = Bench(subscribed=False)
    bench.connect()
    assert said(bench.hears(Subscribed(b'"1"', "s1", FIRST, SIZE)))
    for _ in range(3):
        assert not bench.hears(Subscribed(b"1", "s1", FIRST, SIZE))


def test_a_port_that_never_answered_may_need_tls() -> None:
    bench = Bench(subscribed=False)
    bench.connect()
    (lost,) = told(bench.happens(Disconnected(1, "it hung up")))
    assert "needs TLS" in lost.why


def test_garbage_ends_the_connection_and_a_signal_the_miner() -> None:
    bench, search = at_work()
    assert bench.happens(Erred(1, 1000, "not JSON")) == [Close(1, "not JSON"), Cancel(search.task)]
    bench, search = at_work()
    assert bench.happens(Stopping()) == [Cancel(search.task), Close(1, "stopped")]
    assert not told(bench.happens(Disconnected(1, "stopped")))


def test_the_rate_is_that_of_the_last_half_minute() -> None:
    bench, search = at_work()
    for second in range(1, 100):
        bench.now += 1
        bench.happens(Advanced(search.task, 1000 * second))
    assert bench.miner.statistics(bench.now).rate == pytest.approx(1000)
    assert bench.miner.statistics(bench.now).hashes == 99_000


@pytest.mark.parametrize("login", [("",), ("u" * 300,), ("me", "p" * 300), ("me", "x", -1.0)])
def test_an_impossible_login_is_refused_at_once(login) -> None:
    with pytest.raises(LocalError):
        Login(*login)
