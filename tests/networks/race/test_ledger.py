"""The rule: every race has exactly one winner, whoever comes when, and however often he asks."""

from __future__ import annotations

import random
from collections import Counter, defaultdict
from datetime import UTC, timedelta, timezone
from hashlib import sha256

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from nonsuch.errors import LocalError
from nonsuch.networks.race import ledger_requests
from nonsuch.networks.race.ledger import Entry, has_own_hash, key_of, mistake_in_claim, time_text
from nonsuch.networks.race.ledger_position import LedgerIndex, newest_marks
from nonsuch.networks.race.ledger_requests import ServedLedger, WaitingQuestions, Watches
from nonsuch.networks.race.messages import (
    JOINED_MARKS_MAX,
    MARK_BYTES,
    MARKS_MAX,
    NAME_MAX,
    RACES_MAX,
    TRANSACTION_BYTES_MAX,
    Answer,
    Asked,
    Claim,
    Enter,
    Join,
    Joined,
    Leave,
    Lost,
    Question,
    Replaced,
    Told,
    Won,
)

T = "Your transaction data"
STARTED, ENDED = "2025-02-13 19:16:07.045130", "2025-02-13 19:16:08.000001"


def entry(node: str = "Node1", text: str = T, ended: str = ENDED) -> Entry:
    return Entry(node, text, 154, "00" * 32, 0.5, STARTED, ended)


def mark(*nodes: str, text: str = T) -> bytes:
    """Of the last of entries of one text."""
    return LedgerIndex([entry(node, text).as_dict() for node in nodes]).mark(text, len(nodes))


def claim(node: str = "Node1", text: str = T, number: int = 1, since: int = 0) -> Claim:
    return Claim(0, "", since, number, entry(node, text))


# One ledger.


def test_a_generation_is_what_the_first_entry_is() -> None:
    empty, one = LedgerIndex(), LedgerIndex([entry().as_dict()])
    assert empty.generation == ""
    assert len(one.generation) == 64
    assert LedgerIndex([entry().as_dict(), entry("Node2").as_dict()]).generation == one.generation
    assert LedgerIndex([entry("Node2").as_dict()]).generation != one.generation
    assert LedgerIndex([dict(reversed(entry().as_dict().items()))]).generation == one.generation


def test_generations_marks_and_keys_stay_as_journals_have_stored_them():
    first = {"transaction_data": "t", "node": "n", "start_time": "s", "end_time": "e"}
    ledger = LedgerIndex([first, first])
    canonical = b'{"end_time":"e","node":"n","start_time":"s","transaction_data":"t"}'
    assert ledger.generation == sha256(canonical).hexdigest()
    assert ledger.mark("t", 2) == sha256(b'["t", "n", "s", "e", 2]').digest()[:8]
    assert key_of("é\ud800") == sha256(b"\xc3\xa9\xed\xa0\x80").digest()


def test_only_the_newest_marks_are_kept():
    ledger = LedgerIndex([entry().as_dict()] * (MARKS_MAX + 1))
    marks = [ledger.mark(T, index + 1) for index in range(len(ledger))]
    assert ledger.last_marks() == b"".join(marks[-JOINED_MARKS_MAX:])
    assert newest_marks(b"".join(marks)) == b"".join(marks[1:])


def entries_of(texts):
    return [entry(text=text).as_dict() for text in texts]


def test_an_update_notices_a_change_at_either_end_and_no_change_in_the_same_file():
    ledger, before = LedgerIndex(), ""
    for texts in ("", "a", "a", "ab", "abc", "abc", "xbc", "xby", "xbzy", "x", "y", "", ""):
        assert ledger.update(entries_of(texts)) == (texts != before)
        fresh, before = LedgerIndex(entries_of(texts)), texts
        assert ledger.entries == fresh.entries
        assert (ledger.generation, ledger.last_marks()) == (fresh.generation, fresh.last_marks())


