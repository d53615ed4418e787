"""The role `race` of `nonsuch check`. The checker is the client of three nodes.

It only reads the ledger, which may have entries of earlier runs. So each transaction is a new text.
"""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.checking import Advice, CannotTell, Role, Skipped, Trial, Wrong, history_step, step
from nonsuch.extras.homework.race import entry_mistakes, mock_clients
from nonsuch.extras.homework.race.entry_mistakes import RACES, FinishedRace, as_json
from nonsuch.extras.homework.race.histories import (
    ALL_NODES,
    NODES,
    Event,
    Misnamed,
    Send,
    draw_history,
    new_texts,
    playable_events,
)
from nonsuch.extras.homework.race.mock_clients import LEDGER, MISSING, MockClients, RacePlayer
from nonsuch.extras.homework.race.transactions import PREPARED_WORK_MAX, strict_text
from nonsuch.networks.race.settings import RACE_PORT, RaceSettings
from nonsuch.work.target import Target

HEAD_STARTS_MAX = 4 * NODES
"""Races in which a second node may win, if the nodes pass each transaction on to each other."""

SLOW_EVENTS_MAX = 8
"""The length of a history if the target is hard, or if each race must wait for the one before."""


class RaceRole(Role):
    """Three nodes search for the same nonce, and the first writes it into the ledger."""

    usual_port = RACE_PORT
    ports = NODES
    usual_target = RaceSettings().target
    hardest_target = Target.from_zero_bits(24)
    limits_computing = True

    def __init__(self) -> None:
        self._races: list[FinishedRace] = []
        self._invalid: mock_clients.InvalidLedger | None = None
        self._has_proofs = self._keeps_all = False
        self._head_starts: list[tuple[FinishedRace, Wrong | CannotTell | None]] = []
        self._breaking_history: Sequence[Event] = ()

    @step("A transaction gets an entry with a valid hash and correct times", weight=3)
    async def ledger(self, trial: Trial) -> None:
        """`again` judges a later race without an entry, and `late_node` the number of entries."""
        clients, self._races = await self._start_clients(trial), []
        try:
            self._races.append(await clients.short_race(MISSING))
            while len(self._races) < RACES:
                self._races.append(await clients.race(strict_text(trial.target), MISSING))
        except (Wrong, CannotTell) as finding:
            self._invalid = finding if isinstance(finding, mock_clients.InvalidLedger) else None
            if not self._races:
                raise
        self._keeps_all = sum(ended.text in clients.ledger.text for ended in self._races) == RACES
        entry_mistakes.check_proofs(self._races, trial.target)
        self._has_proofs = True
        entry_mistakes.check_difficulty(self._races, trial.target)
        entry_mistakes.check_times(self._races)
        entry_mistakes.advise_on_form(self._races[0])
        has_replies = all(link.received and link.is_closed for link in clients.links)
        if len(self._races) == RACES and not has_replies:
            raise Advice(
                "A node does not answer its client and then close the connection. So `nc` prints"
                " nothing, or keeps waiting."
            )

    @step("Further transactions are added, and the earlier ones stay", ledger, weight=2)
    async def again(self, trial: Trial) -> None:
        """The task does not say whether a ledger outlives its program."""
        clients = await self._start_clients(trial)
        texts = []
        for number in range(1, (2 if self._keeps_all else RACES) + 1):
            missing = f"Transaction {number} gets no entry. Each transaction begins a new race."
            texts.append((await clients.short_race(missing)).text)
            if not all(text in clients.ledger.text for text in texts):
                raise Wrong(
                    f"Entry {number} has replaced an earlier one. Append to the ledger.",
                    came=as_json(clients.ledger.entries),
                )
        entries = clients.ledger.entries
        if clients.earlier and clients.earlier[-1] not in entries:
            raise Advice(
                f"Your program drops the entries of its earlier runs. Read {LEDGER} before you"
                " write it.",
                came=as_json(entries),
            )

    @step("Each node can win, and a late node does not win again", ledger, weight=2)
    async def late_node(self, trial: Trial) -> None:
        """Each node gets a text before the others. It wins, or all nodes wait for each other."""
        for ended in self._races:
            _check_one_entry(ended, "to all nodes at once")
        clients = await MockClients.of(trial)
        races, failures, self._head_starts = [], [], []
        for number in range(HEAD_STARTS_MAX):
            late, failure = await clients.head_start(number % NODES)
            self._head_starts.append((late, failure))
            _check_one_entry(late, "to one node before the others")
            if len(self._races) < RACES:  # It takes only a few transactions, which `again` names.
                return
            races.append(late)
            failures += [failure] if failure else []
            if len(races) >= NODES and (failures or not self._does_one_node_always_win(races)):
                break
        else:
            raise CannotTell(
                f"{as_json(races[0].entry['node'])} wins all {len(races)} races, also if only"
                " another node gets the transaction. Does each node search, under its own name?"
            )
        if 0 < len(failures) < len(races):
            raise failures[0]
        if self._has_proofs:
            entry_mistakes.check_proofs(races, trial.target)

    @history_step(
        "Each of many overlapping transactions gets one right entry",
        ledger,
        draw=draw_history,
        possible=playable_events,
        count=1,
        weight=2,
    )
    async def histories(self, trial: Trial, events: Sequence[Event]) -> None:
        """The check never repairs a ledger, so no history can follow one that has broken it."""
        if self._invalid and events != self._breaking_history:
            raise Skipped(_BROKEN)
        # If they fail, the history would fail too.
        entry_mistakes.check_proofs(self._races, trial.target)
        clients = await self._start_clients(trial)
        try:
            try:
                await self._play_events(trial, clients, events)
            except Misnamed:
                if not await self._do_nodes_forward(clients):
                    raise
                await self._play_events(trial, clients, events)  # Now the names are not judged.
        except mock_clients.InvalidLedger as finding:
            self._invalid, self._breaking_history = finding, events
            raise

    @step("Bytes that are not UTF-8 do not crash a node", again, advice=True)
    async def garbage(self, trial: Trial) -> None:
        """All nodes get them, since one that survives would hide the others."""
        if self._invalid:
            raise Skipped(_BROKEN)
        clients = await MockClients.of(trial)
        await clients.send([(node, b"caf\xe9\n") for node in ALL_NODES])
        await trial.calms(mock_clients.LOSERS_SECONDS)
        try:
            await clients.short_race(MISSING)
        except Wrong:
            raise Wrong(
                "After bytes that are not UTF-8, your nodes accept no more transactions. Catch the"
                " error, and serve the next client.",
                sent=r"caf\xe9\n, and then a transaction",
            ) from None

    async def _play_events(
        self, trial: Trial, clients: MockClients, events: Sequence[Event]
    ) -> None:
        while len(self._head_starts) < NODES:  # `--only` has left out the step `late_node`.
            self._head_starts.append(await clients.head_start(len(self._head_starts)))
        nodes_wait = all(failure for _, failure in self._head_starts)
        if nodes_wait or trial.target.work > PREPARED_WORK_MAX:
            events = events[:SLOW_EVENTS_MAX]
        texts = await new_texts(events, trial.target)
        player = RacePlayer(trial, clients, texts, () if nodes_wait else self._node_names())
        if nodes_wait:
            for transaction in texts:
                await player.play([Send(transaction)])
        else:
            await player.play(events)

    def _node_names(self) -> list[object]:
        """The name of each node; none unless each has won all its head starts under one name."""
        winners = [ended.entry.get("node") for ended, _ in self._head_starts]
        names = winners[:NODES]
        is_regular = all(name == names[number % NODES] for number, name in enumerate(winners))
        return names if is_regular and len({*map(str, names)}) == NODES else []

    async def _do_nodes_forward(self, clients: MockClients) -> bool:
        """Whether nodes also win transactions that only another node has received."""
        while self._node_names() and len(self._head_starts) < HEAD_STARTS_MAX:
            self._head_starts.append(await clients.head_start(len(self._head_starts) % NODES))
        return not self._node_names()

    async def _start_clients(self, trial: Trial) -> MockClients:
        if self._invalid:  # The program itself has left that file, in an earlier step.
            raise self._invalid
        return await MockClients.of(trial)

    def _does_one_node_always_win(self, races: list[FinishedRace]) -> bool:
        names = {str(ended.entry.get("node")) for ended in (*self._races, *races)}
        return self._has_proofs and len(names) == 1


_BROKEN = f"Your program has left an invalid {LEDGER}."


def _check_one_entry(ended: FinishedRace, how: str) -> None:
    if len(ended.entries) > 1:
        raise Wrong(
            f"A transaction that is sent {how} has {len(ended.entries)} entries. Only the first"
            " node wins, so note for each transaction whether it has a winner.",
            sent=rf"{ended.text}\n",
            came=as_json(ended.entries),
        )
