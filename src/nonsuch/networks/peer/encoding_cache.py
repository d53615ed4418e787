"""Encode a value only once if it is sent to many peers, such as a chain or a new block."""

from __future__ import annotations

from collections.abc import Callable


class EncodedOnce[T]:
    """An encoder that keeps the last value and its bytes.

    It recognises only the same object, which must not change: to compare two chains would take as
    long as to encode one. An empty value, such as one in a refusal, does not replace a long one.
    """

    __slots__ = ("_encode", "_last")

    def __init__(self, encode: Callable[[T], bytes]) -> None:
        self._encode = encode
        self._last: tuple[T, bytes] | None = None

    def __call__(self, value: T) -> bytes:
        """The bytes of a value."""
        if not value:
            return self._encode(value)
        last = self._last
        if last is None or last[0] is not value:
            self._last = last = value, self._encode(value)
        return last[1]
