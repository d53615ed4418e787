"""A keeper and its nodes: one ledger for machines that share no file, and nobody is believed."""

from __future__ import annotations

from collections import deque
from hashlib import sha256

import msgspec
import pytest

from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.race import facts, messages, races
from nonsuch.networks.race.ledger import Entry, key_of
from nonsuch.networks.race.ledger_link import KEEPER, WELCOME_SECONDS
from nonsuch.networks.race.ledger_requests import Overfull, asker_of
from nonsuch.networks.race.ledger_server import DIAGNOSED_BYTES_MAX, Keeper, KeeperStatistics
from nonsuch.networks.race.messages import ACCEPTED, RACES_MAX, TRANSACTION_BYTES_MAX
from nonsuch.networks.race.node import ANSWER_SECONDS
from nonsuch.networks.race.settings import KeeperSettings
from nonsuch.networks.race.wire import KeeperWire
from nonsuch.node import (
    LOCAL,
    Backoff,
    Connected,
    Disconnected,
    Erred,
    Finish,
    Received,
    Send,
    Stopping,
)
from nonsuch.protocols.tls_probe import Plaintext, Probe
from tests.networks.race.track import QUESTIONS_MAX, Machine, Track, node

T = "Your transaction data"
TIME = "2025-02-13 19:16:07.045130"
PROOF = Entry("Node1", T, 154, "", 0.5, TIME, TIME)
PROOF = msgspec.structs.replace(
    PROOF, hash="0083bc06dca739aa647a104f910cd307e210fe0c7559d1141be864d3e408d958"
)

LINKS = 1000
"""Numbers of the nodes' connections to the keeper, so that no client has the same."""


class Away:
    """A keeper with a file, and nodes that dial it. `numbers` are the connections that stand."""

    def __init__(self, **settings: object) -> None:
        self.track = Track()
        self.track.carry = self.settle
        made = KeeperSettings(**{"difficulty": 1, **settings})  # type: ignore[arg-type]
        self.keeper = self.track.add("keeper", Keeper(made))
        self.number = LINKS
        self.numbers: dict[int, Machine] = {}

    def node(self, name: str, **settings: object) -> Machine:
        """A node that wants to be connected."""
        return self.track.add(name, node(name, has_keeper=True, **settings))

    def connect(self, machine: Machine) -> int:
        """The dial succeeds; all that is then said is said."""
        self.number += 1
        self.numbers[self.number] = machine
        self.keeper.happens(Connected(self.number, "10.0.0.1:9", "nonsuch"))
        machine.happens(Connected(self.number, "10.0.0.2:7", "nonsuch", KEEPER))
        self.settle()
        return self.number

    def cut(self, number: int) -> None:
        """The connection breaks."""
        machine = self.numbers.pop(number)
        self.keeper.happens(Disconnected(number, "connection reset"))
        machine.happens(Disconnected(number, "connection reset"))
        self.settle()

    def settle(self) -> None:
        """Until nothing is on its way."""
        ends = [(machine, number) for number, machine in self.numbers.items()]
        for _ in range(QUESTIONS_MAX):
            self.track.settle()
            out, self.keeper.sent = self.keeper.sent, []
            for number, message in out:
                if number in self.numbers:
                    self.numbers[number].happens(Received(number, _carried(message, True)))
            back = [(number, machine.sent) for machine, number in ends]
            for machine, _ in ends:
                machine.sent = []
            for number, sent in back:
                for _, message in sent:
                    self.keeper.happens(Received(number, _carried(message, False)))
            if not out and not any(sent for _, sent in back):
                return
        pytest.fail("a node asks without end")


def _carried(message: object, dialled: bool) -> object:
    """A message as the other end decodes it."""
    sender, receiver = KeeperWire(dialled=not dialled), KeeperWire(dialled=dialled)
    if not dialled and not isinstance(message, messages.Hello):
        receiver.feed(receiver.encode(messages.Hello("n", 1)))
    (heard,) = receiver.feed(sender.encode(message))
    return heard


