"""A real Bitcoin node, over JSON-RPC 1.0.

Whatever is wrong with the node ends as one line that says what to do. Errors never show the
password.
"""

from __future__ import annotations

import contextlib
import re
import ssl
from base64 import b64encode
from http import HTTPStatus
from pathlib import Path
from typing import Annotated, NamedTuple
from urllib.parse import unquote

import msgspec
from msgspec import Meta, Raw

from nonsuch.errors import LocalError, RemoteError, RemoteProtocolError
from nonsuch.extras.bitcoin.bitcoind.interface import (
    ASKED_MAX,
    METHODS,
    NodeUnusable,
    NodeWrong,
    SubmitResult,
    parse_mined_block,
    submit_result,
)
from nonsuch.extras.bitcoin.block import HEADER_BYTES, hash_text
from nonsuch.extras.bitcoin.httpclient import HttpClient, HttpReply, Stream
from nonsuch.extras.bitcoin.node_messages import MinedBlock
from nonsuch.extras.bitcoin.template import (
    OTHER_CHAIN,
    TIMED_CHAINS,
    Template,
    read_template,
    unknown_rule_advice,
    with_time_limits,
)
from nonsuch.live.tcp import reason_of
from nonsuch.support.system.durable_files import first_bytes
from nonsuch.support.system.timers import timeout
from nonsuch.support.text.addresses import parse_url
from nonsuch.support.text.encodings import decode_text
from nonsuch.work.puzzle import sha256d

CONNECT_SECONDS = 5.0

ANSWER_SECONDS = 60.0
"""How long a node may be silent. A Raspberry Pi may take half a minute for a template."""

RESEND_SECONDS = (10.0, 20.0)
"""After this time without an answer, a found block is sent again: the connection may be lost, and a
node may get a block twice. A node checks a full block in some seconds, but a slow line may need
longer for it. So the third try ends only at silence."""

LATE_SECONDS = 3.0
"""How much longer than its limit a wait for the next block may take."""

ANSWER_BYTES_MAX = 32 * 1024 * 1024
"""Twice the largest template: 4 MB of transactions in hex, and 350 bytes about each of 16,666."""

COOKIE_BYTES_MAX = 1024

UNOWNED = "bcrt1qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqdku202"
"""An address for tests that has no known key: its program is 20 zero bytes."""

BLOCKS_BEHIND_MAX = 3
"""With more headers than blocks, a node is still catching up. One or two are usual for a moment."""

STUCK_SECONDS = 3 * 3600
"""On mainnet, a node counts as stuck if its last block is older. With a block every ten minutes, a
real gap is this long once in a thousand years. Test chains have no such limit."""

TEXT_CHARACTERS_MAX = 200

RULES = ("segwit", "signet")
"""Each chain wants some of these, and takes the others."""

_PORTS = {"http": 8332, "https": 443}

_WRITE = "write it as http://127.0.0.1:8332, and the password into a file (--password-file)"

_STARTING = -28
_UNKNOWN_METHOD = -32601

_ADVICE = {
    -8: "update it: Bitcoin Core 0.16 and later give templates to this program",
    -9: "check its network, or add a node with -addnode",
    -10: "wait until it has downloaded the chain",
    _STARTING: "wait until it has started",
    _UNKNOWN_METHOD: "use Bitcoin Core, or another node that gives block templates",
}
"""What to do about an error, by Bitcoin Core's code (src/rpc/protocol.h)."""

_UNKNOWN_RULE = re.compile("Support for '(.+?)' rule requires explicit client support")
"""Bitcoin Core, src/rpc/mining.cpp: the caller did not name this rule."""

_HASH = re.compile(r"[0-9a-f]{64}")


class _Error(msgspec.Struct, frozen=True):
    code: int = 0
    message: str = ""


class _RpcAnswer(msgspec.Struct, frozen=True):
    result: Raw = Raw(b"null")
    error: _Error | None = None


class _ChainInfo(msgspec.Struct, frozen=True):
    """What `getblockchaininfo` says."""

    chain: Annotated[str, Meta(max_length=20)]
    blocks: int
    headers: int
    chainwork: Annotated[str, Meta(pattern="^[0-9a-fA-F]{1,64}$")] = "0"


