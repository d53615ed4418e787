"""What theory says of proof of work: formulas to hold measurements against.

A `share` is a part of the hash rate, from 0 to 1. Each function names its source. Where a formula
holds only in a range, the experiments say so in their theory column.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import lru_cache
from itertools import accumulate, count, takewhile

from nonsuch.study.optimal_strategy import best_policy, lead_lengths
from nonsuch.support.basics.plain_numbers import takes_numbers

NEGLIGIBLE = 1e-30
"""A sum of chances ends at this one."""

# Stale blocks.


@takes_numbers
def stale(miners: float, delay: float) -> float:
    """The part of all blocks that is not in the chain, for equal miners that are all linked.

    `delay` is the time of a block to every other miner, in block intervals. The result is exact for
    two miners and for infinitely many. Otherwise it is exact to the third power of `delay`, and
    simulations of 60 million blocks differ by at most 0.0001 up to a delay of 2.
    """
    share = 1 / miners
    damping = (1 + delay) ** 2 * (1 + share * delay * (1.5 + 0.35 * delay))
    return (1 - share) * (delay / (1 + delay) - share * (1 - 2 * share) * delay**3 / 6 / damping)


@takes_numbers
def lost(share: float, squares: float, delay: float) -> float:
    """The part of a miner's own blocks that is stale.

    Blocks need `delay` intervals to the other miners, and `squares` is the sum of all squared
    shares. This is the first order in `delay`: two blocks that are found within the delay compete,
    and a miner continues its own block.
    """
    return delay * ((1 - share) ** 2 + squares - share**2)


@takes_numbers
def paid(share: float, squares: float, delay: float) -> float:
    """A miner's part of the chain, divided by its share, with the conditions of `lost`."""
    return (1 - lost(share, squares, delay)) / (1 - delay * (1 - squares))


# Selfish mining.


@takes_numbers
def selfish(share: float, gamma: float) -> float:
    """A selfish miner's part of the chain (Eyal and Sirer 2014, equation 8).

    `gamma` is the part of the honest hash rate that mines on the selfish miner's block if it has
    published it in answer to another one of the same height.
    """
    honest = 1 - share
    gain = share * honest**2 * (4 * share + gamma * (1 - 2 * share)) - share**3
    return gain / (1 - share * (1 + (2 - share) * share))


@takes_numbers
def selfish_growth(share: float) -> float:
    """Blocks that the chain gains for each block found, if one miner is selfish.

    It is the sum of both revenues in Eyal and Sirer 2014, section 4.3. `gamma` cancels out: it
    decides who loses a race, but one block is lost in each.
    """
    return (1 - share * (1 + (2 - share) * share)) / (1 - 4 * share**2 + 2 * share**3)


@takes_numbers
def selfish_threshold(gamma: float) -> float:
    """The share above which selfish mining pays (Eyal and Sirer 2014, equation 9)."""
    return (1 - gamma) / (3 - 2 * gamma)


@takes_numbers
def reorganisations(share: float, gamma: float, depth: int, miners: float) -> float:
    """Reorganisations of `depth` blocks or more for each block found, if one miner is selfish.

    A node hears honest blocks first. Of `miners` equal honest miners, the part `gamma` hears the
    attacker first, but each continues its own block. The result follows from the state machine of
    Eyal and Sirer 2014: an honest branch is given up when an honest miner continues the attacker's
    branch, and when the attacker publishes all because its lead has fallen to one block.
    """
    honest, wins = 1 - share, gamma * (1 - 1 / miners)
    stays = 1.0  # That a branch gets `depth` blocks if its first finder hears the attacker first.
    for blocks in range(1, depth):
        stays = stays / miners + (1 - gamma) ** blocks
    lengths = list(takewhile(lambda chance: chance > NEGLIGIBLE, lead_lengths(share)))[depth - 1 :]
    first = (gamma * stays + (1 - gamma) ** depth) * math.fsum(lengths)
    later = wins * stays * math.fsum(more * chance for more, chance in enumerate(lengths))
    races = share * honest * (share + honest * wins) if depth == 1 else 0.0
    all_blocks = honest + 3 * share * honest + share**2 * (1 + 2 * honest / (honest - share))
    return (races + share**2 * (first + later)) / all_blocks


@lru_cache(maxsize=1_000)
@takes_numbers
def optimal(share: float, gamma: float) -> float:
    """The largest part of the chain that any strategy can get (Sapirshtein and others 2016)."""
    return best_policy(share, gamma).revenue


# Double spends.


@takes_numbers
def double_spend(share: float, confirmations: int) -> float:
    """The chance that a payment is replaced after `confirmations` blocks (Rosenfeld 2014).

    The attacker finds one block in secret before it pays, and wins if its branch gets longer. With
    an eclipsed victim, `share` is that of both: the victim's blocks help the attacker.
    """
    if share >= 0.5:
        return 1.0
    honest, total = 1 - share, 0.0
    won, lost = honest**confirmations, share**confirmations
    for own in range(confirmations + 1):
        total += won - lost
        ways = (own + confirmations) / (own + 1)
        won, lost = won * ways * share, lost * ways * honest
    return max(0.0, 1 - total)