def three(away: Away) -> list[Machine]:
    machines = [away.node(name) for name in ("Node1", "Node2", "Node3")]
    for machine in machines:
        away.connect(machine)
    return machines


def test_three_nodes_and_a_keeper_have_one_winner() -> None:
    away = Away()
    machines = three(away)
    for machine in machines:
        assert machine.is_fed(T) == ACCEPTED
        away.settle()
    assert _statistics(away).races == 3
    machines[1].finds()
    away.settle()
    assert away.track.winners() == [("Node2", T)]
    assert [machine.searches for machine in machines] == [{}, {}, {}]
    assert machines[1].told(facts.RaceWon) == [facts.RaceWon(T, 1)]
    assert len(machines[0].told(facts.RaceStopped)) == 1
    assert away.keeper.told(facts.EntryWritten) == [facts.EntryWritten("Node2", 1)]
    (kept,) = away.keeper.told(facts.EntryKept)
    assert (kept.entry.node, kept.entry.transaction_data) == ("Node2", T)
    assert _statistics(away) == KeeperStatistics(
        "keeper", nodes=3, races=0, written=1, errors=0, dropped=0
    )


@pytest.mark.parametrize("restarted", [False, True])
def test_a_keeper_whose_ledger_went_back_takes_all_that_comes(restarted: bool) -> None:
    away = Away()
    machines = three(away)
    for comes in range(6):
        if comes == 3:
            del away.track.entries[1:]
            if restarted:
                for number in list(away.numbers):
                    away.cut(number)
                away.keeper = away.track.add("keeper", Keeper(KeeperSettings(difficulty=1)))
                for machine in machines:
                    away.connect(machine)
        for machine in machines:
            machine.waits(0.5)
            assert machine.is_fed(T) == ACCEPTED
            away.settle()
        machines[comes % 3].finds()
        away.settle()
    assert away.track.winners() == [("Node1", T), ("Node1", T), ("Node2", T), ("Node3", T)]


def test_while_the_keeper_is_away_races_are_run_and_claims_wait() -> None:
    away = Away()
    first, second, _ = three(away)
    link = next(number for number, machine in away.numbers.items() if machine is first)
    away.cut(link)
    assert first.told(facts.KeeperLost) == [facts.KeeperLost("connection reset")]
    for number in range(races.CLAIMS_MAX + 2):
        assert first.is_fed(f"text {number}") == ACCEPTED
    while first.searches:
        first.finds()
    assert first.statistics.claims == races.CLAIMS_MAX + 2
    second.is_fed("text 0")
    away.settle()
    second.finds()
    away.settle()
    first.waits(5)
    assert first.dials > 1, "it is called again"
    away.connect(first)
    assert first.statistics.claims == 0
    assert (first.statistics.won, first.statistics.lost) == (races.CLAIMS_MAX + 1, 1)
    assert len(first.told(facts.KeeperReached)) == 2
    assert len(first.told(facts.KeeperLost)) == 1


def test_a_claim_that_was_written_when_the_connection_broke_has_won() -> None:
    away = Away()
    first, _, _ = three(away)
    first.is_fed(T)
    away.settle()
    first.finds()
    link = next(number for number, machine in away.numbers.items() if machine is first)
    ((_, claim),) = first.sent
    away.keeper.happens(Received(link, claim))
    away.track.settle()
    assert away.track.winners() == [("Node1", T)]
    first.sent, away.keeper.sent = [], []
    away.cut(link)
    away.connect(first)
    assert first.told(facts.RaceWon) == [facts.RaceWon(T, 1)]
    assert len(away.track.entries) == _statistics(away).written == 1


def test_no_more_claims_are_under_way_than_a_keeper_takes() -> None:
    away = Away()
    first, _, _ = three(away)
    away.track.serves = False
    for number in range(40):
        first.is_fed(f"text {number}")
    while first.searches:
        first.finds()
        for number, message in first.sent:
            away.keeper.happens(Received(number, message))
        first.sent = []
    assert first.statistics.claims == 40
    assert _statistics(away).errors == 0
    assert races.CLAIMS_MAX <= _statistics(away).races <= RACES_MAX
    away.track.serves = True
    away.settle()
    assert len(away.track.entries) == 40


