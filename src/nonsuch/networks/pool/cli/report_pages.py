"""A pool's report with all its jobs, which the pool sends in pages."""

from __future__ import annotations

from json import dumps, loads
from typing import NamedTuple

import msgspec
import typer

from nonsuch import LocalError
from nonsuch.cli.access import Access
from nonsuch.cli.logs import add_nonce_text
from nonsuch.networks.pool.cli.requests import ask_pool
from nonsuch.networks.pool.messages import JOB_VERSION, Ask
from nonsuch.networks.pool.statistics import JobStatistics, PoolStatistics
from nonsuch.text.addresses import HostPort

PAGES_MAX = 2_000
"""Pages of 100 jobs: ten times the jobs and answers that a pool keeps by default."""


class PagedReport(NamedTuple):
    """The statistics of the first page, the `jobs` of all pages, and the `pages` as JSON.

    A pool that `is_earlier` sends one page, and no owners.
    """

    statistics: PoolStatistics
    jobs: list[JobStatistics]
    pages: list[bytes]
    is_earlier: bool = False

    def as_json(self) -> str:
        """One object, also with fields that this release does not know.

        It is ASCII, so names and texts cannot move the cursor. Programs take `jobs_described` for
        the open jobs, so answers have a list of their own.
        """
        pages = [*map(loads, self.pages)]
        jobs = [job for page in pages for job in page["jobs_described"]]
        for job in jobs:
            add_nonce_text(job)
        lists = {
            "jobs_described": [job for job in jobs if not job.get("finished")],
            "answers_described": [job for job in jobs if job.get("finished")],
            "more_after": 0,
        }
        return dumps(pages[0] | lists, separators=(",", ":"))


def fetch_report(access: Access, *, answers: bool) -> PagedReport:
    """Ask for all pages; with `answers` also for the user's answers that no client has fetched."""
    pages, decoded, after = list[bytes](), list[PoolStatistics](), 0
    for _ in range(PAGES_MAX):
        sent = ask_pool(Ask(after, answers), access, stays=False)
        if sent.signal or not sent.report:
            code = sent.report_stop(f"stopped; the pool at {access.place} has not answered")
            raise typer.Exit(code)
        pages.append(sent.report)
        decoded.append(parse_page(sent.report, access.place))
        if not (after := decoded[-1].more_after):
            jobs = [job for page in decoded for job in page.jobs_described]
            return PagedReport(decoded[0], jobs, pages, sent.core.job_version < JOB_VERSION)
    raise LocalError(f"the report of the pool at {access.place} has more than {PAGES_MAX} pages")


def parse_page(page: bytes, address: HostPort) -> PoolStatistics:
    """Read the statistics of a pool. Raises `LocalError` if they are invalid."""
    try:
        page.decode()  # msgspec does not check the text of unknown fields.
        return msgspec.json.decode(page, type=PoolStatistics)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise LocalError(f"cannot read the report of the pool at {address}: {error}") from None
