"""What a checked peer sends, read as far as the task leaves the form open.

The wires of the dialects refuse every chain that our own peers could not keep. The task allows
more: any timestamp, any hashes, a genesis without a parent. So a chain stays as its program wrote
it, and neighbours show it in the same form.
"""

from __future__ import annotations

import json
import pickle
import re
import secrets
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice, pairwise
from typing import TypeGuard

from nonsuch.checking import Wrong
from nonsuch.checking.links import shown
from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.homework.peer.safe_literals import parsed, unpickled
from nonsuch.networks.peer.dialects.messages import ANSWER_BYTES_MAX, BLOCKS_MAX, NUMBER_MAX
from nonsuch.networks.peer.dialects.pickle import PICKLE, PROTOCOL

FIELDS = ("index", "timestamp", "transaction", "proof", "previousHash", "currentHash")

SENDER = "abcd1234"

WRAPPERS_MAX, WRAPPED_MAX = 4, 16
"""Levels around a chain in an answer, and values beside it on each level."""

_WORDS = ("Accepted", "Rejected", "Reward", "No reward", "No Reward", "gp", "pb", "hb")
_NUMBER = re.compile(r"[0-9]{1,20}")
_CONTENT = re.compile(r"pay[0-9a-f]{12}")


def new_content() -> str:
    """The content of a transaction that no peer knows, even if it keeps its chain on disk."""
    return f"pay{secrets.token_hex(6)}"


def encoded(value: object, dialect: str) -> bytes:
    """The bytes of a request or an answer."""
    return pickle.dumps(value, PROTOCOL) if dialect == PICKLE else str(value).encode()


@dataclass(frozen=True)
class RawMessage:
    """A message. Its `value` is a text, unless it `is_pickled`; None if it has a `fault`."""

    value: object
    is_pickled: bool = False
    fault: str = ""

    @property
    def text(self) -> str:
        """The value as Python prints it."""
        return str(self.value).encode(errors="replace").decode()

    def __str__(self) -> str:
        if self.fault:
            return f"a pickle with more than plain values ({self.fault})"
        return f"pickle of {self.value!r}" if self.is_pickled else shown(self.text.encode())


class MessageSplitter:
    """Divides the bytes of a connection into messages. `rest` is the start of the next one.

    A text ends with its segment, unless it is a part of a known word or of a list.
    """

    def __init__(self) -> None:
        self.rest = bytearray()

    def feed(self, data: bytes) -> list[object]:
        """Take the next bytes, and return the message if it is complete."""
        self.rest += data
        message = self._parse_pickle() if self.rest.startswith(pickle.PROTO) else self._parse_text()
        if message is None:
            return []
        self.rest.clear()
        return [message]

    def _parse_pickle(self) -> RawMessage | None:
        try:
            taken = unpickled(bytes(self.rest))
            return RawMessage(taken[0], is_pickled=True) if taken else None
        except RemoteProtocolError as error:
            return RawMessage(None, is_pickled=True, fault=str(error))

    def _parse_text(self) -> RawMessage | None:
        text = self.rest.decode(errors="replace").strip()
        if any(word.startswith(text) and word != text for word in _WORDS):
            return None
        is_open = text[0] in "[{(" and (text[-1] not in "]})" or parsed(text)[0] is None)
        return None if is_open and len(self.rest) <= ANSWER_BYTES_MAX else RawMessage(text)


def number_in(value: object) -> int | None:
    """A whole number of 64 bits, also if it is written as a text."""
    text = str(value)
    return int(text) if _NUMBER.fullmatch(text) and int(text) <= NUMBER_MAX else None


@dataclass(frozen=True)
class RawBlock:
    """A block with the `fields` that its program gave it."""

    fields: dict[str, object]

    def key(self, name: str) -> str:
        """How the program spells one of the `FIELDS`; empty if the block lacks it."""
        if name in self.fields:
            return name
        spelt = {re.sub(r"[_ ]|s$", "", key.lower()): key for key in self.fields}
        return spelt.get(name.lower(), "")

    def __getitem__(self, name: str) -> object:
        return self.fields.get(self.key(name))

    def changed(self, **fields: object) -> RawBlock:
        """The block with other values for those of these fields that it has."""
        new = {self.key(name): value for name, value in fields.items() if self.key(name)}
        return RawBlock(self.fields | new)

    @property
    def entries(self) -> list[object]:
        """Its transactions, each in the program's form."""
        entries = self["transaction"]
        return list(entries) if isinstance(entries, list | tuple) else [entries]

    @property
    def contents(self) -> list[str]:
        """The contents of those transactions that a checker has sent."""
        return _CONTENT.findall(str(self["transaction"]))

    @property
    def marks(self) -> tuple[object, ...]:
        """What sets it apart from other blocks, even if `pb` and `hb` write times differently."""
        senders = str(self["transaction"]).count(SENDER)
        return self.proof, self.contents, senders, self["previousHash"], self["currentHash"]

    @property
    def proof(self) -> int:
        """Its proof. `RawChain.of` has checked that it is a number."""
        return number_in(self["proof"]) or 0

    def holding(self, contents: Container[str]) -> list[str]:
        """Those of these contents that it has, each as often as it has it."""
        return [content for content in self.contents if content in contents]


