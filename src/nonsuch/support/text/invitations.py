"""An invitation: one word with a pool's address, its certificate's fingerprint, and its key.

    nonsuch://192.0.2.7:7270/FINGERPRINT/key-KEY

It has no character that bash, zsh, cmd or PowerShell would change, so an IPv6 address has no
brackets. The key comes last: an error that shows the beginning of a long word leaves it out.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.text.addresses import HostPort, parse_host_port
from nonsuch.support.text.encodings import read_text

POOL_VARIABLE = "NONSUCH_POOL"
"""It may also have a plain address. Another variable may have a token, which errors would show."""

FILE_BYTES_MAX = 2**16
"""Enough for a letter with an invitation in it."""

_SAVE = "put the line of `pool --invite` into it"

# The patterns stay texts until they are needed: each start would compile them all.
_WHOLE = r"(?ai)nonsuch://\[?([\w.:-]+)\]?:([0-9]{1,5})/([0-9a-f]{64})/key-([a-z2-7]{8})(?!\w)"
_PART = r"(?i)(?:\A[0-9a-f]+|[0-9a-f]{16})/key-[a-z2-7]{8}(?![\w@])|(?:\A\W*|miner\s+)nonsuch:/"
# An id such as COMMIT/key-rotation looks like an invitation's end, with up to 40 hex digits.
_SECRET = r"(?i)[0-9a-f]{41}/key-[a-z2-7]{8}\b|nonsuch://[^/\s]+:[0-9]+/[0-9a-f\s]+/key-"
_KEY = r"(?i)(?<=[0-9a-f]{8}[/\\]key-)[a-z2-7]{8}"
_SOURCE = r"(?s)(env|file):(?![0-9]*(?:\Z|\?))(.+)"  # But file:7270 is a host and its port.


class PoolInvitation(NamedTuple):
    """`fingerprint` is the SHA-256 of the pool's certificate, in hex digits."""

    address: HostPort
    fingerprint: str
    key: str

    @property
    def text(self) -> str:
        """What people paste."""
        host, port = self.address
        return f"nonsuch://{host}:{port}/{self.fingerprint}/key-{self.key}"


def has_invitation(text: str) -> bool:
    """Whether a text that must be an address has an invitation, or its beginning or end."""
    return bool(re.search(_PART, text)) or has_key(text)


def has_key(text: str) -> bool:
    """Whether a text that may be an id or a message clearly has the key of an invitation."""
    return bool(re.search(_SECRET, text))


def refuse_invitation(text: str, what: str) -> None:
    """Raise `LocalError` for one in a token, an id or a message: another pool might get it."""
    if has_key(text):
        raise LocalError(
            f"{what} has an invitation: give that as the pool's address, in one word, or as"
            " file:PATH or env:NAME"
        )


def hide_keys(message: str) -> str:
    """A message without the keys of the invitations that it quotes."""
    return re.sub(_KEY, "...", message)


def shown_address(typed: str) -> str:
    """A pool's address for a command that a message suggests."""
    return "INVITATION" if has_invitation(typed) else typed


def source_of(typed: str) -> Path | str | None:
    """The file of `file:PATH`, or the name of `env:NAME`; None for all other texts."""
    if not (match := re.fullmatch(_SOURCE, typed)):
        return None
    # No shell expands this ~, and `Path.expanduser` raises for an unknown user.
    return match[2] if match[1] == "env" else Path(os.path.expanduser(match[2]))  # noqa: PTH111


def gives_address(word: str) -> bool:
    """Whether a word is `file:PATH` or `env:NAME`, and that has a whole invitation or address."""
    source = source_of(word)
    with suppress(LocalError, OSError):
        if isinstance(source, Path) and not source.is_file():
            return source.is_fifo()  # A pipe can be read only once.
        if source == POOL_VARIABLE:  # It has the default pool, which may be a pipe too.
            return bool(os.environ.get(POOL_VARIABLE, "").strip())
        return source is not None and bool(read_address(word))
    return False


def read_address(typed: str) -> tuple[PoolInvitation | str, Path | None]:
    """The invitation that a pool's address is or names, or else the address; and the file read."""
    text, origin = typed, ""
    if isinstance(name := source_of(typed), str):
        text, origin = os.environ.get(name, "").strip(), f" in {name}"
        if not (has_invitation(text) or (text and name == POOL_VARIABLE)):
            raise LocalError(f"the variable {hide_keys(name)} has no invitation: {_SAVE}")
    if not has_invitation(text) and isinstance(file := source_of(text), Path):
        return read_invitation(file), file
    return _parse_invitation(text, origin) if has_invitation(text) else text, None


def read_invitation(file: Path) -> PoolInvitation:
    """Raises `LocalError` unless the file has one whole invitation."""
    # An invitation is ASCII, so the code page of the text around it does not matter.
    content = read_text(file, FILE_BYTES_MAX, lambda data: data.decode("latin-1"))
    if not has_invitation(content):
        raise LocalError(f"{file} has no invitation: {_SAVE}")
    return _parse_invitation(content, f" in {file}")


def file_to_follow(file: Path | None) -> Path | None:
    """The path at which to read a file again, from any working folder; None for a pipe."""
    return file.absolute() if file is not None and file.is_file() else None


def _parse_invitation(text: str, origin: str) -> PoolInvitation:
    """People also copy the quotes or the command around it."""
    matches = set(re.findall(_WHOLE, text.lower()))
    if len(matches) > 1:
        raise LocalError(f"there are {len(matches)} invitations{origin}: keep only the newest")
    if not matches:
        raise LocalError(
            f"the invitation{origin} is cut off or changed: copy it again as one word, from"
            " nonsuch:// to the 8 characters after key-"
        )
    host, port, fingerprint, key = matches.pop()
    address = HostPort(host, int(port))
    what = f"the address of the invitation{origin}"
    return PoolInvitation(parse_host_port(str(address), what, address.port), fingerprint, key)
