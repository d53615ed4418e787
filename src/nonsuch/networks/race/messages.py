"""The messages of a race: between clients and nodes, and between nodes and the ledger.

    client → node     Fragment … End            bare text, in any pieces
    node   → client   Reply                     bare text, and the connection ends
    node   → ledger   Join · Lookup · Enter · Claim · Leave
    ledger → node     Joined · LookedUp · Won · Lost · Replaced

The ledger is a file on the node's machine, addressed as `LOCAL`, or is served by a keeper, to which
the node connects. The messages are the same; the connection to a keeper begins with `Hello`, and
`Welcome` or `Refused`. A keeper asks its own file with the number of the node's connection, and the
answer has that number too.

A node identifies a ledger by its `generation` and by the number of entries it had when the node
joined (`since`). Each question contains both, and the marks of the entries that the node has `seen`
(see `ledger_position.py`). `epoch` counts how often the node had to begin again, and each answer
repeats it: an answer with an older epoch is about races that have other numbers now.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from nonsuch.networks.race.ledger import Entry

PROTOCOL = "nonsuch-race"
VERSION = 1

ACCEPTED = "Transaction received. Processing POW..."
"""The reply to a client whose transaction was accepted: exactly these 39 bytes, no newline."""

TOO_LATE = "The transaction came too late"
"""The beginning of the reply if the race for a transaction is over."""

TRANSACTION_BYTES_MAX = 65_536
"""Most bytes that a client may send, including white space around its transaction."""

TEXT_MARK = b"\v"
"""A client that sends this before and after its text needs no pause, and cannot be cut short. It is
white space that people do not type, so the lab's server removes it too."""

RACES_MAX = 16
"""Undecided races that one node may have entered or claimed at a ledger server."""

LOOKUPS_MAX = 32
"""Unanswered lookups that one node may have at a ledger server."""

MARK_BYTES = 8

MARKS_MAX = 256
"""Entries of one text that a node remembers by their marks."""

JOINED_MARKS_MAX = 32
"""Entries from before a node joined that it remembers by their marks."""

NAME_MAX = 128
REASON_MAX = 512
KEY_BYTES = 32
GENERATION_MAX = 64
DIFFICULTY_MAX = 31

Name = Annotated[str, Meta(max_length=NAME_MAX)]
Reason = Annotated[str, Meta(max_length=REASON_MAX)]
Text = Annotated[str, Meta(max_length=TRANSACTION_BYTES_MAX)]
Key = Annotated[bytes, Meta(min_length=KEY_BYTES, max_length=KEY_BYTES)]
Mark = Annotated[bytes, Meta(max_length=MARK_BYTES)]
Marks = Annotated[bytes, Meta(max_length=(MARKS_MAX + JOINED_MARKS_MAX) * MARK_BYTES)]
Generation = Annotated[str, Meta(max_length=GENERATION_MAX)]
Number = Annotated[int, Meta(ge=1, le=2**63 - 1)]
Count = Annotated[int, Meta(ge=0, le=2**63 - 1)]
Difficulty = Annotated[int, Meta(ge=1, le=DIFFICULTY_MAX)]


# Client ↔ node: bare text. The wire sends only the bytes in these messages.


class Fragment(msgspec.Struct, frozen=True):
    """Some bytes of a transaction, as they arrived."""

    data: bytes


def marked(text: str) -> bytes:
    """What our own clients send, before they close their half of the connection."""
    return TEXT_MARK + text.encode(errors="replace") + TEXT_MARK


class End(msgspec.Struct, frozen=True):
    """The client has closed its half of the connection."""


class Reply(msgspec.Struct, frozen=True):
    """The node's answer to a client; the connection ends after it."""

    text: str


class _Message(msgspec.Struct, frozen=True, array_like=True):
    """An array: a tag, then the fields. Later versions append fields."""


class _OfLedger(_Message, frozen=True):
    """A message about the ledger with this generation."""

    epoch: Count
    generation: Generation


# How a connection to a keeper begins.


