"""A ledger server ("keeper" in the code): it serves the ledger to nodes on other machines.

The keeper passes the nodes' questions on to its own file, and the file's answers back. It does not
decide races, but it checks each claim: it hashes the nonce again. So a node that has the token may
be late or wrong, but cannot write an invalid proof. The keeper does not check that it is the
*first* valid nonce, because that would take a search.

    node ──Hello──▶ keeper        node ──Enter, Claim──▶ keeper ──Asked──▶ its file
    node ◀─Welcome─ keeper        node ◀──Won, Lost───── keeper ◀──Told─── its file

Each node may only have `RACES_MAX` undecided races at the file, each entered once and claimed once,
`LOOKUPS_MAX` lookups and one `Join`. So no node can delay the others for long, and a fast node does
not exceed the limit. If the file cannot be used, the questions of all nodes together are limited
too. A node that exceeds that limit is disconnected (`Overfull`) and may try again later.

While its file cannot be used, the keeper welcomes no node, and sends each one the reason.

When a node disconnects, the races that it has entered are forgotten. Its claims are still decided,
and it gets the result when it sends them again.

**Names.** Two people may call their nodes `anna`. The ledger would take them for one winner, so the
keeper numbers equal names (`nonsuch.support.basics.person_names`), and writes these into the
claims. All nodes of one person with one name have the same name here too.
"""

from __future__ import annotations

import math
from datetime import datetime
from typing import Annotated, ClassVar

import msgspec

from nonsuch import core
from nonsuch.core import Server, Unexpected
from nonsuch.errors import RemoteError
from nonsuch.networks.race import facts, messages
from nonsuch.networks.race.ledger import TIME_FORMAT, Entry, key_of, mistake_in_claim
from nonsuch.networks.race.ledger_requests import Overfull
from nonsuch.networks.race.settings import KeeperSettings
from nonsuch.node import LOCAL, Connected
from nonsuch.protocols.tls_probe import Plaintext, Probe
from nonsuch.protocols.tokens import right_of
from nonsuch.reporting import Counter, Gauge
from nonsuch.support.basics.person_names import PersonNames
from nonsuch.support.text.addresses import host_of
from nonsuch.work.presets import race

DIAGNOSED_BYTES_MAX = 1024
"""The longest text whose wrong hash is explained. Some 25 hashes of it cost less than one of the
longest transaction."""

UNUSABLE = "the ledger server cannot use its file now; try again later"


class TooManyQuestions(RemoteError):
    """A node asks more than it needs to."""

    cost = 100


class FalseClaim(RemoteError):
    """A node claims a race with an invalid proof or entry."""

    cost = 1000


class _NodeSession(core.Session, eq=False):
    """One connection. `races` are not decided; the value is the entry that the node has claimed.

    A node's connection has a `name` in the ledger. `identity` is the name that the node gave
    itself, and its person. It is `joining` while its `Join` has no answer. `lookups` counts
    its unanswered lookups.
    """

    name: str = ""
    identity: tuple[str, str] = ("", "")
    joining: bool = False
    lookups: int = 0
    races: dict[tuple[bytes, int], Entry | None] = msgspec.field(default_factory=dict)


class KeeperStatistics(msgspec.Struct, frozen=True):
    """The state of a keeper. Counts begin with its start."""

    metrics_prefix: ClassVar = "nonsuch_keeper"

    name: str
    nodes: Annotated[int, Gauge("Nodes connected")]
    races: Annotated[int, Gauge("Races not decided yet")]
    written: Annotated[int, Counter("Entries written")]
    errors: Annotated[int, Counter("Protocol errors of nodes")]
    dropped: Annotated[int, Counter("Connections closed by the ledger server")]
    usable: Annotated[bool, Gauge("1 if the ledger's file can be used, else 0")] = True
    outage: str = ""
    """Why the file cannot be used; empty if it can."""