def test_a_node_whose_timer_is_late_hangs_up_on_a_silent_keeper_too() -> None:
    away = Away()
    first = away.node("Node1")
    link = away.connect(first)
    first.is_fed(T)
    first.finds()
    first.now += ANSWER_SECONDS + 0.1
    first.waits(1)
    assert first.closed[link] == "no answer"


def test_the_longest_text_gets_the_time_that_it_takes_on_a_slow_line():
    away = Away()
    first = away.node("Node1")
    link = away.connect(first)
    first.is_fed("x" * messages.TRANSACTION_BYTES_MAX)
    first.finds()
    first.waits(120)
    assert link not in first.closed
    first.waits(15)
    assert first.closed[link] == "no answer"


def test_the_oldest_open_question_limits_the_wait_for_a_keeper():
    away = Away()
    first = away.node("Node1")
    first.waits(100)
    away.track.serves = False
    link = away.connect(first)
    first.waits(ANSWER_SECONDS - 1)
    first.calls()
    assert link not in first.closed
    first.waits(1)
    assert (first.closed[link], first.statistics.reached) == ("no answer", False)
    away.cut(link)
    away.track.serves = True
    link = away.connect(first)
    first.is_fed(T)
    first.finds()
    away.settle()
    first.waits(10 * ANSWER_SECONDS)  # No question is open.
    for text in "abc":
        first.is_fed(text)
    for _ in range(3):
        first.finds()
        assert link not in first.closed
        first.waits(ANSWER_SECONDS / 3)
    assert first.closed[link] == "no answer"


def test_a_node_that_comes_back_asks_for_all_races_that_it_has_not_lost():
    away = Away()
    first, second = away.node("Node1", finishes=True), away.node("Node2")
    link, _ = away.connect(first), away.connect(second)
    for text in "abc":
        first.is_fed(text)
    second.is_fed("a")
    second.finds()
    away.settle()
    away.cut(link)
    first.happens(Connected(link, "10.0.0.2:7", "nonsuch", KEEPER))
    first.happens(Received(link, messages.Welcome()))
    assert [enter.text for _, enter in first.sent[1:]] == ["b", "c"]
    first.finds()
    assert first.facts[-1] == facts.RaceLost("a", 1, "Node2")


def test_only_the_keeper_can_refuse_a_node_end_its_race_or_spoil_its_connection():
    away = Away()
    first = away.node("Node1")
    away.connect(first)
    first.is_fed(T)
    client = first.calls()
    for peer in (client, LOCAL):
        for message in (messages.Refused("no", True), messages.Lost(0, "", 1, key_of(T), "x")):
            assert first.happens(Received(peer, message)) == []
    assert first.happens(Erred(client, 1000, "garbage")) == []


def test_a_keeper_that_has_worked_for_long_is_called_again_soon():
    away = Away()
    first = away.node("Node1")
    for _ in range(10):
        first.happens(Disconnected(0, "cannot reach it", KEEPER))
        first.ticks()
    link = away.connect(first)
    first.waits(60)
    away.cut(link)
    assert first.core.deadline() - first.now <= max(Backoff().next_seconds(luck) for luck in (0, 1))


def test_a_keeper_that_does_not_answer_is_called_anew() -> None:
    away = Away()
    first, _, _ = three(away)
    first.is_fed(T)
    away.settle()
    first.finds()
    first.sent = []
    link = next(number for number, machine in away.numbers.items() if machine is first)
    first.waits(ANSWER_SECONDS - 0.1)
    assert link not in first.closed
    first.waits(0.2)
    assert first.closed[link] == "no answer"
    away.cut(link)
    away.connect(first)
    assert first.told(facts.RaceWon) == [facts.RaceWon(T, 1)]