def test_a_race_follows_the_newest_entry_that_its_node_knows_or_else_is_counted():
    ledger = LedgerIndex(entries_of("abaaa"))
    first, other, second = ledger.mark("a", 1), ledger.mark("b", 1), ledger.mark("a", 2)
    gone = bytes(MARK_BYTES)
    for since, number, seen, position in (
        (0, 9, first, 2),
        (0, 9, other, 2),
        (0, 9, first + second, 3),
        (0, 9, first + second + gone, 3),
        (0, 9, first + gone + gone, 2),
        (0, 2, gone, 1),  # All its races were lost with a newer copy.
        (2, MARKS_MAX, gone * MARKS_MAX, 2),
        (2, MARKS_MAX + 1, gone * MARKS_MAX, 5),  # It has dropped a mark, so it counts.
        (0, 2, b"", 2),
        (2, 1, b"", 2),
        (3, 2, b"", 4),
        (3, 9, b"", 5),
    ):
        assert ledger.position_of(Enter(0, ledger.generation, since, number, "a", seen)) == position


def test_what_is_new_is_added_and_what_is_another_ledger_is_read_anew() -> None:
    entries = [entry(text=f"text {number}").as_dict() for number in range(5)]
    ledger = LedgerIndex(entries[:2])
    ledger.update(entries)
    assert len(ledger) == 5
    assert ledger.count("text 4") == 1
    ledger.update(entries[:3])
    assert (len(ledger), ledger.count("text 4")) == (3, 0)
    ledger.update(entries[3:])
    assert (len(ledger), ledger.count("text 0")) == (2, 0)
    ledger.update([])
    assert (len(ledger), ledger.generation) == (0, "")


@pytest.mark.parametrize(
    ("damaged", "reason"),
    [
        ({"transaction_data": T}, 'entry 2 of the ledger has no text as its "node"'),
        ({"node": 1, "transaction_data": T}, 'has no text as its "node"'),
        ({"node": "n", "transaction_data": None}, 'has no text as its "transaction_data"'),
        (["node"], "entry 2 of the ledger is not an object"),
    ],
)
def test_a_damaged_ledger_is_told_where_and_what_to_do(damaged: object, reason: str) -> None:
    with pytest.raises(LocalError, match=reason) as raised:
        LedgerIndex([entry().as_dict(), damaged])  # type: ignore[list-item]  # a file may hold anything
    advice = "nothing was changed: repair the ledger, or move it away to begin a new one"
    assert str(raised.value).endswith(f"{reason}; {advice}")
    with pytest.raises(LocalError, match=r"^entry 1 "):
        LedgerIndex([damaged])


def test_an_entry_has_its_keys_in_order() -> None:
    assert list(entry().as_dict()) == [
        "node",
        "transaction_data",
        "nonce",
        "hash",
        "time_taken",
        "start_time",
        "end_time",
    ]


def test_an_entry_has_its_own_hash_if_its_text_and_a_possible_nonce_give_it():
    for text, nonce, hashed, is_own in (
        ("t", 0, b"t0", True),
        ("t", 2**64 - 1, b"t18446744073709551615", True),
        ("\ud800", 7, b"?7", True),
        ("t", None, b"anything", True),
        ("u", 7, b"t7", False),
        ("t", 8, b"t7", False),
        ("t", "7", b"t7", False),
        ("t", -1, b"t-1", False),
        ("t", 2**64, b"t18446744073709551616", False),
    ):
        without_hash = {"transaction_data": text, "nonce": nonce}
        assert has_own_hash({**without_hash, "hash": sha256(hashed).hexdigest()}) is is_own
        assert has_own_hash(without_hash)


def test_the_mistake_behind_a_wrong_hash_is_named():
    for hashed, mistake in (
        (b"t\n7", "if the transaction keeps its line end. The task removes it."),
        (b"7", "if the transaction is left out. The task hashes the transaction and the nonce."),
    ):
        assert str(mistake_in_claim(b"t", 7, sha256(hashed).hexdigest())) == mistake


def test_times_are_those_of_the_zone() -> None:
    assert time_text(1_700_000_000.25, UTC) == "2023-11-14 22:13:20.250000"
    assert time_text(0, timezone(timedelta(hours=-5))) == "1969-12-31 19:00:00.000000"
    assert len(time_text(1e9, None)) == len("2001-09-09 01:46:40.000000")


