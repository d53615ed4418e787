"""The client of a race: it gives one text to several nodes at the same time."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable

from nonsuch.errors import LocalError
from nonsuch.live.run import answered_in_time
from nonsuch.live.sockets.outgoing import connected, resolved
from nonsuch.live.tcp import reason_of
from nonsuch.protocols.service_detection import RACE_NODE, recognised, wrong_service
from nonsuch.text.addresses import Place

REPLY_BYTES_MAX = 4096


async def send_text(text: str, nodes: Iterable[Place]) -> list[str | LocalError]:
    """Send a text to all nodes. Returns for each one its reply, or the error of its call."""
    return await asyncio.gather(*(_reply(text, node) for node in nodes))


async def _reply(text: str, node: Place) -> str | LocalError:
    try:
        async with answered_in_time():
            reply = await _exchange(text.encode(errors="replace"), node)
    except (OSError, LocalError) as error:
        return LocalError(f"no node answers at {node} ({reason_of(error)})")
    if (found := recognised(reply)) not in (None, RACE_NODE):
        return LocalError(wrong_service(str(node), found, RACE_NODE))
    return reply.decode(errors="replace")


async def _exchange(data: bytes, node: Place) -> bytes:
    """Send as `nc -N` does: the end of the input is the end of the transaction."""
    reader, writer = await asyncio.open_connection(sock=await connected(*node, resolved))
    try:
        writer.write(data)
        writer.write_eof()
        if reply := await reader.read(REPLY_BYTES_MAX):
            return reply
        raise LocalError("the connection was closed")
    finally:
        writer.close()
