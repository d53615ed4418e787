"""A peer says when its answers may mislead, and waits only for work that it was shown."""

from __future__ import annotations

from functools import partial

import pytest
from msgspec.structs import replace

from nonsuch.chain.facts import PoolSearching, WaitingForPool
from nonsuch.errors import TransactionFailed
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.cli import wallet
from nonsuch.networks.peer.cli.requests import format_answer
from nonsuch.networks.peer.clients.client_session import failure_advice
from nonsuch.networks.peer.coins.payment import Transfer
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.server.health import ALONE, AWAITS_HEADERS, COMPARING, RECENT_SECONDS
from nonsuch.networks.peer.server.propagation import work_bytes
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.statistics import IN_MINORITY
from nonsuch.node import LOCAL, Clock, Connected, Disconnected, Received, Receiving, Stopping, Tick
from nonsuch.sim.world import World
from tests.networks.peer.coins import ALICE, BOB, FUNDED, GENESIS, Desk, pay, settings
from tests.networks.peer.pair import UNIX, Net
from tests.networks.peer.test_discovery import Star
from tests.networks.peer.test_held_payments import Session, done

AHEAD = FUNDED.mine(pay(ALICE, BOB, 1)).grow(199)


class Downloader(Desk):
    """A miner with this chain. The test plays another peer."""

    checks = False

    def __init__(self, chain=FUNDED):
        super().__init__(chain, mines=True)
        self.calls = 0

    def is_shown(self, chain, start=1, stop=None):
        self.calls += 1
        self.happens(Connected(self.calls, "10.0.0.1:5", "nonsuch"))
        self.hears(messages.Hello("peer", GENESIS.id, b"other", rule=messages.COIN_RULE))
        work = work_bytes(chain.end.work)
        self.hears(messages.Heartbeat(len(chain.blocks), work, chain.tip.id, 0, bytes(32)))
        if start is not None:
            self.hears(messages.Headers(tuple(one.header_data for one in chain.blocks[start:stop])))

    def gets(self, blocks):
        self.hears(messages.Blocks(tuple(block.form for block in blocks)))

    def hears(self, message):
        self.happens(Received(self.calls, message))

    @property
    def waiting_parts(self):
        """Whether payments wait, and whether mining does."""
        return self.ask(messages.AskAccount(ALICE.key)).is_behind, not self.searches


def health(desk):
    return desk.core.statistics(desk.now).health


def logged(bench):
    kinds = facts.HealthWarning | facts.HealthRestored
    return [getattr(fact, "advice", "").partition(":")[0] for fact in bench.told(kinds)]


def test_payments_and_mining_wait_for_a_download():
    desk = Downloader()
    desk.is_shown(AHEAD)
    assert desk.waiting_parts == (True, True)
    assert "is behind: it lacks about 200 blocks" in desk.refusal(pay(ALICE, BOB, 10))
    assert "downloading" in desk.ask(messages.AskTemplate()).reason
    session, starts = Session(desk), [1, 65, 129, 193]

    async def pause():
        desk.waits(8)
        desk.gets(AHEAD.blocks[(start := starts.pop(0)) : start + 64])

    session.pause = pause
    status = done(session.pay(ALICE, Transfer(ALICE.key, BOB.key, 10)))
    assert (starts, session.signed.sequence, len(session.warnings)) == ([], 1, 1)
    assert (desk.states(status.payment), desk.waiting_parts) == (["waiting"], (False, False))
    desk.waits(3)
    assert logged(desk) == ["this peer is behind", ""]


def test_a_wait_does_not_count_the_confirmations_of_a_peer_that_is_behind():
    desk, longer = Downloader(FUNDED.mine(data := pay(ALICE, BOB, 9))), AHEAD.blocks[1:65]
    desk.is_shown(AHEAD)
    session = Session(desk)

    async def pause():
        desk.gets(longer)
        desk.waits(40)

    session.pause = pause
    assert session.follows(data, 1).state == "replaced"


def test_they_also_wait_between_two_rounds_of_headers(monkeypatch):
    monkeypatch.setattr(messages, "HEADERS_MAX", 128)
    desk = Downloader()
    desk.is_shown(AHEAD, 1, 129)
    for start in 1, 65:
        desk.gets(AHEAD.blocks[start : start + 64])
    assert (desk.ledger.tip.height, desk.waiting_parts) == (129, (True, True))


