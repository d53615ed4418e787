"""Notices that a process logs only once."""

from __future__ import annotations

from collections.abc import Callable

logged: dict[str, object] = {}
"""The texts of the notices so far."""


def log_once(log: Callable[[str], None], text: str) -> None:
    """Log this text, unless a thread has logged it or is just doing so."""
    claim = object()
    if logged.setdefault(text, claim) is claim:  # Atomic, without a lock that a fork could inherit.
        log(text)
