"""Addresses: the text with which people say where the reward goes, as an output script.

| address            | chains       | script                        | standard            |
|--------------------|--------------|-------------------------------|---------------------|
| 1…, or m… and n…   | main, others | the hash of a public key      | base58check         |
| 3…, or 2…          | main, others | the hash of a script          | BIP 13              |
| bc1q… (tb1, bcrt1) | each its own | SegWit, version 0             | BIP 173, bech32     |
| bc1p… (tb1, bcrt1) | each its own | SegWit, version 1 and later   | BIP 350, bech32m    |

People also type something else where an address belongs: one of another currency, a Lightning name,
or one with a typing error. The error message says which, because the reward of a block would go
elsewhere. Some paste a private key. A message may end in a log that others read, so it only shows
what cannot be a secret.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache

import msgspec

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.base58 import from_base58check, to_base58check
from nonsuch.support.basics import bech32

_TEST_CHAINS = ("test", "testnet4", "signet")

CHAINS = ("main", *_TEST_CHAINS, "regtest")
"""The names that nodes use, as in the answer to `getblockchaininfo`."""

_HUMAN_PARTS = {"bc": ("main",), "tb": _TEST_CHAINS, "bcrt": ("regtest",)}
_KEY_HASHES = {0x00: ("main",), 0x6F: (*_TEST_CHAINS, "regtest")}
_SCRIPT_HASHES = {0x05: ("main",), 0xC4: (*_TEST_CHAINS, "regtest")}
"""Bitcoin Core, src/kernel/chainparams.cpp: what an address begins with on each chain."""

_EXAMPLES = {"main": "bc1", "regtest": "bcrt1"} | dict.fromkeys(_TEST_CHAINS, "tb1")

ADDRESS_CHARACTERS_MAX = 90
"""BIP 173."""

_BASE58_BYTES = 21
"""What an address in base58 has: a version and a hash."""

_VERSION_MAX = 16

_SEGWIT = re.compile(r"(?i:bc|tb|bcrt)1[0-9A-Za-z]*")
_BASE58 = re.compile(r"[123mn][0-9A-Za-z]{24,34}")
_SECRET = re.compile(
    r"[5KL9c][1-9A-HJ-NP-Za-km-z]{50,51}"  # a key as wallets export it
    r"|6P[1-9A-HJ-NP-Za-km-z]{56}"  # BIP 38: a key under a password
    r"|S[1-9A-HJ-NP-Za-km-z]{21,29}"  # a key on a coin or a note
    r"|[a-zA-Z]prv\w*"  # BIP 32: a key from which a wallet makes others
    r"|(?:0x)?[0-9a-fA-F]{64}"
)
"""The shapes of private keys. A key with a typing error is still a secret."""

_SHOWN_CHARACTERS_MAX = 20
"""No private key is as short as this."""

_USE = "use a Bitcoin address: it begins with bc1, 1 or 3 (on test chains tb1, bcrt1, m, n or 2)"

_BEGINNING_CHARACTERS = 4
"""Of a longer text, a message shows only the beginning."""

NAME_CHARACTERS_MAX = 24
"""A text with more letters and digits was meant as an address, not as the name of a device."""

_FOREIGN_FORMATS = {
    re.compile(pattern): what
    for pattern, what in (
        (r"[^\s@]+@[^\s@]+\.\w+", "a Lightning name or an e-mail address"),
        (r"(?i:lightning:)?(?i:lnbc|lntb|lnurl|lno1)[0-9A-Za-z]{20,}", "a Lightning invoice"),
        (r"(?i:t?sp1)[0-9A-Za-z]{20,}", "a silent payment address, which a block cannot pay"),
        (r"[t-zT-Z]pub[0-9A-Za-z]{20,}", "a public key from which a wallet makes its addresses"),
        (r"(?i:ltc1)[0-9A-Za-z]+", "a Litecoin address"),
        (r"(?i:bitcoincash:)?(?i:[qp][02-9ac-hj-np-z]{41})", "a Bitcoin Cash address"),
        (r"0x[0-9a-fA-F]{40}", "an Ethereum address"),
    )
}
"""What people use to receive money elsewhere."""

_OTHER_VERSIONS = {0x1E: "Dogecoin", 0x16: "Dogecoin", 0x30: "Litecoin", 0x32: "Litecoin"}
"""Their src/chainparams.cpp. Litecoin's old addresses with 3 are also valid ones of Bitcoin."""

