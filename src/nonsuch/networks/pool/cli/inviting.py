"""`pool --invite`: the pool's own token and certificate, and the line for other machines."""

from __future__ import annotations

import os

import click

from nonsuch.cli import options
from nonsuch.cli.access import TOKEN_VARIABLE, read_token, server_tls
from nonsuch.cli.join_instructions import OWN_LINES, address_remarks
from nonsuch.cli.terminal import note
from nonsuch.errors import LocalError, as_local_error
from nonsuch.live.pool_credentials import PoolCredentials
from nonsuch.live.sockets.interfaces import OwnIp, host_ips, own_addresses
from nonsuch.protocols.tokens import key_of
from nonsuch.system.durable_files import write_private
from nonsuch.text.addresses import ANY_ADDRESS, THIS_MACHINE, HostPort, is_loopback
from nonsuch.text.invitations import PoolInvitation
from nonsuch.text.program_name import program_elsewhere, python_elsewhere

_USELESS = dict.fromkeys(
    ("token_file", "tls_cert", "tls_key"),
    "a pool with an invitation makes its own token and certificate; remove one of the two options",
)


def prepare_invitation(host: str, port: int, *, renew: bool) -> tuple[list[str], PoolCredentials]:
    """The hosts to listen on, and the credentials, which are in use until the command ends."""
    context = click.get_current_context()
    options.refuse_useless(context, _USELESS)
    if not port:
        raise LocalError("an invitation needs the same port after a restart: choose one above 0")
    if os.environ.get(TOKEN_VARIABLE):
        note(f"{TOKEN_VARIABLE} is ignored: a pool with an invitation has its own token")
    host = host if options.is_typed(context, "host") else "0.0.0.0"
    ips = own_addresses(host) if host in ANY_ADDRESS else [*map(OwnIp, host_ips(host))]
    # The owner's commands without an address call 127.0.0.1.
    hosts = [host] if host in ANY_ADDRESS or OwnIp(THIS_MACHINE) in ips else [host, THIS_MACHINE]
    ips = ips or [OwnIp(THIS_MACHINE)]
    own = PoolCredentials(port)
    context.with_resource(own.in_use(renew=renew))
    if renew:  # Now, because the pool may still fail to start.
        note("the earlier invitation is now invalid; --invite keeps the new one")
    invitation = _saved_invitation(own, HostPort(ips[0].address, port))
    context.meta[OWN_LINES] = _lines(invitation, own, ips)
    return hosts, own


def _saved_invitation(own: PoolCredentials, address: HostPort) -> PoolInvitation:
    try:
        server_tls(own.certificate, None)
        invitation = PoolInvitation(address, own.fingerprint(), key_of(read_token(own.token_file)))
    except LocalError as error:
        raise LocalError(f"{error}; restore the file, or use --new-invitation") from None
    with as_local_error(f"cannot write {own.invitation_file}"):
        write_private(own.invitation_file, f"{invitation.text}\n".encode())
    return invitation


def _lines(invitation: PoolInvitation, own: PoolCredentials, ips: list[OwnIp]) -> list[str]:
    host, port = invitation.address
    alone = f"only this machine can reach {host}: check its network, and --host"
    remarks = [
        python_elsewhere(),
        *([alone] if is_loopback(host) else address_remarks(ips, port)),
        f"the invitation is in {own.invitation_file}, and the token in {own.token_file.name}",
    ]
    line = f"On each other machine:  {program_elsewhere()} miner {invitation.text}"
    return [line, *(f"nonsuch: {remark}" for remark in remarks if remark)]
