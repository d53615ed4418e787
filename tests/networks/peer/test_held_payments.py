"""A payment waits until it or a rival is confirmed: what the peer and the wallet do for that."""

from __future__ import annotations

import pickle
import random

import msgspec
import pytest

from nonsuch import Wallet
from nonsuch.errors import LocalError, TransactionFailed
from nonsuch.networks.peer import facts, messages, records
from nonsuch.networks.peer.block import key_of
from nonsuch.networks.peer.clients import client_session
from nonsuch.networks.peer.clients.client_session import ClientSession
from nonsuch.networks.peer.clients.long_ids import long_id, read_id
from nonsuch.networks.peer.coins import accounts, held_payments
from nonsuch.networks.peer.coins.payment import Payment, Transfer
from nonsuch.networks.peer.coins.payment_output import state_text
from nonsuch.node import LOCAL, Received
from tests.networks.peer.coins import ALICE, BOB, CAROL, FUNDED, Chain, Desk, pay, settings
from tests.networks.peer.pair import Net
from tests.networks.peer.test_coin_sync import sent

TO_BOB, TO_CAROL, CANCEL = pay(ALICE, BOB, 30), pay(ALICE, CAROL, 40), pay(ALICE, ALICE, 1)
ONWARD = pay(BOB, CAROL, 30)
POOR = Chain().grow(3)
"""More work than `FUNDED` and one block, and Alice has nothing."""


def mined(desk, chain):
    """The chain with the peer's next block, which the peer takes."""
    desk.takes(chain := chain.mine(*desk.ledger.rule.mempool.queues.best(250_000)))
    return chain


def listed(desk, wallet):
    return [status.payment for status in desk.ask(messages.AskAccount(wallet.key)).payments]


# The peer.


@pytest.mark.parametrize("restarts", [False, True])
def test_a_payment_of_fresh_coins_returns_after_the_one_that_brings_them(restarts):
    desk, chain = Desk(FUNDED.mine(TO_BOB).mine(ONWARD)), FUNDED.grow(3)
    desk.takes(chain)
    if restarts:
        desk.restart()
    assert desk.states(TO_BOB, ONWARD) == ["waiting", "dropped"]
    assert (listed(desk, BOB), listed(desk, CAROL)) == ([TO_BOB, ONWARD], [ONWARD])
    chain = mined(desk, chain)
    assert [fact.key for fact in desk.told(facts.PaymentReturned)] == [key_of(ONWARD).hex()]
    assert records.TransactionPooled(ONWARD) in desk.disk.read()
    mined(desk, chain)
    assert (desk.balances(CAROL), desk.ledger.rule.mempool.held.by_payer) == ([30], {})
    assert all(isinstance(record, records.BlockKept) for record in desk.disk.read())


def test_a_reward_brings_back_as_many_payments_as_it_covers():
    payments = [pay(ALICE, BOB, 20, sequence) for sequence in range(4)]
    desk = Desk(FUNDED.mine(miner=ALICE))
    desk.accepts(*payments)
    desk.takes(POOR.mine(miner=ALICE))
    assert desk.states(*payments) == ["waiting"] * 2 + ["dropped"] * 2


def test_a_replaced_payment_counts_its_rivals_confirmations_and_returns_without_it(monkeypatch):
    funded = FUNDED.mine(miner=CAROL).mine(pay(CAROL, ALICE, 1))
    onward = pay(BOB, ALICE, 30)
    desk = Desk(funded.mine(TO_BOB))
    desk.accepts(ONWARD)
    chain = funded.mine(TO_BOB).mine(onward)
    desk.takes(chain.mine(pay(ALICE, BOB, 2, 1)).mine(pay(BOB, CAROL, 1, 1)))
    assert (desk.status(ONWARD).rival_confirmations, desk.status(ONWARD).confirmations) == (3, 0)
    monkeypatch.setattr(accounts, "SEARCHED_MAX", 1)
    assert desk.status(ONWARD).rival_confirmations == 2
    # Alice's payment to Carol has a rival that the new branch no longer covers.
    desk = Desk(FUNDED.mine(miner=ALICE))
    desk.accepts(TO_CAROL)
    desk.takes(FUNDED.mine(miner=ALICE).mine(large := pay(ALICE, BOB, 100)))
    desk.takes(FUNDED.grow(3))
    assert desk.states(TO_CAROL, large) == ["waiting", "dropped"]


