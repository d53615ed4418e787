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
from nonsuch.networks.peer.check.safe_literals import parsed, unpickled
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
class Said:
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


class Messages:
    """Divides the bytes of a connection into messages. `rest` is the start of the next one.

    A text ends with its segment, unless it is a part of a known word or of a list.
    """

    def __init__(self) -> None:
        self.rest = bytearray()

    def feed(self, data: bytes) -> list[object]:
        """Take the next bytes, and return the message if it is complete."""
        self.rest += data
        said = self._pickled() if self.rest.startswith(pickle.PROTO) else self._text()
        if said is None:
            return []
        self.rest.clear()
        return [said]

    def _pickled(self) -> Said | None:
        try:
            taken = unpickled(bytes(self.rest))
            return Said(taken[0], is_pickled=True) if taken else None
        except RemoteProtocolError as error:
            return Said(None, is_pickled=True, fault=str(error))

    def _text(self) -> Said | None:
        text = self.rest.decode(errors="replace").strip()
        if any(word.startswith(text) and word != text for word in _WORDS):
            return None
        is_open = text[0] in "[{(" and (text[-1] not in "]})" or parsed(text)[0] is None)
        return None if is_open and len(self.rest) <= ANSWER_BYTES_MAX else Said(text)


def number_in(value: object) -> int | None:
    """A whole number of 64 bits, also if it is written as a text."""
    text = str(value)
    return int(text) if _NUMBER.fullmatch(text) and int(text) <= NUMBER_MAX else None


@dataclass(frozen=True)
class Block:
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

    def changed(self, **fields: object) -> Block:
        """The block with other values for those of these fields that it has."""
        new = {self.key(name): value for name, value in fields.items() if self.key(name)}
        return Block(self.fields | new)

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
        """What tells it from other blocks, even if `pb` and `hb` write times differently."""
        senders = str(self["transaction"]).count(SENDER)
        return self.proof, self.contents, senders, self["previousHash"], self["currentHash"]

    @property
    def proof(self) -> int:
        """Its proof. `Chain.of` has checked that it is a number."""
        return number_in(self["proof"]) or 0

    def holding(self, contents: Container[str]) -> list[str]:
        """Those of these contents that it has, each as often as it has it."""
        return [each for each in self.contents if each in contents]


@dataclass(frozen=True)
class Wrapper:
    """A dict, list or tuple that has the chain at a `place`, usually beside the pool."""

    around: dict[str, object] | list[object] | tuple[object, ...]
    place: str | int

    def __call__(self, chain: object) -> object:
        """The same value around another chain."""
        if isinstance(self.around, dict):
            return {**self.around, str(self.place): chain}
        items = (chain if at == self.place else each for at, each in enumerate(self.around))
        return type(self.around)(items)


PICKLE_WRAPPER = Wrapper(([], None, False), 1)
"""The answer to `hb` in the dialect `pickle`: pool, chain, and a flag that empties other pools."""

Form = tuple[Callable[[object], object], ...]
"""The functions that make an answer of a list of blocks, from the inside out."""


@dataclass(frozen=True)
class Chain:
    """The `blocks` in an answer, and their `form`. It `has_texts` if each block was JSON itself."""

    blocks: tuple[Block, ...]
    form: Form = ()
    has_texts: bool = False

    @classmethod
    def of(cls, said: Said, request: str) -> Chain:
        """The chain in the answer to `pb` or `hb`. Raises `Wrong` if it has no chain."""
        found = list(_lists_in(said.value, ()))
        chains = [each for each in found if all(_has_proof(block) for block in each.blocks)]
        if chains:
            return max(chains, key=lambda each: len(each.blocks))
        if any(each.blocks[0].key("index") for each in found):
            raise Wrong("One of your blocks has no `proof` that is a whole number from 0.")
        what = "one block or object" if said.text.startswith("{") else "not a list of blocks"
        asked = "The task asks for the whole chain, as a list in JSON."
        raise Wrong(f"Your answer to `{request}` is {what}. {asked}")

    @property
    def is_printed(self) -> bool:
        """Whether Python's `str` has written it."""
        return str in self.form

    @property
    def is_wrapped(self) -> bool:
        """Whether the answer has more than the chain, in a way that no dialect has."""
        return any(isinstance(each, Wrapper) and each is not PICKLE_WRAPPER for each in self.form)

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
        return list(pairwise(each.proof for each in self.blocks))

    def holding(self, contents: Container[str]) -> list[str]:
        """Those of these contents that it has, each as often as it has it."""
        return [each for block in self.blocks for each in block.holding(contents)]


def _has_proof(block: Block) -> bool:
    return number_in(block["proof"]) is not None


def _lists_in(value: object, form: Form) -> Iterator[Chain]:
    """Each list of dicts in a value that stands in this form. A pool may be such a list too."""
    if isinstance(value, str):
        value, is_json = parsed(value)
        form = (json.dumps if is_json else str, *form)
    if isinstance(value, list) and 0 < len(value) <= BLOCKS_MAX:
        items = [parsed(each)[0] if isinstance(each, str) else each for each in value]
        blocks = tuple(Block(each) for each in items if isinstance(each, dict))
        if len(blocks) == len(items):
            yield Chain(blocks, form, has_texts=isinstance(value[0], str))
            return
    if isinstance(value, dict | list | tuple) and len(form) < WRAPPERS_MAX:
        places = value.items() if isinstance(value, dict) else enumerate(value)
        for place, inner in islice(places, WRAPPED_MAX):
            is_dialect = not form and place == PICKLE_WRAPPER.place and _has_flag(value)
            wrapper = PICKLE_WRAPPER if is_dialect else Wrapper(value, place)
            yield from _lists_in(inner, (wrapper, *form))


def hides_chain(said: Said) -> bool:
    """Whether this answer to `hb` has a pool, and None for the chain, as `pickle` allows."""
    return _has_flag(said.value) and said.value[1] is None


def _has_flag(value: object) -> TypeGuard[Sequence[object]]:
    match value:
        case (_, _, bool()):
            return True
        case _:
            return False
