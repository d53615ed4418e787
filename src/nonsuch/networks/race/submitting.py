"""The client of a race: it gives one text to several nodes at the same time."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Iterable

from nonsuch.errors import LocalError
from nonsuch.live.run import answered_in_time
from nonsuch.live.sockets.connections import DIAL_SECONDS
from nonsuch.live.sockets.outgoing import connect_host, resolve_tcp
from nonsuch.live.tcp import reason_of
from nonsuch.networks.race.messages import marked
from nonsuch.protocols.service_detection import RACE_NODE, detect_service, wrong_service
from nonsuch.support.text.addresses import HostPort

REPLY_BYTES_MAX = 4096


class Unanswered(LocalError):
    """The connection was open, so the text may have arrived, or may still arrive."""


async def send_text(text: str, nodes: Iterable[HostPort]) -> list[str | LocalError]:
    """Send a text to all nodes. Returns for each one its reply, or the error of its call."""
    return await asyncio.gather(*(_reply_or_error(text, node) for node in nodes))


async def _reply_or_error(text: str, node: HostPort) -> str | LocalError:
    raw = None
    try:
        raw = await connect_host(*node, resolve_tcp, DIAL_SECONDS)
        async with answered_in_time():
            reply = await _send_and_receive(marked(text), raw)
    except (OSError, LocalError) as error:
        kind = LocalError if raw is None else Unanswered
        return kind(f"no node answers at {node} ({reason_of(error)})")
    if (service := detect_service(reply)) not in (None, RACE_NODE):
        return LocalError(wrong_service(str(node), service, RACE_NODE))
    return reply.decode(errors="replace")


async def _send_and_receive(data: bytes, raw: socket.socket) -> bytes:
    """Send as `nc -N` does: the end of the input is the end of the transaction."""
    reader, writer = await asyncio.open_connection(sock=raw)
    try:
        writer.write(data)
        writer.write_eof()
        if reply := await reader.read(REPLY_BYTES_MAX):
            return reply
        raise LocalError("the connection was closed")
    finally:
        writer.close()
