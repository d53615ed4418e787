"""A pool's time to an answer while its miners crash. Needs pandas and matplotlib."""

import itertools
import random

import pandas as pd

import nonsuch


def seconds(shard_seconds: float, kills_per_minute: int, seed: int) -> object:
    """The virtual time of one run."""
    settings, rng = {"shard_seconds": shard_seconds}, random.Random(seed)
    pool = nonsuch.Simulation("pool", seed=seed, rate=[20] * 5, settings=settings, traffic=False)
    pool.submit("hello", upto=5_999)  # A minute of work for five miners.
    while not (finished := pool.facts("job finished")):
        pool.run(1)
        if rng.random() < kills_per_minute / 60:
            pool.restart(f"miner-{rng.randint(1, 5)}")  # This kills the miner first.
    return finished[0]["at"]


runs = [(*run, seconds(*run)) for run in itertools.product((2, 10), (0, 6, 12, 24), range(10))]
table = pd.DataFrame(runs, columns=["shard_seconds", "kills_per_minute", "seed", "seconds"])
table.to_csv("kills.csv", index=False)
times = table.groupby(["kills_per_minute", "shard_seconds"])["seconds"]
means, errors = times.mean().unstack(), 2 * times.sem().unstack()
means.plot(yerr=errors, marker="o", ylabel="seconds to the answer").figure.savefig("kills.png")
print(means.round(1), "Wrote kills.csv and kills.png.", sep="\n")
