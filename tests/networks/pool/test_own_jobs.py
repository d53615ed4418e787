"""The list of one user's jobs, with those that have ended."""

import msgspec

from nonsuch.networks.pool import pool as pool_module
from nonsuch.networks.pool.messages import Ask, Fetched, Report, Schedule, Withdraw
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.statistics import PoolStatistics
from tests.networks.pool.table import Table, submit
from tests.networks.pool.test_fairness import ENDLESS
from tests.networks.pool.test_full_pool import finishes, peer

SETTINGS = PoolSettings(finished_max=2)

STATES = {
    "expired": "expired",
    "queued": "queued",
    "cancelled": "cancelled",
    "fetched": "finished",
    "paused": "paused",
    "unfetched": "finished",
}


def page_of(seat, after=0):
    seat.says(Ask(after, own=True))
    page = msgspec.json.decode(seat.of(Report)[-1].statistics, type=PoolStatistics)
    return [(row.job, row.state) for row in page.jobs_described], page.more_after


def rows_of(seat, after=0):
    rows, after = page_of(seat, after)
    return rows + (rows_of(seat, after) if after else [])


def table_with_all_states():
    table = Table(SETTINGS)
    anna, ben = peer(table, "client", "anna"), peer(table, "client", "ben")
    for job, state in STATES.items():
        if state in ("finished", "expired"):
            finishes(anna, job)
        else:
            anna.says(submit(ENDLESS, job=job))
            ben.says(submit(ENDLESS, job=f"ben's {job}"))
    anna.says(Fetched("fetched"))
    anna.says(Withdraw("cancelled"))
    anna.says(Schedule("paused", paused=True))
    ben.says(Withdraw("ben's cancelled"))
    return table, anna


def test_each_job_of_the_user_is_on_one_page_in_the_order_of_arrival(monkeypatch):
    _, anna = table_with_all_states()
    for size in (1, 2, 4, 100):
        monkeypatch.setattr(pool_module, "DESCRIBED_MAX", size)
        assert rows_of(anna) == [*STATES.items()]


def test_a_restart_between_two_pages_hides_no_job(monkeypatch):
    monkeypatch.setattr(pool_module, "DESCRIBED_MAX", 4)
    table, anna = table_with_all_states()
    _, after = page_of(anna)
    anna = peer(Table(SETTINGS, records=table.disk.read()), "client", "anna")
    assert sorted(rows_of(anna, after)) == sorted(STATES.items())


def test_a_job_that_is_set_aside_is_listed_until_and_after_it_is_cancelled(monkeypatch):
    table = Table()
    peer(table, "client", "anna").says(submit(ENDLESS))
    monkeypatch.setattr("nonsuch.networks.pool.server.client_jobs.RANK_BITS_MIN", 257)
    table = Table(records=table.disk.read())
    anna, ben = peer(table, "client", "anna"), peer(table, "client", "ben")
    assert (rows_of(anna), rows_of(ben)) == ([("job", "queued")], [])
    assert b"kept for a later start" in anna.of(Report)[-1].statistics
    anna.says(Withdraw("job"))
    assert rows_of(anna) == [("job", "cancelled")]