def test_a_claim_stops_nothing_and_a_short_lead_stops_no_miner(monkeypatch):
    desk = Downloader()
    desk.is_shown(AHEAD, None)
    assert (desk.waiting_parts, health(desk)) == ((False, False), "")
    monkeypatch.setattr(messages, "HEADERS_MAX", 200)
    desk = Downloader(ours := FUNDED.grow(194))
    desk.is_shown(ours.grow(6))  # Blocks that the peer has fill the message.
    assert desk.waiting_parts == (True, False)


def test_withheld_blocks_cost_one_short_wait_even_if_their_headers_come_again():
    desk = Downloader()
    desk.is_shown(AHEAD, 1, 100)
    desk.waits(11.5)
    assert desk.waiting_parts == (False, False)
    assert "use another peer" in health(desk)
    desk.waits(30)
    desk.is_shown(AHEAD)
    assert desk.waiting_parts == (False, False)


def test_blocks_that_come_one_by_one_stop_a_miner_for_half_of_their_intervals():
    desk, paused = Downloader(), 0
    desk.is_shown(AHEAD)
    for block in AHEAD.blocks[1:21]:
        desk.gets([block])
        for _ in range(9):
            desk.waits(1)
            paused += not desk.searches
    assert 80 <= paused <= 10 + 20 * 5


def test_a_peer_is_alone_if_it_hears_none_of_its_neighbours():
    net = Net()
    for name, neighbours in ("A", ("B",)), ("B", ()):
        net.add(name, settings(neighbours=neighbours))
    net.happens("A", Disconnected(0, "connection refused", "B"))
    net.waits(7.1)
    assert (logged(net.machines["A"]), logged(net.machines["B"])) == (["this peer is alone"], [])
    net.connect("A", "B")
    net.waits(20)
    net.edit = lambda *_: []  # The link is cut, but stays open.
    net.waits(22)
    assert logged(net.machines["A"]) == ["this peer is alone", "", "this peer is alone"]
    assert logged(net.machines["B"]) == ["this peer is alone"]
    assert net.machines["A"].core.peers()


def test_a_peer_that_was_only_called_expects_peers_until_it_is_stopped_after_a_run_alone():
    desk = Downloader()
    desk.restart()
    assert health(desk) == ""
    desk.is_shown(FUNDED, None)
    desk.happens(Disconnected(desk.calls, "it hung up"))
    assert "is alone" in health(desk)
    for end in Stopping(), Tick():  # The second is a crash.
        desk.happens(end)
        desk.restart()
        assert (desk.waiting_parts[0], health(desk)) == (True, COMPARING)
        desk.waits(16)
        assert (desk.waiting_parts[0], health(desk)) == (False, ALONE)
    desk.happens(Stopping())
    desk.restart()
    assert (desk.waiting_parts[0], health(desk)) == (False, "")


def test_after_a_start_wallets_wait_until_each_neighbour_is_compared_or_unreachable():
    net, richer = Net(), FUNDED.mine(miner=BOB)
    for name, chain in ("B", FUNDED), ("C", richer):
        net.add(name, settings(), *chain.records)
    peer = net.add("A", settings(neighbours=("B", "C", "D")), *FUNDED.records)

    def account():
        return peer.requests.answer(messages.AskAccount(BOB.key), "local", may_stop=False)

    net.happens("A", Disconnected(0, "connection refused", "D"))
    net.connect("A", "B")
    net.settle()
    net.edit = lambda _, send: [] if isinstance(send.message, messages.Headers) else [send]
    assert (account().is_behind, account().health) == (True, COMPARING)
    net.connect("A", "C")
    net.settle()
    assert (account().is_behind, account().health) == (True, COMPARING)
    net.happens("A", Received(2, messages.Headers((richer.tip.header_data,))))
    net.settle()
    assert (account().is_behind, account().health, account().balance) == (False, "", 50)


def test_a_large_claim_of_a_neighbour_causes_a_warning_until_its_first_lapse():
    net = Net()
    for name, neighbours in ("A", ("B",)), ("B", ()):
        net.add(name, settings(neighbours=neighbours), *FUNDED.records)
    net.connect("A", "B")
    net.waits(20)
    net.edit = lambda _, send: [] if isinstance(send.message, messages.Headers) else [send]
    for block in AHEAD.blocks[1:9]:
        net.machines["B"].core._propagation.take_block(block, None, announces=False)
    net.waits(6)
    assert health(net.machines["A"]) == AWAITS_HEADERS
    assert not net.machines["A"].core._health.is_behind
    net.waits(15)
    assert health(net.machines["A"]) == ""


