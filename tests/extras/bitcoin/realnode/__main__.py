"""Runs the pool in front of a real Bitcoin node: payments, halvings, longer branches, trouble.

    python3 dev.py realnode [--long] [ARGS]

`--long` adds cases that take minutes, and a full block; ARGS go to pytest. The node is the
`bitcoind` on the PATH. Without one, Debian's package is unpacked into the environment.

The exit status is 1 if a test has failed, and 69 if there is no node.
"""

from __future__ import annotations

import os
import signal
import sys
from pathlib import Path

import pytest

from tests.extras.bitcoin.realnode.install import NoNode, bitcoind

HERE = Path(__file__).parent

NO_NODE = 69
"""`EX_UNAVAILABLE` of Unix; pytest's own statuses end at 5."""


def main(arguments: list[str]) -> int:
    """Get a node, and run the tests of this folder."""
    try:
        os.environ["NONSUCH_TESTS_BITCOIND"] = str(bitcoind(Path(sys.prefix) / "bitcoind"))
    except NoNode as error:
        sys.stderr.write(f"dev.py realnode: no test has run: {error}\n")
        return NO_NODE
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # As after Ctrl-C, no node goes on.
    chosen = [] if "--long" in arguments else ["-m", "not long"]
    given = [each for each in arguments if each != "--long"]
    folder = [] if any(each.startswith("tests") for each in given) else [str(HERE)]
    return pytest.main(["-n", "0", "--durations=3", *chosen, *folder, *given])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
