"""Patience: a busy machine may stop a node that is in the test's own process."""

import pytest

from nonsuch.extras.bitcoin.bitcoind import rpc_client


@pytest.fixture(autouse=True)
def _patient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rpc_client, "CONNECT_SECONDS", 60.0)
