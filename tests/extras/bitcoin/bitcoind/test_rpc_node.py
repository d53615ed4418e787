"""A real node over JSON-RPC: its answers, and every way in which it can fail."""

import asyncio
import contextlib
import itertools
import json
import re
import socket
from collections.abc import Callable
from pathlib import Path

import pytest
from msgspec import Raw

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind import rpc_client
from nonsuch.extras.bitcoin.bitcoind.interface import NodeUnusable, NodeWrong, SubmitResult
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from nonsuch.extras.bitcoin.block import hash_text
from nonsuch.extras.bitcoin.template import read_template
from nonsuch.work.puzzle import sha256d
from tests.extras.bitcoin.bitcoind.nodes import CHAIN, answering, asked, error, http, result
from tests.extras.bitcoin.cores.answers import answer
from tests.helpers.ports import free_port

NOW = 2_000_000_000
BEST = "ab" * 32
BLOCK = "00" * 80


@pytest.mark.parametrize(
    ("answer", "said"),
    [
        (error(-8, "must be called with the segwit rule set"), r"segwit rule set.*-8.*update it"),
        (error(-9, "Bitcoin Core is not connected!"), r"not connected.*check its network"),
        (error(-10, "in initial sync"), r"initial sync.*wait until it has downloaded"),
        (error(-28, "Loading block index…"), r"Loading.*wait until it has started"),
        (error(-32601, "Method not found"), r"use Bitcoin Core"),
        (error(-1, "Block not available (pruned data)"), r"pruned data.*look into its log"),
        (http(b"", 401), r"401: correct the user and the password"),
        (http(b"", 403), r"403: allow .* -rpcallowip; .* -rpcwhitelist, .* call getbestblockhash,"),
        (
            error(-8, "Support for 'new' rule requires explicit client support"),
            r"Nonsuch does not know the rule 'new'; install a newer version",
        ),
        (
            error(-8, "Support for 'blake2b' rule requires explicit client support"),
            r"another proof of work \(BLAKE2b\), .*: use Bitcoin Core",
        ),
        (http(b"Work queue depth exceeded", 503), r"raise -rpcworkqueue"),
        (result(None), r"invalid block template.*check that it is a Bitcoin node"),
        (result({}), r"invalid block template"),
        (result(json.loads(answer(7, rules=["!new"]))), r"the rule 'new'; install a newer version"),
        (http(b"<html>"), r"check that it is a Bitcoin node"),
        (b"", r"ended the connection \(no answer\): .* -rpcallowip names the address"),
        (b"SSH-2.0-OpenSSH_9.2\r\n", r"no valid answer"),
    ],
)
async def test_what_is_wrong_with_a_node_is_one_line_that_says_what_to_do(
    answer: bytes, said: str
) -> None:
    def answered(_login: str, method: str) -> bytes:
        return answer if method == "getblocktemplate" else result(CHAIN)

    async with answering(answered) as url:
        node = await RpcNode.connect(url.replace("//", "//anna@"), password="secret")
        with pytest.raises(NodeUnusable, match=said) as failed:
            await node.template()
    assert str(failed.value).isprintable()
    assert "secret" not in str(failed.value)


async def test_a_node_that_is_behind_or_on_another_chain_gives_no_templates() -> None:
    now = dict(CHAIN)
    async with answering(lambda _login, _method: result(now)) as url:
        node = await RpcNode.connect(url)
        told = set()
        for now["headers"] in (105, 106):
            with pytest.raises(NodeUnusable, match="lacks the latest blocks: wait") as failed:
                await node.template()
            told.add(str(failed.value))
        assert len(told) == 1  # Each new text is a line in the pool's log.
        now["chain"] = "main"
        with pytest.raises(NodeUnusable, match="from the chain regtest to main"):
            await node.template()


@pytest.mark.parametrize(
    ("chain", "parent_age", "least", "most"),
    [
        ("testnet4", 1200, NOW - 1000, NOW),
        ("testnet4", 1201, NOW, 2**32 - 1),
        ("main", 1201, NOW - 1000, 2**32 - 1),
    ],
)
async def test_the_parent_of_a_block_limits_its_time_on_test_chains(
    chain: str, parent_age: int, least: int, most: int
) -> None:
    answers = {
        "getblockchaininfo": CHAIN | {"chain": chain},
        "getblocktemplate": json.loads(answer(7, curtime=NOW, mintime=NOW - 1000)),
        "getblockheader": {"time": NOW - parent_age},
    }
    async with answering(lambda _login, method: result(answers[method])) as url:
        template = await (await RpcNode.connect(url)).template()
    assert (template.timestamp_min, template.timestamp_max) == (least, most)