_LETTER_FOR_ONE = re.compile(r"((?i:bc|tb|bcrt)?)[lI]([0-9A-Za-z]*[0-9][0-9A-Za-z]*)")
_URI = re.compile(
    r"bitcoin:(?://)?(?:\?(?:.*&)?(?:bc|tb)=)?([^?&]*)(?:[?&].*)?", re.DOTALL | re.IGNORECASE
)
"""BIP 21 and 321: `bitcoin:ADDRESS?amount=0.1` or `bitcoin:?bc=ADDRESS`, as QR codes have it."""

_QUOTES = "\"'`<>“”‘’„«»"


class NotAnAddress(LocalError):
    """A text that does not look like an address, such as a name."""


class MistypedAddress(LocalError):
    """A text that looks like a Bitcoin address, but has a typing error."""


class PrivateKeyGiven(LocalError):
    """A person gave a private key instead of an address. The message does not show it."""


class Address(msgspec.Struct, frozen=True):
    """An output script, and the chains whose wallets write it with this address."""

    script: bytes
    chains: tuple[str, ...]


def output_script(text: str, chain: str) -> bytes:
    """The script of an address on a chain, which is one of `CHAINS`.

    Raises `LocalError` for an invalid address, and for one of another chain.
    """
    if chain not in CHAINS:
        raise LocalError(f"{chain!r} is not a chain; use one of {', '.join(CHAINS)}")
    address = read_address(text)
    if chain not in address.chains:
        raise LocalError(
            f"{text} is an address for {', '.join(address.chains)}, but the node's chain is"
            f" {chain}; use an address that begins with {_EXAMPLES[chain]}"
        )
    return address.script


def read_address(text: str) -> Address:
    """The address in this text, for any chain. Raises `LocalError` if it is invalid."""
    text = text.strip()
    if _SECRET.fullmatch(text):
        raise PrivateKeyGiven(
            "this is a private key, not an address: keep it secret, and use the address that your"
            " wallet shows for receiving"
        )
    if _SEGWIT.fullmatch(text):
        return _parse_segwit_address(text)
    if _BASE58.fullmatch(text) or from_base58check(text, _BASE58_BYTES):
        return _parse_base58_address(text)
    raise _describe_non_address(text)


def _describe_non_address(text: str) -> LocalError:
    """What a text is that is not a Bitcoin address."""
    for shape, what in _FOREIGN_FORMATS.items():
        if shape.fullmatch(text):
            return LocalError(f"{_quote_beginning(text)} is {what}; {_USE}")
    if not text.isalnum() or len(text) <= NAME_CHARACTERS_MAX:
        shown = repr(text) if len(text) <= _SHOWN_CHARACTERS_MAX else "this text"
        return NotAnAddress(f"{shown} is not a Bitcoin address; {_USE}")
    wrong = f"{_quote_beginning(text)} is not a Bitcoin address"
    if match := _LETTER_FOR_ONE.fullmatch(text):
        kind = MistypedAddress if _is_valid_address(f"{match[1]}1{match[2]}") else LocalError
        return kind(
            f"{wrong}: it has a letter where the digit 1 belongs; type {match[1]}1, or copy the"
            " address from your wallet"
        )
    return LocalError(f"{wrong}: a character is missing or wrong; copy it from your wallet again")


def _is_valid_address(text: str) -> bool:
    try:
        read_address(text)
    except LocalError:
        return False
    return True


