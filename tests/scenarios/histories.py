"""A seed's history in another process, where nothing but the seed may be the same."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable, Iterable


def hashes_elsewhere(play: Callable[..., object], seeds: Iterable[int]) -> list[str]:
    """The hashes of these seeds' histories, with another order of hash tables than here."""
    script = (
        f"from {play.__module__} import {play.__name__} as Play\n"
        f"for seed in {[*seeds]}: print(Play(seed).run().trace_hash)"
    )
    order = "2" if os.environ.get("PYTHONHASHSEED") == "1" else "1"
    child = subprocess.run(
        [sys.executable, "-c", script],
        env={**os.environ, "PYTHONHASHSEED": order},
        capture_output=True,
        text=True,
        check=True,
    )
    return child.stdout.split()