# The rule, as nodes are told it.


class Served:
    """A ledger as one process serves it, and the entries in its file."""

    def __init__(self, *entries: dict[str, object]) -> None:
        self.entries = list(entries)
        self.posted: list[Claim] = []
        self.ledger = ServedLedger()

    def says(self, *requests: Question | Asked) -> list[Answer | Told]:
        """Ask all of this, under one lock; without a question, only look at the file."""
        assert all(self.ledger.ask(request) for request in requests)
        assert self.ledger.begin_turn(len(requests)) == list(requests)
        self.entries += self.ledger.serve(self.entries, self.posted)
        return self.ledger.finish_turn()

    @property
    def generation(self) -> str:
        return LedgerIndex(self.entries).generation


def test_the_first_wins_and_the_others_lose() -> None:
    served = Served()
    (won,) = served.says(claim("Node1"))
    assert won == Won(0, served.generation, 1, key_of(T), mark("Node1"))
    (lost,) = served.says(claim("Node2"))
    assert lost == Lost(0, served.generation, 1, key_of(T), "Node1", mark("Node1"), ENDED)
    assert served.entries == [entry("Node1").as_dict()]


def test_the_posted_claim_that_ended_first_wins_though_another_node_asks():
    served = Served(entry("old").as_dict())
    slow = replace(entry("Node2", T, "3"), start_time="9", time_taken=9.0)
    ours = Claim(0, "", 0, 2, entry("Node1", T, "5"))
    joined_later = Claim(0, served.generation, 1, 1, slow)
    served.posted = [ours, joined_later, Claim(0, "", 0, 2, entry("Node3", T, "4"))]
    assert served.says(Enter(0, "", 0, 2, T)) == [], "only a claim ends a race"
    (lost,) = served.says(ours)
    assert (lost.winner, lost.end_time) == ("Node2", "3")
    served.posted.append(Claim(0, "", 0, 2, entry("too late", T, "1")))
    assert isinstance(served.says(joined_later)[0], Won)
    assert served.entries[1:] == [slow.as_dict()]


def test_a_posted_claim_for_the_same_position_of_another_text_is_no_rival():
    served = Served()
    served.posted = [Claim(0, "", 0, 1, entry("Node2", "other", STARTED))]
    served.says(claim())
    assert served.entries == [entry().as_dict()]


def test_only_the_posted_claims_of_the_same_race_are_compared() -> None:
    served = Served(entry("old").as_dict())
    ours = claim("Node1", number=2)
    served.posted = [
        Claim(0, "", 0, 1, entry("earlier race", T, STARTED)),
        Claim(0, "", 0, 2, entry("other text", "other", STARTED)),
        Claim(0, "f" * 64, 0, 2, entry("other ledger", T, STARTED)),
        ours,
    ]
    served.says(ours)
    assert served.entries[1:] == [ours.entry.as_dict()]


@pytest.mark.parametrize("is_posted", [False, True])
def test_a_node_of_a_keeper_gains_nothing_by_an_early_end_time(is_posted: bool) -> None:
    served = Served()
    lie = Asked(2, Claim(0, "", 0, 1, entry("liar", T, STARTED)))
    if is_posted:
        served.posted = [claim()]
        served.says(lie)
    else:
        served.says(Asked(1, claim()), lie)
    assert served.entries == [entry().as_dict()]


def test_the_same_claim_sent_twice_has_won_twice_and_is_written_once() -> None:
    served = Served()
    assert served.says(claim()) == served.says(claim())
    assert len(served.entries) == 1


def test_a_claim_with_another_name_or_time_is_not_the_one_that_has_won():
    served = Served(entry().as_dict())
    for field in ("node", "start_time", "end_time"):
        (answer,) = served.says(Claim(0, "", 0, 1, replace(entry(), **{field: "other"})))
        assert isinstance(answer, Lost), field


