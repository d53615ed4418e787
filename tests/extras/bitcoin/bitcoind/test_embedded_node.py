"""The node inside the process answers as Bitcoin Core does, to good blocks and to bad ones."""

import asyncio
import json
from collections.abc import Callable, Iterator
from http.client import HTTPConnection
from pathlib import Path

import msgspec
import pytest

pytest.importorskip("pbk", reason="the extra `bitcoin` is not installed", exc_type=ImportError)

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind import regtest
from nonsuch.extras.bitcoin.bitcoind.embedded import EmbeddedNode
from nonsuch.extras.bitcoin.bitcoind.interface import NodeUnusable
from nonsuch.extras.bitcoin.bitcoind.random_payments import ANYONE
from nonsuch.extras.bitcoin.bitcoind.rpc_methods import RpcError, RpcMethods
from nonsuch.extras.bitcoin.bitcoind.rpc_server import RpcServer, write_cookie
from nonsuch.extras.bitcoin.coinbase import height_push
from nonsuch.extras.bitcoin.template import Template, read_template
from tests.extras.bitcoin.bitcoind.nodes import served
from tests.extras.bitcoin.cores.answers import GENESIS
from tests.extras.bitcoin.cores.test_bitcoin_kernel import job_of, mined

ADDRESS = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"


def changed(template: Template, **fields: object) -> Template:
    return msgspec.structs.replace(template, **fields)


def with_the_target_of_bitcoin(template: Template) -> str:
    block = bytearray.fromhex(mined(job_of(template)))
    block[72:76] = bytes.fromhex("ffff001d")
    return block.hex()


def with_a_long_script(template: Template) -> str:
    job = job_of(template)
    head, tail = bytearray(job.coinbase.head), bytes(90) + job.coinbase.tail
    head[41] += 90  # Before it are the version, and the output that a coinbase does not spend.
    long = msgspec.structs.replace(job.coinbase, head=bytes(head), tail=tail)
    return mined(msgspec.structs.replace(job, coinbase=long))


def witness_left_out(template: Template) -> str:
    job = job_of(template)
    plain = msgspec.structs.replace(job.coinbase, has_witness=False)
    return mined(msgspec.structs.replace(job, coinbase=plain))


# What Bitcoin Core 31.99 answered to `submitblock` and to a proposal.
ANSWERS = [
    (lambda t: mined(job_of(t)), None, None),
    (lambda t: mined(job_of(t), wins=False), "high-hash", None),
    (lambda t: mined(job_of(changed(t, branches=(bytes(32),)))), "bad-txnmrklroot", ...),
    (lambda t: mined(job_of(changed(t, reward=t.reward + 1))), "bad-cb-amount", ...),
    (lambda t: mined(job_of(changed(t, height=t.height + 1))), "bad-cb-height", ...),
    (
        lambda t: mined(job_of(changed(t, commitment=t.commitment[:-1] + b"\0"))),
        "bad-witness-merkle-match",
        ...,
    ),
    (lambda t: mined(job_of(t), timestamp=t.timestamp_min - 1), "time-too-old", ...),
    (lambda t: mined(job_of(t), timestamp=2**32 - 1), "time-too-new", ...),
    (lambda t: mined(job_of(t), version=1), "bad-version(0x00000001)", ...),
    (
        lambda t: mined(job_of(changed(t, parent=b"\xab" * 32))),
        "prev-blk-not-found",
        "inconclusive-not-best-prevblk",
    ),
    (witness_left_out, None, "bad-witness-merkle-match"),
    # These two are from its source: src/validation.cpp and src/consensus/tx_check.cpp.
    (with_the_target_of_bitcoin, "high-hash", "bad-diffbits"),
    (with_a_long_script, "bad-cb-length", ...),
]


@pytest.fixture(scope="module", params=[0, 3])
def node(request: pytest.FixtureRequest) -> Iterator[EmbeddedNode]:
    """A chain whose templates have this number of transactions."""
    node = EmbeddedNode(transactions=request.param)
    assert asyncio.run(node.template()).transaction_count == request.param
    yield node
    asyncio.run(node.close())


