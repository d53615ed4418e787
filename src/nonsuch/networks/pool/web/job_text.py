"""A job's state and progress in words, for summaries and drawings. The page has `page/words.js`."""

from __future__ import annotations

from nonsuch.networks.pool.web.rows import Job
from nonsuch.text.formatting import format_hashes, format_part


def state_of(job: Job) -> str:
    """One word: running, waiting, paused, done, cancelled or ended."""
    if job.paused or job.waiting:
        return "paused" if job.paused else "waiting"
    return "cancelled" if job.cancelled else job.state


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
