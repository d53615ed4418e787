"""Tries Nonsuch with a Windows Python under Wine.

    python3 dev.py windows [--short] [--python X.Y] [ARGS]

1. A network of Linux and Windows nodes (`test_mixed.py`), which a Linux process drives.
2. Under Wine, all tests that can run there. `test_commands.py` has the README's commands.

`--short` runs only this folder, without the tests that are marked `long`. ARGS go to pytest; if
they name tests, only these run. The exit status is 1 if a test has failed, and 69 if the machine
lacks Wine or micromamba.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import time

import pytest

import dev
from nonsuch.support.system.sockets import reserve_port
from tests.windows import wine

MIXED = "tests/windows/test_mixed.py"


def under_wine(python: wine.Python, arguments: list[str]) -> int:
    """Run pytest. With Wine 8, Python does not start if its output is a file: it gets a pipe."""
    command = ["wine", str(python.program), "-m", "pytest", "-o", "cache_dir=.pytest_cache/windows"]
    process = subprocess.Popen(
        [*command, *arguments],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,  # After Ctrl-C, the end of Wine's server ends it.
    )
    while data := process.stdout.read1():
        sys.stdout.buffer.write(data.replace(b"\r", b""))
        sys.stdout.buffer.flush()
    return process.wait()


def reserved_pool_port() -> contextlib.AbstractContextManager:
    """Keep Linux's tests from the port of a killed pool: they cannot see Wine's reservation."""
    for _ in range(600):
        with contextlib.suppress(OSError):
            return reserve_port("127.0.0.1", 7270)
        time.sleep(0.1)
    return contextlib.nullcontext()  # Another program has the port for good.


def run_tests(python: wine.Python, arguments: list[str], *, is_short: bool) -> int:
    """Run both parts, even if the first one fails."""
    named = [each for each in arguments if each.startswith("tests")]
    options = ["-n", "0", *["-m", "not long"] * is_short]
    options += [each for each in arguments if each not in named]
    mixed = [each for each in named if each.startswith(MIXED)] if named else [MIXED]
    others = [each for each in named if each not in mixed]
    if not named:
        others = ["tests/windows" if is_short else "tests"]
    codes = [pytest.main([*options, *mixed])] if mixed else []
    if pytest.ExitCode.INTERRUPTED in codes:
        raise KeyboardInterrupt
    if others:
        with reserved_pool_port():
            codes.append(under_wine(python, [f"--ignore={MIXED}", *options, *others]))
    # `-k` may choose tests of only one part.
    ran = [code for code in codes if code != pytest.ExitCode.NO_TESTS_COLLECTED]
    return 0 if ran and not any(ran) else 1


def main() -> int:
    """Get Wine and Python ready, and run the tests."""
    parser = argparse.ArgumentParser("dev.py windows", allow_abbrev=False)
    parser.add_argument("--short", action="store_true", help="the part that `.ci/run --full` runs")
    # Later versions have no wheels for the extras `bitcoin` and `stratum2`.
    parser.add_argument("--python", default="3.13", type=_version, help="its version, such as 3.15")
    chosen, arguments = parser.parse_known_args()
    if lacking := wine.lacking():
        dev.say(f"no test has run: {lacking}")
        return dev.UNAVAILABLE
    for number in (signal.SIGTERM, signal.SIGHUP):  # As after Ctrl-C, no process goes on.
        signal.signal(number, signal.default_int_handler)
    python = wine.Python(chosen.python)
    try:
        with dev.only_one_at_a_time(dev.Environment(wine.FOLDER)), wine.server():
            python.ensure()
            wine.use_own_network()
            os.environ.update(python.variables)
            return run_tests(python, arguments, is_short=chosen.short)
    except dev.StepFailed as failure:
        dev.say(f"could not set up Python {python.version} under Wine.\n\n{failure}")
        return dev.CANNOT_SET_UP
    except KeyboardInterrupt:
        return dev.INTERRUPTED


def _version(text: str) -> str:
    if not (text.startswith("3.") and text[2:].isdecimal() and int(text[2:]) >= 13):
        raise argparse.ArgumentTypeError(f"{text!r} is not a version such as 3.13 or 3.15")
    return text


if __name__ == "__main__":
    sys.exit(main())
