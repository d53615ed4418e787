"""A pool searches for one job while its miners come and go."""

import time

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
