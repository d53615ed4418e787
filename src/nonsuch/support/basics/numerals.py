"""The one reader of numbers as people write them: `1,000,000`, `1e6`, `2**20`, `0xff`, `0,001`.

`web/page/format.js` has the same rules for the page. `tests/data/numbers.json` tests both.
"""

import math
import re

NUMERAL_CHARACTERS_MAX = 200
"""A difficulty has up to 68 digits before its point, which separators make 90 characters."""

# The patterns stay texts until they are needed: each start would compile them all.
_POWER = r"\+?(\d{1,3}) ?(?:\*\*|\^) ?(\d{1,4})"
_HEX = r"\+?0x([\da-f]+)"
_DECIMAL_COMMA = r"^([+-]?0),(?=\d+(?![\d,.]))"
"""No group of thousands is a single 0, so the comma of `0,001` can only be a decimal comma."""

_GROUPS = r"^[+-]?(?!0+\D\d+(?![\d,]))\d{1,3}([,'’\s])\d{3}(?:\1\d{3})*(?!\d)"
_DIGITS = r"([+-]?)(?=\.?\d)(\d*)(\.\d*)?(?:e([+-]?\d{1,3}))?"


def numeral(text: str, *, decimal_comma: bool = False) -> int | float | None:
    """The number of a text; None if it is not a finite number, or could be two different ones.

    A whole number is an exact `int`, unless it has a point and no exponent: in many countries
    `1.000` is a thousand. `1,5` is refused, because its writer may mean 1.5 by `1,500` too. With
    `decimal_comma`, both are 1.5: spreadsheets and other programs write numbers like that.
    """
    text = text.replace("_", "").strip().lower()
    if len(text) > NUMERAL_CHARACTERS_MAX:
        return None
    if text.isdecimal():
        return int(text)
    if power := re.fullmatch(_POWER, text):
        return int(pow(int(power[1]), int(power[2])))
    if digits := re.fullmatch(_HEX, text):
        return int(digits[1], 16)
    if decimal_comma and text.rfind(",") > text.rfind("."):
        text = text.replace(".", " ").replace(",", ".")
    text = re.sub(_DECIMAL_COMMA, r"\1.", text)
    return _parse_digits(re.sub(_GROUPS, lambda groups: groups[0].replace(groups[1], ""), text))


def whole_numeral(text: str) -> int | None:
    """The whole number of a text; None if it is not one."""
    number = numeral(text)
    return number if isinstance(number, int) else None


def real_numeral(text: str, *, decimal_comma: bool = False) -> float | None:
    """The number of a text as a `float`; None if it is not a number, or too large."""
    number = numeral(text, decimal_comma=decimal_comma)
    try:
        return None if number is None else float(number)
    except OverflowError:
        return None


def _parse_digits(text: str) -> int | float | None:
    if (match := re.fullmatch(_DIGITS, text)) is None:
        return None
    sign, whole, point, exponent = match.groups(default="")
    if exponent or not point:
        zeros = int(exponent or 0) - len(point[1:])
        mantissa = int(sign + whole + point[1:])
        number, rest = divmod(mantissa * 10 ** max(zeros, 0), 10 ** max(-zeros, 0))
        if not rest:
            return int(number)
    return float(text) if math.isfinite(float(text)) else None
