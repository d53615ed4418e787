"""Messages, nonces and targets as people type them. An error says how to correct the input."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import BinaryIO

from nonsuch import LocalError, Target
from nonsuch.cli.terminal import warn
from nonsuch.errors import as_local_error, shown
from nonsuch.search.message_input import MESSAGE_BYTES_MAX, hex_message, refuse_empty, text_message
from nonsuch.search.target_options import Wording, parse_target
from nonsuch.support.text.encodings import decode_text
from nonsuch.support.text.program_name import option_of
from nonsuch.support.text.quantities import check_bounds, parse_number
from nonsuch.work.hashcash_mail import is_mail
from nonsuch.work.puzzle import DIGEST_DIGITS

PROCESSES_PER_PROCESSOR_MAX = 4
"""More processes need memory, and are not faster."""

FLAGS = Wording(option_of, " ", warn)
"""The wording of commands."""

_NO_MESSAGE = "no message: give one as an argument, with --file, or on standard input"


class MessageMissing(LocalError):
    """There is no message to hash; the text of the error says how to give one."""


def parse_nonce(text: str, what: str, count: int) -> int:
    """Read a nonce of a puzzle that has `count` nonces."""
    nonce = parse_number(text, what)
    if not 0 <= nonce < count:
        raise LocalError(f"{what} must be a nonce from 0 to {count - 1}, not {shown(nonce)}")
    return nonce


def check_threads(threads: object) -> None:
    """Raise `LocalError` for a number of threads that a search does not accept."""
    if isinstance(threads, int):
        from nonsuch.search.machine import THREADS_MAX

        check_bounds(threads, "--threads", 1, THREADS_MAX)


def check_processes(processes: int | None) -> None:
    """Raise `LocalError` for a number of processes that would only need memory."""
    from nonsuch.support.system.resource_limits import installed_processors

    most = PROCESSES_PER_PROCESSOR_MAX * installed_processors()
    check_bounds(processes or 1, "--processes", 1, most)


def read_message(
    message: str | None, file: Path | None, *, hexadecimal: bool, binary: bool, mail: bool = False
) -> bytes:
    """Read the message from the argument, a file, or standard input.

    An argument must be UTF-8. Text from a file or from standard input is converted to UTF-8, and
    its last line ending is removed, so that the way in which it was saved does not matter.
    `hexadecimal` decodes hex digits, `binary` keeps the bytes as they are. An empty file is an
    error, and so is empty standard input, unless '-' asked for it. If it may be a `mail`, a mail
    keeps its bytes too: each of its parts has an encoding of its own.
    """
    if hexadecimal and binary:
        raise LocalError("use --hex or --binary, not both")
    if message is not None and file is not None:
        raise LocalError("give a message or --file, not both")
    if message is not None and message != "-":
        return hex_message(message, "the message") if hexadecimal else _message_as_utf_8(message)
    content, source = _read_file_or_stdin(file)
    if not content and message is None and file is None:
        raise MessageMissing(_NO_MESSAGE + '; use "" for an empty one')
    if hexadecimal:
        content = hex_message(decode_text(content, source), source)
    elif not (binary or (mail and is_mail(content))):
        content = text_message(content, source, "--binary")
    if message is None:
        refuse_empty(content, source)
    return content


def _read_file_or_stdin(file: Path | None) -> tuple[bytes, str]:
    source = "standard input" if file is None else str(file)
    with as_local_error(f"cannot read {source}", file):
        if file is not None:
            with file.open("rb") as stream:
                return _read_bounded(stream, source), source
        if sys.stdin is None or sys.stdin.isatty():
            raise MessageMissing(_NO_MESSAGE)
        return _read_bounded(sys.stdin.buffer, source), source


def _read_bounded(stream: BinaryIO, source: str) -> bytes:
    content = stream.read(MESSAGE_BYTES_MAX + 1)
    if len(content) > MESSAGE_BYTES_MAX:
        raise LocalError(
            f"{source} has more than {MESSAGE_BYTES_MAX} bytes: check that it is the right file"
        )
    return content


def _message_as_utf_8(message: str) -> bytes:
    content = message.encode("utf-8", "surrogateescape")
    try:
        content.decode()
    except UnicodeDecodeError as error:
        raise LocalError(
            f"the message is not UTF-8 text (byte {error.start});"
            " use --binary for raw bytes from a file"
        ) from None
    return content


def chosen_target(target: str | None) -> Target | None:
    """The target of --target; None without this option."""
    return None if target is None else parse_target(target, DIGEST_DIGITS, FLAGS)


def chosen_genesis(text: str | None) -> bytes | None:
    """The bytes of `--genesis-hash`, or None. The settings check their number."""
    if text is None:
        return None
    try:
        return bytes.fromhex(text)
    except ValueError:
        raise LocalError(
            f"--genesis-hash must be a hash of 64 hex digits, not {text[:80]!r}"
        ) from None