@pytest.mark.parametrize(("build", "submitted", "proposed"), ANSWERS)
async def test_a_block_gets_the_answer_of_bitcoin_core(
    node: EmbeddedNode,
    build: Callable[[Template], str],
    submitted: str | None,
    proposed: object,
) -> None:
    template = await node.template()
    block = build(template)
    for _ in range(2):  # A proposal leaves no trace.
        assert node.check_proposal(bytes.fromhex(block)) == (
            submitted if proposed is ... else proposed
        )
    assert node.add(bytes.fromhex(block)) == submitted


async def test_a_block_without_transactions_is_refused(node: EmbeddedNode) -> None:
    template = await node.template()
    found = mined(job_of(changed(template, branches=(), transactions=b"", transaction_count=0)))
    header = bytearray.fromhex(found)[:80]
    header[36:68] = bytes(32)
    empty = (bytes(header) + b"\0").hex()
    assert node.check_proposal(bytes.fromhex(empty)) == "bad-blk-length"


async def test_the_first_transaction_of_a_block_must_be_its_coinbase() -> None:
    async with served() as (_node, _server, client):
        job = job_of(await client.template())
        head = job.coinbase.head.replace(bytes(32), b"\x01" * 32, 1)
        spends = msgspec.structs.replace(job.coinbase, head=head)
        block = mined(msgspec.structs.replace(job, coinbase=spends))
        assert (await client.submit(block)).why == "the node says bad-cb-missing"


async def test_a_block_is_won_only_if_it_is_in_the_best_chain() -> None:
    async with served(transactions=2) as (node, _server, client):
        template = await client.template()
        first, second = (mined(job_of(template), timestamp=template.timestamp + n) for n in (0, 1))
        assert (await client.submit(first)).result == "won"
        assert (await client.submit(first)).result == "won"
        assert (await client.submit(second)).result == "lost"
        assert (await client.submit(mined(job_of(template), version=1))).result == "refused"
        assert (await client.submit("00")).result == "refused"
        assert await client.best() == node.blocks.tip.hash


async def test_blocks_are_told_with_their_coinbases() -> None:
    async with served(transactions=2) as (node, _server, client):
        await node.generate(150, ANYONE)
        last = node.blocks.height
        blocks = await client.blocks_from(last - 1)
        assert [each.height for each in blocks] == [last - 1, last]
        assert blocks[-1].hash == node.blocks.tip.hash
        assert [script for _, script in blocks[-1].outputs] == [ANYONE]
        assert blocks[-1].script.startswith(height_push(last))
        for height in (1, last - 1, last + 1):
            assert await client.blocks_from(height) == await node.blocks_from(height)
        assert [each.height for each in await client.blocks_from(2)] == [*range(2, 146)]


async def test_a_long_poll_ends_with_the_next_block() -> None:
    async with served() as (node, _server, client):
        asked = {"rules": ["segwit"], "longpollid": await client.best()}
        waiting = asyncio.ensure_future(client._call_or_fail("getblocktemplate", asked))
        await client.best()
        assert not waiting.done()
        await node.generate(1, ANYONE)
        assert read_template(bytes(await waiting)).height == 2


@pytest.mark.parametrize(
    ("method", "params"), [("waitfornewblock", []), ("waitforblockheight", [1])]
)
async def test_a_wait_ends_with_the_next_block_or_its_time(
    method: str, params: list[object]
) -> None:
    async with served() as (node, _server, client):
        before = {"hash": node.blocks.tip.hash, "height": 0}
        assert json.loads(bytes(await client._call_or_fail(method, *params, 1))) == before
        waits, until = asyncio.Event(), node.wait_until

        async def told(is_so: Callable[[], bool], seconds: float | None) -> None:
            waits.set()
            await until(is_so, seconds)

        node.wait_until = told
        waiting = asyncio.ensure_future(client._call_or_fail(method, *params))
        await waits.wait()
        await node.generate(1, ANYONE)
        assert json.loads(bytes(await waiting)) == {"hash": node.blocks.tip.hash, "height": 1}
        with pytest.raises(NodeUnusable, match="Negative timeout"):
            await client._call_or_fail(method, *params, -1)


