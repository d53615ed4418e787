"""The rules of docs/reference/peer-protocol.md again, so that no peer is judged by its own code.

A judge validates the bytes of each block that an honest peer stores or shows, on any branch. It
then compares a peer's answers to clients with what follows from that peer's chain.
"""

from __future__ import annotations

import hashlib
import json
import re
import struct
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Sequence
from itertools import pairwise
from typing import NamedTuple

from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import AnyTransaction, BlockForm
from nonsuch.networks.peer.coins.keys import load_cryptography
from nonsuch.networks.peer.dialects.messages import Block as DialectBlock
from nonsuch.networks.peer.dialects.plain_blocks import block_as_dict
from nonsuch.scenarios.base import Broken

Ask = Callable[[messages.Request], object]
"""Returns a peer's answer."""

HEADER, PAYMENT = struct.Struct(">I32s32sQIQ"), struct.Struct(">32s32sQQQQ")
SIGNATURE_BYTES = 64


class Branch(NamedTuple):
    """A valid block, and the state after it. `times` are those of the last eleven blocks."""

    id: bytes
    form: BlockForm
    height: int
    work: int
    bits: int
    times: tuple[int, ...]
    heights: dict[bytes, int]
    balances: Counter[bytes]
    sequences: Counter[bytes]


def require(is_valid: object, fault: str) -> None:
    """Raise `Broken` unless it is true."""
    if not is_valid:
        raise Broken(fault)


def hash_of(item: AnyTransaction) -> bytes:
    """The key of a transaction, or the id of a header."""
    if not isinstance(item, bytes):
        item = f"{item.sender}|{item.content}|{item.timestamp}".encode()
    return hashlib.sha256(item).digest()


def number_of(payment: AnyTransaction) -> tuple[bytes, int]:
    """The payer and the sequence number, which rivals share."""
    assert isinstance(payment, bytes)
    return payment[:32], PAYMENT.unpack_from(payment)[4]


def _root(leaves: Sequence[bytes]) -> bytes:
    """RFC 6962, section 2.1."""
    if len(leaves) <= 1:
        return hash_of(b"".join(b"\0" + leaf for leaf in leaves))
    half = 1 << (len(leaves) - 1).bit_length() - 1
    return hash_of(b"\1" + _root(leaves[:half]) + _root(leaves[half:]))


def _target(bits: int) -> int:
    return (bits & 0xFFFFFF) << 8 * ((bits >> 24) - 3)


