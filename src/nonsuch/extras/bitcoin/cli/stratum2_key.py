"""The key with which a Bitcoin pool speaks Stratum V2: its file, and the settings for devices.

The file has the secret key in hex, and is made at the first start. It usually lies beside the
pool's journal. All usual journals are in one folder, so a device keeps its settings when its owner
changes from the chain for tests to the real one.
"""

from __future__ import annotations

import asyncio
import os
import secrets
import ssl
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Annotated

from nonsuch import reporting
from nonsuch.cli.access import read_token
from nonsuch.cli.join_instructions import is_for_people
from nonsuch.cli.logs import Logger
from nonsuch.cli.options import option
from nonsuch.cli.terminal import errors
from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.pool.statistics import PoolUrl
from nonsuch.extras.bitcoin.stratum import PoolWire
from nonsuch.extras.bitcoin.stratum2 import keys
from nonsuch.extras.bitcoin.stratum2.channels import UNREAD_BYTES_MAX
from nonsuch.live.driver import Node
from nonsuch.live.sockets.interfaces import own_addresses
from nonsuch.live.tcp import Listener
from nonsuch.node import Wire
from nonsuch.support.system.durable_files import state_folder, write_private_once
from nonsuch.support.system.permissions import ensure_private_folder
from nonsuch.support.text.addresses import ANY_ADDRESS, THIS_MACHINE, HostPort, is_loopback

FILE_NAME = "stratum2.key"

KEYS_AT_ONCE = 30
"""Keys for handshakes that are made in one go: the pool's miners wait two milliseconds."""

PREPARE_SECONDS, REST_SECONDS = 0.01, 1.0
"""The time until the next ones, if more are wanted, and if not."""

KeyFile = Annotated[
    Path | None,
    option("FILE", "Secret key for Stratum V2; made if missing", usual="beside the journal"),
]


class KeyMade(reporting.Fact, frozen=True):
    """The pool has found no key for Stratum V2, and has made one."""

    file: str
    then: str = "back this file up, and keep it secret"


class KeyNotKept(reporting.Fact, frozen=True):
    """The pool cannot write its key for Stratum V2."""

    why: str
    then: str = "the next start has another key; name a file with --key-file"


class Stratum2Served(reporting.Fact, frozen=True):
    """Miners that speak Stratum V2 call this address. It ends with the pool's public key."""

    address: str
    key: str


class StratumVersions:
    """The versions of Stratum on a pool's port. Raises `LocalError` if its key cannot be used.

    Stratum V2 needs its extra, and a port without `tls`. `key` is then the public key as people
    type it, and otherwise empty. `urls` has the address for Stratum v1 once the pool listens.
    """

    def __init__(
        self,
        key_file: Path | None,
        journal: Path | None,
        log: Logger,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._log = log
        self._tls = tls
        self._public = b""
        self.urls: tuple[PoolUrl, ...] = ()
        self._wire: Callable[[], Wire] = PoolWire
        self._prepare: Callable[[int], bool] | None = None
        if tls is not None:
            if key_file is not None:
                raise LocalError("--key-file is of no use here: Stratum V2 cannot use a TLS port")
            return
        try:
            from nonsuch.extras.bitcoin.stratum2 import noise, wires
        except ImportError:
            if key_file is not None:
                raise LocalError(f"--key-file is for Stratum V2: {keys.MISSING}") from None
            return
        usual = (state_folder() if journal is None else journal.parent) / FILE_NAME
        secret = _load_or_create_secret(key_file or usual, log, is_named=key_file is not None)
        self._public = noise.public_key(secret)
        responder = noise.Responder(secret, secrets.token_bytes)
        self._wire, self._prepare = partial(wires.EitherPoolWire, responder), responder.prepare

    @property
    def key(self) -> str:
        """The public key as people type it."""
        return keys.key_text(self._public) if self._public else ""

    def listener(self, host: str, port: int) -> Listener:
        """The pool's port."""
        return Listener(host, port, self._wire, self._tls, UNREAD_BYTES_MAX)

    async def run(self, node: Node) -> None:
        """Beside the pool: announce its addresses, and make keys for handshakes."""
        host, port = node.addresses[0]
        if host in ANY_ADDRESS:
            host = next((own.address for own in own_addresses(host)), THIS_MACHINE)
        scheme = "stratum+tcp" if self._tls is None else "stratum+tcps"
        self.urls = (PoolUrl(f"{scheme}://{HostPort(host, port)}"),)
        if self._prepare is None:
            return
        self._announce_address(host, port)
        while True:
            wants_more = self._prepare(KEYS_AT_ONCE)
            await asyncio.sleep(PREPARE_SECONDS if wants_more else REST_SECONDS)

    def _announce_address(self, host: str, port: int) -> None:
        self._log(Stratum2Served(str(keys.PoolAddress(host, port, self._public)), self.key))
        if is_for_people() and not is_loopback(host):
            errors.print(
                "nonsuch: for Stratum V2, a Bitaxe needs these settings:\n"
                f"  Stratum Host          {host}\n"
                f"  Stratum Port          {port}\n"
                "  Stratum Protocol      Stratum V2\n"
                f"  SV2 Authority Pubkey  {self.key}"
            )


def _load_or_create_secret(file: Path, log: Logger, *, is_named: bool) -> bytes:
    if not os.path.lexists(file):
        secret = keys.new_secret(secrets.token_bytes)
        try:
            if not is_named:  # A missing folder in an option is rather a typing error.
                ensure_private_folder(file.parent)
            if write_private_once(file, f"{secret.hex()}\n".encode()):
                log(KeyMade(str(file)))
        except OSError as error:
            why = f"cannot keep the key for Stratum V2 in {file}: {error.strerror}"
            if is_named:
                raise LocalError(f"{why}; name another file") from None
            log(KeyNotKept(why))  # A pool that needs no disk must still start.
            return secret
    if not os.access(file, os.R_OK) or file.is_dir():
        raise LocalError(
            f"cannot read the key for Stratum V2 from {file}; check that it is a file, and that it"
            " belongs to the user that runs the pool"
        )
    try:
        return keys.read_secret(read_token(file, name="key"))
    except LocalError as error:
        raise LocalError(
            f"cannot use {file} for Stratum V2: {error}; restore it from a backup, or delete it"
            " and type the pool's new key into its devices"
        ) from None