def test_a_text_that_comes_again_is_another_race() -> None:
    served = Served()
    served.says(claim("Node1"))
    (won,) = served.says(Claim(0, "", 0, 2, entry("Node2")))
    assert isinstance(won, Won)
    (late,) = served.says(claim("Node3"))
    assert isinstance(late, Lost)
    assert late.winner == "Node1"
    (later,) = served.says(Claim(0, "", 0, 2, entry("Node3")))
    assert isinstance(later, Lost)
    assert later.winner == "Node2"


def test_a_node_that_joins_in_the_middle_counts_from_there() -> None:
    served = Served(entry("old").as_dict(), entry("old").as_dict(), entry("old", "other").as_dict())
    (joined,) = served.says(Join(5))
    seen = mark("old") + mark("old", "old") + mark("old", text="other")
    assert joined == Joined(5, served.generation, 3, seen)
    generation = served.generation
    (won,) = served.says(Claim(0, generation, 3, 1, entry()))
    assert isinstance(won, Won)
    (lost,) = served.says(Claim(0, generation, 3, 1, entry("Node2")))
    assert isinstance(lost, Lost)
    assert lost.winner == "Node1"
    (also,) = served.says(Claim(0, generation, 2, 1, entry("Node3")))
    assert isinstance(also, Lost), "two of this text were among the first two as well"


@pytest.mark.parametrize(
    ("generation", "since", "number"),
    [
        ("f" * 64, 0, 1),  # another ledger
        ("", 1, 1),  # an empty ledger has no first entry to join behind
    ],
)
def test_a_node_that_knows_another_ledger_is_told_so(
    generation: str, since: int, number: int
) -> None:
    served = Served(entry("old").as_dict())
    replaced = Replaced(7, served.generation)
    assert served.says(Claim(7, generation, since, number, entry())) == [replaced]
    assert served.says(Enter(7, generation, since, number, T)) == [replaced]
    assert len(served.entries) == 1
    assert served.ledger.watches == 0


def test_a_node_that_enters_hears_at_once_or_later_that_it_has_lost() -> None:
    served = Served()
    assert served.says(Asked(1, Enter(0, "", 0, 1, T))) == []
    assert served.says(Asked(2, Enter(3, "", 0, 1, T))) == []
    assert served.says(Asked(2, Enter(3, "", 0, 1, "other"))) == []
    assert served.ledger.watches == 3
    won, lost = served.says(Asked(1, claim()))
    assert isinstance(won, Told)
    assert isinstance(won.answer, Won)
    generation = served.generation
    assert lost == Told(2, Lost(3, generation, 1, key_of(T), "Node1", mark("Node1"), ENDED))
    assert served.ledger.watches == 1
    (at_once,) = served.says(Enter(0, "", 0, 1, T))
    assert at_once == Lost(0, generation, 1, key_of(T), "Node1", mark("Node1"), ENDED)


def test_a_node_that_leaves_hears_nothing() -> None:
    served = Served()
    served.says(Enter(0, "", 0, 1, T))
    assert served.says(Leave()) == []
    assert served.ledger.watches == 0
    (won,) = served.says(Asked(2, claim()))
    assert isinstance(won, Told)


def test_an_entry_that_another_program_wrote_is_noticed() -> None:
    served = Served()
    served.says(Enter(0, "", 0, 1, T))
    served.says(Enter(0, "", 0, 1, "other"))
    served.entries.append(entry("\ud800" + "n" * 200).as_dict())
    (lost,) = served.says()
    assert isinstance(lost, Lost)
    assert lost.winner == "?" + "n" * (NAME_MAX - 1), "as it can travel"
    assert served.ledger.watches == 1


def test_a_ledger_that_is_replaced_is_noticed_once_a_node() -> None:
    served = Served(entry("old").as_dict())
    generation = served.generation
    for seat in (1, 2):
        for text in ("a", "b"):
            served.says(Asked(seat, Enter(0, generation, 1, 1, text)))
    served.entries.clear()
    assert served.says() == [Told(1, Replaced(0, "")), Told(2, Replaced(0, ""))]
    assert served.ledger.watches == 0


