"""Addresses of servers, and access to them: tokens and TLS."""

from __future__ import annotations

import functools
import os
import ssl
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple
from urllib.parse import parse_qs

from nonsuch import LocalError
from nonsuch.cli.terminal import errors, printable
from nonsuch.errors import as_local_error, check_text
from nonsuch.live.sockets.interfaces import Resolve, host_ips, own_name_advice
from nonsuch.live.tcp import Address, Wire, reason_of
from nonsuch.protocols import service_detection
from nonsuch.protocols.tokens import TOKEN_VARIABLE as TOKEN_VARIABLE
from nonsuch.protocols.tokens import strip_token
from nonsuch.support.system import quoting
from nonsuch.support.system.durable_files import first_bytes
from nonsuch.support.system.permissions import hiding_commands
from nonsuch.support.text import invitations
from nonsuch.support.text.addresses import (
    MINING_PAGE,
    THIS_MACHINE,
    HostPort,
    is_loopback,
    parse_host_port,
    refuse_url_list,
)
from nonsuch.support.text.encodings import ansi_guess, decode_text

POOL_PORT = service_detection.POOL.port
"""The default port of a pool."""


TOKEN_CHARACTERS_MAX = 128
SECRET_BYTES_MAX = 2**16
"""At most this much of a token's file is read: enough for a token and empty lines."""


def parse_address(text: str, what: str, default_port: int = POOL_PORT) -> HostPort:
    """`addresses.parse_host_port`, with the port of a pool as the default."""
    return parse_host_port(text, what, default_port)


def check_exposure(
    host: str,
    token: str,
    *,
    insecure: bool,
    switch: str = "--insecure",
    easier: str = "",
    resolve: Resolve = host_ips,
) -> None:
    """Raise `LocalError` if other machines could connect without a token.

    `switch` is the option that allows it. If the host is a name that stands for this machine alone,
    the error says what to type in its place. Otherwise it ends with the advice `easier`.
    """
    if not (token or insecure or is_loopback(host)):
        _refuse_loopback_name(host, resolve)
        raise LocalError(
            f"other machines can reach {host}: give a token (--token-file, or NONSUCH_TOKEN in the"
            f" environment), or add {switch} to let everyone in{easier}"
        )


def check_strangers(host: str, peers: str, *, insecure: bool, resolve: Resolve = host_ips) -> None:
    """Raise `LocalError` if other machines could connect; the protocol of `peers` has no tokens."""
    if not (insecure or is_loopback(host)):
        _refuse_loopback_name(host, resolve)
        raise LocalError(
            f"listening on {host} lets {peers} on other machines in, and they cannot show a token;"
            f" listen on {THIS_MACHINE}, or add --insecure to allow that"
        )


def check_reach(host: str, peers: Sequence[HostPort], resolve: Resolve = host_ips) -> None:
    """Raise `LocalError` if `host` is a name at which only this machine hears its `peers`.

    It may be right if all peers are on this machine too.
    """
    if advice := own_name_advice(host, resolve):
        for peer in peers:
            addresses = (peer.host,) if is_loopback(peer.host) else resolve(peer.host)
            if not addresses or not all(map(is_loopback, addresses)):
                raise LocalError(advice)


def _refuse_loopback_name(host: str, resolve: Resolve) -> None:
    if advice := own_name_advice(host, resolve):
        raise LocalError(advice)


def read_token(file: Path | None, variable: str = TOKEN_VARIABLE, name: str = "token") -> str:
    """The token from a file, else from the environment; empty if there is neither.

    Messages call it by its `name`: it may also be a password.
    """
    if file is None:
        token = decode_text(os.fsencode(os.environ.get(variable, "")), variable).strip()
    else:
        token = decode_text(_read_secret_file(file, name), str(file), ansi_guess(str(file))).strip()
        if not token:
            raise LocalError(f"the {name} file {file} is empty")
    invitations.refuse_invitation(token, str(file or variable))
    if "\0" in token:
        raise LocalError(
            f"the {name} in {file or variable} has a zero byte: write it as plain text"
        )
    if len(token) > TOKEN_CHARACTERS_MAX:
        raise LocalError(
            f"the {name} in {file or variable} has {len(token)} characters; at most"
            f" {TOKEN_CHARACTERS_MAX} are allowed"
        )
    return token


def chosen_token(key: str | None, token_file: Path | None, variable: str = TOKEN_VARIABLE) -> str:
    """The key or token that was typed, or else what `read_token` finds."""
    if not key:
        return read_token(token_file, variable)
    if token_file is not None:
        raise LocalError(
            "--token-file and a key are two ways to authenticate: type only one of them"
        )
    check_text(key, "the key")
    invitations.refuse_invitation(key, "--key")
    return key[:TOKEN_CHARACTERS_MAX]


def without_key(address: str) -> tuple[str, str]:
    """An address as people type it, and the key or token in it; empty if it has none.

    Both are in KEY@HOST:PORT, HOST:PORT?key=KEY, and a dashboard's link for mining. The link has
    the dashboard's port, so the server's own port is the default one.
    """
    text = strip_token(address)
    refuse_url_list(text)
    rest = text.removeprefix("http://").removeprefix("https://")
    where, _, query = rest.partition("?")
    typed = parse_qs(query)
    key = next((typed[name][0] for name in ("key", "token") if name in typed), "")
    host_port, _, path = where.partition("/")
    if path.strip("/") == MINING_PAGE:
        return parse_address(host_port, "the link's host").host, key
    before, at, host = where.rpartition("@")
    if at and rest == text:
        return host, before
    return (host_port, key) if key else (address, "")


