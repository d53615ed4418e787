"""JSON that people give as a message: a Nostr event, or a block."""

from __future__ import annotations

from nonsuch.errors import LocalError

VALUES_MAX = 2**21
"""Values, counted by their commas. A full block with all transactions has about 500,000."""

CONTAINERS_MAX = 2**19
"""Lists and objects, counted by their brackets. Each needs up to 200 bytes of memory."""

_PIECE_BYTES = 2**16


def parse_json(text: str | bytes, what: str, advice: str) -> object:
    """The value of this JSON. For other text, the `LocalError` says where it is invalid."""
    import json

    _validate_size(text.encode(errors="replace") if isinstance(text, str) else text, what, advice)
    try:
        return json.loads(text)
    except json.JSONDecodeError as error:
        why = f"{error.msg} at line {error.lineno}, column {error.colno}"
    except (ValueError, RecursionError):
        why = "it is not UTF-8, or has a number or a nesting that is too large"
    raise LocalError(f"{what} is not JSON ({why}): {advice}")


def _validate_size(text: bytes, what: str, advice: str) -> None:
    if has_too_many_signs(text, b",", VALUES_MAX):
        raise LocalError(f"{what} has more than {VALUES_MAX} values: {advice}")
    if has_too_many_signs(text, b"[{", CONTAINERS_MAX):
        raise LocalError(f"{what} has more than {CONTAINERS_MAX} lists and objects: {advice}")


def has_too_many_signs(text: bytes, signs: bytes, limit: int) -> bool:
    """Whether this JSON has more than `limit` of these signs outside of its strings."""
    if sum(map(text.count, signs)) <= limit:
        return False
    if b"\\" in text:
        text = text.replace(b"\\\\", b"").replace(b'\\"', b"")
    count = quotes = 0
    for start in range(0, len(text), _PIECE_BYTES):
        parts = text[start : start + _PIECE_BYTES].split(b'"')
        count += sum(map(b"".join(parts[quotes % 2 :: 2]).count, signs))
        quotes += len(parts) - 1
        if count > limit:
            return True
    return False
