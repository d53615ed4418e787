"""Nonsuch: distributed proof of work. *Find the nonce such that…*

>>> import nonsuch
>>> proof = nonsuch.solve("hello", zeros=4)
>>> proof.verify(nonsuch.Target.from_zero_digits(4))
True

`solve` searches on this machine, with the options of the command. A `LocalPool` starts a pool and
its miners, and a `Client` connects to a pool that runs already. Their `submit` returns a `Job`,
which is a future.

A `Puzzle` says what is hashed, a `Target` how low the hash must be, and a `Proof` is a nonce with
its puzzle and its hash. A `Simulation` is a whole network in virtual time. The other functions,
such as `proofs` and `stamp`, are for special cases.
"""

from __future__ import annotations

import sys

if sys.argv[:1] == ["-m"] and not sys.flags.safe_path:
    # `python -m nonsuch` has put the current folder first. Move it behind the standard library, or
    # a file there with the name of one of its modules, such as `random.py`, would be imported.
    sys.path.append(sys.path.pop(0))

from importlib import import_module
from typing import TYPE_CHECKING

from nonsuch.errors import (
    AnswerExpired,
    JobCancelled,
    KernelUnavailable,
    LocalError,
    NonsuchError,
    NoProof,
    PoolError,
    PoolRefused,
    PoolUnavailable,
    RemoteError,
    UnknownJob,
    WrongAnswer,
)
from nonsuch.version import __version__ as __version__

if TYPE_CHECKING:
    from nonsuch.fleets.notebook import Simulation
    from nonsuch.live.async_search import first_async, search_async
    from nonsuch.networks.pool.fleets.local_pool import LocalPool
    from nonsuch.networks.pool.submitting import submit, submit_async, submit_proofs
    from nonsuch.networks.pool.submitting.client import Client
    from nonsuch.networks.pool.submitting.job import Job
    from nonsuch.search.findings import Outcome
    from nonsuch.search.halt import Halt, SearchStopped, SearchTimeout
    from nonsuch.search.progress import Progress
    from nonsuch.search.searcher import search
    from nonsuch.search.shortcuts import first, proofs, stamp
    from nonsuch.solving import solve, solve_async
    from nonsuch.work import presets
    from nonsuch.work.goals import First, Goal, Lowest, Shares
    from nonsuch.work.nonce import (
        Alphabet,
        Decimal,
        Hex,
        Mask,
        NonceEncoding,
        Raw,
        SquareDifference,
    )
    from nonsuch.work.presets import PRESETS
    from nonsuch.work.puzzle import Proof, Puzzle
    from nonsuch.work.ranges import RangeSet
    from nonsuch.work.target import Target

__all__ = [
    "PRESETS",
    "Alphabet",
    "AnswerExpired",
    "Client",
    "Decimal",
    "First",
    "Goal",
    "Halt",
    "Hex",
    "Job",
    "JobCancelled",
    "KernelUnavailable",
    "LocalError",
    "LocalPool",
    "Lowest",
    "Mask",
    "NoProof",
    "NonceEncoding",
    "NonsuchError",
    "Outcome",
    "PoolError",
    "PoolRefused",
    "PoolUnavailable",
    "Progress",
    "Proof",
    "Puzzle",
    "RangeSet",
    "Raw",
    "RemoteError",
    "SearchStopped",
    "SearchTimeout",
    "Shares",
    "Simulation",
    "SquareDifference",
    "Target",
    "UnknownJob",
    "WrongAnswer",
    "first",
    "first_async",
    "presets",
    "proofs",
    "search",
    "search_async",
    "solve",
    "solve_async",
    "stamp",
    "submit",
    "submit_async",
    "submit_proofs",
]

_LATER = {
    "Alphabet": "nonsuch.work.nonce",
    "Client": "nonsuch.networks.pool.submitting.client",
    "Decimal": "nonsuch.work.nonce",
    "First": "nonsuch.work.goals",
    "Goal": "nonsuch.work.goals",
    "Halt": "nonsuch.search.halt",
    "Hex": "nonsuch.work.nonce",
    "Job": "nonsuch.networks.pool.submitting.job",
    "LocalPool": "nonsuch.networks.pool.fleets.local_pool",
    "Lowest": "nonsuch.work.goals",
    "Mask": "nonsuch.work.nonce",
    "NonceEncoding": "nonsuch.work.nonce",
    "Outcome": "nonsuch.search.findings",
    "PRESETS": "nonsuch.work.presets",
    "Progress": "nonsuch.search.progress",
    "Proof": "nonsuch.work.puzzle",
    "Puzzle": "nonsuch.work.puzzle",
    "RangeSet": "nonsuch.work.ranges",
    "Raw": "nonsuch.work.nonce",
    "SearchStopped": "nonsuch.search.halt",
    "SearchTimeout": "nonsuch.search.halt",
    "Shares": "nonsuch.work.goals",
    "Simulation": "nonsuch.fleets.notebook",
    "SquareDifference": "nonsuch.work.nonce",
    "Target": "nonsuch.work.target",
    "first": "nonsuch.search.shortcuts",
    "first_async": "nonsuch.live.async_search",
    "presets": "nonsuch.work.presets",
    "proofs": "nonsuch.search.shortcuts",
    "search": "nonsuch.search.searcher",
    "search_async": "nonsuch.live.async_search",
    "solve": "nonsuch.solving",
    "solve_async": "nonsuch.solving",
    "stamp": "nonsuch.search.shortcuts",
    "submit": "nonsuch.networks.pool.submitting",
    "submit_async": "nonsuch.networks.pool.submitting",
    "submit_proofs": "nonsuch.networks.pool.submitting",
}
"""Names whose modules are imported at the first use: they take most of the import time."""

# Importing a package sets its name here, once. So the package `nonsuch.search` is imported now, and
# its name removed: `nonsuch.search` is the function.
import_module("nonsuch.search")
del globals()["search"]


if not TYPE_CHECKING:  # A type checker would accept every name.

    def __getattr__(name: str) -> object:
        """Import a name of `_LATER`."""
        if name not in _LATER:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        module = import_module(_LATER[name])
        found: object = module if name == "presets" else getattr(module, name)
        globals()[name] = found
        return found


def __dir__() -> list[str]:
    """All names, imported or not."""
    return sorted({*globals(), *__all__})
