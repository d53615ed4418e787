"""New Hashcash stamps. They need a clock and chance, which `work` does not have."""

from __future__ import annotations

import base64
import secrets
import time
from collections.abc import Callable

from nonsuch.search.progress import Progress
from nonsuch.search.solve import first
from nonsuch.work import hashcash
from nonsuch.work.target import Target

RANDOM_SIZE = 12
"""Bytes of a stamp's random field, as the program `hashcash` has them."""


def begun(message: bytes | str) -> hashcash.Stamp:
    """The unfinished stamp of a resource or a stamp, with today's date unless it has a date."""
    random = base64.b64encode(secrets.token_bytes(RANDOM_SIZE)).decode()
    return hashcash.unfinished(message, time.strftime("%y%m%d", time.gmtime()), random)


def stamp(
    resource: str,
    zero_bits: int | None = None,
    *,
    threads: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
) -> str:
    """A new Hashcash stamp for a resource, such as a mail address, with 20 or `zero_bits` bits.

    `resource` may also be a stamp without a counter, such as `1:22::anna@example.org:a=1::`; an
    empty date and an empty random field are filled in. Raises `LocalError` for an invalid one.
    """
    new = begun(resource)
    target = new.target if zero_bits is None else Target.from_zero_bits(zero_bits)
    proof = first(str(new), target, preset="hashcash", threads=threads, progress=progress)
    assert proof is not None, "a search of 2**64 nonces does not end without one"
    return hashcash.mined_text(b"", proof)