@takes_numbers
def double_spend_within(share: float, confirmations: int, horizon: int) -> float:
    """The same chance if the attacker gives up when the honest branch has `horizon` blocks.

    The number of blocks that it finds during the confirmations has a negative binomial
    distribution. If they are fewer than the confirmations, it must still gain the difference.
    """
    chance, fails = (1 - share) ** confirmations, []
    for own in range(confirmations):
        gains = _chance_to_catch_up(share, confirmations - own, horizon - confirmations)
        fails.append(chance * (1 - gains))
        chance *= share * (own + confirmations) / (own + 1)
    return max(0.0, 1 - math.fsum(fails))


def _chance_to_catch_up(share: float, gap: int, blocks: int) -> float:
    """The chance to gain `gap` blocks on the others before these have found `blocks`.

    By the ballot theorem, gap / n * comb(n, k) orders of n = gap + 2k blocks gain it with the last.
    """
    chance, total = share**gap, 0.0
    for theirs in range(blocks):
        total += chance
        both = gap + 2 * theirs
        chance *= share * (1 - share) * both * (both + 1) / ((theirs + 1) * (gap + theirs + 1))
    return total


@takes_numbers
def nakamoto(share: float, confirmations: int) -> float:
    """The approximation of this chance in Bitcoin's paper (Nakamoto 2008, section 11).

    It takes the time of the honest blocks as fixed, and so it is too low.
    """
    if share >= 0.5:
        return 1.0
    ahead = share / (1 - share)
    counts = poisson(confirmations * ahead)[: confirmations + 1]
    fails = (chance * (1 - ahead ** (confirmations - own)) for own, chance in enumerate(counts))
    return max(0.0, 1 - math.fsum(fails))


@takes_numbers
def confirmations_for(chance: Callable[[float, int], float], share: float, risk: float) -> int:
    """The least number of confirmations at which `chance` is below `risk`; `share` is below 0.5."""
    return next(blocks for blocks in count(1) if chance(share, blocks) < risk)


# Counts of blocks.


@takes_numbers
def poisson(mean: float) -> list[float]:
    """The chances of 0, 1, 2, … blocks in a time in which `mean` are expected.

    The list ends where less than 1e-15 is left.
    """
    if mean <= 0:
        return [1.0]
    end = int(mean + 12 * math.sqrt(mean) + 30)
    log = math.log(mean)
    return [math.exp(blocks * log - mean - math.lgamma(blocks + 1)) for blocks in range(end)]


@takes_numbers
def both_find(one: float, other: float) -> float:
    """The expected smaller one of two counts of blocks, where `one` and `other` are expected.

    This is the number of blocks that are lost if two parts of a network reconnect.
    """
    return math.fsum(a * b for a, b in zip(_poisson_tail(one), _poisson_tail(other), strict=False))


@takes_numbers
def chance_longer(one: float, other: float) -> float:
    """The chance that the first part finds more blocks than the other."""
    return math.fsum(a * b for a, b in zip(_poisson_tail(one), poisson(other), strict=False))


def _poisson_tail(mean: float) -> list[float]:
    """The chances of at least 1, 2, 3, … blocks."""
    return list(accumulate(reversed(poisson(mean)[1:])))[::-1]


# Propagation.


@takes_numbers
def spread(nodes: int, reached: int) -> float:
    """How long a block needs to `reached` other nodes, in mean delays of a link.

    All nodes are linked, and the delays of the links are exponential. If i nodes have the block,
    the next one gets it over one of i * (nodes - i) links (Janson 1999).
    """
    return math.fsum(1 / (have * (nodes - have)) for have in range(1, reached + 1))


@takes_numbers
def spread_mean(nodes: int) -> float:
    """The mean time of a block to another node, with the same conditions: H(n - 1) / (n - 1)."""
    return math.fsum(1 / have for have in range(1, nodes)) / (nodes - 1)


# Difficulty.


@takes_numbers
def retarget_mean(period: int = 2016) -> float:
    """The long-run mean interval of Bitcoin's rule, in intended intervals.

    The rule measures one interval less than a period has. In addition, the mean of a quotient is
    not the quotient of the means.
    """
    return period / (period - 2)


@takes_numbers
def bitcoin_ahead(step: float, periods: int, period: int = 2016) -> float:
    """Blocks ahead of the schedule if the hash rate is multiplied by `step` as a period begins.

    The rule changes the target by a factor of at most 4, so it needs several periods for a large
    step. The result is negative if the chain is late.
    """
    settled = retarget_mean(period)
    pace, ahead = settled / step, 0.0
    for _ in range(periods):
        ahead += period * (1 - pace)
        pace = settled if 1 / 4 < pace < 4 else pace * (4 if pace < 1 else 1 / 4)
    return ahead
