"""A node never enters a text twice, and says so if the race for a text is over."""

import random

import pytest

from nonsuch.networks.race import facts
from nonsuch.networks.race.ledger import key_of
from nonsuch.networks.race.lookups import LOOKUP_SECONDS
from nonsuch.networks.race.messages import ACCEPTED, LOOKUPS_MAX, TOO_LATE, Asked, Lookup
from nonsuch.networks.race.races import SEARCHES_MAX
from nonsuch.node import Received
from tests.networks.race.test_keeper import Away
from tests.networks.race.test_node import questions
from tests.networks.race.track import UNIX, Track, node

T = "Alice pays Bob 5"


class SharedFile:
    """Nodes 1 to 3."""

    def __init__(self, **settings):
        self.track = Track()
        self.nodes = {number: self.start(number, **settings) for number in (1, 2, 3)}

    def start(self, number, **settings):
        return self.track.add(f"Node{number}", node(f"Node{number}", **settings))

    def send(self, *numbers, text=T):
        """Returns the replies of these nodes. The first of them is the fastest."""
        for machine in self.track.machines.values():
            machine.waits(0.01)  # No two races end at the same moment.
        replies = [self.nodes[number].is_fed(text) for number in numbers]
        for number in numbers:
            while self.nodes[number].searches:
                self.nodes[number].finds()
                self.track.carry()
        return replies

    def winners(self):
        return [int(name[4:]) for name, _ in self.track.winners()]


class LedgerServer(SharedFile):
    """The same with a ledger server."""

    def __init__(self, **settings):
        self.away = Away()
        self.track = self.away.track
        self.nodes = {number: self.start(number, **settings) for number in (1, 2, 3)}

    def start(self, number, **settings):
        machine = self.away.node(f"Node{number}", **settings)
        self.away.connect(machine)
        return machine


@pytest.fixture(params=[SharedFile, LedgerServer])
def network(request):
    return request.param


def late(winner, entry):
    return (
        f"The transaction came too late: Node{winner} has won this race, in entry {entry} of the"
        " ledger. If this is a new transaction and no node has accepted it, change its text, or"
        " send it again until a node accepts it."
    )


def begin(machine, text=T):
    """A client sends a text, and still waits for its reply. Returns its number."""
    machine.hears(peer := machine.calls(), text.encode())
    machine.ends(peer)
    return peer


@pytest.mark.parametrize("seed", range(10))
def test_five_rounds_in_turn_have_five_entries_whatever_the_pauses(network, seed):
    race, rng = network(), random.Random(seed)
    for entry in range(1, 6):
        replies = []
        for number in (1, 2, 3):
            replies += race.send(number)
            seconds = rng.choice([0, 1, rng.uniform(1, 10)])
            for machine in race.track.machines.values():
                machine.waits(seconds)
        assert replies == [ACCEPTED, late(1, entry), late(1, entry)]
    assert race.winners() == [1] * 5


@pytest.mark.parametrize("finishes", [False, True])
def test_a_node_that_has_missed_a_text_stays_behind_for_this_text_only(network, finishes):
    race = network(finishes=finishes)
    race.send(3, text="other")
    race.send(1)
    assert race.send(2, 1) == [late(1, 2), ACCEPTED]
    assert race.send(2, 1) == [late(1, 3), ACCEPTED]
    assert race.send(2, 1, text=f"{T}, in May") == [ACCEPTED, ACCEPTED]
    assert race.winners() == [3, 1, 1, 1, 2]
    behind = race.nodes[2]
    assert behind.told(facts.TransactionLate)[0] == facts.TransactionLate(
        T, "127.0.0.1:40001", 2, "Node1", pytest.approx(UNIX, abs=1)
    )
    assert (behind.statistics.late, behind.statistics.accepted) == (2, 1)
    assert len(behind.told(facts.TransactionReceived)) == 1


def test_nodes_that_restart_in_turn_lose_no_text_in_silence(network):
    race = network()
    race.send(1, 2)
    race.send(2)
    race.nodes[1] = race.start(1)
    assert race.send(1) == [late(2, 2)]
    assert race.send(1) == [ACCEPTED], "the advice works"
    assert race.winners() == [1, 2, 1]


