"""The sentences that a Bitcoin pool tells its owner."""

from __future__ import annotations

import asyncio
import re
import socket

import pytest

from nonsuch import LocalError
from nonsuch.extras.bitcoin.cli import notifications
from nonsuch.extras.bitcoin.cli.node_access import NodeAwaited
from nonsuch.extras.bitcoin.cli.notification_texts import HELD_SECONDS, Notices
from nonsuch.extras.bitcoin.cli.notifications import NoticeFailed, Notifier
from nonsuch.extras.bitcoin.pool import facts
from tests.live.services import Telegram, served
from tests.processes.conftest import EVENT_SECONDS

ADDRESS = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
GARAGE = f"{ADDRESS}.garage"
BLOCK = "00" * 32, 958_000, GARAGE


def told(*heard: object, after: float = HELD_SECONDS) -> list[str]:
    """What a person reads of these facts, which come at once."""
    notices = Notices()
    for fact in heard:
        notices.on_fact(fact, 0.0)
    return notices.pop_due(after)


@pytest.mark.parametrize(
    ("fact", "sentence"),
    [
        (
            facts.BlockFound(*BLOCK, ADDRESS, 312_500_000),
            f"Block 958,000 found by bc1qw508…v8f3t4·garage! It pays 3.125 BTC to {ADDRESS}.",
        ),
        (
            facts.BlockWon(*BLOCK),
            "Block 958,000 of bc1qw508…v8f3t4·garage is accepted: it is in the best chain.",
        ),
        (
            facts.BlockLost(*BLOCK, "another block of this height came first"),
            "Block 958,000 of bc1qw508…v8f3t4·garage is stale: another block of this height came"
            " first.",
        ),
        (
            facts.BlockMatured(*BLOCK),
            "Block 958,000 of bc1qw508…v8f3t4·garage has 100 confirmations: its reward can be"
            " spent.",
        ),
    ],
)
def test_a_block_is_told_at_once(fact: object, sentence: str) -> None:
    assert told(fact, after=0.0) == [sentence]


def test_only_the_best_share_of_all_is_told_and_of_several_the_last() -> None:
    series = [facts.BestImproved("a", difficulty, True) for difficulty in (0.002, 5.5, 1e6)]
    heard = told(*series, facts.BestImproved("b", 3.0))
    assert heard == ["New best share: difficulty 1,000,000, by a."]
    assert not told(*series, after=1.0)


def test_many_miners_that_lose_their_power_are_one_sentence() -> None:
    silent = [facts.WorkerSilent(f"miner {number}", 600) for number in range(7)]
    (sentence,) = told(*silent)
    assert sentence == (
        "No more shares from miner 0, miner 1, miner 2, miner 3, miner 4 and 2 more."
    )
    assert told(silent[0]) == ["No more shares from miner 0."]
    assert told(silent[0], facts.WorkerReturned("miner 0", 601)) == []


def test_a_node_that_starts_again_is_no_news() -> None:
    lost = facts.NodeLost("it hung up")
    assert told(lost, facts.NodeReached()) == []
    notices = Notices()
    notices.on_fact(lost, 0.0)
    assert notices.due_at == HELD_SECONDS
    assert notices.pop_due(60.0) == ["The Bitcoin node does not serve the pool: it hung up."]
    notices.on_fact(facts.NodeLost("it is starting"), 61.0)
    notices.on_fact(facts.NodeReached(), 62.0)
    assert notices.pop_due(1000.0) == ["The Bitcoin node serves the pool again."]


def test_a_closed_port_is_news_unless_it_soon_opens() -> None:
    closed = facts.PortClosed("it hung up")
    assert told(closed) == ["The pool refuses miners until a Bitcoin node works."]
    assert told(closed, facts.PortOpened()) == []


def test_a_pool_that_waits_for_its_node_says_so() -> None:
    waits = NodeAwaited("it is starting")
    assert told(waits) == ["The Bitcoin node does not serve the pool: it is starting."]
    assert told(waits, facts.NodeReached()) == []


def test_another_node_is_told_within_a_minute() -> None:
    changes = [facts.NodeChanged("b:2", "a:1 is down"), facts.NodeChanged("a:1", "it works again")]
    assert told(changes[0]) == ["The pool uses the Bitcoin node at b:2 now: a:1 is down."]
    assert told(*changes) == ["The pool uses the Bitcoin node at a:1 now: it works again."]


def test_a_name_cannot_call_everybody_or_look_like_an_option() -> None:
    for name in ("@everyone", "<!channel>", "https://example.org", "--help", "a\nb"):
        (sentence,) = told(facts.WorkerSilent(name, 600))
        assert sentence.startswith("No more shares from ")
        assert not set("@<>:/\n") & set(sentence)


@pytest.mark.parametrize(
    "name", ["claim-at.example.com", "t.me", "192.0.2.1", "example\u3002com", "+15555550100"]
)
def test_a_name_cannot_become_a_link(name: str) -> None:
    """Chat programs link a host without a scheme, and a telephone number."""
    heard = told(
        facts.BlockWon("00" * 32, 1, name),
        facts.BestImproved(name, 5, True),
        facts.WorkerSilent(name, 600),
    )
    assert len(heard) == 3
    assert not any(re.search(r"[.\u3002+]\w", sentence) for sentence in heard)


@pytest.mark.parametrize("chain", ["test", "testnet4", "signet", "regtest"])
def test_news_of_a_block_say_that_coins_for_tests_have_no_value(chain: str) -> None:
    notices = Notices()
    notices.chain = chain
    for fact in (facts.BlockFound(*BLOCK, ADDRESS, 50 * 10**8), facts.BlockMatured(*BLOCK)):
        notices.on_fact(fact, 0.0)
        (sentence,) = notices.pop_due(0.0)
        assert sentence.endswith(f"the chain {chain} is for tests, and its coins have no value.")


def test_a_command_that_cannot_run_is_refused_at_the_start() -> None:
    for command, why in (("'a", "incomplete"), ("no-such-program x", "no program"), ("", "no")):
        with pytest.raises(LocalError, match=why):
            Notifier((), [command], print)


def test_an_address_may_stand_in_the_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    assert Notifier(None, None, print).log is print
    monkeypatch.setenv("NONSUCH_NOTIFY", "nowhere://x")
    with pytest.raises(LocalError, match="--notify needs a URL"):
        Notifier(None, None, print)


async def test_news_arrive_although_the_pool_stops_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(notifications, "STOP_SECONDS", EVENT_SECONDS)
    chat = Telegram()
    with served(chat) as here:
        told = Notifier([f"{here}/bot123456:ABC-DEF1234/sendMessage?chat_id=1"], None, print)
        running = asyncio.create_task(told.run(None))
        await asyncio.to_thread(chat.next, EVENT_SECONDS)
        for fact in (facts.BestImproved("a", 5.5, True), facts.BlockWon(*BLOCK)):
            told.log(fact)
        told.log(facts.NodeLost("it has stopped too"))
        running.cancel()
        await asyncio.wait([running])
    assert [text.split()[0] for text in chat.read] == ["The", "Block", "New"]


async def test_a_receiver_that_hangs_delays_the_end_only_shortly(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(notifications, "STOP_SECONDS", 0.01)
    log: list[object] = []
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        running = asyncio.create_task(Notifier([url], None, log.append).run(None))
        connection, _address = await asyncio.to_thread(silent.accept)
        with connection:
            running.cancel()
            await asyncio.wait([running])
    assert log == [NoticeFailed("127.0.0.1", "it has missed 1 message, because the pool stops")]
