"""The actions on jobs that every dashboard of a pool has: submit, pause, resume and cancel.

A dashboard is a client of its pool, so the pool checks its requests as it does all others. The
fleets differ only in how they reach the pool.
"""

from __future__ import annotations

import random
from abc import ABC, abstractmethod
from typing import Annotated

from msgspec import Meta

from nonsuch.errors import LocalError, UnknownJob, shown
from nonsuch.networks.pool.client import SHORT_JOB_BYTES, Client, request_of
from nonsuch.networks.pool.messages import Schedule, Submit, Withdraw
from nonsuch.web.actions import UPTO_MAX, Action, ApiRequest, Name, OverLimit, Text
from nonsuch.web.fleet import Fleet, JobOver
from nonsuch.work.questions import Subject
from nonsuch.work.target import ZERO_DIGITS_MAX, Target

_OVER = {"done": "has finished", "expired": "has finished", "cancelled": "was cancelled"}
"""What has become of a job, by the `cause` of the pool's refusal."""

Change = Schedule | Withdraw

Upto = Annotated[int, Meta(ge=0, extra_json_schema={"maximum": UPTO_MAX})]


class NewJob(ApiRequest, frozen=True):
    """A job for the pool. `upto` is its last nonce."""

    message: Text
    upto: Upto

    def __post_init__(self) -> None:
        super().__post_init__()
        _validate_last_nonce(self.upto)


class NewTargetJob(ApiRequest, frozen=True):
    """A job for the first hash that begins with `zeros` hex zeros. `upto` limits its nonces."""

    message: Text
    zeros: Annotated[int, Meta(ge=1, le=ZERO_DIGITS_MAX)]
    upto: Upto | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        _validate_last_nonce(self.upto or 0)


def _validate_last_nonce(upto: int) -> None:
    if upto > UPTO_MAX:  # msgspec has no bounds above 2**63.
        raise OverLimit(f"upto: it should be at most {UPTO_MAX:,}, not {shown(upto)}.")


class OnJob(ApiRequest, frozen=True):
    """The id of a job. It is not part of the path, because it may have any characters."""

    job: Name


ACTIONS = {
    "/api/jobs": Action(
        "submit",
        "Submit a job to the pool.",
        NewJob,
        lambda fleet, body: fleet.submit(body.message, body.upto),
    ),
    "/api/jobs/target": Action(
        "search",
        "Submit a job with a target to the pool.",
        NewTargetJob,
        lambda fleet, body: fleet.submit_target(body.message, body.zeros, body.upto),
    ),
    "/api/jobs/pause": Action(
        "pause", "Pause a job of the pool.", OnJob, lambda fleet, body: fleet.pause_job(body.job)
    ),
    "/api/jobs/resume": Action(
        "resume", "Resume a paused job.", OnJob, lambda fleet, body: fleet.resume_job(body.job)
    ),
    "/api/jobs/cancel": Action(
        "cancel", "Cancel a job of the pool.", OnJob, lambda fleet, body: fleet.cancel_job(body.job)
    ),
}


def job_for(
    message: str, upto: int | None, rng: random.Random, target: Target | None = None
) -> Submit:
    """A job for the nonces 0 to `upto`, or for all. Without a target, it wants the lowest hash."""
    stop = None if upto is None else upto + 1
    question = Subject.of(message.encode(errors="replace")).ask(target, stop=stop)
    return request_of(question, rng.randbytes(SHORT_JOB_BYTES).hex())


def _no_template_hint(message: str) -> str:
    """The form has no field for a template."""
    if not Subject.of(message.encode(errors="replace")).ask(None).has_placeholder:
        return ""
    return " Its {nonce} is hashed as text; for a nonce in that place, use submit --template."


class JobActions(Fleet, ABC):
    """A fleet with a pool. It can change the jobs of all clients."""

    @property
    @abstractmethod
    def _job_id_rng(self) -> random.Random:
        """The generator for the ids of jobs."""

    @abstractmethod
    async def _submit_job(self, job: Submit) -> None:
        """Submit a job to the pool. Raises `LocalError` if that is impossible."""

    @abstractmethod
    async def _send_request(self, change: Change) -> Client:
        """Send a request, and return its client after the pool's reply.

        Raises `LocalError` if the pool does not reply.
        """

    async def submit(self, message: str, upto: int) -> str:
        """See `Fleet`."""
        job = job_for(message, upto, self._job_id_rng)
        await self._submit_job(job)
        return f"Job {job.job} was submitted: nonces 0 to {upto:,}.{_no_template_hint(message)}"

    async def submit_target(self, message: str, zeros: int, upto: int | None) -> str:
        """See `Fleet`."""
        target = Target.from_zero_digits(zeros)
        job = job_for(message, upto, self._job_id_rng, target)
        await self._submit_job(job)
        wanted = f"a hash that begins with {'0' * zeros}"
        nonces = "" if upto is None else f", in the nonces 0 to {upto:,}"
        return f"Job {job.job} was submitted: {wanted}{nonces}.{_no_template_hint(message)}"

    async def pause_job(self, job: str) -> str:
        """See `Fleet`."""
        await self._change_job(Schedule(job, paused=True), "pause")
        return f"Job {job} was paused. Miners finish the shards that they have begun."

    async def resume_job(self, job: str) -> str:
        """See `Fleet`."""
        await self._change_job(Schedule(job, paused=False), "resume")
        return f"Job {job} was resumed."

    async def cancel_job(self, job: str) -> str:
        """See `Fleet`."""
        await self._change_job(Withdraw(job), "cancel")
        return f"Job {job} was cancelled."

    async def _change_job(self, change: Change, verb: str) -> None:
        client = await self._send_request(change)
        if client.failure is None:
            return
        if client.cause in _OVER:
            raise JobOver(f"Job {change.job} {_OVER[client.cause]}, so there is nothing to {verb}.")
        if client.cause == "unknown":
            raise UnknownJob(f"The pool has no job {change.job!r}: check the id.")
        raise LocalError(f"Cannot {verb} job {change.job}: {client.failure}.")
