"""A transaction that a dashboard or a fleet gives a peer."""

from __future__ import annotations

import random
import time

from nonsuch.errors import LocalError
from nonsuch.live.driver import Node
from nonsuch.live.run import answered_in_time
from nonsuch.live.tcp import Address
from nonsuch.networks.peer.block import MICROSECONDS
from nonsuch.networks.peer.client import PeerClient
from nonsuch.networks.peer.messages import TEXT_MAX, SubmitTransaction, Verdict
from nonsuch.networks.peer.wire import PeerWire


async def submit_transaction(sender: str, text: str, host: str, port: int) -> None:
    """Give a peer a transaction. Raises `LocalError` if the peer does not take it."""
    timestamp = time.time_ns() * MICROSECONDS // 10**9
    # Longer texts do not fit into a request. The peer refuses them also when they are cut.
    request = SubmitTransaction(sender[:TEXT_MAX], text[:TEXT_MAX], timestamp)
    core = PeerClient(request, random.Random())
    node = Node(core, dial=Address(host, port, lambda: PeerWire(dialled=True)))
    async with answered_in_time():
        await node.run()
    if not isinstance(core.answer, Verdict):
        raise LocalError(core.failure or "no answer")
    if not core.answer.accepted:
        raise LocalError(core.answer.reason)