@pytest.mark.parametrize(
    ("refusal", "calls"),
    [
        (http(b"", 403), ["waitforblockheight", "getbestblockhash", "getbestblockhash"]),
        (error(-32601), ["waitforblockheight", "getbestblockhash", "getbestblockhash"]),
        (result({"hash": "cd" * 32, "height": 7}), ["waitforblockheight"] * 2),
    ],
)
async def test_a_node_that_cannot_wait_is_asked_for_its_best_block(
    refusal: bytes, calls: list[str]
) -> None:
    called = []

    def answered(_login: str, method: str) -> bytes:
        called.append(method)
        return refusal if method == "waitforblockheight" else result("cd" * 32)

    async with answering(answered) as url:
        node = RpcNode(url)
        assert await node.has_grown(read_template(answer(8, "ab" * 32)), 0.0)
        assert not await node.has_grown(read_template(answer(8, "cd" * 32)), 0.0)
    assert called == calls


async def test_a_wait_whose_answer_is_lost_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rpc_client, "LATE_SECONDS", 0.01)
    hanging = asyncio.Event()

    async def call(self: RpcNode, method: str, *_params: object) -> Raw:
        if method == "waitforblockheight":
            await hanging.wait()
        return Raw(f'"{BEST}"'.encode())

    monkeypatch.setattr(RpcNode, "_call_rpc", call)
    node = RpcNode("127.0.0.1:1")
    for parent, has_grown in ((BEST, False), ("cd" * 32, True)):
        assert await node.has_grown(read_template(answer(8, parent)), 0.0) == has_grown


async def test_a_node_that_leaves_bitcoin_is_told() -> None:
    blake2b = {"blake2b": {"height": 961_640, "active": False}}  # as Bitcoin Knots 29.5.1 says it
    answers = [result({"deployments": {}} | blake2b), result({"deployments": {}})]
    answers += error(-32601), error(-1)
    async with answering(lambda *_: answers.pop(0)) as url:
        node = RpcNode(url)
        assert "from block 961,640 on" in (why := await node.other_work_fault())
        assert "use Bitcoin Core" in why
        assert not await node.other_work_fault()
        assert (
            not await node.other_work_fault()
        )  # A node without this method is older than that change.
        with pytest.raises(NodeUnusable):
            await node.other_work_fault()


async def test_the_prepared_node_closes_a_call_without_a_request() -> None:
    """A pool that stops can leave one. Its socket would fail a later test with a warning."""
    async with answering(lambda *_: result(CHAIN)) as url:
        reader, writer = await asyncio.open_connection(*url.removeprefix("http://").split(":"))
        with contextlib.closing(writer):
            writer.write_eof()
            assert await asyncio.wait_for(reader.read(), 10) == b""


async def test_a_node_that_hangs_is_told(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rpc_client, "ANSWER_SECONDS", 0.01)
    kept: list[asyncio.StreamWriter] = []
    silent = await asyncio.start_server(lambda _reader, writer: kept.append(writer), "127.0.0.1", 0)
    async with silent:
        port = silent.sockets[0].getsockname()[1]
        node = RpcNode(f"127.0.0.1:{port}")
        with pytest.raises(NodeUnusable, match=r"has not answered.*start it again if it hangs"):
            await node.best()
        for writer in kept:  # On a busy machine the server may not have it yet.
            writer.close()


@pytest.mark.slow
async def test_an_answer_on_a_slow_line_may_take_longer_than_the_limit_for_silence(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(rpc_client, "ANSWER_SECONDS", 1.5)
    best = "ab" * 32

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer):
            await reader.readuntil(b"}")
            answer = result(best)
            for index in range(len(answer)):
                writer.write(answer[index : index + 1])
                await asyncio.sleep(2.5 / len(answer) if index + 1 < len(answer) else 0)

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        assert await RpcNode(f"127.0.0.1:{server.sockets[0].getsockname()[1]}").best() == best


