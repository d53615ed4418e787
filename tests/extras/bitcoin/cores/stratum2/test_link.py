"""The miner's side of Stratum V2, at pools that behave like the reference implementation."""

from __future__ import annotations

import random

import pytest
from msgspec.structs import replace

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.miner import facts
from nonsuch.extras.bitcoin.miner.link import Login
from nonsuch.extras.bitcoin.miner.miner import StratumMiner
from nonsuch.extras.bitcoin.scenarios.bitcoin import BitcoinScenario
from nonsuch.extras.bitcoin.stratum2 import messages as v2
from nonsuch.extras.bitcoin.stratum2.keys import PoolAddress, key_text
from nonsuch.extras.bitcoin.stratum2.wires import EitherPoolWire, EncryptedMinerWire
from nonsuch.node import Connected, Dial, Disconnected, Received, Search, Searched, Started
from tests.extras.bitcoin.cores.stratum2.peers import ANY_TARGET, DATA, KEY, RANDOM, RESPONDER
from tests.networks.bench import Bench

raw = bytes.fromhex
CHANNEL, GROUP = 7, 1
UNIX = 1_786_000_000
LOGIN = Login("me.pc", agent="nonsuch/1.2")

JOB = v2.ExtendedJob(CHANNEL, 1, None, 0x20000000, True, (), b"head", b"tail")
TIP = v2.SetNewPrevHash(CHANNEL, 1, bytes(32), UNIX, 0x1B00FFFF)
OPENED = v2.ExtendedOpened(1, CHANNEL, ANY_TARGET, 16, b"mine", GROUP)


class MinerBench(Bench[StratumMiner]):
    """A miner whose pool is moved by hand. `sent` are its messages."""

    def __init__(self, login: Login = LOGIN, key: bytes = KEY) -> None:
        pool = PoolAddress("pool.example", 3334, key)
        super().__init__(StratumMiner(login, random.Random(0), pool, UNIX))
        self.sent: list[object] = []
        self.peer = 0
        self.happens(Started())
        self.connect()

    def deliver(self, peer: int, message: object) -> None:
        self.sent.append(message)

    def connect(self) -> None:
        if self.peer:
            self.happens(Disconnected(self.peer, self.why or "it hung up"))
        self.peer += 1
        self.happens(Connected(self.peer, "pool:3334"))

    def hears(self, *messages: object) -> MinerBench:
        for message in messages:
            self.happens(Received(self.peer, message))
        return self

    def opens(self, opened: v2.ExtendedOpened = OPENED, flags: int = 0) -> MinerBench:
        return self.hears(v2.KeyShown(), v2.SetupAccepted(2, flags), opened)

    @property
    def why(self) -> str:
        return self.closed.get(self.peer, "")

    @property
    def search(self) -> Search:
        (search,) = self.searches.values()
        return search

    @property
    def header(self) -> bytes:
        return self.search.puzzle.preimage(0)

    def finds(self, *nonces: int) -> None:
        self.happens(Searched(self.search.task, nonces[-1] + 1, nonces))


def test_the_first_messages_each_wait_for_an_answer() -> None:
    bench = MinerBench(replace(LOGIN, difficulty=5.0))
    assert bench.sent == [v2.Hello()]
    bench.hears(v2.KeyShown(), v2.Unknown(1, 1))
    assert bench.sent[1:] == [
        v2.SetupConnection(0, 2, 2, 0, "pool.example", 3334, "nonsuch", "", "1.2")
    ]
    bench.hears(v2.SetupAccepted(2, 0))
    assert bench.sent[2:] == [v2.OpenExtended(1, "me.pc", 2.0**32, ANY_TARGET, 2)]
    bench.hears(JOB)
    assert bench.why == "unexpected message before a channel is open: ExtendedJob"


