"""`nonsuch status` shows a pool or a job; `nonsuch cancel` withdraws a job."""

from __future__ import annotations

from functools import partial
from json import dumps, loads
from typing import Annotated

import msgspec
from msgspec.structs import asdict

from nonsuch import LocalError
from nonsuch.cli import EXIT_NO, options
from nonsuch.cli.access import POOL_PORT, Access
from nonsuch.cli.logs import add_nonce_text
from nonsuch.cli.options import argument, flag
from nonsuch.cli.terminal import output, print_result, printable
from nonsuch.errors import check_text
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.cli.options import JobName, PoolAddress
from nonsuch.networks.pool.cli.progress import format_miners
from nonsuch.networks.pool.cli.submit import ask_pool
from nonsuch.networks.pool.messages import Ask, JobId, Watch, Withdraw
from nonsuch.networks.pool.statistics import PoolStatistics
from nonsuch.node import FIRST_CONTACT_SECONDS
from nonsuch.text.addresses import Place
from nonsuch.text.rows import aligned
from nonsuch.text.words import (
    format_characters,
    format_count,
    format_duration,
    format_part,
    format_rate,
)

JOB_CHARACTERS_SHOWN = 40


def status(
    pool: PoolAddress = f"127.0.0.1:{POOL_PORT}",
    job: Annotated[str | None, argument("JOB", "Job id that `submit` printed")] = None,
    wait: Annotated[bool, flag("Wait until the job is finished", "--wait")] = False,
    token_file: options.TokenFile = None,
    key: options.Key = None,
    tls: options.Tls = False,
    tls_ca: options.TlsAuthority = None,
    json: options.Json = False,
) -> int:
    """Without JOB, the command shows the miners and jobs of the pool.

    With JOB it shows the progress of that job, or its answer if it is finished. The exit code is 1
    if the job is finished and no nonce meets its target.

    Example: nonsuch status 192.0.2.7
    """
    access = Access.found(pool, token_file, key=key, tls=tls, authority=tls_ca)
    if job is None:
        if wait:
            raise LocalError("--wait needs a JOB to wait for")
        return _pool_status(access, json=json)
    _check_job(job)
    return _job_status(access, job, wait=wait, json=json)


def cancel(
    pool: PoolAddress,
    job: JobName,
    token_file: options.TokenFile = None,
    key: options.Key = None,
    tls: options.Tls = False,
    tls_ca: options.TlsAuthority = None,
) -> int:
    """The pool stops the job and forgets it.

    Example: nonsuch cancel 192.0.2.7 0123456789abcdef
    """
    access = Access.found(pool, token_file, key=key, tls=tls, authority=tls_ca)
    _check_job(job)
    asked = ask_pool(Withdraw(job), access, stays=True)
    if asked.signal:
        return asked.left(
            f"stopped; the pool at {access.place} has not said that it withdrew {job}"
        )
    output.print(f"withdrawn {job}")
    return 0


def _check_job(job: str) -> None:
    """Raise `LocalError` for an invalid job id: the pool would close the connection."""
    check_text(job, "JOB")
    try:
        msgspec.convert(job, JobId)
    except msgspec.ValidationError:
        raise LocalError(
            f"JOB must be an id that `submit` printed; {job[:JOB_CHARACTERS_SHOWN]!r}, with"
            f" {len(job)} characters, is too long"
        ) from None


def _pool_status(access: Access, *, json: bool) -> int:
    asked = ask_pool(Ask(), access, stays=False)
    if not asked.report:
        return asked.left(f"stopped; the pool at {access.place} has not answered")
    now = _read(asked.report, access.place)
    if json:
        output.print(_as_json(asked.report))
    else:
        _print_pool(access.place, now)
    return 0


def _read(report: bytes, place: Place) -> PoolStatistics:
    """Read the statistics of a pool. Raises `LocalError` if they are invalid."""
    try:
        report.decode()  # msgspec does not check the text of unknown fields.
        return msgspec.json.decode(report, type=PoolStatistics)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise LocalError(f"cannot read the report of the pool at {place}: {error}") from None


def _as_json(report: bytes) -> str:
    """The report as JSON. It is ASCII, so names of miners cannot move the cursor."""
    values = loads(report)
    for job in values.get("jobs_described", ()):
        add_nonce_text(job)
    return dumps(values, separators=(",", ":"))


