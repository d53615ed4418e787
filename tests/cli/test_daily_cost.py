"""What a node says about the cost of a day, in virtual time."""

import asyncio
from contextlib import closing, suppress

import pytest

from nonsuch.cli import daily_cost
from nonsuch.cli.daily_cost import ChainSize, report_daily_cost
from nonsuch.cli.facts import FastChain
from nonsuch.cli.logs import fact_logger
from nonsuch.live.journal import Journal
from nonsuch.node import Persist

DAY = 86_400


@pytest.fixture
def reported(monkeypatch):
    def run(paces, journal=None, memory_bytes=500):
        """Each pace has the node's own and all new blocks in each second of one sample."""
        paces, logged, now, made, blocks = list(paces), [], 0.0, 0, 0

        async def sleep(seconds):
            nonlocal now, made, blocks
            if not paces:
                raise asyncio.CancelledError
            own, every = (int(pace * seconds) for pace in paces.pop(0))
            now, made, blocks = now + seconds, made + own, blocks + every
            if journal is not None:
                journal.commit([Persist("chain", b"block")] * every)

        job = report_daily_cost(
            lambda: ChainSize(made, blocks, memory_bytes), journal, logged.append, "add --slowly"
        )
        with monkeypatch.context() as patched, suppress(asyncio.CancelledError):
            patched.setattr(daily_cost, "monotonic", lambda: now)
            patched.setattr(asyncio, "sleep", sleep)
            asyncio.run(job(None))
        return logged

    return run


def test_a_fast_node_reports_once_what_the_blocks_of_all_nodes_take(reported, tmp_path):
    with closing(Journal(tmp_path / "chain", bytes, bytes)) as journal:
        logged = reported([(0, 0)] * 3 + [(10, 40)] * 9, journal)
    line = (tmp_path / "chain").read_bytes().splitlines(keepends=True)[-1]
    assert logged == [FastChain(40, 40 * DAY * len(line), 40 * DAY * 500, "add --slowly")]


def test_the_download_of_a_newcomer_is_not_taken_for_the_pace(reported):
    (fact,) = reported([(0, 9000), (5, 4000), (10, 20), (10, 20)])
    assert fact.blocks_per_second == 20


@pytest.mark.parametrize("paces", [[(1, 1)] * 9, [(0, 500)] * 9, [(50, 50), (0, 0)] * 5])
def test_a_slow_node_a_follower_and_short_bursts_cause_no_report(reported, paces):
    assert reported(paces) == []


def test_a_node_that_keeps_nothing_reports_nothing(reported):
    assert reported([(200, 200)] * 9, memory_bytes=0) == []


@pytest.mark.parametrize(
    ("memory_bytes", "cost"),
    [(0, "3.53 GB of disk"), (11 * 10**9, "3.53 GB of disk and 11.00 GB of memory")],
)
def test_people_read_gigabytes_and_the_option(capsys, memory_bytes, cost):
    fact_logger(json=False)(FastChain(235, 235 * DAY * 174, memory_bytes, "add --rounds"))
    assert capsys.readouterr().err.endswith(
        f" fast chain blocks_per_second=235 advice='a day at this pace takes {cost};"
        " add --rounds'\n"
    )
