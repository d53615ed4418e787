"""Connections to other services, and the check that the right service answers.

The first bytes of a server show which service it is (`protocols/service_detection.py`). If another
service answers at the first contact, a node that needs the right one ends with an error; any other
node gets the error as the reason of a `Disconnected`. If a server accepts the connection and sends
nothing, the node sends it an HTTP request on a second connection, to find out what it is.
"""

from __future__ import annotations

import asyncio
import errno
import socket
import ssl
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from nonsuch.errors import LocalError
from nonsuch.live.log_handlers import log_warning
from nonsuch.live.owner_token import offered_token
from nonsuch.live.pool_credentials import PoolCredentials
from nonsuch.live.sockets import connections
from nonsuch.live.sockets.connections import DIAL_SECONDS, Connection, ConnectionHandler, reason_of
from nonsuch.live.sockets.outgoing import Address, Resolve, connect_host, probe_http, transport_of
from nonsuch.live.sockets.pinning import WrongFingerprint
from nonsuch.live.sockets.tls_probe import Unconfirmed, confirm_plaintext, needs_probe
from nonsuch.node import Disconnected, Event, Wire
from nonsuch.protocols import service_detection
from nonsuch.protocols.tokens import SendsToken
from nonsuch.support.system.locks import is_locked
from nonsuch.support.system.timers import timeout
from nonsuch.support.text.addresses import is_loopback
from nonsuch.support.text.invitations import read_invitation

SILENT_SECONDS = 3.0
"""How long a server may be silent before it is asked what it is."""

ANSWER_SECONDS = 3.0
"""How long it may take to answer that."""

REACHED_MAX = 4096
"""Addresses that are remembered as right. A peer with `--discover` may call any number of them."""

PROBE_SECONDS = 2 * DIAL_SECONDS
"""How long a probe may take, with a second connection if the server refuses the probe."""


class OtherService(LocalError):
    """The service `found` has answered in place of the one that the node needs."""

    def __init__(self, why: str, found: service_detection.Service) -> None:
        super().__init__(why)
        self.found = found


class _DialFailed(Exception):
    """A call has failed. If that `is_final`, the next call will fail too."""

    def __init__(
        self, why: str, *, is_final: bool = False, found: service_detection.Service | None = None
    ) -> None:
        super().__init__(why)
        self.is_final = is_final
        self.found = found


