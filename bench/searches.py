"""Searches in a process of their own, which has other processor features or another checkout.

As a program, this file answers each line of JSON with a hash rate. It may run with the package of
an older checkout, so it imports little of it.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from contextlib import ExitStack

from nonsuch.search.backends import FEATURES_VARIABLE
from nonsuch.search.measure import CASES, Case, search_rate
from nonsuch.work import presets

SHALLENGE_TEXT_BYTES = 43
"""52 bytes with the nonce at the end, as in shallenge-x86."""


def case_of(message: str | int, function: str) -> Case:
    """`message` is a preset, `shallenge`, or the bytes of a text before a nonce of nine digits."""
    message = SHALLENGE_TEXT_BYTES if message == "shallenge" else message
    if isinstance(message, int):
        return Case(presets.plain(b"x" * message), 10**8).with_hash(function)
    return CASES[message].with_hash(function)


class Searches(ExitStack):
    """The process starts at the first search. `source` is the folder `src` of a checkout."""

    def __init__(self, features: str | None = None, source: str | None = None) -> None:
        super().__init__()
        changes = {FEATURES_VARIABLE: features, "PYTHONPATH": source}
        self._environment = os.environ | {name: text for name, text in changes.items() if text}
        self._process: subprocess.Popen[str] | None = None

    def rate(self, message: str | int, function: str, seconds: float) -> float:
        """The hashes of one thread for each second of processor time."""
        if self._process is None:
            pipe, command = subprocess.PIPE, [sys.executable, __file__]
            self._process = self.enter_context(
                subprocess.Popen(command, env=self._environment, stdin=pipe, stdout=pipe, text=True)
            )
        assert self._process.stdout
        print(json.dumps([message, function, seconds]), file=self._process.stdin, flush=True)
        if not (answer := self._process.stdout.readline()):
            raise SystemExit(f"the search of {function} has failed; its error is above")
        return float(answer)


if __name__ == "__main__":
    for line in sys.stdin:
        message, function, seconds = json.loads(line)
        print(search_rate(case_of(message, function), seconds, clock=time.process_time), flush=True)
