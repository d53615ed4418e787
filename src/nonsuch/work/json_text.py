"""JSON that people give as a message: a Nostr event, or a block."""

from __future__ import annotations

import json

from nonsuch.errors import LocalError


def loaded(text: str | bytes, what: str, advice: str) -> object:
    """The value of this JSON. For other text, the `LocalError` says where it is invalid."""
    try:
        return json.loads(text)
    except json.JSONDecodeError as error:
        why = f"{error.msg} at line {error.lineno}, column {error.colno}"
    except (ValueError, RecursionError):
        why = "it is not UTF-8, or has a number or a nesting that is too large"
    raise LocalError(f"{what} is not JSON ({why}): {advice}")
