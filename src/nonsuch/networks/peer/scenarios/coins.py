"""Peers with coins, their wallets and some cheats, with the features and checks of `peer.py`.

Few wallets pay at random peers, so each partition brings double spends. In addition:

* the judge replays all balances, sequence numbers and signatures, and each peer's answers agree;
* each accepted payment is in the chain, waits, or is reported as dropped by its peer;
* each honest peer begins a new search every second, whatever height and work a cheat claims.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import AnyTransaction
from nonsuch.networks.peer.coins import lookups, rule
from nonsuch.networks.peer.coins.keys import KEY_BYTES, Wallet
from nonsuch.networks.peer.coins.ledger import CoinLedger
from nonsuch.networks.peer.coins.payment import COINBASE, Transfer
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.scenarios.coin_cheats import COIN_CHEATS, CoinCheat
from nonsuch.networks.peer.scenarios.judge import CoinJudge
from nonsuch.networks.peer.scenarios.peer import (
    BLOCK_SECONDS,
    DRIFT_SECONDS,
    FORK,
    SET_ASIDE,
    TARGET,
    PeerScenario,
)
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import Core, Effect, Search
from nonsuch.sim.machine import Write
from nonsuch.sim.world import Told

WALLETS = 4

DROPPED = "a payment is dropped"


def _wallet(number: int) -> Wallet:
    """The same in all seeds, so that they can share the stored branches."""
    return Wallet(bytes([number % WALLETS]) * KEY_BYTES)


class CoinScenario(PeerScenario):
    """One run of the scenario."""

    network = "peer-coins"
    cases = {"fork": {FORK}}  # noqa: RUF012
    required = (*PeerScenario.required, SET_ASIDE, DROPPED)
    cheat_kinds = (*COIN_CHEATS, "boasts", "starves", "tampers")
    settings = msgspec.structs.replace(
        PeerScenario.settings, coins=True, block_seconds=BLOCK_SECONDS
    )
    version = rule.VERSION
    fork_depths = (*PeerScenario.fork_depths * 4, messages.HEADERS_MAX + 10)
    case_clients = 3

    def _add_nodes(self) -> None:
        self._wallets = [*map(_wallet, range(WALLETS))]
        self._searched_at: dict[str, float] = {}
        super()._add_nodes()

    def _create_judge(self) -> CoinJudge:
        return CoinJudge(TARGET.bits, self.settings.network.encode(), BLOCK_SECONDS)

    def _create_peer(self, settings: PeerSettings) -> Peer:
        pay_to = self.world.rng.choice(self._wallets).address
        return super()._create_peer(msgspec.structs.replace(settings, pay_to=pay_to))

    def _create_cheat(self, settings: PeerSettings) -> Core:
        if settings.name not in COIN_CHEATS:
            return super()._create_cheat(settings)
        release = self.rng.uniform(5, self.trouble_seconds)
        return CoinCheat(self._create_peer(settings), settings.name, self.world.new_rng(), release)

    @staticmethod
    def _stored_body(height: int, side: int, *, is_own: bool) -> list[AnyTransaction]:
        return [COINBASE.pack(_wallet(height + side).key, height)]

    def _add_client(self, name: str, payment: tuple[str, str] | None = None) -> None:
        """Add a wallet that pays up to all its coins, or a little more."""
        rng, peer = self.rng, self.rng.choice(self._honest)
        ledger = self._ledger_of(peer)
        assert isinstance(ledger, CoinLedger)
        accounts = [lookups.account(ledger, wallet.key) for wallet in self._wallets]
        weights = [1 + account.spendable for account in accounts]
        [(payer, account)] = rng.choices([*zip(self._wallets, accounts, strict=True)], weights)
        amount, payee = rng.randint(1, 1 + account.spendable), rng.choice(self._wallets)
        transfer = Transfer(payer.key, payee.key, amount, rng.randrange(3), name)
        data = transfer.sign(payer, account.network, account.sequence, rng).data
        self._start_client(name, peer, messages.SubmitPayment(data), data)

    # Checks.

    def before_step(self, name: str, step: Effect | Write) -> None:
        """Note each search."""
        if isinstance(step, Search):
            self._searched_at[name] = self.world.seconds
        super().before_step(name, step)

    def hear(self, emitted: Told) -> None:
        """See `PeerScenario`."""
        super().hear(emitted)
        if isinstance(emitted.fact, facts.PaymentDropped):
            self.note_situation(DROPPED)

    def _idle_peers(self) -> Iterator[str]:
        for name in filter(self.world.in_touch, self._honest):
            if self._judge.is_due(self._tips[name].tip, self.unix(name) - DRIFT_SECONDS):
                yield f"{name} does not mine after {self._searched_at.get(name, 0):g} s"

    def _has_mined_all(self) -> bool:
        return not self._ledger_of(self._honest[0]).waiting

    def _check_outcome(self) -> None:
        super()._check_outcome()
        self.note_held("all balances follow from the chain", "each payment is signed")
