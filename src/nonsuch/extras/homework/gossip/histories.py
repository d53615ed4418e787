"""The events of a gossip history, and how a seed chooses them.

The miner's own blocks make its chain grow at an unknown speed, so events give lengths relative to
that chain. Each `LOOK` costs the miner a block. Therefore several branches come before it, and each
would be the longest for a miner with a certain mistake.
"""

from __future__ import annotations

import enum
from collections.abc import Sequence
from dataclasses import dataclass
from random import Random

from nonsuch.extras.homework.gossip.prepared_tree import BRANCHES
from nonsuch.support.text.formatting import plural

VALID, OTHER_GENESIS, FLAWED, FALSE_GENESIS = "ABCD", "E", "FGH", "H"

LEAD_LONG = 10
"""A miner that reads once a second does not overtake this lead, unless its target is too easy."""

TURNS_MAX = 5


class Arrival(enum.Enum):
    """How the new blocks of a branch come."""

    FORWARD = ""
    TWICE = " Its last blocks come twice."
    BACKWARD = " Its blocks come in reverse order."
    MIXED = " Its blocks come in a mixed order."
    GAP = " One of its blocks is lost."


class Plain(enum.StrEnum):
    """The events without parameters."""

    SENDER = "The blocks come from peer 2, whose JSON may have another order and no spaces."
    """One peer sends all events: a miner with a socket for each peer would mix two senders."""

    FALSE_START = f"A peer sends {FALSE_GENESIS}0, a genesis block without proof of work."
    """Only this block may come before the genesis block."""

    EXTENDS = "A peer mines branch X on a block of your miner, 2 blocks longer than the chain."

    LOOK = "The check waits for your miner's next block."
    """The events between two looks reach the miner at once."""


@dataclass(frozen=True)
class Grows:
    """A branch becomes `lead` blocks longer than the chain. The last `forged` ones have no work."""

    branch: str
    lead: int
    order: Arrival = Arrival.FORWARD
    forged: int = 0

    def __str__(self) -> str:
        base, first, flaw = BRANCHES[self.branch]
        origin = f"forks after {base}{first - 1}" if base else "begins at the genesis block"
        origin = origin if first else "has another genesis block"
        origin += "" if flaw is None else f"; {self.branch}{flaw} has no proof of work"
        blocks, word = plural(abs(self.lead), "block"), "longer" if self.lead > 0 else "shorter"
        length = f"{blocks} {word} than" if self.lead else "as long as"
        forged = f" It ends with {plural(self.forged, 'block')} without proof of work."
        return (
            f"A peer sends branch {self.branch} ({origin}), {length} the chain."
            f"{forged * bool(self.forged)}{self.order.value}"
        )


class Repeats(enum.Enum):
    """Blocks that the miner knows."""

    GENESIS = "the genesis block"
    OLD = "some earlier blocks"
    OWN = "your miner's first blocks"

    def __str__(self) -> str:
        return f"A peer repeats {self.value}."


type Event = Plain | Grows | Repeats


def draw(random: Random) -> list[Event]:
    """Rounds in which the chain may change, and then blocks come that must not change it."""
    changes: list[list[Event]] = []
    extends, names = random.random() < 0.5, random.sample(VALID, 2)
    if extends:
        changes.append([Plain.EXTENDS, Grows(random.choice(names), -1)])
    changes.append(_draw_overtaking(random, names, random.randint(LEAD_LONG, LEAD_LONG + 4)))
    changes.append([Grows(random.choice(names), 0)])
    random.shuffle(changes)
    decoys = [decoy for n in (6, 3) for decoy in random.sample(_draw_decoys(random, names), n)]
    early: list[Event] = [Plain.SENDER, Plain.FALSE_START, decoys.pop(), Grows(OTHER_GENESIS, 3)]
    events = [event for event in early if random.random() < 0.5]
    for change in (_draw_overtaking(random, names, random.randint(3, 12)), *changes):
        events += [*change, decoys.pop(0), decoys.pop(0), random.choice([*Repeats]), Plain.LOOK]
    return events


def _draw_overtaking(random: Random, pair: Sequence[str], lead: int) -> list[Event]:
    """Two branches overtake each other. A miner that misses a turn takes the last, shorter one."""
    names = random.sample(pair, 2)
    events: list[Event] = []
    for turn in range(random.randint(1, TURNS_MAX)):
        name, length = names[turn % 2], 2 if turn else lead
        if random.random() < 0.25:  # A miner that drops these orphans gets them again.
            events.append(Grows(name, length, random.choice((Arrival.BACKWARD, Arrival.MIXED))))
        order = random.choice((Arrival.FORWARD, Arrival.FORWARD, Arrival.FORWARD, Arrival.TWICE))
        events.append(Grows(name, length, order))
    return [*events, Grows(names[(turn + 1) % 2], -1)]


def _draw_decoys(random: Random, valid: Sequence[str]) -> list[Grows]:
    """Branches that the miner must not follow."""

    def longer(names: Sequence[str], *orders: Arrival, is_forged: bool = False) -> Grows:
        lead = random.randint(3, 6)
        forged = lead + random.randint(0, 2) if is_forged else 0
        return Grows(random.choice(names), lead, random.choice(orders), forged)

    in_order, late = (Arrival.FORWARD, Arrival.TWICE), (Arrival.BACKWARD, Arrival.MIXED)
    return [
        longer(FLAWED, *in_order),
        longer(FLAWED, Arrival.FORWARD, *late),
        longer(valid, *in_order, is_forged=True),
        longer(valid, *late, is_forged=True),
        longer(valid, Arrival.GAP),
        Grows(OTHER_GENESIS, random.choice((-3, -2))),
    ]
