"""Whom a block pays: the miner if its user name is an address, and otherwise the pool's owner.

People write the name of a device beside their address, in the way that their last pool wanted it:
`ADDRESS.garage`, `ADDRESS_garage` or `ADDRESS+garage`. So the first word that looks like an address
counts. A miner without an address works for the owner, and its person should know it. So only a
short name, such as `garage`, does that. The pool refuses what was probably meant as an address: a
long text, an address with a typing error or of another currency, and the placeholder of a guide.

On regtest, whose coins have no value, any user name will do, and addresses of all chains are paid,
so that a device needs no new settings.
"""

from __future__ import annotations

import contextlib
import re
from functools import lru_cache

import msgspec

from nonsuch.errors import LocalError, RemoteError
from nonsuch.extras.bitcoin.address import (
    NAME_CHARACTERS_MAX,
    MistypedAddress,
    NotAnAddress,
    PrivateKeyGiven,
    clean_address,
    output_script,
    read_address,
)

ANYONE = b"\x51"
"""The script OP_TRUE: anyone can spend the reward."""

USERS_MAX = 16_384
"""User names whose address is remembered: after a network fault, all miners return at once."""

_WORD = re.compile("[0-9A-Za-z]+")

_SHORTENED = re.compile(r".*[0-9A-Za-z]{4}(?:…|\.{3})[0-9A-Za-z]{4}.*", re.DOTALL)
"""An address as web pages abbreviate it."""

_PLACEHOLDER = re.compile("address|wallet", re.IGNORECASE)
"""Guides write ADDRESS, and a new NerdMiner has the user name yourBtcAddress."""


class InvalidAccount(RemoteError):
    """A miner's user name cannot be paid. The text explains why to its owner."""


class Payee(msgspec.Struct, frozen=True):
    """An output script, and its address for people."""

    address: str
    script: bytes


@lru_cache(maxsize=16)
def own_payee(address: str, chain: str) -> Payee:
    """The pool's owner. Raises `LocalError` if the address is invalid or missing."""
    if address := clean_address(address):
        with contextlib.suppress(LocalError):  # People also copy the user name of a miner.
            account, _, _ = address.partition(".")
            return Payee(account, _address_script(account, chain))
        return Payee(address, _address_script(address, chain))
    if chain == "regtest":
        return Payee("anyone", ANYONE)
    raise LocalError("a pool needs an address for the reward; use one that your wallet shows")


def payee_of(user: str, chain: str, owner: Payee) -> Payee:
    """Whom the blocks of a miner with this user name pay. Raises `InvalidAccount`."""
    try:
        return _payee_in_user_name(user, chain) or owner
    except LocalError as error:
        if chain == "regtest" and not isinstance(error, PrivateKeyGiven):
            return owner
        raise InvalidAccount(str(error)) from None


def validate_user(user: str) -> None:
    """Raise `LocalError` for a user name that no pool should get, whatever its chain.

    It has a private key, or a mistyped Bitcoin address, which a pool may take for a name.
    """
    for word in _WORD.findall(user):
        try:
            read_address(word)
        except PrivateKeyGiven:
            raise
        except MistypedAddress:
            if len(word) > NAME_CHARACTERS_MAX:
                raise
        except LocalError:
            continue


@lru_cache(maxsize=USERS_MAX)
def _payee_in_user_name(user: str, chain: str) -> Payee | None:
    """The address in a user name; None for a short name without one."""
    account = clean_address(user.partition(".")[0])
    try:
        return Payee(account, _address_script(account, chain))
    except PrivateKeyGiven:
        raise
    except LocalError:
        pass  # There may be the name of a device beside the address.
    for word in _WORD.findall(user):
        with contextlib.suppress(NotAnAddress):
            return Payee(word, _address_script(word, chain))
    _reject_mistyped_address(user.strip(), account)
    return None


def _reject_mistyped_address(user: str, account: str) -> None:
    """Raise `LocalError` if a user name without an address was probably meant as one."""
    with contextlib.suppress(NotAnAddress):
        read_address(user)  # It knows what else people use to receive money.
    if _SHORTENED.fullmatch(user):
        raise LocalError(
            "the user name is a shortened address: copy the whole one from your wallet"
        )
    if match := _PLACEHOLDER.search(account):
        raise LocalError(
            f"the user name has the word {match[0]!r} in place of your address: type the address"
            " that your wallet shows for receiving"
        )
    if sum(map(str.isalnum, account)) > NAME_CHARACTERS_MAX:
        raise LocalError(
            f"the user name has more than {NAME_CHARACTERS_MAX} letters and digits, and is not a"
            " Bitcoin address: type the address that your wallet shows for receiving, or a shorter"
            " name"
        )


def _address_script(address: str, chain: str) -> bytes:
    return read_address(address).script if chain == "regtest" else output_script(address, chain)
