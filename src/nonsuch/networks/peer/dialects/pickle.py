"""The dialect of pickles: each request is a pickled text, each answer a pickled value.

    tx …   "Accepted", "Rejected"       gp   int           pb   str(list of dicts)
    up …   "Reward", "No Reward"        cc   nothing       hb   (mempool, chain or None, flag)

There are no frames, and none are needed: a pickle is a program that ends with its STOP opcode. So
two pickles that arrive together can be separated, and a partial one can be recognised.

**This peer never passes received data to `pickle`.** A pickle can call any function by name. One
can prevent that by overriding `find_class`, but other dangers remain. With a standard unpickler, 13
bytes can allocate gigabytes (by a memo index or a length), there is no limit to the values that
opcodes create, and an incomplete pickle looks like a broken one. So this file has its own reader.
It knows only the few opcodes that occur: texts, whole numbers, booleans, None, lists, tuples, dicts
and the memo. It refuses every other opcode, checks every length against the remaining limit before
it waits for the data, and counts the values. It reads each opcode once, however small the segments
are. Our own messages are written by `pickle`, so they are byte for byte what other programs send.
"""

from __future__ import annotations

import pickle
from collections.abc import Callable, Iterator

from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.peer.dialects import messages, plain_blocks
from nonsuch.networks.peer.dialects.plain_blocks import NESTING_MAX, VALUES_MAX, block_as_dict
from nonsuch.networks.peer.dialects.wires import ClientWire, DialectWire
from nonsuch.networks.peer.encoding_cache import EncodedOnce
from nonsuch.protocols.service_detection import PEER

PICKLE = "pickle"

PROTOCOL = 4

PROTOCOLS_READ = (4, 5)
"""For these values, protocol 5 writes the same bytes; it is the default since Python 3.14."""

INTEGER_BYTES_MAX = 9
"""Bytes of a signed number of 64 bits."""

_VERDICTS = {"Accepted": True, "Rejected": False}
_REWARDS = {"Reward": True, "No Reward": False, "No reward": False}


class PickleServerWire(DialectWire):
    """The peer's end: it answers requests."""

    __slots__ = ("_reader",)

    name = PICKLE
    service = PEER._replace(if_typed=f"{PEER.if_typed} with --dialect pickle")

    def __init__(self) -> None:
        super().__init__()
        self._reader = PickleReader()

    def encode(self, message: object) -> bytes:
        """The bytes of an answer; empty for anything else."""
        match message:
            case messages.Verdict(accepted=accepted):
                return _to_pickle("Accepted" if accepted else "Rejected")
            case messages.Proof(proof=proof):
                return _to_pickle(proof)
            case messages.Reward(granted=granted):
                return _to_pickle("Reward" if granted else "No Reward")
            case messages.Chain(blocks=blocks):
                return _pickled_chain(blocks)
            case messages.HeartbeatAnswer(pool=mempool, chain=chain, flag=flag, nonsuch=nonsuch):
                dicts = None if chain is None else [block_as_dict(block) for block in chain]
                answer = list(mempool or ()), dicts, flag
                return _to_pickle(list(answer) if nonsuch else answer)
            case _:
                return b""

    def _take_messages(self) -> Iterator[object]:
        while taken := self._reader.take(self._buffer, messages.REQUEST_BYTES_MAX):
            match taken[0]:
                case tuple((str(text), str(time))):
                    yield messages.Relayed(text, time)
                case value:
                    yield messages.parse_request(_expect_text(value))


class PickleClientWire(ClientWire):
    """The client's end: it sends requests."""

    __slots__ = ("_reader",)

    name = PICKLE

    def __init__(self) -> None:
        super().__init__()
        self._reader = PickleReader()

    def encode(self, message: object) -> bytes:
        """See `ClientWire`. Only this dialect can relay a transaction with its time."""
        if isinstance(message, messages.Relayed):
            return self._note_request(message, _to_pickle((message.text, message.time)))
        return super().encode(message)

    def _encode_request(self, text: str) -> bytes:
        return _to_pickle(text)

    def _take_answer(self, request: messages.Request | messages.Relayed) -> messages.Answer | None:
        is_long = isinstance(request, messages.GetChain | messages.Heartbeat)
        bytes_max = messages.ANSWER_BYTES_MAX if is_long else messages.REQUEST_BYTES_MAX
        taken = self._reader.take(self._buffer, bytes_max)
        return _parse_answer(taken[0], request) if taken else None


def _to_pickle(value: object) -> bytes:
    return pickle.dumps(value, protocol=PROTOCOL)


_pickled_chain: EncodedOnce[tuple[messages.Block, ...]] = EncodedOnce(
    lambda blocks: _to_pickle(plain_blocks.chain_text(blocks))
)


