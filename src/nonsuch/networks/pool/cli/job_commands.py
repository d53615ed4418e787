"""`nonsuch cancel`, `pause` and `resume`: change jobs that a pool has already."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Annotated

from nonsuch import LocalError
from nonsuch.cli import EXIT_BAD_INPUT, EXIT_SIGNAL, options
from nonsuch.cli.access import Access
from nonsuch.cli.options import argument, flag
from nonsuch.cli.terminal import errors, note, output, printable
from nonsuch.networks.pool.cli import address_argument
from nonsuch.networks.pool.cli.options import OptionalPool, priority_option
from nonsuch.networks.pool.cli.report_pages import fetch_report
from nonsuch.networks.pool.cli.requests import ask_many
from nonsuch.networks.pool.client import TOO_OLD, Client
from nonsuch.networks.pool.messages import Schedule, Withdraw
from nonsuch.networks.pool.submitting.requests import raise_if_failed
from nonsuch.text.formatting import plural

Jobs = Annotated[list[str] | None, argument("JOB…", "Job ids that `submit` printed", usual=False)]
All = Annotated[bool, flag("All your own jobs", "--all")]

_ENDED = ("done", "cancelled", "expired")
"""Causes of a refusal if the job has ended meanwhile."""


def cancel(
    pool: OptionalPool = None,
    job: Jobs = None,
    all_own: All = False,
    token_file: options.TokenFile = None,
    key: options.Key = None,
    tls: options.Tls = False,
    tls_ca: options.TlsAuthority = None,
) -> int:
    """The pool stops the jobs, and forgets their progress.

    If the pool refuses one job, the command continues with the others; the exit code is then 2.

    Example: nonsuch cancel 0123456789abcdef
    """
    access = partial(Access.found, token_file=token_file, key=key, tls=tls, authority=tls_ca)
    return _JobCommand("cancel", "withdrew", "withdrawn", Withdraw, all_own).run(pool, job, access)


def pause(
    pool: OptionalPool = None,
    job: Jobs = None,
    all_own: All = False,
    token_file: options.TokenFile = None,
    key: options.Key = None,
    tls: options.Tls = False,
    tls_ca: options.TlsAuthority = None,
) -> int:
    """A paused job keeps its progress until `resume`, also if the pool restarts.

    The command waits until the miners have finished the shards that they have begun. If the pool
    refuses one job, the command continues with the others; the exit code is then 2.

    Example: nonsuch pause --all
    """
    access = partial(Access.found, token_file=token_file, key=key, tls=tls, authority=tls_ca)
    request = partial(Schedule, paused=True)
    return _JobCommand("pause", "paused", "paused", request, all_own).run(pool, job, access)


def resume(
    pool: OptionalPool = None,
    job: Jobs = None,
    all_own: All = False,
    priority: Annotated[int | None, priority_option("unchanged")] = None,
    token_file: options.TokenFile = None,
    key: options.Key = None,
    tls: options.Tls = False,
    tls_ca: options.TlsAuthority = None,
) -> int:
    """Paused jobs continue where they were. --priority also works for jobs that are not paused.

    Of your own jobs, only those with the highest priority run. If the pool refuses one job, the
    command continues with the others; the exit code is then 2.

    Example: nonsuch resume 0123456789abcdef --priority 5
    """
    access = partial(Access.found, token_file=token_file, key=key, tls=tls, authority=tls_ca)
    request = partial(Schedule, paused=False, priority=priority)
    return _JobCommand("resume", "resumed", "resumed", request, all_own).run(pool, job, access)


@dataclass
class _JobCommand:
    """One `request` for several jobs, with the three forms of its verb."""

    verb: str
    past: str
    participle: str
    request: Callable[[str], Withdraw | Schedule]
    all_own: bool
    _unanswered: dict[str, None] = field(default_factory=dict)
    _busy: dict[str, None] = field(default_factory=dict)
    """Paused jobs whose miners still finish their shards."""
    _code: int = 0

    def run(self, pool: str | None, jobs: list[str] | None, find: Callable[[str], Access]) -> int:
        """Change the jobs that the arguments name. Returns the exit code."""
        pool, jobs = self._split_pool_and_jobs([] if pool is None else [pool, *(jobs or ())])
        access = find(pool)
        with address_argument.unknown_host_explained(pool, "a job"):
            return self._change_jobs(jobs or self._fetch_own_job_ids(access), access)

    def _split_pool_and_jobs(self, words: Sequence[str]) -> tuple[str, list[str]]:
        pool, jobs = address_argument.split_jobs(words, needs_job=not self.all_own)
        if jobs and self.all_own:
            raise LocalError("give JOB or --all, not both")
        if not jobs and not self.all_own:
            advice = f"; {address_argument.how_to_type(pool, 'a job')}" if words else ""
            raise LocalError(
                f"no JOB to {self.verb}: give its id, or --all for all your own jobs{advice}"
            )
        return pool, jobs

    def _fetch_own_job_ids(self, access: Access) -> list[str]:
        report = fetch_report(access, answers=False)
        if report.is_earlier:
            raise LocalError(f"{TOO_OLD.format('say which jobs are yours')}, or give their ids")
        jobs = [job.job for job in report.jobs if job.mine]
        if not jobs:
            note(f"you have no open jobs in the pool at {access.place}")
        return jobs

    def _change_jobs(self, jobs: Sequence[str], access: Access) -> int:
        """All jobs are paused before the first is waited for: their shards end at the same time."""
        self._unanswered = dict.fromkeys(jobs)
        take = partial(self._print_reply, access)
        signal = ask_many([*map(self.request, self._unanswered)], access, take, stays=False)
        if self._busy and not signal:
            signal = ask_many([*map(Schedule, self._busy)], access, take, stays=True)
        if signal:
            errors.print(f"nonsuch: {printable(self._stop_message(access))}")
        return EXIT_SIGNAL + signal if signal else self._code

    def _print_reply(self, access: Access, job: str, core: Client) -> None:
        """Print the pool's answer. Raises `PoolError` if all other requests would fail too."""
        if not core.heard or core.cause == "refused":
            raise_if_failed(core, access.place)
        self._unanswered.pop(job, None)
        was_busy = job in self._busy
        self._busy.pop(job, None)
        has_ended = core.cause in _ENDED and (self.all_own or was_busy)
        if has_ended or core.answer is not None:
            is_cancelled = core.cause == "cancelled"
            output.print(f"{'withdrawn' if is_cancelled else 'finished'} {printable(job)}")
        elif core.failure is not None:
            self._code = EXIT_BAD_INPUT
            failure = f"cannot {self.verb} {job} at {access.place}: {core.failure}"
            errors.print(f"nonsuch: {printable(failure)}")
        elif core.status is not None and not core.status.is_settled:
            self._busy[job] = None
        else:
            priority = core.status.priority if core.status else 0
            shown = f", priority {priority}" if priority else ""
            output.print(f"{self.participle} {printable(job)}{shown}")

    def _stop_message(self, access: Access) -> str:
        if self._unanswered:
            jobs = _format_jobs([*self._unanswered])
            return f"stopped; the pool at {access.place} has not said that it {self.past} {jobs}"
        return f"stopped; miners still finish their shards of {_format_jobs([*self._busy])}"


def _format_jobs(jobs: Sequence[str]) -> str:
    return jobs[0] if len(jobs) == 1 else plural(len(jobs), "job")
