#!/usr/bin/env python3
"""The task's coordinator with five agents, and a round every 15 s: `python3 coordinator.py`.

Like the task's program, it logs each block's header, and begins a new chain at each start. It runs
`nonsuch coordinator` with `--agents 5 --rounds --verbose --journal off` in place of that command's
defaults, and takes its options too.
"""

import runpy
import sys
from importlib.metadata import distributions
from importlib.util import find_spec
from pathlib import Path

# In a checkout, dev.py installs Nonsuch. A folder of that name, or src/ alone, is not enough.
if not (getattr(find_spec("nonsuch"), "origin", None) and any(distributions(name="nonsuch"))):
    checkout = Path(__file__).resolve().parent / "../.."
    if not (checkout / "src/nonsuch").exists():
        sys.exit("Nonsuch is missing: in your environment, run `pip install .` in its checkout.")
    runpy.run_path(str(checkout / "dev.py"), run_name="example")

from nonsuch.cli import main

if __name__ == "__main__":
    if {"-h", "--help"} & set(sys.argv):
        print(__doc__)
    options = ["--agents", "5", "--rounds", "--verbose", "--journal", "off"]
    main(["coordinator", *options, *sys.argv[1:]])