class Judge:
    """The committed rule. `leaves` are those of the genesis, and `branches` all valid blocks."""

    version = 1
    ahead_seconds_max = 7200

    def __init__(self, bits: int, *leaves: bytes) -> None:
        header = HEADER.pack(self.version, bytes(32), _root(leaves), 0, bits, 0)
        form = BlockForm(header, ())
        self.genesis = Branch(hash_of(header), form, 0, 0, bits, (0,), {}, Counter(), Counter())
        self.branches = {self.genesis.id: self.genesis}

    def add(self, form: BlockForm) -> Branch:
        """Validate a block whose parent was added. Raises `Broken`."""
        block_id = hash_of(form.header)
        if (known := self.branches.get(block_id)) and known.form == form:
            return known
        version, parent_id, root, time, bits, _ = HEADER.unpack(form.header)
        require(parent_id in self.branches, "a block has no parent")
        require(version == self.version, "a block has a wrong version")
        require(int.from_bytes(block_id) <= _target(bits), "a block has no proof of work")
        require(root == _root([*map(hash_of, form.transactions)]), "a block has a wrong root")
        parent = self.branches[parent_id]
        work, times = parent.work + 2**256 // (_target(bits) + 1), (*parent.times[-10:], time)
        state = parent.heights.copy(), parent.balances.copy(), parent.sequences.copy()
        branch = Branch(block_id, form, parent.height + 1, work, bits, times, *state)
        self._check_header(branch, parent)
        self._book(branch)
        self.branches[block_id] = branch
        return branch

    def _check_header(self, branch: Branch, parent: Branch) -> None:
        median = sorted(parent.times)[len(parent.times) // 2]
        require(branch.times[-1] > median, "a block is not dated after the median")
        require(branch.bits == parent.bits, "a block has a wrong target")

    def _book(self, branch: Branch) -> None:
        require(len(branch.form.transactions) == 5, "a block has not five transactions")
        for one in branch.form.transactions:
            text = "" if isinstance(one, bytes) else f"{one.sender}|{one.content}"
            require(re.fullmatch(r"[a-zA-Z]{4}\d{4}\|[^|\0-\x1f]*", text), f"{one!r} is invalid")
            self._confirm(branch, one)

    def _confirm(self, branch: Branch, transaction: AnyTransaction) -> None:
        require(hash_of(transaction) not in branch.heights, "a branch has a transaction twice")
        branch.heights[hash_of(transaction)] = branch.height

    def is_better(self, one: Branch, other: Branch) -> bool:
        """Whether a peer must leave the other branch for this one."""
        return (one.work, other.id) > (other.work, one.id)

    def is_due(self, branch: Branch, unix: float) -> bool:
        """Whether a peer with this clock takes the branch."""
        return max(branch.times) <= unix + self.ahead_seconds_max

    def read_chain(self, ask: Ask) -> list[Branch]:
        """A peer's best chain, which must be valid."""
        chain: list[Branch] = []
        while True:
            answer = ask(messages.AskChain(len(chain), messages.CHAIN_BLOCKS_MAX))
            assert isinstance(answer, messages.Chain)
            for form in answer.blocks:
                parent = chain[-1].id if chain else bytes(32)
                require(form.header[4:36] == parent, "a block does not follow the one before")
                chain.append(self.add(form))
            if not answer.blocks:
                require(len(chain) == answer.height + 1, "a peer names a wrong height")
                return chain

    def check_answers(self, ask: Ask, sent: Iterable[AnyTransaction]) -> dict[bytes, str]:
        """Compare what a peer says of these transactions with its chain. Returns their states."""
        chain, states = self.read_chain(ask), dict[bytes, str]()
        for key in map(hash_of, sent):
            status = ask(messages.AskTransaction(key))
            assert isinstance(status, messages.PaymentStatus)
            height = chain[-1].heights.get(key, 0)
            due = (True, chain[height].id, height, len(chain) - height) if height else None
            said = status.state == "confirmed", status.block, status.height, status.confirmations
            require(said == (due or (False, b"", 0, 0)), f"the chain contradicts {status}")
            states[key] = status.state
        return states


class CoinJudge(Judge):
    """The coin rule."""

    version = 2
    ahead_seconds_max = 30

    def __init__(self, bits: int, network: bytes, block_seconds: int) -> None:
        super().__init__(bits, network, block_seconds.to_bytes(8))
        self._seconds = block_seconds

    def _check_header(self, branch: Branch, parent: Branch) -> None:
        require(branch.times[-1] >= parent.times[-1], "a block is dated before its parent")
        interval = parent.times[-1] - parent.times[-2] if parent.height else self._seconds
        exact = _target(parent.bits) * (19 * self._seconds + interval) // (20 * self._seconds)
        exact = min(exact, _target(self.genesis.bits))
        shift = exact.bit_length() // 8 * 8 - 16  # The compact form keeps a sign and 23 bits.
        require(_target(branch.bits) == exact >> shift << shift, "a block has a wrong target")

    def _book(self, branch: Branch) -> None:
        coinbase, *payments = branch.form.transactions
        assert isinstance(coinbase, bytes)
        require(coinbase[32:] == branch.height.to_bytes(8), "a coinbase has a wrong height")
        require(any(coinbase[:32]), "a miner has a key of small order")
        fees = sum(self._pay(branch, data) for data in payments)
        branch.balances[coinbase[:32]] += 50 + fees

    def _pay(self, branch: Branch, data: AnyTransaction) -> int:
        """Book a payment, and return its fee."""
        assert isinstance(data, bytes)
        payer, payee, amount, fee, sequence, _ = PAYMENT.unpack_from(data)
        self._confirm(branch, data)
        self._check_signature(payer, data)
        require(sequence == branch.sequences[payer], "a payment has a wrong sequence number")
        require(0 < amount <= branch.balances[payer] - fee, "a payer has overspent, or paid 0")
        branch.sequences[payer] += 1
        branch.balances[payer] -= amount + fee
        branch.balances[payee] += amount
        return int(fee)

    @staticmethod
    def is_payable(branch: Branch, data: bytes) -> bool:
        """Whether the next block of this branch could have this signed payment."""
        payer, _, amount, fee, sequence, _ = PAYMENT.unpack_from(data)
        return bool(sequence == branch.sequences[payer] and amount + fee <= branch.balances[payer])

    def _check_signature(self, payer: bytes, data: bytes) -> None:
        _, public_key, invalid = load_cryptography()
        signed, signature = data[:-SIGNATURE_BYTES], data[-SIGNATURE_BYTES:]
        try:
            public_key.from_public_bytes(payer).verify(signature, self.genesis.id + signed)
        except invalid:
            raise Broken("a block has a payment that its payer has not signed") from None

    def is_better(self, one: Branch, other: Branch) -> bool:
        """See `Judge`."""
        return one.work > other.work

    def check_answers(self, ask: Ask, sent: Iterable[AnyTransaction]) -> dict[bytes, str]:
        """See `Judge`. The accounts must follow from the chain and the waiting payments."""
        payments = {hash_of(data): data for data in sent if isinstance(data, bytes)}
        states, tip = super().check_answers(ask, payments.values()), self.read_chain(ask)[-1]
        waiting = [data for key, data in payments.items() if states[key] == "waiting"]
        heights = {number_of(payments[key]): at for key, at in tip.heights.items() if key in states}
        for key, data in payments.items():
            is_used = number_of(data)[1] < tip.sequences[data[:32]]
            wrong = ("waiting", "dropped") if is_used else ("replaced",)
            require(states[key] not in wrong, f"a payment is wrongly called {states[key]}")
            if states[key] in ("dropped", "replaced"):
                _check_reason(ask, data, tip.height + 1 - heights.get(number_of(data), 0))
        for key in sorted({data[at : at + 32] for data in payments.values() for at in (0, 32)}):
            _check_account(ask, key, tip, waiting)
        return states


def _check_reason(ask: Ask, data: bytes, rival_confirmations: int) -> None:
    """An unpaid payment has a true reason. `_check_account` judges the numbers of the account."""
    payer, _, amount, fee, sequence, _ = PAYMENT.unpack_from(data)
    account, status = ask(messages.AskAccount(payer)), ask(messages.AskPayment(hash_of(data)))
    assert isinstance(account, messages.Account)
    assert isinstance(status, messages.PaymentStatus)
    due = "can spend" if amount + fee > account.spendable else "no room" * status.is_held
    if sequence != account.sequence:
        due = "is missing" if sequence > account.sequence else "sequence number"
    is_true = due in status.reason and status.rival_confirmations in (0, rival_confirmations)
    require(is_true, f"the chain contradicts {status}")


def _check_account(ask: Ask, key: bytes, tip: Branch, waiting: Collection[bytes]) -> None:
    account = ask(messages.AskAccount(key))
    assert isinstance(account, messages.Account)
    costs = [sum(PAYMENT.unpack_from(data)[2:4]) for data in waiting if data.startswith(key)]
    due = tip.balances[key], tip.balances[key] - sum(costs), tip.sequences[key] + len(costs)
    said = account.balance, account.spendable, account.sequence
    require(said == due, f"balance, spendable coins and sequence number are {said}, not {due}")
    require(account.spendable >= 0, "waiting payments exceed a balance")
    for status in account.payments:
        height = tip.heights.get(hash_of(status.payment), 0)
        require(status.height == height, f"the chain contradicts {status}")


def check_original_chain(blocks: Sequence[DialectBlock]) -> None:
    """The original rule; see `original.py`. A parent is named by one of its two hashes."""
    for parent, block in pairwise(blocks):
        digest = hash_of(b"%d" % (block.proof**2 - parent.proof**2))
        require(digest[0] == 0, f"block {block.index} has no proof of work")
        require(block.index == parent.index + 1, f"block {block.index} has a wrong index")
        require(len(block.transactions) >= 5, f"block {block.index} has too few transactions")
        whole = hash_of(json.dumps(block_as_dict(parent), sort_keys=True).encode()).hex()
        is_linked = block.previous_hash in (parent.current_hash, whole)
        require(is_linked, f"block {block.index} does not name its parent")
