"""The Hashcash stamps of a mail: one header field `X-Hashcash:` for each recipient.

A stamp in the body does not count: it belongs to a quoted or attached mail.
"""

from __future__ import annotations

import re
from contextlib import suppress

from nonsuch.errors import LocalError
from nonsuch.work.hashcash import Stamp

HEADER_BYTES_MAX = 2**20
"""Room for `STAMPS_MAX` stamps of the longest line that a mail may have (RFC 5322, 2.1.1)."""

STAMPS_MAX = 1000
"""Ten times the recipients that each mail server must accept (RFC 5321, 4.5.3.1.8)."""

_FIELDS = ("x-hashcash", "hashcash")
"""The program `hashcash` reads both."""


def is_mail(message: bytes) -> bool:
    """Whether it begins with a header field or the line `From …` of an mbox. No stamp does."""
    return re.match(rb"\s*(From |[A-Za-z][A-Za-z0-9_.-]*:)", message) is not None


def stamps_of(mail: bytes) -> list[bytes]:
    """The stamps in its header, which may be folded or invalid. Raises `LocalError` without one."""
    from email.parser import HeaderParser

    header = re.split(rb"\n\r?\n|\r\r", mail.lstrip()[: HEADER_BYTES_MAX + 4], maxsplit=1)[0]
    if len(header) > HEADER_BYTES_MAX:
        raise LocalError(
            f"the mail's header has more than {HEADER_BYTES_MAX} bytes: give only its stamp"
        )
    with suppress(LocalError):  # One copied field may have lost the indentation of its stamp.
        return [str(Stamp.read(header)).encode()]
    fields = HeaderParser().parsestr(header.decode("latin-1"))  # one character for each byte
    stamps = [value.encode("latin-1") for name, value in fields.items() if name.lower() in _FIELDS]
    if not stamps:
        rest = str(fields.get_payload()).strip().partition("\n")[0]
        end = f", which ends at the invalid line {rest[:40]!a}" if rest else ""
        raise LocalError(
            f"the mail has no X-Hashcash: in its header{end}; a stamp in the body does not count,"
            " so give such a stamp alone"
        )
    if len(stamps) > STAMPS_MAX:
        raise LocalError(f"the mail has {len(stamps)} stamps: give at most {STAMPS_MAX}")
    return stamps
