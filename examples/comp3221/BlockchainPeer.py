#!/usr/bin/env python3
"""The assignment's peer: `python3 BlockchainPeer.py ID PORT CONFIG`.

Example: python3 BlockchainPeer.py A 6000 config_A.txt

Like the report's peer, it sends pickles and begins a new chain at each start. It runs
`nonsuch peer` with `--dialect pickle --journal off` in place of that command's defaults, and takes
its options too; `--help` lists them.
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

from nonsuch.cli import EXIT_BAD_INPUT, main

if __name__ == "__main__":
    if {"-h", "--help"} & set(sys.argv):
        print(__doc__)
    elif not sys.argv[2:]:  # The example of `nonsuch peer` would start a peer of another protocol.
        print(__doc__, end="", file=sys.stderr)
        sys.exit(EXIT_BAD_INPUT)
    main(["peer", "--dialect", "pickle", "--journal", "off", *sys.argv[1:]])