def test_headers_that_come_slowly_stop_wallets_only_after_a_start_and_for_two_minutes():
    desk = Downloader()
    desk.is_shown(FUNDED, None)
    desk.restart()
    desk.is_shown(AHEAD, None)
    waits = []
    for _ in range(150):
        desk.waits(1)
        desk.happens(Receiving(desk.calls))
        waits.append(desk.waiting_parts[0])
    assert (waits.index(False), any(waits[121:]), health(desk)) == (119, False, AWAITS_HEADERS)
    with pytest.raises(TransactionFailed, match="this peer warns, so try again later"):
        done(Session(desk).pay(BOB, Transfer(BOB.key, ALICE.key, 1)))
    desk.happens(Disconnected(desk.calls, "it hung up"))
    desk.is_shown(AHEAD, None)
    assert (desk.waiting_parts[0], "behind" in health(desk)) == (False, False)


def test_a_wallet_that_waits_hears_of_a_cut_link_within_three_seconds():
    net = Net()
    for name, neighbours in ("A", ("B",)), ("B", ()):
        net.add(name, settings(neighbours=neighbours))
    net.connect("A", "B")

    def warnings_of_a_wait():
        for _ in range(12):
            net.waits(0.25)
            net.happens("A", Received(LOCAL, messages.AskPayment(ALICE.key)))
            sends = (one for one in net.machines["A"].effects if getattr(one, "peer", -9) == LOCAL)
            yield [*sends][-1].message

    assert not any(status.health for _ in range(4) for status in warnings_of_a_wait())
    net.edit = lambda *_: []
    *_, status = warnings_of_a_wait()
    assert "is alone" in status.health
    assert "ask another" in failure_advice(status)


def test_each_answer_has_the_same_sentence():
    desk = Desk(FUNDED, neighbours=("B",))
    questions = messages.AskAccount, messages.AskPayment, messages.AskTransaction
    assert {desk.ask(kind(ALICE.key)).health for kind in questions} == {health(desk)} != {""}
    assert format_answer(desk.ask(messages.AskStatus())).endswith(f"warning: {health(desk)}")
    desk.accepts(pay(ALICE, BOB, 1))


def test_an_outvoted_clock_is_named():
    net = Net()
    for name, neighbours in ("A", ("B", "C")), ("B", ()), ("C", ()):
        net.add(name, settings(neighbours=neighbours))
    net.happens("A", Received(LOCAL, Clock(UNIX + 100)))
    for name in "BC":
        net.connect("A", name)
    net.waits(12)
    assert "the clock of this peer is 100 s ahead" in health(net.machines["A"])
    assert len(logged(net.machines["A"])) == 1


def test_a_warning_about_clocks_leaves_with_the_wrong_clock():
    net = Net()
    for name, neighbours in ("A", ()), ("B", ("A",)):
        net.add(name, settings(neighbours=neighbours))
    net.happens("B", Received(LOCAL, Clock(UNIX + 3600)))
    net.connect("B", "A")
    net.waits(2)
    assert "1 h 0 min apart" in health(net.machines["A"])
    net._close(("B", 1), "stopped")
    net.waits(2)
    assert (health(net.machines["A"]), net.told("A", facts.ClocksAgree)) == ("", [])


def test_a_miner_whose_tip_is_ahead_of_its_clock_says_so():
    desk = Desk(FUNDED.mine(timestamp=int(UNIX)), mines=True)
    desk.happens(Received(LOCAL, Clock(UNIX - 3 * 3600)))
    desk.waits(6)
    assert "its tip is 3 h 0 min ahead of its clock; set the clock" in health(desk)
    assert logged(desk) == ["this peer is not mining, and takes no new blocks"]


@pytest.mark.parametrize(
    ("changed", "words"),
    [({"mines": True}, "far too hard"), ({"mines": True, "pay_to": ""}, "--pay-to")],
)
def test_twelve_intervals_without_a_block_cause_one_warning(changed, words):
    desk = Desk(FUNDED, **changed)  # Its tip is old, as after a weekend.
    desk.waits(119)
    assert health(desk) == ""
    desk.waits(200)
    assert words in health(desk)
    desk.takes(FUNDED.mine())
    desk.waits(6)
    assert [bool(text) for text in logged(desk)] == [True, False]
    plain = Desk(coins=False)
    plain.waits(200)
    assert health(plain) == ""


