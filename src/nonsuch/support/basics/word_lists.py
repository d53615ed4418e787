"""Several words as a part of a sentence."""

from collections.abc import Iterable


def join_with_and(words: Iterable[str]) -> str:
    """One or more words as a sentence has them: "a, b and c"."""
    *others, last = words
    return f"{', '.join(others)} and {last}" if others else last