class Dialer:
    """The calls of a node to the addresses of its `book`, by their names.

    `handler` gets the connections, `deliver` the calls that fail, and `fail` an error if another
    service answers in place of one that the node needs.
    """

    def __init__(
        self,
        handler: ConnectionHandler,
        book: Mapping[str, Address],
        *,
        deliver: Callable[[Iterable[Event]], None],
        fail: Callable[[LocalError], None],
        resolve: Resolve,
    ) -> None:
        self._handler = handler
        self._book = book
        self._deliver = deliver
        self._fail = fail
        self._resolve = resolve
        self._reached: dict[str, None] = {}
        self._followed: dict[str, Address] = {}
        self._warnings: dict[str, set[str]] = {}
        self._dialling: set[str] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._closing = False

    def close(self) -> set[asyncio.Task[None]]:
        """Make no more calls, and return those that are still to end."""
        self._closing = True
        for task in self._tasks:
            task.cancel()
        return set(self._tasks)

    def dial(self, name: str) -> None:
        """Call the address of this name. The core gets the result as an event."""
        address = self._book.get(name)
        assert address is not None, f"the core dials {name!r}, which has no address"
        if name not in self._dialling and not self._closing:
            self._dialling.add(name)
            self._follow_invitation(name, address)
            self._start_task(self._dial_or_report_failure(name, self._address(name)))

    def _follow_invitation(self, name: str, address: Address) -> None:
        """Read its file. If another program is writing it, the last whole invitation counts."""
        if address.invitation_file is None:
            return
        try:
            (host, port), fingerprint, key = read_invitation(address.invitation_file)
        except LocalError as error:
            self._warn_once(name, f"{error}; using the earlier invitation")
        else:
            wire = partial(_wire_with_token, address.wire, key if address.sends_key else "")
            address = replace(address, host=host, port=port, fingerprint=fingerprint, wire=wire)
            self._followed[name] = address

    def _address(self, name: str) -> Address:
        return self._followed.get(name) or self._book[name]

    def _start_task(self, call: Coroutine[None, None, None]) -> None:
        task = asyncio.create_task(call)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _dial_or_report_failure(self, name: str, address: Address) -> None:
        try:
            await self._connect(name, address)
        except _DialFailed as failure:
            self._dialling.discard(name)
            why = str(failure)
            if not (failure.is_final and self._fail_if_required(name, why, failure.found)):
                self._deliver((Disconnected(0, why, name),))

    async def _connect(self, name: str, address: Address) -> None:
        """Make the connection, or raise `_DialFailed`."""
        typed = address
        silence = describe_unreachable(TimeoutError(), address)
        try:
            raw = await connect_host(address.host, address.port, self._resolve, DIAL_SECONDS)
            address = _as_owner(address, raw)  # Only now: the pool may have started later.
            if needs_probe(address):
                silence = service_detection.unanswered_probe(str(address), "it is silent")
                async with timeout(PROBE_SECONDS):
                    raw = await confirm_plaintext(raw, address.wire())
            silence = f"cannot reach {address}: it does not finish the TLS handshake"
            async with timeout(DIAL_SECONDS):
                await _attach(raw, address, Connection(self._handler, address.wire(), name))
        except TimeoutError:
            raise _DialFailed(silence) from None
        except Unconfirmed as error:
            raise _failed_probe_error(error.answer, address) from None
        except (OSError, OverflowError) as error:
            advice = _tls_advice(error, address)
            if not advice or address.fingerprint == typed.fingerprint:
                why = advice or describe_unreachable(error, address)
                raise _DialFailed(why, is_final=bool(advice)) from None
            # The user's own pool runs on another machine with the same home folder.
            await self._connect(name, replace(typed, may_be_own=False))

    # Is it the right service?

    def on_connected(self, name: str) -> None:
        """A connection to this address was made: it may be called again."""
        self._dialling.discard(name)

    def await_greeting(self, connection: Connection, name: str) -> None:
        """See that the server answers, if it is one that greets its callers."""
        service = connection.service
        if service is not None and service.greets and name not in self._reached:
            self._start_task(self._probe_if_silent(connection, self._address(name)))

    async def _probe_if_silent(self, connection: Connection, address: Address) -> None:
        """If the server stays silent, ask what it is: perhaps it waits for another protocol."""
        await asyncio.sleep(SILENT_SECONDS)
        if connection.is_heard or connection.transport is None:
            return
        beginning = await probe_http(address, ANSWER_SECONDS, self._resolve)
        if not connection.is_heard:
            self.rejects_service(connection, beginning)

    def rejects_service(self, connection: Connection, beginning: bytes) -> bool:
        """Whether these bytes are of another service than the wanted one; then hang up."""
        name, wanted, found = connection.dialled, connection.service, None
        if name is not None and wanted is not None:
            found = service_detection.detect_service(beginning)
        if name is None or wanted is None or found in (None, wanted):
            return False
        why = service_detection.wrong_service(str(self._address(name)), found, wanted)
        if not self._fail_if_required(name, why, found):
            self._handler.hang_up(connection.number, why)
        return True

    def on_valid_message(self, name: str) -> None:
        """The right service has answered at this address."""
        self._reached[name] = None
        self._warnings.pop(name, None)
        if len(self._reached) > REACHED_MAX:
            oldest = next(iter(self._reached))
            del self._reached[oldest]
            self._warnings.pop(oldest, None)

    def _fail_if_required(
        self, name: str, why: str, found: service_detection.Service | None = None
    ) -> bool:
        """Whether the node ends because this address is not what it needs.

        If the right service has answered there before, the node calls again: it may come back.
        """
        ends = self._book[name].needed and name not in self._reached
        if ends:
            self._fail(LocalError(why) if found is None else OtherService(why, found))
        elif name in self._reached or name in self._followed:
            self._warn_once(name, f"{why}; trying again")
        return ends

    def _warn_once(self, name: str, text: str) -> None:
        """A core reports only the first reason of an outage, such as "it hung up"."""
        if text not in (logged := self._warnings.setdefault(name, set())):
            logged.add(text)
            log_warning(text)


