"""The trial of a new connection: the pool audits its first leases, as BOINC does with new hosts.

A lease has 32 shares whatever its size, so the leases of a trial are tiny. The pool or a miner that
has passed searches each of them again, and the miner waits for that. So no answer rests on a miner
with a defect, however often it reconnects, and the pool needs to know no identity.

A trial must meet the code that the miner will use. That code depends on the kind of puzzle, so each
kind has its own trial. It also depends on the length of the work, so a trial has *stages*. A lease
names the work that it `stands_for`, and the miner searches it with the code for such work. All
other leases name the latest stage that is `tried`, so the miner uses no code or GPU of a later one.

The hashes of a slow function would take minutes. So such a lease belongs to a `TrialJob`, which has
the same function with cheap parameters: these run the same code.
"""

from __future__ import annotations

from dataclasses import replace

import msgspec

from nonsuch.networks.pool.facts import TRIAL_JOB
from nonsuch.networks.pool.messages import PuzzleForm
from nonsuch.networks.pool.records import JobOpened
from nonsuch.networks.pool.server.job import Job
from nonsuch.work.nonce import Decimal
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.shares import SHARES_EXPECTED

STAGES = (1, 2**20, 2**28)
"""The work for which each stage is due, in nonces of SHA-256: that of a job, and all that the miner
has done before. Our miner changes its code at about these numbers (`search/code_loader.py`)."""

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

CHEAP_NONCES = 256
"""The nonces of a `TrialJob`. With fewer, too many are shares for generated code to search."""

KINDS_TRIED_MAX = 256
"""Kinds of puzzles for which a miner's trial is kept. For others, its trial begins again."""


def lowest_nonce(stands_for: int) -> int:
    """The lowest nonce that a miner searches with its code for this much work."""
    return FAST_NONCE_MIN if stands_for > 1 else 0


class TrialJob(Job):
    """One lease of a trial for a `slow` job. No client sees it, and it is not written to disk.

    Its text is its `name`, so each has other shares.
    """

    def __init__(self, slow: Job, name: str, now: float) -> None:
        puzzle, last = slow.puzzle, FAST_NONCE_MIN + CHEAP_NONCES - 1
        if last >= puzzle.nonce.count:
            puzzle = replace(puzzle, nonce=Decimal())
        puzzle = replace(puzzle, prefix=name.encode(), suffix=b"", hash=puzzle.function.cheap)
        form = PuzzleForm.of(puzzle)
        super().__init__(JobOpened(name, form, FAST_NONCE_MIN, last, None, stays=False), now)
        self.slow_id, self._likely_work = slow.id, slow.likely_work
        self.user, self.flow, self.trial_kind = slow.user, slow.flow, slow.trial_kind

    @property
    def is_transient(self) -> bool:
        """It ends with its lease, also if that is lost, and its audit goes on."""
        return True

    @property
    def likely_work(self) -> float:
        """That of the slow job."""
        return self._likely_work


def is_trial_puzzle(puzzle: Puzzle) -> bool:
    """Whether a `TrialJob` has made it. A relay gets only the puzzle of a lease."""
    function = puzzle.function
    return function.name == function.cheap and puzzle.prefix.startswith(TRIAL_JOB.encode())


class Trial(msgspec.Struct, eq=False):
    """One miner's trial for one kind of puzzle, of which it has done the work of `nonces`.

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
        likely, due = job.likely_work, STAGES[self.stage]
        work = self.nonces + likely if likely >= TINY_JOB_NONCES else 1
        return due if work >= due else 0

    @property
    def tried(self) -> int:
        """The latest stage that it has passed, as one of `STAGES`; 0 before the first."""
        return STAGES[self.stage - 1] if self.stage else 0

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
