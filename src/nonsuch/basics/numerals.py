"""Whole numbers as people write them: `1000000`, `1e6`, `2**20`, `0xff`."""

import re

NUMERAL_DIGITS_MAX = 100
_POWER = re.compile(r"(\d{1,3})(?:\*\*|\^)(\d{1,4})")
_SCALED = re.compile(r"(\d+)(?:\.(\d+))?[eE]\+?(\d{1,2})")


def whole_numeral(compact: str) -> int | None:
    """Read a whole number without separators; None if the text is not one."""
    if len(compact) > NUMERAL_DIGITS_MAX:
        return None
    if power := _POWER.fullmatch(compact):
        return int(pow(int(power[1]), int(power[2])))
    if scaled := _SCALED.fullmatch(compact):
        fraction = scaled[2] or ""
        zeros = int(scaled[3]) - len(fraction)
        return int(scaled[1] + fraction + "0" * zeros) if zeros >= 0 else None
    try:
        return int(compact, 16 if compact.lower().startswith("0x") else 10)
    except ValueError:
        return None
