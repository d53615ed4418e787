"""The races of a node: its searches, and its questions to the ledger until a race is decided.

The races for one text run one after the other, in the order of their numbers. Races for different
texts are independent. The queue contains texts, not races, so a text that arrived a thousand times
does not delay the others. `text/encodings.py` has the state of each text.

**What is on disk when.** An arrival is on disk before its client gets the reply. A claim is on disk
before it is sent: after a crash the node sends the same claim again, and not a new one that would
lose against it. The end of a race is on disk before it is reported.

**What is forgotten.** A node counts the races of `TEXTS_MAX` texts. Above that it forgets the text
whose last race is the longest ago. The next arrival of that text is number 1 again: a race that was
won long ago, so this node loses it. So forgetting may cost a race, but never gives two winners.
"""

from __future__ import annotations

from typing import assert_never

import msgspec

from nonsuch.errors import LocalError
from nonsuch.networks.race import facts, messages
from nonsuch.networks.race.ledger import Entry, time_text
from nonsuch.networks.race.link import KeeperLink, State
from nonsuch.networks.race.messages import Claim, Enter, Join, Joined, Leave, Lost, Won
from nonsuch.networks.race.records import LEDGER_SUBJECT, LedgerKnown, TextKept, text_subject
from nonsuch.networks.race.serving import key_of
from nonsuch.networks.race.texts import Claimed, Found, Past, Queued, Searching, Text, Texts
from nonsuch.node import LOCAL, Cancel, Search, Searched
from nonsuch.work.goals import First

SEARCHES_MAX = 3
"""Searches at once: one fewer than a driver runs, because a cancelled one takes a moment to end."""

CLAIMS_MAX = 6
"""Claims under way at once: with the longest texts, half of what a driver may keep unsent.

A race may be lost while its claim is on the way, and the keeper then still counts it. So twice this
number, plus the searches, must not exceed a node's `RACES_MAX`.
"""

TEXTS_MAX = 100_000
"""Texts whose races are counted."""

ANSWER_SECONDS = 15.0
"""If a keeper does not answer within this time, the node connects again."""