def test_the_bytes_of_an_unknown_payment_find_its_rival():
    desk = Desk(FUNDED.mine(TO_BOB).mine())
    shown = {TO_CAROL: "replaced", TO_BOB: "confirmed", ONWARD: "unknown", b"short": "unknown"}
    for data, state in shown.items():
        assert desk.ask(messages.AskPayment(key_of(data), data)).state == state
    assert desk.ask(messages.AskPayment(bytes(32), TO_CAROL)).state == "unknown"


def test_a_client_cannot_take_the_number_of_a_held_payment_but_can_cancel_it():
    desk, chain = Desk(FUNDED.mine(TO_BOB)), POOR.mine(miner=CAROL).mine(pay(CAROL, ALICE, 5))
    desk.takes(chain)
    refusal = desk.refusal(pay(ALICE, CAROL, 2))
    assert key_of(TO_BOB).hex() in refusal
    assert "can spend 5 coins" in refusal
    assert "30 as soon as it fits, so do not repeat it" in refusal
    assert "wallet cancel" in refusal
    desk.accepts(CANCEL)
    desk.takes(mined(desk, chain).mine(miner=ALICE))
    assert (desk.states(TO_BOB), desk.balances(BOB)) == (["replaced"], [0])


def test_a_payer_without_coins_cancels_at_all_peers_that_hold_the_payment():
    net, stored = Net(), (*POOR.records, records.PaymentDropped(TO_BOB))
    net.add("A", settings(neighbours=("B",)), *stored)
    other = net.add("B", settings(), *stored)
    net.connect("A", "B")
    net.settle()
    second = pay(ALICE, ALICE, 1, note="again")
    for data in CANCEL, second:
        net.happens("A", Received(LOCAL, messages.SubmitPayment(data)))
    assert "is held already" in net.told("A", facts.TransactionRefused)[0].reason
    net.settle()
    net.happens("B", Received(1, messages.AnnounceBlock(POOR.mine(miner=ALICE).tip.form)))
    assert [*other.ledger.waiting] == [CANCEL]
    assert records.PaymentDropped(CANCEL, 3) in net.machines["A"].disk.read()
    assert "can spend 0 coins" in Desk(POOR).refusal(CANCEL)


@pytest.mark.parametrize("restarts", [False, True])
def test_held_payments_are_listed_by_their_age(restarts):
    old, new = pay(CAROL, BOB, 1), pay(CAROL, BOB, 2, 1)
    common, held = Chain().mine(miner=CAROL).mine(old), [pay(ALICE, BOB, 1, at) for at in range(20)]
    desk = Desk(common.mine(miner=ALICE).mine(*held[:10]), chain := common.grow(3))
    assert listed(desk, BOB) == [*held[9::-1], old]
    desk = Desk(common.mine(miner=ALICE).mine(*held), chain, chain := chain.mine(new))
    desk.accepts(newest := pay(CAROL, BOB, 3, 2))
    if restarts:
        desk.restart()
    assert listed(desk, BOB) == [newest, new, *held[:1:-1]]


def test_a_held_payment_of_an_earlier_release_is_listed_last():
    record = records.decode_record(msgspec.msgpack.encode([4, ONWARD]))
    net = Net()
    peer = net.add("A", settings(), *FUNDED.mine(TO_CAROL).records, record)
    account = peer.ledger.rule.answer(messages.AskAccount(CAROL.key))
    assert [status.payment for status in account.payments] == [TO_CAROL, ONWARD]


