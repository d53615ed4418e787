"""A job's state and progress in words, for summaries and drawings. The page has `page/words.js`."""

from __future__ import annotations

from nonsuch.networks.pool.statistics import JobState, job_state
from nonsuch.networks.pool.web.rows import Job
from nonsuch.support.text.formatting import format_hashes, format_part


def state_of(job: Job) -> JobState:
    """The word for people. The row's own `state` has the words of the API."""
    state = job_state(finished=job.state == "done", paused=job.paused, queued=job.waiting)
    return "cancelled" if job.state == "ended" else state


def progress_of(job: Job, verb: str) -> str:
    """How far an open job is: `40% done`, or with a target `40% of the expected work done`."""
    done, total = int(job.done), int(job.total)
    if not job.wanted or job.expected >= total:
        part = format_part(done, total, 0)
    elif job.expected:
        part = f"{format_part(done, int(job.expected), 0)} of the expected work"
    else:
        part = format_hashes(done)
    proofs = f"{job.found} of {job.count} proofs, " if job.count != 1 else ""
    return f"{'paused, ' * job.paused}{proofs}{part} {verb}"
