"""Facts that the command line adds to the log of a node."""

from __future__ import annotations

from nonsuch import reporting


class ConnectionsLimited(reporting.Fact, frozen=True):
    """The system's limit of open files allows fewer connections than wanted."""

    connections: int
    wanted: int
    why: str


class FastChain(reporting.Fact, frozen=True):
    """The node makes many blocks a second. A day at this pace takes this much disk and memory."""

    blocks_per_second: int
    disk_bytes_per_day: int
    memory_bytes_per_day: int
    advice: str

    def for_people(self) -> dict[str, object]:
        """One text in place of the numbers of bytes."""
        sizes = {"disk": self.disk_bytes_per_day, "memory": self.memory_bytes_per_day}
        costs = (f"{size / 1e9:.2f} GB of {kind}" for kind, size in sizes.items() if size)
        advice = f"a day at this pace takes {' and '.join(costs)}; {self.advice}"
        return {"disk_bytes_per_day": None, "memory_bytes_per_day": None, "advice": advice}


class GpuOpened(reporting.Fact, frozen=True):
    """The node searches with this GPU. Its `number` is that of `nonsuch info` and `--device`."""

    number: int
    name: str
    driver: str


class JournalChosen(reporting.Fact, frozen=True):
    """The usual journal has a chain with other rules, so the node uses this `journal`."""

    journal: str
    why: str


class Listening(reporting.Fact, frozen=True):
    """The node accepts connections at this address."""

    address: str


class MetricsServed(reporting.Fact, frozen=True):
    """Metrics are served at this address."""

    url: str


class Stopped(reporting.Fact, frozen=True):
    """The node has stopped, and with it all that it started."""