@pytest.mark.parametrize(
    ("theirs", "ours", "reason"),
    [
        ({"token": "secret"}, {}, "this ledger server wants a token"),
        ({"token": "secret"}, {"token": "guess"}, "the token is wrong"),
        ({"difficulty": 2}, {}, "the difficulty is 2 here, not 1"),
        ({}, {"difficulty": 2}, "the difficulty is 1 here, not 2"),
        ({"token": "secret", "difficulty": 2}, {}, "this ledger server wants a token"),
    ],
)
def test_a_node_with_other_settings_is_refused_for_good(
    theirs: dict[str, object], ours: dict[str, object], reason: str
) -> None:
    away = Away(**theirs)
    machine = away.node("Node1", **ours)
    away.connect(machine)
    assert machine.facts == [facts.KeeperRefused(reason, True)]
    assert machine.core.failure == reason
    assert away.keeper.facts == [facts.PeerDropped("10.0.0.1:9", reason)]
    assert any(isinstance(effect, Finish) for effect in machine.effects)
    assert _statistics(away).nodes == 0


def test_a_refusal_for_good_is_reported_also_after_a_keeper_was_away():
    away = Away(token="secret")
    machine = away.node("Node1", token="guess")
    machine.happens(Disconnected(0, "cannot reach it", KEEPER))
    away.connect(machine)
    assert machine.facts[-1] == facts.KeeperRefused("the token is wrong", final=True)


def test_the_right_token_lets_in_and_another_version_does_not() -> None:
    away = Away(token="secret")
    away.connect(away.node("Node1", token="secret"))
    assert _statistics(away).nodes == 1
    away.keeper.happens(Connected(1, "10.0.0.3:1", "nonsuch"))
    away.keeper.happens(Received(1, messages.Hello("Node9", 1, "secret", version=2)))
    assert "not nonsuch-race version 2" in away.keeper.closed[1]


# Nodes that lie.


def stranger(away: Away, *said: object) -> Machine:
    """Somebody at connection 1 of the keeper, who says this."""
    away.keeper.happens(Connected(1, "10.0.0.3:1", "nonsuch"))
    for message in said:
        away.keeper.happens(Received(1, message))
        away.track.settle()
    return away.keeper


HELLO = messages.Hello("Node1", 1)


def _claim(number: int = 1, /, **changes: object) -> messages.Claim:
    entry = msgspec.structs.replace(PROOF, **changes)
    return messages.Claim(0, "", 0, number, entry)


def test_a_wrong_hello_is_refused_for_good_also_during_an_outage():
    speaks = "this ledger server speaks nonsuch-race version 1, not"
    for changes, reason in (
        ({"protocol": "other"}, f"{speaks} other version 1"),
        ({"version": 0}, f"{speaks} nonsuch-race version 0"),
        ({"name": ""}, "the node's name is empty"),
    ):
        away = Away()
        away.keeper.happens(Received(LOCAL, facts.LedgerUnusable("the disk is full")))
        keeper = stranger(away, msgspec.structs.replace(HELLO, **changes))
        assert keeper.sent == [(1, messages.Refused(reason, final=True))]


def test_a_node_that_asks_for_tls_first_has_twice_the_time_for_its_hello():
    away = Away()
    keeper = stranger(away, Probe())
    assert keeper.effects == [Send(1, Plaintext(), at_once=True)]
    keeper.waits(9.9)
    assert _statistics(away).nodes == 0
    keeper.happens(Received(1, HELLO))
    keeper.waits(60)
    assert keeper.sent[1:] == [(1, messages.Welcome("keeper", ""))]
    assert keeper.facts == [facts.NodeJoined("Node1", "10.0.0.3:1", 1)]


def test_a_claim_at_the_limits_is_written():
    away, text = Away(), "x" * (TRANSACTION_BYTES_MAX - 3) + "286"
    digest = sha256(f"{text}0".encode()).hexdigest()
    stranger(away, HELLO, _claim(transaction_data=text, nonce=0, hash=digest, time_taken=0.0))
    assert away.track.winners() == [("Node1", text)]