def test_texts_that_wait_for_a_search_get_their_replies_at_once(network):
    race = network()
    for _ in range(2):
        race.send(1)
    busy = race.nodes[2]
    for number in range(SEARCHES_MAX):
        busy.is_fed(f"long race {number}")
    now = busy.now
    assert [busy.is_fed(T) for _ in range(4)] == [late(1, 1), late(1, 2), ACCEPTED, ACCEPTED]
    assert busy.now == now


def test_a_burst_above_the_limit_of_lookups_gets_the_right_replies(network):
    race = network()
    race.send(1)
    machine, race.track.serves = race.nodes[2], False
    texts = [T, *(f"text {number}" for number in range(2 * LOOKUPS_MAX)), T, T]
    peers = [begin(machine, text) for text in texts]
    assert len(questions(machine, Lookup)) == LOOKUPS_MAX
    race.track.serves = True
    race.track.carry()
    assert [machine.replies[peer] for peer in peers] == [late(1, 1), *[ACCEPTED] * len(texts[1:])]


def test_a_swapped_ledger_that_has_the_text_is_named_too(network):
    race = network()
    race.send(1, 2, text="before")
    race.track.entries[:] = [{"node": "Node9", "transaction_data": T}]
    assert race.send(1) == [late(9, 1)]
    assert race.send(1) == [ACCEPTED]


def test_a_text_whose_race_ends_before_a_new_node_has_read_the_ledger_gets_no_second_entry():
    race = LedgerServer()
    slow = race.away.node("Node4")
    peers = [begin(slow), begin(slow, "other")]
    race.send(1)
    race.away.connect(slow)
    assert [slow.replies[peer] for peer in peers] == [late(1, 1), ACCEPTED]
    assert [search.puzzle.prefix for search in slow.searches.values()] == [b"other"]


def test_a_node_that_has_just_restarted_waits_for_its_ledger_server():
    race = LedgerServer()
    race.send(2)
    machine = race.away.node("Node1")
    peer = begin(machine)
    machine.waits(LOOKUP_SECONDS - 0.1)
    race.away.connect(machine)
    assert machine.replies == {peer: late(2, 1)}


def test_a_lookup_that_is_lost_with_its_connection_is_repeated():
    race = LedgerServer()
    race.send(2)
    peer = begin(machine := race.nodes[1])
    machine.sent.clear()
    race.away.cut(min(race.away.numbers))
    race.away.connect(machine)
    assert machine.replies == {peer: late(2, 1)}


def test_only_the_first_text_waits_for_a_silent_ledger_and_none_gets_an_old_answer():
    race = SharedFile()
    race.send(2)
    machine, race.track.serves = race.nodes[1], False
    peers = [begin(machine, "other"), begin(machine)]
    machine.waits(LOOKUP_SECONDS - 0.1)
    assert machine.replies == {}
    machine.waits(0.2)
    peers.append(begin(machine, "third"))
    race.track._serve(machine, machine.asked.popleft())
    peers.append(begin(machine))
    assert [machine.replies[peer] for peer in peers] == [ACCEPTED] * 4
    unchecked = [fact.text for fact in machine.told(facts.TransactionUnchecked)]
    assert unchecked == ["other", T, "third", T]
    race.track.serves = True
    race.send(3, text="late")
    assert machine.is_fed("late").startswith(TOO_LATE)


def test_each_answer_of_a_slow_ledger_renews_the_wait():
    race = SharedFile()
    race.send(2)
    machine, race.track.serves = race.nodes[1], False
    peers = [begin(machine, "other"), begin(machine)]
    for lookup in [*machine.asked]:
        machine.waits(LOOKUP_SECONDS - 1)
        race.track._serve(machine, lookup)
    assert [machine.replies[peer] for peer in peers] == [ACCEPTED, late(2, 1)]


def test_a_ledger_server_disconnects_a_node_with_too_many_lookups():
    race = LedgerServer()
    keeper, number = race.away.keeper, min(race.away.numbers)
    lookup = Lookup(0, "", 0, 1, key_of(T))
    for _ in range(LOOKUPS_MAX + 11):
        keeper.happens(Received(number, lookup))
    assert keeper.closed[number] == f"more than {LOOKUPS_MAX} lookups at once"
    assert [*keeper.asked].count(Asked(number, lookup)) == LOOKUPS_MAX