def test_a_late_question_about_the_old_ledger_ends_no_watch_in_the_new_one():
    served = Served()
    served.says(*(Enter(epoch, "", 0, 1, text) for epoch, text in enumerate("abc")))
    assert served.says(Enter(1, "f" * 64, 0, 1, T)) == [Replaced(1, "")]
    served.entries += entries_of("abc")
    assert [lost.key for lost in served.says()] == [key_of("c")]


def test_all_nodes_hear_of_all_races_that_have_ended_and_of_no_other():
    served = Served()
    served.says(*(Asked(node, Enter(0, "", 0, 1, text)) for node in (1, 2, 3) for text in "abc"))
    served.says(Asked(2, Leave()))
    served.entries += entries_of("bc")
    heard = [(routed.connection, routed.answer.key) for routed in served.says()]
    assert heard == [(node, key_of(text)) for node in (1, 3) for text in "bc"]
    assert served.ledger.watches == 2


def test_a_repeated_claim_does_not_end_the_watch_of_the_next_race():
    served = Served()
    served.says(claim(), Enter(0, "", 0, 2, T), claim())
    served.entries.append(entry("Node2").as_dict())
    assert [(lost.number, lost.winner) for lost in served.says()] == [(2, "Node2")]


# Any three nodes, in any order.


class Runner:
    """A node as the rule sees it: it knows where it joined, and which entries ended its races."""

    def __init__(self, name: str, served: Served) -> None:
        self.name = name
        self.served = served
        (joined,) = served.says(Join(0))
        assert isinstance(joined, Joined)
        self.generation, self.since = joined.generation, joined.entries
        self.joined = joined.seen
        self.seen: dict[str, bytes] = defaultdict(bytes)
        self.decided: Counter[str] = Counter()
        self.left: Counter[str] = Counter()
        self.clock = 0

    def races(self, text: str, *, twice: bool) -> None:
        """Run its next race of this text; `twice`, the answer is lost, and the claim sent again."""
        if not self.left[text]:
            return
        self.clock += 1
        mine = entry(self.name, text, str(self.clock))
        number = self.decided[text] + 1
        seen = self.joined + self.seen[text]
        asked = Claim(0, self.generation, self.since, number, mine, seen)
        answers = [self.served.says(asked)[0] for _ in range(1 + twice)]
        answer = answers[-1]
        if isinstance(answer, Replaced):
            self.generation, self.since = answer.generation, 0
            self.decided.clear()
            return
        assert isinstance(answer, Won | Lost)
        assert {type(each) for each in answers} == {type(answer)}
        self.generation = answer.generation
        self.seen[text] = newest_marks(self.seen[text] + answer.mark)
        self.decided[text] += 1
        self.left[text] -= 1


STEPS = st.lists(st.tuples(st.integers(0, 2), st.sampled_from("ab"), st.booleans()), max_size=40)
ARRIVALS = st.lists(st.tuples(st.integers(0, 2), st.sampled_from("ab")), max_size=12)


@given(ARRIVALS, STEPS, st.integers(0, 3))
def test_any_order_gives_one_winner_a_race(
    arrivals: list[tuple[int, str]], steps: list[tuple[int, str, bool]], old: int
) -> None:
    served = Served(*(entry("old", text).as_dict() for text in "aba"[:old]))
    nodes = [Runner(f"Node{number}", served) for number in range(3)]
    for who, text in arrivals:
        nodes[who].left[text] += 1
    most = {text: max(node.left[text] for node in nodes) for text in "ab"}
    for who, text, twice in steps:
        nodes[who].races(text, twice=twice)
    for node in nodes:
        for text in "ab" * sum(most.values()):
            node.races(text, twice=False)
    written = Counter(str(each["transaction_data"]) for each in served.entries[old:])
    assert {text: written[text] for text in "ab"} == most
    assert all(not node.left.total() for node in nodes)