class Hello(_Message, frozen=True, tag="hello"):
    """The first message of a node. All nodes of a ledger have the same difficulty.

    `person` is a random text that a person keeps: so two people may give their nodes one name.
    `known_as` is that of the last `Welcome`: the ledger server may have been restarted since then.
    """

    name: Name
    difficulty: Difficulty
    token: Name = ""
    protocol: Name = PROTOCOL
    version: int = VERSION
    person: Name = ""
    known_as: Name = ""


class Welcome(_Message, frozen=True, tag="welcome"):
    """The ledger server accepts the node. `known_as` is its name there, if that differs."""

    name: Name = ""
    known_as: Name = ""


class Refused(_Message, frozen=True, tag="refused"):
    """The ledger server refuses the node for this reason, and then closes the connection.

    If `final`, the same hello would be refused again.
    """

    reason: Reason
    final: bool = False


# Node → ledger.


class Join(_Message, frozen=True, tag="join"):
    """I am new: which ledger is this, and how many entries has it? The answer is `Joined`."""

    epoch: Count


class Lookup(_OfLedger, frozen=True, tag="lookup"):
    """A text has arrived: is its race over? The answer is `LookedUp`.

    `key` is the SHA-256 of the text, and `number` its first race that the node has not finished.
    `ahead` races come before that of this arrival.
    """

    since: Count
    number: Number
    key: Key
    seen: Marks = b""
    ahead: Count = 0


class Enter(_OfLedger, frozen=True, tag="enter"):
    """I search for (text, number): tell me when another node has won it.

    The answer is `Lost` or `Replaced`, now or later. The node's own claim may come first; then
    there is no answer.
    """

    since: Count
    number: Number
    text: Text
    seen: Marks = b""


class Claim(_OfLedger, frozen=True, tag="claim"):
    """I have found the nonce of (the entry's text, number). The answer is `Won`, or why not.

    A node may send a claim twice: the times in the entry show that it is the same.
    """

    since: Count
    number: Number
    entry: Entry
    seen: Marks = b""

    @property
    def text(self) -> str:
        """The text that was raced for."""
        return self.entry.transaction_data


class Leave(_Message, frozen=True, tag="leave"):
    """Forget the races that I have entered. This is a node's last message."""


# Ledger → node. `key` is the SHA-256 of the text, which may be long. `mark` identifies the entry
# that ended the race.


class Joined(_OfLedger, frozen=True, tag="joined"):
    """You join after `entries` entries; `seen` marks the last ones.

    An empty ledger has an empty generation.
    """

    entries: Count
    seen: Marks = b""


class LookedUp(_Message, frozen=True, tag="looked up"):
    """`winner` has won the race, with the ledger's entry number `entry`; 0 if the race is open."""

    key: Key
    entry: Count = 0
    winner: Name = ""


class Won(_OfLedger, frozen=True, tag="won"):
    """Your entry is in the ledger."""

    number: Number
    key: Key
    mark: Mark = b""


class Lost(_OfLedger, frozen=True, tag="lost"):
    """The race is already won, usually by another node.

    By `end_time` a node recognises its own claim, which another process may have written.
    """

    number: Number
    key: Key
    winner: Name
    mark: Mark = b""
    end_time: Name = ""


class Replaced(_OfLedger, frozen=True, tag="replaced"):
    """The ledger was replaced: begin again with all undecided races."""


Question = Join | Lookup | Enter | Claim | Leave
Answer = Joined | LookedUp | Won | Lost | Replaced
Message = Hello | Welcome | Refused | Question | Answer


# Keeper ↔ its own file.


class _Forwarded(msgspec.Struct, frozen=True):
    """A message between a keeper and its file; `connection` is that of the node that asked."""

    connection: int


class Asked(_Forwarded, frozen=True):
    """A node's question to the keeper's file."""

    question: Question


class Told(_Forwarded, frozen=True):
    """The file's answer to a node. `has_written` says whether its question has added an entry."""

    answer: Answer
    has_written: bool = False
