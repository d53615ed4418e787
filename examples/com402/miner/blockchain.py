"""Homework 9's chain: `from miner.blockchain import BlockChain`."""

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

from nonsuch.faces.com402 import BlockChain

__all__ = ["BlockChain"]
