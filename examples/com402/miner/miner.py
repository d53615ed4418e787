#!/usr/bin/env python3
"""Homework 9's miner, as a class and as a program.

    python3 miner/miner.py ADDRESS PEERS [genesis]

In the folder above this one, `from miner.miner import Miner` gives the class. The program runs
`nonsuch gossip` and takes its options too: `--print` draws the tree of blocks.
"""

import runpy
import sys
from importlib.metadata import distributions
from importlib.util import find_spec
from pathlib import Path

# In a checkout, dev.py installs Nonsuch. A folder of that name, or src/ alone, is not enough.
if not (getattr(find_spec("nonsuch"), "origin", None) and any(distributions(name="nonsuch"))):
    checkout = Path(__file__).resolve().parent / "../../.."
    if not (checkout / "src/nonsuch").exists():
        sys.exit("Nonsuch is missing: in your environment, run `pip install .` in its checkout.")
    runpy.run_path(str(checkout / "dev.py"), run_name="example")

from nonsuch.cli import main
from nonsuch.faces.com402 import TARGET, Block, BlockChain, Miner

__all__ = ["TARGET", "Block", "BlockChain", "Miner"]

USAGE = """\
Usage: python3 miner/miner.py ADDRESS PEERS [genesis]

  ADDRESS   address of this miner, HOST or HOST:PORT; without a port it is 5000
  PEERS     addresses of the other miners, separated by commas, or a file of them
  genesis   this word, for the one miner that makes the first block

python3 miner/miner.py --help lists more options."""

if __name__ == "__main__":
    if len(sys.argv) == 1:
        print(USAGE)
        sys.exit()
    # In a container there is no terminal for a picture of the chain: log every block instead.
    log = [] if sys.stdout.isatty() else ["--verbose"]
    main(["gossip", *log, *sys.argv[1:]])