async def _attach(raw: socket.socket, address: Address, connection: Connection) -> None:
    """Give a socket to its connection.

    If this is cancelled just after the connection was made, uvloop closes it without a report. A
    node that stops would then wait for its end for ever.
    """
    try:
        await transport_of(raw, address, lambda: connection)
    except asyncio.CancelledError:
        if connection.transport is not None:
            connection.connection_lost(None)
        raise


def _wire_with_token(make_wire: Callable[[], Wire], token: str) -> Wire:
    """Without a token, the wire sends that of the core."""
    wire = make_wire()
    if isinstance(wire, SendsToken):
        wire.use_token(token)
    return wire


def _as_owner(address: Address, raw: socket.socket) -> Address:
    """Add the credentials that this user's pool has made, if `raw` is connected to it."""
    with suppress(OSError, LocalError):  # The caller then learns what it needs.
        host = raw.getpeername()[0]
        is_here = is_loopback(host) or host == raw.getsockname()[0]
        if not (is_here and isinstance(address.wire(), SendsToken)):
            return address
        if token := offered_token(host, address.port):
            return replace(address, wire=partial(_wire_with_token, address.wire, token))
        if address.may_be_own and is_locked((own := PoolCredentials(address.port)).lock):
            wire = partial(_wire_with_token, address.wire, own.token())
            return replace(address, wire=wire, fingerprint=own.fingerprint())
    return address


def _failed_probe_error(answer: bytes, address: Address) -> _DialFailed:
    """The failure of a call whose probe got this answer, which is no message."""
    found, wanted = service_detection.detect_service(answer), address.service
    if wanted is not None and found not in (None, wanted):
        why = service_detection.wrong_service(str(address), found, wanted)
        return _DialFailed(f"{why}; the token was not sent", is_final=True, found=found)
    fault = "its answer is invalid" if answer else "it hung up"
    return _DialFailed(service_detection.unanswered_probe(str(address), fault))


def describe_unreachable(error: BaseException, address: Address) -> str:
    """Why a call has failed with this error of the system, and what to check."""
    advice = _connect_advice(error, address)
    if isinstance(error, TimeoutError):
        return f"no answer from {address}: {advice}"
    return f"cannot reach {address}: {reason_of(error)}{advice and f'; {advice}'}"


def _connect_advice(error: BaseException, address: Address) -> str:
    """What to check after an error of the system; empty if nothing is known."""
    no_firewall = f"that no firewall there blocks port {address.port}"
    server = "the node" if address.service is None else address.service.the_name
    match error:
        case TimeoutError():
            return f"check that {server} runs, and {no_firewall}"
        case ConnectionRefusedError() if is_loopback(address.host):
            return f"check that {server} runs"
        case ConnectionRefusedError():
            return f"check that {server} runs, and that it listens for other machines (--host)"
        case socket.gaierror():
            return "type the machine's address in place of its name"
        case OSError(errno=errno.EHOSTUNREACH):  # Some firewalls answer this.
            return f"check that both machines are in one network, and {no_firewall}"
        case OSError(errno=errno.ENETUNREACH):
            return "check that this machine is in a network"
        case _:
            return ""


def _tls_advice(error: BaseException, address: Address) -> str:
    """What to do about a handshake that will always fail; empty for other errors."""
    if isinstance(error, WrongFingerprint):
        return service_detection.wrong_pool(str(address), "it has another certificate")
    if address.fingerprint and connections.is_plaintext_peer(error):
        return service_detection.wrong_pool(str(address), "it does not speak TLS")
    if isinstance(error, ssl.SSLCertVerificationError):
        return service_detection.wrong_certificate(
            str(address), error.verify_message, error.verify_code
        )
    if connections.is_plaintext_peer(error):
        return service_detection.wrong_tls(str(address))
    return ""
