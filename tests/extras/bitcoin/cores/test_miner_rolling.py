"""Version rolling of the miner, against pools that read a share as their documents and code say."""

import struct

import msgspec
import pytest

from nonsuch.extras.bitcoin.messages import (
    Accepted,
    Authorize,
    Code,
    Configure,
    Configured,
    Reconnect,
    Refused,
    SetDifficulty,
    SetVersionMask,
    Subscribe,
    Subscribed,
)
from nonsuch.extras.bitcoin.miner import facts
from nonsuch.extras.bitcoin.miner.link import ANSWER_SECONDS, Login
from nonsuch.extras.bitcoin.miner.version_rolling import LATE_MAX
from nonsuch.node import Cancel, Close, Disconnected
from nonsuch.work.puzzle import sha256d
from tests.extras.bitcoin.cores.test_miner import (
    FIRST,
    JOB,
    SIZE,
    Bench,
    later,
    said,
    searches,
    told,
)

MASK = 0x1FFFE000
DIFFICULTY = 2**-28
"""One hash in 16 is a share."""

MAINNET = later("1", version=0x20000000)
REGTEST = later("1", version=0x30000000)
"""Its nodes signal a test deployment with bit 28, which is in the mask."""


def bip_310(version, bits):
    return version & ~MASK | bits & MASK


def flipping(version, bits):
    """public-pool."""
    return version ^ bits


def ignoring(version, _bits):
    return version


def login(bench, answer=None):
    """Connect, and answer `mining.configure` if it was sent. Returns the first messages."""
    first = said(bench.connect())
    if isinstance(first[0], Configure):
        bench.hears(
            answer(first[0].id)
            if answer
            else Configured(first[0].id, {"version-rolling": True}, MASK)
        )
    bench.hears(Subscribed(first[-1].id, "s1", FIRST, SIZE))
    bench.answer(Authorize, Accepted)
    bench.hears(SetDifficulty(DIFFICULTY))
    return first


def rolling(job=MAINNET, answer=None):
    bench = Bench(subscribed=False, login=Login("me.pc", rolls_versions=True))
    login(bench, answer)
    (search,) = searches(bench.hears(job))
    return bench, search


def next_share(bench, search):
    """The next share of a search, its header, and the search behind it."""
    limit = search.goal.limit
    nonce = next(n for n in search.nonces if limit.admits(search.puzzle.prove(n).rank))
    effects = bench.finds(search, nonce)
    return *said(effects), search.puzzle.preimage(nonce), *searches(effects)


def mine(bench, search, job, read, count=20):
    """A pool that reads the version in this way judges shares, until the miner hangs up."""
    verdicts, effects = [], []
    while len(verdicts) < count and not any(isinstance(each, Close) for each in effects):
        limit = search.goal.limit
        share, header, search = next_share(bench, search)
        version = read(job.version, share.version_bits or 0)
        built = struct.pack("<I72sI", version, header[4:76], share.nonce)
        is_good = built == header and limit.admits(int.from_bytes(sha256d(built), "little"))
        verdicts.append((is_good, share.version_bits))
        effects = bench.hears(
            Accepted(share.id) if is_good else Refused(share.id, 23, "Difficulty too low")
        )
    return verdicts, effects


def test_the_miner_asks_for_the_bits_of_bip_320_first():
    bench = Bench(subscribed=False, login=Login("me.pc", rolls_versions=True))
    assert login(bench) == [Configure(b"1", ("version-rolling",), MASK), Subscribe(b"2", "nonsuch")]


@pytest.mark.parametrize(
    ("job", "read"), [(MAINNET, bip_310), (REGTEST, bip_310), (MAINNET, flipping)]
)
def test_every_share_of_four_versions_is_accepted(job, read):
    verdicts, _ = mine(*rolling(job), job, read)
    signalled = job.version & MASK
    assert {*verdicts} == {(True, signalled | bits) for bits in (0, 0x2000, 0x4000, 0x6000)}


@pytest.mark.parametrize(("job", "read"), [(REGTEST, flipping), (MAINNET, ignoring)])
def test_a_pool_that_refuses_the_first_rolled_shares_gets_plain_ones(job, read):
    bench, search = rolling(job)
    verdicts, effects = mine(bench, search, job, read)
    assert sum(not is_good for is_good, _ in verdicts) == 2
    assert facts.VersionRollingStopped() in told(effects)
    bench.happens(Disconnected(bench.peer, "closed"))
    assert [type(each) for each in login(bench)] == [Subscribe]
    (search,) = searches(bench.hears(job))
    verdicts, _ = mine(bench, search, job, read)
    assert verdicts == [(True, None)] * 20


@pytest.mark.parametrize("answers", [True, False])
def test_a_pool_that_hangs_up_at_each_rolled_share_gets_plain_ones(answers):
    bench, search = rolling(REGTEST)
    for is_rolling in (True, False):
        share, _, _ = next_share(bench, search)
        if answers:
            bench.hears(Refused(share.id, 23, "Difficulty too low"))
        bench.happens(Disconnected(bench.peer, "it hung up"))
        assert isinstance(login(bench)[0], Configure) == is_rolling
        (search,) = searches(bench.hears(REGTEST))
    verdicts, _ = mine(bench, search, REGTEST, flipping)
    assert verdicts == [(True, None)] * 20


