"""Searches in processes of their own, which have other processor features or another checkout.

As a program, this file answers each line of JSON with a hash rate. It may run with the package of
an older checkout, so it imports little of it.
"""

from __future__ import annotations

import itertools
import json
import os
import subprocess
import sys
import time
from contextlib import ExitStack

from nonsuch.search.cpu.backends import FEATURES_VARIABLE
from nonsuch.search.measure import CASES, Case, search_rate
from nonsuch.work import presets

SHALLENGE_TEXT_BYTES = 43
"""52 bytes with the nonce at the end, as in shallenge-x86."""

NINE_DIGITS = 10**8

PROCESSES = 3
"""They take turns. On Zen 5, one copy of a kernel in 60 lies in pages in which it runs slowly."""


def case_of(message: str | int, function: str, start: int = NINE_DIGITS) -> Case:
    """`message` is a preset, `shallenge`, or the bytes of a text before a nonce from `start` on."""
    message = SHALLENGE_TEXT_BYTES if message == "shallenge" else message
    if isinstance(message, int):
        return Case(presets.plain(b"x" * message), start).with_hash(function)
    return CASES[message].with_hash(function)


class Searches(ExitStack):
    """A process starts at its first search. `source` is the folder `src` of a checkout."""

    def __init__(self, features: str | None = None, source: str | None = None) -> None:
        super().__init__()
        changes = {FEATURES_VARIABLE: features, "PYTHONPATH": source}
        self._environment = os.environ | {name: text for name, text in changes.items() if text}
        self._processes = itertools.cycle(self._start_process() for _ in range(PROCESSES))

    def rate(
        self, message: str | int, function: str, seconds: float, start: int = NINE_DIGITS
    ) -> float:
        """The hashes of one thread for each second of processor time."""
        process = next(self._processes)
        assert process.stdout
        print(json.dumps([seconds, message, function, start]), file=process.stdin, flush=True)
        if not (answer := process.stdout.readline()):
            raise SystemExit(f"the search of {function} has failed; its error is above")
        return float(answer)

    def _start_process(self) -> subprocess.Popen[str]:
        pipe, command = subprocess.PIPE, [sys.executable, __file__]
        return self.enter_context(
            subprocess.Popen(command, env=self._environment, stdin=pipe, stdout=pipe, text=True)
        )


if __name__ == "__main__":
    for line in sys.stdin:
        seconds, *arguments = json.loads(line)
        print(search_rate(case_of(*arguments), seconds, clock=time.process_time), flush=True)