def test_a_kept_chain_continues_and_has_one_owner(tmp_path: Path) -> None:
    async def story() -> None:
        node = EmbeddedNode(tmp_path)
        hashes = await node.generate(3, ANYONE)
        with pytest.raises(LocalError, match="another node uses the chain"):
            EmbeddedNode(tmp_path)
        await node.close()
        again = EmbeddedNode(tmp_path)
        assert [again.blocks.at(height).hash for height in (1, 2, 3)] == hashes
        await again.close()

    asyncio.run(story())


def test_a_python_without_the_consensus_code_is_told_what_to_use(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def missing(name: str) -> None:
        raise ImportError(name)

    monkeypatch.setattr(regtest, "import_module", missing)
    with pytest.raises(LocalError, match=r"extra `bitcoin`.*nonsuch bitcoin pool, .*--node"):
        EmbeddedNode()


async def test_methods_have_the_results_of_bitcoin_core() -> None:
    node = EmbeddedNode()
    call = RpcMethods(node).call
    hashes = await call("generatetoaddress", [2, ADDRESS])
    assert hashes == [await call("getblockhash", [height]) for height in (1, 2)]
    assert await call("getbestblockhash", []) == hashes[1]
    assert await call("getblockcount", []) == 2
    chain = await call("getblockchaininfo", [])
    assert (chain["chain"], chain["blocks"], chain["bits"]) == ("regtest", 2, "207fffff")
    assert chain["difficulty"] == pytest.approx(4.656542373906925e-10)
    block = await call("getblock", [hashes[0]])
    assert (block["confirmations"], block["nextblockhash"], block["nTx"]) == (2, hashes[1], 1)
    assert block["merkleroot"] == block["tx"][0]
    data = await call("getblock", [hashes[0], 0])
    assert data.startswith(await call("getblockheader", [hashes[0], False]))
    address = await call("validateaddress", [ADDRESS])
    assert address["isvalid"]
    assert address["scriptPubKey"] == "0014" + address["witness_program"]
    assert not (await call("validateaddress", ["bc1"]))["isvalid"]
    for old, is_script in (
        ("mipcBbFg9gMiCh81Kj8tqqdgoZub1ZJRfn", False),
        ("2MzQwSSnBHWHqSAqtTVQ6v47XtaisrJa1Vc", True),
    ):
        address = await call("validateaddress", [old])
        assert (address["iswitness"], address["isscript"]) == (False, is_script)
    mining = await call("getmininginfo", [])
    assert (mining["blocks"], mining["next"]["height"], mining["pooledtx"]) == (2, 3, 0)
    seconds = chain["time"] - (await call("getblockheader", [GENESIS]))["time"]
    assert mining["networkhashps"] == pytest.approx(4 / seconds)
    await node.close()


DECODED = json.loads(
    (Path(__file__).parents[3] / "data" / "bitcoin_decoded.json").read_text("utf-8")
)


@pytest.mark.parametrize("known", DECODED["transactions"], ids=lambda each: each["decoded"]["txid"])
async def test_a_transaction_is_described_as_bitcoin_core_does(known: dict[str, object]) -> None:
    """Without the texts `asm` and `desc`."""
    node = EmbeddedNode()
    found = await RpcMethods(node).call("decoderawtransaction", [known["hex"]])
    wanted = known["decoded"]
    for each in (*wanted["vin"], *wanted["vout"]):
        script = each.get("scriptSig") or each.get("scriptPubKey") or {}
        script.pop("asm", None)
        script.pop("desc", None)
    assert json.loads(msgspec.json.encode(found)) == wanted
    await node.close()


async def test_other_pools_find_what_they_ask_for_at_their_start() -> None:
    """What node-stratum-pool (lib/pool.js), Miningcore (BitcoinJobManagerBase.cs) and public-pool
    (bitcoin-rpc.service.ts) read.
    """
    node = EmbeddedNode()
    await node.generate(3, ANYONE)
    call = RpcMethods(node).call
    assert 0 < await call("getdifficulty", []) < 1
    network = await call("getnetworkinfo", [])
    assert isinstance(network["protocolversion"], int)
    assert network["connections"] > 0, "otherwise Miningcore waits for a peer"
    assert await call("getconnectioncount", []) == network["connections"]
    assert await call("getpeerinfo", []) == []
    assert await call("getrpcinfo", []) == {"active_commands": [], "logpath": ""}
    rate = (await call("getmininginfo", []))["networkhashps"]
    assert rate == await call("getnetworkhashps", []) == await call("getnetworkhashps", [-1, 3])
    with pytest.raises(RpcError) as failed:
        await call("submitblock", [])
    assert failed.value.code == -1, "this shows them that the method exists"
    await node.close()


async def test_the_first_block_is_described_as_bitcoin_core_does() -> None:
    node = EmbeddedNode()
    first = await RpcMethods(node).call("getblock", [GENESIS, 2])
    assert "previousblockhash" not in first
    (coinbase,) = first["tx"]
    assert bytes.fromhex(coinbase["vin"][0]["coinbase"]).endswith(b"second bailout for banks")
    assert bytes(coinbase["vout"][0]["value"]) == b"50.00000000"
    assert coinbase["vout"][0]["scriptPubKey"]["type"] == "pubkey"
    await node.close()


SCRIPTS = {
    "76a914" + "07" * 20 + "88ac": "pubkeyhash",
    "a914" + "07" * 20 + "87": "scripthash",
    "21" + "02" * 33 + "ac": "pubkey",
    "0014" + "07" * 20: "witness_v0_keyhash",
    "0020" + "07" * 32: "witness_v0_scripthash",
    "5120" + "07" * 32: "witness_v1_taproot",
    "5220" + "07" * 32: "witness_unknown",
    "6a0107": "nulldata",
    "51": "nonstandard",
}


async def test_scripts_have_the_types_of_bitcoin_core() -> None:
    node = EmbeddedNode()
    call = RpcMethods(node).call
    for script, kind in SCRIPTS.items():
        (block_hash,) = await node.generate(1, bytes.fromhex(script))
        block = await call("getblock", [block_hash, 2])
        assert block["tx"][0]["vout"][0]["scriptPubKey"]["type"] == kind
    await node.close()


async def test_what_is_no_block_is_refused_and_so_is_a_wrong_number_of_transactions() -> None:
    node = EmbeddedNode()
    for text in ("no digits", "00"):
        verdict = await node.submit(text)
        assert (verdict.result, verdict.why) == ("refused", "these bytes are not a block")
    await node.close()
    with pytest.raises(LocalError, match=r"transactions must be 0 to .*, not -1"):
        EmbeddedNode(transactions=-1)


@pytest.mark.parametrize(
    ("method", "params", "code"),
    [
        ("getwork", [], -32601),
        ("getblocktemplate", [], -8),
        ("getblocktemplate", [{"rules": ["segwit"], "mode": "x"}], -8),
        ("getblocktemplate", [{"mode": "proposal"}], -3),
        ("getblocktemplate", [{"mode": "proposal", "data": "00"}], -22),
        ("submitblock", [], -1),
        ("submitblock", ["zz"], -22),
        ("submitblock", [5], -3),
        ("getblockhash", [1], -8),
        ("getblock", ["ab" * 32], -5),
        ("getblock", ["ab"], -8),
        ("getblockheader", ["zz" * 32], -8),
        ("generatetoaddress", [1, "anna"], -5),
        ("generatetoaddress", [10**9, ADDRESS], -8),
        ("generateblock", [ADDRESS, ["ab" * 32]], -5),
        ("generateblock", [ADDRESS, ["zz"]], -22),
        ("getblock", [GENESIS, 3], -8),
        ("invalidateblock", [GENESIS], -8),
        ("decoderawtransaction", [], -1),
        ("decoderawtransaction", ["0100"], -22),
        ("decoderawtransaction", [DECODED["transactions"][0]["hex"], False], -22),
        ("getnetworkhashps", [0], -8),
        ("getnetworkhashps", [5, 1], -8),
    ],
)
async def test_errors_have_the_codes_of_bitcoin_core(
    method: str, params: list[object], code: int
) -> None:
    node = EmbeddedNode()
    with pytest.raises(RpcError) as failed:
        await RpcMethods(node).call(method, params)
    assert failed.value.code == code
    await node.close()


async def test_other_programs_speak_http_with_the_server() -> None:
    login = {"Authorization": "Basic X19jb29raWVfXzpzZWNyZXQ="}
    block = "ff" * 2000

    def calls(port: int) -> list[tuple[int, object]]:
        connection = HTTPConnection("127.0.0.1", port, timeout=60)
        found = []
        for method, path, body, headers in [
            ("POST", "/", '{"method":"getblockcount","id":"a","params":[]}', login),
            ("POST", "/", '{"jsonrpc":"2.0","method":"x","id":7}', login),
            ("POST", "/", '{"method":"x","id":7}', login),
            ("POST", "/", "{", login),
            ("POST", "/", "[]", login),
            ("POST", "/", json.dumps({"method": "submitblock", "params": [block]}), login),
            ("POST", "/", "{}", {}),
            ("GET", "/", None, login),
        ]:
            connection.request(method, path, body, headers)
            answer = connection.getresponse()
            text = answer.read()
            found.append((answer.status, json.loads(text) if text[:1] == b"{" else None))
        connection.close()
        return found

    async with served() as (_node, server, _client):
        found = await asyncio.to_thread(calls, server.port)
    assert [status for status, _ in found] == [200, 200, 404, 500, 200, 500, 401, 405]
    assert found[0][1] == {"result": 0, "error": None, "id": "a"}
    error = {"code": -32601, "message": "Method not found"}
    assert found[1][1] == {"jsonrpc": "2.0", "error": error, "id": 7}
    assert found[2][1] == {"result": None, "error": error, "id": 7}


async def test_calls_that_come_together_are_answered_together() -> None:
    calls = [
        {"method": "getblockcount", "id": 1},
        {"jsonrpc": "2.0", "method": "getblockhash", "params": {"height": 0}, "id": "b"},
        {"jsonrpc": "2.0", "method": "getblockcount"},  # It wants no answer.
        {"method": "x", "id": 3},
        5,
    ]
    async with served() as (node, server, _client):
        answer = server._answer_request  # The rest is HTTP, which the test above has.
        login = "POST", b"Basic X19jb29raWVfXzpzZWNyZXQ="
        status, body = await answer(*login, json.dumps(calls).encode())
        assert status == 200
        found = json.loads(body)
        assert [each.get("id") for each in found] == [1, "b", 3, None]
        assert found[1]["result"] == node.blocks.at(0).hash
        assert [each["error"]["code"] for each in found[2:]] == [-32601, -32600]
        assert await answer(*login, json.dumps(calls[2:3]).encode()) == (204, b"")
        assert await answer(*login, json.dumps(calls[2]).encode()) == (204, b"")
        status, body = await answer(*login, json.dumps(calls[:1] * 1001).encode())
        assert (status, b"at most 1000 calls" in body) == (400, True)
        status, body = await answer(*login, b'[{"method":')
        assert (status, json.loads(body)["error"]["code"]) == (500, -32700)


@pytest.mark.posix
def test_only_the_user_reads_the_cookie(tmp_path: Path) -> None:
    cookie = tmp_path / "new" / "cookie"
    for password in ("one", "two"):
        write_cookie(cookie, password)
        assert cookie.read_text() == f"__cookie__:{password}"
    assert cookie.stat().st_mode & 0o777 == 0o600
    with pytest.raises(LocalError, match=r"cannot write the cookie file .*: Not a directory"):
        write_cookie(cookie / "another", "three")


async def test_a_port_that_another_node_has_is_refused() -> None:
    async with served() as (node, server, _client):
        with pytest.raises(LocalError, match=f":{server.port} .*: stop the other node, or choose"):
            await RpcServer.start(node, "secret", server.port)
