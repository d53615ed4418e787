"""One request to a pool on a connection of its own, as commands and dashboards send it."""

from __future__ import annotations

import random
import secrets
from collections.abc import Callable

from nonsuch import errors
from nonsuch.errors import PoolError
from nonsuch.live.driver import Node
from nonsuch.live.run import answered_in_time
from nonsuch.live.tcp import Address
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import Hello, Schedule, Submit, Withdraw
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.text.addresses import HostPort

JOB_BYTES = 8

DASHBOARD = "dashboard"
"""The name of a dashboard as a client, and so the owner of its jobs."""

_UNKNOWN_NONCE = ("unknown nonce encoding", "no nonce is written")
"""How pools of earlier releases refuse a puzzle that they do not know."""

_ERRORS: dict[str, type[PoolError]] = {
    "cancelled": errors.JobCancelled,
    "unknown": errors.UnknownJob,
    "expired": errors.AnswerExpired,
    "aside": errors.PoolUnavailable,
    "later": errors.PoolUnavailable,
    "wrong": errors.WrongAnswer,
}
"""By the `cause` of a client's failure. All other causes are refusals."""


def new_job_id() -> str:
    """An id that others cannot guess."""
    return secrets.token_hex(JOB_BYTES)


def error_of(pool: HostPort, reason: str, cause: str, *, was_heard: bool = True) -> PoolError:
    """The error for a request that has failed. If the pool `was_heard`, one runs at the address."""
    kind = _ERRORS.get(cause, errors.PoolRefused)
    # The reason of a failed connection has the address already, and says what to check.
    if str(pool) in reason:
        return kind(reason)
    if reason.startswith(_UNKNOWN_NONCE):
        return kind(
            f"the pool at {pool} is of an earlier release, and does not know this kind of nonce,"
            f" target or hash function ({reason}): update the pool"
        )
    return kind(
        f"the pool at {pool}: {reason}" + "; check that a pool runs there" * (not was_heard)
    )


def raise_if_failed(core: Client, pool: HostPort) -> None:
    """Raise a `PoolError` if this client has ended with a failure."""
    if core.failure is not None:
        raise error_of(pool, core.failure, core.cause, was_heard=core.heard)


async def wait_for_answer(
    job: Submit, host: str, port: int, token: str, observe: Callable[[object], None]
) -> None:
    """Submit a job to a pool and wait for its answer, without a time limit."""
    core = Client(Hello("client", token=token, name=DASHBOARD), job, random.Random(), patient=True)
    dial = Address(host, port, lambda: PoolWire(accepts_puzzles=True))
    await Node(core, dial=dial, observe=observe).run()


async def send_request(request: Submit | Schedule | Withdraw, pool: Address, token: str) -> Client:
    """Send a dashboard's request, and return its client after the pool's first reply.

    Raises `LocalError` if the pool does not reply in time.
    """
    hello = Hello("client", token=token, name=DASHBOARD)
    core = Client(hello, request, random.Random(), stays=False)
    async with answered_in_time():
        await Node(core, dial=pool).run()
    return core
