"""The requests of clients and of the node's own user. Each request has one answer.

`tx` submits a transaction, `pb` shows blocks, `hb` shows the peer's state, `gp` and `up` are for
miners, and `cc` stops the peer. Only a client on the same machine may stop it. Wallets send
`pay`, `account?` and `payment?`. `tx?` asks for the state of any transaction.

A client may send its next request before it has the last answer. So a request above the rate limit
gets an answer too, in its turn: a refusal.
"""

from __future__ import annotations

import msgspec

from nonsuch.chain.mempool import TransactionKnown, TransactionRefused
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import MICROSECONDS, AnyTransaction, Block, Transaction
from nonsuch.networks.peer.blockchain.chain_state import TransactionConfirmed, TransactionHeld
from nonsuch.networks.peer.blockchain.consensus_rules import WrongTransaction
from nonsuch.networks.peer.server.clock_skew import ClockSkew
from nonsuch.networks.peer.server.health import Health
from nonsuch.networks.peer.server.mining import Mining
from nonsuch.networks.peer.server.propagation import Propagation
from nonsuch.networks.peer.server.shared_state import (
    QUESTIONS_BURST,
    QUESTIONS_RATE,
    TRANSACTIONS_RATE,
    SharedState,
)
from nonsuch.support.text.addresses import is_loopback

TOO_FAST = (
    "too many requests: wait a second, and send this request again"
    f" (limit: {TRANSACTIONS_RATE:g} transactions a second; of other requests {QUESTIONS_RATE:g} a"
    f" second, {QUESTIONS_BURST:g} at once, fewer if they ask for blocks)"
)

_NOT_LOCAL = messages.Generated((), "only a client on the same machine may ask for blocks")


class ClientRequests:
    """Answers requests. `answer` returns the answer, after it has carried the request out.

    `refusal` is the reason for which the latest transaction was refused; empty if it was accepted.
    """

    def __init__(
        self,
        peer: SharedState,
        propagation: Propagation,
        mining: Mining,
        clock_skew: ClockSkew,
        health: Health,
    ) -> None:
        self._peer = peer
        self._propagation = propagation
        self._mining = mining
        self._clock_skew = clock_skew
        self._health = health
        self.refusal = ""
        self._last_timestamp = 0
        self._cached_chain: tuple[object, messages.Chain] | None = None

    def answer(
        self, request: messages.Request, address: str, *, may_stop: bool
    ) -> messages.Message:
        """Answer a request that came from `address`."""
        match request:
            case messages.SubmitTransaction():
                return self._submit_transaction(request, address)
            case messages.AskTemplate():
                return self._mining.template()
            case messages.OfferProof():
                reward = self._mining.take_proof(request)
                warning = self._clock_skew.warning
                return messages.Reward(True, warning) if reward.accepted else reward
            case messages.Generate():
                return self._mining.generate(request) if is_local(address) else _NOT_LOCAL
            case messages.AskChain():
                return self._chain_answer(request)
            case messages.AskStatus():
                return self._status_answer()
            case messages.Stop():
                return self._stop_answer(address, may_stop=may_stop)
            case messages.SubmitPayment():
                return self._verdict_on(request.payment, address)
            case messages.AskAccount() | messages.AskPayment() | messages.AskTransaction():
                return self._lookup_answer(request)

    def _lookup_answer(self, question: messages.Lookup) -> messages.Message:
        answer, health = self._peer.ledger.rule.answer(question), self._health
        if isinstance(answer, messages.Refused):
            return answer
        health.on_wallet_question()
        return msgspec.structs.replace(answer, health=health.sentence(), is_behind=health.is_behind)

    def _submit_transaction(
        self, request: messages.SubmitTransaction, address: str
    ) -> messages.Verdict:
        timestamp = request.timestamp or self._next_timestamp()
        return self._verdict_on(Transaction(request.sender, request.content, timestamp), address)

    def _verdict_on(self, transaction: AnyTransaction, address: str) -> messages.Verdict:
        self.refusal, rule = "", self._peer.ledger.rule
        try:
            rule.check_submission(transaction, self._health.refusal)
            self._propagation.take_transaction(transaction, address)
        except TransactionHeld:
            return messages.Verdict(True)
        except (TransactionKnown, TransactionConfirmed):
            pass  # A client repeats its request after a broken connection.
        except (TransactionRefused, WrongTransaction) as error:
            self._peer.counts["refused"] += 1
            self.refusal = str(error)
            sender, content = rule.describe(transaction)
            texts = sender[: messages.TEXT_MAX], content[: messages.TEXT_MAX]
            self._peer.emit(facts.TransactionRefused(*texts, str(error), address))
            return messages.Verdict(False, str(error))
        finally:
            self._propagation.save_mempool_changes()
        return messages.Verdict(True, self._clock_skew.warning)

    def _status_answer(self) -> messages.Status:
        """The statistics, with the neighbours that fit into the message."""
        statistics = self._peer.statistics(self._peer.now)
        described = statistics.neighbours_described
        while (
            len(data := msgspec.json.encode(statistics)) > messages.STATUS_BYTES_MAX and described
        ):
            described = described[:-1]
            statistics = msgspec.structs.replace(statistics, neighbours_described=described)
        return messages.Status(data)

    def _next_timestamp(self) -> int:
        """A timestamp that was not used before: two equal transactions may both be meant."""
        here = int(self._peer.unix * MICROSECONDS)
        was_set_back = self._last_timestamp > here + MICROSECONDS
        self._last_timestamp = here if was_set_back else max(self._last_timestamp + 1, here)
        return self._last_timestamp

    def shown_bytes(self, request: messages.Request) -> int:
        """How many bytes of the chain the answer will contain."""
        blocks = self._requested_blocks(request) if isinstance(request, messages.AskChain) else []
        return sum(block.size for block in blocks)

    def _requested_blocks(self, request: messages.AskChain) -> list[Block]:
        tree = self._peer.ledger.tree
        stop = min(request.start + min(request.count, messages.CHAIN_BLOCKS_MAX), tree.height + 1)
        blocks = (tree.best(height).block for height in range(request.start, stop))
        return [*messages.fitting_blocks(blocks)]

    def _chain_answer(self, request: messages.AskChain) -> messages.Chain:
        """Equal requests get the same message object, which the wire has then already encoded."""
        key = request, self._peer.ledger.tip.block.id
        if self._cached_chain is None or self._cached_chain[0] != key:
            height = self._peer.ledger.tree.height
            forms = tuple(block.form for block in self._requested_blocks(request))
            chain = messages.Chain(min(request.start, height + 1), height, forms)
            self._cached_chain = key, chain
        return self._cached_chain[1]

    def _stop_answer(self, address: str, *, may_stop: bool) -> messages.Stopped:
        if not may_stop:
            return messages.Stopped("only a client on the same machine may stop a peer")
        self._peer.emit(facts.StopAsked(address))
        return messages.Stopped()


def refusal_of(request: messages.Request) -> messages.Message:
    """The answer to a request above the rate limit: the request's own "no", or `Refused`."""
    match request:
        case messages.SubmitTransaction() | messages.SubmitPayment():
            return messages.Verdict(False, TOO_FAST)
        case messages.OfferProof():
            return messages.Reward(False, TOO_FAST)
        case messages.Stop():
            return messages.Stopped(TOO_FAST)
        case _:
            return messages.Refused(TOO_FAST)


def is_local(address: str) -> bool:
    """Whether `host:port` is an address of this machine."""
    return is_loopback(address.rpartition(":")[0].strip("[]"))
