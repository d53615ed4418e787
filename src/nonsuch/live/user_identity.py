"""How servers know the person who uses this machine again: by a random text in the user's folder.

A name is not enough, because two people may have the same one, and an address changes with the
network. The text is as secret as a token: with a pool's key, its owner alone can cancel its jobs.
"""

from __future__ import annotations

import getpass
import secrets
import socket
from contextlib import suppress

from nonsuch.support.system import durable_files
from nonsuch.support.system.durable_files import first_bytes, state_folder
from nonsuch.support.system.permissions import ensure_private_folder

PERSON_BYTES = 16
PERSON_CHARACTERS_MAX = 2 * PERSON_BYTES
ACCOUNT_CHARACTERS_MAX = 128
FILE_BYTES_MAX = 1024
FILE_NAME = "person"


def own_name() -> str:
    """The name of a miner whose person has given none."""
    return socket.gethostname()


def own_account() -> str:
    """How others see the owner of a job: `login@host`."""
    try:
        login = f"{getpass.getuser()}@"
    except (OSError, KeyError, ImportError):  # A container may run under an id without a name.
        login = ""
    return (login + own_name()).encode(errors="replace").decode()[:ACCOUNT_CHARACTERS_MAX]


def own_user_secret() -> str:
    """The text for this user on this machine; another one each time if it cannot be kept."""
    new = secrets.token_hex(PERSON_BYTES)
    file = state_folder() / FILE_NAME
    with suppress(OSError, ValueError):
        ensure_private_folder(file.parent)
        if not file.exists():
            durable_files.write_private_once(file, new.encode())
        saved = first_bytes(file, FILE_BYTES_MAX).decode("ascii", "replace").strip()
        saved = saved[:PERSON_CHARACTERS_MAX]
        if saved.isalnum():
            return saved
        durable_files.write_private(file, new.encode())  # The file is damaged.
    return new
