"""The JSON-RPC methods of the embedded node, with the answers and error codes of Bitcoin Core."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

import msgspec
from msgspec import Raw, Struct

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.address import output_script
from nonsuch.extras.bitcoin.bitcoind import rpc_json
from nonsuch.extras.bitcoin.bitcoind.block_types import BlockEntry
from nonsuch.extras.bitcoin.bitcoind.embedded import EmbeddedNode
from nonsuch.extras.bitcoin.bitcoind.mempool import KNOWN, MISSING, MempoolRefusal
from nonsuch.extras.bitcoin.bitcoind.random_payments import Payment
from nonsuch.extras.bitcoin.bitcoind.regtest import InvalidBlock
from nonsuch.extras.bitcoin.bitcoind.transactions import (
    InvalidTransaction,
    RawTransaction,
    read_block,
    read_transaction,
)
from nonsuch.extras.bitcoin.block import hash_text

MISC = -1
WRONG_TYPE = -3
NOT_FOUND = -5
INVALID_PARAMETER = -8
UNREADABLE = -22
NOT_ACCEPTED = -25
REJECTED = -26
IN_CHAIN = -27
NO_METHOD = -32601
"""Bitcoin Core, src/rpc/protocol.h."""

BLOCKS_MAX = 10_000
"""Blocks of one `generatetoaddress`: some seconds. The chain's clock is then half an hour ahead."""

HASH_DIGITS = 64

RATE_BLOCKS = 120
"""Blocks over which the hash rate is estimated, as Bitcoin Core does by default."""

NETWORK = {
    "version": 319900,
    "subversion": "/Satoshi:31.99.0(nonsuch)/",
    "protocolversion": 70016,
    "localservices": "0000000000000009",
    "localservicesnames": ["NETWORK", "WITNESS"],
    "localrelay": True,
    "timeoffset": 0,
    "networkactive": True,
    "connections": 1,
    "connections_in": 1,
    "connections_out": 0,
    "networks": [],
    "relayfee": 0,
    "incrementalfee": 0,
    "localaddresses": [],
    "warnings": [],
}
"""The answer to `getnetworkinfo`, with the version of Bitcoin Core whose code judges the blocks.

Miningcore only starts if its node has a connection. This node needs none, so it counts its callers
as one.
"""

_REFUSED = {MISSING: NOT_ACCEPTED, KNOWN: IN_CHAIN}
"""The codes of refused transactions, by the reason."""


