"""Events of a race: log lines, displays and recordings are made of these.

Times `at` are Unix seconds.
"""

from __future__ import annotations

from nonsuch import reporting
from nonsuch.networks.race.ledger import Entry

ARRIVAL_DECIDES = (
    "the claim that reaches the ledger server first wins, even if its end time is later"
)

# Of a node.


class Restored(reporting.Fact, frozen=True):
    """The node has read its journal: `waiting` races go on, and it knows `texts` texts."""

    waiting: int
    texts: int


class LedgerJoined(reporting.Fact, frozen=True):
    """A new node has read the ledger, which has `entries` entries. It now accepts transactions."""

    entries: int


class LedgerReplaced(reporting.Fact, frozen=True):
    """The ledger was deleted or replaced: `waiting` open races begin again in the new one."""

    waiting: int


class LedgerUnusable(reporting.Fact, frozen=True):
    """The ledger cannot be read or written. Races wait until it can. No reason is repeated."""

    sentence = reporting.Sentence(" cannot use the ledger: {reason}.", "fault", cause="reason")

    reason: str


class LedgerUsable(reporting.Fact, frozen=True):
    """The ledger can be read and written again."""

    sentence = reporting.Sentence(" can use the ledger again.", "good")


class TransactionsStopped(reporting.Fact, frozen=True):
    """The node refuses new transactions, because of `why`. It keeps those that it has accepted."""

    sentence = reporting.Sentence(" refuses new transactions: {why}.", "fault")

    why: str


class TransactionsResumed(reporting.Fact, frozen=True):
    """The ledger answers again, and the node accepts transactions."""

    sentence = reporting.Sentence(" accepts transactions again.", "good")


class ClientConnected(reporting.Fact, frozen=True):
    """A client has connected."""

    address: str


class TransactionReceived(reporting.Fact, frozen=True):
    """A transaction was accepted; `waiting` races are now open, this one included.

    It had arrived `at` this time, before its lookup. Recordings of earlier releases lack that.
    """

    text: str
    address: str
    waiting: int
    at: float | None = None


class TransactionUnchecked(reporting.Fact, frozen=True):
    """A transaction was accepted without a lookup."""

    sentence = reporting.Sentence(" accepted a transaction unchecked: {why}.", "bad")

    text: str
    why: str = "the ledger is silent, and if this race is over, the text gets no new entry"


class TransactionLate(reporting.Fact, frozen=True):
    """A transaction came after `winner` had won its race, with the ledger's `entry`, from 1."""

    text: str
    address: str
    entry: int
    winner: str
    at: float
    advice: str = (
        "If this is a new transaction and no node has accepted it, change its text, or send it"
        " again until a node accepts it."
    )

    @property
    def explanation(self) -> str:
        """What the client and the log say."""
        return (
            f"{self.winner} has won this race, in entry {self.entry} of the ledger. {self.advice}"
        )


class TransactionRefused(reporting.Fact, frozen=True):
    """What a client has sent was refused."""

    sentence = reporting.Sentence(" refused a transaction: {reason}.", "bad", cause="reason")

    reason: str
    address: str


class _Race(reporting.Fact, frozen=True):
    """The node's `number`th race for a text."""

    text: str
    number: int


class PowStarted(_Race, frozen=True):
    """The node begins to search, in its `number`th race for this text."""

    at: float


class PowCompleted(_Race, frozen=True):
    """The node has found the nonce."""

    nonce: int
    hash: str
    seconds: float
    at: float


class RaceWon(_Race, frozen=True):
    """The node was the first, and its entry is in the ledger."""


class LedgerUpdated(reporting.Fact, frozen=True):
    """The entry that this node has written."""

    entry: Entry


class LedgerStored(reporting.Fact, frozen=True):
    """For a dashboard: the ledger has this many `entries`, and ends with the `latest` ones."""

    entries: int
    latest: tuple[Entry, ...]


class RaceLost(_Race, frozen=True):
    """The node has found the nonce, but another node already won."""

    winner: str


class RaceStopped(_Race, frozen=True):
    """Another node has won, so this one stopped its search after `seconds`."""

    winner: str
    seconds: float
    at: float


class KeeperReached(reporting.Fact, frozen=True):
    """The node has connected to the keeper of the ledger, after `attempts` attempts."""

    address: str
    attempts: int


class KeeperLost(reporting.Fact, frozen=True):
    """The connection to the keeper is lost, or could not be made. Reported once for each loss."""

    why: str


class Renamed(reporting.Fact, frozen=True):
    """Another person's node has the same name, so this one is called `name` in the ledger."""

    sentence = reporting.Sentence(" is called {name} in the ledger: another node has its name.")

    name: str


class KeeperRefused(reporting.Fact, frozen=True):
    """The keeper refused this node; if `final`, it will refuse it again."""

    sentence = reporting.Sentence(" was refused by the ledger server: {reason}.", "bad")

    reason: str
    final: bool


# Of a keeper.


class NodeJoined(reporting.Fact, frozen=True):
    """A node has joined; the keeper now has `nodes` of them."""

    name: str
    address: str
    nodes: int

    def for_people(self) -> dict[str, object]:
        """The first node's line has the rule."""
        return {"rule": ARRIVAL_DECIDES if self.nodes == 1 else None}


class NodeLeft(reporting.Fact, frozen=True):
    """A node's connection has ended. `others` of the same name and person are still there."""

    name: str
    why: str
    nodes: int
    others: int = 0


class EntryWritten(reporting.Fact, frozen=True):
    """A node has won: its entry is in the ledger."""

    name: str
    number: int


class EntryKept(reporting.Fact, frozen=True):
    """The entry that `EntryWritten` reports, for a dashboard."""

    is_frequent = True

    entry: Entry


class PeerDropped(reporting.Fact, frozen=True):
    """The keeper ended a connection, for this reason."""

    sentence = reporting.Sentence(" ended a connection: {reason}.", "bad", cause="reason")

    address: str
    reason: str
