"""What must hold in a race. The judge reads the replies to clients, the disks and the ledger.

* No invalid transaction is accepted. No stall cuts a marked text, and no lost packet a long one.
* What a node has accepted is there after each of its restarts, and is raced for in the end.
* A text has no more entries than rounds. In a *round*, a client sends it once to some or all nodes,
  so the replies of one node bound its entries since that node has joined.
* If a node accepts a text while it can reach the ledger, the text gets a new entry.
* A reply that a text came too late names an entry of this text, and its winner.
* Each entry has a valid proof and all keys in their order. Without `--pool` its nonce is the first.
* Each win that a node reports is in the ledger and is reported once, and no node loses to itself.
* No honest node is taken for a cheat, and no lie wins a race.

If a person replaces the ledger, entries are gone, and the nodes number their races anew. Then there
may be fewer entries than rounds, but never more.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Sequence
from operator import itemgetter

import msgspec

from nonsuch.networks.race import facts
from nonsuch.networks.race.ledger import Entry, key_of
from nonsuch.networks.race.messages import ACCEPTED, TEXT_MARK, TOO_LATE, Fragment, Reply
from nonsuch.networks.race.records import LedgerKnown, TextKept
from nonsuch.networks.race.scenarios.cheats import INVENTED, PREFIX, first_proof, hash_of
from nonsuch.networks.race.scenarios.client import (
    PACKET_BYTES,
    PIECE_SECONDS_MAX,
    STALL_SECONDS_MAX,
)
from nonsuch.networks.race.scenarios.ledger import MemoryFile
from nonsuch.node import Emit
from nonsuch.scenarios.base import BaseStory, Broken
from nonsuch.scenarios.cores import NodeCopy
from nonsuch.scenarios.faults import FaultScenario

BLAMELESS = ("no hello",)
"""Why an honest node may be let go: it was frozen, or the network was."""

OLD = "old"
"""The winner in the entries of an earlier program."""

LATE_TEXT = "a text that comes after its race"


class Submission(msgspec.Struct):
    """What one client does. `text` is empty if the node must refuse it.

    A pause ends a text without marks, so only the bytes before the first delay are `undelayed`.
    If the node accepts the text while it can reach the ledger, the text `is_owed` an entry after
    `began_at`.
    """

    node: str
    text: str
    began_at: float
    is_owed: bool = False
    undelayed: bytes = b""
    sent_at: float | None = None
    reply: str = ""

    @property
    def is_whole(self) -> bool:
        """Whether no delay can have cut the text short."""
        return self.text.encode() in self.undelayed

    @property
    def is_counted(self) -> bool:
        """Whether the node has replied that it takes the text for one of its races."""
        return self.reply == ACCEPTED or self.reply.startswith(TOO_LATE)


class RaceJudge:
    """The judge of one run. The `promises` of a node say how often it has accepted each text.

    A node may be unable to reach the ledger until its time in `cut_off_until`.
    """

    def __init__[S: BaseStory](
        self, run: FaultScenario[S], nodes: Sequence[str], file: MemoryFile
    ) -> None:
        self._run, self._world, self._nodes, self._file = run, run.world, nodes, file
        self.submissions: dict[str, Submission] = {}
        self.cut_off_until = dict.fromkeys(nodes, -math.inf)
        self.is_replaced = self.has_pool = False

    def on_send(self, name: str, receiver: str, message: object) -> None:
        """Note what a client sends, and what a node replies."""
        if isinstance(message, Fragment):
            self._note_fragment(name, self.submissions[name], message.data)
        elif isinstance(message, Reply) and (submission := self.submissions.get(receiver)):
            submission.reply = message.text
            if message.text == ACCEPTED and not submission.text:
                raise Broken(
                    f"{name} accepts the invalid transaction {submission.undelayed[:40]!r}"
                )
            if message.text == ACCEPTED and submission.is_whole:
                self.note_arrival(name, submission.text)
                submission.is_owed = self._world.seconds > self.cut_off_until[name]
            if message.text.startswith(TOO_LATE) and submission.is_whole:
                self._check_late_reply(submission)

    def note_arrival(self, name: str, text: str) -> None:
        """The node has said that it counts this arrival."""
        self._run.promises[name][text] = self.accepted(name, text) + 1

    def _check_late_reply(self, submission: Submission) -> None:
        self._run.note_situation(LATE_TEXT)
        named = re.search(r": (.+) has won this race, in entry (\d+) ", submission.reply)
        entries = enumerate(self._file.entries, 1)
        won = [(e["node"], str(n)) for n, e in entries if e["transaction_data"] == submission.text]
        if not self.is_replaced and not (named and named.groups() in won):
            raise Broken(f"{submission.node} names no entry of its text: {submission.reply}")

    def _note_fragment(self, client: str, submission: Submission, data: bytes) -> None:
        now, sent_at = self._world.seconds, submission.sent_at
        network = self._world.network
        is_delayed = network.conditions.clogging or network.between(client, submission.node)
        is_long = len(submission.undelayed) >= PACKET_BYTES
        harmless = STALL_SECONDS_MAX if is_long else PIECE_SECONDS_MAX
        is_marked = submission.undelayed.startswith(TEXT_MARK)
        if sent_at is None or is_marked or not (is_delayed or now - sent_at > harmless):
            submission.undelayed += data
            submission.sent_at = now
        else:
            submission.sent_at = -math.inf

    def accepted(self, name: str, text: str) -> int:
        """How often the node has said that it counts an arrival of this text."""
        return int(self._run.promises[name].get(text, 0))

    def _races_max(self, name: str, text: str) -> int:
        """A client without a reply may be accepted: the node crashed after the write."""
        sent = (s for s in self.submissions.values() if (s.node, s.text) == (name, text))
        return sum(s.sent_at is not None and (not s.reply or s.is_counted) for s in sent)

    def _ledger_known(self, name: str) -> LedgerKnown:
        known = (record for record in self._world.records(name) if isinstance(record, LedgerKnown))
        return next(known, LedgerKnown(name, "", 0, 0))

    def _kept(self, name: str, text: str) -> TextKept:
        key = key_of(text)
        kept = (r for r in self._world.records(name) if isinstance(r, TextKept) and r.key == key)
        return next(kept, TextKept(0, key, 0))

    def check_restart(self, name: str) -> None:
        """Each accepted text is on the node's disk, and a copy of it has the open races."""
        self._check_copy(name)
        for text in () if self.is_replaced else self._run.promises[name]:
            kept, accepted = self._kept(name, text), self.accepted(name, text)
            if (known := kept.finished + kept.waiting) < accepted:
                raise Broken(f"an arrival is lost: {name} has {known} of {accepted} of {text:.40}")

    def _check_copy(self, name: str) -> None:
        """It continues each open race with its number, and does not search again after a claim."""
        epoch = self._ledger_known(name).epoch
        kept = [record for record in self._world.records(name) if isinstance(record, TextKept)]
        races = {(r.text, r.finished * (r.epoch == epoch) + 1) for r in kept if not r.claim}
        waiting, copy = sum(record.waiting for record in kept), NodeCopy(self._world, name)
        for fact in (effect.fact for effect in copy.effects if isinstance(effect, Emit)):
            if isinstance(fact, facts.PowStarted) and (fact.text, fact.number) not in races:
                raise Broken(f"{name} repeats race {fact.number} for {fact.text:.40}")
            waiting -= fact.waiting if isinstance(fact, facts.Restored) else 0
        if waiting:
            raise Broken(f"an arrival is lost: {name} does not continue {waiting} open races")

    def check_outcome(self) -> None:
        """All races are over, and their ends are on disk."""
        entries = [entry for entry in self._file.entries if entry["node"] != OLD]
        for entry in entries:
            self._check_entry(entry)
        claims = Counter(
            map(itemgetter("node", "transaction_data", "start_time", "end_time"), entries)
        )
        if max(claims.values(), default=0) > 1:
            raise Broken("one claim is in the ledger twice")
        for text in sorted({submission.text for submission in self.submissions.values()} - {""}):
            self._check_owed_entries(text)
            self._check_wins_of_text(text)
        self._check_reported_wins()
        for _, dropped in self._run.facts_of(facts.PeerDropped):
            if dropped.address in self._nodes and not dropped.reason.startswith(BLAMELESS):
                raise Broken(f"{dropped.address} is honest, and was dropped: {dropped.reason}")

    def _check_entry(self, entry: dict[str, object]) -> None:
        text, nonce, digest = str(entry["transaction_data"]), entry["nonce"], str(entry["hash"])
        is_first = self.has_pool or nonce == first_proof(text)[0]
        if not (is_first and digest == hash_of(text, nonce) and digest.startswith(PREFIX)):
            raise Broken(f"a wrong entry: {entry}")
        winners = ("invents",) if text == INVENTED else self._nodes
        if tuple(entry) != Entry.__struct_fields__ or entry["node"] not in winners:
            raise Broken(f"no entry: {entry}")
        sent = self.submissions.values()
        is_sent = any(s.text == text if s.is_whole else s.text.startswith(text) for s in sent)
        if not (is_sent or text == INVENTED):
            raise Broken(f"a text that no client has sent: {text:.40}")

    def _check_owed_entries(self, text: str) -> None:
        """Compare the replies with the times at which the entries were written."""
        sent = [submission for submission in self.submissions.values() if submission.text == text]
        written = [at for at, written_text in self._file.written if written_text == text]
        for name in () if self.is_replaced else self._nodes:
            owed = [s.began_at for s in sent if s.node == name and s.is_owed]
            for began_at in owed:
                if sum(at >= began_at for at in written) < sum(at >= began_at for at in owed):
                    raise Broken(f"no entry for a round that {name} has accepted: {text:.40}")

    def _check_wins_of_text(self, text: str) -> None:
        if self.is_replaced:
            races = max(self._races_max(name, text) for name in self._nodes)
            if self.entry_count(text) - self.entry_count(text, OLD) > races:
                raise Broken(f"more winners than the {races} races for {text:.40}")
            return
        due = max(self._entries_due(name, text) for name in self._nodes)
        if (count := self.entry_count(text)) != due:
            raise Broken(f"not one winner a race: {count} entries of {text:.40}, and not {due}")

    def _entries_due(self, name: str, text: str) -> int:
        """The entries of a text from before the node joined, and one for each of its races."""
        finished, accepted = self._kept(name, text).finished, self.accepted(name, text)
        if not accepted <= finished <= self._races_max(name, text):
            what = "an arrival is lost" if finished < accepted else "a race has no arrival"
            raise Broken(
                f"{what}: {name} has accepted {accepted} of {text:.40}, and run {finished}"
            )
        since = self._ledger_known(name).since
        before = sum(entry["transaction_data"] == text for entry in self._file.entries[:since])
        return max(before, self.entry_count(text, OLD)) + finished

    def entry_count(self, text: str, winner: str = "") -> int:
        """How many entries a text has: all, or those of one winner."""
        entries = (entry for entry in self._file.entries if winner in ("", entry["node"]))
        return sum(entry["transaction_data"] == text for entry in entries)

    def _check_reported_wins(self) -> None:
        facts_of = self._run.facts_of
        entries = [fact.entry for _, fact in facts_of(facts.LedgerUpdated)]
        if len(set(entries)) < len(entries):
            raise Broken("a node has reported twice that it has won a race")
        if self.is_replaced:
            return
        if any(entry.as_dict() not in self._file.entries for entry in entries):
            raise Broken("a node has reported that it has won, and has not")
        losers = [(name, lost.winner) for name, lost in facts_of(facts.RaceLost)]
        losers += [(name, stopped.winner) for name, stopped in facts_of(facts.RaceStopped)]
        if any(name == winner for name, winner in losers):
            raise Broken("a node has lost to itself")
