"""The errors of this package. Their type says who made the mistake.

`LocalError`: the caller, or the person at the command line, asked for something impossible, such as
a target of zero. The message says what was wrong and what to do instead. The command line prints it
on one line and exits with 2.

`RemoteError`: a peer sent something that no correct, honest peer sends. Each class has a `cost`. A
session adds up the costs and disconnects the peer when its budget is spent. A `RemoteError` ends at
most the connection that it came from. A `LocalError` must not be caught to keep a connection alive.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, ClassVar

if TYPE_CHECKING:
    from pathlib import Path


class NonsuchError(Exception):
    """Base of all errors that this package raises on purpose."""


class LocalError(NonsuchError, ValueError):
    """The caller asked for something impossible. The message says what to do instead."""


class KernelUnavailable(LocalError):
    """No search kernel supports this puzzle or this machine. The message says why."""


class NoProof(LocalError):
    """The whole range was searched, and no nonce meets the target.

    >>> try:
    ...     nonsuch.solve("hello", zeros=4, upto=999)
    ... except nonsuch.NoProof:
    ...     print("search a longer range")
    search a longer range
    """


class RecordsRefused(LocalError):
    """A core cannot continue from its records. It knows no file, so the driver adds the name."""


class PoolError(LocalError):
    """A pool gives no valid answer. The subclasses say why, and whether a retry can help."""


class PoolUnavailable(PoolError):
    """The pool cannot be reached, or is too busy for the request. A later retry can succeed."""


class PoolRefused(PoolError):
    """The pool refuses the token, the job or the request. It would refuse a retry too."""


class UnknownJob(PoolRefused):
    """The pool has no job with this id."""


class AnswerExpired(UnknownJob):
    """The job has finished, but the pool has deleted its answer. Submit the job again."""


class JobCancelled(PoolError):
    """A person or a program has cancelled the job."""


class WrongAnswer(PoolError):
    """The client has checked the pool's answer, and it is wrong."""


class PeerUnavailable(LocalError):
    """A peer gives no answer, or refuses this client.

    If a transaction may have reached the peer, `PeerClient.transaction(error.long_id)` follows it.
    """

    long_id = ""


class TransactionFailed(LocalError):
    """A peer has refused a payment or a plain transaction, or a rival payment has won."""


class RemoteError(NonsuchError):
    """A peer broke the protocol. `cost` is subtracted from the peer's budget."""

    cost: ClassVar[int] = 100


class RemoteProtocolError(RemoteError):
    """Bytes that are not a message. Whatever follows them cannot be read either."""

    cost: ClassVar[int] = 1000


SHOWN_BITS_MAX = 288
"""Longer numbers are shown by their size; Python refuses to print more than 4,300 digits."""


@contextmanager
def as_local_error(what: str, file: Path | None = None, *, advice: str = "") -> Iterator[None]:
    """Turn an `OSError` into a `LocalError` that says `what` has failed, and why.

    If the `file` to open is a folder, Windows itself says only that permission is denied.
    """
    try:
        yield
    except OSError as error:
        is_folder = file is not None and os.path.isdir(file)  # noqa: PTH112 (it never raises)
        why = "Is a directory" if is_folder else error.strerror or error
        raise LocalError(f"{what}: {why}" + (f"; {advice}" if advice else "")) from None


def install_advice(extra: str) -> str:
    """How to get an extra. On a package index, the name `nonsuch` may be another project's.

    Peers may read this text, so it names no folder of this machine.
    """
    return (
        f"install the extra `{extra}` in Nonsuch's checkout, with `python3 dev.py setup`,"
        f' `pipx install --force ".[{extra}]"`, or in your environment `pip install ".[{extra}]"`'
    )


def options_to_arguments(message: str) -> str:
    """A command's error about an engine, with Python's arguments in place of the options."""
    message = re.sub(r"--engine (\S*[^\s:,])", r'engine="\1"', message)
    message = re.sub(r"--(threads|device)\b", r"\1=", message)
    return message.replace("--insecure", "insecure=True")


def check_text(text: str, what: str) -> bytes:
    """The UTF-8 of a text. Raises `LocalError` for a text from the system that has none."""
    try:
        return text.encode()
    except UnicodeEncodeError:
        raise LocalError(
            f"{what} must be UTF-8 text, but {text[:80]!r} is not:"
            " convert it, or set the terminal to UTF-8"
        ) from None


def validate_text(value: object, what: str) -> str:
    """A caller's text as a plain `str`: msgspec refuses that of NumPy."""
    if not isinstance(value, str):
        quoted = shown(value) if isinstance(value, int) else f"{value!r:.80}"
        raise LocalError(f"{what} must be a str, not {quoted}")
    check_text(value, what)
    return str(value)


def shown(value: float) -> str:
    """A number for a message. Very long ones are shown by their size."""
    if not isinstance(value, int) or value.bit_length() <= SHOWN_BITS_MAX:
        return str(value)
    return f"a {'negative ' if value < 0 else ''}number of {value.bit_length()} bits"