def test_a_held_payment_waits_as_soon_as_the_one_before_it_does():
    second, desk = pay(ALICE, CAROL, 5, 1), Desk(FUNDED)
    desk.accepts(TO_BOB, second)
    desk.takes(POOR.mine(miner=BOB).mine(pay(BOB, ALICE, 9)))
    advice = f"1 later payment may then be paid, so first cancel {key_of(second).hex()}"
    assert desk.refusal(pay(ALICE, BOB, 2)).endswith(advice)
    desk.accepts(CANCEL)
    assert desk.states(TO_BOB, CANCEL, second) == ["dropped", "waiting", "waiting"]


def away_and_back(chain, payments, cancellations, newer=None):
    """A and B hold the payments. A gets their cancellations, and only then meets B."""
    net, held = Net(), [*map(records.PaymentDropped, payments)]
    net.add("A", settings(), *chain.records, *held)
    other = net.add("B", settings(neighbours=("A",)), *chain.records, *held)
    for data in reversed(cancellations):
        net.happens("A", Received(LOCAL, messages.SubmitPayment(data)))
    if newer:
        net.machines["A"].core._propagation.take_block(newer, None)
    net.connect("B", "A")
    net.settle()
    return net, other.ledger


@pytest.mark.parametrize("count", [1, 2 * messages.TRANSACTIONS_MAX + 1])
def test_a_peer_that_was_away_asks_for_cancellations_until_it_has_them(count):
    payments, ends = ([pay(ALICE, to, 1, at) for at in range(count)] for to in (BOB, ALICE))
    net, ledger = away_and_back(POOR, payments, ends)
    assert ledger.rule.mempool.held.by_id.keys() == {*map(key_of, payments + ends)}
    asked = len(sent(net, "B", messages.AskTransactions))
    net.waits(60)
    assert len(sent(net, "B", messages.AskTransactions)) == asked


def test_each_held_payment_gets_its_turn_to_be_asked_for(monkeypatch):
    monkeypatch.setattr(messages, "HELD_NUMBERS_MAX", 2)
    payments, end = [pay(ALICE, BOB, 1, at) for at in range(9)], pay(ALICE, ALICE, 1, 8)
    net, ledger = away_and_back(POOR, payments, [end])
    net.waits(120)
    assert key_of(end) in ledger.rule.mempool.held.by_id


def test_a_peer_that_was_away_gets_a_cancellation_before_the_coins():
    _, ledger = away_and_back(POOR, [TO_BOB], [CANCEL], POOR.mine(miner=ALICE).tip)
    assert (ledger.tip.height, [*ledger.waiting]) == (4, [CANCEL])


def test_one_message_cancels_a_payment_that_would_fit_after_its_first_part():
    chain, ends = POOR.mine(miner=BOB).mine(pay(BOB, ALICE, 9)), [CANCEL, pay(ALICE, ALICE, 1, 1)]
    _, ledger = away_and_back(chain, [TO_BOB, pay(ALICE, CAROL, 5, 1)], ends)
    assert [*ledger.waiting] == ends


def test_a_relayed_payment_does_not_overtake_its_held_cancellation():
    chain, second = POOR.mine(miner=BOB).mine(pay(BOB, ALICE, 9)), pay(ALICE, CAROL, 5, 1)
    net, ledger = away_and_back(chain, [TO_BOB, second], [end := pay(ALICE, ALICE, 1, 1)])
    net.happens("B", Received(1, messages.Transactions((CANCEL, second))))
    assert [*ledger.waiting] == [CANCEL, end]


def test_a_cancellation_that_lacks_room_is_held_in_front_of_its_payment():
    chain = FUNDED.mine(miner=BOB)
    desk, flood = Desk(chain, waiting_max=5), [pay(ALICE, BOB, 2, at) for at in range(5)]
    desk.accepts(*flood, pay(BOB, CAROL, 1), end := pay(ALICE, ALICE, 1, 4))
    desk.takes(chain.mine(flood[0]))
    assert desk.states(flood[4], end) == ["dropped", "waiting"]