def test_a_true_claim_is_written() -> None:
    away = Away()
    stranger(away, HELLO, _claim())
    assert away.track.entries == [PROOF.as_dict()]


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        ({"nonce": 155}, "the claimed hash is wrong; it is right only if the nonce is one less."),
        ({"hash": sha256(f"{T}\n154".encode()).hexdigest()}, "the transaction keeps its line end"),
        ({"nonce": -1}, "is outside [0, 18446744073709551616)"),
        ({"nonce": 2**64}, "is outside [0, 18446744073709551616)"),
        ({"hash": "00" * 32}, "the claimed hash is wrong"),
        ({"nonce": 0, "hash": sha256(f"{T}0".encode()).hexdigest()}, "does not meet the target"),
        ({"node": "Node2"}, "in the name of another node"),
        ({"time_taken": -1.0}, "time_taken is not a valid number"),
        ({"time_taken": float("nan")}, "time_taken is not a valid number"),
        ({"start_time": "yesterday"}, "is not a time as in"),
        ({"start_time": "x" * 99}, f"'{'x' * 40}' is not a time as in"),
        ({"transaction_data": "\ud800"}, "the claimed hash is wrong"),
        ({"time_taken": float("inf")}, "time_taken is not a valid number"),
        ({"transaction_data": " " + T}, "is not a valid transaction"),
        ({"transaction_data": "é" * (TRANSACTION_BYTES_MAX // 2 + 1)}, "not a valid transaction"),
        ({"end_time": TIME + "\n"}, "is not a time as in"),
        ({"transaction_data": T + " "}, "is not a valid transaction"),
        ({"transaction_data": ""}, "is not a valid transaction"),
        ({"transaction_data": "x" * (TRANSACTION_BYTES_MAX + 1)}, "is not a valid transaction"),
    ],
)
def test_a_false_claim_is_not_written_and_costs_the_connection(
    changes: dict[str, object], reason: str
) -> None:
    away = Away()
    stranger(away, HELLO, _claim(**changes))
    assert away.track.entries == []
    assert reason in away.keeper.closed[1]
    assert _statistics(away).dropped == 1


@pytest.mark.parametrize("excess", [0, 1])
def test_a_long_text_gets_no_diagnosis(excess) -> None:
    away, text = Away(), "x" * (DIAGNOSED_BYTES_MAX + excess)
    off_by_one = sha256(f"{text}153".encode()).hexdigest()
    stranger(away, HELLO, _claim(transaction_data=text, hash=off_by_one))
    assert (away.keeper.closed[1] == "the claimed hash is wrong") == bool(excess)


@pytest.mark.parametrize(
    "said",
    [
        [messages.Join(0)],
        [messages.Welcome()],
        [HELLO, HELLO],
        [HELLO, messages.Won(0, "", 1, bytes(32))],
    ],
)
def test_what_makes_no_sense_ends_the_connection(said: list[object]) -> None:
    away = Away()
    stranger(away, *said)
    when = "from a node" if said[0] == HELLO else "before a hello"
    assert away.keeper.closed[1] == f"unexpected message {when}: {type(said[-1]).__name__}"
    away.keeper.happens(Received(1, messages.Join(0)))
    assert not away.keeper.asked, "it is not listened to any more"


def test_entering_more_races_than_a_node_can_run_costs_budget() -> None:
    away = Away()
    entered = [messages.Enter(0, "", 0, 1, f"text {number}") for number in range(RACES_MAX + 1)]
    stranger(away, HELLO, *entered)
    assert _statistics(away).errors == 1
    assert _statistics(away).races == RACES_MAX
    assert away.keeper.ledger.watches == RACES_MAX
    for _ in range(10):
        away.keeper.happens(Received(1, entered[-1]))
    assert "more than 16 races" in away.keeper.closed[1]
    away.track.settle()
    assert away.keeper.ledger.watches == 0


@pytest.mark.parametrize(
    ("question", "reason"),
    [
        (messages.Join(0), "it joins again before it has an answer"),
        (messages.Enter(0, "", 0, 1, T), "it asks again before the race is decided"),
        (_claim(), "it asks again before the race is decided"),
    ],
)
def test_a_node_that_asks_without_end_is_disconnected_and_delays_no_other(
    question: messages.Question, reason: str
) -> None:
    away = Away()
    away.track.serves = False
    stranger(away, HELLO)
    for _ in range(11):
        away.keeper.happens(Received(1, question))
    assert away.keeper.closed[1] == reason
    assert list(map(asker_of, away.keeper.asked)) == [(1, question), (1, messages.Leave())]


def test_a_node_at_its_limit_may_claim_a_race_that_it_has_entered_but_only_once():
    away = Away()
    away.track.serves = False
    entered = [messages.Enter(0, "", 0, number + 1, T) for number in range(RACES_MAX)]
    keeper = stranger(away, HELLO, *entered, _claim(), entered[0], _claim(), _claim(RACES_MAX + 1))
    assert [asked.question for asked in keeper.asked] == [*entered, _claim()]
    assert (_statistics(away).errors, keeper.closed) == (3, {})


def test_a_node_may_ask_again_after_each_answer():
    away = Away()
    enter, of_old_ledger = messages.Enter(0, "", 0, 1, T), messages.Enter(0, "f" * 64, 0, 1, "x")
    stranger(away, HELLO, *[messages.Join(0), enter, of_old_ledger] * 2, _claim(), enter, enter)
    assert (_statistics(away).errors, _statistics(away).races) == (0, 0)


def test_a_node_whose_claim_crosses_its_loss_gets_both_answers():
    away = Away()
    away.track.serves = False
    keeper = stranger(away, HELLO, messages.Enter(0, "", 0, 1, T), _claim())
    away.track.entries.append({"node": "Node2", "transaction_data": T})
    away.track.serves = True
    away.track.settle()
    assert [lost.winner for _, lost in keeper.sent[1:]] == ["Node2", "Node2"]
    assert (keeper.told(facts.EntryWritten), _statistics(away).written) == ([], 0)


def test_a_claim_behind_a_question_about_the_old_ledger_wins_and_shows_no_empty_entry():
    away = Away()
    away.track.serves = False
    keeper = stranger(away, HELLO, messages.Enter(0, "f" * 64, 0, 1, "x"), _claim())
    away.track.serves = True
    away.track.settle()
    assert keeper.told(facts.EntryWritten) == [facts.EntryWritten("Node1", 1)]
    assert all(kept.entry == PROOF for kept in keeper.told(facts.EntryKept))


def test_the_claims_of_a_node_that_has_gone_are_written_and_counted():
    away = Away()
    away.track.serves = False
    stranger(away, HELLO, _claim(), _claim(2), messages.Leave())
    away.track.serves = True
    assert [type(asked.question) for asked in away.keeper.asked].count(messages.Leave) == 1
    away.track.settle()
    assert len(away.track.entries) == _statistics(away).written == 2
    assert (away.keeper.closed, _statistics(away).dropped) == ({1: "it left"}, 0)


def test_a_long_reason_is_cut_so_that_the_node_can_read_it():
    keeper = stranger(Away())
    keeper.happens(Erred(1, 1000, "x" * 1000))
    assert keeper.sent == [(1, messages.Refused("x" * messages.REASON_MAX))]


def test_a_node_that_is_fast_does_not_ask_too_much() -> None:
    away = Away()
    first, _, _ = three(away)
    for number in range(300):
        first.is_fed(f"text {number}")
        away.settle()
        first.finds()
        away.settle()
    assert first.statistics.won == 300
    assert _statistics(away).errors == 0


def test_a_node_that_is_stopped_leaves() -> None:
    away = Away()
    first, _, _ = three(away)
    first.is_fed(T)
    away.settle()
    assert away.keeper.ledger.watches == 1
    first.happens(Stopping())
    away.settle()
    assert away.keeper.ledger.watches == 0
    assert away.keeper.told(facts.NodeLeft) == [facts.NodeLeft("Node1", "it left", 2)]


def test_garbage_costs_the_connection() -> None:
    away = Away()
    stranger(away, HELLO)
    away.keeper.happens(Erred(1, RemoteProtocolError.cost, "no message"))
    assert away.keeper.closed[1] == "no message"
    assert away.keeper.told(facts.NodeLeft) == [facts.NodeLeft("Node1", "no message", 0)]


def test_a_node_whose_questions_cannot_wait_is_sent_away_and_comes_back() -> None:
    away = Away()
    (first, *_) = three(away)
    link = next(number for number, machine in away.numbers.items() if machine is first)
    away.keeper.happens(Received(LOCAL, Overfull(link)))
    away.settle()
    (refused,) = first.told(facts.KeeperRefused)
    assert refused == facts.KeeperRefused(
        "the ledger server cannot use its file now; try again later", final=False
    )
    assert away.keeper.closed[link] == refused.reason
    assert away.keeper.asked == deque()
    away.keeper.happens(Received(LOCAL, Overfull(link)))
    away.keeper.happens(Received(LOCAL, Overfull(LINKS - 1)))
    assert _statistics(away).dropped == 1
    away.cut(link)
    first.waits(1)
    away.connect(first)
    assert first.is_fed(T) == ACCEPTED
    away.settle()
    first.finds()
    away.settle()
    assert away.track.winners() == [("Node1", T)]


def test_a_stranger_that_says_nothing_is_dropped() -> None:
    away = Away()
    stranger(away)
    away.keeper.waits(6.5)
    assert away.keeper.closed[1] == "no hello within 5 s"
    away.keeper.happens(Disconnected(1, "no hello"))
    away.keeper.waits(2)
    assert away.keeper.core.deadline() is None


def test_so_many_nodes_and_one_more() -> None:
    away = Away(connections_max=2)
    for number in (1, 2, 3):
        away.keeper.happens(Connected(number, "10.0.0.3:1", "nonsuch"))
    assert away.keeper.closed == {3: "connection limit reached (2)"}
    away.keeper.happens(Disconnected(1, "it hung up"))
    away.keeper.happens(Connected(4, "10.0.0.3:1", "nonsuch"))
    assert 4 not in away.keeper.closed


def test_a_node_that_goes_is_forgotten() -> None:
    away = Away()
    stranger(away, HELLO, messages.Enter(0, "", 0, 1, T))
    assert away.keeper.ledger.watches == 1
    away.keeper.happens(Disconnected(1, "it hung up"))
    away.track.settle()
    assert away.keeper.ledger.watches == 0
    late = messages.Told(1, messages.Lost(0, "", 1, bytes(32), "Node2"))
    assert away.keeper.happens(Received(LOCAL, late)) == []
    assert away.keeper.happens(Received(LOCAL, "no answer of the file")) == []


# Keepers that lie.


def test_a_server_that_is_not_a_keeper_is_called_less_and_less_often() -> None:
    track = Track()
    machine = track.add("Node1", node(has_keeper=True))
    for number in range(1, 6):
        machine.happens(Connected(number, "10.0.0.2:7", "nonsuch", KEEPER))
        machine.happens(Received(number, messages.Lost(0, "", 1, bytes(32), "x")))
        assert machine.closed[number] == "unexpected message before a welcome: Lost"
        machine.happens(Received(number, messages.Welcome()))
        assert machine.told(facts.KeeperReached) == []
        machine.happens(Disconnected(number, "hung up"))
        machine.waits(6)
    assert len(machine.told(facts.KeeperLost)) == 1


def test_a_keeper_that_sends_garbage_is_called_anew() -> None:
    machine = Track().add("Node1", node(has_keeper=True))
    machine.happens(Connected(1, "10.0.0.2:7", "nonsuch", KEEPER))
    machine.happens(Erred(1, 1000, "garbage"))
    assert machine.closed == {1: "garbage"}
    machine.happens(Disconnected(1, "garbage"))
    machine.waits(6)
    assert machine.dials == 2


def test_a_keeper_that_does_not_welcome_is_given_up() -> None:
    machine = Track().add("Node1", node(has_keeper=True))
    machine.happens(Connected(1, "10.0.0.2:7", "nonsuch", KEEPER))
    machine.waits(WELCOME_SECONDS)
    assert machine.closed == {1: "no welcome"}
    machine.happens(Disconnected(1, "no welcome"))
    machine.happens(Disconnected(0, "cannot reach it", KEEPER))
    assert machine.facts == [facts.KeeperLost("no welcome")]


def _statistics(away: Away) -> KeeperStatistics:
    core = away.keeper.core
    assert isinstance(core, Keeper)
    return core.statistics()


# Names.


def test_two_students_called_anna_are_two_winners() -> None:
    away = Away()
    annas = [
        away.track.add(laptop, node("anna", has_keeper=True, person=laptop))
        for laptop in ("first laptop", "second laptop")
    ]
    for anna in annas:
        away.connect(anna)
    assert annas[1].told(facts.Renamed) == [facts.Renamed("anna (2)")]
    for number, winner in enumerate((annas[1], annas[0], annas[1])):
        for anna in annas:
            anna.is_fed(f"{T} {number}")
            away.settle()
        winner.finds()
        away.settle()
    assert [name for name, _text in away.track.winners()] == ["anna (2)", "anna", "anna (2)"]
    assert away.keeper.core.statistics().errors == 0


def test_a_student_that_comes_back_has_its_name_whatever_became_of_its_last_connection() -> None:
    away = Away()
    anna, other = (
        away.track.add(laptop, node("anna", has_keeper=True, person=laptop)) for laptop in "ab"
    )
    first = away.connect(anna)
    away.connect(other)
    again = away.track.add("a again", node("anna", has_keeper=True, person="a"))
    away.connect(again)  # Its laptop had no power, and its last connection is still open.
    away.cut(first)
    joined = [fact.name for fact in away.keeper.told(facts.NodeJoined)]
    assert joined == ["anna", "anna (2)", "anna"]
    (left,) = away.keeper.told(facts.NodeLeft)
    assert (left.name, left.others) == ("anna", 1)


def test_two_students_called_anna_keep_their_names_if_the_keeper_was_restarted() -> None:
    away = Away()
    annas = [away.track.add(each, node("anna", has_keeper=True, person=each)) for each in "ab"]
    numbers = [away.connect(anna) for anna in annas]
    for number in numbers:
        away.cut(number)
    away.keeper = away.track.add("keeper", Keeper(KeeperSettings(difficulty=1)))
    for anna in reversed(annas):
        away.connect(anna)
    joined = [fact.name for fact in away.keeper.told(facts.NodeJoined)]
    assert joined == ["anna (2)", "anna"]


def test_a_name_is_kept_for_its_host_and_is_free_only_after_its_last_connection():
    keeper = Away().keeper

    def joins(number, host, person="", name="anna"):
        keeper.happens(Connected(number, f"10.0.0.{host}:{number}", "nonsuch"))
        keeper.happens(Received(number, messages.Hello(name, 1, person=person)))
        return keeper.facts[-1].name

    assert [joins(1, host=1), joins(2, host=1), joins(3, host=2)] == ["anna", "anna", "anna (2)"]
    keeper.happens(Disconnected(1, "it hung up"))
    assert joins(4, host=1, person="another") == "anna (3)"
    keeper.happens(Disconnected(2, "it hung up"))
    assert joins(5, host=1, person="a restarted container") == "anna"
    assert joins(6, host=2, name="keeper") == "keeper (2)"


@pytest.mark.parametrize(("winner", "won"), [("anna", 0), ("anna (2)", 1)])
def test_a_renamed_node_knows_its_win_after_a_crash_by_its_new_name(winner, won):
    away = Away()
    for laptop in "ab":
        anna = away.track.add(laptop, node("anna", has_keeper=True, person=laptop))
        link = away.connect(anna)
    away.cut(link)
    away.cut(away.connect(anna))
    assert anna.told(facts.Renamed) == [facts.Renamed("anna (2)")]
    anna.is_fed(T)
    away.track.entries.append({"node": winner, "transaction_data": T})
    anna = away.track.add("b", node("anna", has_keeper=True, person="b"))
    away.connect(anna)
    assert (anna.statistics.won, anna.statistics.stopped) == (won, 1 - won)
