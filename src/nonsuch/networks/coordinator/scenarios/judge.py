"""What must hold for a coordinator. The judge reads the bytes on its connections and its disk.

* The chain on disk is valid, and each block is an answer with honest work.
* A block that was reported, or that a header has named as its parent, stays at its height.
* After a restart, two agents get different headers for the last block on disk.
* A header is not sent again later, or agents would repeat their work.
* With `--rounds`, a round has at most one block.
* No honest agent is charged with an error.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Container

from nonsuch.networks.coordinator import facts
from nonsuch.networks.coordinator.header import HEADER_BYTES, ROOT, VERSION, Header
from nonsuch.networks.coordinator.scenarios.cheats import HONEST_WORK, WRONG_TIME
from nonsuch.networks.coordinator.settings import CoordinatorSettings
from nonsuch.node import Connected, Send
from nonsuch.scenarios.base import BaseStory, Broken
from nonsuch.scenarios.cores import ASKER, NodeCopy
from nonsuch.scenarios.faults import FaultScenario
from nonsuch.work.target import Target

COORDINATOR = "coordinator"

MEDIAN_BLOCKS = 11
"""Defined here again, since this check must not depend on the code that it checks."""

TARGET_ERROR_MAX = 0.001
"""The retarget rules round to compact bits, and ASERT has a polynomial for its power."""


def check_chain(headers: list[bytes], limit: Target) -> list[str]:
    """The ids of a chain's blocks, in hexadecimal. Raises `Broken` if the chain is invalid.

    This reads the 108 bytes of each header, and uses none of the coordinator's code. No target may
    be easier than `limit`.
    """
    parent, ids, past = ROOT, list[str](), list[int]()
    for height, data in enumerate(headers):
        digest = hashlib.sha256(hashlib.sha256(data).digest()).digest()
        timestamp = int.from_bytes(data[68:72], "little")
        middle = sorted(past[-MEDIAN_BLOCKS:])
        holds = {
            "size": len(data) == HEADER_BYTES,
            "version": int.from_bytes(data[:4], "little", signed=True) == VERSION,
            "parent": data[4:36] == parent,
            "work": digest <= data[72:104],
            "target": data[72:104] <= limit.value.to_bytes(32, "big"),
            "time": not middle or timestamp >= middle[len(middle) // 2],
        }
        for rule, is_met in holds.items():
            if not is_met:
                raise Broken(f"the block at height {height} breaks a rule: {rule}")
        parent = digest
        ids.append(digest.hex())
        past.append(timestamp)
    return ids


def _due_target(settings: CoordinatorSettings, chain: list[Header]) -> float:
    """The target of the block after this chain, before the limit."""
    height, spacing, period = len(chain), settings.spacing_seconds, settings.period_blocks
    if not chain or settings.retarget == "none":
        return settings.target.value
    if settings.retarget == "aserti":
        late_seconds = chain[-1].timestamp - chain[0].timestamp - spacing * (height - 1)
        return settings.target.value * math.exp2(min(late_seconds / settings.half_life_seconds, 0))
    if height % period:
        return chain[-1].target.value
    factor = (chain[-1].timestamp - chain[-period].timestamp) / (period * spacing)
    return chain[-1].target.value * min(max(factor, 1 / 4), 4)


class CoordinatorJudge:
    """The judge of one run. `parents` has the blocks that the headers for agents have named."""

    def __init__[S: BaseStory](self, run: FaultScenario[S], settings: CoordinatorSettings) -> None:
        self._run, self._world, self._settings = run, run.world, settings
        self.parents = run.promises[COORDINATOR]
        self._issued_at: dict[Header, float] = {}
        self._forgeries: dict[Header, str] = {}

    def on_send(self, name: str, message: object) -> None:
        """Note a header of the coordinator, or the answer of a cheat."""
        run, now = self._run, self._world.seconds
        if isinstance(message, Header) and name == COORDINATOR:
            seconds = now - self._issued_at.setdefault(message, now)
            if seconds > self._settings.block_seconds / 2:
                raise Broken(f"the same header comes again after {seconds:.1f} s: {message}")
            if message.parent != ROOT:
                self.parents.setdefault(message.parent.hex(), now)
        elif isinstance(message, Header) and name in run.cheats and name not in HONEST_WORK:
            self._forgeries[message] = name

    def check_disk(self) -> None:
        """The chain on disk is valid, has lost no block, and a restart continues it."""
        chain = [
            record for record in self._world.records(COORDINATOR) if isinstance(record, Header)
        ]
        ids = check_chain([header.data for header in chain], self._settings.target)
        for height, header in enumerate(chain):
            self._check_block(header, chain[:height])
        for _, fact in self._run.facts_of(facts.BlockAccepted):
            if ids[fact.height : fact.height + 1] != [fact.block]:
                raise Broken(f"the block at height {fact.height} was reported, but is not on disk")
        if lost := sorted(self.parents.keys() - ids):
            raise Broken(f"agents have mined on the block {lost[0]}, which is not on disk")
        self._check_rounds(len(ids))
        self._check_copy(ids[-1] if ids else ROOT.hex())

    def _check_block(self, header: Header, before: list[Header]) -> None:
        due = min(_due_target(self._settings, before), self._settings.target.value)
        if not math.isclose(header.target.value, due, rel_tol=TARGET_ERROR_MAX):
            raise Broken(f"the block at height {len(before)} breaks a rule: retargeting")
        cheat = self._forgeries.get(header)
        # If the coordinator's clock has jumped, a wrong time may have been the right one.
        if cheat and not (cheat in WRONG_TIME and self._run.ahead_seconds):
            raise Broken(f"a block of {cheat} was accepted")

    def _check_rounds(self, blocks: int) -> None:
        """Each start begins a round. A machine's timers may be a little too fast."""
        starts = 1 + self._run.count_facts(facts.Restored)
        rounds = starts + math.ceil(1.02 * self._world.seconds / self._settings.block_seconds)
        if self._settings.rounds and blocks > rounds:
            raise Broken(f"{blocks} blocks in at most {rounds} rounds")

    def _check_copy(self, tip: str) -> None:
        copy = NodeCopy(self._world, COORDINATOR)
        copy.handle(Connected(ASKER + 1, "another agent"))
        sent = {effect.message for effect in copy.effects if isinstance(effect, Send)}
        parents = [header.parent.hex() for header in sent if isinstance(header, Header)]
        if parents != [tip, tip]:
            raise Broken(f"a restart must give two different headers on {tip}, not on {parents}")

    def check_unpunished(self, agents: Container[str]) -> None:
        """These honest agents are only disconnected if there is no room for them."""
        facts_of = self._run.facts_of
        refused = ((fact.agent, fact.reason) for _, fact in facts_of(facts.AnswerRefused))
        dropped = ((fact.agent, fact.reason) for _, fact in facts_of(facts.AgentDropped))
        for agent, reason in (*refused, *dropped):
            if agent in agents and not reason.startswith("agent limit reached"):
                raise Broken(f"{agent} is honest, and was charged: {reason}")