def _print_pool(place: Place, now: PoolStatistics) -> None:
    output.print(f"pool     {place}, up {format_duration(now.seconds)}")
    if now.is_relay:
        output.print(f"relay    the pool above {_upstream(now)}")
    silent = f"{now.miners_silent} silent, " if now.miners_silent else ""
    output.print(f"miners   {now.miners}, {silent}{now.miners_idle} idle, {_rates(now)}")
    # A miner with one worker, such as a phone, is shown without it.
    workers = now.workers - sum(each.workers == 1 for each in now.miners_described)
    if workers > 0 or now.slots not in (0, now.miners - now.miners_silent):
        output.print(f"slots    {_slots(now.slots, workers)}")
    lost = ", ".join(f"{count} {cause}" for cause, count in sorted(now.requeues.items()))
    lines = {name: line.format_map(asdict(now)) for name, line in now.lines.items()}
    output.print(f"jobs     {lines['jobs']}")
    if now.jobs_set_aside:
        output.print(
            f"aside    {now.jobs_set_aside} kept for a later start; the pool's log says why"
        )
    for job in now.jobs_described:
        if job.why:
            output.print(f"waits    {printable(job.job)}: {printable(job.why)}")
    output.print(f"shards   {lines['shards']}")
    output.print(f"lost     {printable(lost) or 'nothing'}")
    output.print(f"audits   {lines['audits']}")
    if now.jobs_described:
        output.print(_jobs_table(now))
    if now.miners_described:
        output.print(_miners_table(now))


def _rates(now: PoolStatistics) -> str:
    """Rates of different hash functions cannot be added."""
    if now.rates.keys() <= {"sha256"}:
        return f"{format_rate(now.rate)} together"
    each = (f"{format_rate(rate)} of {printable(name)}" for name, rate in now.rates.items())
    return " and ".join(each)


def _upstream(now: PoolStatistics) -> str:
    if now.upstream_reached:
        return "is reached"
    silent = now.upstream_silent_seconds
    return "is not reached" + (f", for {format_duration(silent)}" if silent else "")


def _jobs_table(now: PoolStatistics) -> str:
    named = any(job.function != "sha256" for job in now.jobs_described)
    lines = [["job", "done", "nonces", "best nonce", *(["hash"] if named else [])]]
    for job in now.jobs_described:
        best = "" if job.nonce is None else format_characters(job.characters) or str(job.nonce)
        done, total = format_part(job.done, job.total), format_count(job.total)
        lines.append([job.job, done, total, best, *([job.function] if named else [])])
    return aligned(lines, left=["job"])


def _miners_table(now: PoolStatistics) -> str:
    many = any(each.slots != 1 or each.workers > 1 for each in now.miners_described)
    named = any(each.function != "sha256" for each in now.miners_described)
    columns = ["rate", "leases", "shards", "shares", "expected", *(["hash"] if named else [])]
    lines = [["miner", *(["slots"] if many else []), *columns]]
    for each in now.miners_described:
        slots = [_slots(each.slots, each.workers)] if many else []
        row = (each.leases, each.results, each.shares, f"{each.expected:.0f}")
        silent = f"silent for {format_duration(each.heard_seconds)}"
        rate = silent if each.silent else format_rate(each.rate)
        lines.append([each.name, *slots, rate, *map(str, row), *([each.function] if named else [])])
    return aligned(lines, left=["miner"])


def _slots(slots: int, workers: int) -> str:
    return f"{slots} on {workers} workers" if workers > 1 else f"{slots}"


_JSON_NAMES = {"rate": "hashes_per_second", "silent": "miners_silent", "unable": "miners_unable"}
"""Names in the output of `--json` that are clearer than those of the fields of `Progressed`."""


def _job_status(access: Access, job: str, *, wait: bool, json: bool) -> int:
    contact_seconds = FIRST_CONTACT_SECONDS if wait else 0.0
    asked = ask_pool(Watch(job), access, stays=wait, contact_seconds=contact_seconds)
    latest = asked.progress
    if latest is None:
        return asked.left(f"stopped; the pool at {access.place} has not answered")
    if wait and asked.core.answer is None:
        return asked.left(f"job {job} goes on")
    print_result(_as_values(latest), partial(_print_job, latest), json=json)
    return EXIT_NO if latest.finished and latest.nonce is None else 0


def _as_values(latest: facts.Progressed) -> dict[str, object]:
    """The output of `--json` for a job."""
    values = {_JSON_NAMES.get(name, name): value for name, value in asdict(latest).items()}
    first: dict[str, object] = {name: values[name] for name in ("job", "finished", "nonce")}
    first["nonce_text"] = None if latest.nonce is None else str(latest.nonce)
    if not latest.characters:
        del values["characters"]
    return first | values


def _print_job(latest: facts.Progressed) -> None:
    output.print(f"job      {latest.job}, {'finished' if latest.finished else 'running'}")
    name = "nonce" if latest.finished else "best"
    nonce = "none" if latest.nonce is None else latest.nonce
    output.print(f"{name:9}{nonce}")
    if latest.characters:
        output.print(f"written  {format_characters(latest.characters)}")
    is_early = latest.finished and latest.done < latest.total
    part = "the rest is not needed" if is_early else format_part(latest.done, latest.total)
    output.print(f"done     {format_count(latest.done)} of {format_count(latest.total)}, {part}")
    if not latest.finished:
        miners = format_miners(latest.miners, latest.silent, latest.unable)
        output.print(f"rate     {format_rate(latest.rate)}, {miners}")
        if why := latest.why_waiting or latest.why:
            output.print(f"waits    {printable(why)}")
