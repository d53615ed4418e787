"""Blocks as plain Python values, and lists of them as Python prints them.

The programs of this network keep a block in a dict, and send their chain as `str(list_of_dicts)`.
`ast.literal_eval` would need hundreds of times the memory of that text before the result could be
checked. So this file has a small reader for the values that occur: lists, tuples, dicts with text
keys, texts, whole numbers and None. It limits how many values it makes and how deep they nest. It
also reads such a list in JSON.

Third-party `text` peers read the list with a JSON parser or as a Python literal. Some first replace
each single quote by a double one and each `None` by `null`. So `json_chain_text` writes a list that
means the same to all of them.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Iterable, Iterator
from typing import Annotated

import msgspec
from msgspec import Meta

from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.peer.dialects import messages
from nonsuch.networks.peer.dialects.messages import TEXT_CHARACTERS_MAX, Block, HeartbeatAnswer

NESTING_MAX = 8
"""Most levels of nesting. A transaction in a block in a chain in an answer is at level four."""

VALUES_MAX = 2**17
"""Values in one answer: `BLOCKS_MAX` blocks of five transactions are 75,000, keys included."""

QUOTED_CHARACTERS_MAX = 10 * TEXT_CHARACTERS_MAX
"""Characters of a text as it is printed: the longest escape has ten characters."""


class _PlainBlock(msgspec.Struct, rename="camel"):
    """A block as its dict shows it."""

    index: messages.Number
    timestamp: messages.Text
    # `str`, not `Text`: msgspec 0.23 confuses the bounds of `Text` with the length of the pair.
    transaction: Annotated[
        tuple[str | tuple[str, str], ...], Meta(max_length=messages.BLOCK_TRANSACTIONS_MAX)
    ]
    proof: messages.Number
    previous_hash: messages.Text
    current_hash: messages.Text | None

    def block(self) -> Block:
        """The block. Raises `RemoteProtocolError` if a text is too long or a time is missing."""
        texts = tuple(entry if isinstance(entry, str) else entry[0] for entry in self.transaction)
        times = tuple(entry[1] for entry in self.transaction if not isinstance(entry, str))
        if len(times) not in (0, len(texts)):
            raise RemoteProtocolError(
                "invalid chain: only some transactions of a block have a time"
            )
        if any(len(text) > TEXT_CHARACTERS_MAX for text in (*texts, *times)):
            raise RemoteProtocolError(
                f"invalid chain: a transaction has more than {TEXT_CHARACTERS_MAX} characters"
            )
        links = self.previous_hash, self.current_hash or ""
        return Block(self.index, self.timestamp, texts, self.proof, *links, times)


_Chain = Annotated[tuple[_PlainBlock, ...], Meta(max_length=messages.BLOCKS_MAX)]
_Mempool = Annotated[tuple[messages.Entry, ...], Meta(max_length=messages.MEMPOOL_MAX)]
_Heartbeat = tuple[_Mempool, _Chain | None, bool]


def block_as_dict(block: Block) -> dict[str, object]:
    """The dict that other programs use, with its keys in their order."""
    pairs = zip(block.transactions, block.times, strict=True) if block.times else block.transactions
    return {
        "index": block.index,
        "timestamp": block.timestamp,
        "transaction": list(pairs),
        "proof": block.proof,
        "previousHash": block.previous_hash,
        "currentHash": block.current_hash or None,
    }


def chain_text(blocks: Iterable[Block]) -> str:
    """A chain as Python prints it."""
    return str([block_as_dict(block) for block in blocks])


def json_chain_text(blocks: Iterable[Block]) -> str:
    """The same list, valid in JSON and in Python.

    Python has no `null` and JSON no `None`, so a hash that a block lacks is an empty text.
    """
    return _to_literal([block_as_dict(block) for block in blocks])


_ESCAPED = re.compile(r"""[\x00-\x1f\x7f"'\\]|None""")


def _to_literal(value: object) -> str:
    match value:
        case str():
            return f'"{_ESCAPED.sub(_unicode_escape, value)}"'
        case list() | tuple():
            return f"[{', '.join(map(_to_literal, value))}]"
        case dict():
            items = (f"{_to_literal(key)}: {_to_literal(item)}" for key, item in value.items())
            return f"{{{', '.join(items)}}}"
        case None:
            return '""'
        case _:
            return str(value)


def _unicode_escape(match: re.Match[str]) -> str:
    """Write the first character as its number, which means the same in Python and JSON."""
    return f"\\u{ord(match[0][0]):04x}{match[0][1:]}"


def value_of_text(text: str) -> object:
    """The value that Python or JSON prints as this text. Raises `RemoteProtocolError`."""
    return _LiteralParser(text).read()


def chain_of_text(text: str) -> tuple[Block, ...]:
    """The chain in a text. Raises `RemoteProtocolError` if it is invalid."""
    value = value_of_text(text)
    try:
        shown: tuple[_PlainBlock, ...] = msgspec.convert(value, _Chain)
    except msgspec.ValidationError as error:
        raise RemoteProtocolError(f"invalid chain: {error}") from None
    return tuple(fields.block() for fields in shown)


