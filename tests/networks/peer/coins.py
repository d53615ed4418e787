"""What the tests of the coin rule share: wallets, payments, and blocks that take a few hashes."""

from __future__ import annotations

import random

import msgspec

from nonsuch.networks.peer import messages, records
from nonsuch.networks.peer.block import BranchEnd, Template, key_of, target_of_bits
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.keys import Wallet
from nonsuch.networks.peer.coins.payment import COINBASE, Transfer
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.server.shared_state import new_ledger
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import LOCAL, Cancel, Received, Send, Started, Tick
from nonsuch.work.target import Target
from tests.networks.bench import Bench
from tests.networks.peer import coin_verifier
from tests.networks.peer.blocks import FIRST_TIMESTAMP, _mined
from tests.networks.peer.pair import UNIX

ALICE, BOB, CAROL, MINER = (Wallet(bytes([number]) * 32) for number in range(1, 5))
EASIEST = target_of_bits(Target.from_work(4).bits)


def settings(**changed):
    usual = PeerSettings(target=EASIEST, coins=True, mines=False, pay_to=MINER.address)
    return msgspec.structs.replace(usual, **changed)


CHAIN, GENESIS = settings().chain, new_ledger(settings()).genesis


def pay(payer, payee, amount, sequence=0, *, fee=0, note="", signer=None, genesis=GENESIS.id):
    transfer = Transfer(payer.key, payee.key, amount, fee, note)
    return transfer.sign(signer or payer, genesis, sequence, random.Random(0)).data


class Chain:
    """Blocks after the genesis, valid or not. Each method returns a longer chain."""

    def __init__(self, blocks=(), end=None):
        self.blocks = blocks
        self.end = end or BranchEnd(GENESIS.header, None, GENESIS.work)

    @property
    def tip(self):
        return self.blocks[-1]

    @property
    def records(self):
        return [records.BlockKept.of(block) for block in self.blocks]

    def mine(self, *payments, miner=MINER, seconds=10, **changed):
        fields = {
            "transactions": [COINBASE.pack(miner.key, len(self.blocks) + 1), *payments],
            "timestamp": (self.end.header.timestamp or FIRST_TIMESTAMP) + seconds,
            "bits": rule.next_bits(self.end, CHAIN),
            "version": 2,
        }
        block = _mined(Template(self.end.header.id, **fields | changed))
        return Chain((*self.blocks, block), self.end.after(block.header))

    def grow(self, count, **options):
        chain = self
        for _ in range(count):
            chain = chain.mine(**options)
        return chain


FUNDED = Chain().mine(miner=ALICE)
"""Alice has 50 coins."""


def verified_balances(ledger, block_seconds=10):
    blocks = [ledger.tree.best(height).block for height in range(ledger.tip.height + 1)]
    forms = [(block.header_data, list(block.transactions)) for block in blocks]
    return coin_verifier.balances(forms, block_seconds=block_seconds)


class Desk(Bench):
    """One peer with coins, and its disk."""

    def __init__(self, *chains, **changed):
        super().__init__(Peer(settings(**changed), random.Random(1), UNIX))
        self.restart()
        for chain in chains:
            self.takes(chain)

    @property
    def ledger(self):
        return self.core.ledger

    def restart(self):
        self.core = Peer(self.core.settings, random.Random(1), UNIX)
        stored = map(records.encode_record, self.disk.read())
        self.happens(Started(tuple(map(records.decode_record, stored))))

    def carry_out(self, effect):
        """A renewed search is cancelled a second time."""
        if not isinstance(effect, Cancel) or effect.task in self.searches:
            super().carry_out(effect)

    def takes(self, chain):
        """Validate and add its blocks. Raises the error of an invalid one."""
        for block in chain.blocks:
            self.ledger.rule.check_header(block.header)
            self.ledger.rule.check_body(block)
            change = self.core._propagation.take_block(block, None)[0]
            self.happens(Tick())
            if hasattr(change, "error"):
                raise change.error

    def ask(self, request):
        effects = self.happens(Received(LOCAL, request))
        return next(one.message for one in effects if isinstance(one, Send) and one.peer == LOCAL)

    def accepts(self, *payments):
        for data in payments:
            assert self.ask(messages.SubmitPayment(data)) == messages.Verdict(True)

    def refusal(self, data):
        verdict = self.ask(messages.SubmitPayment(data))
        assert not verdict.accepted
        return verdict.reason

    def status(self, data):
        return self.ask(messages.AskPayment(key_of(data)))

    def states(self, *payments):
        return [self.status(data).state for data in payments]

    def balances(self, *wallets):
        assert self.ledger.rule.mempool.accounts.balances == verified_balances(self.ledger)
        return [self.ask(messages.AskAccount(wallet.key)).balance for wallet in wallets]