@given(ARRIVALS, STEPS, STEPS, st.integers(0, 2))
def test_a_ledger_that_is_replaced_has_no_more_winners_than_races(
    arrivals: list[tuple[int, str]],
    before: list[tuple[int, str, bool]],
    after: list[tuple[int, str, bool]],
    new: int,
) -> None:
    served = Served()
    nodes = [Runner(f"Node{number}", served) for number in range(3)]
    for who, text in arrivals:
        nodes[who].left[text] += 1
    for who, text, twice in before:
        nodes[who].races(text, twice=twice)
    waiting = {text: max(node.left[text] for node in nodes) for text in "ab"}
    most = Counter(text for _, text in arrivals)
    served.entries[:] = [entry("new", text).as_dict() for text in "ab"[:new]]
    for who, text, twice in after:
        nodes[who].races(text, twice=twice)
    for node in nodes:
        for text in "ab" * (len(arrivals) + 2):
            node.races(text, twice=False)
    assert all(not node.left.total() for node in nodes)
    for text in "ab":
        written = sum(each["transaction_data"] == text for each in served.entries)
        assert written >= waiting[text] or not waiting[text]
        assert written <= max(1, most[text]) + new


@given(ARRIVALS, STEPS, STEPS, st.integers(0, 3), st.integers(0, 12))
def test_a_ledger_that_went_back_has_one_winner_for_each_race_that_follows(
    arrivals: list[tuple[int, str]],
    before: list[tuple[int, str, bool]],
    after: list[tuple[int, str, bool]],
    old: int,
    left: int,
) -> None:
    served = Served(*(entry("old", text, str(at)).as_dict() for at, text in enumerate("aba"[:old])))
    nodes = [Runner(f"Node{number}", served) for number in range(3)]
    for who, text in arrivals:
        nodes[who].left[text] += 1
    for who, text, twice in before:
        nodes[who].races(text, twice=twice)
    # Of another beginning is another rule.
    del served.entries[max(left, 1) :]
    for who, text, twice in after:
        nodes[who].races(text, twice=twice)
    for text in "ab" * len(arrivals):
        for node in nodes:
            node.races(text, twice=False)
    counts = Counter(each["transaction_data"] for each in served.entries)
    for text in "abc":
        for node in nodes:
            node.left[text] += 1
            node.races(text, twice=True)
    counts.update("abc")
    assert Counter(each["transaction_data"] for each in served.entries) == counts


def test_a_ledger_that_went_back_and_grew_again_is_noticed_all_the_same() -> None:
    served = Served()
    nodes = [Runner(f"Node{number}", served) for number in range(2)]

    def feed(text: str, *fed: Runner) -> None:
        for node in fed:
            node.left[text] += 1
            node.races(text, twice=False)

    feed("first", *nodes)
    feed("a", *nodes)
    feed("a", *nodes)
    del served.entries[2:]
    feed("a", nodes[1])
    feed("b", nodes[1])
    feed("a", nodes[0])
    winners = [(each["node"], each["transaction_data"]) for each in served.entries]
    assert winners[2:] == [("Node1", "a"), ("Node1", "b")], "Node0 was late"


@pytest.mark.parametrize("races", [3, MARKS_MAX + 9])
def test_a_node_without_marks_that_are_left_counts_the_entries(races: int) -> None:
    """An earlier release has kept none, and of many races the last are kept."""
    seen = b"" if races == 3 else mark("gone") * MARKS_MAX
    served = Served(entry("old").as_dict(), entry("old").as_dict())
    won = served.says(Claim(0, served.generation, 0, races + 1, entry(), seen))
    assert isinstance(won[0], Won)
    assert len(served.entries) == 3


def test_a_claim_costs_the_same_however_long_the_ledger_is() -> None:
    # Counted, not timed: the entries that are looked at.
    looked = 0

    class Watched(dict[str, object]):
        def get(self, key: str, default: object = None) -> object:
            nonlocal looked
            looked += 1
            return super().get(key, default)

    rng = random.Random(1)
    entries = [Watched(entry(text=str(rng.random())).as_dict()) for _ in range(1000)]
    ledger = LedgerIndex(entries)
    entries.append(Watched(entry(text="new").as_dict()))
    looked = 0
    ledger.update(entries)
    watches = Watches()
    watches.handle(Claim(0, ledger.generation, 0, 2, entry("Node2", "new")), ledger)
    watches.handle(Claim(0, ledger.generation, 0, 1, entry("Node3", "new")), ledger)
    assert looked < 20
    served = Served(*entries[:100])
    served.says()
    looked = 0
    served.says(claim())
    assert looked < 20, "nor does a turn read the ledger again"


