"""A transaction that a dashboard or a fleet gives a peer."""

from __future__ import annotations

import random
import time
from collections.abc import Callable

from nonsuch.errors import LocalError
from nonsuch.live.driver import Node
from nonsuch.live.run import answered_in_time
from nonsuch.live.tcp import Address
from nonsuch.networks.peer.block import MICROSECONDS
from nonsuch.networks.peer.client import Client
from nonsuch.networks.peer.dialects import messages as dialects
from nonsuch.networks.peer.messages import SubmitTransaction, Verdict
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import Wire


async def submit_transaction(
    sender: str, text: str, host: str, port: int, *, dialect: Callable[[], Wire] | None = None
) -> None:
    """Give a peer a transaction. Raises `LocalError` if the peer does not take it.

    `dialect` makes the client's wire for a peer that speaks a dialect.
    """
    if dialect is None:
        timestamp = time.time_ns() * MICROSECONDS // 10**9
        core = Client(SubmitTransaction(sender, text, timestamp), random.Random())
    else:
        core = Client(dialects.parse_request(f"tx|{sender}|{text}"), random.Random())
    node = Node(core, dial=Address(host, port, dialect or (lambda: PeerWire(dialled=True))))
    async with answered_in_time():
        await node.run()
    if isinstance(core.answer, dialects.Verdict) and not core.answer.accepted:
        raise LocalError(f"the peer refused it: {core.answer.reason or 'try again later'}")
    if not isinstance(core.answer, Verdict | dialects.Verdict):
        raise LocalError(core.failure or "no answer")
    if isinstance(core.answer, Verdict) and not core.answer.accepted:
        raise LocalError(core.answer.reason)