def test_a_full_mempool_takes_room_from_the_longest_queue_and_loses_nothing():
    chain = FUNDED.mine(miner=BOB).mine(miner=CAROL)
    desk, flood = Desk(chain, waiting_max=6), [pay(ALICE, ALICE, 2, at) for at in range(7)]
    bobs = [pay(BOB, CAROL, 1, at) for at in range(4)]
    desk.accepts(*flood[:6])
    assert "no room" in desk.refusal(flood[6])
    assert "signature" in desk.refusal(pay(BOB, CAROL, 1, signer=ALICE))
    assert not desk.ledger.rule.mempool.held.by_id
    desk.accepts(*bobs[:3])
    assert "no room" in desk.refusal(bobs[3])
    desk.accepts(pay(CAROL, BOB, 1))
    desk.restart()
    assert desk.states(*flood[:6]) == ["waiting"] * 2 + ["dropped"] * 4
    assert "no room" in desk.refusal(pay(ALICE, BOB, 1, 2))
    chain = chain.mine(*bobs[:3])  # This block has no payment of Alice.
    desk.takes(chain)
    assert desk.states(*flood[:6]) == ["waiting"] * 5 + ["dropped"]
    mined(desk, mined(desk, chain))
    assert desk.states(*flood[:6]) == ["confirmed"] * 6


def test_above_its_bound_a_peer_forgets_replaced_payments_and_then_the_longest_list(monkeypatch):
    monkeypatch.setattr(held_payments, "HELD_MAX", 3)
    common, rival = Chain().mine(miner=CAROL), pay(CAROL, BOB, 1)
    desk = Desk(common.mine(miner=ALICE).mine(miner=BOB))
    many, replaced = [pay(ALICE, BOB, 1, at) for at in range(3)], pay(CAROL, ALICE, 1)
    desk.accepts(replaced, *many, ONWARD)
    desk.takes(common.mine(rival).grow(2))
    for _ in range(2):
        states = desk.states(replaced, *many, ONWARD)
        assert states == ["unknown", "dropped", "dropped", "unknown", "dropped"]
        desk.restart()


@pytest.mark.parametrize("seed", range(5))
def test_after_random_forks_each_payment_that_a_block_could_take_waits(seed):
    rng, wallets, sent = random.Random(seed), (ALICE, BOB, CAROL), []
    desk, chains = Desk(waiting_max=5), [Chain()]
    for _ in range(30):
        for payer in rng.choices(wallets, k=3):
            account = desk.ask(messages.AskAccount(payer.key))
            amount = rng.randint(2, 2 + account.spendable)
            data = pay(payer, rng.choice(wallets), amount, account.sequence)
            sent += [data] * desk.ask(messages.SubmitPayment(data)).accepted
        tip = next(one for one in chains if one.end.header.id == desk.ledger.tip.block.id)
        parent = rng.choice([tip, *chains[-4:]])
        best = desk.ledger.rule.mempool.queues.best(400) if parent is tip else ()
        chains.append(parent.mine(*best, miner=rng.choice(wallets)))
        desk.takes(chains[-1])
        if rng.random() < 0.2:
            desk.restart()
        reasons = [desk.status(data) for data in sent]
        assert not [one for one in reasons if one.state == "unknown" or "is valid" in one.reason]
    assert desk.told(facts.PaymentReturned)


# The wallet.


class Session(ClientSession):
    """A wallet at a desk. Each pause does the next of the `steps`, and `edit` sees each answer."""

    def __init__(self, desk, *steps, edit=lambda _, answer: answer):
        super().__init__(random.Random(len(desk.effects)))
        self.desk, self.steps, self.edit, self.warnings, self.sent = desk, [*steps], edit, [], []

    async def ask(self, request, kind):
        self.is_repeated = False
        if isinstance(request, messages.SubmitPayment):
            self.sent.append(request.payment)
        return self.edit(request, self.desk.ask(request))

    async def pause(self):
        if step := self.steps.pop(0):
            self.desk.takes(step)

    def warn(self, text):
        self.warnings.append(text)

    def follows(self, data, confirmations, *, is_payer=True):
        request = messages.SubmitPayment(data) if is_payer else None
        return done(self.follow(key_of(data), request, confirmations, lambda _: None))


