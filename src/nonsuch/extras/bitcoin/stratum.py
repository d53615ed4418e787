"""Stratum v1 as bytes: one JSON object on each line, for the pool's end and the miner's end.

Real devices have odd habits, and a miner that is cut off for one earns nothing. So a wire gives up
only if a line is too long or is not a JSON object. Any other mistake becomes an `Invalid` message,
which has the id that an answer needs. These habits are accepted: `params` missing, null or not in a
list, more parameters or fields than expected, numbers without their leading zeros (NerdMiner), and
an extranonce2 of the wrong length.

A device that speaks Stratum V2 begins with a random key, and waits for an encrypted answer. If the
pool lacks the wires of `stratum2`, no message can reach it, so the pool's log has the advice.

Numbers of a header are eight hex digits, big-endian. The hash of the previous block has an order of
its own: that of a block, with the bytes of each group of four reversed.
"""

from __future__ import annotations

import re
import struct
from binascii import a2b_hex
from functools import lru_cache
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, Raw

from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin import messages
from nonsuch.extras.bitcoin.difficulty import plain_digits, read_difficulty
from nonsuch.extras.bitcoin.messages import NO_ID
from nonsuch.extras.bitcoin.stratum2.keys import MISSING
from nonsuch.extras.bitcoin.template import HASH_BYTES
from nonsuch.protocols.service_detection import STRATUM
from nonsuch.work.target import Target

REQUEST_BYTES_MAX = 16_384
"""Longest line of a miner. A Bitaxe may send a user name and a password of 4 kB each."""

JOB_BYTES_MAX = 65_536
"""Longest line of a pool: four times the largest coinbase that a device takes, some 6.5 kB."""

BRACKETS_MAX = 128
"""Opening brackets in a line, so no line is nested more deeply. An honest one has fewer than 10."""

ID_BYTES_MAX = 256
"""The pool keeps the id of each request that waits for an answer."""

TEXT_MAX = 256
"""Characters of a user name or a job's id. Other texts are cut at this length."""

EXTENSIONS_MAX = 16
"""Extensions in one `mining.configure`; four exist."""

EXTRANONCE_BYTES_MAX = 32
"""A Bitaxe has room for an extranonce2 of this size."""

BRANCHES_MAX = 32
"""Enough for 2**32 transactions. A Bitaxe has room for this number."""

WAIT_SECONDS_MAX = 3600.0
"""How long a pool can keep a miner away with one message."""

KEY_BYTES = 64
"""What a device that speaks Stratum V2 sends first: a key in the form ElligatorSwift, which looks
like random bytes (BIP 324)."""

KEY_VALUES_MIN = 40
"""64 random bytes have some 57 different values. Headers of other protocols have many zeros."""

OTHER_VERSION = f"this device speaks Stratum V2; choose Stratum V1 in its settings, or {MISSING}"

NO_REASON = "the pool gave no reason"

_NUMBER = re.compile("(?:0x)?([0-9a-fA-F]{1,8})")
_HEX = re.compile("(?:[0-9a-fA-F]{2})*")
_ODD_HEX = re.compile("[0-9a-fA-F]*")


class _Line(msgspec.Struct):
    """What a line may have. Other fields, such as `jsonrpc`, are ignored."""

    method: str | None = None
    id: Raw = Raw(NO_ID)
    params: Raw = Raw(b"[]")
    result: Raw = Raw(b"null")
    error: Raw = Raw(b"null")
    reject_reason: Raw = msgspec.field(name="reject-reason", default=Raw(b"null"))


_read_line = msgspec.json.Decoder(_Line).decode


