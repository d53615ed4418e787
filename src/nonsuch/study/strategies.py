"""Strategies: what a miner does that does not follow the rules.

A strategy decides which block its node mines on (`tip`), and when it sends which blocks. It is
notified of each block that its node finds, and of each block of others that reaches it. An attack
is a class of some fifteen lines; `Selfish` is an example. The same object can drive a gossip miner,
in a study (`world_engine.py`) and in a real network (`real_attacker.py`).
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterable

from nonsuch.errors import LocalError, shown
from nonsuch.study.blocks import Blocks
from nonsuch.study.optimal_strategy import best_policy
from nonsuch.support.basics.plain_numbers import takes_numbers

Sender = Callable[[Iterable[int], Iterable[int] | None], None]


class View:
    """What a strategy knows and can do.

    `me` is its node, `share` the node's part of the hash rate, `rng` its own random numbers, and
    `now` the time in seconds. Blocks are numbers; ask only for those that the node has found or
    heard of.
    """

    def __init__(
        self, blocks: Blocks, me: int, share: float, rng: random.Random, sender: Sender
    ) -> None:
        self.me = me
        self.share = share
        self.rng = rng
        self.now = 0.0
        self._sender = sender
        self.height: Callable[[int], int] = blocks.height.__getitem__
        """The number of blocks before this one."""
        self.parent: Callable[[int], int] = blocks.parent.__getitem__
        """The block before this one."""
        self.finder: Callable[[int], int] = blocks.finder.__getitem__
        """The node that found this block."""
        self.time: Callable[[int], float] = blocks.found.__getitem__
        """When this block was found."""
        self.sent: Callable[[int], float] = blocks.sent.__getitem__
        """When this block was first sent; infinite while it is hidden."""
        self.common: Callable[[int, int], int] = blocks.common
        """The last block that the chains of two blocks both have."""

    def send(self, blocks: Iterable[int], to: Iterable[int] | None = None) -> None:
        """Send blocks to all neighbours or to some, with any parents that these may lack.

        Honest nodes pass them on. If no neighbour in `to` is honest, they go no further.
        """
        self._sender(blocks, to)


def check_known(node: int, block: int, *, is_known: bool) -> None:
    """Raise `LocalError` if the strategy of a node names a block that the node does not know."""
    if not is_known:
        raise LocalError(
            f"the strategy of node {node} uses block {block}, which that node does not know:"
            " use the numbers that `found` and `heard` got, or 0"
        )


class Strategy:
    """An honest node; base of all strategies. It only does not pass on the blocks of others.

    `tip` is the block that the node mines on, and `view` what the strategy knows and can do.
    """

    tip: int = 0
    view: View

    def begin(self, view: View) -> None:
        """Called at the beginning of each history. The first block is 0."""
        self.view = view
        self.tip = 0

    def found(self, block: int) -> None:
        """My node has found a block on top of `tip`."""
        self.tip = block
        self.view.send([block])

    def heard(self, block: int) -> None:
        """A block of another node has reached mine. Its parent was heard before."""
        if self.view.height(block) > self.view.height(self.tip):
            self.tip = block


class Selfish(Strategy):
    """Selfish mining: hide blocks, and show them when others catch up (Eyal and Sirer 2014)."""

    def begin(self, view: View) -> None:
        """See `Strategy`."""
        super().begin(view)
        self.public = 0
        self.hidden: list[int] = []
        self.races = False

    def found(self, block: int) -> None:
        """See `Strategy`."""
        self.tip = block
        self.hidden.append(block)
        if self.races:  # Two equal blocks are public. Mine is now followed by another one.
            self._publish_hidden(len(self.hidden))

    def heard(self, block: int) -> None:
        """See `Strategy`."""
        height = self.view.height
        if height(block) <= height(self.public):
            return
        self.public = block
        lead = height(self.tip) - height(block)
        if lead < 0:
            self.tip, self.hidden, self.races = block, [], False
        elif lead == 1:
            self._publish_hidden(len(self.hidden))
        else:
            self._publish_hidden(1)
            self.races = lead == 0

    def _publish_hidden(self, count: int) -> None:
        self.view.send(self.hidden[:count])
        del self.hidden[:count]
        if not self.hidden:
            self.public, self.races = self.tip, False


class Stubborn(Selfish):
    """Selfish mining that gives up later (Nayak, Kumar, Miller and Shi 2016).

    With `lead`, it never shows its last hidden block while it is ahead. With `fork`, it also hides
    a block that it finds during a race. With `trail`, it continues a branch that the public chain
    lacks until that chain is more than `trail` blocks longer, and publishes it when it is ahead
    again. Without any of these it does the same as `Selfish`.
    """

    @takes_numbers
    def __init__(self, *, lead: bool = False, fork: bool = False, trail: int = 0) -> None:
        if trail < 0:
            raise LocalError(f"trail is {trail}, but it must be at least 0")
        self.lead = lead
        self.fork = fork
        self.trail = trail

    def begin(self, view: View) -> None:
        """See `Strategy`."""
        super().begin(view)
        self._trails = False

    def found(self, block: int) -> None:
        """See `Strategy`."""
        self.tip = block
        self.hidden.append(block)
        if self._lead_in_blocks() == 1 and (self._trails or (self.races and not self.fork)):
            self._publish_to_lead(1)
            self._trails = False

    def heard(self, block: int) -> None:
        """See `Strategy`."""
        if self.view.height(block) <= self.view.height(self.public):
            return
        self.public = block
        ahead = self._lead_in_blocks()
        self._trails = -self.trail <= ahead < 0 and not self._is_tip_public()
        if self._trails:
            self.races = False
        elif ahead < 0:
            self.tip, self.hidden, self.races = block, [], False
        else:
            self._publish_to_lead(ahead if ahead == 1 and not self.lead else 0)
            self.races = ahead == 0

    def _lead_in_blocks(self) -> int:
        return self.view.height(self.tip) - self.view.height(self.public)

    def _is_tip_public(self) -> bool:
        """Whether the public chain has the tip: then the attacker has nothing to lose."""
        return self.view.common(self.tip, self.public) == self.tip

    def _publish_to_lead(self, over: int) -> None:
        """Send the hidden blocks up to the public height, and `over` more."""
        upto = self.view.height(self.public) + over
        self.view.send([block for block in self.hidden if self.view.height(block) <= upto])
        self.hidden = [block for block in self.hidden if self.view.height(block) > upto]
        if over:
            self.public, self.races = self.tip, False


class Optimal(Stubborn):
    """The strategy with the largest part of the chain (Sapirshtein, Sompolinsky and Zohar 2016).

    It is computed for the node's share, and for a network in which the part `gamma` of the honest
    miners continues the attacker's block in a race. Blocks must need almost no time.
    """

    @takes_numbers
    def __init__(self, gamma: float) -> None:
        super().__init__()
        self.gamma = gamma

    def begin(self, view: View) -> None:
        """See `Strategy`."""
        super().begin(view)
        self._policy = best_policy(view.share, self.gamma)

    def found(self, block: int) -> None:
        """See `Strategy`."""
        self.tip = block
        self.hidden.append(block)
        self._apply_policy()

    def heard(self, block: int) -> None:
        """See `Strategy`."""
        if self.view.height(block) <= self.view.height(self.public):
            return
        self.public, self.races = block, self.view.height(block) <= self.view.height(self.tip)
        if self.races:
            self._publish_to_lead(0)
        self._apply_policy()

    def _apply_policy(self) -> None:
        view, ahead = self.view, self._lead_in_blocks()
        if ahead > 1:
            return
        fork = view.common(self.tip, self.public)
        decision = self._policy.at(view.height(self.public) - view.height(fork))
        if ahead < -decision.trail:
            self.tip, self.hidden = self.public, []
        elif ahead == 1 and not (decision.hides_in_race if self.races else decision.hides):
            self._publish_to_lead(1)


class DoubleSpend(Strategy):
    """Pay, and replace the payment by a longer secret branch after `confirmations` blocks.

    The attacker first finds one block in secret, and then pays. It counts the attack as won if its
    branch is longer than the public one, and the payment's block has its confirmations. It gives up
    when it is `give_up` blocks behind, or when the public branch has `horizon` blocks (0: no
    limit). `tries` and `won` count the attacks that have ended, and `is_open` says whether there is
    another one.
    """

    horizon = 0

    @takes_numbers
    def __init__(self, confirmations: int, give_up: int = 60, horizon: int = 0) -> None:
        if confirmations < 1 or give_up < 1:
            raise LocalError("a double spend needs at least 1 confirmation and 1 block to give up")
        if horizon and horizon < confirmations:
            raise LocalError(
                f"a horizon of {shown(horizon)} blocks ends before the payment has its"
                f" {shown(confirmations)} confirmations: choose a longer horizon"
            )
        self.confirmations = confirmations
        self.horizon = horizon
        self.give_up = give_up
        self.tries = 0
        self.won = 0

    def begin(self, view: View) -> None:
        """See `Strategy`."""
        super().begin(view)
        self.tries = self.won = 0
        self._restart_attack(0)

    @property
    def is_open(self) -> bool:
        """Whether the attacker has a secret block, and so has begun an attack."""
        return self.tip != self.fork

    def _restart_attack(self, block: int) -> None:
        self.tip = self.public = self.fork = block

    def found(self, block: int) -> None:
        """See `Strategy`."""
        self.tip = block
        self._end_attack_if_decided()

    def heard(self, block: int) -> None:
        """See `Strategy`."""
        if self.view.height(block) <= self.view.height(self.public):
            return
        self.public = block
        if self.is_open:
            self._end_attack_if_decided()
        else:  # There is no secret block yet, and so no payment.
            self._restart_attack(block)

    def _end_attack_if_decided(self) -> None:
        height = self.view.height
        theirs = height(self.public) - height(self.fork)
        ours = height(self.tip) - height(self.fork)
        if theirs >= self.confirmations and ours > theirs:
            self.tries += 1
            self.won += 1
            self.view.send([self.tip])
            self._restart_attack(self.tip)
        elif theirs - ours >= self.give_up or 0 < self.horizon <= theirs:
            self.tries += 1
            self._restart_attack(self.public)
