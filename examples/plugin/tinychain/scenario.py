"""Miners that crash or are cut off for a minute. Afterwards all must have the same tip."""

from collections.abc import Callable
from functools import partial

from nonsuch import Target
from nonsuch.scenarios.base import BaseStory, Scenario
from tinychain.miner import ROOT, Miner
from tinychain.plan import PLAN

NAMES = [PLAN.name(number) for number in (1, 2, 3, 4)]
TARGET = Target.from_work(400)


class Play(Scenario[BaseStory]):
    """One run, which its seed decides."""

    network, plan = "tiny", PLAN

    def play(self) -> BaseStory:
        for count, name in enumerate(NAMES):
            core = partial(Miner, name, NAMES[:count], TARGET, self.world.new_rng())
            self.world.add(name, core, hash_rate=20.0, **PLAN.links(NAMES[:count]))
        self.run_faults()
        self.end_faults(NAMES)
        self.wait_until(self.agree, 300.0, "the miners do not agree")
        return BaseStory(*self.story_fields())

    def draw_fault(self) -> Callable[[], object]:
        name, seconds = self.rng.choice(NAMES), self.rng.uniform(1.0, 20.0)
        crash = partial(self.crash, name, seconds)
        return self.rng.choice([crash, partial(self.partition, [name], NAMES, seconds)])

    def agree(self) -> bool:
        """Whether all miners have the same block as their tip."""
        cores = (self.world.core(name) for name in NAMES)
        tips = {core.tip if isinstance(core, Miner) else ROOT for core in cores}
        return len(tips) == 1 and ROOT not in tips