class RpcError(Exception):
    """An error for the caller, with Bitcoin Core's code."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


class _TemplateRequest(Struct, frozen=True):
    """The argument of `getblocktemplate`."""

    mode: str = "template"
    rules: list[str] = []
    longpollid: str = ""
    data: str | None = None


class _Params:
    """The parameters of a call, read one after the other. They may have names."""

    def __init__(self, method: str, values: Sequence[object] | Mapping[str, object]) -> None:
        self._method = method
        self._named = values if isinstance(values, Mapping) else {}
        self._positional = [] if isinstance(values, Mapping) else [*values]

    def next[T](self, name: str, kind: type[T], default: T | None = None) -> T:
        """The next parameter. Without a default it must be there."""
        value = self._positional.pop(0) if self._positional else self._named.get(name)
        if value is None:
            if default is None:
                raise RpcError(MISC, f"{self._method} needs the parameter {name!r}")
            return default
        try:
            return msgspec.convert(value, kind)
        except msgspec.ValidationError as error:
            raise RpcError(WRONG_TYPE, f"parameter {name!r}: {error}") from None


class RpcMethods:
    """The methods of the node: `_on_getblock` answers `getblock`."""

    def __init__(self, node: EmbeddedNode) -> None:
        self._node = node
        self._blocks = node.blocks

    async def call(self, method: str, params: Sequence[object] | Mapping[str, object]) -> object:
        """The result of a method. Raises `RpcError`."""
        handler = getattr(self, f"_on_{method}", None)
        if handler is None:
            raise RpcError(NO_METHOD, "Method not found")
        try:
            return await handler(_Params(method, params))
        except LocalError as error:  # The disk is full.
            raise RpcError(MISC, str(error)) from None

    # Mining.

    async def _on_getblocktemplate(self, params: _Params) -> object:
        request = params.next("template_request", _TemplateRequest, _TemplateRequest())
        if request.mode == "proposal":
            if request.data is None:
                raise RpcError(WRONG_TYPE, "Missing data String key for proposal")
            return _validate_hex_block(self._node.check_proposal, request.data)
        if request.mode != "template":
            raise RpcError(INVALID_PARAMETER, "Invalid mode")
        if "segwit" not in request.rules:
            raise RpcError(
                INVALID_PARAMETER,
                "getblocktemplate must be called with the segwit rule set"
                ' (call with {"rules": ["segwit"]})',
            )
        return Raw(await self._node.described(request.longpollid))

    async def _on_waitfornewblock(self, params: _Params) -> object:
        before = self._blocks.tip
        return await self._wait_for_tip(lambda: self._blocks.tip != before, params)

    async def _on_waitforblockheight(self, params: _Params) -> object:
        height = params.next("height", int)
        return await self._wait_for_tip(lambda: self._blocks.height >= height, params)

    async def _wait_for_tip(self, condition: Callable[[], bool], params: _Params) -> object:
        milliseconds = params.next("timeout", int, 0)
        if milliseconds < 0:
            raise RpcError(MISC, "Negative timeout")
        await self._node.wait_until(condition, milliseconds / 1000 or None)
        return {"hash": self._blocks.tip.hash, "height": self._blocks.height}

    async def _on_submitblock(self, params: _Params) -> object:
        return _validate_hex_block(self._node.add, params.next("hexdata", str))

    async def _on_generatetoaddress(self, params: _Params) -> object:
        count, address = params.next("nblocks", int), params.next("address", str)
        if not 0 <= count <= BLOCKS_MAX:
            raise RpcError(INVALID_PARAMETER, f"nblocks must be 0 to {BLOCKS_MAX}, not {count}")
        return await self._node.generate(count, self._address_script(address))

    async def _on_generateblock(self, params: _Params) -> object:
        """A block with these transactions only. Its miner gets no fees, as in Bitcoin Core."""
        script = self._address_script(params.next("output", str))
        payments = list(map(self._payment_by_id_or_hex, params.next("transactions", list[str])))
        block = self._node.build(payments, script)
        if why := self._node.check_proposal(block):
            raise RpcError(NOT_ACCEPTED, f"TestBlockValidity failed: {why}")
        result = {"hash": self._blocks.parse(block).hash}
        if not params.next("submit", bool, True):
            return result | {"hex": block.hex()}
        self._node.add(block)
        return result

    def _address_script(self, address: str) -> bytes:
        try:
            return output_script(address, self._node.chain)
        except LocalError as error:
            raise RpcError(NOT_FOUND, f"Error: Invalid address: {error}") from None

    async def _on_getnetworkhashps(self, params: _Params) -> object:
        count, height = params.next("nblocks", int, RATE_BLOCKS), params.next("height", int, -1)
        if count < -1 or count == 0 or not -1 <= height <= self._blocks.height:
            wanted = f"nblocks -1 or above 0, and height up to {self._blocks.height}"
            raise RpcError(INVALID_PARAMETER, f"getnetworkhashps needs {wanted}")
        return self._network_hash_rate(count, height)

    def _network_hash_rate(self, count: int = RATE_BLOCKS, height: int = -1) -> float:
        """Hashes a second over the last blocks up to a height; -1 means all, and the last one."""
        last = self._blocks.tip if height == -1 else self._blocks.at(height)
        count = last.height if count == -1 else min(count, last.height)
        seconds = last.timestamp - self._blocks.at(last.height - count).timestamp
        return 2 * count / seconds if seconds > 0 else 0

    async def _on_getmininginfo(self, _params: _Params) -> object:
        tip = self._blocks.tip
        difficulty = rpc_json.difficulty_json(tip)
        return {
            "blocks": tip.height,
            **difficulty,
            "networkhashps": self._network_hash_rate(),
            "pooledtx": len(self._node.mempool.payments()),
            "chain": self._node.chain,
            "next": {"height": tip.height + 1, **difficulty},
            "warnings": [],
        }

    # Transactions.

    async def _on_sendrawtransaction(self, params: _Params) -> object:
        tx = _decode_transaction(params.next("hexstring", str))
        try:
            return hash_text(self._node.mempool.add(tx.data))
        except MempoolRefusal as error:
            raise RpcError(_REFUSED.get(str(error), REJECTED), str(error)) from None

    async def _on_decoderawtransaction(self, params: _Params) -> object:
        tx = _decode_transaction(params.next("hexstring", str))
        if not params.next("iswitness", bool, True) and any(txin.witness for txin in tx.inputs):
            raise RpcError(UNREADABLE, "TX decode failed. It has witnesses")
        return rpc_json.transaction_json(tx)

    async def _on_getrawmempool(self, _params: _Params) -> object:
        return [hash_text(tx.id) for tx in self._node.mempool.payments()]

    def _payment_by_id_or_hex(self, text: str) -> Payment:
        if len(text) == HASH_DIGITS:
            for payment in self._node.mempool.payments():
                if hash_text(payment.id) == text:
                    return msgspec.structs.replace(payment, fee=0)
            raise RpcError(NOT_FOUND, f"Transaction {text} not in mempool.")
        return Payment.of(_decode_transaction(text), 0)

    # Other branches of the chain.

    async def _on_invalidateblock(self, params: _Params) -> object:
        entry = self._require_block(params.next("blockhash", str))
        try:
            self._node.invalidate(entry.hash)
        except LocalError as error:
            raise RpcError(INVALID_PARAMETER, str(error)) from None
        return None

    async def _on_reconsiderblock(self, params: _Params) -> object:
        self._node.reconsider(self._require_block(params.next("blockhash", str)).hash)
        return None

    # The network.

    async def _on_getnetworkinfo(self, _params: _Params) -> object:
        return NETWORK

    async def _on_getconnectioncount(self, _params: _Params) -> object:
        return NETWORK["connections"]

    async def _on_getpeerinfo(self, _params: _Params) -> object:
        return []

    async def _on_getrpcinfo(self, _params: _Params) -> object:
        """With this call, public-pool checks that it can reach the node."""
        return {"active_commands": [], "logpath": ""}

    # The chain.

    async def _on_getdifficulty(self, _params: _Params) -> object:
        return rpc_json.difficulty_json(self._blocks.tip)["difficulty"]

    async def _on_getbestblockhash(self, _params: _Params) -> object:
        return self._blocks.tip.hash

    async def _on_getblockcount(self, _params: _Params) -> object:
        return self._blocks.height

    async def _on_getblockhash(self, params: _Params) -> object:
        height = params.next("height", int)
        if not 0 <= height <= self._blocks.height:
            raise RpcError(INVALID_PARAMETER, "Block height out of range")
        return self._blocks.at(height).hash

    async def _on_getblockchaininfo(self, _params: _Params) -> object:
        tip = self._blocks.tip
        return {
            "chain": self._node.chain,
            "blocks": tip.height,
            "headers": tip.height,
            "bestblockhash": tip.hash,
            **rpc_json.difficulty_json(tip),
            "time": tip.timestamp,
            "mediantime": self._blocks.median(tip),
            "verificationprogress": 1,
            "initialblockdownload": False,
            "chainwork": rpc_json.chainwork_hex(tip),
            "size_on_disk": 0,
            "pruned": False,
            "warnings": [],
        }

    async def _on_getblockheader(self, params: _Params) -> object:
        entry = self._require_block(params.next("blockhash", str))
        is_wanted = params.next("verbose", bool, True)
        return rpc_json.header_json(self._blocks, entry) if is_wanted else entry.header.hex()

    async def _on_getblock(self, params: _Params) -> object:
        entry = self._require_block(params.next("blockhash", str))
        verbosity = params.next("verbosity", object, 1)  # true and false are 1 and 0
        if verbosity not in (0, 1, 2):
            raise RpcError(INVALID_PARAMETER, f"verbosity must be 0, 1 or 2 here, not {verbosity}")
        if not verbosity:
            return self._blocks.data(entry.hash).hex()
        return rpc_json.block_json(self._blocks, entry, is_whole=verbosity == 2)

    async def _on_getrawtransaction(self, params: _Params) -> object:
        txid = params.next("txid", str)
        if params.next("verbosity", object, 0):  # true and false are 1 and 0
            raise RpcError(INVALID_PARAMETER, "verbosity must be 0 here")
        entry = self._require_block(params.next("blockhash", str))
        for tx in read_block(self._blocks.data(entry.hash)):
            if hash_text(tx.id) == txid:
                return tx.data.hex()
        raise RpcError(NOT_FOUND, "No such transaction found in the provided block")

    def _require_block(self, block_hash: str) -> BlockEntry:
        if len(block_hash) != HASH_DIGITS:
            raise RpcError(
                INVALID_PARAMETER,
                f"blockhash must be of length {HASH_DIGITS} (not {len(block_hash)})",
            )
        try:
            entry = self._blocks.find(block_hash)
        except ValueError:
            raise RpcError(INVALID_PARAMETER, "blockhash must be hexadecimal string") from None
        if entry is None:
            raise RpcError(NOT_FOUND, "Block not found")
        return entry

    async def _on_validateaddress(self, params: _Params) -> object:
        address = params.next("address", str)
        try:
            script = output_script(address, self._node.chain)
        except LocalError as error:
            return {"isvalid": False, "error_locations": [], "error": str(error)}
        result: dict[str, object] = {"isvalid": True, "address": address}
        result["scriptPubKey"] = script.hex()
        result["iswitness"] = is_witness = len(script) == script[1] + 2
        result["isscript"] = script[0] == 0xA9 or (is_witness and len(script) == 34)
        if is_witness:
            result["witness_version"] = max(0, script[0] - 0x50)
            result["witness_program"] = script[2:].hex()
        return result


def _decode_transaction(text: str) -> RawTransaction:
    try:
        return read_transaction(bytes.fromhex(text))
    except (InvalidTransaction, ValueError):
        raise RpcError(UNREADABLE, "TX decode failed. It must be a whole transaction") from None


def _validate_hex_block(validate: Callable[[bytes], str | None], digits: str) -> str | None:
    try:
        return validate(bytes.fromhex(digits))
    except ValueError as error:
        if isinstance(error, LocalError) and not isinstance(error, InvalidBlock):
            raise
        raise RpcError(UNREADABLE, "Block decode failed") from None
