"""The pool's blocks confirm payments of all kinds, and pay addresses of all kinds."""

from __future__ import annotations

from decimal import Decimal

import pytest

from nonsuch.extras.bitcoin.address import format_address
from tests.cli.conftest import run_here
from tests.extras.bitcoin.realnode.conftest import Pool, RealNode, outputs, reward, subsidy

KINDS = ("legacy", "p2sh-segwit", "bech32", "bech32m")

CHAIN = 24
"""Payments that each spend the one before. A node keeps up to 25 of them."""

RECEIVERS = {10: 2200, 2: 200}
"""Outputs of each payment with this fee rate. Nodes pass on no payment above 100,000 bytes."""

WEIGHT = range(3_950_000, 4_000_001)
"""Of a block in which not even one of the small payments has room."""


def spend(node: RealNode, address: str, to: str, fee_rate: int) -> str:
    """Send the coin of an address on, even if it is not confirmed. Returns the payment's id."""
    (coin,) = node.ask("listunspent", 0, 999, [address])
    options = {"inputs": [{"txid": coin["txid"], "vout": coin["vout"]}]}
    sent: str = node.ask("sendall", [to], None, "unset", fee_rate, options)["txid"]
    return sent


def multisig(node: RealNode) -> str:
    """An address with a witness script, for which one of two keys signs."""
    keys = [node.ask("getaddressinfo", node.new_address())["pubkey"] for _ in range(2)]
    address: str = node.ask("createmultisig", 1, keys, "bech32")["address"]
    return address


def many_receivers() -> list[str]:
    """As many addresses as one payment can have."""
    scripts = (b"\x00\x20" + number.to_bytes(32) for number in range(max(RECEIVERS.values())))
    return [format_address(each, "regtest") for each in scripts]


def test_blocks_confirm_and_pay_addresses_of_all_kinds(pool: Pool, node: RealNode) -> None:
    pool.start()
    addresses = [node.new_address(kind) for kind in KINDS]
    replaced = node.ask("sendtoaddress", multisig(node), Decimal("0.5"))
    payments = {
        node.ask("bumpfee", replaced)["txid"],
        node.ask("send", [{"data": b"a text".hex()}])["txid"],
        node.ask("sendmany", "", dict.fromkeys(addresses, 1)),
    }
    node.grow_without_payments()
    owner = pool.mine("alice.laptop")
    assert {each["txid"] for each in owner["tx"][1:]} == payments
    assert outputs(owner) == {node.address: reward(owner)}
    coinbase = owner["tx"][0]  # As BIP 54 wants it. The highest sequence would end the lock.
    assert coinbase["locktime"] == owner["height"] - 1
    assert coinbase["vin"][0]["sequence"] < 0xFFFFFFFF

    # Each kind of address signs, and each coin moves on before it is confirmed.
    payments = set()
    for number, address in enumerate(addresses):
        at = address
        for step in range(CHAIN // len(KINDS)):
            to = node.new_address(KINDS[(number + step) % len(KINDS)])
            payments.add(spend(node, at, to, fee_rate=1 + step))
            at = to
    node.grow_without_payments()
    finders = [*addresses, multisig(node)]
    blocks = [pool.mine(f"{each}.garage") for each in finders]
    assert {each["txid"] for each in blocks[0]["tx"][1:]} == payments
    assert reward(blocks[0]) > subsidy(blocks[0]["height"])
    assert [outputs(each) for each in blocks] == [
        {finder: reward(block)} for finder, block in zip(finders, blocks, strict=True)
    ]
    assert node.ask("getrawmempool") == []

    kept = pool.stop()
    for finder, block in zip([node.address, *finders], [owner, *blocks], strict=True):
        found, paid = kept[block["hash"]]
        assert (found.height, found.result) == (block["height"], "won")
        assert (paid.pays, paid.reward) == (finder, reward(block))


@pytest.mark.long  # It takes a third of the processor time of all other tests.
def test_a_full_block_is_valid(pool: Pool, node: RealNode) -> None:
    pool.start()
    receivers = many_receivers()
    for fee_rate, count in RECEIVERS.items():
        amounts = dict.fromkeys(receivers[:count], Decimal("0.0001"))
        for _ in range(10):
            node.ask("sendmany", "", amounts, 1, "", [], False, None, "unset", fee_rate)
    node.grow_without_payments()
    block = pool.mine()
    assert block["weight"] in WEIGHT
    assert outputs(block) == {node.address: reward(block)}
    assert node.ask("getrawmempool")


@pytest.mark.long
def test_a_shared_block_fits_beside_transactions_that_leave_the_least_room(
    pool: Pool, node: RealNode
) -> None:
    node.stop()
    node.start("-blockreservedweight=2000")
    pool.start("--share")
    friends = [node.new_address("bech32") for _ in range(11)]
    for each in friends:
        pool.mine(each)
    fill(node, 2000)
    node.grow_without_payments()
    doctor = run_here("bitcoin", "doctor", "--node", *pool.login)
    block = pool.mine(friends[0])
    node.stop()
    assert 4_000_000 - 4 * 31 < block["weight"] <= 4_000_000
    assert sum(outputs(block).values()) == reward(block)
    assert doctor.code == 0, doctor.output
    assert "coinbase up to 4" in doctor.output


def fill(node: RealNode, reserved: int) -> None:
    """Send payments until they leave hardly more of a block than the reserved weight."""
    receivers, left = many_receivers(), 4_000_000 - reserved
    # An output weighs 172 units. One input, the change and the rest weigh 438.
    coins = iter(node.ask("listunspent", 1, 999, [node.address], False, {"minimumAmount": 1}))
    while (count := (left - 450) // 172) > 0:
        coin = next(coins)
        options = {
            "inputs": [{"txid": coin["txid"], "vout": coin["vout"]}],
            "change_type": "bech32",
        }
        amounts = dict.fromkeys(receivers[:count], Decimal("0.0001"))
        sent = node.ask("send", amounts, None, "unset", 10, options)["txid"]
        left -= node.ask("getmempoolentry", sent)["weight"]