def done(work):
    with pytest.raises(StopIteration) as end:
        work.send(None)
    return end.value.value


def as_not_held(_, answer):
    if isinstance(answer, messages.PaymentStatus):
        return msgspec.structs.replace(answer, is_held=False)
    return answer


def test_a_rival_has_won_only_with_the_confirmations_that_the_caller_wants():
    rivalled = FUNDED.mine(TO_CAROL)
    later = rivalled.mine(pay(ALICE, BOB, 1, 1)), rivalled.mine(pay(ALICE, BOB, 1, 1)).mine()
    for steps, state in ((FUNDED.mine(TO_BOB).grow(2),), "confirmed"), (later, "replaced"):
        desk = Desk(FUNDED)
        desk.accepts(TO_BOB)
        session = Session(desk, rivalled, *steps)
        assert (session.follows(TO_BOB, 3).state, session.steps) == (state, [])


def test_a_payee_waits_for_a_payment_on_its_way_and_is_reminded(monkeypatch):
    monkeypatch.setattr(client_session, "REMIND_POLLS", 2)
    session = Session(Desk(FUNDED), None, None, FUNDED.mine(TO_BOB))
    assert session.follows(TO_BOB, 1, is_payer=False).state == "confirmed"
    [warning] = session.warnings
    assert warning.startswith("still waiting: unknown to this peer")


@pytest.mark.parametrize(("edit", "count"), [(None, 0), (as_not_held, 2)])
def test_a_wallet_repeats_a_payment_only_if_the_peer_does_not_hold_it(edit, count):
    steps = POOR.mine(miner=ALICE), POOR.mine(miner=ALICE).mine(TO_BOB)
    session = Session(Desk(FUNDED.mine(TO_BOB), POOR), None, *steps)
    session.edit = edit or session.edit
    assert session.follows(TO_BOB, 1).state == "confirmed"
    assert session.sent == [TO_BOB] * count


def overtaken_session(desk, count):
    """Another process takes the sequence number after each of the first `count` questions."""

    def edit(request, answer):
        if isinstance(request, messages.AskAccount) and answer.sequence < count:
            desk.accepts(pay(ALICE, CAROL, 2, answer.sequence))
        return answer

    return Session(desk, edit=edit)


def test_a_wallet_signs_again_after_a_definite_refusal(monkeypatch):
    session = overtaken_session(desk := Desk(FUNDED), 3)
    status = done(session.pay(ALICE, Transfer(ALICE.key, BOB.key, 5)))
    assert [Payment.of(data).sequence for data in session.sent] == [0, 1, 2, 3]
    assert desk.states(*session.sent) == ["unknown"] * 3 + [status.state]
    monkeypatch.setattr(client_session, "ATTEMPTS_MAX", 2)
    with pytest.raises(TransactionFailed, match="already has the sequence number 1"):
        done(overtaken_session(Desk(FUNDED), 9).pay(ALICE, Transfer(ALICE.key, BOB.key, 5)))


def test_a_wallet_never_signs_again_after_a_lost_answer():
    session = overtaken_session(desk := Desk(FUNDED), 1)
    overtake = session.edit

    def edit(request, answer):
        session.is_repeated = True
        return overtake(request, answer)

    session.edit = edit
    status = done(session.pay(ALICE, Transfer(ALICE.key, BOB.key, 5)))
    assert (status.state, session.sent) == ("dropped", [status.payment])
    session.steps = [FUNDED.mine(*desk.ledger.waiting)]
    assert session.follows(status.payment, 1).state == "replaced"


