"""A loss of power: a file keeps only what was synced, and `kill -9` alone loses nothing.

As a program, this file runs `nonsuch` with other syncs: each notes how long the file is.
"""

from __future__ import annotations

import os
import runpy
from pathlib import Path

NOTE = ".synced"

DRAFT = ".nonsuch-"
"""How the name of a file begins until it is complete, such as that of a pool's key."""


def lose_power(path: Path) -> None:
    """Cut the file, or all files in this folder, to what a process that was killed has synced."""
    for note in (_note(path), *path.glob(f"*{NOTE}")):
        file = note.with_name(note.name.removesuffix(NOTE))
        if file.name.startswith(DRAFT) and not file.exists():
            continue  # It was whole before it got its real name.
        if note.exists() and note.stat().st_size < file.stat().st_size:
            os.truncate(file, note.stat().st_size)


def _note(path: Path) -> Path:
    """An empty file of the same length: a kill cannot interrupt a change of its length."""
    return path.with_name(path.name + NOTE)


def _sync(handle: int) -> None:
    path = Path(f"/proc/self/fd/{handle}").readlink()
    if path.is_file():
        with _note(path).open("ab") as note:
            note.truncate(os.fstat(handle).st_size)


if __name__ == "__main__":
    os.fsync = _sync
    runpy.run_module("nonsuch", run_name="__main__", alter_sys=True)
