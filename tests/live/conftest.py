"""What tests of the driver share: journals, two ways to sort datagrams, and two event loops.

A pool runs on uvloop where that is installed, and on Python's event loop: so do these tests.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import pytest

from nonsuch.live import driver, tcp, udp
from nonsuch.live.sockets import handshakes, service_calls
from nonsuch.support.system.event_loop import new_loop
from tests.live.datagrams import LINUX
from tests.live.nodes import LONG_SECONDS, Watched

LOOPS: dict[str, Callable[[], asyncio.AbstractEventLoop]] = {"asyncio": new_loop}

try:
    import uvloop
except ImportError:
    BOTH = LOOPS
else:
    BOTH = LOOPS | {"uvloop": uvloop.new_event_loop}

ON_BOTH = {
    "test_calling",
    "test_commits",
    "test_connections",
    "test_dialling",
    "test_driver",
    "test_driver_searches",
    "test_half_connections",
    "test_probing",
    "test_tls",
}
"""What a pool is made of."""


def pytest_asyncio_loop_factories(
    item: pytest.Item,
) -> Mapping[str, Callable[[], asyncio.AbstractEventLoop]]:
    """The loops that a test runs on, one after the other."""
    return BOTH if item.path.stem in ON_BOTH else LOOPS


PATIENT = (
    (service_calls, "ANSWER_SECONDS"),
    (service_calls, "DIAL_SECONDS"),
    (service_calls, "PROBE_SECONDS"),
    (service_calls, "SILENT_SECONDS"),
    (driver, "STOP_SECONDS"),
    (handshakes, "DIAL_SECONDS"),
    (tcp, "HANG_UP_SECONDS"),
)
"""Limits for peers. Here they share a process with nodes, and a busy machine may stop it."""


@pytest.fixture(autouse=True)
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    """No limit is reached by chance: a test of a limit sets its own."""
    for module, name in PATIENT:
        monkeypatch.setattr(module, name, LONG_SECONDS)


@pytest.fixture
def journal(tmp_path: Path) -> Iterator[Watched]:
    journal = Watched(tmp_path / "node.db")
    yield journal
    journal.gate.set()  # No test leaves a thread behind that waits.


@pytest.fixture(params=[pytest.param(True, marks=LINUX), False], ids=["sorted", "by table"])
def sharing(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> bool:
    """Whether the system sorts datagrams, or the node itself."""
    shares: bool = request.param
    monkeypatch.setattr(udp, "SHARES_PORT", shares)
    return shares
