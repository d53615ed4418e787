"""What is wrong with the Bitcoin node, and whether the pool still takes miners.

While a node restarts, the miners go on with its last template. But that template is soon stale, and
a device changes to its fallback pool only if it cannot connect. So after `outage_seconds` the pool
disconnects all miners and closes its port. A pool that has no template yet closes it at once. The
next usable template opens it again.

It is not enough to accept a connection and end it. With Stratum V2, a Bitaxe tests its first pool
only by connecting, and leaves the fallback pool if that succeeds (ESP-Miner, `probe_pool_sv2`).
"""

from __future__ import annotations

import math

from nonsuch.core import Server
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.channel import MinerSession
from nonsuch.node import Listen

NO_NODE = "the pool has no usable Bitcoin node"


class NodeHealth:
    """`trouble` is what is wrong with the node. `outage` says why the port is closed, if it is."""

    def __init__(self, core: Server[MinerSession], outage_seconds: float) -> None:
        self._core = core
        self._outage_seconds = outage_seconds
        self._had_template = False
        self.trouble = ""
        self.outage = ""

    def on_node_lost(self, why: str) -> None:
        """The node gives no usable template."""
        core = self._core
        if why != self.trouble:
            self.trouble = why
            core.emit(facts.NodeLost(why))
        if self.outage:
            self.outage = f"{NO_NODE}: {why}"
        elif not self._had_template:
            self._close_port(why)
        elif core.planned_at(self) == math.inf:
            when = core.now + self._outage_seconds
            core.at_silence(when, lambda: self._close_port(self.trouble or why), key=self)

    def on_node_reached(self) -> None:
        """The node answers. Its template may still be unusable."""
        if self.trouble:
            self.trouble = ""
            self._core.emit(facts.NodeReached())

    def on_template(self) -> None:
        """The node has given a usable template."""
        self.on_node_reached()
        self._had_template = True
        self._core.cancel(self)
        if self.outage:
            self.outage = ""
            self._core.do(Listen(is_open=True))
            self._core.emit(facts.PortOpened())

    def _close_port(self, why: str) -> None:
        """Each connection ends after the answers to its shares, which wait for the disk."""
        core = self._core
        self.outage = f"{NO_NODE}: {why}"
        core.do(Listen(is_open=False))
        core.emit(facts.PortClosed(why))
        for session in list(core.sessions.values()):
            core.release(session, NO_NODE)
