"""Callers send transactions to the node inside the process, and see them in blocks."""

import asyncio
import random
import struct
from collections.abc import AsyncIterator
from hashlib import sha256
from pathlib import Path

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

pytest.importorskip("pbk", reason="the extra `bitcoin` is not installed", exc_type=ImportError)

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.address import output_script
from nonsuch.extras.bitcoin.bitcoind import dry_run, mempool
from nonsuch.extras.bitcoin.bitcoind.embedded import EmbeddedNode
from nonsuch.extras.bitcoin.bitcoind.random_payments import ANYONE
from nonsuch.extras.bitcoin.bitcoind.rpc_methods import RpcError, RpcMethods
from nonsuch.extras.bitcoin.bitcoind.templates import BlockBuilder
from nonsuch.extras.bitcoin.bitcoind.transactions import InvalidTransaction, read_transaction
from nonsuch.work.puzzle import sha256d
from tests.extras.bitcoin.cores.answers import Transaction
from tests.extras.bitcoin.cores.test_bitcoin_kernel import job_of, mined

FREE = b"\x00\x20" + sha256(b"\x52").digest()
"""Coins that need no signature: the witness is the script OP_2. The node's payments leave them."""

OTHER = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"
FEE = 1000


class Caller:
    """A program that calls a node by the names of Bitcoin Core's methods."""

    def __init__(self, node: EmbeddedNode) -> None:
        self.node = node
        self._methods = RpcMethods(node)
        self._first = node.blocks.height

    def __getattr__(self, method: str) -> object:
        return lambda *params, **named: self._methods.call(method, named or params)

    async def coin(self, number: int) -> tuple[bytes, int]:
        """The coinbase of a block, counted from the first free coin: its id, and its value."""
        block = await self.getblock(await self.getblockhash(self._first + number), 2)
        value = round(float(bytes(block["tx"][0]["vout"][0]["value"])) * 10**8)
        return bytes.fromhex(block["tx"][0]["txid"])[::-1], value

    async def spend(self, number: int) -> Transaction:
        coin, value = await self.coin(number)
        return spending(coin, value - FEE)


def spending(coin: bytes, value: int) -> Transaction:
    """A transaction that moves a free coin to another one."""
    made = Transaction.spending(coin, value, FREE)
    return made._replace(data=made.data.replace(b"\x01\x01\x51", b"\x01\x01\x52"))


@pytest.fixture
async def caller() -> AsyncIterator[Caller]:
    """A chain with four usable coins, and with two payments of its own in each template."""
    node = EmbeddedNode(transactions=2)
    caller = Caller(node)
    await node.generate(104, FREE)
    yield caller
    await node.close()


async def test_a_sent_transaction_is_in_the_next_template_and_block(caller: Caller) -> None:
    before = await caller.node.template()
    first = await caller.spend(3)
    sent_id = await caller.sendrawtransaction(first.data.hex())
    assert sent_id == await caller.sendrawtransaction(first.data.hex())
    second = spending(bytes.fromhex(sent_id)[::-1], 10**8)  # It spends the first one.
    assert [
        sent_id,
        await caller.sendrawtransaction(second.data.hex()),
    ] == await caller.getrawmempool()
    template = await caller.node.template()
    assert template.transactions.startswith(first.data + second.data)
    assert template.transaction_count == before.transaction_count + 2
    (block_hash,) = await caller.generatetoaddress(1, OTHER)
    block = await caller.getblock(block_hash, 2)
    coinbase, spent = block["tx"][:2]
    assert (spent["txid"], spent["hex"], bytes(spent["fee"])) == (
        *(sent_id, first.data.hex()),
        b"0.00001000",
    )
    assert coinbase["vout"][0]["scriptPubKey"]["address"] == OTHER
    assert await caller.getrawmempool() == []
    with pytest.raises(RpcError) as failed:
        await caller.sendrawtransaction(second.data.hex())
    assert failed.value.code == -27


async def test_what_no_block_can_have_is_refused_with_the_code_of_bitcoin_core(
    caller: Caller, monkeypatch: pytest.MonkeyPatch
) -> None:
    good = await caller.spend(3)
    coin, value = await caller.coin(3)
    await caller.generatetoaddress(1, OTHER)
    wrong = {
        "00": -22,
        good.data.hex() + "00": -22,
        good.data[:-1].hex(): -22,
        spending(b"\xab" * 32, 1).data.hex(): -25,
        spending(coin, value + 1).data.hex(): -26,
        (await caller.spend(99)).data.hex(): -26,  # a coinbase that is too young
        good.plain.hex(): -26,  # without its witness
        # A lock time is only over at that height, if the input's sequence allows it to count.
        good.data.replace(b"\xff" * 4, bytes(4))[:-4].hex() + struct.pack("<I", 999).hex(): -26,
    }
    for data, code in wrong.items():
        with pytest.raises(RpcError) as failed:
            await caller.sendrawtransaction(data)
        assert failed.value.code == code, (data, str(failed.value))
    sent = [await caller.sendrawtransaction(good.data.hex())]
    with pytest.raises(RpcError, match="txn-mempool-conflict"):
        await caller.sendrawtransaction(spending(coin, 5).data.hex())
    # A lock time is over in the block after that height, and not in a shorter chain.
    locked = (await caller.spend(2)).data.replace(b"\xff" * 4, bytes(4))[:-4]
    locked += struct.pack("<I", await caller.getblockcount())
    sent.append(await caller.sendrawtransaction(locked.hex()))
    assert await caller.getrawmempool() == sent
    await caller.invalidateblock(await caller.getbestblockhash())
    assert await caller.getrawmempool() == sent[:1]
    monkeypatch.setattr(mempool, "WEIGHT_MAX", 500)
    with pytest.raises(RpcError, match="mempool full"):
        await caller.sendrawtransaction((await caller.spend(2)).data.hex())


