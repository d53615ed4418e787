"""Facts that the command line adds to the log of a node."""

from __future__ import annotations

from nonsuch import reporting


class ConnectionsLimited(reporting.Fact, frozen=True):
    """The system's limit of open files allows fewer connections than wanted."""

    connections: int
    wanted: int
    why: str


class Listening(reporting.Fact, frozen=True):
    """The node accepts connections at this address."""

    address: str


class MetricsServed(reporting.Fact, frozen=True):
    """Metrics are served at this address."""

    url: str


class Stopped(reporting.Fact, frozen=True):
    """The node has stopped, and with it all that it started."""
