"""What agents do in a history for a coordinator. Each `Waits` ends a round."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from random import Random

from nonsuch.networks.coordinator.header import HEADER_BYTES, NONCE_BYTES

OPENING_ROUNDS = 3
"""The rounds that the task's coordinator plays in a minute. They contain each kind of event."""

ROUNDS = 10
AGENTS_MAX = 8

STARTS = (0, 0x0A0D_0000, 0x2000_0000, 0xF000_0000)
"""First nonces of searches. As bytes, they end with zeros, a newline, a blank and a sign bit."""


class Lie(StrEnum):
    """An answer that must not become a block."""

    ABOVE = "a header whose hash is just above the target"
    EASIER = "a header with a slightly easier target of its own"
    EASIEST = "a header with the easiest target, all ff"
    UNSOLVED = "the header as it came, without a search"
    ZEROS = f"{HEADER_BYTES} zero bytes"
    HASHED_ONCE = "a header that is valid only with one SHA-256"
    REVERSED = "a header that is valid only as little-endian"
    # These have enough work. The task's own coordinator accepts them, so they give only advice.
    FOREIGN = "a solution for an unknown previous hash"
    LATE = "a late solution for an earlier header"
    REPEATED = "an earlier solution once more"


class Departure(StrEnum):
    """How an agent leaves."""

    CLOSES = "closes its connection"
    CRASHES = "crashes, which resets its connection"
    MIDWAY = "leaves in the middle of an answer"


@dataclass(frozen=True)
class Joins:
    """An agent connects."""

    agent: int

    def __str__(self) -> str:
        return f"Agent {self.agent} joins."


@dataclass(frozen=True)
class Leaves:
    """An agent disconnects."""

    agent: int
    way: Departure

    def __str__(self) -> str:
        return f"Agent {self.agent} {self.way}."


@dataclass(frozen=True)
class Lies:
    """An agent sends an invalid answer. The coordinator may then disconnect it."""

    agent: int
    lie: Lie

    def __str__(self) -> str:
        return f"Agent {self.agent} sends {self.lie}."


@dataclass(frozen=True)
class Solves:
    """An agent sends a solution, in one write with the answer `after`, or in pieces at `cuts`.

    A `rival` sends another one at the same time. `is_narrow` says whether the hash is in the upper
    half of the valid ones.
    """

    agent: int
    rival: int | None = None
    cuts: tuple[int, ...] = ()
    after: Lie | None = None
    is_narrow: bool = False
    start: int = 0

    def __str__(self) -> str:
        both = f"Agents {self.agent} and {self.rival} each send"
        words = [both if self.rival else f"Agent {self.agent} sends"]
        words.append(f"{self.after}, and at once a solution" if self.after else "a solution")
        details = ["a hash just below the target"] * self.is_narrow
        details += [f"a nonce from {self.start:#010x} on"] * bool(self.start)
        words += [f"with {' and '.join(details)}"] * bool(details)
        pieces = f", in {len(self.cuts) + 1} pieces" * bool(self.cuts)
        return f"{' '.join(words)}{pieces}."


@dataclass(frozen=True)
class Waits:
    """The end of a round."""

    def __str__(self) -> str:
        return "The agents wait for the next header."


Event = Joins | Leaves | Lies | Solves | Waits


def draw(random: Random) -> list[Event]:
    """The opening, and then rounds in which anything may happen."""
    events = list(_draw_first_rounds(random))
    for _ in range(ROUNDS - OPENING_ROUNDS):
        events += _draw_round(random, events)
    return events


def _draw_split_offsets(random: Random) -> tuple[int, ...]:
    offsets = (1, 4, 36, 80, HEADER_BYTES - NONCE_BYTES, HEADER_BYTES - 1)
    return tuple(sorted(random.sample(offsets, 2)))


