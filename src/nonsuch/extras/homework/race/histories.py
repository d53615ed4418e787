"""Random histories of a race, and their rule.

Each transaction gets one entry, from a node that has received it, and the ledger keeps the entry.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random

from nonsuch.checking import Wrong
from nonsuch.extras.homework.race import transactions
from nonsuch.extras.homework.race.entry_mistakes import Fields, as_json, fault_in_proof
from nonsuch.work.target import Target

NODES = 3
ALL_NODES = tuple(range(NODES))

FORMS = (
    "Zoë pays Jürgen # €",
    "李明 pays Дмитрий # 🙂",
    'Bob\'s note says "pay #" in C:\\new\\table',
    "bob  pays\tCarol   # coins in Berlin",
    "  Erin pays Frank # coins \r",
    "00#",
    '{"from": "Alice", "to": ["Bob"], "amount": #}',
    "100% of # to <Bob> & %s; a|b, $c/d: 1.5.",
)

FILLER = "Alice pays Bob 5 coins, " * 40
LONG_FORM = f"{FILLER}and the fee is #"
"""It fits into the 1,024 bytes that programs of the lab read."""

NONCES = (0, 0, 0, 1, 9, 10, 47)
"""Few, so that different transactions have the same nonce."""

BURSTS = 4
"""Moments in which all nodes write. Each is a chance to see that the ledger has no lock."""

CALLERS_MAX = 2
"""Clients of a node at one moment. With `listen(1)`, it serves one and lets one wait."""

SHOWN_CHARACTERS_MAX = 60


@dataclass(frozen=True)
class MockText:
    """A text of this `form`, with this first valid `nonce`. Without one, its search is long.

    With an `original`, it is the text of that transaction with an `ending`, or else in capitals.
    """

    number: int
    form: str = transactions.USUAL_FORM
    nonce: int | None = None
    original: MockText | None = None
    ending: str = ""

    def __str__(self) -> str:
        if self.original:
            change = f'and then "{self.ending}"' if self.ending else "in capitals"
            return f"transaction {self.number} (the text of {self.original.number} {change})"
        text = json.dumps(self.form, ensure_ascii=False).replace(transactions.NUMBER, "…")
        if len(text) > SHOWN_CHARACTERS_MAX:
            text = f"about {len(self.form)} characters"
        search = "a long search" if self.nonce is None else f"nonce {self.nonce}"
        return f"transaction {self.number} ({text}, {search})"


@dataclass(frozen=True)
class Send:
    """A transaction for some nodes. If it `joins` the event before it, both happen at once."""

    transaction: MockText
    nodes: tuple[int, ...] = ALL_NODES
    joins: bool = False

    def __str__(self) -> str:
        subject = "At the same moment, a client" if self.joins else "A client"
        return f"{subject} sends {self.transaction} to {_format_nodes(self.nodes)}."


@dataclass(frozen=True)
class Repeat:
    """A transaction that all nodes have had. The task leaves open if it gets a second entry."""

    transaction: MockText

    def __str__(self) -> str:
        return f"Later, a client sends transaction {self.transaction.number} to all nodes again."


@dataclass(frozen=True)
class Wait:
    """Without it, the next event does not wait for the searches."""

    def __str__(self) -> str:
        return "The clients wait until each transaction has an entry."


Event = Send | Repeat | Wait


def _format_nodes(nodes: Sequence[int]) -> str:
    return "all nodes" if len(nodes) == NODES else " and ".join(f"node {n + 1}" for n in nodes)


def draw_history(random: Random) -> list[Event]:
    """Each history has all forms of text, and all kinds of overlap."""
    return [*_HistoryGenerator(random).events()]


def playable_events(events: Sequence[Event]) -> list[Event]:
    """Drop a repetition unless all nodes have had its text, and limit the clients of a moment."""
    receipts: Counter[MockText] = Counter()
    playable: list[Event] = []
    callers: list[int] = []
    for event in events:
        if isinstance(event, Send):
            receipts[event.transaction] += len(event.nodes)
            has_room = all(callers.count(node) < CALLERS_MAX for node in event.nodes)
            joins = event.joins and bool(callers) and has_room
            callers = [*callers * joins, *event.nodes]
            playable.append(replace(event, joins=joins))
        elif isinstance(event, Wait) or receipts[event.transaction] == NODES:
            callers = []
            playable.append(event)
    return playable


class _HistoryGenerator:
    """A history is a row of short episodes. In the end, each node has had each quick search."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self._forms = random.sample(FORMS, len(FORMS))
        self._unsent: dict[MockText, list[int]] = {}

    def events(self) -> Iterator[Event]:
        random = self._random
        episodes = [self._simple_episode, self._overtaking_episode, self._prefix_episode]
        episodes += [self._long_text_episode, self._same_hash_episode]
        episodes += [self._burst_episode] * BURSTS
        for episode in random.sample(episodes, len(episodes)):
            earlier = [transaction for transaction, nodes in self._unsent.items() if nodes]
            yield from episode()
            if earlier:
                yield self._draw_send(random.choice(earlier))
        quick = [transaction for transaction in self._unsent if transaction.nonce is not None]
        for number, transaction in enumerate(filter(self._unsent.get, quick)):
            yield self._draw_send(transaction, NODES, joins=number % 3 > 0)
        yield Repeat(random.choice(quick))
        yield self._draw_send(self._add_quick_text(), NODES)

    def _simple_episode(self) -> Iterator[Event]:
        yield self._draw_send(first := self._add_quick_text(), 1)
        yield Wait()
        yield self._draw_send(first, 1)
        yield self._draw_send(self._add_quick_text(), NODES)

    def _overtaking_episode(self) -> Iterator[Event]:
        """A node gets further transactions while it searches, and so does an idle node."""
        slow, rival = self._add_text(), self._add_quick_text()
        self._unsent[rival] = [*self._unsent[slow]]
        yield self._draw_send(slow, self._random.randint(1, 2))
        yield self._draw_send(rival, 1, joins=True)
        yield self._draw_send(self._add_quick_text(), NODES)
        yield Wait()

    def _burst_episode(self) -> Iterator[Event]:
        """All nodes write to the ledger at once."""
        nonce, line = self._random.choice(NONCES), self._random.sample(ALL_NODES, NODES)
        for number in ALL_NODES:
            transaction = self._add_text(self._next_form(), nonce)
            self._unsent[transaction] = line[number:] + line[:number]
            yield self._draw_send(transaction, 1, joins=number > 0)
        yield Wait()

    def _prefix_episode(self) -> Iterator[Event]:
        """One text is the beginning of an earlier one, and of a later one."""
        short = self._add_text(nonce=0)
        longer = [self._add_text(original=short, ending=ending) for ending in (" and a tip", "!")]
        for transaction in (longer[0], short, longer[1], self._add_text(original=short)):
            yield self._draw_send(transaction, 1)
            yield Wait()

    def _long_text_episode(self) -> Iterator[Event]:
        for _ in range(2):
            yield self._draw_send(self._add_text(LONG_FORM, self._random.choice(NONCES)))

    def _same_hash_episode(self) -> Iterator[Event]:
        """The text "Invoice 1" with the nonce 47 has the hash of "Invoice 14" with 7."""
        short = self._add_text("Invoice #", 47)
        for transaction in self._random.sample(
            [short, self._add_text(original=short, ending="4")], 2
        ):
            yield self._draw_send(transaction)

    def _next_form(self) -> str:
        return self._forms.pop() if self._forms else transactions.USUAL_FORM

    def _add_quick_text(self) -> MockText:
        return self._add_text(self._next_form(), self._random.choice(NONCES))

    def _add_text(
        self,
        form: str = transactions.USUAL_FORM,
        nonce: int | None = None,
        original: MockText | None = None,
        ending: str = "",
    ) -> MockText:
        transaction = MockText(len(self._unsent) + 1, form, nonce, original, ending)
        self._unsent[transaction] = self._random.sample(ALL_NODES, NODES)
        return transaction

    def _draw_send(self, transaction: MockText, count: int = 0, *, joins: bool = False) -> Send:
        """Send it to this many further nodes, or to a random number."""
        nodes, count = self._unsent[transaction], count or self._random.randint(1, NODES)
        self._unsent[transaction] = nodes[count:]
        return Send(transaction, tuple(nodes[:count]), joins)


