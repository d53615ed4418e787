"""Peers with coins, their wallets and some cheats, with the faults of `peer.py` for a minute.

Few wallets pay at random peers, so each partition brings double spends. After the faults:

* all honest peers have the same tip and the same balances, which add up to the rewards;
* their chain has only payments that the wallets have signed, each once, and no wrong time;
* each accepted payment is in the chain, waits, or is reported as dropped by its peer;
* no honest peer was treated as a cheat.
"""

from __future__ import annotations

from functools import partial

import msgspec

from nonsuch.networks.peer import messages
from nonsuch.networks.peer.coins import lookups, rule
from nonsuch.networks.peer.coins.keys import KEY_BYTES, Wallet
from nonsuch.networks.peer.coins.ledger import CoinLedger
from nonsuch.networks.peer.coins.payment import Transfer, miner_and_payments
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.scenarios.coin_cheats import COIN_CHEATS, CoinCheat
from nonsuch.networks.peer.scenarios.peer import PeerScenario
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import Core
from nonsuch.scenarios.base import Broken
from nonsuch.scenarios.plans import ORIGIN_SECONDS

WALLETS = 4
BLOCK_SECONDS = 3

CLOCK_SECONDS = 10.0
"""As often as a real peer reads the system's clock."""


class CoinScenario(PeerScenario):
    """One run of the scenario."""

    network = "peer-coins"
    cheat_kinds = COIN_CHEATS

    def _add_nodes(self) -> None:
        self._wallets = [Wallet(self.rng.randbytes(KEY_BYTES)) for _ in range(WALLETS)]
        self._ahead_seconds: dict[str, float] = {}
        super()._add_nodes()

    def _create_peer(self, settings: PeerSettings) -> Peer:
        pay_to = self.world.rng.choice(self._wallets).address
        rules = {"coins": True, "block_seconds": BLOCK_SECONDS, "pay_to": pay_to}
        peer = super()._create_peer(msgspec.structs.replace(settings, **rules))
        self.after(0, lambda: self._read_clock(settings.name, self.world.core(settings.name)))
        return peer

    def _create_cheat(self, settings: PeerSettings) -> Core:
        release = self.rng.uniform(5, self.trouble_seconds)
        return CoinCheat(self._create_peer(settings), settings.name, self.world.new_rng(), release)

    def _read_clock(self, name: str, core: Core) -> None:
        self._set_clock(name, self._ahead_seconds.get(name, 0.0))
        again = partial(self._read_clock, name, core)
        self.world.at_process(name, core, self.world.seconds + CLOCK_SECONDS, again)

    def _set_clock(self, name: str, ahead_seconds: float = 0.0) -> None:
        self._ahead_seconds[name] = ahead_seconds
        super()._set_clock(name, ahead_seconds)

    def _add_client(self, name: str, payment: tuple[str, str] | None = None) -> None:
        """Add a wallet that pays up to all its coins, or a little more."""
        rng, peer = self.rng, self.rng.choice(self._honest)
        payer, payee = rng.choices(self._wallets, k=2)
        account = lookups.account(self._ledger_of(peer), payer.key)
        amount = rng.randint(1, 1 + account.spendable)
        transfer = Transfer(payer.key, payee.key, amount, rng.randrange(3), name)
        data = transfer.sign(payer, account.network, account.sequence, rng).data
        self._start_client(name, peer, messages.SubmitPayment(data), data)

    # Checks.

    def _ledger_of(self, name: str) -> CoinLedger:
        ledger = super()._ledger_of(name)
        assert isinstance(ledger, CoinLedger)
        return ledger

    def _has_mined_all(self) -> bool:
        return not self._ledger_of(self._honest[0]).waiting

    def _is_accounted_for(self, peer: str, key: bytes) -> bool:
        return key in self._ledger_of(peer).dropped or super()._is_accounted_for(peer, key)

    def _check_outcome(self) -> int:
        first, *others = map(self._ledger_of, self._honest)
        balances, tip = first.accounts.balances, first.tip
        if any(other.accounts.balances != balances for other in others):
            raise Broken("honest peers have the same tip, but other balances")
        if sum(balances.values()) != rule.REWARD * tip.height:
            raise Broken("the balances do not add up to the rewards")
        blocks = first.tree.successors(first.genesis.id, tip.height)
        paid = [data for block in blocks for data in miner_and_payments(block)[1]]
        if len(set(paid) & {data for _, data in self._clients.values()}) < len(paid):
            raise Broken("the chain has a payment twice, or one that no wallet has signed")
        latest = ORIGIN_SECONDS + self.world.seconds + rule.AHEAD_SECONDS_MAX + 1
        times = [*(block.timestamp for block in blocks), latest]
        if times != sorted(times):
            raise Broken("a block is dated before its parent, or too far ahead")
        self.note_held("the balances agree, and add up to the rewards", "each payment is signed")
        return super()._check_outcome()