class _Confirmations(msgspec.Struct, frozen=True):
    """What `getblockheader` says. A block outside of the best chain has -1 confirmations."""

    confirmations: int


class _Tip(msgspec.Struct, frozen=True):
    """What `waitforblockheight` says: the last block when the wait has ended."""

    hash: str


class _Time(msgspec.Struct, frozen=True):
    """The same answer, for the time of a block."""

    time: int


class _Activation(msgspec.Struct, frozen=True):
    """From which height on a rule holds."""

    height: int


class _Deployments(msgspec.Struct, frozen=True):
    """What `getdeploymentinfo` says of another proof of work. Only Bitcoin Knots has one."""

    blake2b: _Activation | None = None


class _Mined(msgspec.Struct, frozen=True):
    """What `getblock` says of a block: its transactions by their ids, the coinbase first."""

    height: int
    time: int
    tx: Annotated[list[str], Meta(min_length=1)]
    nextblockhash: str = ""


class _Forbidden(NodeWrong):
    """The node does not let this user call a method."""


class _Refused(Exception):
    """The node answered with an error."""

    def __init__(self, error: _Error) -> None:
        super().__init__(error.message)
        self.code = error.code


class _Login(NamedTuple):
    """A user and a password, or the cookie file to read both from."""

    user: str
    password: str
    cookie: Path | None

    def header(self) -> str:
        """The value of the header `Authorization`."""
        pair = self._read_cookie() if self.cookie else f"{self.user}:{self.password}".encode()
        return f"Basic {b64encode(pair).decode()}"

    def _read_cookie(self) -> bytes:
        assert self.cookie is not None, "the caller has looked"
        try:
            content = first_bytes(self.cookie, COOKIE_BYTES_MAX)
        except OSError as error:
            # A node writes the file when it starts, and removes it when it stops.
            kind = NodeUnusable if isinstance(error, FileNotFoundError) else NodeWrong
            raise kind(
                f"cannot read the cookie file {self.cookie} ({error.strerror}): start the node, or"
                " correct the path"
            ) from None
        # People also write such a file themselves, with their user and password.
        try:
            text = decode_text(content, str(self.cookie)).strip()
        except LocalError as error:
            raise NodeWrong(str(error)) from None
        if not text:
            raise NodeUnusable(
                f"the cookie file {self.cookie} is empty: start the node again, or correct the path"
            )
        return text.encode()