def _read_secret_file(file: Path, name: str) -> bytes:
    """The first `SECRET_BYTES_MAX` bytes of a file that only its owner should read."""
    with as_local_error(f"cannot read the {name} from {file}", file):
        content = first_bytes(file, SECRET_BYTES_MAX)
        warn_if_others_can_read(file)
    return content


def warn_if_others_can_read(file: Path) -> None:
    """Print once how to make a secret file private, unless it is."""
    if commands := ", then ".join(map(quoting.join_command, hiding_commands(file))):
        name = quoting.quote(str(file))
        _warn_once(f"nonsuch: other users of this machine can read {name}: {commands}")


@functools.cache
def _warn_once(text: str) -> None:
    """Print a warning. Its file may be read again."""
    errors.print(printable(text))


def server_tls(certificate: Path | None, key: Path | None) -> ssl.SSLContext | None:
    """The TLS settings of a server; None for no TLS."""
    if certificate is None and key is None:
        return None
    if certificate is None:
        raise LocalError("--tls-key needs --tls-cert")
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    secret = key or certificate  # One file can hold both.
    try:
        context.load_cert_chain(certificate, key)
        warn_if_others_can_read(secret)
    except OSError as error:
        what = f"the certificate {certificate} with the key in {secret}"
        raise _tls_file_error(what, error, "both must be PEM, and belong together") from None
    return context


class Access(NamedTuple):
    """What a client needs to connect to a server: its host and port, a token and TLS settings.

    `options` give another command the same access. With a `fingerprint`, that command needs
    `invited_by` as its address. For `may_be_own` and `invitation_file` see `Address`.
    """

    place: HostPort
    token: str = ""
    tls: ssl.SSLContext | None = None
    options: tuple[str, ...] = ()
    fingerprint: str = ""
    invited_by: str = ""
    may_be_own: bool = False
    invitation_file: Path | None = None

    @classmethod
    def found(
        cls,
        address: str,
        token_file: Path | None = None,
        *,
        key: str | None = None,
        tls: bool = False,
        authority: Path | None = None,
        what: str = "POOL",
        variable: str = TOKEN_VARIABLE,
    ) -> Access:
        """Make it from options and the environment. Messages call the address `what`."""
        pool, file = invitations.read_address(address)
        if file is not None:
            warn_if_others_can_read(file)
        elif address.endswith((".txt", ".invitation")):
            _warn_once("nonsuch: to read the invitation from a file, write file: before its name")
        text, in_address = without_key(pool) if isinstance(pool, str) else (str(pool.address), "")
        host_port = parse_address(text, what if pool == address else address)
        key = strip_token(key or in_address)
        options = (
            *(("--token-file", str(token_file)) if token_file is not None else ()),
            *(("--key", key) if key else ()),
            *(("--tls",) if tls else ()),
            *(("--tls-ca", str(authority)) if authority is not None else ()),
        )
        if isinstance(pool, str):
            token = chosen_token(key, token_file, variable)
            context = client_tls(tls=tls, authority=authority)
            return cls(host_port, token, context, options, may_be_own=not options)
        if tls or authority is not None:
            raise LocalError("an invitation names its certificate: remove the options for TLS")
        token = chosen_token(key, token_file) if options else pool.key
        shown, file = invitations.shown_address(address), invitations.file_to_follow(file)
        return cls(host_port, token, None, options, pool.fingerprint, shown, invitation_file=file)

    @property
    def shown(self) -> str:
        """The server in a message that may come much later, when its file has another address."""
        return self.invited_by if self.invitation_file else str(self.place)

    def address(self, wire: Callable[[], Wire]) -> Address:
        """The address for the driver: host and port, the protocol and the TLS settings."""
        return Address(
            *self.place,
            wire,
            self.tls,
            has_token=bool(self.token),
            fingerprint=self.fingerprint,
            may_be_own=self.may_be_own,
            invitation_file=self.invitation_file,
            sends_key=not self.options,
        )

    def miner_dial(self, wire: Callable[[], Wire]) -> Address | Mapping[str, Address]:
        """The `dial` of a `Service` that does not end if its file has an outdated invitation."""
        return {"": self.address(wire)} if self.invitation_file else self.address(wire)


def client_tls(*, tls: bool, authority: Path | None) -> ssl.SSLContext | None:
    """The TLS settings of a client; None for no TLS."""
    if not tls and authority is None:
        return None
    try:
        return ssl.create_default_context(cafile=authority)
    except OSError as error:
        raise _tls_file_error(f"the certificate {authority}", error, "it must be PEM") from None


def _tls_file_error(what: str, error: OSError, rule: str) -> LocalError:
    """The error for files that OpenSSL does not take. Its own texts name lines of its code."""
    why = rule if isinstance(error, ssl.SSLError) else reason_of(error)
    return LocalError(f"cannot use {what}: {why}")
