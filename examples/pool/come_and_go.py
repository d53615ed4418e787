"""A pool searches for one job while its miners come and go."""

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

with nonsuch.LocalPool(miners=2) as pool:
    first, second = pool.miners
    job = pool.submit("Alice pays Bob 44", upto=199_999_999)
    while job.state == "queued":
        time.sleep(0.01)
    print("start   the job runs on", first.name, "and", second.name)

    first.kill()
    print("kill   ", first.name, "is", first.state)
    second.freeze()
    print("freeze ", second.name, "is", second.state)
    third = pool.add_miner()
    print("join   ", third.name, "is", third.state)
    second.thaw()
    print("thaw   ", second.name, "is", second.state)

    proof = job.result()
    print("nonce  ", proof.nonce)
    print("hash   ", proof.hexdigest)
