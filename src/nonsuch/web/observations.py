"""An observation: a node reported a fact at some time.

A dashboard knows nothing but its stream of observations. The picture is computed from them, a
recording stores them, and a replay reads them again. They have two sources, with the same form:
processes write their facts as JSON lines (`nonsuch.cli.logs`), and simulated nodes give typed
facts. This module names both: the class of a fact gives the fact's name in words, and its fields
give the values. A fact without fields, such as a string, has the one value `text`.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime
from functools import lru_cache

import msgspec

LINE = "line"
"""The name for a line that is not a fact. Its only value is the text."""

TEXT_CHARACTERS_MAX = 500
"""The rest of a longer text line is cut off."""

FACT_CHARACTERS_MAX = 500_000
"""Longest line of a fact: enough for a transaction of 64 KiB with each byte written as \\u00ff."""

VALUES_MAX = 64
"""Fields of one fact. Our own facts have a dozen at most."""

MICROSECONDS = 6
"""Decimal places in the output for programs, so that Unix times keep their microseconds."""


class Observation(msgspec.Struct, frozen=True):
    """`node` reported `fact` with these values at `at`, in Unix seconds or virtual seconds.

    The node "" is the fleet itself.
    """

    at: float
    node: str
    fact: str
    values: dict[str, object] = {}


def event_name(kind: type) -> str:
    """The name of a fact in words: `miner joined` for `MinerJoined`."""
    return _camel_case_to_words(kind.__name__)


@lru_cache(maxsize=1024)
def _camel_case_to_words(name: str) -> str:
    return re.sub(r"(?<!^)(?=[A-Z])", " ", name).lower()


def values_of(fact: object, digits: int = MICROSECONDS) -> dict[str, object]:
    """The fields of a fact as plain values. Numbers are rounded to `digits` decimal places.

    If that leaves less than two digits of a small number, it keeps three.
    """
    return {
        name: _round_keeping_small(value, digits) if isinstance(value, float) else value
        for name, value in _fields_as_dict(fact, bytes).items()
    }


def _fields_as_dict(fact: object, *builtin_types: type) -> dict[str, object]:
    """The fields of any object, in which values of the `builtin_types` types stay as they are."""
    with suppress(TypeError, ValueError, RecursionError):
        values = msgspec.to_builtins(fact, builtin_types=builtin_types, enc_hook=text_of)
        if isinstance(values, dict) and all(isinstance(name, str) for name in values):
            return values
    return {"text": text_of(fact)}


def text_of(value: object) -> str:
    """A text for any object, which can be written as UTF-8."""
    try:
        return str(value).encode(errors="backslashreplace").decode()
    except Exception:  # noqa: BLE001  # The class of a user may raise anything.
        return f"<{type(value).__name__}>"


def _round_keeping_small(value: float, digits: int) -> float:
    """A difficulty on regtest is 0.00000000047, which would become 0."""
    return round(value, digits) if abs(value) >= 10 ** (1 - digits) else float(f"{value:.3g}")


def observed_fact(fact: object, node: str, at: float) -> Observation:
    """The observation of a typed fact at `at`."""
    values = _fields_as_dict(fact)
    try:
        msgspec.json.encode(values)  # Recordings and `--json` need that.
    except (TypeError, ValueError):
        values = {"text": text_of(fact)}
    return Observation(round(at, MICROSECONDS), node, event_name(type(fact)), values)


_decoder = msgspec.json.Decoder(dict[str, object])


def observed_line(line: str, node: str, now: float) -> Observation:
    """The observation of a line that a process wrote and that was read at `now`."""
    if line.startswith("{") and len(line) <= FACT_CHARACTERS_MAX:
        try:
            return _observation_from_json(_decoder.decode(line), node)
        except (ValueError, OverflowError, RecursionError):
            pass  # Other text may begin with a brace too.
    return Observation(now, node, LINE, {"text": line[:TEXT_CHARACTERS_MAX]})


def _observation_from_json(values: dict[str, object], node: str) -> Observation:
    """Read a fact from the values of a JSON line. Raises `ValueError` if they are not one."""
    event, timestamp = values.pop("event", None), values.pop("timestamp", None)
    if not isinstance(event, str) or not isinstance(timestamp, str) or len(values) > VALUES_MAX:
        raise ValueError("not a fact")
    at = datetime.fromisoformat(timestamp).timestamp()
    return Observation(at, node, event[:TEXT_CHARACTERS_MAX], values)