def clean_address(text: str) -> str:
    """An address as a person typed or pasted it: without `bitcoin:`, quotes and white space.

    Wallets show addresses in groups of four characters. Invisible characters come from web pages.
    """
    text = "".join(char for char in text if char.isprintable() and not char.isspace())
    text = text.strip(_QUOTES)
    uri = _URI.fullmatch(text)
    address = text if uri is None else uri[1]
    # A QR code has upper case. Statistics must not take it for another address.
    return address.lower() if address.isupper() and _SEGWIT.fullmatch(address) else address


def _quote_beginning(text: str) -> str:
    """The beginning of a text that may be a secret with a typing error."""
    return repr(f"{text[:_BEGINNING_CHARACTERS]}…")


@lru_cache(maxsize=2048)
def format_address(script: bytes, chain: str) -> str:
    """The address of an output script, as wallets of this chain write it; empty without one."""
    if len(script) == 25 and script[:3] == b"\x76\xa9\x14" and script[23:] == b"\x88\xac":
        return _encode_base58(_prefix_for_chain(_KEY_HASHES, chain), script[3:23])
    if len(script) == 23 and script[:2] == b"\xa9\x14" and script[22:] == b"\x87":
        return _encode_base58(_prefix_for_chain(_SCRIPT_HASHES, chain), script[2:22])
    if len(script) < 4 or script[1] != len(script) - 2 or 0 < script[0] <= 0x50:
        return ""
    version = max(0, script[0] - 0x50)
    if version > _VERSION_MAX or not _is_valid_program_size(version, len(script) - 2):
        return ""
    return _encode_segwit(_prefix_for_chain(_HUMAN_PARTS, chain), version, script[2:])


def _prefix_for_chain[P: (int, str)](prefixes: Mapping[P, tuple[str, ...]], chain: str) -> P:
    return next(prefix for prefix, chains in prefixes.items() if chain in chains)


def _encode_base58(version: int, digest: bytes) -> str:
    return to_base58check(bytes([version]) + digest)


def _encode_segwit(human: str, version: int, program: bytes) -> str:
    symbols = [version, *bech32.to_symbols(program)]
    return bech32.encode(human, symbols, bech32.BECH32M if version else bech32.BECH32)


def _parse_base58_address(text: str) -> Address:
    content = from_base58check(text, _BASE58_BYTES)
    if not content:
        raise _mistyped_error(text)
    version, digest = content[0], content[1:]
    if chains := _KEY_HASHES.get(version):
        return Address(b"\x76\xa9\x14" + digest + b"\x88\xac", chains)
    if chains := _SCRIPT_HASHES.get(version):
        return Address(b"\xa9\x14" + digest + b"\x87", chains)
    currency = _OTHER_VERSIONS.get(version, "foreign")
    raise LocalError(f"{text} is a {currency} address; {_USE}")


def _parse_segwit_address(text: str) -> Address:
    if len(text) > ADDRESS_CHARACTERS_MAX:
        raise _mistyped_error(text)
    if text not in (text.lower(), text.upper()):
        raise MistypedAddress(
            f"{text} is not a valid address: it has upper-case and lower-case letters; write it in"
            " lower case, or copy it from your wallet again"
        )
    human, symbols, residue = bech32.decode(text)
    if human not in _HUMAN_PARTS or not symbols:
        raise _mistyped_error(text)
    version, *data = symbols
    if residue != (bech32.BECH32M if version else bech32.BECH32) or version > _VERSION_MAX:
        raise _mistyped_error(text)
    program = bech32.to_bytes(data)
    if program is None or not _is_valid_program_size(version, len(program)):
        raise _mistyped_error(text)
    opcode = 0x50 + version if version else 0
    return Address(bytes([opcode, len(program)]) + program, _HUMAN_PARTS[human])


def _is_valid_program_size(version: int, size: int) -> bool:
    """BIP 141: a program has 2 to 40 bytes, in version 0 exactly 20 or 32."""
    return 2 <= size <= 40 and (version > 0 or size in (20, 32))


def _mistyped_error(text: str) -> MistypedAddress:
    return MistypedAddress(
        f"{text[:ADDRESS_CHARACTERS_MAX]} is not a valid address: a character is missing or wrong;"
        " copy it from your wallet again"
    )
