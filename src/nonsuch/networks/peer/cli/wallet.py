"""`nonsuch wallet`: make a wallet, pay, cancel, and ask a peer about balances and payments.

Only signed payments and public keys reach the peer. `clients/client_session.py` decides what to
send, and when a payment has failed.
"""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from functools import partial
from pathlib import Path
from signal import SIGINT
from typing import Annotated

import click
import msgspec

from nonsuch.cli import EXIT_NO, EXIT_SIGNAL, options
from nonsuch.cli.access import parse_address, warn_if_others_can_read
from nonsuch.cli.options import Declared, argument, option
from nonsuch.cli.terminal import errors, output, print_result, printable, warn
from nonsuch.errors import LocalError, TransactionFailed
from nonsuch.networks.peer.blockchain.consensus_rules import text_fault
from nonsuch.networks.peer.cli.requests import print_wait_reason
from nonsuch.networks.peer.clients.client_session import POLL_SECONDS, failure_advice
from nonsuch.networks.peer.clients.long_ids import Submission, long_id, read_id
from nonsuch.networks.peer.coins.keys import ADDRESS_PREFIX, Wallet, address_of, read_address
from nonsuch.networks.peer.coins.payment import COINS_MAX, PAYER, Transfer, payment_text
from nonsuch.networks.peer.coins.payment_output import payment_fields, state_text
from nonsuch.networks.peer.facts import PeerAwaited
from nonsuch.networks.peer.messages import PaymentStatus, SubmitPayment
from nonsuch.networks.peer.settings import PEER_PORT
from nonsuch.networks.peer.statistics import IN_MINORITY, IS_ALONE
from nonsuch.networks.peer.submitting import RemotePeer, run_call
from nonsuch.networks.peer.wallet_files import create_wallet, read_wallet, read_wallet_or_key
from nonsuch.support.system.quoting import quote
from nonsuch.support.system.signals import catch_end_signals, catch_hangups
from nonsuch.support.text.formatting import plural

PeerAddress = Annotated[str, option("[HOST:]PORT", "Address of a peer that runs with --coins")]
PaymentId = Annotated[str, argument("ID", "Id or long id that `wallet pay` has printed")]
Wait = Annotated[int, option("N", "Number of confirmations to wait for", least=0)]

UNKNOWN_SECONDS = 40
"""How long a command waits for an id that the peer does not know: the id may have a mistake."""


def wallet(context: click.Context) -> int:
    """A wallet has the private key for an address. Its coins are for study, and have no value.

    Example: nonsuch wallet new alice.wallet
    """
    click.echo(context.get_help())
    return 0


def new(
    file: Annotated[Path, argument("FILE", "New file for the private key")],
    json: options.Json = False,
) -> int:
    """The command prints the address. Only you can read the file, and it is never overwritten.

    Example: nonsuch wallet new alice.wallet
    """
    address = create_wallet(file).address
    _print_answer({"address": address}, address, json=json)
    return 0


def balance(
    owner: Annotated[str, argument("ADDRESS", "Address, or file of a wallet or an address")],
    peer: PeerAddress = str(PEER_PORT),
    json: options.Json = False,
) -> int:
    """The balance is that of the peer's best chain. The latest 20 payments follow, newest first.

    Example: nonsuch wallet balance alice.wallet --peer 6000
    """
    key, session = read_key(owner), _Session(peer, json=json)
    return session.run(partial(session.show_account, key))


def pay(
    file: Annotated[Path, argument("WALLET", "File of the wallet that pays")],
    payee: Annotated[str, argument("ADDRESS", "Address that gets the coins")],
    amount: Annotated[
        int, Declared("AMOUNT", "Number of whole coins", least=1, most=COINS_MAX, is_argument=True)
    ],
    fee: Annotated[int, option("N", "Coins for the miner", least=0, most=COINS_MAX)] = 0,
    note: Annotated[str, option("TEXT", "Public text of up to 70 characters", usual=False)] = "",
    peer: PeerAddress = str(PEER_PORT),
    wait: Wait = 0,
    json: options.Json = False,
) -> int:
    """The command sends the payment until the peer answers, and prints its id.

    The exit code is 1 if it is not paid. Pay again only if the command says that you can.

    Example: nonsuch wallet pay alice.wallet ADDRESS 5 --peer 6000 --wait 3
    """
    if fault := text_fault("note", note):
        raise LocalError(f"--note is invalid: {fault}")
    payer, session = _open_wallet(file), _Session(peer, wait, "paid", json=json)
    transfer = Transfer(payer.key, read_key(payee), amount, fee, note)
    return session.run(partial(session.send, partial(session.peer.pay, payer, transfer)))