class RpcNode:
    """A node at a URL such as `http://127.0.0.1:8332`. Make one with `connect`."""

    def __init__(self, url: str, *, password: str = "", cookie: Path | None = None) -> None:
        # The URL may have a password, so the message does not show it.
        parsed = parse_url(url, _PORTS, f"the node's address is not valid; {_WRITE}")
        name, _, secret = parsed.login.partition(":")
        self.user = unquote(name)
        self._login = _Login(self.user, unquote(secret) or password, cookie)
        self._client = HttpClient(
            parsed,
            connect_seconds=CONNECT_SECONDS,
            silent_seconds=ANSWER_SECONDS,
            bytes_max=ANSWER_BYTES_MAX,
        )
        self._authorization = ""
        self._can_wait = True
        self._has_grown = self._was_checked = False
        self.chain = ""  # Its name, as nodes write it.
        self.address = str(parsed.address)
        self.work = 0
        """The work in its chain when it was last asked; 0 if it does not say it."""

    @classmethod
    async def connect(cls, url: str, *, password: str = "", cookie: Path | None = None) -> RpcNode:
        """Ask a node for its chain. Raises `NodeUnusable` if it does not answer."""
        node = cls(url, password=password, cookie=cookie)
        await node.open()
        return node

    async def open(self) -> None:
        """Ask for the chain. Raises `NodeUnusable`; if waiting does not help, `NodeWrong`."""
        self.chain = (await self._fetch_chain_info()).chain

    async def template(self) -> Template:
        """The next block."""
        # After a new block, miners wait. But a node that catches up has a new block each time.
        is_urgent = self._has_grown and self._was_checked
        self._has_grown = self._was_checked = False
        if not is_urgent:
            self._require_synced_chain(await self._fetch_chain_info())
            self._was_checked = True
        result = await self._call_or_fail("getblocktemplate", {"rules": RULES})
        try:
            template = read_template(bytes(result))
        except RemoteError as error:
            raise NodeUnusable(f"{self.address}: {error}") from None
        except LocalError as error:
            raise NodeWrong(str(error)) from None
        if self.chain == "main":
            await self._require_recent_tip(template)
        if self.chain not in TIMED_CHAINS:
            return template
        return with_time_limits(template, await self._fetch_parent_time(template))

    async def _fetch_parent_time(self, template: Template) -> int:
        parent = await self._call_or_fail("getblockheader", hash_text(template.parent))
        return self._decode(parent, _Time).time

    async def _require_recent_tip(self, template: Template) -> None:
        """Raise `NodeUnusable` if the last block is too old, by the node's own clock."""
        oldest = template.timestamp - STUCK_SECONDS
        # `timestamp_min` is the median time of the last 11 blocks. It saves nearly all calls.
        if template.timestamp_min < oldest and await self._fetch_parent_time(template) < oldest:
            raise NodeUnusable(
                f"the last block of the node at {self.address} is over {STUCK_SECONDS // 3600}"
                " hours old: check its connection to the Internet, and its clock"
            )

    async def has_grown(self, template: Template, seconds: float) -> bool:
        """Whether the last block of the chain is no longer the parent of this template.

        The node waits for a change, unless it does not know this method or does not allow it. A
        wait keeps one of Bitcoin Core's threads until it ends, even if this side hangs up.
        """
        parent = hash_text(template.parent)
        if self._can_wait:
            milliseconds = max(1, round(1000 * seconds))  # 0 has no limit.
            try:
                async with timeout(seconds + LATE_SECONDS):
                    tip = await self._call_rpc("waitforblockheight", template.height, milliseconds)
                self._has_grown = self._decode(tip, _Tip).hash != parent
            except TimeoutError:
                pass  # Something between here and the node may have lost the answer.
            except (_Forbidden, _Refused):
                self._can_wait = False  # A node writes each forbidden call into its log.
            else:
                return self._has_grown
        self._has_grown = await self.best() != parent
        return self._has_grown

    async def best(self) -> str:
        """The hash of the last block of the best chain."""
        best = self._decode(await self._call_or_fail("getbestblockhash"), str)
        if not _HASH.fullmatch(best):
            raise self._bad_answer_error("its best hash is not one")
        return best

    async def submit(self, block: str) -> SubmitResult:
        """Send a block in hex, and look whether it is in the best chain."""
        try:
            answer = self._decode_reject_reason(await self._submit_with_resends(block))
        except _Refused as error:
            answer = _truncate(str(error))
        header = bytes.fromhex(block[: 2 * HEADER_BYTES])
        return submit_result(answer, is_in_chain=await self.has(hash_text(sha256d(header))))

    async def _submit_with_resends(self, block: str) -> Raw:
        """The node's answer to a found block. Without one, the block is soon sent again."""
        for seconds in RESEND_SECONDS:
            with contextlib.suppress(TimeoutError):
                async with timeout(seconds):
                    return await self._call_rpc("submitblock", block)
        return await self._call_rpc("submitblock", block)

    async def propose(self, block: str) -> str | None:
        """What the node says of a block without proof of work; None if it is valid."""
        request = {"mode": "proposal", "rules": RULES, "data": block}
        return self._decode_reject_reason(await self._call_or_fail("getblocktemplate", request))

    async def reorganise(self, blocks: int) -> int:
        """Replace the last blocks of a regtest chain by a longer branch. Returns how many."""
        height = (await self._fetch_chain_info()).blocks
        if not height:
            raise LocalError("the chain has no blocks yet: wait until a miner has found one")
        replaced = min(blocks, height)
        first = self._decode(await self._call_or_fail("getblockhash", height - replaced + 1), str)
        await self._call_or_fail("invalidateblock", first)
        await self._call_or_fail("generatetoaddress", replaced + 1, UNOWNED)
        return replaced

    async def has(self, block_hash: str) -> bool:
        """Whether a block is in the best chain. Pruned nodes keep all headers, so they know."""
        if await self.best() == block_hash:
            return True
        try:
            answer = await self._call_rpc("getblockheader", block_hash)
        except _Refused:
            return False  # Nodes have different codes for a block that they do not know.
        return self._decode(answer, _Confirmations).confirmations > 0

    async def blocks_from(self, height: int) -> tuple[MinedBlock, ...]:
        """The blocks of the best chain from this height on, at most `ASKED_MAX`."""
        blocks: list[MinedBlock] = []
        with contextlib.suppress(_Refused):  # A pruned node has only its latest blocks.
            at = self._decode(await self._call_rpc("getblockhash", height), str)
            while at and len(blocks) < ASKED_MAX:
                block = self._decode(await self._call_rpc("getblock", at, 1), _Mined)
                coinbase = await self._call_rpc("getrawtransaction", block.tx[0], False, at)
                try:
                    data = bytes.fromhex(self._decode(coinbase, str))
                    blocks.append(parse_mined_block(at, block.height, block.time, data))
                except ValueError as error:  # This includes `InvalidTransaction`.
                    raise self._bad_answer_error(_truncate(str(error))) from None
                at = block.nextblockhash
        return tuple(blocks)

    async def block(self, block_hash: str) -> bytes:
        """A whole block."""
        answer = self._decode(await self._call_or_fail("getblock", block_hash, 0), str)
        try:
            return bytes.fromhex(answer)
        except ValueError as error:
            raise self._bad_answer_error(_truncate(str(error))) from None

    async def other_work_fault(self) -> str:
        """Why miners for Bitcoin cannot search blocks of this chain; empty if they can."""
        try:
            rule = self._decode(await self._call_rpc("getdeploymentinfo"), _Deployments).blake2b
        except _Refused as error:
            if error.code == _UNKNOWN_METHOD:  # Each release with the other work has this method.
                return ""
            raise self._rpc_error(error) from None
        return f"from block {rule.height:,} on, {OTHER_CHAIN}" if rule else ""

    async def allows(self, method: str) -> bool:
        """Whether this user may call one of the `METHODS`. Without arguments, none has effects."""
        try:
            with contextlib.suppress(_Refused):
                await self._call_rpc(method)
        except _Forbidden:
            return False
        return True

    async def _fetch_chain_info(self) -> _ChainInfo:
        now = self._decode(await self._call_or_fail("getblockchaininfo"), _ChainInfo)
        self.work = int(now.chainwork, 16)
        return now

    def _require_synced_chain(self, now: _ChainInfo) -> None:
        if self.chain and now.chain != self.chain:
            raise NodeUnusable(
                f"the node at {self.address} has changed from the chain {self.chain} to"
                f" {now.chain}: start it with the old chain, or start this program again"
            )
        if now.headers - now.blocks > BLOCKS_BEHIND_MAX:
            # Without the number: each new text is a line in the log.
            raise NodeUnusable(
                f"the node at {self.address} lacks the latest blocks: wait until it has caught up"
            )

    # Questions and answers.

    async def _call_or_fail(self, method: str, *params: object) -> Raw:
        """The result of a call. Raises `NodeUnusable` if the node answers with an error."""
        try:
            return await self._call_rpc(method, *params)
        except _Refused as error:
            raise self._rpc_error(error) from None

    async def _call_rpc(self, method: str, *params: object) -> Raw:
        body = msgspec.json.encode({"id": 1, "method": method, "params": params})
        reply = await self._post_request(body)
        if reply.status == HTTPStatus.UNAUTHORIZED:  # A node writes a new cookie when it starts.
            self._authorization = ""
            reply = await self._post_request(body)
        try:
            answer = msgspec.json.decode(reply.body, type=_RpcAnswer)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            raise self._http_error(reply.status) from None
        if answer.error is None:
            return answer.result
        refused = _Refused(answer.error)
        # A node that is starting has not looked at the question.
        raise self._rpc_error(refused) if refused.code == _STARTING else refused

    async def _post_request(self, body: bytes) -> HttpReply:
        self._authorization = self._authorization or self._login.header()
        headers = {"Authorization": self._authorization}
        stream = await self._open_connection()
        try:
            reply = await self._client.post(stream, body, headers)
        except TimeoutError:
            raise NodeUnusable(
                f"the node at {self.address} has not answered for {ANSWER_SECONDS:.0f} seconds:"
                " look into its log, and start it again if it hangs"
            ) from None
        except OSError as error:
            # Bitcoin Core 32 answers no machine that it does not know.
            raise NodeUnusable(
                f"the node at {self.address} has ended the connection ({reason_of(error)}): check"
                " that it runs, and that its option -rpcallowip names the address of this machine;"
                " if it speaks TLS, write https://"
            ) from None
        except RemoteProtocolError as error:
            raise self._bad_answer_error(_truncate(str(error))) from None
        if len(reply.body) > ANSWER_BYTES_MAX:
            raise self._bad_answer_error(f"more than {ANSWER_BYTES_MAX} bytes")
        return reply

    async def _open_connection(self) -> Stream:
        try:
            return await self._client.connect()
        except ssl.SSLCertVerificationError as error:
            raise NodeWrong(
                f"the certificate of {self.address} is not trusted here ({error.verify_message}):"
                " add it to those of the system, or use http:// on this machine"
            ) from None
        except ssl.SSLError:
            raise NodeWrong(
                f"{self.address} does not speak TLS: write http://, not https://"
            ) from None
        except OSError as error:
            self._can_wait = True  # It may start again with other settings.
            raise NodeUnusable(
                f"cannot reach the node at {self.address} ({reason_of(error)}): start it with"
                " -server, or correct the address"
            ) from None

    def _decode[T](self, result: Raw, kind: type[T]) -> T:
        try:
            return msgspec.json.decode(result, type=kind)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise self._bad_answer_error(_truncate(str(error))) from None

    def _decode_reject_reason(self, result: Raw) -> str | None:
        return None if result == Raw(b"null") else _truncate(self._decode(result, str))

    # What is wrong, and what to do.

    def _rpc_error(self, error: _Refused) -> NodeUnusable:
        advice = _ADVICE.get(error.code, "look into its log")
        message = _truncate(str(error)).rstrip(".")
        if rule := _UNKNOWN_RULE.match(message):
            advice = unknown_rule_advice(rule[1])
        return NodeUnusable(f"the node at {self.address} says {message!r} ({error.code}): {advice}")

    def _http_error(self, status: int) -> NodeUnusable:
        kind: type[NodeUnusable] = NodeWrong
        match status:
            case HTTPStatus.OK:
                return self._bad_answer_error("it is not JSON")
            case HTTPStatus.UNAUTHORIZED if self._login.cookie is not None:
                advice = (
                    f"{self._login.cookie} is the cookie of another node, or has changed: correct"
                    " the path, or start the node again"
                )
            case HTTPStatus.UNAUTHORIZED:
                advice = "correct the user and the password, or name its cookie file"
            case HTTPStatus.FORBIDDEN:
                kind = _Forbidden
                advice = (
                    "allow this machine's address with -rpcallowip; if the node has"
                    f" -rpcwhitelist, this user must be able to call {', '.join(METHODS)}"
                )
            case HTTPStatus.BAD_REQUEST:
                advice = "check that it is a Bitcoin node; if it speaks TLS, write https://"
            case HTTPStatus.SERVICE_UNAVAILABLE:
                kind = NodeUnusable
                advice = "it has too many requests: raise -rpcworkqueue and -rpcthreads"
            case HTTPStatus.BAD_GATEWAY | HTTPStatus.GATEWAY_TIMEOUT:
                kind, advice = NodeUnusable, "start the node behind this address"
            case _:
                advice = "check that it is a Bitcoin node"
        return kind(f"the node at {self.address} answers with HTTP status {status}: {advice}")

    def _bad_answer_error(self, why: str) -> NodeWrong:
        return NodeWrong(
            f"the node at {self.address} gave no valid answer ({why}): check that it is a Bitcoin"
            " node, and that it runs; if it speaks TLS, write https://"
        )


def _truncate(text: str) -> str:
    return text[:TEXT_CHARACTERS_MAX]