@pytest.mark.parametrize("known", DATA["shares"]["shares"], ids=["standard", "extended"])
def test_the_miner_finds_a_share_of_the_reference_implementation(known) -> None:
    # The miner's first extranonce is zeros, so the others belong to the prefix.
    extranonces = raw(known["extranonce_prefix"] + known["extranonce"])
    prefix = extranonces.rstrip(b"\0")
    size, target = len(extranonces) - len(prefix), raw(known["target"])[::-1]
    bench = MinerBench().opens(v2.ExtendedOpened(1, CHANNEL, target, size, prefix, GROUP))
    parts = raw(known["coinbase_prefix"]), raw(known["coinbase_suffix"])
    bench.hears(v2.ExtendedJob(CHANNEL, 9, None, known["version"], True, (), *parts))
    assert not bench.searches
    bench.hears(
        v2.SetNewPrevHash(CHANNEL, 9, raw(known["prev_hash"]), known["ntime"], known["nbits"])
    )
    assert bench.search.puzzle.prove(known["nonce"]).hexdigest == known["hash"]
    bench.finds(known["nonce"])
    chosen = known["nonce"], known["ntime"], known["version"], bytes(size)
    assert bench.sent[-1] == v2.ExtendedShare(CHANNEL, 1, 9, *chosen)


def test_later_jobs_and_targets_may_name_the_group() -> None:
    bench = MinerBench().opens().hears(JOB, TIP)
    harder = v2.SetTarget(GROUP, (2**240).to_bytes(32, "little"))
    bench.hears(v2.Unknown(0, 0x25), harder, replace(JOB, channel=GROUP, job=2))
    assert bench.search.goal.limit.work == 1, "the job keeps its target, and the future one waits"
    bench.hears(replace(JOB, channel=GROUP, job=3, timestamp=UNIX + 5))
    assert int.from_bytes(bench.header[68:72], "little") == UNIX + 5
    assert bench.search.goal.limit.work == pytest.approx(2**16, abs=1)
    bench.hears(replace(TIP, channel=GROUP, job=2, parent=b"\1" * 32))
    assert bench.header[4:36] == b"\1" * 32
    taken = [(each.job, each.is_clean) for each in bench.told(facts.JobTaken)]
    assert taken == [("1", True), ("3", False), ("2", True)]


def test_a_new_prefix_counts_for_the_jobs_that_are_sent_after_it() -> None:
    other = v2.SetExtranoncePrefix(CHANNEL, b"else")
    wanted = MinerBench().opens().hears(JOB, TIP).header
    assert MinerBench().opens().hears(JOB, other, TIP).header == wanted
    assert MinerBench().opens().hears(other, JOB, TIP).header != wanted


def test_one_message_accepts_all_shares_before_it_that_were_not_refused() -> None:
    bench = MinerBench().opens().hears(JOB, TIP)
    bench.core.link._channel.sequence = 2**32 - 3
    bench.finds(*range(6))
    sequences = [each.sequence for each in bench.sent[-6:]]
    assert sequences == [2**32 - 2, 2**32 - 1, 0, 1, 2, 3]
    bench.waits(300)
    bench.hears(v2.ShareRefused(CHANNEL, 0, "stale-share"), v2.ShareRefused(CHANNEL, 1, "odd"))
    bench.hears(v2.ShareRefused(CHANNEL, 99, "odd"), v2.SharesAccepted(CHANNEL, 2, 3, 3))
    now = bench.core.statistics(bench.now)
    assert (now.accepted, now.stale, now.refused, now.unanswered) == (3, 1, {"odd": 1}, 1)
    assert not bench.why


@pytest.mark.parametrize(
    ("flags", "allowed", "versions"), [(0, True, 4), (0, False, 1), (v2.FIXED_VERSION, True, 1)]
)
def test_versions_are_rolled_if_the_pool_and_its_job_allow_it(flags, allowed, versions) -> None:
    bench = MinerBench(replace(LOGIN, rolls_versions=True)).opens(flags=flags)
    bench.hears(replace(JOB, allows_rolling=allowed), TIP).finds(0, 1, 2, 3)
    sent = {each.version for each in bench.sent[-4:]}
    assert len(sent) == versions
    assert {each & ~0x1FFFE000 for each in sent} == {JOB.version}


def test_a_lost_connection_is_no_refusal_since_pools_accept_shares_late() -> None:
    bench = MinerBench(replace(LOGIN, rolls_versions=True))
    for _ in range(3):
        bench.opens().hears(JOB, TIP).finds(1)
        bench.connect()
    assert not bench.told(facts.VersionRollingStopped)


