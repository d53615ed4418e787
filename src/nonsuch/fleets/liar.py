"""A member that lies, as a process: `python -m nonsuch.fleets.liar ORDER`.

It runs one of the simulator's dishonest cores on real sockets. Like an honest member, it writes one
JSON fact on each line.
"""

from __future__ import annotations

import datetime
import sys

import msgspec

from nonsuch import registry
from nonsuch.fleets.processes import Order, ProcessFleet
from nonsuch.live.run import run
from nonsuch.web.observations import event_name, values_of


def main() -> None:
    """Run the lying member of the order in the arguments until a signal comes."""
    order = msgspec.json.decode(sys.argv[1], type=Order)
    network = registry.find(order.network)
    liar = network.load_class(network.processes, ProcessFleet).liar  # type: ignore[type-abstract]
    assert liar is not None, "otherwise the fleet makes no order"
    run(lambda: liar(order, _write_fact))


def _write_fact(fact: object) -> None:
    """Write a fact as `--json` does."""
    now = datetime.datetime.now(datetime.UTC).isoformat()
    line = {"event": event_name(type(fact)), "timestamp": now, **values_of(fact)}
    sys.stdout.write(msgspec.json.encode(line).decode() + "\n")
    sys.stdout.flush()
