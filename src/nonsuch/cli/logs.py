"""Facts as log lines: for people on standard error, for programs as JSON on standard output.

The name of the event is that of the fact's class, and the values have the names of its fields, so
both can be found in the code. Frequent facts, such as a searched shard, are only logged with
--verbose. Log lines for people have local times and no empty values; those for programs have UTC.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from datetime import UTC, datetime
from decimal import Decimal
from json import JSONEncoder

from nonsuch.cli.terminal import errors, printable
from nonsuch.reporting import Fact
from nonsuch.web.observations import MICROSECONDS, event_name, text_of, values_of

Logger = Callable[[object], None]

_encode = JSONEncoder(default=repr).encode

MILLISECONDS = 3
"""Digits after the decimal point in log lines for people."""

_QUOTED = frozenset(" =\"'")
"""A text with one of these characters is in quotes, so that a reader finds its end."""


def add_nonce_text(values: dict[str, object]) -> None:
    """Add the nonce as text, in `nonce_text`.

    Programs that read numbers as doubles, such as JavaScript and jq 1.6, round it above 2**53.
    """
    if isinstance(values.get("nonce"), int):
        values["nonce_text"] = str(values["nonce"])


def fact_logger(*, json: bool, verbose: bool = False, rare: Collection[type[Fact]] = ()) -> Logger:
    """A function that logs facts; frequent ones only if `verbose`, or if they are `rare` here."""
    log = _log_as_json if json else _log_as_text

    def log_fact(fact: object) -> None:
        if verbose or type(fact) in rare or not (isinstance(fact, Fact) and fact.is_frequent):
            try:
                log(fact)
            except (TypeError, ValueError):  # For example, JSON has no keys that are bytes.
                log(text_of(fact))

    return log_fact


def _log_as_json(fact: object) -> None:
    """Write a fact as JSON. A pool does this for each of the thousands that connect at once."""
    values = values_of(fact, MICROSECONDS)
    add_nonce_text(values)
    values["event"] = event_name(type(fact))
    values["timestamp"] = datetime.now(UTC).isoformat().replace("+00:00", "Z")
    print(_encode(values), flush=True)


def _log_as_text(fact: object) -> None:
    """Write a fact as a line. In a terminal it has colours, and is above the line that changes."""
    parts = [(time.strftime("%H:%M:%S "), "dim"), (event_name(type(fact)), "bold")]
    values = values_of(fact, MILLISECONDS)
    if isinstance(fact, Fact):
        values |= fact.for_people()
    for name, value in values.items():
        if text := _format_value(value):
            parts += [(f" {name}", "cyan"), ("=", ""), (_quote_if_needed(text), "magenta")]
    if errors.is_terminal:
        from rich.text import Text  # Nodes without a terminal start sooner without it.

        errors.console.print(Text.assemble(*parts))
    else:
        errors.print("".join(text for text, _style in parts))


def _format_value(value: object, *, is_inner: bool = False) -> str:
    """A value without the notation of Python; empty if there is nothing to say."""
    match value:
        case None:
            return ""
        case bool():
            return "yes" if value else "no"
        case float():
            return f"{Decimal(repr(value)):f}"
        case dict():
            items = [f"{key}: {_format_value(item, is_inner=True)}" for key, item in value.items()]
        case list() | tuple():
            items = [_format_value(item, is_inner=True) for item in value]
        case _:
            return str(value)
    return f"({', '.join(items)})" if is_inner else ", ".join(items)


def _quote_if_needed(value: str) -> str:
    """A value of a log line. Control characters, which a peer's text can have, are replaced."""
    text = printable(value)
    if _QUOTED.isdisjoint(text):
        return text
    free = [mark for mark in "'\"" if mark not in text and not text.endswith("\\")]
    return f"{free[0]}{text}{free[0]}" if free else repr(text)  # `repr` doubles a backslash.
