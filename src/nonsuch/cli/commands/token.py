"""`nonsuch token`: write a new token into a file that only its owner can read."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

from nonsuch.cli.access import read_token
from nonsuch.cli.options import argument
from nonsuch.cli.terminal import output, printable
from nonsuch.errors import as_local_error
from nonsuch.protocols.tokens import random_token
from nonsuch.support.system.durable_files import write_private_once


def token(file: Annotated[Path, argument("FILE", "File for the token")]) -> int:
    """The token is random, and only you can read the file. A file that exists stays as it is.

    Example: nonsuch token pool.token
    """
    with as_local_error(f"cannot write {file}"):
        is_new = write_private_once(file, f"{random_token()}\n".encode())
    read_token(file)  # An existing file may be empty, or open to other users.
    output.print(printable(f"wrote {file}" if is_new else f"{file} exists, and stays as it is"))
    return 0