# What waits for the file.


def test_what_waits_is_served_in_its_order_and_again_until_it_is_on_disk() -> None:
    waiting, watches = WaitingQuestions(), Watches()
    asked: list[Question | Asked]
    asked = [Join(0), Enter(0, "", 0, 1, T), claim("Node1"), Asked(7, claim("Node2")), Leave()]
    assert all(waiting.add(each, watches) for each in asked)
    assert waiting.take_oldest(2) == asked[:2]
    assert waiting.take_oldest(3) == asked[:3], "the file could not be written"
    waiting.drop_served()
    assert waiting.take_oldest(9) == asked[3:]
    waiting.drop_served()
    assert not waiting


def test_a_turn_takes_its_number_of_questions_and_none_that_comes_meanwhile():
    ledger = ServedLedger()
    for epoch in range(3):
        ledger.ask(Join(epoch))
    ledger.begin_turn(2)
    ledger.ask(Join(3))
    ledger.serve([])
    assert [joined.epoch for joined in ledger.finish_turn()] == [0, 1]
    assert ledger.begin_turn(9) == [Join(2), Join(3)]


def test_a_node_that_leaves_loses_everything_but_its_claims() -> None:
    waiting, watches = WaitingQuestions(), Watches()
    for seat in (1, 2):
        waiting.add(Asked(seat, Join(0)), watches)
        waiting.add(Asked(seat, Enter(0, "", 0, 1, T)), watches)
        waiting.add(Asked(seat, claim(f"Node{seat}")), watches)
    waiting.add(Asked(1, Leave()), watches)
    assert waiting.take_oldest(9) == [
        Asked(1, claim("Node1")),
        Asked(2, Join(0)),
        Asked(2, Enter(0, "", 0, 1, T)),
        Asked(2, claim("Node2")),
    ]


def test_a_node_that_leaves_is_forgotten_if_it_may_watch_a_race() -> None:
    waiting, watches, ledger = WaitingQuestions(), Watches(), LedgerIndex()
    leave = Asked(1, Leave())
    waiting.add(Asked(1, Enter(0, "", 0, 1, T)), watches)
    (enter,) = waiting.take_oldest(1)
    waiting.add(leave, watches)  # In the middle: it may be too late to take the question back.
    watches.handle(enter, ledger)
    waiting.drop_served()
    assert waiting.take_oldest(9) == [leave]
    watches.handle(leave, ledger)
    waiting.drop_served()
    assert watches.watches == 0
    waiting.add(leave, watches)
    assert not waiting


def test_a_node_that_leaves_during_a_turn_with_others_takes_only_its_own_questions_back():
    waiting, watches = WaitingQuestions(), Watches()
    entered = [Asked(node, Enter(0, "", 0, 1, T)) for node in (1, 2, 3)]
    for question in (Join(0), *entered):
        waiting.add(question, watches)
    waiting.take_oldest(4)
    waiting.add(leave := Asked(2, Leave()), watches)
    assert waiting.take_oldest(9) == [Join(0), entered[0], entered[2], leave]


def test_nodes_that_ask_and_leave_again_and_again_do_not_fill_the_memory() -> None:
    waiting, watches, long = WaitingQuestions(), Watches(), "x" * TRANSACTION_BYTES_MAX
    for seat in range(1, 200):
        for number in range(1, RACES_MAX + 1):
            assert waiting.add(Asked(seat, Enter(0, "", 0, number, long)), watches)
        waiting.add(Asked(seat, Leave()), watches)
    assert not waiting