class _LineWire:
    """What both ends have in common."""

    __slots__ = ("_buffer", "_line_bytes_max")

    name = "stratum"
    service = STRATUM

    def __init__(self, line_bytes_max: int) -> None:
        self._buffer = b""
        self._line_bytes_max = line_bytes_max

    def feed(self, data: bytes) -> list[object]:
        """Take received bytes; return the messages of the lines that are complete.

        Raises `RemoteProtocolError` for a line that is not a message. The connection must then end.
        """
        *lines, self._buffer = (self._buffer + data).split(b"\n")
        decoded = (self._decode_line(line) for line in lines if self._is_nonblank_line(line))
        parsed = [self._parse_message(line) for line in decoded]
        self._is_nonblank_line(self._buffer)
        return parsed

    def _is_nonblank_line(self, line: bytes) -> bool:
        """Whether a line is not blank. Raises `RemoteProtocolError` if it is too long."""
        if len(line) > self._line_bytes_max:
            raise RemoteProtocolError(f"a line of more than {self._line_bytes_max} bytes")
        return bool(line.strip())

    def _decode_line(self, data: bytes) -> _Line:
        if data.count(b"[") + data.count(b"{") > BRACKETS_MAX:
            raise RemoteProtocolError(f"a line with more than {BRACKETS_MAX} opening brackets")
        try:
            line = _read_line(data)
        except msgspec.DecodeError as error:
            raise RemoteProtocolError(f"not a Stratum message: {error}") from None
        if len(line.id) > ID_BYTES_MAX:
            raise RemoteProtocolError(f"an id of more than {ID_BYTES_MAX} bytes")
        return line

    def _parse_message(self, line: _Line) -> object:
        if line.method is None:
            return self._parse_answer(line)
        try:
            return self._parse_call(line.method, bytes(line.id), line.params)
        except (msgspec.DecodeError, ValueError) as error:
            return messages.Invalid(bytes(line.id), line.method[:TEXT_MAX], str(error))

    def _parse_answer(self, line: _Line) -> object:
        raise NotImplementedError

    def _parse_call(self, method: str, request: bytes, params: Raw) -> object:
        """The message of a call. Raises `DecodeError` or `ValueError` if it is invalid."""
        raise NotImplementedError


# What miners send. A structure has the parameters in their order; more of them are ignored.

_Name = Annotated[str, Meta(max_length=TEXT_MAX)]


class _Extensions(msgspec.Struct, frozen=True):
    version_mask: str = msgspec.field(name="version-rolling.mask", default="ffffffff")
    difficulty_min: float | str = msgspec.field(name="minimum-difficulty.value", default="")


class _Configure(msgspec.Struct, array_like=True):
    extensions: Annotated[tuple[_Name, ...], Meta(max_length=EXTENSIONS_MAX)] = ()
    values: _Extensions = _Extensions()


class _Subscribe(msgspec.Struct, array_like=True):
    agent: str | None = None
    session: str | None = None


class _Authorize(msgspec.Struct, array_like=True):
    user: _Name
    password: str | float | bool | None = None


class _Difficulty(msgspec.Struct, array_like=True):
    difficulty: float | str


class _Text(msgspec.Struct, array_like=True):
    text: str


class _Submit(msgspec.Struct, array_like=True):
    user: _Name
    job: _Name
    extranonce2: str
    timestamp: str
    nonce: str
    version_bits: str | None = None


_Word = Annotated[str, Meta(min_length=8, max_length=8)]


class _UsualSubmit(msgspec.Struct, array_like=True):
    user: _Name
    job: _Name
    extranonce2: str
    timestamp: _Word
    nonce: _Word
    version_bits: _Word | None = None


class _UsualLine(msgspec.Struct):
    method: Literal["mining.submit"]
    id: Raw
    params: _UsualSubmit


_read_usual = msgspec.json.Decoder(_UsualLine).decode
_read_words = struct.Struct(">3I").unpack


