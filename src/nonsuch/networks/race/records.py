"""The records of a node on disk: which ledger it knows, and the state of each text.

Each text has its own subject and one record, which replaces the previous one: how many of its races
are over, how many arrivals wait, and the claim that may have been sent. While nothing waits, the
record contains the text's SHA-256 and a count, not the text.

If the ledger is replaced, races are numbered from 1 again. Only one record changes: all records
with an earlier `epoch` then count from the beginning. Their marks stay valid, because the earlier
ledger may come back.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from nonsuch.networks.race.ledger import Entry

LEDGER_SUBJECT = "ledger"

Count = Annotated[int, Meta(ge=0)]


class _Record(msgspec.Struct, frozen=True, array_like=True):
    """An array: a tag, then the fields."""


class LedgerKnown(_Record, frozen=True, tag=0):
    """The ledger that this node joined when it had `since` entries; `seen` marks the last ones."""

    node: str
    generation: str
    since: Count
    epoch: Count
    seen: bytes = b""


class TextKept(_Record, frozen=True, tag=1):
    """How many races for a text are over, and how many arrivals wait; the text itself if any do.

    `seen` are the marks of the entries that ended the last races, in earlier ledgers too.
    Release 0.5.0 wrote one more field, which the decoder skips.
    """

    epoch: Count
    key: bytes
    finished: Count
    waiting: Count = 0
    text: str = ""
    claim: Entry | None = None
    seen: bytes = b""


Record = LedgerKnown | TextKept


def text_subject(key: bytes) -> str:
    """The subject of the text with this SHA-256."""
    return f"text:{key.hex()}"


encode_record = msgspec.msgpack.Encoder().encode
"""The bytes of a record for the journal."""

decode_record = msgspec.msgpack.Decoder(Record).decode
"""The record in these bytes. Raises `msgspec.DecodeError` if they are invalid."""
