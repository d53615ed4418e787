"""`nonsuch.solve(pool=…)`: a real pool gives the answers of this machine."""

import pytest

import nonsuch
from nonsuch import Halt, NoProof, SearchStopped, SearchTimeout


def test_a_pool_answers_each_kind_of_question(network):
    pool = network.pool()
    network.miner()
    seen = []
    for options in (
        {"upto": 5000, "start": 7},
        {"zeros": 3},
        {"ends": "abc"},
        {"zeros": 2, "count": 3},
        {"zeros": 2, "count": 3, "timeout": 300, "progress": seen.append},
        {"zeros": 2, "count": 30, "upto": 1000},
        {"zeros": 2, "count": 30, "upto": 1000, "timeout": 300},
    ):
        assert nonsuch.solve("x", **options, pool=network.address) == nonsuch.solve("x", **options)
    assert seen[-1].hashes > 0
    pool.wait_for("job accepted", count=30)
    with pytest.raises(NoProof):
        nonsuch.solve("x", 99, zeros=9, pool=network.address)


def test_a_halt_and_a_timeout_end_the_wait_for_a_pool(network):
    pool, halt = network.pool(), Halt()
    with pytest.raises(SearchStopped, match="was halted"):
        nonsuch.solve("x", zeros=9, pool=network.address, halt=halt, progress=lambda _: halt.set())
    pool.wait_for("job ended")
    with pytest.raises(SearchTimeout):
        nonsuch.solve("x", zeros=9, count=2, pool=network.address, timeout=0.1)
