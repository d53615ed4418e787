"""The best selfish strategy, and what it earns (Sapirshtein, Sompolinsky and Zohar 2016).

A strategy is optimal if it gains most when each block of the attacker earns 1 - p and each other
block costs p, where the `price` p is the part of the chain at which the best gain is 0.

A state of an attack is the attacker's lead and the length of the public branch. With a lead of two
blocks or more there is nothing to decide: the attacker publishes as many blocks as the others have,
and waits until its lead is one block. A formula covers that time, so the lead has no limit here.
The paper cuts both branches at a fixed length, and so its values for large shares are lower.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import count, islice
from operator import mul
from typing import NamedTuple

from nonsuch.errors import LocalError

LONGEST = 150
"""An attacker that is not ahead gives up if the public branch has this number of blocks. Without
the limit it would get less than 0.000001 more of the chain, with up to 47.5 % of the hash rate."""

NEGLIGIBLE = 1e-10
"""A smaller chance, or a smaller change of the gain, counts as 0."""

SWEEPS_MAX = 1_000
"""Up to 100 are needed, the most with gamma 1 and a share near one half."""

STEPS_MAX = 50
"""Steps of the secant method; six are usual."""


class Decision(NamedTuple):
    """What the attacker does at one length of the public branch.

    It gives up if it is more than `trail` blocks behind. With a lead of one block it publishes all,
    unless it `hides`. `hides_in_race` is the same if it can divide the honest miners: it has
    published a branch of the public length just after the others found their last block.
    """

    trail: int
    hides: bool
    hides_in_race: bool


class Policy(NamedTuple):
    """The attacker's part of the chain, and its decisions by the length of the public branch."""

    revenue: float
    decisions: Sequence[Decision]

    def at(self, public: int) -> Decision:
        """The decision if the public branch has this number of blocks."""
        is_known = public < len(self.decisions)
        return self.decisions[public] if is_known else Decision(0, hides=False, hides_in_race=False)


@lru_cache(maxsize=16)
def best_policy(share: float, gamma: float) -> Policy:
    """The strategy with the largest part of the chain."""
    if not 0 < share < 0.5:
        raise LocalError(
            f"the attacker has {share:g} of the hash rate, but needs more than 0 and less than 0.5"
        )
    if not 0 <= gamma <= 1:
        raise LocalError(f"gamma is {gamma}, but it must be from 0 to 1")
    attack = _Attack(share, gamma)
    before, after = share, share / (1 - share)
    gain_before, gain_after = attack.gain(before), attack.gain(after)
    for _ in range(STEPS_MAX):
        if abs(gain_after) < 10 * NEGLIGIBLE or gain_after == gain_before:
            break
        step = gain_after * (after - before) / (gain_after - gain_before)
        before, gain_before = after, gain_after
        after -= step
        gain_after = attack.gain(after)
    return Policy(after, tuple(reversed(attack.decisions)))


def lead_lengths(share: float) -> Iterator[float]:
    """The chances that the others find 1, 2, 3, … blocks until a lead of two blocks is one.

    Catalan's numbers count the orders in which both sides can find their blocks.
    """
    chance = 1 - share
    for blocks in count(1):
        yield chance
        chance *= share * (1 - share) * (4 * blocks - 2) / (blocks + 1)


class _Gains(NamedTuple):
    """The best gains of an attack just after an honest block, at one length of the public branch.

    `behind` has them by the number of blocks that the attacker lacks, from 0 on. Beyond its end the
    attacker gives up, and has `lost`.
    """

    behind: Sequence[float]
    lost: float

    def at(self, behind: int) -> float:
        """The gain of an attacker that lacks this number of blocks."""
        return self.behind[behind] if behind < len(self.behind) else self.lost


