"""The log of a node that a fleet starts without the command line."""

from __future__ import annotations

import datetime
import sys

import msgspec

from nonsuch.web.observations import event_name, values_of


def write_fact(fact: object) -> None:
    """Write a fact as `--json` does."""
    now = datetime.datetime.now(datetime.UTC).isoformat()
    line = {"event": event_name(type(fact)), "timestamp": now, **values_of(fact)}
    sys.stdout.write(msgspec.json.encode(line).decode() + "\n")
    sys.stdout.flush()
