"""The values in a checked peer's texts and pickles. No code of them is ever run.

The readers of the dialects know only what our own peers keep. A student's block may also have a
`datetime`, the float of `time.time()` or the bytes of a hash. So each such opcode of a pickle is
first written as a tuple with a tag, which `PickleReader` reads within its limits.
"""

from __future__ import annotations

import ast
import contextlib
import functools
import io
import itertools
import json
import pickle
import pickletools
import warnings
from collections.abc import Sized
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone

from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.peer.dialects.messages import ANSWER_BYTES_MAX
from nonsuch.networks.peer.dialects.pickle import PickleReader
from nonsuch.networks.peer.dialects.plain_blocks import NESTING_MAX, value_of_text

LEVELS_MAX = 2 * NESTING_MAX
"""Levels of a value. The tagged tuples of a `datetime` with a zone take seven."""

OPCODES_MAX = 2**17
"""Opcodes of a pickle. Forty blocks have some 3,000."""

PARSED_MAX = 16
"""Texts whose values are kept. Each running peer shows the same chain many times."""

LITERAL_CHARACTERS_MAX = 2**17
"""Python's parser needs hundreds of bytes for each character. Forty blocks have some 30,000."""


def unpickled(data: bytes) -> tuple[object] | None:
    """The value of a pickle, or None if it is incomplete. Raises `RemoteProtocolError`."""
    if len(data) > ANSWER_BYTES_MAX:
        raise RemoteProtocolError("it is too large")
    stream, plain = io.BytesIO(data), bytearray()
    try:
        for opcode, argument, start in itertools.islice(pickletools.genops(stream), OPCODES_MAX):
            plain += _defuse_opcode(opcode.name, argument) or data[start : stream.tell()]
        taken = PickleReader().take(plain, ANSWER_BYTES_MAX)
    except ValueError as error:
        if stream.tell() == len(data):
            return None
        raise RemoteProtocolError(f"invalid pickle: {error}") from None
    if taken is None:
        raise RemoteProtocolError("it is too large")
    try:
        return (_restore_defused(_validate_size(taken[0])),)
    except (ValueError, TypeError, OverflowError) as error:
        raise RemoteProtocolError(f"invalid pickle: {error}") from None


def _defuse_opcode(opcode: str, argument: object) -> bytes:
    """Plain opcodes in place of this one; empty if it stays."""

    def text(value: str) -> bytes:
        return pickle.BINUNICODE + len(value).to_bytes(4, "little") + value.encode()

    if opcode in ("STACK_GLOBAL", "REDUCE"):
        return text(opcode) + pickle.TUPLE3
    if opcode in ("BINFLOAT", "SHORT_BINBYTES") and isinstance(argument, float | bytes):
        return text(argument.hex()) + text(opcode) + pickle.TUPLE2
    return b""


def _restore_defused(value: object) -> object:
    match value:
        case (str(digits), "BINFLOAT"):
            return float.fromhex(digits)
        case (str(digits), "SHORT_BINBYTES"):
            return bytes.fromhex(digits)
        case ((module, name, "STACK_GLOBAL"), arguments, "REDUCE"):
            return _build_datetime(f"{module}.{name}", _restore_defused(arguments))
        case list() | tuple():
            return type(value)(map(_restore_defused, value))
        case dict():
            return {key: _restore_defused(item) for key, item in value.items()}
        case _:
            return value


def _build_datetime(name: str, arguments: object) -> object:
    match name, arguments:
        case "datetime.datetime", (bytes(state), *zone):
            month, day, hour, minute, second = state[2:7]
            year, micro = int.from_bytes(state[:2]), int.from_bytes(state[7:])
            fold, month = divmod(month, 128)
            tzinfo = zone[0] if zone and isinstance(zone[0], timezone) else None
            return datetime(year, month, day, hour, minute, second, micro, tzinfo, fold=fold)
        case "datetime.timezone", (timedelta() as offset, *names):
            return timezone(offset, *map(str, names))
        case "datetime.timedelta", (int(days), int(seconds), int(micro)):
            return timedelta(days, seconds, micro)
        case _:
            raise RemoteProtocolError(f"it has an object of {name[:80]!r}")


def _validate_size(value: object) -> object:
    """A value that can be printed. A short pickle can name the same list a billion times."""
    level, size = [value], 0
    for _ in range(LEVELS_MAX):
        size += sum(len(item) for item in level if isinstance(item, Sized))
        if size > ANSWER_BYTES_MAX:
            break
        groups = ([*item, *item.values()] if isinstance(item, dict) else item for item in level)
        level = [item for group in groups if isinstance(group, list | tuple) for item in group]
        if not level:
            return value
    raise RemoteProtocolError("it is too large, or nested too deep")


@functools.lru_cache(PARSED_MAX)
def parsed(text: str) -> tuple[object, bool]:
    """The value in a text, or None; and whether the text is JSON. Do not change the value."""
    errors = ValueError, TypeError, SyntaxError, RecursionError, MemoryError, RemoteProtocolError
    for read in (json.loads, value_of_text, _parse_python_literal):
        with contextlib.suppress(*errors):
            return _validate_size(read(text)), read is json.loads
    return None, False


@dataclass(frozen=True, repr=False)
class _PrintedCall:
    """A printed value such as `datetime.datetime(2022, 4, 11)`, which is only printed again."""

    source: str

    def __repr__(self) -> str:
        return self.source


def _parse_python_literal(text: str) -> object:
    if len(text) > LITERAL_CHARACTERS_MAX:
        return None
    with warnings.catch_warnings(action="ignore"):  # The parser warns of unknown escapes.
        return _ast_value(ast.parse(text, mode="eval").body)


def _ast_value(node: ast.expr | None) -> object:
    match node:
        case ast.List(items):
            return list(map(_ast_value, items))
        case ast.Tuple(items):
            return tuple(map(_ast_value, items))
        case ast.Dict(keys, items):
            return dict(zip(map(str, map(_ast_value, keys)), map(_ast_value, items), strict=True))
        case ast.Call():
            return _PrintedCall(ast.unparse(node))
        case _:
            return node and ast.literal_eval(node)
