"""Bytes as people paste them: hex digits in groups or lines, each group with or without `0x`."""

import re


def joined_digits(text: str) -> str:
    """The text without white space, and without `0x` at the beginning of each group."""
    # `split` and `re.sub` would need 50 bytes for each group, and a file may have millions.
    position = 0
    while blank := re.compile(r"[^\S ]").search(text, position):
        text, position = text.replace(blank[0], " "), blank.end()
    return f" {text}".replace(" 0X", " 0x").replace(" 0x", "").replace(" ", "")