class _Attack:
    """Value iteration over all states in which the attacker has something to decide.

    If the attacker wins a race, it is paid for its published blocks, and the public branch has one
    block again. So each sweep needs the values of short branches from the sweep before.
    """

    def __init__(self, share: float, gamma: float) -> None:
        self._share = share
        self._gamma = gamma
        self._lead = _LongLead(share, gamma)
        self._first = _Gains((), 0.0)
        self._extras: list[float] = []
        """What waiting gains more than publishing, in a race with a lead of one block. The list
        begins at the length of the public branch after the present one, and lacks the last 0s."""
        self._resets = 0.0, 0.0
        self.decisions: list[Decision] = []
        """Those of the last sweep, the longest public branch first."""

    def gain(self, price: float) -> float:
        """The best gain of one attack, from the moment at which all miners have the same tip."""
        gain = math.inf
        for _ in range(SWEEPS_MAX):
            before, gain = gain, self._sweep_all_states(price)
            if abs(gain - before) < NEGLIGIBLE:
                break
        return gain

    def _sweep_all_states(self, price: float) -> float:
        self._resets = self._lead.after_resets(self._extras)
        self._extras, self.decisions = [], []
        values = _Gains((), -LONGEST * price)
        for public in range(LONGEST - 1, 0, -1):
            values = self._best_gains_at_length(public, values, price)
        self._first = values
        # Without a public branch, the attacker can hide its first block, but there is no race.
        publishes, waits = 1 - price, self._gains_of_waiting(0, values, price)[0]
        self.decisions.append(Decision(0, waits > publishes, hides_in_race=False))
        return self._share * max(publishes, waits) + (1 - self._share) * values.at(1)

    def _best_gains_at_length(self, public: int, longer: _Gains, price: float) -> _Gains:
        """The values at one length of the public branch, from those at the next length."""
        share, honest = self._share, 1 - self._share
        publishes, lost = (public + 1) * (1 - price), -public * price
        waits, races = self._gains_of_waiting(public, longer, price)
        if races > publishes or self._extras:
            self._extras.insert(0, max(0.0, races - publishes))
        raced = self._race_gain(public, 1, longer, price)
        behind = [share * max(publishes, races) + honest * raced]
        gain = share * max(publishes, waits) + honest * longer.at(1)  # It has caught up: no race.
        while len(behind) <= public:
            gain = share * gain + honest * longer.at(len(behind) + 1)
            if gain <= lost:
                break
            behind.append(gain)
        self.decisions.append(Decision(len(behind) - 1, waits > publishes, races > publishes))
        return _Gains(behind, lost)

    def _gains_of_waiting(self, public: int, longer: _Gains, price: float) -> tuple[float, float]:
        """The gains of waiting with a lead of one block: without a race, and with one."""
        share, honest = self._share, 1 - self._share
        publishes = (public + self._lead.honest_blocks + 1) * (1 - price)
        no_reset = self._lead.without_reset(self._extras)
        waits = publishes + no_reset + self._resets[0]
        races = publishes + (1 - self._gamma) * no_reset + self._resets[1]
        return (
            share * waits + honest * longer.at(0),
            share * races + honest * self._race_gain(public, 0, longer, price),
        )

    def _race_gain(self, public: int, behind: int, longer: _Gains, price: float) -> float:
        """The gain if an honest block ends a race, after which the attacker is `behind`."""
        won = public * (1 - price) + self._first.at(behind)
        return self._gamma * won + (1 - self._gamma) * longer.at(behind)


class _LongLead:
    """The time from a lead of two blocks until the lead is one block.

    Each honest block in it ends a race, which the attacker wins with the chance `gamma`: then the
    public branch is reset to one block.
    """

    def __init__(self, share: float, gamma: float) -> None:
        honest = 1 - share
        self.honest_blocks = honest / (honest - share)
        self._no_reset_chances: list[float] = []
        self._resets: tuple[list[float], list[float]] = [], []
        at_least, no_reset = 1.0, 1.0
        for exactly in islice(lead_lengths(share), LONGEST):
            if at_least * no_reset < NEGLIGIBLE:
                break
            self._no_reset_chances.append(exactly * no_reset)
            self._resets[0].append(gamma * no_reset * (at_least - exactly))
            self._resets[1].append(gamma * no_reset * at_least)
            at_least -= exactly
            no_reset *= 1 - gamma

    def without_reset(self, extras: Iterable[float]) -> float:
        """The expected extra from cases in which no honest block after the first is a reset."""
        return math.fsum(map(mul, self._no_reset_chances, extras))

    def after_resets(self, extras: Sequence[float]) -> tuple[float, float]:
        """The same from cases with a reset: if the time begins without a race, and with one."""
        without, in_race = (math.fsum(map(mul, chances, extras)) for chances in self._resets)
        return without, in_race
