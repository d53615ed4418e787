"""Submit a job to a pool, watch it, and print the answer: `./pool_client.py [HOST:PORT]`."""

import os
import sys

import nonsuch
from nonsuch import Progress, Target


def show(now: Progress) -> None:
    """The pool reports about twice a second."""
    print(f"{now.hashes:,} hashes in {now.seconds:.1f} s")


proof = nonsuch.submit(
    sys.argv[1] if sys.argv[1:] else "127.0.0.1:7270",
    "Your transaction data",
    Target.from_zero_digits(6),
    token=os.environ.get("NONSUCH_TOKEN", ""),
    progress=show,
)
if proof is not None:
    print(proof.nonce, proof.hexdigest)
