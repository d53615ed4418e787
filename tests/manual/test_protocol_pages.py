"""The pages about the protocols have the fields, the types and the bytes of the product."""

from __future__ import annotations

import importlib
import json
import re
import struct
from types import SimpleNamespace
from typing import get_args

import msgspec
import pytest
from msgspec import inspect

from nonsuch.networks.peer import messages as peer_messages
from nonsuch.networks.peer.block import Block, Header, Transaction
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.networks.pool import messages as pool_messages
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.networks.race.ledger import Entry
from tests.manual.test_readme import ROOT, blocks
from tests.networks.peer import coin_verifier
from tests.networks.peer.coin_verifier import HEADER, expand, merkle_root, sha256
from tests.networks.peer.coins import ALICE, BOB, Desk

NESTED = {
    "PuzzleForm": "puzzle",
    "Parameters": "parameters",
    "BlockForm": "block",
    "Transaction": "transaction",
}
"""The arrays without a tag, and their names in the pages."""

PLAIN = {
    inspect.IntType: "int",
    inspect.FloatType: "float",
    inspect.BoolType: "bool",
    inspect.StrType: "str",
    inspect.BytesType: "bin",
    inspect.NoneType: "nil",
}


def page_of(network: str) -> str:
    return (ROOT / f"docs/reference/{network}-protocol.md").read_text(encoding="utf-8")


def type_text(kind: inspect.Type, nested: dict[str, inspect.StructType]) -> str:
    """A type as the pages write it. Adds the arrays without a tag to `nested`."""
    match kind:
        case inspect.UnionType():
            return "|".join(type_text(one, nested) for one in kind.types)
        case inspect.VarTupleType():
            return f"[{type_text(kind.item_type, nested)}]"
        case inspect.LiteralType():
            assert all(isinstance(value, str) for value in kind.values)
            return "str"
        case inspect.StructType(array_like=False):
            return "map"
        case inspect.StructType(tag=None):
            nested[NESTED[kind.cls.__name__]] = kind
            return NESTED[kind.cls.__name__]
        case inspect.StructType():
            return str(kind.tag)
    return PLAIN[type(kind)]


def field_text(field: inspect.Field, nested: dict[str, inspect.StructType]) -> str:
    """A field in the notation of protocols.md."""
    name, kind, default = field.name, type_text(field.type, nested), field.default
    if field.required:
        return name if kind == "int" else f"{name}:{kind}"
    if default is None:
        return f"{name}:{kind.removesuffix('|nil')}=nil"
    if default == ():
        return f"{name}:{kind}=[]"
    assert PLAIN[type(inspect.type_info(type(default)))] == kind
    return f"{name}=" + ('b""' if default == b"" else json.dumps(default))


def fields_text(kind: inspect.StructType, nested: dict[str, inspect.StructType]) -> str:
    return ", ".join(field_text(field, nested) for field in kind.fields)


@pytest.mark.parametrize("network", ["pool", "race", "peer"])
def test_a_page_has_each_message_with_its_fields_types_and_defaults(network: str) -> None:
    module = importlib.import_module(f"nonsuch.networks.{network}.messages")
    nested: dict[str, inspect.StructType] = {}
    kinds = inspect.multi_type_info(get_args(module.Message))
    expected = [f"{kind.tag}({fields_text(kind, nested)})" for kind in kinds]
    while nested:
        name, kind = nested.popitem()
        expected.append(f"{name} = [{fields_text(kind, nested)}]")
    listed = re.findall(r"^- `([^`]+)`", page_of(network), re.MULTILINE)
    assert sorted(listed) == sorted(set(expected))


def test_the_entry_of_a_race_has_the_keys_and_types_of_a_claim() -> None:
    (block,) = blocks((ROOT / "docs/networks/race.md").read_text(encoding="utf-8"), "json")
    entry = json.loads(block.text)
    assert [(key, type(value)) for key, value in entry.items()] == [
        (field.name, field.type) for field in msgspec.structs.fields(Entry)
    ]
    assert sha256(f"{entry['transaction_data']}{entry['nonce']}".encode()).hex() == entry["hash"]