def heartbeat_of(value: object) -> HeartbeatAnswer:
    """The answer in a tuple of mempool, chain or None, and flag.

    Our own peers write a list, which third-party programs read in the same way, and may hide what
    waits.

    Raises `RemoteProtocolError` if the tuple is invalid.
    """
    try:
        mempool, chain, flag = msgspec.convert(value, _Heartbeat)
    except msgspec.ValidationError as error:
        raise RemoteProtocolError(f"invalid heartbeat: {error}") from None
    blocks = None if chain is None else tuple(fields.block() for fields in chain)
    nonsuch = isinstance(value, list)
    return HeartbeatAnswer((mempool or None) if nonsuch else mempool, blocks, flag, nonsuch)


_TOKEN = re.compile(
    r"""[ \t\r\n]*+(
        [][(){},:]
        | -?[0-9]++
        | None | null
        | '[^'\\]*+(?:\\.[^'\\]*+)*+'
        | "[^"\\]*+(?:\\.[^"\\]*+)*+"
        | \Z
    )""",
    re.DOTALL | re.VERBOSE,
)
_ESCAPE = re.compile(
    r"""\\(?:
        u[dD][89abAB][0-9a-fA-F]{2}\\u[dD][c-fC-F][0-9a-fA-F]{2}  # a pair of surrogates, in JSON
        | x[0-9a-fA-F]{2} | u[0-9a-fA-F]{4} | U[0-9a-fA-F]{8} | .
    )""",
    re.DOTALL | re.VERBOSE,
)
_PAIR_CHARACTERS = len(r"\ud83d\ude00")
_SHORT = {
    r"\\": "\\",
    r"\'": "'",
    r"\"": '"',
    r"\/": "/",
    r"\b": "\b",
    r"\f": "\f",
    r"\n": "\n",
    r"\r": "\r",
    r"\t": "\t",
}
_DIGITS_MAX = len(str(messages.NUMBER_MAX))


class _LiteralParser:
    """A position in a text. Every error is a `RemoteProtocolError`."""

    __slots__ = ("_at", "_text", "_values")

    def __init__(self, text: str) -> None:
        self._text = text
        self._at = 0
        self._values = 0

    def read(self) -> object:
        value = self._parse_value(self._next_token(), NESTING_MAX)
        if self._next_token():
            raise RemoteProtocolError("invalid list: text follows its end")
        return value

    def _next_token(self) -> str:
        """The next token; an empty text at the end."""
        match = _TOKEN.match(self._text, self._at)
        if match is None:
            raise RemoteProtocolError(f"invalid list: unexpected {self._text[self._at :][:20]!r}")
        self._at = match.end()
        return match[1]

    def _parse_value(self, token: str, nesting: int) -> object:
        self._values += 1
        if self._values > VALUES_MAX:
            raise RemoteProtocolError(f"invalid list: more than {VALUES_MAX} values")
        if not nesting:
            raise RemoteProtocolError(f"invalid list: nested more than {NESTING_MAX} deep")
        match token[:1]:
            case "[":
                return [self._parse_value(item, nesting - 1) for item in self._next_items("]")]
            case "(":
                return tuple(self._parse_value(item, nesting - 1) for item in self._next_items(")"))
            case "{":
                return dict(self._parse_pair(key, nesting - 1) for key in self._next_items("}"))
            case "'" | '"':
                return _parse_string(token)
            case "N" | "n":
                return None
            case "" | "]" | ")" | "}" | "," | ":":
                raise RemoteProtocolError("invalid list: a value is missing")
            case _:
                return _parse_number(token)

    def _next_items(self, closing: str) -> Iterator[str]:
        """The first token of each item. The caller reads the rest before it asks for the next."""
        token = self._next_token()
        while token != closing:
            yield token
            token = self._next_token()
            if token == ",":
                token = self._next_token()
            elif token != closing:
                raise RemoteProtocolError("invalid list: a comma is missing")

    def _parse_pair(self, key: str, nesting: int) -> tuple[str, object]:
        if key[:1] not in ("'", '"') or self._next_token() != ":":
            raise RemoteProtocolError("invalid list: a dict without a key")
        return _parse_string(key), self._parse_value(self._next_token(), nesting)


def _parse_number(token: str) -> int:
    if len(token) > _DIGITS_MAX or int(token) > messages.NUMBER_MAX:
        raise RemoteProtocolError("invalid list: a number has more than 64 bits")
    return int(token)


def _parse_string(token: str) -> str:
    text = token[1:-1]
    if len(text) > QUOTED_CHARACTERS_MAX:
        raise RemoteProtocolError(f"invalid list: a text has over {TEXT_CHARACTERS_MAX} characters")
    return _ESCAPE.sub(lambda match: _decode_escape(match[0]), text) if "\\" in text else text


@functools.lru_cache(maxsize=1024)
def _decode_escape(escape: str) -> str:
    if escape in _SHORT:
        return _SHORT[escape]
    if len(escape) == _PAIR_CHARACTERS:
        high, low = int(escape[2:6], 16), int(escape[8:], 16)
        return chr(0x10000 + ((high & 0x3FF) << 10 | low & 0x3FF))
    digits = escape[2:]
    code = int(digits, 16) if digits else None
    if code is None or code > 0x10FFFF or 0xD800 <= code <= 0xDFFF:
        raise RemoteProtocolError(f"invalid list: unknown escape {escape!r}")
    return chr(code)
