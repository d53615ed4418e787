"""JSON that people give as a message: a Nostr event, or a block."""

from __future__ import annotations

import json

from nonsuch.errors import LocalError

VALUES_MAX = 2**21
"""Values, counted by their commas. A full block with all transactions has about 500,000."""

CONTAINERS_MAX = 2**19
"""Lists and objects, counted by their brackets. Each needs up to 200 bytes of memory."""


def loaded(text: str | bytes, what: str, advice: str) -> object:
    """The value of this JSON. For other text, the `LocalError` says where it is invalid."""
    _check_size(text.encode(errors="replace") if isinstance(text, str) else text, what, advice)
    try:
        return json.loads(text)
    except json.JSONDecodeError as error:
        why = f"{error.msg} at line {error.lineno}, column {error.colno}"
    except (ValueError, RecursionError):
        why = "it is not UTF-8, or has a number or a nesting that is too large"
    raise LocalError(f"{what} is not JSON ({why}): {advice}")


def _check_size(text: bytes, what: str, advice: str) -> None:
    if text.count(b",") > VALUES_MAX:
        raise LocalError(f"{what} has more than {VALUES_MAX} values: {advice}")
    if text.count(b"[") + text.count(b"{") > CONTAINERS_MAX:
        raise LocalError(f"{what} has more than {CONTAINERS_MAX} lists and objects: {advice}")
