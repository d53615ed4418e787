"""Requests that a wallet, a dashboard or a fleet sends to a peer."""

from __future__ import annotations

import random
import time
from collections.abc import Callable
from typing import TypeVar

from nonsuch.errors import LocalError
from nonsuch.live.driver import Node
from nonsuch.live.run import answered_in_time
from nonsuch.live.tcp import Address
from nonsuch.networks.peer.block import MICROSECONDS
from nonsuch.networks.peer.client import PeerClient
from nonsuch.networks.peer.messages import TEXT_MAX, Answer, Request, SubmitTransaction, Verdict
from nonsuch.networks.peer.wire import PeerWire

A = TypeVar("A", bound=Answer)


async def submit_transaction(sender: str, text: str, host: str, port: int) -> None:
    """Give a peer a transaction. Raises `LocalError` if the peer does not take it."""
    timestamp = time.time_ns() * MICROSECONDS // 10**9
    # Longer texts do not fit into a request. The peer refuses them also when they are cut.
    request = SubmitTransaction(sender[:TEXT_MAX], text[:TEXT_MAX], timestamp)
    await submit(request, host, port)


async def submit(request: Request, host: str, port: int) -> None:
    """Send a transaction or a payment. Raises `LocalError` unless the peer accepts it soon."""
    async with answered_in_time():
        verdict = await ask_peer(request, Verdict, host, port)
    if not verdict.accepted:
        raise LocalError(verdict.reason)


async def ask_peer(
    request: Request,
    kind: type[A],
    host: str,
    port: int,
    *,
    patient: bool = False,
    contact_seconds: float = 0.0,
    observe: Callable[[object], None] = lambda _: None,
) -> A:
    """The peer's answer of this `kind`; see `PeerClient`. Raises `LocalError` without one."""
    core = PeerClient(request, random.Random(), patient=patient, contact_seconds=contact_seconds)
    dial = Address(host, port, lambda: PeerWire(dialled=True))
    await Node(core, dial=dial, observe=observe).run()
    if not isinstance(core.answer, kind):
        raise LocalError(core.failure or "no answer")
    return core.answer