class Keeper(Server[_NodeSession]):
    """The core of a keeper. Its driver answers what it asks `LOCAL`; see `ledger_requests.py`."""

    def __init__(self, settings: KeeperSettings) -> None:
        super().__init__(
            settings.connections_max,
            settings.error_budget,
            dropped=facts.PeerDropped,
            hello_seconds=settings.hello_seconds,
        )
        self._settings = settings
        self._names = PersonNames(settings.name)
        self._outage = ""

    def on_connected(self, event: Connected) -> None:
        """A node must say hello soon."""
        self.admit(_NodeSession(event.peer, event.address, self.now))

    def left(self, session: _NodeSession, why: str) -> None:
        """If this was a node, forget the races that it has entered."""
        if session.role:
            self.send(LOCAL, messages.Asked(session.number, messages.Leave()))
            others = self._nodes_named(session.identity)
            if not others:
                self._names.give_back(session.name)
            self.emit(facts.NodeLeft(session.name, why, self._node_count, len(others)))

    def last_word(self, reason: str, *, final: bool) -> object:
        """The message with the reason."""
        return messages.Refused(reason[: messages.REASON_MAX], final)

    @property
    def _node_count(self) -> int:
        return sum(node.role == "node" for node in self.sessions.values())

    def _nodes_named(self, identity: tuple[str, str]) -> list[_NodeSession]:
        return [node for node in self.sessions.values() if node.role and node.identity == identity]

    # Messages of nodes.

    def take(self, session: _NodeSession, message: object) -> None:
        """Take a message of a node."""
        if session.role:
            self._forward_question(session, message)
        elif isinstance(message, messages.Hello):
            self._on_hello(session, message)
        elif isinstance(message, Probe):
            self.send(session.number, Plaintext(), at_once=True)
            self.extend_hello(session)
        else:
            raise Unexpected(message, "before a hello")

    def _on_hello(self, session: _NodeSession, hello: messages.Hello) -> None:
        if objection := self._reason_to_refuse(hello):
            self.drop(session, objection, final=True)
            return
        if self._outage:  # No report: each node tries again every few seconds.
            self.send(session.number, self.last_word(UNUSABLE, final=False))
            self.release(session, UNUSABLE)
            return
        host = host_of(session.address)
        session.identity = hello.name, hello.person or host
        others = self._nodes_named(session.identity)
        if others:
            session.name = others[0].name
        else:
            session.name = self._names.take(*session.identity, host, before=hello.known_as)
        self.greeted(session, "node")
        known_as = "" if session.name == hello.name else session.name
        self.send(session.number, messages.Welcome(self._settings.name, known_as))
        self.emit(facts.NodeJoined(session.name, session.address, self._node_count))

    def _reason_to_refuse(self, hello: messages.Hello) -> str:
        """Why a node cannot take part; empty if it can."""
        settings = self._settings
        if (hello.protocol, hello.version) != (messages.PROTOCOL, messages.VERSION):
            ours = f"{messages.PROTOCOL} version {messages.VERSION}"
            return f"this ledger server speaks {ours}, not {hello.protocol} version {hello.version}"
        if not right_of(hello.token, settings.token):
            return "the token is wrong" if hello.token else "this ledger server wants a token"
        if hello.difficulty != settings.difficulty:
            return f"the difficulty is {settings.difficulty} here, not {hello.difficulty}"
        return "" if hello.name else "the node's name is empty"

    def _forward_question(self, session: _NodeSession, message: object) -> None:
        match message:
            case messages.Claim(number=number, entry=entry):
                self._verify_claim(session, entry)
                entry = msgspec.structs.replace(entry, node=session.name)
                message = msgspec.structs.replace(message, entry=entry)
                _add_race(session, entry.transaction_data, number, entry)
            case messages.Enter(number=number, text=text):
                _add_race(session, text, number)
            case messages.Join():
                if session.joining:
                    raise TooManyQuestions("it joins again before it has an answer")
                session.joining = True
            case messages.Lookup():
                if session.lookups >= messages.LOOKUPS_MAX:
                    raise TooManyQuestions(f"more than {messages.LOOKUPS_MAX} lookups at once")
                session.lookups += 1
            case messages.Leave():
                self.release(session, "it left")
                return
            case _:
                raise Unexpected(message, "from a node")
        self.send(LOCAL, messages.Asked(session.number, message))

    def _verify_claim(self, session: _NodeSession, entry: Entry) -> None:
        puzzle = race(_transaction_bytes(entry.transaction_data))
        if not 0 <= entry.nonce < puzzle.nonce.count:
            raise FalseClaim(f"the nonce {entry.nonce} is outside [0, {puzzle.nonce.count})")
        proof = puzzle.prove(entry.nonce)
        if proof.hexdigest != entry.hash:
            is_short = len(puzzle.prefix) <= DIAGNOSED_BYTES_MAX
            mistake = is_short and mistake_in_claim(puzzle.prefix, entry.nonce, entry.hash)
            cause = f"; it is right only {mistake}" if mistake else ""
            raise FalseClaim(f"the claimed hash is wrong{cause}")
        if not self._settings.target.admits(proof.rank):
            raise FalseClaim(f"the claimed hash does not meet the target {self._settings.target}")
        if entry.node != session.identity[0]:
            raise FalseClaim(f"the claim is in the name of another node: {entry.node[:40]!r}")
        if not 0 <= entry.time_taken < math.inf:
            raise FalseClaim("time_taken is not a valid number of seconds")
        for time in (entry.start_time, entry.end_time):
            _validate_time(time)

    # Answers of the file.

    def on_local(self, message: object) -> None:
        """Take an answer of the file, and pass it on."""
        if isinstance(message, Overfull):
            if (node := self.sessions.get(message.connection)) is not None:
                self.drop(node, UNUSABLE)
        elif isinstance(message, facts.LedgerUnusable):
            self._outage = message.reason
        elif isinstance(message, facts.LedgerUsable):
            self._outage = ""
        elif isinstance(message, messages.Told):
            self.counts["written"] += message.has_written
            # A node that has gone gets the result when it asks again.
            if (node := self.sessions.get(message.connection)) is not None:
                self._forward_answer(node, message.answer)

    def _forward_answer(self, node: _NodeSession, answer: messages.Answer) -> None:
        match answer:
            case messages.Won(key=key, number=number) | messages.Lost(key=key, number=number):
                entry = node.races.pop((key, number), None)
                if isinstance(answer, messages.Won):
                    self.emit(facts.EntryWritten(node.name, number))
                    if entry is not None:
                        self.emit(facts.EntryKept(entry))
            case messages.Replaced():
                node.races.clear()
            case messages.Joined():
                node.joining = False
            case messages.LookedUp():
                node.lookups -= 1
        self.send(node.number, answer)

    # For users of the keeper.

    def statistics(self) -> KeeperStatistics:
        """The state of the keeper at this moment."""
        return KeeperStatistics(
            name=self._settings.name,
            nodes=self._node_count,
            races=sum(len(node.races) for node in self.sessions.values()),
            written=self.counts["written"],
            errors=self.counts["errors"],
            dropped=self.counts["dropped"],
            usable=not self._outage,
            outage=self._outage,
        )

    def check_invariants(self) -> None:
        """Assert every invariant."""
        super().check_invariants()
        for session in self.sessions.values():
            assert len(session.races) <= messages.RACES_MAX
            assert session.role == "node" or not session.races


def _add_race(session: _NodeSession, text: str, number: int, claimed: Entry | None = None) -> None:
    """Add an undecided race, or the node's claim of it. Raises `TooManyQuestions`."""
    races, race_id = session.races, (key_of(text), number)
    if race_id in races and (races[race_id] or not claimed):
        raise TooManyQuestions("it asks again before the race is decided")
    if race_id not in races and len(races) >= messages.RACES_MAX:
        raise TooManyQuestions(f"more than {messages.RACES_MAX} races at once")
    races[race_id] = claimed


def _transaction_bytes(text: str) -> bytes:
    """A text's bytes. Raises `FalseClaim` if no client can have sent it."""
    data = text.encode(errors="replace")
    if not text or text != text.strip() or len(data) > messages.TRANSACTION_BYTES_MAX:
        raise FalseClaim("transaction_data is not a valid transaction")
    return data


def _validate_time(text: str) -> None:
    try:
        datetime.strptime(text, TIME_FORMAT)  # noqa: DTZ007  # of whatever zone the node is in
    except ValueError:
        raise FalseClaim(f"{text[:40]!r} is not a time as in 2025-02-13 19:16:07.045130") from None
