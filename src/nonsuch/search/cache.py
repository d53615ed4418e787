"""Small files that save time on the next start: compiled objects and calibrations.

Anything wrong here, from a full disk to a truncated file, only means computing again, so nothing in
this file raises. What is kept are objects that will be run as code and numbers that choose between
them. So a folder that another user could write to is not used. Every entry has a checksum over its
format, kind, key and content: one that is damaged or was copied over another one is made again.
"""

from __future__ import annotations

import contextlib
import hashlib
import logging
import os
import re
from pathlib import Path

import platformdirs

from nonsuch.support.basics.once_log import log_once
from nonsuch.support.system.files import MOMENT_SECONDS, remove, replace
from nonsuch.support.system.permissions import create_private, ensure_private_folder, only_we_write

CACHE_VARIABLE = "NONSUCH_CACHE"
"""Environment variable: another folder for the cache, or `off`."""

CACHE_BYTES_MAX = 16 * 2**20
"""A compiled layout is 15 to 60 KB; past this sum the oldest entries are deleted."""

_FORMAT = 2
"""Another number makes all entries anew."""

_ENDING = ".nonsuch"

_ENTRY_NAME = re.compile(rf".*{re.escape(_ENDING)}|[0-9a-f]{{32}}\.o|rates-[0-9a-f]{{32}}\.json")
"""The names of entries, unfinished ones too. Those of format 1 had other endings."""

_CHECKSUM_SIZE = 32

_log = logging.getLogger(__name__)


def cache_folder() -> Path | None:
    """Where entries are kept, created if need be; None if there is no safe folder for them."""
    chosen = os.environ.get(CACHE_VARIABLE, "")
    if chosen == "off":
        return None
    try:
        folder = Path(chosen or platformdirs.user_cache_dir("nonsuch", appauthor=False))
        if not chosen and not folder.is_absolute():
            raise RuntimeError("this user has no home folder")
        ensure_private_folder(folder)
        if only_we_write(folder):
            return folder
        _log_cache_unusable(f"other users may write to {folder}")
    except OSError as error:
        _log_cache_unusable(f"{error.filename}: {error.strerror}")
    except RuntimeError as error:  # How platformdirs says that it finds no home folder.
        _log_cache_unusable(str(error))
    return None


def _log_cache_unusable(reason: str) -> None:
    advice = f"set {CACHE_VARIABLE} to another folder"
    log_once(_log.info, f"compiled code is not kept: {reason}; {advice}")


def read_cache(kind: str, key: str) -> bytes | None:
    """What `write_cache` has kept for this kind and key; None if that is missing or damaged."""
    folder = cache_folder()
    if folder is None:
        return None
    identity = _key_digest(kind, key)
    try:
        entry = (folder / _file_name(kind, identity)).read_bytes()
    except OSError:
        return None
    checksum, content = entry[:_CHECKSUM_SIZE], entry[_CHECKSUM_SIZE:]
    return content if _checksum(identity, content) == checksum else None


def write_cache(kind: str, key: str, content: bytes) -> None:
    """Keep `content`; other processes see all of it or nothing.

    `kind` is a short word for the file name. `key` must have all that the content depends on.
    """
    folder = cache_folder()
    if folder is None:
        return
    identity = _key_digest(kind, key)
    draft = folder / f"{os.urandom(8).hex()}{_ENDING}"
    try:
        file = create_private(draft)
    except OSError as error:
        _log_cache_unusable(f"{folder}: {error.strerror}")
        return
    with contextlib.suppress(OSError):
        try:
            with file:
                file.write(_checksum(identity, content) + content)
            replace(draft, folder / _file_name(kind, identity), MOMENT_SECONDS)
        except OSError:
            remove(draft, MOMENT_SECONDS)
        _evict_oldest(folder)


def _key_digest(kind: str, key: str) -> bytes:
    return hashlib.sha256(repr((_FORMAT, kind, key)).encode()).digest()


def _file_name(kind: str, identity: bytes) -> str:
    return f"{kind}-{identity.hex()[:32]}{_ENDING}"


def _checksum(identity: bytes, content: bytes) -> bytes:
    """It covers the identity too, so that an entry under the name of another one is not used."""
    return hashlib.sha256(identity + content).digest()


def _evict_oldest(folder: Path) -> None:
    """Delete the oldest entries. People may have other files in a folder that they chose."""
    files = (file for file in folder.iterdir() if _ENTRY_NAME.fullmatch(file.name))
    entries = [(file.stat().st_mtime, file.stat().st_size, file) for file in files]
    total = 0
    for _, size, file in sorted(entries, reverse=True):
        total += size
        if total > CACHE_BYTES_MAX:
            file.unlink(missing_ok=True)