def test_the_target_is_blamed_only_for_a_long_search():
    desk = Desk(FUNDED, mines=True)
    desk.happens(Received(LOCAL, WaitingForPool("the pool has no miners" + "!" * 999)))
    desk.waits(200)
    assert "is waiting for its pool (the pool has no miners!" in health(desk)
    assert len(health(desk)) <= messages.REASON_MAX
    desk.happens(Received(LOCAL, PoolSearching("pool:1")))
    for pause_seconds in 0, 500:
        desk.now += pause_seconds
        desk.happens(Tick())
        desk.waits(110)
        assert health(desk) == ""
        desk.waits(20)
        assert "far too hard" in health(desk)


@pytest.mark.parametrize(
    ("pay_to", "words"), [({}, "is waiting for its pool"), ({"pay_to": ""}, "is not mining")]
)
def test_a_pause_does_not_hide_that_nobody_mines(pay_to, words):
    desk = Desk(FUNDED, mines=True, **pay_to)
    desk.happens(Received(LOCAL, WaitingForPool("the pool has no miners")))
    desk.waits(100)
    desk.now += 15  # As after Ctrl-Z.
    desk.happens(Tick())
    assert health(desk) == ""
    desk.waits(10)
    assert words in health(desk)


@pytest.mark.parametrize("centre_discovers", [True, False])
def test_peers_that_cannot_be_called_back_say_so(centre_discovers):
    world, names = World(0), [f"10.0.0.{number}:6000" for number in (1, 2, 3)]
    for name in names:
        is_centre = name == names[0]
        chosen = PeerSettings(
            name, () if is_centre else (names[0],), discover=centre_discovers or not is_centre,
            address=name,
        )  # fmt: skip
        peer = partial(Peer, chosen, world.new_rng(), UNIX)
        world.add(name, peer, listens=is_centre, dials={other: other for other in names})
    world.run(60)
    warned = [
        (name, fact) for _, name, fact in world.facts if isinstance(fact, facts.HealthWarning)
    ]
    assert sorted(name for name, _ in warned) == names[1:]
    assert all("seems unreachable" in fact.advice for _, fact in warned)


@pytest.mark.parametrize("without", [(), (0,), (0, 3, 4)])
def test_peers_that_can_be_called_back_do_not(without):
    star = Star(5, without=without)
    star.wait(100)
    assert not any(star.peer(name)._discovery.is_unreachable for name in star.names)


def five_neighbours():
    net, others = Net(), "BCDEF"
    net.add("A", settings(neighbours=(*others,)), *FUNDED.records)
    for name in others:
        net.add(name, settings(), *FUNDED.records)
        net.connect("A", name)
    net.waits(10)
    return net


def test_a_peer_warns_while_most_of_its_recent_peers_are_silent():
    net = five_neighbours()
    peer = net.machines["A"]
    net.edit = lambda sender, send: [] if sender in "EF" else [send]
    net.waits(40)
    assert health(peer) == ""
    net.edit = lambda sender, send: [] if sender in "DEF" else [send]
    for _ in range(4):  # A wallet that waits learns it before the heartbeats are missed.
        net.happens("A", Received(LOCAL, messages.AskAccount(BOB.key)))
        net.waits(1)
    assert "hears only 2 of its 5 recent peers" in health(peer)
    net.waits(RECENT_SECONDS)
    assert logged(peer) == [IN_MINORITY]
    net.edit = lambda _, send: [send]
    net.connect("A", "D")
    net.waits(10)
    assert IN_MINORITY not in health(peer)


def test_peers_that_have_left_are_forgotten(monkeypatch):
    monkeypatch.setattr("nonsuch.networks.peer.server.health.MINORITY_SECONDS_MAX", 100.0)
    net = five_neighbours()
    net.edit = lambda sender, send: [] if sender in "CDEF" else [send]
    for is_warning in True, False:
        net.waits(60)
        assert health(net.machines["A"]).startswith(IN_MINORITY) == is_warning


def test_a_wallet_shows_a_doubt_beside_the_confirmations(capsys):
    status = messages.PaymentStatus("confirmed", height=7, confirmations=6)
    session = wallet._Session("6000", json=False)
    for warning in "", f"{IN_MINORITY}: it hears", ALONE, COMPARING:
        session._show(replace(status, health=warning))
    doubts = "", ", but this peer may be in a minority", ", but this peer is alone", ""
    lines = [f"6 confirmations, in block 7{doubt}" for doubt in doubts]
    assert capsys.readouterr().out.splitlines() == lines
