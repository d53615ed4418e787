"""The ledger, and the rule by which exactly one node wins a race.

There may be many races for one text. When a text arrives at a node for the k-th time, the node
takes part in the race (text, k); it does the races for one text one after the other. So a node that
gets a text late, or was down, finds that the race is already won. If two nodes get a text one after
the other, they cannot both win the same race. A node that has missed a text stays a race behind the
others for this text: plain text has no id, so it cannot know a late text from a new one.

The race (text, k) gets the k-th entry of its text: k is its *position*. (`ledger_position.py`
finds it if the ledger has older entries, or was replaced.) A node that has found the nonce *claims*
the race. One process at a time locks the ledger and calls `Ledger.decide`. The entry is on disk
before any node gets the result. It never changes, so all later claims lose. Which claim is first?

* **Nodes that share the file have one clock, so the earliest end time wins.** Each node *posts* its
  claim beside the file at once, and waits `POSTING_SECONDS`. The process that then gets the lock
  writes the earliest posted claim, also if it is another node's. It waits for no other node.
* **At a keeper, which serves the file to other machines, the claim that arrives first wins.** The
  clock of another machine may be wrong, and its node may lie, so its times never decide a race.

Existing entries stay unchanged, including keys that this program does not know.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime, tzinfo

import msgspec

from nonsuch.errors import LocalError
from nonsuch.work.miner_mistakes import Attempt, Mistake, mistake_in_hash
from nonsuch.work.presets import race

TIME_FORMAT = "%Y-%m-%d %H:%M:%S.%f"

TEXT_CHARACTERS_MAX = 200
"""Characters of a text to show. Longer texts are distinguished by their hash."""

POSTING_SECONDS = 0.03
"""Time for a node that has finished earlier to post its claim. It needs less than a millisecond,
but a busy system may stop it for some time slices."""


class Entry(msgspec.Struct, frozen=True):
    """A race that was won. The fields are the keys in the file, in their order.

    `hash` is in hex, `time_taken` in seconds, and the other times are local, see `time_text`.
    """

    node: str
    transaction_data: str
    nonce: int
    hash: str
    time_taken: float
    start_time: str
    end_time: str

    def as_dict(self) -> dict[str, object]:
        """The entry as a dict for the file."""
        return msgspec.structs.asdict(self)

    def is_same_claim(self, other: Mapping[str, object]) -> bool:
        """Whether an entry of the ledger comes from this same claim, which was sent before."""
        ours = self.node, self.start_time, self.end_time
        return ours == (other.get("node"), other.get("start_time"), other.get("end_time"))


class Ledger:
    """The entries of a ledger, in their order."""

    def __init__(self) -> None:
        self.entries: list[Mapping[str, object]] = []
        self._indices: dict[str, list[int]] = {}

    def __len__(self) -> int:
        return len(self.entries)

    def decide(
        self, text: str, position: int, claim: Entry | None, posted: Iterable[Entry] = ()
    ) -> Mapping[str, object] | None:
        """The entry that wins this position; None if the race is open, and there is no `claim`.

        `posted` are the claims for this position of all nodes that share the file. They have
        already arrived, so they come before a `claim` that a keeper passes on.
        """
        if self.count(text) < position:
            if claim is None:
                return None
            self.append(min(posted, key=lambda entry: entry.end_time, default=claim).as_dict())
        return self.entry(text, position)

    def entry(self, text: str, position: int) -> Mapping[str, object]:
        """The entry of a text at this position, from 1 to `count`."""
        return self.entries[self._indices[text][position - 1]]

    def count(self, text: str) -> int:
        """How many entries of this text there are."""
        return len(self._indices.get(text, ()))

    def append(self, entry: Mapping[str, object]) -> None:
        """Add an entry. Raises `LocalError` if it is invalid."""
        self._indices.setdefault(_validate_entry(entry, len(self) + 1), []).append(len(self))
        self.entries.append(entry)


def shown_entry(entry: Mapping[str, object]) -> Entry:
    """An entry for a dashboard. Other programs may leave out keys, or give them other types."""
    texts = ("node", "transaction_data", "hash", "start_time", "end_time")
    node, text, digest, start, end = (shortened_text(str(entry.get(key, ""))) for key in texts)
    nonce, seconds = entry.get("nonce"), entry.get("time_taken")
    nonce = nonce if type(nonce) is int and 0 <= nonce < 2**63 else 0
    return Entry(node, text, nonce, digest, seconds if type(seconds) is float else 0.0, start, end)


def shortened_text(text: str) -> str:
    """A text as it is shown: long ones are cut, with a part of their hash."""
    shown = text[:TEXT_CHARACTERS_MAX].encode(errors="replace").decode()
    return shown if len(text) <= TEXT_CHARACTERS_MAX else f"{shown}… {key_of(text).hex()[:8]}"


def has_own_hash(entry: Mapping[str, object]) -> bool:
    """Whether the hash of an entry is that of its text and nonce.

    True without a nonce or a hash, which other programs may leave out.
    """
    text, nonce, digest = (entry.get(key) for key in ("transaction_data", "nonce", "hash"))
    if nonce is None or digest is None:
        return True
    puzzle = race(str(text).encode(errors="replace"))
    if not isinstance(nonce, int) or not 0 <= nonce < puzzle.nonce.count:
        return False
    return puzzle.prove(nonce).hexdigest == digest


def mistake_in_claim(text: bytes, nonce: int, digits: str) -> Mistake | None:
    """The usual mistake that gives this text and nonce the hash with these hex digits, if any."""
    unstripped = Mistake("the transaction keeps its line end", "The task removes it.")
    others = {unstripped: b"%b\n%d" % (text, nonce)}
    attempt = Attempt(race(text), nonce, {"the transaction": text}, others=others)
    return mistake_in_hash(attempt, lambda digest: digest.hex() == digits)


def key_of(text: str) -> bytes:
    """The key of a text, for messages and records without the text itself: its SHA-256."""
    return hashlib.sha256(text.encode(errors="surrogatepass")).digest()


def time_text(unix: float, zone: tzinfo | None) -> str:
    """A time, Unix seconds, in the ledger's format; `zone` None is the machine's own zone."""
    return datetime.fromtimestamp(unix, UTC).astimezone(zone).strftime(TIME_FORMAT)


def _validate_entry(entry: object, number: int) -> str:
    """The text of an entry. Raises `LocalError` if the entry is invalid."""
    what = "is not an object"
    if isinstance(entry, Mapping):
        node, text = entry.get("node"), entry.get("transaction_data")
        if isinstance(node, str) and isinstance(text, str):
            return text
        what = f'has no text as its "{"transaction_data" if isinstance(node, str) else "node"}"'
    raise LocalError(
        f"entry {number} of the ledger {what}; nothing was changed: repair the ledger, or move it"
        " away to begin a new one"
    )