def test_so_much_of_a_keepers_nodes_waits_and_no_more(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ledger_requests, "QUESTIONS_BYTES_MAX", 10 * ledger_requests.QUESTION_BYTES)
    waiting, watches = WaitingQuestions(), Watches()
    taken = [waiting.add(Asked(seat, Join(0)), watches) for seat in range(1, 20)]
    assert taken == [True] * 10 + [False] * 9
    assert waiting.add(Join(0), watches), "a node's own questions are few"
    waiting.add(Asked(1, Leave()), watches)
    assert waiting.add(Asked(11, Join(0)), watches)
    assert not waiting.add(Asked(12, Join(0)), watches)
    waiting.take_oldest(9)
    waiting.drop_served()
    assert not waiting.add(
        Asked(13, Enter(0, "", 0, 1, "x" * 9 * ledger_requests.QUESTION_BYTES)), watches
    )
    assert waiting.add(
        Asked(13, Enter(0, "", 0, 1, "x" * 7 * ledger_requests.QUESTION_BYTES)), watches
    )


def test_a_waiting_text_counts_with_its_bytes_until_it_is_served(monkeypatch):
    monkeypatch.setattr(ledger_requests, "QUESTIONS_BYTES_MAX", ledger_requests.QUESTION_BYTES + 5)
    served, five_bytes = Served(), "é\ud800"
    for question in (lambda text: Enter(0, "", 0, 1, text), lambda text: claim(text=text)):
        assert served.ledger.ask(Asked(1, question(five_bytes + "x"))) is False
        served.says(Asked(1, question(five_bytes)), question("its own"))


def test_a_node_that_watches_may_leave_though_no_question_has_room(monkeypatch):
    served = Served()
    served.says(Asked(1, Enter(0, "", 0, 1, T)), Asked(2, Enter(0, "", 0, 1, "other")))
    served.says(Asked(2, claim(text="other")))
    monkeypatch.setattr(ledger_requests, "QUESTIONS_BYTES_MAX", 0)
    assert served.ledger.ask(Asked(2, Leave()))
    assert served.ledger.questions == 0, "it watches nothing any more"
    served.says(Asked(1, Leave()))
    assert served.ledger.watches == 0


def test_an_entry_that_could_not_be_written_does_not_hide_that_of_another_process():
    served = Served(*entries_of("a"))
    for text in "bc":
        served.ledger.ask(claim(text=text))
    served.ledger.begin_turn(2)
    _, last = served.ledger.serve(served.entries)
    served.entries += [entry("Node2", "b").as_dict(), last]
    served.ledger.begin_turn(2)
    assert served.ledger.serve(served.entries) == []
    assert [type(answer) for answer in served.ledger.finish_turn()] == [Lost, Won]


def test_a_ledger_is_served_only_within_a_turn():
    used = Served()
    used.says(claim())
    for ledger in (ServedLedger(), used.ledger):
        with pytest.raises(AssertionError, match=r"^no turn has begun$"):
            ledger.serve([])


def test_a_turn_that_could_not_be_written_has_changed_nothing() -> None:
    served = Served()
    served.says(Asked(1, Enter(0, "", 0, 1, T)))
    served.ledger.ask(claim("Node2"))
    served.ledger.begin_turn(1)
    assert len(served.ledger.serve(served.entries)) == 1
    assert (served.ledger.questions, served.ledger.watches) == (1, 1)
    served.ledger.begin_turn(1)
    served.entries += served.ledger.serve(served.entries)
    won, lost = served.ledger.finish_turn()
    assert isinstance(won, Won)
    assert isinstance(lost, Told)
    assert (lost.connection, len(served.entries)) == (1, 1)
    assert (served.ledger.questions, served.ledger.watches) == (0, 0)


def test_an_emptied_file_is_noticed_though_the_turn_before_could_not_be_written() -> None:
    served = Served(entry("old").as_dict())
    served.says(Asked(1, Enter(0, served.generation, 1, 1, T)))
    served.entries.clear()
    served.ledger.begin_turn(0)
    served.ledger.serve(served.entries)
    assert served.says() == [Told(1, Replaced(0, ""))]
