"""`nonsuch wallet`: make a wallet, pay, and ask a peer about balances and payments.

Only signed payments and public keys reach the peer. A command signs one payment, and after a lost
answer sends the same bytes again, so it never pays twice.
"""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Annotated

import click
import msgspec

from nonsuch.cli import EXIT_NO, EXIT_SIGNAL, options
from nonsuch.cli.access import parse_address, warn_if_others_can_read
from nonsuch.cli.options import Declared, argument, option
from nonsuch.cli.terminal import errors, output, print_result, printable, warn
from nonsuch.errors import LocalError, TransactionFailed
from nonsuch.live.run import run_until_signal
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.cli.requests import print_wait_reason
from nonsuch.networks.peer.coins.keys import ADDRESS_PREFIX, Wallet, address_of, read_address
from nonsuch.networks.peer.coins.payment import COINS_MAX, Payment, Transfer, payment_text
from nonsuch.networks.peer.coins.payment_output import payment_fields, state_text
from nonsuch.networks.peer.consensus_rules import text_fault
from nonsuch.networks.peer.messages import PaymentStatus
from nonsuch.networks.peer.settings import PEER_PORT
from nonsuch.networks.peer.submitting import RemotePeer, poll_for_change, read_id
from nonsuch.networks.peer.wallet_files import create_wallet, read_wallet
from nonsuch.text.formatting import plural

REMIND_POLLS = 240
"""After this many questions without news, a minute, the command says that it still waits, or gives
a dropped payment up."""

PeerAddress = Annotated[str, option("[HOST:]PORT", "Address of a peer that runs with --coins")]
Wait = Annotated[int, option("N", "Number of confirmations to wait for", least=0)]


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
    owner: Annotated[str, argument("ADDRESS", "Address, or file of a wallet")],
    peer: PeerAddress = str(PEER_PORT),
    json: options.Json = False,
) -> int:
    """The balance is that of the peer's best chain. The latest 20 payments follow, newest first.

    Example: nonsuch wallet balance alice.wallet --peer 6000
    """
    key, session = read_key(owner), _Session(peer, json=json)
    return _run(partial(session.show_account, key))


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
    """The command prints the id of the payment, and sends it until the peer answers.

    The exit code is 1 if the peer refuses the payment, or if a rival wins during --wait.

    Example: nonsuch wallet pay alice.wallet ADDRESS 5 --peer 6000 --wait 3
    """
    if fault := text_fault("note", note):
        raise LocalError(f"--note is invalid: {fault}")
    payer, session = _open_wallet(file), _Session(peer, json=json)
    transfer = Transfer(payer.key, read_key(payee), amount, fee, note)
    return _run(partial(session.pay, payer, transfer, wait))


def payment(
    payment_id: Annotated[str, argument("ID", "Id that `wallet pay` has printed")],
    peer: PeerAddress = str(PEER_PORT),
    wait: Wait = 0,
    json: options.Json = False,
) -> int:
    """The exit code is 1 if the payment is neither in the peer's chain nor in its mempool.

    With --wait, the command sends a dropped payment again for a minute.

    Example: nonsuch wallet payment ID --peer 6000
    """
    key = read_id(payment_id)
    return _run(partial(_Session(peer, json=json).look_up, key, wait))


def read_key(text: str) -> bytes:
    """The public key of an address, or of the wallet in a file. Raises `LocalError`."""
    word = text.strip().lower()
    # A file that is named like an address must not redirect a payment.
    is_address = word.startswith(f"{ADDRESS_PREFIX}1") and word.isalnum()
    is_file = os.path.exists(text) or word.endswith(".wallet")  # noqa: PTH110 (it never raises)
    return _open_wallet(Path(text)).key if is_file and not is_address else read_address(text)


def _open_wallet(file: Path) -> Wallet:
    opened = read_wallet(file)
    warn_if_others_can_read(file)
    return opened


