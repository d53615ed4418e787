"""A pool's files in the state folder: its owner's token, and what `--invite` makes and prints."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

import click

from nonsuch.cli import options
from nonsuch.cli.access import TOKEN_VARIABLE, read_token, server_tls
from nonsuch.cli.join_instructions import OWN_LINES, address_remarks, is_for_people
from nonsuch.cli.terminal import note, warn
from nonsuch.errors import LocalError, as_local_error
from nonsuch.live.owner_token import offer_token
from nonsuch.live.pool_credentials import PoolCredentials
from nonsuch.live.sockets.interfaces import OwnIp, host_ips, own_addresses, own_name_advice
from nonsuch.live.user_identity import own_name
from nonsuch.protocols.tokens import key_of, random_token
from nonsuch.support.system.durable_files import has_content, write_private
from nonsuch.support.text.addresses import ANY_ADDRESS, THIS_MACHINE, HostPort, is_loopback
from nonsuch.support.text.invitations import PoolInvitation, read_invitation
from nonsuch.support.text.program_name import program_elsewhere, python_elsewhere

_USELESS = dict.fromkeys(
    ("token_file", "tls_cert", "tls_key"),
    "a pool with an invitation makes its own token and certificate; remove one of the two options",
)


OWNER_ONLY = (
    "; only the account that has started this pool has its token, in its state folder. To let"
    " others in, start `nonsuch pool` with --invite, --token-file or --insecure"
)

GIVE_TOKEN = "; give the pool's token with --token-file, or its key with --key"


def claim_files(port: int) -> PoolCredentials:
    """The files of this machine's pool, which no other machine takes until the command ends."""
    own = PoolCredentials(port)
    if own.claim(click.get_current_context().with_resource(ExitStack())):
        return own
    separate = PoolCredentials(port, is_separate=True)
    warn(
        f"a pool on another machine uses {own.stem}.*, so the pool on this machine has its own jobs"
        f" and invitation from now on, in {separate.stem.name}.*"
    )
    return separate


def owners_token(
    own: PoolCredentials | None, port: int, of_fleet: str
) -> tuple[str, Callable[[str, int], None]]:
    """The token of a pool that was given none, and the `on_bound` that offers it to its owner.

    If the state folder cannot keep the token, each start has a new one.
    """
    until = click.get_current_context().with_resource(ExitStack())
    token, remark = of_fleet or random_token(), ""
    if not of_fleet:
        with suppress(OSError):
            file = (own or PoolCredentials(port)).ensure_token()
            token, remark = read_token(file), f"; its token is in {file}"

    def offer(host: str, port: int) -> None:
        try:
            offer_token(token, until, host, port)
        except (OSError, LocalError) as error:  # A pool with a full disk still has its miners.
            warn(f"your commands need --token-file, because they cannot find the token: {error}")

    if is_for_people():
        note(f"only your own account can use this pool{remark}")

    return token, offer


def prepare_invitation(
    own: PoolCredentials, host: str, port: int, journal: Path | None, *, renew: bool
) -> list[str]:
    """The hosts to listen on. The credentials are in use until the command ends."""
    context = click.get_current_context()
    options.refuse_useless(context, _USELESS)
    if not port:
        raise LocalError("an invitation needs the same port after a restart: choose one above 0")
    if os.environ.get(TOKEN_VARIABLE):
        note(f"{TOKEN_VARIABLE} is ignored: a pool with an invitation has its own token")
    host = host if options.is_typed(context, "host") else "0.0.0.0"
    name = host if host not in ANY_ADDRESS and re.fullmatch(r"(?a)[\w.-]+", host) else ""
    if name.partition(".")[0].lower() == own_name().partition(".")[0].lower():
        # Debian gives its own name a loopback address. Other machines find the real one.
        host = "0.0.0.0" if own_name_advice(name) else host
    ips = own_addresses(host) if host in ANY_ADDRESS else [*map(OwnIp, host_ips(host))]
    # The owner's commands without an address call 127.0.0.1.
    hosts = [host] if host in ANY_ADDRESS or OwnIp(THIS_MACHINE) in ips else [host, THIS_MACHINE]
    ips = ips or [OwnIp(THIS_MACHINE)]
    traces = journal, own.invitation_file, own.token_file
    is_lost = own.is_missing and any(f and os.access(f, os.F_OK) for f in traces)
    context.with_resource(own.in_use(renew=renew))
    if renew:  # Now, because the pool may still fail to start.
        note("the earlier invitation is now invalid; --invite keeps the new one")
    elif is_lost:
        warn(
            f"this pool has run before, but had no {own.certificate}, so its invitation is new. At"
            " its first --invite, that is right. If miners have an earlier invitation, stop the"
            " pool and restore the whole state folder"
        )
    elif _has_other_secrets(own):
        warn(
            "the earlier invitation is invalid, because --new-invitation was interrupted or the"
            " pool's secrets were replaced: give the new invitation to the miners"
        )
    invitation = _saved_invitation(own, HostPort(name or ips[0].address, port))
    context.meta[OWN_LINES] = _lines(invitation, own, ips[:1] if name else ips)
    return hosts


def _has_other_secrets(own: PoolCredentials) -> bool:
    """Whether the secrets are not those of the invitation that the pool has printed last."""
    try:
        _, *printed = read_invitation(own.invitation_file)
        return printed != [own.fingerprint(), key_of(read_token(own.token_file))]
    except LocalError:  # There is no such invitation, or `_saved_invitation` reports the damage.
        return False


def _saved_invitation(own: PoolCredentials, address: HostPort) -> PoolInvitation:
    try:
        server_tls(own.certificate, None)
        invitation = PoolInvitation(address, own.fingerprint(), key_of(read_token(own.token_file)))
    except LocalError as error:
        raise LocalError(f"{error}; restore the file, or use --new-invitation") from None
    line = f"{invitation.text}\n".encode()
    with as_local_error(f"cannot write {own.invitation_file}"):
        if not has_content(own.invitation_file, line):  # The disk may be full.
            write_private(own.invitation_file, line)
    return invitation


def _lines(invitation: PoolInvitation, own: PoolCredentials, ips: list[OwnIp]) -> list[str]:
    host, port = invitation.address
    alone = f"only this machine can reach {host}: check its network, and --host"
    remarks = [
        python_elsewhere(),
        *([alone] if is_loopback(ips[0].address) else address_remarks(ips, port)),
        f"the invitation is in {own.invitation_file}, and the token in {own.token_file.name}",
    ]
    line = f"On each other machine:  {program_elsewhere()} miner {invitation.text}"
    return [line, *(f"nonsuch: {remark}" for remark in remarks if remark)]
