#!/usr/bin/env python3
"""The assignment's peer: `python3 BlockchainPeer.py ID PORT CONFIG`.

The program runs `nonsuch peer` and takes its options too. Like the report's peer, it sends pickles
and begins a new chain at each start; `--dialect` and `--journal` change that.
"""

import runpy
import sys
from importlib.util import find_spec
from pathlib import Path

if not find_spec("nonsuch"):  # In a checkout, dev.py installs it.
    checkout = Path(__file__).resolve().parent / "../.."
    if not (checkout / "src/nonsuch").exists():
        sys.exit("This file needs Nonsuch: install it with `pip install .` in its checkout.")
    runpy.run_path(str(checkout / "dev.py"), run_name="example")

from nonsuch.cli import main

if __name__ == "__main__":
    main(["peer", "--dialect", "pickle", "--journal", "off", *sys.argv[1:]])