@given(st.binary(), st.integers(0, 200), st.integers(0, 200))
def test_any_bytes_are_a_transaction_or_refused(wrong: bytes, start: int, end: int) -> None:
    good = spending(b"\xab" * 32, 7).data
    data = good[:start] + wrong + good[end:]
    try:
        found = read_transaction(data)
    except InvalidTransaction:
        assert data != good
    else:
        assert (found.data, bool(found.inputs)) == (data, True)


async def test_a_chain_that_is_reorganised_gives_transactions_back(caller: Caller) -> None:
    sent = await caller.spend(3)
    sent_id = await caller.sendrawtransaction(sent.data.hex())
    lost, tip = await caller.generatetoaddress(2, OTHER)
    waiting = asyncio.ensure_future(caller.node.described(tip))
    await asyncio.sleep(0)
    await caller.invalidateblock(lost)
    await waiting  # The long poll ends, though the chain is shorter.
    assert await caller.getblockcount() == (await caller.getblockheader(lost))["height"] - 1
    assert (await caller.getblockheader(tip))["confirmations"] == -1
    assert await caller.getrawmempool() == [sent_id]
    assert await caller.submitblock(await caller.getblock(lost, 0)) == "duplicate-invalid"
    after = BlockBuilder(caller.node.blocks).build(ANYONE, parent=caller.node.blocks.find(tip))
    assert await caller.submitblock(after.hex()) == "bad-prevblk"
    (other,) = await caller.generatetoaddress(1, OTHER)
    assert await caller.getrawmempool() == []
    await caller.invalidateblock(other)
    await caller.reconsiderblock(tip)  # The other one stays invalid.
    assert await caller.getbestblockhash() == tip
    assert (await caller.getblockheader(other))["confirmations"] == -1
    assert await caller.submitblock(await caller.getblock(other, 0)) == "duplicate-invalid"
    beside = BlockBuilder(caller.node.blocks).build(ANYONE, parent=caller.node.blocks.find(lost))
    assert await caller.submitblock(beside.hex()) == "inconclusive"
    found = await caller.getblock(sha256d(beside[:80])[::-1].hex(), 2)
    assert (found["confirmations"], len(found["tx"])) == (-1, 1)


async def test_a_caller_chooses_the_transactions_of_a_block(caller: Caller) -> None:
    sent, other = await caller.spend(3), await caller.spend(2)
    sent_id = await caller.sendrawtransaction(sent.data.hex())
    made = await caller.generateblock(OTHER, [sent_id, other.data.hex()])
    block = await caller.getblock(blockhash=made["hash"], verbosity=1)
    assert (block["tx"][1], block["nTx"]) == (sent_id, 3)
    with pytest.raises(RpcError, match="TestBlockValidity failed"):
        await caller.generateblock(OTHER, [other.data.hex()])
    later = await caller.generateblock(OTHER, [], False)
    assert await caller.getbestblockhash() == made["hash"]
    assert await caller.submitblock(later["hex"]) is None


async def test_a_kept_chain_forgets_invalid_blocks(tmp_path: Path) -> None:
    node = EmbeddedNode(tmp_path)
    kept, *others = await node.generate(4, ANYONE)
    node.invalidate(others[0])
    assert node.blocks.tip.hash == kept
    await node.close()
    again = EmbeddedNode(tmp_path)
    assert again.blocks.tip.hash == kept
    with pytest.raises(LocalError, match="never the first one"):
        again.invalidate(again.blocks.at(0).hash)
    await again.close()


async def test_a_longer_branch_wins_as_if_another_miner_had_found_it() -> None:
    node = EmbeddedNode()
    other, script = BlockBuilder(node.blocks), output_script(OTHER, node.chain)
    rng, length = random.Random(7), 0
    for _ in range(10):
        length += len(await node.generate(rng.randint(2, 4), ANYONE))
        old = node.blocks.tip
        replaced = rng.randint(1, 2)
        last = node.blocks.at(length - replaced)
        for _ in range(replaced + 1):
            block = other.build(script, parent=last)
            node.add(block)
            last = node.blocks.find(node.blocks.parse(block).hash)
        length += 1
        assert (node.blocks.height, node.blocks.tip) == (length, last)
        assert not node.blocks.find(old.hash).is_active
        # The copy for proposals follows, whatever branches it has seen.
        for _ in range(2):
            assert node.check_proposal(node.build((), ANYONE)) is None
    await node.close()


@pytest.mark.parametrize("empty_max", [50, 1])
async def test_a_proposal_is_judged_after_the_chain_has_become_shorter(
    monkeypatch: pytest.MonkeyPatch, empty_max: int
) -> None:
    """The copy for proposals has a longer branch then, or is made anew."""
    monkeypatch.setattr(dry_run, "EMPTY_MAX", empty_max)
    node = EmbeddedNode()
    hashes = await node.generate(5, ANYONE)
    assert node.check_proposal(node.build((), ANYONE)) is None
    node.invalidate(hashes[2])
    template = await node.template()
    greedy = msgspec.structs.replace(template, reward=template.reward + 1)
    assert node.check_proposal(bytes.fromhex(mined(job_of(greedy)))) == "bad-cb-amount"
    assert node.check_proposal(bytes.fromhex(mined(job_of(template)))) is None
    await node.close()