def cancel(
    file: Annotated[Path, argument("WALLET", "File of the wallet that has paid")],
    payment_id: PaymentId,
    peer: PeerAddress = str(PEER_PORT),
    wait: Wait = 0,
    json: options.Json = False,
) -> int:
    """The wallet signs a rival of the held or unknown payment: it pays one coin to itself.

    The command prints the rival's id. The payment has ended only when that rival is confirmed.
    Of several held payments, cancel the latest first.

    Example: nonsuch wallet cancel alice.wallet ID --peer 6000 --wait 3
    """
    payer, (key, request) = _open_wallet(file), read_id(payment_id)
    session = _Session(peer, wait, "cancelled", json=json)
    return session.run(partial(session.send, partial(session.peer.cancel, payer, key, request)))


def payment(
    payment_id: PaymentId,
    peer: PeerAddress = str(PEER_PORT),
    wait: Wait = 0,
    json: options.Json = False,
) -> int:
    """The exit code is 1 if the payment is neither in the peer's chain nor in its mempool.

    With --wait, the command waits until the payment or a rival has these confirmations. If the
    peer does not know the payment, a long id sends it again; with an id, the wait ends after 40 s.

    Example: nonsuch wallet payment ID --peer 6000
    """
    (key, request), session = read_id(payment_id), _Session(peer, wait, json=json)
    return session.run(partial(session.look_up, key, request))


def read_key(text: str) -> bytes:
    """The public key of an address, or of the wallet or address in a file. Raises `LocalError`."""
    word = text.strip().lower()
    # A file that is named like an address must not redirect a payment.
    is_address = word.startswith(f"{ADDRESS_PREFIX}1") and word.isalnum()
    is_file = os.path.exists(text) or word.endswith(".wallet")  # noqa: PTH110 (it never raises)
    if is_address or not is_file:
        return read_address(text)
    if isinstance(owner := read_wallet_or_key(Path(text)), bytes):
        return owner
    warn_if_others_can_read(Path(text))
    return owner.key


def _open_wallet(file: Path) -> Wallet:
    opened = read_wallet(file)
    warn_if_others_can_read(file)
    return opened


def _print_answer(fields: dict[str, object], text: str, *, json: bool) -> None:
    print_result(fields, partial(output.print, printable(text, keep="\n")), json=json)


def _interrupt() -> None:
    raise KeyboardInterrupt


