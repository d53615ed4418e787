"""Submit a job to a pool, watch it, and print the answer: `./pool_client.py [HOST:PORT]`."""

import os
import sys

import nonsuch
from nonsuch import Progress


def show(now: Progress) -> None:
    """The pool reports about twice a second."""
    print(f"{now.hashes:,} hashes in {now.seconds:.1f} s")


address = sys.argv[1] if sys.argv[1:] else "127.0.0.1:7270"
with nonsuch.Client(address, token=os.environ.get("NONSUCH_TOKEN", "")) as client:
    job = client.submit("Your transaction data", zeros=6)
    proof = job.result(progress=show)
print(proof.nonce, proof.hexdigest)