def _draw_first_rounds(random: Random) -> Iterator[Event]:
    """Only one solution counts in a round, so each comes with several difficulties."""
    winner, easier = random.choice((4, 5)), random.sample((Lie.EASIER, Lie.EASIEST), 2)
    yield from map(Joins, range(1, 7))
    yield Waits()
    yield from (Leaves(1, Departure.CRASHES), Leaves(3, Departure.MIDWAY), Joins(7), Joins(8))
    # A coordinator may keep its first answer of a round, or its last: lies come before and after.
    yield from (Lies(9 - winner, easier[0]), Lies(7, Lie.ABOVE))
    yield from (Solves(winner, cuts=_draw_split_offsets(random)), Waits())
    yield from (Joins(9), Joins(10), Lies(7, Lie.ZEROS), Lies(9, Lie.LATE), Lies(10, Lie.FOREIGN))
    yield from (Lies(9, easier[1]), Lies(10, Lie.UNSOLVED), Lies(winner, Lie.ABOVE), Waits())
    last = Solves(winner, after=Lie.LATE, is_narrow=True, start=STARTS[-1])
    yield from (Leaves(6, Departure.CLOSES), last, Lies(7, Lie.ABOVE), Waits())


def _draw_round(random: Random, earlier: Sequence[Event]) -> Iterator[Event]:
    joined = [event.agent for event in earlier if isinstance(event, Joins)]
    left = {event.agent for event in earlier if isinstance(event, Leaves)}
    agents = [agent for agent in joined if agent not in left]
    count = random.choice((0, 1, 1, 2, 3, len(agents)))
    for agent in random.sample(agents, min(count, len(agents))):
        agents.remove(agent)
        yield Leaves(agent, random.choice(list(Departure)))
    for agent in range(len(joined) + 1, len(joined) + random.randint(2, 4)):
        if len(agents) < AGENTS_MAX:
            agents.append(agent)
            yield Joins(agent)
    lies = [lie for lie in Lie if lie not in (Lie.HASHED_ONCE, Lie.REVERSED)]
    answers: list[Event] = [
        Lies(random.choice(agents), random.choice(lies)) for _ in range(random.randint(0, 2))
    ]
    if not answers or random.random() < 0.85:
        agent, rival = random.choices(agents, k=2)
        solves = Solves(
            agent,
            rival=rival if rival != agent and random.random() < 0.3 else None,
            cuts=random.choice(((), _draw_split_offsets(random), _draw_split_offsets(random)[:1])),
            after=random.choice((None, None, None, Lie.LATE, Lie.ABOVE)),
            is_narrow=random.random() < 0.5,
            start=random.choice(STARTS),
        )
        answers.insert(random.randint(0, len(answers)), solves)
    yield from answers
    yield Waits()


def drop_impossible(events: Sequence[Event]) -> list[Event]:
    """Only connected agents act, a round has one `Solves`, and nothing is late before a block."""
    allowed: list[Event] = []
    agents: set[int | None] = {None}
    has_block = is_solved = False
    for event in events:
        match event:
            case Joins(agent):
                agents.add(agent)
            case Waits():
                has_block, is_solved = has_block or is_solved, False
            case Leaves(agent) if agent in agents:
                agents.remove(agent)
            case Lies(agent, lie) if agent in agents and (has_block or lie not in _NEED_A_BLOCK):
                pass
            case Solves(agent, rival, after=lie) if (
                {agent, rival} <= agents
                and not is_solved
                and (has_block or lie not in _NEED_A_BLOCK)
            ):
                is_solved = True
            case _:
                continue
        allowed.append(event)
    return allowed


_NEED_A_BLOCK = (Lie.LATE, Lie.REPEATED)


def first_rounds(events: Sequence[Event], count: int) -> Sequence[Event]:
    """The events of `count` rounds. The wait for the first header is no round."""
    ends = [at + 1 for at, event in enumerate(events) if isinstance(event, Waits)]
    return events[: ends[count]] if count < len(ends) else events
