"""Clocks that are hours apart: the peers say so at once, and nothing is lost when one is set."""

from __future__ import annotations

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import LOCAL, Clock, Effect, Received, Search, Searched, Send
from nonsuch.work.target import Target
from tests.networks.peer.pair import UNIX, Net

HOUR = 3600.0
TARGET = Target.from_work(2)


class Class(Net):
    """Peers of which each knows all that came before it."""

    def __init__(self, *names: str, **ahead_hours: float) -> None:
        super().__init__()
        for place, name in enumerate(names):
            known = names[:place]
            self.add(name, PeerSettings(name=name, target=TARGET, neighbours=known))
            self.set_clock(name, ahead_hours.get(name, 0.0))
        for place, name in enumerate(names):
            for other in names[:place]:
                self.connect(name, other)
        self.waits(1)

    def set_clock(self, name: str, ahead_hours: float = 0.0) -> None:
        """Set a clock, right or wrong."""
        self.happens(name, Received(LOCAL, Clock(UNIX + self.now + ahead_hours * HOUR)))

    def advice(self, name: str) -> list[tuple[str, str]]:
        """Whose clock a peer calls wrong, and what it says about that."""
        differ = self.told(name, facts.ClocksDiffer)
        return [(each.peer, each.advice) for each in differ if isinstance(each, facts.ClocksDiffer)]

    def search(self, name: str) -> Search | None:
        return next(iter(self.machines[name].searches.values()), None)

    def mine(self, name: str) -> None:
        """Let a peer find all blocks that it can."""
        while (search := self.search(name)) is not None:
            puzzle = search.puzzle
            nonce = next(n for n in search.nonces if TARGET.admits(puzzle.prove(n).rank))
            self.happens(name, Searched(search.task, nonce + 1, (nonce,)))
            self.settle()

    def submit(self, name: str, count: int = 1, text: str = "hello") -> messages.Verdict:
        """A client on the peer's machine sends transactions. Returns the last verdict."""
        effects: list[Effect] = []
        for number in range(count):
            request = messages.SubmitTransaction("abcd1234", f"{text} {number}")
            effects += self.happens(name, Received(LOCAL, request))
            self.settle()
            self.mine(name)
        verdicts = [each.message for each in effects if isinstance(each, Send) and not each.peer]
        assert isinstance(verdicts[-1], messages.Verdict)
        return verdicts[-1]

    def height(self, name: str) -> int:
        return self.machines[name].core.ledger.tip.height


def said(peer: Peer) -> list[str]:
    """What was said in a peer's chain."""
    tree = peer.ledger.tree
    blocks = (tree.best(height).block for height in range(tree.height + 1))
    return [each.content for block in blocks for each in block.transactions]


def test_every_screen_names_the_one_wrong_clock() -> None:
    net = Class("a", "b", "c", "d", c=3)
    assert net.advice("c") == [
        (
            "this peer",
            "the clock of this machine is 3 h 0 min ahead of most others': set it, or blocks are"
            " refused",
        )
    ]
    for name, place in (("a", "c:1"), ("b", "c:1"), ("d", "c")):
        (who, advice) = net.advice(name)[-1]
        assert who == f"c at {place}"
        assert advice.startswith("the clock there is 3 h 0 min ahead of most others': set it")


def test_with_two_clocks_it_is_unknown_which_is_wrong() -> None:
    net = Class("a", "b", b=-2)
    for name in "ab":
        ((_, advice),) = net.advice(name)
        assert "the clocks there and here are 2 h 0 min apart: set the wrong one" in advice


def test_clocks_that_differ_little_are_no_news() -> None:
    net = Class("a", "b", "c", c=0.4)
    net.waits(60)
    assert [fact for _, fact in net.facts if isinstance(fact, facts.ClocksDiffer)] == []
    assert net.submit("c") == messages.Verdict(True)


def test_a_wrong_clock_is_named_again_every_ten_minutes_until_it_is_set() -> None:
    net = Class("a", "b", "c", c=-3)
    net.waits(3600)
    assert 5 <= len(net.advice("c")) <= 7
    net.set_clock("c")
    net.waits(60)
    assert len(net.told("c", facts.ClocksAgree)) == len(net.told("a", facts.ClocksAgree)) == 1
    count = len(net.advice("c"))
    net.waits(3600)
    assert len(net.advice("c")) == count


def test_a_client_is_warned_that_others_refuse_the_block_of_its_transaction() -> None:
    net = Class("a", "b", "c", c=3)
    verdict = net.submit("c")
    assert verdict.accepted
    assert "the clock of this peer is 3 h 0 min ahead of most others'" in verdict.reason
    assert net.submit("a") == messages.Verdict(True)
    net.set_clock("c")
    net.waits(15)
    assert net.submit("c", text="later") == messages.Verdict(True)


def test_a_client_that_mines_for_a_peer_with_a_wrong_clock_is_warned_too() -> None:
    net = Class("a", "b", "c", c=3)
    for number in range(5):
        request = messages.SubmitTransaction("abcd1234", f"number {number}")
        net.happens("c", Received(LOCAL, request))
    search = net.search("c")
    assert search is not None
    prove = search.puzzle.prove
    nonce = next(each for each in range(10_000) if TARGET.admits(prove(each).rank))
    asked = net.happens("c", Received(LOCAL, messages.AskTemplate()))
    (template,) = (each.message for each in asked if isinstance(each, Send) and not each.peer)
    assert isinstance(template, messages.Template)
    offered = net.happens("c", Received(LOCAL, messages.OfferProof(template.number, nonce)))
    (reward,) = (each.message for each in offered if isinstance(each, Send) and not each.peer)
    assert isinstance(reward, messages.Reward)
    assert reward.accepted
    assert "3 h 0 min ahead of most others'" in reward.reason


def test_what_was_mined_alone_with_a_wrong_clock_reaches_the_chain_when_it_is_set() -> None:
    net = Class("a", "b", "c", c=3)
    net.submit("c", 20, "alone")
    net.submit("a", 5, "together")
    assert (net.height("a"), net.height("c")) == (1, 4), "each has a chain of its own"
    net.waits(60)
    assert net.height("b") == 1
    net.set_clock("c")
    net.waits(60)
    net.check()
    assert said(net.machines["c"].core) == [f"together {number}" for number in range(5)]
    net.mine("c")
    everything = said(net.machines["b"].core)
    assert everything[5:] == [f"alone {number}" for number in range(20)]


def test_liars_with_many_connections_cannot_make_a_right_clock_wrong() -> None:
    """Only configured neighbours have a say, if there are any."""
    net = Class("a", "b")
    liars = [f"liar {number}" for number in range(5)]
    for name in liars:
        net.add(name, PeerSettings(name=name, target=TARGET, neighbours=("b",)))
        net.set_clock(name, -3)
        net.connect(name, "b")
    net.waits(60)
    assert {who for who, _ in net.advice("b")} & {"this peer"} == set()
    assert net.submit("b") == messages.Verdict(True)
