"""How the owner's miners and clients find the token that a pool has made for itself.

As Bitcoin Core does with its cookie, the pool leaves it in the private state folder. The file's
name has the pool's address, its machine and its process, and the pool locks the file while it runs.
So a caller never sends the token to another account's server: not after the pool's end, not at
another loopback address, and not on another machine that shares the home folder.

An account that cannot write its state folder, as in many containers, uses a temporary folder.
"""

from __future__ import annotations

import os
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path

from nonsuch.live.data_folders import PREFIX, temporary_folder
from nonsuch.support.system.durable_files import discard, state_folder
from nonsuch.support.system.locks import is_locked, try_lock_file
from nonsuch.support.system.network_interfaces import loopback_id
from nonsuch.support.system.permissions import ensure_private_folder, is_ours
from nonsuch.support.system.processes import is_own_process


def _file_name(host: str, port: int | str, process: int | str) -> str:
    host = host.replace(":", "_")  # Windows allows no colon.
    return f"pool-{port}-{host}-{loopback_id()}-{process}.running"


def _has_process_here(file: Path) -> bool:
    process = file.stem.rpartition("-")[2]
    is_here = file.match(_file_name("*", "*", process))
    return is_here and process.isdecimal() and is_own_process(int(process))


def _has_state_folder() -> bool:
    return os.access(state_folder(), os.W_OK)


def offer_token(token: str, until: ExitStack, host: str, port: int) -> None:
    """Leave the token of this process's pool at this address.

    Raises `OSError` or `LocalError`.
    """
    with suppress(OSError):
        ensure_private_folder(state_folder())
    folder = state_folder() if _has_state_folder() else until.enter_context(temporary_folder())
    for file in folder.glob("pool-*.running"):
        if not (_has_process_here(file) or is_locked(file)):
            discard(file)  # Its pool was killed.
    file = folder / _file_name(host, port, os.getpid())
    until.callback(discard, file)
    if (handle := try_lock_file(file, is_private=True)) is not None:
        until.callback(os.close, handle)
        os.ftruncate(handle, os.write(handle, token.encode()))


def _folders() -> list[Path]:
    if _has_state_folder():
        return [state_folder()]
    return [*filter(is_ours, Path(tempfile.gettempdir()).glob(f"{PREFIX}*"))]


def offered_token(host: str, port: int) -> str:
    """The token of this user's pool at this address of this machine; empty if none runs there."""
    with suppress(OSError, ValueError):
        for folder in _folders():
            for file in folder.glob(_file_name(host, port, "*")):
                if _has_process_here(file) and is_locked(file):
                    return file.read_text("ascii")
    return ""
