"""The trial of a new connection: the pool audits its first leases, as BOINC does with new hosts.

A lease has 32 shares whatever its size, so the leases of a trial are tiny. The pool or a miner that
has passed searches each of them again, and the miner waits for that. So no answer rests on a miner
with a defect, however often it reconnects, and the pool needs to know no identity.

A trial must meet the code that the miner will use. That code depends on the kind of puzzle, so each
kind has its own trial. It also depends on the length of the work, so a trial has *stages*. A lease
names the work that it `stands_for`, and the miner searches it with the code for such work.
"""

from __future__ import annotations

import msgspec

from nonsuch.networks.pool.server.job import Job
from nonsuch.work.shares import SHARES_EXPECTED

STAGES = (1, 2**20, 2**28)
"""The nonces for which each stage is due: those of a job, and all that the miner has searched
before. Our miner changes its code at about these numbers (`search/code_loader.py`)."""

FAST_NONCE_MIN = 10_000
"""Lower nonces have too few digits for faster code."""

TINY_JOB_NONCES = 2**14
"""A shorter job has too few other nonces, and needs only the first stage."""

STAGE_LEASES = 6
"""Leases of a stage, at least. A miner that skips a tenth of its nonces passes them with odds of 1
in 10**8, and one that skips one nonce of 32 with odds of 1 in 400."""

SLOTS_TRIED_MAX = 64
"""A stage has a further lease for each further slot, up to this many slots."""

TRIAL_SECONDS = 0.005
"""How long a lease of a trial should take its miner, and the pool."""

KINDS_TRIED_MAX = 256
"""Kinds of puzzles for which a miner's trial is kept. For others, its trial begins again."""


def lowest_nonce(stands_for: int) -> int:
    """The lowest nonce that a miner searches with its code for this much work."""
    return FAST_NONCE_MIN if stands_for > 1 else 0


class Trial(msgspec.Struct, eq=False):
    """One miner's trial for one kind of puzzle, of which it has searched `nonces`.

    It has passed the stages before `stage`. Of that one, audits have confirmed `leases`, counted by
    their shares. Its leases have shown a `rate` of at least this many hashes a second.
    """

    stage: int = 0
    leases: float = 0.0
    nonces: int = 0
    rate: float = 0.0

    def stands_for(self, job: Job) -> int:
        """The stage that it must pass next for this job, as one of `STAGES`; 0 if there is none."""
        if self.stage == len(STAGES):
            return 0
        likely, due = min(job.total, job.proof_work), STAGES[self.stage]
        work = self.nonces + likely if likely >= TINY_JOB_NONCES else 1
        return due if work >= due else 0

    def leases_left(self, slots: int, cheats: int) -> int:
        """How many more leases of this stage must pass, at a pool that has caught `cheats`.

        A faulty miner tries again and again. With two more leases for each doubling of the catches,
        all its further attempts together have lower odds than its first.
        """
        needed = STAGE_LEASES + min(max(0, slots - 1), SLOTS_TRIED_MAX) + 2 * cheats.bit_length()
        return round(needed - self.leases)

    def confirm(self, stands_for: int, start: int, shares: float, slots: int, cheats: int) -> None:
        """Nothing is missing in the lease from `start`, which should have `shares` on average."""
        if start >= lowest_nonce(stands_for) and stands_for in STAGES[self.stage : self.stage + 1]:
            self.leases += shares / SHARES_EXPECTED
            if self.leases_left(slots, cheats) <= 0:
                self.stage, self.leases = self.stage + 1, 0.0