async def test_a_block_is_sent_again_if_the_node_does_not_answer(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(rpc_client, "RESEND_SECONDS", itertools.repeat(0.1))
    lost: list[asyncio.StreamWriter] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        _login, method = await asked(reader)
        if method == "submitblock" and not lost:
            lost.append(writer)
            return
        writer.write(result(None if method == "submitblock" else hash_text(sha256d(bytes(80)))))
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        node = RpcNode(f"127.0.0.1:{server.sockets[0].getsockname()[1]}")
        assert await node.submit(BLOCK) == SubmitResult("won")
        lost[0].close()


async def test_a_node_that_stops_reading_delays_no_other_try(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(rpc_client, "ANSWER_SECONDS", 0.01)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        node = RpcNode(f"127.0.0.1:{silent.getsockname()[1]}")
        with pytest.raises(NodeUnusable, match="has not answered"):
            await node.propose("00" * 16_000_000)  # more than the system keeps for a reader


async def test_a_node_that_is_not_there_is_told() -> None:
    port = free_port()
    for place in (f"http://127.0.0.1:{port}", f"http://localhost:{port}"):  # It may have two.
        said = r"cannot reach the node at \S+:\d+ \(connection refused\): start it with -server"
        with pytest.raises(NodeUnusable, match=said) as failed:
            await RpcNode.connect(place)
        assert not isinstance(failed.value, NodeWrong)


@pytest.mark.parametrize(
    ("answer", "is_wrong"),
    [
        (http(b"", 401), True),
        (http(b"", 403), True),
        (http(b"<html>", 404), True),
        (b"SSH-2.0-OpenSSH_9.2\r\n", True),
        (http(b"{}")[:-1], False),
        (error(-28, "Verifying blocks…"), False),
        (http(b"", 502), False),
        (http(b"", 503), False),
        (b"", False),  # It hangs up, as a node that stops does.
    ],
)
async def test_a_pool_waits_only_if_waiting_can_help(answer: bytes, is_wrong: bool) -> None:
    async with answering(lambda *_: answer) as url:
        with pytest.raises(NodeUnusable) as failed:
            await RpcNode.connect(url)
    assert isinstance(failed.value, NodeWrong) == is_wrong


@pytest.mark.parametrize(
    ("answer", "said"),
    [(result("xyz"), "its best hash is not one"), (result(5), "Expected `str`, got `int`")],
)
async def test_a_hash_that_is_not_one_is_told(answer: bytes, said: str) -> None:
    async with answering(lambda *_: answer) as url:
        with pytest.raises(NodeWrong, match=f"{said}.*check that it is a Bitcoin node"):
            await RpcNode(url).best()


async def test_a_node_that_does_not_speak_tls_is_told() -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(1)
        writer.write(http(b"", 400))
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        with pytest.raises(NodeWrong, match="does not speak TLS: write http://, not https://"):
            await RpcNode.connect(f"https://127.0.0.1:{port}")


async def test_a_chain_without_blocks_cannot_be_reorganised() -> None:
    async with answering(lambda *_: result(CHAIN | {"blocks": 0})) as url:
        with pytest.raises(LocalError, match="no blocks yet: wait until a miner has found one"):
            await RpcNode(url).reorganise(2)


async def test_an_answer_has_a_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rpc_client, "ANSWER_BYTES_MAX", 1000)
    async with answering(lambda *_: result("a" * 1000)) as url:
        with pytest.raises(NodeUnusable, match="more than 1000 bytes"):
            await RpcNode.connect(url)


async def test_a_new_cookie_is_read_when_the_node_has_started_again(tmp_path: Path) -> None:
    cookie = tmp_path / ".cookie"
    cookie.write_text("__cookie__:old")
    allowed = "basic x19jb29rawvfxzpvbgq="  # in lower case, as the server sees it

    def answered(login: str, _method: str) -> bytes:
        return (
            result(BEST if _method == "getbestblockhash" else CHAIN)
            if login == allowed
            else (http(b"", 401))
        )

    async with answering(answered) as url:
        node = await RpcNode.connect(url, cookie=cookie)
        cookie.write_text("__cookie__:new\r\n", encoding="utf-16")  # as an editor may save it
        allowed = "basic x19jb29rawvfxzpuzxc="
        assert await node.best() == BEST
        cookie.write_text("__cookie__:of another node")
        allowed = ""
        with pytest.raises(NodeUnusable, match="is the cookie of another node"):
            await node.best()
        cookie.write_text("")
        with pytest.raises(NodeUnusable, match=re.escape(f"{cookie} is empty: start the")):
            await node.best()
        cookie.unlink()
        with pytest.raises(NodeUnusable, match=r"cannot read the cookie file .*: start the node"):
            await node.best()


@pytest.mark.parametrize(
    ("answer", "header", "verdict"),
    [
        (result(None), result({"confirmations": 1}), "won"),
        (result(None), result({"confirmations": -1}), "lost"),
        (result("inconclusive"), result({"confirmations": -1}), "lost"),
        (result("duplicate"), result({"confirmations": 2}), "won"),
        (result("rejected: duplicate"), result({"confirmations": 2}), "won"),
        (result("high-hash"), error(-5, "Block not found"), "refused"),
        (error(-22, "Block decode failed"), error(-5), "refused"),
        (result("rejected: time-too-old"), error(-1, "Block not found"), "refused"),  # bcoin 1.0.2
    ],
)
async def test_the_chain_tells_what_became_of_a_block(
    answer: bytes, header: bytes, verdict: str
) -> None:
    answers = {"submitblock": answer, "getblockheader": header, "getbestblockhash": result(BEST)}

    async with answering(lambda _login, method: answers.get(method, result(CHAIN))) as url:
        judged = await (await RpcNode.connect(url)).submit(BLOCK)
    assert judged.result == verdict
    assert bool(judged.why) == (verdict != "won")


async def test_a_block_is_not_refused_by_a_node_that_has_just_started() -> None:
    answers = {
        "submitblock": error(-28, "Loading block index"),
        "getblockheader": error(-5),
        "getbestblockhash": result(BEST),
    }
    async with answering(lambda _login, method: answers.get(method, result(CHAIN))) as url:
        node = await RpcNode.connect(url)
        with pytest.raises(NodeUnusable, match="wait until it has started"):
            await node.submit(BLOCK)


@pytest.mark.parametrize("url", ["", "ftp://x", "http://:1", "http://anna:secret@x:port"])
def test_an_address_that_is_not_valid_is_refused_without_its_password(url: str) -> None:
    make: Callable[[str], RpcNode] = RpcNode
    with pytest.raises(LocalError, match=r"write it as http://127\.0\.0\.1:8332") as refused:
        make(url)
    assert "secret" not in str(refused.value)