@dataclass(frozen=True)
class Wrapper:
    """A dict, list or tuple that has the chain at a `key`, usually beside the mempool."""

    around: dict[str, object] | list[object] | tuple[object, ...]
    key: str | int

    def __call__(self, chain: object) -> object:
        """The same value around another chain."""
        if isinstance(self.around, dict):
            return {**self.around, str(self.key): chain}
        items = (chain if at == self.key else item for at, item in enumerate(self.around))
        return type(self.around)(items)


PICKLE_WRAPPER = Wrapper(([], None, False), 1)
"""The answer to `hb` in `pickle`: mempool, chain, and a flag that empties other mempools."""

Form = tuple[Callable[[object], object], ...]
"""The functions that make an answer of a list of blocks, from the inside out."""


@dataclass(frozen=True)
class RawChain:
    """The `blocks` in an answer, and their `form`. It `has_texts` if each block was JSON itself."""

    blocks: tuple[RawBlock, ...]
    form: Form = ()
    has_texts: bool = False

    @classmethod
    def of(cls, answer: RawMessage, request: str) -> RawChain:
        """The chain in the answer to `pb` or `hb`. Raises `Wrong` if it has no chain."""
        lists = list(_block_lists_in(answer.value, ()))
        chains = [chain for chain in lists if all(_has_proof(block) for block in chain.blocks)]
        if chains:
            return max(chains, key=lambda chain: len(chain.blocks))
        if any(chain.blocks[0].key("index") for chain in lists):
            raise Wrong("One of your blocks has no `proof` that is a whole number from 0.")
        what = "one block or object" if answer.text.startswith("{") else "not a list of blocks"
        rule = "The task asks for the whole chain, as a list in JSON."
        raise Wrong(f"Your answer to `{request}` is {what}. {rule}")

    @property
    def is_printed(self) -> bool:
        """Whether Python's `str` has written it."""
        return str in self.form

    @property
    def is_wrapped(self) -> bool:
        """Whether the answer has more than the chain, in a way that no dialect has."""
        return any(isinstance(step, Wrapper) and step is not PICKLE_WRAPPER for step in self.form)

    @property
    def answer(self) -> object:
        """The chain in its form, as a neighbour shows it."""
        value: object = [json.dumps(b.fields) if self.has_texts else b.fields for b in self.blocks]
        for write in self.form:
            value = write(value)
        return value

    @property
    def contents(self) -> list[list[str]]:
        """Those of each block."""
        return [block.contents for block in self.blocks]

    @property
    def pairs(self) -> list[tuple[int, int]]:
        """Each proof after the one that it should follow."""
        return list(pairwise(block.proof for block in self.blocks))

    def holding(self, contents: Container[str]) -> list[str]:
        """Those of these contents that it has, each as often as it has it."""
        return [content for block in self.blocks for content in block.holding(contents)]


def _has_proof(block: RawBlock) -> bool:
    return number_in(block["proof"]) is not None


def _block_lists_in(value: object, form: Form) -> Iterator[RawChain]:
    """Each list of dicts in a value that stands in this form. A mempool may be such a list too."""
    if isinstance(value, str):
        value, is_json = parsed(value)
        form = (json.dumps if is_json else str, *form)
    if isinstance(value, list) and 0 < len(value) <= BLOCKS_MAX:
        items = [parsed(item)[0] if isinstance(item, str) else item for item in value]
        blocks = tuple(RawBlock(item) for item in items if isinstance(item, dict))
        if len(blocks) == len(items):
            yield RawChain(blocks, form, has_texts=isinstance(value[0], str))
            return
    if isinstance(value, dict | list | tuple) and len(form) < WRAPPERS_MAX:
        items_by_key = value.items() if isinstance(value, dict) else enumerate(value)
        for key, inner in islice(items_by_key, WRAPPED_MAX):
            is_dialect = not form and key == PICKLE_WRAPPER.key and _is_pickle_heartbeat(value)
            wrapper = PICKLE_WRAPPER if is_dialect else Wrapper(value, key)
            yield from _block_lists_in(inner, (wrapper, *form))


def hides_chain(answer: RawMessage) -> bool:
    """Whether this answer to `hb` has a mempool, and None for the chain, as `pickle` allows."""
    return _is_pickle_heartbeat(answer.value) and answer.value[1] is None


def _is_pickle_heartbeat(value: object) -> TypeGuard[Sequence[object]]:
    match value:
        case (_, _, bool()):
            return True
        case _:
            return False