async def new_texts(events: Sequence[Event], target: Target) -> dict[MockText, str]:
    """The text of each transaction, for one run of a history."""
    sent = dict.fromkeys(event.transaction for event in events if isinstance(event, Send))
    originals = {transaction.original or transaction for transaction in sent}
    texts = {original: await _new_text(original, target) for original in originals}
    for transaction in sent:
        if transaction.original:
            text = texts[transaction.original]
            texts[transaction] = text + transaction.ending if transaction.ending else text.upper()
    return {transaction: texts[transaction] for transaction in sent}


async def _new_text(transaction: MockText, target: Target) -> str:
    if target.work > transactions.PREPARED_WORK_MAX:
        return transactions.new_text(transaction.form)
    if transaction.nonce is None:
        return await transactions.slow_text(transaction.form, target)
    return await transactions.quick_text(transaction.form, transaction.nonce, target)


class Misnamed(Wrong):
    """An entry names a node to which no client has sent the transaction."""


class LedgerRule:
    """What the ledger must have. `names` are those of the nodes, if they are known.

    The player notes the `receivers` of each transaction. `winners` are the entries when first seen.
    """

    def __init__(
        self, texts: Mapping[MockText, str], names: Sequence[object], target: Target
    ) -> None:
        self._texts, self._names, self._target = texts, names, target
        self.receivers: dict[MockText, list[int]] = defaultdict(list)
        self.winners: dict[MockText, Fields] = {}
        self._final: set[MockText] = set()
        self._entry_counts: Counter[str] = Counter()

    def without_entry(self, sent: Iterable[MockText], ledger: Sequence[Fields]) -> list[MockText]:
        """The transactions that have no entry."""
        texts = {*map(_text_of, ledger)}
        return [transaction for transaction in sent if self._trimmed_text(transaction) not in texts]

    def why_missing(
        self, ledger: Sequence[Fields], earlier: Sequence[Fields], silence: Wrong
    ) -> Wrong:
        """The finding if the ledger lacks an entry for good. It began with the `earlier` ones."""
        if lost := self.without_entry(self.winners, ledger):
            return self._ledger_error(
                lost[0], "had an entry, but it is gone. Keep all entries.", []
            )
        transaction = self.without_entry(self.receivers, ledger)[0]
        known_texts = {*map(_text_of, earlier), *map(self._trimmed_text, self._texts)}
        if changed := [entry for entry in ledger if _text_of(entry) not in known_texts]:
            fault = "has no entry with its exact text. Remove only the white space around a text."
            return self._ledger_error(transaction, fault, changed)
        hint = "Each text needs its own entry, also if other nodes search or write at that time."
        return Wrong(f"{silence} {hint}", sent=self._shown_text(transaction), came="nothing")

    def judge(self, ledger: Sequence[Fields]) -> None:
        """Raise `Wrong` unless this ledger, which has each transaction, follows the rule."""
        for transaction in self.receivers:
            text = self._trimmed_text(transaction)
            self._judge_entries(transaction, [entry for entry in ledger if _text_of(entry) == text])
        texts = Counter(map(_text_of, ledger))
        if lost := self._entry_counts - texts:
            raise Wrong(
                "Your program removes an earlier entry while it runs. Keep all entries.",
                came=f"a ledger without {_abridged_json(next(iter(lost)))}",
            )
        self._entry_counts = texts

    def _judge_entries(self, transaction: MockText, entries: list[Fields]) -> None:
        receivers = self.receivers[transaction]
        if len(entries) > max(map(receivers.count, receivers)):
            fault = (
                f"has {len(entries)} entries. Only the first node wins, so note for each"
                " transaction whether it has a winner, also after other transactions."
            )
            raise self._ledger_error(transaction, fault, entries)
        for entry in entries:
            if fault := fault_in_proof(entry, str(entry["transaction_data"]), self._target):
                raise self._ledger_error(transaction, f"has a wrong entry. {fault}", [entry])
        winner = self.winners.setdefault(transaction, entries[0])
        if len(receivers) == 1:  # Else a node that has finished earlier may still replace it.
            self._final.add(transaction)
        if transaction in self._final and winner not in entries:
            fault = "has a new entry in place of its first one. Keep the entry of the first node."
            raise self._ledger_error(transaction, fault, [winner, *entries])
        if self._names and winner["node"] not in [self._names[node] for node in receivers]:
            nodes = _format_nodes(sorted({*receivers}))
            raise Misnamed(
                f"Transaction {transaction.number} was sent to {nodes}, but"
                f" its entry names {as_json(winner['node'])}. Name the node that found the nonce.",
                sent=self._shown_text(transaction),
                came=_abridged_json(winner),
            )

    def _ledger_error(self, transaction: MockText, fault: str, entries: list[Fields]) -> Wrong:
        came = _abridged_json(entries) if entries else "nothing"
        text = f"Transaction {transaction.number} {fault}"
        return Wrong(text, sent=self._shown_text(transaction), came=came)

    def _shown_text(self, transaction: MockText) -> str:
        return _abridged_json(self._texts[transaction])

    def _trimmed_text(self, transaction: MockText) -> str:
        return self._texts[transaction].strip()


def _abridged_json(value: object) -> str:
    """The filler of a long text would hide the rest of an entry."""
    return as_json(json.loads(json.dumps(value).replace(FILLER, f"({len(FILLER)} characters) ")))


def _text_of(entry: Fields) -> str:
    """A program may keep the white space around a text."""
    text = entry.get("transaction_data")
    return text.strip() if isinstance(text, str) else f"{text}, which is no text"