def test_a_pool_that_calls_all_rolled_shares_stale_gets_plain_ones():
    bench, search = rolling(REGTEST)
    stopped = []
    for _ in range(LATE_MAX):
        share, _, search = next_share(bench, search)
        effects = bench.hears(Refused(share.id, Code.STALE, "low difficulty share"))
        stopped.append(facts.VersionRollingStopped() in told(effects))
    assert stopped == [False] * (LATE_MAX - 1) + [True]


def test_rolling_stops_when_the_chain_begins_to_signal():
    """As on regtest from block 144 on."""
    bench, search = rolling(MAINNET)
    mine(bench, search, MAINNET, flipping)
    (search,) = searches(bench.hears(msgspec.structs.replace(REGTEST, job="2")))
    verdicts, effects = mine(bench, search, REGTEST, flipping)
    assert len(verdicts) == 2
    assert facts.VersionRollingStopped() in told(effects)


def test_late_shares_and_refusals_after_accepted_ones_do_not_stop_it():
    bench, search = rolling()
    shares = []
    for _ in range(6):
        share, _, search = next_share(bench, search)
        shares.append(share)
    effects = [e for each in shares[:3] for e in bench.hears(Refused(each.id, Code.STALE, "stale"))]
    (search,) = searches(bench.hears(later("2", version=MAINNET.version)))
    effects += [e for each in shares[3:] for e in bench.hears(Refused(each.id, 20, "Stale"))]
    for number in range(12):
        share, _, search = next_share(bench, search)
        effects += bench.hears(Accepted(share.id) if number < 8 else Refused(share.id, 23, "low"))
    assert not any(isinstance(each, Close) for each in effects)


@pytest.mark.parametrize(
    "answer",
    [
        lambda request: Refused(request, 20, "unknown method"),
        lambda request: Configured(request, {"version-rolling": False}, MASK),
        lambda request: Configured(request, {"version-rolling": True}),
        lambda request: Configured(request, {"version-rolling": True}, 0x2000),
        lambda request: Configured(request, {"version-rolling": True}, 0xE0001FFF),
        lambda _request: Configured(b"99", {"version-rolling": True}, MASK),
        lambda _request: SetVersionMask(MASK),
    ],
    ids=["refused", "no", "no mask", "one bit", "other bits", "not asked", "a mask alone"],
)
def test_without_two_agreed_bits_headers_have_the_version_of_the_job(answer):
    bench, search = rolling(JOB, answer)
    share, header, _ = next_share(bench, search)
    assert share.version_bits is None
    assert int.from_bytes(header[:4], "little") == JOB.version


def test_a_new_mask_counts_at_once():
    bench, search = rolling()
    effects = bench.hears(SetVersionMask(0x00C00000))
    assert Cancel(search.task) in effects
    verdicts, _ = mine(bench, *searches(effects), MAINNET, bip_310)
    assert {bits for _, bits in verdicts} == {0, 0x400000, 0x800000, 0xC00000}
    (plain,) = searches(bench.hears(SetVersionMask(0)))
    assert plain.nonces.stop == 2**32


def hang_up(bench):
    first = said(bench.connect())
    return type(first[0]), told(bench.happens(Disconnected(bench.peer, "closed by the other side")))


@pytest.mark.parametrize("habit", ["hangs up", "refuses and hangs up", "loses the next line"])
def test_a_pool_that_fails_at_mining_configure_is_not_asked_again(habit):
    bench = Bench(subscribed=False, login=Login("me.pc", rolls_versions=True))
    configure, _ = said(bench.connect())
    if habit != "hangs up":
        bench.hears(Refused(configure.id, 20, "unknown method"))
    if habit == "loses the next line":
        assert any(isinstance(each, Close) for each in bench.passes(ANSWER_SECONDS + 1))
    bench.happens(Disconnected(bench.peer, "closed"))
    (subscribe,) = said(bench.connect())
    bench.hears(Subscribed(subscribe.id, "s1", FIRST, SIZE))
    assert facts.RequestLeftOut("mining.configure") in told(bench.answer(Authorize, Accepted))
    bench.happens(Disconnected(bench.peer, "closed"))
    assert [hang_up(bench)[0] for _ in range(2)] == [Subscribe] * 2


@pytest.mark.parametrize("habit", ["is full", "moves"])
def test_a_pool_with_another_reason_to_end_the_connection_is_asked_again(habit):
    bench = Bench(subscribed=False, login=Login("me.pc", rolls_versions=True))
    configure, _ = said(bench.connect())
    agreed = Configured(configure.id, {"version-rolling": True}, MASK)
    bench.hears(agreed if habit == "is full" else Reconnect())
    bench.happens(Disconnected(bench.peer, "closed"))
    assert isinstance(login(bench)[0], Configure)


def test_a_pool_that_hangs_up_at_everything_is_asked_again():
    bench = Bench(subscribed=False, login=Login("me.pc", rolls_versions=True))
    attempts = [hang_up(bench) for _ in range(3)]
    assert [first for first, _ in attempts] == [Configure, Subscribe, Configure]
    assert not any(isinstance(fact, facts.RequestLeftOut) for _, said in attempts for fact in said)