class PoolWire(_LineWire):
    """The pool's end of a connection.

    A share's extranonce2 gets the size that the pool announced: longer ones are cut, shorter ones
    get zeros at their end, as old miners expect.
    """

    __slots__ = ("_extranonce2_size", "_has_received")

    def __init__(self) -> None:
        super().__init__(REQUEST_BYTES_MAX)
        self._extranonce2_size = 0
        self._has_received = False

    def feed(self, data: bytes) -> list[object]:
        """Take received bytes, as above. The first ones show if a device speaks Stratum V2."""
        if self._extranonce2_size and not self._buffer and (share := self._parse_share_fast(data)):
            return [share]
        if not self._has_received and is_stratum2_key(data):
            raise RemoteProtocolError(OTHER_VERSION)
        self._has_received = True
        return super().feed(data)

    def _parse_share_fast(self, data: bytes) -> messages.Submit | None:
        """The share, if these bytes are one short line without any odd habit, as nearly all are.

        The general way gives the same message, but takes more than twice as long.
        """
        if len(data) > ID_BYTES_MAX or data.find(b"\n") != len(data) - 1:
            return None
        if data.count(b"[") + data.count(b"{") > BRACKETS_MAX:
            return None
        try:
            line = _read_usual(data)
            share, size = line.params, self._extranonce2_size
            digits = share.version_bits
            words = share.timestamp + share.nonce + (digits or "00000000")
            timestamp, nonce, bits = _read_words(a2b_hex(words))
            extranonce2 = a2b_hex(share.extranonce2)
        except (msgspec.DecodeError, ValueError):
            return None
        if len(extranonce2) != size:
            return None
        chosen = bits if digits else None
        return messages.Submit(
            bytes(line.id), share.user, share.job, extranonce2, timestamp, nonce, chosen
        )

    def _parse_answer(self, line: _Line) -> messages.Answer:
        try:
            text = msgspec.json.decode(line.result, type=str)
        except msgspec.DecodeError:
            text = ""
        return messages.Answer(bytes(line.id), text[:TEXT_MAX])

    def _parse_call(self, method: str, request: bytes, params: Raw) -> object:
        match method:
            case "mining.submit":
                return self._parse_submit(request, _decode_params(_Submit, params))
            case "mining.configure":
                return _parse_configure(request, _decode_params(_Configure, params))
            case "mining.subscribe":
                hello = _decode_params(_Subscribe, params)
                return messages.Subscribe(request, _truncate(hello.agent), _truncate(hello.session))
            case "mining.authorize":
                login = _decode_params(_Authorize, params)
                password = login.password if isinstance(login.password, str) else ""
                return messages.Authorize(request, login.user, _truncate(password))
            case "mining.suggest_difficulty":
                wanted = _decode_params(_Difficulty, params).difficulty
                return messages.SuggestDifficulty(request, _to_difficulty(wanted))
            case "mining.suggest_target":
                digits = _decode_params(_Text, params).text
                target = Target(int.from_bytes(_parse_hex(digits, HASH_BYTES), "big"))
                return messages.SuggestDifficulty(request, _to_difficulty(target.difficulty))
            case "mining.extranonce.subscribe":
                return messages.SubscribeExtranonce(request)
            case "pong":  # a Bitaxe answers a ping with a call
                return messages.Answer(request, method)
            case _:
                raise ValueError("unknown method")

    def _parse_submit(self, request: bytes, share: _Submit) -> messages.Submit:
        bits = share.version_bits
        return messages.Submit(
            request,
            share.user,
            share.job,
            self._fit_extranonce2(share.extranonce2),
            _parse_hex32(share.timestamp),
            _parse_hex32(share.nonce),
            None if bits is None else _parse_hex32(bits),
        )

    def _fit_extranonce2(self, digits: str) -> bytes:
        """An extranonce2 of the announced size. Before that, any size that is possible."""
        if not _ODD_HEX.fullmatch(digits):
            raise ValueError(f"extranonce2 is {digits[:80]!r}, which is not hex")
        wanted = 2 * (self._extranonce2_size or min(len(digits) // 2, EXTRANONCE_BYTES_MAX))
        return bytes.fromhex(digits[:wanted].ljust(wanted, "0"))

    def encode(self, message: object) -> bytes:
        """The line of a message; empty if this pool does not send such messages."""
        if isinstance(message, messages.Accepted):  # First, because most messages answer a share.
            return b'{"id":%b,"result":true,"error":null}\n' % message.id
        match message:
            case messages.Notify():
                return _encode_notify(message)
            case messages.SetDifficulty(difficulty=difficulty):
                return _encode_call(NO_ID, "mining.set_difficulty", _json_number(difficulty))
            case messages.Refused(id=request, code=code, reason=reason):
                error = (request, code, msgspec.json.encode(reason))
                return b'{"id":%b,"result":null,"error":[%d,%b,null]}\n' % error
            case messages.Configured():
                return _encode_result(message.id, _configure_result(message))
            case messages.Subscribed(session=session):
                self._extranonce2_size = message.extranonce2_size
                kinds = [[f"mining.{kind}", session] for kind in ("set_difficulty", "notify")]
                parts = [kinds, message.extranonce1.hex(), message.extranonce2_size]
                return _encode_result(message.id, parts)
            case _:
                return b""


def _parse_configure(request: bytes, params: _Configure) -> messages.Configure:
    difficulty_min = read_difficulty(params.values.difficulty_min)
    mask = _parse_hex32(params.values.version_mask)
    return messages.Configure(request, params.extensions, mask, difficulty_min)


def _configure_result(message: messages.Configured) -> dict[str, bool | str]:
    answer: dict[str, bool | str] = dict(message.extensions)
    if message.version_mask is not None:
        answer["version-rolling.mask"] = f"{message.version_mask:08x}"
    return answer


@lru_cache(maxsize=16)
def _encode_notify(job: messages.Notify) -> bytes:
    """The line of a job. A pool sends the same job to thousands of miners at once."""
    before, after = _encode_common_job_fields(
        job.parent, job.branches, job.version, job.bits, job.timestamp, job.is_clean
    )
    coinbase = msgspec.json.encode((job.coinbase1.hex(), job.coinbase2.hex()))[1:-1]
    parts = msgspec.json.encode(job.job), before, coinbase, after
    return b'{"id":null,"method":"mining.notify","params":[%b,%b,%b,%b]}\n' % parts


@lru_cache(maxsize=16)
def _encode_common_job_fields(
    parent: bytes,
    branches: tuple[bytes, ...],
    version: int,
    bits: int,
    timestamp: int,
    is_clean: bool,
) -> tuple[bytes, bytes]:
    """What a job has before and after the coinbase: the same for all miners of a block."""
    rest = [branch.hex() for branch in branches], f"{version:08x}", f"{bits:08x}"
    return (
        msgspec.json.encode(_swap_word_bytes(parent).hex()),
        msgspec.json.encode((*rest, f"{timestamp:08x}", is_clean))[1:-1],
    )


# What pools send.

_Hash = Annotated[str, Meta(min_length=2 * HASH_BYTES, max_length=2 * HASH_BYTES)]


class _Notify(msgspec.Struct, array_like=True):
    job: _Name
    parent: _Hash
    coinbase1: str
    coinbase2: str
    branches: Annotated[tuple[_Hash, ...], Meta(max_length=BRANCHES_MAX)]
    version: str
    bits: str
    timestamp: str
    is_clean: bool | None = None


class _Extranonce(msgspec.Struct, array_like=True):
    extranonce1: str
    extranonce2_size: Annotated[int, Meta(ge=1, le=EXTRANONCE_BYTES_MAX)]


class _Subscribed(msgspec.Struct, array_like=True):
    subscriptions: Raw
    extranonce1: str
    extranonce2_size: Annotated[int, Meta(ge=1, le=EXTRANONCE_BYTES_MAX)]


class _Reconnect(msgspec.Struct, array_like=True):
    host: str | None = None
    port: int | str | None = None
    wait_seconds: float | str | None = None


class MinerWire(_LineWire):
    """The miner's end of a connection to any pool. `host` is the pool's name, as it was called.

    A pool may ask its miners to reconnect, but only to the same host. Stratum has no signatures, so
    an attacker on the way could otherwise make the miners of a pool work for another one.
    """

    __slots__ = ("_host",)

    def __init__(self, host: str) -> None:
        super().__init__(JOB_BYTES_MAX)
        self._host = host

    def _parse_answer(self, line: _Line) -> object:
        """An answer. Only `Subscribed` is a list, and only `Configured` an object."""
        request = bytes(line.id)
        try:
            for error in (line.error, line.reject_reason):
                if reason := msgspec.json.decode(_decode_lossy(error), type=object):
                    return _parse_refusal(request, reason)
            return _parse_result(request, bytes(line.result))
        except (msgspec.DecodeError, ValueError) as wrong:
            raise RemoteProtocolError(f"an invalid answer: {wrong}") from None

    def _parse_call(self, method: str, request: bytes, params: Raw) -> object:
        match method:
            case "mining.notify":
                return _parse_notify(_decode_params(_Notify, params))
            case "mining.set_difficulty":
                difficulty = _decode_params(_Difficulty, params).difficulty
                return messages.SetDifficulty(_to_difficulty(difficulty))
            case "mining.set_extranonce":
                part = _decode_params(_Extranonce, params)
                return messages.SetExtranonce(
                    _parse_extranonce1(part.extranonce1), part.extranonce2_size
                )
            case "mining.set_version_mask":
                return messages.SetVersionMask(_parse_hex32(_decode_params(_Text, params).text))
            case "mining.ping":
                return messages.Ping(request)
            case "client.get_version":
                return messages.GetVersion(request)
            case "client.show_message":
                return messages.ShowMessage(_truncate(_decode_params(_Text, params).text))
            case "client.reconnect":
                return self._parse_reconnect(_decode_params(_Reconnect, params))
            case _:
                raise ValueError("unknown method")

    def _parse_reconnect(self, params: _Reconnect) -> messages.Reconnect:
        host, port = params.host or "", int(params.port or 0)
        if fault := redirect_fault(self._host, host):
            raise ValueError(fault)
        if not 0 <= port < 2**16:
            raise ValueError(f"port {str(port)[:80]} does not exist")
        seconds = float(params.wait_seconds or 0)
        return messages.Reconnect(host, port, min(max(0.0, seconds), WAIT_SECONDS_MAX))

    def encode(self, message: object) -> bytes:
        """The line of a message; empty if a miner does not send such messages."""
        match message:
            case messages.Submit():
                return _encode_call(message.id, "mining.submit", *_submit_params(message))
            case messages.Configure():
                values = _configure_params(message)
                return _encode_call(message.id, "mining.configure", message.extensions, values)
            case messages.Subscribe(agent=agent, session=session):
                params = (agent, session) if session else (agent,)
                return _encode_call(message.id, "mining.subscribe", *params)
            case messages.Authorize(user=user, password=password):
                return _encode_call(message.id, "mining.authorize", user, password)
            case messages.SuggestDifficulty(difficulty=wanted):
                return _encode_call(message.id, "mining.suggest_difficulty", _json_number(wanted))
            case messages.SubscribeExtranonce():
                return _encode_call(message.id, "mining.extranonce.subscribe")
            case messages.Answer(text=text):
                return _encode_result(message.id, text)
            case _:
                return b""


def redirect_fault(own: str, named: str) -> str:
    """Why a miner does not follow the pool `own` to the host `named`; empty if it does."""
    if not named or named.lower() == own.lower():
        return ""
    return f"the pool {own} sends its miners to another, {named[:80]!r}"


def _parse_notify(job: _Notify) -> messages.Notify:
    return messages.Notify(
        job.job,
        _swap_word_bytes(_parse_hex(job.parent)),
        _parse_hex(job.coinbase1),
        _parse_hex(job.coinbase2),
        tuple(map(_parse_hex, job.branches)),
        _parse_hex32(job.version),
        _parse_hex32(job.bits),
        _parse_hex32(job.timestamp),
        bool(job.is_clean),
    )


def _parse_result(
    request: bytes, result: bytes
) -> messages.Subscribed | messages.Configured | messages.Accepted | messages.Refused:
    match result[:1]:
        case b"[":
            return _parse_subscribed(request, result)
        case b"{":
            return _parse_configured(request, result)
        case _ if result in (b"null", b"false"):
            return messages.Refused(request, messages.Code.OTHER, NO_REASON)
        case _:
            return messages.Accepted(request)


def _parse_subscribed(request: bytes, result: bytes) -> messages.Subscribed:
    answer = msgspec.json.decode(result, type=_Subscribed)
    subscriptions = msgspec.json.decode(_decode_lossy(answer.subscriptions), type=object)
    first, size = _parse_extranonce1(answer.extranonce1), answer.extranonce2_size
    return messages.Subscribed(request, _find_session_id(subscriptions), first, size)


def _find_session_id(subscriptions: object) -> str:
    """The session in a list of pairs, or in a single pair, as some pools send it."""
    match subscriptions:
        case ["mining.notify", str(session), *_]:
            return session[:TEXT_MAX]
        case [*pairs]:
            return next(filter(None, (_find_session_id(pair) for pair in pairs)), "")
        case _:
            return ""


def _parse_configured(request: bytes, result: bytes) -> messages.Configured:
    values = msgspec.json.decode(result, type=dict[str, bool | str | float | None])
    mask = values.pop("version-rolling.mask", None)
    extensions = {name: value is True for name, value in values.items() if "." not in name}
    return messages.Configured(
        request, extensions, _parse_hex32(mask) if isinstance(mask, str) else None
    )


def _parse_refusal(request: bytes, error: object) -> messages.Refused:
    """Why a pool refuses: a list, an object or a text, with or without a code."""
    match error:
        case [int(code), reason, *_] | {"code": int(code), "message": reason}:
            return messages.Refused(request, code, str(reason or NO_REASON)[:TEXT_MAX])
        case _:
            return messages.Refused(request, messages.Code.OTHER, str(error)[:TEXT_MAX])


def _configure_params(message: messages.Configure) -> dict[str, str | Raw]:
    values: dict[str, str | Raw] = {"version-rolling.mask": f"{message.version_mask:08x}"}
    if message.difficulty_min is not None:
        values["minimum-difficulty.value"] = _json_number(message.difficulty_min)
    return values


def _submit_params(share: messages.Submit) -> tuple[str, ...]:
    numbers = (share.timestamp, share.nonce, share.version_bits)
    digits = (f"{number:08x}" for number in numbers if number is not None)
    return share.user, share.job, share.extranonce2.hex(), *digits


# Values and lines.


def is_stratum2_key(data: bytes) -> bool:
    """Whether these are the first bytes of Stratum V2."""
    if len(data) != KEY_BYTES or len(set(data)) < KEY_VALUES_MIN:
        return False
    try:
        data.decode()
    except UnicodeDecodeError:
        return True
    return False


def _encode_call(request: bytes, method: str, *params: object) -> bytes:
    call = (request, method.encode(), msgspec.json.encode(params))
    return b'{"id":%b,"method":"%b","params":%b}\n' % call


def _encode_result(request: bytes, result: object) -> bytes:
    return b'{"id":%b,"result":%b,"error":null}\n' % (request, msgspec.json.encode(result))


def _decode_params[T](kind: type[T], params: Raw) -> T:
    """The parameters of a call.

    If they are not valid at first, these mistakes are repaired: null, Latin-1, and a single value
    that is not in a list.
    """
    try:
        return msgspec.json.decode(params, type=kind)
    except msgspec.DecodeError:
        repaired = _decode_lossy(params)
        if repaired == "null":
            repaired = "[]"
        elif not repaired.startswith(("[", "{")):
            repaired = f"[{repaired}]"
        return msgspec.json.decode(repaired, type=kind)


def _json_number(number: float) -> Raw:
    return Raw(plain_digits(number).encode())


def _decode_lossy(text: Raw) -> str:
    return bytes(text).decode(errors="replace")


def _truncate(text: str | None) -> str:
    return (text or "")[:TEXT_MAX]


def _to_difficulty(value: float | str) -> float:
    difficulty = read_difficulty(value)
    if difficulty is None:
        raise ValueError(f"{str(value)[:80]!r} is not a possible difficulty")
    return difficulty


def _parse_hex32(digits: str) -> int:
    """A number of 32 bits. Some devices leave out leading zeros."""
    match = _NUMBER.fullmatch(digits)
    if match is None:
        raise ValueError(f"{digits[:80]!r} is not a number of up to eight hex digits")
    return int(match[1], 16)


def _parse_hex(digits: str, size: int | None = None) -> bytes:
    if not _HEX.fullmatch(digits) or size not in (None, len(digits) // 2):
        wanted = "hex" if size is None else f"{2 * size} hex digits"
        raise ValueError(f"{digits[:80]!r} is not {wanted}")
    return bytes.fromhex(digits)


def _parse_extranonce1(digits: str) -> bytes:
    if len(digits) > 2 * EXTRANONCE_BYTES_MAX:
        raise ValueError(f"extranonce1 has more than {EXTRANONCE_BYTES_MAX} bytes")
    return _parse_hex(digits)


def _swap_word_bytes(block_hash: bytes) -> bytes:
    """A block's hash from a block's order into Stratum's, and back."""
    return b"".join(block_hash[at : at + 4][::-1] for at in range(0, HASH_BYTES, 4))
