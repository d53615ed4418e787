"""Descriptors that must close when this process ends, although its forks live on.

A program that uses this package may fork, as `multiprocessing` does. The fork inherits every
descriptor, so it would keep a pipe open or a file locked. Windows has no forks.
"""

from __future__ import annotations

import os
import sys

_unshared: set[int] = set()


def keep_from_forks(descriptor: int) -> None:
    """Give later forks the null device in place of this descriptor, until `close_unshared`."""
    _unshared.add(descriptor)


def close_unshared(descriptor: int) -> None:
    """Close a descriptor of `keep_from_forks`."""
    _unshared.discard(descriptor)
    os.close(descriptor)


def _release_fds_in_fork() -> None:
    """The numbers stay in use, because the objects that own them may close them in the fork too."""
    if _unshared:
        null = os.open(os.devnull, os.O_RDWR)
        while _unshared:
            os.dup2(null, _unshared.pop(), inheritable=False)
        os.close(null)


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_release_fds_in_fork)