def _parse_answer(value: object, request: messages.Request | messages.Relayed) -> messages.Answer:
    match request:
        case messages.GetProof():
            return messages.Proof(_expect_proof(value))
        case messages.UpdateProof():
            return messages.Reward(_expect_word(_REWARDS, value))
        case messages.GetChain():
            return messages.Chain(plain_blocks.chain_of_text(_expect_text(value)))
        case messages.Heartbeat():
            return plain_blocks.heartbeat_of(value)
        case _:
            return messages.Verdict(_expect_word(_VERDICTS, value))


def _expect_text(value: object) -> str:
    if not isinstance(value, str):
        raise RemoteProtocolError(f"expected a text, not {type(value).__name__}")
    return value


def _expect_word(words: dict[str, bool], value: object) -> bool:
    text = _expect_text(value)
    if text not in words:
        raise RemoteProtocolError(f"expected {' or '.join(words)}, not {text[:40]!r}")
    return words[text]


def _expect_proof(value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or value < 0:
        raise RemoteProtocolError("a proof must be a whole number of at least 0")
    return value


class PickleReader:
    """The state of a partly read pickle. It is cleared when the value has been taken."""

    __slots__ = ("_below", "_memo", "_read", "_stack", "_values")

    def __init__(self) -> None:
        self._reset()

    def _reset(self) -> None:
        self._read = 0
        self._values = 0
        self._stack: list[object] = []
        self._below: list[list[object]] = []
        self._memo: list[object] = []

    def take(self, buffer: bytearray, bytes_max: int) -> tuple[object] | None:
        """Take the value of the first pickle out of `buffer`; None if it is not complete.

        Opcodes that were read are removed from `buffer` in any case. Raises `RemoteProtocolError`
        for a pickle of more than `bytes_max` bytes, or with anything but plain values.
        """
        at = 0
        while (instruction := _read_instruction(buffer, at, bytes_max - self._read)) is not None:
            opcode, argument, end = instruction
            if (self._read + at == 0) != (opcode == _PROTO):
                raise RemoteProtocolError("invalid pickle: its protocol must come first, and once")
            at = end
            if opcode == _STOP:
                del buffer[:at]
                return (self._take_final_value(),)
            _ACTIONS[opcode](self, argument)
        del buffer[:at]
        self._read += at
        return None

    def _take_final_value(self) -> object:
        value = self._pop()
        if self._stack or self._below:
            raise RemoteProtocolError("invalid pickle: more than one value")
        self._reset()
        return value

    # Opcodes.

    def _push(self, value: object) -> None:
        self._values += 1
        if self._values > VALUES_MAX:
            raise RemoteProtocolError(f"invalid pickle: more than {VALUES_MAX} values")
        self._stack.append(value)

    def _pop(self) -> object:
        if not self._stack:
            raise RemoteProtocolError("invalid pickle: it takes a value from an empty stack")
        return self._stack.pop()

    def _on_mark(self, _: bytes) -> None:
        if len(self._below) >= NESTING_MAX:
            raise RemoteProtocolError(f"invalid pickle: nested more than {NESTING_MAX} deep")
        self._below.append(self._stack)
        self._stack = []

    def _pop_to_mark(self) -> list[object]:
        if not self._below:
            raise RemoteProtocolError("invalid pickle: a mark is missing")
        values, self._stack = self._stack, self._below.pop()
        return values

    def _check_protocol(self, argument: bytes) -> None:
        if argument[0] not in PROTOCOLS_READ:
            raise RemoteProtocolError(
                f"a pickle of protocol {argument[0]}; this peer reads 4 and 5"
            )

    def _push_text(self, argument: bytes) -> None:
        try:
            self._push(argument.decode())
        except UnicodeDecodeError:
            raise RemoteProtocolError("invalid pickle: a text is not UTF-8") from None

    def _push_unsigned(self, argument: bytes) -> None:
        self._push(int.from_bytes(argument, "little"))

    def _push_signed(self, argument: bytes) -> None:
        value = int.from_bytes(argument, "little", signed=True)
        if len(argument) > INTEGER_BYTES_MAX or abs(value) > messages.NUMBER_MAX:
            raise RemoteProtocolError("invalid pickle: a number has more than 64 bits")
        self._push(value)

    def _append_to_list(self, values: list[object]) -> None:
        target = self._stack[-1] if self._stack else None
        if not isinstance(target, list):
            raise RemoteProtocolError("invalid pickle: it appends to something other than a list")
        target.extend(values)

    def _set_dict_items(self, values: list[object]) -> None:
        target = self._stack[-1] if self._stack else None
        keys = values[::2]
        if not isinstance(target, dict) or len(values) % 2:
            raise RemoteProtocolError(
                "invalid pickle: it sets items of something other than a dict"
            )
        if not all(isinstance(key, str) for key in keys):
            raise RemoteProtocolError("invalid pickle: a key of a dict is not a text")
        target.update(zip(keys, values[1::2], strict=True))

    def _memoize(self, _: bytes) -> None:
        if len(self._memo) >= VALUES_MAX:
            raise RemoteProtocolError(f"invalid pickle: more than {VALUES_MAX} values in its memo")
        self._memo.append(self._pop())
        self._stack.append(self._memo[-1])

    def _push_from_memo(self, argument: bytes) -> None:
        index = int.from_bytes(argument, "little")
        if index >= len(self._memo):
            raise RemoteProtocolError(f"invalid pickle: its memo has no value {index}")
        self._push(self._memo[index])

    def _pop_last(self, count: int) -> list[object]:
        return [self._pop() for _ in range(count)][::-1]


_Action = Callable[[PickleReader, bytes], None]


def _tuple_action(count: int) -> _Action:
    return lambda reader, _: reader._push(tuple(reader._pop_last(count)))


_PROTO = pickle.PROTO[0]
_STOP = pickle.STOP[0]

_ACTIONS: dict[int, _Action] = {
    opcode[0]: action
    for opcode, action in {
        pickle.PROTO: PickleReader._check_protocol,
        pickle.FRAME: lambda _reader, _: None,
        pickle.SHORT_BINUNICODE: PickleReader._push_text,
        pickle.BINUNICODE: PickleReader._push_text,
        pickle.BINUNICODE8: PickleReader._push_text,
        pickle.BININT: PickleReader._push_signed,
        pickle.BININT1: PickleReader._push_unsigned,
        pickle.BININT2: PickleReader._push_unsigned,
        pickle.LONG1: PickleReader._push_signed,
        pickle.NONE: lambda reader, _: reader._push(None),
        pickle.NEWTRUE: lambda reader, _: reader._push(True),
        pickle.NEWFALSE: lambda reader, _: reader._push(False),
        pickle.EMPTY_LIST: lambda reader, _: reader._push([]),
        pickle.EMPTY_DICT: lambda reader, _: reader._push({}),
        pickle.EMPTY_TUPLE: _tuple_action(0),
        pickle.TUPLE1: _tuple_action(1),
        pickle.TUPLE2: _tuple_action(2),
        pickle.TUPLE3: _tuple_action(3),
        pickle.TUPLE: lambda reader, _: reader._push(tuple(reader._pop_to_mark())),
        pickle.MARK: PickleReader._on_mark,
        pickle.APPEND: lambda reader, _: reader._append_to_list(reader._pop_last(1)),
        pickle.APPENDS: lambda reader, _: reader._append_to_list(reader._pop_to_mark()),
        pickle.SETITEM: lambda reader, _: reader._set_dict_items(reader._pop_last(2)),
        pickle.SETITEMS: lambda reader, _: reader._set_dict_items(reader._pop_to_mark()),
        pickle.MEMOIZE: PickleReader._memoize,
        pickle.BINGET: PickleReader._push_from_memo,
        pickle.LONG_BINGET: PickleReader._push_from_memo,
    }.items()
}

_SIZES: dict[int, int] = dict.fromkeys([*_ACTIONS, _STOP], 0) | {
    _PROTO: 1,
    pickle.FRAME[0]: 8,
    pickle.BININT[0]: 4,
    pickle.BININT1[0]: 1,
    pickle.BININT2[0]: 2,
    pickle.BINGET[0]: 1,
    pickle.LONG_BINGET[0]: 4,
}
"""Bytes of an opcode's argument, for opcodes that are not in `_LENGTHS`."""

_LENGTHS = {
    pickle.SHORT_BINUNICODE[0]: 1,
    pickle.BINUNICODE[0]: 4,
    pickle.BINUNICODE8[0]: 8,
    pickle.LONG1[0]: 1,
}
"""Bytes of the length that precedes an argument, little-endian."""


def _read_instruction(buffer: bytearray, at: int, bytes_max: int) -> tuple[int, bytes, int] | None:
    """The opcode at `at`, its argument, and where it ends; None if it is not complete."""
    if at >= len(buffer):
        return None
    opcode = buffer[at]
    if opcode not in _SIZES:
        raise RemoteProtocolError(f"invalid pickle: opcode {opcode:#04x} is not for a plain value")
    begin = at + 1 + _LENGTHS.get(opcode, 0)
    end = begin + _SIZES[opcode]
    if opcode in _LENGTHS and begin <= len(buffer):
        end += int.from_bytes(buffer[at + 1 : begin], "little")
    if end > bytes_max:
        raise RemoteProtocolError("invalid pickle: too long for this message")
    if end > len(buffer):
        return None
    return opcode, bytes(buffer[begin:end]), end
