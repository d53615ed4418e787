"""The role `race` of `nonsuch check`. The checker is the client of three nodes.

It only reads the ledger, which may have entries of earlier runs. So each transaction is a new text.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import secrets
import time
from collections.abc import Iterable

import msgspec

from nonsuch.checking import Advice, CannotTell, Link, Role, Trial, Wrong, step
from nonsuch.checking.links import shown
from nonsuch.checking.trial import IDLE_BYTES
from nonsuch.errors import LocalError
from nonsuch.networks.race.check.entries import (
    RACES,
    Fields,
    Race,
    advise_on_form,
    as_json,
    check_difficulty,
    check_proofs,
    check_times,
)
from nonsuch.networks.race.settings import RACE_PORT, RaceSettings
from nonsuch.system.clock import monotonic
from nonsuch.text.encodings import read_text
from nonsuch.work.presets import race
from nonsuch.work.target import TARGET_MAX, Target

LEDGER = "ledger.json"
NODES = 3

CHECKED_BYTES_MAX = 2**24
"""The largest ledger that a check reads: some 50,000 entries."""

LOSERS_SECONDS = 3.0
"""Time for the searches of the losers. A program with a loop that never sleeps is never calm."""

REPLY_SECONDS = 1.5
"""After this time a client ends its input. Some versions of nc do so, and others never."""

NEAR_ZERO_BITS_MAX = 12

EARLY_NONCES = range(8, 64)
EARLY_WORK_MAX = 2**17
"""The first text has a valid nonce among these, unless it takes too long to find such a text."""

HASH_SECONDS_MAX = 10 / 30_000
"""Processor time for each expected hash. At 30,000 hashes a second, one in 22,000 searches from a
random nonce needs more. Python is about 20 times as fast."""

HEAD_STARTS_MAX = 4 * NODES
"""Races in which a second node may win, if the nodes pass each transaction on to each other."""


class _Invalid(Wrong):
    """The program has written an invalid ledger."""


class _Ledger:
    """The file as it was last read. If its `text` is invalid, `fault` says why."""

    def __init__(self, trial: Trial) -> None:
        self._path = trial.folder / LEDGER
        self.text = self.fault = ""
        self.entries: list[Fields] = []

    def read(self) -> bool:
        """Read it again. False if it is invalid, which it also is while a program writes it."""
        try:
            text = read_text(self._path, CHECKED_BYTES_MAX) if self._path.is_file() else ""
            if text != self.text or self.fault:
                self.text, self.fault = text, ""
                self.entries = msgspec.convert(json.loads(text.strip() or "[]"), list[Fields])
        except (LocalError, ValueError, RecursionError, msgspec.ValidationError) as error:
            self.fault = "nested too deeply" if isinstance(error, RecursionError) else str(error)
        return not self.fault

    def winners(self, text: str) -> list[Fields]:
        """The entries that have this text under any key; none while the file is invalid."""
        entries = self.entries if self.read() else []
        return [
            entry
            for entry in entries
            if any(isinstance(each, str) and text in each for each in entry.values())
        ]


class _Clients:
    """The clients of a program that was just started.

    `earlier` are the entries before that, and `links` the connections that have sent the last text.
    """

    def __init__(self, trial: Trial) -> None:
        self._trial = trial
        self.ledger = _Ledger(trial)
        if not self.ledger.read():
            raise CannotTell(
                f"The {LEDGER} of an earlier run is invalid ({self.ledger.fault}), and your program"
                " might replace it. Repair the file or move it away, and check again."
            )
        self.earlier = self.ledger.entries
        self._port = trial.port()
        self.links: list[Link] = []

    @classmethod
    async def of(cls, trial: Trial) -> _Clients:
        """Start the program, and wait until all its nodes listen."""
        self = cls(trial)
        await trial.start(self._port)
        for node in range(NODES):
            await trial.listening(self._port + node)
        return self

    async def send(self, data: bytes, nodes: Iterable[int] = range(NODES)) -> None:
        """Send a line to these nodes at once, as `echo` and `nc` do."""
        links = [await self._trial.connect(f"client {n + 1}", self._port + n) for n in nodes]
        for link in links:
            link.send(data + b"\n")
        await self._trial.wait(lambda: all(each.is_closed for each in links), REPLY_SECONDS)
        self.links = links
        for link in links:
            # If the program has closed first, a second end would block its port for a minute.
            if not link.is_closed:
                link.end_input()

    async def race(self, text: str, missing: str, nodes: Iterable[int] = range(NODES)) -> Race:
        """Send a text to these nodes at once, and wait until the race is over."""
        ledger, sent_at, began = self.ledger, time.time(), monotonic()
        await self.send(text.encode(), nodes)
        try:
            await self._trial.expect(lambda: ledger.winners(text), missing, searches=True)
            seconds = monotonic() - began
            await self._trial.calms(LOSERS_SECONDS)
            entries = await self._trial.expect(lambda: ledger.winners(text), missing)
            return Race(text, entries, sent_at, seconds)
        except Wrong:
            if ledger.fault:
                raise _Invalid(
                    f"Your {LEDGER} is not one JSON array of objects ({ledger.fault}). Read the"
                    " array, append the entry, and write the whole array.",
                    came=shown(ledger.text.encode()),
                ) from None
            raise

    async def first_race(self) -> Race:
        """A race that is short even for a slow program, so that an endless search is wrong."""
        program, target = self._trial.program, self._trial.target
        if target.work > EARLY_WORK_MAX:
            return await self.race(_transaction(target), _MISSING)
        text, nonce = await asyncio.to_thread(_early_transaction, target)
        was_calm = await self._trial.calms(LOSERS_SECONDS)
        clock, cpu_seconds = program.clock, program.cpu_seconds
        try:
            return await self.race(text, _MISSING)
        except CannotTell:
            used = program.cpu_seconds - cpu_seconds
            enough = max(1, (program.clock - clock) / 2, target.work * HASH_SECONDS_MAX)
            # The time may also go into a loop that only waits, or into printing each hash.
            if used < enough or not was_calm or program.output_bytes > IDLE_BYTES:
                raise
        raise Wrong(
            f"Your program computes for {used:.0f} s and writes no entry, but the nonce {nonce} is"
            " already valid. Hash a new nonce in each round, and stop at the first valid hash."
        )

    async def head_start(self, node: int) -> tuple[Race, Wrong | CannotTell | None]:
        """A race that one node begins alone, and the finding if it writes no entry alone."""
        text, failure = _transaction(self._trial.target), None
        missing = (
            f"Node {node + 1} writes no entry if it gets a transaction first, but another node"
            " does. Each node must search, and be able to win."
        )
        try:
            await self.race(text, missing, [node])
        except (Wrong, CannotTell) as finding:
            failure, finding.sent = finding, rf"{text}\n, to port {self._port + node}"
        await self.send(text.encode(), (each for each in range(NODES) if each != node))
        await self._trial.calms(LOSERS_SECONDS)
        return await self.race(text, _MISSING, ()), failure


_MISSING = f"No entry with the transaction appears in {LEDGER}, in the folder of the check."


class RaceRole(Role):
    """Three nodes search for the same nonce, and the first writes it into the ledger."""

    usual_port = RACE_PORT
    ports = NODES
    usual_target = RaceSettings().target
    hardest_target = Target.from_zero_bits(24)

    def __init__(self) -> None:
        self._races: list[Race] = []
        self._invalid: _Invalid | None = None
        self._has_proofs = self._keeps_all = False

    @step("A transaction gets an entry with a valid hash and correct times", weight=3)
    async def ledger(self, trial: Trial) -> None:
        """`again` judges a later race without an entry, and `late_node` the number of entries."""
        clients, self._races = await self._started(trial), []
        try:
            self._races.append(await clients.first_race())
            while len(self._races) < RACES:
                self._races.append(await clients.race(_transaction(trial.target), _MISSING))
        except (Wrong, CannotTell) as finding:
            self._invalid = finding if isinstance(finding, _Invalid) else None
            if not self._races:
                raise
        self._keeps_all = sum(each.text in clients.ledger.text for each in self._races) == RACES
        check_proofs(self._races, trial.target)
        self._has_proofs = True
        check_difficulty(self._races, trial.target)
        check_times(self._races)
        advise_on_form(self._races[0])
        if len(self._races) == RACES and not all(e.received and e.is_closed for e in clients.links):
            raise Advice(
                "A node does not answer its client and then close the connection. So `nc` prints"
                " nothing, or keeps waiting."
            )

    @step("Further transactions are added, and the earlier ones stay", ledger, weight=2)
    async def again(self, trial: Trial) -> None:
        """The task does not say whether a ledger outlives its program."""
        clients = await self._started(trial)
        texts = [_transaction(trial.target) for _ in range(2 if self._keeps_all else RACES)]
        for number, text in enumerate(texts, 1):
            missing = f"Transaction {number} gets no entry. Each transaction begins a new race."
            await clients.race(text, missing)
            if not all(each in clients.ledger.text for each in texts[:number]):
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
        for each in self._races:
            _check_one(each, "to all nodes at once")
        clients = await _Clients.of(trial)
        races, failures = [], []
        for number in range(HEAD_STARTS_MAX):
            late, failure = await clients.head_start(number % NODES)
            _check_one(late, "to one node before the others")
            if len(self._races) < RACES:  # It takes only a few transactions, which `again` names.
                return
            races.append(late)
            failures += [failure] if failure else []
            if len(races) >= NODES and (failures or not self._has_one_name(races)):
                break
        else:
            raise CannotTell(
                f"{as_json(races[0].entry['node'])} wins all {len(races)} races, also if only"
                " another node gets the transaction. Does each node search, under its own name?"
            )
        if 0 < len(failures) < len(races):
            raise failures[0]
        if self._has_proofs:
            check_proofs(races, trial.target)

    @step("Bytes that are not UTF-8 do not crash a node", again, advice=True)
    async def garbage(self, trial: Trial) -> None:
        """All nodes get them, since one that survives would hide the others."""
        clients = await _Clients.of(trial)
        await clients.send(b"caf\xe9")
        await trial.calms(LOSERS_SECONDS)
        try:
            await clients.race(_transaction(trial.target), _MISSING)
        except Wrong:
            raise Wrong(
                "After bytes that are not UTF-8, your nodes accept no more transactions. Catch the"
                " error, and serve the next client.",
                sent=r"caf\xe9\n, and then a transaction",
            ) from None

    async def _started(self, trial: Trial) -> _Clients:
        if self._invalid:  # The program itself has left that file, in the step `ledger`.
            raise self._invalid
        return await _Clients.of(trial)

    def _has_one_name(self, races: list[Race]) -> bool:
        names = {str(each.entry.get("node")) for each in (*self._races, *races)}
        return self._has_proofs and len(names) == 1


def _new_text() -> str:
    return f"Alice pays Bob {secrets.randbelow(10**12)} coins"


def _early_transaction(target: Target) -> tuple[str, int]:
    """A new text, and its valid nonce among `EARLY_NONCES`."""
    while True:
        puzzle = race(text := _new_text())
        ranks = puzzle.ranks(puzzle.digests(EARLY_NONCES))
        if target.admits(lowest := min(ranks)):
            return text, EARLY_NONCES[ranks.index(lowest)]


def _transaction(target: Target) -> str:
    """A new text, with which a search for too few zeros cannot meet the target by luck."""
    near = max(min(16 * target.value, TARGET_MAX), TARGET_MAX >> NEAR_ZERO_BITS_MAX)
    while True:
        text = _new_text()
        ranks = (each.rank for each in map(race(text).prove, itertools.count()))
        if target.work == 1 or not target.admits(next(filter(Target(near).admits, ranks))):
            return text


def _check_one(ended: Race, how: str) -> None:
    if len(ended.entries) > 1:
        raise Wrong(
            f"A transaction that is sent {how} has {len(ended.entries)} entries. Only the first"
            " node wins, so note for each transaction whether it has a winner.",
            sent=rf"{ended.text}\n",
            came=as_json(ended.entries),
        )
