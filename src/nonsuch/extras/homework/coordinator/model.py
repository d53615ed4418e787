"""The task's rule for a coordinator: each valid answer extends its chain, and no other does."""

from __future__ import annotations

import itertools
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace

from nonsuch.checking import CannotTell, Wrong
from nonsuch.extras.homework.coordinator.coordinator_histories import Lie
from nonsuch.networks.coordinator.header import ROOT, STOCK_TARGET, VERSION, Header, HeaderBlock
from nonsuch.work.miner_mistakes import Mistake, mistake_in_hash

DAY_SECONDS = 86_400

CLOCK_SECONDS = 2
"""A header's time is rounded, and may be read just before the answer is."""

GAP_SECONDS_MIN = 0.25
"""With less time between its headers, a coordinator may send only the newest to an agent."""

MISTAKEN = {
    Lie.HASHED_ONCE: "SHA-256 is applied once. The task applies it twice.",
    Lie.REVERSED: "the hash is read little-endian. The task reads it big-endian.",
}

_UNSOLVED = Mistake(
    "the header is hashed with the nonce that you have sent", "Hash the agent's solved header."
)


@dataclass(frozen=True)
class SentAnswer:
    """What an agent has sent for the header `issued`, at the Unix time `sent_at`."""

    header: Header
    issued: Header
    lie: Lie | None
    sent_at: float

    @property
    def has_work(self) -> bool:
        """Whether its hash meets the coordinator's target."""
        return self.issued.target.admits(HeaderBlock(self.header).rank)

    def mistake_in(self, name: bytes) -> Mistake | None:
        """The usual mistake that gives it this hash."""
        attempt = replace(self.header.attempt, others={_UNSOLVED: self.issued.data})
        return mistake_in_hash(attempt, name.__eq__)

    def __str__(self) -> str:
        return f"{self.header}; its hash is {HeaderBlock(self.header).id.hex()}"


class ChainModel:
    """The hashes that a header may name: the `tip`, and the answers with work that wait.

    The task does not say which of two answers wins, and its own coordinator ignores their parents.
    So a block with a wrong parent is only noted, as `unlinked`.
    """

    def __init__(self, first: Header) -> None:
        self.first = first
        self.tip = first.parent
        self.unlinked: Wrong | None = None
        self._old = {ROOT, self.tip}
        self._answers: dict[bytes, SentAnswer] = {}
        self._waiting: set[bytes] = set()

    def add(self, answer: SentAnswer) -> None:
        """An agent sends this answer."""
        name = HeaderBlock(answer.header).id
        self._answers.setdefault(name, answer)
        if answer.has_work:
            self._waiting.add(name)

    def check(self, header: Header) -> None:
        """Raise a finding unless the header names a hash that it may."""
        name, answer = header.parent, self._answers.get(header.parent)
        if name != self.tip and name not in self._waiting:
            raise self._explain_wrong_parent(header)
        if answer and answer.lie in (Lie.FOREIGN, Lie.LATE):
            text = f"Your coordinator builds on {answer.lie}."
            text += " Accept only answers that name your latest block."
            self.unlinked = Wrong(text, sent=str(answer), came=str(header))

    def is_behind(self, header: Header) -> bool:
        """Whether the header names an earlier tip."""
        return header.parent != self.tip and header.parent in self._old

    def settle(self, tip: bytes) -> None:
        """A round has ended with this tip."""
        if tip != self.tip:
            self._waiting.discard(tip)
        self.tip = tip
        self._old.add(tip)

    def check_round(self, headers: Sequence[Header]) -> None:
        """Raise `Wrong` unless the other fields are right too. Each agent has one of `headers`."""
        header, answer = headers[0], self._answers.get(headers[0].parent)
        if header.version != self.first.version:
            text = f"Your version changes from {self.first.version} to {header.version}."
        elif header.nonce and headers.count(header) == len(headers) > 1:
            text = f"All agents get the nonce {header.nonce}. The task sets it to 0 in each header."
        elif answer and not -CLOCK_SECONDS <= header.timestamp - answer.sent_at < DAY_SECONDS:
            text = (
                f"Your header has the time {header.timestamp}, but the block before it came at"
                f" {answer.sent_at:.0f}. The task writes the current time into each header."
            )
        else:
            return
        raise Wrong(text, sent="", came=str(header))

    def _explain_wrong_parent(self, header: Header) -> Wrong | CannotTell:
        name, came = header.parent, str(header)
        if self.is_behind(header):
            text = "Your coordinator goes back to an earlier hash. Keep the latest block."
            return Wrong(text, came=came)
        for block_id, answer in reversed(self._answers.items()):
            mistake = answer.mistake_in(name)
            if mistake and answer.has_work:
                text = f"Your next header names the solution's hash only {mistake}"
                return Wrong(text, sent=str(answer), came=came)
            if mistake or block_id == name:
                return Wrong(_accepted_lie_text(answer.lie), sent=str(answer), came=came)
        if self.first.target.admits(int.from_bytes(name)):
            text = "Another agent has found the block. Start your coordinator without agents."
            return CannotTell(text, came=came)
        text = "Your header names a previous hash that no solution has. Use the solution's hash."
        return Wrong(text, came=came)


def _accepted_lie_text(lie: Lie | None) -> str:
    if lie in MISTAKEN:
        return f"Your coordinator accepts a header that is valid only if {MISTAKEN[lie]}"
    if lie in (Lie.EASIER, Lie.EASIEST):
        return (
            "Your coordinator builds on a header that meets only a target which the agent has"
            " chosen. Compare the hash with your own target, not with the one in the answer."
        )
    return (
        "Your coordinator builds on a header whose hash is above the target. Hash each answer, and"
        " compare the whole hash with the target."
    )


def misses_a_header(times: Sequence[float], others: Sequence[float]) -> bool:
    """Whether an agent with headers at these `times` lacks one that a silent other agent has got.

    Each agent may have a timer of its own, so only a gap of nearly two periods is evidence.
    """
    return any(
        min(middle - before, after - middle) >= GAP_SECONDS_MIN
        and start <= before + (middle - before) / 4
        and end >= after - (after - middle) / 4
        for start, end in itertools.pairwise(times)
        for before, middle, after in zip(others, others[1:], others[2:], strict=False)
    )


def check_fields(header: Header) -> None:
    """Raise `Wrong` if agents would misread a field."""

    def is_now(timestamp: int) -> bool:
        return abs(timestamp - time.time()) < DAY_SECONDS

    def swapped(number: int) -> int:
        return int.from_bytes(number.to_bytes(4, "little"), "big")

    if header.version == swapped(VERSION):
        text = "Your version is written big-endian. The task writes all numbers little-endian."
    elif is_now(swapped(header.timestamp)) and not is_now(header.timestamp):
        text = "Your time is written big-endian. The task writes it little-endian."
    elif not any(header.threshold) or header.target.work == 1:
        text = (
            f"Your target is {header.threshold.hex()}, so that nearly all hashes or none meet it."
            f" The task writes it big-endian, after the time: {STOCK_TARGET}."
        )
    else:
        return
    raise Wrong(text, came=str(header))
