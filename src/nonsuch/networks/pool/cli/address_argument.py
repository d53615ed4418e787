"""Whether the first argument of a command is the pool's address, which may be left out.

If a word can be the address and leaves the command complete, it is the address: scripts rely on
that. Only the ids that Nonsuch makes are known by their form. A command says what it has guessed.
An id or a message may also begin with file: or env:, or have /key- in it.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

import msgspec

from nonsuch.cli.access import parse_address, without_key
from nonsuch.cli.inputs import MessageMissing
from nonsuch.cli.terminal import note
from nonsuch.errors import LocalError, PoolUnavailable, check_text
from nonsuch.live.sockets.interfaces import host_ips
from nonsuch.networks.pool.cli.options import default_pool
from nonsuch.networks.pool.client import SHORT_JOB_BYTES
from nonsuch.networks.pool.messages import JobId
from nonsuch.networks.pool.submitting.requests import JOB_BYTES
from nonsuch.support.system import quoting
from nonsuch.support.text.invitations import (
    gives_address,
    has_key,
    hide_keys,
    refuse_invitation,
    source_of,
)
from nonsuch.support.text.program_name import program
from nonsuch.work.questions import Subject

WORD_CHARACTERS_SHOWN = 40

INPUT_SECONDS = 1.0
"""After this time, `submit WORD` says that it waits for standard input, which may never end."""

_Read = Callable[[str | None], Subject]

_JOB = re.compile(f"[0-9a-f]{{{2 * JOB_BYTES}}}")
_SHORT_JOB = re.compile(f"[0-9a-f]{{{2 * SHORT_JOB_BYTES}}}")
_ADDRESS = re.compile(
    r"""
    localhost | [0-9]{1,5} | \w+://\S+
    | [\w-]+ (\.[\w-]+)+ \.? ([:/]\S*)?       # 192.0.2.7, pool.example
    | [\w.-]+ : [0-9]* (/\S*)?                # lab:7270
    | \[ \S*:\S* \] (:[0-9]*)?                # [::1]:7270
    | [0-9a-f]* (:[0-9a-f.]*){2,} (%\S+)?     # ::1
    | \S+ @ [\w.:%\[\]-]+ | \S+ \? (\S*&)? (key|token) = \S*
    """,
    re.VERBOSE | re.IGNORECASE,
)


def _has_address_form(word: str) -> bool:
    """Whether a word has the form of an address, even with a mistake, and is not a bare name."""
    return bool(_ADDRESS.fullmatch(word.strip())) or has_key(word) or gives_address(word)


def _may_be_host_name(word: str) -> bool:
    """Whether a word can be the name of a host as well as a message or a job's id."""
    return not _has_address_form(word) and bool(_host_in(word))


def _host_in(word: str) -> str:
    """Empty if a word is not a valid address."""
    try:
        return parse_address(without_key(word)[0], "POOL").host
    except LocalError:
        return ""


def split_jobs(words: Sequence[str], *, needs_job: bool) -> tuple[str, list[str]]:
    """The address and the ids in `[POOL] JOB…`. Raises `LocalError` for an invalid id."""
    if words and _is_pool_argument(words[0], is_job_missing=needs_job and len(words) == 1):
        pool, *jobs = words
    else:
        pool, jobs = default_pool(), [*words]
    for job in jobs:
        _validate_job_id(job)
    if jobs and len(jobs) == len(words) and not _is_generated_job_id(jobs[0]):
        _note_guess(jobs[0], f"a job of the pool at {pool}")
    return pool, jobs


def _is_pool_argument(word: str, *, is_job_missing: bool) -> bool:
    if _has_address_form(word):
        return True
    if is_job_missing or not _may_be_host_name(word) or _JOB.fullmatch(word):
        return False
    # A dashboard's id looks like the names that some sites give their machines: ad123456.
    return not _SHORT_JOB.fullmatch(word) or bool(host_ips(word))


def _is_generated_job_id(job: str) -> bool:
    return bool(_JOB.fullmatch(job) or _SHORT_JOB.fullmatch(job))


def _validate_job_id(job: str) -> None:
    """The pool would close the connection after an invalid id."""
    check_text(job, "JOB")
    refuse_invitation(job, "JOB")
    try:
        msgspec.convert(job, JobId)
    except msgspec.ValidationError:
        fault = f"{_quote(job)}, with {len(job)} characters, is too long" if job else "it is empty"
        raise LocalError(f"JOB must be an id that `submit` printed; {fault}") from None


@contextmanager
def unknown_host_explained(pool: str, what: str) -> Iterator[None]:
    """If no host has the name `pool`, add to the error how to type the word as `what`."""
    try:
        yield
    except PoolUnavailable as error:
        if not _may_be_host_name(pool) or host_ips(_host_in(pool)):
            raise
        raise PoolUnavailable(f"{error}; {how_to_type(pool, what)}") from None


def how_to_type(word: str, what: str) -> str:
    """Advice for a word that was taken for the address, but may be `what`."""
    taken = f"{_quote(word)} is taken for the pool's address"
    return f"{taken}; if it is {what}, type an address such as {default_pool()} before it"


def split_submit(
    first: str | None, second: str | None, read: _Read, *, has_source: bool
) -> tuple[str, Subject]:
    """The address and the subject in `[POOL] [MESSAGE]`. With `has_source`, an option has the text.

    `read` makes the subject of a message; of None it reads that option, or standard input.
    """
    if first is None:
        return default_pool(), read(None)
    if second is not None or has_source:
        refuse_invitation(second or "", "MESSAGE")
        return first, read(second)
    return _split_single_argument(first, read)


def _split_single_argument(word: str, read: _Read) -> tuple[str, Subject]:
    if word == "-":
        return default_pool(), read(word)
    if _has_address_form(word) or _may_be_host_name(word):
        try:
            return word, _read_stdin_message(word, read)
        except MessageMissing as error:
            if _has_address_form(word):
                raise LocalError(f"{error}; {how_to_type(word, 'the message')}") from None
    subject = read(word)
    if _may_be_host_name(word) or len(word.split()) == 1:  # Others are no mistyped addresses.
        _note_guess(word, f"the message, and {default_pool()} for the pool")
    return default_pool(), subject


def _read_stdin_message(pool: str, read: _Read) -> Subject:
    if not _may_be_host_name(pool):
        return read(None)
    command = f"{program()} {quoting.join(['submit', default_pool(), pool])}"
    waiting = f"waiting for a message on standard input; if {_quote(pool)} is the message, type"
    timer = threading.Timer(INPUT_SECONDS, note, [f"{waiting}: {command} …"])
    timer.start()
    try:
        subject = read(None)
    finally:
        timer.cancel()
    note(f"{_quote(pool)} is taken for the pool's address, and standard input for the message")
    return subject


def _note_guess(word: str, meaning: str) -> None:
    why = " names no whole invitation, so it" if source_of(word) else ""
    note(f"{_quote(word)}{why} is taken for {meaning}")


def _quote(word: str) -> str:
    return repr(hide_keys(word)[:WORD_CHARACTERS_SHOWN])