def test_a_wallet_cancels_only_held_payments_of_its_own():
    second, desk = pay(ALICE, CAROL, 5, 1), Desk(FUNDED)
    desk.accepts(TO_BOB, second)

    def fault(wallet, data):
        with pytest.raises(TransactionFailed) as error:
            done(Session(desk).cancel(wallet, key_of(data)))
        return str(error.value)

    assert "this one is waiting" in fault(ALICE, TO_BOB)
    assert "give its long id" in fault(ALICE, TO_CAROL)
    desk.takes(chain := POOR.mine(miner=BOB).mine(pay(BOB, ALICE, 1)))
    with pytest.raises(TransactionFailed, match=key_of(TO_BOB).hex()):
        done((session := Session(desk)).pay(ALICE, Transfer(ALICE.key, BOB.key, 1)))
    assert not session.sent
    assert "another wallet" in fault(BOB, TO_BOB)
    assert done(Session(desk).cancel(ALICE, key_of(second))).is_held
    assert "is held already" in fault(ALICE, second)
    assert done(Session(desk).cancel(ALICE, key_of(TO_BOB))).state == "waiting"
    assert "in the mempool already" in fault(ALICE, TO_BOB)
    desk.takes(chain := mined(desk, chain).mine(miner=ALICE))
    mined(desk, chain)
    assert desk.states(TO_BOB, second) == ["replaced"] * 2


def test_a_wallet_cancels_an_unknown_payment_by_its_bytes():
    desk, request = Desk(FUNDED), messages.SubmitPayment(TO_BOB)
    assert done(Session(desk).cancel(ALICE, key_of(TO_BOB), request)).state == "waiting"
    mined(desk, FUNDED)
    assert Session(desk).follows(TO_BOB, 1).state == "replaced"


@pytest.mark.parametrize("chain", [POOR, FUNDED, FUNDED.mine(TO_CAROL)])
def test_a_peer_of_another_network_decides_nothing(chain):
    session, data = Session(Desk(chain)), pay(ALICE, BOB, 30, genesis=bytes(32))
    with pytest.raises(LocalError, match="not valid in this peer's network") as error:
        session.follows(data, 1)
    assert not isinstance(error.value, TransactionFailed)
    with pytest.raises(LocalError, match="not valid in this peer's network"):
        done(session.cancel(ALICE, key_of(data), messages.SubmitPayment(data)))
    assert not session.sent


def test_a_wait_for_an_unknown_id_may_end_but_one_with_the_bytes_says_why_it_goes_on():
    session, shown = Session(Desk(POOR), None, None), []
    assert done(session.follow(key_of(TO_BOB), None, 1, shown.append, 3)).state == "unknown"
    funded, request = POOR.mine(miner=ALICE), messages.SubmitPayment(TO_BOB)
    session.steps = [None, None, None, funded, None, funded.mine(TO_BOB)]
    assert done(session.follow(key_of(TO_BOB), request, 1, shown.append, 3)).state == "confirmed"
    assert "which refuses it for now: the payer can spend 0 coins" in state_text(shown[5])
    assert shown[-2].state == "waiting"


@pytest.mark.parametrize(
    "request_",
    [
        messages.SubmitPayment(pay(ALICE, BOB, 1, note="\N{COIN}" * 70)),
        messages.SubmitTransaction("abcd1234", "\N{COIN}" * 70, 2**52),
        messages.SubmitTransaction("abcd1234", "", 1),
    ],
)
def test_a_long_id_has_its_request_and_no_mistake_gives_another(request_):
    text = long_id(request_)
    assert read_id(f" {text.upper()}\n") == (bytes.fromhex(text[:64]), request_)
    assert read_id(text[:64]) == (bytes.fromhex(text[:64]), None)
    changed = (text[:at] + "01"[text[at] == "0"] + text[at + 1 :] for at in range(len(text)))
    for wrong in *changed, *(text[:at] for at in range(65, len(text))), text + "0", text + "00":
        with pytest.raises(LocalError, match="copy all of it again"):
            read_id(wrong)


def test_a_wallet_can_be_pickled():
    copy = pickle.loads(pickle.dumps(wallet := Wallet()))
    assert (type(copy), copy.address) == (Wallet, wallet.address)
