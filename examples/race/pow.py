#!/usr/bin/env python3
"""The lab's proof of work: `from pow import proof_of_work`, or `python3 pow.py [TEXT]`."""

import runpy
import sys
import time
from importlib.metadata import distributions
from importlib.util import find_spec
from pathlib import Path

# In a checkout, dev.py installs Nonsuch. A folder of that name, or src/ alone, is not enough.
if not (getattr(find_spec("nonsuch"), "origin", None) and any(distributions(name="nonsuch"))):
    checkout = Path(__file__).resolve().parent / "../.."
    if not (checkout / "src/nonsuch").exists():
        sys.exit("Nonsuch is missing: in your environment, run `pip install .` in its checkout.")
    runpy.run_path(str(checkout / "dev.py"), run_name="example")

import nonsuch
from nonsuch.networks.race.settings import race_target


def proof_of_work(data: str, difficulty: int = 2) -> tuple[int, str, float]:
    """The first nonce whose hash begins with `difficulty` pairs of zeros, that hash, and seconds.

    The hash is SHA-256 of `data` followed by the nonce in decimal.
    """
    began = time.perf_counter()
    proof = nonsuch.first(data, race_target(difficulty), preset="race")
    if proof is None:
        raise nonsuch.LocalError(f"no nonce has the difficulty {difficulty}: use a lower one")
    return proof.nonce, proof.hexdigest, time.perf_counter() - began


if __name__ == "__main__":
    if sys.argv[1:] in (["-h"], ["--help"]):
        print(__doc__)
        sys.exit()
    nonce, digits, seconds = proof_of_work(" ".join(sys.argv[1:]) or "Your transaction data")
    print(f"nonce  {nonce}\nhash   {digits}\ntime   {seconds} s")