@pytest.mark.parametrize("network", ["pool", "peer"])
def test_the_hello_of_a_client_is_understood(network: str) -> None:
    text = blocks(page_of(network), "text")[0].text
    frame = bytes.fromhex(re.sub(r"  .*", "", text))
    assert int.from_bytes(frame[:4]) == len(frame) - 4
    assert msgspec.msgpack.decode(frame[4:]) == ["hello", "client"]
    if network == "pool":
        assert PoolWire(accepts_puzzles=False).feed(frame) == [pool_messages.Hello("client")]
    else:
        assert PeerWire(dialled=False).feed(frame) == [peer_messages.Hello("client")]


def examples(heading: str, label: str) -> list[bytes]:
    """The hex digits after this label, in a section of the peers' page."""
    section = page_of("peer").split(f"\n## {heading}\n")[1].split("\n## ")[0]
    found = re.findall(rf"^{label} +(\w+\n(?: +\w+\n)*)", section, re.MULTILINE)
    return [bytes.fromhex(digits) for digits in found]


def genesis_header(version: int, *leaves: bytes) -> bytes:
    return HEADER.pack(version, bytes(32), merkle_root([b"nonsuch", *leaves]), 0, 0x1E03FFFF, 0)


def default_peer_with(*worked: Block, coins: bool) -> Desk:
    desk = Desk(SimpleNamespace(blocks=worked), coins=coins, target=PeerSettings().target)
    assert desk.ledger.tip.block.id == worked[-1].id
    return desk


def test_the_worked_block_of_the_committed_rule_is_valid() -> None:
    (header,) = examples("Blocks of the committed rule", "header")
    version, parent, root, _, bits, _ = HEADER.unpack(header)
    assert (version, parent) == (1, sha256(genesis_header(1)))
    assert root == merkle_root([sha256(b"abcd1234|tea|%d" % time) for time in range(1, 6)])
    assert [sha256(header)] == examples("Blocks of the committed rule", "id")
    assert int.from_bytes(sha256(header)) <= expand(bits)
    transactions = tuple(Transaction("abcd1234", "tea", time) for time in range(1, 6))
    default_peer_with(Block.of(Header(header), transactions), coins=False)


def test_the_worked_blocks_with_coins_confirm_the_worked_payment() -> None:
    (payment,) = examples("A payment", "payment")
    headers, (first, second) = examples("A block", "header"), examples("A block", "coinbase")
    assert [sha256(header) for header in headers] == examples("A block", "id")
    forms = list(zip(headers, [[first], [second, payment]], strict=True))
    genesis = genesis_header(2, (10).to_bytes(8))
    assert coin_verifier.balances([(genesis, []), *forms]) == {ALICE.key: 44, BOB.key: 56}
    worked = [Block.of(Header(header), tuple(body)) for header, body in forms]
    desk = default_peer_with(*worked, coins=True)
    assert (desk.states(payment), desk.balances(ALICE, BOB)) == (["confirmed"], [44, 56])


def test_the_datagram_of_gossip_has_its_hash() -> None:
    (block,) = blocks(page_of("gossip"), "json")
    fields = msgspec.json.decode(block.text)
    data = msgspec.convert(fields["data"], bytes)
    digest = sha256(data + bytes.fromhex(fields["previous"] + fields["p_o_w"]))
    assert f"`{digest.hex()}`" in page_of("gossip")


def test_the_header_of_the_coordinator_has_its_first_solution() -> None:
    (block,) = blocks(page_of("coordinator"), "text")
    prefix = bytes.fromhex(block.text)[:-4]
    first = next(
        nonce
        for nonce in range(2**32)
        if sha256(sha256(prefix + struct.pack("<I", nonce))) <= prefix[72:]
    )
    assert f"its first solution is {first:,}:" in page_of("coordinator")
