"""The address of a Bitcoin node has a password, which must reach no other host."""

from __future__ import annotations

import asyncio

import pytest

from nonsuch.cli.commands import run
from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin import httpclient
from nonsuch.extras.bitcoin.bitcoind import rpc_client
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from tests.support.test_addresses import NUMBERS


@pytest.mark.parametrize(
    "text",
    [
        *(f"http://anna:secret@{host}:80" for host in NUMBERS if host != "４２"),
        # A password with one of these characters would end the name of the host.
        *(f"http://anna:12{character}secret@node" for character in "/?#"),
        *(
            "http://anna:secret",
            "ftp://anna:secret@node",
            "http://anna:secret@",
            "http://secret@:1",
        ),
    ],
)
def test_a_password_is_neither_sent_to_another_host_nor_shown(
    text: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    called: list[object] = []

    async def connected(*place: object) -> None:
        called.append(place)
        raise OSError("not in a test")

    monkeypatch.setattr(httpclient, "connect_host", connected)
    with pytest.raises(LocalError, match=r"write it as http://127\.0\.0\.1:8332"):
        RpcNode(text)
    assert run(["bitcoin", "doctor", "--node", text]) == 2
    assert called == []
    assert "secret" not in capsys.readouterr().err


def test_the_password_of_a_bare_port_goes_to_this_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    called: list[object] = []

    async def connected(*place: object) -> None:
        called.append(place[:2])
        raise OSError("not in a test")

    monkeypatch.setattr(httpclient, "connect_host", connected)
    with pytest.raises(rpc_client.NodeUnusable):
        asyncio.run(RpcNode("http://anna:secret@8332").open())
    assert called == [("127.0.0.1", 8332)]


def test_the_pool_takes_no_port_for_a_host(capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["bitcoin", "--host", "8000"]) == 2
    assert "8000" in capsys.readouterr().err
