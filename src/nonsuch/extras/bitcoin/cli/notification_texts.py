"""The notifications for a Bitcoin pool's owner: its blocks, best shares, miners and node.

`Notices` gets all facts of the pool, and makes sentences of some. Time is an argument. A sentence
about a worker or the node is held back for a minute: if all miners lose their power at once, it
names them all, and nothing is said of a node that was only started again.

Anyone can choose the name of a worker. So a name loses all characters that chat services read as
mentions or links: also its dots, since `claim-at.example.com` is a link without `https://`. No
sentence begins with a name, because a command could take it for an option.
"""

from __future__ import annotations

import math
import re

import msgspec

from nonsuch.extras.bitcoin.cli.node_access import NodeAwaited
from nonsuch.extras.bitcoin.difficulty import format_difficulty
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.template import format_reward, test_coins_note
from nonsuch.extras.bitcoin.web.picture import short_worker_name
from nonsuch.support.basics.word_lists import join_with_and
from nonsuch.support.text.formatting import format_count

HELD_SECONDS = 60.0

NAMED_MAX = 5
"""Workers that a sentence names; it counts the others."""

NAMES_MAX = 1000

_UNUSUAL = re.compile(r"[^\w =…-]")


class _Held(msgspec.Struct):
    """A sentence that is not sent yet. `{names}` in its text stands for the workers."""

    until: float
    text: str
    names: dict[str, None] = msgspec.field(default_factory=dict)

    def sentence(self) -> str:
        """The whole sentence."""
        names = list(self.names)
        if len(names) > NAMED_MAX:
            names[NAMED_MAX:] = [f"{format_count(len(names) - NAMED_MAX)} more"]
        return self.text.replace("{names}", join_with_and(names or [""]))


class Notices:
    """Makes sentences of a pool's facts. Those about blocks say if `chain` is one for tests."""

    def __init__(self) -> None:
        self.chain = "main"
        self._ready: list[str] = []
        self._held: dict[str, _Held] = {}
        self._is_node_lost = False

    def on_fact(self, fact: object, now: float) -> bool:
        """Take a fact. Returns whether it changes what `pop_due` returns, or when."""
        if isinstance(fact, _BlockFact):
            text, about = _block_sentence(fact), test_coins_note(self.chain)
            self._ready.append(f"{text} Note: {about}." if about else text)
            return True
        match fact:
            case facts.BestImproved(of_all=True):
                text = f"New best share: difficulty {format_difficulty(fact.difficulty)}, by"
                self._delay_notice("best", f"{text} {_sanitize_name(fact.worker)}.", now)
            case facts.WorkerSilent():
                text = "No more shares from {names}."
                self._note_worker(fact.worker, "silent", text, "back", now)
            case facts.WorkerReturned():
                self._note_worker(fact.worker, "back", "Shares again from {names}.", "silent", now)
            case _:
                return self._on_node_fact(fact, now)
        return True

    def _on_node_fact(self, fact: object, now: float) -> bool:
        match fact:
            case facts.NodeLost() | NodeAwaited():
                if not self._is_node_lost:
                    text = f"The Bitcoin node does not serve the pool: {fact.why.rstrip('.')}."
                    self._delay_notice("node", text, now)
            case facts.NodeReached():
                self._on_node_back()
            case facts.PortClosed():
                text = "The pool refuses miners until a Bitcoin node works."
                self._delay_notice("closed", text, now)
            case facts.PortOpened():
                self._held.pop("closed", None)
            case facts.NodeChanged():
                text = f"The pool uses the Bitcoin node at {fact.node} now: {fact.why.rstrip('.')}."
                self._delay_notice("changed", text, now)
            case facts.SpareFailed():
                text = f"The pool cannot use its other Bitcoin node: {fact.why.rstrip('.')}."
                self._delay_notice("spare", text, now)
            case _:
                return False
        return True

    def pop_due(self, now: float) -> list[str]:
        """The sentences to send now."""
        for key in [key for key, held in self._held.items() if held.until <= now]:
            self._ready.append(self._held.pop(key).sentence())
            self._is_node_lost = self._is_node_lost or key == "node"
        ready, self._ready = self._ready, []
        return ready

    def pop_final(self, now: float) -> list[str]:
        """The sentences to send when the pool stops.

        A best share is among them. A worker or a node may be silent only because all stop.
        """
        if best := self._held.get("best"):
            best.until = now
        return self.pop_due(now)

    @property
    def due_at(self) -> float:
        """When `pop_due` has the next sentence; infinite if no sentence waits."""
        if self._ready:
            return -math.inf
        return min((held.until for held in self._held.values()), default=math.inf)

    def _delay_notice(self, key: str, text: str, now: float) -> _Held:
        """Send this within a minute, instead of what is held with the same key."""
        held = self._held.setdefault(key, _Held(now + HELD_SECONDS, text))
        held.text = text
        return held

    def _note_worker(self, worker: str, key: str, text: str, opposite: str, now: float) -> None:
        """Add a worker to a sentence. If the opposite is still held back, leave out both."""
        name = _sanitize_name(worker)
        before = self._held.get(opposite)
        if before is not None and name in before.names:
            del before.names[name]
            if not before.names:
                del self._held[opposite]
            return
        names = self._delay_notice(key, text, now).names
        if len(names) < NAMES_MAX:
            names[name] = None

    def _on_node_back(self) -> None:
        if self._is_node_lost:
            self._ready.append("The Bitcoin node serves the pool again.")
        self._is_node_lost = False
        self._held.pop("node", None)


_BlockFact = facts.BlockFound | facts.Judged | facts.BlockMatured


def _block_sentence(fact: _BlockFact) -> str:
    block = f"Block {format_count(fact.height)}"
    worker = _sanitize_name(fact.worker)
    by = f"{block} of {worker}"
    match fact:
        case facts.BlockFound():
            worth = format_reward(fact.reward)
            return f"{block} found by {worker}! It pays {worth} to {fact.pays}."
        case facts.BlockWon():
            return f"{by} is accepted: it is in the best chain."
        case facts.BlockMatured():
            return f"{by} has 100 confirmations: its reward can be spent."
        case facts.BlockLost():
            return f"{by} is stale: {fact.why.rstrip('.')}."
        case facts.BlockRefused():
            return f"{by} was refused by the Bitcoin node: {fact.why.rstrip('.')}."
        case facts.BlockUnsent():
            return f"{by} still waits for the Bitcoin node: {fact.why.rstrip('.')}."


def _sanitize_name(worker: str) -> str:
    """A worker's name without the middle of its address, and without unusual characters."""
    return _UNUSUAL.sub("·", short_worker_name(worker))