class Races:
    """All races of a node, and the ledger's answers."""

    def __init__(self, node: State, link: KeeperLink) -> None:
        self._node = node
        self._link = link
        self._goal = First(node.settings.target)
        self._known: LedgerKnown | None = None
        self._epoch = 0
        self.texts = Texts()
        self._join_asked_at: float | None = None
        self._task = 0
        self._seconds = 0.0
        self.hashes = 0

    @property
    def rate(self) -> float:
        """Hashes a second of one search, over all successful ones; 0 before the first."""
        return self.hashes / self._seconds if self._seconds else 0.0

    def _first_claims(self) -> list[Text]:
        """The claims that may be under way."""
        return self.texts.claims[:CLAIMS_MAX]

    # Start and stop.

    def restore(self, kept: tuple[object, ...]) -> None:
        """Continue from disk. Raises `LocalError` if the records are not this node's."""
        self._known = next((each for each in kept if isinstance(each, LedgerKnown)), None)
        if self._known is not None:
            ours, theirs = self._node.settings.name, self._known.node
            if ours != theirs:
                raise LocalError(
                    f"this journal belongs to {theirs}, not to {ours}: give each node a journal of"
                    " its own"
                )
            self._epoch = self._known.epoch
        for record in kept:
            if isinstance(record, TextKept):
                self._restore(record)
        if self.texts.waiting and self._known is None:
            raise LocalError("this journal has races, but does not say for which ledger")
        self._forget()
        if kept:
            self._node.emit(facts.Restored(self.texts.waiting, len(self.texts)))

    def _restore(self, record: TextKept) -> None:
        past = Past(record.finished if record.epoch == self._epoch else 0, record.seen)
        if record.waiting or any(past):
            self.texts.past[record.key] = past
        else:
            self._node.replace(text_subject(record.key), None)  # It belongs to a replaced ledger.
        if record.waiting:
            self.texts.add(record.key, record.text, record.waiting, record.claim)

    def _forget(self) -> None:
        for key in self.texts.forget(TEXTS_MAX):
            self._node.replace(text_subject(key), None)

    def stop(self) -> None:
        """Stop all searches; they begin again at the next start."""
        self._node.do(*(Cancel(search.task) for _, search in self.texts.searches))
        self._node.ask(Leave())

    # Arrivals.

    @property
    def ledger_read(self) -> bool:
        """Whether arrivals can be counted. A new node must first know what is in the ledger."""
        return self._known is not None

    def objection(self) -> str:
        """Why no transaction can be accepted now; empty if one can."""
        if self._known is None:
            # A race for what arrives now might be in the ledger before the node has read it.
            return "This node has not read the ledger yet. Try again soon."
        most = self._node.settings.open_max
        if self.texts.waiting >= most:
            return f"{most} transactions are already waiting. Try again later."
        return ""

    def arrived(self, text: str) -> None:
        """Accept a valid transaction: one more race."""
        self._keep(self.texts.add(key_of(text), text))

    def _keep(self, text: Text) -> None:
        kept, (finished, seen) = text.text if text.waiting else "", text.past
        record = TextKept(self._epoch, text.key, finished, text.waiting, kept, text.claim, seen)
        self._node.replace(text_subject(text.key), record)

    # Searches.

    def settle(self) -> None:
        """Begin searches and send claims, up to their limits."""
        for text in self.texts.queue[: SEARCHES_MAX - len(self.texts.searches)]:
            self._begin(text)
        self._claim_more()
        self._expect_answer()

    def _expect_answer(self) -> None:
        """End the connection if the keeper does not answer the first open question in time."""
        if self._node.ledger in (None, LOCAL):
            return
        states = (text.state for text in self._first_claims())
        times = [state.asked_at for state in states if isinstance(state, Claimed)]
        asked_at = min(times, default=self._join_asked_at)
        if asked_at is None:
            self._node.cancel(self._link)
        else:
            self._link.expect(asked_at + ANSWER_SECONDS - self._node.now, "no answer")

    def _begin(self, text: Text) -> None:
        self._task += 1
        node = self._node
        search = Searching(self._task, node.now, node.unix)
        self.texts.move(text, search)
        node.emit(facts.PowStarted(text.text, text.number, search.began_unix))
        nonces = range(text.puzzle.nonce.count)
        node.do(Search(search.task, text.puzzle, nonces, self._goal))
        if len(self.texts.claims) <= CLAIMS_MAX:
            self._enter(text)  # With more claims, the ledger may still watch their races.

    def searched(self, event: Searched) -> None:
        """A search has ended: hash its nonce again, and claim the race."""
        for text, search in self.texts.searches:
            if search.task == event.task:
                self._found(text, search, event)

    def _found(self, text: Text, search: Searching, event: Searched) -> None:
        proof = text.puzzle.prove(event.nonces[0]) if event.nonces else None
        if proof is None or not proof.verify(self._goal.target):
            raise LocalError(f"the search for {text.text[:80]!r} returned no valid proof")
        seconds = self._node.now - search.began
        self.hashes += event.stop
        self._seconds += seconds
        node = self._node
        unix = node.unix
        node.emit(
            facts.PowCompleted(text.text, text.number, proof.nonce, proof.hexdigest, seconds, unix)
        )
        if search.lost is not None:
            self._lost(text, search.lost)
            return
        zone = node.settings.zone
        entry = Entry(
            node.settings.name,
            text.text,
            proof.nonce,
            proof.hexdigest,
            seconds,
            time_text(search.began_unix, zone),
            time_text(unix, zone),
        )
        self.texts.move(text, Found(entry))
        self._keep(text)

    # Questions to the ledger.

    def reached(self) -> None:
        """The ledger can be asked: repeat all open questions."""
        self.texts.ask_again()
        self._join_asked_at = None
        if self._known is None:
            self._join_asked_at = self._node.now
            self._node.ask(Join(self._epoch))
            return
        for text, search in self.texts.searches:
            if search.lost is None:
                self._enter(text)
        self._claim_more()

    def _enter(self, text: Text) -> None:
        """Ask to be told if another node wins this race. Without that, the claim finds out."""
        known = self._known
        assert known is not None, "races begin after the ledger is known"
        about = self._epoch, known.generation, known.since, text.number
        self._node.ask(Enter(*about, text.text, self._seen(text, known)))

    def _seen(self, text: Text, known: LedgerKnown) -> bytes:
        """The marks of the entries before this race; empty if earlier races left no marks."""
        finished, seen = text.past
        return b"" if finished and not seen else known.seen + seen

    def _claim_more(self) -> None:
        """Send claims, up to `CLAIMS_MAX` at once."""
        known = self._known
        if self._node.ledger is None or known is None:
            return
        for text in self._first_claims():
            if isinstance(text.state, Found):
                entry, seen = text.state.entry, self._seen(text, known)
                self.texts.move(text, Claimed(entry, self._node.now))
                about = self._epoch, known.generation, known.since, text.number
                self._node.ask(Claim(*about, entry, seen))

    # Answers of the ledger.

    def answered(self, answer: messages.Answer) -> None:
        """Take an answer. It is ignored if its epoch is old or its race is not open."""
        if answer.epoch != self._epoch:
            return
        match answer:
            case Joined():
                self._join_asked_at = None
                if self._known is None:
                    self._know(answer.generation, answer.entries, answer.seen)
                    self._node.emit(facts.LedgerJoined(answer.entries))
            case Won() | Lost():
                self._on_decided(answer)
            case _:
                self._on_replaced(answer.generation)

    def _know(self, generation: str, since: int, seen: bytes) -> None:
        name = self._node.settings.name
        self._known = LedgerKnown(name, generation, since, self._epoch, seen)
        self._node.replace(LEDGER_SUBJECT, self._known)

    def _on_decided(self, answer: Won | Lost) -> None:
        known, text = self._known, self.texts.open.get(answer.key)
        if known is None or text is None or answer.number != text.number:
            return
        if not known.generation and answer.generation:
            self._know(answer.generation, 0, known.seen)  # Its first entry gives it a generation.
        match text.state:
            case Queued():
                pass  # This answers a question from before the last start.
            case Searching() as search:
                if isinstance(answer, Lost):
                    self._beaten(text, search, answer)
            case Found(entry=entry) | Claimed(entry=entry):
                if isinstance(answer, Won):
                    self._won(text, entry, answer.mark)
                else:
                    self._lost(text, answer)
            case _:
                assert_never(text.state)

    def _won(self, text: Text, entry: Entry, mark: bytes) -> None:
        number = text.number
        self._over(text, mark)
        self._node.counts["won"] += 1
        self._node.emit(facts.RaceWon(text.text, number))
        self._node.emit(facts.LedgerUpdated(entry))

    def _lost(self, text: Text, lost: Lost) -> None:
        """The node has found the nonce, but another node was faster."""
        number = text.number
        self._over(text, lost.mark)
        self._node.counts["lost"] += 1
        self._node.emit(facts.RaceLost(text.text, number, lost.winner))

    def _beaten(self, text: Text, search: Searching, lost: Lost) -> None:
        """Another node has won: stop the search, or let it finish if the settings say so."""
        node, number = self._node, text.number
        if node.settings.finishes:
            self.texts.move(text, msgspec.structs.replace(search, lost=lost))
            return
        node.do(Cancel(search.task))
        self._over(text, lost.mark)
        node.counts["stopped"] += 1
        seconds, unix = node.now - search.began, node.unix
        node.emit(facts.RaceStopped(text.text, number, lost.winner, seconds, unix))

    def _over(self, text: Text, mark: bytes) -> None:
        self.texts.finish(text, mark)
        self._keep(text)
        self._forget()

    def _on_replaced(self, generation: str) -> None:
        """Begin again in the new ledger: each open race gets number 1 there."""
        if self._known is None:
            return
        self._epoch += 1
        self._know(generation, 0, self._known.seen)
        self.texts.count_anew()
        self._node.counts["replaced"] += 1
        self._node.emit(facts.LedgerReplaced(self.texts.waiting))
        self.reached()

    def check(self) -> None:
        """Assert every invariant."""
        self.texts.check()
        assert len(self.texts.searches) <= SEARCHES_MAX
        assert not self.texts.queue or len(self.texts.searches) == SEARCHES_MAX, (
            "a text waits, but a search is free"
        )
        claimed = [isinstance(text.state, Claimed) for text in self.texts.claims]
        assert not any(claimed[CLAIMS_MAX:])
        if self._node.ledger is not None and self._known is not None:
            assert all(claimed[:CLAIMS_MAX]), "a claim was not sent"