def _run(work: Callable[[], Awaitable[bool]]) -> int:
    """The exit code of work that returns whether it has succeeded."""
    outcomes = []

    async def run() -> None:
        outcomes.append(await work())

    if signal := run_until_signal(run):
        return EXIT_SIGNAL + signal
    return 0 if outcomes[0] else EXIT_NO


def _print_answer(fields: dict[str, object], text: str, *, json: bool) -> None:
    print_result(fields, partial(output.print, printable(text, keep="\n")), json=json)


class _Session:
    """The requests of one command. With `json`, its lines for people go to standard error."""

    def __init__(self, peer: str, *, json: bool) -> None:
        address = parse_address(peer, "--peer", PEER_PORT)
        self._peer = RemotePeer(address, partial(print_wait_reason, address=address))
        self._json = json

    def _say(self, text: str) -> None:
        (errors if self._json else output).print(printable(text))

    async def show_account(self, key: bytes) -> bool:
        account = await self._peer.ask(messages.AskAccount(key), messages.Account)
        text = (
            f"{address_of(key)} has {plural(account.balance, 'coin')} at height {account.height:,}"
        )
        if account.spendable != account.balance:
            text += f"; its waiting payments leave {account.spendable:,}"
        listed = [_status_fields(status) for status in account.payments]
        for status, fields in zip(account.payments, listed, strict=True):
            text += f"\n{fields['id']}\n  {payment_text(status.payment)}: {state_text(status)}"
        fields = {"address": address_of(key), **msgspec.structs.asdict(account)}
        fields |= {"network": account.network.hex(), "payments": listed}
        _print_answer(fields, text, json=self._json)
        return True

    async def pay(self, payer: Wallet, transfer: Transfer, confirmations: int) -> bool:
        signed, fault = await self._peer.sign(payer, transfer)
        if fault:
            return self._refused(signed, fault)
        self._say(signed.id.hex())
        try:
            status = await self._peer.send(messages.SubmitPayment(signed.data))
        except TransactionFailed as error:
            return self._refused(signed, f"{error}; run the command again")
        if status.is_alive and status.reason:
            warn(status.reason)
            status = PaymentStatus("waiting", signed.data)
        return await self._follow(signed.id, status, confirmations)

    def _refused(self, signed: Payment, reason: str) -> bool:
        errors.print(printable(f"nonsuch: nothing was paid: {reason}"))
        if self._json:
            fields = payment_fields(signed.data) | {"state": "refused", "reason": reason}
            _print_answer(fields, "", json=True)
        return False

    async def look_up(self, key: bytes, confirmations: int) -> bool:
        status = await self._peer.ask(messages.AskPayment(key), PaymentStatus)
        if status.payment:
            self._say(payment_text(status.payment))
        return await self._follow(key, status, confirmations)

    async def _follow(self, key: bytes, status: PaymentStatus, confirmations: int) -> bool:
        """Show each change of a payment, until it has its confirmations or has failed."""
        self._say(state_text(status))
        data = status.payment
        read = partial(self._peer.follow, key, messages.SubmitPayment(data))
        while data and status.state != "replaced" and status.confirmations < confirmations:
            before, status = status, await poll_for_change(read, status, REMIND_POLLS)
            if before.block not in (b"", status.block):
                self._say(f"a reorganisation took it out of block {before.height:,}")
            if status != before:
                self._say(state_text(status))
            elif status.is_alive:
                warn("still waiting for a block; check that a peer mines, with --pay-to")
            else:
                break
        if data and not status.is_alive:
            warn("another branch may still confirm it: look its id up before you pay again")
        if self._json:
            _print_answer(_status_fields(status) | {"id": key.hex()}, "", json=True)
        return status.is_alive


def _status_fields(status: PaymentStatus) -> dict[str, object]:
    fields = payment_fields(status.payment) | msgspec.structs.asdict(status)
    return fields | {"payment": status.payment.hex(), "block": status.block.hex()}