def test_a_pool_that_refuses_rolled_versions_gets_none() -> None:
    bench = MinerBench(replace(LOGIN, rolls_versions=True)).opens().hears(JOB, TIP)
    bench.finds(1, 2)
    bench.hears(*(v2.ShareRefused(CHANNEL, each, "version-rolling-not-allowed") for each in (1, 2)))
    bench.connect()
    bench.opens().hears(JOB, TIP).finds(0, 1, 2, 3)
    assert {each.version for each in bench.sent[-4:]} == {JOB.version}


@pytest.mark.parametrize(
    ("said", "why"),
    [
        ([v2.KeyShown(is_signed=False)], f"does not have the key {key_text(KEY)}; if its owner"),
        ([v2.KeyShown(), v2.SetupAccepted(2, 0), v2.OpenRefused(1, "unknown-user")], "'me.pc'"),
    ],
)
def test_a_wrong_key_or_user_ends_only_a_miner_that_was_never_served(said, why) -> None:
    new = MinerBench().hears(*said)
    assert why in new.core.failure
    served = MinerBench().opens()
    for _ in range(3):
        served.connect()
        served.hears(*said)
    assert served.core.failure is None
    assert [why in each.why for each in served.told(facts.ConnectionLost)] == [False, True]


def test_a_miner_tells_a_pool_with_another_key_nothing() -> None:
    assert MinerBench().hears(v2.KeyShown(is_signed=False)).sent == [v2.Hello()]


@pytest.mark.parametrize(
    ("said", "why"),
    [
        (
            [v2.KeyShown(True, 0, UNIX - 3600)],
            "valid from 1970-01-01 00:00 to 2026-08-06 06:06 UTC",
        ),
        ([v2.KeyShown(True, UNIX + 3600, 2**32 - 1)], "check the clocks"),
        ([v2.KeyShown(), v2.SetupRefused(0, "unsupported-protocol")], ": unsupported-protocol"),
        ([v2.KeyShown(), v2.SetupAccepted(2, 0), v2.OpenRefused(1, "full")], "no channel: full"),
        ([v2.KeyShown(), v2.SetupAccepted(2, 0), replace(OPENED, extranonce_size=33)], "33 bytes"),
        ([v2.KeyShown(), v2.SetupAccepted(2, 0), replace(OPENED, target=bytes(32))], "no share"),
        ([v2.KeyShown(), v2.SetupAccepted(2, 0), OPENED, TIP], "which it never sent"),
        ([v2.KeyShown(), v2.SetupAccepted(2, 0), OPENED, v2.CloseChannel(GROUP, "bye")], ": bye"),
    ],
)
def test_the_miner_says_why_it_calls_again(said: list[object], why: str) -> None:
    bench = MinerBench().hears(*said)
    bench.happens(Disconnected(bench.peer, bench.why))
    (lost,) = bench.told(facts.ConnectionLost)
    assert why in lost.why
    assert bench.waits(1) == [Dial("")]


def test_a_pool_that_does_not_answer_the_key_may_speak_another_version() -> None:
    bench = MinerBench()
    bench.waits(31)
    bench.connect()
    (lost,) = bench.told(facts.ConnectionLost)
    assert lost.why == "the pool does not answer; check that this port is for Stratum V2"


def test_the_miner_follows_its_pool_to_another_port_but_not_to_another_host() -> None:
    bench = MinerBench().opens().hears(v2.Reconnect("elsewhere.example", 1))
    assert "to another" in bench.told(facts.RequestIgnored)[0].reason
    bench.hears(v2.Reconnect("", 4444)).happens(Disconnected(bench.peer, bench.why))
    assert bench.waits(1) == [Dial("4444")]


def test_a_user_must_fit_into_its_message() -> None:
    with pytest.raises(LocalError, match="256 bytes; Stratum V2 allows 255"):
        MinerBench(Login("ž" * 128))


@pytest.mark.parametrize("seed", [0, 1, 2])
def test_both_versions_get_over_all_trouble_in_virtual_time_with_encryption(seed: int) -> None:
    wires = lambda: EncryptedMinerWire(KEY, RANDOM), lambda: EitherPoolWire(RESPONDER)
    assert BitcoinScenario(seed, wires).run().blocks