class _Session:
    """The requests of one command. With `json`, its lines for people go to standard error.

    It waits for `confirmations`. If it signs something, the `verb` says what that does.
    """

    def __init__(self, peer: str, confirmations: int = 0, verb: str = "", *, json: bool) -> None:
        self._address = parse_address(peer, "--peer", PEER_PORT)
        self.peer = RemotePeer(self._address, self._observe, warn)
        self.peer.needs_coins = True
        self._confirmations, self._verb, self._json = confirmations, verb, json
        self._id = self._long_id = ""
        self._shown, self._shown_text = PaymentStatus("unknown"), ""

    def run(self, work: Callable[[], Coroutine[object, None, bool]]) -> int:
        """The exit code of work that returns whether it has succeeded."""
        try:
            with (
                catch_end_signals(_interrupt) as signals,
                catch_hangups(_interrupt) as hangups,
                suppress(KeyboardInterrupt),
            ):
                return 0 if run_call(work()) else EXIT_NO
        except LocalError:
            self._give_up("may go on")
            raise
        self._give_up("goes on")
        if self._verb and not self._id:
            errors.print(f"nonsuch: nothing was {self._verb}")
        return EXIT_SIGNAL + next(iter(signals + hangups), SIGINT)

    def _give_up(self, state: str) -> None:
        self._hand_over(state)
        if self._id and (signed := self.peer.signed):
            self._print_json(signed.id, msgspec.structs.replace(self._shown, payment=signed.data))

    def _hand_over(self, state: str) -> None:
        """If a peer may have what the command has signed, say how to follow it."""
        self._print_id()
        if self._id:
            noun = "cancellation" if self._verb == "cancelled" else "payment"
            warn(f"the {noun} {state}, so do not repeat it; {self._how_to_follow()}")

    def _how_to_follow(self) -> str:
        options = f"--peer {quote(str(self._address))} --wait {self._confirmations or 3}"
        return f"follow it with: nonsuch wallet payment {self._long_id} {options}"

    def _observe(self, fact: object) -> None:
        print_wait_reason(fact, self._address)
        if isinstance(fact, PeerAwaited) and not self._id:
            self._hand_over("may have arrived")  # The command may be killed while it waits.

    def _print_id(self) -> None:
        """Print it once, when the payment is accepted or an answer is late: then it stays."""
        if self.peer.signed and self.peer.is_sent and not self._id:
            self._id = self.peer.signed.id.hex()
            self._long_id = long_id(SubmitPayment(self.peer.signed.data))
            self._say(self._id)

    def _say(self, text: str) -> None:
        (errors if self._json else output).print(printable(text))

    async def show_account(self, key: bytes) -> bool:
        account = await self.peer.account(key)
        text = (
            f"{address_of(key)} has {plural(account.balance, 'coin')} at height {account.height:,}"
        )
        if account.spendable != account.balance:
            text += f"; its waiting payments leave {account.spendable:,}"
        listed = [_status_fields(status) for status in account.payments]
        for status, fields in zip(account.payments, listed, strict=True):
            del fields["health"], fields["is_behind"]
            text += f"\n{fields['id']}\n  {payment_text(status.payment)}: "
            text += _state_with_doubt(status, account.health)
        fields = {"address": address_of(key), **msgspec.structs.asdict(account)}
        fields |= {"network": account.network.hex(), "payments": listed}
        _print_answer(fields, text, json=self._json)
        return True

    async def send(self, send: Callable[[], Awaitable[PaymentStatus]]) -> bool:
        try:
            status = await send()
        except TransactionFailed as error:
            return self._refused(str(error))
        self._print_id()
        if self._verb == "cancelled":
            self._say("this is the cancellation; the payment ends when it is confirmed")
        self._show(status)
        payer = status.payment[PAYER]
        if self._verb == "cancelled" and (obstacle := (await self.peer.account(payer)).obstacle):
            warn(obstacle)  # It names the next payment to cancel, or what the cancellation lacks.
        key, request = bytes.fromhex(self._id), SubmitPayment(status.payment)
        if self._confirmations:
            status = await self.peer.follow(key, request, self._confirmations, self._show)
        elif self._verb == "cancelled" and (status.is_alive or status.is_held):
            self._say(self._how_to_follow())
            self._print_json(key, status)
            return True
        return self._conclude(key, status)

    def _refused(self, reason: str) -> bool:
        errors.print(printable(f"nonsuch: nothing was {self._verb}: {reason}"))
        if self._json:
            fields = payment_fields(self.peer.signed.data) if self.peer.signed else {}
            _print_answer(fields | {"state": "refused", "reason": reason}, "", json=True)
        return False

    async def look_up(self, key: bytes, request: Submission | None) -> bool:
        self._long_id = long_id(request) if request else key.hex()
        if self._confirmations:
            polls = UNKNOWN_SECONDS / POLL_SECONDS
            status = await self.peer.follow(key, request, self._confirmations, self._show, polls)
        else:
            self._show(status := await self.peer.look_up(key, request))
        return self._conclude(key, status)

    def _show(self, status: PaymentStatus) -> None:
        """Say what has changed."""
        before, self._shown = self._shown, status
        if status.payment and not before.payment and not self._id:
            self._say(payment_text(status.payment))
        if before.block not in (b"", status.block):
            self._say(f"a reorganisation took it out of block {before.height:,}")
        if (text := _state_with_doubt(status, status.health)) != self._shown_text:
            self._say(text)
            self._shown_text = text

    def _advice_after(self, status: PaymentStatus) -> str:
        """What to do about a payment that is neither confirmed nor in the mempool."""
        follow = self._how_to_follow()
        if status.state == "unknown" and not status.payment:
            check = "check the id and --peer, or give the long id from the payer's command"
            follow = check if self._confirmations else f"{check}, and {follow}"
        if status.state != "replaced":
            return f"it may still be paid, so its payer must not repeat it; {follow}"
        if not self._confirmations:
            return f"it has failed only if the rival has enough confirmations; {follow}"
        return failure_advice(status)

    def _conclude(self, key: bytes, status: PaymentStatus) -> bool:
        if not status.is_alive:
            warn(self._advice_after(status))
        self._print_json(key, status)
        return status.is_alive

    def _print_json(self, key: bytes, status: PaymentStatus) -> None:
        if self._json:
            _print_answer(_status_fields(status) | {"id": key.hex()}, "", json=True)


def _state_with_doubt(status: PaymentStatus, health: str) -> str:
    """The whole warning is on standard error, and may be far above."""
    warning = health.partition(":")[0]
    is_doubtful = status.state in ("confirmed", "replaced") and warning in (IS_ALONE, IN_MINORITY)
    return state_text(status) + f", but {warning}" * is_doubtful


def _status_fields(status: PaymentStatus) -> dict[str, object]:
    fields = payment_fields(status.payment) | msgspec.structs.asdict(status)
    return fields | {"payment": status.payment.hex(), "block": status.block.hex()}
